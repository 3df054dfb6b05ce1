//! Decides when a member's data is given up without an operator, to be refilled from the other owners.
//!
//! - [`AwayTimer`]: another member has been down for longer than `--away-max`.
//! - [`Refill`]: this node's disk has returned damaged data, or has no room for a copy.
//!
//! A refill reads from the other owners, so a node gives up its data only while no other member's is damaged:
//!
//! 1. It asks all members twice a second. An answer counts for a few seconds from its question, so a late
//!    one proves nothing. Silence counts as "no", and a report of damage stands until a newer answer replaces it.
//! 2. A member may not have met its damage yet, or have forgotten it in a restart. So the question of a
//!    damaged node makes it read all its data first (`data/repair/scrub.rs`). If one member has held the
//!    refill up for long, the others' reads are old, and all read again.
//! 3. Only the node itself proposes its refill, and checks the answers when it computes the next topology.
//! 4. It goes on asking, because its shards erase later, and check the answers again (`data/repair/release.rs`).
//!
//! `departure` has the further conditions, and `away` the comparison of the other owners' data.

use super::departure::{Departure, Leave};
use crate::base::{MemberId, Micros, VecMap};
use crate::control::consensus::decided::Current;
use crate::control::outbox::Outbox;
use crate::message::{DataHealth, HealthQuestion, Word};
use crate::ring::{RefillStatus, RefillWait, Topology};
use alloc::vec::Vec;

/// The time between two questions to each member.
const ASK_EVERY: Micros = Micros::from_millis(500);
/// How long an answer counts, from the time of its question.
const ANSWER_LASTS: Micros = Micros::from_secs(3);

/// Measures how long each member has been down. Every node does that, and begins anew when it restarts.
#[derive(Debug, Clone, Default)]
pub(crate) struct AwayTimer {
    /// The members that run, and are refused only for their older version. They keep their data.
    older: Vec<MemberId>,
    down_since: VecMap<MemberId, Micros>,
    /// The members that have been down for too long, and are not marked away yet.
    overdue: Vec<MemberId>,
}

impl AwayTimer {
    pub fn set_older(&mut self, members: Vec<MemberId>) {
        self.older = members;
    }

    /// Advances the timers. Returns whether the overdue members have changed.
    pub fn tick(
        &mut self,
        now: Micros,
        away_max: Micros,
        topology: &Topology,
        is_down: impl Fn(MemberId) -> bool,
    ) -> bool {
        let (before, mut overdue) = (core::mem::take(&mut self.down_since), Vec::new());
        for member in topology.members.iter().filter(|it| is_down(it.id) && !self.older.contains(&it.id)) {
            let since = before.get(&member.id).copied().unwrap_or(now);
            self.down_since.insert(member.id, since);
            if !member.refilling && now.since(since) >= away_max {
                overdue.push(member.id);
            }
        }
        core::mem::replace(&mut self.overdue, overdue) != self.overdue
    }

    /// The requests to mark the overdue members away.
    pub fn departures(&self) -> impl Iterator<Item = Departure> + '_ {
        self.overdue.iter().map(|member| Departure::new(*member, Leave::Away))
    }
}

/// What this node knows about damage, on its own disk and on those of the other members.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refill {
    is_damaged: bool,
    /// This process was refilled after damage. A disk that fails again has to be replaced.
    was_refilled: bool,
    /// The topology in force has declared this node's data void.
    is_void: bool,
    /// Names this node's questions. It changes with each start and each new damage, which voids all earlier answers.
    nonce: u64,
    /// When to ask next, while this node wants its refill.
    ask_at: Option<Micros>,
    /// The newest answer of each member, with the time of its question.
    answers: VecMap<MemberId, (DataHealth, Micros)>,
    /// When the first question with this nonce was sent.
    asked_since: Option<Micros>,
    /// For each member, the last of those questions that it has answered without reporting damage.
    heard_at: VecMap<MemberId, Micros>,
    scrub: Scrub,
}

/// The read of all data that damaged members have asked this node for.
#[derive(Debug, Clone, Default)]
struct Scrub {
    /// The nonce of each member's last question. Only a new one starts a scrub.
    nonces: VecMap<MemberId, u64>,
    number: u64,
    /// A bit for each group of partitions that is still to be read.
    unread: u16,
}

impl Refill {
    /// `nonce` is a random number of this start.
    pub fn new(nonce: u64) -> Refill {
        Refill { nonce, ..Refill::default() }
    }

    /// A shard has read damaged data.
    pub fn on_damaged(&mut self) {
        if !core::mem::replace(&mut self.is_damaged, true) {
            self.begin_anew();
        }
    }

    /// Voids all answers but the reports of damage, and has the members read their data again.
    fn begin_anew(&mut self) {
        self.nonce = self.nonce.wrapping_add(1);
        self.answers.retain(|_, (health, _)| *health == DataHealth::Damaged);
        (self.asked_since, self.heard_at) = (None, VecMap::new());
    }

    /// A shard has read all data of these groups without an error.
    pub fn on_scrubbed(&mut self, number: u64, groups: u16) {
        if number == self.scrub.number {
            self.scrub.unread &= !groups;
        }
    }

    /// Takes the topology that has come into force.
    pub fn follow(&mut self, topology: &Topology, me: MemberId) {
        let Some(own) = topology.member(me) else { return };
        if core::mem::replace(&mut self.is_void, own.has_void_data()) && !own.refilling {
            // The damaged tables went with the void data.
            self.was_refilled |= core::mem::take(&mut self.is_damaged);
        }
        self.answers.retain(|id, _| topology.member(*id).is_some_and(|member| !member.refilling));
        self.scrub.nonces.retain(|id, _| topology.member(*id).is_some());
    }

    /// Asks the other members if that is due. `lacks_room`: a shard wants the refill for lack of room.
    pub fn tick(
        &mut self,
        now: Micros,
        Current { topology, me, .. }: &Current,
        lacks_room: bool,
        is_down: impl Fn(MemberId) -> bool,
        out: &mut Outbox,
    ) {
        let is_decided = topology.has_asked_for_refill(*me);
        if !(is_decided || lacks_room || self.wants_repair()) {
            self.ask_at = None;
            return;
        }
        if self.ask_at.is_some_and(|at| now < at) {
            return;
        }
        self.ask_at = Some(now + ASK_EVERY);
        // No member should read all its data for a refill that cannot be decided.
        if is_decided || Departure::new(*me, Leave::Refill).obstacle(topology, is_down).is_none() {
            self.asked_since.get_or_insert(now);
            let question = HealthQuestion { nonce: self.nonce, sent: now, wants_scrub: self.wants_repair() };
            let others = topology.members.iter().filter(|member| member.id != *me);
            others.for_each(|member| out.say(member.id, Word::AskHealth(question)));
        }
    }

    pub fn wake_at(&self) -> Option<Micros> {
        self.ask_at
    }

    /// Answers a member that wants its refill.
    pub fn on_question(&mut self, from: MemberId, question: HealthQuestion) -> Word {
        let scrub = &mut self.scrub;
        if question.wants_scrub && scrub.nonces.insert(from, question.nonce) != Some(question.nonce) {
            (scrub.number, scrub.unread) = (scrub.number + 1, u16::MAX);
        }
        let health = match () {
            () if self.is_damaged => DataHealth::Damaged,
            () if question.wants_scrub && scrub.unread != 0 => DataHealth::Scrubbing,
            () => DataHealth::Intact,
        };
        Word::Health(question, health)
    }

    pub fn on_answer(&mut self, from: MemberId, question: HealthQuestion, health: DataHealth) {
        // Of two answers to a duplicated question, the one that reports damage wins.
        let is_newer = |(_, sent): &(DataHealth, Micros)| {
            *sent < question.sent || (*sent == question.sent && health == DataHealth::Damaged)
        };
        if question.nonce != self.nonce || !self.answers.get(&from).is_none_or(is_newer) {
            return;
        }
        self.answers.insert(from, (health, question.sent));
        if let Some(began) = self.asked_since.filter(|_| health != DataHealth::Damaged) {
            // A short silence must not undo reads that have taken hours.
            let heard_at = self.heard_at.insert(from, question.sent).unwrap_or(began);
            if self.wants_repair() && question.sent.since(heard_at) > heard_at.since(began).max(ANSWER_LASTS)
            {
                self.begin_anew();
            }
        }
    }

    /// Whether this node wants a refill because of damage.
    pub fn wants_repair(&self) -> bool {
        self.is_damaged && !self.was_refilled
    }

    /// Returns why this node must keep its data for now, as far as damage goes.
    ///
    /// Members that are down need not answer: `departure` allows no decision without them, and a shard erases
    /// only while enough owners are up.
    pub fn wait(
        &self,
        now: Micros,
        Current { topology, me, .. }: &Current,
        is_down: impl Fn(MemberId) -> bool,
    ) -> Option<RefillWait> {
        let others = topology.members.iter().filter(|member| member.id != *me && !member.is_given_up());
        let wait_for = |id: MemberId| match self.answers.get(&id) {
            Some((DataHealth::Damaged, _)) => Some(RefillWait::Damaged(id)),
            _ if is_down(id) => None,
            Some((health, sent)) if now.since(*sent) < ANSWER_LASTS => {
                (*health == DataHealth::Scrubbing).then_some(RefillWait::Scrubbing(id))
            }
            _ => Some(RefillWait::Silent(id)),
        };
        others.filter_map(|member| wait_for(member.id)).min()
    }

    /// What the shards and the list of problems need to know.
    pub fn status(&self, now: Micros, current: &Current, is_down: impl Fn(MemberId) -> bool) -> RefillStatus {
        let is_wanted =
            self.is_damaged || self.ask_at.is_some() || current.topology.has_asked_for_refill(current.me);
        RefillStatus {
            is_damaged: self.is_damaged,
            was_refilled: self.was_refilled,
            wait: if is_wanted { self.wait(now, current, is_down) } else { None },
            scrub: (self.scrub.unread != 0 && !self.is_damaged).then_some(self.scrub.number),
        }
    }
}
