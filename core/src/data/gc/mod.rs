//! Garbage collection: removes tombstones, expired values and old entries of version vectors, once nothing can need them.
//!
//! - In `rounds` the members establish through which time each group of partitions is repaired. A node alone has only its
//!   `trusted_time`, and the lifetimes that it measures itself (`store/stretch.rs`).
//! - `sweep` deletes from the store what was dead by then. Elsewhere a tombstone goes only with its whole partition.
//! - `census` counts the keys that have expired or will, and `unconfirmed` those that wait for the trusted time.

mod census;
mod rounds;
mod sweep;
mod trusted_time;
mod unconfirmed;

pub use unconfirmed::Unconfirmed;

use super::context::{Context, Envelope, Part};
use super::journal::Journals;
use super::pending::{PartId, Token};
use super::repair::Repair;
use super::store::{PageResult, ReadResult, Stretch};
use crate::base::{Bug, Micros};
use crate::message::DataMessage;
use crate::ring::{CLOCK_TOLERANCE_MS, Goal};
use crate::version::Hlc;
use bytes::Bytes;
use census::Census;
use rounds::{Purpose, Rounds};
use sweep::Sweep;
use trusted_time::TrustedTime;

/// How often a node alone keeps its trusted time: after a crash it goes on from there.
const KEEP_TRUSTED_EVERY: Micros = Micros::from_secs(5);
/// The same while it holds nothing that expires.
const KEEP_TRUSTED_IDLE_EVERY: Micros = Micros::from_secs(60);

#[derive(Debug, Clone)]
pub struct Gc {
    rounds: Rounds,
    sweep: Sweep,
    census: Census,
    /// While the node is alone.
    trusted: Option<TrustedTime>,
}

impl Gc {
    pub fn new(cx: &Context) -> Gc {
        Gc {
            rounds: Rounds::new(),
            sweep: Sweep::default(),
            census: Census::new(cx.wall_ms()),
            trusted: None,
        }
    }
    pub fn part(&mut self, id: PartId) -> &mut dyn Part {
        if id == PartId::Census { &mut self.census } else { self }
    }
    /// One step of a round is anti-entropy, which `repair` does. A repair round also waits for `journals`.
    pub fn handle(
        &mut self,
        cx: &mut Context,
        repair: &mut Repair,
        journals: &mut Journals,
        head: Envelope,
        message: DataMessage,
    ) {
        let (epoch, step, purpose) = match message {
            DataMessage::Round { epoch, step, through, .. } => (epoch, step, Purpose::Collect { through }),
            DataMessage::RepairRound { epoch, step, without, .. } => {
                (epoch, step, Purpose::Compare(Goal::DoWithout(without)))
            }
            DataMessage::RecopyRound { epoch, step, lost, .. } => {
                (epoch, step, Purpose::Compare(Goal::Recopy(lost)))
            }
            DataMessage::RoundDone { step, life, .. } => {
                return self.rounds.on_step_done(cx, head, step, life);
            }
            _ => unreachable!("the shard hands other messages to other parts"),
        };
        cx.saw_epoch(head.from, epoch);
        if epoch == cx.epoch() {
            self.rounds.on_step(cx, repair.anti_entropy(), journals, head, step, purpose);
        }
    }
    pub fn tick(&mut self, cx: &mut Context) {
        self.rounds.tick(cx);
        self.sweep.begin(cx);
    }
    pub fn on_sweep_timer(&mut self, cx: &mut Context) {
        self.sweep.go_on(cx);
    }
    pub fn on_census_timer(&mut self, cx: &mut Context) {
        self.census.read_next(cx);
    }
    pub fn removed_end_ms(&self) -> u64 {
        self.sweep.removed_end_ms()
    }
    /// Advances the trusted time while this node is the only member.
    pub fn advance_trusted_time(&mut self, cx: &mut Context) {
        let (now, kept) = (cx.now(), cx.store.trusted_kept());
        if cx.view().topology.members.len() > 1 {
            (self.trusted, cx.store.stretch) = (None, None);
            cx.store.set_alone_through(None);
            if kept.is_some() {
                let _ = cx.store.keep_trusted(None); // Tried again with the next tick.
            }
            return;
        }
        let trusted = self.trusted.get_or_insert_with(|| {
            // A folder that has none yet has seen the time of its last write.
            let written =
                Some(Micros::from_millis(cx.store.clock().last().millis())).filter(|time| time.0 > 0);
            TrustedTime::new(kept.unwrap_or(written.unwrap_or(now.wall).min(now.wall)), now.mono)
        });
        trusted.advance(now);
        let through = if cx.has_bug(Bug::LoneNodeTrustsClock) { now.wall } else { trusted.wall() };
        cx.store.set_alone_through(Some(Hlc::from_millis(through.as_millis())));
        let stretch = cx.store.stretch.take().and_then(|stretch| stretch.advanced(now));
        if now.wall.since(through).as_millis() > CLOCK_TOLERANCE_MS {
            cx.store.stretch = Some(stretch.unwrap_or_else(|| Stretch::begin(now, cx.store.clock_mut())));
        }
        let step = if cx.store.trees().expects_any() { KEEP_TRUSTED_EVERY } else { KEEP_TRUSTED_IDLE_EVERY };
        self.keep_trusted_time(cx, step);
    }
    /// An operator says that this time has come. Only a node alone needs that.
    pub fn confirm_clock(&mut self, cx: &mut Context, time: Micros) {
        if let Some(trusted) = &mut self.trusted {
            trusted.confirm(cx.now(), time);
            self.keep_trusted_time(cx, Micros(0));
            self.advance_trusted_time(cx);
        }
    }
    /// Writes the trusted time if it has advanced by so much. A write that fails only delays removal after the next start.
    pub fn keep_trusted_time(&self, cx: &mut Context, step: Micros) {
        if let Some(time) = self.trusted.map(TrustedTime::to_keep)
            && cx.store.trusted_kept().is_none_or(|kept| kept.0.abs_diff(time.0) >= step.0)
        {
            let _ = cx.store.keep_trusted(Some(time));
        }
    }
}

impl Part for Gc {
    fn on_read(&mut self, cx: &mut Context, _: Token, cell_key: &Bytes, value: ReadResult) {
        self.sweep.on_read(cx, &mut self.census, cell_key, value);
    }
    fn on_page(&mut self, cx: &mut Context, _: Token, page: PageResult) {
        self.sweep.on_page(cx, &mut self.census, page);
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        self.rounds.on_sync(cx, token, is_durable);
    }
}
