//! One attempt of the copier: when it reads, when it asks for a pause, and when for the switch.

use super::call::Call;
use super::pace::Pace;
use super::reader::Reader;
use super::targets::Targets;
use crate::base::{Epoch, Micros};
use crate::data::catch_up::Progress;
use crate::data::client::{Reply, RequestId};
use crate::data::context::Context;
use crate::data::io::ToControl;
use crate::data::store::{JournalId, PageRange, PageRead, PageResult};
use crate::data::timing::{BETWEEN_PAUSES_MIN, COPY_RETRY_AFTER, COPY_ROUND_MAX};
use crate::ring::{ShardingRequest, Stage, StopReason, Transition};
use crate::value::{Response, barrier_call};

/// After so many slow rounds it asks for a pause all the same. With a slow disk no round is ever fast.
const ROUND_COUNT_MAX: u32 = 10;

#[derive(Debug, Clone)]
pub struct Run {
    id: JournalId,
    attempt: Epoch,
    began_at: Micros,
    reader: Reader,
    targets: Targets,
    /// Before the first page, and in a pause.
    barrier: Option<Barrier>,
    /// Once all pages are read, outside a pause.
    round: Option<Round>,
    rounds: Rounds,
    /// Until all pages are read.
    pace: Pace,
    failure: Option<StopReason>,
    /// What it has last asked of control, in which epoch, and when.
    asked: Option<(Epoch, Transition, Micros)>,
}

/// A step of the source behind all steps from before the attempt or the pause of an epoch.
#[derive(Debug, Clone)]
struct Barrier {
    epoch: Epoch,
    call: Call,
    in_flight: Option<RequestId>,
    index: Option<u64>,
}

/// The steps that the source had applied at one moment, on their way to the targets.
#[derive(Debug, Clone, Copy)]
struct Round {
    began_at: Micros,
    through: u64,
}

/// The rounds since the last pause.
#[derive(Debug, Clone, Copy, Default)]
struct Rounds {
    count: u32,
    has_converged: bool,
    /// No pause is asked for before this time.
    pause_from: Micros,
}

impl Run {
    pub fn new(cx: &Context, id: JournalId, attempt: Epoch) -> Run {
        Run {
            id,
            attempt,
            began_at: cx.now().mono,
            reader: Reader::new(id),
            targets: Targets::new(cx, id.keyspace, attempt),
            barrier: None,
            round: None,
            rounds: Rounds::default(),
            pace: Pace::new(cx.now().mono),
            failure: None,
            asked: None,
        }
    }

    pub fn attempt(&self) -> Epoch {
        self.attempt
    }

    /// Ends its work. From now on it only asks that the attempt is stopped.
    pub fn fail(&mut self, reason: StopReason) {
        self.failure.get_or_insert(reason);
    }

    /// Does what is due, and returns what to read.
    pub fn advance(&mut self, cx: &mut Context) -> Option<(PageRead, PageRange)> {
        let read = self.failure.map_or_else(|| self.try_advance(cx), Err);
        read.unwrap_or_else(|reason| {
            self.fail(reason);
            self.ask(cx, Transition::Stop(self.attempt, reason));
            None
        })
    }

    fn try_advance(&mut self, cx: &mut Context) -> Result<Option<(PageRead, PageRange)>, StopReason> {
        self.targets.send(cx);
        let (now, applied) = (cx.now().mono, cx.store.journal(self.id).applied().index);
        let pause = cx.view().topology.stage_of(self.id.keyspace).and_then(Stage::pause);
        let Some((position, totals)) = self.reader.position() else {
            // The barrier also gives an empty source a first step, from which on its steps can be pinned.
            let is_applied = self.barrier_index(cx, self.attempt).is_some_and(|index| index <= applied);
            return if is_applied { self.reader.next_read(cx, true) } else { Ok(None) };
        };
        let wants_more = match pause {
            _ if !self.reader.has_all_pages() => self.pace.may_read(now, self.targets.is_idle()),
            Some(pause) => {
                (self.round, self.rounds) =
                    (None, Rounds { pause_from: now + BETWEEN_PAUSES_MIN, ..Rounds::default() });
                let has_all = self.barrier_index(cx, pause).is_some_and(|index| index <= position);
                if has_all && self.targets.is_idle() {
                    if !self.targets.add_up_to(&totals) {
                        return Err(StopReason::Mismatch);
                    }
                    self.ask(cx, Transition::Switch(pause));
                }
                !has_all
            }
            None => self.advance_rounds(cx, position, applied),
        };
        self.reader.next_read(cx, wants_more && self.targets.has_room())
    }

    /// Ends a round whose steps the targets have, and asks for a pause once rounds are short. Returns whether the present
    /// round lacks steps.
    fn advance_rounds(&mut self, cx: &mut Context, position: u64, applied: u64) -> bool {
        let now = cx.now().mono;
        if let Some(round) = self.round.take_if(|round| round.through <= position && self.targets.is_idle()) {
            self.rounds.count += 1;
            self.rounds.has_converged |=
                now.since(round.began_at) < COPY_ROUND_MAX || self.rounds.count >= ROUND_COUNT_MAX;
        }
        if self.rounds.has_converged && self.rounds.pause_from <= now {
            self.ask(cx, Transition::Pause(self.attempt));
        }
        position < self.round.get_or_insert(Round { began_at: now, through: applied }).through
    }

    /// Returns the index of the barrier of an epoch, and asks for it until that is known.
    fn barrier_index(&mut self, cx: &mut Context, epoch: Epoch) -> Option<u64> {
        self.barrier.take_if(|barrier| barrier.epoch != epoch);
        let new = || Barrier {
            epoch,
            call: Call::new(self.id, [barrier_call(epoch.0)]),
            in_flight: None,
            index: None,
        };
        let barrier = self.barrier.get_or_insert_with(new);
        if barrier.index.is_none() && barrier.in_flight.is_none() {
            barrier.in_flight = barrier.call.send(cx);
        }
        barrier.index
    }

    /// Asks control for another stage, and repeats that now and then.
    fn ask(&mut self, cx: &mut Context, transition: Transition) {
        let (epoch, now) = (cx.epoch(), cx.now().mono);
        if self
            .asked
            .is_none_or(|(of, asked, at)| (of, asked) != (epoch, transition) || at + COPY_RETRY_AFTER <= now)
        {
            self.asked = Some((epoch, transition, now));
            cx.tell_control(ToControl::Sharding(
                epoch,
                ShardingRequest { keyspace: self.id.keyspace, transition },
            ));
        }
    }

    pub fn on_page(&mut self, cx: &mut Context, read: PageRead, page: PageResult) {
        let page_bytes = self.reader.page_bytes();
        if let Err(reason) =
            self.reader.on_page(cx, read, page).and_then(|portion| self.targets.route(portion))
        {
            self.fail(reason);
        }
        if self.reader.page_bytes() > page_bytes {
            self.pace.on_page(cx.now().mono);
        }
    }

    /// Takes the reply to a call. `is_engine_behind` says that clients' writes are being slowed down.
    pub fn on_reply(&mut self, cx: &Context, id: RequestId, reply: &Reply, is_engine_behind: bool) {
        let now = cx.now().mono;
        if is_engine_behind {
            self.pace.on_engine_behind();
        }
        let result = match self.barrier.as_mut().filter(|barrier| barrier.in_flight == Some(id)) {
            Some(barrier) => barrier.call.on_reply(now, reply).map(|response| {
                barrier.in_flight = None;
                barrier.index =
                    if let Some(Response::Integer(index)) = response { Some(*index as u64) } else { None };
            }),
            None => self.targets.on_reply(cx, id, reply),
        };
        result.unwrap_or_else(|reason| self.fail(reason));
    }

    /// Returns how much of the source the targets have, with the time left at the mean rate.
    pub fn progress(&self, cx: &Context) -> Progress {
        let total_bytes = cx.store.journal(self.id).state.summary.totals.bytes;
        let read_bytes =
            if self.reader.has_all_pages() { total_bytes } else { self.reader.page_bytes().min(total_bytes) };
        let done_bytes = read_bytes.saturating_sub(self.targets.unconfirmed_bytes());
        let millis = cx.now().mono.since(self.began_at).as_millis();
        let left_ms =
            (u128::from(total_bytes - done_bytes) * u128::from(millis)).checked_div(done_bytes.into());
        Progress {
            database: Some(self.id.keyspace.0),
            done_bytes,
            total_bytes,
            seconds: millis / 1_000,
            seconds_left: left_ms.map(|ms| (ms / 1_000) as u64),
        }
    }
}
