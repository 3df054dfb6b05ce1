//! The code of a function library that a client wants loaded, and what its first line says: `#!lua name=NAME`.

use super::lua::functions::{LOAD_TIME_MAX, compile};
use crate::command::arguments::{CommandError, err, is};
use bytes::Bytes;
use kvorum_core::command::LibrarySource;
use kvorum_core::ring::{LIBRARY_BYTES_MAX, Library, LibraryError};

const INVALID: &str = "Invalid library metadata";

/// Reads the first line, with the errors of Redis.
pub fn parse_library(code: &[u8]) -> Result<LibrarySource, CommandError> {
    if code.len() > LIBRARY_BYTES_MAX {
        return Err(err(LibraryError::TooLarge(code.len()).to_string()));
    }
    let rest = code.strip_prefix(b"#!").ok_or_else(|| err("Missing library metadata"))?;
    let end = rest.iter().position(|byte| *byte == b'\n').ok_or_else(|| err(INVALID))?;
    let mut words = rest[..end].split(u8::is_ascii_whitespace);
    let (engine, mut name) = (words.next().unwrap_or_default(), None);
    for word in words.filter(|word| !word.is_empty()) {
        let Some((_, value)) = word.split_at_checked(5).filter(|(key, _)| is(key, "name=")) else {
            return Err(err(format!("Invalid metadata value given: {}", word.escape_ascii())));
        };
        if name.replace(without_quotes(value)?).is_some() {
            return Err(err("Invalid metadata value, name argument was given multiple times"));
        }
    }
    let name = name.ok_or_else(|| err("Library name was not given"))?;
    if name.is_empty() || !name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_') {
        return Err(err(
            "Library names can only contain letters, numbers, or underscores(_) and must be at least one \
             character long",
        ));
    }
    if !is(engine, "lua") {
        return Err(err(format!("Engine '{}' not found", engine.escape_ascii())));
    }
    Ok(LibrarySource { name: Bytes::copy_from_slice(name), code: Bytes::copy_from_slice(code) })
}

/// Runs the code, and notes what it registers. That may take long, so no data thread does it.
pub fn compile_library(source: LibrarySource) -> Result<Library, CommandError> {
    compile(source.name, source.code, LOAD_TIME_MAX).map_err(err)
}

fn without_quotes(value: &[u8]) -> Result<&[u8], CommandError> {
    match value {
        [first @ (b'"' | b'\''), inner @ .., last] if first == last => Ok(inner),
        [b'"' | b'\'', ..] => Err(err(INVALID)),
        _ => Ok(value),
    }
}
