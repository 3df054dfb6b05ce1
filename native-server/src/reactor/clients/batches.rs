//! Sends the batches of a connection's lanes, finds room for their answers, and answers their commands.

use super::requests::{publish_next, send, start_task};
use crate::command::{is_unacknowledged, reply_bytes};
use crate::reactor::connection::{Connection, Timing};
use crate::reactor::context::Context;
use crate::reactor::ids::Waiter;
use crate::reactor::read_turns::tells_size;
use kvorum_core::command::{Batch, Finished, Start, Work};
use kvorum_core::data::Reply;

/// The batches that start together have so much room for their answers without asking the budget.
const FREE_BYTES: usize = 128 << 10;
/// The most that they ask for. The last answer of a batch may take as much again.
const RESERVED_BYTES_MAX: usize = 1 << 20;
/// A shard counts an answer as up to so much larger than the client sees it.
const HEADER_BYTES: usize = 64;

/// Starts the batches that are due.
pub fn start(cx: &mut Context<'_>, connection: &mut Connection) {
    let (window, read_bytes) = (connection.pipeline.window(), connection.read_size.bytes());
    if read_bytes > FREE_BYTES
        && (read_bytes > RESERVED_BYTES_MAX / 2 || !connection.make_room(RESERVED_BYTES_MAX, false))
    {
        connection.pipeline.lanes.isolate_next_read();
    }
    let due = connection.pipeline.lanes.take_due(window);
    let room = room_for_each(connection, due.iter().map(Batch::count).filter(|count| *count > 1).sum());
    for batch in due {
        let (sequence, answer_bytes_max) = (batch.sequence(), (room * batch.count()) as u32);
        match connection.pipeline.lanes.start(batch, answer_bytes_max) {
            Start::Batch(op) | Start::Alone(Work::Request(op)) => send(cx, connection, sequence, op),
            Start::Alone(Work::Task(task)) => start_task(cx, connection, sequence, task),
        }
    }
}

/// Returns the room for each of so many answers. They are expected to be like the recent ones, and get that
/// much if the budget can spare it.
fn room_for_each(connection: &mut Connection, count: usize) -> usize {
    let expected =
        (count * (connection.pipeline.recent_answer_bytes() + HEADER_BYTES)).min(RESERVED_BYTES_MAX);
    if expected > FREE_BYTES && connection.make_room(expected, false) {
        connection.pipeline.reserve_for_batches(expected);
        return expected / count;
    }
    FREE_BYTES / count.max(1)
}

/// Takes the reply to a batch. If that has written, its answers are kept with or without room.
#[inline(never)]
pub fn end(
    cx: &mut Context<'_>,
    connection: &mut Connection,
    batch: Batch,
    reply: &Reply,
    answered: &mut Vec<Timing>,
) {
    connection.pipeline.release_for_batch(reply_bytes(reply));
    let rest = batch.on_reply(reply, cx.moment(), &mut |finished| {
        while publish_next(cx, connection, answered) {}
        answer(cx, connection, finished, answered)
    });
    while connection.is_broken() && publish_next(cx, connection, answered) {}
    connection.pipeline.lanes.end_batch(rest);
}

/// Returns false if there is no room for the answer of a read.
#[inline]
fn answer(
    cx: &mut Context<'_>,
    connection: &mut Connection,
    finished: Finished<'_>,
    answered: &mut Vec<Timing>,
) -> bool {
    let Finished { sequence, reply, mut task, is_repeatable } = finished;
    let (waiter, bytes) = (Waiter::Client { connection: connection.place(), sequence }, reply_bytes(reply));
    cx.end_read(waiter, &mut connection.read_size, tells_size(reply).then_some(bytes));
    if is_repeatable && !connection.admit_from_batch(bytes) {
        return false;
    }
    task.iter_mut().for_each(|task| cx.finish(task));
    if is_unacknowledged(reply) {
        connection.note_failure(sequence);
    }
    cx.count_reply(reply);
    let (moment, view) = (cx.moment(), cx.view.as_deref());
    connection.pipeline.answer(sequence, bytes, &cx.shared.stats, answered, |answer, out| {
        answer.into_iter().for_each(|answer| answer.encode(reply, moment, view, out));
        task.into_iter().for_each(|task| task.encode(view, out));
    });
    true
}
