//! Several hosts on one switch, each in a network namespace of its own.

use super::namespace::Namespace;
use super::{Network, run};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

const BRIDGE: &str = "switch";

/// A host with one cable to the switch. Only programs on such hosts can reach it.
#[derive(Debug)]
pub struct Host {
    /// Its address on that cable.
    pub address: Ipv4Addr,
    cable: String,
    namespace: Namespace,
}

/// Makes the switch and its hosts.
pub fn hosts(_network: &Network, count: u8) -> Vec<Host> {
    run("ip", &["link", "add", BRIDGE, "up", "type", "bridge"]);
    let host = |number| {
        let (address, cable) = (Ipv4Addr::new(10, 9, 3, number), format!("host{number}"));
        let host = Host { address, cable, namespace: Namespace::new() };
        host.namespace.plug(&host.cable, address);
        host.mend();
        host
    };
    (1..=count).map(host).collect()
}

impl Host {
    /// Writes a script into `folder` that runs `binary` on this host.
    pub fn wrap(&self, binary: &Path, folder: &Path) -> PathBuf {
        self.namespace.wrap(binary, folder)
    }
    /// Drops all packets from and to this host. Its link stays up, so no connection is reset.
    pub fn cut(&self) {
        run("ip", &["link", "set", &self.cable, "nomaster"]);
    }

    /// Adds or deletes a route on which nothing reaches `other`. All other hosts still reach both.
    pub fn set_blackhole(&self, other: &Host, is_on: bool) {
        self.namespace.run(
            "ip",
            &["route", if is_on { "add" } else { "del" }, "blackhole", &other.address.to_string()],
        );
    }

    /// Packets arrive again.
    pub fn mend(&self) {
        run("ip", &["link", "set", &self.cable, "master", BRIDGE]);
    }
}
