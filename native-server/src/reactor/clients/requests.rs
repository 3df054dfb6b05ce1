//! Starts one command of a connection by itself, once its turn has come: a request, a task or a message.

use crate::command::Task;
use crate::reactor::connection::{Connection, Timing};
use crate::reactor::context::{Context, TaskEvent, TaskOrigin};
use crate::reactor::ids::Waiter;
use crate::reactor::read_turns::{ReadSize, Reader};
use kvorum_core::data::Op;

/// Sends the request of a command to its shard. A read that may be large waits for its turn.
#[inline(always)] // Saves copies of the request.
pub fn send(cx: &mut Context<'_>, connection: &mut Connection, sequence: u32, op: Op) {
    if !matches!(op, Op::Put { .. } | Op::Batch(_)) {
        connection.pipeline.keep_read(sequence, &op);
    }
    if connection.read_size.may_be_large() && matches!(op, Op::Get { .. }) {
        connection.defer_read(sequence, 0);
        return request_deferred_reads(cx, connection);
    }
    let (waiter, unread_since) =
        (Waiter::Client { connection: connection.place(), sequence }, connection.unread_since(cx.now));
    let since = unread_since.or_else(|| Some(connection.disconnect.as_ref()?.since(&op)));
    cx.request(waiter, (connection.session.keyspace, op), since, connection.presence(unread_since.is_some()));
}

/// Sends the deferred reads of a connection to their shards, as far as they have room or their turn.
#[cold]
pub fn request_deferred_reads(cx: &mut Context<'_>, connection: &mut Connection) {
    let place = connection.place();
    while let Some((sequence, bytes)) = connection.pipeline.next_deferred() {
        let is_first = connection.read_size == ReadSize::UNKNOWN && connection.pipeline.count() == 1;
        let may_begin = match bytes {
            0 => cx.read_turns.may_begin(Reader::Client(place), is_first),
            _ => connection.make_room(bytes, sequence == connection.pipeline.first_sequence()),
        };
        let Some(read) = may_begin.then(|| connection.pipeline.repeat(sequence)).flatten() else { return };
        cx.request_deferred(Waiter::Client { connection: place, sequence }, read, connection.read_size);
    }
}

/// Starts the task of the first command that is not answered.
pub fn start_task(cx: &mut Context<'_>, connection: &mut Connection, sequence: u32, task: Box<Task>) {
    connection.set_paused_task(None);
    let since = connection.unread_since(cx.now);
    let origin = TaskOrigin {
        since,
        presence: connection.presence(since.is_some()),
        disconnect: connection.disconnect.clone(),
        read_size: connection.read_size,
    };
    cx.out.tasks.push_back(TaskEvent::Start { task, connection: connection.place(), sequence, origin });
}

/// Sends the first waiting message, if all commands before it are answered. Returns whether it has.
#[inline]
pub fn publish_next(cx: &mut Context<'_>, connection: &mut Connection, answered: &mut Vec<Timing>) -> bool {
    let Some((sequence, message)) = connection.pipeline.take_due_message() else { return false };
    let count = cx.publishing.publish(cx.shared, message);
    connection.pipeline.answer(sequence, 0, &cx.shared.stats, answered, |_, out| out.integer(count as i64))
}
