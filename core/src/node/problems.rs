//! The list of a node's problems: what is wrong as far as this node knows, and what an operator can do about it.
//!
//! This is the only place that decides what counts as a problem. The status, the metrics and the simulator's operator all
//! read this list. A problem goes away with its cause, so the list has no memory.

mod catching_up;
mod conflicts;
mod copies;
mod damage;
mod partitions;
mod room;
mod sharding;

pub use catching_up::CATCHING_UP_SECONDS;

use super::remedy::Remedy;
use crate::base::{KeyspaceId, MemberId, Now, PartitionId, Sabotage};
use crate::control::{CALL_OFF_SECONDS, Loss};
use crate::data::{DiskReport, LargeCell, Standing};
use crate::lsm::DiskState;
use crate::quorum::{Electorate, Plan, Purpose};
use crate::ring::{CLOCK_TOLERANCE_MS, Disks, Folder, Liveness, Member, Mode, View, wall_offset_ms};
use alloc::string::{String, ToString};
use alloc::{format, sync::Arc, vec::Vec};
use serde::Serialize;
use strum::{IntoStaticStr, VariantArray};

/// Garbage collection counts as held up once something deleted or expired has stayed for so long.
const UNCOLLECTED_SECONDS_MAX: u64 = 600;
/// A node alone has removed within this time what it may remove.
const SWEEP_SECONDS_MAX: u64 = 5;
/// A certificate is a problem once it ends within this time.
const CERTIFICATE_SECONDS_MIN: i64 = 14 * 86_400;
/// A clock that differs by more than this is named, long before it stops agreeing.
const CLOCK_WARNING_MS: u64 = 1_000;
/// Most members that a sentence names.
const NAME_COUNT_MAX: usize = 8;

/// What kind of problem it is. Alert rules match the names, so they never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr, VariantArray)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Code {
    /// The node has not been admitted to a cluster yet.
    NoMember,
    /// Too few members answer to serve some partitions, or to decide a topology.
    NoQuorum,
    /// So many voters have lost their data folders that no topology can be decided any more.
    MajorityLost,
    /// Acknowledged writes may be lost, and requests are refused until an operator accepts that.
    LossNotAccepted,
    /// A member runs on an old copy of its data folder.
    FolderPutBack,
    /// A member is down.
    MemberDown,
    /// The disk will soon be full.
    DiskLow,
    /// The disk is too full for writes that add data, or for the share of a joiner.
    DiskFull,
    /// The disk has failed, or has returned damaged data.
    DiskFailed,
    /// The node cannot store the newest topology.
    BehindTopology,
    /// A wall clock disagrees with the others.
    Clock,
    /// The node's certificate has expired, or will soon.
    Certificate,
    /// Deleted and expired data stays on the disks.
    RemovalHeldUp,
    /// Members hear the node, but cannot connect to it to answer.
    Unreachable,
    /// A file could not be read again.
    ReloadFailed,
    /// A member runs a version that is too old to work with this one.
    OlderMember,
    /// Nodes that should be one cluster have formed two.
    SecondCluster,
    /// The node has been fetching what it lacks of a strong keyspace for a while.
    CatchingUp,
    /// Its disk has no room for the copy that it needs.
    NoRoomToCatchUp,
    /// The node was given another `--mode` than its cluster has.
    ModeIgnored,
    /// Partitions are spread over fewer zones than they could be.
    ZoneCrowded,
    /// Partitions cannot move to a member, because its disk lacks room.
    MoveLacksRoom,
    /// The other members would have no room for the share of a lost one.
    NoSpareRoom,
    /// Members have left, and fewer stay than each key had copies.
    TooFewMembers,
    /// A value that other owners have does not fit the disk.
    NoRoomForValue,
    /// The siblings of a key are too large together to be sent to another member.
    KeyTooLarge,
    /// The node has a port for cluster clients, and database 0 is not strong and sharded.
    ClusterPortUnusable,
    /// The cluster has too many members, or too much data, for its number of partitions.
    PartitionsOutgrown,
    /// The copy of a single keyspace has stopped before its switch.
    ShardingStopped,
    /// A refill or a removal has been waiting for a while until all writes have their copies again.
    CopiesMissing,
}

impl Code {
    /// All codes, for a metric that has a series for each.
    pub const ALL: &[Code] = Code::VARIANTS;

    /// The stable name.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// How urgent a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Requests fail now.
    Critical,
    /// Requests succeed, but somebody should look.
    Warning,
}

impl Severity {
    /// The stable name.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// One entry of the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// Its kind.
    pub code: Code,
    /// How urgent it is.
    pub severity: Severity,
    /// What is wrong, as one sentence. It calls members by their names, so it reads the same on any node.
    pub message: String,
    /// What the operator can do.
    pub next_step: String,
    /// The same as a value, which the simulator's operator carries out.
    #[serde(skip)]
    pub remedy: Remedy,
}

impl Problem {
    fn new(code: Code, severity: Severity, message: String, remedy: Remedy) -> Problem {
        Problem { code, severity, message, next_step: remedy.to_string(), remedy }
    }
}

/// The state of a node's disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Disk {
    /// There is room.
    #[default]
    Fine,
    /// All writes are still taken, but not for long.
    Low {
        /// What is left, the reserve included.
        free_bytes: u64,
    },
    /// Writes that add data are refused.
    Full {
        /// What is left, the reserve included.
        free_bytes: u64,
    },
    /// A write or a sync has failed, for this reason.
    Failed(String),
}

impl Disk {
    /// From what the shards of a node report. It has not failed as far as these tell.
    pub fn of(reports: impl IntoIterator<Item = DiskReport>) -> Disk {
        let Some(DiskReport { state, space, reserve_bytes }) =
            reports.into_iter().max_by_key(|report| report.state)
        else {
            return Disk::Fine;
        };
        let free_bytes = space.map_or(0, |space| space.free_bytes);
        // In time for an operator: a tenth of a small disk before the reserve, a twentieth of a large one.
        let warning_bytes = space.map_or(0, |space| (space.total_bytes / 20).max(reserve_bytes / 2));
        match state {
            DiskState::Low | DiskState::Full => Disk::Full { free_bytes },
            DiskState::Room if free_bytes < reserve_bytes + warning_bytes => Disk::Low { free_bytes },
            DiskState::Room => Disk::Fine,
        }
    }
}

/// A member that hears this node but cannot connect to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unanswering {
    /// Which.
    pub member: MemberId,
    /// What goes wrong, if it has said so.
    pub why: Option<String>,
}

/// What the shards and the driver of a node know, beside the view.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Facts {
    /// The node's name.
    pub name: String,
    /// Its peer address, if it asks to join and no member has reached it there.
    pub uncalled_at: Option<String>,
    /// The state of its disk.
    pub disk: Disk,
    /// It knows a newer topology than the one in force, and cannot store it.
    pub is_behind_topology: bool,
    /// Seconds until its certificate ends, if it has one; negative once it has.
    pub certificate_left_seconds: Option<i64>,
    /// Age of the oldest deleted or expired key that a shard still keeps.
    pub uncollected_seconds: u64,
    /// The same while a node alone does not trust its clock, else 0.
    pub unconfirmed_seconds: u64,
    /// The most by which the hybrid clock of a shard is ahead of the wall clock.
    pub stamps_ahead_seconds: u64,
    /// The members that hear it but cannot answer.
    pub unanswering: Vec<Unanswering>,
    /// They are so many that it is not ready.
    pub is_unreachable: bool,
    /// The members that run, and are refused for their older version.
    pub older: Vec<MemberId>,
    /// The members that run the release before, and are refused because the protocol was raised without them.
    /// Unlike `older` they do not split the cluster, so they count as down.
    pub left_behind: Vec<MemberId>,
    /// What was wrong with each file that its last reload left out.
    pub reload_failures: Vec<String>,
    /// What its shards still lack.
    pub standing: Standing,
    /// Its `--mode`, if it was given one.
    pub given_mode: Option<&'static str>,
    /// Its `--zone`, while the topology does not have that yet.
    pub pending_zone: Option<String>,
    /// What it knows of the members' disks.
    pub disks: Arc<Disks>,
    /// The largest key that it cannot send to other members.
    pub unsendable: Option<LargeCell>,
}

/// The `--mode` with which a cluster was created.
pub fn mode_of(view: &View) -> &'static str {
    match view.topology.keyspaces.first() {
        _ if view.topology.settings.standalone => "redis",
        Some(first) if first.mode == Mode::Strong => "strong",
        _ => "available",
    }
}

/// The problems of a node, the critical ones first. `view` is `None` until the node is a member.
pub fn problems(now: Now, view: Option<&View>, facts: &Facts) -> Vec<Problem> {
    let mut list = List(Vec::new());
    list.of_node(view, facts);
    match view {
        // Its other advice would be for a cluster that is about to end.
        Some(view) if list.of_conflicts(view, &facts.name) => {}
        Some(view) => {
            list.of_links(view, facts);
            if facts.older.is_empty() {
                list.of_quorum(view);
            } else {
                // The ways out of a lost quorum, to remove members or to recover without them, would lose their writes.
                list.of_versions(view, facts);
            }
            list.of_protocol(view, facts);
            list.of_folders(view);
            list.of_members(view, facts);
            list.0.extend(catching_up::problem(view, facts));
            list.0.extend(copies::crowded_zones(view, facts));
            list.0.extend(room::waiting_moves(view, facts));
            list.0.extend(room::too_small(view, facts));
            list.0.extend(room::no_spare_room(view, facts));
            list.0.extend(room::unstored_value(facts));
            list.0.extend(copies::unsendable_key(view, facts));
            list.0.extend(copies::too_few_members(view));
            list.0.extend(copies::missing(view));
            list.0.extend(partitions::outgrown(view, facts));
            list.0.extend(sharding::stopped(view));
            list.of_clocks(now, view, &facts.name);
            list.of_removal(now, view, facts);
            list.of_mode(view, facts);
        }
        None => list.critical(
            Code::NoMember,
            match &facts.uncalled_at {
                Some(peer) => format!(
                    "{} is not a member of a cluster yet: no member has connected to it at {peer}",
                    facts.name
                ),
                None => format!("{} is not a member of a cluster yet", facts.name),
            },
            Remedy::CheckJoin,
        ),
    }
    let (critical, warnings): (Vec<Problem>, Vec<Problem>) =
        list.0.into_iter().partition(|problem| problem.severity == Severity::Critical);
    critical.into_iter().chain(warnings).collect()
}

struct List(Vec<Problem>);

impl List {
    fn critical(&mut self, code: Code, message: String, remedy: Remedy) {
        self.0.push(Problem::new(code, Severity::Critical, message, remedy));
    }
    fn warning(&mut self, code: Code, message: String, remedy: Remedy) {
        self.0.push(Problem::new(code, Severity::Warning, message, remedy));
    }
    fn of_node(&mut self, view: Option<&View>, facts: &Facts) {
        let name = &facts.name;
        let waits_for_clock = facts.unconfirmed_seconds > SWEEP_SECONDS_MAX;
        let make_room = if waits_for_clock { Remedy::ConfirmClockOrMakeRoom } else { Remedy::MakeRoom };
        match &facts.disk {
            Disk::Fine => {}
            Disk::Low { free_bytes } => self.warning(
                Code::DiskLow,
                format!("the disk of {name} is nearly full: {} MiB are free", free_bytes >> 20),
                make_room,
            ),
            Disk::Full { free_bytes } => self.critical(
                Code::DiskFull,
                format!(
                    "the disk of {name} is full ({} MiB free): it refuses writes that add data",
                    free_bytes >> 20
                ),
                match view.is_some_and(|view| view.topology.is_gaining(view.me)) {
                    true => Remedy::MakeRoomOrDrain(name.clone()),
                    false => make_room,
                },
            ),
            Disk::Failed(why) => self.critical(
                Code::DiskFailed,
                format!("the disk of {name} has failed, and it takes no writes: {why}"),
                Remedy::CheckDiskAndRestart,
            ),
        }
        self.0.extend(view.and_then(|view| damage::problem(view, name)));
        if facts.is_behind_topology {
            self.critical(
                Code::BehindTopology,
                format!("{name} cannot store the newest topology"),
                Remedy::MakeRoomOrRemove(name.clone()),
            );
        }
        for why in &facts.reload_failures {
            self.warning(
                Code::ReloadFailed,
                format!("{name} could not reload a file, and keeps using its previous content: {why}"),
                Remedy::CorrectFile,
            );
        }
        let renew = Remedy::RenewCertificate;
        match facts.certificate_left_seconds {
            Some(..=0) => {
                self.critical(Code::Certificate, format!("the certificate of {name} has expired"), renew)
            }
            Some(left @ ..CERTIFICATE_SECONDS_MIN) => self.warning(
                Code::Certificate,
                format!("the certificate of {name} expires in {}", duration(left.unsigned_abs())),
                renew,
            ),
            _ => {}
        }
    }
    fn of_links(&mut self, view: &View, facts: &Facts) {
        for (name, peer) in &view.unreached {
            let message = format!("{name} asks to join, and is not admitted until it answers at {peer}");
            self.warning(Code::Unreachable, message, Remedy::CheckAddress(name.clone()));
        }
        let members = names(view, |member| facts.unanswering.iter().any(|known| known.member == member.id));
        let Some(own) = view.topology.member(view.me).filter(|_| !members.is_empty()) else { return };
        let Member { name, peer, .. } = own;
        let why = facts.unanswering.iter().find_map(|known| known.why.as_ref());
        let why = why.map_or_else(String::new, |why| format!(": {why}"));
        let add = if facts.is_unreachable { List::critical } else { List::warning };
        add(
            self,
            Code::Unreachable,
            format!("{name} reaches {members}, but they cannot connect to it at {peer}{why}"),
            Remedy::CheckAddress(name.clone()),
        );
    }
    fn of_versions(&mut self, view: &View, facts: &Facts) {
        let older = names(view, |member| facts.older.contains(&member.id));
        self.critical(
            Code::OlderMember,
            format!("an older kvorum runs on {older}: it cannot work with this version, so the cluster is split in two"),
            Remedy::FinishUpgrade,
        );
    }

    fn of_protocol(&mut self, view: &View, facts: &Facts) {
        let refused = names(view, |member| facts.left_behind.contains(&member.id) && !member.is_given_up());
        if !refused.is_empty() {
            let protocol = view.topology.protocol;
            self.warning(
                Code::OlderMember,
                format!("an older kvorum runs on {refused}: it is refused without peer protocol {protocol}"),
                Remedy::FinishUpgrade,
            );
        }
    }

    fn of_quorum(&mut self, view: &View) {
        let topology = &*view.topology;
        let voters = view.voters();
        let has_majority = |is_missing: &dyn Fn(MemberId) -> bool| {
            voters.iter().filter(|voter| !is_missing(**voter)).count() * 2 > voters.len()
        };
        let is_old =
            |member| view.put_back.contains(&member) || (member == view.me && view.folder == Folder::PutBack);
        if !view.emptied.is_empty() && !has_majority(&|voter| view.emptied.contains(&voter) || is_old(voter))
        {
            let lost = names(view, |member| view.emptied.contains(&member.id));
            return self.critical(
                Code::MajorityLost,
                format!(
                    "{lost} came back with an empty or replaced data folder: too few voters are left to admit any node"
                ),
                Remedy::MountOrRecover,
            );
        }
        let is_silent = |member| is_silent(view, member);
        let is_missing = |member| is_silent(member) || is_old(member);
        let partitions = (0..topology.partition_count()).map(PartitionId);
        let lacks_majority = |partition: &PartitionId| {
            let electorate = Electorate::of_journals(view, *partition);
            electorate.is_some_and(|owners| !owners.is_decided(|owner| !is_missing(owner)))
        };
        let unserved = partitions.filter(lacks_majority).count();
        let silent = names(view, |member| is_silent(member.id) && !member.is_given_up());
        let message =
            format!("{unserved} of {} partitions lack a majority of their owners", topology.partitions.len());
        if !silent.is_empty() && !has_majority(&is_missing) {
            self.critical(
                Code::NoQuorum,
                format!("{message}, and no change of members can be decided: no answer from {silent}"),
                Remedy::StartOrRecover,
            );
        } else if unserved > 0 && !silent.is_empty() {
            self.critical(
                Code::NoQuorum,
                format!("{message}: no answer from {silent}"),
                start_or_remove(view, |member| is_silent(member.id) && !member.is_given_up()),
            );
        } else if !view.topology.merging.is_empty() {
            let (count, all) = (view.topology.merging.len(), topology.partitions.len());
            let step = Remedy::StartOrMergeWithout(silent.clone());
            self.critical(
                Code::NoQuorum,
                format!("{count} of {all} partitions serve nothing until they are merged from all members"),
                if silent.is_empty() { Remedy::Wait } else { step },
            );
        } else if unserved > 0 && !Loss::of(view).is_open {
            let refilling = names(view, |member| member.refilling || is_old(member.id));
            self.critical(
                Code::NoQuorum,
                format!("{message} until the data of {refilling} is restored from the others"),
                Remedy::Wait,
            );
        } else if !silent.is_empty() {
            self.of_keyspaces(view, &silent);
        }
    }
    /// A keyspace may need more than a majority of the owners.
    fn of_keyspaces(&mut self, view: &View, silent: &str) {
        let topology = &*view.topology;
        for keyspace in topology.keyspaces.iter().filter(|keyspace| keyspace.mode == Mode::Available) {
            let (id, needed) = (keyspace.id.0, keyspace.r.max(keyspace.w));
            let is_refused = |partition: &u16| {
                let plan = Plan::new(view, PartitionId(*partition), needed, Purpose::Write, Sabotage::NONE);
                plan.is_some_and(|plan| plan.tally.possible() < plan.tally.needed())
            };
            let (count, all) =
                ((0..topology.partition_count()).filter(is_refused).count(), topology.partitions.len());
            if count > 0 {
                self.critical(
                    Code::NoQuorum,
                    format!("{count} of {all} partitions lack the {needed} replicas that R or W of keyspace {id} needs: no answer from {silent}"),
                    Remedy::StartOrLowerQuorum(id),
                );
            }
        }
    }
    fn of_folders(&mut self, view: &View) {
        let topology = &*view.topology;
        let is_unnoted =
            |id| view.put_back.contains(&id) || (id == view.me && view.folder == Folder::PutBack);
        let put_back = names(view, |member| is_unnoted(member.id) || topology.is_put_back(member.id));
        let loss = Loss::of(view);
        if !put_back.is_empty() {
            self.warning(
                Code::FolderPutBack,
                format!(
                    "the data folder of {put_back} is an old copy: it does not vote until it is refilled"
                ),
                if loss.is_open { Remedy::SeeAcceptLoss } else { Remedy::KeepOthersRunning },
            );
        }
        let Loss { is_open: true, at_risk, partitions, old_copies, .. } = loss else { return };
        let refused = if old_copies.is_empty() && put_back.is_empty() {
            "their strong keys are"
        } else {
            "requests are"
        };
        self.critical(
            Code::LossNotAccepted,
            format!(
                "{at_risk} of {partitions} partitions may have lost acknowledged writes: {refused} refused"
            ),
            Remedy::AcceptLoss,
        );
    }
    fn of_members(&mut self, view: &View, facts: &Facts) {
        let is_down = |member: &&Member| {
            view.liveness_of(member.id) == Liveness::Down
                && !member.is_given_up()
                && !facts.older.contains(&member.id)
        };
        for Member { id, name, .. } in view.topology.members.iter().filter(is_down) {
            let message = match view.topology.newcomers.contains(id) {
                true => format!(
                    "{name} is down and owns nothing yet: its join is called off after {CALL_OFF_SECONDS} s, unless other members are missing or leaving"
                ),
                false => format!("{name} is down"),
            };
            self.warning(Code::MemberDown, message, Remedy::StartOrRemove(name.clone()));
        }
    }
    fn of_clocks(&mut self, now: Now, view: &View, own_name: &str) {
        let own_error_ms = view.own_clock_error_ms(now);
        if let Some(error_ms) = own_error_ms {
            self.critical(
                Code::Clock,
                format!(
                    "the clock of {own_name} is {} the other members' clocks: it refuses writes that depend on the time",
                    difference(error_ms)
                ),
                Remedy::CorrectOwnClock,
            );
        }
        for (member, ahead_ms) in differing_clocks(now, view, CLOCK_WARNING_MS) {
            let name = &member.name;
            let message = format!("the clock of {name} is {} that of {own_name}", difference(ahead_ms));
            // Two owners have no third clock that would make a majority.
            let is_pair =
                |owners: &[MemberId]| owners == [view.me, member.id] || owners == [member.id, view.me];
            if ahead_ms.unsigned_abs() > CLOCK_TOLERANCE_MS
                && view.topology.partitions.iter().any(|it| is_pair(&it.owners))
            {
                let message = format!(
                    "{message}: strong writes that depend on the time are refused, and other writes may be"
                );
                self.critical(Code::Clock, message, Remedy::CorrectWrongClock);
            } else {
                self.warning(Code::Clock, message, Remedy::CorrectWrongClock);
            }
        }
    }
    fn of_removal(&mut self, now: Now, view: &View, facts: &Facts) {
        let stays = "deleted and expired data stays on the disks";
        if facts.stamps_ahead_seconds * 1_000 > CLOCK_TOLERANCE_MS && view.topology.members.len() > 1 {
            let ahead = duration(facts.stamps_ahead_seconds);
            self.warning(
                Code::RemovalHeldUp,
                format!("writes are stamped {ahead} ahead of the clock of {} because a clock was wrong: {stays} for that long", facts.name),
                Remedy::CheckClocksOrMove,
            );
        }
        let behind = differing_clocks(now, view, CLOCK_TOLERANCE_MS)
            .find(|(_, ahead_ms)| *ahead_ms < 0)
            .map(|(member, _)| &member.name);
        let behind =
            behind.or(view.own_clock_error_ms(now).filter(|error_ms| *error_ms < 0).map(|_| &facts.name));
        if let Some(name) = behind {
            self.warning(
                Code::RemovalHeldUp,
                format!("{stays} while the clock of {name} is behind the others"),
                Remedy::CorrectWrongClock,
            );
        }
        let is_missing = |member: &Member| {
            let is_down = view.liveness_of(member.id) == Liveness::Down;
            is_down && !member.away && !member.is_given_up() && !facts.older.contains(&member.id)
        };
        let missing = names(view, is_missing);
        // A member that is down has its own warning. This one comes when data has really been kept for it.
        if !missing.is_empty() && facts.uncollected_seconds > UNCOLLECTED_SECONDS_MAX {
            self.warning(
                Code::RemovalHeldUp,
                format!("{stays} until {missing} is back or removed"),
                start_or_remove(view, is_missing),
            );
        } else if facts.unconfirmed_seconds > UNCOLLECTED_SECONDS_MAX {
            self.warning(
                Code::RemovalHeldUp,
                format!(
                    "expired data stays on the disk: the clock of {} has jumped ahead, or the node was off",
                    facts.name
                ),
                Remedy::CheckLoneClock,
            );
        } else if behind.is_none() && facts.uncollected_seconds > UNCOLLECTED_SECONDS_MAX {
            self.warning(
                Code::RemovalHeldUp,
                format!("{stays}, at {} for {} now", facts.name, duration(facts.uncollected_seconds)),
                Remedy::SeeStatus,
            );
        }
    }

    /// Other founding flags that differ are only logged. This one decides which commands work.
    fn of_mode(&mut self, view: &View, facts: &Facts) {
        let (name, mode) = (&facts.name, mode_of(view));
        if let Some(given) = facts.given_mode.filter(|given| *given != mode) {
            let message =
                format!("{name} ignores its --mode {given}: the cluster was created with --mode {mode}");
            self.warning(Code::ModeIgnored, message, Remedy::DropModeOrMove);
        }
        if view.slot_map.is_some() && (mode == "available" || view.topology.is_single(KeyspaceId(0))) {
            let message = format!(
                "{name} serves no keys at its --listen-cluster: that needs a database 0 that is strong and sharded"
            );
            let remedy = if mode == "available" { Remedy::DropModeOrMove } else { Remedy::DropPortOrShard };
            self.warning(Code::ClusterPortUnusable, message, remedy);
        }
    }
}

/// Whether this node cannot count on a member now. Suspicions count: the last node of three finds no second reporter.
pub(super) fn is_silent(view: &View, member: MemberId) -> bool {
    let is_put_back = view.put_back.contains(&member);
    let is_unreachable = view.unreachable.contains(&member) && !is_put_back;
    member != view.me && (view.liveness_of(member) != Liveness::Up || is_unreachable)
}

/// Members whose clocks differ from this node's by more than `by_ms`, and by how much they are ahead. None if this node's own clock is wrong.
fn differing_clocks(now: Now, view: &View, by_ms: u64) -> impl Iterator<Item = (&Member, i64)> {
    let clocks = if view.own_clock_error_ms(now).is_none() { &view.clocks[..] } else { &[] };
    clocks.iter().filter_map(move |(member, offset_ms)| {
        let ahead_ms = offset_ms - wall_offset_ms(now);
        let member = view.topology.member(*member).filter(|_| view.liveness_of(*member) != Liveness::Down)?;
        (ahead_ms.unsigned_abs() > by_ms).then_some((member, ahead_ms))
    })
}

/// The advice for some members that do not answer. It names the member if there is only one.
fn start_or_remove(view: &View, is_missing: impl Fn(&Member) -> bool) -> Remedy {
    let mut missing = view.topology.members.iter().filter(|member| is_missing(member));
    match (missing.next(), missing.next()) {
        (Some(member), None) => Remedy::StartOrRemove(member.name.clone()),
        _ => Remedy::StartOrRemoveAll,
    }
}

/// The names of some members, separated by commas.
fn names(view: &View, is_named: impl Fn(&Member) -> bool) -> String {
    let members = view.topology.members.iter().filter(|member| is_named(member));
    listed(&members.map(|member| member.name.as_str()).collect::<Vec<_>>())
}

fn listed(names: &[&str]) -> String {
    match names.len().checked_sub(NAME_COUNT_MAX) {
        Some(more @ 1..) => format!("{} and {more} more", names[..NAME_COUNT_MAX].join(", ")),
        _ => names.join(", "),
    }
}

fn difference(ahead_ms: i64) -> String {
    format!(
        "{} {}",
        duration(ahead_ms.unsigned_abs() / 1_000),
        if ahead_ms > 0 { "ahead of" } else { "behind" }
    )
}

fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_000 => format!("{} min", (seconds + 30) / 60),
        7_000..172_800 => format!("{} h", (seconds + 1_800) / 3_600),
        _ => format!("{} days", (seconds + 43_200) / 86_400),
    }
}

#[cfg(test)]
mod tests;
