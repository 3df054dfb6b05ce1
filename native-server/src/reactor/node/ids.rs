//! Ids of requests to shards. An id says which thread made the request, and which connection or task waits for the
//! reply. Tokens say in the same way which socket an event is for.

use crate::peer::Purpose;
use kvorum_core::data::RequestId;
use mio::Token;

/// Who waits for a reply, packed into the request's id, so that a reply finds its place without a look-up.
///
/// ```text
///  client:  0 ‖ thread 7 ‖ connection 24 ‖ sequence 32
///  task:    1 ‖ thread 7 ‖ task 20 ‖ generation 14 ‖ number 22
/// ```
///
/// The sequences of a place continue over its connections, and the place of a task counts generations. So a late reply
/// matches nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiter {
    /// A connection's command.
    Client { connection: u32, sequence: u32 },
    /// One request of a task.
    Task { task: u32, generation: u16, number: u32 },
}

/// Most client connections of a thread.
pub const CONNECTION_COUNT_MAX: usize = 1 << 24;
/// Most tasks of a thread.
pub const TASK_COUNT_MAX: usize = 1 << 20;
/// Most requests of a task.
pub const NUMBER_MAX: u32 = (1 << 22) - 1;

const GENERATION_MASK: u64 = (1 << 14) - 1;

pub fn next_generation(generation: u16) -> u16 {
    generation.wrapping_add(1) & GENERATION_MASK as u16
}

/// The id of a request that thread `thread` makes for `waiter`.
#[inline]
pub fn pack(thread: usize, waiter: Waiter) -> RequestId {
    let thread = (thread as u64 & 0x7f) << 56;
    RequestId(match waiter {
        Waiter::Client { connection, sequence } => {
            thread | u64::from(connection & 0xff_ffff) << 32 | u64::from(sequence)
        }
        Waiter::Task { task, generation, number } => {
            1 << 63
                | thread
                | u64::from(task & 0xf_ffff) << 36
                | (u64::from(generation) & GENERATION_MASK) << 22
                | u64::from(number & NUMBER_MAX)
        }
    })
}

/// The thread that made a request.
#[inline]
pub fn thread_of(id: RequestId) -> usize {
    (id.0 >> 56 & 0x7f) as usize
}

/// For whom it was made.
#[inline]
pub fn waiter_of(id: RequestId) -> Waiter {
    if id.0 >> 63 == 0 {
        Waiter::Client { connection: (id.0 >> 32 & 0xff_ffff) as u32, sequence: id.0 as u32 }
    } else {
        Waiter::Task {
            task: (id.0 >> 36 & 0xf_ffff) as u32,
            generation: (id.0 >> 22 & GENERATION_MASK) as u16,
            number: id.0 as u32 & NUMBER_MAX,
        }
    }
}

/// The token of a data thread's waker.
pub const WAKER: Token = Source::Waker.token();

/// What an event is for. Sockets are named by their place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Waker,
    Listener(Port),
    Client(u32),
    Link(Purpose, usize),
    Inbound(usize),
}

/// A listening socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The ordinary port.
    Clients,
    /// Clients whose connections are not encrypted, though others are.
    Plain,
    /// Other nodes.
    Peers,
    /// Clients that look for a node.
    Sentinel,
    /// Clients of Redis Cluster.
    Master,
    /// The same, at the port after that one.
    Replica,
}

impl Port {
    /// All of them, by their number.
    pub const ALL: [Port; 6] =
        [Port::Clients, Port::Plain, Port::Peers, Port::Sentinel, Port::Master, Port::Replica];
}

impl Source {
    pub const fn token(self) -> Token {
        Token(match self {
            Source::Listener(port) => (port as usize) << 2,
            Source::Waker => Port::ALL.len() << 2,
            Source::Client(place) => (place as usize) << 2 | 1,
            Source::Link(purpose, place) => place << 3 | (purpose as usize) << 2 | 2,
            Source::Inbound(place) => place << 2 | 3,
        })
    }
    #[inline]
    pub fn of(token: Token) -> Source {
        match (token.0 & 3, token.0 >> 2) {
            (1, place) => Source::Client(place as u32),
            (2, place) if place & 1 == 0 => Source::Link(Purpose::Messages, place >> 1),
            (2, place) => Source::Link(Purpose::Bulk, place >> 1),
            (3, place) => Source::Inbound(place),
            (_, number) => Port::ALL.get(number).map_or(Source::Waker, |port| Source::Listener(*port)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_name_thread_and_waiter() {
        for waiter in [
            Waiter::Client { connection: 0xff_ffff, sequence: u32::MAX },
            Waiter::Client { connection: 0, sequence: 0 },
            Waiter::Task { task: 0xf_ffff, generation: GENERATION_MASK as u16, number: NUMBER_MAX },
            Waiter::Task { task: 0, generation: 0, number: 1 },
        ] {
            let id = pack(127, waiter);
            assert_eq!((thread_of(id), waiter_of(id)), (127, waiter));
        }
    }
}
