//! Loopback ports that no other test takes, in this process or in another one.
//!
//! A port stays unused between its choice and the start of its node, and while that node is down. So asking the system
//! for a free one is not enough. A process reserves a whole block instead, by listening on the block's first port until
//! it ends. The page's tests do the same.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// Below the ports that a system gives to outgoing connections, which could take one before its node listens there.
const FIRST_PORT: u16 = 22_000;
const BLOCK_COUNT: u16 = 312;
const PORTS_PER_BLOCK: u16 = 32;

/// The blocks of one process.
struct Blocks {
    /// One listener for each block, which keeps other processes out of it.
    reservations: Vec<TcpListener>,
    /// The ports of the latest block that were not handed out yet.
    unused: Range<u16>,
}

impl Blocks {
    const fn new() -> Blocks {
        Blocks { reservations: Vec::new(), unused: 0..0 }
    }
    fn take(&mut self) -> SocketAddr {
        loop {
            // Another program may use a port of the block.
            if let Some(port) = self.unused.find(|port| listen(*port).is_some()) {
                return (Ipv4Addr::LOCALHOST, port).into();
            }
            self.reserve();
        }
    }
    fn reserve(&mut self) {
        // Processes begin at different blocks, so that the ports of a test that has just ended rest for a while.
        let begin = (std::process::id() % u32::from(BLOCK_COUNT)) as u16;
        let mut firsts =
            (0..BLOCK_COUNT).map(|step| FIRST_PORT + (begin + step) % BLOCK_COUNT * PORTS_PER_BLOCK);
        let found = firsts.find_map(|first| Some((first, listen(first)?)));
        let (first, reservation) = found.expect("loopback has a free block of ports");
        self.reservations.push(reservation);
        self.unused = first + 1..first + PORTS_PER_BLOCK;
    }
}

fn listen(port: u16) -> Option<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

/// A free loopback address, another one for each call.
pub fn free_address() -> SocketAddr {
    static BLOCKS: Mutex<Blocks> = Mutex::new(Blocks::new());
    BLOCKS.lock().unwrap_or_else(PoisonError::into_inner).take()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_takers_never_get_the_same_port_although_nobody_listens_there() {
        let mut takers = [Blocks::new(), Blocks::new()];
        let taken: BTreeSet<SocketAddr> = (0..200).map(|turn| takers[turn % 2].take()).collect();
        assert_eq!(taken.len(), 200);
    }
}
