//! `SLOWLOG`: the latest commands of this node that took long. It keeps the name and the first argument of each, and so
//! no values and no passwords.

use super::arguments::{CommandError, arity_of, err, integer, unknown_subcommand};
use super::client::ClientInfo;
use super::table::{CommandId, Spec, Verb};
use crate::host::resp::{Args, Replies};
use kvorum_core::base::Micros;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// Bytes kept of the first argument. Every command pays for the copy; with this many a [`Summary`] has 64.
const KEPT_BYTES: usize = 55;

/// What is kept of a command while it runs, in case it turns out slow.
#[derive(Debug, Clone, Copy)]
pub struct Summary {
    /// Which command; `None` before the first, or if it is unknown.
    pub command: Option<CommandId>,
    /// Arguments behind the name.
    argument_count: u32,
    first_bytes: u32,
    first: [u8; KEPT_BYTES],
}

impl Summary {
    /// Of no command.
    pub const NONE: Summary =
        Summary { command: None, argument_count: 0, first_bytes: 0, first: [0; KEPT_BYTES] };

    /// Becomes the summary of this command.
    #[inline]
    pub fn set(&mut self, command: Option<CommandId>, args: Args<'_>) {
        let first = args.get(1);
        let kept = first.len().min(KEPT_BYTES);
        self.first[..kept].copy_from_slice(&first[..kept]);
        (self.command, self.argument_count, self.first_bytes) =
            (command, args.len() as u32 - 1, first.len() as u32);
    }
    /// The first argument, if all of it is kept.
    pub fn first_argument(&self) -> Option<&[u8]> {
        self.first.get(..self.first_bytes as usize)
    }
    /// What is kept of the first argument.
    pub fn kept_bytes(&self) -> &[u8] {
        self.first_argument().unwrap_or(&self.first)
    }
    /// Whether anything stands behind the name.
    pub fn has_arguments(&self) -> bool {
        self.argument_count > 0
    }
    /// Whether [`Summary::first_argument`] is this key of the command.
    #[inline]
    pub fn has_key(&self, key: &[u8]) -> bool {
        key.len() <= KEPT_BYTES
            && (self.command == Some(CommandId::GET) || self.first_argument() == Some(key))
    }
    /// The command as Redis abbreviates one.
    pub fn words(&self) -> Vec<Vec<u8>> {
        let name = self.command.map_or("", |id| id.spec().name).to_ascii_uppercase();
        let first = match self.first_argument() {
            _ if self.command.is_some_and(|id| id.spec().verb == Verb::Auth) => b"(redacted)".to_vec(),
            Some(whole) => whole.to_vec(),
            None => [
                &self.first,
                format!("... ({} more bytes)", self.first_bytes as usize - KEPT_BYTES).as_bytes(),
            ]
            .concat(),
        };
        match self.argument_count {
            0 => vec![name.into()],
            1 => vec![name.into(), first],
            count => vec![name.into(), first, format!("... ({} more arguments)", count - 1).into()],
        }
    }
}

/// A command that took long.
#[derive(Debug)]
pub struct SlowCommand {
    /// When it ended, on the wall clock.
    pub at: Micros,
    /// How long it took.
    pub time: Micros,
    /// What it was.
    pub summary: Summary,
    /// Who sent it.
    pub client: Arc<ClientInfo>,
}

/// The slow commands of a node.
#[derive(Debug, Default)]
pub struct SlowLog(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The id of the next entry. A reset keeps it, so that tools see which entries are new.
    next_id: i64,
    /// Newest first.
    commands: VecDeque<SlowCommand>,
}

impl SlowLog {
    /// Adds a command, and forgets all but the latest `count_max`.
    pub fn add(&self, command: SlowCommand, count_max: u32) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.next_id += 1;
        entries.commands.push_front(command);
        entries.commands.truncate(count_max as usize);
    }
    /// The latest commands, the newest first.
    pub fn latest<T>(&self, count: usize, read: impl Fn(&SlowCommand) -> T) -> Vec<T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).commands.iter().take(count).map(read).collect()
    }
    pub(super) fn answer(
        &self,
        spec: &Spec,
        args: Args<'_>,
        out: &mut Replies<'_>,
    ) -> Result<(), CommandError> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let word = args.get(1).to_ascii_lowercase();
        match (word.as_slice(), args.len()) {
            (b"get", 2) => entries.list(10, out),
            (b"get", 3) => match integer(args.get(2)) {
                Ok(count @ -1..) => entries.list(usize::try_from(count).unwrap_or(usize::MAX), out),
                _ => return Err(err("count should be greater than or equal to -1")),
            },
            (b"len", 2) => out.integer(entries.commands.len() as i64),
            (b"reset", 2) => {
                entries.commands.clear();
                out.ok();
            }
            (b"get" | b"len" | b"reset", _) => return Err(arity_of(spec, &String::from_utf8_lossy(&word))),
            _ => return Err(unknown_subcommand(spec, args)),
        }
        Ok(())
    }
}

impl Entries {
    fn list(&self, count: usize, out: &mut Replies<'_>) {
        out.array(count.min(self.commands.len()));
        for (id, command) in (0..self.next_id).rev().zip(&self.commands).take(count) {
            out.array(6);
            out.integer(id);
            out.integer((command.at.0 / 1_000_000) as i64);
            out.integer(command.time.0 as i64);
            let words = command.summary.words();
            out.array(words.len());
            words.iter().for_each(|word| out.bulk(word));
            out.bulk(command.client.addr.to_string().as_bytes());
            out.bulk(command.client.name().as_bytes());
        }
    }
}
