//! Parses the table of commands, `described.txt`, for `COMMAND` and for ACL checks: where the keys of each command are,
//! its categories, its subcommands, and its summary or the reason why it is refused.
//!
//! Cluster clients use this to find the node for a command. Commands that Kvorum refuses are described too, because
//! otherwise such a client could not send them, and its user would never see the refusal.

use super::arguments::{integer, is};
use super::table::{Spec, TABLE, specs};
use crate::resp::Args;
use std::sync::OnceLock;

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
    /// What a supported command does, and how it differs from Redis. Subcommands have none.
    pub summary: Option<&'static str>,
    /// Why Kvorum refuses the command, or the one that it is a subcommand of.
    pub refusal: Option<&'static str>,
}

/// Where some of the keys of a command are.
#[derive(Debug)]
pub struct KeySpec {
    /// What is done to them.
    pub flags: Vec<&'static str>,
    /// Where they begin.
    pub begin: Begin,
    /// Where they end.
    pub end: End,
}

/// Where keys begin.
#[derive(Debug, PartialEq, Eq)]
pub enum Begin {
    /// At this argument.
    Index(i32),
    /// Behind this word, searched from that argument on; backward from the end if that is negative.
    Keyword(&'static str, i32),
    /// Only Redis knows.
    Unknown,
}

/// Where keys end, as seen from where they begin.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// At an argument; negative from the end, of which only one part in `limit` are keys.
    Range {
        /// The last one.
        last: i32,
        /// From one to the next.
        step: i32,
        /// 0 and 1 for all.
        limit: i32,
    },
    /// After as many as an argument says.
    Count {
        /// Which argument.
        at: i32,
        /// The first key.
        first: i32,
        /// From one to the next.
        step: i32,
    },
    /// Only Redis knows.
    Unknown,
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

fn words(text: &'static str) -> Vec<&'static str> {
    text.split(',').filter(|word| *word != "-").collect()
}

fn numbers<const COUNT: usize>(text: &str) -> Option<[i32; COUNT]> {
    let numbers: Vec<i32> = text.split(',').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    numbers.try_into().ok()
}

fn read(line: &'static str, refusal: Option<&'static str>) -> Option<Description> {
    let mut fields = line.split(' ');
    let mut field = || fields.next();
    Some(Description {
        name: field()?,
        arity: field()?.parse().ok()?,
        flags: words(field()?),
        keys: numbers(field()?)?,
        group: field()?,
        categories: words(field()?),
        tips: words(field()?),
        specs: field()?.split(';').filter(|spec| *spec != "-").map(read_spec).collect::<Option<_>>()?,
        summary: None,
        refusal,
    })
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
    Some(KeySpec { flags: words(flags), begin, end })
}

/// What is known of the command of that name, in any case; of a subcommand as `config|get`.
pub fn description_of(name: &[u8]) -> Option<&'static Description> {
    let name = name.to_ascii_lowercase();
    let at = all().binary_search_by(|known| known.name.as_bytes().cmp(&name)).ok()?;
    Some(all()[at])
}

/// Why a command of Redis is not supported; `None` for names that Redis does not know either.
pub fn refusal_of(name: &[u8]) -> Option<&'static str> {
    commands().find(|command| is(name, command.name))?.refusal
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

/// The same for a supported command, without a search by name.
pub fn description_for(spec: &Spec, args: Args<'_>) -> &'static Description {
    static BY_VERB: OnceLock<Vec<(&Description, Vec<&Description>)>> = OnceLock::new();
    let describe = |spec: &Spec| {
        let command = description_of(spec.name.as_bytes()).expect("specs come from the same table");
        (command, subcommands_of(spec.name).collect())
    };
    let (command, subcommands) =
        &BY_VERB.get_or_init(|| specs().iter().map(describe).collect())[spec.verb as usize];
    subcommands.iter().find(|known| is(args.get(1), &known.name[spec.name.len() + 1..])).unwrap_or(command)
}

impl Description {
    /// Whether so many arguments (the name among them) are right.
    pub fn takes(&self, count: usize) -> bool {
        let count = count as i32;
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }
    /// Whether Redis would have no keys in it, whatever its arguments.
    pub fn is_keyless(&self) -> bool {
        self.specs.iter().all(|spec| spec.flags.contains(&"not_key"))
    }
    /// The indexes of keys among the arguments, with what is done to them; `None` if the arguments do not fit.
    pub fn keys_in(&self, args: Args<'_>) -> Option<Vec<(usize, &KeySpec)>> {
        let mut keys = Vec::new();
        for spec in self.specs.iter().filter(|spec| !spec.flags.contains(&"not_key")) {
            let Some(indexes) = spec.indexes_in(args) else { continue };
            for index in indexes? {
                keys.push((index, spec));
            }
        }
        Some(keys)
    }
}

impl KeySpec {
    /// `None` when there are none of these; `Some(None)` when the arguments do not fit.
    fn indexes_in(&self, args: Args<'_>) -> Option<Option<Vec<usize>>> {
        let count = args.len() as i32;
        let first = match self.begin {
            Begin::Index(index) => index,
            Begin::Keyword(word, from) => {
                let is_word = |index: &i32| is(args.get(*index as usize), word);
                let found = match from {
                    0.. => (from..count - 1).find(is_word),
                    _ => (1..=count + from).rev().find(is_word),
                };
                found? + 1
            }
            Begin::Unknown => return None,
        };
        let (first, last, step) = match self.end {
            End::Range { last: last @ 0.., step, .. } => (first, first + last, step),
            End::Range { last, step, limit: 0 | 1 } => (first, count + last, step),
            End::Range { last, step, limit } => (first, first + (count - first) / limit + last, step),
            End::Count { at, first: behind, step } => {
                let told = integer(args.get((first + at) as usize)).ok();
                let Some(told) = told.filter(|told| (0..=i64::from(count)).contains(told)) else {
                    return Some(None);
                };
                let first = first + behind;
                (first, first + (told as i32 - 1) * step, step)
            }
            End::Unknown => return None,
        };
        if last >= count {
            return Some(None);
        }
        Some(Some((first..=last).step_by(step.max(1) as usize).map(|index| index as usize).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::{Limits, Parser, Step};

    #[test]
    fn the_document_tells_of_every_command_what_the_table_says() {
        let text =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/commands.md")).unwrap();
        for command in commands() {
            let name = format!("`{}`", command.name.to_ascii_uppercase());
            let cell =
                command.summary.xor(command.refusal).expect(&name).replace("Differs from Redis:", "Here:");
            let is_its_row = |row: &&str| row.split('|').nth(1).is_some_and(|names| names.contains(&name));
            let row = text.lines().find(is_its_row).expect(&name);
            assert!(row.ends_with(&format!("| {cell} |")), "docs/commands.md should say of {name}: {cell}");
            assert!(
                row.contains("| strong |") || row.contains("| differs |") == cell.contains("Here:"),
                "{row}"
            );
        }
    }

    #[test]
    fn each_name_is_described_once_and_found() {
        assert!(all().is_sorted_by(|one, other| one.name < other.name));
        assert!(refusal_of(b"HEXPIRE").is_some_and(|reason| reason.contains("cannot expire")));
        assert!(refusal_of(b"BitOp").is_some_and(|reason| reason.contains("GET it")));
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
            ("KV.PUT a 1", Some("a")),
            ("PING", Some("")),
        ] {
            let mut parser = Parser::default();
            let bytes = format!("{}\r\n", line.replace("\"\"", "\"\\\"\\\"\""));
            let Step::Command { .. } = parser.parse(bytes.as_bytes(), &Limits::default()) else {
                panic!("{line}")
            };
            let args = parser.args(bytes.as_bytes());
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
