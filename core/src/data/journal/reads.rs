//! Runs reads without a step, at any owner, once their read index is applied.
//!
//! A batch is one reader: its keys are loaded together, and then it runs in order. A reader that meets an
//! expired key, or whose first transaction is long, goes into a step. A `KEYS` goes to `listings.rs` instead.

use super::caller::{Submission, Verdicts};
use super::execute::{Executor, Loading, Loads, RunTools, stop_in};
use super::paxos::{self, ReplyTo};
use super::responder::Responder;
use crate::data::calls::StepFacts;
use crate::data::client::{Refusal, Requester};
use crate::data::context::Context;
use crate::data::pending::{Ops, PartId};
use crate::data::store::{ByJournal, JournalId};
use crate::message::{Decline, JournalMessage as Message, KeyRange, OpId, RefusedWhy};
use crate::value::{Answers, KeyList, Stop, Transaction};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// A read at the owner that runs it.
#[derive(Debug, Clone)]
pub enum Reader {
    Client(Submission),
    Peer(ReplyTo, Vec<Transaction>),
    List(ReplyTo, KeyRange),
}

/// What is left to do for a reader.
#[must_use]
pub enum ReadOutcome {
    /// It is answered, or waits for the disk.
    Nothing,
    /// Its records are loaded, so [`Reads::take_loaded`] has it for that journal.
    Loaded(JournalId),
    /// It has to go into a step of that journal.
    NeedsStep(JournalId, Submission),
    /// It reads the keys of that journal page by page.
    Lists(JournalId, Reader),
}

#[derive(Debug, Clone)]
pub struct Reads {
    /// Readers that wait for the disk.
    loads: Ops<Read>,
    /// Readers that run when the driver lends its tables.
    loaded: ByJournal<VecDeque<Read>>,
}

/// A reader whose read index is applied.
#[derive(Debug, Clone)]
pub struct Read {
    id: JournalId,
    reader: Reader,
    loads: Loads,
}

fn decline(cx: &mut Context, to: ReplyTo, why: RefusedWhy) {
    to.send(cx, Message::Declined { attempt: 0, why: Decline::Refused(why), may_be_done: false });
}

/// Whether this node can run the reads of its own clients. One that is being filled would only make them
/// wait.
pub fn can_read(cx: &Context, id: JournalId) -> bool {
    let is_filling = cx.status.is_filling(id.partition) || cx.store.journal(id).state.side.is_some();
    paxos::check_own_epoch(cx, id).is_ok() && !cx.is_refilling() && !is_filling
}

impl Reader {
    /// Makes a reader of a peer's `Read` or `List`, or declines that. `checked` says whether this node is an
    /// owner.
    pub fn of_peer(
        cx: &mut Context,
        from: ReplyTo,
        query: Message,
        checked: Result<(), RefusedWhy>,
    ) -> Option<Reader> {
        let reader = checked.and_then(|()| match query {
            Message::List(range) => Ok(Reader::List(from, range)),
            Message::Read(all) if !all.is_empty() && !all.iter().any(Transaction::may_write) => {
                Ok(Reader::Peer(from, all))
            }
            // A command of a later version counts as a write. A step refuses it.
            _ => Err(RefusedWhy::Overloaded),
        });
        reader.map_err(|why| decline(cx, from, why)).ok()
    }

    /// Gives up on running it here. A peer has it run in a step, as this node does for its own clients.
    pub fn give_up(self, cx: &mut Context, id: JournalId) -> ReadOutcome {
        match self {
            Reader::Client(submission) => return ReadOutcome::NeedsStep(id, submission),
            Reader::Peer(to, _) | Reader::List(to, _) => decline(cx, to, RefusedWhy::Overloaded),
        }
        ReadOutcome::Nothing
    }

    /// Answers it with the verdicts of its first transactions.
    #[inline]
    pub fn answer(
        self,
        cx: &mut Context,
        responder: &mut Responder,
        id: JournalId,
        verdicts: Verdicts,
        time_ms: u64,
    ) {
        match self {
            Reader::Client(submission) => {
                responder.reply(cx, id, submission, verdicts, StepFacts::of_read(time_ms))
            }
            Reader::Peer(to, _) | Reader::List(to, _) => {
                let bytes =
                    Answers { time_ms, verdicts: verdicts.into_vec(), ..Answers::default() }.to_bytes();
                responder.send(cx, to, Message::Answer { attempt: 0, bytes });
            }
        }
    }

    /// Returns its transactions. A listing has none.
    pub fn transactions(&self) -> &[Transaction] {
        match self {
            Reader::Client(submission) => &submission.transactions,
            Reader::Peer(_, transactions) => transactions,
            Reader::List(..) => &[],
        }
    }

    pub fn peer(&self) -> Option<ReplyTo> {
        if let Reader::Peer(to, _) | Reader::List(to, _) = self { Some(*to) } else { None }
    }
}

impl paxos::Reader for Reader {
    fn key(&self) -> Option<&Bytes> {
        self.transactions().first().map(Transaction::key)
    }

    fn requester(&self) -> Requester {
        match self {
            Reader::Client(submission) => Requester::Client(submission.caller.client),
            Reader::Peer(to, _) | Reader::List(to, _) => Requester::Peer(to.member, to.op),
        }
    }
}

impl Reads {
    pub fn new() -> Reads {
        Reads { loads: Ops::default(), loaded: ByJournal::default() }
    }

    /// Takes a reader whose read index is applied. It runs at once, unless it is likely to need the driver's
    /// tables or its interpreter.
    pub fn begin(
        &mut self,
        cx: &mut Context,
        parts: (&mut Executor, &mut Responder),
        id: JournalId,
        reader: Reader,
    ) -> ReadOutcome {
        let read = Read { id, reader, loads: Loads::new(cx) };
        match read.reader.transactions().iter().any(Transaction::may_scan) {
            true => self.queue(read),
            false => self.run(cx, parts, read, None),
        }
    }

    fn queue(&mut self, read: Read) -> ReadOutcome {
        let id = read.id;
        self.loaded.get_mut(id).push_back(read);
        ReadOutcome::Loaded(id)
    }

    /// Runs a reader on the applied records, or has those read that it would wait for.
    pub fn run(
        &mut self,
        cx: &mut Context,
        (executor, responder): (&mut Executor, &mut Responder),
        Read { id, mut reader, loads }: Read,
        mut tools: Option<&mut RunTools<'_>>,
    ) -> ReadOutcome {
        if let Reader::Client(submission) = &mut reader {
            // It has waited for this node's work, which is no silence.
            submission.caller.renew(cx, cx.now().mono);
        }
        // The records may have been dropped, show only a part of a step, or be outdated by those of other journals.
        if !cx.owns(id.partition)
            || cx.is_refilling()
            || cx.store.journal(id).applying.is_some()
            || cx.is_closed(id)
        {
            return reader.give_up(cx, id);
        }
        if let Reader::List(..) = reader {
            return ReadOutcome::Lists(id, reader);
        }
        let (verdicts, time_ms) =
            executor.read(cx, (id, reader.transactions()), &loads, tools.as_deref_mut());
        match (stop_in(&verdicts), reader) {
            (
                Some(Stop::NotInMemory | Stop::NeedsStep | Stop::NoTime | Stop::TooLong | Stop::TooLarge),
                reader,
            ) if KeyList::call_in(reader.transactions()).is_some() => {
                return ReadOutcome::Lists(id, reader);
            }
            (Some(Stop::NotInMemory), reader) if !loads.is_over() => {
                return self.load(cx, executor, Read { id, reader, loads }, tools);
            }
            (
                Some(Stop::NotInMemory | Stop::NeedsStep | Stop::NoTime | Stop::Unreadable | Stop::TooLong),
                reader,
            ) => {
                return reader.give_up(cx, id);
            }
            (_, reader) => reader.answer(cx, responder, id, verdicts, time_ms),
        }
        ReadOutcome::Nothing
    }

    // --- waiting for the disk ---

    /// Has the records read that a reader names. With `tools` it has stopped for the disk, so if memory has all
    /// of those, a trial finds the others.
    fn load(
        &mut self,
        cx: &mut Context,
        executor: &mut Executor,
        mut read: Read,
        tools: Option<&mut RunTools<'_>>,
    ) -> ReadOutcome {
        let (op, Read { id, reader, loads }) = (cx.op_id(), &mut read);
        executor.load(cx, *id, reader.transactions(), (loads, Loading::Read(op)));
        if let Some(tools) = tools.filter(|_| !loads.is_loading()) {
            executor.try_out(cx, (*id, reader.transactions()), (loads, Loading::Read(op)), tools);
            if !loads.is_loading() {
                loads.end();
            }
        }
        if !loads.is_loading() {
            return self.queue(read);
        }
        if let Reader::Client(submission) = reader {
            cx.arm_deadline(PartId::Journal, op, submission.caller.deadline(cx));
        }
        self.loads.insert(op, read);
        ReadOutcome::Nothing
    }

    /// A record for a reader has been read. The last one may show which elements are needed next.
    pub fn on_loaded(&mut self, cx: &mut Context, executor: &mut Executor, op: OpId) -> ReadOutcome {
        if !self.loads.get_mut(op).is_some_and(|read| read.loads.on_loaded()) {
            return ReadOutcome::Nothing;
        }
        let read = *self.loads.remove(op).expect("the reader was just there");
        match read.reader.transactions().iter().any(Transaction::wants_elements) {
            true => self.load(cx, executor, read, None),
            false => self.queue(read),
        }
    }

    pub fn has_loaded(&self, id: JournalId) -> bool {
        self.loaded.get(id).is_some_and(|readers| !readers.is_empty())
    }

    pub fn take_loaded(&mut self, id: JournalId) -> Option<Read> {
        self.loaded.get_mut(id).pop_front()
    }

    /// The time of a client whose read waits for the disk is over, unless the disk makes progress.
    pub fn on_deadline(&mut self, cx: &mut Context, op: OpId) {
        let Some(Read { id, reader: Reader::Client(Submission { caller, .. }), .. }) = self.loads.get_mut(op)
        else {
            return;
        };
        caller.renew(cx, cx.transport.heard_at(cx.me(), id.partition));
        if cx.now().mono < caller.deadline(cx) {
            return cx.arm_deadline(PartId::Journal, op, caller.deadline(cx));
        }
        cx.refuse(caller.client, Refusal::NoQuorum { answered: 0, needed: cx.votes_needed(id.partition) });
        self.loads.remove(op);
    }

    // --- its state ---

    /// Whether that read of a peer is loaded, and waits for its turn.
    pub fn holds_loaded(&self, from: ReplyTo) -> bool {
        let mut peers = self.loaded.get(from.id).into_iter().flatten().filter_map(|it| it.reader.peer());
        peers.any(|it| (it.member, it.op) == (from.member, from.op))
    }

    /// Returns the peers whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.loads.iter().filter_map(|(_, read)| read.reader.peer())
    }

    pub fn has_op(&self, op: OpId) -> bool {
        self.loads.contains(op)
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.loads.len()
    }
}
