//! What all handlers share, and how they get their facts: `calls` asks this node's data threads, `members` asks the admin ports
//! of other members, and `usage` asks the system.

mod calls;
pub mod members;
pub mod usage;

use crate::reactor::Shared;
use crate::shared::access::Actor;
use kvorum_core::command::{CommandError, LibraryRequest};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot, watch};

/// The node as the admin port sees it. Clones share everything.
#[derive(Clone)]
pub struct Admin {
    pub shared: Arc<Shared>,
    /// Held while the cluster decides a change of users for this node.
    pub changing_users: Arc<Mutex<()>>,
    /// Leads to the task that changes the function libraries.
    pub library_calls: mpsc::UnboundedSender<LibraryCall>,
    /// Each open console holds a permit.
    pub consoles: Arc<Semaphore>,
    /// The requests that the admin port has sent to shards.
    pub request_count: Arc<AtomicU64>,
    pool: members::Pool,
    cpu_before: watch::Receiver<usage::CpuSample>,
}

/// A client's change of the function libraries.
pub struct LibraryCall {
    pub actor: Actor,
    pub request: LibraryRequest,
    pub answer: oneshot::Sender<Result<(), CommandError>>,
}

/// Creates the state, and spawns the tasks that maintain it.
pub fn start(
    shared: Arc<Shared>,
    console_count_max: usize,
    library_calls: mpsc::UnboundedSender<LibraryCall>,
) -> Admin {
    let pool = members::Pool::default();
    tokio::spawn(pool.clone().prune());
    Admin {
        shared,
        changing_users: Arc::default(),
        library_calls,
        consoles: Arc::new(Semaphore::new(console_count_max)),
        request_count: Arc::default(),
        pool,
        cpu_before: usage::sample_cpu(),
    }
}
