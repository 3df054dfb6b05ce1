//! Who did what: changes go into the log with their user and address, and refusals also into the list of `ACL LOG`.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Display};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// Entries of `ACL LOG`, as in Redis by default.
const DENIAL_COUNT_MAX: usize = 128;
/// Most bytes that are kept of a name, a key or a channel.
const TEXT_BYTES_MAX: usize = 256;
/// Equal refusals within this time are one entry, and a request that is repeated within it is logged once.
const SAME_WITHIN: Duration = Duration::from_secs(60);

/// Who asks for something.
#[derive(Debug, Clone)]
pub struct Actor {
    /// The name of its user.
    pub user: String,
    /// Where it connects from.
    pub address: IpAddr,
}

impl Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}, user {},", self.address, self.user)
    }
}

impl Actor {
    /// Logs what it has done.
    pub fn log(&self, what: impl Display) {
        tracing::info!("{self} {what}");
    }
    /// The same whatever the log level is, for what can change that level.
    pub fn log_at_any_level(&self, what: impl Display) {
        crate::host::log::at_any_level(&format!("{self} {what}"));
    }
}

/// What was refused, in the words of `ACL LOG`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denied {
    /// `auth`, `command`, `key` or `channel`.
    pub reason: &'static str,
    /// `toplevel`, `multi` or `http`.
    pub context: &'static str,
    /// The command, key, channel or path.
    pub object: Vec<u8>,
    /// The user, or the name that was given.
    pub user: Vec<u8>,
}

/// An entry of `ACL LOG`.
#[derive(Debug, Clone)]
pub struct Denial {
    /// Counts from 0 since the start.
    pub id: u64,
    /// What was refused.
    pub denied: Denied,
    /// How often.
    pub count: u64,
    /// The last client, as `CLIENT LIST` shows it.
    pub client: String,
    /// The first time.
    pub created: SystemTime,
    /// The last time.
    pub updated: SystemTime,
}

/// What a node remembers of it.
#[derive(Debug, Default)]
pub struct Audit(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The latest first.
    denials: VecDeque<Denial>,
    next_id: u64,
    /// Refusals by reason, for `INFO`.
    counts: BTreeMap<&'static str, u64>,
    last_request: Option<(String, Instant)>,
}

impl Audit {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Logs a request to the admin port, unless it repeats the last one: the command line asks until the cluster has decided.
    pub fn log_request(&self, actor: &Actor, request: &str) {
        let line = format!("{actor} {request}");
        let last = self.state().last_request.replace((line.clone(), Instant::now()));
        if last.is_none_or(|(last, at)| last != line || at.elapsed() >= SAME_WITHIN) {
            actor.log(request);
        }
    }
    /// Notes a refusal.
    pub fn deny(&self, denied: Denied, client: String) {
        let short = |text: &[u8]| text[..text.len().min(TEXT_BYTES_MAX)].to_vec();
        let denied = Denied { object: short(&denied.object), user: short(&denied.user), ..denied };
        let client = client.chars().take(4 * TEXT_BYTES_MAX).collect();
        let (mut state, now) = (self.state(), SystemTime::now());
        *state.counts.entry(denied.reason).or_default() += 1;
        let is_same = |known: &Denial| {
            known.denied == denied && known.updated.elapsed().is_ok_and(|age| age < SAME_WITHIN)
        };
        let denial =
            match state.denials.iter().position(is_same).and_then(|index| state.denials.remove(index)) {
                Some(known) => Denial { count: known.count + 1, client, updated: now, ..known },
                None => {
                    state.next_id += 1;
                    Denial { id: state.next_id - 1, denied, count: 1, client, created: now, updated: now }
                }
            };
        state.denials.push_front(denial);
        state.denials.truncate(DENIAL_COUNT_MAX);
    }
    /// How many refusals had this reason.
    pub fn count(&self, reason: &str) -> u64 {
        self.state().counts.get(reason).copied().unwrap_or(0)
    }
    /// Sets those numbers back.
    pub fn reset_counts(&self) {
        self.state().counts.clear();
    }
    /// The latest refusals, the latest first.
    pub fn denials(&self, count: usize) -> Vec<Denial> {
        self.state().denials.iter().take(count).cloned().collect()
    }
    /// Forgets them.
    pub fn reset(&self) {
        self.state().denials.clear();
    }
}
