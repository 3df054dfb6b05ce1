//! An owner's part of the change feed (`listener.rs`): while any node listens, it keeps what its last steps
//! have changed, in memory.
//!
//! A listener that is an owner hears of a step when it applies it. The others hear from the step's leader.
//! Any owner repeats what a listener has missed.

use crate::base::{MemberId, Members, Micros, VecMap, Writer};
use crate::data::context::Context;
use crate::data::journal::paxos::{ReplyTo, check_epoch};
use crate::data::journal::responder::Responder;
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::FEED_BACKLOG_KEPT_FOR;
use crate::message::{FeedHead, HeadQuery, JournalMessage as Message, Step, StepChanges, StepId};
use crate::value::{Change, WriteSet, is_flush, key_in};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// Stands for the changes of a step that has deleted keys without naming them, and ends the feed. No
/// [`Change`] begins with this byte. It is sent to peers.
pub const UNNAMED: &[u8] = &[u8::MAX];
/// Most memory for the changes of a shard, beside those of the last step.
const KEPT_BYTES_MAX: usize = 8 << 20;
/// Memory of a step beside its changes.
const STEP_BYTES: usize = 160;

#[derive(Debug, Clone, Default)]
pub struct Backlog {
    /// With the time of their last poll.
    listeners: VecMap<MemberId, Micros>,
    /// Consecutive steps of each journal.
    steps: ByJournal<VecDeque<StepChanges>>,
    /// All steps by age, each with its index, its memory and its time.
    order: VecDeque<(JournalId, u64, usize, Micros)>,
    bytes: usize,
}

impl Backlog {
    #[inline]
    pub fn is_wanted(&self) -> bool {
        !self.listeners.is_empty()
    }

    /// Regular work.
    pub fn tick(&mut self, now: Micros) {
        self.listeners.retain(|_, polled_at| now < *polled_at + FEED_BACKLOG_KEPT_FOR);
        if self.is_wanted() { self.trim(now) } else { *self = Backlog::default() }
    }

    fn trim(&mut self, now: Micros) {
        while let Some((id, index, bytes, _)) = self
            .order
            .pop_front_if(|(.., at)| self.bytes > KEPT_BYTES_MAX || *at + FEED_BACKLOG_KEPT_FOR <= now)
        {
            let steps = self.steps.get_mut(id);
            steps.pop_front_if(|step| step.id.index == index);
            if steps.len() < steps.capacity() / 4 {
                steps.shrink_to_fit();
            }
            self.bytes -= bytes;
        }
    }

    fn push(&mut self, now: Micros, id: JournalId, step: StepChanges) {
        self.trim(now);
        let (steps, bytes) = (self.steps.get_mut(id), STEP_BYTES + step.bytes.len());
        if steps.back().is_some_and(|last| last.id != step.before) {
            steps.clear(); // A copy has replaced the records.
        }
        self.order.push_back((id, step.id.index, bytes, now));
        self.bytes += bytes;
        steps.push_back(step);
    }

    /// A listener asks how far these journals go.
    pub fn on_listen(&mut self, cx: &mut Context, peer: ReplyTo, list: &[HeadQuery]) {
        self.listeners.insert(peer.member, cx.now().mono);
        let mut heads = Vec::new();
        for &HeadQuery { partition, keyspace, since, .. } in list {
            let id = JournalId { partition, keyspace };
            if cx.serves_journal(id) && check_epoch(cx, id, since).is_ok() {
                let (head, first) = (cx.store.head(id), self.steps.get(id).and_then(VecDeque::front));
                let kept_after = first.map_or(head.applied, |step| step.before).index;
                heads.push(FeedHead { partition, keyspace, head, kept_after });
            }
        }
        peer.send(cx, Message::FeedHeads(heads));
    }

    /// Keeps and tells what a step has changed that was just applied.
    #[inline]
    pub fn on_step(&mut self, cx: &mut Context, responder: &mut Responder, id: JournalId, step: &Step) {
        if self.is_wanted() && !cx.view().topology.is_hidden(id.keyspace, id.partition) {
            let is_unnamed = is_flush(&step.removed);
            let bytes = if is_unnamed { UNNAMED.into() } else { encode(step.notes(), &mut step.changes()) };
            self.tell(cx, responder, (id, step.before()), bytes);
        }
    }

    /// Does the same for the changes that a sole owner has applied after the step `before`.
    #[inline]
    pub fn on_write_set(
        &mut self,
        cx: &mut Context,
        responder: &mut Responder,
        (id, before): (JournalId, StepId),
        set: &WriteSet,
    ) {
        if self.is_wanted() {
            self.tell(cx, responder, (id, before), encode(&set.notes, &mut set.records()));
        }
    }

    #[cold]
    fn tell(
        &mut self,
        cx: &mut Context,
        responder: &mut Responder,
        (id, before): (JournalId, StepId),
        bytes: Bytes,
    ) {
        let step = StepChanges { before, id: cx.store.journal(id).applied(), bytes };
        let (is_leader, owners) = (step.id.name.member == cx.me().0, &cx.partition(id.partition).owners);
        let is_told = |member: &MemberId| *member == cx.me() || (is_leader && !owners.contains(member));
        for member in self.listeners.keys().copied().filter(is_told).collect::<Members>() {
            responder.send(cx, ReplyTo { id, member, op: 0 }, Message::Changes(alloc::vec![step.clone()]));
        }
        self.push(cx.now().mono, id, step);
    }

    /// A listener lacks the steps behind this index.
    pub fn on_missed(&self, cx: &mut Context, responder: &mut Responder, peer: ReplyTo, after: u64) {
        let Some(steps) = self.steps.get(peer.id) else { return };
        if let Ok(first) = steps.binary_search_by_key(&after, |step| step.before.index) {
            responder.send(cx, peer, Message::Changes(steps.range(first..).cloned().collect()));
        }
    }
}

/// Encodes the changes of a step from its notes and its records.
#[cold]
fn encode(notes: &[u8], records: &mut dyn Iterator<Item = (&[u8], Option<&[u8]>)>) -> Bytes {
    let mut bytes = notes.to_vec();
    // The notes have the keys with an author, in the order of the records.
    let mut noted = Change::all_in(notes).filter(|it| matches!(it, Change::Key { .. })).peekable();
    for (_, key) in records.filter_map(|(record_key, _)| key_in(record_key)) {
        if noted.next_if(|it| matches!(it, Change::Key { key: noted, .. } if *noted == key)).is_none() {
            Change::Key { key, author: 0 }.encode(&mut Writer(&mut bytes));
        }
    }
    bytes.into()
}
