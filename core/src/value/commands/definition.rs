//! The row of a command: all that is known of it before it runs.

use super::TABLES;
use super::available::Available;
use super::key_spec::{KeySpec, options};
use super::run::{Args, Done, Run};
use crate::value::{Kind, Stop};

/// What a command does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Reads,
    /// It is there to store data. Its answer is short.
    Adds,
    /// It removes or rearranges data. Its answer is short.
    Removes,
    /// It removes or moves elements, and answers with them.
    Takes,
    /// It changes a string, and answers with what that was.
    Exchanges,
}

/// How a command runs whose keys cannot change in one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Split {
    /// Key by key, and it answers with their values.
    Values,
    /// Key by key, and it answers with the sum of the answers.
    Sum,
    /// Key by key, each with its last value, and it answers `OK`.
    Pairs,
    /// It copies its first key to the second, and then deletes the first.
    Move,
}

/// Which elements of its first key a command will read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wants {
    Unknown,
    /// None: it is about a string.
    Nothing,
    /// Those that the last argument names, and every so many arguments before it.
    Names(usize),
    /// Those that the argument after the key names, and every second one behind it.
    Fields,
    /// Those that the last argument but one names, and every second one before it.
    Pairs,
    /// The first and the last one of a list.
    Ends,
}

/// Where a command that can wait has its time-out.
#[derive(Debug, Clone, Copy)]
pub(super) enum Timeout {
    /// It has none: it only looks through its keys.
    Never,
    First,
    Last,
    /// Behind `BLOCK`.
    Block,
}

/// What a command with these arguments asks of an available keyspace at that time; `None` if it needs a strong one.
pub(super) type Translation = fn(Args<'_>, u64) -> Done<Option<Available>>;

/// A command.
#[derive(Debug, Clone, Copy)]
pub struct Definition {
    /// In lower case, as `object|encoding` for a subcommand. Names that begin with a dot are for the server, and no client can send them.
    pub name: &'static str,
    /// The number of its arguments with the name; negative for a minimum.
    pub arity: i32,
    /// Which of them are keys.
    pub keys: &'static [KeySpec],
    /// `None`: its keys have to change in one step.
    pub split: Option<Split>,
    /// Whether it is one of the basic commands on strings and keys. With `--allow-split`, `MULTI` runs them one by one if they are too much
    /// for a step.
    pub is_basic: bool,
    /// It removes what its arguments name, also from a key that a clock hides.
    pub(super) deletes: bool,
    /// It only adds to a collection of this type, and `additions.rs` can run it on one that is open.
    pub(super) adds_to: Option<Kind>,
    pub(super) effect: Effect,
    /// Replaces `effect` where that depends on an option.
    pub(super) effect_of: Option<fn(Args<'_>) -> Effect>,
    /// The index of its first option, if one of them may name a key for the result.
    stores_from: Option<u8>,
    pub(super) function: fn(&mut Run<'_, '_>) -> Done,
    pub(super) translation: Option<Translation>,
    pub(super) wants: Wants,
    pub(super) waits: Option<(Kind, Timeout)>,
}

impl Definition {
    /// Stands for a command that a newer node has sent. It counts as a write, so that a request that a newer proposer has carried out is
    /// recognized as done.
    pub(super) const UNKNOWN: Definition =
        Definition::new("", -1, &[], Effect::Removes, |_| Err(Stop::UnknownCommand.into()));

    pub(super) const fn new(
        name: &'static str,
        arity: i32,
        keys: &'static [KeySpec],
        effect: Effect,
        function: fn(&mut Run<'_, '_>) -> Done,
    ) -> Definition {
        Definition {
            name,
            arity,
            keys,
            split: None,
            is_basic: false,
            deletes: false,
            adds_to: None,
            effect,
            effect_of: None,
            stores_from: None,
            function,
            translation: None,
            wants: Wants::Unknown,
            waits: None,
        }
    }
    /// It works in an available keyspace too.
    pub(super) const fn available(self, translation: Translation) -> Definition {
        Definition { translation: Some(translation), ..self }
    }
    pub(super) const fn deletes(self) -> Definition {
        Definition { deletes: true, ..self }
    }

    pub(super) const fn adds_to(self, kind: Kind) -> Definition {
        Definition { adds_to: Some(kind), ..self }
    }

    pub(super) const fn splits(self, split: Split) -> Definition {
        Definition { split: Some(split), ..self }
    }
    pub(super) const fn effect_of(self, effect_of: fn(Args<'_>) -> Effect) -> Definition {
        Definition { effect_of: Some(effect_of), ..self }
    }
    /// It only reads, unless it has `STORE` or `STOREDIST` among the options that begin at this index.
    pub(super) const fn may_store(self, from: u8) -> Definition {
        Definition { stores_from: Some(from), ..self }
    }
    /// `Some` for a command that has a `STORE` option, with the index of that key if it is given. The last such option counts, which
    /// [`Definition::keys`] cannot say. Its only other key is the first argument. The arguments are those of [`KeySpec::indexes`].
    #[inline]
    pub fn target<'a>(&self, count: usize, word: &dyn Fn(usize) -> &'a [u8]) -> Option<Option<usize>> {
        let options = options(self.stores_from.filter(|_| count > 1)?.into(), count, word);
        Some(options.filter(|(name, _)| name.starts_with("STORE")).last().map(|(_, at)| at))
    }
    pub(super) const fn wants(self, wants: Wants) -> Definition {
        Definition { wants, ..self }
    }
    pub(super) const fn waits(self, kind: Kind, timeout: Timeout) -> Definition {
        Definition { waits: Some((kind, timeout)), ..self }
    }
    /// See [`Definition::is_basic`].
    pub(super) const fn basic(self) -> Definition {
        Definition { is_basic: true, ..self }
    }
    /// The command of that name.
    pub fn named(name: &[u8]) -> Option<&'static Definition> {
        Definition::all().find(|definition| definition.name.as_bytes() == name)
    }
    /// All commands.
    pub fn all() -> impl Iterator<Item = &'static Definition> {
        TABLES.into_iter().flatten()
    }
    /// Whether it changes nothing, whatever its arguments.
    pub fn only_reads(&self) -> bool {
        self.effect == Effect::Reads
    }

    /// Whether an available keyspace refuses it, whatever its arguments.
    pub fn needs_strong(&self) -> bool {
        self.translation.is_none()
    }

    /// Whether so many arguments, the name among them, are right.
    #[inline]
    pub fn takes(&self, count: usize) -> bool {
        let least = self.arity.unsigned_abs() as usize;
        count == least || (self.arity < 0 && count > least)
    }
}

/// A table of which every command is [basic](Definition::is_basic).
pub(super) const fn basic<const COUNT: usize>(mut rows: [Definition; COUNT]) -> [Definition; COUNT] {
    let mut at = 0;
    while at < COUNT {
        rows[at] = rows[at].basic();
        at += 1;
    }
    rows
}

impl PartialEq for Definition {
    fn eq(&self, other: &Definition) -> bool {
        self.name == other.name
    }
}

impl Eq for Definition {}
