//! Decides which commands of a thread go into the slow log.
//!
//! A command that has worked for long gets an entry of its own. Shards and workers report that work before they reply, and here the
//! report meets its command. The other slow commands of a turn have only waited, and share one entry.

use super::connection::Connections;
use crate::command::{ClientInfo, OwnWork, SlowCommand, Summary};
use crate::reactor::context::Context;
use crate::reactor::node::{LongWork, Timing};
use bytes::Bytes;
use kvorum_core::base::{Micros, Now};
use std::sync::Arc;

/// Below this threshold an operator wants to see single commands, so none share an entry.
const SHARED_FROM: Micros = Micros::from_millis(1);
/// A report whose command is not answered by then is logged by itself: its client has gone, or it is a part of a longer command.
const ANSWER_WITHIN: Micros = Micros::from_millis(500);
/// A longer key is not kept.
const KEY_BYTES_MAX: usize = 1 << 10;

/// The reports that wait for the answers of their commands, the oldest first.
#[derive(Default)]
pub struct SlowCommands(Vec<Report>);

struct Report {
    long: LongWork,
    client: Option<Arc<ClientInfo>>,
    at: Now,
}

impl Report {
    fn is_of(&self, client: &ClientInfo, timing: &Timing) -> bool {
        self.client.as_ref().is_some_and(|own| own.id == client.id)
            && timing.since <= self.long.came_at
            && self
                .long
                .transaction
                .as_ref()
                .map_or(timing.summary.may_run_script(), |it| timing.summary.may_be(it))
    }

    fn work(&self) -> OwnWork {
        let key = self.long.transaction.as_ref().filter(|it| it.keys().next().is_some()).map(|it| it.key());
        let key = key.filter(|key| key.len() <= KEY_BYTES_MAX).map(|key| Bytes::copy_from_slice(key));
        OwnWork { time: self.long.work, place: self.long.place, key }
    }
}

impl SlowCommands {
    /// Keeps a report until its command is answered.
    pub fn expect(&mut self, now: Now, long: LongWork, client: Option<Arc<ClientInfo>>) {
        self.0.push(Report { long, client, at: now });
    }

    /// When a report has waited for too long.
    #[inline]
    pub fn due(&self) -> Option<Micros> {
        self.0.first().map(|report| report.at.mono + ANSWER_WITHIN)
    }

    /// Logs the slow ones of the commands that this turn has answered.
    #[cold]
    pub fn log_answered(&mut self, cx: &Context<'_>, connections: &Connections, now: Now) {
        let threshold = cx.shared.settings.tuning.slow_time();
        let mut waited: Option<SlowCommand> = None;
        for timing in cx.answered.iter().filter(|it| now.mono.since(it.since) >= threshold) {
            let Some(connection) = connections.get(timing.place as usize) else { continue };
            let client = &connection.client.session.info;
            let report = self.0.iter().position(|it| it.is_of(client, timing)).map(|at| self.0.remove(at));
            let command = SlowCommand {
                at: now.wall,
                time: now.mono.since(timing.since),
                work: report.as_ref().map(Report::work),
                other_count: 0,
                summary: timing.summary,
                client: Some(client.clone()),
            };
            if command.work.is_some() || threshold < SHARED_FROM {
                log(cx, command);
                continue;
            }
            waited = Some(match waited {
                None => command,
                Some(before) => {
                    let other_count = before.other_count + 1;
                    SlowCommand { other_count, ..if command.time > before.time { command } else { before } }
                }
            });
        }
        waited.into_iter().for_each(|command| log(cx, command));
    }

    /// Logs the reports that have met no slow command, if their work alone is slow.
    #[cold]
    pub fn log_overdue(&mut self, cx: &Context<'_>) {
        let count = self.0.partition_point(|report| report.at.mono + ANSWER_WITHIN <= cx.now.mono);
        let threshold = cx.shared.settings.tuning.slow_time();
        for report in self.0.drain(..count).filter(|report| report.long.work >= threshold) {
            let summary =
                report.long.transaction.as_ref().map_or_else(Summary::of_script, Summary::of_transaction);
            let (time, work) =
                (report.at.mono.since(report.long.came_at).max(report.long.work), Some(report.work()));
            log(
                cx,
                SlowCommand {
                    at: report.at.wall,
                    time,
                    work,
                    other_count: 0,
                    summary,
                    client: report.client,
                },
            );
        }
    }
}

fn log(cx: &Context<'_>, command: SlowCommand) {
    let settings = &cx.shared.settings;
    settings.slow_log.add(command, settings.tuning.get().slow_count_max);
}
