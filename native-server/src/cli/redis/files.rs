//! Finds the dumps and append-only files (AOFs) of Redis servers. It only reads names, manifests and the first bytes of files.
//!
//! A Redis with `appendonly yes` loads its AOF and ignores its dump, which lacks the writes since it was saved. So an AOF wins here too.
//! Since Redis 7.0 an AOF has several parts, which a manifest lists, in a folder of their own. Before, it was one file.

use super::rdb::{HEAD_BYTES, Head};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The folders of shards are looked for so many levels below the given one.
const DEPTH_MAX: u32 = 3;
const EXTENSIONS: [&str; 3] = ["rdb", "aof", "manifest"];
const MANIFEST_BYTES_MAX: u64 = 1 << 20;
/// An AOF without an RDB head begins with this command.
const FIRST_COMMAND: &[u8] = b"*2\r\n$6\r\nSELECT\r\n";

/// How the data of a server is stored.
#[derive(Debug, PartialEq, Eq)]
pub enum Form {
    Dump,
    /// An AOF in one file.
    Aof,
    /// The manifest of an AOF, with the parts that a server loads.
    Manifest(Vec<PathBuf>),
}

/// The data of one server.
#[derive(Debug)]
pub struct Dataset {
    pub path: PathBuf,
    pub form: Form,
    /// `None` for an AOF that has only commands.
    pub head: Option<Head>,
}

/// What was found at a path.
#[derive(Debug, Default)]
pub struct Files {
    /// One for each server.
    pub datasets: Vec<Dataset>,
    /// Dumps that lie beside an AOF, and so are not loaded.
    pub superseded: Vec<Dataset>,
    /// What may have data too: further files of a Redis beside those, and folders among those of shards.
    pub others: Vec<PathBuf>,
    /// The user has named a folder, and so all that is in it.
    pub is_folder: bool,
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{} cannot be read: {error}", path.display())
}

fn first_bytes(path: &Path, count: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    File::open(path).and_then(|file| file.take(count).read_to_end(&mut bytes)).map_err(unreadable(path))?;
    Ok(bytes)
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|its| its.eq_ignore_ascii_case(extension))
}

/// Whether it has the name of a part of an AOF, such as `appendonly.aof.1.incr.aof`.
fn is_part(path: &Path) -> bool {
    let name = name_of(path);
    let stem = [".base.rdb", ".base.aof", ".incr.aof"].iter().find_map(|end| name.strip_suffix(end));
    stem.and_then(|stem| stem.rsplit_once('.')).is_some_and(|(_, number)| number.parse::<u64>().is_ok())
}

fn without_manifest(part: &Path) -> String {
    format!("{} is only a part of an AOF, and its manifest is missing: get the whole folder", part.display())
}

/// Reads the first word of a manifest's line. Redis quotes a name with blanks or odd bytes as C does.
fn take_word(rest: &mut &[u8]) -> Option<Vec<u8>> {
    *rest = rest.trim_ascii_start();
    let Some(quoted) = rest.strip_prefix(b"\"") else {
        let length = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
        return rest.split_off(..length).filter(|word| !word.is_empty()).map(Vec::from);
    };
    *rest = quoted;
    let mut word = Vec::new();
    loop {
        word.push(match *rest.split_off_first()? {
            b'"' => return Some(word),
            b'\\' => match *rest.split_off_first()? {
                b'x' => u8::from_str_radix(str::from_utf8(rest.split_off(..2)?).ok()?, 16).ok()?,
                b'a' => 7,
                b'b' => 8,
                b't' => b'\t',
                b'n' => b'\n',
                b'r' => b'\r',
                byte => byte,
            },
            byte => byte,
        });
    }
}

/// The names of the parts that a server loads, in their order. `None` unless the text is a manifest.
fn parts_in(manifest: &[u8]) -> Option<Vec<OsString>> {
    let mut names = Vec::new();
    for mut line in manifest.split(|byte| *byte == b'\n').filter(|line| !matches!(line, [] | [b'#', ..])) {
        let words: Vec<Vec<u8>> = std::iter::from_fn(|| take_word(&mut line)).collect();
        let field =
            |name: &[u8]| words.as_chunks::<2>().0.iter().find(|pair| pair[0] == name).map(|pair| &pair[1]);
        let name = field(b"file").filter(|name| !name.contains(&b'/'))?;
        // The type `h` is for parts that a rewrite has replaced.
        names.extend((field(b"type")? != b"h").then(|| OsString::from_vec(name.clone())));
    }
    Some(names).filter(|names| !names.is_empty())
}

impl Dataset {
    /// A dump or an AOF in one file. `None` if it is neither.
    fn of_file(path: &Path) -> Result<Option<Dataset>, String> {
        let bytes = first_bytes(path, HEAD_BYTES)?;
        let head = Head::parse(&bytes);
        let form = match &head {
            _ if has_extension(path, "aof") || bytes.starts_with(FIRST_COMMAND) => Form::Aof,
            Some(head) if head.begins_aof => Form::Aof,
            Some(_) => Form::Dump,
            None if has_extension(path, "rdb") => {
                return Err(format!(
                    "{} is no RDB file, which begins with REDIS or VALKEY. If it is compressed, unpack it",
                    path.display()
                ));
            }
            None => return Ok(None),
        };
        Ok(Some(Dataset { path: path.into(), form, head }))
    }

    /// `None` if it is the manifest of something else.
    fn of_manifest(path: &Path) -> Result<Option<Dataset>, String> {
        let Some(names) = parts_in(&first_bytes(path, MANIFEST_BYTES_MAX)?) else {
            return match name_of(path).ends_with(".aof.manifest") {
                true => Err(format!("{} is damaged: it does not list the parts of an AOF", path.display())),
                false => Ok(None),
            };
        };
        let parts: Vec<PathBuf> = names.iter().map(|name| path.with_file_name(name)).collect();
        if let Some(part) = parts.iter().find(|part| !part.is_file()) {
            return Err(format!(
                "the AOF is incomplete: {} lists {}, which is missing",
                path.display(),
                part.display()
            ));
        }
        let head = Head::parse(&first_bytes(&parts[0], HEAD_BYTES)?);
        Ok(Some(Dataset { path: path.into(), form: Form::Manifest(parts), head }))
    }

    /// The files that have its data, in their order.
    pub fn parts(&self) -> &[PathBuf] {
        if let Form::Manifest(parts) = &self.form { parts } else { std::slice::from_ref(&self.path) }
    }

    /// Whether it was saved after the last change of each of these AOFs. A copy of an AOF can only seem newer than it is.
    pub fn is_newer_than(&self, aofs: &[Dataset]) -> bool {
        let changed_at = |part: &PathBuf| part.metadata().and_then(|it| it.modified());
        let is_after = |saved_at: SystemTime| {
            aofs.iter().flat_map(Dataset::parts).all(|part| changed_at(part).is_ok_and(|at| at < saved_at))
        };
        self.head.as_ref().and_then(|head| head.saved_at).is_some_and(is_after)
    }
}

/// What lies in one folder, sorted, without the files that a Redis has not finished.
struct Listing {
    files: Vec<PathBuf>,
    folders: Vec<PathBuf>,
    /// Links that lead nowhere.
    broken: Vec<PathBuf>,
}

impl Listing {
    fn of(folder: &Path) -> Result<Listing, String> {
        let paths = folder.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> = paths.map_err(unreadable(folder))?;
        paths.sort();
        let (mut folders, mut files): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| path.is_dir());
        folders.retain(|path| name_of(path) != "lost+found");
        let broken = files.iter().filter(|path| !path.exists()).cloned().collect();
        files.retain(|path| path.is_file() && !name_of(path).starts_with("temp-"));
        Ok(Listing { files, folders, broken })
    }

    fn named(&self, extension: &str) -> impl Iterator<Item = &PathBuf> {
        self.files.iter().filter(move |path| has_extension(path, extension) && !is_part(path))
    }

    fn manifests(&self) -> Result<Vec<Dataset>, String> {
        let found = self.named("manifest").filter_map(|path| Dataset::of_manifest(path).transpose());
        let found = found.collect::<Result<Vec<_>, _>>()?;
        match self.files.iter().find(|path| is_part(path)) {
            Some(part) if found.is_empty() => Err(without_manifest(part)),
            _ => Ok(found),
        }
    }

    /// The AOFs of a server that works in this folder.
    fn aofs(&self) -> Result<Vec<Dataset>, String> {
        let mut aofs = self.manifests()?;
        for path in self.named("aof") {
            if !aofs.iter().any(|aof| aof.parts().contains(path)) {
                aofs.extend(Dataset::of_file(path)?);
            }
        }
        for folder in &self.folders {
            match Listing::of(folder) {
                Ok(listing) => aofs.extend(listing.manifests()?),
                Err(why) if name_of(folder).starts_with("appendonly") => return Err(why),
                // A dump may lie anywhere, also beside the folders of other accounts.
                Err(_) => {}
            }
        }
        Ok(aofs)
    }

    fn dumps(&self) -> Result<Vec<Dataset>, String> {
        self.named("rdb").filter_map(|path| Dataset::of_file(path).transpose()).collect()
    }

    /// Adds the dumps and AOFs without their usual extension to those with it. Beside one of their kind that has it they are only
    /// named, for they may be older copies. So are packed files.
    fn with_unusual(&self, mut aofs: Vec<Dataset>, mut dumps: Vec<Dataset>) -> Files {
        let (has_aof, has_dump, mut others) = (!aofs.is_empty(), !dumps.is_empty(), self.broken.clone());
        let is_usual = |path: &Path| EXTENSIONS.iter().any(|extension| has_extension(path, extension));
        for path in self.files.iter().filter(|path| !is_usual(path)) {
            match Dataset::of_file(path).ok().flatten() {
                Some(dump) if dump.form == Form::Dump && !has_dump => dumps.push(dump),
                Some(aof) if aof.form == Form::Aof && !has_aof => aofs.push(aof),
                None if !name_of(path).contains(".rdb.") && !name_of(path).contains(".aof.") => {}
                _ => others.push(path.clone()),
            }
        }
        Files { others, ..Files::of_server(aofs, dumps) }
    }
}

impl Files {
    /// Those with the usual names in the folder of a running server.
    pub fn of_running(folder: &Path) -> Result<Files, String> {
        let listing = Listing::of(folder)?;
        Ok(Files::of_server(listing.aofs()?, listing.dumps()?))
    }

    /// Those of the servers that work in this folder, or else in the folders below it, down to so many levels.
    fn of_folder(folder: &Path, depth: u32) -> Result<Files, String> {
        let listing = Listing::of(folder)?;
        let mut files = listing.with_unusual(listing.aofs()?, listing.dumps()?);
        let is_of_server = !files.datasets.is_empty();
        for folder in listing.folders.iter().filter(|_| depth > 0) {
            let below = Files::of_folder(folder, depth - 1);
            if is_of_server {
                let paths = below.into_iter().flat_map(|below| below.datasets).map(|it| it.path);
                files.others.extend(paths.filter(|path| files.datasets.iter().all(|it| it.path != *path)));
            } else {
                let Files { datasets, superseded, others, .. } = below?;
                files.others.extend(if datasets.is_empty() { vec![folder.clone()] } else { others });
                files.datasets.extend(datasets);
                files.superseded.extend(superseded);
            }
        }
        Ok(files)
    }

    fn of_server(aofs: Vec<Dataset>, dumps: Vec<Dataset>) -> Files {
        let (datasets, superseded) = if aofs.is_empty() { (dumps, Vec::new()) } else { (aofs, dumps) };
        Files { datasets, superseded, ..Files::default() }
    }

    /// What the user means by this path. `None` if it is neither a folder nor a file of a Redis.
    pub fn find(path: &Path) -> Result<Option<Files>, String> {
        let Ok(path) = &std::path::absolute(path) else { return Ok(None) };
        if path.is_dir() {
            let files = Files::of_folder(path, DEPTH_MAX)?;
            return match files.datasets.is_empty() {
                true => Err(format!(
                    "{} is a folder, and has no dump (.rdb) and no AOF of a Redis",
                    path.display()
                )),
                false => Ok(Some(Files { is_folder: true, ..files })),
            };
        }
        let is_named = EXTENSIONS.iter().any(|extension| has_extension(path, extension));
        match path.metadata() {
            Err(error) if is_named || path.extension().is_none() => return Err(unreadable(path)(error)),
            Ok(it) if it.is_file() => {}
            _ => return Ok(None),
        }
        let only = |datasets| Files::of_server(datasets, Vec::new());
        if has_extension(path, "manifest") {
            return Ok(Dataset::of_manifest(path)?.map(|aof| only(vec![aof])));
        }
        let Some(given) = Dataset::of_file(path)? else { return Ok(None) };
        let beside = Listing::of(path.parent().unwrap_or(path))?;
        if given.form == Form::Dump && !is_part(path) {
            let mut files = beside.with_unusual(beside.aofs()?, vec![given]);
            files.others.extend(beside.named("rdb").cloned());
            files.others.retain(|other| other != path);
            return Ok(Some(files));
        }
        match beside.manifests()?.into_iter().find(|aof| aof.parts().contains(path)) {
            Some(aof) => Ok(Some(only(vec![aof]))),
            None if is_part(path) => {
                Err(format!("{} is a part of an AOF that no manifest lists: give its folder", path.display()))
            }
            None => Ok(Some(only(vec![given]))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_manifest_lists_the_parts_that_are_in_use() {
        let text = b"# a remark\nfile \"a b\\\"\\xc3\\xa9.2.base.rdb\" seq 2 type b\nfile old seq 1 type h\n\
            file it's.3.incr.aof seq 3 type i startoffset 0\n";
        assert_eq!(parts_in(text).unwrap(), ["a b\"é.2.base.rdb", "it's.3.incr.aof"]);
        for text in ["", "<assembly/>", "file ../up seq 1 type b", "file \"open seq 1 type b", "file a seq 1"]
        {
            assert_eq!(parts_in(text.as_bytes()), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_manifest_names_a_file_of_another_folder(name in r#"["\\x2f/a ]{0,12}"#, rest: Vec<u8>) {
            let names = parts_in(&[format!("file {name} type b ").as_bytes(), &rest].concat());
            prop_assert!(names.iter().flatten().all(|name| !name.as_encoded_bytes().contains(&b'/')));
        }
    }
}
