//! Keeps the requests of a connection to an available keyspace in order, key by key. No request passes a
//! write that waits.

use super::{repeated_puts, requests};
use crate::reactor::connection::{Connection, Effect, Queued};
use crate::reactor::context::Context;
use kvorum_core::data::Op;

/// Whether a request has to wait for one in flight. The hash is that of its key.
#[inline]
pub fn must_wait(connection: &Connection, effect: Effect, hash: u32) -> bool {
    connection.pipeline.must_wait(effect, hash)
        || (effect == Effect::Write && connection.pipeline.is_writing(hash))
}

/// Sends a request that need not wait.
#[inline(always)] // Saves copies of the request.
pub fn send(cx: &mut Context<'_>, connection: &mut Connection, sequence: u32, op: Op, hash: u32) {
    let effect = Effect::of(&op);
    connection.pipeline.begin(effect, hash);
    if effect.writes() {
        cx.recent_writes.add(connection.place(), hash);
    }
    requests::send(cx, connection, sequence, op);
}

/// Queues a request that has to wait, unless it is a put that can take the place of the one before it.
#[inline(never)]
pub fn push(cx: &mut Context<'_>, connection: &mut Connection, queued: Queued) {
    if !(connection.pipeline.queue.is_empty() && combine(cx, connection, &queued)) {
        connection.pipeline.queue.push_back(queued);
    }
}

fn combine(cx: &mut Context<'_>, connection: &mut Connection, queued: &Queued) -> bool {
    !connection.pipeline.must_wait(Effect::of(&queued.op), queued.hash)
        && repeated_puts::combine(cx, connection, queued.sequence, &queued.op)
}

/// Sends the requests up to the first write that has to wait. They pass the reads that wait.
pub fn start(cx: &mut Context<'_>, connection: &mut Connection) {
    let (mut passed, mut hashes, mut room) = (Vec::new(), Vec::new(), connection.pipeline.window());
    while let Some(queued) = connection.pipeline.queue.pop_front_if(|_| room > 0) {
        let (effect, is_next) = (Effect::of(&queued.op), !hashes.contains(&queued.hash));
        if is_next && !must_wait(connection, effect, queued.hash) {
            // Only puts have answers that are surely small.
            room -= usize::from(!matches!(queued.op, Op::Put { .. }));
            send(cx, connection, queued.sequence, queued.op, queued.hash);
        } else if !(is_next && combine(cx, connection, &queued)) {
            hashes.push(queued.hash);
            passed.push(queued);
            if effect.writes() {
                break;
            }
        }
    }
    let queue = &mut connection.pipeline.queue;
    passed.into_iter().rev().for_each(|queued| queue.push_front(queued));
    if queue.is_empty() {
        queue.shrink_to_fit();
    }
}
