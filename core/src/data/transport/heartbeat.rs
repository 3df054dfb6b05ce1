//! The heartbeats to one shard of a peer, and their lists of the questions that have no answer yet.
//!
//! The lists are what drives retransmission. They are bounded and paced, so they cannot fill a narrow link.

use crate::base::{BTreeSet, MemberId, Micros};
use crate::data::store::JournalId;
use crate::data::timing::{HEARTBEAT_ENTRY_TIME, HEARTBEAT_EVERY};
use crate::message::{Awaited, OpId};
use alloc::vec::Vec;

/// Most questions in one list, and most journals that it names as led. The others have their turn later.
const LISTED_COUNT_MAX: usize = 256;

/// An entry for the next heartbeat to a peer.
#[derive(Debug, Clone, Copy)]
pub struct Outstanding {
    pub to: MemberId,
    pub id: JournalId,
    /// The operation of a question. With 0 the entry only tells the peer that this node leads the journal.
    pub op: OpId,
    /// Counts the questions of that operation.
    pub attempt: u32,
}

impl Outstanding {
    /// Returns the entry that tells an acceptor that its leader is at work.
    pub fn leading(to: MemberId, id: JournalId) -> Outstanding {
        Outstanding { to, id, op: 0, attempt: 0 }
    }
}

/// Returns the time between a list of so many entries and the next list.
pub fn heartbeat_pause(entry_count: usize) -> Micros {
    Micros(HEARTBEAT_ENTRY_TIME.0 * entry_count as u64)
}

#[derive(Debug, Clone, Default)]
pub struct Heartbeats {
    sent_at: Micros,
    /// The oldest heartbeat whose list has no answer. Later lists carry no questions until it has one.
    unanswered: Option<OpId>,
    /// No list is sent before this time.
    next_list_at: Micros,
}

impl Heartbeats {
    pub fn is_due(&self, now: Micros) -> bool {
        self.sent_at + HEARTBEAT_EVERY <= now
    }

    /// Returns the name and the list of the next heartbeat. Its name is its time. The `queued` operations are
    /// left out, because the peer cannot hold what has not left this node.
    pub fn next(
        &mut self,
        now: Micros,
        outstanding: &[Outstanding],
        queued: &BTreeSet<OpId>,
    ) -> (OpId, Vec<Awaited>) {
        let (name, may_ask) = (now.0.max(1), self.unanswered.is_none());
        let listed = if self.next_list_at <= now { outstanding } else { &[] };
        let led = listed.iter().filter(|it| it.op == 0).take(LISTED_COUNT_MAX);
        let asked = listed
            .iter()
            .filter(|it| it.op != 0 && may_ask && !queued.contains(&it.op))
            .take(LISTED_COUNT_MAX);
        let entry = |&Outstanding { id: JournalId { partition, keyspace }, op, attempt, .. }| Awaited {
            partition,
            keyspace,
            op,
            attempt,
        };
        let list: Vec<Awaited> = led.chain(asked).map(entry).collect();
        self.sent_at = now;
        if !list.is_empty() {
            self.unanswered.get_or_insert(name);
            self.next_list_at = now + heartbeat_pause(list.len());
        }
        (name, list)
    }

    /// Notes that a heartbeat was acknowledged. Earlier ones will not be any more.
    pub fn on_ack(&mut self, heartbeat: OpId) {
        self.unanswered.take_if(|unanswered| *unanswered <= heartbeat);
    }
}
