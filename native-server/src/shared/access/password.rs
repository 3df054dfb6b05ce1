//! Passwords: the file that holds one, and the hashes that the cluster keeps.
//!
//! Redis' ACL rules give a password as text or as its SHA-256. So the cluster keeps a slow, salted hash of that SHA-256.
//! A node pays for the slow hash until the right password has come once, and compares digests from then on. Until
//! then it pays once for each wrong password, so clients that repeat an old one do not hold up those with the right one.

use crate::host::unusable::Unusable;
use encoding_rs::{Encoding, UTF_8};
use kvorum_core::base::{from_hex, to_hex};
use ring::{digest, hmac, pbkdf2};
use std::collections::HashSet;
use std::ffi::OsString;
use std::fmt;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError};
use tokio::sync::{Mutex, Semaphore};

/// Longest password file.
const BYTES_MAX: u64 = 4 << 10;
/// Names the function and its rounds in stored hashes. Stored: add, never change.
const SCHEME: &str = "pbkdf2-sha256-200000";
/// The first login of a user must end well within the one second that some clients wait.
const ROUNDS: NonZeroU32 = NonZeroU32::new(200_000).expect("it is not 0");

/// Most wrong passwords that one hash remembers. A fleet has only a few old ones.
const WRONG_COUNT_MAX: usize = 256;

/// Makes the slow hashes of one password differ.
pub type Salt = [u8; 16];

/// The SHA-256 of a password, or its slow hash.
#[derive(Clone, Copy)]
pub struct Digest([u8; 32]);

impl Digest {
    /// Hashes a password.
    pub fn of(password: &[u8]) -> Digest {
        let hashed = digest::digest(&digest::SHA256, password);
        Digest(hashed.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
    /// Reads 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Digest> {
        array(text).map(Digest)
    }
    /// As the key of a proof.
    pub(super) fn as_hmac_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

impl PartialEq for Digest {
    fn eq(&self, other: &Digest) -> bool {
        is_same(&self.0, &other.0)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// A password as the cluster keeps it. Its text is `SCHEME:salt:hash`.
pub struct Hash {
    salt: Salt,
    hash: Digest,
    /// The digest that matched, once one has.
    known: OnceLock<Digest>,
    /// Digests that did not match, until one has.
    wrong: std::sync::Mutex<HashSet<[u8; 32]>>,
    /// Checks of one hash take turns, so a flood of logins as one user delays other users by one check only.
    turn: Mutex<()>,
}

impl Hash {
    /// Hashes with a new salt. Slow.
    pub fn new(digest: Digest) -> Result<Hash, String> {
        let salt = random()?;
        Ok(Hash {
            salt,
            hash: derive(salt, digest),
            known: digest.into(),
            wrong: Default::default(),
            turn: Mutex::default(),
        })
    }
    /// Reads its text.
    pub fn parse(text: &str) -> Option<Hash> {
        let (salt, hash) = text.strip_prefix(SCHEME)?.strip_prefix(':')?.split_once(':')?;
        Some(Hash {
            salt: array(salt)?,
            hash: Digest::parse(hash)?,
            known: OnceLock::new(),
            wrong: Default::default(),
            turn: Mutex::default(),
        })
    }
    /// Its salt, and the slow hash under that salt.
    pub(super) fn salted(&self) -> (Salt, Digest) {
        (self.salt, self.hash)
    }
    /// Whether it is the hash of this digest, if that is known without the slow function.
    pub fn recall(&self, digest: Digest) -> Option<bool> {
        match self.known.get() {
            Some(known) => Some(*known == digest),
            None => self.wrong().contains(&digest.0).then_some(false),
        }
    }
    /// Whether it is the hash of this digest. May be slow.
    pub fn matches(&self, digest: Digest) -> bool {
        self.recall(digest).unwrap_or_else(|| self.note(digest, derive(self.salt, digest)))
    }
    /// The same on another thread. All logins together use one core at most.
    pub async fn check(self: &Arc<Hash>, digest: Digest) -> bool {
        static CORES: Semaphore = Semaphore::const_new(1);
        let _turn = self.turn.lock().await;
        if let Some(is_right) = self.recall(digest) {
            return is_right;
        }
        let (core, hash) = (CORES.acquire().await, self.clone());
        // The work runs on if the client stops waiting, so it holds the permit and notes the result for the next login.
        let checked = tokio::task::spawn_blocking(move || (hash.matches(digest), core)).await;
        checked.is_ok_and(|(is_right, _)| is_right)
    }
    fn note(&self, digest: Digest, derived: Digest) -> bool {
        let is_right = derived == self.hash && *self.known.get_or_init(|| digest) == digest;
        let mut wrong = self.wrong();
        if is_right || wrong.len() >= WRONG_COUNT_MAX {
            *wrong = HashSet::new();
        }
        if !is_right {
            wrong.insert(digest.0);
        }
        is_right
    }
    fn wrong(&self) -> MutexGuard<'_, HashSet<[u8; 32]>> {
        self.wrong.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl PartialEq for Hash {
    fn eq(&self, other: &Hash) -> bool {
        self.salt == other.salt && self.hash == other.hash
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}:{}:{}", to_hex(&self.salt), to_hex(&self.hash.0))
    }
}

/// The slow hash.
pub(super) fn derive(salt: Salt, digest: Digest) -> Digest {
    let mut hash = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ROUNDS, &salt, &digest.0, &mut hash);
    Digest(hash)
}

fn array<const BYTES: usize>(text: &str) -> Option<[u8; BYTES]> {
    from_hex(text.as_bytes())?.try_into().ok()
}

/// Random bytes that are fit for secrets.
pub fn random<const BYTES: usize>() -> Result<[u8; BYTES], String> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes).map_err(|error| format!("the system gives no random numbers: {error}"))?;
    Ok(bytes)
}

/// The variable that holds the password, for a node and for the command line.
pub const PASSWORD_VARIABLE: &str = "KVORUM_PASSWORD";

/// A password in clear, which `Debug` does not show.
#[derive(Clone)]
pub struct Password(pub Vec<u8>);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl Password {
    /// Reads the value of [`PASSWORD_VARIABLE`]. As in a file, a line end after the password is no part of it: secrets of
    /// Kubernetes and `.env` files from Windows often have one.
    pub fn of_variable(value: OsString) -> Result<Password, String> {
        one_line(value.into_encoded_bytes())
            .map(Password)
            .map_err(|why| format!("{PASSWORD_VARIABLE}: {why}"))
    }
}

/// Where a node's own password comes from.
#[derive(Debug, Clone)]
pub enum PasswordSource {
    /// `--password-file`, which is read again when it changes.
    File(PathBuf),
    /// [`PASSWORD_VARIABLE`].
    Variable(Password),
}

/// The first line of the file, which has no other.
pub fn read_password(file: &Path) -> Result<Vec<u8>, Unusable> {
    use std::io::Read;
    let failed = |why: &dyn fmt::Display| format!("--password-file {}: {why}", file.display());
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file).map_err(|error| Unusable::of_file(failed(&error), &error))?;
    opened.take(BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(failed(&too_long()).into());
    }
    // Editors on Windows put a byte-order mark first. PowerShell writes UTF-16, and Notepad can.
    if let Some((encoding, mark_bytes)) = Encoding::for_bom(&bytes) {
        bytes.drain(..mark_bytes);
        if encoding != UTF_8 {
            // A line end that `echo` has appended in single bytes would be read as a letter.
            let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes);
            let text = text.filter(|_| !bytes.ends_with(b"\r\n"));
            let text = text.ok_or_else(|| failed(&"it begins like UTF-16, but is none: save it as UTF-8"))?;
            bytes = text.as_bytes().to_vec();
        }
    } else if looks_like_utf16(&bytes) {
        return Err(failed(&"it looks like UTF-16 without a byte-order mark: save it as UTF-8").into());
    }
    Ok(one_line(bytes).map_err(|why| failed(&why))?)
}

fn too_long() -> String {
    format!("a password has at most {BYTES_MAX} bytes")
}

/// Takes the line end off a password.
fn one_line(mut bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    for end in *b"\n\r" {
        bytes.pop_if(|last| *last == end);
    }
    if bytes.is_empty() || bytes.contains(&b'\n') {
        return Err("it holds the password on one line, and nothing else".into());
    }
    if bytes.len() as u64 > BYTES_MAX { Err(too_long()) } else { Ok(bytes) }
}

/// Warns of spaces after a password, which nobody sees in the file. They stay part of it, for clients may send them.
pub fn warning_about(place: impl fmt::Display, password: &[u8]) -> Option<String> {
    matches!(password.last(), Some(b' ' | b'\t'))
        .then(|| format!("the password in {place} ends with a space or a tab, which counts as part of it"))
}

/// Whether every second byte is a control character, as in UTF-16 of an alphabet. Some zeros alone prove nothing: a password
/// may be random bytes.
fn looks_like_utf16(bytes: &[u8]) -> bool {
    let has_controls_at = |place| bytes.iter().skip(place).step_by(2).all(|byte| *byte < b' ');
    bytes.len() >= 4 && (has_controls_at(0) || has_controls_at(1))
}

/// Whether two texts are the same, in a time that does not tell where they differ.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    let differ = one.iter().zip(other).fold(0, |differ, (a, b)| std::hint::black_box(differ | (a ^ b)));
    one.len() == other.len() && differ == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_utf16_is_read_as_typed_or_refused_by_name() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read_password(file.path())
        };
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let utf16 = |text: &str| text.encode_utf16().flat_map(order).collect::<Vec<u8>>();
            for text in ["\u{feff}s3crét 암호", "\u{feff}s3crét 암호\r\n"] {
                assert_eq!(read(&utf16(text)).unwrap(), "s3crét 암호".as_bytes());
            }
            let marked = utf16("\u{feff}s3cret");
            let broken = [marked[..7].to_vec(), [&marked[..], b"\r\n"].concat()];
            for bytes in ["s3cret", "s3cret\r\n", "пароль"].map(utf16).into_iter().chain(broken) {
                assert!(read(&bytes).unwrap_err().message.contains("UTF-16"), "{bytes:?}");
            }
        }
        assert_eq!(read(b"\x9c\0\x01\xf7").unwrap(), b"\x9c\0\x01\xf7");
    }

    #[test]
    fn a_wrong_password_costs_one_slow_hash_and_only_so_many_are_remembered() {
        let (old, right) = (Digest::of(b"old"), Digest::of(b"right"));
        let hash = Hash::parse(&Hash::new(right).unwrap().to_string()).unwrap();
        assert_eq!(hash.recall(old), None);
        assert!(!hash.matches(old));
        assert_eq!((hash.recall(old), hash.recall(right)), (Some(false), None));
        for number in 0..3 * WRONG_COUNT_MAX {
            assert!(!hash.note(Digest::of(&number.to_le_bytes()), old));
            assert!(hash.wrong().len() <= WRONG_COUNT_MAX);
        }
        assert!(hash.matches(right) && hash.wrong().is_empty());
        assert_eq!((hash.recall(old), hash.recall(right)), (Some(false), Some(true)));
    }
}
