//! `SLOWLOG`: the latest commands of this node that took long. It keeps the name and the first argument of each, and so
//! no values and no passwords.
//!
//! One slow command makes many others wait. So an entry says whether it has worked itself, and such entries are dropped last.

use super::arguments::{CommandError, arity_of, err, integer, unknown_subcommand};
use super::client::ClientInfo;
use super::table::{CommandId, Spec, Verb, find};
use crate::host::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Micros, PartitionId};
use kvorum_core::value::{Command, Transaction};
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
    fn kept_bytes(&self) -> &[u8] {
        self.first_argument().unwrap_or(&self.first)
    }

    /// Makes one of a transaction whose command is not at hand. A script shows as `EVALSHA`, and several commands as `EXEC`.
    pub fn of_transaction(transaction: &Transaction) -> Summary {
        let (name, first): (&str, &[u8]) = match (&transaction.commands[..], transaction.only_call()) {
            (_, Some(call)) => (call.definition.name.trim_start_matches('.'), transaction.key()),
            ([Command::Script(script)], _) => {
                (if script.is_function { "fcall" } else { "evalsha" }, &script.name)
            }
            _ => ("exec", &[]),
        };
        let mut summary = Summary { command: find(name.as_bytes()).map(|spec| spec.id), ..Summary::NONE };
        let kept = first.len().min(KEPT_BYTES);
        summary.first[..kept].copy_from_slice(&first[..kept]);
        Summary { argument_count: u32::from(!first.is_empty()), first_bytes: first.len() as u32, ..summary }
    }

    /// Makes one of a script of which nothing else is known.
    pub fn of_script() -> Summary {
        Summary { command: find(b"eval").map(|spec| spec.id), ..Summary::NONE }
    }

    /// Whether this command runs scripts.
    pub fn may_run_script(&self) -> bool {
        use Verb::*;
        let verb = self.command.map(|id| id.spec().verb);
        matches!(verb, Some(Eval | EvalRo | EvalSha | EvalShaRo | Script | FCall | FCallRo | Exec))
    }

    /// Whether this command may have become that transaction.
    pub fn may_be(&self, transaction: &Transaction) -> bool {
        let Some(spec) = self.command.map(CommandId::spec) else { return false };
        let script = transaction.scripts().next().filter(|_| transaction.commands.len() == 1);
        match spec.verb {
            Verb::Exec => true,
            Verb::Eval | Verb::EvalRo => script.is_some_and(|it| it.text.starts_with(self.kept_bytes())),
            Verb::EvalSha | Verb::EvalShaRo => {
                script.is_some_and(|it| it.name.eq_ignore_ascii_case(self.kept_bytes()))
            }
            Verb::FCall | Verb::FCallRo => script.is_some_and(|it| it.name.starts_with(self.kept_bytes())),
            _ => transaction.only_call().is_some_and(|call| {
                let has_key =
                    spec.description.keys[0] != 1 || transaction.key().starts_with(self.kept_bytes());
                call.definition.name == spec.name && has_key
            }),
        }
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

/// Whether the first argument of the command of that name is a key.
pub fn begins_with_key(name: &[u8]) -> bool {
    find(name).is_some_and(|spec| spec.description.keys[0] == 1)
}

/// What a command has done itself, apart from its wait.
#[derive(Debug, Clone)]
pub struct OwnWork {
    /// CPU time.
    pub time: Micros,
    /// Where it has run. A script without keys may run in no partition.
    pub place: Option<(KeyspaceId, PartitionId)>,
    /// The first key that it names, if it names one that is short enough to keep.
    pub key: Option<Bytes>,
}

/// A command that took long.
#[derive(Debug)]
pub struct SlowCommand {
    /// When it ended, on the wall clock.
    pub at: Micros,
    /// How long it took, with its wait.
    pub time: Micros,
    /// `None` if it has worked for less than [`kvorum_core::data::IN_PLACE_TIME`] at a stretch.
    pub work: Option<OwnWork>,
    /// So many more commands have waited for too long, and were answered together with it.
    pub other_count: u32,
    /// What it was.
    pub summary: Summary,
    /// Who sent it, unless that client is gone or has used the admin port.
    pub client: Option<Arc<ClientInfo>>,
}

impl SlowCommand {
    /// Clients count the fields of an entry, so what Redis has no field for follows the arguments.
    fn annotated_words(&self) -> Vec<Vec<u8>> {
        let work = self.work.as_ref().map(|work| format!("... (own work: {} us)", work.time.0));
        let others =
            (self.other_count > 0).then(|| format!("... (waited with {} more commands)", self.other_count));
        self.summary
            .words()
            .into_iter()
            .chain(work.into_iter().chain(others).map(String::into_bytes))
            .collect()
    }
}

/// The slow commands of a node.
#[derive(Debug, Default)]
pub struct SlowLog(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The id of the next entry. A reset keeps it, so that tools see which entries are new.
    next_id: i64,
    /// The commands that have worked for long, and the others. Each has its id, and the newest are first.
    worked: VecDeque<(i64, SlowCommand)>,
    waited: VecDeque<(i64, SlowCommand)>,
}

impl SlowLog {
    /// Adds a command, and keeps at most `count_max`.
    pub fn add(&self, command: SlowCommand, count_max: u32) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let id = entries.next_id;
        entries.next_id += 1;
        let kind = if command.work.is_some() { &mut entries.worked } else { &mut entries.waited };
        kind.push_front((id, command));
        entries.trim(count_max as usize);
    }

    /// Returns `count` commands, the newest first. Those that have worked themselves get up to half of the places, however old
    /// they are.
    pub fn latest<T>(&self, count: usize, read: impl Fn(&SlowCommand) -> T) -> Vec<T> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.latest(count).into_iter().map(|(_, command)| read(command)).collect()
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
            (b"len", 2) => out.integer(entries.len() as i64),
            (b"reset", 2) => {
                entries.trim(0);
                out.ok();
            }
            (b"get" | b"len" | b"reset", _) => return Err(arity_of(spec, &String::from_utf8_lossy(&word))),
            _ => return Err(unknown_subcommand(spec, args)),
        }
        Ok(())
    }
}

impl Entries {
    fn len(&self) -> usize {
        self.worked.len() + self.waited.len()
    }

    /// Drops the oldest entries, but none of the latest `count_max / 2` that have worked.
    fn trim(&mut self, count_max: usize) {
        while self.len() > count_max {
            let oldest = |kind: &VecDeque<(i64, SlowCommand)>| kind.back().map_or(i64::MAX, |(id, _)| *id);
            let drops_worked =
                self.worked.len() > count_max / 2 && oldest(&self.worked) < oldest(&self.waited);
            if drops_worked {
                self.worked.pop_back()
            } else {
                self.waited.pop_back()
            };
        }
    }

    /// See [`SlowLog::latest`].
    fn latest(&self, count: usize) -> Vec<&(i64, SlowCommand)> {
        let spared_count = self.worked.len().min(count / 2);
        let free_count = count - spared_count;
        let worked = self.worked.iter().skip(spared_count).take(free_count);
        let mut chosen: Vec<_> = worked.chain(self.waited.iter().take(free_count)).collect();
        chosen.sort_by_key(|(id, _)| -id);
        chosen.truncate(free_count);
        chosen.extend(self.worked.iter().take(spared_count));
        chosen.sort_by_key(|(id, _)| -id);
        chosen
    }

    fn list(&self, count: usize, out: &mut Replies<'_>) {
        let latest = self.latest(count);
        out.array(latest.len());
        for (id, command) in latest {
            out.array(6);
            out.integer(*id);
            out.integer((command.at.0 / 1_000_000) as i64);
            out.integer(command.time.0 as i64);
            let words = command.annotated_words();
            out.array(words.len());
            words.iter().for_each(|word| out.bulk(word));
            let client = command.client.as_ref();
            out.bulk(client.map(|it| it.addr.to_string()).unwrap_or_default().as_bytes());
            out.bulk(client.map(|it| it.name()).unwrap_or_default().as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(log: &SlowLog, number: u64, has_worked: bool) {
        let work = has_worked.then_some(OwnWork { time: Micros(number), place: None, key: None });
        let summary = Summary::NONE;
        log.add(
            SlowCommand {
                at: Micros(number),
                time: Micros(number),
                work,
                other_count: 0,
                summary,
                client: None,
            },
            8,
        );
    }

    #[test]
    fn commands_that_have_worked_outlast_those_that_have_waited_in_half_of_the_log() {
        let log = SlowLog::default();
        let latest = |count| log.latest(count, |command| command.at.0);
        (0..100).for_each(|number| add(&log, number, number < 10));
        assert_eq!(latest(usize::MAX), [99, 98, 97, 96, 9, 8, 7, 6]);
        assert_eq!((latest(4), latest(1), latest(0)), (vec![99, 98, 9, 8], vec![99], vec![]));
        (100..110).for_each(|number| add(&log, number, true));
        assert_eq!(latest(3), [109, 108, 107]);
        assert_eq!(latest(usize::MAX).len(), 8);
    }
}
