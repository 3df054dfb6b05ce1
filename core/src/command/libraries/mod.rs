//! Changes the function libraries. Once a change is acknowledged, no call that begins later runs the code that it has replaced.
//!
//! Each node has one [`Changer`], which the server and the simulator drive. It leads a change through four stages:
//!
//! 1. A [probe](super::library_fence::probe) makes sure that this node has every change that was acknowledged before.
//! 2. `compiler` has the driver compile the code that is new.
//! 3. `decider` has the cluster decide the new libraries, as a compare-and-set.
//! 4. `enforcer` waits until no call can run older ones. [`library_fence`](super::library_fence) says what that takes.
//!
//! The changes of one node take turns in each of the last three stages. A command that changes nothing, or that is refused
//! because of the libraries that exist, leaves out only the decision: its client goes on to call those libraries.

mod io;

mod compiler;
mod decider;
mod enforcer;

mod changer;

pub use changer::Changer;
pub use io::{ChangeId, Input, LibraryCommand, LibraryRequest, LibrarySource, MemberEpoch, Output};

#[cfg(test)]
mod tests;
