//! Asks before it sends anything again. A shard that has waited for a peer for a moment sends it `Still`, with a list of what it waits
//! for. The answer, `StillHere`, shows that the peer is alive, and names what it does not hold. Only that is sent again, so a slow disk or a
//! narrow link never gets more work for being slow.

use super::proposing::Phase;
use super::{AfterPage, AfterSync, Asker, Journals, Running, say};
use crate::base::{BTreeSet, MemberId, Micros};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::transport::{Outstanding, heartbeat_pause};
use crate::message::{Awaited, OpId};
use alloc::vec::Vec;

impl Journals {
    /// Regular work while anything is awaited.
    pub fn send_heartbeats(&mut self, cx: &mut Context) {
        let (mut awaited, now) = (Vec::new(), cx.now().mono);
        let mut is_waiting = false;
        for (op, running) in self.ops.iter() {
            let mut add = |id: JournalId, to: MemberId, op: OpId, attempt: u32| {
                awaited.push(Outstanding { to, id, op, attempt });
            };
            let is_late = |to: MemberId, at: Micros| cx.transport.is_late(to, at);
            match running {
                Running::Line(id) => {
                    let open = self
                        .live
                        .get(*id)
                        .and_then(|live| live.line.request.as_ref())
                        .into_iter()
                        .flat_map(|it| it.open());
                    open.filter(|(_, to, at)| is_late(*to, *at))
                        .for_each(|(attempt, to, _)| add(*id, to, op, attempt));
                }
                Running::Proposer(id) => {
                    let Some(lead) = self.live.get(*id).and_then(|live| live.proposer.lead.as_ref()) else {
                        continue;
                    };
                    lead.doubted(now).for_each(|(to, number)| add(*id, to, op, number));
                    let is_applying = cx.store.journal(*id).applying.is_some();
                    if (is_applying || !matches!(lead.phase, Phase::Ready)) && lead.hears_majority(cx, *id) {
                        lead.voters
                            .members()
                            .filter(|to| is_late(*to, lead.began))
                            .for_each(|to| awaited.push(Outstanding::leading(to, *id)));
                    }
                }
                Running::Fetch(id, to, at) if is_late(*to, *at) => add(*id, *to, op, 0),
                Running::Forward(forward) => {
                    forward
                        .asked()
                        .filter(|(_, to, at, _)| is_late(*to, *at))
                        .into_iter()
                        .for_each(|(id, to, _, tries)| add(id, to, op, tries));
                }
                _ => {}
            }
            is_waiting = true;
        }
        cx.send_heartbeats(&mut awaited);
        for Outstanding { op, id, .. } in awaited {
            if matches!(self.ops.get(op), Some(Running::Fetch(_, source, _)) if cx.transport.is_silent(*source, id.partition))
            {
                self.give_up_fetch(cx, id, false);
            }
        }
        if is_waiting {
            cx.heartbeats_soon();
        }
    }
    pub(super) fn on_still(&mut self, cx: &mut Context, asker: Asker, mut list: Vec<Awaited>) {
        let (from, mut held) = (asker.from, None);
        let next_at = cx.now().mono + heartbeat_pause(list.len());
        list.retain(|&Awaited { partition, keyspace, op, .. }| {
            let id = JournalId { partition, keyspace };
            if cx.view().partition(partition).is_none() || !cx.serves(partition) {
                return false; // The sender knows this node's shards with the answer.
            }
            if op == 0 {
                if cx.has_journals(keyspace) && cx.store.journal(id).state.promised.member == from.0 {
                    self.live.get_mut(id).follower.led_by = Some((from, next_at));
                }
                return false;
            }
            !self.live.get(id).is_some_and(|live| live.proposer.holds(from, op) || live.reads.holds(from, op))
                && !held.get_or_insert_with(|| self.held_for(cx, asker)).contains(&op)
        });
        say(cx, asker, cx.transport.heartbeat_ack(list));
    }
    /// The operations of a peer whose answers wait for the disk, for a round of reads, or for their turn to be sent.
    fn held_for(&self, cx: &Context, peer: Asker) -> BTreeSet<OpId> {
        let synced = self
            .syncs
            .iter()
            .filter_map(|it| if let AfterSync::Say(asker, ..) = it { Some(*asker) } else { None });
        let paged = self.pages.iter().flat_map(|pages| pages.iter()).filter_map(|it| match it {
            AfterPage::Fetch(asker, _) | AfterPage::List(asker, ..) | AfterPage::Registers(asker, _) => {
                Some(*asker)
            }
            AfterPage::Sweep(_) => None,
        });
        let read = self.ops.iter().flat_map(|(_, running)| {
            let polled = if let Running::Round(round) = running { Some(round.readers()) } else { None };
            polled.into_iter().flatten().chain(if let Running::Load(load) = running {
                Some(&load.reader)
            } else {
                None
            })
        });
        let askers = synced.chain(paged).chain(read.filter_map(|reader| reader.asker()));
        let queued = cx.transport.queued_ops(peer.from, peer.id.partition);
        askers.filter(|asker| asker.from == peer.from).map(|asker| asker.op).chain(queued).collect()
    }
    pub(super) fn on_here(&mut self, cx: &mut Context, peer: Asker, missing: &[Awaited]) {
        for &Awaited { op, attempt, .. } in missing {
            match self.ops.get(op) {
                Some(&Running::Line(id)) => {
                    self.on_attempt_lost(cx, Asker { id, from: peer.from, op }, attempt)
                }
                Some(&Running::Proposer(id)) => self.on_question_lost(cx, id, peer.from, attempt),
                Some(&Running::Fetch(id, ..)) => self.fetch_again(cx, id),
                Some(Running::Forward(_)) => self.on_forward_lost(cx, op, attempt),
                _ => {}
            }
        }
    }
}
