//! The change feed: tells the driver what each step of this shard's journals has changed, once and in order,
//! or that it cannot. It works the same whether or not this node owns a journal. `backlog.rs` is the owners'
//! part.
//!
//! The shard has a position in each journal, and takes only the step behind that. Twice a second it polls all
//! owners for their highest index, and asks for what it has missed. Each decided step is at a majority. So a
//! shard that has reached what a majority has answered has told every change that was acknowledged before
//! that poll. If that proof is older than [`FEED_UNCONFIRMED_MAX`], the feed is broken.

use super::backlog::UNNAMED;
use crate::base::{Bug, MemberId, Micros, VecMap};
use crate::data::context::Context;
use crate::data::io::{Feed, Output};
use crate::data::journal::paxos::{Queries, ReplyTo};
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::{FEED_LINGER, FEED_POLL_EVERY, FEED_UNCONFIRMED_MAX};
use crate::message::{FeedHead, JournalMessage as Message, StepChanges, StepId};
use alloc::vec::Vec;

#[derive(Debug, Clone, Default)]
pub struct Listener {
    /// `None` while nobody asks.
    wanted_at: Option<Micros>,
    began_at: Micros,
    /// A poll is named by its time.
    polled_at: Micros,
    /// [`Feed::Live`] was put out.
    is_live: bool,
    cursors: ByJournal<Cursor>,
}

#[derive(Debug, Clone, Default)]
struct Cursor {
    /// The last step that was told. Until the feed is live: the last one that an owner has applied.
    position: StepId,
    /// Its index at the last poll.
    polled_index: u64,
    /// The last poll whose answers from a majority the position has reached, or else the first poll. It still
    /// holds when the owners change, so new owners have time to answer.
    confirmed_at: Option<Micros>,
    /// The index behind which it has asked for steps since the last poll.
    missed: Option<u64>,
    owners: VecMap<MemberId, Owner>,
}

/// What an owner has answered.
#[derive(Debug, Clone, Default)]
struct Owner {
    /// Its highest index at a poll, while the position is before that.
    ahead: Option<(u64, Micros)>,
    /// The last poll whose answer the position has reached.
    reached: Micros,
    /// The last poll at which it lacked a step that was told.
    behind: Option<Micros>,
}

impl Cursor {
    fn advance(&mut self, position: StepId) {
        self.position = position;
        for owner in self.owners.values_mut() {
            if let Some((_, polled_at)) = owner.ahead.take_if(|(last_index, _)| *last_index <= position.index)
            {
                owner.reached = owner.reached.max(polled_at);
            }
        }
    }

    fn ask_for_missed(&mut self, cx: &mut Context, owner: ReplyTo) {
        let after = self.position.index;
        if self.missed.replace(after) != Some(after) {
            ReplyTo { op: 0, ..owner }.send(cx, Message::Missed { after });
        }
    }

    /// Whether a decided step is of another history than the position.
    fn is_forked(&self, step: StepId) -> bool {
        step.cmp(&self.position) != step.index.cmp(&self.position.index)
    }

    /// Moves `confirmed_at` forward, by the answers of the present owners.
    fn confirm(&mut self, cx: &Context, id: JournalId) {
        let polls = self.owners.values().map(|owner| owner.reached);
        self.confirmed_at = polls.fold(self.confirmed_at, |last, poll| {
            let is_later = Some(poll) > last && self.has_majority(cx, id, &|it| it.reached >= poll);
            if is_later { Some(poll) } else { last }
        });
    }

    fn has_majority(&self, cx: &Context, id: JournalId, counts: &dyn Fn(&Owner) -> bool) -> bool {
        cx.electorate(id.partition).is_decided(|member| self.owners.get(&member).is_some_and(counts))
    }
}

impl Listener {
    /// The driver wants the feed.
    pub fn want(&mut self, cx: &mut Context) {
        if cx.try_view().is_some() && self.wanted_at.replace(cx.now().mono).is_none() {
            self.began_at = cx.now().mono;
            self.poll(cx);
        }
    }

    /// Regular work.
    pub fn tick(&mut self, cx: &mut Context) {
        let (Some(wanted_at), now) = (self.wanted_at, cx.now().mono) else { return };
        if now < self.polled_at + FEED_POLL_EVERY {
            return;
        }
        for id in self.cursors.keys().collect::<Vec<_>>() {
            self.cursors.get_mut(id).confirm(cx, id);
        }
        let is_sound = |(id, cursor): (JournalId, &Cursor)| {
            let is_confirmed = cursor.confirmed_at.is_some_and(|at| now < at + FEED_UNCONFIRMED_MAX);
            // A keyspace that does not sync each write may lose steps with the power.
            is_confirmed && !cursor.has_majority(cx, id, &|it| it.behind == Some(self.polled_at))
        };
        if now < wanted_at + FEED_LINGER && self.cursors.iter().all(is_sound) {
            self.poll(cx)
        } else {
            self.end(cx)
        }
    }

    /// A keyspace has switched to its targets, in which the feed has no position.
    pub fn on_switch(&mut self, cx: &mut Context) {
        if self.wanted_at.is_some() {
            self.end(cx);
        }
    }

    fn end(&mut self, cx: &mut Context) {
        *self = Listener::default();
        cx.out.push(Output::Feed(Feed::Broken));
    }

    fn poll(&mut self, cx: &mut Context) {
        let (view, mut queries) = (cx.view().clone(), Queries::default());
        self.polled_at = cx.now().mono;
        for keyspace in view.topology.keyspaces.iter().map(|it| it.id).filter(|it| cx.is_strong(*it)) {
            for id in cx
                .partitions()
                .map(|partition| JournalId { partition, keyspace })
                .filter(|id| !view.topology.is_hidden(keyspace, id.partition))
            {
                // The journals of a keyspace that is made while the feed is live are followed from their
                // first step.
                let (cursor, partition) = (self.cursors.get_mut(id), id.partition);
                cursor.confirmed_at.get_or_insert(self.polled_at);
                (cursor.polled_index, cursor.missed) = (cursor.position.index, None);
                for owner in cx.electorate(partition).clone().voting_members() {
                    queries.add(cx, owner, 0, id, cx.partition(partition).since);
                }
            }
        }
        queries.send(cx, self.polled_at.0, Message::Listen);
        self.begin_if_placed(cx);
    }

    /// Each position is a decided step, so a read that begins from now on sees all that the feed does not
    /// tell.
    fn begin_if_placed(&mut self, cx: &mut Context) {
        if !self.is_live && self.cursors.iter().all(|(id, cursor)| cursor.has_majority(cx, id, &|_| true)) {
            self.is_live = true;
            cx.out.push(Output::Feed(Feed::Live));
        }
    }

    fn cursor(&mut self, id: JournalId) -> Option<&mut Cursor> {
        self.cursors.get(id).is_some().then(|| self.cursors.get_mut(id))
    }

    /// An owner answers a poll.
    pub fn on_heads(&mut self, cx: &mut Context, peer: ReplyTo, heads: &[FeedHead]) {
        let (polled_at, is_live) = (Micros(peer.op), self.is_live);
        if self.wanted_at.is_none() || !(self.began_at..=self.polled_at).contains(&polled_at) {
            return;
        }
        for &FeedHead { partition, keyspace, head, kept_after } in heads {
            let id = JournalId { partition, keyspace };
            let Some(cursor) = self.cursor(id) else { continue };
            if is_live && cursor.is_forked(head.applied) {
                return self.end(cx);
            }
            let owner = cursor.owners.entry(peer.member).or_default();
            // Under load the newest answer is always ahead, so an older one stays until it is reached.
            owner.ahead = owner
                .ahead
                .filter(|(last_index, _)| *last_index < head.last_index)
                .or(Some((head.last_index, polled_at)));
            owner.behind = (head.last_index < cursor.polled_index).then_some(polled_at);
            cursor.advance(if is_live { cursor.position } else { cursor.position.max(head.applied) });
            if (kept_after..head.applied.index).contains(&cursor.position.index) {
                cursor.ask_for_missed(cx, ReplyTo { id, ..peer });
            }
        }
        self.begin_if_placed(cx);
    }

    /// An owner tells of consecutive steps.
    pub fn on_changes(&mut self, cx: &mut Context, peer: ReplyTo, steps: Vec<StepChanges>) {
        let is_live = self.is_live;
        let Some(cursor) = self.cursor(peer.id) else { return };
        for StepChanges { before, id, bytes } in steps {
            if !is_live {
                cursor.advance(cursor.position.max(id));
            } else if before == cursor.position || (before > cursor.position && cx.has_bug(Bug::FeedSkipsGap))
            {
                if bytes == UNNAMED {
                    return self.end(cx);
                }
                cursor.advance(id);
                cx.out.push(Output::Feed(Feed::Changes(peer.id.keyspace, bytes)));
            } else if cursor.is_forked(before) || cursor.is_forked(id) {
                return self.end(cx);
            } else if before > cursor.position {
                return cursor.ask_for_missed(cx, peer);
            }
        }
    }
}
