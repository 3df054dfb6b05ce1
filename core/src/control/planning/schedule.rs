//! Says when this node looks at what there is to decide, and when it is its turn to propose.
//!
//! A request waits a moment for others, so that one decision serves many. Members take turns to propose, so that proposals
//! seldom collide: the first live one begins, and each further one steps in a little later.

use super::evolution::Amount;
use crate::base::Micros;

/// How long a request of which everything is known waits for others.
const SOON: Micros = Micros::from_millis(40);
/// How long one waits of which more is to be expected.
const GATHER: Micros = Micros::from_millis(200);
/// How much longer each member waits for those before it: the first live one proposes, the others step in.
const TURN: Micros = Micros::from_millis(400);
/// After that many turns everybody may.
const TURN_COUNT_MAX: u64 = 6;
/// Shortest time between two looks at what there is to do.
const LOOK: Micros = Micros::from_millis(20);
/// How long a voter waits for the end of a value that it accepted before it sees to it.
const UNFINISHED: Micros = Micros::from_millis(1_200);

/// Whether there is something to decide, and since when.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Schedule {
    /// Something may have changed: look at it then.
    look_at: Option<Micros>,
    since: Option<Micros>,
    propose_at: Option<Micros>,
}

impl Schedule {
    /// Something may have changed.
    pub fn look_again(&mut self, now: Micros) {
        self.look_at.get_or_insert(now + LOOK);
    }
    /// Something changes by itself at the latest then.
    pub fn look_again_by(&mut self, at: Micros) {
        self.look_at = Some(self.look_at.map_or(at, |earlier| earlier.min(at)));
    }
    /// Nothing that is known now needs a look before that.
    pub fn look_again_at(&mut self, at: Micros) {
        self.look_at = Some(at);
    }
    /// True once when it is time to look.
    pub fn take_look(&mut self, now: Micros) -> bool {
        self.look_at.take_if(|at| *at <= now).is_some()
    }
    /// True once when it is this node's turn to propose.
    pub fn take_turn(&mut self, now: Micros) -> bool {
        self.propose_at.take_if(|at| *at <= now).is_some()
    }
    /// A look has shown how much there is to do, and since when this voter waits for the end of a value that it accepted.
    /// `before` members come before this one, which makes no attempt before `not_before`.
    pub fn plan(
        &mut self,
        now: Micros,
        (amount, pending_since): (Amount, Option<Micros>),
        before: u64,
        not_before: Micros,
    ) {
        let wait = match amount {
            Amount::Nothing => None,
            Amount::Some => Some(GATHER),
            Amount::All => Some(SOON),
        };
        self.since = wait.map(|_| self.since.unwrap_or(now));
        let requested = self.since.zip(wait).map(|(since, wait)| since + wait);
        let unfinished = pending_since.map(|at| at + UNFINISHED);
        let turns = Micros(TURN.0 * before.min(TURN_COUNT_MAX));
        let at = [requested, unfinished].into_iter().flatten().min();
        self.propose_at = at.map(|at| (at + turns).max(not_before));
    }
    /// When to look or to propose. A proposal waits for the end of the attempt under way.
    pub fn wake_at(&self, is_busy: bool) -> Option<Micros> {
        [self.look_at, self.propose_at.filter(|_| !is_busy)].into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Micros = Micros::from_millis(10_000);

    #[test]
    fn a_request_waits_for_others_only_once() {
        let mut schedule = Schedule::default();
        schedule.plan(NOW, (Amount::Some, None), 0, Micros(0));
        schedule.plan(NOW + SOON, (Amount::Some, None), 0, Micros(0));
        assert_eq!(schedule.wake_at(false), Some(NOW + GATHER));
        assert!(!schedule.take_turn(NOW + SOON));
        assert!(schedule.take_turn(NOW + GATHER));
        assert!(!schedule.take_turn(NOW + GATHER), "a turn is taken once");
    }

    #[test]
    fn members_take_turns_and_see_to_what_others_left_unfinished() {
        let mut schedule = Schedule::default();
        schedule.plan(NOW, (Amount::All, None), 2, Micros(0));
        assert_eq!(schedule.wake_at(false), Some(NOW + SOON + TURN + TURN));
        assert_eq!(schedule.wake_at(true), None);
        schedule.plan(NOW, (Amount::Nothing, Some(NOW)), 0, Micros(0));
        assert_eq!(schedule.wake_at(false), Some(NOW + UNFINISHED));
        schedule.plan(NOW, (Amount::Nothing, None), 0, Micros(0));
        assert_eq!(schedule.wake_at(false), None);
    }
}
