//! What a client has sent for its next `EXEC`: the commands behind its `MULTI`, and the keys that it watches.

use crate::command::arguments::{CommandError, err};
use crate::resp::{Args, OwnedArgs};
use bytes::Bytes;
use kvorum_core::value::{Call, Watch};
use std::sync::{Arc, OnceLock};

/// Most commands of a transaction.
const COMMANDS_MAX: usize = 10_000;
/// Most bytes of their arguments, and of the answers that are known before `EXEC`.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;
/// Memory for a queued command, beside its arguments.
pub const COMMAND_BYTES: usize = 128;

/// Commands behind a `MULTI`.
#[derive(Debug, Default)]
pub struct Queue {
    commands: Vec<Queued>,
    /// Of their arguments.
    bytes: usize,
    /// Memory of those that are not answered.
    held_bytes: usize,
    /// Memory of the answers of the others.
    answer_bytes: usize,
    /// One of them was refused: nothing will be done.
    pub(in crate::command) is_broken: bool,
    /// The rights that they were checked against have changed: nothing will be done.
    pub(in crate::command) is_outdated: bool,
}

/// A key that a client watches, and its version, once that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    /// The key.
    pub key: Bytes,
    /// Set by the answer to `WATCH`.
    pub version: Arc<OnceLock<Watch>>,
}

/// A command behind a `MULTI`.
#[derive(Debug)]
pub enum Queued {
    /// Answered already.
    Encoded(Vec<u8>),
    /// A command of the core.
    Call(Arc<Call>),
    /// Any other command about data, or one about the state of the node, such as `TIME`. It is planned again at `EXEC`.
    Command(OwnedArgs),
}

impl Queue {
    /// The queue behind a `MULTI` that was refused. Clients send their commands without waiting for that answer.
    pub fn refused() -> Queue {
        Queue { is_broken: true, ..Queue::default() }
    }
    /// Memory that its commands hold.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }
    /// Memory of the answers that some commands have already.
    pub fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }
    /// Adds what a command with these arguments has become. Beyond the limits it drops all commands.
    pub(in crate::command) fn push(&mut self, command: Queued, args: Args<'_>) -> Result<(), CommandError> {
        let bytes = args.iter().map(<[u8]>::len).sum::<usize>();
        self.bytes += bytes;
        if self.commands.len() >= COMMANDS_MAX || self.bytes.max(self.answer_bytes) > QUEUE_BYTES_MAX {
            *self = Queue { bytes: self.bytes, ..Queue::refused() };
            return Err(err("a transaction is limited to 10000 commands and 64 MiB"));
        }
        self.held_bytes += COMMAND_BYTES;
        match &command {
            Queued::Encoded(encoded) => self.answer_bytes += encoded.len(),
            Queued::Call(_) => self.held_bytes += bytes + args.len() * size_of::<Bytes>(),
            Queued::Command(_) => self.held_bytes += bytes + args.len() * size_of::<u64>(),
        }
        self.commands.push(command);
        Ok(())
    }
    /// Its commands in order.
    pub(in crate::command) fn into_commands(self) -> Vec<Queued> {
        self.commands
    }
}
