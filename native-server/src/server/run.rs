//! Runs a node from its start to its end. [`serve`] shows the order: data folder, sockets, data threads, shards, control,
//! admin port, and at the end the logs. The data threads come early, to answer clients while the shards are read. With
//! `--bootstrap` and an empty data folder, nothing is written before the node has listened for members of an older cluster.

use super::bootstrap_guard::{find_member, listen_for_members};
use super::data_dir::{DataDir, cannot_open, is_unused};
use super::failure::Failure;
use super::files::{self, FileShares};
use super::memory;
use super::options::{Addresses, ModeFlag, ServerOptions, replica_address};
use super::random::random;
use super::{advertise, early_http, ignored, stop_mark, welcome};
use crate::admin::{self, Hub};
use crate::command::local::new_lineage;
use crate::command::{NodeSettings, Sentinel};
use crate::host::certificates::Certificates;
use crate::host::clock::Clock;
use crate::host::disk::{Disk, Quota, space_of};
use crate::host::reloads::{self, Part};
use crate::host::tuning::Tuning;
use crate::host::unusable::Unusable;
use crate::reactor::{
    ControlStart, DataThread, DiskWorkers, LISTENING, Listeners, Mail, Mailbox, Port, READING, Readers,
    RowLimit, ShardDriver, ShardInbox, ShardMail, ShardTables, Shared, SharedShard, Stage, Stopped, WAKER,
};
use crate::shared::access::Access;
use crate::shared::budget::Budget;
use crate::shared::member_states::MemberStates;
use crate::shared::pubsub::Channels;
use kvorum_core::base::{Kept, Micros, Sabotage, ShardIndex};
use kvorum_core::control::{Config as ControlConfig, Control, Start};
use kvorum_core::data::{CatchUpLimits, Config as ShardConfig, Input as ShardInput, Shard, peek_kept};
pub use kvorum_core::data::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use kvorum_core::lsm::{BlockCache, Error as EngineError, Options as EngineOptions};
use kvorum_core::message::Protocols;
use kvorum_core::ring::{Folder, View};
use kvorum_core::storage::Storage;
use kvorum_core::version::SKEW_MS_MAX;
use mio::{Poll, Waker};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const _: () =
    assert!(KEY_BYTES_MAX as usize + 64 <= kvorum_core::lsm::KEY_BYTES_MAX, "a hint's key must fit");
/// Most bytes of hints that a node keeps for others, all shards together.
const HINT_BYTES_MAX: u64 = 4 << 30;
/// Cells that a start reads before the node serves. Those of further ones are read while it does.
const CELLS_AT_OPEN: u32 = 1 << 16;
/// A smaller shard is read at each start, within a second or so.
const CHECKPOINT_FROM_BYTES: u64 = 64 << 20;
/// How old something dead is when the members begin to agree that it can go: more than their clocks may differ.
const COLLECT_AFTER: Micros = Micros::from_millis(SKEW_MS_MAX + 2_000);
/// A greater memtable is not faster, and each has a log segment of its size.
const MEMTABLE_BYTES_MAX: u64 = 64 << 20;

/// How long work on the disk is waited for at the end, and how often it is asked for.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
const CLOSE_PAUSE: Duration = Duration::from_millis(5);

/// How often a start looks whether the node knows its cluster.
const VIEW_PAUSE: Duration = Duration::from_millis(20);
/// The same signal within this time is no second one. A terminal signals the whole process group, so a wrapper that passes
/// signals on, such as `npx`, `sudo` or `timeout`, delivers one Ctrl-C twice.
const REPEAT_TIME: Duration = Duration::from_millis(500);

/// The password and the certificates: what is read again on SIGHUP.
type Secrets = (Access, Certificates);

/// Reads flags, environment and file once more.
pub type Reread = fn() -> Result<Box<ServerOptions>, String>;

/// Runs a node until it is told to stop.
pub fn serve(options: &ServerOptions, reread: Reread) -> Result<(), Failure> {
    let addresses = options.check(options.addresses()?).map_err(Unusable::from)?;
    let is_bare = options.is_bare(addresses);
    let options = &ServerOptions { bootstrap: options.bootstrap || is_bare, ..options.clone() };
    let (access, certificates) = match options.secrets() {
        // A supervisor would restart a node that is not set up for ever, waiting for its files.
        Err(why) if why.may_pass && !options.has_start() && is_unused(&options.data) => {
            let homeless = homeless();
            return Err(Failure {
                message: format!("{}. Also, {}", why.message, homeless.message),
                ..homeless
            });
        }
        secrets => secrets?,
    };
    if options.unlock_default_user {
        tracing::warn!(
            "--unlock-default-user: `default` may do everything on this node; start without the flag when you are done"
        );
    }
    if options.is_readable_by_others(addresses) {
        tracing::warn!("clients from other machines send the password and all data unencrypted: see --certs");
    }
    if !options.data.exists() {
        // A mistake in the flags leaves no folder behind.
        options.has_start().then_some(()).ok_or_else(homeless)?;
        check_seed(options, addresses)?;
        options.name_or_default(None).map_err(Unusable::from)?;
    }
    let running = Arc::new(OnceLock::new());
    let signals = watch_signals(
        running.clone(),
        (access.clone(), certificates.clone()),
        options.config.as_ref().map(|_| (options.clone(), reread)),
    )?;
    certificates.watch().map_err(|error| format!("the certificates cannot be watched: {error}"))?;
    access.watch().map_err(|error| format!("the password file cannot be watched: {error}"))?;
    let open_max = files::raise_limit();
    // Nothing is written before it is known that no older cluster takes this node for a member.
    let is_newborn = options.bootstrap && !options.data.join("node").exists();
    let early = if is_newborn { None } else { Some(open_data(options)?) };
    let sockets = Sockets::bind(addresses)?;
    let shard_count = early.as_ref().map_or(options.shard_count(), |data| data.shard_count);
    let shares = share_files(options, open_max, shard_count);
    let first_shard = early.as_ref().map(|data| data.shard(0)).filter(|folder| folder.is_dir());
    let kept = first_shard.and_then(|folder| Disk::open(folder).ok()).map(|disk| peek_kept(&disk));
    let kept_name = kept.as_ref().zip(early.as_ref()).and_then(|(kept, data)| name_in(kept, data.store));
    let name = options.name_or_default(kept_name).map_err(Unusable::from)?;
    let mut settings =
        settings(options, name, &sockets, shard_count, shares.clients_max, (access, certificates));
    if let Some((kept, data)) = kept.as_ref().zip(early.as_ref()) {
        // Opening the shards converts the folder, after which the older build refuses it.
        check_name(kept, data.store, &settings)?;
    }
    settings.starts_standalone =
        kept.and_then(|kept| Control::is_standalone(&kept)).unwrap_or(settings.starts_standalone);
    let (clock, (admin_call_sender, admin_calls)) = (Clock::start(), tokio::sync::mpsc::unbounded_channel());
    let (hub, (polls, mailboxes)) = (Hub::new(clock), event_queues(shard_count)?);
    let shared = Arc::new(Shared::new(clock, settings, mailboxes, admin_call_sender, Box::new(hub.clone())));
    shared.loading.send_replace(Some(if is_newborn { LISTENING } else { READING }));
    let failed = |error: std::io::Error| format!("the ports cannot be answered: {error}");
    let early_http = early_http::start(&shared, &sockets.admin).map_err(failed)?;
    let threads = spawn_threads(&shared, polls, sockets.clients, &sockets.peers)?;
    // Holds the lock of the folder until the end.
    let mut data = match early {
        Some(data) => data,
        None => open_new_data(options, &shared, &sockets.peers)?,
    };
    let (shards, kept) = open_shards(&mut data, &shared, shares, options)?;
    shared.settings.store.get_or_init(|| data.store);
    warn(ignored::on_this_node(options, addresses, space_of(data.root()).map(|space| space.total_bytes)));
    if Control::was_member(&kept) && !is_bare {
        note_return(options);
    }
    let options = &choose_start(options, &shared, &kept);
    if options.bootstrap && !is_newborn && !Control::was_member(&kept) {
        heed_members(options, &shared, &sockets.peers, "no cluster was begun")?;
    }
    let was_member = Control::was_member(&kept);
    let seed = options.join.clone().filter(|_| !was_member);
    if seed.is_some() {
        check_seed(options, addresses)?;
    } else {
        let users = Control::topology_kept(&kept).map(|topology| topology.users).unwrap_or_default();
        shared.settings.access.adopt(&users)?;
    }
    let control = control(options, &shared.settings, clock, kept)?;
    let confirmed_stores = stop_mark::take(data.root())?;
    if was_member {
        shared.before_restart.get_or_init(|| confirmed_stores);
    }
    let _ = running.set(shared.clone());
    start_serving(&shared, shards, ControlStart { control, seed, peer_listener: sockets.peers });
    let admin =
        admin::start(shared.clone(), hub, sockets.admin, early_http.recv().unwrap_or_default(), admin_calls)?;
    super::systemd::notify("READY=1");
    if let Some(view) = wait_for_cluster(&shared) {
        compare_with_cluster(options, &shared, &view);
        if is_bare {
            welcome::lines(options, addresses, &shared.settings, &view)
                .iter()
                .for_each(|line| tracing::info!("{line}"));
        }
    }
    // The panic has said where; nothing may be answered from a machine in an unknown state.
    let join = |thread: JoinHandle<_>| thread.join().unwrap_or_else(|_| std::process::abort());
    let stopped: Vec<Stopped> = threads.into_iter().map(join).collect();
    super::systemd::notify("STOPPING=1");
    let mut confirmed_stores = stopped[0].confirmed_stores.clone();
    confirmed_stores.retain(|store| stopped.iter().all(|thread| thread.confirmed_stores.contains(store)));
    stop_mark::leave(data.root(), &confirmed_stores);
    close_shards(&shared);
    admin.end(&shared);
    tracing::info!("stopped");
    drop(signals);
    drop(stopped);
    match shared.failure() {
        None => Ok(()),
        Some(message) => Err(message.into()),
    }
}

fn warn(warnings: Vec<String>) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}

/// Says what becomes of the flags for an empty folder. A restart with the same command is usual, so this is no warning.
fn note_return(options: &ServerOptions) {
    let unless_moved = "is ignored, except to tell that node if this one has other addresses now";
    let what = match &options.join {
        Some(_) => format!("--join {unless_moved}"),
        None if options.bootstrap => "--bootstrap is ignored".into(),
        None if options.has_start() => format!("--bootstrap-with {unless_moved}"),
        None => return,
    };
    tracing::info!(
        "this data folder belongs to a cluster already: the node returns as the member it was. {what}"
    );
}

/// Waits until the node is a member and has heard the others. `None` if it is told to stop first.
fn wait_for_cluster(shared: &Shared) -> Option<Arc<View>> {
    while shared.stage() == Stage::Running {
        if let Some(view) = shared.view().filter(|view| view.folder != Folder::Unchecked) {
            return Some(view);
        }
        std::thread::sleep(VIEW_PAUSE);
    }
    None
}

/// Logs the settings that the cluster overrides.
fn compare_with_cluster(options: &ServerOptions, shared: &Shared, view: &View) {
    warn(ignored::in_cluster(options, view));
    // The manual advises to switch `default` off, so this is no warning.
    if let Some(note) = ignored::of_password(options, &shared.settings.access) {
        tracing::info!("{note}");
    }
}

fn open_data(options: &ServerOptions) -> Result<DataDir, Failure> {
    let data = DataDir::open(&options.data, options.shard_count(), random()?)?;
    if let Some(wanted) = options.shards.filter(|wanted| *wanted != data.shard_count) {
        tracing::warn!(
            "--shards {wanted} is ignored: this data folder was made with {}. To change that, stop the node and run `kvorum \
             reshard --data {} --shards {wanted}`",
            data.shard_count,
            options.data.display()
        );
    }
    if data.discard_reshard()? {
        tracing::warn!(
            "an unfinished `kvorum reshard` was discarded: the folder keeps its {} shards",
            data.shard_count
        );
    }
    data.make_private();
    Ok(data)
}

/// Makes the data folder of a new cluster, unless an older one takes this node for a member.
fn open_new_data(options: &ServerOptions, shared: &Shared, peers: &TcpListener) -> Result<DataDir, Failure> {
    heed_members(options, shared, peers, "nothing was written")?;
    shared.loading.send_replace(Some(READING));
    let data = open_data(options)?;
    if data.shard_count != shared.settings.shard_count {
        return Err(format!("another process has just made {}: start again", options.data.display()).into());
    }
    Ok(data)
}

/// Turns `--bootstrap-with` into `--bootstrap` or `--join`. A node that is no member waits for its peers' answers.
fn choose_start(options: &ServerOptions, shared: &Shared, kept: &Kept) -> ServerOptions {
    let Some(first) = options.bootstrap_with.first() else { return options.clone() };
    let join = if Control::was_member(kept) {
        Some(first)
    } else {
        shared.loading.send_replace(Some("waiting until all nodes of --bootstrap-with have answered"));
        find_member(&options.bootstrap_with, &shared.settings)
    };
    ServerOptions {
        bootstrap: join.is_none(),
        join: join.cloned(),
        bootstrap_with: Vec::new(),
        ..options.clone()
    }
}

/// Ends the start if an older cluster takes this node for a member. `so_far` says what has become of the data folder.
fn heed_members(
    options: &ServerOptions,
    shared: &Shared,
    peers: &TcpListener,
    so_far: &str,
) -> Result<(), Failure> {
    shared.loading.send_replace(Some(LISTENING));
    let Some(member) = listen_for_members(peers, &shared.settings.certificates) else { return Ok(()) };
    Err(format!(
        "this start would begin a new cluster on an empty data folder, but this node is a member of one that lives: {} knocks at {}; \
         {so_far}. If the disk of {} is not mounted, mount it and start again. If its folder is elsewhere, give that as --data. If its \
         data is lost, start it with --join, its former --name and no --bootstrap, and the others refill it; `kvorum status` \
         at {} shows that name, and the peer addresses for --join. \
         If you do want a new cluster here, stop the old members first",
        member.name,
        options.peer,
        options.data.display(),
        member.name
    )
    .into())
}

fn share_files(options: &ServerOptions, open_max: u64, shard_count: u8) -> FileShares {
    let shares = FileShares::of(open_max, shard_count, options.max_connections);
    check_connections(options, open_max, shares.clients);
    shares
}

fn check_connections(options: &ServerOptions, open_max: u64, taken: u32) {
    if taken < options.max_connections {
        tracing::warn!(
            "--max-connections {} is more than the limit of {open_max} open files allows: {taken} clients are taken; raise the \
             limit (ulimit -n, LimitNOFILE) for more",
            options.max_connections,
        );
    }
}

struct Sockets {
    /// The ports that speak the protocol of Redis.
    clients: Vec<(Port, TcpListener)>,
    peers: TcpListener,
    admin: TcpListener,
}

impl Sockets {
    fn bind(addresses: Addresses) -> Result<Sockets, String> {
        let bind = |flag: &str, address: SocketAddr| {
            let listener = TcpListener::bind(address).map_err(|error| match error.kind() {
                std::io::ErrorKind::AddrInUse => format!(
                    "--{flag} {address} is in use: another process listens there; stop it or give another port"
                ),
                _ => format!("--{flag} {address} cannot be listened on: {error}"),
            })?;
            listener.set_nonblocking(true).map_err(|error| format!("--{flag} {address}: {error}"))?;
            Ok::<_, String>(listener)
        };
        let mut clients = vec![(Port::Clients, bind("listen", addresses.listen)?)];
        for (port, flag, address) in [
            (Port::Plain, "listen-plain", addresses.plain),
            (Port::Sentinel, "listen-sentinel", addresses.sentinel),
            (Port::Master, "listen-cluster", addresses.cluster),
        ] {
            clients
                .extend(address.map(|address| bind(flag, address)).transpose()?.map(|socket| (port, socket)));
        }
        let mut sockets =
            Sockets { clients, peers: bind("peer", addresses.peer)?, admin: bind("admin", addresses.admin)? };
        if let Some(master) = sockets.address_of(Port::Master) {
            let needed = format!("--listen-cluster {master} needs the port after it too");
            let address = replica_address(master).ok_or_else(|| needed.clone())?;
            let replica = bind("listen-cluster", address).map_err(|why| format!("{needed}: {why}"))?;
            sockets.clients.push((Port::Replica, replica));
        }
        Ok(sockets)
    }

    /// What a port for clients is bound to, if the node has it.
    fn address_of(&self, port: Port) -> Option<SocketAddr> {
        self.clients.iter().find(|(each, _)| *each == port)?.1.local_addr().ok()
    }
}

/// All settings but the number of the data folder, which is known once the shards are open.
fn settings(
    options: &ServerOptions,
    name: String,
    sockets: &Sockets,
    shard_count: u8,
    connections_limit: u32,
    (access, certificates): Secrets,
) -> NodeSettings {
    let (advertised, own) = (options.advertise.as_ref(), advertise::own_addresses());
    let has_star = [&options.listen, &options.admin, &options.peer].iter().any(|text| text.starts_with('*'));
    let own = if has_star { advertise::preferring_ipv4(own) } else { own };
    let told = |bound: Option<SocketAddr>, port: Option<u16>| {
        bound.map(|it| advertise::told(SocketAddr::new(it.ip(), port.unwrap_or(it.port())), advertised, &own))
    };
    let memory_bytes = options.memory_bytes();
    let budget = Budget::for_memory(memory_bytes);
    tracing::info!(
        "--memory is {}{}; clients share {} more for their commands and answers",
        memory::text_of(memory_bytes),
        if options.memory.is_some() { "" } else { " by default" },
        memory::text_of(budget.bytes_max() as u64),
    );
    let channels = Arc::new(Channels::new(budget.bytes_max()));
    NodeSettings {
        name,
        store: OnceLock::new(),
        // A node that joins cannot tell the mode of its cluster from a default.
        starts_standalone: options.mode == ModeFlag::Redis
            && (options.join.is_none() || options.given.value("mode").is_some()),
        listen: told(sockets.address_of(Port::Clients), advertised.and_then(|advertised| advertised.port))
            .unwrap_or_else(|| options.listen.clone()),
        listen_plain: sockets.address_of(Port::Plain),
        listen_cluster: told(sockets.address_of(Port::Master), None),
        sentinel: told(sockets.address_of(Port::Sentinel), None).map(|address| Sentinel {
            name: options.sentinel_name.clone(),
            address,
            channels: Channels::new(budget.bytes_max()).into(),
        }),
        admin: told(sockets.admin.local_addr().ok(), None).unwrap_or_else(|| options.admin.clone()),
        admin_names: options.admin_name.clone(),
        peer: told(sockets.peers.local_addr().ok(), None).unwrap_or_else(|| options.peer.clone()),
        data_dir: options.data.display().to_string(),
        shard_count,
        tuning: Tuning::new(options.tunables(), connections_limit).into(),
        slow_log: Arc::default(),
        libraries: Arc::default(),
        monitors: crate::command::Monitors::new(budget.bytes_max()).into(),
        members: MemberStates::new(channels.clone()).into(),
        channels,
        zone: options.zone.clone(),
        memory_bytes,
        step_bytes_max: options.step_bytes_max(),
        budget: budget.into(),
        access,
        certificates,
        since: Instant::now(),
        started_s: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs()),
    }
}

fn open_shards(
    data: &mut DataDir,
    shared: &Arc<Shared>,
    files: FileShares,
    options: &ServerOptions,
) -> Result<(Vec<SharedShard>, Kept), String> {
    let shard_count = u64::from(data.shard_count);
    let memory = shared.settings.memory_bytes / shard_count;
    let memtable_bytes = (memory / 8).min(MEMTABLE_BYTES_MAX);
    // Blocks serve scans and keys that are read for the first time; a key in use has a row. The cache grows with the tables.
    let cache_bytes = memory / 16;
    // While one memtable fills, the one before it is being flushed, and the allocator still holds the memory of a third.
    let row_bytes = memory - cache_bytes - 3 * memtable_bytes;
    let engine_count = data.engine_count()?;
    if engine_count == 0 && options.bootstrap && data.was_whole {
        return Err(lost_shards(data));
    }
    if engine_count == 0 && !data.is_new {
        data.renew(random()?)?;
    }
    data.upgrade()?;
    let quota = options.disk_max.map(Quota::new);
    let no_thread = |error| format!("a thread cannot be started: {error}");
    let inbox_of = |shard| ShardInbox::new(shared.mailboxes.clone(), usize::from(shard));
    let inboxes: Vec<_> = (0..data.shard_count).map(inbox_of).collect();
    let readers =
        Readers::start(&inboxes, shared.mailboxes.len(), shared.settings.memory_bytes).map_err(no_thread)?;
    let mut shards = Vec::new();
    let mut first_kept = Kept::default();
    for (index, inbox) in (0..data.shard_count).zip(inboxes) {
        // A member has had all its shards: an empty one in its place would answer that nothing is there.
        if index >= engine_count && Control::was_member(&first_kept) {
            return Err(data.incomplete(index));
        }
        let folder = data.shard(index);
        let broken = |error: &EngineError| cannot_open(&folder, error);
        let mut disk = Disk::open(&folder).map_err(|error| broken(&EngineError::Io(error)))?;
        disk.set_open_max(files.per_disk);
        let tables = disk.share_tables(files.tables);
        if let Some(quota) = &quota {
            disk.count_against(quota.clone()).map_err(|error| broken(&EngineError::Io(error)))?;
        }
        let mut cache = BlockCache::lending(cache_bytes);
        let config = ShardConfig {
            shard: ShardIndex(index),
            shard_count: data.shard_count,
            entropy: random()?,
            key_bytes_max: KEY_BYTES_MAX,
            value_bytes_max: VALUE_BYTES_MAX,
            page_cells_max: u32::MAX,
            collect_after: Some(COLLECT_AFTER),
            cells_at_open: CELLS_AT_OPEN / u32::from(data.shard_count),
            checkpoint_from_bytes: Some(CHECKPOINT_FROM_BYTES),
            hint_bytes_max: HINT_BYTES_MAX / shard_count,
            catch_up: CatchUpLimits::of_shard(data.shard_count),
            transaction_time: shared.settings.tuning.transaction_time(),
            step_bytes_max: shared.settings.step_bytes_max,
            chunk_bytes: 64 << 10,
            slice_changes: 4_096,
            flush_keys_max: 10_000,
            engine: EngineOptions {
                memtable_bytes: memtable_bytes as u32,
                row_bytes,
                hash_seed: random()?,
                ..EngineOptions::default()
            },
            sabotage: Sabotage::NONE,
            trace: false,
        };
        let opened = Shard::open(shared.clock.now(), config, &mut disk, &mut cache);
        let (shard, kept, recovery) = opened.map_err(|error| broken(&error))?;
        if index == 0 {
            first_kept = kept;
        }
        tracing::info!(
            "shard {index}: {} log records replayed{}",
            recovery.records_kept,
            match recovery.bytes_cut {
                0 => String::new(),
                bytes => format!(", a torn tail of {bytes} bytes cut"),
            }
        );
        disk.close_all();
        disk.open_tables(disk.list().unwrap_or_default());
        let workers = DiskWorkers::start(usize::from(index), &disk, &inbox, shared.sync_times.clone())
            .map_err(no_thread)?;
        let (tables, readers) = (ShardTables::new(usize::from(index), tables, cache), readers.clone());
        let (published_at, row_limit) = (Micros(0), RowLimit::new(shared.settings.memory_bytes, shard_count));
        let (is_traced, notices) = Default::default();
        let driver = ShardDriver {
            shard,
            disk,
            tables,
            readers,
            workers,
            is_traced,
            published_at,
            notices,
            row_limit,
        };
        shards.push(SharedShard::new(driver, inbox));
    }
    data.note_whole()?;
    Ok((shards, first_kept))
}

/// A new cluster in the place of one whose data is missing would hide that.
fn lost_shards(data: &DataDir) -> String {
    format!(
        "{} is missing, and with it all data of this folder; nothing was changed. Restore it from a copy, or start with --join, and \
         the other nodes refill it. If you want a new cluster here, begin with an empty folder",
        data.shard(0).display()
    )
}

/// Whoever is no member yet and asks itself waits for ever.
fn check_seed(options: &ServerOptions, addresses: Addresses) -> Result<(), Failure> {
    options.check_seed(addresses).map_err(|message| Failure { message, status: 2 })
}

/// Neither flag nor folder says which cluster it is to be.
fn homeless() -> Failure {
    let message = "this data folder belongs to no cluster yet. If it should, check --data and mount its volume. Otherwise pass \
                   --bootstrap to create a cluster, or --join with the peer address of a node of one";
    Failure { message: message.into(), status: 2 }
}

/// The name of the member whose folder this is. A restored folder has none yet.
fn name_in(kept: &Kept, store: u64) -> Option<String> {
    Control::name_kept(kept, store).filter(|name| !name.is_empty())
}

/// Refuses the folder of another node.
fn check_name(kept: &Kept, store: u64, settings: &NodeSettings) -> Result<(), Failure> {
    if let Some(name) = name_in(kept, store).filter(|name| *name != settings.name) {
        let message = format!(
            "the data folder {} belongs to node {name}: start it with --name {name}, or give node {} a --data folder of its own",
            settings.data_dir, settings.name
        );
        return Err(Failure { message, status: 2 });
    }
    Ok(())
}

fn control(
    options: &ServerOptions,
    settings: &NodeSettings,
    clock: Clock,
    mut kept: Kept,
) -> Result<Control, Failure> {
    let is_member = Control::was_member(&kept);
    check_name(&kept, settings.store(), settings)?;
    let start = match (options.start(new_lineage(random()?)), is_member) {
        (_, true) => Start::Join { seed: options.join.clone().unwrap_or_default() },
        (Some(start), false) => start,
        (None, false) => return Err(homeless()),
    };
    let mut config = ControlConfig {
        name: settings.name.clone(),
        store: settings.store(),
        listen: settings.listen.clone(),
        listen_cluster: settings.listen_cluster.clone(),
        admin: settings.admin.clone(),
        peer: settings.peer.clone(),
        zone: settings.zone.clone().unwrap_or_default(),
        start,
        entropy: random()?,
        newest_protocol: Protocols::ALL.newest,
        away_max: options.away_max.0.map(|time| Micros(time.as_micros().try_into().unwrap_or(u64::MAX))),
        sabotage: Sabotage::NONE,
        trace: false,
    };
    if Control::name_restored(&mut kept, &config) && options.join.is_some() {
        tracing::warn!(
            "{} was restored from a backup, so this node begins a new cluster and ignores --join. Only one node is restored; \
             the others join it with empty data folders",
            settings.data_dir
        );
        config.start = Start::Join { seed: String::new() };
    }
    Ok(Control::new(clock.now(), config, kept))
}

/// An event queue and a mailbox for each data thread.
fn event_queues(thread_count: u8) -> Result<(Vec<Poll>, Vec<Mailbox>), String> {
    let queue = |_| {
        let poll = Poll::new()?;
        let mailbox = Mailbox::new(Waker::new(poll.registry(), WAKER)?);
        Ok((poll, mailbox))
    };
    let queues = (0..thread_count).map(queue).collect::<std::io::Result<_>>();
    queues.map_err(|error| format!("the system gives no event queue: {error}"))
}

/// Starts one data thread for each shard. They answer clients at once, and peers after [`start_serving`].
fn spawn_threads(
    shared: &Arc<Shared>,
    polls: Vec<Poll>,
    clients: Vec<(Port, TcpListener)>,
    peers: &TcpListener,
) -> Result<Vec<JoinHandle<Stopped>>, String> {
    let failed = |error: std::io::Error| format!("a data thread cannot be started: {error}");
    let me = shared.greeting(random()?, peers.local_addr().map_err(failed)?);
    let mut listeners = Listeners::of_clients(polls[0].registry(), clients).map_err(failed)?;
    let spawn = |(index, poll)| {
        let (shared, listeners, me) = (shared.clone(), std::mem::take(&mut listeners), me.clone());
        let named = std::thread::Builder::new().name(format!("data-{index}"));
        named.spawn(move || DataThread::new(&shared, index, poll, listeners, me).run()).map_err(failed)
    };
    polls.into_iter().enumerate().map(spawn).collect()
}

/// Hands the shards and the control plane to the data threads.
fn start_serving(shared: &Shared, shards: Vec<SharedShard>, control: ControlStart) {
    shared.set_shards(shards);
    let NodeSettings { name, listen, admin, peer, .. } = &shared.settings;
    tracing::info!("node {name}: clients on {listen}, admin on {admin}, peers on {peer}");
    if let Some(address) = &shared.settings.listen_cluster {
        tracing::info!("clients of Redis Cluster on {address}, with a replica on the port after it");
    }
    shared.loading.send_replace(None);
    shared.mailboxes[1..].iter().for_each(|mailbox| mailbox.send(Mail::Start(None)));
    shared.mailboxes[0].send(Mail::Start(Some(Box::new(control))));
}

/// Notes on the disk where each log ends. What is still out is waited for a while: without the note nothing is lost, only
/// the next start cannot tell a damaged end of the log from one that a crash tore.
fn close_shards(shared: &Arc<Shared>) {
    shared.jobs.close();
    let until = Instant::now() + CLOSE_TIMEOUT;
    for (index, shared_shard) in shared.shards().iter().enumerate() {
        let mut mail = Vec::new();
        loop {
            shared_shard.inbox.take(&mut mail);
            let Some(mut driver) = shared_shard.try_lock() else {
                // A worker may be in its last lookup.
                if Instant::now() >= until {
                    break;
                }
                std::thread::sleep(CLOSE_PAUSE);
                continue;
            };
            for mail in mail.drain(..) {
                if let ShardMail::Input(
                    input @ (ShardInput::Log(_) | ShardInput::LogSync(_) | ShardInput::Work { .. }),
                ) = mail
                {
                    driver.shard.handle(shared.clock.now(), input);
                }
            }
            let ShardDriver { shard, disk, tables, .. } = &mut *driver;
            if shard.close(disk, &mut tables.cache()) {
                break;
            }
            if Instant::now() >= until {
                tracing::warn!(
                    "shard {index}: work on the disk did not end in time; the end of its log is not noted"
                );
                break;
            }
            drop(driver);
            std::thread::sleep(CLOSE_PAUSE);
        }
    }
}

/// Puts in force what a running node can change of the settings that it has read again, and warns of the rest.
fn reload(started: &ServerOptions, reread: &ServerOptions, shared: &Shared) {
    shared.settings.tuning.set(reread.tunables());
    check_connections(reread, files::raise_limit(), shared.settings.tuning.connections_limit);
    warn(ignored::until_restart(started, reread));
    if let Some(view) = shared.view() {
        warn(ignored::in_cluster(reread, &view));
    }
}

/// The first SIGTERM or SIGINT ends the node in order, the second at once. While it still reads its data there is nothing
/// to end: a start can be broken off anywhere. SIGHUP has the secrets and the file of settings read again; a node without
/// any of them ends, as most programs do.
fn watch_signals(
    running: Arc<OnceLock<Arc<Shared>>>,
    (access, certificates): Secrets,
    settings: Option<(ServerOptions, Reread)>,
) -> Result<signal_hook::iterator::Handle, String> {
    use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
    let failed = |error: std::io::Error| format!("signals cannot be watched: {error}");
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT]).map_err(failed)?;
    if access.file().is_some() || certificates.is_on() || settings.is_some() {
        signals.add_signal(SIGHUP).map_err(failed)?;
    }
    let handle = signals.handle();
    let watch = move || {
        let mut first: Option<(i32, Instant)> = None;
        for signal in signals.forever() {
            if signal == SIGHUP {
                let tune =
                    settings.as_ref().zip(running.get()).map_or(Ok(()), |((started, reread), shared)| {
                        reread().map(|options| reload(started, &options, shared))
                    });
                let outcomes = [
                    (Part::Password, access.renew().map_err(String::from)),
                    (Part::Certificates, certificates.renew().map_err(String::from)),
                    (Part::Settings, tune),
                ];
                if reloads::note(outcomes) {
                    tracing::info!(
                        "password, certificates, log level, request time, most connections and the slow log's limits were read again; \
                         other settings need a restart"
                    );
                }
                continue;
            }
            let Some(shared) = running.get() else {
                tracing::info!("signal {signal}: leaving before the start is done");
                crate::host::log::stderr().flush();
                std::process::exit(0);
            };
            if first.is_some_and(|(first, at)| first == signal && at.elapsed() < REPEAT_TIME) {
                continue;
            }
            first.get_or_insert((signal, Instant::now()));
            let stage = if shared.stage() == Stage::Running { Stage::Stopping } else { Stage::Now };
            tracing::info!(
                "signal {signal}: {}",
                match stage {
                    Stage::Now => "leaving at once",
                    _ => "finishing what is in flight",
                }
            );
            shared.stop(stage);
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(watch).map_err(failed)?;
    Ok(handle)
}
