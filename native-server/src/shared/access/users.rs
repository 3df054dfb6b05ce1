//! The users of a cluster as its topology holds them, and changes of them.
//!
//! ```text
//! key 9f…                        the secret with which members log in at each other's admin ports
//! change 8127                    one line for each recent change, oldest first
//! user ann 8127 on ~* +@all      name, id, rules
//! ```
//!
//! This text is part of topology format 4. A new kind of line or rule needs a new format.

use super::DEFAULT;
use super::password::random;
use super::rule::Rule;
use super::user::User;
use kvorum_core::base::to_hex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Most bytes of the text, about 1,500 users: every change of the topology carries it.
const BYTES_MAX: usize = 256 << 10;
/// How many changes are remembered: more than can be decided while one client waits for its answer.
const CHANGE_COUNT_MAX: usize = 256;

const UNREADABLE: &str = "the users of the cluster cannot be read";

/// What an operator asks for.
#[derive(Debug, Clone)]
pub enum Change {
    /// Applies rules to a user, which is made if it does not exist.
    Set(String, Vec<Rule>),
    /// Deletes users.
    Delete(Vec<String>),
    /// Makes those users of a backup that do not exist. `default` counts as missing until it is changed.
    Add(Vec<Arc<User>>),
}

/// The users that the cluster has decided. `default` is among them once it differs from that of a node without a password.
#[derive(Clone, Default)]
pub struct Users {
    pub(super) key: Option<String>,
    changes: VecDeque<u64>,
    pub(super) by_name: BTreeMap<String, Arc<User>>,
}

impl Users {
    /// Reads the text; `None` if it is not that of users.
    pub fn decode(bytes: &[u8]) -> Option<Users> {
        let mut users = Users::default();
        for line in std::str::from_utf8(bytes).ok()?.lines() {
            match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
                ["key", key] => users.key = Some(key.into()),
                ["change", id] => users.changes.push_back(id.parse().ok()?),
                ["user", name, id, rules] => {
                    users.by_name.insert(name.into(), User::parse(name, id.parse().ok()?, rules)?.into());
                }
                _ => return None,
            }
        }
        Some(users)
    }
    fn of(user: &User) -> Users {
        Users { by_name: [(user.name.clone(), user.clone().into())].into(), ..Users::default() }
    }
    /// The text, unless it is too long.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        let line = |user: &Arc<User>| format!("user {} {} {}\n", user.name, user.id, user.rules());
        let users: String = self.by_name.values().map(line).collect();
        if users.len() > BYTES_MAX {
            return Err(format!("the rules of all users together have at most {BYTES_MAX} bytes"));
        }
        let key = self.key.iter().map(|key| format!("key {key}\n"));
        let changes = self.changes.iter().map(|id| format!("change {id}\n"));
        Ok(key.chain(changes).chain([users]).collect::<String>().into())
    }
    /// The text without the members' secret.
    pub fn without_secret(text: &[u8]) -> Result<Vec<u8>, String> {
        Users { key: None, ..Users::decode(text).ok_or(UNREADABLE)? }.encode()
    }
    /// The text with a new secret, if it has users and none.
    pub fn with_secret(text: &[u8]) -> Result<Vec<u8>, String> {
        let users = Users::decode(text).ok_or(UNREADABLE)?;
        if text.is_empty() || users.key.is_some() {
            return Ok(text.into());
        }
        Users { key: Some(to_hex(&random::<32>()?)), ..users }.encode()
    }
    /// All of them, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values()
    }
    /// Whether the change of that id was decided.
    pub fn includes(&self, id: u64) -> bool {
        self.changes.contains(&id)
    }
    /// The user `default` on a node with or without a password file. A node with a file always asks for a password.
    pub fn default_user(&self, has_password: bool) -> User {
        let mut user = match self.by_name.get(DEFAULT) {
            Some(user) => User::clone(user),
            None => User::parse(DEFAULT, 0, "on nopass ~* +@all").expect("these are rules"),
        };
        if has_password && user.takes_any_password {
            (user.takes_any_password, user.takes_password_file) = (false, true);
        }
        user
    }
    /// Whether `default` differs from that of a new cluster, on a node with or without a password.
    pub fn has_changed_default(&self, has_password: bool) -> bool {
        let user = self.default_user(has_password);
        let has_first_login = if has_password { user.takes_password_file } else { user.takes_any_password };
        !(user.is_on && user.is_unrestricted() && user.passwords.is_empty() && has_first_login)
    }
    /// Whether these users have one of that name that a restore leaves alone.
    pub fn keeps(&self, name: &str, has_password: bool) -> bool {
        if name == DEFAULT { self.has_changed_default(has_password) } else { self.by_name.contains_key(name) }
    }
    /// Applies a change under a random id, and returns how many users it concerned. Slow if it has passwords.
    pub fn apply(&mut self, id: u64, change: &Change, has_password: bool) -> Result<usize, String> {
        let count = match change {
            Change::Set(name, rules) => {
                let mut user = match self.by_name.get(name) {
                    _ if name == DEFAULT => self.default_user(has_password),
                    Some(user) => User::clone(user),
                    None => User::new(name, id),
                };
                rules.iter().try_for_each(|rule| user.apply(rule))?;
                self.by_name.insert(name.clone(), user.into());
                1
            }
            Change::Delete(names) => names.iter().filter(|name| self.by_name.remove(*name).is_some()).count(),
            Change::Add(users) => {
                let mut count = 0;
                for user in users {
                    if self.keeps(&user.name, has_password) {
                        continue;
                    }
                    let mut user = User::clone(user);
                    if user.name == DEFAULT {
                        // Clients that came in while it was open must not see what is restored.
                        let is_closing = Users::of(&user).has_changed_default(has_password);
                        user.id = if is_closing { id } else { self.default_user(has_password).id };
                    }
                    self.by_name.insert(user.name.clone(), user.into());
                    count += 1;
                }
                count
            }
        };
        // Redis forgets such a mistake at its next start. A cluster does not.
        let can_manage = |user: &User| {
            let has_password = user.takes_any_password
                || user.takes_password_file && has_password
                || !user.passwords.is_empty();
            user.is_on && has_password && user.is_admin()
        };
        if !can_manage(&self.default_user(has_password)) && !self.iter().any(|user| can_manage(user)) {
            let advice = match change {
                Change::Add(_) => ", or give the nodes a password with KVORUM_PASSWORD or --password-file",
                _ => "",
            };
            return Err(format!(
                "no user would be left that can log in and run ACL SETUSER; make one first{advice}"
            ));
        }
        if has_password {
            // From now on a node that is started without the file is closed too.
            self.by_name.insert(DEFAULT.into(), self.default_user(true).into());
        }
        self.key.get_or_insert(to_hex(&random::<32>()?));
        self.changes.push_back(id);
        if self.changes.len() > CHANGE_COUNT_MAX {
            self.changes.pop_front();
        }
        Ok(count)
    }
    /// Takes over what was learned about the passwords that stay, so that their logins stay fast.
    pub(super) fn inherit(&mut self, before: &Users) {
        for (name, user) in &mut self.by_name {
            let Some(before) = before.by_name.get(name) else { continue };
            for hash in &mut Arc::make_mut(user).passwords {
                if let Some(known) = before.passwords.iter().find(|known| *known == hash) {
                    *hash = known.clone();
                }
            }
        }
    }
}
