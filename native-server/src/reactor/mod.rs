//! The data path: threads that read sockets, feed the machines of the core, and perform what those decide.
//!
//! Each data thread repeats a *turn*: poll, read all that is readable, feed the machines, and then write: one log append,
//! one batch per peer link, one write per client. There is no async code here. Read `thread` first.
//!
//! | part, lowest first | what it has |
//! | --- | --- |
//! | `node` | what all threads share: mailboxes, counters, the view, each shard behind its lock, the threads for its files |
//! | `flow` | the limits that make a connection or a task wait |
//! | `context`, `facts` | what each part of a thread is handed: the time, the view, an outbox; what commands ask about the node |
//! | `peers` | the connections to and from other nodes |
//! | `shards` | feeds shards and performs their outputs; the workers for long transactions |
//! | `clients` | the connections of Redis clients |
//! | `tasks` | work that takes several requests, such as `MGET` |
//! | `thread` | the loop, which owns the four parts before it and routes between them; listeners; the control plane |
//!
//! Each part imports only those before it. Work for another part goes through the outbox, or through `thread`.
//!
//! # A pipelined `SET`
//!
//! 1. `thread` gets an event for the socket. `clients/dispatch.rs` reads as much as the connection's memory budget allows,
//!    and the parser finds the commands.
//! 2. The connection's [state machine](kvorum_core::command::Connection) says whether the `SET` may be planned while earlier
//!    commands are in flight. `command/dispatch.rs` checks rights, and has the core turn it into a request: by
//!    `plain_request` for `SET key value`, and by `route` for any other command on keys.
//! 3. The machine decides when the request starts. A second write of a key is *queued*, and `start_queued` starts it after
//!    the reply to the first. A command that must run alone is *deferred* until all earlier ones are answered.
//! 4. To start it, the machine calls its `Driver`, which is `clients/connection/driver.rs`. That applies the limits of `flow`,
//!    and puts the request into the outbox of `context`.
//! 5. When all sockets are read, `shards` locks the key's shard and feeds it all its requests. If another thread has the lock,
//!    they go into the shard's inbox (`node/shard`), and the replies come back as `Mail::Replies`.
//! 6. The shard's messages to replicas leave through `peers`. A log write that is large or must be synced goes to
//!    `node/shard/disk_workers.rs`, and any other is done at once. Acknowledgements and the end of a sync are inputs of a
//!    later turn.
//! 7. The id of the reply names its thread, connection and command (`node/ids.rs`). `clients` hands it to the machine, which
//!    appends `+OK` to the send buffer behind the answers of all earlier commands. The end of the turn writes that buffer.
//!
//! So the core decides the order of a connection's commands, which are planned early, and what a pause of the process or a
//! hang-up of the client means for a write that waits. The server tells it when it has polled, read or left input unread.
//! Sockets, buffers, the parser and the memory budget are the server's.

mod node;

mod flow;

mod context;
mod facts;

mod peers;
mod shards;

mod clients;
mod tasks;

mod thread;

pub use node::{
    AdminCallReceiver, BOUNDS_US, Caller, Calls, ControlStart, DiskWorkers, Events, Family, Histogram,
    LISTENING, Mail, Mailbox, Port, READING, Readers, RowLimit, ShardDriver, ShardInbox, ShardMail,
    ShardTables, Shared, SharedShard, Stage, ThreadCounters, WAKER, why_unready,
};
pub use thread::{DataThread, Listeners, Stopped};
