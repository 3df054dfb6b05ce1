//! Reads one journal as it was at one step, so that no transaction is torn. It asks for the pages by which owners
//! copy a journal: records, and then the steps that were decided while those were read.
//!
//! Each request stands alone. So the reading goes on after any failure, at any owner that has the next steps.

use super::cluster::Cluster;
use super::io::{Output, Outputs, Question};
use super::overlay::{Merge, Overlay};
use super::protocol::{Answer, JournalQuery, Query, WRONG_ANSWER};
use crate::base::{MemberId, Micros, Order};
use crate::data::JournalId;
use crate::message::{JournalPage, Step, StepId, Summary};
use crate::ring::Member;
use crate::value::{BEHIND_ELEMENTS, Phase, Span};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

/// A cursor goes into a URL, so it is cut to this length. The record key of an element is always shorter.
const CURSOR_BYTES_MAX: usize = 2_048;
/// The other owners are told to keep the steps of a journal that takes longer than this.
const PIN_AFTER: Micros = Micros::from_millis(200);
/// How often they are told again. They keep the steps for longer than the collector waits for a member.
const PIN_EVERY: Micros = Micros::from_secs(5);
/// How often a journal is begun again if no owner has kept the steps that were decided while it was read.
const RESTART_COUNT_MAX: u32 = 3;

/// Why the read of a journal cannot go on.
pub enum Halt {
    /// The owners that are needed do not answer. Waiting may help.
    Unanswered(String),
    /// It has been begun again too often.
    StepsNotKept,
    /// It is the source of a keyspace that has been sharded, and its records are gone.
    Retired,
    /// No owner could send a page that gets further.
    Stuck,
}

/// Chooses the owners to ask, and begins again if none can continue.
pub struct JournalReader {
    pub id: JournalId,
    /// The owner that is asked first: at the beginning the one that has applied most, then the one that answered last.
    pub source: MemberId,
    /// Rule 1: the result must show the step of this index.
    through: u64,
    copy: JournalCopy,
    change_bytes_max: usize,
    restart_count: u32,
    /// The owners that may still be asked for the next page. The first one has been asked.
    candidates: Vec<MemberId>,
    /// Why the last of them has not answered.
    failure: Option<String>,
    /// Since the last page, an owner has answered that it cannot continue what was read.
    is_lacking: bool,
    /// The owners that have been told to keep steps, and have not answered yet.
    pinning: Vec<MemberId>,
    pin_at: Micros,
}

impl JournalReader {
    /// Prepares to read as of the index `through`, or a later one.
    pub fn new(now: Micros, id: JournalId, through: u64, source: MemberId, change_bytes_max: usize) -> Self {
        JournalReader {
            id,
            source,
            through,
            copy: JournalCopy::new(change_bytes_max),
            change_bytes_max,
            restart_count: 0,
            candidates: Vec::new(),
            failure: None,
            is_lacking: false,
            pinning: Vec::new(),
            pin_at: now + PIN_AFTER,
        }
    }

    /// Returns the bytes of the records that were read, and an estimate of all.
    pub fn progress(&self) -> (u64, u64) {
        (self.copy.read_bytes, self.copy.total_bytes.max(self.copy.read_bytes))
    }

    pub fn is_complete(&self) -> bool {
        self.copy.request().is_none()
    }

    /// Takes the keys and the elements of a complete journal.
    pub fn take_records(&mut self) -> Merge {
        core::mem::replace(&mut self.copy.records, Overlay::new(0)).into_merge()
    }

    /// Asks for the next page. From time to time it first has the other owners keep the steps that it will need, so
    /// that any of them can take over.
    pub fn advance(&mut self, now: Micros, cluster: &Cluster, out: &mut Outputs) -> Result<(), Halt> {
        let Some(applied) = self.copy.applied.filter(|_| self.pin_at <= now) else {
            return self.ask(cluster, out);
        };
        self.pin_at = now + PIN_EVERY;
        self.pinning = self.other_owners(cluster);
        self.pinning.retain(|owner| !cluster.missing.contains_key(owner));
        let pins = self.pinning.iter().map(|owner| self.question(cluster.member(*owner), applied, None));
        if self.pinning.is_empty() {
            return self.ask(cluster, out);
        }
        out.push_back(Output::Ask(pins.collect()));
        Ok(())
    }

    /// Asks for the next page: the source first, and the other owners if that fails.
    pub fn ask(&mut self, cluster: &Cluster, out: &mut Outputs) -> Result<(), Halt> {
        // Only the source may have the branch of a fork that counts. Later pages must follow from the first.
        self.candidates = if self.copy.applied.is_some() { self.other_owners(cluster) } else { Vec::new() };
        self.failure = None;
        match cluster.newest.topology.member(self.source) {
            Some(_) => self.candidates.insert(0, self.source),
            None => self.failure = Some("an owner has left".into()),
        }
        self.ask_candidate(cluster, out)
    }

    /// Takes the answers to its last questions. Returns whether they had a page; if not, it has asked again.
    pub fn on_answers(
        &mut self,
        cluster: &mut Cluster,
        answers: Vec<Result<Answer, String>>,
        out: &mut Outputs,
    ) -> Result<bool, Halt> {
        if !self.pinning.is_empty() {
            for (owner, answer) in core::mem::take(&mut self.pinning).into_iter().zip(answers) {
                if let Err(why) = answer {
                    cluster.missing.insert(owner, format!("{}: {why}", cluster.member(owner).name));
                }
            }
            return self.ask(cluster, out).map(|()| false);
        }
        let owner = self.candidates.remove(0);
        match answers.into_iter().next() {
            Some(Ok(Answer::Journal(page))) => {
                if self.copy.on_page(page, self.through, out)? {
                    (self.source, self.is_lacking) = (owner, false);
                    return Ok(true);
                } else if self.copy.applied.is_some() {
                    self.is_lacking = true;
                } else {
                    self.failure = Some("no owner that answers has applied all of its steps".into());
                }
            }
            other => {
                let why = other.and_then(Result::err).unwrap_or_else(|| WRONG_ANSWER.into());
                self.failure = Some(format!("{}: {why}", cluster.member(owner).name));
            }
        }
        self.ask_candidate(cluster, out).map(|()| false)
    }

    /// Whether beginning again may help, because an owner that answers has only dropped the steps.
    pub fn may_restart(&self) -> bool {
        self.is_lacking
    }

    /// Forgets what was read, and asks for the first page.
    pub fn restart(&mut self, cluster: &Cluster, out: &mut Outputs) -> Result<(), Halt> {
        if self.restart_count == RESTART_COUNT_MAX {
            return Err(Halt::StepsNotKept);
        }
        (self.copy, self.is_lacking) = (JournalCopy::new(self.change_bytes_max), false);
        self.restart_count += 1;
        out.push_back(Output::DropRuns);
        self.ask(cluster, out)
    }

    pub fn restart_count(&self) -> u32 {
        self.restart_count
    }

    fn ask_candidate(&mut self, cluster: &Cluster, out: &mut Outputs) -> Result<(), Halt> {
        let Some(owner) = self.candidates.first() else {
            return match self.failure.take() {
                Some(why) => Err(Halt::Unanswered(why)),
                None => self.restart(cluster, out),
            };
        };
        let (from, cursor) = self.copy.request().expect("a complete journal is not asked for");
        out.push_back(Output::Ask(alloc::vec![self.question(cluster.member(*owner), from, cursor)]));
        Ok(())
    }

    /// Returns the owners beside the source, those that were missing last.
    fn other_owners(&self, cluster: &Cluster) -> Vec<MemberId> {
        let mut owners = cluster.owners(self.id.partition).to_vec();
        owners.retain(|owner| *owner != self.source);
        owners.order_by_key(|owner| cluster.missing.contains_key(owner));
        owners
    }

    fn question(&self, owner: &Member, from: StepId, cursor: Option<Bytes>) -> Question {
        let query = JournalQuery { store: owner.store, journal: self.id, from, cursor };
        Question { member: Some(owner.name.clone()), query: Query::Journal(query) }
    }
}

/// What has been read of a journal.
struct JournalCopy {
    records: Overlay,
    /// The last step that was applied to the records; `None` before the first page.
    applied: Option<StepId>,
    /// The pages may show anything up to this step.
    needs: StepId,
    /// Where the next page begins; `None` after the last.
    cursor: Option<Bytes>,
    read_bytes: u64,
    total_bytes: u64,
}

impl JournalCopy {
    fn new(change_bytes_max: usize) -> JournalCopy {
        JournalCopy {
            records: Overlay::new(change_bytes_max),
            applied: None,
            needs: StepId::default(),
            cursor: Some(Bytes::new()),
            read_bytes: 0,
            total_bytes: 0,
        }
    }

    /// Returns what to ask for next: the steps after one, or with a cursor records. `None` when it has all.
    fn request(&self) -> Option<(StepId, Option<Bytes>)> {
        match self.applied {
            Some(applied) if applied != self.needs => Some((applied, None)),
            applied => {
                let cursor = self.cursor.as_ref()?;
                Some((applied.unwrap_or_default(), Some(cursor.slice(..cursor.len().min(CURSOR_BYTES_MAX)))))
            }
        }
    }

    /// Takes the answer to that request. `Ok(false)` if this owner has dropped the steps, or does not have them yet.
    fn on_page(&mut self, page: Option<JournalPage>, through: u64, out: &mut Outputs) -> Result<bool, Halt> {
        let wants_records = self.request().is_some_and(|(_, cursor)| cursor.is_some());
        let is_retired = |summary: &Summary| summary.totals.phase == Phase::Retired;
        match page {
            Some(JournalPage::Steps(steps))
                if steps
                    .iter()
                    .any(|step| step.id.index <= self.needs.index && is_retired(&step.summary)) =>
            {
                Err(Halt::Retired)
            }
            Some(JournalPage::Records { summary, .. }) if is_retired(&summary) => Err(Halt::Retired),
            Some(JournalPage::Steps(steps)) if !wants_records => Ok(self.follow(&steps, out)),
            Some(JournalPage::Records { first, summary, last, records, next }) if wants_records => {
                if first.index < through || !summary.is_imported {
                    return Ok(false);
                }
                let (from, mut page) = (self.cursor.clone().unwrap_or_default(), Vec::new());
                if next.as_ref().is_some_and(|next| *next <= from) {
                    return Err(Halt::Stuck);
                }
                for (key, record) in records.into_iter().filter(|(key, _)| *key >= from && is_needed(key)) {
                    self.read_bytes += (key.len() + record.len()) as u64;
                    page.push((key, Some(record)));
                }
                self.records.push_page(page, out);
                self.applied.get_or_insert(first);
                (self.needs, self.total_bytes) = (last, summary.totals.bytes);
                self.cursor = next.filter(|next| is_needed(next));
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Applies steps up to the one that the pages need, and returns whether there were any. Later pages show what they
    /// change behind the cursor.
    fn follow(&mut self, steps: &[Step], out: &mut Outputs) -> bool {
        let (end, before) = (self.cursor.as_deref().unwrap_or(BEHIND_ELEMENTS), self.applied);
        for step in steps.iter().take_while(|step| step.id.index <= self.needs.index) {
            for span in step.removed.iter().filter(|span| *span.from < *end) {
                self.records.remove(&Span::new(&span.from, end.min(&span.to)));
            }
            for (key, record) in step.changes().filter(|(key, _)| *key < end) {
                self.records.change(key, record, out);
            }
            self.applied = Some(step.id);
        }
        self.applied != before
    }
}

/// The index of keys that expire is left out, because a restore rebuilds it.
fn is_needed(record_key: &[u8]) -> bool {
    record_key < BEHIND_ELEMENTS
}
