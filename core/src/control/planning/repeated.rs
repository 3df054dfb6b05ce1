//! Requests of operators, who repeat them until they are decided.

use crate::base::Micros;
use alloc::vec::Vec;

/// A request that is not repeated for so long is over.
const FORGOTTEN: Micros = Micros::from_millis(3_000);
/// Most requests at a time. Each member may make one, as when all folders were put back.
const REQUEST_COUNT_MAX: usize = super::evolution::MEMBER_COUNT_MAX;

/// Requests of one kind, and when each was last repeated.
#[derive(Debug, Clone)]
pub(crate) struct Repeated<T>(Vec<(T, Micros)>);

impl<T> Default for Repeated<T> {
    fn default() -> Repeated<T> {
        Repeated(Vec::new())
    }
}

impl<T: Clone> Repeated<T> {
    /// Notes a request, or that it was repeated. It replaces those that `is_replaced` names.
    pub fn note(&mut self, now: Micros, request: T, is_replaced: impl Fn(&T, &T) -> bool) {
        self.0.retain(|(known, _)| !is_replaced(known, &request));
        if self.0.len() < REQUEST_COUNT_MAX {
            self.0.push((request, now));
        }
    }
    /// Those that are still requested.
    pub fn requested(&mut self, now: Micros) -> Vec<T> {
        self.0.retain(|(_, at)| now.since(*at) <= FORGOTTEN);
        self.0.iter().map(|(request, _)| request.clone()).collect()
    }
    /// Drops all but those that are still to be decided.
    pub fn keep(&mut self, is_open: impl Fn(&T) -> bool) {
        self.0.retain(|(request, _)| is_open(request));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_a_hundred_members_is_heard() {
        let mut repeated = Repeated::default();
        (0..100).for_each(|member| repeated.note(Micros(0), member, u16::eq));
        assert_eq!(repeated.requested(Micros(0)).len(), 100);
    }
}
