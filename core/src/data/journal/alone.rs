//! The short way of a node that is the only owner of a partition: a transaction or a batch whose records are
//! in memory runs as it arrives, and only its records are written. All else takes the usual way.

use super::batch::{self, Replier, Verdicts, stop_in};
use super::line::{Asked, Caller, about};
use super::making::{Setting, purpose_of};
use super::proposing::{Phase, can_propose};
use super::records::Source;
use super::{AfterSync, Journals, is_alone};
use crate::base::Bug;
use crate::base::trace::{Answered, Ended, Verb};
use crate::data::calls::StepFacts;
use crate::data::client::{Refusal, Reply, Requester};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::value::Version;
use crate::version::{Hlc, Stamp};

impl Journals {
    /// Carries a request out and answers it, or gives it back untouched.
    #[inline]
    pub(super) fn run_alone(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        asked: Asked,
        may_write: bool,
    ) -> Option<Asked> {
        // Writes keep their order. A job needs still records, and may renew a key that seems expired.
        let live = self.live.get(id);
        let has_job = live.is_some_and(|live| matches!(live.proposer.phase(), Some(Phase::Making(_))));
        let is_next = || !has_job && (!may_write || live.is_none_or(|live| live.line.is_idle()));
        if !is_alone(cx, id.partition)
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
        let verdicts = batch::run(&asked.transactions, &mut draft);
        // A watch may name the step that removes its expired key.
        let needs_changes = may_write || draft.ends_step;
        let (time_ms, set) = (draft.now_ms(), draft.finish());
        if stop_in(&verdicts).is_some() {
            return Some(asked);
        }
        if !(set.changes.is_empty() && set.removed.is_empty()) {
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
                asked.transactions[0].key(),
            );
            cx.trace_asked(op, cx.me(), false, None);
            cx.trace_answered(op, cx.me(), if may_write { Answered::Ack } else { Answered::Cell });
            cx.trace_ended(op, Ended::Done, 1, 0);
        }
        let facts = StepFacts { time_ms, acks: 1, stamp: Some(Stamp { hlc: stamp, member: cx.me() }) };
        self.reply_when_safe(cx, id, asked, verdicts, facts);
        None
    }
    /// Answers a client, once a crash cannot take back what the transaction has seen or written.
    #[inline]
    pub(super) fn reply_when_safe(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        asked: Asked,
        verdicts: Verdicts,
        facts: StepFacts,
    ) {
        let Asked { caller: caller @ Caller { client, deadline, reply_kind, .. }, transactions } = asked;
        let reply = Replier { id, facts, full: &[] }.reply(cx, reply_kind, &transactions, verdicts);
        let until = cx.until(id.keyspace);
        if matches!(reply, Reply::Refused(_))
            || cx.store.is_applied_safe(id, until)
            || cx.has_bug(Bug::VoteBeforeSync)
        {
            return cx.reply(client, reply);
        }
        let refusal = about(&transactions, Refusal::InDoubt { acks: 0, needed: 1 });
        cx.transport.begin_waits(until.into(), 1);
        cx.store.wait(until, self.syncs.add(AfterSync::Reply(caller, reply, refusal, until)), Some(deadline));
    }
}
