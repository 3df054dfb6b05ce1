//! Reads and lists keys without a step, at any owner. A majority of the owners tells the highest index that it has applied or accepted. Once
//! this owner has applied that, its records show every write that was acknowledged before.
//!
//! The reads of a turn share that round. A transaction whose round takes too long, that meets an expired key, or that is long, goes into a step.

use super::line::Asked;
use super::making::{Setting, Tools, is_turn_over};
use super::records::{Disk, Source};
use super::voting::judge;
use super::{AfterPage, AfterRead, Asker, Journals, PART, Running, electorate, say, send};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, MemberId, Members, Micros, Order};
use crate::data::calls::StepFacts;
use crate::data::client::{Refusal, Requester};
use crate::data::context::Context;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::store::{HashPage, JournalId, PageRange, PageResult, Paging};
use crate::message::{Decline, Head, JournalWord as Word, KeyRange, OpId, RefusedWhy};
use crate::quorum::Electorate;
use crate::value::{Answers, BEHIND_KEYS, Held, Meter, Stop, Transaction, Verdict, key_in, key_record};
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// After this the owners that were not asked are asked too, or the proposer is nudged. After the same again a round is given up.
const PATIENCE: Micros = Micros::from_millis(40);

/// A read at the owner that runs it.
#[derive(Debug, Clone)]
pub(super) enum Reader {
    Client(Asked),
    Peer(Asker, Box<Transaction>),
    List(Asker, KeyRange),
}

/// The reads of one journal that have no operation.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    /// They wait for the end of the turn.
    new: Vec<Reader>,
    /// Rounds that wait until this owner has applied enough.
    rounds: Vec<OpId>,
    /// Their records have been read.
    loaded: VecDeque<Reader>,
}

impl Reader {
    /// The peer that waits for it.
    pub fn asker(&self) -> Option<Asker> {
        if let Reader::Peer(asker, _) | Reader::List(asker, ..) = self { Some(*asker) } else { None }
    }
}

impl Reads {
    /// Whether that operation of a peer is among them.
    pub fn holds(&self, from: MemberId, op: OpId) -> bool {
        self.new.iter().chain(&self.loaded).filter_map(Reader::asker).any(|it| (it.from, it.op) == (from, op))
    }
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
    pub readers: Vec<Reader>,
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
    pub reader: Reader,
    missing: u32,
    /// Its keys are being read, and elements may follow.
    loads_again: bool,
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
        self.forward_read(cx, id, asked);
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
            (Word::List(keys), _) => self.add_reader(asker.id, Reader::List(asker, keys)),
            _ => {}
        }
    }

    pub(super) fn begin_round(&mut self, cx: &mut Context, id: JournalId) {
        let readers = core::mem::take(&mut self.live.get_mut(id).reads.new);
        if readers.is_empty() {
            return;
        }
        self.waiting_count -= readers.len();
        let (op, me, head) = (cx.op_id(), cx.me(), cx.store.head(id));
        for reader in readers.iter().filter(|_| cx.trace.on()).collect::<Vec<_>>() {
            let (requester, transaction) = match reader {
                Reader::Client(asked) => (Requester::Client(asked.caller.client), &asked.transaction),
                Reader::Peer(asker, transaction) => (Requester::Peer(asker.from, asker.op), &**transaction),
                Reader::List(..) => continue,
            };
            cx.trace_vote(op, requester, Verb::Read, id.partition, transaction.key());
        }
        let (voters, asked, heads) =
            (electorate(cx, id.partition), Members::from_slice(&[me]), SmallVec::new());
        let deadline_of = |reader: &Reader| {
            if let Reader::Client(asked) = reader { asked.caller.deadline } else { Micros(u64::MAX) }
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
            if round.through.replace((through, imports)).is_none() {
                self.live.get_mut(id).reads.rounds.push(op);
            }
            let state = &cx.store.journal(id).state;
            if imports && !state.summary.is_imported && through <= state.applied.index {
                self.nudge(cx, id, through + 1);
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
        readers.into_iter().for_each(|reader| self.run_reader(cx, id, reader, None, None));
    }
    pub(super) fn hedge_round(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Round(round)) = self.ops.get_mut(op) else { return };
        if core::mem::replace(&mut round.is_late, true) {
            return self.give_up_round(cx, op);
        }
        let (id, now) = (round.id, cx.now().mono);
        cx.arm_hedge(PART, op, round.deadline.min(now + PATIENCE + cx.longest_trip(id.partition)));
        let silent =
            round.asked.iter().filter(|asked| round.heads.iter().all(|(member, _)| member != *asked));
        silent.for_each(|member| cx.peers.missed(*member, now));
        if let Some((through, _)) = round.through {
            self.nudge(cx, id, through);
        }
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
    fn run_reader(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        reader: Reader,
        disk: Option<&mut Disk<'_>>,
        meter: Option<&mut (dyn Meter + '_)>,
    ) {
        if !cx.owns(id.partition) || cx.is_refilling() || cx.store.journal(id).applying.is_some() {
            return self.pass_on(cx, id, reader); // The records may have been dropped, or show a part of a step.
        }
        let transaction = match &reader {
            Reader::Client(asked) => &asked.transaction,
            Reader::Peer(_, transaction) => transaction,
            Reader::List(asker, keys) => {
                let (first, to) = (
                    cx.store.record_key(id, &key_record(keys.from, b"")),
                    cx.store.record_key(id, BEHIND_KEYS),
                );
                let range = PageRange {
                    from: first,
                    to,
                    limit: keys.limit.clamp(1, cx.page_limit()),
                    bytes_max: 1 << 20,
                };
                let after = AfterPage::List(*asker, *keys, cx.store.generation_of(id));
                return self.read_page(cx, 0, (range, Paging::ByHash), after);
            }
        };
        let (setting, has_disk) = (Setting::of(cx, id), disk.is_some());
        let mut source = Source::new(&mut *cx, id, disk);
        let mut draft = setting.draft(&mut source, setting.last.name, meter);
        draft.only_reads = true;
        let (verdict, time_ms) = (transaction.run(&mut draft, None), draft.now_ms());
        match (verdict, reader) {
            (Verdict::Stopped(Stop::NotInMemory), reader) if !has_disk => self.load_for(cx, id, reader, true),
            (
                Verdict::Stopped(Stop::NotInMemory | Stop::NeedsStep | Stop::Unreadable | Stop::TooLong),
                reader,
            ) => self.pass_on(cx, id, reader),
            (verdict, Reader::Client(asked)) => {
                self.reply_when_safe(cx, id, asked, verdict, StepFacts::of_read(time_ms))
            }
            (verdict, Reader::Peer(asker, _) | Reader::List(asker, ..)) => {
                let bytes = Answers { time_ms, verdicts: alloc::vec![verdict], full: Vec::new() }.to_bytes();
                self.say_when_safe(cx, asker, Word::Answer { attempt: 0, bytes });
            }
        }
    }
    fn load_for(&mut self, cx: &mut Context, id: JournalId, reader: Reader, is_first: bool) {
        let op = cx.op_id();
        let transaction = match &reader {
            Reader::Client(asked) => {
                cx.arm_deadline(PART, op, asked.caller.deadline);
                &asked.transaction
            }
            Reader::Peer(_, transaction) => transaction,
            Reader::List(..) => return,
        };
        let missing = self.load(cx, id, core::slice::from_ref(transaction), AfterRead::Load(op));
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
            self.live.get_mut(id).reads.loaded.push_back(reader);
            self.step_soon(id);
        }
    }
    pub(super) fn run_loaded(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        let mut disk = Disk::new(tools.tables);
        while let Some(reader) = self.live.get_mut(id).reads.loaded.pop_front() {
            self.run_reader(cx, id, reader, Some(&mut disk), tools.meter.as_deref_mut());
            if is_turn_over(&mut tools.meter) && !self.live.get_mut(id).reads.loaded.is_empty() {
                return self.step_soon(id);
            }
        }
    }
    pub(super) fn list_keys(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        (KeyRange { from, with_expired, .. }, generation): (KeyRange, u64),
        page: PageResult,
    ) {
        let Some(page) =
            page.ok().filter(|_| cx.store.generation_of(asker.id) == generation).map(HashPage::from)
        else {
            return decline(cx, asker, RefusedWhy::Storage);
        };
        let (now_ms, mut entries) = (cx.listed_at_ms(with_expired), Vec::new());
        for (engine_key, record) in &page.entries {
            let held = Held::of_record(record).ok().filter(|held| held.lives_at(now_ms));
            if let Some(((_, key), held)) = key_in(&engine_key[RECORD_PREFIX_BYTES..]).zip(held) {
                let kind = usize::from(held.kind.for_clients() as u8);
                entries
                    .push((engine_key.slice_ref(key), Bytes::from_static(&[0, 1, 2, 3, 4, 5][kind..=kind])));
            }
        }
        let (next, looked_at) = (page.next.map(|next| next.hash), page.entries.len() as u32);
        self.say_when_safe(cx, asker, Word::Keys { from, entries, next, looked_at });
    }
    /// The time of a client whose read waits for the disk may be over. It is not while the disk goes on.
    pub(super) fn expire_load(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Load(Load { id, reader: Reader::Client(Asked { caller, .. }), .. })) =
            self.ops.get_mut(op)
        else {
            return;
        };
        caller.renew(cx, cx.heard_at(cx.me(), id.partition));
        if cx.now().mono < caller.deadline {
            return cx.arm_deadline(PART, op, caller.deadline);
        }
        cx.refuse(caller.client, Refusal::NoQuorum { answered: 0, needed: cx.votes_needed(id.partition) });
        self.ops.remove(op);
    }
}

fn decline(cx: &mut Context, asker: Asker, why: RefusedWhy) {
    say(cx, asker, Word::Declined { attempt: 0, why: Decline::Refused(why), may_be_done: false });
}
