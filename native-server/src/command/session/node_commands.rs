//! What a connection remembers of the `SCRIPT`, `CONFIG`, `CLIENT` and `ACL` commands in its open `MULTI`.

use crate::command::arguments::{CommandError, err};
use bytes::Bytes;
use std::collections::BTreeSet;

/// `EXEC` answers them all in one turn of its data thread.
const COUNT_MAX: usize = 10_000;

/// Counts those commands, and knows which scripts they will load.
#[derive(Debug, Default)]
pub struct NodeCommands {
    count: usize,
    script_names: BTreeSet<Vec<u8>>,
}

impl NodeCommands {
    /// Adds a command, with the name of its script if it is a `SCRIPT LOAD`.
    pub fn add(&mut self, script_name: Option<Bytes>) -> Result<(), CommandError> {
        if self.count == COUNT_MAX {
            return Err(err(format!(
                "a transaction is limited to {COUNT_MAX} SCRIPT, CONFIG, CLIENT and ACL commands"
            )));
        }
        self.count += 1;
        self.script_names.extend(script_name.map(Vec::from));
        Ok(())
    }

    /// Whether one of them loads the script of that name, in any case.
    pub fn loads(&self, script_name: &[u8]) -> bool {
        self.script_names.contains(&script_name.to_ascii_lowercase())
    }
}
