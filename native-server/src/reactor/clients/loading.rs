//! Clients that connect while the node reads its data.
//!
//! Their commands wait a moment for the node. If the start takes longer, those that need data get `-LOADING`, as in Redis,
//! and others are answered as always. The connections stay, and are served like any other once the node is a member.

use super::connection::{Blocked, Connection, Connections, find};
use super::dispatch::Dispatcher;
use crate::reactor::context::Context;
use crate::reactor::node::LISTENING;
use kvorum_core::base::Micros;
use kvorum_core::command::Pause;

/// How long a command waits for the node. Clients do not notice a shorter start, and in a longer one their retries are slowed down.
const START_TIMEOUT: Micros = Micros::from_millis(250);
/// The same while a new cluster listens for an older one, which takes less than this.
const BOOTSTRAP_TIMEOUT: Micros = Micros::from_millis(1_500);
/// How long they then wait for the node to be a member. A first node and a returning one need milliseconds.
const MEMBER_TIMEOUT: Micros = Micros::from_millis(500);
/// When commands are tried again that had no room for their answers.
const RETRY_AFTER: Micros = Micros::from_millis(10);

/// The connections that are [`Blocked::Start`].
#[derive(Default)]
pub struct EarlyClients {
    clients: Vec<EarlyClient>,
    /// Set when the node has read its data.
    release_at: Option<Micros>,
}

struct EarlyClient {
    place: u32,
    id: u64,
    /// [`Connection::received`] when it was last answered.
    answered: (u64, bool),
    /// When to answer what it has sent since.
    due: Option<Micros>,
    /// When that arrived, on the wall clock.
    since: Micros,
}

impl EarlyClients {
    pub fn add(&mut self, connection: &mut Connection) {
        connection.block(Blocked::Start);
        let (place, id) = (connection.place(), connection.client.session.info.id);
        self.clients.push(EarlyClient { place, id, answered: (0, false), due: None, since: Micros(0) });
    }

    pub fn start(&mut self, now: Micros) {
        self.release_at = Some(now + MEMBER_TIMEOUT);
    }

    pub fn due(&self) -> Option<Micros> {
        self.clients.iter().filter_map(|early| self.release_at.or(early.due)).min()
    }

    /// Starts the timeout of new commands, answers those whose time is up, and in the end releases all connections.
    pub fn wake(&mut self, cx: &mut Context<'_>, connections: &mut Connections, dispatcher: &mut Dispatcher) {
        if self.clients.is_empty() {
            return;
        }
        let now = cx.now;
        let is_released = self.release_at.is_some_and(|at| cx.view.is_some() || at <= now.mono);
        let is_bootstrap = *cx.shared.loading.borrow() == Some(LISTENING);
        let due = now.mono + if is_bootstrap { BOOTSTRAP_TIMEOUT } else { START_TIMEOUT };
        self.clients.retain_mut(|early| {
            let Some(connection) = find(connections, early.place, early.id) else { return false };
            if early.due.is_none() && connection.received() != early.answered {
                (early.due, early.since) = (Some(due), now.wall);
            }
            if is_released {
                connection.client.session.refresh(&cx.shared.settings.access);
                connection.unblock();
                if !connection.input.is_empty() {
                    // The client may have given up on these commands, as after a pause of the node.
                    connection.commands.on_pause(now, Pause::ending(early.since, now), false);
                }
                dispatcher.ready.add(early.place);
            } else if self.release_at.is_none() && early.due.is_some_and(|due| due <= now.mono) {
                connection.unblock();
                dispatcher.parse_buffered(cx, connection);
                early.answered = connection.received();
                early.due = match connection.blocked() {
                    Blocked::Start => Some(Micros(u64::MAX)), // A login waits for the node.
                    _ if connection.may_parse() => None,
                    _ => Some(now.mono + RETRY_AFTER), // The client has to read its answers first.
                };
                connection.close_if_ended();
                connection.block(Blocked::Start);
                dispatcher.ready.add(early.place);
            }
            !is_released
        });
    }
}

#[cfg(test)]
mod tests;
