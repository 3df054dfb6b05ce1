//! A user as a list names it: which passwords log it in, and which commands it may run.

use super::rows::ask;
use crate::node::Node;
use crate::resp::Reply;
use serde::{Deserialize, Serialize};

/// A user that the cluster has or had.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct User {
    /// Its name.
    pub user: String,
    /// Whether `ACL DELUSER` has removed it.
    pub is_deleted: bool,
    /// Each of these logs it in.
    pub passwords: Vec<String>,
    /// None of these does.
    pub refused: Vec<String>,
    /// Commands that it may run, with blanks between the words. They change nothing.
    pub may: Vec<String>,
    /// Commands that are answered with `-NOPERM`.
    pub may_not: Vec<String>,
}

impl User {
    /// Tries each password and each command at this node.
    pub(super) fn check(&self, node: &Node) {
        let name = &self.user;
        let mut client = node.client();
        let mut say =
            |words: &[&str]| ask(&mut client, &words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
        for password in &self.refused {
            let reply = say(&["AUTH", name, password]);
            assert!(reply.error().starts_with("WRONGPASS"), "{name} with {password}: {reply:?}");
        }
        for password in &self.passwords {
            assert_eq!(say(&["AUTH", name, password]), Reply::ok(), "{name} with {password}");
        }
        for command in &self.may {
            assert_eq!(say(&command.split(' ').collect::<Vec<_>>()).error(), "", "{name} may {command}");
        }
        for command in &self.may_not {
            let reply = say(&command.split(' ').collect::<Vec<_>>());
            assert!(reply.error().starts_with("NOPERM"), "{name} may not {command}: {reply:?}");
        }
    }
}
