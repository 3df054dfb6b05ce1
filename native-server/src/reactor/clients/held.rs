//! Holds back the answer of a command until the other members know what it has changed, such as a subscription or a loaded
//! script. The client can then rely on that through any node. Its later commands run meanwhile.

use super::connection::Connection;
use crate::reactor::context::Context;
use crate::shared::recipient::Address;
use kvorum_core::base::Micros;
use std::collections::VecDeque;

/// A member that has not confirmed by then is slow, or about to be marked down. It gets the change all the same.
const WAIT_MAX: Micros = Micros::from_millis(500);

/// The answers that a data thread holds, oldest first.
#[derive(Default)]
pub struct HeldAnswers(VecDeque<Held>);

struct Held {
    ticket: u64,
    until: Micros,
    client: Address,
    sequence: u32,
}

impl HeldAnswers {
    /// Must follow the planning of a command, which was to get that sequence.
    #[inline]
    pub fn on_planned(&mut self, cx: &Context<'_>, connection: &mut Connection, sequence: u32) {
        if std::mem::take(&mut connection.client.session.awaits_members) {
            let ticket = cx.shared.confirmations.request(&cx.shared.mailboxes);
            let client = connection.client.session.info.address;
            self.0.push_back(Held { ticket, until: cx.now.mono + WAIT_MAX, client, sequence });
        }
    }

    pub fn wake_at(&self) -> Option<Micros> {
        self.0.front().map(|first| first.until)
    }

    /// Takes the oldest answer if its wait is over. Returns its client and its sequence.
    #[inline]
    pub fn pop_due(&mut self, cx: &Context<'_>) -> Option<(Address, u32)> {
        let is_over =
            |held: &mut Held| held.until <= cx.now.mono || cx.shared.confirmations.is_confirmed(held.ticket);
        self.0.pop_front_if(is_over).map(|held| (held.client, held.sequence))
    }
}
