//! Whether the other members can answer this node. Answers come over their connections, not over this node's own. So a member
//! can hear a node that it cannot reach, and every request of that node then fails although nobody is down.

use kvorum_core::base::MemberId;
use kvorum_core::message::Protocols;
use kvorum_core::ring::{Topology, View};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// After a start, the node waits so long at most to learn which members answer.
const START_MAX: Duration = Duration::from_secs(3);
/// How long a member may take to connect back: several of its attempts.
pub const CONNECT_BACK_MAX: Duration = Duration::from_secs(2);
/// How long a member's note that it cannot answer counts. It repeats the note every second.
const COMPLAINT_TIME: Duration = Duration::from_secs(3);
/// How long a member counts as older after its last hello. Links try again every half second, and a restart takes some.
const OLDER_TIME: Duration = Duration::from_secs(10);

/// The connections of all threads of a node, by the store of the member at the other end. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Reach(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    contacts: BTreeMap<u64, Contact>,
    /// When the start ends or ended; `None` until the node is a member.
    start_end: Option<Instant>,
}

#[derive(Debug, Default)]
struct Contact {
    /// Open connections, by [`Direction`].
    counts: [u32; 2],
    /// Since when there is an outgoing connection and no incoming one.
    one_way_since: Option<Instant>,
    /// All its addresses were tried in vain at least once.
    has_failed: bool,
    complaint: Option<(Instant, String)>,
    /// When it was last refused as older, and its newest protocol, unless it has connected since.
    older_at: Option<(Instant, u16)>,
}

/// Who made a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// This node: the member hears it.
    Outgoing,
    /// The member: it can answer.
    Incoming,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub struct Counted {
    reach: Reach,
    store: u64,
    direction: Direction,
}

/// What the connections of a node add up to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answers {
    /// The node has just started, and does not know yet which members answer.
    pub is_starting: bool,
    /// Members that hear it and answer.
    pub answering_count: usize,
    /// Members that hear it and cannot answer, each with the reason if it has given one.
    pub unanswering: Vec<(MemberId, Option<String>)>,
    /// Members that run, and have no protocol in common with this build.
    pub older: Vec<MemberId>,
    /// Members that run the release before, and are refused because the protocol was raised without them.
    pub left_behind: Vec<MemberId>,
}

impl Answers {
    /// Whether the fault lies with this node. A single member that can reach nobody must not make all others unready.
    pub fn is_unreachable(&self) -> bool {
        self.unanswering.len() > self.answering_count
    }
}

impl Reach {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Counts a connection with the member that has this store.
    pub fn count(&self, store: u64, direction: Direction) -> Counted {
        let mut state = self.state();
        let contact = state.contacts.entry(store).or_default();
        contact.add(direction, 1);
        contact.older_at = None;
        contact.complaint.take_if(|_| direction == Direction::Incoming);
        Counted { reach: self.clone(), store, direction }
    }
    /// No address of that member has led to it.
    pub fn on_failed(&self, store: u64) {
        self.state().contacts.entry(store).or_default().has_failed = true;
    }
    /// That member was refused for its older version, which speaks up to the protocol `newest`.
    pub fn on_older(&self, store: u64, newest: u16) {
        self.state().contacts.entry(store).or_default().older_at = Some((Instant::now(), newest));
    }
    /// That member says that it cannot connect to this node. Its old connection may still look open here.
    pub fn on_complaint(&self, store: u64, why: String) {
        self.state().contacts.entry(store).or_default().complaint = Some((Instant::now(), why));
    }
    /// Forgets those that are no members any more.
    pub fn follow(&self, topology: &Topology) {
        let mut state = self.state();
        state.start_end.get_or_insert_with(|| Instant::now() + START_MAX);
        let is_member = |store: u64| topology.members.iter().any(|member| member.store == store);
        state.contacts.retain(|store, contact| contact.counts != [0, 0] || is_member(*store));
    }
    /// Who answers at `now`.
    pub fn answers(&self, view: &View, now: Instant) -> Answers {
        let mut state = self.state();
        let Some(start_end) = state.start_end else {
            return Answers { is_starting: true, ..Answers::default() };
        };
        let (mut answers, mut is_all_known, unknown) = (Answers::default(), true, Contact::default());
        for member in view.topology.members.iter().filter(|member| member.id != view.me) {
            let contact = state.contacts.get(&member.store).unwrap_or(&unknown);
            match contact.older_at.filter(|(at, _)| now < *at + OLDER_TIME) {
                Some((_, newest)) if newest < Protocols::ALL.oldest => answers.older.push(member.id),
                Some(_) => answers.left_behind.push(member.id),
                None => {}
            }
            if contact.counts[Direction::Outgoing as usize] == 0 {
                is_all_known &= contact.has_failed;
                continue;
            }
            // Shards use a member a round trip later, when it has checked this node's folder.
            is_all_known &= contact.one_way_since.is_none() && !view.unreachable.contains(&member.id);
            let complaint = contact.complaint.as_ref().filter(|(at, _)| now < *at + COMPLAINT_TIME);
            let is_overdue = |since: Instant| since < start_end || since + CONNECT_BACK_MAX <= now;
            if complaint.is_some() || contact.one_way_since.is_some_and(is_overdue) {
                answers.unanswering.push((member.id, complaint.map(|(_, why)| why.clone())));
            } else if contact.one_way_since.is_none() {
                answers.answering_count += 1;
            }
        }
        if now < start_end {
            if !is_all_known {
                return Answers { is_starting: true, answering_count: 0, unanswering: Vec::new(), ..answers };
            }
            state.start_end = Some(now);
        }
        answers
    }
}

impl Contact {
    fn add(&mut self, direction: Direction, count: i32) {
        self.counts[direction as usize] = self.counts[direction as usize].saturating_add_signed(count);
        let [outgoing, incoming] = self.counts;
        let is_one_way = outgoing > 0 && incoming == 0;
        self.one_way_since = is_one_way.then(|| self.one_way_since.unwrap_or_else(Instant::now));
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(contact) = self.reach.state().contacts.get_mut(&self.store) {
            contact.add(self.direction, -1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Direction::{Incoming, Outgoing};
    use super::*;
    use crate::peer::greeting::tests::view;

    #[test]
    fn a_node_is_unreachable_if_most_members_that_hear_it_cannot_answer() {
        let (view, reach) = (view(&["a", "b", "c"]), Reach::default());
        let early = Instant::now();
        reach.follow(&view.topology);
        let to_b = reach.count(101, Outgoing);
        reach.on_failed(102);
        assert!(reach.answers(&view, early).is_starting, "b may still connect back");
        let is_unreachable = || reach.answers(&view, Instant::now() + START_MAX).is_unreachable();
        assert!(is_unreachable());
        let with_c = (reach.count(102, Outgoing), reach.count(102, Incoming));
        assert!(!is_unreachable(), "c answers, so the fault is b's");
        drop((to_b, with_c));
        assert_eq!(
            reach.answers(&view, Instant::now() + START_MAX),
            Answers::default(),
            "all others are down"
        );

        let _with_b = (reach.count(101, Outgoing), reach.count(101, Incoming));
        let before = Instant::now();
        reach.on_complaint(101, "connection refused".into());
        assert!(reach.answers(&view, before).is_unreachable());
        assert!(!is_unreachable(), "a complaint that is not repeated ends");
    }
}
