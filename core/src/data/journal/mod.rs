//! Strong keyspaces: the owners of each partition decide a journal of numbered steps, one at a time and by a majority. A proposer
//! runs commands and scripts once, and a step carries only the records that they have changed. There is no election and no lease.
//!
//! ```text
//!  line        where the client is: transactions gather into a request, and wait for as long as work goes on
//!  asking      the request goes to the first owner that is up, and to the next one only if that is silent
//!  admitting   at that owner: keeps requests while it works, and gives them back when it cannot
//!  proposing   gets promises, and recovers what was accepted before
//!  making      runs requests on the applied `records`, and makes a step of their changes; a `job` does that for a long one
//!  deciding    has a step accepted by a majority, and answers
//!  scripts     the texts of scripts, which requests name by their hash
//!  alone       the short way of a sole owner
//!  batch       runs one client's transactions there and in reads, and makes its reply
//!  voting      at each owner: promises and accepts
//!  applying    applies what is decided
//!  still       asks a peer whether it is still at work, and sends again only what it lacks
//!  reading     runs reads outside a step, once one of the `rounds` has shown how far the journal goes; `forwarding` has an owner do that
//!  loading     reads records ahead of their transactions
//!  following   an owner that is behind fetches steps, or copies the records
//!  comparing   owners tell each other how far they are, and drop the steps that all have
//!  inheriting  a new or refilled owner takes over the votes of the others
//!  forks       two members have applied different steps: which of them gives way, and when
//!  importing   the first steps of a journal take in the registers of format 1
//!  indexing    builds the trees of large collections of format 2
//!  expiring    the time of a step, and the sweep of expired keys
//!  evicting    keeps caches within their limits
//!  waiting     blocked clients, and who tells them that a key has elements
//!  listening   the change feed, for notifications and tracking; `feeding` is the owners' part
//! ```
//!
//! [`Journals`] owns all that is in flight. What is durable is in `store/journal.rs`. The rules that make it safe:
//!
//! - **Nothing is answered before a majority has accepted its step**, of both sets while a partition moves.
//! - **An owner accepts across a gap, and keeps every step that it has not applied.** So one that lags votes at once.
//! - **A step is applied only when its name is known to be decided**, not its index alone.
//! - **No step is made under a smaller ballot than the one before it**, for owners compare steps by their names.
//! - **A request is carried out once.** Its node stamps it once, and the journal remembers the last stamp of each node.
//! - **Messages name the epoch in which the owners last changed.** A voter that knows other owners does not answer.
//!
//! Source: Multi-Paxos (Lamport, "Paxos Made Simple", §3). Differs: one undecided step at a time; reads as in Raft's thesis, §6.4,
//! but at any owner.

mod admitting;
mod alone;
mod applying;
mod asking;
mod batch;
mod comparing;
mod deciding;
mod evicting;
mod expiring;
mod feeding;
mod following;
mod forks;
mod forwarding;
mod importing;
mod indexing;
mod inheriting;
mod job;
mod line;
mod listening;
mod loading;
mod making;
mod proposing;
mod reading;
mod records;
mod rounds;
mod scripts;
mod still;
mod voting;
mod waiting;

pub use expiring::ended_range;
pub use inheriting::Inherited;
pub use job::run_job;
pub use making::Tools;

use super::calls::{is_of_slot, transactions_of};
use super::client::{Client, MAY_BE_OLD, Op, RESTAMP_WITHIN, Refusal, Reply};
use super::context::{Context, Envelope, Part};
use super::pending::{Continuations, Ops, PartId, Token};
use super::store::{ByJournal, JournalId, PageRange, PageRead, PageResult, Paging, ReadResult, Until};
use super::timers::Timer;
use crate::base::{MemberId, Members, Micros, Order, PartitionId, Random, VecMap};
use crate::data::transport::DiskWait;
use crate::message::{JournalMessage as Message, JournalPacket, KeyRange, OpId, RefusedWhy};
use crate::quorum::Electorate;
use crate::ring::Liveness;
use crate::value::{Stop, Transaction};
use crate::version::{Actor, Hlc};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;
use following::Follower;
use forwarding::Forward;
use inheriting::Heirs;
use line::{Asked, Caller, Line};
use proposing::Proposer;
use reading::{Load, Reads};
use rounds::Round;
use scripts::Scripts;
use waiting::Waiters;

const PART: PartId = PartId::Journal;

/// What is in flight for one journal.
#[derive(Debug, Clone, Default)]
struct Live {
    line: Line,
    proposer: Proposer,
    reads: Reads,
    follower: Follower,
    /// Whether it is in [`Journals::asking`], and whether in [`Journals::stepping`].
    is_due: [bool; 2],
}

/// An operation that waits for peers or for the disk.
#[derive(Debug, Clone)]
enum Running {
    /// A request, or the pause before the next one.
    Line(JournalId),
    Proposer(JournalId),
    /// From that member, since then.
    Fetch(JournalId, MemberId, Micros),
    Round(Round),
    Load(Load),
    Forward(Forward),
}

/// Who waits for a record to be read. It is then in a cache.
#[derive(Debug, Clone, Copy)]
enum AfterRead {
    Request(JournalId, Actor, Hlc),
    Load(OpId),
}

#[derive(Debug, Clone)]
enum AfterPage {
    /// Send it to an owner that is behind.
    Fetch(Asker, PageRead),
    /// List its keys from that hash on, if the journal is still of that generation.
    List(Asker, KeyRange, u64),
    /// Send these registers, from that hash on.
    Registers(Asker, u32),
    /// The first expired keys are in a cache.
    Sweep(JournalId),
}

#[derive(Debug, Clone)]
enum AfterSync {
    Say(Asker, Message, Until),
    /// `Refusal`: what the client hears if the write fails.
    Reply(Caller, Reply, Refusal, Until),
}

/// The sender of a message, with its journal and its operation.
#[derive(Debug, Clone, Copy)]
struct Asker {
    id: JournalId,
    from: MemberId,
    op: OpId,
}

#[derive(Debug, Clone)]
pub struct Journals {
    live: ByJournal<Live>,
    ops: Ops<Running>,
    reads: Continuations<AfterRead>,
    /// For clients, and for the background.
    pages: [Continuations<AfterPage>; 2],
    syncs: Continuations<AfterSync>,
    /// Journals whose requests and reads begin at the end of this turn, so that they share messages.
    asking: Vec<JournalId>,
    /// Journals that may have a step to make, or reads to run.
    stepping: VecDeque<JournalId>,
    /// Steps have used up the driver's turn.
    is_yielding: bool,
    /// Transactions in all lines, and reads before the end of their round.
    waiting_count: usize,
    fetch_count: usize,
    heirs: Heirs,
    waiters: Waiters,
    listener: listening::Listener,
    backlog: feeding::Backlog,
    scripts: Scripts,
    /// No slice of an index is asked for before then.
    indexes_at: Micros,
    /// Picks the next peer to compare with.
    turn: u64,
    /// Of the last repair round, by group.
    targets: VecMap<u8, comparing::Targets>,
    /// In the ballots and requests of this start.
    nonce: u64,
    /// The latest end of a key that a step of this shard has removed as expired, in Unix milliseconds.
    removed_end_ms: u64,
}

impl Journals {
    pub fn new(cx: &Context) -> Journals {
        Journals {
            live: ByJournal::default(),
            ops: Ops::default(),
            reads: Continuations::new(PART),
            pages: [PART, PartId::Following].map(Continuations::new),
            syncs: Continuations::new(PART),
            asking: Vec::new(),
            stepping: VecDeque::new(),
            is_yielding: false,
            waiting_count: 0,
            fetch_count: 0,
            heirs: Heirs::default(),
            waiters: Waiters::default(),
            listener: Default::default(),
            backlog: Default::default(),
            scripts: Scripts::default(),
            indexes_at: Micros(0),
            turn: 0,
            targets: VecMap::new(),
            nonce: Random::named(cx.config().entropy, "journals").next_u64(),
            removed_end_ms: 0,
        }
    }
    #[inline]
    pub fn op_count(&self) -> usize {
        self.ops.len() + self.waiting_count
    }
    pub fn removed_end_ms(&self) -> u64 {
        self.removed_end_ms
    }
    /// A client reads, changes or lists keys of a strong keyspace.
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: Op) {
        let keyspace = client.keyspace;
        if let Op::Scan { partition, from_hash: from, limit, with_expired } = op {
            let range = KeyRange { from, limit, with_expired };
            return self.start_list(cx, client, JournalId { partition, keyspace }, range);
        }
        let key = op.key().map_or(&[][..], |key| key);
        let id = JournalId { partition: cx.view().partition_of(keyspace, key), keyspace };
        if let Op::Wait(wait) = op {
            return self.waiters.park(cx, id, client.id, *wait);
        }
        let is_scattered = |transaction: &Transaction| {
            !cx.view().extension.is_single(keyspace)
                && (!is_of_slot(transaction.keys(), transaction.key())
                    || (transaction.key() != key
                        && cx.view().partition_of(keyspace, transaction.key()) != id.partition))
        };
        if op.transactions().iter().any(is_scattered) {
            return cx.refuse(client.id, Refusal::CrossSlot);
        }
        let (transactions, reply_kind) = match transactions_of(op) {
            Ok(asked) => asked,
            Err(refusal) => return cx.refuse(client.id, refusal),
        };
        let write_count = transactions.iter().filter(|transaction| transaction.may_write()).count();
        cx.counters.puts += write_count as u64;
        cx.counters.gets += (transactions.len() - write_count) as u64;
        let may_write = write_count > 0;
        if may_write && client.since.is_some_and(|since| cx.now().wall.since(since) > RESTAMP_WITHIN) {
            // Its client may have given up and written something newer through another node.
            return cx.refuse(client.id, MAY_BE_OLD);
        }
        if transactions.len() > 1 && (may_write || is_alone(cx, id.partition)) {
            batch::prefetch(cx, id, &transactions);
        }
        let asked = Asked { caller: Caller::new(cx, client, reply_kind), transactions };
        let Some(asked) = self.run_alone(cx, id, asked, may_write) else { return };
        match within_reach(cx, id.partition) {
            Err(refusal) => cx.refuse(client.id, refusal),
            Ok(()) if may_write => self.queue(cx, id, asked),
            Ok(()) => self.start_read(cx, id, asked),
        }
    }
    pub fn on_message(&mut self, cx: &mut Context, head: Envelope, message: JournalPacket) {
        let Some(message) = cx.receive_journal(head.from, head.partition, message) else { return };
        let JournalPacket { op, since, keyspace, message: word, .. } = message;
        let asker = Asker { id: JournalId { partition: head.partition, keyspace }, from: head.from, op };
        match word {
            Message::Heartbeat(list) => return self.on_still(cx, asker, list),
            Message::HeartbeatAck { missing, .. } => return self.on_here(cx, asker, &missing),
            Message::Chunk { .. } | Message::ChunkAck { .. } => return,
            Message::ReadIndex(list) => return rounds::on_probe(cx, asker, &list),
            Message::ReadIndexReply(heads) => return self.on_heads(cx, asker.from, op, heads),
            Message::Listen(list) => return self.backlog.on_listen(cx, asker, &list),
            Message::FeedHeads(heads) => return self.listener.on_heads(cx, asker, &heads),
            Message::Missed { after } => return self.on_missed(cx, asker, after),
            Message::Changes(steps) => return self.listener.on_changes(cx, asker, steps),
            Message::Compare(digest) => return self.on_compare(cx, asker, digest),
            Message::Positions { steps, wants_answer } => {
                return self.on_positions(cx, asker, &steps, wants_answer);
            }
            // The sender knows a newer topology, and asks again.
            _ if !cx.has_journals(keyspace) => return,
            Message::Answer { .. } | Message::Declined { .. } | Message::Keys { .. }
                if self.is_forward(op) =>
            {
                return self.on_forwarded(cx, asker, word);
            }
            Message::Answer { attempt, bytes } => return self.on_answer(cx, asker, attempt, &bytes),
            Message::Abandoned { stamp, numbers } => return self.on_abandoned(asker, stamp, numbers),
            Message::Declined { attempt, why, may_be_done } => {
                return self.on_declined(cx, asker, attempt, why, may_be_done);
            }
            Message::Keys { from, entries, next, .. } => {
                return self.on_registers(cx, asker, from, (entries, next));
            }
            Message::Promise(votes) => return self.on_promise(cx, asker, *votes),
            Message::Accepted { ballot, index, is_stored, applied } => {
                return self.on_accepted(cx, asker, (ballot, index), is_stored, applied);
            }
            Message::Rejected { ballot, promised } => return self.on_rejected(cx, asker, ballot, promised),
            Message::Refused(why) => return self.on_refused(cx, asker, why),
            Message::Commit { id, truncate_to } => return self.on_decided(cx, asker, id, truncate_to),
            Message::Fetch { from, cursor, bytes_max } => {
                return self.on_fetch(cx, asker, from, cursor, bytes_max);
            }
            Message::Page(page, history) => return self.on_fetched(cx, asker, *page, history),
            Message::Watch { hash, kind } => {
                return self.waiters.on_watch(cx, asker, hash, kind);
            }
            Message::Wake { hash, kind, count } => {
                return self.waiters.on_wake(cx, (asker.id, hash, kind), count);
            }
            Message::Inherit { after } => return self.on_inherit(cx, asker, since, after),
            Message::Inheritance(votes, history) => return self.on_inheritance(cx, asker, *votes, history),
            _ => {}
        }
        match (word, voting::judge(cx, asker.id, since)) {
            (Message::Request(ask), judged) => self.on_ask(cx, asker, ask, judged),
            (Message::Nudge { through }, Ok(())) => self.nudge_proposer(cx, asker.id, through),
            (Message::Prepare { ballot, after }, Ok(())) => self.on_prepare(cx, asker, ballot, after),
            (Message::Accept { ballot, step, is_recovered, truncate_to }, Ok(())) => {
                self.on_accept(cx, asker, (ballot, &step), is_recovered, truncate_to);
            }
            (Message::ListRegisters { from }, Ok(())) => self.on_list_registers(cx, asker, from),
            (word @ (Message::Read(_) | Message::List(_)), judged) => self.on_query(cx, asker, word, judged),
            (_, Err(why)) => say(cx, asker, Message::Refused(why)),
            (_, Ok(())) => {}
        }
    }
    fn on_refused(&mut self, cx: &mut Context, asker: Asker, why: RefusedWhy) {
        if let RefusedWhy::StaleEpoch(epoch) = why {
            cx.saw_epoch(asker.from, epoch);
        }
        match self.ops.get(asker.op) {
            Some(Running::Proposer(id)) => self.on_voter_refused(cx, *id, asker.from, why),
            Some(Running::Fetch(id, ..)) => self.give_up_fetch(cx, *id, why == RefusedWhy::DiskFull),
            _ => {} // It is asked again.
        }
    }

    /// Whether [`Journals::begin_requests`] or [`Journals::make_steps`] has something to do.
    #[inline]
    pub fn is_due(&self) -> bool {
        !self.asking.is_empty() || (!self.stepping.is_empty() && !self.is_yielding)
    }
    /// Sends what has gathered during a turn.
    pub fn begin_requests(&mut self, cx: &mut Context) {
        let ids = core::mem::take(&mut self.asking);
        for &id in &ids {
            self.live.get_mut(id).is_due[0] = false;
            self.begin_request(cx, id);
        }
        self.begin_round(cx, &ids);
    }
    /// Makes the steps, runs the reads and applies the slices that are due, until they have used up the turn.
    pub fn make_steps(&mut self, cx: &mut Context, tools: &mut Tools<'_>) {
        if self.is_yielding {
            return;
        }
        // Those that come again meanwhile wait behind the messages of this shard to itself.
        for _ in 0..self.stepping.len() {
            let Some(id) = self.stepping.pop_front() else { return };
            self.live.get_mut(id).is_due[1] = false;
            self.is_yielding |= self.apply_slice(cx, id);
            self.run_loaded(cx, id, tools);
            self.propose(cx, id, tools);
            if making::is_turn_over(&mut tools.meter) {
                self.is_yielding = true;
                break;
            }
        }
        if self.is_yielding {
            cx.timers.set(cx.now().mono + Micros(1), Timer::Steps);
        }
    }
    /// The driver has begun another turn.
    pub fn end_yielding(&mut self) {
        self.is_yielding = false;
    }
    fn ask_soon(&mut self, id: JournalId) {
        if !core::mem::replace(&mut self.live.get_mut(id).is_due[0], true) {
            self.asking.push(id);
        }
    }
    fn step_soon(&mut self, id: JournalId) {
        if !core::mem::replace(&mut self.live.get_mut(id).is_due[1], true) {
            self.stepping.push_back(id);
        }
    }

    /// Only settings have changed for these sorted partitions. Their copies go on, and forks stay known.
    pub fn pass_fence(&mut self, cx: &mut Context, partitions: &[PartitionId]) {
        let since = cx.epoch();
        for id in self.live.ids(&|id, _| partitions.binary_search(&id.partition).is_ok()) {
            self.live.get_mut(id).follower.since = since;
        }
        for partition in partitions {
            if let Some(noted) = cx.status.forked.get_mut(partition) {
                *noted = since;
            }
        }
    }

    /// The view has changed.
    pub fn on_view(&mut self, cx: &mut Context) {
        for id in self.live.ids(&|_, _| true) {
            self.revise_proposer(cx, id);
            self.revise_follower(cx, id);
            self.revise_request(cx, id);
        }
        self.tend_caches(cx);
    }
    /// Regular work.
    pub fn tick(&mut self, cx: &mut Context) {
        forks::report(cx);
        self.tend_followers(cx);
        self.begin_sweeps(cx);
        self.tend_caches(cx);
        self.begin_imports(cx);
        self.index_next(cx);
        self.heirs.forget_old(cx);
        self.waiters.tick(cx);
        self.listener.tick(cx);
        self.backlog.tick(cx.now().mono);
    }
    /// See [`super::Shard::want_feed`].
    pub fn want_feed(&mut self, cx: &mut Context) {
        self.listener.want(cx);
    }
    /// The time of a blocked client is over.
    pub fn end_waits(&mut self, cx: &mut Context) {
        self.waiters.on_timer(cx);
    }

    /// Reads a page: in lane 0 for a client, in lane 1 in the background.
    fn read_page(
        &mut self,
        cx: &mut Context,
        lane: usize,
        (range, paging): (PageRange, Paging),
        after: AfterPage,
    ) {
        cx.transport.begin_waits(DiskWait::Read, u32::from(lane == 0));
        cx.read_page(range, paging, self.pages[lane].add(after));
    }
    /// Says something about applied records, once a crash cannot take them back.
    fn say_when_safe(&mut self, cx: &mut Context, asker: Asker, word: Message) {
        let until = cx.until(asker.id.keyspace);
        match cx.store.is_applied_safe(asker.id, until) {
            true => say(cx, asker, word),
            false => self.say_after(cx, until, asker, word),
        }
    }
    /// Says something once all that is written now is that durable.
    fn say_after(&mut self, cx: &mut Context, until: Until, asker: Asker, word: Message) {
        cx.transport.begin_waits(until.into(), 1);
        cx.store.wait(until, self.syncs.add(AfterSync::Say(asker, word, until)), None);
    }
    /// The proposer that is at work, or else the first owner that is up.
    fn proposer_of(&self, cx: &Context, id: JournalId) -> Option<MemberId> {
        self.working_proposer(cx, id).or_else(|| proposers(cx, id.partition).first().copied())
    }
    /// Asks that proposer to decide steps up to an index.
    fn nudge(&self, cx: &mut Context, id: JournalId, through: u64) {
        self.proposer_of(cx, id).into_iter().for_each(|to| send(cx, id, to, 0, Message::Nudge { through }));
    }
    /// In whose name this node asks. Another one after each start, for a stamp may have been lost with the power.
    fn actor(&self, cx: &Context) -> Actor {
        Actor::new(cx.me(), self.nonce)
    }
}

impl Part for Journals {
    fn on_read(&mut self, cx: &mut Context, token: Token, _: &Bytes, _: ReadResult) {
        cx.transport.end_wait(DiskWait::Read, true);
        match self.reads.take(token) {
            AfterRead::Request(id, actor, stamp) => self.on_request_loaded(cx, id, actor, stamp),
            AfterRead::Load(op) => self.on_loaded(cx, op),
        }
    }
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        if token.part == PART {
            cx.transport.end_wait(DiskWait::Read, true);
        }
        match (self.pages[usize::from(token.part != PART)].take(token), page) {
            (AfterPage::Fetch(asker, read), page) => {
                let page = page.ok().and_then(|page| cx.store.end_page(read, page));
                following::send_page(cx, asker, page.map(Into::into).ok_or(RefusedWhy::Storage));
            }
            (AfterPage::List(asker, range, generation), page) => {
                self.list_keys(cx, asker, (range, generation), page)
            }
            (AfterPage::Registers(asker, from), Ok(page)) => importing::send_registers(cx, asker, from, page),
            (AfterPage::Registers(..), _) => {}
            (AfterPage::Sweep(id), _) => self.sweep_soon(cx, id),
        }
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        match self.syncs.take(token) {
            AfterSync::Say(asker, word, until) => {
                cx.transport.end_wait(until.into(), true);
                say(cx, asker, if is_durable { word } else { Message::Refused(RefusedWhy::Storage) });
            }
            AfterSync::Reply(caller, reply, _, until) if is_durable => {
                cx.transport.end_wait(until.into(), true);
                cx.reply(caller.client, reply);
            }
            AfterSync::Reply(mut caller, reply, refusal, until) => {
                let (now, deadline) = (cx.now().mono, caller.deadline);
                // Its time begins again while the disk goes on.
                if deadline <= now && !cx.transport.is_disk_hung() && !cx.store.has_log_failed() {
                    caller.renew(cx, now);
                }
                if deadline < caller.deadline && now < caller.deadline {
                    let token = self.syncs.add(AfterSync::Reply(caller, reply, refusal, until));
                    return cx.store.wait(until, token, Some(caller.deadline));
                }
                cx.transport.end_wait(until.into(), false);
                cx.refuse(caller.client, refusal);
            }
        }
    }
    fn has_op(&self, op: OpId) -> bool {
        self.ops.contains(op)
    }
    fn on_deadline(&mut self, cx: &mut Context, op: OpId) {
        match self.ops.get(op) {
            Some(Running::Line(id)) => self.expire_line(cx, *id),
            Some(Running::Fetch(id, source, _)) => self.expire_fetch(cx, *id, *source),
            Some(Running::Load(_)) => self.expire_load(cx, op),
            Some(Running::Forward(_)) => self.expire_forward(cx, op),
            _ => {}
        }
    }
    fn on_hedge(&mut self, cx: &mut Context, op: OpId) {
        match self.ops.get(op) {
            Some(Running::Line(id)) => self.tend_request(cx, *id),
            Some(Running::Proposer(id)) => self.tend_proposer(cx, *id),
            Some(Running::Round(_)) => self.hedge_round(cx, op),
            Some(Running::Forward(_)) => self.tend_forward(cx, op),
            _ => {}
        }
    }
}

fn send(cx: &mut Context, id: JournalId, to: MemberId, op: OpId, word: Message) {
    cx.send_journal(id, to, op, word);
}

fn say(cx: &mut Context, asker: Asker, word: Message) {
    send(cx, asker.id, asker.from, asker.op, word);
}

/// Who decides the steps of a partition.
fn electorate(cx: &Context, partition: PartitionId) -> Electorate {
    use crate::base::Bug;
    let state = cx.partition(partition);
    if (cx.has_bug(Bug::MoveDecidedByOldOwners) && !cx.is_refilling())
        || (cx.has_bug(Bug::LostStoreVotes) && state.next.is_empty())
    {
        return Electorate::new(state.owners.iter().copied());
    }
    Electorate::of_partition(cx.view(), partition).expect("the shard admits only partitions that exist")
}

/// Whether a journal never has keys, because its keyspace is single and lies in another partition.
fn is_unused(cx: &Context, id: JournalId) -> bool {
    cx.view().extension.is_single(id.keyspace) && cx.view().partition_of(id.keyspace, b"") != id.partition
}

/// Whether this node is the only owner of a partition, and stays that.
#[inline]
fn is_alone(cx: &Context, partition: PartitionId) -> bool {
    let state = cx.partition(partition);
    state.owners[..] == [cx.me()] && state.next.is_empty()
}

/// Whether a majority of a partition's owners can be reached.
fn within_reach(cx: &Context, partition: PartitionId) -> Result<(), Refusal> {
    if forks::is_unreported(cx, partition) {
        return Err(Refusal::LossNotAccepted);
    }
    let (reachable, needed) = electorate(cx, partition).within_reach(|member| cx.view().is_usable(member));
    if reachable < needed { Err(Refusal::ClusterDown { reachable, needed }) } else { Ok(()) }
}

/// Whether a member answers, as far as this node knows. Gossip may suspect one whose probes wait in a long queue.
fn is_heard(cx: &Context, member: MemberId, partition: PartitionId) -> bool {
    match cx.view().liveness_of(member) {
        _ if member == cx.me() => true,
        Liveness::Up => true,
        Liveness::Down => false,
        _ => cx.transport.is_recent(member, partition, cx.transport.heard_at(member, partition)),
    }
}

/// Owners that may propose, the first one that is up before all others: if all nodes ask the same, no two of them are in each
/// other's way. A suspected owner is left out while another one answers: it may carry a request out and never say so.
fn proposers(cx: &Context, partition: PartitionId) -> Members {
    let (state, now) = (cx.partition(partition), cx.now().mono);
    let new = state.next.iter().filter(|member| !state.owners.contains(member));
    let mut proposers: Members =
        state.owners.iter().chain(new).copied().filter(|owner| cx.view().is_usable(*owner)).collect();
    if proposers.iter().any(|member| is_heard(cx, *member, partition)) {
        proposers.retain(|member| is_heard(cx, *member, partition));
    }
    proposers.order_by_key(|it| {
        (cx.transport.is_silent(*it, partition), cx.peers.is_slow(*it, now), cx.peers.is_full(*it, now))
    });
    proposers
}

/// What a client hears of a transaction that did nothing. `full`: the owners that have no space.
fn refusal_of(cx: &Context, id: JournalId, stop: Stop, full: &[MemberId]) -> Refusal {
    Refusal::of_limit(stop, cx.config().transaction_time).unwrap_or_else(|| match stop {
        Stop::NoTime => Refusal::ClocksDisagree(cx.names_of(&cx.partition(id.partition).owners)),
        Stop::UnknownCommand => Refusal::TryAgain(
            "an owner of the key does not know this command; finish the upgrade of the cluster",
        ),
        Stop::AnswerLost => Refusal::TryAgain("the answer to this read was lost between two nodes"),
Stop::DiskFull => cx.disk_full(full),
        Stop::TooLargeForDisk => Refusal::Storage(alloc::format!(
            "no space left on the disk of {} for so large a change and its answer; pop or remove less at a time, or use DEL or LTRIM",
            cx.names_of(full)
        )),
        _ => Refusal::Storage("an owner cannot read the key from its disk".into()),
    })
}
