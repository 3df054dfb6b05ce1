//! The scripts that clients have loaded, by the SHA-1 of their text. Each node has its own, and copies of those of
//! the other nodes. Clients send a text again that a node does not know.

use crate::command::arguments::{CommandError, err};
use bytes::Bytes;
use sha1::{Digest, Sha1};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

const NAME_BYTES: usize = 40;
/// Most scripts that were loaded for good, and their bytes.
const LOADED_MAX: usize = 10_000;
const LOADED_BYTES_MAX: usize = 64 << 20;
/// Most that came with `EVAL` only, and their bytes: the oldest are forgotten then. The longest script fits.
const PASSING_MAX: usize = 500;
const PASSING_BYTES_MAX: usize = 16 << 20;

/// A script.
#[derive(Debug)]
pub struct Script {
    /// The SHA-1 of its text in hexadecimal digits.
    pub name: Bytes,
    /// Lua 5.1.
    pub text: Bytes,
}

/// What the first line of a script says.
#[derive(Debug, Default)]
pub struct Flags {
    /// `no-writes`.
    pub is_read_only: bool,
    /// `no-cluster`.
    pub refuses_cluster: bool,
}

impl Script {
    /// Reads its first line. `Err`: that line is not understood.
    pub fn flags(&self) -> Result<Flags, CommandError> {
        let mut found = Flags::default();
        if !self.text.starts_with(b"#!") {
            return Ok(found);
        }
        let line = self.text.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let line = String::from_utf8_lossy(line);
        let mut words = line.split_whitespace();
        if let Some(engine) = words.next().filter(|engine| *engine != "#!lua") {
            return Err(err(format!("Unexpected engine in script shebang: {engine}")));
        }
        for word in words {
            if word.starts_with("name=") {
                continue;
            }
            let Some(flags) = word.strip_prefix("flags=") else {
                return Err(err(format!("Unknown lua shebang option: {word}")));
            };
            for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
                match flag {
                    "no-writes" => found.is_read_only = true,
                    "no-cluster" => found.refuses_cluster = true,
                    "allow-oom" | "allow-stale" | "allow-cross-slot-keys" => {}
                    _ => return Err(err(format!("Unexpected flag in script shebang: {flag}"))),
                }
            }
        }
        Ok(found)
    }
    /// The text without a first line that names the engine.
    pub fn code(&self) -> &[u8] {
        match self.text.starts_with(b"#!") {
            true => self.text.iter().position(|byte| *byte == b'\n').map_or(&[], |end| &self.text[end..]),
            false => &self.text,
        }
    }
}

/// All scripts that this process knows.
#[derive(Debug, Default)]
pub struct Scripts(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    loaded: HashMap<Bytes, Arc<Script>>,
    loaded_bytes: usize,
    passing: Recent,
    /// Loaded at other nodes. They have a limit of their own, so that they cannot make a `SCRIPT LOAD` fail here.
    copies: Recent,
    /// Texts that the other nodes are still to get.
    unsent: Vec<Bytes>,
}

/// Scripts of which the oldest are forgotten at a limit.
#[derive(Debug, Default)]
struct Recent {
    scripts: HashMap<Bytes, Arc<Script>>,
    bytes: usize,
    order: VecDeque<Bytes>,
}

impl Recent {
    fn add(&mut self, script: Arc<Script>, count_max: usize, bytes_max: usize) {
        self.bytes += script.text.len();
        while (self.order.len() >= count_max || self.bytes > bytes_max)
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= self.scripts.remove(&oldest).map_or(0, |script| script.text.len());
        }
        self.order.push_back(script.name.clone());
        self.scripts.insert(script.name.clone(), script);
    }
}

/// The name of a text.
pub fn name_of(text: &[u8]) -> Bytes {
    kvorum_core::base::to_hex(&Sha1::digest(text)).into()
}

impl Scripts {
    /// Those of this process.
    pub fn of_process() -> &'static Scripts {
        static SCRIPTS: OnceLock<Scripts> = OnceLock::new();
        SCRIPTS.get_or_init(Scripts::default)
    }
    fn with<T>(&self, use_known: impl FnOnce(&mut Known) -> T) -> T {
        use_known(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
    /// Remembers a text: for good, or as long as there is room.
    pub fn load(&self, text: &[u8], is_for_good: bool) -> Result<Arc<Script>, CommandError> {
        let name = name_of(text);
        self.with(|known| {
            let found = known.loaded.get(&name).or_else(|| known.passing.scripts.get(&name).filter(|_| !is_for_good));
            if let Some(script) = found {
                return Ok(script.clone());
            }
            let script = Arc::new(Script { name: name.clone(), text: Bytes::copy_from_slice(text) });
            if is_for_good {
                if known.loaded.len() >= LOADED_MAX || known.loaded_bytes + text.len() > LOADED_BYTES_MAX {
                    return Err(err("not done: too many scripts are loaded; run SCRIPT FLUSH, and pass varying values as arguments"));
                }
                known.loaded_bytes += text.len();
                known.loaded.insert(name, script.clone());
            } else {
                known.passing.add(script.clone(), PASSING_MAX, PASSING_BYTES_MAX);
            }
            Ok(script)
        })
    }
    /// The script of that name, in any case.
    pub fn get(&self, name: &[u8]) -> Option<Arc<Script>> {
        let mut name = <[u8; NAME_BYTES]>::try_from(name).ok()?;
        name.make_ascii_lowercase();
        let find = |known: &mut Known| {
            [&known.loaded, &known.passing.scripts, &known.copies.scripts]
                .iter()
                .find_map(|all| all.get(&name[..]).cloned())
        };
        self.with(find)
    }

    /// Notes a script that the other nodes are to get.
    pub fn share(&self, script: &Script) {
        self.with(|known| known.unsent.push(script.text.clone()));
    }

    /// Takes the texts of those.
    pub fn take_unsent(&self) -> Vec<Bytes> {
        self.with(|known| std::mem::take(&mut known.unsent))
    }

    /// Remembers a text that was loaded at another node.
    pub fn keep_copy(&self, text: Bytes) {
        let name = name_of(&text);
        self.with(|known| {
            if !known.copies.scripts.contains_key(&name) {
                known.copies.add(Arc::new(Script { name, text }), LOADED_MAX, LOADED_BYTES_MAX);
            }
        });
    }

    /// The texts that were loaded here or elsewhere, as many as fit into `bytes_max`.
    pub fn loaded_texts(&self, mut bytes_max: usize) -> Vec<Bytes> {
        self.with(|known| {
            let copies = known.copies.scripts.values().filter(|it| !known.loaded.contains_key(&it.name));
            let texts = known.loaded.values().chain(copies).map(|script| script.text.clone());
            texts
                .filter(|text| bytes_max.checked_sub(text.len()).map(|left| bytes_max = left).is_some())
                .collect()
        })
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.with(|known| {
            let (passing, copies) = (&known.passing.scripts, &known.copies.scripts);
            let others = passing.keys().chain(copies.keys().filter(|name| !passing.contains_key(*name)));
            known.loaded.len() + others.filter(|name| !known.loaded.contains_key(*name)).count()
        })
    }
    /// Forgets all. The other nodes keep theirs.
    pub fn clear(&self) {
        self.with(|known| *known = Known { unsent: std::mem::take(&mut known.unsent), ..Known::default() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_that_only_passed_by_are_forgotten_first() {
        let scripts = Scripts::default();
        let kept = scripts.load(b"return 0", true).unwrap();
        assert_eq!(kept.name, "06d3d9b2060dd51343d5f19f0e531f15c507e3d1");
        for number in 1..=PASSING_MAX + 1 {
            scripts.load(format!("return {number}").as_bytes(), false).unwrap();
        }
        let is_known = |text: &str| scripts.get(&name_of(text.as_bytes()).to_ascii_uppercase()).is_some();
        assert!(is_known("return 0") && !is_known("return 1") && is_known("return 2"));
        scripts.clear();
        assert!(!is_known("return 0"));
    }

    #[test]
    fn copies_forget_the_oldest_and_leave_room_for_own_scripts() {
        let scripts = Scripts::default();
        (0..=LOADED_MAX).for_each(|number| scripts.keep_copy(format!("return {number}").into()));
        let is_known = |text: &str| scripts.get(&name_of(text.as_bytes())).is_some();
        assert!(!is_known("return 0") && is_known("return 1"));
        assert!(scripts.load(b"return 'own'", true).is_ok());
        assert_eq!(scripts.count(), LOADED_MAX + 1);
        assert_eq!(scripts.loaded_texts(12), ["return 'own'"]);
    }

    #[test]
    fn the_texts_of_eval_are_bounded_in_bytes() {
        let scripts = Scripts::default();
        let mebibyte = |number: u8| vec![number; 1 << 20];
        let is_known = |number| scripts.get(&name_of(&mebibyte(number))).is_some();
        for number in 0..20 {
            scripts.load(&mebibyte(number), false).unwrap();
        }
        assert!(!is_known(3) && is_known(4) && is_known(19));
        let longest = scripts.load(&vec![b' '; PASSING_BYTES_MAX], false).unwrap();
        assert!(!is_known(19) && scripts.get(&longest.name).is_some());
    }
}
