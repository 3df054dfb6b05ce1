//! Answers what commands ask about the node, from what its threads share. The view is the thread's own, so it stays the
//! same while a command is planned.

use crate::command::{ClientInfo, Interruption, NodeFacts, NodeLoad, NodeSettings};
use crate::reactor::context::Context;
use crate::reactor::{Mail, SharedShard};
use kvorum_core::ring::ClusterView;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl NodeFacts for Context<'_> {
    fn settings(&self) -> &NodeSettings {
        &self.shared.settings
    }
    fn is_loading(&self) -> bool {
        self.shared.loading.borrow().is_some()
    }
    fn view(&self) -> Option<&Arc<ClusterView>> {
        self.view.as_ref()
    }
    fn now_us(&self) -> u64 {
        self.shared.clock.now().wall.0
    }
    fn load(&self) -> NodeLoad {
        let mut load = NodeLoad {
            connections: self.shared.connection_count.load(Ordering::Relaxed) as u64,
            connections_total: self.shared.connection_total.load(Ordering::Relaxed),
            ..NodeLoad::default()
        };
        load.commands = self.shared.command_count();
        load.commands_per_second =
            self.shared.stats.commands_per_second(self.shared.clock.now().mono, load.commands);
        for counters in &self.shared.counters {
            load.hits += counters.hits.load(Ordering::Relaxed);
            load.misses += counters.misses.load(Ordering::Relaxed);
            load.rejected += counters.clients_rejected.load(Ordering::Relaxed);
        }
        for shard in self.shared.shards() {
            load.expired += shard.expired();
            load.evicted += shard.evicted();
            load.is_refusing |= shard.is_refusing();
        }
        for counters in self.shared.shard_counters() {
            for (keyspace, found) in counters.keyspaces {
                let count = load.keyspaces.entry(keyspace).or_default();
                count.keys += found.keys;
                count.expiring += found.expiring;
                count.expiring_ms = count.expiring_ms.saturating_add(found.expiring_ms);
            }
            load.keys += counters.keys;
            load.gets += counters.gets;
            load.puts += counters.puts;
        }
        load
    }
    fn errors(&self) -> BTreeMap<String, u64> {
        self.shared.stats.errors()
    }
    fn clients(&self) -> Vec<Arc<ClientInfo>> {
        self.shared.clients()
    }
    fn kill(&self, client: &ClientInfo) {
        self.shared.mailboxes[client.address.thread].send(Mail::Kill(client.address));
    }
    fn wake(&self, client: crate::pubsub::Address) {
        self.shared.mailboxes[client.thread].send(Mail::Messages(client));
    }
    fn unblock(&self, client: &ClientInfo, why: Interruption) {
        self.shared.mailboxes[client.address.thread].send(Mail::Unblock(client.address, why));
    }
    fn reset_stats(&self) {
        for counters in &self.shared.counters {
            counters.commands.iter().for_each(|count| count.store(0, Ordering::Relaxed));
            counters.unknown.store(0, Ordering::Relaxed);
            counters.hits.store(0, Ordering::Relaxed);
            counters.misses.store(0, Ordering::Relaxed);
            counters.clients_rejected.store(0, Ordering::Relaxed);
        }
        self.shared.shards().iter().for_each(SharedShard::reset_expired);
        self.shared.stats.reset();
    }
}
