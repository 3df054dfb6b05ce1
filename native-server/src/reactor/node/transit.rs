//! Bounds the bytes of large replies on their way from a shard to the thread or the task that asked for them.
//!
//! A reply counts toward its client's memory only when it arrives, and thousands may wait in the mailbox of a busy thread.
//! If the reply to a read would exceed the bound, it is dropped, and the read is repeated.

use kvorum_core::command::{is_repeatable, reply_bytes};
use kvorum_core::data::{Reply, RequestId};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Smaller replies travel in batches, and are not counted.
pub const COUNTED_BYTES: usize = 16 << 10;
/// Most bytes on their way. Any one reply fits.
const BYTES_MAX: usize = 32 << 20;

/// The bytes of all large replies that are on their way.
#[derive(Debug, Default)]
pub struct Transit(Arc<AtomicUsize>);

/// A large reply, which is counted as long as this exists.
#[derive(Debug)]
pub struct LargeReply {
    /// Of its request.
    pub id: RequestId,
    /// `None` if it was dropped.
    pub reply: Option<Reply>,
    /// Its size.
    pub bytes: usize,
    counted_in: Option<Arc<AtomicUsize>>,
}

impl Transit {
    /// Sends a reply on its way.
    pub fn admit(&self, id: RequestId, reply: Reply) -> LargeReply {
        let bytes = reply_bytes(&reply);
        let before = self.0.load(Ordering::Relaxed);
        if is_repeatable(&reply) && before > 0 && before + bytes > BYTES_MAX {
            return LargeReply { id, reply: None, bytes, counted_in: None };
        }
        self.0.fetch_add(bytes, Ordering::Relaxed);
        LargeReply { id, reply: Some(reply), bytes, counted_in: Some(self.0.clone()) }
    }
}

impl Drop for LargeReply {
    fn drop(&mut self) {
        if let Some(sum) = &self.counted_in {
            sum.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}
