//! Calls of the admin port to the data threads, by mail and with a time limit. A write whose reply does not come is reported as in
//! doubt, because it may have been done; a read is reported as not done.

use super::Admin;
use crate::host::disk::Disk;
use crate::reactor::{Calls, Mail, ShardMail, ShardTables};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::command::{KeyAccess, NOT_BEGUN, unanswered};
use kvorum_core::control::Snapshot as ControlSnapshot;
use kvorum_core::data::{Copies, HintCount, Op, Progress, Reply, Shard, ShardPicture, Snapshot};
use kvorum_core::lsm::{Error as EngineError, Stats as EngineStats};
use kvorum_core::ring::Mode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// No answer of a data thread takes longer, unless the node is stopping.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// Requests of one call that have not been begun with by then are not done.
const BEGIN_MAX: Duration = Duration::from_secs(10);
/// And those that have been are answered within this.
const REPLY_MAX: Duration = Duration::from_secs(6);

impl Admin {
    /// Asks shards, in any order; the replies are in that of `ops`. Each says for itself whether it was done, was not, or may
    /// have been.
    pub async fn ask(&self, keyspace: KeyspaceId, ops: Vec<Op>) -> Vec<Reply> {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        // A search asks every partition, and would dwarf the clients' requests.
        let count = ops.iter().filter(|op| !matches!(op, Op::Scan { .. })).count();
        self.request_count.fetch_add(count as u64, Ordering::Relaxed);
        let unanswered: Vec<Reply> =
            ops.iter().map(|op| Reply::Refused(unanswered(KeyAccess::of(op).writes))).collect();
        let until = Instant::now() + BEGIN_MAX;
        let (sender, receiver) = oneshot::channel();
        let done = Box::new(move |replies| {
            let _ = sender.send(replies);
        });
        let mailboxes = &self.shared.mailboxes;
        mailboxes[NEXT.fetch_add(1, Ordering::Relaxed) % mailboxes.len()].send(Mail::Calls(Calls {
            keyspace,
            ops,
            until,
            done,
        }));
        match tokio::time::timeout(BEGIN_MAX + REPLY_MAX, receiver).await {
            Ok(Ok(replies)) => replies,
            _ => unanswered,
        }
    }
    /// Asks one thing.
    pub async fn ask_one(&self, keyspace: KeyspaceId, op: Op) -> Reply {
        let mut replies = self.ask(keyspace, vec![op]).await;
        replies.pop().unwrap_or(Reply::Refused(NOT_BEGUN))
    }
    /// What is seen of each shard, by its number, on whichever thread drives it.
    pub async fn look<T: Send + 'static>(
        &self,
        look: impl Fn(&mut Shard, &Disk, &Arc<ShardTables>) -> T + Clone + Send + 'static,
    ) -> Vec<T> {
        let mut receivers = Vec::new();
        for shard in 0..self.shared.shards().len() {
            let (sender, receiver) = oneshot::channel();
            let look = look.clone();
            let look = Box::new(move |shard: &mut Shard, disk: &Disk, tables: &Arc<ShardTables>| {
                let _ = sender.send(look(shard, disk, tables));
            });
            self.shared.tell_shard(shard, ShardMail::Look(look));
            receivers.push(receiver);
        }
        let mut seen = Vec::new();
        for receiver in receivers {
            if let Ok(Ok(one)) = tokio::time::timeout(ANSWER_MAX, receiver).await {
                seen.push(one);
            }
        }
        seen
    }
    /// A snapshot of each shard, and the errors of those that refuse writes, which a snapshot has only as text.
    pub async fn snapshots(&self) -> (Vec<Snapshot>, Vec<EngineError>) {
        let seen = self.look(|shard, _, _| (shard.snapshot(), shard.refuses_writes())).await;
        let (snapshots, refusals): (_, Vec<_>) = seen.into_iter().unzip();
        (snapshots, refusals.into_iter().flatten().collect())
    }

    /// How far this node has copied the keyspace that is being sharded, if it runs the copier.
    pub async fn copy_progress(&self) -> Option<Progress> {
        let view = self.shared.view()?;
        view.topology.sharding?.stage.attempt().filter(|attempt| attempt.copier == view.me)?;
        self.look(|shard, _, _| shard.copy_progress()).await.into_iter().flatten().next()
    }

    /// Whether each shard compacts all levels, and its engine's figures. With `begins`, it is told to first.
    pub async fn compact(&self, begins: bool) -> Vec<(bool, EngineStats)> {
        let compact = move |shard: &mut Shard, _: &Disk, _: &Arc<ShardTables>| {
            if begins {
                shard.compact();
            }
            (shard.is_compacting(), shard.engine())
        };
        self.look(compact).await
    }
    /// A picture of each shard, with a key's way through it, and the hints that it keeps.
    pub async fn pictures(&self, key: Option<(KeyspaceId, &[u8])>) -> Vec<(ShardPicture, Vec<HintCount>)> {
        let key = key.map(|(keyspace, key)| (keyspace, Bytes::copy_from_slice(key)));
        if let Some((keyspace, key)) = &key {
            self.load_blocks(*keyspace, key.clone()).await;
        }
        let draw = move |shard: &mut Shard, disk: &Disk, tables: &Arc<ShardTables>| {
            let key = key.as_ref().map(|(keyspace, key)| (*keyspace, &key[..]));
            (shard.picture(key, disk, &mut tables.cache()), shard.hint_counts())
        };
        self.look(draw).await
    }
    /// What this node holds of a key; shards that hold nothing are left out.
    pub async fn copies(&self, keyspace: KeyspaceId, key: &[u8]) -> Result<Vec<Copies>, EngineError> {
        let key = Bytes::copy_from_slice(key);
        self.load_blocks(keyspace, key.clone()).await;
        let found = self
            .look(move |shard, disk, tables| shard.copies(keyspace, &key, disk, &mut tables.cache()))
            .await;
        let mut held = found.into_iter().collect::<Result<Vec<_>, _>>()?;
        held.retain(|copies| copies.own.is_some() || !copies.hints.is_empty());
        Ok(held)
    }
    /// Brings the blocks of a key into the caches, so that no data thread waits for the disk when it looks at them.
    async fn load_blocks(&self, keyspace: KeyspaceId, key: Bytes) {
        let reads =
            self.look(move |shard, _, tables| (shard.table_reads(keyspace, &key), tables.clone())).await;
        let load =
            move || reads.iter().for_each(|(reads, tables)| reads.iter().for_each(|read| tables.load(read)));
        let _ = tokio::task::spawn_blocking(load).await;
    }
    /// A picture of the control plane; `None` if the node is stopping.
    pub async fn control_snapshot(&self) -> Option<ControlSnapshot> {
        let (sender, receiver) = oneshot::channel();
        let take = Box::new(move |snapshot| {
            let _ = sender.send(snapshot);
        });
        self.shared.mailboxes[0].send(Mail::ControlSnapshot(take));
        tokio::time::timeout(ANSWER_MAX, receiver).await.ok()?.ok()
    }
    /// Whether there is such a keyspace, and it is strong.
    pub fn is_strong(&self, keyspace: KeyspaceId) -> bool {
        self.shared.view().and_then(|view| Some(view.topology.keyspace(keyspace)?.mode)) == Some(Mode::Strong)
    }
    /// The wall clock in milliseconds, or the majority's if this node's is wrong.
    pub fn now_ms(&self) -> u64 {
        let now = self.shared.clock.now();
        self.shared.view().map_or(now.wall.as_millis(), |view| view.agreed_wall_ms(now))
    }
}
