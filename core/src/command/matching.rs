//! Glob patterns outside transactions, with a bound on the work: for keys that are listed, channels, settings and commands.
//!
//! A pattern of text and stars takes linear time. One with `?`, `[` or `\` can take a step for each pair of a byte of the name and
//! a byte from its first star on. A [`Matching`] counts that worst case before it matches, so it refuses without doing the work.

use crate::base::glob_matches;
use alloc::vec::Vec;
use memchr::{memchr, memchr3, memmem};

/// Steps for one command, one page of keys or one message: at worst some 50 ms.
const STEP_COUNT_MAX: usize = 1 << 25;
/// A name that takes no more is not counted, so that ordinary patterns work with any number of names.
const FREE_STEP_COUNT: usize = 1 << 10;

/// What a client is told of [`TooCostly`].
pub const TOO_COSTLY: &str =
    "not done: the pattern is too long for names of this length; shorten it, or use no ?, [ or \\ in it";

/// It is not known whether the name matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooCostly;

/// Whether a pattern can be matched with one name of any length up to `name_bytes`.
pub fn suits(pattern: &[u8], name_bytes: usize) -> bool {
    memchr3(b'?', b'[', b'\\', pattern).is_none() || tail_bytes(pattern) * name_bytes <= STEP_COUNT_MAX / 2
}

/// From the first star on.
fn tail_bytes(pattern: &[u8]) -> usize {
    memchr(b'*', pattern).map_or(0, |star| pattern.len() - star)
}

/// The matches that a data thread makes without a pause.
#[derive(Debug, Default)]
pub struct Matching {
    step_count: usize,
}

impl Matching {
    /// Whether `name` matches `pattern`, as [`glob_matches`] says.
    pub fn matches(&mut self, pattern: &[u8], name: &[u8]) -> Result<bool, TooCostly> {
        let is_same_text = |(wanted, found): &(&u8, &u8)| wanted == found && !b"*?[\\".contains(wanted);
        let head_bytes = pattern.iter().zip(name).take_while(is_same_text).count();
        let (pattern, name) = (&pattern[head_bytes..], &name[head_bytes..]);
        self.count(head_bytes)?;
        match pattern {
            [] => Ok(name.is_empty()),
            [b'*'] => Ok(true),
            [b'*' | b'?' | b'[' | b'\\', ..] => {
                self.count(pattern.len())?;
                if memchr3(b'?', b'[', b'\\', pattern).is_none() {
                    self.count(name.len())?;
                    return Ok(has_parts(&pattern[1..], name));
                }
                self.count(tail_bytes(pattern).saturating_mul(name.len()))?;
                Ok(glob_matches(pattern, name))
            }
            _ => Ok(false),
        }
    }

    /// The items whose names match.
    pub fn filter<T>(
        &mut self,
        pattern: &[u8],
        items: impl IntoIterator<Item = T>,
        name_of: impl Fn(&T) -> &[u8],
    ) -> Result<Vec<T>, TooCostly> {
        let judge =
            |item| self.matches(pattern, name_of(&item)).map(|is_match| is_match.then_some(item)).transpose();
        items.into_iter().filter_map(judge).collect()
    }

    /// Steps that are refused are not counted, so cheaper matches can follow.
    fn count(&mut self, step_count: usize) -> Result<(), TooCostly> {
        if step_count > FREE_STEP_COUNT {
            let sum = self.step_count.saturating_add(step_count);
            self.step_count = Some(sum).filter(|sum| *sum <= STEP_COUNT_MAX).ok_or(TooCostly)?;
        }
        Ok(())
    }
}

/// Whether `name` has the texts between the stars of `parts` in this order, and ends with the last one.
fn has_parts(parts: &[u8], name: &[u8]) -> bool {
    let mut parts = parts.split(|byte| *byte == b'*');
    let Some(name) = parts.next_back().and_then(|last| name.strip_suffix(last)) else { return false };
    let mut parts = parts.filter(|part| !part.is_empty());
    parts.try_fold(name, |rest, part| Some(&rest[memmem::find(rest, part)? + part.len()..])).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use alloc::{format, vec};

    #[test]
    fn it_agrees_with_the_plain_glob() {
        let mut random = Random::new(1);
        let mut word = |alphabets: [&[u8]; 2]| -> Vec<u8> {
            let alphabet = *random.pick(&alphabets).unwrap();
            (0..random.below(8)).map(|_| *random.pick(alphabet).unwrap()).collect()
        };
        for _ in 0..50_000 {
            let (pattern, name) = (word([b"ab*", br"ab*?[]^\-"]), word([b"ab", br"ab*[\"]));
            let found = Matching::default().matches(&pattern, &name);
            assert_eq!(found, Ok(glob_matches(&pattern, &name)), "{pattern:?} {name:?}");
        }
    }

    #[test]
    fn costly_matches_add_up_and_cheap_ones_go_on() {
        let (pattern, name) = (format!("*b{}", "?".repeat(254)), vec![b'a'; 64 << 10]);
        let mut matching = Matching::default();
        let results = [(); 3].map(|()| matching.matches(pattern.as_bytes(), &name));
        assert_eq!(results, [Ok(false), Ok(false), Err(TooCostly)]);
        assert_eq!(matching.matches(b"*[ab]", b"cab"), Ok(true));
    }
}
