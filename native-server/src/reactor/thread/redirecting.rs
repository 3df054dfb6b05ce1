//! How long a node that has left the cluster goes on redirecting the clients of Redis Cluster.
//!
//! A command that meets the closing socket fails, so the node waits until clients have renewed their maps and send no more.

use kvorum_core::base::Micros;

/// Clients are taken to have moved on after so long without a command.
const QUIET_TIME: Micros = Micros::from_secs(5);
/// Glide can use an outdated map for over 20 seconds, and updates only single slots meanwhile.
const TIME_MAX: Micros = Micros::from_secs(30);

/// See the module.
pub struct Redirecting {
    since: Micros,
    command_count: u64,
    last_command_at: Micros,
}

impl Redirecting {
    pub fn new(now: Micros) -> Redirecting {
        Redirecting { since: now, command_count: 0, last_command_at: now }
    }

    /// Takes the node's count of commands, and returns whether the node may stop.
    pub fn is_over(&mut self, now: Micros, command_count: u64) -> bool {
        if std::mem::replace(&mut self.command_count, command_count) != command_count {
            self.last_command_at = now;
        }
        now >= (self.last_command_at + QUIET_TIME).min(self.since + TIME_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_when_clients_are_quiet_or_have_had_their_time() {
        for (busy_seconds, end) in [(0, 5), (17, 22), (100, 30)] {
            let mut redirecting = Redirecting::new(Micros::from_secs(0));
            let is_over = |at: &u64| redirecting.is_over(Micros::from_secs(*at), 1 + busy_seconds.min(*at));
            assert_eq!((0..).find(is_over), Some(end));
        }
    }
}
