//! Who may use this node: the cluster's users, and the password of `--password-file` or `KVORUM_PASSWORD`.
//!
//! The cluster decides its [`Users`] with the topology, and [`Access`] holds those in force on this node. A client that has not
//! logged in is the user `default` if that needs no password. `access` knows commands only by name, and no sockets.

mod user;
mod users;

mod audit;
mod password;
mod proof;
mod rule;
mod watch;

#[cfg(test)]
mod tests;

pub use audit::{Actor, Audit, Denial, Denied};
pub use password::{
    Digest, PASSWORD_VARIABLE, Password, PasswordSource, random, read_password, warning_about,
};
pub use proof::{Challenge, Proof, Verdict};
pub use rule::{KeyUse, Rule, Secret, as_word};
pub use user::User;
pub use users::{Change, Users};

use crate::host::unusable::Unusable;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

/// The user that every cluster has.
pub const DEFAULT: &str = "default";
/// The scheme of the `Authorization` header between members.
const MEMBER_SCHEME: &str = "Kvorum-Member";
/// The name under which members act. No user can have it, because of the space.
const MEMBER: &str = "another member";
/// The log repeats a refusal only after this time.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// Most different refusals that are logged in that time.
const LOGGED_COUNT_MAX: usize = 100;
/// Longest wait of a login for the slow hash.
const LOGIN_TIME_MAX: Duration = Duration::from_secs(5);

/// The users in force on a node. Clones share them.
#[derive(Clone, Default)]
pub struct Access(Arc<Parts>);

#[derive(Default)]
struct Parts {
    source: Option<PasswordSource>,
    /// `--unlock-default-user`.
    is_unlocked: bool,
    state: RwLock<State>,
    keys: Mutex<proof::Keys>,
    audit: Audit,
    logged: Mutex<BTreeMap<String, Instant>>,
    /// By [`Port`].
    refused_logins: [AtomicU64; Port::ALL.len()],
}

/// Where somebody logs in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// A Redis client.
    Client,
    /// An HTTP request.
    Admin,
    /// A node that wants to join.
    Peer,
}

impl Port {
    /// Each with its name in metrics.
    pub const ALL: [(Port, &str); 3] =
        [(Port::Client, "client"), (Port::Admin, "admin"), (Port::Peer, "peer")];
}

#[derive(Default)]
struct State {
    /// The node's own password.
    password: Option<Vec<u8>>,
    /// What `users` was read from; `None` until the node has a topology.
    text: Option<Vec<u8>>,
    /// With `default` as it is on this node. Empty while `text` is `None`.
    users: Users,
    /// The cluster's `default` is off, has a password, or is no administrator.
    is_closed: bool,
}

/// A name and a password, as a client gave them.
#[derive(Debug, Clone)]
pub struct Credentials {
    name: Vec<u8>,
    digest: Digest,
}

impl Credentials {
    /// Keeps only the digest of the password.
    pub fn new(name: &[u8], password: &[u8]) -> Credentials {
        Credentials { name: name.into(), digest: Digest::of(password) }
    }
    /// The name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
    /// What an `Authorization` header may mean. A bearer token is the password of `default`, or `USER:PASSWORD`.
    fn in_header(header: &str) -> Vec<Credentials> {
        let pair = |pair: &[u8]| {
            let colon = pair.iter().position(|byte| *byte == b':')?;
            Some(Credentials::new(&pair[..colon], &pair[colon + 1..]))
        };
        let (scheme, token) = header.split_once(' ').unwrap_or_default();
        let token = token.trim().as_bytes();
        match scheme.to_ascii_lowercase().as_str() {
            "bearer" => {
                pair(token).into_iter().chain([Credentials::new(DEFAULT.as_bytes(), token)]).collect()
            }
            "basic" => pair(&STANDARD.decode(token).unwrap_or_default()).into_iter().collect(),
            _ => Vec::new(),
        }
    }
}

/// The user of an `Authorization` header. A bearer token counts as `default`: what stands before its colon may be part of a password.
pub fn name_in(header: &str) -> Vec<u8> {
    Credentials::in_header(header).pop().map(|given| given.name).unwrap_or_default()
}

/// The `Authorization` header for a name and a password.
pub fn basic_header(name: &str, password: &[u8]) -> String {
    format!("Basic {}", STANDARD.encode([name.as_bytes(), b":", password].concat()))
}

/// The user that a client acts as.
#[derive(Debug, Clone, PartialEq)]
pub struct Login {
    /// With the rights that it had when it was last looked up.
    pub user: Arc<User>,
    /// The node did not know the cluster's users yet, which may refuse this client. It must not touch data.
    pub is_provisional: bool,
}

/// Why a login failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginError {
    /// No enabled user has this name and password.
    Wrong,
    /// The node cannot tell yet: it does not know the users, or the slow hash has not run.
    Undecided,
}

impl LoginError {
    /// What a client is told of [`LoginError::Undecided`].
    pub const UNDECIDED: &str =
        "the password was not checked: this node is not a member of a cluster yet, or too many logins wait";
}

/// No secret gets into a log.
impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_open() { "open" } else { "by password" })
    }
}

impl Access {
    /// Reads the password file, if there is one. An unlocked node ignores the cluster's rules for `default`.
    pub fn read(source: Option<PasswordSource>, is_unlocked: bool) -> Result<Access, Unusable> {
        let access = Access(Arc::new(Parts { source, is_unlocked, ..Parts::default() }));
        access.renew().map(|()| access)
    }
    /// Reads the file again. Clients that are logged in stay so.
    pub fn renew(&self) -> Result<(), Unusable> {
        let (password, place) = match &self.0.source {
            None => return Ok(()),
            Some(PasswordSource::File(file)) => (read_password(file)?, file.display().to_string()),
            Some(PasswordSource::Variable(password)) => (password.0.clone(), PASSWORD_VARIABLE.into()),
        };
        if let Some(warning) = warning_about(place, &password) {
            tracing::warn!("{warning}");
        }
        self.0.state.write().unwrap_or_else(PoisonError::into_inner).password = Some(password);
        Ok(())
    }
    /// Starts a thread that does so whenever the file changes. A pipe can be read only once, and is not watched.
    pub fn watch(&self) -> std::io::Result<()> {
        let Some(file) = self.file().filter(|file| file.is_file()).map(Path::to_owned) else { return Ok(()) };
        let access = self.clone();
        std::thread::Builder::new()
            .name("password".into())
            .spawn(move || watch::run(&access, &file))
            .map(drop)
    }
    /// The node's password file, if it has one.
    pub fn file(&self) -> Option<&Path> {
        match &self.0.source {
            Some(PasswordSource::File(file)) => Some(file),
            _ => None,
        }
    }
    /// Whether the node has a password of its own, from a file or from the variable.
    pub fn has_password(&self) -> bool {
        self.0.source.is_some()
    }
    /// Whether a stranger has to prove a password before it may join, or learn the topology.
    pub fn guards_admission(&self) -> bool {
        self.has_password() || self.state().is_closed
    }
    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.0.state.read().unwrap_or_else(PoisonError::into_inner)
    }
    /// Puts the users of a topology in force.
    pub fn adopt(&self, text: &[u8]) -> Result<(), String> {
        if self.state().text.as_deref() == Some(text) {
            return Ok(());
        }
        let mut users = Users::decode(text).ok_or("the users of the cluster cannot be read")?;
        users.inherit(&self.state().users);
        let is_closed = !users.default_user(false).is_open_admin();
        if self.0.is_unlocked {
            users.by_name.remove(DEFAULT);
        }
        users.by_name.insert(DEFAULT.into(), users.default_user(self.has_password()).into());
        let mut state = self.0.state.write().unwrap_or_else(PoisonError::into_inner);
        (state.text, state.users, state.is_closed) = (Some(text.into()), users, is_closed);
        Ok(())
    }
    /// All users, by name.
    pub fn users(&self) -> Vec<Arc<User>> {
        self.state().users.iter().cloned().collect()
    }
    /// The user of that name.
    pub fn user(&self, name: &[u8]) -> Option<Arc<User>> {
        self.find(name).ok().map(|login| login.user)
    }
    fn find(&self, name: &[u8]) -> Result<Login, LoginError> {
        let (state, name) = (self.state(), as_word(name).ok_or(LoginError::Wrong)?);
        let is_provisional = state.text.is_none();
        let user = match is_provisional {
            true if name == DEFAULT => state.users.default_user(self.has_password()).into(),
            true => return Err(LoginError::Undecided),
            false => state.users.by_name.get(name).ok_or(LoginError::Wrong)?.clone(),
        };
        Ok(Login { user, is_provisional })
    }
    /// The login of a client that gave no password, if it needs none.
    pub fn anonymous(&self) -> Option<Login> {
        self.find(DEFAULT.as_bytes()).ok().filter(|login| login.user.is_on && login.user.takes_any_password)
    }
    /// Whether clients need no password.
    pub fn is_open(&self) -> bool {
        self.anonymous().is_some()
    }
    /// The same login with today's rights; `None` if it has ended. As in Redis, it outlives `off` and a new password.
    pub fn refresh(&self, login: &Login) -> Option<Login> {
        if login.user.name == MEMBER {
            return Some(login.clone());
        }
        let fresh = self.find(login.user.name.as_bytes()).ok()?;
        let user = &fresh.user;
        let is_confirmed =
            user.is_on && (user.takes_any_password || user.takes_password_file && self.has_password());
        if login.is_provisional { is_confirmed } else { user.id == login.user.id }.then_some(fresh)
    }
    /// Checks a password, if that needs no slow hash.
    pub fn log_in_now(&self, given: &Credentials) -> Result<Login, LoginError> {
        let login = self.find(&given.name)?;
        let user = &login.user;
        let is_of_file = || self.state().password.as_deref().map(Digest::of) == Some(given.digest);
        let recalls = |answer| user.passwords.iter().any(|hash| hash.recall(given.digest) == answer);
        if !user.is_on {
            Err(LoginError::Wrong)
        } else if user.takes_any_password && !login.is_provisional
            || user.takes_password_file && is_of_file()
            || recalls(Some(true))
        {
            Ok(login)
        } else if login.is_provisional || recalls(None) {
            Err(LoginError::Undecided)
        } else {
            Err(LoginError::Wrong)
        }
    }
    /// Checks a password, with the slow hash if need be.
    pub async fn log_in(&self, given: &Credentials) -> Result<Login, LoginError> {
        let (known, login) = (self.log_in_now(given), self.find(&given.name)?);
        if known != Err(LoginError::Undecided) || login.is_provisional {
            return known;
        }
        let check = async {
            for hash in &login.user.passwords {
                if hash.check(given.digest).await {
                    // The user may have changed meanwhile.
                    return self.log_in_now(given);
                }
            }
            Err(LoginError::Wrong)
        };
        tokio::time::timeout(LOGIN_TIME_MAX, check).await.unwrap_or(known)
    }
    /// The same for an `Authorization` header. A node that needs no password ignores a wrong one, which may be meant for a proxy.
    pub async fn log_in_by_header(&self, header: &str) -> Result<Login, LoginError> {
        let digest = |header: &str| Digest::of(header.as_bytes());
        if self.member_header().as_deref().map(digest) == Some(digest(header)) {
            let user = User::parse(MEMBER, 0, "on ~* +@all").expect("these are rules");
            return Ok(Login { user: user.into(), is_provisional: false });
        }
        let mut error = LoginError::Wrong;
        for given in Credentials::in_header(header) {
            match self.log_in(&given).await {
                Ok(login) => return Ok(login),
                Err(LoginError::Undecided) => error = LoginError::Undecided,
                Err(LoginError::Wrong) => {}
            }
        }
        self.anonymous().ok_or(error)
    }
    /// The `Authorization` header with the members' secret, once the cluster has users.
    pub fn member_header(&self) -> Option<String> {
        self.state().users.key.as_ref().map(|key| format!("{MEMBER_SCHEME} {key}"))
    }
    /// The `Authorization` header with which this node asks other members.
    pub fn header(&self) -> Option<String> {
        self.member_header().or_else(|| Some(basic_header(DEFAULT, self.state().password.as_deref()?)))
    }
    /// Counts a login with a wrong user or password, and logs it like any refusal.
    pub fn refuse_login(&self, port: Port, line: String) {
        self.0.refused_logins[port as usize].fetch_add(1, Ordering::Relaxed);
        self.log_refusal(line);
    }
    /// The same for a client that gave this name, with an entry in `ACL LOG`. The log has the name only if there is such a user, for
    /// people type passwords into that field.
    pub fn refuse_user(&self, port: Port, address: IpAddr, name: &[u8], client: String) {
        let user =
            self.user(name).map_or_else(|| "an unknown user".into(), |user| format!("user {}", user.name));
        let (context, place) =
            if port == Port::Admin { ("http", " at the admin port") } else { ("toplevel", "") };
        self.refuse_login(
            port,
            format!("client {address} gave a wrong user or password{place} and was refused, as {user}"),
        );
        self.0
            .audit
            .deny(Denied { reason: "auth", context, object: "AUTH".into(), user: name.into() }, client);
    }
    /// Who did what.
    pub fn audit(&self) -> &Audit {
        &self.0.audit
    }
    /// How many wrong logins there were since the start.
    pub fn refused_logins(&self, port: Port) -> u64 {
        self.0.refused_logins[port as usize].load(Ordering::Relaxed)
    }
    /// Logs a refusal, unless the same line was logged lately.
    pub fn log_refusal(&self, line: String) {
        let (mut logged, now) =
            (self.0.logged.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        logged.retain(|_, at| now - *at < LOG_EVERY);
        if logged.len() < LOGGED_COUNT_MAX && !logged.contains_key(&line) {
            tracing::warn!("{line}");
            logged.insert(line, now);
        }
    }
}
