//! Which release a host runs, as far as the peer protocol goes.

use crate::base::VecSet;
use crate::message::Protocols;

#[derive(Debug, Clone)]
pub struct Release {
    /// The newest protocol of the build that the next start takes.
    pub installed: u16,
    /// The newest build has opened these folders, so no older one can.
    upgraded_stores: VecSet<u64>,
}

impl Release {
    pub fn newest() -> Release {
        Release { installed: Protocols::ALL.newest, upgraded_stores: VecSet::new() }
    }

    /// A node starts on that folder. Returns its newest protocol.
    pub fn start(&mut self, store: u64) -> u16 {
        if self.installed == Protocols::ALL.newest {
            self.upgraded_stores.insert(store);
        }
        self.protocol_on(store)
    }

    pub fn protocol_on(&self, store: u64) -> u16 {
        if self.has_upgraded(store) { Protocols::ALL.newest } else { Protocols::ALL.oldest }
    }

    pub fn has_upgraded(&self, store: u64) -> bool {
        self.upgraded_stores.contains(&store)
    }
}
