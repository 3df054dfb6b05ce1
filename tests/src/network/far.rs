//! A second host in a test's private network: a network namespace of its own. One cable carries what nodes say to each
//! other, and can be cut. The other one carries clients.

use super::namespace::Namespace;
use super::{Network, loss, run, try_cut};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A host's addresses on the two cables.
#[derive(Debug, Clone, Copy)]
pub struct Ends {
    /// For nodes.
    pub peers: Ipv4Addr,
    /// For clients and operators.
    pub clients: Ipv4Addr,
}

/// Of the host that the test runs on.
pub const NEAR: Ends = Ends { peers: Ipv4Addr::new(10, 9, 1, 1), clients: Ipv4Addr::new(10, 9, 2, 1) };
/// Of the second host.
pub const FAR: Ends = Ends { peers: Ipv4Addr::new(10, 9, 1, 2), clients: Ipv4Addr::new(10, 9, 2, 2) };

/// The second host. It is there as long as this value.
#[derive(Debug)]
pub struct FarHost {
    namespace: Namespace,
}

impl FarHost {
    /// Makes it, with both cables plugged in.
    pub fn new(_network: &Network) -> FarHost {
        let namespace = Namespace::new();
        for (cable, near, far) in [("peers", NEAR.peers, FAR.peers), ("clients", NEAR.clients, FAR.clients)] {
            namespace.plug(cable, far);
            run("ip", &["address", "add", &format!("{near}/24"), "dev", cable]);
        }
        FarHost { namespace }
    }
    /// Writes a script into `folder` that runs `binary` on this host.
    pub fn wrap(&self, binary: &Path, folder: &Path) -> PathBuf {
        self.namespace.wrap(binary, folder)
    }
    /// Drops all packets between the nodes of the two hosts, in both directions. The senders get no error, and clients
    /// still reach all nodes. False if the system cannot do that.
    pub fn cut(&self) -> bool {
        let is_cut = try_cut("peers");
        if is_cut {
            self.namespace.run("tc", &loss("add", "peers"));
        }
        is_cut
    }

    /// Limits what nodes send to this host to a rate such as `4mbit`. False if the system cannot do that.
    pub fn narrow(&self, rate: &str) -> bool {
        let change = format!("qdisc add dev peers root tbf rate {rate} burst 32k latency 50ms");
        Command::new("tc").args(change.split(' ')).output().is_ok_and(|output| output.status.success())
    }

    /// Packets arrive again.
    pub fn mend(&self) {
        run("tc", &loss("del", "peers"));
        self.namespace.run("tc", &loss("del", "peers"));
    }
}
