//! Takes in what members say about themselves and about each other, and acts on those that are silent.
//!
//! Every message of a member has a header with its incarnation, its epoch and its suspicions. They go into the ledger.
//! If this node is suspected itself, it names a greater incarnation to show that it lives. The file also runs the
//! probes, and reports when a member goes Down or comes back.

use super::suspicions::{Change, REPORTERS_NEEDED};
use super::{Control, Greeted, Notice};
use crate::base::trace::{Kind, split};
use crate::base::{Bug, Epoch, MemberId, Micros, Now, Writer};
use crate::control::durable_state::SLOT_INCARNATION;
use crate::message::{Header, News, StartMark, Suspicion, Word};
use alloc::vec::Vec;

/// In a cluster up to this size everybody is told at once; in a larger one some, and gossip does the rest.
const TELL_ALL_COUNT: usize = 16;
/// How many members are told at once in a larger cluster.
const TELL_SOME_COUNT: usize = 8;

impl Control {
    /// Takes in a header. False if its speaker is not to be listened to.
    pub(super) fn hear(&mut self, now: Micros, header: &Header) -> bool {
        let Some(current) = &self.current else { return false };
        let (epoch, me) = (current.topology.epoch, current.me);
        if header.lineage != current.topology.lineage || header.member == me {
            return false;
        }
        let is_forked =
            current.ancestry.contradicts(header.epoch, header.hash) || self.conflicts.is_forked(header.store);
        if is_forked && !self.config.sabotage.is(Bug::ForkedTopologyAdopted) {
            return false;
        }
        let Some(member) =
            current.topology.member(header.member).filter(|member| member.store == header.store)
        else {
            // A stranger: a newer topology may know it, an older one may have.
            if header.epoch > epoch {
                self.fetcher.want(header.epoch, header.member);
            } else if let Some(former) = current.topology.former.iter().find(|it| it.store == header.store) {
                self.welcome(former.peer.clone()); // It has not heard that it has left.
            }
            return false;
        };
        self.admission.on_member_heard(member);
        self.conflicts.end(|conflict| conflict.peer == member.peer && header.epoch <= epoch);
        if header.epoch > epoch {
            self.on_newer(header);
        }
        let own = News { member: header.member, incarnation: header.incarnation, epoch: header.epoch };
        for news in core::iter::once(&own).chain(&header.news) {
            if news.member == me {
                self.refute(news.incarnation, false);
            } else {
                self.on_news(now, *news);
            }
        }
        self.hear_of_absence(&header.suspicions);
        for suspicion in &header.suspicions {
            if suspicion.target == me {
                self.refute(suspicion.incarnation, true);
                continue;
            }
            // A report that this node made in an earlier life is still one of this member.
            let at = now - Micros::from_millis(u64::from(suspicion.age_ms));
            let (target, reporter) = (suspicion.target, suspicion.reporter);
            let before = self.suspicions.incarnation_of(target);
            let (is_new, change) = self.suspicions.on_report(target, suspicion.incarnation, reporter, at);
            if suspicion.incarnation > before {
                self.prober.forget(target);
            }
            self.on_change(now, change);
            if is_new {
                self.second_opinion(now, target);
            }
        }
        true
    }
    /// Whether others had enough reports to take this node for gone. Its shards hear of it before it says that it lives, for
    /// until then whoever believes that stands in for it.
    fn hear_of_absence(&mut self, suspicions: &[Suspicion]) {
        let Some(me) = self.current.as_ref().map(|current| current.me) else { return };
        let needed = REPORTERS_NEEDED.min(self.suspicions.members().count());
        let of_me = || suspicions.iter().filter(|suspicion| suspicion.target == me);
        let Some(gone_at) = of_me().map(|suspicion| suspicion.incarnation).max() else { return };
        let reporters = of_me().filter(|suspicion| suspicion.incarnation == gone_at).count();
        if reporters >= needed && gone_at > self.gone_at {
            self.gone_at = gone_at;
            self.returns = self.returns.wrapping_add(1);
        }
    }
    fn on_news(&mut self, now: Micros, news: News) {
        let before = self.suspicions.incarnation_of(news.member);
        let (change, is_newer_epoch) = self.suspicions.on_news(news);
        if self.suspicions.incarnation_of(news.member) > before {
            self.prober.forget(news.member);
        }
        if is_newer_epoch {
            self.schedule.look_again(now);
        }
        self.on_change(now, change);
    }
    /// Somebody suspects a member: this node sees for itself.
    fn second_opinion(&mut self, now: Micros, target: MemberId) {
        let Some(current) = &self.current else { return };
        let count = current.topology.members.len() as u64;
        let few = TELL_SOME_COUNT as u64;
        if !self.suspicions.has_reported(now, target, current.me)
            && (count <= TELL_ALL_COUNT as u64 || self.random.chance(few, count))
        {
            self.prober.start(now, target, &self.suspicions, &mut self.out);
        }
    }
    /// Somebody knows this node by an incarnation, and perhaps suspects it: a greater one says that it lives.
    pub(super) fn refute(&mut self, incarnation: u64, suspected: bool) {
        let is_wrong = incarnation > self.incarnation || (suspected && incarnation == self.incarnation);
        if !is_wrong || incarnation == u64::MAX {
            return;
        }
        self.set_incarnation(incarnation + 1);
        if suspected {
            self.prober.is_worse();
        }
        self.tell(&Word::Gossip);
    }
    pub(super) fn set_incarnation(&mut self, incarnation: u64) {
        self.incarnation = incarnation;
        let mut bytes = Vec::new();
        Writer(&mut bytes).u64(incarnation);
        self.durable.keep(SLOT_INCARNATION, bytes.into());
    }
    /// Says something that others should hear soon.
    pub(super) fn tell(&mut self, word: &Word) {
        let mut members: Vec<MemberId> = self.suspicions.members().collect();
        if members.len() > TELL_ALL_COUNT {
            self.random.shuffle(&mut members);
            members.truncate(TELL_SOME_COUNT);
        }
        for member in members {
            self.out.say(member, word.clone());
        }
    }
    /// A member that was probed says what its clock shows.
    pub(super) fn on_clock(&mut self, now: Micros, from: MemberId, nonce: u64, wall_ms: u64) {
        if let Some(sent) = self.prober.started_at(from, nonce) {
            self.round_trips.on_answer(from, now.since(sent));
            self.read_clock(now, from, wall_ms, sent);
        }
    }
    /// A member's clock showed this between `sent` and now.
    pub(super) fn read_clock(&mut self, now: Micros, from: MemberId, wall_ms: u64, sent: Micros) {
        let now = Now { mono: now, wall: self.wall };
        if let Some(notice) = self.clocks.on_told(now, from, wall_ms, sent) {
            self.out.notice(notice);
        }
    }
    /// A member says what it knows of this node's folder.
    pub(super) fn on_start_known(&mut self, now: Micros, from: MemberId, mark: Option<StartMark>) {
        if self.folder.on_answer(now, from, mark, &mut self.out) {
            self.schedule.look_again(now);
        }
    }
    /// A member, which may be this node, runs on an old copy of its folder.
    pub(super) fn on_put_back(&mut self, now: Micros, member: MemberId, start: u64, misled: &[MemberId]) {
        if self.current.as_ref().is_none_or(|current| current.extension.knows_put_back(member, start)) {
            return;
        }
        if !self.put_back.requested(now).contains(&(member, start)) {
            self.out.notice(Notice::FolderPutBack(member));
            self.schedule.look_again(now);
        }
        self.put_back.note(now, (member, start), |known, new| known.0 == new.0);
        misled.iter().for_each(|member| self.misled.note(now, *member, MemberId::eq));
        if misled.iter().any(|member| self.is_me(*member)) {
            self.folder.set_misled(now, self.config.store, true);
        }
    }
    pub(super) fn on_ack(&mut self, now: Micros, from: MemberId, nonce: u64) {
        let Some(started) = self.prober.on_ack(from, nonce, &mut self.out) else { return };
        self.suspicions.on_heard(now, from);
        // The driver may be late with its word that the link works again; an answer is as good.
        if self.broken.get(&from).is_some_and(|since| *since < started) {
            self.broken.remove(&from);
        }
    }
    pub(super) fn on_probe_for(&mut self, now: Micros, asker: (MemberId, u64), target: MemberId) {
        if self.current.as_ref().is_some_and(|current| current.me == target) {
            let word = Word::ProbedFor { nonce: asker.1, target, alive: true };
            return self.out.say(asker.0, word);
        }
        if self.suspicions.members().any(|id| id == target) {
            self.prober.on_probe_for(now, asker, target, &self.suspicions, &mut self.out);
        }
    }
    pub(super) fn on_link(&mut self, now: Micros, member: MemberId, up: Option<Greeted>) {
        if !self.suspicions.members().any(|id| id == member) {
            return;
        }
        if let Some(greeted) = up {
            self.gate.on_hello(greeted);
            self.broken.remove(&member);
            // A machine that was restored with its memory does not start, but it connects again.
            self.folder.ask(now, member, &mut self.out);
            self.introduce_to(member);
        } else {
            self.broken.entry(member).or_insert(now);
        }
        self.prober.start(now, member, &self.suspicions, &mut self.out);
    }
    /// Runs the probes and judges the ledger.
    pub(super) fn watch(&mut self, now: Micros) {
        let Some(me) = self.current.as_ref().map(|current| current.me) else { return };
        if self.prober.take_review(now, &self.suspicions) {
            let apart = self.clocks.apart(Now { mono: now, wall: self.wall });
            for &member in self.broken.keys().chain(&apart).filter(|id| !self.suspicions.is_down(**id)) {
                self.prober.start(now, member, &self.suspicions, &mut self.out);
            }
        }
        let failed = self.prober.tick(now, &self.suspicions, &mut self.out);
        for (target, incarnation) in &failed {
            let [low, high] = split(*incarnation);
            let payload = [u32::from(target.0), u32::from(me.0), low, high];
            self.event(now, Kind::Suspected, &payload);
            let _ = self.suspicions.on_report(*target, *incarnation, me, now);
        }
        if !failed.is_empty() {
            self.tell(&Word::Gossip);
        }
        for change in self.suspicions.judge(now) {
            self.on_change(now, Some(change));
        }
    }
    fn on_change(&mut self, now: Micros, change: Option<Change>) {
        match change {
            None => {}
            Some(Change::WentDown { target, incarnation, reporters }) => {
                let bits = reporters.iter().filter(|id| id.0 < 64).fold(0u64, |bits, id| bits | 1 << id.0);
                let ([b0, b1], [i0, i1]) = (split(bits), split(incarnation));
                let mut payload = alloc::vec![u32::from(target.0), b0, b1, i0, i1];
                payload.extend(reporters.iter().filter(|id| id.0 >= 64).map(|id| u32::from(id.0)));
                self.event(now, Kind::WentDown, &payload);
                self.out.notice(Notice::WentDown(target, reporters));
                self.schedule.look_again(now);
            }
            Some(Change::CameUp { target, incarnation }) => {
                let [low, high] = split(incarnation);
                self.event(now, Kind::CameUp, &[u32::from(target.0), low, high]);
                self.out.notice(Notice::CameUp(target));
                self.schedule.look_again(now);
            }
        }
    }
    /// The epoch that each member is known to have adopted; `None` for those that are Down or behind.
    pub(super) fn adopted(&self) -> Vec<(MemberId, Option<Epoch>)> {
        let Some(current) = &self.current else { return Vec::new() };
        let epoch = |id: MemberId| {
            if id == current.me {
                Some(current.topology.epoch)
            } else if self.suspicions.is_down(id) || self.is_member_behind(id) {
                None
            } else {
                Some(self.suspicions.epoch_of(id))
            }
        };
        current.topology.members.iter().map(|member| (member.id, epoch(member.id))).collect()
    }
}
