//! `kvorum restore`: its flags, and `--into-cluster`, which writes a backup to a running cluster as a client would. `server/restore.rs`
//! makes a data folder instead.

use super::client::{Answer, Client, patiently};
use super::exit::{NOT_DONE, PARTLY, tell};
use super::follow::Witnesses;
use super::libraries::{self, Codes};
use super::loading::{Loader, Target, has_keys};
use super::options::{AdminOptions, KeysOptions};
use crate::api::backup::{Backup, Contents, local_folder};
use crate::api::reports::RestoredUsers;
use crate::api::status::Status;
use crate::server::{Failure, restore, shard_count};
use crate::shared::access::{DEFAULT, Password, Users};
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use kvorum_core::ring::{CacheLimits, Keyspace};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

/// Flags of `kvorum restore`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
With --into-cluster it fills a running, empty cluster of any size, through the node at --admin. A single database may be
restored into a sharded one, and the reverse.

With --data it makes the first node of a new cluster, which needs the space for all data. Run it for one node only:
  1. kvorum restore BACKUP --data DIR
  2. kvorum server --data DIR --name NAME
  3. Start the other nodes with empty data folders and --join. They receive their share of the keys.

A backup that is damaged or cut off is refused. If the command is interrupted, run it again; for a cluster, with --overwrite.

Exit status: 0 done, 1 not done, 2 a mistake on the command line, 3 the cluster holds a part of the backup.")]
pub struct RestoreOptions {
    /// Folder that `kvorum backup` has written, a file that holds its stream, or - for stdin
    backup: PathBuf,
    /// A new or empty data folder for the first node
    #[arg(long, value_name = "DIR", required_unless_present = "into_cluster", conflicts_with = "into_cluster",
        value_parser = PathBufValueParser::new().try_map(local_folder))]
    data: Option<PathBuf>,
    /// Shards of that node: a power of two up to 16. By default as many as a server without flags takes
    #[arg(long, value_name = "K", conflicts_with = "into_cluster", value_parser = shard_count::parse)]
    shards: Option<u8>,
    /// Write to the running cluster at --admin
    #[arg(long)]
    into_cluster: bool,
    /// Also if that cluster has keys. Those of the backup and its function libraries replace them, and others stay
    #[arg(long, conflicts_with = "data")]
    overwrite: bool,
    #[command(flatten)]
    admin: AdminOptions,
}

/// `kvorum restore`.
pub fn run(options: &RestoreOptions) -> u8 {
    tell(match &options.data {
        Some(data) => restore(&options.backup, data, options.shards),
        None => into_cluster(options),
    })
}

fn into_cluster(options: &RestoreOptions) -> Result<String, Failure> {
    let refused = |why| Failure { message: format!("nothing was restored: {why}"), status: NOT_DONE };
    let admin = &options.admin;
    let mut backup = Backup::open(&options.backup).map_err(refused)?;
    let Preparation { creations, limits, changes } =
        check_cluster(&backup, admin, options.overwrite).map_err(refused)?;
    // A running cluster cannot be marked as unfinished, so not even a pipe is written before it is checked.
    let manifest = backup.spool().and_then(|()| backup.check()).map_err(refused)?;
    // The users come first, so that no key is ever open to more clients than it was.
    let (users_note, authorization) = add_users(&backup, admin).map_err(refused)?;
    let is_closed = authorization.is_some();
    let authorization = authorization.filter(|_| admin.user == DEFAULT).map(|header| Password(header.into()));
    let admin = &AdminOptions { authorization, ..admin.clone() };
    let decide = |paths: &[String]| {
        paths
            .iter()
            .try_for_each(|path| Witnesses::of(admin, "")?.wait_until_settled(path).map_err(String::from))
    };
    // The limits come after the keys, because a cache may have been above its size.
    let written = decide(&creations).and_then(|()| write_keys(&backup, admin)).and_then(|()| decide(&limits));
    let written = written.and_then(|()| add_libraries(&backup, admin, options.overwrite));
    let login = match is_closed {
        true => ". It has the backup's user `default` now, so log in as an administrator of the backup",
        false => "",
    };
    written.map_err(|why| Failure {
        message: format!(
            "{why}\nThe cluster holds only a part of the backup: fix the cause, and run this again with --overwrite{login}"
        ),
        status: PARTLY,
    })?;
    let unset = unset_settings(&backup, admin)
        .unwrap_or_else(|why| format!("\nIts limits could not be checked: {why}"));
    Ok(format!("The cluster is restored.\n{manifest}{changes}{users_note}{unset}"))
}

/// Names the settings of the backup that are left to the operator.
fn unset_settings(backup: &Backup, admin: &AdminOptions) -> Result<String, String> {
    let (settings, mut text) = (&backup.topology.settings, String::new());
    if settings.keyspace_events != 0 {
        let classes = kvorum_core::value::EventClasses(settings.keyspace_events).text();
        text += &format!(
            "\nKeyspace notifications were on. To get them, run CONFIG SET notify-keyspace-events {classes}"
        );
    }
    if settings.limits.is_empty() {
        return Ok(text);
    }
    let Status { caches, .. }: Status = Client::new(admin).get("/status")?.read()?;
    for (id, &limits) in &settings.limits {
        if caches.get(&id.0) != Some(&limits) {
            let (id, limits) = (id.0, super::keyspace::described(limits));
            text += &format!("\nKeyspace {id} had {limits}. To get that, use `kvorum keyspace alter`.");
        }
    }
    Ok(text)
}

/// A setting as the admin port names it.
fn word(setting: impl Serialize) -> String {
    serde_json::to_value(setting).ok().and_then(|word| word.as_str().map(Into::into)).unwrap_or_default()
}

/// What a cluster needs beside the keys, and how it differs from that of the backup.
struct Preparation {
    /// The requests that create the keyspaces which it lacks.
    creations: Vec<String>,
    /// Those that set their limits.
    limits: Vec<String>,
    /// A line for each keyspace that is single on one side only.
    changes: String,
}

/// Says what changes for the programs of a keyspace that is single only in the backup, or only in the cluster.
fn change_of(number: u8, was_single: bool) -> String {
    match was_single {
        true => format!(
            "\nKeyspace {number} was single in the backup, and is sharded here: a transaction, a script or a command on \
             keys of several slots is refused, unless --allow-split lets it run in parts, and a pipeline keeps its order only within a slot."
        ),
        false => format!(
            "\nKeyspace {number} was sharded in the backup, and is single here: any transaction or script is atomic, and \
             all its data must fit one node. It cannot serve clients of Redis Cluster at --listen-cluster."
        ),
    }
}

/// Refuses a cluster that cannot take the backup.
fn check_cluster(backup: &Backup, admin: &AdminOptions, overwrites: bool) -> Result<Preparation, String> {
    let client = Client::new(admin);
    let status: Status = client.get("/status")?.read()?;
    let n = status.databases.first().ok_or("the node is not a member of a cluster yet")?.n;
    // It changes nothing, and needs an administrator.
    client.get("/keyspace?number=0")?.done()?;
    let topology = &backup.topology;
    if topology.settings.standalone && !status.standalone {
        return Err("the backup is of a cluster with `--mode redis`: begin a cluster with that flag".into());
    }
    let (mut creations, mut limits, mut changes) = (Vec::new(), Vec::new(), String::new());
    for Keyspace { id, mode, resolve, r, w, durability, .. } in &backup.topology.keyspaces {
        let (number, is_single) = (id.0, topology.is_single(*id));
        let (mode, resolve, durability) = (word(mode), word(resolve), word(durability));
        let flags = |mode: &str, resolve: &str, is_single| match (mode, is_single) {
            ("strong", false) => "--mode strong".into(),
            ("strong", true) => "--mode strong --single".into(),
            _ => format!("--mode {mode} --resolve {resolve}"),
        };
        let Some(known) = status.databases.iter().find(|known| known.id == number) else {
            let quorums =
                if mode == "strong" { String::new() } else { format!("&r={}&w={}", r.min(&n), w.min(&n)) };
            creations.push(format!(
                "/keyspace?number={number}&new=true&mode={mode}&resolve={resolve}&single={is_single}&durability={durability}{quorums}"
            ));
            continue;
        };
        let wanted = flags(&mode, &resolve, is_single);
        let found = flags(&known.mode, &known.resolve, status.single_databases.contains(&number));
        if wanted != found && mode == "strong" && known.is_strong() {
            changes += &change_of(number, is_single);
        } else if wanted != found {
            let first = &topology.keyspaces[0];
            let founding = match topology.settings.standalone {
                true => "--mode redis".into(),
                false => flags(&word(first.mode), &word(first.resolve), topology.is_single(first.id)),
            };
            let found = if status.standalone { "--mode redis".into() } else { found };
            return Err(format!(
                "keyspace {number} has `{wanted}` in the backup and `{found}` in the cluster, which cannot change: begin a \
                 cluster with `{founding}`, and create no keyspaces in it"
            ));
        }
    }
    for (id, &CacheLimits { bytes_max, ttl_max_ms, evict }) in &topology.settings.limits {
        // Keys that the cluster has already were not written for a cache.
        let holds_keys = || has_keys(&Client::of_keys(&KeysOptions { keyspace: id.0, admin: admin.clone() }));
        let is_known = status.databases.iter().any(|known| known.id == id.0);
        let stays = status.caches.contains_key(&id.0) || (is_known && holds_keys()?);
        if !stays {
            let evict = evict.name();
            limits.push(format!(
                "/keyspace?number={}&bytes_max={bytes_max}&ttl_max_ms={ttl_max_ms}&evict={evict}",
                id.0
            ));
        }
    }
    for keyspace in status.databases.iter().map(|known| known.id).filter(|_| !overwrites) {
        if has_keys(&Client::of_keys(&KeysOptions { keyspace, admin: admin.clone() }))? {
            return Err(format!(
                "keyspace {keyspace} of the cluster is not empty; with --overwrite the backup's keys replace those that it has"
            ));
        }
    }
    Ok(Preparation { creations, limits, changes })
}

fn write_keys(backup: &Backup, admin: &AdminOptions) -> Result<(), String> {
    let at = |keyspace| KeysOptions { keyspace, admin: admin.clone() };
    let (target, bar) = (Target::ask(&Client::of_keys(&at(0)))?, backup.progress_bar());
    let (mut contents, is_lost) = (Contents::default(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let mut loaders = BTreeMap::new();
        let read = backup.read(|entry| {
            let keyspace = entry.keyspace.0;
            let loader =
                loaders.entry(keyspace).or_insert_with(|| Loader::open(scope, &at(keyspace), &is_lost));
            bar.inc(entry.key_count());
            contents
                .writes_of(entry, target.now_ms())?
                .into_iter()
                .try_for_each(|write| loader.push(write))?;
            if loader.findings.count() > 0 { Err("the cluster refuses keys".into()) } else { Ok(()) }
        });
        let (mut ended, mut refusals) = (read.map(drop), String::new());
        for (keyspace, loader) in loaders {
            let (findings, finished) = loader.finish();
            ended = ended.and(finished);
            if findings.count() > 0 {
                refusals += &format!("\nkeyspace {keyspace}:{findings}");
            }
        }
        if refusals.is_empty() { ended } else { Err(format!("the cluster refuses keys.{refusals}")) }
    })
}

/// Loads the function libraries. `Err` also names those for which the cluster keeps other code.
fn add_libraries(backup: &Backup, admin: &AdminOptions, overwrites: bool) -> Result<(), String> {
    let all = &backup.topology.libraries;
    let mut codes: Codes =
        all.all().iter().map(|it| (it.name.escape_ascii().to_string(), it.code().clone())).collect();
    let mut kept = Vec::new();
    if !codes.is_empty() && !overwrites {
        let known = libraries::list(admin)?;
        let is_other = |name: &String, code: &mut _| known.get(name).is_some_and(|known| known != code);
        kept.extend(codes.extract_if(.., is_other).map(|(name, _)| name));
    }
    libraries::load(admin, &codes).map_err(|why| format!("the cluster refuses function libraries:{why}"))?;
    match kept.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "the cluster has other code for these function libraries, and keeps it: {}",
            kept.join(", ")
        )),
    }
}

/// Returns what the operator has to know, and a new `Authorization` header if the user `default` was replaced.
fn add_users(backup: &Backup, admin: &AdminOptions) -> Result<(String, Option<String>), String> {
    if backup.topology.users.is_empty() {
        return Ok((String::new(), None));
    }
    let (client, users) = (Client::new(admin), Users::without_secret(&backup.topology.users)?);
    let post = |path| patiently(|| client.post(path, &users));
    let restored = match Users::decode(&users).is_some_and(|users| users.has_changed_default(false)) {
        true => post("/users?with_default=true").and_then(Answer::read),
        false => {
            post("/users").and_then(Answer::read).map(|kept| RestoredUsers { kept, authorization: None })
        }
    };
    let RestoredUsers { kept, authorization } =
        restored.map_err(|why| format!("the cluster does not take the backup's users: {why}"))?;
    let note = match kept.join(", ") {
        names if names.is_empty() => "\nIts users are restored.".into(),
        names => format!(
            "\nIts users are restored, except those that the cluster had already, which keep their rules: {names}."
        ),
    };
    Ok((note, authorization))
}
