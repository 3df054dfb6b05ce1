//! Reads and lists keys without a step, at any owner, once their round (`rounds.rs`) has shown that its records are recent enough.
//!
//! A batch is one reader: its keys are loaded together, and then it runs in order. A reader that meets an
//! expired key, or whose first transaction is long, goes into a step.

use super::batch::{self, stop_in};
use super::line::Asked;
use super::loading::LOAD_COUNT_MAX;
use super::making::{Setting, Tools, is_turn_over};
use super::records::{Disk, Source};
use super::voting::judge;
use super::{AfterPage, AfterRead, Asker, Journals, PART, Running, say};
use crate::base::{MemberId, Micros};
use crate::data::calls::StepFacts;
use crate::data::client::Refusal;
use crate::data::context::Context;
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::store::{HashPage, JournalId, PageRange, PageResult, Paging};
use crate::message::{Decline, JournalMessage as Message, KeyRange, OpId, RefusedWhy};
use crate::value::{Answers, BEHIND_KEYS, Held, Meter, Stop, Transaction, key_in, key_record};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// A read at the owner that runs it.
#[derive(Debug, Clone)]
pub(super) enum Reader {
    Client(Asked),
    Peer(Asker, Vec<Transaction>),
    List(Asker, KeyRange),
}

/// The reads of one journal that have no operation.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    /// They wait for the end of the turn.
    new: Vec<Reader>,
    /// Rounds that wait until this owner has applied enough, with the journal's number in each.
    pub polls: Vec<(OpId, u32)>,
    /// Their records have been read.
    loaded: VecDeque<Reader>,
}

impl Reader {
    /// When its client gives up.
    pub fn deadline(&self) -> Option<Micros> {
        if let Reader::Client(asked) = self { Some(asked.caller.deadline) } else { None }
    }
    /// Empty if it lists keys.
    pub fn transactions(&self) -> &[Transaction] {
        match self {
            Reader::Client(asked) => &asked.transactions,
            Reader::Peer(_, transactions) => transactions,
            Reader::List(..) => &[],
        }
    }
    /// The peer that waits for it.
    pub fn asker(&self) -> Option<Asker> {
        if let Reader::Peer(asker, _) | Reader::List(asker, ..) = self { Some(*asker) } else { None }
    }
}

impl Reads {
    /// Whether that operation of a peer is among them.
    pub fn holds(&self, from: MemberId, op: OpId) -> bool {
        self.new.iter().chain(&self.loaded).filter_map(Reader::asker).any(|it| (it.from, it.op) == (from, op))
    }
}

/// A read that waits for the disk.
#[derive(Debug, Clone)]
pub(super) struct Load {
    id: JournalId,
    pub reader: Reader,
    missing: u32,
    /// How often more may be read after these.
    loads_left: u8,
}

impl Journals {
    pub(super) fn start_read(&mut self, cx: &mut Context, id: JournalId, asked: Asked) {
        let is_copying = cx.status.is_filling(id.partition) || cx.store.journal(id).state.side.is_some();
        if judge(cx, id, cx.partition(id.partition).since).is_ok() && !cx.is_refilling() && !is_copying {
            return self.add_reader(id, Reader::Client(asked));
        }
        self.forward_read(cx, id, asked);
    }
    fn add_reader(&mut self, id: JournalId, reader: Reader) {
        match &mut self.live.get_mut(id).reads.new {
            // Most stay alone, and `push` would make room for four.
            new if new.is_empty() => *new = alloc::vec![reader],
            new => new.push(reader),
        }
        self.waiting_count += 1;
        self.ask_soon(id);
    }
    /// Another node has this one read or list.
    pub(super) fn on_query(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        word: Message,
        judged: Result<(), RefusedWhy>,
    ) {
        match (word, judged) {
            (_, Err(why)) => decline(cx, asker, why),
            (Message::Read(all), _) if !all.is_empty() && !all.iter().any(Transaction::may_write) => {
                self.add_reader(asker.id, Reader::Peer(asker, all))
            }
            // A command of a later version counts as a write. A step refuses it.
            (Message::Read(_), _) => decline(cx, asker, RefusedWhy::Overloaded),
            (Message::List(keys), _) => self.add_reader(asker.id, Reader::List(asker, keys)),
            _ => {}
        }
    }

    /// The reads that a round begins with. They count as waiting until it hands them back.
    pub(super) fn take_readers(&mut self, id: JournalId) -> Vec<Reader> {
        core::mem::take(&mut self.live.get_mut(id).reads.new)
    }
    /// Their round is over.
    pub(super) fn run_readers(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Reader>) {
        self.waiting_count -= readers.len();
        readers.into_iter().for_each(|reader| self.run_reader(cx, id, reader, None, None));
    }
    /// Their round is given up.
    pub(super) fn pass_all_on(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Reader>) {
        self.waiting_count -= readers.len();
        readers.into_iter().for_each(|reader| self.pass_on(cx, id, reader));
    }
    /// A read that this owner cannot run goes into a step.
    fn pass_on(&mut self, cx: &mut Context, id: JournalId, reader: Reader) {
        match reader {
            Reader::Client(asked) => self.queue(cx, id, asked),
            Reader::Peer(asker, _) | Reader::List(asker, ..) => decline(cx, asker, RefusedWhy::Overloaded),
        }
    }
    /// Runs a read on the applied records. Without `disk` it has those read first that are not in memory.
    fn run_reader(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        mut reader: Reader,
        disk: Option<&mut Disk<'_>>,
        meter: Option<&mut (dyn Meter + '_)>,
    ) {
        if let Reader::Client(asked) = &mut reader {
            // It has waited for this node's work, which is no silence.
            asked.caller.renew(cx, cx.now().mono);
        }
        if !cx.owns(id.partition) || cx.is_refilling() || cx.store.journal(id).applying.is_some() {
            return self.pass_on(cx, id, reader); // The records may have been dropped, or show a part of a step.
        }
        let transactions = match &reader {
            Reader::Client(_) | Reader::Peer(..) => reader.transactions(),
            Reader::List(asker, keys) => {
                let (first, to) = (
                    cx.store.record_key(id, &key_record(keys.from, b"")),
                    cx.store.record_key(id, BEHIND_KEYS),
                );
                let range = PageRange {
                    from: first,
                    to,
                    limit: keys.limit.clamp(1, cx.page_limit()),
                    bytes_max: 1 << 20,
                };
                let after = AfterPage::List(*asker, *keys, cx.store.generation_of(id));
                return self.read_page(cx, 0, (range, Paging::ByHash), after);
            }
        };
        batch::prefetch(cx, id, transactions);
        let (setting, has_disk) = (Setting::of(cx, id), disk.is_some());
        let mut source = Source::new(&mut *cx, id, disk);
        let mut draft = setting.draft(&mut source, setting.last.name, meter);
        draft.only_reads = true;
        let (mut verdicts, time_ms) = (batch::run(transactions, &mut draft), draft.now_ms());
        if verdicts.len() > 1 && stop_in(&verdicts) == Some(Stop::TooLong) {
            verdicts.pop(); // Its client asks again, and the reads before it need not wait for a job.
        }
        match (stop_in(&verdicts), reader) {
            (Some(Stop::NotInMemory), reader) if !has_disk => self.load_for(cx, id, reader, LOAD_COUNT_MAX),
            (Some(Stop::NotInMemory | Stop::NeedsStep | Stop::Unreadable | Stop::TooLong), reader) => {
                self.pass_on(cx, id, reader)
            }
            (_, Reader::Client(asked)) => {
                self.reply_when_safe(cx, id, asked, verdicts, StepFacts::of_read(time_ms))
            }
            (_, Reader::Peer(asker, _) | Reader::List(asker, ..)) => {
                let bytes = Answers { time_ms, verdicts: verdicts.into_vec(), full: Vec::new() }.to_bytes();
                self.say_when_safe(cx, asker, Message::Answer { attempt: 0, bytes });
            }
        }
    }
    fn load_for(&mut self, cx: &mut Context, id: JournalId, reader: Reader, loads_left: u8) {
        let (op, transactions) = (cx.op_id(), reader.transactions());
        reader.deadline().into_iter().for_each(|deadline| cx.arm_deadline(PART, op, deadline));
        let missing = self.load(cx, id, transactions, AfterRead::Load(op));
        let loads_left = if missing > 0 && transactions.iter().any(Transaction::wants_elements) {
            loads_left - 1
        } else {
            0
        };
        self.ops.insert(op, Running::Load(Load { id, reader, missing: missing + 1, loads_left }));
        self.on_loaded(cx, op);
    }
    pub(super) fn on_loaded(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Load(load)) = self.ops.get_mut(op) else { return };
        load.missing -= 1;
        if load.missing == 0
            && let Some(Running::Load(Load { id, reader, loads_left, .. })) =
                self.ops.remove(op).map(|load| *load)
        {
            if loads_left > 0 {
                return self.load_for(cx, id, reader, loads_left);
            }
            self.live.get_mut(id).reads.loaded.push_back(reader);
            self.step_soon(id);
        }
    }
    pub(super) fn run_loaded(&mut self, cx: &mut Context, id: JournalId, tools: &mut Tools<'_>) {
        let mut disk = Disk::new(tools.tables);
        while let Some(reader) = self.live.get_mut(id).reads.loaded.pop_front() {
            self.run_reader(cx, id, reader, Some(&mut disk), tools.meter.as_deref_mut());
            if is_turn_over(&mut tools.meter) && !self.live.get_mut(id).reads.loaded.is_empty() {
                return self.step_soon(id);
            }
        }
    }
    pub(super) fn list_keys(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        (KeyRange { from, with_expired, .. }, generation): (KeyRange, u64),
        page: PageResult,
    ) {
        let Some(page) =
            page.ok().filter(|_| cx.store.generation_of(asker.id) == generation).map(HashPage::from)
        else {
            return decline(cx, asker, RefusedWhy::Storage);
        };
        let (now_ms, mut entries) = (cx.listed_at_ms(with_expired), Vec::new());
        for (engine_key, record) in &page.entries {
            let held = Held::of_record(record).ok().filter(|held| held.lives_at(now_ms));
            if let Some(((_, key), held)) = key_in(&engine_key[RECORD_PREFIX_BYTES..]).zip(held) {
                let kind = usize::from(held.kind.for_clients() as u8);
                entries
                    .push((engine_key.slice_ref(key), Bytes::from_static(&[0, 1, 2, 3, 4, 5][kind..=kind])));
            }
        }
        let (next, looked_at) = (page.next.map(|next| next.hash), page.entries.len() as u32);
        self.say_when_safe(cx, asker, Message::Keys { from, entries, next, looked_at });
    }
    /// The time of a client whose read waits for the disk may be over. It is not while the disk goes on.
    pub(super) fn expire_load(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Load(Load { id, reader: Reader::Client(Asked { caller, .. }), .. })) =
            self.ops.get_mut(op)
        else {
            return;
        };
        caller.renew(cx, cx.transport.heard_at(cx.me(), id.partition));
        if cx.now().mono < caller.deadline {
            return cx.arm_deadline(PART, op, caller.deadline);
        }
        cx.refuse(caller.client, Refusal::NoQuorum { answered: 0, needed: cx.votes_needed(id.partition) });
        self.ops.remove(op);
    }
}

fn decline(cx: &mut Context, asker: Asker, why: RefusedWhy) {
    say(cx, asker, Message::Declined { attempt: 0, why: Decline::Refused(why), may_be_done: false });
}
