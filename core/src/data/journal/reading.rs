//! Reads and lists keys without a step, at any owner. A majority of the owners tells the highest index that it has applied or accepted. Once
//! this owner has applied that, its records show every write that was acknowledged before.
//!
//! The reads of a turn share that round. A transaction whose round takes too long, or that meets an expired key, goes into a step.

use super::asking::Asked;
use super::expiring::time_of;
use super::making::{Disk, Source, Tools, draft_on};
use super::voting::judge;
use super::{
    AfterPage, AfterRead, Asker, Journals, PART, Running, electorate, nudge, refusal_of, say, send,
    within_reach,
};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, MemberId, Members, Micros, Order};
use crate::data::calls::StepFacts;
use crate::data::client::{Client, Page, PageEntry, Refusal, Reply, RequestId, Requester};
use crate::data::context::Context;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::store::{HashPage, JournalId, PageRange, PageResult, Paging};
use crate::message::{Decline, Head, JournalWord as Word, OpId, RefusedWhy};
use crate::quorum::Electorate;
use crate::value::{
    Answers, BEHIND_KEYS, Held, Kind, STEP_BYTES_MIN, Stop, Transaction, Verdict, hash_of, key_in, key_record,
};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// After this the owners that were not asked are asked too, or the proposer is nudged. After the same again a round is given up.
const PATIENCE: Micros = Micros::from_millis(40);
/// After this a read that another owner was to run goes into a step, and a list is asked of the next owner.
const FORWARD_PATIENCE: Micros = Micros::from_millis(200);
/// The same after that owner has declined.
const AGAIN_AFTER: Micros = Micros::from_millis(5);

/// A read at the owner that runs it.
#[derive(Debug, Clone)]
pub(super) enum Reader {
    Client(Asked),
    Peer(Asker, Box<Transaction>),
    /// From that hash on, about so many keys.
    List(Asker, u32, u32),
}

/// The reads of one journal that have no operation.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    /// They wait for the end of the turn.
    new: Vec<Reader>,
    /// Rounds that wait until this owner has applied enough.
    rounds: Vec<OpId>,
    /// Their records have been read.
    loaded: Vec<Reader>,
}

/// Reads that wait for a majority, and then for steps.
#[derive(Debug, Clone)]
pub(super) struct Round {
    id: JournalId,
    voters: Electorate,
    asked: Members,
    heads: SmallVec<[(MemberId, Head); 2]>,
    /// Once a majority has answered: the index that has to be applied, and whether the import has to end.
    through: Option<(u64, bool)>,
    readers: Vec<Reader>,
    is_late: bool,
    /// The earliest of its clients.
    deadline: Micros,
}

impl Round {
    /// See [`Round::through`]. Any majority will do, so also one without a step that stays undecided because disks are full.
    fn least_through(&self, cx: &Context) -> Option<(u64, bool)> {
        let top =
            |head: &Head| if cx.has_bug(Bug::ReadIgnoresAccepted) { head.applied.index } else { head.top };
        let is_enough = |through: &u64| {
            self.voters
                .is_decided(|member| self.heads.iter().any(|it| it.0 == member && top(&it.1) <= *through))
                || cx.has_bug(Bug::ReadBelievesOneOwner)
        };
        let through = self.heads.iter().map(|(_, head)| top(head)).filter(is_enough).min()?;
        Some((through, through > 0 || self.heads.iter().any(|(_, head)| head.has_registers)))
    }
}

/// A read that waits for the disk.
#[derive(Debug, Clone)]
pub(super) struct Load {
    id: JournalId,
    reader: Reader,
    missing: u32,
    /// Its keys are being read, and elements may follow.
    loads_again: bool,
}

/// A read that an owner is to run for this node.
#[derive(Debug, Clone)]
pub(super) struct Forward {
    id: JournalId,
    query: Query,
    /// Counts the owners that were asked.
    tries: usize,
    next_at: Micros,
}

#[derive(Debug, Clone)]
enum Query {
    Read(Asked),
    List(RequestId, u32, u32),
}

/// The usable voters, this node first and then the nearest.
pub(super) fn nearest(cx: &Context, voters: &Electorate) -> Members {
    let mut owners: Members = voters.members().filter(|owner| cx.view().is_usable(*owner)).collect();
    owners.order_by_key(|owner| (*owner != cx.me(), cx.distance(*owner)));
    owners
}

impl Journals {
    pub(super) fn start_read(&mut self, cx: &mut Context, id: JournalId, asked: Asked) {
        let is_copying = cx.status.is_filling(id.partition) || cx.store.journal(id).state.side.is_some();
        if judge(cx, id, cx.partition(id.partition).since).is_ok() && !cx.is_refilling() && !is_copying {
            return self.add_reader(id, Reader::Client(asked));
        }
        if asked.transaction.message_bytes() > STEP_BYTES_MIN {
            return cx.refuse(asked.client, Refusal::StepTooLarge);
        }
        let deadline = asked.deadline;
        self.forward(cx, id, Query::Read(asked), deadline);
    }
    pub(super) fn start_list(
        &mut self,
        cx: &mut Context,
        client: Client,
        id: JournalId,
        from: u32,
        limit: u32,
    ) {
        if super::is_unused(cx, id) {
            return cx
                .reply(client.id, Reply::Page(Page { entries: Vec::new(), next_hash: None, looked_at: 0 }));
        }
        match within_reach(cx, id.partition) {
            Ok(()) => self.forward(cx, id, Query::List(client.id, from, limit), client.deadline),
            Err(refusal) => cx.refuse(client.id, refusal),
        }
    }
    fn add_reader(&mut self, id: JournalId, reader: Reader) {
        self.live.get_mut(id).reads.new.push(reader);
        self.waiting_count += 1;
        self.ask_soon(id);
    }
    /// Another node has this one read or list.
    pub(super) fn on_query(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        word: Word,
        judged: Result<(), RefusedWhy>,
    ) {
        match (word, judged) {
            (_, Err(why)) => decline(cx, asker, why),
            (Word::Read(transaction), _) if !transaction.may_write() => {
                self.add_reader(asker.id, Reader::Peer(asker, transaction))
            }
            // A command of a later version counts as a write. A step refuses it.
            (Word::Read(_), _) => decline(cx, asker, RefusedWhy::Overloaded),
            (Word::List { from, limit }, _) => self.add_reader(asker.id, Reader::List(asker, from, limit)),
            _ => {}
        }
    }

    // --- at the owner ---

    pub(super) fn begin_round(&mut self, cx: &mut Context, id: JournalId) {
        let readers = core::mem::take(&mut self.live.get_mut(id).reads.new);
        if readers.is_empty() {
            return;
        }
        self.waiting_count -= readers.len();
        let (op, me, head) = (cx.op_id(), cx.me(), cx.store.head(id));
        for reader in readers.iter().filter(|_| cx.trace.on()).collect::<Vec<_>>() {
            let (requester, transaction) = match reader {
                Reader::Client(asked) => (Requester::Client(asked.client), &asked.transaction),
                Reader::Peer(asker, transaction) => (Requester::Peer(asker.from, asker.op), &**transaction),
                Reader::List(..) => continue,
            };
            cx.trace_vote(op, requester, Verb::Read, id.partition, transaction.key());
        }
        let (voters, asked, heads) =
            (electorate(cx, id.partition), Members::from_slice(&[me]), SmallVec::new());
        let deadline_of = |reader: &Reader| {
            if let Reader::Client(asked) = reader { asked.deadline } else { Micros(u64::MAX) }
        };
        let deadline = readers.iter().map(deadline_of).min().unwrap_or_default();
        self.ops.insert(
            op,
            Running::Round(Round {
                id,
                voters,
                asked,
                heads,
                through: None,
                readers,
                is_late: false,
                deadline,
            }),
        );
        // The view may have changed since they came.
        if judge(cx, id, cx.partition(id.partition).since).is_err() {
            return self.give_up_round(cx, op);
        }
        cx.arm_hedge(PART, op, deadline.min(cx.now().mono + PATIENCE + cx.longest_trip(id.partition)));
        cx.trace_asked(op, me, false, None);
        self.ask_heads(cx, op, false);
        self.on_head(cx, Asker { id, from: me, op }, head);
    }
    /// Asks the nearest owners that make a majority, or all that were not asked.
    pub(super) fn ask_heads(&mut self, cx: &mut Context, op: OpId, is_all: bool) {
        let Some(Running::Round(round)) = self.ops.get_mut(op) else { return };
        for owner in nearest(cx, &round.voters) {
            if !round.asked.contains(&owner)
                && (is_all || !round.voters.is_decided(|member| round.asked.contains(&member)))
            {
                round.asked.push(owner);
                cx.trace_asked(op, owner, is_all, None);
                send(cx, round.id, owner, op, Word::Probe);
            }
        }
    }
    pub(super) fn on_head(&mut self, cx: &mut Context, asker: Asker, head: Head) {
        let Asker { id, from, op } = asker;
        let Some(Running::Round(round)) = self.ops.get_mut(op) else { return };
        if round.heads.iter().any(|(member, _)| *member == from) {
            return;
        }
        round.heads.push((from, head));
        cx.trace_answered(op, from, if head.top == 0 { Answered::Absent } else { Answered::Cell });
        if let Some((through, imports)) = round.least_through(cx) {
            let state = &cx.store.journal(id).state;
            if imports && !state.summary.is_imported && through <= state.applied.index {
                nudge(cx, id, through + 1);
            }
            if round.through.replace((through, imports)).is_none() {
                self.live.get_mut(id).reads.rounds.push(op);
            }
        }
        if from != cx.me() {
            self.on_decided(cx, asker, head.applied, 0);
        }
        self.release_rounds(cx, id);
    }
    /// Runs the reads of the rounds for which this owner has applied enough.
    pub(super) fn release_rounds(&mut self, cx: &mut Context, id: JournalId) {
        let rounds = &mut self.live.get_mut(id).reads.rounds;
        if rounds.is_empty() {
            return;
        }
        let (state, mut readers) = (&cx.store.journal(id).state, Vec::new());
        let (index, is_imported) = (state.applied.index, state.summary.is_imported);
        rounds.retain(|op| {
            let Some(Running::Round(Round { through: Some((through, imports)), .. })) = self.ops.get(*op)
            else {
                return false;
            };
            let waits = index < *through || (*imports && !is_imported);
            if !waits && let Some(Running::Round(mut round)) = self.ops.remove(*op).map(|round| *round) {
                cx.trace_ended(*op, Ended::Done, cx.votes_needed(id.partition), 0);
                round.readers.append(&mut readers);
                readers = round.readers;
            }
            waits
        });
        readers.into_iter().for_each(|reader| self.run_reader(cx, id, reader, None));
    }
    pub(super) fn hedge_round(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Round(round)) = self.ops.get_mut(op) else { return };
        if core::mem::replace(&mut round.is_late, true) {
            return self.give_up_round(cx, op);
        }
        let (id, now) = (round.id, cx.now().mono);
        cx.arm_hedge(PART, op, round.deadline.min(now + PATIENCE + cx.longest_trip(id.partition)));
        if let Some((through, _)) = round.through {
            nudge(cx, id, through);
        }
        let silent =
            round.asked.iter().filter(|asked| round.heads.iter().all(|(member, _)| member != *asked));
        silent.for_each(|member| cx.peers.missed(*member, now));
        self.ask_heads(cx, op, true);
    }
    fn give_up_round(&mut self, cx: &mut Context, op: OpId) {
        if let Some(Running::Round(round)) = self.ops.remove(op).map(|round| *round) {
            self.live.get_mut(round.id).reads.rounds.retain(|waiting| *waiting != op);
            round.readers.into_iter().for_each(|reader| self.pass_on(cx, round.id, reader));
        }
    }
    /// A read that this owner cannot run goes into a step.
    fn pass_on(&mut self, cx: &mut Context, id: JournalId, reader: Reader) {
        match reader {
            Reader::Client(asked) => self.queue(cx, id, asked),
            Reader::Peer(asker, _) | Reader::List(asker, ..) => decline(cx, asker, RefusedWhy::Overloaded),
        }
    }
    /// Runs a read on the applied records. Without `disk` it has those read first that are not in memory.
    fn run_reader(&mut self, cx: &mut Context, id: JournalId, reader: Reader, disk: Option<&mut Disk<'_>>) {
        if !cx.owns(id.partition) || cx.is_refilling() {
            return self.pass_on(cx, id, reader); // The records may have been dropped.
        }
        let transaction = match &reader {
            Reader::Client(asked) => &asked.transaction,
            Reader::Peer(_, transaction) => transaction,
            Reader::List(asker, from, limit) => {
                let (first, to) =
                    (cx.store.record_key(id, &key_record(*from, b"")), cx.store.record_key(id, BEHIND_KEYS));
                let range = PageRange {
                    from: first,
                    to,
                    limit: (*limit).clamp(1, cx.page_limit()),
                    bytes_max: 1 << 20,
                };
                let after = AfterPage::List(*asker, *from, cx.store.generation_of(id));
                return cx.read_page(range, Paging::ByHash, self.pages[0].add(after));
            }
        };
        let (time, totals, has_disk) =
            (time_of(cx, id.partition), cx.store.journal(id).state.summary.totals, disk.is_some());
        let mut source = Source::new(cx, id, disk);
        let mut draft = draft_on(&mut source, totals, time);
        draft.only_reads = true;
        let (verdict, time_ms) = (transaction.run(&mut draft, None), draft.now_ms());
        match (verdict, reader) {
            (Verdict::Stopped(Stop::NotInMemory), reader) if !has_disk => self.load_for(cx, id, reader, true),
            (Verdict::Stopped(Stop::NotInMemory | Stop::NeedsStep | Stop::Unreadable), reader) => {
                self.pass_on(cx, id, reader)
            }
            (verdict, Reader::Client(asked)) => {
                self.reply_when_safe(cx, id, asked, verdict, StepFacts::of_read(time_ms))
            }
            (verdict, Reader::Peer(asker, _)) if verdict.message_bytes() <= STEP_BYTES_MIN => {
                let bytes = Answers { time_ms, verdicts: alloc::vec![verdict], full: Vec::new() }.to_bytes();
                self.say_when_safe(
                    cx,
                    asker,
                    Word::Answer { attempt: 0, offset: 0, total: bytes.len() as u32, bytes },
                );
            }
            (_, reader) => self.pass_on(cx, id, reader),
        }
    }
    fn load_for(&mut self, cx: &mut Context, id: JournalId, reader: Reader, is_first: bool) {
        let op = cx.op_id();
        let transaction = match &reader {
            Reader::Client(asked) => {
                cx.arm_deadline(PART, op, asked.deadline);
                &asked.transaction
            }
            Reader::Peer(_, transaction) => transaction,
            Reader::List(..) => return,
        };
        let missing = self.load(cx, id, transaction, AfterRead::Load(op));
        let loads_again = is_first && missing > 0 && transaction.wants_elements();
        self.ops.insert(op, Running::Load(Load { id, reader, missing: missing + 1, loads_again }));
        self.on_loaded(cx, op);
    }
    pub(super) fn on_loaded(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Load(load)) = self.ops.get_mut(op) else { return };
        load.missing -= 1;
        if load.missing == 0
            && let Some(Running::Load(Load { id, reader, loads_again, .. })) =
                self.ops.remove(op).map(|load| *load)
        {
            if loads_again {
                return self.load_for(cx, id, reader, false);
            }
            self.live.get_mut(id).reads.loaded.push(reader);
            self.step_soon(id);
        }
    }
    pub(super) fn run_loaded(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        let mut disk = Disk::new(tools.tables);
        for reader in core::mem::take(&mut self.live.get_mut(id).reads.loaded) {
            self.run_reader(cx, id, reader, Some(&mut disk));
        }
    }
    pub(super) fn list_keys(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        (from, generation): (u32, u64),
        page: PageResult,
    ) {
        let Some(page) =
            page.ok().filter(|_| cx.store.generation_of(asker.id) == generation).map(HashPage::from)
        else {
            return decline(cx, asker, RefusedWhy::Storage);
        };
        let (now_ms, mut entries) = (cx.wall_ms(), Vec::new());
        for (engine_key, record) in &page.entries {
            let held = Held::of_record(record).ok().filter(|held| held.lives_at(now_ms));
            if let Some(((_, key), held)) = key_in(&engine_key[RECORD_PREFIX_BYTES..]).zip(held) {
                let kind = usize::from(held.kind as u8);
                entries
                    .push((engine_key.slice_ref(key), Bytes::from_static(&[0, 1, 2, 3, 4, 5][kind..=kind])));
            }
        }
        let (next, looked_at) = (page.next.map(|next| next.hash), page.entries.len() as u32);
        self.say_when_safe(cx, asker, Word::Keys { from, entries, next, looked_at });
    }

    // --- where the client is ---

    fn forward(&mut self, cx: &mut Context, id: JournalId, query: Query, deadline: Micros) {
        let op = cx.op_id();
        if let Query::Read(asked) = &query
            && cx.trace.on()
        {
            cx.trace_vote(
                op,
                Requester::Client(asked.client),
                Verb::Forward,
                id.partition,
                asked.transaction.key(),
            );
        }
        cx.arm_deadline(PART, op, deadline);
        self.ops.insert(op, Running::Forward(Forward { id, query, tries: 0, next_at: Micros(0) }));
        self.hedge_forward(cx, op);
    }
    pub(super) fn is_forward(&self, op: OpId) -> bool {
        matches!(self.ops.get(op), Some(Running::Forward(_)))
    }
    fn end_forward(&mut self, op: OpId) -> Option<Forward> {
        if let Running::Forward(forward) = *self.ops.remove(op)? { Some(forward) } else { None }
    }
    pub(super) fn hedge_forward(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Forward(forward)) = self.ops.get_mut(op) else { return };
        let (id, now) = (forward.id, cx.now().mono);
        if now < forward.next_at {
            return;
        }
        let mut owners = nearest(cx, &electorate(cx, id.partition));
        let word = match &forward.query {
            Query::List(_, from, limit) => Word::List { from: *from, limit: *limit },
            Query::Read(asked) if forward.tries == 0 => {
                owners.retain(|owner| *owner != cx.me());
                Word::Read(Box::new(asked.transaction.clone()))
            }
            Query::Read(_) => {
                let Some(Forward { query: Query::Read(asked), .. }) = self.end_forward(op) else { return };
                return self.queue(cx, id, asked);
            }
        };
        let to = owners.get(forward.tries % owners.len().max(1)).copied();
        (forward.tries, forward.next_at) =
            (forward.tries + 1, now + FORWARD_PATIENCE + cx.longest_trip(id.partition));
        cx.arm_hedge(PART, op, forward.next_at);
        if let Some(to) = to {
            cx.trace_asked(op, to, false, None);
            send(cx, id, to, op, word);
        }
    }
    pub(super) fn on_forwarded(&mut self, cx: &mut Context, asker: Asker, word: Word) {
        let Asker { id, from, op } = asker;
        let Some(Running::Forward(forward)) = self.ops.get_mut(op) else { return };
        match (word, &forward.query) {
            (Word::Keys { entries, next, looked_at, .. }, &Query::List(client, ..)) => {
                let kind_in = |kind: Bytes| kind.first().and_then(|kind| Kind::of(*kind)).unwrap_or_default();
                let entry =
                    |(key, kind): (Bytes, Bytes)| PageEntry { hash: hash_of(&key), key, kind: kind_in(kind) };
                let entries = entries.into_iter().map(entry).collect();
                self.ops.remove(op);
                cx.reply(client, Reply::Page(Page { entries, next_hash: next, looked_at }));
            }
            (Word::Answer { bytes, .. }, Query::Read(_)) => {
                let Some((time_ms, verdict)) =
                    Answers::decode(&bytes).ok().and_then(|mut it| Some((it.time_ms, it.verdicts.pop()?)))
                else {
                    return;
                };
                let Some(Forward { query: Query::Read(asked), .. }) = self.end_forward(op) else { return };
                cx.trace_answered(op, from, Answered::Ack);
                cx.trace_ended(op, Ended::Done, cx.votes_needed(id.partition), 0);
                match asked.reply_kind.reply_to(verdict, StepFacts::of_read(time_ms)) {
                    Ok(reply) => cx.reply(asked.client, reply),
                    Err(stop) => cx.refuse(asked.client, refusal_of(cx, id, stop, &[])),
                }
            }
            (_, query) => {
                forward.next_at =
                    cx.now().mono + if matches!(query, Query::Read(_)) { Micros(0) } else { AGAIN_AFTER };
                cx.arm_hedge(PART, op, forward.next_at);
                self.hedge_forward(cx, op);
            }
        }
    }
    /// The time of a client is over.
    pub(super) fn expire_read(&mut self, cx: &mut Context, op: OpId) {
        let (id, client) = match self.ops.remove(op).map(|op| *op) {
            Some(
                Running::Load(Load { id, reader: Reader::Client(asked), .. })
                | Running::Forward(Forward { id, query: Query::Read(asked), .. }),
            ) => (id, asked.client),
            Some(Running::Forward(Forward { id, query: Query::List(client, ..), .. })) => (id, client),
            _ => return,
        };
        cx.refuse(client, Refusal::NoQuorum { answered: 0, needed: cx.votes_needed(id.partition) });
    }
}

fn decline(cx: &mut Context, asker: Asker, why: RefusedWhy) {
    say(cx, asker, Word::Declined { attempt: 0, why: Decline::Refused(why), may_be_done: false });
}
