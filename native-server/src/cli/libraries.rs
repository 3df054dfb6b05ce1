//! Reads and loads the function libraries of a cluster, for imports, exports and restores.

use super::client::{Answer, Client, patiently};
use super::options::AdminOptions;
use crate::api::libraries::ListedLibrary;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The code of libraries by their names.
pub type Codes = BTreeMap<String, Bytes>;

/// Returns the libraries of a cluster. A node of a release without functions has none.
pub fn list(admin: &AdminOptions) -> Result<Codes, String> {
    let client = Client::new(admin);
    let answer = patiently(|| client.get("/functions"))?;
    let listed: Vec<ListedLibrary> = if answer.status == 404 { Vec::new() } else { answer.read()? };
    listed.into_iter().map(|library| library.code().map(|code| (library.name, code.into()))).collect()
}

/// Loads libraries in place of any of the same names. `Err` has a line for each one that is refused.
pub fn load(admin: &AdminOptions, mut codes: Codes) -> Result<(), String> {
    let client = Client::new(admin);
    loop {
        let (count, mut refusals) = (codes.len(), String::new());
        codes.retain(|name, code| {
            let loaded = patiently(|| client.post("/functions", code)).and_then(done);
            loaded.inspect_err(|why| refusals += &format!("\n  {}: {why}", name.escape_debug())).is_err()
        });
        // A library may be refused only until another one has given up the name of a function, or its bytes.
        match codes.len() {
            0 => return Ok(()),
            left if left == count => return Err(refusals),
            _ => {}
        }
    }
}

fn done(answer: Answer) -> Result<(), String> {
    match answer.status {
        404 | 405 => Err("the node runs a release without functions".into()),
        _ => answer.done().map(drop),
    }
}

/// Such as `2 function libraries`.
pub fn counted(count: usize) -> String {
    format!("{count} function {}", if count == 1 { "library" } else { "libraries" })
}
