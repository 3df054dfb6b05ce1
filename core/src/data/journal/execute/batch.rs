//! Runs the transactions of one client in order, without making a step.

use crate::data::context::Context;
use crate::data::journal::caller::Verdicts;
use crate::data::store::JournalId;
use crate::data::timing::IN_PLACE_TIME;
use crate::lsm::TOUCH_COUNT;
use crate::value::{Additions, Draft, Interpreter, Stop, Transaction, Verdict};
use smallvec::SmallVec;

/// More records would push the first ones out of the processor's caches again.
const PREFETCHED_COUNT_MAX: usize = 1_024;

/// Loads the records of a batch into the processor's caches, so that their misses overlap.
pub fn prefetch(cx: &mut Context, id: JournalId, transactions: &[Transaction]) {
    let mut wanted = SmallVec::<_, TOUCH_COUNT>::new();
    for transaction in transactions {
        let (is_write, room) = (transaction.may_write(), PREFETCHED_COUNT_MAX - wanted.len());
        transaction.keys().take(room).for_each(|key| wanted.push((id.keyspace, &key[..], is_write)));
    }
    wanted.dedup();
    cx.prefetch_in(id.partition, &wanted);
}

/// Runs transactions in their order, until one is stopped or pushes for a blocked client, or they have used up their room or their time.
/// Returns at least one verdict. If the last one is a stop, the draft must not be applied.
#[inline]
pub fn run(
    transactions: &[Transaction],
    draft: &mut Draft<'_>,
    interpreter: Option<&mut dyn Interpreter>,
) -> Verdicts {
    match transactions {
        [only] => [only.run(draft, interpreter)].into(),
        _ => run_several(transactions, draft, interpreter),
    }
}

fn run_several(
    transactions: &[Transaction],
    draft: &mut Draft<'_>,
    mut interpreter: Option<&mut dyn Interpreter>,
) -> Verdicts {
    let (mut verdicts, mut answer_bytes) = (Verdicts::with_capacity(transactions.len()), 0);
    let ends_at = draft.budget.time() + IN_PLACE_TIME;
    let mut additions = Additions::default();
    while let next @ [transaction, ..] = &transactions[verdicts.len()..] {
        let time = draft.budget.time();
        let is_full = answer_bytes >= u64::from(transaction.batch_bytes_max);
        if !verdicts.is_empty() && (is_full || time >= ends_at) {
            break;
        }
        draft.budget.end_at(time + IN_PLACE_TIME);
        if let Some(count) = additions.find(next, answer_bytes, draft)
            && let Some(together) = additions.run(&next[..count], draft)
        {
            answer_bytes += together.iter().map(Verdict::message_bytes).sum::<u64>();
            verdicts.extend(together);
            continue;
        }
        draft.response_index.transaction = verdicts.len();
        // Limits and eviction look at the changes of the present transaction only.
        let writes = transaction.may_write();
        if writes {
            draft.begin();
        }
        let verdict =
            transaction.run(draft, interpreter.as_mut().map(|it| &mut **it as &mut dyn Interpreter));
        if writes {
            draft.end(true);
        }
        answer_bytes += verdict.message_bytes();
        verdicts.push(verdict);
        if stop_in(&verdicts).is_some() || !draft.pushes().is_empty() {
            break;
        }
    }
    verdicts
}

/// Returns why the last transaction did nothing, if it was stopped.
#[inline]
pub fn stop_in(verdicts: &[Verdict]) -> Option<Stop> {
    if let Some(Verdict::Stopped(stop)) = verdicts.last() { Some(*stop) } else { None }
}
