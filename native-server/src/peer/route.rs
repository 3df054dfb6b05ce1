//! Which address a link tries next. A round begins with the member's name, and goes on with its detours: the addresses from
//! which it was last heard. The name comes first, so that a copy of a member's folder does not displace the original.

use std::net::SocketAddr;

/// The order of one link's attempts.
#[derive(Debug, Default)]
pub struct Route {
    detours: Vec<SocketAddr>,
    /// The detour that is tried or in use; `None` for the name.
    detour: Option<SocketAddr>,
    /// A detour is likely to work, so the name gets little time in this round.
    is_hurried: bool,
    /// Failed attempts by name. The addresses of a name take turns by it.
    name_failure_count: usize,
}

impl Route {
    /// The detour that is tried or in use; `None` for the name.
    pub fn detour(&self) -> Option<SocketAddr> {
        self.detour
    }
    /// Whether there are any.
    pub fn has_detours(&self) -> bool {
        !self.detours.is_empty()
    }
    /// Whether the attempt by name is to be given up early.
    pub fn is_hurried(&self) -> bool {
        self.is_hurried && self.detour.is_none()
    }
    /// Takes what the address book knows now.
    pub fn set_detours(&mut self, detours: Vec<SocketAddr>) {
        self.is_hurried = !detours.is_empty();
        self.detours = detours;
    }
    /// Whose turn it is among the addresses of the name.
    pub fn pick(&self, mut addresses: Vec<SocketAddr>) -> Option<SocketAddr> {
        // Name servers change the order, so that it says nothing about whose turn it is.
        addresses.sort();
        addresses.get(self.name_failure_count % addresses.len().max(1)).copied()
    }
    /// The member has answered.
    pub fn on_reached(&mut self) {
        self.is_hurried = false;
    }
    /// Begins a round.
    pub fn restart(&mut self) {
        self.detour = None;
    }
    /// An attempt has failed. Returns whether that ends the round.
    pub fn on_failed(&mut self) -> bool {
        let next = match self.detour {
            None => {
                self.name_failure_count = self.name_failure_count.wrapping_add(1);
                0
            }
            // A detour that was replaced meanwhile is followed by the first of the new ones.
            Some(failed) => self.detours.iter().position(|detour| *detour == failed).map_or(0, |at| at + 1),
        };
        self.is_hurried = false;
        self.detour = self.detours.get(next).copied();
        self.detour.is_none()
    }
}
