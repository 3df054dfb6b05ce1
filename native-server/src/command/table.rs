//! Finds a supported command by its name. `CONTRIBUTING.md` says how to add one.

pub use kvorum_core::command::Verb;

use super::description::{Description, commands, subcommands_of};
use std::num::{NonZeroU8, NonZeroU16};
use std::sync::LazyLock;

/// The place of a supported command in the table, in one byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommandId(pub(super) NonZeroU8);

impl CommandId {
    /// `GET`.
    pub const GET: CommandId = CommandId(NonZeroU8::MIN);
    /// `SET`.
    pub const SET: CommandId = CommandId(NonZeroU8::MIN.saturating_add(1));

    /// Its index in [`specs`].
    #[inline]
    pub fn index(self) -> usize {
        usize::from(self.0.get() - 1)
    }
    /// Its command.
    pub fn spec(self) -> &'static Spec {
        &specs()[self.index()]
    }
}

/// The place of a command or a subcommand in the statistics. Commands have the places of their ids, and subcommands follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row(pub(super) NonZeroU16);

static ROWS: LazyLock<Vec<&Description>> = LazyLock::new(|| {
    let subcommands = specs().iter().flat_map(|spec| spec.subcommands.iter().copied());
    specs().iter().map(|spec| spec.description).chain(subcommands).collect()
});

impl Row {
    /// All of them, in order.
    pub fn all() -> impl Iterator<Item = Row> {
        (0..ROWS.len()).map(Row::at)
    }
    fn at(index: usize) -> Row {
        Row(NonZeroU16::MIN.saturating_add(index as u16))
    }
    /// Its index in [`Row::all`].
    #[inline]
    pub fn index(self) -> usize {
        usize::from(self.0.get() - 1)
    }
    /// What is counted there.
    pub fn description(self) -> &'static Description {
        ROWS[self.index()]
    }
}

impl From<CommandId> for Row {
    #[inline]
    fn from(id: CommandId) -> Row {
        Row(id.0.into())
    }
}

/// A supported command.
#[derive(Debug)]
pub struct Spec {
    /// For its counters.
    pub id: CommandId,
    /// For `match`.
    pub verb: Verb,
    /// In lower case; clients may write it in any.
    pub name: &'static str,
    /// What `described.txt` says of it.
    pub description: &'static Description,
    /// It writes, or runs commands that may.
    pub may_write: bool,
    subcommands: Vec<&'static Description>,
    /// The index of the [`Row`] of its first subcommand.
    first_row: usize,
}

const INDEX_SIZE: usize = 1_024;
/// So many bytes of a name are hashed.
const NAME_BYTES_MAX: usize = 16;

/// All supported commands, and a hash table of their names.
static TABLE: LazyLock<(Vec<Spec>, [Option<CommandId>; INDEX_SIZE])> = LazyLock::new(|| {
    let (mut specs, mut index) = (Vec::new(), [None; INDEX_SIZE]);
    let supported = || commands().filter(|command| command.refusal.is_none());
    let mut first_row = supported().count();
    for description in supported() {
        let number = u8::try_from(specs.len() + 1).ok().and_then(NonZeroU8::new);
        let (id, name) = (CommandId(number.expect("there are at most 255 commands")), description.name);
        let verb = Verb::of(name);
        let subcommands: Vec<_> = subcommands_of(name).collect();
        let may_write = matches!(verb, Verb::Exec | Verb::Eval | Verb::EvalSha | Verb::FCall)
            || subcommands.iter().chain([&description]).any(|it| it.flags.contains(&"write"));
        specs.push(Spec { id, verb, name, description, may_write, subcommands, first_row });
        first_row += subcommands_of(name).count();
        let mut place = place_of(name.as_bytes());
        while index[place].is_some() {
            place = (place + 1) % INDEX_SIZE;
        }
        index[place] = Some(id);
    }
    (specs, index)
});

/// All supported commands, in the order of the table.
pub fn specs() -> &'static [Spec] {
    &TABLE.0
}

/// The command of that name in any case.
#[inline]
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    let ((specs, index), mut place) = (&*TABLE, place_of(name));
    loop {
        let spec = &specs[index[place]?.index()];
        if spec.name.as_bytes().eq_ignore_ascii_case(name) {
            return Some(spec);
        }
        place = (place + 1) % INDEX_SIZE;
    }
}

#[inline]
fn place_of(name: &[u8]) -> usize {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(byte | 0x20)).wrapping_mul(0x0100_0193);
    let hash = name.iter().take(NAME_BYTES_MAX).fold(0x811c_9dc5, step);
    (hash ^ hash >> 15) as usize % INDEX_SIZE
}

impl Spec {
    /// Whether the table gives it this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.description.flags.contains(&flag)
    }
    /// Whether so many arguments (the name among them) are right.
    #[inline]
    pub fn takes(&self, count: usize) -> bool {
        self.description.takes(count)
    }
    /// The description of the subcommand that its first argument names, or else its own.
    #[inline]
    pub fn description_for(&self, first: &[u8]) -> &'static Description {
        self.subcommand_index(first).map_or(self.description, |index| self.subcommands[index])
    }
    /// The same for its row.
    #[inline]
    pub fn row_for(&self, first: &[u8]) -> Row {
        self.subcommand_index(first).map_or(self.id.into(), |index| Row::at(self.first_row + index))
    }
    /// Its own row, and those of its subcommands.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        (self.first_row..self.first_row + self.subcommands.len()).map(Row::at).chain([self.id.into()])
    }
    #[inline]
    fn subcommand_index(&self, first: &[u8]) -> Option<usize> {
        let is_it =
            |known: &&Description| first.eq_ignore_ascii_case(&known.name.as_bytes()[self.name.len() + 1..]);
        self.subcommands.iter().position(is_it)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_supported_command_has_a_row_in_the_core_or_a_verb() {
        for spec in specs() {
            assert_eq!(spec.verb == Verb::Data, spec.description.definition.is_some(), "{}", spec.name);
        }
        assert_eq!(specs().iter().filter(|spec| spec.verb != Verb::Data).count(), Verb::NAMED.len());
        assert_eq!([CommandId::GET, CommandId::SET].map(|id| id.spec().name), ["get", "set"]);
    }

    #[test]
    fn every_command_is_found_by_its_name_in_any_case() {
        for spec in specs() {
            let upper = spec.name.to_ascii_uppercase();
            assert_eq!(find(upper.as_bytes()).map(|found| found.id), Some(spec.id));
        }
        assert!(["nosuch", "", "lcs", "config|get"].iter().all(|name| find(name.as_bytes()).is_none()));
    }
}
