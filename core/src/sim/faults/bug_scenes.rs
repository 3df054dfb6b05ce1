//! The conditions under which each named bug can show. The profile `bug-scenes` runs them without the bug, so
//! that the sound core meets them too.

use super::hazards::Hazard;
use super::nemesis::{Aim, aimed_script, usual_script};
use crate::base::{Bug, Micros, Sabotage};
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Habit, Script};
use crate::sim::verdict::checker_of;
use crate::version::Resolve;
use alloc::vec::Vec;

/// Odd seeds take these scenes, because few other runs give work to `Abandoned` and `DeleteCounts`.
const FREQUENT: [Bug; 3] = [Bug::AbandonedPutRestamped, Bug::WaitingPutTakenForNew, Bug::DeleteCountedAlone];

/// Returns the bug in whose scene a seed of the profile plays. The scenes of hazards have their own profiles.
pub(super) fn bug_of(seed: u64) -> Bug {
    let bugs: Vec<Bug> = Bug::ALL.iter().copied().filter(|bug| Hazard::of(*bug).is_none()).collect();
    let bugs = if seed % 2 == 1 { &FREQUENT[..] } else { &bugs };
    bugs[(seed / 2 % bugs.len() as u64) as usize]
}

pub(super) fn options_for(bug: Bug, seed: u64) -> Options {
    let mut options = match Hazard::of(bug) {
        Some((hazard, step, first)) => hazard.options(seed.wrapping_mul(step).wrapping_add(first)),
        None => Options::plain(seed),
    };
    options.focus(bug);
    if options.w < 2 {
        // Nothing is promised of a single copy on a lost disk.
        options.faults.wipes = Level::Off;
    }
    options
}

/// The node that will lose its disk cannot read it from the second kill on, so the stale owner fetches no
/// steps from it. Otherwise that owner has nearly always caught up when the other one is marked away.
fn without_catching_up(mut script: Script) -> Script {
    let at = script.lines.iter().filter(|line| matches!(line.action, Action::Kill(_))).nth(1).map(|it| it.at);
    let lost = script.lines.iter().find_map(|line| match line.action {
        Action::Wipe(node) => Some(node),
        _ => None,
    });
    if let Some((at, lost)) = at.zip(lost) {
        script.push(at, Action::HungReads(lost));
        script.sort();
    }
    script
}

pub(super) fn script_for(bug: Bug, options: &Options) -> Script {
    let with_habit = |habit| {
        let mut script = usual_script(options);
        script.push(Micros(0), Action::Clients(habit));
        script.sort();
        script
    };
    match bug {
        Bug::AwayWithoutJournals => without_catching_up(Hazard::Away.script(options)),
        _ if let Some((hazard, ..)) = Hazard::of(bug) => hazard.script(options),
        Bug::TornMiddleSkipped => aimed_script(options, Some(Aim::Rot)),
        Bug::PromiseNotSynced | Bug::ProposerPrefersOwn => aimed_script(options, Some(Aim::Blink)),
        Bug::HintsLeftBehind => aimed_script(options, Some(Aim::Fallback)),
        Bug::SiblingBoundIgnored => with_habit(Habit::Stubborn),
        Bug::AbandonedPutRestamped | Bug::WaitingPutTakenForNew => with_habit(Habit::Hasty),
        Bug::RepeatedPutAddsSibling => with_habit(Habit::Repeating),
        Bug::TombstoneDroppedEarly | Bug::DeleteCountedAlone | Bug::VoidDataKept | Bug::DeletionNotKept => {
            with_habit(Habit::Deleting)
        }
        _ => usual_script(options),
    }
}

impl Options {
    /// The options of a seed with a bug built in, and the conditions under which it can show: a bug in the transfer of
    /// partitions needs joins. `None` in a build that cannot break.
    pub fn sabotaged(seed: u64, bug: Bug) -> Option<Options> {
        Some(Options {
            sabotage: Sabotage::with(bug)?,
            judged_by: Some(checker_of(bug)),
            ..options_for(bug, seed)
        })
    }

    fn focus(&mut self, bug: Bug) {
        let faults = &mut self.faults;
        let strict_quorum = |options: &mut Options| (options.n, options.r, options.w) = (3, 2, 2);
        match bug {
            Bug::AckBeforeSync => self.power_cut = true,
            Bug::TornMiddleSkipped => {
                // Much in the log, and each write the last one of its key.
                faults.wipes = Level::High;
                (self.keys, self.memtable_bytes) = (200, 1 << 20);
                strict_quorum(self);
            }
            Bug::HintAckBeforeSync => {
                (faults.kills, faults.power, faults.slow_disks) = (Level::High, Level::High, Level::High);
                self.nodes = self.nodes.max(5);
                strict_quorum(self);
            }
            Bug::ReplyCountedTwice => {
                faults.duplication = Level::High;
                strict_quorum(self);
            }
            Bug::ActorReusedAfterWipe => {
                faults.wipes = Level::High;
                strict_quorum(self);
            }
            Bug::OldOwnerDropsEarly => {
                (faults.joins, self.joiners) = (Level::High, 2);
                (self.n, self.r, self.w) = (1, 1, 1);
            }
            Bug::JointSetSkipped => {
                (faults.joins, self.joiners) = (Level::High, 2);
                faults.delay = Level::High;
                strict_quorum(self);
            }
            Bug::PromiseNotSynced | Bug::ProposerPrefersOwn => {
                // Many epochs, and voters that lose power in the midst of deciding them.
                (faults.joins, self.joiners) = (Level::High, 4);
                (faults.loss, faults.delay) = (Level::High, Level::High);
            }
            Bug::ReporterCountedTwice => faults.loss = Level::High,
            Bug::MergeDropsSibling | Bug::SiblingBoundIgnored | Bug::RepeatedPutAddsSibling => {
                self.resolve = Resolve::Siblings;
            }
            Bug::LostWriteNotRestamped => {
                faults.skew = Level::High;
                (self.resolve, self.keys) = (Resolve::Lww, 6);
                strict_quorum(self);
            }
            Bug::StandInSpeaksForOwner => {
                // Two owners of three away at once, and members that stand in for them.
                (faults.kills, faults.power, self.nodes) = (Level::High, Level::High, 6);
                strict_quorum(self);
            }
            Bug::ReturnedOwnerCountsEarly => {
                // One owner away at a time, keys that are new, and reads that believe a single owner.
                *faults = FaultLevels { kills: Level::Low, ..FaultLevels::NONE };
                (self.nodes, self.keys, self.power_cut, self.resolve) = (5, 120, false, Resolve::Lww);
                (self.n, self.r, self.w) = (3, 1, 3);
            }
            Bug::AbandonedPutRestamped => {
                // Nodes that are cut off with a put in their hands, and clocks that run on.
                *faults = FaultLevels { cuts: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.power_cut) = (Resolve::Lww, 12, false);
                strict_quorum(self);
            }
            Bug::DeleteCountedAlone => {
                *faults = FaultLevels { kills: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.joiners) = (Resolve::Lww, 60, 0);
                self.power_cut = false;
                strict_quorum(self);
            }
            Bug::WaitingPutTakenForNew => {
                *faults = FaultLevels { pauses: Level::High, ..FaultLevels::NONE };
                (self.resolve, self.keys, self.power_cut) = (Resolve::Lww, 12, false);
                strict_quorum(self);
            }
            Bug::TombstoneDroppedEarly => {
                (self.memtable_bytes, self.keys, self.resolve) = (4 << 10, 40, Resolve::Lww);
                faults.kills = Level::High;
                strict_quorum(self);
            }
            Bug::VoidDataKept => {
                // Nodes that are away for longer than they are waited for.
                *faults = FaultLevels { kills: Level::Low, ..FaultLevels::NONE };
                (self.nodes, self.keys, self.resolve) = (5, 40, Resolve::Lww);
                (self.joiners, self.power_cut) = (0, false);
                strict_quorum(self);
                self.collect_after = Some(Micros::from_millis(100));
                self.away_max = Some(Micros::from_millis(200));
            }
            Bug::CollectedWithoutProof
            | Bug::RoundWithoutComparison
            | Bug::FenceSkipped
            | Bug::PromiseForgotten
            | Bug::HintsOverlooked
            | Bug::AbsentMemberSkipped
            | Bug::SeenForgottenEarly
            | Bug::DeletionNotKept => {
                // Late messages, and owners that were cut off meanwhile.
                *faults = FaultLevels { kills: faults.kills, cuts: Level::High, ..FaultLevels::NONE };
                (faults.delay, faults.duplication, faults.reordering) =
                    (Level::High, Level::High, Level::High);
                (self.nodes, self.keys, self.resolve) = (5, 12, Resolve::Lww);
                strict_quorum(self);
                self.collect_after = Some(Micros::from_millis(100));
                match bug {
                    // Clocks that are behind.
                    Bug::PromiseForgotten => {
                        (self.faults.skew, self.faults.jumps) = (Level::High, Level::High);
                    }
                    Bug::SeenForgottenEarly => self.resolve = Resolve::Siblings,
                    Bug::DeletionNotKept => self.faults.kills = Level::High,
                    Bug::HintsOverlooked | Bug::AbsentMemberSkipped => {
                        // Each key has one owner. While that is down, the node that stands in has the only copy.
                        (self.faults.kills, self.n, self.r, self.w) = (Level::High, 1, 1, 1);
                        self.keys = 60;
                    }
                    _ => {}
                }
            }
            Bug::PullForgetsKeyspace => {
                (faults.joins, self.joiners) = (Level::High, 2);
                self.crowd();
            }
            Bug::OnlyFirstKeyspaceCompared => {
                (faults.loss, faults.cuts) = (Level::High, Level::High);
                self.crowd();
            }
            Bug::HintsLeftBehind => {
                // Writes that nobody has but who stands in for the one owner.
                (self.faults, self.nodes, self.joiners, self.keys) = (FaultLevels::NONE, 5, 1, 200);
                self.resolve = Resolve::Siblings; // So that no later write hides the loss.
                (self.n, self.r, self.w) = (1, 1, 1);
            }
            Bug::LogNotRewritten => {
                (faults.kills, faults.power) = (Level::High, Level::High);
                strict_quorum(self);
            }
            Bug::RequestStampedAgain
            | Bug::BatchPassesRefusal
            | Bug::RequestNotRemembered
            | Bug::AnsweredBeforeDecision
            | Bug::VersionIsIndex
            | Bug::ReadIgnoresAccepted
            | Bug::OnlyOwnStepsRecovered
            | Bug::LowestBallotRecovered
            | Bug::ProposerDoesNotCatchUp
            | Bug::StepUnderOlderBallot
            | Bug::AppliedByIndex
            | Bug::OnlyLastStepKept => {
                // Proposers that lose messages, stand still or die with a vote under way.
                (faults.loss, faults.delay, faults.kills) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::VoteBeforeSync | Bug::PromiseBroken | Bug::ReadBelievesOneOwner => {
                (faults.loss, faults.power, faults.slow_disks) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::MoveDecidedByOldOwners | Bug::VotesNotInherited => {
                (faults.joins, self.joiners) = (Level::High, 2);
                (faults.delay, faults.cuts) = (Level::High, Level::High);
                strict_quorum(self);
                self.decide();
            }
            Bug::CopyWithoutSteps | Bug::LostStoreVotes | Bug::OwnRegistersImported => {
                (faults.wipes, faults.cuts, faults.loss) = (Level::High, Level::High, Level::High);
                strict_quorum(self);
                self.decide();
                (self.page_cells, self.upgrades) = (1, bug == Bug::OwnRegistersImported);
                if bug == Bug::CopyWithoutSteps {
                    // A copy of many keys takes long enough for steps to come between its pages.
                    (self.keys, self.faults.delay, self.faults.kills) = (1_000, Level::High, Level::High);
                }
            }
            Bug::IdleRequestForgotten
            | Bug::WaiterDoesNotPoll
            | Bug::TimeoutDropsPop
            | Bug::WokenConsumerNotPending => {
                // Few pops are in doubt, for each of those excuses a lost job. Half of the nodes own no copy of a list, and must be woken.
                *faults = match bug {
                    Bug::WaiterDoesNotPoll => FaultLevels { loss: Level::High, ..FaultLevels::NONE },
                    _ => FaultLevels {
                        delay: Level::High,
                        duplication: Level::High,
                        reordering: Level::High,
                        ..FaultLevels::NONE
                    },
                };
                (self.nodes, self.joiners, self.power_cut) = (6, 0, false);
                strict_quorum(self);
                self.decide();
                self.use_queues();
            }
            Bug::LowDiskRefusesAll | Bug::PartlyStoredCalledNotDone => {
                strict_quorum(self);
                self.nodes = 3;
                self.fill();
            }
            _ => {} // They show in any run, or in those of their hazard.
        }
    }
}
