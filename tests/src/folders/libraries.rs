//! The function libraries that a list names, and how a client compares them with what a node has.

use super::rows::ask;
use crate::conversation::shown;
use crate::resp::{Client, Reply};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A function library.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Library {
    /// Its name.
    pub library: String,
    /// Its whole code.
    pub code: String,
    /// The name, the description and the flags of each function, as `FUNCTION LIST` shows them.
    pub functions: BTreeSet<String>,
    /// The answer to each of these commands in a strong keyspace. They leave no key behind.
    pub calls: BTreeMap<String, String>,
}

impl Library {
    /// Loads the code in place of any library of the same name, and tries the calls.
    pub fn load(client: &mut Client, code: &str, calls: &[(&str, &str)]) -> Library {
        let loaded = ask(client, &[b"FUNCTION", b"LOAD", b"REPLACE", code.as_bytes()]);
        let mut all = Library::all(client).into_iter();
        let mut library = all.find(|it| Reply::bulk(&it.library) == loaded).expect("the library is listed");
        library.calls = calls.iter().map(|(call, answer)| (call.to_string(), answer.to_string())).collect();
        library.call(client);
        library
    }

    /// What the node lists, without calls.
    fn all(client: &mut Client) -> Vec<Library> {
        let listed = ask(client, &[b"FUNCTION", b"LIST", b"WITHCODE"]);
        let library = |reply: &Reply| {
            Some(Library {
                library: reply.field("library_name")?.text()?,
                code: reply.field("library_code")?.text()?,
                functions: reply.field("functions")?.items().iter().map(shown).collect(),
                calls: BTreeMap::new(),
            })
        };
        listed.items().iter().map(|reply| library(reply).expect("it has all fields")).collect()
    }

    fn call(&self, client: &mut Client) {
        for (call, answer) in &self.calls {
            let reply = ask(client, &call.split(' ').map(str::as_bytes).collect::<Vec<_>>());
            assert_eq!(shown(&reply), *answer, "the answer to {call}: {reply:?}");
        }
    }
}

/// Compares the libraries with those of the client's node, and calls their functions.
pub(super) fn check(libraries: &[Library], client: &mut Client) {
    // The calls come first, because a node that lags may list outdated libraries.
    libraries.iter().for_each(|library| library.call(client));
    let described = |all: &[Library]| -> BTreeSet<_> {
        all.iter().map(|it| (it.library.clone(), it.code.clone(), it.functions.clone())).collect()
    };
    assert_eq!(described(&Library::all(client)), described(libraries), "the libraries differ");
}

/// Adds or replaces a library whose function returns `text`, and notes it.
pub(super) fn change(libraries: &mut Vec<Library>, client: &mut Client, text: &str) {
    let code = format!("#!lua name=later\nredis.register_function('later', function() return '{text}' end)");
    libraries.retain(|it| it.library != "later");
    libraries.push(Library::load(client, &code, &[("FCALL later 1 key", text)]));
}
