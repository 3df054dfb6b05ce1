//! Which arguments of a command are keys, and what it does to them, in the terms of Redis' key specifications. Execution, access rights
//! and `COMMAND` all read these.

use super::run::integer;
use core::iter::StepBy;
use core::ops::Range;

// What a command does to the key behind its name.

/// Answers with data of the value.
pub(super) const READ: KeySpec = KeySpec::first("RO,access");
/// Tells only about the value, such as its length.
pub(super) const INSPECT: KeySpec = KeySpec::first("RO");
/// Adds to the value.
pub(super) const INSERT: KeySpec = KeySpec::first("RW,insert");
/// Changes data of the value.
pub(super) const UPDATE: KeySpec = KeySpec::first("RW,update");
/// Changes data of the value, and answers with some.
pub(super) const EXCHANGE: KeySpec = KeySpec::first("RW,access,update");
/// Removes data of the value.
pub(super) const DELETE: KeySpec = KeySpec::first("RW,delete");
/// Removes data of the value, and answers with it or moves it.
pub(super) const TAKE: KeySpec = KeySpec::first("RW,access,delete");
/// Writes the key if it is not there.
pub(super) const CREATE: KeySpec = KeySpec::first("OW,insert");
/// Replaces the value.
pub(super) const OVERWRITE: KeySpec = KeySpec::first("OW,update");
/// Deletes the key.
pub(super) const REMOVE: KeySpec = KeySpec::first("RM,delete");

/// Where some of the keys of a command are. Indexes count its name as 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeySpec {
    /// What is done to them, separated by commas.
    pub flags: &'static str,
    /// Where they begin.
    pub begin: Begin,
    /// Where they end.
    pub end: End,
}

/// Where keys begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// At this argument.
    Index(i32),
    /// Behind this word, searched from that argument on; backward from the end if that is negative.
    Keyword(&'static str, i32),
    /// Only Redis knows.
    Unknown,
}

/// Where keys end, as seen from where they begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

impl KeySpec {
    const fn first(flags: &'static str) -> KeySpec {
        KeySpec { flags, begin: Begin::Index(1), end: End::Range { last: 0, step: 1, limit: 0 } }
    }
    /// It begins at this index.
    pub(super) const fn at(self, index: i32) -> KeySpec {
        KeySpec { begin: Begin::Index(index), ..self }
    }
    /// All arguments from there on are keys, but for so many at the end.
    pub(super) const fn all_but(self, count: i32) -> KeySpec {
        KeySpec { end: End::Range { last: -1 - count, step: 1, limit: 0 }, ..self }
    }
    /// All arguments from there on are keys.
    pub(super) const fn all(self) -> KeySpec {
        self.all_but(0)
    }
    /// Keys and values take turns from there on.
    pub(super) const fn pairs(self) -> KeySpec {
        KeySpec { end: End::Range { last: -1, step: 2, limit: 0 }, ..self }
    }
    /// The number of keys stands there, and they follow it.
    pub(super) const fn counted(self) -> KeySpec {
        KeySpec { end: End::Count { at: 0, first: 1, step: 1 }, ..self }
    }

    /// The number of keys stands there, and they follow it, each with a value.
    pub(super) const fn counted_pairs(self) -> KeySpec {
        KeySpec { end: End::Count { at: 0, first: 1, step: 2 }, ..self }
    }

    /// The keys are the first half of the arguments behind this word, which is searched from that index on.
    pub(super) const fn half_behind(self, word: &'static str, from: i32) -> KeySpec {
        KeySpec { begin: Begin::Keyword(word, from), end: End::Range { last: -1, step: 1, limit: 2 }, ..self }
    }
    /// The key follows this word, which is searched from that index on.
    pub(super) const fn behind(self, word: &'static str, from: i32) -> KeySpec {
        KeySpec { begin: Begin::Keyword(word, from), ..self }
    }
    /// No specification can say where the keys are.
    pub(super) const fn unknown(self) -> KeySpec {
        KeySpec { begin: Begin::Unknown, end: End::Unknown, ..self }
    }
    /// Whether it has this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(',').any(|known| known == flag)
    }
    /// The indexes of its keys among `count` words, of which `word` returns those behind the name. `None` if they do not fit.
    #[inline]
    pub fn indexes<'a>(
        &self,
        count: usize,
        word: impl Fn(usize) -> &'a [u8],
    ) -> Option<StepBy<Range<usize>>> {
        let (count, none) = (i32::try_from(count).ok()?, Some((0..0).step_by(1)));
        let first = match self.begin {
            Begin::Index(index) => index,
            Begin::Keyword(keyword, from) => {
                let is_it = |index: &i32| word(*index as usize).eq_ignore_ascii_case(keyword.as_bytes());
                let found = match from {
                    0.. => (from..count - 1).find(is_it),
                    _ => (1..=count + from).rev().find(is_it),
                };
                let Some(found) = found else { return none };
                found + 1
            }
            Begin::Unknown => return none,
        };
        let (first, last, step) = match self.end {
            End::Range { last: last @ 0.., step, .. } => (first, first + last, step),
            End::Range { last, step, limit: 0 | 1 } => (first, count + last, step),
            End::Range { last, step, limit } => (first, first + (count - first) / limit + last, step),
            End::Count { at, first: behind, step } => {
                let told = integer(word((first + at) as usize))?;
                let told = i32::try_from(told).ok().filter(|told| (0..=count).contains(told))?;
                (first + behind, first + behind + (told - 1) * step, step)
            }
            End::Unknown => return none,
        };
        (last < count).then(|| (first as usize..(last + 1).max(0) as usize).step_by(step.max(1) as usize))
    }
}

/// Those options of `SORT` or `GEORADIUS` that have values, from an index on, each with the index of its last value. A value that looks
/// like an option is none. The other arguments are those of [`KeySpec::indexes`].
pub(super) fn options<'a>(
    from: usize,
    count: usize,
    word: &dyn Fn(usize) -> &'a [u8],
) -> impl Iterator<Item = (&'static str, usize)> {
    let named = move |at| {
        let known = ["STORE", "STOREDIST", "BY", "GET", "COUNT", "LIMIT"];
        known.into_iter().find(|name| word(at).eq_ignore_ascii_case(name.as_bytes()))
    };
    let mut rest = from..count;
    core::iter::from_fn(move || {
        let name = rest.find_map(named)?;
        Some((name, rest.nth(usize::from(name == "LIMIT"))?))
    })
}
