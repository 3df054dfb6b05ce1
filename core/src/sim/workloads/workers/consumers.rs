//! Clients of a stream with two consumer groups. They read new entries, with and without waiting, read their history, and claim the
//! entries of others. They acknowledge only some of what they get, as if they had died. `checkers/deliveries.rs` judges each group.

use super::judging::{Journal, read};
use super::keys::together;
use super::{Asked, Life, Workers, bulks_of, heard_of, is_alive, unexpected};
use crate::data::{Blocked, Ending, Op, Reply};
use crate::sim::checkers::{Deliveries, EntryId, Judged};
use crate::sim::verdict::Checker;
use crate::sim::workloads::context::Context;
use crate::value::{Call, Response};
use alloc::{format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// It has the tag of the first queue.
const KEY: &str = "{q0}events";
const GROUP_COUNT: usize = 2;
/// Each is in the group of its number, modulo the groups.
const CONSUMER_COUNT: usize = 4;

#[derive(Debug, Clone, Default)]
pub(super) struct Consumers {
    added: Vec<EntryId>,
    groups: [Deliveries; GROUP_COUNT],
    /// The blocking command that each is in, with its id and its node.
    commands: [Option<(Blocked, u64, Life)>; CONSUMER_COUNT],
}

/// A request. Its first number is a consumer.
#[derive(Debug, Clone)]
pub(super) enum Request {
    Add,
    New(usize),
    History(usize),
    Claim(usize),
    Ack(usize, Vec<EntryId>),
    /// Of a blocking command, with the command's id and the number that [`Blocked`] has given it.
    Part(usize, u64, u32),
}

fn call(name: &str, words: &str) -> Call {
    Call::of(name, &words.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

/// The words that are ids.
fn ids_in(words: &[Bytes]) -> Vec<EntryId> {
    let id_in = |word: &Bytes| {
        let (ms, sequence) = core::str::from_utf8(word).ok()?.split_once('-')?;
        Some((ms.parse().ok()?, sequence.parse().ok()?))
    };
    words.iter().filter_map(id_in).collect()
}

impl Consumers {
    pub fn entry_count(&self) -> usize {
        self.added.len()
    }

    pub fn judge(&self, journal: &Journal) -> Judged {
        let ids = |name, words: String| read(journal, &call(name, &words)).map(|words| ids_in(&words));
        let (entries, lasts) =
            (ids("xrange", format!("{KEY} - +"))?, ids("xinfo|groups", format!("groups {KEY}"))?);
        if let Some((ms, sequence)) = self.added.iter().find(|id| entries.binary_search(id).is_err()) {
            return Err((Checker::C2, format!("entry {ms}-{sequence} was added, and is not in its stream")));
        }
        self.groups.iter().enumerate().try_for_each(|(group, deliveries)| {
            let pending = ids("xpending", format!("{KEY} g{group} - + 1000000"))?;
            deliveries.judge(&entries, &pending, lasts.get(group).copied().unwrap_or_default())
        })
    }
}

impl Workers {
    pub(super) fn let_consumer_act(&mut self, cx: &mut Context<'_>, node: Life) -> Judged {
        let (consumer, count) =
            (self.random.below(CONSUMER_COUNT as u64) as usize, self.random.between(1, 5));
        let names = format!("g{} c{consumer}", consumer % GROUP_COUNT);
        let read = |options: &str, id| {
            call("xreadgroup", &format!("group {names} count {count} {options}streams {KEY} {id}"))
        };
        let command = &mut self.consumers.commands[consumer];
        command.take_if(|(.., node)| !is_alive(cx, *node));
        let (request, op) = match self.random.below(10) {
            choice if choice < 3 || self.consumers.added.is_empty() => {
                let groups = (0..GROUP_COUNT)
                    .map(|it| call("xgroup|create", &format!("create {KEY} g{it} 0 mkstream")));
                let entries = (0..count.div_ceil(4)).map(|_| call("xadd", &format!("{KEY} * field value")));
                (Request::Add, together(groups.chain(entries).collect()))
            }
            3 => (Request::History(consumer), Op::call(read("", "0"))),
            4 => (
                Request::Claim(consumer),
                Op::call(call("xautoclaim", &format!("{KEY} {names} 100 0 count {count}"))),
            ),
            5..9 if command.is_none() => {
                let call = read(["block 20 ", "block 3000 "][self.random.below(2) as usize], ">");
                let Some(waiting) = call.waiting() else { return unexpected(&call) };
                self.last_id += 1;
                let blocked = Blocked::new(cx.cluster.now, Arc::new(call), waiting, self.last_id, true);
                *command = Some((blocked.with_sabotage(cx.cluster.options.sabotage), self.last_id, node));
                return self.drive_consumer(cx, consumer);
            }
            _ => (Request::New(consumer), Op::call(read("", ">"))),
        };
        self.ask(cx, node, Asked::Group(request), op);
        Ok(())
    }
    /// The load has ended.
    pub(super) fn unblock_consumers(&mut self, cx: &mut Context<'_>) -> Judged {
        self.consumers
            .commands
            .iter_mut()
            .flatten()
            .for_each(|(blocked, ..)| blocked.unblock(cx.cluster.now));
        (0..CONSUMER_COUNT).try_for_each(|consumer| self.drive_consumer(cx, consumer))
    }
    /// Sends what a consumer's command asks for.
    fn drive_consumer(&mut self, cx: &mut Context<'_>, consumer: usize) -> Judged {
        let Some((mut blocked, id, node)) = self.consumers.commands[consumer].take() else { return Ok(()) };
        while let Some((number, op)) = blocked.pull() {
            self.ask(cx, node, Asked::Group(Request::Part(consumer, id, number)), op);
        }
        match blocked.ending() {
            Some(Ending::Answered(response)) => {
                return self.on_entries(cx, node, &Request::New(consumer), response);
            }
            Some(_) => {}
            None => self.consumers.commands[consumer] = Some((blocked, id, node)),
        }
        Ok(())
    }
    pub(super) fn on_consumer_reply(
        &mut self,
        cx: &mut Context<'_>,
        node: Life,
        request: Request,
        reply: Reply,
    ) -> Judged {
        match (request, reply) {
            (Request::Part(consumer, command, number), reply) => {
                if let Some((blocked, ..)) =
                    self.consumers.commands[consumer].as_mut().filter(|it| it.1 == command)
                {
                    blocked.on_reply(cx.cluster.now, number, reply);
                }
                self.drive_consumer(cx, consumer)
            }
            (Request::Ack(consumer, ids), reply) => {
                let (heard, judged) = heard_of(&reply, 0, ids.len(), cx.cluster.now);
                ids.iter().for_each(|id| self.consumers.groups[consumer % GROUP_COUNT].on_ack(*id, heard));
                judged.map_err(|_| {
                    (Checker::C2, format!("the entries {ids:?} were not all pending: {reply:?}"))
                })
            }
            (Request::Add, Reply::Ran(responses)) => {
                responses
                    .iter()
                    .for_each(|response| self.consumers.added.extend(ids_in(&bulks_of(response))));
                Ok(())
            }
            (request, reply) => reply.response().map_or(Ok(()), |it| self.on_entries(cx, node, &request, it)),
        }
    }
    fn on_entries(
        &mut self,
        cx: &mut Context<'_>,
        node: Life,
        request: &Request,
        response: &Response,
    ) -> Judged {
        let (Request::New(consumer) | Request::History(consumer) | Request::Claim(consumer), None) =
            (request, response.as_error())
        else {
            return unexpected(response);
        };
        // The first word is the key, or the cursor of a claim.
        let (mut ids, group) =
            (ids_in(bulks_of(response).get(1..).unwrap_or_default()), consumer % GROUP_COUNT);
        let deliveries = &mut self.consumers.groups[group];
        if matches!(request, Request::New(_)) {
            ids.iter().try_for_each(|id| deliveries.on_new(*id))?;
        }
        ids.retain(|id| self.random.chance(1, 2) && deliveries.begin_ack(*id));
        if !ids.is_empty() {
            let words: String = ids.iter().map(|(ms, sequence)| format!(" {ms}-{sequence}")).collect();
            let op = Op::call(call("xack", &format!("{KEY} g{group}{words}")));
            self.ask(cx, node, Asked::Group(Request::Ack(*consumer, ids)), op);
        }
        Ok(())
    }
}
