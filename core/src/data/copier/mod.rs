//! The copier: copies the source of a single keyspace into its targets while the source serves, and then asks for the switch.
//!
//! It runs in one owner of the source, which the topology names, and stores nothing. So a restart ends its attempt.
//!
//! ```text
//!  barrier ─▶ pages, each with the steps that it may show ─▶ rounds of steps ─▶ pause ─▶ barrier ─▶ last round ─▶ switch
//! ```
//!
//! `reader` reads this node's own copy of the source, `targets` sends each record to its target, `pace` leaves time for
//! clients, and `run` leads one attempt through the stages above. `docs/internals/sharding.md` has the rules that make it safe.

mod call;
mod pace;
mod reader;
mod targets;

mod run;

use super::catch_up::Progress;
use super::client::{Reply, RequestId};
use super::context::{Context, Part};
use super::io::ToControl;
use super::pending::{Continuations, PartId, Token};
use super::store::{JournalId, PageRead, PageResult, Paging};
use super::timing::TICK_EVERY;
use crate::base::{Epoch, KeyspaceId};
use crate::message::OpId;
use crate::ring::{Sharding, ShardingRequest, StopReason, Transition, View, source_of};
use alloc::boxed::Box;
use run::Run;

#[derive(Debug, Clone)]
pub struct Copier {
    /// Set while the view names this shard as the copier.
    run: Option<Box<Run>>,
    /// Names the timer of that run.
    op: OpId,
    /// The pages that are being read, each with its attempt.
    reads: Continuations<(Epoch, PageRead)>,
}

impl Copier {
    pub fn new() -> Copier {
        Copier { run: None, op: 0, reads: Continuations::new(PartId::Copier) }
    }

    /// Begins or ends a run. `old` is the view before.
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&View>) {
        let own_attempt = |view: &View| {
            let Sharding { keyspace, stage } = view.topology.sharding?;
            let attempt =
                stage.attempt().filter(|it| it.copier == view.me && cx.serves(source_of(keyspace)))?;
            Some((keyspace, attempt.epoch))
        };
        let Some((keyspace, attempt)) = own_attempt(cx.view()) else { return self.run = None };
        if self.run.as_ref().is_none_or(|run| run.attempt() != attempt) {
            let mut run =
                Box::new(Run::new(cx, JournalId { partition: source_of(keyspace), keyspace }, attempt));
            // Calls of this attempt from before the start may still arrive, so only a new attempt can empty the targets.
            if old.is_none() {
                run.fail(StopReason::CopierLost);
            }
            (self.run, self.op) = (Some(run), cx.op_id());
            cx.arm_hedge(PartId::Copier, self.op, cx.now().mono + TICK_EVERY);
        }
        self.advance(cx);
    }

    /// Takes the reply to a call.
    pub fn on_reply(&mut self, cx: &mut Context, id: RequestId, reply: Reply, is_engine_behind: bool) {
        self.run.iter_mut().for_each(|run| run.on_reply(cx, id, &reply, is_engine_behind));
        self.advance(cx);
    }

    /// Runs in every shard. It stops an attempt once this disk is as full as a move may make it, because the rest is for clients.
    /// It also tells control of a source that is retired although the view says that its keyspace is single.
    pub fn tick(&mut self, cx: &mut Context) {
        if let Some(Sharding { keyspace, stage }) = cx.view().topology.sharding
            && let Some(attempt) = stage.attempt()
            && !cx.store.has_room_for_move(0)
        {
            let transition = Transition::Stop(attempt.epoch, StopReason::NoRoom);
            cx.tell_control(ToControl::Sharding(cx.epoch(), ShardingRequest { keyspace, transition }));
        }
        for keyspace in (0..u16::BITS as u8).map(KeyspaceId) {
            if cx.view().topology.is_single(keyspace)
                && cx.is_retired(JournalId { partition: source_of(keyspace), keyspace })
            {
                let request = ShardingRequest { keyspace, transition: Transition::AdoptSwitch };
                cx.tell_control(ToControl::Sharding(cx.epoch(), request));
            }
        }
    }

    pub fn progress(&self, cx: &Context) -> Option<Progress> {
        Some(self.run.as_ref()?.progress(cx))
    }

    fn advance(&mut self, cx: &mut Context) {
        if let Some(run) = &mut self.run
            && let Some((read, range)) = run.advance(cx)
        {
            cx.read_page(range, Paging::Uncached, self.reads.add((run.attempt(), read)));
        }
    }
}

impl Part for Copier {
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (attempt, read) = self.reads.take(token);
        if let Some(run) = self.run.as_mut().filter(|run| run.attempt() == attempt) {
            run.on_page(cx, read, page);
            self.advance(cx);
        }
    }

    fn has_op(&self, op: OpId) -> bool {
        self.run.is_some() && self.op == op
    }

    fn on_hedge(&mut self, cx: &mut Context, op: OpId) {
        if self.has_op(op) {
            cx.arm_hedge(PartId::Copier, op, cx.now().mono + TICK_EVERY);
            self.advance(cx);
        }
    }
}
