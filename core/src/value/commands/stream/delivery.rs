//! The commands of consumers: they read entries, acknowledge them, and claim those of others.

use super::group::{Group, Pending, check_name, open, shown};
use super::lag::Counters;
use super::portion::{FRAME_WEIGHT, Portion, entry_weight, id_weight};
use super::{BAD_START, Id, Reading, Stream, answer_entry, answer_id, id_in, parse_bound, parse_id};
use crate::value::commands::response::Item;
use crate::value::commands::run::{Args, Done, Fail, Run, SYNTAX, integer};
use crate::value::{Draft, Kind, Span};
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// `XAUTOCLAIM` looks at so many pending entries for each that it may claim.
const ATTEMPTS_FOR_EACH: u64 = 10;
/// After so many new entries, one scan tells whether any later one is pending. That saves a lookup for each.
const LOOKED_UP_COUNT: u64 = 128;

fn new_entries(stream: &Stream<'_>, group: &Group) -> Span {
    group.last_id.checked_add(1).map_or_else(Span::default, |first| stream.span(first, Id::MAX))
}

/// `.unread` takes a group and keys. It answers with the type of a stream, as `.peek` does, if `XREADGROUP` would have entries or an
/// error for one of them. A waiting consumer asks that, because a read needs no step.
pub(super) fn peek(run: &mut Run<'_, '_>) -> Done {
    for at in 1..run.args.len() {
        match open(run, at, run.args.get(0), "") {
            Err(Fail::Stop(stop)) => return Err(stop.into()),
            Ok((stream, group))
                if stream.0.walk(new_entries(&stream, &group), false, 1).next(run.draft)?.is_none() => {}
            _ => return run.out.count(Kind::Stream as u64),
        }
    }
    run.out.push(Item::Null)
}

/// Where the history begins that `XREADGROUP` is asked for; `None` for new entries.
fn parse_history(word: &[u8]) -> Done<Option<Id>> {
    match word {
        b">" => Ok(None),
        [sign @ (b'$' | b'+')] => Err(Fail::Error(
            format!(
                "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying \
                 a proper ID, or use the > ID to get new messages. The {0} ID would just return an empty result set.",
                char::from(*sign)
            )
            .into(),
        )),
        id => Ok(parse_id(id, 0)?.checked_add(1)),
    }
}

/// What a stream adds to the answer of `XREADGROUP` at least. `None` if it gets no row there.
fn least_weight(
    draft: &mut Draft<'_>,
    stream: &Stream<'_>,
    group: &Group,
    consumer: &[u8],
    history: Option<Id>,
) -> Done<Option<u64>> {
    let Some(first) = history else { return stream.first_weight(draft, new_entries(stream, group)) };
    let mut walk = group.walk(stream, Some(consumer), (first, Id::MAX), false, 1);
    let Some(Pending { id, .. }) = group.next_pending(stream, draft, &mut walk)? else {
        return Ok(Some(stream.row_weight(0, &[])));
    };
    Ok(Some(stream.row_weight(id, &stream.0.get(draft, &id.to_be_bytes())?.unwrap_or_default())))
}

pub(super) fn read(run: &mut Run<'_, '_>) -> Done {
    let (args, Reading { keys, count, group, needs_ack, .. }) = (run.args, Reading::parse(run.args)?);
    let names = group.ok_or(Fail::error("ERR Missing GROUP option for XREADGROUP"))?;
    // Rights and slots were checked for the words behind the first `STREAMS` from there on.
    if (3..keys.start - 1).any(|at| args.is(at, "streams")) {
        return Err(Fail::error("ERR GROUP must be the first option if a name in it is STREAMS"));
    }
    let (name, consumer) = (args.get(names), args.shared(names + 1));
    let (mut portion, mut reserved) = (Portion::begin(run.draft), Vec::new());
    for at in keys.clone() {
        let (stream, group) = open(run, at, name, " in XREADGROUP with GROUP option")?;
        let history = parse_history(args.get(at + keys.len()))?;
        check_name(&consumer)?;
        // No other stream can take the room of the first one.
        let weight = if at == keys.start {
            Some(0)
        } else {
            least_weight(run.draft, &stream, &group, &consumer, history)?
        };
        let step_bytes = group.saving_bytes(&stream, &consumer);
        portion.reserved_weight += weight.unwrap_or(0);
        portion.reserved_step_bytes += step_bytes;
        reserved.push((history, weight, step_bytes));
    }
    let (mut table, mut row_count) = (None, 0);
    for (at, (history, weight, step_bytes)) in keys.zip(reserved) {
        portion.reserved_weight -= weight.unwrap_or(0);
        // It is opened again, for a key may be named twice.
        let (mut stream, mut group) = open(run, at, name, "")?;
        let has_new = history.is_none()
            && weight.is_some()
            && least_weight(run.draft, &stream, &group, &consumer, None)?
                .is_some_and(|weight| !portion.skips_stream(run, weight));
        if has_new || history.is_some() {
            table.get_or_insert_with(|| run.out.open(Item::Table));
            run.out.push(Item::Row)?;
            run.out.bulk(args.get(at))?;
            let place = run.out.open(Item::Array);
            let found = match history {
                Some(first) => {
                    deliver_again(run, &mut stream, &mut group, &consumer, first, count, &portion)?
                }
                None => {
                    deliver(run, &mut stream, &mut group, needs_ack.then_some(&consumer), count, &portion)?
                }
            };
            run.out.close(place, found)?;
            row_count += 1;
        }
        group.save_seen(stream, run.draft, &consumer, has_new && needs_ack)?;
        portion.reserved_step_bytes -= step_bytes;
    }
    match table {
        Some(place) => run.out.close(place, row_count),
        None => run.out.push(Item::NullArray),
    }
}

/// Answers with new entries, which become pending if they have a consumer. Returns their number.
fn deliver(
    run: &mut Run<'_, '_>,
    stream: &mut Stream<'_>,
    group: &mut Group,
    consumer: Option<&Bytes>,
    count: u64,
    portion: &Portion,
) -> Done<u64> {
    let (counters, delivered_ms) = (Counters::of(stream, run.draft)?, run.draft.now_ms());
    let (mut walk, mut found) = (stream.0.walk(new_entries(stream, group), false, count), 0);
    // A new entry may be pending already if the group was set back.
    let mut may_be_pending = group.pending_count > 0;
    while let Some((key, entry)) = walk.next(run.draft)? {
        let id = id_in(&key);
        if found > 0 && portion.ends_before(run, entry_weight(id, &entry)) {
            break;
        }
        counters.advance(group, id);
        answer_entry(&mut run.out, id, Some(&entry))?;
        if let Some(consumer) = consumer.cloned() {
            if may_be_pending && found == LOOKED_UP_COUNT {
                may_be_pending = group.walk(stream, None, (id, Id::MAX), false, 1).next(run.draft)?.is_some();
            }
            let old = if may_be_pending { group.find_pending(stream, run.draft, id)? } else { None };
            let new = Pending { id, consumer, delivered_ms, delivery_count: 1 };
            group.replace_pending(stream, run.draft, old.as_ref(), Some(&new))?;
        }
        (found, stream.0.is_changed) = (found + 1, true);
    }
    Ok(found)
}

/// Answers with the pending entries of a consumer. Returns their number.
fn deliver_again(
    run: &mut Run<'_, '_>,
    stream: &mut Stream<'_>,
    group: &mut Group,
    consumer: &Bytes,
    first: Id,
    count: u64,
    portion: &Portion,
) -> Done<u64> {
    let (mut walk, mut found) = (group.walk(stream, Some(consumer), (first, Id::MAX), false, count), 0);
    while let Some(old) = group.next_pending(stream, run.draft, &mut walk)? {
        let entry = stream.0.get(run.draft, &old.id.to_be_bytes())?;
        if found > 0 && portion.ends_before(run, entry_weight(old.id, entry.as_deref().unwrap_or_default())) {
            break;
        }
        answer_entry(&mut run.out, old.id, entry.as_deref())?;
        if entry.is_some() {
            let (delivered_ms, delivery_count) = (run.draft.now_ms(), old.delivery_count.wrapping_add(1));
            let new = Pending { id: old.id, consumer: consumer.clone(), delivered_ms, delivery_count };
            group.replace_pending(stream, run.draft, Some(&old), Some(&new))?;
        }
        found += 1;
    }
    Ok(found)
}

pub(super) fn acknowledge(run: &mut Run<'_, '_>) -> Done {
    let mut stream = Stream::open(run, 0)?;
    let Some(mut group) = Group::find(&stream, run.draft, run.args.get(1))? else { return run.out.count(0) };
    let before = group.pending_count;
    for id in run.args.from(2).map(|id| parse_id(id, 0)).collect::<Done<Vec<Id>>>()? {
        let old = group.find_pending(&stream, run.draft, id)?;
        group.replace_pending(&mut stream, run.draft, old.as_ref(), None)?;
    }
    run.out.count(before - group.pending_count)?;
    group.save(stream, run.draft)
}

/// What `XCLAIM` or `XAUTOCLAIM` asks for, and what it has found.
#[derive(Default)]
struct Claim {
    consumer: Bytes,
    idle_ms_min: u64,
    delivered_ms: u64,
    delivery_count: Option<u64>,
    only_ids: bool,
    /// The entries that it has got. Their fields are left out if only ids are wanted.
    claimed: Vec<(Id, Bytes)>,
    /// Pending entries that the stream no longer has.
    deleted: Vec<Id>,
    /// What the claimed and the deleted entries will add to the answer.
    weight: u64,
    portion: Portion,
    has_attempted: bool,
}

fn number_for(args: Args<'_>, at: usize, what: &str) -> Done<i64> {
    let wrong = || format!("ERR Invalid {what} argument for {}", args.name.to_ascii_uppercase());
    integer(args.get(at)).ok_or_else(|| Fail::Error(wrong().into()))
}

impl Claim {
    fn parse(args: Args<'_>, draft: &Draft<'_>) -> Done<Claim> {
        let idle_ms_min = number_for(args, 3, "min-idle-time")?.max(0) as u64;
        check_name(args.get(2))?;
        Ok(Claim { consumer: args.shared(2), idle_ms_min, delivered_ms: draft.now_ms(), ..Claim::default() })
    }
    /// Claims an entry unless it was delivered too recently. One that is gone stops being pending.
    /// Returns false, with nothing changed, if the command has to end before this entry.
    fn attempt(
        &mut self,
        run: &mut Run<'_, '_>,
        stream: &mut Stream<'_>,
        group: &mut Group,
        id: Id,
        old: Option<&Pending>,
    ) -> Done<bool> {
        let entry = stream.0.get(run.draft, &id.to_be_bytes())?;
        let is_recent = old.is_some_and(|old| old.idle_ms(run.draft) < self.idle_ms_min);
        let weight = match &entry {
            Some(_) if is_recent => 0,
            Some(entry) if !self.only_ids => entry_weight(id, entry),
            None if run.args.name == "xclaim" => 0,
            _ => id_weight(id),
        };
        if self.has_attempted && self.portion.ends_before(run, FRAME_WEIGHT + self.weight + weight) {
            return Ok(false);
        }
        (self.weight, self.has_attempted) = (self.weight + weight, true);
        run.out.check(self.weight as usize)?;
        let Some(entry) = entry else {
            self.deleted.push(id);
            return group.replace_pending(stream, run.draft, old, None).map(|()| true);
        };
        if is_recent {
            return Ok(true);
        }
        let fields = if self.only_ids { &[][..] } else { &entry };
        // A slice would keep its whole block in memory.
        self.claimed.push((id, Bytes::copy_from_slice(fields)));
        let counted = old.map_or(1, |old| old.delivery_count).wrapping_add(u64::from(!self.only_ids));
        let (consumer, delivery_count) = (self.consumer.clone(), self.delivery_count.unwrap_or(counted));
        let new = Pending { id, consumer, delivered_ms: self.delivered_ms, delivery_count };
        group.replace_pending(stream, run.draft, old, Some(&new)).map(|()| true)
    }
    /// Answers with what it has claimed, and saves the group.
    fn finish(&self, run: &mut Run<'_, '_>, stream: Stream<'_>, group: Group) -> Done {
        run.out.begin(Item::Array, self.claimed.len() as u64)?;
        for (id, entry) in &self.claimed {
            match self.only_ids {
                true => answer_id(&mut run.out, *id)?,
                false => answer_entry(&mut run.out, *id, Some(entry))?,
            }
        }
        group.save_seen(stream, run.draft, &self.consumer, !self.claimed.is_empty())
    }
}

pub(super) fn claim(run: &mut Run<'_, '_>) -> Done {
    let (args, now_ms) = (run.args, run.draft.now_ms());
    let ((mut stream, mut group), mut claim) =
        (open(run, 0, args.get(1), "")?, Claim::parse(args, run.draft)?);
    let ids: Vec<Id> = args.from(4).map_while(|id| parse_id(id, 0).ok()).collect();
    let (mut at, mut forces, mut last_id) = (4 + ids.len(), false, 0);
    let past = |time_ms: i64| u64::try_from(time_ms).map_or(now_ms, |time_ms| time_ms.min(now_ms));
    while at < args.len() {
        let is_flag = args.is(at, "force") || args.is(at, "justid");
        match () {
            () if args.is(at, "force") => forces = true,
            () if is_flag => claim.only_ids = true,
            () if args.is_option(at, "idle") => {
                claim.delivered_ms =
                    past((now_ms as i64).saturating_sub(number_for(args, at + 1, "IDLE option")?))
            }
            () if args.is_option(at, "time") => {
                claim.delivered_ms = past(number_for(args, at + 1, "TIME option")?)
            }
            () if args.is_option(at, "retrycount") => {
                claim.delivery_count = number_for(args, at + 1, "RETRYCOUNT option")?.try_into().ok()
            }
            () if args.is_option(at, "lastid") => last_id = parse_id(args.get(at + 1), 0)?,
            () => {
                let option = shown(args.get(at));
                return Err(Fail::Error(format!("ERR Unrecognized XCLAIM option '{option}'").into()));
            }
        }
        at += 2 - usize::from(is_flag);
    }
    group.last_id = group.last_id.max(last_id);
    for id in ids {
        let old = group.find_pending(&stream, run.draft, id)?;
        if old.is_some() || forces {
            claim.attempt(run, &mut stream, &mut group, id, old.as_ref())?;
        }
    }
    claim.finish(run, stream, group)
}

pub(super) fn auto_claim(run: &mut Run<'_, '_>) -> Done {
    let (args, mut claim) = (run.args, Claim::parse(run.args, run.draft)?);
    let (first, mut count, mut at) = (parse_bound(args.get(4), false)?.ok_or(BAD_START)?, 100, 5);
    while at < args.len() {
        if args.is_option(at, "count") {
            at += 1;
            let given = integer(args.get(at)).filter(|count| (1..=i64::MAX / 16).contains(count));
            count = given.ok_or(Fail::error("ERR COUNT must be > 0"))? as u64;
        } else if args.is(at, "justid") {
            claim.only_ids = true;
        } else {
            return Err(SYNTAX);
        }
        at += 1;
    }
    let ((mut stream, mut group), mut attempts) = (open(run, 0, args.get(1), "")?, count * ATTEMPTS_FOR_EACH);
    let mut walk = group.walk(&stream, None, (first, Id::MAX), false, attempts + 1);
    claim.portion = Portion::begin(run.draft);
    claim.portion.reserved_step_bytes = group.saving_bytes(&stream, &claim.consumer);
    let cursor = loop {
        match group.next_pending(&stream, run.draft, &mut walk)? {
            Some(old) if attempts > 0 && ((claim.claimed.len() + claim.deleted.len()) as u64) < count => {
                if !claim.attempt(run, &mut stream, &mut group, old.id, Some(&old))? {
                    break old.id;
                }
            }
            next => break next.map_or(0, |pending| pending.id),
        }
        attempts -= 1;
    };
    run.out.push(Item::Array(3))?;
    answer_id(&mut run.out, cursor)?;
    claim.finish(run, stream, group)?;
    run.out.begin(Item::Array, claim.deleted.len() as u64)?;
    claim.deleted.iter().try_for_each(|id| answer_id(&mut run.out, *id))
}
