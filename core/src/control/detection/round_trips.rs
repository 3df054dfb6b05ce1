//! Measures how far away the other members are, by their answers to probes. Shards ask near owners first.

use crate::base::{MemberId, Micros, VecMap};

/// Shorter round trips count as none: they say more about load than about distance.
const NEAR: Micros = Micros::from_millis(2);

#[derive(Debug, Clone, Default)]
pub(crate) struct RoundTrips {
    trips: VecMap<MemberId, Trips>,
}

#[derive(Debug, Clone, Copy)]
struct Trips {
    /// The shortest of them counts, because a busy node answers late and never early.
    latest: [Micros; 4],
    /// What the shards know. It follows only large changes, for each makes a new view.
    told: Micros,
}

impl RoundTrips {
    pub fn on_answer(&mut self, member: MemberId, sent: Micros, now: Micros) {
        let trip = now.since(sent);
        let trips = self.trips.entry(member).or_insert(Trips { latest: [trip; 4], told: Micros(0) });
        trips.latest = [trip, trips.latest[0], trips.latest[1], trips.latest[2]];
        let shortest = trips.latest.into_iter().min().filter(|trip| *trip >= NEAR).unwrap_or(Micros(0));
        if shortest.0.abs_diff(trips.told.0) > trips.told.0 / 3 {
            trips.told = shortest;
        }
    }

    /// For [`crate::ring::View::round_trips`].
    pub fn of_far_members(&self) -> impl Iterator<Item = (MemberId, Micros)> + '_ {
        self.trips.iter().map(|(member, trips)| (*member, trips.told)).filter(|(_, trip)| *trip > Micros(0))
    }

    /// Follows the members.
    pub fn follow(&mut self, is_member: impl Fn(MemberId) -> bool) {
        self.trips.retain(|member, _| is_member(*member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_answer_moves_nobody_away_and_a_new_route_does() {
        let mut trips = RoundTrips::default();
        let told = [1, 90, 90, 1, 30, 33, 31, 32, 28, 36, 10, 1].map(|ms| {
            trips.on_answer(MemberId(1), Micros(0), Micros::from_millis(ms));
            trips.of_far_members().next().map_or(0, |(_, trip)| trip.as_millis())
        });
        assert_eq!(told, [0, 0, 0, 0, 0, 0, 0, 30, 30, 30, 10, 0]);
    }
}
