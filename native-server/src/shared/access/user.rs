//! A user: its passwords, and the commands, keys and channels that it may use.

use super::DEFAULT;
use super::password::Hash;
use super::rule::{KeyUse, Rule, Secret};
use crate::shared::pubsub::Topic;
use kvorum_core::base::glob_matches;
use std::sync::Arc;

/// Most passwords of a user: a wrong login may cost a slow hash for each.
const PASSWORD_COUNT_MAX: usize = 8;

/// A user of the cluster. A new one is disabled and may do nothing.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct User {
    /// One word.
    pub name: String,
    /// Tells it from a deleted user of the same name, whose connections must not live on.
    pub(super) id: u64,
    pub(super) is_on: bool,
    pub(super) takes_any_password: bool,
    pub(super) takes_password_file: bool,
    pub(super) passwords: Vec<Arc<Hash>>,
    keys: Vec<(KeyUse, String)>,
    channels: Vec<String>,
    /// It has all channels by [`User::is_due_all_channels`], and no rule says so.
    has_implied_channels: bool,
    /// Decides for commands that no entry of `commands` matches.
    has_all_commands: bool,
    /// The last entry that matches decides.
    commands: Vec<(bool, String)>,
}

impl User {
    /// Whether the password of `--password-file` logs it in.
    pub fn logs_in_by_file(&self) -> bool {
        self.is_on && self.takes_password_file
    }

    pub(super) fn new(name: &str, id: u64) -> User {
        User { name: name.into(), id, ..User::default() }
    }
    /// Reads what [`User::rules`] wrote.
    pub(super) fn parse(name: &str, id: u64, rules: &str) -> Option<User> {
        let mut user = User::new(name, id);
        for word in rules.split(' ') {
            user.apply(&Rule::parse(word.as_bytes()).ok()?).ok()?;
        }
        if user.is_due_all_channels()
            && user.channels.is_empty()
            && !rules.split(' ').any(|word| word == "resetchannels")
        {
            (user.channels, user.has_implied_channels) = (vec!["*".into()], true);
        }
        Some(user)
    }
    /// Whether it has all channels if its stored rules say nothing of them, as those of format 1 never do.
    fn is_due_all_channels(&self) -> bool {
        self.name == DEFAULT || self.has_all_commands_and_keys()
    }
    fn has_all_commands_and_keys(&self) -> bool {
        self.has_all_commands && self.commands.is_empty() && self.may_use_all(KeyUse::BOTH)
    }
    /// Applies a rule. Slow if it has a password that is not hashed yet.
    pub(super) fn apply(&mut self, rule: &Rule) -> Result<(), String> {
        match rule {
            Rule::Enable(is_on) => self.is_on = *is_on,
            Rule::AddPassword(secret) if self.find(secret).is_some() => {}
            Rule::AddPassword(_) if self.passwords.len() >= PASSWORD_COUNT_MAX => {
                return Err(format!("a user has at most {PASSWORD_COUNT_MAX} passwords"));
            }
            Rule::AddPassword(secret) => {
                self.takes_any_password = false;
                self.passwords.push(match secret {
                    Secret::Digest(digest) => Hash::new(*digest)?.into(),
                    Secret::Hash(hash) => hash.clone(),
                });
            }
            Rule::RemovePassword(secret) => {
                let at = self
                    .find(secret)
                    .ok_or("The password you are trying to remove from the user does not exist")?;
                self.passwords.remove(at);
            }
            Rule::NoPass | Rule::ResetPass => {
                (self.takes_any_password, self.takes_password_file) = (matches!(rule, Rule::NoPass), false);
                self.passwords.clear();
            }
            Rule::PassFile => (self.takes_any_password, self.takes_password_file) = (false, true),
            Rule::Keys(more, pattern) => match self.keys.iter_mut().find(|(_, known)| known == pattern) {
                Some((allowed, _)) if allowed != more => *allowed = KeyUse::BOTH,
                Some(_) => {}
                None => self.keys.push((*more, pattern.clone())),
            },
            Rule::ResetKeys => self.keys.clear(),
            Rule::Channels(pattern) => {
                self.has_implied_channels = false;
                self.channels.retain(|known| known != pattern && pattern != "*");
                self.channels.push(pattern.clone());
            }
            Rule::ResetChannels => (self.channels, self.has_implied_channels) = (Vec::new(), false),
            Rule::Commands(is_allowed, name) if name == "@all" => {
                self.has_all_commands = *is_allowed;
                self.commands.clear();
            }
            Rule::Commands(is_allowed, name) => {
                self.commands.retain(|(_, known)| known != name);
                self.commands.push((*is_allowed, name.clone()));
            }
            Rule::Reset => *self = User::new(&self.name, self.id),
            Rule::Ignored => {}
        }
        Ok(())
    }
    fn find(&self, secret: &Secret) -> Option<usize> {
        self.passwords.iter().position(|known| match secret {
            Secret::Digest(digest) => known.matches(*digest),
            Secret::Hash(hash) => known == hash,
        })
    }

    /// Whether it may run a command, named `get` or `config|get`, of these categories.
    pub fn may_run(&self, command: &str, categories: &[&str]) -> bool {
        let matches = |name: &str| match name.strip_prefix('@') {
            Some(category) => categories.contains(&category),
            None => command.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('|')),
        };
        self.commands
            .iter()
            .rfind(|(_, name)| matches(name))
            .map_or(self.has_all_commands, |(is_allowed, _)| *is_allowed)
    }
    /// Whether it may use this key so.
    pub fn may_use(&self, key: &[u8], wanted: KeyUse) -> bool {
        self.keys
            .iter()
            .any(|(allowed, pattern)| allowed.covers(wanted) && glob_matches(pattern.as_bytes(), key))
    }
    /// Whether it may use every key so.
    pub fn may_use_all(&self, wanted: KeyUse) -> bool {
        self.keys.iter().any(|(allowed, pattern)| allowed.covers(wanted) && pattern == "*")
    }
    /// Whether it may publish or subscribe to this name. As in Redis, a pattern has to be one of its own, letter by letter.
    pub fn may_use_channel(&self, topic: Topic, name: &[u8]) -> bool {
        self.channels.iter().any(|pattern| match topic {
            Topic::Pattern => pattern == "*" || pattern.as_bytes() == name,
            _ => glob_matches(pattern.as_bytes(), name),
        })
    }
    /// Whether it may change users, and thereby give itself any right.
    pub fn is_admin(&self) -> bool {
        self.may_run("acl|setuser", &["admin", "slow", "dangerous"])
    }
    /// Whether its commands need no check.
    pub fn is_unrestricted(&self) -> bool {
        self.has_all_commands_and_keys() && self.channels.iter().any(|pattern| pattern == "*")
    }

    /// Whether anybody may act as this user, and give itself any right.
    pub(super) fn is_open_admin(&self) -> bool {
        self.is_on && self.takes_any_password && self.is_admin()
    }
    /// Says what this user allows and `other` does not. A different password is nothing more. A pattern is
    /// covered only by itself and by `*`. `commands` has all names, each with its categories.
    pub fn excess_over<'a>(
        &self,
        other: &User,
        mut commands: impl Iterator<Item = (&'a str, &'a [&'a str])>,
    ) -> Option<String> {
        let covers = |known: &String, pattern: &String| known == "*" || known == pattern;
        let has_keys = |(wanted, pattern): &&(KeyUse, String)| {
            let has =
                |one| other.keys.iter().any(|(allowed, known)| allowed.covers(one) && covers(known, pattern));
            [KeyUse::READ, KeyUse::WRITE].into_iter().all(|one| !wanted.covers(one) || has(one))
        };
        let has_channels = |pattern: &&String| other.channels.iter().any(|known| covers(known, pattern));
        if !self.is_on {
            None
        } else if !other.is_on {
            Some("it is on".into())
        } else if self.takes_any_password && !other.takes_any_password {
            Some("it needs no password".into())
        } else if let Some((_, pattern)) = self.keys.iter().find(|keys| !has_keys(keys)) {
            Some(format!("it has further rights to the keys {pattern}"))
        } else if let Some(pattern) = self.channels.iter().find(|pattern| !has_channels(pattern)) {
            Some(format!("it may use the channels {pattern}"))
        } else {
            let more = commands.find(|(name, of)| self.may_run(name, of) && !other.may_run(name, of));
            more.map(|(name, _)| format!("it may run {name}"))
        }
    }

    /// `on` or `off`, and which passwords it takes beside its own.
    pub fn flags(&self) -> Vec<String> {
        let flags = [
            ("on", self.is_on),
            ("off", !self.is_on),
            ("nopass", self.takes_any_password),
            ("passfile", self.takes_password_file),
        ];
        flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_string()).collect()
    }
    /// The hashes of its passwords.
    pub fn hashes(&self) -> Vec<String> {
        self.passwords.iter().map(ToString::to_string).collect()
    }
    /// Its rules about keys.
    pub fn key_rules(&self) -> Vec<String> {
        let rule = |(allowed, pattern): &(KeyUse, String)| match *allowed {
            KeyUse::READ => format!("%R~{pattern}"),
            KeyUse::WRITE => format!("%W~{pattern}"),
            _ => format!("~{pattern}"),
        };
        self.keys.iter().map(rule).collect()
    }
    /// Its rules about channels.
    pub fn channel_rules(&self) -> Vec<String> {
        self.channels.iter().map(|pattern| format!("&{pattern}")).collect()
    }
    /// Its rules about commands.
    pub fn command_rules(&self) -> Vec<String> {
        let all = [(self.has_all_commands, "@all".into())];
        let rule =
            |(is_allowed, name): &(bool, String)| format!("{}{name}", if *is_allowed { '+' } else { '-' });
        all.iter().chain(&self.commands).map(rule).collect()
    }
    /// The rules that make this user out of a new one.
    pub fn rules(&self) -> String {
        let hashes = self.hashes().iter().map(|hash| format!("#{hash}")).collect();
        let channels = match self.is_due_all_channels() {
            true if self.has_implied_channels => Vec::new(),
            true if self.channels.is_empty() => vec!["resetchannels".into()],
            _ => self.channel_rules(),
        };
        [self.flags(), hashes, self.key_rules(), channels, self.command_rules()].concat().join(" ")
    }
}
