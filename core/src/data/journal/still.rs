//! Asks before it sends anything again. A shard that has waited for a peer for a moment sends it `Still`, with a list of what it waits
//! for. The answer, `StillHere`, shows that the peer is alive, and names what it does not hold. Only that is sent again, so a slow disk or a
//! narrow link never gets more work for being slow.

use super::proposing::Phase;
use super::{AfterPage, AfterSync, Asker, Journals, Running, say, send};
use crate::base::{BTreeSet, KeyspaceId, MemberId, Micros, Order};
use crate::data::context::{Context, Lane, Still};
use crate::data::store::JournalId;
use crate::data::timing::{HEARTBEAT_ENTRY_TIME, HEARTBEAT_EVERY};
use crate::message::{Awaited, JournalMessage as Message, OpId};
use alloc::vec::Vec;

/// Most questions of one list, and most journals at which the sender is at work. The others have their turn when these are over.
const LISTED_MAX: usize = 256;

impl Journals {
    /// Regular work while anything is awaited.
    pub fn tend_contacts(&mut self, cx: &mut Context) {
        let (mut awaited, now) = (Vec::new(), cx.now().mono);
        let mut is_waiting = false;
        for (op, running) in self.ops.iter() {
            let mut add = |id: JournalId, to: MemberId, op: OpId, attempt: u32| {
                awaited.push((cx.lane(to, id.partition), op, id, attempt));
            };
            let is_late = |to: MemberId, at: Micros| to != cx.me() && cx.waited(to, at) >= HEARTBEAT_EVERY;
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
                            .for_each(|to| add(*id, to, 0, 0));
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
        awaited.order();
        for Still { lane, op, may_list, may_ask } in cx.due_stills(awaited.iter().map(|it| it.0)) {
            // What has not left this node cannot be held.
            let queued: BTreeSet<OpId> = cx.queued_ops(lane).collect();
            let own = awaited[awaited.partition_point(|it| it.0 < lane)..]
                .iter()
                .take_while(|it| may_list && it.0 == lane);
            let led = own.clone().filter(|(_, op, ..)| *op == 0).take(LISTED_MAX);
            let asked =
                own.filter(|(_, op, ..)| *op != 0 && may_ask && !queued.contains(op)).take(LISTED_MAX);
            let entry = |&(_, op, JournalId { partition, keyspace }, attempt)| Awaited {
                partition,
                keyspace,
                op,
                attempt,
            };
            let list: Vec<Awaited> = led.chain(asked).map(entry).collect();
            if !list.is_empty() {
                cx.note_listed(lane, op, Micros(HEARTBEAT_ENTRY_TIME.0 * list.len() as u64));
            }
            send(cx, journal_of(lane), lane.0, op, Message::Heartbeat(list));
        }
        for (_, op, id, _) in awaited {
            if matches!(self.ops.get(op), Some(Running::Fetch(_, source, _)) if cx.is_silent(*source, id.partition))
            {
                self.give_up_fetch(cx, id, false);
            }
        }
        if is_waiting {
            cx.tend_contacts_soon();
        }
    }
    pub(super) fn on_still(&mut self, cx: &mut Context, asker: Asker, mut list: Vec<Awaited>) {
        let (from, mut held) = (asker.from, None);
        let next_at = cx.now().mono + Micros(HEARTBEAT_ENTRY_TIME.0 * list.len() as u64);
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
        say(cx, asker, Message::HeartbeatAck { missing: list, busy_ms: cx.busy_ms() });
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
        let queued = cx.queued_ops(cx.lane(peer.from, peer.id.partition));
        askers.filter(|asker| asker.from == peer.from).map(|asker| asker.op).chain(queued).collect()
    }
    pub(super) fn on_here(&mut self, cx: &mut Context, peer: Asker, missing: &[Awaited]) {
        cx.resend_lost_pieces(cx.lane(peer.from, peer.id.partition), peer.op);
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

/// What a message about a whole lane names as its journal.
fn journal_of((_, partition): Lane) -> JournalId {
    JournalId { partition, keyspace: KeyspaceId(0) }
}
