//! Who leads each journal, as far as this node has seen or was told, and when a leader hands its journal back.
//!
//! This hint says where requests go first, and keeps leaders from competing. Safety does not rest on it.

use super::owners::candidates;
use crate::base::{Bug, MemberId, Micros};
use crate::data::context::Context;
use crate::data::store::{ByJournal, JournalId};
use crate::data::timers::transfer_time;
use crate::data::timing::HAND_BACK_AFTER;
use crate::data::transport::Health;
use crate::message::JournalMessage as Message;

#[derive(Debug, Clone, Default)]
pub struct Leadership(ByJournal<Hint>);

#[derive(Debug, Clone, Default)]
struct Hint {
    /// The leader that was last heard or named, and when.
    leader: Option<(MemberId, Micros)>,
    /// When this node began to lead, or was last needed in place of another owner.
    needed_at: Micros,
}

impl Leadership {
    /// Notes that a leader is at work at that time.
    pub fn note_leader(&mut self, id: JournalId, leader: MemberId, at: Micros) {
        self.0.get_mut(id).leader = Some((leader, at));
    }

    /// Notes that this node is needed as the leader.
    pub fn note_needed(&mut self, id: JournalId, now: Micros) {
        self.0.get_mut(id).needed_at = now;
    }

    pub fn forget_leader(&mut self, id: JournalId) {
        self.0.get_mut(id).leader = None;
    }

    /// Returns the leader that has just been at work. It has longer while a large step is open, because a
    /// successor would have to store that step too, and be displaced during the same pause.
    ///
    /// A former owner never counts, although a late message may still name it.
    pub fn working_leader(&self, cx: &Context, id: JournalId) -> Option<MemberId> {
        let (leader, at) = self.0.get(id)?.leader?;
        if !cx.partition(id.partition).is_owned_by(leader) {
            return None;
        }
        let open = cx.store.journal(id).accepted.values().next_back().map(|(_, step)| step.bytes());
        let is_there = cx.transport.health(leader, id.partition) != Health::Gone;
        let is_working = match cx.now().mono.since(at) {
            age if age < transfer_time(open) => !cx.view().unreachable.contains(&leader),
            age => age < cx.transport.patience(leader, id.partition) && is_there,
        };
        #[cfg(test)]
        crate::base::tests::Mark::HeardLeaderReportedDown.hit_if(
            is_working && cx.now().mono.since(at) >= transfer_time(open) && !cx.view().is_usable(leader),
        );
        (is_working && !cx.has_bug(Bug::WorkingProposerDisplaced)).then_some(leader)
    }

    /// Returns the leader that is at work, or else the owner that would be asked first.
    fn expected_leader(&self, cx: &Context, id: JournalId) -> Option<MemberId> {
        self.working_leader(cx, id).or_else(|| candidates(cx, id.partition).first().copied())
    }

    /// Whether this node leads a journal, or would be asked to.
    pub fn is_expected_here(&self, cx: &Context, id: JournalId) -> bool {
        self.expected_leader(cx, id) == Some(cx.me())
    }

    /// Asks the expected leader to commit steps up to an index, empty ones if need be.
    pub fn nudge(&self, cx: &mut Context, id: JournalId, through: u64) {
        if let Some(leader) = self.expected_leader(cx, id) {
            cx.send_journal(id, leader, 0, Message::Nudge { through });
        }
    }

    /// Returns the preferred owner if this node, between two steps, should hand the journal back to it.
    /// Otherwise a busy journal would stay for ever where a failure has put it.
    pub fn hand_back(&mut self, cx: &Context, id: JournalId) -> Option<MemberId> {
        let (now, is_leading) = (cx.now().mono, self.working_leader(cx, id) == Some(cx.me()));
        let hint = self.0.get_mut(id);
        if is_leading && now < hint.needed_at + HAND_BACK_AFTER {
            return None;
        }
        hint.needed_at = now;
        is_leading.then(|| candidates(cx, id.partition).first().copied().filter(|first| *first != cx.me()))?
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.0.keys()
    }
}
