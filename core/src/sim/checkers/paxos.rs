//! Checks the rules of Paxos (C1) on the messages about each journal, including those of a node to itself.
//!
//! A broken rule seldom becomes a wrong answer, because that takes further faults at the right moment. Here
//! it is reported by the message that breaks it:
//!
//! 1. A ballot proposes one step for each index, and that step sorts after its predecessor.
//! 2. A proposal has the promises of a majority. If they report steps, it is the one of the highest ballot.
//! 3. A promise reports what its acceptor accepts under a smaller ballot. So an acceptor neither forgets a
//!    vote nor votes against its promise. It may report instead the step that a later ballot has chosen.
//! 4. Once a majority has accepted a step, no later ballot proposes another one for its index.
//! 5. No node calls a step decided, applies it or builds on it before a majority has accepted it.
//!
//! While a partition moves, a majority is one of its owners and one of its next owners, unless those are learners. A sole owner decides
//! without messages, so its steps are not judged.
//!
//! Source: Lamport, "Paxos Made Simple", §2.2 (P1a, P2b, P2c).

use crate::base::{Epoch, KeyspaceId, MemberId, PartitionId, VecMap, checksum};
use crate::message::{Ballot, JournalMessage as Message, JournalPacket, StepId, Votes};
use crate::ring::View;
use alloc::{format, string::String, vec::Vec};

/// The error says which rule a message breaks.
type Verdict = Result<(), String>;

#[derive(Debug, Default)]
pub struct PaxosChecker {
    journals: VecMap<(PartitionId, KeyspaceId), Journal>,
    is_loss_allowed: bool,
}

#[derive(Debug, Default)]
struct Journal {
    /// By index.
    proposals: VecMap<u64, Vec<Proposal>>,
    promises: VecMap<Ballot, Vec<Promise>>,
    /// An acceptor may lose its votes when the owners change, so it begins again with each such epoch.
    acceptors: VecMap<(MemberId, Epoch), Acceptor>,
    /// A sole owner has found these steps among its votes, and may apply them without a further message.
    recovered_alone: Vec<StepId>,
}

#[derive(Debug)]
struct Proposal {
    ballot: Ballot,
    step: StepId,
    before: StepId,
    checksum: u64,
    /// `None` if the proposer's view has changed within the same turn.
    voters: Option<Electorate>,
    accepted: Vec<MemberId>,
}

#[derive(Debug, Clone, Copy)]
struct Promise {
    from: MemberId,
    ballot: Ballot,
    applied_index: u64,
    last_index: u64,
    /// It reports the first accepted step above this index.
    after: u64,
    reported: Option<Reported>,
}

#[derive(Debug, Clone, Copy)]
struct Reported {
    ballot: Ballot,
    step: StepId,
    before: StepId,
}

/// The latest promise and the latest vote of a member.
#[derive(Debug, Default)]
struct Acceptor {
    promise: Option<Promise>,
    vote: Option<(Ballot, u64)>,
}

/// The owners of a partition. The checker counts votes itself, so that it does not share a fault of `quorum`.
#[derive(Debug)]
struct Electorate {
    sets: [Vec<MemberId>; 2],
    /// The second set has no say yet.
    is_learning: bool,
    /// These members have lost their data, so their votes do not count.
    refilling: Vec<MemberId>,
}

impl PaxosChecker {
    /// Judges a message of the node with that view. Returns `None` if no rule is about it.
    pub fn on_sent(
        &mut self,
        view: &View,
        partition: PartitionId,
        message: &JournalPacket,
    ) -> Option<Verdict> {
        let journal = self.journals.entry((partition, message.keyspace)).or_default();
        let voters = || Electorate::of(view, partition, message.since);
        // A member whose data is void may erase its votes between any two of its messages.
        if view.topology.member(view.me).is_some_and(|own| own.refilling && own.has_void_data()) {
            journal.acceptors.retain(|(member, _), _| *member != view.me);
        }
        Some(match &message.message {
            Message::Prepare { .. } | Message::Accept { .. }
                if view.topology.is_merging(partition) && voters().is_some() =>
            {
                Err("proposes before the partition is merged, so its voters may lack steps".into())
            }
            Message::Accept { step, .. } if step.id < step.before() => Err(format!(
                "proposes {:?} after {:?}, so owners would take it for an old step",
                step.id,
                step.before()
            )),
            _ if self.is_loss_allowed => return None,
            Message::Promise(votes) => {
                if voters().is_some_and(|voters| voters.is_sole_owner()) {
                    journal.recovered_alone.extend(votes.next.as_ref().map(|(_, step)| step.id));
                }
                journal
                    .on_promise(message.since, Promise::of(view.me, votes))
                    .and(journal.on_decided(votes.head.applied))
            }
            Message::Accept { ballot, step, .. } => journal.on_proposal(Proposal {
                ballot: *ballot,
                step: step.id,
                before: step.before(),
                checksum: checksum(step.bytes()),
                voters: voters(),
                accepted: Vec::new(),
            }),
            Message::Accepted { ballot, index, is_stored: true, applied } => {
                journal.on_vote((view.me, message.since), *ballot, *index).and(journal.on_decided(*applied))
            }
            Message::Accepted { applied: id, .. } | Message::Commit { id, .. } => journal.on_decided(*id),
            _ => return None,
        })
    }

    /// The script, or a refill, has taken a member's votes from its disk. Rule 4 shows it if that member is counted again.
    /// While no node runs its number is not known, and all acceptors begin again.
    pub fn on_disk_lost(&mut self, member: Option<MemberId>) {
        self.journals.values_mut().for_each(|journal| {
            journal.acceptors.retain(|(it, _), _| member.is_some_and(|lost| *it != lost))
        });
    }

    /// The run has lost more than a majority tolerates, so only the rules about a single message still hold.
    pub fn allow_loss(&mut self) {
        self.is_loss_allowed = true;
    }
}

impl Journal {
    fn on_proposal(&mut self, proposal: Proposal) -> Verdict {
        let Proposal { ballot, step, before, .. } = proposal;
        self.on_decided(before)?;
        let rivals = self.proposals.entry(step.index).or_default();
        // A step that a sole owner has refused has left no trace, so its ballot is still free. The voters of that step are
        // not known if the view has changed in the very turn that proposed it.
        rivals.retain(|it| {
            !(it.accepted.is_empty()
                && it.voters.as_ref().or(proposal.voters.as_ref()).is_some_and(Electorate::is_sole_owner)
                && it.ballot == ballot)
        });
        if let Some(first) = rivals.iter().find(|it| it.ballot == ballot) {
            return demand((first.step, first.checksum) == (step, proposal.checksum), || {
                format!("proposes a second step for index {} under {ballot:?}", step.index)
            });
        }
        demand(proposal.is_safe(self.promises.get(&ballot).map_or(&[], Vec::as_slice)), || {
            format!("proposes {step:?}, which no majority of the promises for {ballot:?} allows")
        })?;
        rivals.push(proposal);
        judge_rivals(rivals)
    }

    fn on_promise(&mut self, since: Epoch, promise: Promise) -> Verdict {
        self.promises.entry(promise.ballot).or_default().push(promise);
        let acceptor = self.acceptors.entry((promise.from, since)).or_default();
        acceptor.promise = Some(promise);
        acceptor.judge(&self.proposals)
    }

    fn on_vote(&mut self, (from, since): (MemberId, Epoch), ballot: Ballot, index: u64) -> Verdict {
        let acceptor = self.acceptors.entry((from, since)).or_default();
        acceptor.vote = Some((ballot, index));
        acceptor.judge(&self.proposals)?;
        let rivals = self.proposals.entry(index).or_default();
        let proposal = rivals.iter_mut().find(|it| it.ballot == ballot);
        proposal
            .ok_or_else(|| format!("accepts index {index} under {ballot:?}, which was not proposed"))?
            .accepted
            .push(from);
        judge_rivals(rivals)
    }

    /// Rule 5.
    fn on_decided(&self, step: StepId) -> Verdict {
        let rivals = self.proposals.get(&step.index).map_or(&[][..], Vec::as_slice);
        let own = || rivals.iter().filter(|it| it.step == step);
        let may_be_chosen = own().next().is_none()
            || own().any(|it| it.voters.as_ref().is_none_or(Electorate::is_sole_owner) || it.is_chosen())
            || self.recovered_alone.contains(&step);
        demand(may_be_chosen, || format!("takes {step:?} for decided, which no majority has accepted"))
    }
}

/// Rule 4, for the proposals of one index.
fn judge_rivals(rivals: &[Proposal]) -> Verdict {
    let Some(chosen) = rivals.iter().filter(|it| it.is_chosen()).min_by_key(|it| it.ballot) else {
        return Ok(());
    };
    match rivals.iter().find(|it| it.ballot > chosen.ballot && it.step != chosen.step) {
        Some(later) => Err(format!(
            "shows that {:?} is chosen, and {:?} is proposed under a later ballot",
            chosen.step, later.step
        )),
        None => Ok(()),
    }
}

fn demand(holds: bool, otherwise: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise()) }
}

impl Proposal {
    fn is_chosen(&self) -> bool {
        self.voters
            .as_ref()
            .is_some_and(|voters| voters.is_majority(&|member| self.accepted.contains(member)))
    }

    /// Rule 2. A reported step counts only if it continues the decided one before it.
    fn is_safe(&self, promises: &[Promise]) -> bool {
        let reported = |promise: &Promise| promise.reported.filter(|it| it.before == self.before);
        let own_ballot =
            promises.iter().filter_map(reported).filter(|it| it.step == self.step).map(|it| it.ballot).max();
        let allows = |promise: &Promise| {
            promise.applied_index < self.step.index && reported(promise).map(|it| it.ballot) <= own_ballot
        };
        self.voters.as_ref().is_none_or(|voters| {
            voters.is_sole_owner()
                || voters.is_majority(&|member| promises.iter().any(|it| it.from == *member && allows(it)))
        })
    }
}

impl Promise {
    fn of(from: MemberId, votes: &Votes) -> Promise {
        let reported = votes.next.as_ref().map(|(ballot, step)| Reported {
            ballot: *ballot,
            step: step.id,
            before: step.before(),
        });
        Promise {
            from,
            ballot: votes.promised,
            applied_index: votes.head.applied.index,
            last_index: votes.head.last_index,
            after: votes.after,
            reported,
        }
    }
}

impl Acceptor {
    /// Rule 3. It holds in either order of the two messages, for each waits for the disk by itself.
    fn judge(&self, proposals: &VecMap<u64, Vec<Proposal>>) -> Verdict {
        let (Some(promise), Some((ballot, index))) = (self.promise, self.vote) else { return Ok(()) };
        if promise.ballot <= ballot || index <= promise.applied_index {
            return Ok(());
        }
        // An acceptor stores a decided step under the ballot that made it, which may be below that of its vote.
        let has_won = |step: StepId| {
            let mut rivals = proposals.get(&index).into_iter().flatten();
            rivals.any(|it| it.step == step && it.ballot > ballot && it.is_chosen())
        };
        let is_reported = match index == promise.after + 1 {
            true => promise
                .reported
                .is_some_and(|it| it.step.index == index && (it.ballot >= ballot || has_won(it.step))),
            false => index <= promise.last_index,
        };
        demand(is_reported, || {
            format!(
                "accepts index {index} under {ballot:?}, and its promise of {:?} leaves that out",
                promise.ballot
            )
        })
    }
}

impl Electorate {
    /// Returns `None` if the view has other owners than those since that epoch.
    fn of(view: &View, partition: PartitionId, since: Epoch) -> Option<Electorate> {
        let state = view.partition(partition).filter(|state| state.since == since)?;
        let refilling =
            view.topology.members.iter().filter(|member| member.refilling).map(|member| member.id);
        let sets = [state.owners.clone(), state.next.clone()];
        Some(Electorate { sets, is_learning: view.topology.is_learning, refilling: refilling.collect() })
    }

    fn is_sole_owner(&self) -> bool {
        self.sets.iter().flatten().count() == 1
    }

    fn is_majority(&self, agrees: &dyn Fn(&MemberId) -> bool) -> bool {
        let counts = |member: &&MemberId| agrees(member) && !self.refilling.contains(member);
        let sets = &self.sets[..if self.is_learning { 1 } else { 2 }];
        sets.iter().all(|set| set.is_empty() || 2 * set.iter().filter(counts).count() > set.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn ballot(round: u64) -> Ballot {
        Ballot { round, member: 0, nonce: 0 }
    }

    /// Returns the first step of a journal, as the ballot of that round makes it.
    fn step(round: u64) -> StepId {
        StepId { name: ballot(round), index: 1 }
    }

    /// `held` is the round in which the member has accepted that round's step.
    fn promise(journal: &mut Journal, member: u16, round: u64, held: Option<u64>) -> Verdict {
        let reported =
            held.map(|it| Reported { ballot: ballot(it), step: step(it), before: StepId::default() });
        let (from, last_index) = (MemberId(member), u64::from(held.is_some()));
        journal.on_promise(
            Epoch(1),
            Promise { from, ballot: ballot(round), applied_index: 0, last_index, after: 0, reported },
        )
    }

    fn propose_to(journal: &mut Journal, owners: [u16; 3], round: u64, step: StepId) -> Verdict {
        let sets = [owners.map(MemberId).into(), vec![]];
        let voters = Some(Electorate { sets, is_learning: false, refilling: vec![] });
        journal.on_proposal(Proposal {
            ballot: ballot(round),
            step,
            before: StepId::default(),
            checksum: 0,
            voters,
            accepted: vec![],
        })
    }

    fn propose(journal: &mut Journal, round: u64, step: StepId) -> Verdict {
        propose_to(journal, [0, 1, 2], round, step)
    }

    fn vote(journal: &mut Journal, member: u16, round: u64) -> Verdict {
        journal.on_vote((MemberId(member), Epoch(1)), ballot(round), 1)
    }

    /// Member 0 has accepted the step of round 1.
    fn with_one_vote() -> Journal {
        let mut journal = Journal::default();
        (0..2).for_each(|member| promise(&mut journal, member, 1, None).unwrap());
        propose(&mut journal, 1, step(1)).and(vote(&mut journal, 0, 1)).unwrap();
        journal
    }

    #[test]
    fn a_ballot_proposes_one_step_for_an_index() {
        assert_eq!(propose(&mut with_one_vote(), 1, step(1)), Ok(()));
        assert!(propose(&mut with_one_vote(), 1, step(0)).unwrap_err().contains("a second step"));
    }

    #[test]
    fn a_proposal_follows_a_majority_of_promises() {
        let journal = &mut with_one_vote();
        promise(journal, 1, 2, None).unwrap();
        assert!(propose(journal, 2, step(2)).is_err(), "one promise is no majority");
        promise(journal, 2, 2, None).and(propose(journal, 2, step(2))).and(vote(journal, 1, 2)).unwrap();
        promise(journal, 0, 3, Some(1)).and(promise(journal, 1, 3, Some(2))).unwrap();
        assert_eq!([1, 3, 2].map(|round| propose(journal, 3, step(round)).is_ok()), [false, false, true]);
    }

    #[test]
    fn an_acceptor_keeps_its_vote_and_its_promise() {
        assert!(promise(&mut with_one_vote(), 0, 2, None).unwrap_err().contains("leaves that out"));
        let journal = &mut with_one_vote();
        promise(journal, 1, 2, None).unwrap();
        assert!(vote(journal, 1, 1).unwrap_err().contains("leaves that out"));
    }

    #[test]
    fn an_acceptor_may_replace_its_vote_only_by_a_step_that_a_later_ballot_has_chosen() {
        for is_chosen in [false, true] {
            let journal = &mut with_one_vote();
            promise(journal, 1, 2, None).and(promise(journal, 2, 2, None)).unwrap();
            propose(journal, 2, step(2)).and(vote(journal, 2, 2)).unwrap();
            promise(journal, 0, 3, Some(1)).and(promise(journal, 1, 3, None)).unwrap();
            propose(journal, 3, step(1)).and(vote(journal, 0, 3)).unwrap();
            if is_chosen {
                vote(journal, 1, 3).unwrap();
            }
            assert_eq!(promise(journal, 2, 4, Some(1)).is_ok(), is_chosen);
        }
    }

    #[test]
    fn new_owners_do_not_replace_a_chosen_step() {
        let journal = &mut with_one_vote();
        vote(journal, 1, 1).and(promise(journal, 2, 2, None)).and(promise(journal, 3, 2, None)).unwrap();
        assert!(propose_to(journal, [1, 2, 3], 2, step(2)).unwrap_err().contains("is chosen"));
    }

    #[test]
    fn only_a_majority_of_distinct_members_decides() {
        let journal = &mut with_one_vote();
        assert!(vote(journal, 0, 1).and(journal.on_decided(step(1))).unwrap_err().contains("no majority"));
        assert_eq!(vote(journal, 2, 1).and(journal.on_decided(step(1))), Ok(()));
    }
}
