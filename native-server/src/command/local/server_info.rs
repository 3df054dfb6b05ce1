//! The section `server` of `INFO`. Scripts can ask for it too, on threads that know no clients.

use crate::command::node::NodeSettings;
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::Role;
use kvorum_core::ring::View;
use std::time::Instant;

/// The version of Redis whose commands these are.
pub const REDIS_VERSION: &str = "7.4.0";

/// What a node says about itself to the clients of one database.
#[derive(Debug, Clone, Copy)]
pub struct ServerInfo {
    /// Whether it calls itself a cluster. Libraries that read that refuse to use any database but 0.
    pub is_cluster: bool,
    lineage: u64,
    store: u64,
    is_replica: bool,
    port: u16,
    since: Instant,
}

impl ServerInfo {
    /// Collects the facts for a client in `keyspace`.
    pub fn new(settings: &NodeSettings, view: Option<&View>, keyspace: KeyspaceId) -> ServerInfo {
        // Sharding does not change what a database's clients are told.
        let is_standalone = view.map_or(settings.starts_standalone, |view| {
            let topology = &view.topology;
            topology.settings.standalone || topology.is_single(keyspace) || topology.was_single(keyspace)
        });
        ServerInfo {
            is_cluster: keyspace == KeyspaceId(0) && !is_standalone,
            lineage: view.map_or(0, |view| view.topology.lineage),
            store: settings.store(),
            is_replica: false,
            port: settings.address_for(None).1,
            since: settings.since,
        }
    }

    /// The same for a client of Redis Cluster.
    pub fn at(self, role: Role, settings: &NodeSettings) -> ServerInfo {
        let port = settings.address_for(Some(role)).1;
        ServerInfo { is_cluster: true, is_replica: role == Role::Replica, port, ..self }
    }

    /// The section with its title.
    pub fn text(&self) -> String {
        let mut text = String::from("# Server\r\n");
        let mut line = |name: &str, value: &dyn std::fmt::Display| text += &format!("{name}:{value}\r\n");
        line("redis_version", &REDIS_VERSION);
        line("kvorum_version", &env!("CARGO_PKG_VERSION"));
        line("kvorum_lineage", &format_args!("{:016x}", self.lineage));
        line("redis_mode", &if self.is_cluster { "cluster" } else { "standalone" });
        line("server_name", &"kvorum");
        line("os", &std::env::consts::OS);
        line("arch_bits", &usize::BITS);
        line("multiplexing_api", &"epoll");
        line("process_id", &std::process::id());
        line("run_id", &format_args!("{:024x}{:016x}", u8::from(self.is_replica), self.store));
        line("tcp_port", &self.port);
        line("uptime_in_seconds", &self.since.elapsed().as_secs());
        line("uptime_in_days", &(self.since.elapsed().as_secs() / 86_400));
        line("executable", &"kvorum");
        line("config_file", &"");
        text
    }
}
