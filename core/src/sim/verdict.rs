//! The promises that a run is judged by (C1 to C12), which of them each named bug breaks, and the verdict as the page
//! shows it.

use crate::base::{Bug, Micros};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::Serialize;

/// A promise that a run is judged by, with its number in the design.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub enum Checker {
    /// What clients of a strong keyspace are told fits one order of their operations.
    C1,
    /// No acknowledged write is lost: it is there, superseded by a write that overlapped it or began later, or expired.
    C2,
    /// Nothing dead comes back, nothing is read that nobody wrote or that was said not to be done.
    C3,
    /// After healing all owners agree to the byte, and nothing is left over.
    C4,
    /// What was acknowledged survives a power cut of the whole cluster.
    C7,
    /// Every Down has its distinct reporters.
    C8,
    /// One topology for each epoch, and a valid one.
    C9,
    /// Everything stays within its bound.
    C10,
    /// The same seed gives the same trace.
    C11,
    /// Every operation ends in time; after healing all succeed.
    C12,
    /// The machines' own invariants.
    Invariant,
    /// Under lasting faults, the requests that have a majority succeed.
    Progress,
    /// An old folder or a second cluster stops serving once a node that knows better has spoken to it, and no other node does.
    Told,
    /// What an intact folder holds survives, and what else is dropped was named beforehand.
    Kept,
    /// An operator who does what the lists of problems say ends with one cluster that serves.
    Exit,
}

impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The checker that is named for a bug: the one that has to catch it.
pub fn checker_of(bug: Bug) -> Checker {
    match bug {
        Bug::AckBeforeSync
        | Bug::HintAckBeforeSync
        | Bug::TornMiddleSkipped
        | Bug::LogNotRewritten
        | Bug::DeletionNotKept
        | Bug::SeenForgottenEarly => Checker::C7,
        Bug::ReplyCountedTwice
        | Bug::OldOwnerDropsEarly
        | Bug::JointSetSkipped
        | Bug::MergeDropsSibling
        | Bug::LostWriteNotRestamped
        | Bug::StandInSpeaksForOwner
        | Bug::AbandonedPutRestamped
        | Bug::WaitingPutTakenForNew
        | Bug::DeleteCountedAlone
        | Bug::ReturnedOwnerCountsEarly
        | Bug::HintsLeftBehind
        | Bug::HintsOverlooked
        | Bug::AbsentMemberSkipped
        | Bug::RoundTrustsOneClock
        | Bug::LoneNodeTrustsClock
        | Bug::EmptiedWithoutSources
        | Bug::RecoverKeepsOneCopy
        | Bug::LatestExpiryEvicted
        | Bug::OverwriteKeepsFieldExpiry
        | Bug::FeedSkipsGap
        | Bug::ActorReusedAfterWipe => Checker::C2,
        Bug::TombstoneDroppedEarly
        | Bug::FlushSkipsHidden
        | Bug::CollectedWithoutProof
        | Bug::RoundWithoutComparison
        | Bug::VoidDataKept
        | Bug::PromiseForgotten
        | Bug::FenceSkipped => Checker::C3,
        Bug::TreeKeepsOldHash
        | Bug::RefusedWriteStamped
        | Bug::AwayLeavesTwoVoters
        | Bug::PartlyAppliedStepForgotten
        | Bug::UnloggedPagesTrusted
        | Bug::PullForgetsKeyspace
        | Bug::OnlyFirstKeyspaceCompared => Checker::C4,
        Bug::ReporterCountedTwice => Checker::C8,
        Bug::PromiseNotSynced | Bug::ProposerPrefersOwn => Checker::C9,
        Bug::SiblingBoundIgnored | Bug::RepeatedPutAddsSibling => Checker::C10,
        Bug::ProcessDependentOrder => Checker::C11,
        Bug::DeadlineNeverArmed | Bug::LowDiskRefusesAll => Checker::C12,
        Bug::UnreachedJoinerAdmitted | Bug::JoinNeverCalledOff | Bug::JoinerCannotDrain => Checker::C12,
        Bug::PartlyStoredCalledNotDone => Checker::C3,
        Bug::RequestStampedAgain
        | Bug::BatchPassesRefusal
        | Bug::RequestNotRemembered
        | Bug::AnsweredBeforeDecision
        | Bug::VoteBeforeSync
        | Bug::PromiseBroken
        | Bug::MoveDecidedByOldOwners
        | Bug::VotesNotInherited
        | Bug::ReadBelievesOneOwner
        | Bug::ReadIgnoresAccepted
        | Bug::OnlyOwnStepsRecovered
        | Bug::LowestBallotRecovered
        | Bug::ProposerDoesNotCatchUp
        | Bug::StepUnderOlderBallot
        | Bug::AppliedByIndex
        | Bug::OnlyLastStepKept
        | Bug::CopyWithoutSteps
        | Bug::VersionIsIndex
        | Bug::LostStoreVotes
        | Bug::AwayWithoutComparison
        | Bug::AwayWithoutJournals
        | Bug::OldFolderBelieved
        | Bug::LossNotNoticed
        | Bug::WatchOverlooksDeletion
        | Bug::OwnRegistersImported => Checker::C1,
        Bug::OldRequestHandedOn
        | Bug::ResentByTimer
        | Bug::ProposesWithoutMajority
        | Bug::HungDiskOverlooked
        | Bug::WorkingProposerDisplaced
        | Bug::RequestTimeCountsWork
        | Bug::LargeAnswerNotStored
        | Bug::ReadyWhileBehind
        | Bug::JoinerVotesAtOnce
        | Bug::FullVoterNotAskedFirst => Checker::Progress,
        Bug::StepTrustsOneClock | Bug::IdleRequestForgotten | Bug::TimeoutDropsPop => Checker::C2,
        Bug::WokenConsumerNotPending => Checker::C2,
        Bug::NewcomerNotHeard | Bug::SecondClusterServes => Checker::Told,
        Bug::ReplacedFolderTakenForEmpty
        | Bug::RecoverForgetsOldCopies
        | Bug::ForkedTopologyAdopted
        | Bug::ForkedJournalFollowed
        | Bug::LatestJournalWins => Checker::Kept,
        Bug::WaiterDoesNotPoll => Checker::C12,
    }
}

/// A promise broken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// Which.
    pub checker: Checker,
    /// When it was found, in virtual time.
    pub at: Micros,
    /// What, where, which values.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.checker, self.at.as_millis(), self.text)
    }
}

/// What the checkers say so far.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// Promises broken.
    pub violations: Vec<ViolationPicture>,
    /// Requests of which their asker was told that they are done.
    pub acknowledged: u32,
    /// All requests.
    pub asked: u32,
    /// Times that a node was declared Down.
    pub downs: u32,
    /// Topologies so far.
    pub epochs: u64,
    /// Hints that wait.
    pub hints_waiting: u64,
    /// Partitions whose owners differ.
    pub partitions_differing: u32,
    /// The settled cluster was judged as well.
    pub is_final: bool,
    /// Acknowledged writes that are lost and deleted values that came back were looked for: at the end only, and not where
    /// nothing is promised of them.
    pub is_loss_judged: bool,
}

/// A promise that was broken.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)]
pub struct ViolationPicture {
    pub checker: String,
    pub at_us: u64,
    pub text: String,
}
