//! The short way of a node that is the only owner of a partition: a transaction whose records are in memory runs as it arrives, and only
//! its records are written. All else takes the usual way.

use super::line::{Asked, Caller, about};
use super::making::{Setting, purpose_of};
use super::proposing::{Phase, can_propose};
use super::records::Source;
use super::{AfterSync, Journals, is_alone};
use crate::base::Bug;
use crate::base::trace::{Answered, Ended, Verb};
use crate::data::calls::{ReplyKind, StepFacts};
use crate::data::client::{Refusal, Requester};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::value::{Verdict, Version};
use crate::version::{Hlc, Stamp};

impl Journals {
    /// Carries a transaction out and answers it, or gives it back.
    #[inline]
    pub(super) fn run_alone(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        asked: Asked,
        may_write: bool,
    ) -> Option<Asked> {
        // Writes keep their order, and the records stand still for a job.
        let live = self.live.get(id);
        let has_job = live.is_some_and(|live| matches!(live.proposer.phase(), Some(Phase::Making(_))));
        let is_next = || !may_write || (!has_job && live.is_none_or(|live| live.line.is_idle()));
        if !is_alone(cx, id.partition)
            || asked.caller.reply_kind == ReplyKind::Batch
            || !cx.store.keeps_no_steps(id)
            || cx.store.has_registers(id)
            || !is_next()
            || can_propose(cx, id).is_err()
        {
            return Some(asked);
        }
        let stamp = if may_write { cx.next_hlc() } else { Hlc(0) };
        let version = Version { actor: self.actor(cx), stamp, index: 0 };
        let (name, setting) = (self.own_ballot(cx, id), Setting::of(cx, id));
        let totals = cx.store.journal(id).state.summary.totals;
        let mut source = Source::new(&mut *cx, id, None);
        let mut draft = setting.draft(&mut source, name, None);
        draft.version = version;
        let verdict = asked.transaction.run(&mut draft, None);
        // A watch may name the step that removes its expired key.
        let needs_changes = may_write || draft.ends_step;
        let (time_ms, set) = (draft.now_ms(), draft.finish());
        if matches!(verdict, Verdict::Stopped(_)) || (has_job && needs_changes) {
            return Some(asked);
        }
        if !set.changes.is_empty() && !has_job {
            // A read that cannot remove an expired key is answered all the same.
            match cx.store.apply_alone(id, name, &set, purpose_of(set.adds, set.freed_bytes)) {
                Ok(()) => {
                    self.waiters.on_changes(cx, id, set.records());
                    super::evicting::count_step(cx, id, &totals, &set.totals);
                    if self.backlog.is_wanted() {
                        self.feed(cx, (id, setting.last), &set.notes, &mut set.records());
                    }
                    self.removed_end_ms = self.removed_end_ms.max(set.removed_end_ms);
                    cx.store.expect_timed(id, set.timed_end_ms);
                }
                Err(_) if needs_changes => return Some(asked),
                Err(_) => {}
            }
        }
        if cx.trace.on() {
            let (op, verb) = (cx.op_id(), if may_write { Verb::Write } else { Verb::Read });
            cx.trace_vote(
                op,
                Requester::Client(asked.caller.client),
                verb,
                id.partition,
                asked.transaction.key(),
            );
            cx.trace_asked(op, cx.me(), false, None);
            cx.trace_answered(op, cx.me(), if may_write { Answered::Ack } else { Answered::Cell });
            cx.trace_ended(op, Ended::Done, 1, 0);
        }
        let facts = StepFacts { time_ms, acks: 1, stamp: Some(Stamp { hlc: stamp, member: cx.me() }) };
        self.reply_when_safe(cx, id, asked, verdict, facts);
        None
    }
    /// Answers a client, once a crash cannot take back what the transaction has seen or written.
    #[inline]
    pub(super) fn reply_when_safe(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        asked: Asked,
        verdict: Verdict,
        facts: StepFacts,
    ) {
        let Asked { caller: caller @ Caller { client, deadline, reply_kind, .. }, transaction, .. } = asked;
        let until = cx.until(id.keyspace);
        match reply_kind.reply_to(verdict, facts) {
            Err(stop) => cx.refuse(client, super::refusal_of(cx, id, stop, &[])),
            Ok(reply) if cx.store.is_applied_safe(id, until) || cx.has_bug(Bug::VoteBeforeSync) => {
                cx.reply(client, reply)
            }
            Ok(reply) => {
                let refusal =
                    about(core::slice::from_ref(&transaction), Refusal::InDoubt { acks: 0, needed: 1 });
                cx.begin_waits(until.into(), 1);
                cx.store.wait(
                    until,
                    self.syncs.add(AfterSync::Reply(caller, reply, refusal, until)),
                    Some(deadline),
                );
            }
        }
    }
}
