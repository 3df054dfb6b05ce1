//! The failure detector of a node: it takes in gossip, runs the probes, and reports when a member goes Down
//! or comes back.
//!
//! Every message of a member has a header with its incarnation, its epoch and its suspicions. If this node is
//! suspected itself, it refutes that with a greater incarnation.

use super::clocks::Clocks;
use super::prober::Prober;
use super::round_trips::RoundTrips;
use super::suspicions::{Change, REPORTERS_NEEDED, Suspicions};
use crate::base::trace::{Kind, split};
use crate::base::{MemberId, Micros, Now, Random, Sabotage, VecMap, Writer};
use crate::control::durable_state::{DurableState, SLOT_INCARNATION};
use crate::control::outbox::Outbox;
use crate::control::output::Notice;
use crate::message::{Header, NEWS_COUNT_MAX, News, Suspicion, Word};
use crate::ring::{Liveness, Topology};
use alloc::vec::Vec;

/// A cluster up to this size tells news to every member at once. A larger one relies on gossip.
const TELL_ALL_COUNT: usize = 16;
/// How many members are told at once in a larger cluster.
const TELL_SOME_COUNT: usize = 8;

/// What this node knows about the liveness and the clocks of the other members, and its own incarnation.
#[derive(Debug, Clone)]
pub(crate) struct Detector {
    /// This node's number in the topology in force. It means nothing before the first [`Detector::follow`].
    me: MemberId,
    /// The number of members in that topology, this node included.
    member_count: usize,
    incarnation: u64,
    /// How often the others have taken this node for Down.
    returns: u32,
    /// The latest incarnation of this node that the others have taken for Down.
    gone_at: u64,
    suspicions: Suspicions,
    prober: Prober,
    /// The members whose link is broken, and since when.
    broken: VecMap<MemberId, Micros>,
    clocks: Clocks,
    round_trips: RoundTrips,
}

impl Detector {
    pub fn new(now: Micros, random: Random, sabotage: Sabotage) -> Detector {
        Detector {
            me: MemberId(0),
            member_count: 0,
            incarnation: 0,
            returns: 0,
            gone_at: 0,
            suspicions: Suspicions::new(sabotage),
            prober: Prober::new(now, random),
            broken: VecMap::new(),
            clocks: Clocks::default(),
            round_trips: RoundTrips::default(),
        }
    }

    /// Continues from the incarnation that an earlier run has stored.
    pub fn restore(&mut self, incarnation: u64) {
        self.incarnation = incarnation;
    }

    /// Takes a new incarnation, as each start of a node does.
    pub fn begin(&mut self, durable: &mut DurableState) {
        self.set_incarnation(self.incarnation.saturating_add(1), durable);
    }

    /// Watches the members of a topology that has come into force, and forgets all others.
    pub fn follow(&mut self, topology: &Topology, me: MemberId) {
        (self.me, self.member_count) = (me, topology.members.len());
        let before: Vec<MemberId> = self.members().collect();
        self.suspicions.follow(topology, me);
        self.prober.follow(&self.suspicions, &before);
        let suspicions = &self.suspicions;
        self.clocks.follow(|id| suspicions.members().any(|member| member == id));
        self.round_trips.follow(|id| suspicions.members().any(|member| member == id));
        self.broken.retain(|id, _| topology.member(*id).is_some());
    }

    // --- what is known ---

    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// How often the others have taken this node for Down.
    pub fn returns(&self) -> u32 {
        self.returns
    }

    /// This node's local health score, where 0 is well.
    pub fn health(&self) -> u8 {
        self.prober.health()
    }

    pub fn suspicions(&self) -> &Suspicions {
        &self.suspicions
    }

    pub fn clocks(&self) -> &Clocks {
        &self.clocks
    }

    pub fn round_trips(&self) -> &RoundTrips {
        &self.round_trips
    }

    /// The members other than this node.
    pub fn members(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.suspicions.members()
    }

    pub fn is_down(&self, id: MemberId) -> bool {
        self.suspicions.is_down(id)
    }

    /// The members whose link is broken.
    pub fn unreachable(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.broken.keys().copied()
    }

    /// Whether the link to a member is broken.
    pub fn is_unreachable(&self, id: MemberId) -> bool {
        self.broken.contains_key(&id)
    }

    /// Whether a member is unreachable, suspected or Down.
    pub fn is_silent(&self, now: Micros, id: MemberId) -> bool {
        self.is_unreachable(id) || self.suspicions.liveness_of(now, id) != Liveness::Up
    }

    // --- gossip ---

    /// Returns the news and the suspicions for the next header that goes to `to`.
    pub fn gossip_for(&mut self, now: Micros, to: MemberId) -> (Vec<News>, Vec<Suspicion>) {
        (self.suspicions.news(NEWS_COUNT_MAX), self.suspicions.gossip_for(now, to))
    }

    /// Takes in the header of another member. Returns whether a member's liveness or epoch has changed.
    #[must_use]
    pub fn on_header(
        &mut self,
        now: Micros,
        header: &Header,
        random: &mut Random,
        durable: &mut DurableState,
        out: &mut Outbox,
    ) -> bool {
        let mut has_changed = false;
        let own = News { member: header.member, incarnation: header.incarnation, epoch: header.epoch };
        for news in core::iter::once(&own).chain(&header.news) {
            if news.member == self.me {
                self.refute(news.incarnation, false, random, durable, out);
            } else {
                has_changed |= self.on_news(now, *news, out);
            }
        }
        self.count_return(&header.suspicions);
        for suspicion in &header.suspicions {
            if suspicion.target == self.me {
                self.refute(suspicion.incarnation, true, random, durable, out);
            } else {
                has_changed |= self.on_suspicion(now, suspicion, random, out);
            }
        }
        has_changed
    }

    /// Returns whether the member's liveness or epoch has changed.
    fn on_news(&mut self, now: Micros, news: News, out: &mut Outbox) -> bool {
        let before = self.suspicions.incarnation_of(news.member);
        let (change, is_newer_epoch) = self.suspicions.on_news(news);
        if self.suspicions.incarnation_of(news.member) > before {
            self.prober.forget(news.member);
        }
        let has_changed = is_newer_epoch || change.is_some();
        if let Some(change) = change {
            report(now, change, out);
        }
        has_changed
    }

    /// Returns whether the liveness of the suspected member has changed.
    fn on_suspicion(
        &mut self,
        now: Micros,
        suspicion: &Suspicion,
        random: &mut Random,
        out: &mut Outbox,
    ) -> bool {
        // A report that this node made in an earlier run still counts as this member's.
        let at = now - Micros::from_millis(u64::from(suspicion.age_ms));
        let (target, reporter) = (suspicion.target, suspicion.reporter);
        let before = self.suspicions.incarnation_of(target);
        let (is_new, change) = self.suspicions.on_report(target, suspicion.incarnation, reporter, at);
        if suspicion.incarnation > before {
            self.prober.forget(target);
        }
        let has_changed = change.is_some();
        if let Some(change) = change {
            report(now, change, out);
        }
        if is_new {
            self.second_opinion(now, target, random, out);
        }
        has_changed
    }

    /// Counts a return if the others had enough reports to take this node for Down. Its shards must hear of
    /// that before it refutes the reports, because other members stand in for it until then.
    fn count_return(&mut self, suspicions: &[Suspicion]) {
        let needed = REPORTERS_NEEDED.min(self.suspicions.members().count());
        let of_me = || suspicions.iter().filter(|suspicion| suspicion.target == self.me);
        let Some(gone_at) = of_me().map(|suspicion| suspicion.incarnation).max() else { return };
        let reporters = of_me().filter(|suspicion| suspicion.incarnation == gone_at).count();
        if reporters >= needed && gone_at > self.gone_at {
            self.gone_at = gone_at;
            self.returns = self.returns.wrapping_add(1);
        }
    }

    /// Probes a member that another one suspects. In a large cluster only a few members do so.
    fn second_opinion(&mut self, now: Micros, target: MemberId, random: &mut Random, out: &mut Outbox) {
        let (count, few) = (self.member_count as u64, TELL_SOME_COUNT as u64);
        if !self.suspicions.has_reported(now, target, self.me)
            && (count <= TELL_ALL_COUNT as u64 || random.chance(few, count))
        {
            self.probe(now, target, out);
        }
    }

    /// Takes a greater incarnation if another member suspects the present one, or knows a later one.
    pub fn refute(
        &mut self,
        incarnation: u64,
        suspected: bool,
        random: &mut Random,
        durable: &mut DurableState,
        out: &mut Outbox,
    ) {
        let is_wrong = incarnation > self.incarnation || (suspected && incarnation == self.incarnation);
        if !is_wrong || incarnation == u64::MAX {
            return;
        }
        self.set_incarnation(incarnation + 1, durable);
        if suspected {
            self.prober.is_worse();
        }
        self.disseminate(&Word::Gossip, random, out);
    }

    fn set_incarnation(&mut self, incarnation: u64, durable: &mut DurableState) {
        self.incarnation = incarnation;
        let mut bytes = Vec::new();
        Writer(&mut bytes).u64(incarnation);
        durable.keep(SLOT_INCARNATION, bytes.into());
    }

    /// Sends a word to all members, or to a random few in a large cluster.
    pub fn disseminate(&self, word: &Word, random: &mut Random, out: &mut Outbox) {
        let mut members: Vec<MemberId> = self.suspicions.members().collect();
        if members.len() > TELL_ALL_COUNT {
            random.shuffle(&mut members);
            members.truncate(TELL_SOME_COUNT);
        }
        for member in members {
            out.say(member, word.clone());
        }
    }

    // --- probes ---

    pub fn probe(&mut self, now: Micros, target: MemberId, out: &mut Outbox) {
        self.prober.start(now, target, &self.suspicions, out);
    }

    pub fn on_ack(&mut self, now: Micros, from: MemberId, nonce: u64, out: &mut Outbox) {
        let Some(started) = self.prober.on_ack(from, nonce, out) else { return };
        self.suspicions.on_heard(now, from);
        // The driver may report late that the link works again. An answer proves it as well.
        if self.broken.get(&from).is_some_and(|since| *since < started) {
            self.broken.remove(&from);
        }
    }

    /// Probes `target` on behalf of another member. `asker` is that member, with the nonce of its probe.
    pub fn on_probe_for(&mut self, now: Micros, asker: (MemberId, u64), target: MemberId, out: &mut Outbox) {
        if self.suspicions.members().any(|id| id == target) {
            self.prober.on_probe_for(now, asker, target, &self.suspicions, out);
        }
    }

    /// Takes the result of an indirect probe.
    pub fn on_probed_for(&mut self, from: MemberId, nonce: u64, target: MemberId, alive: bool) {
        self.prober.on_probed_for(from, nonce, target, alive);
    }

    pub fn on_link_up(&mut self, member: MemberId) {
        self.broken.remove(&member);
    }

    pub fn on_link_down(&mut self, now: Micros, member: MemberId) {
        self.broken.entry(member).or_insert(now);
    }

    /// Notes that this node has stood still, so that it does not blame others for the delay.
    pub fn on_stall(&mut self, now: Micros) {
        self.prober.on_stall(now);
    }

    /// Runs the probes and judges the suspicions. Returns whether a member's liveness has changed.
    #[must_use]
    pub fn tick(&mut self, time: Now, random: &mut Random, out: &mut Outbox) -> bool {
        let now = time.mono;
        if self.prober.take_review(now, &self.suspicions) {
            let apart = self.clocks.apart(time);
            for &member in self.broken.keys().chain(&apart).filter(|id| !self.suspicions.is_down(**id)) {
                self.prober.start(now, member, &self.suspicions, out);
            }
        }
        let failed = self.prober.tick(now, &self.suspicions, out);
        for (target, incarnation) in &failed {
            let [low, high] = split(*incarnation);
            let payload = [u32::from(target.0), u32::from(self.me.0), low, high];
            out.event(now, Kind::Suspected, &payload);
            let _ = self.suspicions.on_report(*target, *incarnation, self.me, now);
        }
        if !failed.is_empty() {
            self.disseminate(&Word::Gossip, random, out);
        }
        let changes = self.suspicions.judge(now);
        let has_changed = !changes.is_empty();
        changes.into_iter().for_each(|change| report(now, change, out));
        has_changed
    }

    /// When the next tick is due.
    pub fn wake_at(&self) -> Micros {
        let probe_at = self.prober.wake_at();
        self.suspicions.wake_at().map_or(probe_at, |at| at.min(probe_at))
    }

    // --- clocks ---

    /// Whether this node's wall clock was set since the last call.
    pub fn was_clock_set(&mut self, now: Now) -> bool {
        self.clocks.was_set(now)
    }

    /// Takes the wall clock that a member reports in its answer to a probe.
    pub fn on_clock(&mut self, now: Now, from: MemberId, nonce: u64, wall_ms: u64, out: &mut Outbox) {
        if let Some(sent) = self.prober.started_at(from, nonce) {
            self.round_trips.on_answer(from, sent, now.mono);
            self.read_clock(now, from, wall_ms, sent, out);
        }
    }

    /// Notes that a member's wall clock showed `wall_ms` at some time between `sent` and now.
    pub fn read_clock(&mut self, now: Now, from: MemberId, wall_ms: u64, sent: Micros, out: &mut Outbox) {
        if let Some(notice) = self.clocks.on_told(now, from, wall_ms, sent) {
            out.notice(notice);
        }
    }
}

/// Records a change of liveness as an event, and tells the operator.
fn report(now: Micros, change: Change, out: &mut Outbox) {
    match change {
        Change::WentDown { target, incarnation, reporters } => {
            let bits = reporters.iter().filter(|id| id.0 < 64).fold(0u64, |bits, id| bits | 1 << id.0);
            let ([b0, b1], [i0, i1]) = (split(bits), split(incarnation));
            let mut payload = alloc::vec![u32::from(target.0), b0, b1, i0, i1];
            payload.extend(reporters.iter().filter(|id| id.0 >= 64).map(|id| u32::from(id.0)));
            out.event(now, Kind::WentDown, &payload);
            out.notice(Notice::WentDown(target, reporters));
        }
        Change::CameUp { target, incarnation } => {
            let [low, high] = split(incarnation);
            out.event(now, Kind::CameUp, &[u32::from(target.0), low, high]);
            out.notice(Notice::CameUp(target));
        }
    }
}
