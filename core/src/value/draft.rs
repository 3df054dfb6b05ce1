//! The records of a partition with the changes that commands have made so far: what a command works on.
//!
//! A draft keeps the index of keys that expire and the [`Totals`] in step with the keys, and it decides when a key has expired.
//! Nothing is stored until its [`WriteSet`] is applied. Changes can be taken back to the last [`Draft::begin`].

mod eviction;
mod field_ends;
mod flush;
mod notes;
mod sweep;

pub use eviction::{Eviction, Quota};
pub use flush::Flushing;
pub(super) use notes::Written;
pub use sweep::Sweeping;

use super::difference::Difference;
use super::key_sampler::KeySampler;
use super::layout::{
    FieldEnds, Held, Indexed, KEY_HEAD_BYTES, Kind, Phase, Totals, Version, element_record, end_record,
    gone_at_ms, hash_of, key_record, key_record_for_lookup,
};
use super::{
    ANSWER_BYTES_MAX, Budget, Expiry, Gaps, Meter, Position, Push, ResponseIndex, STEP_BYTES_MAX, Span,
    WriteSet,
};
use crate::base::{
    BTreeMap, KeyspaceId, MemberId, PageWriter, PartitionId, Random, RecordPage, Sabotage, hash_key,
};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::ops::Bound::{Excluded, Included};

/// Up to so many records are deleted one by one. Each range that is removed slows the engine a little until it is compacted.
pub(super) const REMOVED_ONE_BY_ONE: u64 = 1_000;
/// With more bytes, in the collection or in the step so far, a range is removed all the same.
const ONE_BY_ONE_BYTES_MAX: u64 = 1 << 20;
/// For so few records the limit is half a step.
const FEW_COUNT: u64 = 32;
/// What the lookup or the change of a record costs, and a scanned element, in units of the [`Budget`].
const RECORD_UNITS: u64 = 5;
const ELEMENT_UNITS: u64 = 1;
/// So many copied bytes cost one unit.
pub(super) const BYTES_IN_UNIT: usize = 1 << 10;
/// A new end rewrites its key's record. A longer string is split into chunks then, and needs room on the disk as a new
/// value does.
pub(super) const REWRITTEN_BYTES_MAX: usize = 16 << 10;

/// The stored records of a partition.
pub trait Records {
    /// The record under a record key.
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop>;
    /// About `limit` records from one end of a span that is not empty. It takes what it has read off the span. There may be no records
    /// although some of the span is left.
    fn scan(&mut self, span: &mut Span, _reverse: bool, _limit: u32) -> Result<RecordPage, Stop> {
        *span = Span::default();
        Ok(RecordPage::default())
    }
    /// Whether a key of this hash may have been deleted after that step.
    fn may_be_deleted(&mut self, _hash: u32, _since: Position) -> Result<bool, Stop> {
        Ok(false)
    }
    /// A client watches a key of this hash that has expired, and is still stored.
    fn watch_expired(&mut self, _hash: u32) {}
    /// Whether [`Records::watch_expired`] was called for this hash, and its key is not deleted yet.
    fn is_watched_as_expired(&mut self, _hash: u32) -> bool {
        false
    }
    /// The step that has deleted this version of such a key and not written the key again, if that is known.
    fn deleted_in(&mut self, _hash: u32, _version: Version) -> Result<Option<Position>, Stop> {
        Ok(None)
    }
    /// The collection of this key has elements that its tree lacks. `.index` adds them.
    fn ask_for_index(&mut self, _key: &[u8]) {}
    /// A transaction has done something that it could not do in a sharded keyspace.
    fn count_difference(&mut self, _difference: Difference) {}
    /// The nodes with a client that has been blocked on the key of this hash for at least so long.
    fn blocked_at(&mut self, _hash: u64, _kind: Kind, _waited_ms: u32) -> Vec<MemberId> {
        Vec::new()
    }

    /// Units for the reads of the disk since the last call.
    fn take_units(&mut self) -> u64 {
        0
    }
}

impl Records for &BTreeMap<Bytes, Bytes> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        Ok(BTreeMap::get(self, record_key).cloned())
    }
    fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<RecordPage, Stop> {
        let mut all = self.range::<[u8], _>((Included(&span.from[..]), Excluded(&span.to[..])));
        let (mut next, mut page) =
            (|| if reverse { all.next_back() } else { all.next() }, PageWriter::new(0));
        for (key, record) in core::iter::from_fn(&mut next).take(limit as usize) {
            page.push(key, record, || record.clone());
        }
        let end =
            next().map_or_else(|| span.ends(reverse).1.clone(), |(key, _)| Span::bound_before(key, reverse));
        span.take_until(end, reverse);
        Ok(page.finish())
    }
}

/// No records at all.
#[derive(Debug, Clone, Copy)]
pub struct NoRecords;

impl Records for NoRecords {
    fn get(&mut self, _: &[u8]) -> Result<Option<Bytes>, Stop> {
        Ok(None)
    }
}

/// Why a transaction did nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// It needs the time, and the owners' clocks do not agree.
    NoTime,
    /// Its changes or its answers are more than a step may have.
    TooLarge,
    /// Its answers take about so many bytes, which is more than it allows.
    AnswerTooLarge(u32),
    /// It adds data, and too many owners have no space for that.
    DiskFull,
    /// It adds no data, but too many owners have no space to store its changes and its answer.
    TooLargeForDisk,
    /// A record is damaged, or the disk cannot be read.
    Unreadable,
    /// A record is not in memory, and the disk may not be read here.
    NotInMemory,
    /// It may only read, and has met a key that seems to have expired. Only a step can tell.
    NeedsStep,
    /// Its [`Budget`] is used up.
    TooLong,
    /// It is long, and its client has hung up while it waited.
    Abandoned,
    /// It is a removal of more members than a step holds. So many would fit.
    RemovesTooMany(u32),
    /// Its script needs more memory than a script may have.
    OutOfMemory,
    /// It has a command of a later version.
    UnknownCommand,
    /// Its batch has ended before it.
    Skipped,
    /// It would take its keyspace above its size, and too little can be evicted.
    KeyspaceFull,
    /// It is a read whose answer was lost, and was too large to be stored with its step.
    AnswerLost,
    /// Its journal is the source of a keyspace whose sharding is in a pause, or done. Its node routes it again.
    Closed,
    /// It is about all keys, and was planned before the sharding of its keyspace began.
    CrossSlot,
}

/// What the view of a draft's node says about the sharding of its keyspace.
#[derive(Debug, Clone, Copy, Default)]
pub struct Copying {
    /// The epoch of the attempt that is under way, or 0.
    pub attempt: u64,
    /// The epoch of its present pause, or 0.
    pub pause: u64,
    /// Whether the journal runs only the calls of the copier.
    pub is_closed: bool,
    /// Whether the keys of the journal were in another one before.
    pub was_single: bool,
}

/// What time it is, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time {
    /// By this node's clock. That may keep a key, but neither end one nor give it an end.
    pub own_ms: u64,
    /// By a clock with which most owners' clocks agree, if there is one.
    pub agreed_ms: Option<u64>,
    /// A key that has expired later than this is hidden, but not removed.
    pub removes_through_ms: u64,
    /// Set while a node alone does not trust its clock. It names the time since the node started or the clock was set. The index notes it
    /// for each end that comes from a span, and a sweep in the same stretch can then remove the key.
    pub stretch: Option<u64>,
    /// When that stretch began. An earlier end was computed before the clock was set, for a request that was under way.
    pub stretch_began_ms: u64,
}

impl Time {
    /// At which no key expires.
    pub const UNKNOWN: Time =
        Time { own_ms: 0, agreed_ms: None, removes_through_ms: 0, stretch: None, stretch_began_ms: 0 };

    /// On which all agree.
    pub fn at(now_ms: u64) -> Time {
        Time { own_ms: now_ms, agreed_ms: Some(now_ms), removes_through_ms: now_ms, ..Time::UNKNOWN }
    }
}

/// The records of a spread collection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Elements {
    pub id: u64,
    pub count: u64,
    /// About their size.
    pub bytes: u64,
}

/// The record that a key has.
#[derive(Debug, Clone, Copy, Default)]
struct Stored {
    /// What it counts in the totals.
    bytes: u64,
    element_count: u64,
    ends_ms: Option<u64>,
    /// What the index of keys that expire says of it.
    indexed_bytes: u64,
    field_ends: Option<FieldEnds>,
}

impl Stored {
    fn of(key: &[u8], record: &[u8], held: &Held) -> (Stored, Option<Elements>) {
        let (bytes, shape) = ((KEY_HEAD_BYTES + key.len() + record.len()) as u64, held.shape());
        let elements = shape.and_then(|shape| shape.elements());
        let (element_count, element_bytes) =
            elements.map_or((0, 0), |elements| (elements.count, elements.bytes));
        // A collection's size changes too often for the index.
        let indexed_bytes = if held.kind == Kind::String { bytes } else { 0 };
        (
            Stored {
                bytes: bytes.saturating_add(element_bytes),
                element_count,
                ends_ms: held.ends_ms,
                indexed_bytes,
                field_ends: shape.and_then(|shape| shape.field_ends(held.kind)),
            },
            elements,
        )
    }
}

/// A key that was looked up, and can be written once.
#[derive(Debug)]
pub(super) struct Entry<'k> {
    pub key: &'k [u8],
    hash: u32,
    stored: Option<Stored>,
    /// They are removed unless the key's next value has them too.
    elements: Option<Elements>,
    /// The end that it is about to get comes from a span.
    has_span: bool,
    /// Its value, unless that has expired.
    pub live: Option<Held>,
    /// Its value if that has expired, and stays because the clock may be wrong.
    pub hidden: Option<Box<Held>>,
    /// As it is stored; empty if there is none.
    pub record: Bytes,
}

impl<'k> Entry<'k> {
    #[inline]
    fn unstored(key: &'k [u8], hash: u32, live: Option<Held>) -> Entry<'k> {
        Entry {
            key,
            hash,
            stored: None,
            elements: None,
            has_span: false,
            live,
            hidden: None,
            record: Bytes::new(),
        }
    }
    /// That of its value.
    pub fn version(&self) -> Version {
        self.live.as_ref().map(|held| held.version).unwrap_or_default()
    }
    /// Says where the end comes from that it is about to get.
    #[inline]
    pub fn ending(self, expiry: Expiry) -> Self {
        Entry { has_span: matches!(expiry, Expiry::AfterSpan(_)), ..self }
    }
    /// Says which records belong to the key now.
    pub fn set_elements(&mut self, elements: Option<Elements>) {
        self.elements = elements;
    }
}

/// A key and what it holds, or no key at all.
type OnlyKey<'k> = Option<(&'k [u8], Option<Held>)>;

/// See the module.
pub struct Draft<'a> {
    records: &'a mut dyn Records,
    /// Set by [`Draft::on_one_key`], and used in place of the records.
    only_key: Option<OnlyKey<'a>>,
    /// The changes before each open [`Draft::begin`], oldest first.
    earlier: Vec<WriteSet>,
    latest: WriteSet,
    time: Time,
    /// Set when a lookup has hidden a key, or fields of a hash.
    pub(super) has_hidden: bool,
    /// Set when a command was stopped, for a script may swallow the error.
    stop: Option<Stop>,
    /// With the changes: a script that pops in a loop need not walk over what it has popped.
    gaps: Gaps,
    random: Option<Random>,
    notes: Option<Box<notes::Notes>>,
    /// Of the present command.
    pub response_index: ResponseIndex,
    /// Of the last applied step, and of the step that these changes become.
    pub positions: [Position; 2],
    /// For the present transaction.
    pub budget: Budget<'a>,
    /// It is offered each key that a command names.
    pub sampler: KeySampler,
    /// Most bytes of the changes of a transaction.
    pub step_bytes_max: u64,
    /// The room that the present command has for its answer.
    pub(super) answer_bytes_max: u32,
    /// Whether the present command is outside any `MULTI` and script.
    pub(super) is_lone_call: bool,
    /// For commands that choose by chance.
    pub seed: u64,
    /// Of the next write.
    pub version: Version,
    /// Set in a cache.
    pub quota: Option<Quota>,
    /// The hash at which random eviction goes on. Without one it begins anywhere.
    pub eviction_hand: Option<u32>,
    /// No value gets longer.
    pub value_bytes_max: u32,
    /// No key may be longer.
    pub key_bytes_max: u32,
    /// Whose records these are.
    pub keyspace: KeyspaceId,
    /// Where they lie.
    pub partition: PartitionId,
    /// How many owners acknowledge a write.
    pub votes_needed: u8,
    /// Whether all keys of the keyspace are in these records. Otherwise a script may use only those of one slot.
    pub has_all_keys: bool,
    /// How far the sharding of the keyspace has come.
    pub copying: Copying,
    /// The first thing in the present transaction that needs [`Draft::has_all_keys`].
    difference: Option<Box<Difference>>,
    /// Set by a proposer. Elsewhere a flush is [`Stop::NeedsStep`].
    pub flushing: Option<Flushing>,
    /// Whether [`Records::blocked_at`] may name any node.
    pub has_blocked: bool,
    /// See [`super::Transaction::waited_ms`].
    pub(super) waited_ms: u32,
    /// Those of the present transaction, in the order of their keys and nodes.
    pub(super) pushes: Vec<Push>,
    /// Whether it runs outside a step.
    pub only_reads: bool,
    /// Set by [`super::Transaction::try_out`].
    pub(super) is_trial: bool,
    /// The named bug that is on.
    pub sabotage: Sabotage,
}

impl<'a> Draft<'a> {
    /// One without changes and without limits.
    pub fn new(records: &'a mut dyn Records, totals: Totals, time: Time) -> Draft<'a> {
        Draft {
            records,
            only_key: None,
            earlier: Vec::new(),
            latest: WriteSet::over(totals),
            time,
            has_hidden: false,
            stop: None,
            gaps: Gaps::default(),
            random: None,
            notes: None,
            response_index: ResponseIndex::default(),
            positions: Default::default(),
            budget: Budget::new(None),
            sampler: KeySampler::default(),
            step_bytes_max: STEP_BYTES_MAX,
            answer_bytes_max: ANSWER_BYTES_MAX,
            is_lone_call: false,
            seed: 0,
            version: Version::default(),
            quota: None,
            eviction_hand: None,
            value_bytes_max: u32::MAX,
            key_bytes_max: u32::MAX,
            keyspace: KeyspaceId(0),
            partition: PartitionId(0),
            votes_needed: 0,
            has_all_keys: false,
            copying: Copying::default(),
            difference: None,
            flushing: None,
            has_blocked: false,
            waited_ms: 0,
            pushes: Vec::new(),
            only_reads: false,
            is_trial: false,
            sabotage: Sabotage::NONE,
        }
    }
    /// Lends one for reads of a value that has no record, such as the merged one of an available keyspace. Any other key is
    /// [`Stop::Unreadable`].
    pub fn on_one_key<T>(key: OnlyKey<'_>, time: Time, work: impl FnOnce(&mut Draft<'_>) -> T) -> T {
        Draft::on_one_key_metered(key, time, None, work)
    }
    /// The same for work that may be long.
    pub fn on_one_key_metered<T>(
        key: OnlyKey<'_>,
        time: Time,
        meter: Option<&mut dyn Meter>,
        work: impl FnOnce(&mut Draft<'_>) -> T,
    ) -> T {
        let (budget, records) = (Budget::new(meter.map(|meter| meter as &mut dyn Meter)), &mut NoRecords);
        work(&mut Draft { only_key: Some(key), budget, ..Draft::new(records, Totals::default(), time) })
    }
    /// The changes since the last open [`Draft::begin`].
    pub fn latest(&self) -> &WriteSet {
        &self.latest
    }

    /// Whether a transaction runs, and leaves nothing but its records: it causes no event and no eviction.
    pub(super) fn is_plain(&self) -> bool {
        self.notes.is_none() && self.quota.is_none() && !self.copying.is_closed
    }

    /// Whether the present transaction should be looked at for what [`Draft::note_difference`] takes.
    #[inline]
    pub fn wants_difference(&self) -> bool {
        self.has_all_keys && self.difference.is_none() && !self.is_trial
    }

    /// The present transaction does something that it could not do in a sharded keyspace.
    pub fn note_difference(&mut self, difference: Difference) {
        if self.wants_difference() {
            self.difference = Some(Box::new(difference));
        }
    }

    /// Has that counted if the transaction is done. Otherwise it runs again, or has not happened.
    #[inline]
    pub(super) fn end_difference(&mut self, is_done: bool) {
        if let Some(difference) = self.difference.take().filter(|_| is_done) {
            self.records.count_difference(*difference);
        }
    }

    /// All changes, once no [`Draft::begin`] is open.
    pub fn finish(mut self) -> WriteSet {
        if let Some(notes) = self.notes.take() {
            self.finish_notes(&notes);
        }
        self.latest
    }
    /// Later changes can be taken back.
    pub fn begin(&mut self) {
        let next = WriteSet::over(self.latest.totals);
        self.earlier.push(core::mem::replace(&mut self.latest, next));
    }
    /// Ends the last [`Draft::begin`], and keeps the changes since then or takes them back.
    pub fn end(&mut self, keeps: bool) {
        let later = core::mem::replace(&mut self.latest, self.earlier.pop().unwrap_or_default());
        if keeps {
            self.latest.append(later);
        } else {
            self.gaps = Gaps::default();
        }
    }
    /// Counts work against the [`Budget`].
    #[inline]
    pub fn charge(&mut self, units: u64) -> Result<(), Stop> {
        let charged = self.budget.charge(units);
        self.note(charged)
    }
    /// The time that is told with answers.
    pub fn now_ms(&self) -> u64 {
        self.time.agreed_ms.unwrap_or(self.time.own_ms)
    }
    /// The time, for a command that must not go by one clock.
    pub fn agreed_ms(&mut self) -> Result<u64, Stop> {
        self.note(self.time.agreed_ms.ok_or(Stop::NoTime))
    }
    /// What has ended by this time may be removed.
    pub(super) fn removes_through_ms(&self) -> u64 {
        self.time.agreed_ms.unwrap_or(0).min(self.time.removes_through_ms)
    }
    /// Passes a result on, and remembers if it stops the transaction.
    pub fn note<T>(&mut self, result: Result<T, Stop>) -> Result<T, Stop> {
        result.inspect_err(|stop| self.stop = Some(*stop))
    }
    /// Why a command was stopped since the last call.
    pub(super) fn take_stop(&mut self) -> Option<Stop> {
        self.stop.take()
    }
    /// Looks a key up.
    #[inline]
    pub(super) fn find<'k>(&mut self, key: &'k [u8]) -> Result<Entry<'k>, Stop> {
        let mut found = self.find_to_replace(key);
        if self.time.agreed_ms.is_none()
            && let Ok(Entry { live: Some(held), .. }) = &found
            && !held.lives_at(self.time.own_ms)
        {
            found = Err(if self.only_reads { Stop::NeedsStep } else { Stop::NoTime });
        }
        found
    }
    /// The same for a write that is the same whether the key has expired or not. It needs no agreed time.
    #[inline]
    pub(super) fn find_to_replace<'k>(&mut self, key: &'k [u8]) -> Result<Entry<'k>, Stop> {
        // The result is large. It is changed in place, and so is not copied.
        let mut found = self.entry(key);
        if let Ok(Entry { stored: Some(stored), .. }) = &found
            && let Some(ends_ms) = gone_at_ms(stored.ends_ms, stored.field_ends)
            && self.time.agreed_ms.is_some_and(|now_ms| ends_ms <= now_ms)
        {
            found = found.and_then(|entry| self.expire(entry, ends_ms));
        }
        found
    }

    /// Removes or hides a key that has expired.
    #[cold]
    fn expire<'k>(&mut self, mut entry: Entry<'k>, ends_ms: u64) -> Result<Entry<'k>, Stop> {
        let key = entry.key;
        if self.only_reads {
            return Err(Stop::NeedsStep);
        }
        let held = entry.live.take();
        let is_by_fields = held.as_ref().is_some_and(|held| held.ends_ms != Some(ends_ms));
        if is_by_fields && ends_ms <= self.time.removes_through_ms {
            self.expire_fields(entry, None, ends_ms)?;
            return self.entry(key);
        }
        if let Some(stored) = entry.stored.take_if(|_| ends_ms <= self.time.removes_through_ms) {
            self.remove_expired((ends_ms, entry.hash), key, stored, entry.elements.take())?;
        } else {
            (entry.hidden, self.has_hidden) = (held.map(Box::new), true);
        }
        Ok(entry)
    }
    /// Does some work at the time before any key that is hidden has expired.
    pub(super) fn unhidden<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let agreed_ms = self.time.agreed_ms.replace(self.time.removes_through_ms);
        let done = work(self);
        self.time.agreed_ms = agreed_ms;
        done
    }
    /// The version of a key's record, expired or not.
    pub(super) fn stored_version(&mut self, key: &[u8]) -> Result<Option<Version>, Stop> {
        Ok(self.entry(key)?.live.map(|held| held.version))
    }
    /// Whether the changes delete a key, or have done so.
    pub(super) fn has_deleted(&self, key: &[u8]) -> bool {
        let record_key = key_record(hash_of(key), key);
        self.earlier.iter().chain([&self.latest]).any(|set| set.get(&record_key) == Some(None))
    }
    /// See [`Records::may_be_deleted`].
    pub(super) fn may_be_deleted(&mut self, hash: u32, since: Position) -> Result<bool, Stop> {
        let may_be = self.records.may_be_deleted(hash, since)?;
        let units = self.records.take_units();
        self.charge(units).map(|()| may_be)
    }

    /// The present command answers with a watch of a key that the changes have deleted.
    pub(super) fn watch_deleted(&mut self, key: &[u8]) {
        self.latest.absences_mut().add_watch(key_record(hash_of(key), key), self.response_index);
    }

    /// See [`Records::watch_expired`].
    pub(super) fn watch_expired(&mut self, key: &[u8]) {
        self.records.watch_expired(hash_of(key));
    }

    /// Whether the last change of an absent key is known to be the deletion of this version.
    pub(super) fn was_last_version(&mut self, key: &[u8], version: Version) -> Result<bool, Stop> {
        let hash = hash_of(key);
        let record_key = key_record(hash, key);
        let mut sets = core::iter::once(&self.latest).chain(self.earlier.iter().rev());
        if let Some(set) = sets.find(|set| set.get(&record_key).is_some()) {
            return Ok(set.deleted_version(&record_key) == Some(version));
        }
        let Some(step) = self.records.deleted_in(hash, version)? else { return Ok(false) };
        Ok(!self.may_be_deleted(hash, step)?)
    }

    /// Returns the version of a key that is about to be deleted, if a watch needs it. A sweep reads no other
    /// strings.
    fn watched_version(&mut self, hash: u32, key: &[u8]) -> Result<Option<Version>, Stop> {
        if !self.records.is_watched_as_expired(hash) {
            return Ok(None);
        }
        match self.stored_version(key) {
            // What is damaged can still be deleted.
            Err(Stop::Unreadable) => Ok(None),
            found => found,
        }
    }

    /// Deletes the record of a key, which has that [`Draft::watched_version`].
    fn delete_key_record(&mut self, hash: u32, key: &[u8], watched_version: Option<Version>) {
        self.latest.insert(key_record(hash, key), None);
        if let Some(version) = watched_version {
            self.latest.absences_mut().add_deleted(key_record(hash, key), version);
        }
    }

    /// A key with its value, expired or not.
    #[inline]
    fn entry<'k>(&mut self, key: &'k [u8]) -> Result<Entry<'k>, Stop> {
        if let Some(only) = &self.only_key {
            let (_, held) = only.as_ref().filter(|(own, _)| *own == key).ok_or(Stop::Unreadable)?;
            return Ok(Entry::unstored(key, 0, held.clone()));
        }
        let hash = hash_of(key);
        let Some(record) = self.record(&key_record_for_lookup(hash, key))? else {
            return Ok(Entry::unstored(key, hash, None));
        };
        let held = Held::of_record(&record).map_err(|_| Stop::Unreadable)?;
        let (stored, elements) = Stored::of(key, &record, &held);
        Ok(Entry {
            key,
            hash,
            stored: Some(stored),
            elements,
            has_span: false,
            live: Some(held),
            hidden: None,
            record,
        })
    }
    /// A record as it is with the changes.
    #[inline]
    pub(super) fn record(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        let units = self.records.take_units();
        self.charge(RECORD_UNITS + units)?;
        let mut sets = core::iter::once(&self.latest).chain(self.earlier.iter().rev());
        sets.find_map(|set| set.get(record_key)).map_or_else(|| self.records.get(record_key), Ok)
    }
    /// Gives a key a value of some type and an end, or deletes it.
    pub(super) fn write(
        &mut self,
        mut entry: Entry<'_>,
        mut next: Option<(Kind, Bytes, Option<u64>)>,
    ) -> Result<(), Stop> {
        if let Some((.., ends_ms)) = next.as_mut().filter(|_| self.quota.is_some()) {
            self.limit_end(&mut entry, ends_ms)?;
        }
        let is_over =
            |end| self.time.agreed_ms.is_some_and(|now| end <= now.min(self.time.removes_through_ms));
        let next = next.filter(|(.., ends_ms)| !ends_ms.is_some_and(is_over));
        let (version, byte_count) = (self.version, next.as_ref().map_or(0, |(_, bytes, _)| bytes.len()));
        self.charge(RECORD_UNITS + (byte_count / BYTES_IN_UNIT) as u64)?;
        if self.notes.is_some() {
            self.note_write(&entry, next.clone());
        }
        self.version.index = version.index.wrapping_add(1);
        let next = next.map(|(kind, bytes, ends_ms)| Held { kind, bytes, ends_ms, version });
        if self.has_blocked
            && let Some(held @ Held { kind: Kind::List | Kind::SortedSet | Kind::Stream, .. }) = &next
        {
            self.note_push(&entry, held);
        }
        self.store(entry, next)?;
        self.check_size()
    }

    /// Notes a write that adds elements for which clients are blocked.
    #[inline(never)]
    fn note_push(&mut self, entry: &Entry<'_>, next: &Held) {
        let (hash, kind, step) = (hash_key(entry.key), next.kind, self.positions[1].index);
        for member in self.records.blocked_at(hash, kind, self.waited_ms) {
            let Some(count) = Push::count_of(entry.live.as_ref(), next) else { return };
            let transaction = self.response_index.transaction as u32;
            match self.pushes.binary_search_by_key(&(hash, kind, member), |it| (it.hash, it.kind, it.member))
            {
                Ok(at) if kind == Kind::Stream => self.pushes[at].count += count,
                Ok(at) => self.pushes[at].count = count,
                Err(at) => self.pushes.insert(at, Push { transaction, member, hash, kind, count, step }),
            }
        }
    }

    /// What the last transaction has added for blocked clients. It ends its batch.
    #[inline]
    pub fn pushes(&self) -> &[Push] {
        &self.pushes
    }

    fn check_size(&self) -> Result<(), Stop> {
        if self.latest.bytes > self.step_bytes_max { Err(Stop::TooLarge) } else { Ok(()) }
    }
    /// Adds a key that is not there, with its version. The elements of a spread collection are the caller's to add.
    pub fn insert(&mut self, key: &[u8], held: Held) {
        let (hash, totals) = (hash_of(key), &mut self.latest.totals);
        totals.last_id = totals.last_id.max(held.shape().map_or(0, |shape| shape.id));
        let entry = Entry::unstored(key, hash, None);
        let _ = self.store(entry, Some(held)); // Only the removal of elements can fail.
    }
    /// Gives a key the record that it has in another journal, or deletes it. Its elements are the caller's to change.
    pub(super) fn copy_key(&mut self, key: &[u8], held: Option<Held>) -> Result<(), Stop> {
        let (mut entry, totals) = (self.entry(key)?, &mut self.latest.totals);
        totals.last_id = totals.last_id.max(held.as_ref().and_then(Held::shape).map_or(0, |shape| shape.id));
        entry.elements = None;
        self.store(entry, held)
    }

    /// Says what the records are from now on.
    pub fn set_phase(&mut self, phase: Phase) {
        self.latest.totals.phase = phase;
    }

    fn store(&mut self, entry: Entry<'_>, next: Option<Held>) -> Result<(), Stop> {
        let Entry { key, hash, stored, elements, has_span, ref live, ref hidden, .. } = entry;
        let may_have_expired = stored.is_some_and(|it| it.ends_ms.is_some() || it.field_ends.is_some());
        let watched_version =
            if may_have_expired && next.is_none() { self.watched_version(hash, key)? } else { None };
        let record = next.as_ref().map(Held::to_record);
        let (new, kept) = next
            .as_ref()
            .zip(record.as_ref())
            .map(|(held, record)| Stored::of(key, record, held))
            .unwrap_or_default();
        if let Some(elements) = elements.filter(|old| kept.is_none_or(|kept| kept.id != old.id)) {
            self.drop_elements(elements)?;
        }
        let old = stored.unwrap_or_default();
        if old.field_ends != new.field_ends {
            self.index_field_ends(hash, key, old.field_ends, new.field_ends);
        }
        if let Some(end) =
            new.ends_ms.filter(|_| (old.ends_ms, old.indexed_bytes) != (new.ends_ms, new.indexed_bytes))
        {
            let end_key = end_record((end, hash), key);
            let stretch = match self.time.stretch {
                Some(stretch) if has_span && end >= self.time.stretch_began_ms => Some(stretch),
                Some(_) if old.ends_ms == new.ends_ms => {
                    self.record(&end_key)?.and_then(|it| Indexed::decode(&it).stretch)
                }
                _ => None,
            };
            if stretch.is_some() {
                self.latest.timed_end_ms = Some(self.latest.timed_end_ms.map_or(end, |it| it.min(end)));
            }
            self.gaps.on_put(&end_key);
            self.latest.insert(end_key, Some(Indexed { bytes: new.indexed_bytes, stretch }.encode()));
        }
        let set = &mut self.latest;
        if stored.is_some() {
            set.totals.remove(old.bytes, old.element_count, old.ends_ms);
        }
        if let Some(old_end) = old.ends_ms.filter(|_| old.ends_ms != new.ends_ms) {
            set.insert(end_record((old_end, hash), key), None);
        }
        if let Some(Held { kind, bytes: value, .. }) = &next {
            set.totals.add(new.bytes, new.element_count, new.ends_ms.map(|end| (end, hash)));
            set.adds |= *kind == Kind::String
                && (value.len() > REWRITTEN_BYTES_MAX
                    || live.as_ref().or(hidden.as_deref()).is_none_or(|old| old.bytes != value));
        }
        // Those of a spread collection were counted as its elements went.
        set.freed_bytes += if old.element_count == 0 { old.bytes.saturating_sub(new.bytes) } else { 0 };
        if record.is_some() {
            set.insert(key_record(hash, key), record);
        } else if stored.is_some() {
            self.delete_key_record(hash, key, watched_version);
        }
        Ok(())
    }

    /// For a command that chooses by chance.
    pub(super) fn random(&mut self) -> &mut Random {
        self.random.get_or_insert_with(|| Random::new(self.seed))
    }

    /// Begins the next transaction's own stream of chance, so that it does not depend on how far earlier ones
    /// have come.
    #[inline]
    pub(super) fn reseed(&mut self) {
        (self.random, self.seed) = (None, self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15));
    }

    /// See [`Records::ask_for_index`].
    pub(super) fn ask_for_index(&mut self, entry: &Entry<'_>) {
        self.records.ask_for_index(entry.key);
    }
    /// An id for the elements of a collection.
    pub(super) fn new_id(&mut self) -> u64 {
        self.latest.totals.last_id += 1;
        self.latest.totals.last_id
    }
    /// Notes whether the changes store new data.
    pub fn note_added(&mut self, adds: bool) {
        self.latest.adds |= adds;
    }
    /// Writes or deletes the record of an element, which frees so many bytes.
    pub(super) fn change_element(
        &mut self,
        record_key: Bytes,
        element: Option<Bytes>,
        freed_bytes: usize,
    ) -> Result<(), Stop> {
        self.charge(RECORD_UNITS + (element.as_ref().map_or(0, Bytes::len) / BYTES_IN_UNIT) as u64)?;
        if element.is_some() {
            self.gaps.on_put(&record_key);
        }
        self.latest.freed_bytes += freed_bytes as u64;
        self.latest.insert(record_key, element);
        self.check_size()
    }
    /// Deletes all records of a span of elements, which have about so many bytes.
    pub(super) fn remove_elements(&mut self, span: Span, bytes: u64) {
        self.latest.freed_bytes += bytes;
        self.latest.remove(span);
    }
    /// If it is stopped it has changed nothing. Sweeps and evictions rely on that: they keep their changes.
    fn drop_elements(&mut self, Elements { id, count, bytes }: Elements) -> Result<(), Stop> {
        let all = Span { from: element_record(id, &[]), to: element_record(id.saturating_add(1), &[]) };
        let (mut rest, mut left, mut found) = (all.clone(), count, Vec::new());
        // A clean-up may delete a hundred thousand collections of a few elements, and as many ranges would slow the engine.
        let step_bytes_max = if count <= FEW_COUNT { self.step_bytes_max / 2 } else { ONE_BY_ONE_BYTES_MAX };
        if count > REMOVED_ONE_BY_ONE || bytes > ONE_BY_ONE_BYTES_MAX || self.latest.bytes > step_bytes_max {
            self.remove_elements(all, bytes);
            return Ok(());
        }
        while left > 0 && !rest.is_empty() {
            let page = match self.scan(&mut rest, false, left as u32) {
                // What is damaged can still be deleted.
                Err(Stop::Unreadable) => {
                    self.remove_elements(all, bytes);
                    return Ok(());
                }
                page => page?,
            };
            left = left.saturating_sub(page.len() as u64);
            found.extend(page.iter().map(|(record_key, _)| Bytes::copy_from_slice(record_key)));
        }
        found.into_iter().for_each(|record_key| self.latest.insert(record_key, None));
        self.latest.freed_bytes += bytes;
        Ok(())
    }

    /// [`Records::scan`] with the changes.
    pub(super) fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<RecordPage, Stop> {
        let page = match self.latest.is_empty() && self.earlier.iter().all(WriteSet::is_empty) {
            true => self.records.scan(span, reverse, limit)?,
            false => self.scan_with_changes(span, reverse, limit)?,
        };
        let units = ELEMENT_UNITS * page.len() as u64 + (page.byte_count() / BYTES_IN_UNIT) as u64;
        let units = RECORD_UNITS + units + self.records.take_units();
        self.charge(units).map(|()| page)
    }

    fn scan_with_changes(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<RecordPage, Stop> {
        let Draft { gaps, records, earlier, latest, .. } = self;
        let Some(mut read) = gaps.next_part(span, reverse) else { return Ok(RecordPage::default()) };
        let (sets, mut rest) = (earlier.iter().chain([&*latest]), read.clone());
        let mut page = match sets.clone().any(|set| super::is_flush(&set.removed)) {
            true => NoRecords.scan(&mut rest, reverse, limit)?,
            // The record that was popped last is often still in front.
            false => records.scan(&mut rest, reverse, limit.saturating_add(1))?,
        };
        read.end_at(read.reached(&rest, reverse), reverse);
        let mut is_changed = false;
        for set in sets {
            if let Some(changed) = set.apply_to(&page, &mut read, reverse, limit) {
                (page, is_changed) = (changed, true);
            }
        }
        span.take_until(read.ends(reverse).1.clone(), reverse);
        // The write of a key closes no gap, so none is kept among keys.
        if is_changed && super::key_in(&read.from).is_none() {
            gaps.on_read(read, reverse, page.key(0));
        }
        Ok(page)
    }
}
