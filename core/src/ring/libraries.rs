//! The function libraries of a cluster: their code, and the functions that each has registered.
//!
//! They are decided with the topology, so every leader finds a function in its own view. The core runs no code. The
//! server has run each library once, and has noted its functions.
//!
//! ```text
//!  ├ changes ┼ libraries ┤                                  a count before each list
//!  library:   ├ name ┼ code ┼ is slow u8 ┼ functions ┤
//!  function:  ├ name ┼ flags u8 ┼ has description u8 ┼ [description] ┤
//! ```

use crate::base::{DecodeError, Order, Reader, Writer, checksum};
use alloc::{string::String, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::cmp::Ordering;
use core::fmt;

/// Most bytes of all libraries together. They are stored and sent with every topology.
pub const LIBRARY_BYTES_MAX: usize = 1 << 20;
/// So many of the latest changes are remembered.
const CHANGE_COUNT_MAX: usize = 64;

/// A function that a library has registered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Function {
    /// Callers may write it in any case.
    pub name: Bytes,
    /// For `FUNCTION LIST`.
    pub description: Option<Bytes>,
    /// A bit for each of [`Function::FLAG_NAMES`].
    pub flags: u8,
}

impl Function {
    /// The flags of Redis, from the lowest bit on. On disk: add, never change.
    pub const FLAG_NAMES: [&str; 5] =
        ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

    /// Whether it has `no-writes`.
    pub fn only_reads(&self) -> bool {
        self.flags & 1 != 0
    }

    /// Whether it has `no-cluster`.
    pub fn refuses_cluster(&self) -> bool {
        self.flags & 1 << 3 != 0
    }
}

/// Code that registers functions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Library {
    /// As its first line says.
    pub name: Bytes,
    /// In the order of their registration.
    pub functions: Vec<Function>,
    /// Compiling and running its code takes too long for a data thread.
    pub is_slow: bool,
    code: Bytes,
    /// Derived from the code.
    hash: u64,
}

impl Library {
    /// Takes the whole code, with its first line.
    pub fn new(name: Bytes, code: Bytes, functions: Vec<Function>, is_slow: bool) -> Library {
        Library { name, functions, is_slow, hash: checksum(&code), code }
    }

    /// Its whole code.
    pub fn code(&self) -> &Bytes {
        &self.code
    }

    /// Names its code among those that an interpreter has compiled.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// What counts toward the limit: its code, or its names and descriptions if it has computed longer ones.
    fn byte_count(&self) -> usize {
        let of_function = |it: &Function| it.name.len() + it.description.as_ref().map_or(0, Bytes::len);
        self.code.len().max(self.functions.iter().map(of_function).sum())
    }

    fn encode(&self, w: &mut Writer<'_>) {
        w.bytes(&self.name);
        w.bytes(&self.code);
        w.u8(self.is_slow.into());
        w.varint(self.functions.len() as u64);
        for Function { name, description, flags } in &self.functions {
            w.bytes(name);
            w.u8(*flags);
            w.u8(description.is_some().into());
            description.iter().for_each(|text| w.bytes(text));
        }
    }

    fn decode(r: &mut Reader<'_>) -> Result<Library, DecodeError> {
        let (name, code, is_slow, mut functions) = (r.owned()?, r.owned()?, r.u8()? != 0, Vec::new());
        for _ in 0..r.count(3)? {
            let (name, flags) = (r.owned()?, r.u8()?);
            functions.push(Function {
                name,
                flags,
                description: (r.u8()? != 0).then(|| r.owned()).transpose()?,
            });
        }
        Ok(Library::new(name, code, functions, is_slow))
    }
}

/// What a client asks of the libraries.
#[derive(Debug, Clone)]
pub enum LibraryChange {
    /// Adds libraries, all or none. One of the same name is replaced only with `replaces`.
    Load {
        /// The new ones.
        libraries: Vec<Arc<Library>>,
        /// `REPLACE`.
        replaces: bool,
    },
    /// Removes the library of that name.
    Delete(Bytes),
    /// Removes all.
    Flush,
}

/// Why a change is refused. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LibraryError {
    /// A library has that name.
    LibraryExists(Bytes),
    /// Another function has that name.
    FunctionExists(Bytes),
    /// No library has the name.
    NotFound,
    /// The libraries would have so many bytes.
    TooLarge(usize),
}

impl fmt::Display for LibraryError {
    /// In the words of Redis, which clients look for.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = String::from_utf8_lossy;
        match self {
            LibraryError::LibraryExists(name) => write!(f, "Library '{}' already exists", text(name)),
            LibraryError::FunctionExists(name) => write!(f, "Function {} already exists", text(name)),
            LibraryError::NotFound => f.write_str("Library not found"),
            LibraryError::TooLarge(bytes) => write!(
                f,
                "not done: the function libraries would have {bytes} bytes, and may have {LIBRARY_BYTES_MAX} in all"
            ),
        }
    }
}

/// All libraries of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Libraries {
    /// The random ids of the latest changes, the newest last. By them a node learns whether its change was decided.
    changes: Vec<u64>,
    /// Sorted by name.
    all: Vec<Arc<Library>>,
    /// Derived: the place of each function, sorted by its hash and then by its name in lower case.
    index: Vec<Place>,
}

/// Where a function is among all libraries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Place {
    /// Of its name. Each call searches the index, and names often begin alike.
    hash: u32,
    library: usize,
    function: usize,
}

/// FNV-1a of a name in lower case.
fn hash_of(name: &[u8]) -> u32 {
    name.iter().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte.to_ascii_lowercase())).wrapping_mul(0x0100_0193)
    })
}

fn position_in(all: &[Arc<Library>], name: &[u8]) -> Result<usize, usize> {
    all.binary_search_by(|library| library.name[..].cmp(name))
}

fn compare_names(one: &[u8], other: &[u8]) -> Ordering {
    one.iter().map(u8::to_ascii_lowercase).cmp(other.iter().map(u8::to_ascii_lowercase))
}

impl Libraries {
    fn new(changes: Vec<u64>, all: Vec<Arc<Library>>) -> Libraries {
        let mut index = Vec::new();
        for (library, it) in all.iter().enumerate() {
            let place =
                |(function, it): (usize, &Function)| Place { hash: hash_of(&it.name), library, function };
            index.extend(it.functions.iter().enumerate().map(place));
        }
        let name_at = |place: &Place| &all[place.library].functions[place.function].name;
        index.order_by(|a, b| a.hash.cmp(&b.hash).then_with(|| compare_names(name_at(a), name_at(b))));
        Libraries { changes, all, index }
    }

    /// All of them, sorted by name.
    pub fn all(&self) -> &[Arc<Library>] {
        &self.all
    }

    /// Counts the functions of all.
    pub fn function_count(&self) -> usize {
        self.index.len()
    }

    /// Finds a library by its name.
    pub fn named(&self, name: &[u8]) -> Option<&Arc<Library>> {
        position_in(&self.all, name).ok().map(|at| &self.all[at])
    }

    /// Finds a library by its name, if it has that code.
    pub fn with_code(&self, name: &[u8], code: &[u8]) -> Option<&Arc<Library>> {
        self.named(name).filter(|library| library.code == code)
    }

    /// Finds a function by its name in any case.
    pub fn function(&self, name: &[u8]) -> Option<(&Library, &Function)> {
        let hash = hash_of(name);
        let found = self.index.binary_search_by(|place| {
            place.hash.cmp(&hash).then_with(|| compare_names(&self.at(*place).1.name, name))
        });
        found.ok().map(|found| self.at(self.index[found]))
    }

    fn at(&self, Place { library, function, .. }: Place) -> (&Library, &Function) {
        (&self.all[library], &self.all[library].functions[function])
    }

    /// Returns the libraries after the change with that id, or `None` if it leaves them as they are.
    pub fn after(&self, change: &LibraryChange, id: u64) -> Result<Option<Libraries>, LibraryError> {
        let mut all = self.all.clone();
        match change {
            LibraryChange::Load { libraries, replaces } => {
                for library in libraries {
                    match position_in(&all, &library.name) {
                        Ok(_) if !replaces => return Err(LibraryError::LibraryExists(library.name.clone())),
                        Ok(at) if all[at].code == library.code => {}
                        Ok(at) => all[at] = library.clone(),
                        Err(at) => all.insert(at, library.clone()),
                    }
                }
            }
            LibraryChange::Delete(name) => {
                all.remove(position_in(&all, name).map_err(|_| LibraryError::NotFound)?);
            }
            LibraryChange::Flush => all.clear(),
        }
        if all == self.all {
            return Ok(None);
        }
        let bytes = all.iter().map(|library| library.byte_count()).sum();
        if bytes > LIBRARY_BYTES_MAX {
            return Err(LibraryError::TooLarge(bytes));
        }
        let kept = &self.changes[self.changes.len().saturating_sub(CHANGE_COUNT_MAX - 1)..];
        let next = Libraries::new([kept, &[id]].concat(), all);
        match next.repeated_name(change) {
            Some(name) => Err(LibraryError::FunctionExists(name.clone())),
            None => Ok(Some(next)),
        }
    }

    /// Returns a name that two functions have, as a library of `change` writes it.
    fn repeated_name(&self, change: &LibraryChange) -> Option<&Bytes> {
        let LibraryChange::Load { libraries, .. } = change else { return None };
        self.index.windows(2).find_map(|pair| {
            let ((library, one), (_, other)) = (self.at(pair[0]), self.at(pair[1]));
            let is_new = || libraries.iter().any(|new| new.name == library.name);
            one.name.eq_ignore_ascii_case(&other.name).then(|| if is_new() { &one.name } else { &other.name })
        })
    }

    /// The id of the change that has made them, if any has.
    pub fn last_change(&self) -> Option<u64> {
        self.changes.last().copied()
    }

    fn change_before(&self) -> Option<u64> {
        self.changes.iter().rev().nth(1).copied()
    }

    /// Whether these were made of `before`, by one change.
    pub fn follows(&self, before: &Libraries) -> bool {
        self.change_before() == before.last_change()
    }

    /// Whether the change that has made `proposed` is among those of these. `None` if that is forgotten.
    pub fn includes(&self, proposed: &Libraries) -> Option<bool> {
        let has = |id: Option<u64>| id.is_some_and(|id| self.changes.contains(&id));
        let is_included = has(proposed.last_change());
        (is_included || self.changes.len() < CHANGE_COUNT_MAX || has(proposed.change_before()))
            .then_some(is_included)
    }

    /// Appends their bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.varint(self.changes.len() as u64);
        self.changes.iter().for_each(|id| w.u64(*id));
        w.varint(self.all.len() as u64);
        self.all.iter().for_each(|library| library.encode(w));
    }

    /// Reads what [`Libraries::encode`] wrote, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<Libraries, DecodeError> {
        let (mut changes, mut all) = (Vec::new(), Vec::new());
        for _ in 0..r.count(8)? {
            changes.push(r.u64()?);
        }
        for _ in 0..r.count(4)? {
            all.push(Arc::new(Library::decode(r)?));
        }
        if !all.is_sorted_by(|one, other| one.name < other.name) {
            return Err(r.error("libraries in order"));
        }
        Ok(Libraries::new(changes, all))
    }
}

#[cfg(test)]
mod tests;
