//! Parses `described.txt` for `COMMAND` and for ACL checks: each command's flags, categories and subcommands, and its summary or the reason
//! why it is refused. The arity and the keys of a command on keys come from its row in the core.
//!
//! Cluster clients use this to find the node for a command. Commands that Kvorum refuses are described too, because
//! otherwise such a client could not send them, and its user would never see the refusal.

use crate::host::resp::Args;
use kvorum_core::value::{Begin, Definition, End, KeySpec};
use std::sync::OnceLock;

/// Its head explains the format.
const TABLE: &str = include_str!("described.txt");

/// A command, or a subcommand as `config|get`.
#[derive(Debug)]
pub struct Description {
    /// In lower case.
    pub name: &'static str,
    /// Arguments with the name; negative for a minimum.
    pub arity: i32,
    /// As `COMMAND` lists them.
    pub flags: Vec<&'static str>,
    /// The first key, the last one and the step between them, 0 for none.
    pub keys: [i32; 3],
    /// Group in `COMMAND DOCS`.
    pub group: &'static str,
    /// Categories of Redis' access lists.
    pub categories: Vec<&'static str>,
    /// Hints for clients; `refused` for what Kvorum does not do.
    pub tips: Vec<&'static str>,
    /// Where its keys are.
    pub specs: Vec<KeySpec>,
    /// Its row, if the core runs it.
    pub definition: Option<&'static Definition>,
    /// What a supported command does, and how it differs from Redis. Subcommands have none.
    pub summary: Option<&'static str>,
    /// Why Kvorum refuses the command, or the one that it is a subcommand of.
    pub refusal: Option<&'static str>,
}

/// Commands and subcommands, in the order of the table.
fn table() -> &'static [Description] {
    static PARSED: OnceLock<Vec<Description>> = OnceLock::new();
    PARSED.get_or_init(|| {
        let (mut table, mut refusal) = (Vec::<Description>::new(), None);
        for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some(reason) = line.strip_prefix("refused: ") {
                refusal = Some(reason);
            } else if let (Some(summary), Some(command)) = (line.strip_prefix("    "), table.last_mut()) {
                command.summary = Some(summary);
            } else {
                table.push(read(line, refusal).expect("the tests parse the whole table"));
            }
        }
        table
    })
}

/// The supported commands, then the refused ones, without subcommands.
pub fn commands() -> impl Iterator<Item = &'static Description> {
    table().iter().filter(|command| !command.name.contains('|'))
}

/// Commands and subcommands, in order of their names.
pub fn all() -> &'static [&'static Description] {
    static SORTED: OnceLock<Vec<&Description>> = OnceLock::new();
    SORTED.get_or_init(|| {
        let mut sorted: Vec<_> = table().iter().collect();
        sorted.sort_by_key(|command| command.name);
        sorted
    })
}

/// Words between commas, or none for `-`.
pub fn words(text: &'static str) -> Vec<&'static str> {
    text.split(',').filter(|word| *word != "-").collect()
}

fn numbers<const COUNT: usize>(text: &str) -> Option<[i32; COUNT]> {
    let numbers: Vec<i32> = text.split(',').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    numbers.try_into().ok()
}

fn read(line: &'static str, refusal: Option<&'static str>) -> Option<Description> {
    let (name, arity, flags, keys, rest, specs, definition) = match line.split(' ').collect::<Vec<_>>()[..] {
        [name, flags, group, categories, tips] => {
            let row = Definition::named(name.as_bytes())?;
            (
                name,
                row.arity,
                flags,
                key_range(row.keys),
                [group, categories, tips],
                row.keys.to_vec(),
                Some(row),
            )
        }
        [name, arity, flags, keys, group, categories, tips, specs] => {
            let specs = specs.split(';').filter(|spec| *spec != "-").map(read_spec).collect::<Option<_>>()?;
            (name, arity.parse().ok()?, flags, numbers(keys)?, [group, categories, tips], specs, None)
        }
        _ => return None,
    };
    let (flags, group, categories, tips) = (words(flags), rest[0], words(rest[1]), words(rest[2]));
    Some(Description {
        name,
        arity,
        flags,
        keys,
        group,
        categories,
        tips,
        specs,
        definition,
        summary: None,
        refusal,
    })
}

/// The first key, the last one and the step, of the keys that stand at fixed places.
fn key_range(specs: &[KeySpec]) -> [i32; 3] {
    let ranges = specs.iter().map_while(|spec| match (spec.begin, spec.end) {
        (Begin::Index(first), End::Range { last, step, .. }) => {
            Some([first, if last < 0 { last } else { first + last }, step])
        }
        _ => None,
    });
    ranges.reduce(|[first, ..], [_, last, step]| [first, last, step]).unwrap_or_default()
}

fn read_spec(text: &'static str) -> Option<KeySpec> {
    let [flags, begin, end] = text.split('/').collect::<Vec<_>>().try_into().ok()?;
    let begin = match begin.split_once('@') {
        Some((word, from)) => Begin::Keyword(word, from.parse().ok()?),
        None if begin == "?" => Begin::Unknown,
        None => Begin::Index(begin.parse().ok()?),
    };
    let end = match end.strip_prefix('#') {
        Some(count) => numbers(count).map(|[at, first, step]| End::Count { at, first, step })?,
        None if end == "?" => End::Unknown,
        None => numbers(end).map(|[last, step, limit]| End::Range { last, step, limit })?,
    };
    Some(KeySpec { flags, begin, end })
}

/// What is known of the command of that name, in any case; of a subcommand as `config|get`.
pub fn description_of(name: &[u8]) -> Option<&'static Description> {
    let name = name.to_ascii_lowercase();
    let at = all().binary_search_by(|known| known.name.as_bytes().cmp(&name)).ok()?;
    Some(all()[at])
}

/// Why a command of Redis is not supported; `None` for names that Redis does not know either.
fn refusal_of(name: &[u8]) -> Option<&'static str> {
    commands().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()))?.refusal
}

/// The modules of Redis that Kvorum lacks, by what stands before the dot in the names of their commands.
const MODULES: [(&str, &str); 8] = [
    ("json", "JSON documents; store the text in a string, or the fields in a hash"),
    ("ft", "search; keep an index in a set or a sorted set, or use a search engine"),
    ("bf", "Bloom filters as a data type; use a set, or SETBIT and GETBIT"),
    ("cf", "cuckoo filters; use a set"),
    ("cms", "count-min sketches; use HINCRBY"),
    ("topk", "top-k sketches; use a sorted set"),
    ("tdigest", "t-digests; use a sorted set"),
    ("ts", "time series; use a stream or a sorted set"),
];

/// The message for a command of Redis or of its modules that Kvorum refuses; `None` if Redis does not know it either.
pub fn unsupported(name: &[u8]) -> Option<String> {
    let shown = String::from_utf8_lossy(&name[..name.len().min(128)]);
    if let Some(reason) = refusal_of(name) {
        return Some(format!("unsupported command '{shown}': {reason}"));
    }
    let (module, _) = shown.split_once('.')?;
    let (_, lacked) = MODULES.iter().find(|(known, _)| module.eq_ignore_ascii_case(known))?;
    // Libraries that probe for a module look for the words of a Redis without it.
    Some(format!("unknown command '{shown}': Kvorum has no {lacked}"))
}

/// What is known of its subcommands.
pub fn subcommands_of(name: &'static str) -> impl Iterator<Item = &'static Description> {
    let first = all().partition_point(|known| known.name < name);
    let begun = all()[first..].iter().map_while(move |known| Some((known, known.name.strip_prefix(name)?)));
    begun.filter(|(_, rest)| rest.starts_with('|')).map(|(known, _)| *known)
}

/// What is known of the command or subcommand that these arguments begin with.
pub fn description_in(args: Args<'_>) -> Option<&'static Description> {
    let full = [args.get(0), b"|", args.get(1)].concat();
    description_of(&full).filter(|_| args.len() > 1).or_else(|| description_of(args.get(0)))
}

impl Description {
    /// Whether so many arguments (the name among them) are right.
    pub fn takes(&self, count: usize) -> bool {
        let count = count as i32;
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }
    /// Whether Redis would have no keys in it, whatever its arguments.
    pub fn is_keyless(&self) -> bool {
        self.specs.iter().all(|spec| spec.has_flag("not_key"))
    }
    /// The indexes of keys among the arguments, with what is done to them; `None` if the arguments do not fit.
    pub fn keys_in(&self, args: Args<'_>) -> Option<Vec<(usize, &KeySpec)>> {
        if let Some(target) = self.definition.and_then(|row| row.target(args.len(), &|at| args.get(at))) {
            return Some([(1, &self.specs[0])].into_iter().chain(target.zip(self.specs.last())).collect());
        }
        let mut keys = Vec::with_capacity(args.len().min(16));
        for spec in self.specs.iter().filter(|spec| !spec.has_flag("not_key")) {
            keys.extend(spec.indexes(args.len(), |index| args.get(index))?.map(|index| (index, spec)));
        }
        Some(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::resp::{Limits, Parser, Step};

    #[test]
    fn every_command_of_the_core_is_described_as_what_it_does() {
        for row in Definition::all().filter(|row| !row.name.starts_with('.')) {
            let command = description_of(row.name.as_bytes()).filter(|it| it.definition == Some(row));
            let command =
                command.unwrap_or_else(|| panic!("described.txt needs a short line for {}", row.name));
            assert!(command.flags.contains(&"write") || row.only_reads(), "{} writes", row.name);
        }
        let range = |name: &str| description_of(name.as_bytes()).unwrap().keys;
        assert_eq!(
            ["get", "mset", "rename", "blpop", "sunionstore", "zunionstore", "lmpop", "xread"].map(range),
            [[1, 1, 1], [1, -1, 2], [1, 2, 1], [1, -2, 1], [1, -1, 1], [1, 1, 1], [0; 3], [0; 3]]
        );
    }

    #[test]
    fn each_name_is_described_once_and_found() {
        assert!(all().is_sorted_by(|one, other| one.name < other.name));
        assert!(refusal_of(b"SWAPDB").is_some_and(|reason| reason.contains("`kvorum export`")));
        assert!(refusal_of(b"Lcs").is_some_and(|reason| reason.contains("GET both")));
        for name in ["DUMP", "RESTORE", "MIGRATE"] {
            let reason = refusal_of(name.as_bytes()).unwrap();
            assert!(reason.contains("RDB format") && reason.contains("`kvorum import`"), "{name}: {reason}");
        }
        assert_eq!([refusal_of(b"get"), refusal_of(b"nosuch"), refusal_of(b"function|list")], [None; 3]);
        let names = |name| subcommands_of(name).map(|known| known.name).collect::<Vec<_>>();
        assert_eq!(names("memory").len(), 6);
        assert!(names("object").contains(&"object|encoding") && names("get").is_empty());
    }

    #[test]
    fn keys_are_where_redis_finds_them() {
        for (line, keys) in [
            ("GET a", Some("a")),
            ("MSET a 1 b 2", Some("a b")),
            ("MGET a b c", Some("a b c")),
            ("MEMORY USAGE a SAMPLES 5", Some("a")),
            ("OBJECT ENCODING a", Some("a")),
            ("EVAL x 2 a b c", Some("a b")),
            ("EVAL x 0 c", Some("")),
            ("EVAL x 3 a b", None),
            ("EVAL x many a b", None),
            ("XREAD COUNT 2 STREAMS a b 0 0", Some("a b")),
            ("MIGRATE h 1 \"\" 0 5 KEYS a b", Some("\"\" a b")),
            ("SPUBLISH channel text", Some("")),
            ("SORT a STORE b BY store LIMIT 0 1 STORE c GET store ASC", Some("a c")),
            ("SORT_RO a STORE b", Some("a")),
            ("GEORADIUS a 0 0 1 m STORE b STOREDIST store ASC", Some("a store")),
            ("GEORADIUSBYMEMBER a store 1 m", Some("a")),
            ("BITOP AND a b c", Some("a b c")),
            ("KV.PUT a 1", Some("a")),
            ("PING", Some("")),
        ] {
            let mut parser = Parser::default();
            let bytes = format!("{}\r\n", line.replace("\"\"", "\"\\\"\\\"\""));
            let Step::Command { .. } = parser.parse(bytes.as_bytes(), &Limits::default()) else {
                panic!("{line}")
            };
            let arguments = parser.lend();
            let args = arguments.of(bytes.as_bytes());
            let found = description_in(args).unwrap().keys_in(args);
            let words = |found: Vec<(usize, &KeySpec)>| {
                let words =
                    found.iter().map(|(index, _)| String::from_utf8_lossy(args.get(*index)).into_owned());
                words.collect::<Vec<_>>().join(" ")
            };
            assert_eq!(found.map(words).as_deref(), keys, "{line}");
        }
    }
}
