//! Requests that a client can make of a shard, and the replies to them. A [`Refusal`] always says whether the request
//! was not done or its outcome is unknown.

use crate::base::{KeyspaceId, MemberId, Micros, PartitionId};
use crate::message::OpId;
use crate::value::{Call, Command, Expiry, Held, Kind, Response, Stop, Transaction, Version};
use crate::version::{ExpireWhen, Hlc, SIBLING_COUNT_MAX, Stamp};
use alloc::{boxed::Box, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::fmt;
use smallvec::SmallVec;

/// The longest key that a node takes.
pub const KEY_BYTES_MAX: u32 = 64 << 10;
/// The largest value.
pub const VALUE_BYTES_MAX: u32 = 16 << 20;

/// A write takes a newer stamp at most this long after it began. Clients wait longer before they give up.
pub(super) const RESTAMP_WITHIN: Micros = Micros::from_millis(500);
/// A write may have waited this long before it was read. After that its client may be gone, although its
/// connection looks open.
pub(super) const WAITED_MAX: Micros = Micros::from_secs(60);
/// The refusal of a strong change that has waited while the node was paused, and whose client may be gone.
pub(super) const MAY_BE_OLD: Refusal = Refusal::TryAgain("the node was paused, so this request may be stale");

/// Names a client's request on one node while it is in flight; chosen by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// One request about one key or partition. Any node's shard for that partition takes it, owner or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// When the driver has read it, on the monotonic clock.
    pub came_at: Micros,
    /// When the client gives up, on the monotonic clock. Unfinished by then: [`Refusal::InDoubt`], `NoQuorum` or `TryAgain`.
    pub deadline: Micros,
    /// Set if its client may have given up on it, and written something newer.
    pub since: Option<Since>,
    /// Whether its client awaits the answer. A later hang-up comes as [`super::Input::HungUp`].
    pub presence: Presence,
    /// What to do.
    pub op: Op,
}

impl Request {
    /// Returns a request that has just been read from a connected client, and has `timeout` to succeed.
    #[inline]
    pub fn new(keyspace: KeyspaceId, now: Micros, timeout: Micros, op: Op) -> Request {
        let presence = Presence::Connected;
        Request { keyspace, came_at: now, deadline: now + timeout, since: None, presence, op }
    }
}

/// Since when a request may be stale, because the node was paused or its client has hung up. It must replace
/// nothing that others have written since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Since {
    /// The time on the wall clock.
    pub wall: Micros,
    /// The request arrived during a pause that began about then. So it is newer than all that its shard had seen
    /// before the pause.
    pub is_pause: bool,
    /// The stamp of its client's own latest write of the key, which it may replace.
    pub own: Hlc,
}

impl Since {
    /// That of a request that has arrived during a pause.
    pub fn pause(wall: Micros) -> Since {
        Since { wall, is_pause: true, own: Hlc(0) }
    }
}

/// What a driver knows of the client of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Presence {
    /// Its connection is open.
    Connected,
    /// The driver would not notice a hang-up, as on the HTTP port.
    #[default]
    Unknown,
    /// It has closed its side of the connection.
    Gone,
}

/// Who made a request, and what it says beside the operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Client {
    pub id: RequestId,
    pub keyspace: KeyspaceId,
    pub came_at: Micros,
    pub deadline: Micros,
    pub since: Option<Since>,
    pub presence: Presence,
}

impl Client {
    /// Whether it may have given up on a change of strong keys, and written something newer through another
    /// node. Such keys take changes in any order for as long as those are awaited.
    #[inline]
    pub fn may_have_moved_on(&self, wall: Micros) -> bool {
        let waited_max = if self.presence == Presence::Connected { WAITED_MAX } else { RESTAMP_WITHIN };
        self.since.is_some_and(|since| wall.since(since.wall) > waited_max)
    }
}

/// Who waits for the end of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requester {
    /// A client of this node.
    Client(RequestId),
    /// Another node, which waits under this operation.
    Peer(MemberId, OpId),
}

/// What a client asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Read a key. Answered by [`Reply::Read`].
    Get {
        /// At most `Config::key_bytes_max` bytes long.
        key: Bytes,
        /// Answers to wait for, if not the keyspace's R.
        r: Option<u8>,
    },
    /// Write a key. Answered by [`Reply::Written`].
    Put {
        /// As in [`Op::Get`].
        key: Bytes,
        /// At most `Config::value_bytes_max` bytes long.
        value: Bytes,
        /// The opaque context of an earlier read, as `version::encode_context` made it. Without one the write
        /// covers what the owner that gives it its dot holds.
        context: Option<Bytes>,
        /// When the value ends.
        expiry: Expiry,
        /// Acknowledgements to wait for, if not the keyspace's W.
        w: Option<u8>,
    },
    /// Delete a key: write a tombstone. Answered by [`Reply::Written`].
    Delete {
        /// As in [`Op::Get`].
        key: Bytes,
        /// As in [`Op::Put`].
        context: Option<Bytes>,
        /// As in [`Op::Put`].
        w: Option<u8>,
    },
    /// Change when the value that is there ends. Answered by [`Reply::Written`] whose `existed` says whether anything
    /// was changed.
    Expire {
        /// As in [`Op::Get`].
        key: Bytes,
        /// The new end; [`Expiry::Keep`] changes nothing.
        expiry: Expiry,
        /// Under which condition.
        when: ExpireWhen,
    },
    /// Run commands of a strong keyspace as one step. All their keys are of one slot, unless the keyspace has one journal. Answered by
    /// [`Reply::Ran`] or [`Reply::Changed`].
    Run(Box<Transaction>),
    /// Run transactions of one journal in their order: in one step, or after one round if none of them
    /// writes. [`Op::batch`] makes it. Answered by [`Reply::Batch`], or by a refusal of all of them.
    Batch(Vec<Transaction>),
    /// Wait until a key of a strong keyspace is worth another look. Answered by [`Reply::Woken`], whatever the request's deadline.
    Wait(Box<Wait>),
    /// The live keys of one partition in order of their hash. Answered by [`Reply::Page`].
    Scan {
        /// Which partition.
        partition: PartitionId,
        /// Start at this hash, inclusive.
        from_hash: u32,
        /// Stop after about so many keys (keys of equal hash stay together).
        limit: u32,
        /// Also the keys that have expired and are still stored. A flush deletes those too, for the clock may be wrong.
        with_expired: bool,
    },
    /// An estimate of the live keys of one partition. Answered by [`Reply::Count`].
    Count {
        /// Which partition.
        partition: PartitionId,
    },
    /// Where a key lives and what each owner holds. Answered by [`Reply::Explained`].
    Explain {
        /// As in [`Op::Get`].
        key: Bytes,
    },
}

/// What a blocked client waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    /// Any of these. They are in one partition.
    pub keys: Vec<Bytes>,
    /// With elements of this type.
    pub kind: Kind,
    /// The consumer group for which it waits. One entry wakes one waiter of each group.
    pub group: Option<Bytes>,
    /// It ends, and may have left elements for which it was woken. So the next waiters look.
    pub passes_on: bool,
    /// Its pop pushes to another key.
    pub moves: bool,
    /// An earlier wait of the same waiter is answered at once.
    pub waiter: Waiter,
    /// At most so long.
    pub patience: Micros,
}

/// Names a wait on its node. The least waiter of a key is served first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Waiter {
    /// When its command began.
    pub since: Micros,
    /// Whose command that is.
    pub client: u64,
    /// Which of the command's waits.
    pub part: u32,
}

/// Refuses a key or a value beyond its limit.
#[inline]
pub(super) fn check_size(what: &'static str, bytes: usize, bytes_max: u32) -> Result<(), Refusal> {
    let (bytes, bytes_max) = (bytes as u64, u64::from(bytes_max));
    if bytes > bytes_max { Err(Refusal::TooLarge { what, bytes, bytes_max }) } else { Ok(()) }
}

impl Op {
    /// Runs one call, whose answer may be of any size.
    #[inline]
    pub fn call(call: impl Into<Arc<Call>>) -> Op {
        Op::Run(Box::new(Transaction::of([Command::Call(call.into())])))
    }
    /// What it runs in a step as it is.
    #[inline]
    pub fn transactions(&self) -> &[Transaction] {
        match self {
            Op::Run(transaction) => core::slice::from_ref(transaction),
            Op::Batch(all) => all,
            _ => &[],
        }
    }
    /// Its call, if it runs one and no more.
    #[inline]
    pub fn only_call(&self) -> Option<&Arc<Call>> {
        if let Op::Run(transaction) = self { transaction.only_call() } else { None }
    }
    /// Refuses a key or a value beyond its limit.
    #[inline]
    pub(super) fn check_sizes(&self, key_bytes_max: u32, value_bytes_max: u32) -> Result<(), Refusal> {
        let key_bytes = match self {
            Op::Run(_) | Op::Batch(_) => {
                self.transactions().iter().flat_map(Transaction::keys).map(Bytes::len).max()
            }
            op => op.key().map(Bytes::len),
        };
        check_size("key", key_bytes.unwrap_or(0), key_bytes_max)?;
        check_size("value", self.value_bytes(), value_bytes_max)
    }
    /// The largest value that it brings, in bytes.
    #[inline]
    pub fn value_bytes(&self) -> usize {
        match self {
            Op::Put { value, .. } => value.len(),
            Op::Run(_) | Op::Batch(_) => self
                .transactions()
                .iter()
                .flat_map(Transaction::calls)
                .map(|call| call.value_bytes())
                .max()
                .unwrap_or(0),
            _ => 0,
        }
    }
    /// The bytes of all values that it brings.
    #[inline]
    pub fn carried_bytes(&self) -> usize {
        match self.transactions() {
            [] => self.value_bytes(),
            all => all.iter().map(Transaction::message_bytes).sum::<u64>() as usize,
        }
    }
    /// The key that the request is about, or one of its keys.
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            Op::Get { key, .. }
            | Op::Put { key, .. }
            | Op::Delete { key, .. }
            | Op::Expire { key, .. }
            | Op::Explain { key } => Some(key),
            Op::Run(transaction) => Some(transaction.key()),
            Op::Batch(all) => all.first().map(Transaction::key),
            Op::Wait(wait) => wait.keys.first(),
            Op::Scan { .. } | Op::Count { .. } => None,
        }
    }
}

/// What a client is told.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// To [`Op::Get`].
    Read(ReadReply),
    /// To [`Op::Put`], [`Op::Delete`], [`Op::Expire`].
    Written(WriteReply),
    /// To [`Op::Run`]: the answer of each command.
    Ran(SmallVec<Response, 1>),
    /// To [`Op::Run`]: not done, for a watched key has changed.
    Changed,
    /// To [`Op::Batch`]: the replies to its first transactions, at least one. The others are not done. A transaction that is refused for its
    /// size, its time or its answer is the last.
    Batch(Vec<Reply>),
    /// To [`Op::Wait`]: whether a key is known to have got elements.
    Woken(bool),
    /// To [`Op::Scan`].
    Page(Page),
    /// To [`Op::Count`].
    Count(u64),
    /// To [`Op::Explain`]: JSON text, made by the shard so that no other layer knows cells.
    Explained(String),
    /// Not done, or nobody knows.
    Refused(Refusal),
}

impl Reply {
    /// The answer, if one command has run.
    #[inline]
    pub fn response(&self) -> Option<&Response> {
        if let Reply::Ran(responses) = self {
            responses.first().filter(|_| responses.len() == 1)
        } else {
            None
        }
    }
}

/// The answer to a read: R owners' cells merged.
#[derive(Debug, Clone, PartialEq)]
pub struct ReadReply {
    /// The merged cell; `None` when none of them holds one. It may hold tombstones and expired values: ask
    /// [`ReadReply::winner`].
    pub cell: Option<crate::version::Cell>,
    /// For a strong key: the time at which the read took effect, in Unix milliseconds. Else 0.
    pub time_ms: u64,
    /// The type of the value. The cell of a collection has only what its key says of it.
    pub kind: Kind,
}

impl ReadReply {
    /// Of a keyspace that has only strings.
    #[inline]
    pub fn of_string(cell: Option<crate::version::Cell>, time_ms: u64) -> ReadReply {
        ReadReply { cell, time_ms, kind: Kind::String }
    }
    /// The time by which expiry is judged, for an answer that is written at `now_ms`.
    #[inline]
    pub fn judged_at(&self, now_ms: u64) -> u64 {
        if self.time_ms == 0 { now_ms } else { self.time_ms }
    }
    /// The value to show in an answer that is written at `now_ms`.
    #[inline]
    pub fn winner(&self, now_ms: u64) -> Option<&crate::version::Sibling> {
        self.cell.as_ref()?.winner(self.judged_at(now_ms))
    }
    /// The same as commands see it.
    pub fn held(&self, now_ms: u64) -> Option<Held> {
        let winner = self.winner(now_ms)?;
        let (bytes, version) = (winner.value()?.clone(), Version::of(winner));
        Some(Held { kind: self.kind, bytes, ends_ms: winner.expires_at_ms(), version })
    }
}

/// The answer to a write that is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteReply {
    /// Whether a live value was there before, as the owner that gave the dot saw it (for `Expire`: whether anything
    /// was changed).
    pub existed: bool,
    /// Acknowledgements counted.
    pub acks: u8,
    /// How many of them are hints, held by fallbacks.
    pub hinted: u8,
    /// Its place in the order of writes; `None` where nothing was to be written.
    pub stamp: Option<Stamp>,
}

/// Part of a partition's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Live keys in order of (hash, key).
    pub entries: Vec<PageEntry>,
    /// Where the next page starts; `None` when the partition is done.
    pub next_hash: Option<u32>,
    /// How many keys owners looked at for it, dead ones among them: what it cost.
    pub looked_at: u32,
}

/// One live key of a [`Page`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageEntry {
    /// The upper half of [`crate::base::hash_key`].
    pub hash: u32,
    /// The key.
    pub key: Bytes,
    /// The type of its value.
    pub kind: Kind,
}

/// Why there is no result. The three answers that a client must be able to tell apart: some say *not done*, one says
/// *outcome unknown*.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// Not done; the same request may succeed soon (starting, moving, refilling, overloaded).
    TryAgain(&'static str),
    /// Not done: too few owners and fallbacks of the partition are up.
    ClusterDown {
        /// Votes that can be had.
        reachable: u8,
        /// Votes needed.
        needed: u8,
    },
    /// Not done: it has waited, and too few owners have answered. Programs hear another word than [`Refusal::ClusterDown`],
    /// for those that repeat a request by themselves would wait as long each time.
    NoQuorum {
        /// Owners that have answered.
        answered: u8,
        /// Owners whose answer is needed.
        needed: u8,
    },
    /// Outcome unknown: it was sent, and too few answered in time.
    InDoubt {
        /// Acknowledgements that came.
        acks: u8,
        /// Acknowledgements needed.
        needed: u8,
    },
    /// Outcome unknown: its owner was still at work after so many seconds, which is the longest wait.
    StillBusy(u32),
    /// Outcome unknown: some replica may have stored it, and too many have no space for it.
    PartlyStored {
        /// Acknowledgements needed.
        needed: u8,
        /// The names of the members whose disks are full.
        full: String,
    },
    /// Not done: the disks of the members of these names are full.
    DiskFull(String),
    /// Not done: the key holds as many siblings as it may; read, then put with the context.
    TooManySiblings(u8),
    /// Not done: the context is damaged, or of another key or cluster.
    BadContext,
    /// Not done: by the owner's clock it came after its time was over.
    CameLate {
        /// Whose clock.
        by: MemberId,
        /// By how much.
        late_ms: u64,
    },
    /// Not done: the stamp would lie too far ahead of the owner's clock.
    ClockSkew {
        /// Whose clock refused it.
        by: MemberId,
        /// By how much.
        ahead_ms: u64,
    },
    /// Not done: it depends on the time, and this node's clock disagrees with those of most members.
    WrongClock {
        /// By how much it is ahead of theirs; negative if it is behind.
        ahead_ms: i64,
    },
    /// Not done: it depends on the time, and too few of the clocks of these owners agree.
    ClocksDisagree(String),
    /// Not done: its keys are of several slots.
    CrossSlot,
    /// Not done: it lists or counts the source of a keyspace that has been sharded over so many partitions.
    Sharded(u16),
    /// Not done: it is more than one step can hold.
    StepTooLarge,
    /// Not done: it has used up its budget of so many milliseconds.
    TooLong(u32),
    /// Not done: it removes more members of a sorted set than a step holds. So many would fit.
    RemovesTooMany(u32),
    /// Not done: its script needs more memory than a script may have.
    ScriptOutOfMemory,
    /// Not done: the keyspace has reached its size, and has too little to evict.
    KeyspaceFull,
    /// Not done: the replies would have about so many bytes, which is more than the request allows.
    AnswerTooLarge(u32),
    /// Not done: the partition may have lost acknowledged writes, and no operator has accepted that.
    LossNotAccepted,
    /// Not done: key or value beyond its limit.
    TooLarge {
        /// "key" or "value".
        what: &'static str,
        /// Its size in bytes.
        bytes: u64,
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// Not done: no such keyspace.
    NoKeyspace(KeyspaceId),
    /// Not done: an owner's disk has failed.
    Storage(String),
    /// Not done: the request itself is wrong.
    Invalid(&'static str),
}

impl Refusal {
    /// Of long work that was dropped.
    pub const ABANDONED: Refusal =
        Refusal::TryAgain("it takes long, and its client has hung up while it waited");
    /// All words of [`Refusal::code`], for those who count them.
    pub const CODES: [&'static str; 7] =
        ["TRYAGAIN", "CLUSTERDOWN", "NOQUORUM", "INDOUBT", "OOM", "CROSSSLOT", "ERR"];
    /// What a client hears of a transaction that has reached a limit, if it has. `time_max` was its budget.
    pub fn of_limit(stop: Stop, time_max: Micros) -> Option<Refusal> {
        match stop {
            Stop::TooLarge => Some(Refusal::StepTooLarge),
            Stop::AnswerTooLarge(bytes) => Some(Refusal::AnswerTooLarge(bytes)),
            Stop::TooLong => Some(Refusal::TooLong(time_max.as_millis() as u32)),
            Stop::RemovesTooMany(count) => Some(Refusal::RemovesTooMany(count)),
            Stop::KeyspaceFull => Some(Refusal::KeyspaceFull),
            Stop::Abandoned => Some(Refusal::ABANDONED),
            Stop::CrossSlot => Some(Refusal::CrossSlot),
            Stop::OutOfMemory => Some(Refusal::ScriptOutOfMemory),
            _ => None,
        }
    }
    /// The word before the message in RESP: what a client may do.
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::TryAgain(_)
            | Refusal::Sharded(_)
            | Refusal::CameLate { .. }
            | Refusal::WrongClock { .. }
            | Refusal::ClocksDisagree(_) => "TRYAGAIN",
            Refusal::ClusterDown { .. } | Refusal::LossNotAccepted => "CLUSTERDOWN",
            Refusal::NoQuorum { .. } => "NOQUORUM",
            Refusal::KeyspaceFull => "OOM",
            Refusal::CrossSlot => "CROSSSLOT",
            _ if self.is_in_doubt() => "INDOUBT",
            _ => "ERR",
        }
    }
    /// Whether it was not done, and the same request may succeed soon.
    pub fn may_pass(&self) -> bool {
        !self.is_in_doubt() && !matches!(self.code(), "ERR" | "OOM" | "CROSSSLOT")
    }
    /// Whether the outcome is unknown. Every other refusal says that the request was not done.
    pub fn is_in_doubt(&self) -> bool {
        matches!(self, Refusal::InDoubt { .. } | Refusal::StillBusy(_) | Refusal::PartlyStored { .. })
    }
}

/// A refusal whose text calls the member whose clock differs by this name, not by its number.
#[derive(Debug)]
pub struct Named<'a>(pub &'a Refusal, pub &'a str);

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write(f, &self.1)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.whose_clock() {
            Some(by) => self.write(f, &format_args!("member {}", by.0)),
            None => self.write(f, &""),
        }
    }
}

impl Refusal {
    /// The member whose clock refused it, if one did.
    pub fn whose_clock(&self) -> Option<MemberId> {
        match self {
            Refusal::CameLate { by, .. } | Refusal::ClockSkew { by, .. } => Some(*by),
            _ => None,
        }
    }
    fn write(&self, f: &mut fmt::Formatter<'_>, by: &dyn fmt::Display) -> fmt::Result {
        match self {
            Refusal::TryAgain(why) => write!(f, "not done, try again: {why}"),
            Refusal::ClusterDown { reachable, needed } => {
                write!(f, "not done: {reachable} of {needed} needed replicas can be reached")
            }
            Refusal::NoQuorum { answered, needed } => {
                write!(f, "not done: {answered} of {needed} needed owners answered in time")
            }
            Refusal::InDoubt { acks, needed } if acks >= needed => {
                write!(
                    f,
                    "outcome unknown: {acks} replicas took it, and a newer write of the key may have replaced it"
                )
            }
            Refusal::InDoubt { acks, needed } => {
                write!(f, "outcome unknown: {acks} of {needed} needed replicas answered in time")
            }
            Refusal::StillBusy(seconds) => write!(
                f,
                "outcome unknown: after {seconds} s the owner of the key was still busy, with long transactions or a slow disk"
            ),
            Refusal::PartlyStored { needed, full } => {
                write!(
                    f,
                    "outcome unknown: fewer than {needed} needed replicas stored it: no space left on the disk of {full}"
                )
            }
            Refusal::DiskFull(full) => {
                write!(f, "not done: no space left on the disk of {full}; delete keys or make room there")
            }
            Refusal::TooManySiblings(count) if usize::from(*count) < SIBLING_COUNT_MAX => f.write_str(
                "not done: with this value the key's siblings would exceed 16.5 MiB; read it and put with its context",
            ),
            Refusal::TooManySiblings(count) => {
                write!(f, "not done: the key holds {count} siblings; read it and put with its context")
            }
            Refusal::BadContext => f.write_str("not done: the context is damaged or belongs to another key"),
            Refusal::CameLate { late_ms, .. } => {
                write!(
                    f,
                    "not done, try again: it reached {by} {late_ms} ms after its time was over by the clock there; a slow network, or check both clocks"
                )
            }
            Refusal::ClockSkew { ahead_ms, .. } => {
                write!(f, "not done: stamped {ahead_ms} ms ahead of the clock of {by}; check both clocks")
            }
            Refusal::WrongClock { ahead_ms } => {
                let (seconds, way) = (ahead_ms.unsigned_abs() / 1_000, if *ahead_ms > 0 { "ahead of" } else { "behind" });
                write!(f, "not done: it depends on the time, and the clock of this node is {seconds} s {way} the other members' clocks")
            }
            Refusal::ClocksDisagree(owners) => {
                write!(f, "not done, try again: it depends on the time, and the clocks of {owners} are not known to agree")
            }
            Refusal::Sharded(_) => f.write_str("not done, try again: the database has just been sharded"),
Refusal::CrossSlot => f.write_str("not done: the keys are of several slots"),
            Refusal::StepTooLarge | Refusal::AnswerTooLarge(_) => f.write_str(
                "not done: it writes more than --step-max (see CONFIG GET step-max), or answers with more than 64 MiB; send fewer commands or elements at a time, or read and pop in parts, as with SSCAN, LRANGE or LPOP with a small count",
            ),
            Refusal::TooLong(time_ms) => write!(
                f,
                "not done: it took more than {time_ms} ms of CPU time; raise --transaction-time, or run CONFIG SET transaction-time"
            ),
            Refusal::RemovesTooMany(count) => write!(
                f,
                "not done: the members to remove are more than --step-max holds; remove them in parts, with ZREMRANGEBYRANK of at most \
                 {count} members (key 0 {} for the lowest), or all with DEL",
                count.saturating_sub(1)
            ),
            Refusal::KeyspaceFull => f.write_str(
                "not done: the keyspace would exceed its size, and too few of its keys have an expiry to be evicted; delete keys, or use \
                 `kvorum keyspace alter` with a larger --max-bytes or with --ttl-max",
            ),
            Refusal::ScriptOutOfMemory => {
                f.write_str("not done: not enough memory for the script, which may take four times --step-max")
            }
            Refusal::LossNotAccepted => f.write_str(
                "not done: too many owners of the key have lost their data, so it may be out of date; see `kvorum node accept-loss`",
            ),
            Refusal::TooLarge { what, bytes, bytes_max } => {
                write!(f, "not done: a {what} of {bytes} bytes; at most {bytes_max} are taken")
            }
            Refusal::NoKeyspace(id) => write!(f, "not done: there is no keyspace {}", id.0),
            Refusal::Storage(what) => write!(f, "not done: {what}"),
            Refusal::Invalid(why) => write!(f, "not done: {why}"),
        }
    }
}
