//! `GET /status`: the cluster as the asked node sees it, with the counts and tree roots of every member that answers.
//! `kvorum status` prints it.

use super::problems;
use super::sizes::{self, Holding};
use crate::admin::state::{Admin, usage};
use crate::api::reports::{Reported, Sizes};
use crate::api::sharding::Sharding;
use crate::api::status::{Node, Partition, Status, Usage};
use axum::Json;
use axum::extract::{Query, State};
use axum::http::Method;
use kvorum_core::base::{Format, PartitionId};
use kvorum_core::data::Progress;
use kvorum_core::message::Protocols;
use kvorum_core::ring::{Keyspace, Liveness, Topology, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What is asked for.
#[derive(Debug, Deserialize)]
pub struct StatusQuery {
    /// What this node holds, without asking others.
    local: Option<String>,
    /// Without partitions and their roots, which cost most.
    brief: Option<String>,
}

/// What one node holds.
#[derive(Debug, Serialize, Deserialize)]
pub struct Local {
    /// Its name.
    pub name: String,
    epoch: u64,
    hints: u64,
    keys: u64,
    tombstones: u64,
    bytes: u64,
    uncollected_seconds: u64,
    /// Its disk has returned damaged data, and it was not refilled since.
    pub damaged: bool,
    /// Why it takes no writes, if it takes none.
    pub refusing: Option<String>,
    /// Its list of problems.
    problems: Vec<Reported>,
    /// What is free on its disk, within `--disk-max`.
    free_bytes: Option<u64>,
    /// Of its build.
    version: String,
    /// The format of its data folder.
    format: Option<u32>,
    /// The newest peer protocol of its build.
    newest_protocol: Option<u16>,
    /// Its `--allow-split`. A node of the release before has none.
    allow_split: Option<String>,
    usage: Usage,
    /// What it holds of each database.
    sizes: Sizes,
    progress: Option<Progress>,
    /// How far it has copied the keyspace that is being sharded, if it runs the copier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    copy_progress: Option<Progress>,
    /// The names of the members that do not answer its own probes. `None` if its control does not answer.
    pub unheard: Option<Vec<String>>,
    /// Of the trees of the partitions that it holds.
    pub roots: BTreeMap<u16, String>,
}

/// `GET /status`: the cluster as this node sees it, with what each reachable member holds.
pub async fn status(State(admin): State<Admin>, Query(query): Query<StatusQuery>) -> Json<serde_json::Value> {
    let is_brief = query.brief.is_some();
    let own = describe(&admin, is_brief).await;
    if query.local.is_some() {
        return json(&own);
    }
    match admin.shared.view() {
        Some(view) => json(&cluster(&admin, &view, own, is_brief).await),
        None => json(&serde_json::json!({
            "epoch": 0, "node": own.name, "nodes": [], "partitions": [], "hints": own.hints,
            "problems": own.problems,
        })),
    }
}

/// The cluster and what this node holds, without asking others: the first message of an event stream.
pub async fn snapshot(admin: &Admin) -> serde_json::Value {
    let own = local(admin).await;
    let view = admin.shared.view();
    serde_json::json!({
        "node": own.name,
        "me": view.as_ref().map(|view| view.me),
        "liveness": view.as_ref().map(|view| view.liveness.clone()),
        "topology": view.as_ref().map(|view| ring_of(&view.topology)),
        "local": own,
    })
}

/// The members, owners and keyspaces of a topology. Its other fields, such as the users, stay in the node.
fn ring_of(topology: &Topology) -> serde_json::Value {
    let Topology { lineage, epoch, next_member, members, former, partitions, .. } = topology;
    serde_json::json!({
        "lineage": lineage, "epoch": epoch, "next_member": next_member, "members": members, "former": former,
        "partitions": partitions, "keyspaces": topology.named_keyspaces().collect::<Vec<_>>(),
    })
}

fn json(value: &impl Serialize) -> Json<serde_json::Value> {
    Json(serde_json::to_value(value).unwrap_or_default())
}

/// What this node holds.
pub async fn local(admin: &Admin) -> Local {
    describe(admin, false).await
}

/// The same. With `is_brief` it leaves out the roots.
pub async fn describe(admin: &Admin, is_brief: bool) -> Local {
    let ((snapshots, refusals), name) = (admin.snapshots().await, &admin.shared.settings.name);
    let own = problems::own(&admin.shared, &snapshots, &refusals);
    let mut local = Local {
        name: name.clone(),
        epoch: admin.shared.view().map_or(0, |view| view.topology.epoch.0),
        hints: 0,
        keys: 0,
        tombstones: 0,
        bytes: 0,
        uncollected_seconds: 0,
        damaged: admin.shared.view().is_some_and(|view| view.refill.is_damaged),
        refusing: None,
        problems: own.into_iter().map(|problem| Reported::by(name, problem)).collect(),
        free_bytes: None,
        version: env!("CARGO_PKG_VERSION").into(),
        format: Some(Format::LATEST.0),
        newest_protocol: Some(Protocols::ALL.newest),
        allow_split: Some(admin.shared.settings.tuning.allow_split().to_string()),
        usage: usage::measure(admin),
        sizes: admin.shared.view().map(|view| sizes::held(&view, &snapshots)).unwrap_or_default(),
        progress: problems::standing(&snapshots).progress,
        copy_progress: admin.copy_progress().await,
        unheard: admin.control_snapshot().await.map(|seen| {
            seen.unheard(admin.shared.clock.now().mono).map(|member| member.name.clone()).collect()
        }),
        roots: BTreeMap::new(),
    };
    for snapshot in snapshots {
        local.hints += snapshot.counters.hints_pending;
        local.keys += snapshot.counters.keys;
        local.tombstones += snapshot.counters.tombstones;
        local.free_bytes = snapshot.disk.space.map(|space| space.free_bytes);
        let engine = &snapshot.engine;
        local.refusing = local.refusing.or_else(|| engine.refusing.clone());
        local.bytes += engine.memtable_bytes + engine.table_bytes.iter().sum::<u64>();
        local.uncollected_seconds = local.uncollected_seconds.max(snapshot.counters.uncollected_seconds);
        let roots = snapshot.roots.iter().filter(|_| !is_brief);
        local.roots.extend(roots.map(|(partition, root)| (partition.0, format!("{root:032x}"))));
    }
    local
}

async fn cluster(admin: &Admin, view: &View, own: Local, is_brief: bool) -> Status<Keyspace> {
    let topology = &view.topology;
    let mut answers: BTreeMap<String, Local> = BTreeMap::from([(own.name.clone(), own)]);
    let mut silences = BTreeMap::new();
    let path = if is_brief { "/status?local=1&brief=1" } else { "/status?local=1" };
    for (id, answer) in admin.call_members(view, Method::GET, path).await {
        match answer.map(|body| serde_json::from_slice::<Local>(&body)) {
            Ok(local) => answers.extend(local.map(|local| (local.name.clone(), local))),
            Err(why) => silences.extend([(id, why)]),
        }
    }
    let (seen, awaited) = admin
        .control_snapshot()
        .await
        .map(|seen| (seen.members, seen.protocol_waits_for))
        .unwrap_or_default();
    let clocks: BTreeMap<_, _> = seen.into_iter().map(|member| (member.id, member.clock_ahead_ms)).collect();
    let name = |id| topology.member(id).map_or_else(String::new, |member| member.name.clone());
    let partition = |(index, state): (usize, &kvorum_core::ring::PartitionState)| {
        let owners: Vec<String> = state.owners.iter().map(|id| name(*id)).collect();
        let root = |owner: &String| {
            let root = answers.get(owner)?.roots.get(&(index as u16))?;
            Some((owner.clone(), root.clone()))
        };
        let roots = owners.iter().filter_map(root).collect();
        let waiting = view.topology.waiting_move(PartitionId(index as u16));
        let waits_for = waiting.iter().flat_map(|it| &it.receivers).map(|id| name(*id)).collect();
        let next = state.next.iter().map(|id| name(*id)).collect();
        Partition { id: index as u16, next, waits_for, roots, owners }
    };
    let node = |member: &kvorum_core::ring::Member| {
        let answer = answers.get(&member.name);
        Node {
            name: member.name.clone(),
            state: match view.liveness_of(member.id) {
                Liveness::Up => "up",
                Liveness::Suspect => "suspect",
                Liveness::Down => "down",
            }
            .into(),
            version: answer.map(|local| local.version.clone()),
            format: answer.and_then(|local| local.format),
            newest_protocol: answer.and_then(|local| local.newest_protocol),
            allow_split: answer.and_then(|local| local.allow_split.clone()),
            listen: member.listen.clone(),
            admin: member.admin.clone(),
            peer: member.peer.clone(),
            refilling: member.refilling,
            leaving: member.leaving,
            away: member.away,
            zone: member.zone.clone(),
            successor: member.successor.clone(),
            answers: answer.is_some(),
            why_no_answer: silences.get(&member.id).cloned(),
            refusing: answer.and_then(|local| local.refusing.clone()),
            hints: answer.map(|local| local.hints),
            keys: answer.map(|local| local.keys),
            bytes: answer.map(|local| local.bytes),
            free_bytes: answer.and_then(|local| local.free_bytes),
            usage: answer.map(|local| local.usage).unwrap_or_default(),
            progress: answer.and_then(|local| local.progress),
            clock_ahead_ms: clocks.get(&member.id).copied().flatten(),
            primaries: topology.partitions.iter().filter(|p| p.owners.first() == Some(&member.id)).count(),
            replicas: topology.partitions.iter().filter(|p| p.owners.contains(&member.id)).count() as u64,
            releasing: topology.partitions.iter().filter(|p| p.releasing.contains(&member.id)).count() as u64,
        }
    };
    // Older members take the upgraded ones for dead, and would advise to remove them.
    let reached = admin.shared.reach.answers(view, std::time::Instant::now());
    let older = [reached.older, reached.left_behind].concat();
    let current = answers.values().filter(|local| older.iter().all(|id| name(*id) != local.name));
    let holdings = topology.members.iter().filter_map(|member| {
        let Local { sizes, progress, .. } = answers.get(&member.name)?;
        Some(Holding { member: member.id, sizes, is_behind: member.refilling || progress.is_some() })
    });
    let splits =
        answers.iter().filter_map(|(name, local)| Some((name.as_str(), local.allow_split.as_deref()?)));
    let differing = problems::differing_allow_split(splits);
    Status {
        epoch: topology.epoch.0,
        lineage: format!("{:016x}", topology.lineage),
        node: name(view.me),
        partition_count: topology.partition_count(),
        placement: view.topology.settings.placement.name().into(),
        tokens: view.topology.settings.placement.token_count(),
        lead_zones: view.topology.lead_zones.clone(),
        protocol: Some(view.topology.protocol).filter(|protocol| *protocol > 0),
        protocol_waits_for: awaited.into_iter().map(name).collect(),
        keyspaces: topology.named_keyspaces().cloned().collect(),
        databases: topology.keyspaces.clone(),
        single_databases: topology
            .keyspaces
            .iter()
            .filter(|it| view.topology.is_single(it.id))
            .map(|it| it.id.0)
            .collect(),
        sharding: Sharding::under_way(view).map(|sharding| {
            let progress = sharding.copier.as_ref().and_then(|name| answers.get(name)?.copy_progress);
            Sharding { progress, ..sharding }
        }),
        sizes: sizes::of_cluster(view, &holdings.collect::<Vec<_>>()),
        caches: view.topology.settings.limits.iter().map(|(id, limits)| (id.0, *limits)).collect(),
        standalone: view.topology.settings.standalone,
        nodes: topology.members.iter().map(node).collect(),
        problems: problems::merge(current.flat_map(|local| &local.problems).chain(&differing)),
        moving: view.topology.moving_count().max(view.topology.merging.len()),
        partitions: topology.partitions.iter().filter(|_| !is_brief).enumerate().map(partition).collect(),
        hints: answers.values().map(|local| local.hints).sum(),
        keys: answers.values().map(|local| local.keys).sum(),
        tombstones: answers.values().map(|local| local.tombstones).sum(),
        collection_waits_for: view.missing().map(|member| member.name.clone()).collect(),
        uncollected_seconds: answers.values().map(|local| local.uncollected_seconds).max().unwrap_or(0),
    }
}
