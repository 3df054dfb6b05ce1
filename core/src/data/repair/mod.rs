//! Repair: brings each write to all owners of its key, by sending cells to be merged there.
//!
//! - `handoff` delivers hints, and `catch_up` waits for those that others keep for this node.
//! - `transfer` fetches the partitions that this node gains or has lost, and `release` deletes what it must not keep.
//! - `meter` times those transfers, together with the journals that catch up. `room` reports how they fit the disk.
//! - `anti_entropy` compares Merkle trees with the other owners. Read repair is part of a get.
//! - `scrub` reads all data, to find damage before another member gives up its copy.
//!
//! Each has its own state. Only repair changes [`Context::status`], by which the other parts know what this node lacks.

mod anti_entropy;
mod catch_up;
mod handoff;
mod meter;
mod release;
mod room;
mod scrub;
mod transfer;

pub use anti_entropy::AntiEntropy;

use super::catch_up::Progress;
use super::context::{Context, Envelope, Part};
use super::journal::Journals;
use super::pending::PartId;
use crate::base::{MemberId, Now, PartitionId};
use crate::message::{DataMessage, OpId, WriteAnswer};
use crate::ring::View;

use catch_up::CatchUp;
use handoff::Handoff;
use meter::Meter;
use room::RoomReports;
use scrub::Scrub;
use transfer::Transfer;

#[derive(Debug, Clone)]
pub struct Repair {
    handoff: Handoff,
    catch_up: CatchUp,
    transfer: Transfer,
    anti_entropy: AntiEntropy,
    meter: Meter,
    room: RoomReports,
    scrub: Scrub,
}

impl Repair {
    pub fn new() -> Repair {
        Repair {
            handoff: Handoff::new(),
            catch_up: CatchUp::default(),
            transfer: Transfer::new(),
            anti_entropy: AntiEntropy::new(),
            meter: Meter::default(),
            room: RoomReports::default(),
            scrub: Scrub::default(),
        }
    }
    pub fn part(&mut self, id: PartId) -> &mut dyn Part {
        match id {
            PartId::Handoff => &mut self.handoff,
            PartId::Transfer => &mut self.transfer,
            PartId::AntiEntropy => &mut self.anti_entropy,
            PartId::Scrub => &mut self.scrub,
            _ => unreachable!("the shard asks only for parts of repair"),
        }
    }
    #[inline]
    pub fn op_count(&self) -> usize {
        self.handoff.op_count() + self.transfer.op_count() + self.anti_entropy.op_count()
    }
    pub fn on_message(&mut self, cx: &mut Context, head: Envelope, message: DataMessage) {
        match message {
            DataMessage::HintsAsked { .. } => self.handoff.on_hints_asked(cx, head),
            DataMessage::HintsKept { count, shard_count, .. } => {
                self.catch_up.on_hints_kept(cx, head, count, shard_count)
            }
            DataMessage::Pull(pull, held) => self.transfer.on_pull(cx, head, pull, held),
            DataMessage::PullPage { page, through, .. } => {
                self.transfer.on_pull_page(cx, head, page, through)
            }
            DataMessage::SumsAsked { epoch, of, .. } => self.anti_entropy.on_sums_asked(cx, head, epoch, of),
            DataMessage::SumsTold { op, sums } => self.anti_entropy.on_sums_told(cx, head.from, op, sums),
            _ => unreachable!("the shard hands other messages to other parts"),
        }
    }
    pub fn on_write_answer(&mut self, cx: &mut Context, from: MemberId, op: OpId, answer: &WriteAnswer) {
        self.handoff.on_answer(cx, from, op, answer);
        self.anti_entropy.on_cell_answer(cx, from, op, answer);
    }

    /// Only settings have changed for these partitions, so their transfers go on.
    pub fn pass_fence(&mut self, cx: &Context, partitions: &[PartitionId]) {
        partitions.iter().for_each(|partition| self.transfer.pass_fence(*partition, cx.epoch()));
    }

    /// The topology has changed from that of `old`.
    pub fn on_topology(&mut self, cx: &mut Context, old: Option<&View>) {
        release::empty_if_void(cx);
        self.transfer.on_topology(cx, old);
        self.room.on_topology(cx);
    }
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&View>) {
        self.catch_up.on_view(cx, old);
        self.handoff.tell_returned(cx);
    }
    /// Time has passed since `last`.
    #[inline]
    pub fn on_time(&mut self, cx: &mut Context, last: Now) {
        self.catch_up.notice_pause(cx, last);
    }
    pub fn tick(&mut self, cx: &mut Context, journals: &mut Journals) {
        self.catch_up.tick(cx);
        self.handoff.tick(cx);
        self.handoff.tell_returned(cx);
        if cx.status.is_void {
            release::empty_if_void(cx);
        }
        // Nothing may be merged with void data.
        if !cx.status.is_void {
            self.transfer.tick(cx, journals);
        }
        self.room.tick(cx);
        self.scrub.read_next(cx);
        self.meter.tick(cx.now().mono, Progress::sum(journals.progress(), self.transfer.progress()));
    }

    /// Returns how far the shard has come with the data that it lacks.
    pub fn progress(&self) -> Option<Progress> {
        self.meter.progress()
    }

    /// Whether it waits for a page of a partition.
    pub fn is_pulling(&self) -> bool {
        self.transfer.op_count() > 0
    }

    pub fn on_scrub_timer(&mut self, cx: &mut Context) {
        self.scrub.read_next(cx);
    }

    /// Starts anti-entropy with the next peer.
    pub fn compare_next(&mut self, cx: &mut Context) {
        self.anti_entropy.on_timer(cx);
    }
    /// Garbage collection has it compare the owners.
    pub fn anti_entropy(&mut self) -> &mut AntiEntropy {
        &mut self.anti_entropy
    }
}
