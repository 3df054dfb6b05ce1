//! Which release a host runs, as far as the peer protocol goes.

use crate::base::VecSet;
use crate::message::Protocols;

#[derive(Debug, Clone)]
pub struct Release {
    /// Whether the next start takes the release before.
    pub is_older_installed: bool,
    /// The newest build has opened these folders, so no older one can.
    upgraded_stores: VecSet<u64>,
}

impl Release {
    pub fn newest() -> Release {
        Release { is_older_installed: false, upgraded_stores: VecSet::new() }
    }

    /// A node starts on that folder. Returns its newest protocol.
    pub fn start(&mut self, store: u64) -> u16 {
        if !self.is_older_installed {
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
