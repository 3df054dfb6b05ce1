//! The parts around Paxos, and which of them gets each of its events.

use super::caller::{Caller, Submission};
use super::client::{Batcher, Forwarder};
use super::execute::{Executor, Loading, RunTools, Tools, is_turn_over};
use super::feed::{Backlog, Listener};
use super::handover::Handovers;
use super::inbox::Inbox;
use super::listings::Listings;
use super::paxos::{Committed, ReplyTo, StateMachine};
use super::reads::{ReadOutcome, Reader, Reads};
use super::rerouting::Rerouter;
use super::responder::Responder;
use super::schedule::Schedule;
use super::upkeep::Upkeep;
use super::waiters::Waiters;
use crate::base::MemberId;
use crate::data::context::Context;
use crate::data::legacy::{Importer, Indexer};
use crate::data::pending::Token;
use crate::data::relay::ReplyKind;
use crate::data::store::JournalId;
use crate::message::{Decline, OpId, Step, Summary};
use crate::value::is_flush;
use alloc::vec::Vec;

/// Each part has private fields. They stand together so that Paxos can be lent all of them for a call.
#[derive(Debug, Clone)]
pub struct Parts {
    pub schedule: Schedule,
    pub responder: Responder,
    pub handovers: Handovers,
    pub upkeep: Upkeep,
    pub executor: Executor,
    pub inbox: Inbox,
    pub batcher: Batcher,
    pub forwarder: Forwarder,
    pub rerouter: Rerouter,
    pub reads: Reads,
    pub listings: Listings,
    pub importer: Importer<ReplyTo>,
    pub indexer: Indexer,
    pub waiters: Waiters,
    pub backlog: Backlog,
    pub listener: Listener,
}

impl Parts {
    pub fn new(nonce: u64) -> Parts {
        Parts {
            schedule: Schedule::default(),
            responder: Responder::new(),
            handovers: Handovers::default(),
            upkeep: Upkeep::new(),
            executor: Executor::new(),
            inbox: Inbox::default(),
            batcher: Batcher::new(nonce),
            forwarder: Forwarder::default(),
            rerouter: Rerouter::default(),
            reads: Reads::new(),
            listings: Listings::new(),
            importer: Importer::new(),
            indexer: Indexer::default(),
            waiters: Waiters::default(),
            backlog: Backlog::default(),
            listener: Listener::default(),
        }
    }

    /// Has transactions go into a step of their journal.
    #[inline]
    pub fn submit(&mut self, cx: &mut Context, submission: Option<(JournalId, Submission)>) {
        if let Some((id, submission)) = submission {
            self.schedule.send_soon(self.batcher.submit(cx, id, submission));
        }
    }

    /// Submits the next slice of an index, if one is due.
    pub fn index_next(&mut self, cx: &mut Context) {
        let slice = self.indexer.next_slice(cx, || self.executor.take_unindexed());
        let submission = |(id, client, transaction)| {
            (
                id,
                Submission {
                    caller: Caller::new(client, ReplyKind::Nothing),
                    transactions: [transaction].into(),
                },
            )
        };
        self.submit(cx, slice.map(submission));
    }

    #[inline]
    pub fn after_read(&mut self, cx: &mut Context, outcome: ReadOutcome) {
        match outcome {
            ReadOutcome::Nothing => {}
            ReadOutcome::Loaded(id) => self.schedule.run_soon(id),
            ReadOutcome::NeedsStep(id, submission) => self.submit(cx, Some((id, submission))),
            ReadOutcome::Lists(id, reader) => self.listings.begin(cx, id, reader),
        }
    }

    /// A record or a page that was read ahead is in a cache now.
    pub fn on_loaded(&mut self, cx: &mut Context, token: Token) {
        match self.executor.on_read(cx, token) {
            Loading::Request(id, name) => {
                if self.inbox.on_loaded(cx, &mut self.executor, id, name) {
                    self.schedule.run_soon(id);
                }
            }
            Loading::Read(op) => {
                let outcome = self.reads.on_loaded(cx, &mut self.executor, op);
                self.after_read(cx, outcome);
            }
        }
    }

    /// Runs the reads of a journal whose records are loaded, until the turn is over.
    pub fn run_loaded(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        let tools = &mut RunTools::of(tools);
        while let Some(read) = self.reads.take_loaded(id) {
            let outcome = self.reads.run(cx, (&mut self.executor, &mut self.responder), read, Some(tools));
            self.after_read(cx, outcome);
            if is_turn_over(&mut tools.meter, false) && self.reads.has_loaded(id) {
                return self.schedule.run_soon(id);
            }
        }
    }
}

impl StateMachine for Parts {
    type Reader = Reader;

    fn schedule(&mut self, id: JournalId) {
        self.schedule.run_soon(id);
    }

    fn on_proposed(&mut self, cx: &mut Context, id: JournalId, is_announced: bool) {
        self.inbox.on_proposed(cx, id, is_announced);
    }

    fn on_committed(&mut self, cx: &mut Context, id: JournalId, op: OpId, committed: &Committed) -> bool {
        self.inbox.on_committed(cx, &mut self.responder, (id, op), committed);
        if !committed.is_recovered() {
            self.upkeep.on_committed(cx, id);
        }
        !self.inbox.waiting(id).is_empty()
    }

    fn on_no_space(&mut self, id: JournalId, step: &Step, full: &[MemberId]) {
        self.inbox.on_no_space(id, step, full);
    }

    fn on_term_ended(&mut self, id: JournalId) {
        self.inbox.requeue(id);
    }

    fn on_step_down(&mut self, cx: &mut Context, id: JournalId, why: Decline) {
        self.inbox.requeue(id);
        self.inbox.decline_waiting(cx, id, why);
        self.upkeep.cancel(id);
    }

    fn on_applied(&mut self, cx: &mut Context, id: JournalId, step: &Step, before: &Summary) {
        self.executor.on_applied(cx, id, &before.totals, &step.summary.totals);
        self.inbox.remember_answers(cx.now().mono, id, step);
        if is_flush(&step.removed) {
            self.waiters.on_flush(cx, id);
        }
        self.waiters.on_changes(cx, id, step.changes());
        self.listings.on_changes(cx, (id, &step.removed), step.changes());
        self.backlog.on_step(cx, &mut self.responder, id, step);
    }

    fn on_branch_dropped(&mut self, id: JournalId) {
        self.inbox.forget_answers(id);
    }

    fn on_readable(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Reader>) {
        for reader in readers {
            let outcome = self.reads.begin(cx, (&mut self.executor, &mut self.responder), id, reader);
            self.after_read(cx, outcome);
        }
    }

    fn on_unreadable(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Reader>) {
        for reader in readers {
            let outcome = reader.give_up(cx, id);
            self.after_read(cx, outcome);
        }
    }
}
