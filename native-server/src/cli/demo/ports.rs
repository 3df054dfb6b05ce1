//! The ports of one node of the demo, which follow each other: for clients, operators and peers, and then two for clients of
//! Redis Cluster.
//!
//! Free ports come from the range that the system also gives to outgoing connections and to other demos. So a socket that
//! does not listen stays bound to each, and keeps it while the node is down. Only Linux lets the node listen beside that
//! socket. Elsewhere the ports are let go when the node first starts.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use tokio::net::TcpSocket;

/// The system picks only the first port of a row, and the following ones may be in use.
const TRY_COUNT_MAX: usize = 1000;

pub struct Ports {
    /// For clients.
    pub first: u16,
    has_cluster_port: bool,
    holders: Vec<TcpSocket>,
}

impl Ports {
    pub fn count(has_cluster_port: bool) -> u16 {
        if has_cluster_port { 5 } else { 3 }
    }

    /// Those from `first` on. The caller has checked that they fit below 65,536.
    pub fn fixed(first: u16, has_cluster_port: bool) -> Ports {
        Ports { first, has_cluster_port, holders: Vec::new() }
    }

    pub fn free(has_cluster_port: bool) -> Result<Ports, String> {
        let take = || {
            let holder = hold(0)?;
            let first = holder.local_addr()?.port();
            let end = first.checked_add(Ports::count(has_cluster_port)).ok_or(io::ErrorKind::AddrInUse)?;
            let holders = [Ok(holder)].into_iter().chain((first + 1..end).map(hold));
            Ok(Ports { first, has_cluster_port, holders: holders.collect::<io::Result<_>>()? })
        };
        let taken: io::Result<Ports> = (1..TRY_COUNT_MAX).fold(take(), |taken, _| taken.or_else(|_| take()));
        taken.map_err(|error| format!("no free ports were found: {error}"))
    }

    pub fn admin(&self) -> String {
        format!("127.0.0.1:{}", self.first + 1)
    }

    pub fn peer(&self) -> String {
        format!("127.0.0.1:{}", self.first + 2)
    }

    /// For clients of Redis Cluster.
    pub fn cluster(&self) -> Option<u16> {
        self.has_cluster_port.then(|| self.first + 3)
    }

    /// Makes way for the node. Fails if another program has a port, because the node might join that one's cluster.
    pub fn clear(&mut self) -> Result<(), String> {
        if !cfg!(target_os = "linux") {
            self.holders.clear();
        }
        let mut ports = self.first..self.first + Ports::count(self.has_cluster_port);
        ports.try_for_each(|port| match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("port {port} cannot be used: {error}")),
        })
    }
}

/// Binds without SO_REUSEADDR, which fails on a port that another demo holds. The option is set afterwards, for the node.
fn hold(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    socket.set_reuseaddr(true)?;
    Ok(socket)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn free_ports_stay_held_after_a_node_has_listened_there() {
        let mut ports = Ports::free(true).unwrap();
        ports.clear().unwrap();
        for port in ports.first..ports.first + 5 {
            assert_eq!(hold(port).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
    }
}
