//! The log lines that tell operators about a running node: their wording and their rate limits.
//!
//! Each struct remembers what was last logged about one subject. A node in trouble notices the same thing thousands of times
//! a second, and its log has to stay readable.

use indicatif::HumanBytes;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::control::Notice;
use kvorum_core::data::{LargeCell, Progress, Standing};
use kvorum_core::lsm::Error as EngineError;
use kvorum_core::node::CATCHING_UP_SECONDS;
use kvorum_core::ring::View;
use kvorum_core::ring::{Conflict, ConflictKind};
use kvorum_core::version::{SIBLING_COUNT_MAX, SIBLING_COUNT_WARN};
use std::io;
use std::net::SocketAddr;

/// How often the log is told the same thing at most.
const EVERY: Micros = Micros::from_secs(10);
/// An engine that tries every second takes writes again when it has refused none for so long.
const RECOVERED_AFTER: Micros = Micros::from_secs(3);
/// When the log first says whom a new node waits for, if nothing is known sooner.
const WAIT_FIRST: Micros = Micros::from_millis(500);
/// And how often again.
const WAIT_EVERY: Micros = Micros::from_secs(5);

/// A rate limit: lets something be said at once, and again after [`EVERY`].
#[derive(Debug, Clone, Copy, Default)]
struct RateLimit(Option<Micros>);

impl RateLimit {
    /// Whether it is to be said now. If so, it counts as said.
    fn is_due(&mut self, now: Micros) -> bool {
        let is_due = self.0.is_none_or(|at| at + EVERY <= now);
        if is_due {
            self.0 = Some(now);
        }
        is_due
    }
}

/// What the log was told about the connections and requests of one data thread.
#[derive(Debug, Default)]
pub struct ThreadNotices {
    accepting: RateLimit,
    refusing: RateLimit,
    http: RateLimit,
}

impl ThreadNotices {
    /// `who` could not be accepted, most often because no file descriptor is free.
    pub fn not_accepted(&mut self, now: Micros, who: &str, error: &io::Error) {
        if self.accepting.is_due(now) {
            tracing::warn!("{who} could not be accepted: {error}; it waits, and is tried again");
        }
    }
    /// A request was refused because of a disk.
    pub fn refused_by_disk(&mut self, now: Micros, what: &dyn std::fmt::Display) {
        if self.refusing.is_due(now) {
            tracing::error!("requests are refused: {what}");
        }
    }
    /// Somebody speaks HTTP to the port for Redis clients. Told once for many: a page can try as often as it likes.
    pub fn hung_up_on_http(&mut self, now: Micros, client: SocketAddr) {
        if self.http.is_due(now) {
            tracing::warn!(
                "client {client} sent POST or Host: to the port for Redis clients and was disconnected; nothing after that was run: a web \
                 page may be trying to reach this node through a browser"
            );
        }
    }
}

/// What the log was told about one shard.
#[derive(Debug, Default)]
pub struct ShardNotices {
    /// Puts onto crowded keys that it was told of.
    crowded_puts: u64,
    crowding: RateLimit,
    reading: RateLimit,
    refusal: Refusal,
    /// The latest progress of a catch-up that it was told of.
    catch_up: Option<Progress>,
    lacks_room: bool,
    /// The key that it was last told to be too large.
    unsendable: Option<LargeCell>,
}

impl ShardNotices {
    /// Logs the beginning and the end of a catch-up that takes a while, and a copy that does not fit.
    pub fn catches_up(&mut self, shard: usize, standing: &Standing) {
        let progress = standing.progress.filter(|it| it.seconds >= CATCHING_UP_SECONDS);
        match (std::mem::replace(&mut self.catch_up, progress), progress) {
            (None, Some(Progress { database, done_bytes, total_bytes, .. })) => tracing::info!(
                "shard {shard} is catching up{}: {} of about {} so far; stop no other node until this one is ready",
                database.map_or_else(String::new, |number| format!(" with database {number}")),
                HumanBytes(done_bytes),
                HumanBytes(total_bytes),
            ),
            (Some(Progress { done_bytes, seconds, .. }), None) => {
                tracing::info!(
                    "shard {shard} has stopped catching up after {seconds} s and {}",
                    HumanBytes(done_bytes)
                )
            }
            _ => {}
        }
        let lacked_room = std::mem::replace(&mut self.lacks_room, standing.no_room.is_some());
        if let Some(no_room) = standing.no_room.filter(|_| !lacked_room) {
            tracing::warn!(
                "a copy of database {} does not fit this node's disk: about {} are missing; see `kvorum status`",
                no_room.keyspace.0,
                HumanBytes(no_room.missing_bytes),
            );
        }
    }

    /// Names a key whose siblings are too large to be sent, once.
    pub fn cannot_send(&mut self, cell: Option<&LargeCell>) {
        if let Some(LargeCell { keyspace, key, bytes }) = cell.filter(|_| self.unsendable.as_ref() != cell) {
            tracing::warn!(
                "key-too-large: the key \"{}\" of database {} has {} of siblings, which other members cannot be sent; replace \
                 them with SET or DEL",
                key.escape_ascii(),
                keyspace.0,
                HumanBytes(*bytes),
            );
        }
        self.unsendable = cell.cloned();
    }

    /// A read of the disk failed.
    pub fn unreadable(&mut self, now: Micros, error: &EngineError) {
        if self.reading.is_due(now) {
            tracing::error!(
                "a read of the disk failed: {error}; if a file is damaged and the other members hold everything, they refill this node \
                 soon; else see `kvorum check`"
            );
        }
    }
    /// So many puts since the start left keys with many concurrent values.
    pub fn crowded(&mut self, now: Micros, puts: u64) {
        if puts > self.crowded_puts && self.crowding.is_due(now) {
            let more = puts - std::mem::replace(&mut self.crowded_puts, puts);
            tracing::warn!(
                "{more} more puts left keys with {SIBLING_COUNT_WARN} or more concurrent values: clients should read them with \
                 KV.GET … WITHCONTEXT and put what they make of them with that context; at {SIBLING_COUNT_MAX} puts are refused"
            );
        }
    }
    /// Whether the engine takes writes now, and why not.
    pub fn refuses_writes(&mut self, now: Micros, shard: usize, why: Option<&EngineError>) {
        match (self.refusal.note(now, why.is_some()), why) {
            (Some(true), Some(why)) => tracing::warn!(
                "writes are refused by shard {shard} of this node: {why}; it goes on answering reads, and where other members can \
                 stand in for it clients notice nothing"
            ),
            (Some(false), _) => tracing::info!("writes are taken again by shard {shard} of this node"),
            _ => {}
        }
    }
}

/// What the log was told about an engine that takes no writes.
#[derive(Debug, Default)]
struct Refusal {
    told: RateLimit,
    /// It was told so, and not yet that it is over.
    is_told: bool,
    /// When writes were last refused. An engine that tries again refuses none for the moment that takes.
    seen_at: Micros,
}

impl Refusal {
    /// Whether the log should say now that writes are refused (`Some(true)`), or that they are taken again.
    fn note(&mut self, now: Micros, is_refusing: bool) -> Option<bool> {
        if is_refusing {
            self.seen_at = now;
            let is_due = self.told.is_due(now);
            self.is_told |= is_due;
            return is_due.then_some(true);
        }
        let is_over = self.is_told && self.seen_at + RECOVERED_AFTER <= now;
        self.is_told &= !is_over;
        is_over.then_some(false)
    }
}

/// What the log was told about a node that is no member yet and waits to be taken in.
#[derive(Debug)]
pub struct JoinNotices {
    /// The peer address that the node asks.
    pub seed: String,
    since: Option<Micros>,
    told_at: Option<Micros>,
}

impl JoinNotices {
    /// Of a node that asks this peer address.
    pub fn new(seed: String) -> JoinNotices {
        JoinNotices { seed, since: None, told_at: None }
    }
    /// The node still waits. `problem` says why it cannot reach the seed, if that is known. `uncalled_at` is its own address, if no
    /// member has reached it there.
    pub fn waits(
        &mut self,
        now: Micros,
        is_connected: bool,
        problem: Option<&str>,
        uncalled_at: Option<String>,
    ) {
        let (since, seed) = (*self.since.get_or_insert(now), &self.seed);
        let is_due = match self.told_at {
            None => problem.is_some() || since + WAIT_FIRST <= now,
            Some(at) => at + WAIT_EVERY <= now,
        };
        if !is_due {
            return;
        }
        self.told_at = Some(now);
        if is_connected && let Some(peer) = uncalled_at {
            tracing::warn!(
                "waiting to be taken in by {seed}: it answers, but no member has connected to this node at {peer}; check --advertise, \
                 --peer, DNS and firewalls, and that {seed} is a member itself"
            );
        } else if is_connected {
            tracing::info!(
                "waiting to be taken in by {seed}: it answers, and takes nodes in once a majority of the voters is up and no partitions move; \
                 `kvorum status` there says what is missing"
            );
        } else {
            tracing::warn!(
                "waiting to be taken in by {seed}: {}; --join takes the --peer address of a node that runs, and asks again until it \
                 answers",
                problem.unwrap_or("no answer yet")
            );
        }
    }
}

/// Why a node ends that its cluster refuses.
pub fn refused_by_cluster(why: &str) -> String {
    format!("the cluster refuses this node: {why}")
}

/// Tells what the control plane of the node `me` has noticed. Members have the names of `view`.
pub fn log_notice(notice: &Notice, me: &str, view: Option<&View>) {
    let name = |id: MemberId| {
        let member = view.and_then(|view| view.topology.member(id));
        member.map_or_else(|| format!("#{}", id.0), |member| member.name.clone())
    };
    match notice {
        Notice::Joined(id) => tracing::info!("this node, {me}, is a member now, number #{}", id.0),
        Notice::Refused(why) => tracing::error!("{}", refused_by_cluster(why)),
        Notice::Left => {
            tracing::info!(
                "this node, {me}, has left its cluster: all that it held is with the others, and it ends"
            );
        }
        Notice::JoinerUnreached { name, peer } => tracing::warn!(
            "{name} asks to join, and is not admitted until it answers at {peer}: check its --advertise and --peer, DNS and firewalls"
        ),
        Notice::JoinCalledOff(name) => tracing::warn!(
            "the join of {name} is called off, because it is down and owns nothing: to try again, start it with an empty data folder and --join"
        ),
        Notice::WentDown(id, reporters) => {
            let reporters: Vec<_> = reporters.iter().map(|id| name(*id)).collect();
            tracing::warn!("member {} is down, as reported by {}", name(*id), reporters.join(", "));
        }
        Notice::CameUp(id) => tracing::info!("member {} answers again", name(*id)),
        Notice::Adopted(epoch) => tracing::info!("topology {epoch} is in force"),
        Notice::ProtocolRaised(protocol) => {
            tracing::info!("the cluster speaks peer protocol {protocol} now, and refuses nodes without it");
        }
        Notice::ClocksApart { member, ahead_ms } => tracing::warn!(
            "the clock of member {} is {:.1} s {} this node's: check both; expired values are removed only when all clocks agree",
            name(*member),
            ahead_ms.unsigned_abs() as f64 / 1_000.0,
            if *ahead_ms > 0 { "ahead of" } else { "behind" }
        ),
        Notice::ClocksTogether(member) => {
            tracing::info!("the clock of member {} and this node's show the same again", name(*member));
        }
        Notice::StoreLost => tracing::warn!(
            "the cluster knows another data dir under this node's name: this one will be refilled from the others \
             before its word counts"
        ),
        Notice::WasAway => tracing::warn!(
            "this node was away for longer than --away-max, and the others have gone on without it: what it holds is thrown \
             away once the other owners are up, and it is refilled from them before its word counts"
        ),
        Notice::DataDamaged => tracing::warn!(
            "the data of this node is damaged: it is thrown away, and the other members refill it; if that happens again, replace \
             the disk"
        ),
        Notice::RefilledForRoom => tracing::warn!(
            "the disk of this node has no room for a copy beside its old data: that is erased once the other \
             members have caught up with each other, and they refill this node"
        ),
        Notice::RefillGoesOn => {
            tracing::warn!("the other members go on refilling this node, as before its start")
        }
        Notice::FolderPutBack(member) => tracing::warn!(
            "the data folder of {} is an old copy, such as a restored snapshot: it does not vote, and keeps its data until \
             enough other members are up to refill it",
            name(*member)
        ),
        Notice::Conflict(Conflict { name, peer, kind, .. }) => {
            let (name, peer) = (name.escape_debug(), peer.escape_debug());
            match kind {
                ConflictKind::Stranger => tracing::warn!(
                    "node '{name}' belongs to another cluster: check its address, {peer}, and that it has the right data folder"
                ),
                ConflictKind::Replacement => tracing::warn!(
                    "another data folder has replaced that of this node, as member {name} says: this one comes back as an old copy"
                ),
                _ => tracing::error!(
                    "node '{name}' at {peer} belongs to another cluster, and the two should be one: delete no data folder, and see `kvorum status`"
                ),
            }
        }
        Notice::AtRisk(count) => tracing::error!(
            "acknowledged writes may be lost in {count} partitions, for their owners have lost data or hold different histories: their strong \
             keys are refused until `kvorum node accept-loss`"
        ),
        Notice::LossAccepted => {
            tracing::warn!("an operator has accepted the loss of data: the partitions serve what is left")
        }
        Notice::Recovered => tracing::info!(
            "this node, {me}, was kept by `kvorum recover`: it changes over to the new cluster with its data"
        ),
        notice => tracing::info!("{notice:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_that_refuses_is_told_of_now_and_then_and_its_recovery_once() {
        let mut refusal = Refusal::default();
        let mut told = Vec::new();
        // Refusing from second 1 to 25, but for the moments in which it tries again.
        for tenth in 0..400 {
            let is_refusing = (10..250).contains(&tenth) && tenth % 10 != 5;
            if let Some(what) = refusal.note(Micros::from_millis(tenth * 100), is_refusing) {
                told.push((tenth, what));
            }
        }
        assert_eq!(told, [(10, true), (110, true), (210, true), (279, false)]);
    }

    #[test]
    fn a_node_that_waits_for_its_seed_says_so_early_and_then_every_five_seconds() {
        let millis_told = |problem: Option<&str>| -> Vec<u64> {
            let mut notices = JoinNotices::new("seed:7381".into());
            let is_told = |millis: &u64| {
                let now = Micros::from_millis(*millis);
                notices.waits(now, false, problem, None);
                notices.told_at == Some(now)
            };
            (0..11_000).step_by(100).filter(is_told).collect()
        };
        assert_eq!(millis_told(Some("connection refused")), [0, 5_000, 10_000]);
        assert_eq!(millis_told(None), [500, 5_500, 10_500]);
    }
}
