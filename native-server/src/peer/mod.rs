//! Connections between nodes. Each data thread has two outgoing connections to each peer. One carries the frames of
//! `kvorum_core::message`, and the other the broadcasts of pub/sub, large frames about available keys, and on thread 0 the
//! state of this member.
//!
//! Messages may be lost: a full queue drops them, and a sender that needs an answer asks again. A connection begins
//! with a hello in both directions. Strangers, such as members of another cluster, may speak to the control plane
//! only. `peer` checks who speaks for a member, and picks the link by a message's kind and size. It knows no keys, and
//! does not decide who is a member.

mod greeting;
mod note;

mod broadcast;

mod link;
mod links;
mod route;

mod inbound;

mod addresses;
mod admission;
mod reach;

pub use addresses::AddressBook;
pub use admission::Refusal;
pub use broadcast::Broadcast;
pub use greeting::{Greeting, Sender};
pub use inbound::Inbound;
pub use link::{Link, Purpose};
pub use links::Links;
pub use note::state_frame;
pub use reach::Reach;
