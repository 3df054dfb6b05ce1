//! Turns a shard's change feed into keyspace notifications for subscribers, and invalidations for tracking clients.

use crate::reactor::context::Context;
use crate::shared::feed::event_classes;
use crate::shared::pubsub::Publication;
use crate::shared::recipient::Address;
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::Feed;
use kvorum_core::ring::slot_of;
use kvorum_core::value::Change;
use std::sync::atomic::Ordering;

/// Returns the clients that have new messages or have to be disconnected.
pub fn on_feed(cx: &Context<'_>, shard: usize, feed: Feed) -> Vec<Address> {
    let (channels, mut woken) = (&cx.shared.settings.channels, Vec::new());
    let wake = &mut |client| woken.push(client);
    match feed {
        Feed::Live => channels.feed.set_live(shard, true),
        Feed::Broken => {
            channels.feed.set_live(shard, false);
            // A topology that this node has yet to store may have switched them on.
            let has_events =
                event_classes(cx.view.as_ref()).is_on() || cx.shared.is_behind.load(Ordering::Relaxed);
            let count =
                channels.trackers.on_gap(wake) + if has_events { channels.on_missed_event(wake) } else { 0 };
            if count > 0 {
                tracing::warn!(
                    "{count} clients are disconnected, because they may have missed a change of a key"
                );
            }
        }
        Feed::Changes(keyspace, bytes) => {
            // The thread's own view may be older than the one by which listeners were last disconnected.
            let view = cx.shared.settings.listen_cluster.as_ref().and_then(|_| cx.shared.view());
            let map =
                view.as_ref().and_then(|view| view.slot_map.as_ref()).filter(|_| keyspace == KeyspaceId(0));
            let is_own = |key: &[u8]| map.is_some_and(|map| map.has_slot(slot_of(key)));
            let mut keys = Vec::new();
            for change in Change::all_in(&bytes) {
                match change {
                    Change::Key { key, author } => keys.push((bytes.slice_ref(key), author)),
                    Change::Read { key, reader } => {
                        channels.trackers.track(reader, Bytes::copy_from_slice(key), wake)
                    }
                    Change::Event { key, name, channels: kinds } => {
                        let both = [(b'K', "keyspace", key, name), (b'E', "keyevent", name, key)];
                        for (_, kind, subject, payload) in both.into_iter().filter(|it| kinds.has(it.0)) {
                            let channel =
                                [format!("__{kind}@{}__:", keyspace.0).as_bytes(), subject].concat().into();
                            let payload = Bytes::copy_from_slice(payload);
                            let event = Publication { is_sharded: false, channel, payload };
                            channels.publish_event(&event, is_own(key), &mut *wake);
                        }
                    }
                }
            }
            channels.trackers.on_changes(&keys, is_own, wake);
        }
    }
    woken
}
