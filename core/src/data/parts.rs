//! The parts of a shard that wait for something, and which of them gets a request, a message or a result.

use super::available::Available;
use super::catch_up::Standing;
use super::client::{Client, Op, Reply};
use super::context::{Context, Envelope, IN_FLIGHT_MAX, Part};
use super::copier::Copier;
use super::gate::STARTING;
use super::gc::Gc;
use super::journal::Journals;
use super::pending::PartId;
use super::relay::{Relay, Relayed};
use super::repair::Repair;
use super::replica::Replica;
use super::scan::Scans;
use super::store::JournalId;
use crate::base::{MemberId, Order, PartitionId};
use crate::message::{DataMessage, OpId, RefusedWhy, WriteAnswer};
use crate::ring::{View, fence};
use alloc::vec::Vec;

#[derive(Debug, Clone)]
pub struct Parts {
    pub available: Available,
    pub journals: Journals,
    pub scans: Scans,
    pub replica: Replica,
    pub repair: Repair,
    pub gc: Gc,
    pub copier: Copier,
}

impl Parts {
    pub fn new(cx: &Context) -> Parts {
        Parts {
            available: Available::new(),
            journals: Journals::new(cx),
            scans: Scans::new(),
            replica: Replica::new(),
            repair: Repair::new(),
            gc: Gc::new(cx),
            copier: Copier::new(),
        }
    }
    #[inline]
    pub fn get(&mut self, id: PartId) -> &mut dyn Part {
        match id {
            PartId::Available => &mut self.available,
            PartId::Journal
            | PartId::Acceptor
            | PartId::Answers
            | PartId::Steps
            | PartId::Snapshot
            | PartId::Listing
            | PartId::Import
            | PartId::Expiry => &mut self.journals,
            PartId::Scan => &mut self.scans,
            PartId::Copier => &mut self.copier,
            PartId::Replica => &mut self.replica,
            PartId::Handoff | PartId::Transfer | PartId::AntiEntropy | PartId::Scrub => self.repair.part(id),
            PartId::Gc | PartId::Census => self.gc.part(id),
        }
    }
    #[inline]
    pub fn op_count(&self) -> usize {
        self.available.op_count() + self.journals.op_count() + self.scans.op_count() + self.repair.op_count()
    }
    #[inline]
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: Op) {
        match op {
            Op::Scan { .. } if cx.is_strong(client.keyspace) => self.journals.on_request(cx, client, op),
            Op::Scan { partition, .. } | Op::Count { partition } => {
                let lacks_steps =
                    self.journals.is_far_behind(cx, JournalId { partition, keyspace: client.keyspace });
                self.scans.on_request(cx, client, &op, lacks_steps)
            }
            _ if cx.is_strong(client.keyspace) && !matches!(op, Op::Explain { .. }) => {
                self.journals.on_request(cx, client, op)
            }
            _ => self.available.on_request(cx, client, op),
        }
    }
    /// Takes what a shard of this node has handed over.
    pub fn on_relay(&mut self, cx: &mut Context, Relay(relayed): Relay) {
        match relayed {
            Relayed::Request { client, .. } if !cx.is_strong(client.keyspace) => {
                cx.refuse(client.id, STARTING)
            }
            Relayed::Request { client, reply_kind, transactions } => {
                self.journals.on_relayed(cx, client, reply_kind, transactions)
            }
            Relayed::Call { from, client, .. } if !cx.is_strong(client.keyspace) => cx.relay(
                from,
                Relayed::Reply { id: client.id, reply: Reply::Refused(STARTING), is_engine_behind: false },
            ),
            Relayed::Call { from, client, partition, transaction } => {
                self.journals.on_copier_call(cx, from, client, (partition, transaction))
            }
            Relayed::Reply { id, reply, is_engine_behind } => {
                self.copier.on_reply(cx, id, reply, is_engine_behind)
            }
        }
    }

    pub fn handle(&mut self, cx: &mut Context, from: MemberId, partition: PartitionId, message: DataMessage) {
        use DataMessage::*;
        // Before the first view nothing is known, not even who this node is: peers ask again.
        if cx.try_view().is_none_or(|view| view.partition(partition).is_none()) {
            return;
        }
        let head = Envelope { from, partition, op: message.op() };
        // No step waits for a learner, so its copy must not slow the clients of others down.
        if matches!(message, Write(_) | Forward(_))
            || (matches!(message, Journal(_)) && !cx.view().is_learner(partition))
        {
            cx.tell_pressure(head);
        }
        match message {
            // Without an answer another owner is asked.
            Count { keyspace, .. } if self.journals.is_far_behind(cx, JournalId { partition, keyspace }) => {}
            Pressure { steps } => cx.on_pressure(head, steps),
            Write(write) => self.replica.on_peer_write(cx, head, write),
            Read(read) => self.replica.on_peer_read(cx, head, &read),
            WriteAnswer { op, answer } => self.on_write_answer(cx, from, op, answer),
            ReadAnswer { op, answer } => self.available.on_read_answer(cx, from, op, answer),
            // It would begin another operation. Its sender asks again.
            Forward(_) if self.op_count() >= IN_FLIGHT_MAX => {}
            Forward(put) => self.available.on_forward(cx, head, *put),
            ForwardAnswer { op, answer } => self.available.on_forward_answer(cx, from, op, answer),
            Journal(message) => self.journals.on_message(cx, head, message),
            Scan(_) | ScanPage { .. } | Count { .. } | CountAnswer { .. } => {
                self.scans.on_message(cx, head, message)
            }
            Round { .. } | RepairRound { .. } | RecopyRound { .. } | RoundDone { .. } => {
                self.gc.handle(cx, &mut self.repair, &mut self.journals, head, message)
            }
            _ => self.repair.on_message(cx, head, message),
        }
    }
    fn on_write_answer(&mut self, cx: &mut Context, from: MemberId, op: OpId, answer: WriteAnswer) {
        if let WriteAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) = answer {
            cx.saw_epoch(from, epoch);
        }
        if let Some(answer) = self.available.on_write_answer(cx, from, op, answer) {
            self.repair.on_write_answer(cx, from, op, &answer);
        }
    }
    /// The context has a new view in place of `old`.
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&View>) {
        if old.is_none_or(|old| old.topology.epoch != cx.epoch()) {
            let undisturbed = old.map(|old| fence::undisturbed(old, cx.view())).unwrap_or_default();
            self.repair.pass_fence(cx, &undisturbed);
            let new = cx.view();
            let keeps_jobs = old.is_some_and(|old| !fence::changes_steps(&old.topology, &new.topology));
            self.journals.pass_fence(cx, &undisturbed, keeps_jobs);
            self.gc.advance_trusted_time(cx);
            self.repair.on_topology(cx, old);
        }
        self.repair.on_view(cx, old);
        self.journals.on_view(cx, old);
        self.scans.on_view(cx);
        self.copier.on_view(cx, old);
        let Some(old) = old else { return };
        // Requests follow the view, oldest first. Other operations time out and begin again.
        let mut ops: Vec<OpId> = self.available.op_ids().collect();
        ops.order();
        for op in ops {
            self.available.revise(cx, op, old);
        }
    }

    /// Returns what the shard still lacks.
    pub fn standing(&self, cx: &Context) -> Standing {
        let Some(view) = cx.try_view() else { return Standing::default() };
        let (of_journals, awaits_hints) = (self.journals.standing(cx), cx.status.behind_groups != 0);
        Standing {
            returns: Some(view.returns),
            is_catching_up: of_journals.is_catching_up || awaits_hints,
            is_receiving: of_journals.is_receiving || self.repair.is_pulling(),
            progress: self.repair.progress().filter(|_| of_journals.no_room.is_none()),
            unstored_bytes: cx.status.unstored_bytes(cx.now().mono),
            ..of_journals
        }
    }

    /// Regular work.
    pub fn tick(&mut self, cx: &mut Context) {
        if cx.try_view().is_none() {
            return;
        }
        self.gc.advance_trusted_time(cx);
        self.repair.tick(cx, &mut self.journals);
        self.gc.tick(cx);
        self.journals.tick(cx);
        self.copier.tick(cx);
    }
}
