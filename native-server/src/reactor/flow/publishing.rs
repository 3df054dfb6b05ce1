//! Sends the messages of a data thread's clients to the subscribers of this node, and queues them for the other members.
//!
//! A link drops what does not fit into its queue, and subscribers are disconnected then. So publishers wait while links are behind.

use crate::peer::Broadcast;
use crate::reactor::node::Shared;
use crate::shared::pubsub::Publication;
use std::collections::BTreeSet;
use std::time::Duration;

/// Publishers wait while a link has more to send. It drops messages at twice this.
const BACKLOG_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
pub struct Publishing {
    /// For all links, at the end of the turn.
    queued: Vec<Broadcast>,
    /// What the fullest link has to send, with `queued`.
    backlog_bytes: usize,
    /// Connections whose next command waits for the links.
    waiting: BTreeSet<u32>,
}

/// Hands a message or the news of a gap to the subscribers of this node.
pub fn deliver(shared: &Shared, broadcast: &Broadcast) {
    match broadcast {
        Broadcast::Message(publication) => _ = deliver_message(shared, publication),
        Broadcast::Gap(age) => {
            let count = shared.settings.channels.on_gap(*age, |subscriber| shared.wake(subscriber));
            if count > 0 {
                tracing::warn!(
                    "{count} subscribers are disconnected, because they may have missed a message"
                );
            }
        }
    }
}

/// Returns the number of its subscribers on this node.
fn deliver_message(shared: &Shared, publication: &Publication) -> u64 {
    shared.settings.channels.publish_from_client(publication, |subscriber| shared.wake(subscriber))
}

impl Publishing {
    /// Returns the number of its subscribers on this node and on the members that count.
    pub fn publish(&mut self, shared: &Shared, publication: Publication) -> u64 {
        let count = deliver_message(shared, &publication);
        let count = shared.settings.channels.remote.add_receivers(&publication, count);
        self.queue(publication.byte_count(), Broadcast::Message(publication));
        count
    }
    /// A step that may have messages is in doubt, so those are lost if it is done.
    pub fn report_gap(&mut self, shared: &Shared) {
        let gap = Broadcast::Gap(Duration::ZERO);
        deliver(shared, &gap);
        self.queue(0, gap);
    }
    fn queue(&mut self, bytes: usize, broadcast: Broadcast) {
        // Also without other members: one may have joined that this node does not know yet.
        self.backlog_bytes += bytes;
        self.queued.push(broadcast);
    }
    #[inline]
    pub fn is_behind(&self) -> bool {
        self.backlog_bytes > BACKLOG_BYTES_MAX
    }
    pub fn add_waiting(&mut self, connection: u32) {
        self.waiting.insert(connection);
    }
    pub fn is_waiting(&self, connection: u32) -> bool {
        self.waiting.contains(&connection)
    }
    /// Whether the end of the turn has anything to do for it.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.backlog_bytes > 0 || !self.queued.is_empty() || !self.waiting.is_empty()
    }

    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    pub fn take_queued(&mut self) -> Vec<Broadcast> {
        std::mem::take(&mut self.queued)
    }
    /// The links have written what they could. Returns the connections that may go on.
    pub fn on_flushed(&mut self, backlog_bytes: usize) -> BTreeSet<u32> {
        self.backlog_bytes = backlog_bytes;
        if self.is_behind() { BTreeSet::new() } else { std::mem::take(&mut self.waiting) }
    }
}
