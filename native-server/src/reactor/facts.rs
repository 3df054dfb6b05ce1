//! Answers what commands such as `INFO` and `CLIENT LIST` ask about the node, from what its threads share. The view is the
//! thread's own, so it stays the same while a command is planned.

use super::context::Context;
use super::node::{Mail, SharedShard, has_majority, why_unavailable};
use crate::command::{
    ClientInfo, CommandStats, Interruption, NodeFacts, NodeLoad, NodeSettings, Row, Scripts,
};
use kvorum_core::base::Now;
use kvorum_core::node::Preflight;
use kvorum_core::ring::View;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

impl NodeFacts for Context<'_> {
    fn settings(&self) -> &NodeSettings {
        &self.shared.settings
    }
    fn is_loading(&self) -> bool {
        self.shared.loading.borrow().is_some()
    }
    fn view(&self) -> Option<&Arc<View>> {
        self.view.as_ref()
    }
    fn why_unavailable(&self) -> Option<&'static str> {
        let is_cut_off = !self.view.as_ref().is_some_and(|view| has_majority(view));
        why_unavailable(self.shared).or(is_cut_off.then_some("this node reaches no majority of the members"))
    }
    fn now(&self) -> Now {
        self.shared.clock.now()
    }
    fn now_us(&self) -> u64 {
        self.shared.clock.now().wall.0
    }
    fn load(&self) -> NodeLoad {
        let connections_before = self.shared.stats.connections_before.load(Ordering::Relaxed);
        let mut load = NodeLoad {
            connections: self.shared.connection_count.load(Ordering::Relaxed) as u64,
            connections_total: self
                .shared
                .connection_total
                .load(Ordering::Relaxed)
                .saturating_sub(connections_before),
            keyspaces: self.shared.key_counts(),
            scripts: Scripts::of_process().count() as u64,
            ..NodeLoad::default()
        };
        load.commands = self.shared.command_count();
        load.commands_per_second =
            self.shared.stats.commands_per_second(self.shared.clock.now().mono, load.commands);
        for counters in &self.shared.counters {
            load.received_bytes += counters.received_bytes.load(Ordering::Relaxed);
            load.sent_bytes += counters.sent_bytes.load(Ordering::Relaxed);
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
            load.keys += counters.keys;
            load.own_slots.add_keys(counters.own_slots);
            load.gets += counters.gets;
            load.puts += counters.puts;
        }
        load
    }
    fn command_stats(&self, row: Row) -> CommandStats {
        self.shared.command_stats(row)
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
    fn wake(&self, client: crate::shared::recipient::Address) {
        self.shared.wake(client);
    }
    fn unblock(&self, client: &ClientInfo, why: Interruption) {
        self.shared.mailboxes[client.address.thread].send(Mail::Unblock(client.address, why));
    }
    fn reset_stats(&self) {
        for counters in &self.shared.counters {
            counters.commands.iter().for_each(|command| command.reset());
            counters.received_bytes.store(0, Ordering::Relaxed);
            counters.sent_bytes.store(0, Ordering::Relaxed);
            counters.unknown.store(0, Ordering::Relaxed);
            counters.hits.store(0, Ordering::Relaxed);
            counters.misses.store(0, Ordering::Relaxed);
            counters.clients_rejected.store(0, Ordering::Relaxed);
        }
        self.shared.shards().iter().for_each(SharedShard::reset_expired);
        self.shared.stats.reset();
        let preflight = Preflight::new(self.shared.clock.now().mono);
        *self.shared.preflight.lock().unwrap_or_else(PoisonError::into_inner) = preflight;
        let connections = self.shared.connection_total.load(Ordering::Relaxed);
        self.shared.stats.connections_before.store(connections, Ordering::Relaxed);
        self.shared.settings.access.audit().reset_counts();
    }
}
