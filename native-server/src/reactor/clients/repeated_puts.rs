//! Keeps the puts of one connection to one key of an available keyspace in order.
//!
//! A shard may finish two puts in either order, and it stamps a put again that meets a newer one. So the earlier of two puts
//! in flight could win. A connection therefore has one in flight for each key. While that one is still in the outbox, a later put
//! takes its place, and both get the same answer. Otherwise the later one waits.

use crate::command::Answer;
use crate::reactor::connection::Connection;
use crate::reactor::context::Context;
use crate::reactor::ids::{Waiter, waiter_of};
use crate::reactor::large::large_bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Expiry, Op};

/// Has the connection's put of the same key in the outbox write what the command of that sequence writes. False if there is none that can.
#[cold]
pub fn combine(cx: &mut Context<'_>, connection: &mut Connection, sequence: u32, later: &Op) -> bool {
    let is_set = connection.pipeline.awaited(sequence).is_none_or(|answer| *answer == Answer::Ok);
    let earlier =
        is_set.then(|| replace(cx, connection.place(), connection.session.keyspace, later)).flatten();
    earlier.map(|earlier| connection.pipeline.combine(sequence, earlier)).is_some()
}

/// Returns the sequence of the earlier put.
fn replace(cx: &mut Context<'_>, connection: u32, keyspace: KeyspaceId, later: &Op) -> Option<u32> {
    let is_plain = |op: &Op| matches!(op, Op::Put { context: None, w: None, .. });
    if !is_plain(later) || matches!(later, Op::Put { expiry: Expiry::Keep, .. }) || large_bytes(later) > 0 {
        return None;
    }
    // What a connection has just sent is at the end of the queues.
    let mut own = cx.out.shards.iter_mut().flat_map(|queue| {
        queue.requests.iter_mut().rev().map_while(|(id, request)| match waiter_of(*id) {
            Waiter::Client { connection: of, sequence } if of == connection => Some((sequence, request)),
            _ => None,
        })
    });
    let (sequence, earlier) = own
        .find(|(_, request)| request.keyspace == keyspace && request.op.key() == later.key())
        .filter(|(_, request)| is_plain(&request.op))?;
    earlier.op = later.clone();
    Some(sequence)
}
