//! What a client has sent for its next `EXEC`: the commands behind its `MULTI`, and the keys that it watches.

use super::answer::WatchedVersion;
use super::args::{Args, OwnedArgs};
use super::difference;
use super::error::{CommandError, err};
use crate::base::{KeyspaceId, Slot, Writer};
use crate::ring::slot_of;
use crate::value::{Call, Difference};
use alloc::{boxed::Box, sync::Arc, vec, vec::Vec};
use bytes::Bytes;

/// Most bytes of the arguments of a transaction, and of the answers that are known before `EXEC`.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;
/// Each command counts as at least so many bytes, and each argument as so many more than it has.
const COUNTED_BYTES_MIN: usize = 64;
const ARGUMENT_BYTES: usize = 4;
/// The calls behind so many commands are packed, unless an argument is longer than a key may be.
const UNPACKED_COUNT_MAX: usize = 1_024;
const PACKED_ARGUMENT_BYTES_MAX: usize = 64 << 10;
/// Memory for a queued command, beside its arguments.
pub const COMMAND_BYTES: usize = 128;

/// Commands behind a `MULTI`.
#[derive(Debug, Default)]
pub struct Queue {
    commands: Vec<Queued>,
    /// As they count toward [`QUEUE_BYTES_MAX`].
    bytes: usize,
    /// Memory of those that are not answered.
    held_bytes: usize,
    /// Memory of the answers of the others.
    answer_bytes: usize,
    /// One of them was refused: nothing will be done.
    pub(super) is_broken: bool,
    /// The rights that they were checked against have changed: nothing will be done.
    pub(super) is_outdated: bool,
    /// For a cluster client: the slot of its first key.
    pub(super) slot: Option<Slot>,
    /// A cluster client has named keys of another slot too: nothing will be done.
    pub(super) is_cross_slot: bool,
}

/// A key that a client watches, and its version, once that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    /// The key.
    pub key: Bytes,
    /// Its database.
    pub keyspace: KeyspaceId,
    /// Set by the answer to `WATCH`.
    pub version: WatchedVersion,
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
    /// Many commands of the core.
    Calls(Box<Calls>),
}

/// Calls that follow each other, encoded as they are sent to a proposer.
#[derive(Debug)]
pub struct Calls {
    /// Their first key, and one of another slot if they have any.
    pub keys: Vec<Bytes>,
    /// How many they are.
    pub count: usize,
    /// Whether all are basic commands, which can run key by key.
    pub are_basic: bool,
    /// The first of them that a sharded keyspace would refuse, also with `--allow-split`.
    pub refused: Option<Difference>,
    /// Of [`Call::encode`].
    pub bytes: Vec<u8>,
}

impl Calls {
    fn push(&mut self, call: &Call) {
        if let [first] = &self.keys[..] {
            let slot = slot_of(first);
            self.keys.extend(call.keys().find(|key| slot_of(key) != slot).cloned());
        }
        (self.count, self.are_basic) = (self.count + 1, self.are_basic && call.definition.is_basic);
        if self.keys.len() > 1 && self.refused.is_none() {
            self.refused = difference::of_call(call, true).filter(|it| it.cause.is_refusal());
        }
        call.encode(&mut Writer(&mut self.bytes));
    }
}

impl Queue {
    /// One whose `EXEC` fails.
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
    pub(super) fn push(&mut self, command: Queued, args: Args<'_>) -> Result<(), CommandError> {
        let bytes = args.iter().map(<[u8]>::len).sum::<usize>();
        self.bytes += COUNTED_BYTES_MIN.max(bytes + args.len() * ARGUMENT_BYTES);
        if self.bytes.max(self.answer_bytes) > QUEUE_BYTES_MAX {
            *self = Queue { bytes: self.bytes, ..Queue::refused() };
            return Err(err(
                "a transaction is limited to 64 MiB, and each command counts as at least 64 bytes",
            ));
        }
        if let Queued::Call(call) = &command
            && let Some(key) = call.key()
            && self.commands.len() >= UNPACKED_COUNT_MAX
            && call.value_bytes() <= PACKED_ARGUMENT_BYTES_MAX
        {
            if !matches!(self.commands.last(), Some(Queued::Calls(_))) {
                let calls = Calls {
                    keys: vec![key.clone()],
                    count: 0,
                    are_basic: true,
                    refused: None,
                    bytes: Vec::new(),
                };
                self.commands.push(Queued::Calls(Box::new(calls)));
                self.held_bytes += 2 * COMMAND_BYTES;
            }
            if let Some(Queued::Calls(calls)) = self.commands.last_mut() {
                calls.push(call);
            }
            self.held_bytes += bytes + args.len() * ARGUMENT_BYTES;
            return Ok(());
        }
        self.held_bytes += COMMAND_BYTES;
        match &command {
            Queued::Encoded(encoded) => self.answer_bytes += encoded.len(),
            Queued::Call(_) | Queued::Calls(_) => self.held_bytes += bytes + args.len() * size_of::<Bytes>(),
            Queued::Command(_) => self.held_bytes += bytes + args.len() * size_of::<u64>(),
        }
        self.commands.push(command);
        Ok(())
    }
    /// Its commands in order.
    pub(super) fn into_commands(self) -> Vec<Queued> {
        self.commands
    }
}
