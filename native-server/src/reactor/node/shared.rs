//! What all threads of a node share: the clock, the settings, the shards, the mailboxes, the latest view, the counters,
//! the list of clients, and whether the node is stopping.

use super::confirmations::Confirmations;
use super::histogram::Histogram;
use super::jobs::JobQueue;
use super::mailbox::{AdminCallSender, Mail, Mailbox};
use super::pause_watch::PauseWatch;
use super::shard::{ShardMail, SharedShard};
use super::stats::{Stats, ThreadCounters};
use super::transit::Transit;
use crate::command::{ClientInfo, CommandStats, NodeSettings, Row};
use crate::host::clock::Clock;
use crate::peer::{AddressBook, Greeting, Reach};
use crate::shared::feed::event_classes;
use crate::shared::member_states::KeyCounts;
use crate::shared::recipient::Address;
use kvorum_core::base::{KeyspaceId, Micros};
use kvorum_core::data::{Counters, Standing, Throttle};
use kvorum_core::node::Preflight;
use kvorum_core::ring::{Disks, Topology, View};
use kvorum_core::value::Difference;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use tokio::sync::watch;

/// What a node does before it serves, for [`Shared::loading`].
pub const READING: &str = "reading its data";
/// As above.
pub const LISTENING: &str = "listening for members of an older cluster, before it begins a new one";

/// Takes the events of machines and threads while somebody listens.
pub trait Events: Send + Sync {
    /// Takes a batch of records.
    fn push(&self, words: Vec<u32>);
}

/// How far the node is from its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Stage {
    /// It serves.
    Running = 0,
    /// It has left the cluster, and only tells clients of Redis Cluster where to go.
    Redirecting = 1,
    /// It accepts nothing new and finishes what is in flight.
    Stopping = 2,
    /// It leaves at once.
    Now = 3,
}

/// What all threads of a node see.
pub struct Shared {
    /// One clock for all threads, so that their times compare.
    pub clock: Clock,
    /// What does not change.
    pub settings: NodeSettings,
    /// Why the node does not serve yet; `None` once it does.
    pub loading: watch::Sender<Option<&'static str>>,
    shards: OnceLock<Vec<SharedShard>>,
    /// One for each data thread, by its number.
    pub mailboxes: Arc<[Mailbox]>,
    /// One for each data thread, by its number.
    pub counters: Vec<ThreadCounters>,
    /// Long transactions that wait for a worker.
    pub jobs: JobQueue,
    /// Where the other members were last heard from.
    pub addresses: Arc<AddressBook>,
    /// Which of them hear this node, and which answer.
    pub reach: Reach,
    /// Work for the admin thread.
    pub admin_calls: AdminCallSender,
    /// How far the other members have this node's state.
    pub(in crate::reactor) confirmations: Confirmations,
    /// The data threads that are done with their work while the node stops.
    pub(in crate::reactor) done_thread_count: AtomicUsize,
    /// Large replies between threads.
    pub(in crate::reactor) transit: Transit,
    /// The time that clients' writes have booked, while shards are behind.
    pub(in crate::reactor) throttle: Mutex<Throttle>,
    /// Errors by code, and the rate of commands.
    pub stats: Stats,
    /// The commands that sharding would change, with times of the monotonic clock.
    pub preflight: Mutex<Preflight>,
    /// Whether the node was paused, for those who ask from outside the data threads.
    pub pauses: PauseWatch,
    /// How long log syncs took.
    pub sync_times: Arc<Histogram>,
    /// Who listens to events.
    events: Box<dyn Events>,
    is_listened_to: AtomicBool,
    view: RwLock<Option<Arc<View>>>,
    view_version: AtomicU64,
    disks: Mutex<Arc<Disks>>,
    /// The epoch of the topology whose users are in force. It may be ahead of the view's.
    users_epoch: AtomicU64,
    /// This node cannot store the newest topology.
    pub is_behind: AtomicBool,
    /// It asks to join, and no member has reached it at its address.
    pub is_uncalled: AtomicBool,
    /// Its `--zone` is not decided yet.
    pub is_zone_pending: AtomicBool,
    stage: AtomicU8,
    /// Why the node cannot go on, if it cannot.
    fatal: Mutex<Option<String>>,
    has_left: AtomicBool,
    /// Set before the shards are, if an earlier process was a member with this data folder: the stores of the members that
    /// have confirmed all its broadcasts.
    pub before_restart: OnceLock<Vec<u64>>,
    /// Client connections open now, over all threads.
    pub connection_count: AtomicUsize,
    /// Client connections since the start.
    pub connection_total: AtomicU64,
    clients: Mutex<BTreeMap<u64, Arc<ClientInfo>>>,
}

impl Shared {
    /// Of a node that is about to start.
    pub fn new(
        clock: Clock,
        settings: NodeSettings,
        mailboxes: Vec<Mailbox>,
        admin_calls: AdminCallSender,
        events: Box<dyn Events>,
    ) -> Shared {
        let counters = mailboxes.iter().map(|_| ThreadCounters::new()).collect();
        Shared {
            clock,
            addresses: Arc::new(AddressBook::open(settings.data_dir.as_ref())),
            reach: Reach::default(),
            settings,
            loading: watch::Sender::new(Some(READING)),
            shards: OnceLock::new(),
            mailboxes: mailboxes.into(),
            counters,
            jobs: JobQueue::default(),
            admin_calls,
            confirmations: Confirmations::default(),
            done_thread_count: AtomicUsize::new(0),
            transit: Transit::default(),
            throttle: Mutex::default(),
            stats: Stats::default(),
            preflight: Mutex::new(Preflight::new(clock.now().mono)),
            pauses: PauseWatch::new(clock.now()),
            sync_times: Arc::default(),
            events,
            is_listened_to: AtomicBool::new(false),
            view: RwLock::new(None),
            view_version: AtomicU64::new(0),
            users_epoch: AtomicU64::new(0),
            is_behind: AtomicBool::new(false),
            is_uncalled: AtomicBool::new(false),
            disks: Mutex::default(),
            is_zone_pending: AtomicBool::new(false),
            stage: AtomicU8::new(0),
            fatal: Mutex::new(None),
            has_left: AtomicBool::new(false),
            before_restart: OnceLock::new(),
            connection_count: AtomicUsize::new(0),
            connection_total: AtomicU64::new(0),
            clients: Mutex::new(BTreeMap::new()),
        }
    }
    /// The shards by number; none until they are open. Any data thread may drive any of them.
    #[inline]
    pub fn shards(&self) -> &[SharedShard] {
        self.shards.get().map_or(&[], Vec::as_slice)
    }
    /// Publishes the shards, once.
    pub fn set_shards(&self, shards: Vec<SharedShard>) {
        assert!(self.shards.set(shards).is_ok(), "a node opens its shards once");
    }
    /// What this process says of itself to peers. `process` is a random number, and `listening` the bound peer address.
    pub fn greeting(&self, process: u64, listening: SocketAddr) -> Greeting {
        Greeting {
            name: self.settings.name.clone(),
            store: self.settings.store(),
            certificates: self.settings.certificates.clone(),
            access: self.settings.access.clone(),
            process,
            advertised: self.settings.peer.clone(),
            listening,
            addresses: self.addresses.clone(),
            reach: self.reach.clone(),
        }
    }
    /// The peer address that the node advertises, if it asks to join and no member has reached it there.
    pub fn uncalled_at(&self) -> Option<String> {
        self.is_uncalled.load(Ordering::Relaxed).then(|| self.settings.peer.clone())
    }
    /// Hands trace records to those who listen.
    pub fn publish_trace(&self, words: Vec<u32>) {
        if !words.is_empty() {
            self.events.push(words);
        }
    }

    /// What the control plane knows of the members' disks.
    pub fn disks(&self) -> Arc<Disks> {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(in crate::reactor) fn set_disks(&self, disks: &Arc<Disks>) {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone_from(disks);
    }

    /// Counts views; another number means another view.
    #[inline]
    pub fn view_version(&self) -> u64 {
        self.view_version.load(Ordering::Acquire)
    }
    /// The latest view.
    pub fn view(&self) -> Option<Arc<View>> {
        self.view.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
    /// Publishes a view to all threads.
    pub fn set_view(&self, view: Arc<View>) {
        // First, so that no thread serves by this view with older rights.
        if let Err(why) = self.adopt_users(&view.topology) {
            return self.fail(why);
        }
        self.settings.libraries.adopt(&view.topology.libraries);
        self.settings.members.follow(&view);
        let before = self.view.write().unwrap_or_else(PoisonError::into_inner).replace(view.clone());
        if let Some(before) = before {
            super::member_log::log_changes(&before.topology, &view.topology);
            let generation = |view: &View| view.slot_map.as_ref().map(|map| map.generation());
            if generation(&before) != generation(&view) {
                let has_events = event_classes(Some(&view)).is_on();
                self.settings.channels.on_own_slots_changed(has_events, &mut |client| self.wake(client));
            }
        }
        self.tell_threads();
    }
    /// Puts the users of a decided topology in force, although it is not stored yet.
    pub fn set_users(&self, topology: &Topology) {
        match self.adopt_users(topology) {
            Ok(true) => self.tell_threads(),
            Ok(false) => {}
            Err(why) => self.fail(why),
        }
    }
    /// The epoch of the topology whose users are in force.
    pub fn users_epoch(&self) -> u64 {
        self.users_epoch.load(Ordering::Acquire)
    }
    /// Returns whether they are newer than those in force. Only the thread of the control plane calls it.
    fn adopt_users(&self, topology: &Topology) -> Result<bool, String> {
        let is_newer = topology.epoch.0 > self.users_epoch();
        if is_newer {
            self.settings.access.adopt(&topology.users)?;
            self.users_epoch.store(topology.epoch.0, Ordering::Release);
        }
        Ok(is_newer)
    }
    fn tell_threads(&self) {
        self.view_version.fetch_add(1, Ordering::Release);
        self.mailboxes.iter().for_each(Mailbox::notify);
    }
    /// How far it is from its end.
    #[inline]
    pub fn stage(&self) -> Stage {
        match self.stage.load(Ordering::Acquire) {
            0 => Stage::Running,
            1 => Stage::Redirecting,
            2 => Stage::Stopping,
            _ => Stage::Now,
        }
    }
    /// Begins to stop, or stops at once.
    pub fn stop(&self, stage: Stage) {
        self.stage.fetch_max(stage as u8, Ordering::AcqRel);
        self.mailboxes.iter().for_each(Mailbox::notify);
    }
    /// Stops because the node has handed over all that it held, and is no member any more.
    pub fn leave(&self) {
        self.has_left.store(true, Ordering::Release);
        self.stop(if self.settings.listen_cluster.is_some() { Stage::Redirecting } else { Stage::Stopping });
    }
    /// Whether that is so.
    pub fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Acquire)
    }
    /// Stops because the node cannot go on.
    pub fn fail(&self, why: String) {
        self.fatal.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(why);
        self.stop(Stage::Stopping);
    }
    /// Why the node could not go on.
    pub fn failure(&self) -> Option<String> {
        self.fatal.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Counts a command of a single keyspace that sharding would change.
    pub fn count_difference(&self, now: Micros, keyspace: KeyspaceId, difference: &Difference) {
        self.preflight.lock().unwrap_or_else(PoisonError::into_inner).count(now, keyspace, difference);
    }

    /// Has a client look into its inbox.
    pub fn wake(&self, client: Address) {
        self.mailboxes[client.thread].send(Mail::Messages(client));
    }

    /// Sends mail to the control plane.
    pub fn tell_control(&self, input: kvorum_core::control::Input) {
        self.mailboxes[0].send(Mail::Control(input));
    }
    /// Leaves something for the driver of a shard and wakes its owner.
    pub fn tell_shard(&self, shard: usize, mail: ShardMail) {
        self.shards()[shard].inbox.send(mail);
    }
    /// Bytes a second to which clients' writes are slowed down, if they are. Keys spread evenly over the shards.
    #[inline]
    pub fn write_rate(&self) -> Option<u64> {
        let lowest = self.shards().iter().filter_map(SharedShard::write_rate).min()?;
        Some(lowest * self.shards().len() as u64)
    }
    /// The data threads have ended: whoever still asks them or their shards hears that nothing was done, or nothing at all.
    pub fn refuse_all(&self) {
        let (mut mails, mut asked) = (Vec::new(), Vec::new());
        self.mailboxes.iter().for_each(|mailbox| mailbox.take(&mut mails));
        self.shards().iter().for_each(|shard| shard.inbox.take(&mut asked));
        mails.into_iter().for_each(Mail::refuse);
    }
    /// Whether somebody listens to events.
    #[inline]
    pub fn is_listened_to(&self) -> bool {
        self.is_listened_to.load(Ordering::Relaxed)
    }
    /// Somebody began to listen, or the last one stopped.
    pub fn set_listened_to(&self, on: bool) {
        self.is_listened_to.store(on, Ordering::Relaxed);
        (0..self.shards().len()).for_each(|shard| self.tell_shard(shard, ShardMail::Trace(on)));
    }
    /// A client has come.
    pub fn add_client(&self, client: Arc<ClientInfo>) {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner).insert(client.id, client);
    }
    /// A client has gone.
    pub fn remove_client(&self, id: u64) {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
    }
    /// Whether the client of that id is still connected.
    pub fn has_client(&self, id: u64) -> bool {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&id)
    }
    /// All clients in order of their ids.
    pub fn clients(&self) -> Vec<Arc<ClientInfo>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
    /// Commands since the start, over all threads.
    pub fn command_count(&self) -> u64 {
        self.counters.iter().map(ThreadCounters::command_count).sum()
    }
    /// The counts of a command, over all threads.
    pub fn command_stats(&self, row: Row) -> CommandStats {
        super::stats::command_stats(&self.counters, row)
    }
    /// Counts of each shard, as last published.
    pub fn shard_counters(&self) -> impl Iterator<Item = Counters> + '_ {
        self.shards().iter().map(SharedShard::counters)
    }

    /// The keys that this node holds of each keyspace, as last published.
    pub fn key_counts(&self) -> KeyCounts {
        let mut counts = KeyCounts::new();
        for (keyspace, found) in self.shard_counters().flat_map(|counters| counters.keyspaces) {
            counts.entry(keyspace).or_default().add_keys(found);
        }
        counts
    }

    /// What the shards still lack, as last published.
    pub fn standing(&self) -> Standing {
        Standing::of_node(self.shard_counters().map(|counters| counters.standing))
    }
}
