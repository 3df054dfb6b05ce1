//! Reads and changes the function libraries of a cluster, for imports, exports and restores.

use super::client::{Answer, Client, patiently};
use super::options::AdminOptions;
use crate::api::libraries::ListedLibrary;
use crate::api::percent::percent_encode;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The code of libraries by their names.
pub type Codes = BTreeMap<String, Bytes>;

/// Returns the libraries of a cluster.
pub fn list(admin: &AdminOptions) -> Result<Codes, String> {
    let client = Client::new(admin);
    let listed: Vec<ListedLibrary> = patiently(|| client.get("/functions"))?.read()?;
    listed.into_iter().map(|library| library.code().map(|code| (library.name, code.into()))).collect()
}

/// Loads libraries in place of any of the same names. `Err` has a line for each one that is refused.
pub fn load(admin: &AdminOptions, codes: &Codes) -> Result<(), String> {
    let all: Vec<_> = codes.iter().map(|(name, code)| ListedLibrary::new(name.as_bytes(), code)).collect();
    if all.is_empty() {
        return Ok(());
    }
    let client = Client::new(admin);
    let post = |libraries: &[ListedLibrary]| {
        let body = serde_json::to_vec(libraries).map_err(|error| error.to_string())?;
        patiently(|| client.post("/functions", &body))
    };
    // Together they are one decision, and can swap functions. Only if some are at fault do they go one by one.
    match post(&all) {
        Ok(answer) if matches!(answer.status, 400 | 413) => {}
        answer => return answer.and_then(done).map_err(|why| format!("\n  {why}")),
    }
    let refusal = |library: &ListedLibrary| {
        let loaded = post(std::slice::from_ref(library)).and_then(done);
        loaded.err().map(|why| format!("\n  {}: {why}", library.name.escape_debug()))
    };
    match all.iter().filter_map(refusal).collect::<String>() {
        refusals if refusals.is_empty() => Ok(()),
        refusals => Err(format!(
            "{refusals}\nIf another library of the cluster is in the way, FUNCTION DELETE removes it."
        )),
    }
}

/// Deletes a library, unless it is gone.
pub fn delete(admin: &AdminOptions, name: &str) -> Result<(), String> {
    let (client, path) = (Client::new(admin), format!("/functions/{}", percent_encode(name.as_bytes())));
    patiently(|| client.delete(&path)).and_then(done)
}

fn done(answer: Answer) -> Result<(), String> {
    answer.done().map(drop)
}

/// Such as `2 function libraries`.
pub fn counted(count: usize) -> String {
    format!("{count} function {}", if count == 1 { "library" } else { "libraries" })
}
