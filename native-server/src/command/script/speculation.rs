//! The values that scripts of this node have computed and that are not written yet. The next script of the same key starts from
//! such a value, so that the scripts of many clients are written together. Each is written only if the key still has the value
//! that it started from: if somebody else has changed it, all of them run again.

use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::Found;
use std::collections::HashMap;
use std::sync::{Mutex, OnceLock, PoisonError};

/// Longer values are read again for each script.
const VALUE_BYTES_MAX: usize = 64 << 10;

type Place = (KeyspaceId, Bytes);

/// The latest unwritten value of each key.
#[derive(Debug, Default)]
pub struct Speculation(Mutex<Lines>);

#[derive(Debug, Default)]
struct Lines {
    by_key: HashMap<Place, Line>,
    /// Numbers lines: a script that fails ends its own.
    last: u64,
}

#[derive(Debug)]
struct Line {
    number: u64,
    held: Option<Found>,
    /// Scripts whose change is not written yet.
    open: usize,
}

/// A change that is not written yet. If nobody says that it was, nothing goes on from it.
#[derive(Debug)]
pub struct Step {
    place: Place,
    number: u64,
    is_written: bool,
}

impl Speculation {
    /// Those of this process.
    pub fn of_process() -> &'static Speculation {
        static SPECULATION: OnceLock<Speculation> = OnceLock::new();
        SPECULATION.get_or_init(Speculation::default)
    }
    fn with<T>(&self, use_lines: impl FnOnce(&mut Lines) -> T) -> T {
        use_lines(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
    /// What a key is about to hold, and the line of which that is the end.
    pub fn latest(&self, keyspace: KeyspaceId, key: &Bytes) -> Option<(u64, Option<Found>)> {
        self.with(|lines| {
            let line = lines.by_key.get(&(keyspace, key.clone()))?;
            Some((line.number, line.held.clone()))
        })
    }
    /// A script has made this of a key. `line`: it went on from there.
    pub fn go_on(
        &self,
        keyspace: KeyspaceId,
        key: &Bytes,
        line: Option<u64>,
        held: Option<Found>,
    ) -> Option<Step> {
        if held.as_ref().is_some_and(|held| held.bytes.len() > VALUE_BYTES_MAX) {
            return None;
        }
        let place = (keyspace, key.clone());
        self.with(|lines| {
            let known = lines.by_key.get_mut(&place).filter(|known| Some(known.number) == line);
            let number = match known {
                Some(known) => {
                    (known.held, known.open) = (held, known.open + 1);
                    known.number
                }
                None => {
                    lines.last += 1;
                    lines.by_key.insert(place.clone(), Line { number: lines.last, held, open: 1 });
                    lines.last
                }
            };
            Some(Step { place, number, is_written: false })
        })
    }
}

impl Step {
    /// It was written.
    pub fn end(mut self) {
        self.is_written = true;
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        Speculation::of_process().with(|lines| {
            let Some(line) = lines.by_key.get_mut(&self.place).filter(|line| line.number == self.number)
            else {
                return;
            };
            line.open -= 1;
            if !self.is_written || line.open == 0 {
                lines.by_key.remove(&self.place);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_goes_on_from_the_one_before_until_one_fails() {
        let speculation = Speculation::of_process();
        let (keyspace, key) = (KeyspaceId(1), Bytes::from_static(b"a key of this test alone"));
        let held = |text: &'static str| Some(Found { bytes: text.into(), ends_ms: None });
        assert_eq!(speculation.latest(keyspace, &key), None);
        let first = speculation.go_on(keyspace, &key, None, held("1")).unwrap();
        let (line, found) = speculation.latest(keyspace, &key).unwrap();
        assert_eq!(found, held("1"));
        let second = speculation.go_on(keyspace, &key, Some(line), held("2")).unwrap();
        first.end();
        assert_eq!(speculation.latest(keyspace, &key), Some((line, held("2"))));
        drop(second);
        assert_eq!(speculation.latest(keyspace, &key), None);
        // What comes late of an old line does not end a new one.
        let old = speculation.go_on(keyspace, &key, None, held("3")).unwrap();
        let new = speculation.go_on(keyspace, &key, None, None).unwrap();
        drop(old);
        assert_eq!(speculation.latest(keyspace, &key).map(|(_, found)| found), Some(None));
        new.end();
        assert_eq!(speculation.latest(keyspace, &key), None);
    }
}
