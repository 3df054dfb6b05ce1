//! RESP, the protocol of Redis clients, in versions 2 and 3: parses commands. The core encodes the replies.
//!
//! `resp` knows no sockets, and not what a command means. Commands are parsed in the receive buffer, as far as they
//! have arrived. Nothing that a client sends can make it panic or hold more memory than [`Limits`] say.

mod parser;

pub use kvorum_core::command::{Args, Encoded, OwnedArgs, Protocol, Replies, double_text};
pub use parser::{Limits, Parser, Step};
