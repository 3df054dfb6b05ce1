//! Counts the messages of a cluster without clients: while nothing happens, and while one node joins.

use super::faults::starts;
use super::options::Options;
use super::script::{Action, NODE_COUNT_MAX, NodeIndex};
use super::world::World;
use crate::base::Micros;
use crate::ring::Mode;
use alloc::{format, string::String};

/// The idle messages are counted for so long: a whole number of probes and of comparisons.
const IDLE_SECONDS: u64 = 2;

/// A cluster at rest that has a server's 1,024 partitions, and one shard on each node.
#[derive(Debug)]
pub struct Traffic(World);

impl Traffic {
    /// Forms it.
    pub fn of(nodes: u8, mode: Mode) -> Result<Traffic, String> {
        if !(1..NODE_COUNT_MAX).contains(&nodes) {
            return Err(format!("a node can join a cluster of 1 to {} nodes", NODE_COUNT_MAX - 1));
        }
        let calm = Options::calm(1, nodes);
        let options = Options { joiners: 1, partitions: 1_024, mode, clients: 64, keys: 10_000, ..calm };
        let script = starts(&options);
        let mut traffic = Traffic(World::new(options, script));
        traffic.pass(Micros::from_secs(1));
        traffic.settle()?;
        traffic.pass(Micros::from_secs(1));
        Ok(traffic)
    }
    /// Lets clients write to most partitions, and rest again.
    pub fn write_keys(&mut self) -> Result<(), String> {
        for (load, seconds) in [(10_000, 1), (0, 2)] {
            self.0.act(Action::Load(load));
            self.pass(Micros::from_secs(seconds));
        }
        self.settle()
    }
    /// Messages that a node sends in a second, on average.
    pub fn idle(&mut self) -> u64 {
        let before = self.0.cluster.next_message;
        self.pass(Micros::from_secs(IDLE_SECONDS));
        self.sent_since(before) / IDLE_SECONDS
    }
    /// Starts one more node. Returns the messages for each member until the cluster is at rest again, and how long that takes.
    pub fn join(mut self) -> Result<(u64, Micros), String> {
        let (before, began) = (self.0.cluster.next_message, self.0.now());
        self.0.act(Action::Start(NodeIndex(self.0.cluster.options.nodes)));
        self.settle()?;
        Ok((self.sent_since(before), self.0.now().since(began)))
    }
    fn sent_since(&self, before: u64) -> u64 {
        (self.0.cluster.next_message - before) / u64::from(self.0.cluster.options.nodes)
    }
    fn pass(&mut self, time: Micros) {
        self.0.run_until(self.0.now() + time);
    }
    fn settle(&mut self) -> Result<(), String> {
        self.0.settle();
        let broken = self.0.violations().first().map(|violation| format!("{violation}"));
        broken.or_else(|| self.0.unsettled()).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_node_among_a_hundred_sends_at_most_twice_as_much_as_among_ten() {
        let [ten, hundred] = [10, 100].map(|nodes| Traffic::of(nodes, Mode::Available).unwrap().idle());
        assert!((1..=2 * ten).contains(&hundred), "{ten} among ten, {hundred} among a hundred");
    }
}
