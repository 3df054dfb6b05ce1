//! Starts the commands in a connection's queue when their turn has come, and answers those of its batch.

use super::dispatch::{Dispatcher, send, since_of, start_task};
use super::repeated_puts;
use crate::command::{is_strong, is_unacknowledged, reply_bytes};
use crate::reactor::connection::{Connection, Effect, Queued, Work};
use crate::reactor::context::Context;
use crate::reactor::ids::Waiter;
use crate::reactor::read_turns::tells_size;
use kvorum_core::data::{Op, Refusal, Reply};

/// A batch ends with the answer that reaches this size. Its answers cannot be had again, so they are kept with or without room.
const ANSWER_BYTES_MAX: u32 = 128 << 10;

impl Dispatcher {
    /// Starts what may start now.
    #[inline(never)]
    pub fn start_queued(&mut self, cx: &mut Context<'_>, connection: &mut Connection) {
        while connection.may_start_queued() {
            let (place, is_quiet) = (connection.place(), connection.pipeline.has_no_requests());
            let queue = &mut connection.pipeline.queue;
            if cx.publishing.is_behind() && queue.may_publish() {
                return cx.publishing.add_waiting(place);
            }
            if is_quiet {
                queue.begin_batch();
            }
            if !queue.batch.is_empty() {
                send_batch(cx, connection);
            } else if let Some(Queued { sequence, work: Work::Task(task), .. }) =
                queue.waiting.pop_front_if(|it| it.is_barrier())
            {
                start_task(cx, connection, sequence, task);
            } else if !self.publish_next(cx, connection) {
                return send_requests(cx, connection);
            }
        }
    }

    /// Sends the first message of the queue, if all commands before it are answered.
    fn publish_next(&mut self, cx: &mut Context<'_>, connection: &mut Connection) -> bool {
        let (pipeline, stats) = (&mut connection.pipeline, &cx.shared.stats);
        let sequence = pipeline.first_sequence();
        let next = pipeline.queue.waiting.pop_front_if(|it| it.sequence == sequence && it.is_message());
        let Some(Queued { work: Work::Task(task), .. }) = next else { return false };
        let count = task.publication().map_or(0, |message| cx.publishing.publish(cx.shared, message.clone()));
        pipeline.answer(sequence, 0, stats, &mut self.answered, |_, out| out.integer(count as i64));
        self.after_answer(connection);
        true
    }

    /// Takes the reply to a batch.
    #[inline(never)]
    pub fn end_batch(&mut self, cx: &mut Context<'_>, connection: &mut Connection, reply: &Reply) {
        let batch = &mut connection.pipeline.queue.batch;
        let replies = match reply {
            Reply::Batch(replies) => &replies[..],
            _ if batch.len() == 1 => std::slice::from_ref(reply),
            Reply::Refused(refusal) if is_about_all(refusal) => {
                let told = |it: &Queued| if it.writes { refusal.clone() } else { refusal.clone().of_read() };
                &batch.iter().map(told).map(Reply::Refused).collect::<Vec<_>>()
            }
            // It may be about one of them, such as a key that is too long.
            _ => {
                batch.iter_mut().for_each(|queued| queued.partition = None);
                &[]
            }
        };
        let (mut batch, mut replies) = (connection.pipeline.queue.end_batch(replies.len()), replies.iter());
        batch.retain_mut(|queued| {
            let Some(reply) = replies.next() else { return true };
            while self.publish_next(cx, connection) {}
            queued.partition = None;
            !self.answer_queued(cx, connection, queued, reply)
        });
        while connection.is_broken() && self.publish_next(cx, connection) {}
        connection.pipeline.queue.put_back(batch);
        self.after_answer(connection);
    }

    /// Returns false if the command has to go on by itself: with more room, or in parts.
    fn answer_queued(
        &mut self,
        cx: &mut Context<'_>,
        connection: &mut Connection,
        queued: &mut Queued,
        reply: &Reply,
    ) -> bool {
        let (sequence, moment, bytes) = (queued.sequence, cx.moment(), reply_bytes(reply));
        let waiter = Waiter::Client { connection: connection.place(), sequence };
        cx.end_read(waiter, &mut connection.read_size, tells_size(reply).then_some(bytes));
        let task = match &mut queued.work {
            Work::Request(..) if matches!(reply, Reply::Refused(Refusal::AnswerTooLarge(_))) => return false,
            Work::Request(..) => None,
            Work::Task(task) => {
                if !task.on_step_reply(reply.clone(), moment) {
                    return false;
                }
                cx.finish(task);
                Some(task)
            }
        };
        if is_unacknowledged(reply) {
            connection.note_failure(sequence);
        }
        cx.count_reply(reply);
        let (stats, view) = (&cx.shared.stats, cx.view.as_deref());
        connection.pipeline.answer(sequence, bytes, stats, &mut self.answered, |answer, out| {
            answer.into_iter().for_each(|answer| answer.encode(reply, moment, view, out));
            task.into_iter().for_each(|task| task.encode(view, out));
        });
        true
    }
}

/// Whether the refusal of a batch is the answer to each of its commands.
fn is_about_all(refusal: &Refusal) -> bool {
    refusal.is_in_doubt() || matches!(refusal, Refusal::TryAgain(_) | Refusal::NoQuorum { .. })
}

fn send_batch(cx: &mut Context<'_>, connection: &mut Connection) {
    let (place, batch) = (connection.place(), &mut connection.pipeline.queue.batch);
    // A step by itself may take a shorter way.
    let (sequence, is_lone) = (batch[0].sequence, matches!(batch[..], [Queued { work: Work::Task(_), .. }]));
    let mut ops = batch.iter_mut().map(|queued| match &mut queued.work {
        Work::Request(op, ..) => op.clone(),
        Work::Task(task) => task.step_request().expect("only a step has a partition"),
    });
    let op = if is_lone { ops.next() } else { Op::batch(ops, ANSWER_BYTES_MAX) };
    let op = op.expect("the commands of a strong keyspace are gets, puts and transactions");
    let since = since_of(cx, connection, &op);
    cx.request(Waiter::Client { connection: place, sequence }, (connection.session.keyspace, op), since);
}

/// Sends the requests up to the first write that has to wait. They pass messages, and reads that wait for a write of their key.
fn send_requests(cx: &mut Context<'_>, connection: &mut Connection) {
    let is_strong = is_strong(&connection.session, cx);
    // Only puts have answers that are surely small.
    let (mut passed, mut hashes, mut room) = (Vec::new(), Vec::new(), connection.pipeline.window());
    while let Some(queued) = connection.pipeline.queue.waiting.pop_front_if(|it| room > 0 && !it.is_barrier())
    {
        let (pipeline, sequence) = (&connection.pipeline, queued.sequence);
        let Work::Request(ref op, effect, hash) = queued.work else {
            passed.push(queued);
            continue;
        };
        let is_free = !hashes.contains(&hash) && !pipeline.must_wait(effect, hash);
        let is_repeated = effect == Effect::Write && !is_strong && pipeline.is_writing(hash);
        if is_free && !is_repeated {
            room -= usize::from(!matches!(op, Op::Put { .. }));
            send(cx, connection, sequence, op.clone(), (effect, hash));
        } else if !(is_free && repeated_puts::combine(cx, connection, sequence, op)) {
            passed.push(queued);
            hashes.push(hash);
            if effect.writes() {
                break;
            }
        }
    }
    connection.pipeline.queue.put_back(passed);
}
