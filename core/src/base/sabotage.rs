//! Named bugs that can be switched on at run time, to prove that the simulator's checkers catch them.
//!
//! Without the feature `sabotage` a [`Sabotage`] is empty and [`Sabotage::is`] is `false` at compile time, so no
//! shipped artifact holds any of the broken paths. The unit tests of this crate can always switch them on.

use core::fmt;

macro_rules! bugs {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// A bug to be caught.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Bug {
            $($(#[$doc])* $variant,)*
        }
        impl Bug {
            /// All of them.
            pub const ALL: &'static [Bug] = &[$(Bug::$variant),*];
            /// The name on the command line.
            pub const fn name(self) -> &'static str {
                match self { $(Bug::$variant => $name,)* }
            }
        }
    };
}

bugs! {
    /// A replica acknowledges before its log is synced.
    AckBeforeSync = "ack-before-sync",
    /// A hinted acknowledgement counts before the hint is synced.
    HintAckBeforeSync = "hint-ack-before-sync",
    /// One reporter of a failure counts twice.
    ReporterCountedTwice = "reporter-counted-twice",
    /// A duplicated reply counts twice in a tally.
    ReplyCountedTwice = "reply-counted-twice",
    /// A wiped node goes on with the actor it had.
    ActorReusedAfterWipe = "actor-reused-after-wipe",
    /// An old owner drops its data as soon as a move away from it begins.
    OldOwnerDropsEarly = "old-owner-drops-early",
    /// During a move only the old owners' quorum is asked.
    JointSetSkipped = "joint-set-skipped",
    /// A voter of the topology register promises without syncing.
    PromiseNotSynced = "promise-not-synced",
    /// A tree keeps the hash of the cell that a write replaced.
    TreeKeepsOldHash = "tree-keeps-old-hash",
    /// Recovery skips a torn record in the middle of the log and goes on.
    TornMiddleSkipped = "torn-middle-skipped",
    /// Merge drops a concurrent sibling.
    MergeDropsSibling = "merge-drops-sibling",
    /// Compaction drops tombstones without proof.
    TombstoneDroppedEarly = "tombstone-dropped-early",
    /// The bound on siblings is ignored.
    SiblingBoundIgnored = "sibling-bound-ignored",
    /// A request's deadline is never armed.
    DeadlineNeverArmed = "deadline-never-armed",
    /// An order depends on the process that runs it.
    ProcessDependentOrder = "process-dependent-order",
    /// A write that lost to an unseen stamp is acknowledged without being stamped again.
    LostWriteNotRestamped = "lost-write-not-restamped",
    /// The proposer of a topology prefers its own value to one already accepted.
    ProposerPrefersOwn = "proposer-prefers-own",
    /// A partition is pulled page by page as if it had one keyspace.
    PullForgetsKeyspace = "pull-forgets-keyspace",
    /// Owners compare what they hold of the first keyspace only.
    OnlyFirstKeyspaceCompared = "only-first-keyspace-compared",
    /// A start believes the page cache: what it keeps of the log is synced and not written again.
    LogNotRewritten = "log-not-rewritten",
    /// A read takes the word of whoever stands in for an owner for the owner's.
    StandInSpeaksForOwner = "stand-in-speaks-for-owner",
    /// A put whose client has given up is stamped again above what was written since.
    AbandonedPutRestamped = "abandoned-put-restamped",
    /// A put that waited while its node stood still is taken for a new one.
    WaitingPutTakenForNew = "waiting-put-taken-for-new",
    /// Whether a delete found a value is told by the copy of one owner only.
    DeleteCountedAlone = "delete-counted-alone",
    /// A put that is sent again with the same context and value adds a sibling.
    RepeatedPutAddsSibling = "repeated-put-adds-sibling",
    /// An owner that was away answers reads before the hints for it are home.
    ReturnedOwnerCountsEarly = "returned-owner-counts-early",
    /// What is dead is removed at once, although other copies may hold what it replaced.
    CollectedWithoutProof = "collected-without-proof",
    /// Owners say that they hold the same without having looked.
    RoundWithoutComparison = "round-without-comparison",
    /// A member that was away for long keeps what it held.
    VoidDataKept = "void-data-kept",
    /// Copies of what was collected are taken in again.
    FenceSkipped = "fence-skipped",
    /// A member promises a time that its clock has not reached, and then gives dots to writes that are older.
    PromiseForgotten = "promise-forgotten",
    /// Members call their hints delivered while they keep some.
    HintsOverlooked = "hints-overlooked",
    /// Members decide what can be removed without one that is down.
    AbsentMemberSkipped = "absent-member-skipped",
    /// Cells forget what they have seen as soon as no value of it is left.
    SeenForgottenEarly = "seen-forgotten-early",
    /// An owner that holds nothing of a key does not keep its deletion.
    DeletionNotKept = "deletion-not-kept",
    /// A member leaves although it keeps writes for others.
    HintsLeftBehind = "hints-left-behind",
    /// A node is admitted although it has not answered at its address.
    UnreachedJoinerAdmitted = "unreached-joiner-admitted",
    /// A move waits for ever for a newcomer that is dead.
    JoinNeverCalledOff = "join-never-called-off",
    /// A member cannot be drained while partitions move to it.
    JoinerCannotDrain = "joiner-cannot-drain",
    /// A disk that is down to its reserve refuses deletions like any other write.
    LowDiskRefusesAll = "low-disk-refuses-all",
    /// A write that one owner has stored and the others have no space for is called not done.
    PartlyStoredCalledNotDone = "partly-stored-called-not-done",
    /// A request for a strong key is stamped again when it is handed to another proposer.
    RequestStampedAgain = "request-stamped-again",
    /// A proposer does not remember which requests were carried out.
    RequestNotRemembered = "request-not-remembered",
    /// A proposer answers before a majority has accepted the outcome.
    AnsweredBeforeDecision = "answered-before-decision",
    /// A voter of a step answers before its log is synced.
    VoteBeforeSync = "vote-before-sync",
    /// A voter of a step accepts a smaller ballot than it has promised.
    PromiseBroken = "promise-broken",
    /// While a partition moves, a majority of its old owners decides about strong keys.
    MoveDecidedByOldOwners = "move-decided-by-old-owners",
    /// A new owner votes without having taken over what was accepted before, and without having been a learner.
    VotesNotInherited = "votes-not-inherited",
    /// A read of a strong key believes one owner.
    ReadBelievesOneOwner = "read-believes-one-owner",
    /// A read of a strong key overlooks steps that owners have accepted and not applied.
    ReadIgnoresAccepted = "read-ignores-accepted",
    /// A proposer recovers only the steps that it has accepted itself.
    OnlyOwnStepsRecovered = "only-own-steps-recovered",
    /// Of several steps at one index, a proposer recovers that of the lowest ballot.
    LowestBallotRecovered = "lowest-ballot-recovered",
    /// A proposer makes steps without first fetching those that other owners have applied.
    ProposerDoesNotCatchUp = "proposer-does-not-catch-up",
    /// An owner applies the step that it holds at an index that is decided, whatever its name.
    AppliedByIndex = "applied-by-index",
    /// An owner keeps only the last step that it has accepted.
    OnlyLastStepKept = "only-last-step-kept",
    /// A copy of a journal leaves out the steps that were decided between its pages.
    CopyWithoutSteps = "copy-without-steps",
    /// A request that has changed nothing is not remembered.
    IdleRequestForgotten = "idle-request-forgotten",
    /// All writes of a step have one version.
    VersionIsIndex = "version-is-index",
    /// An owner that has lost its store votes on steps.
    LostStoreVotes = "lost-store-votes",
    /// A blocked client relies on being told of new elements, and never looks by itself.
    WaiterDoesNotPoll = "waiter-does-not-poll",
    /// A blocked client whose time is over drops the element of a pop that was under way.
    TimeoutDropsPop = "timeout-drops-pop",
    /// A consumer that has waited gets entries which do not become pending.
    WokenConsumerNotPending = "woken-consumer-not-pending",
    /// A request is handed to the next owner because it is old, although its proposer answers.
    OldRequestHandedOn = "old-request-handed-on",
    /// A step is sent again by a timer, although the first copy is still under way.
    ResentByTimer = "resent-by-timer",
    /// A proposer that hears no majority keeps its requests, and prepares.
    ProposesWithoutMajority = "proposes-without-majority",
    /// A node whose disk hangs calls itself fit.
    HungDiskOverlooked = "hung-disk-overlooked",
    /// An owner takes a journal over although its proposer is at work.
    WorkingProposerDisplaced = "working-proposer-displaced",
    /// The request time counts work as well as silence.
    RequestTimeCountsWork = "request-time-counts-work",
    /// A start forgets that a step is applied in part.
    PartlyAppliedStepForgotten = "partly-applied-step-forgotten",
    /// A step does not carry large answers.
    LargeAnswerNotStored = "large-answer-not-stored",
    /// `WATCH` overlooks a key that came and went.
    WatchOverlooksDeletion = "watch-overlooks-deletion",
    /// A step that adds data goes to all voters at once, although a full one is needed.
    FullVoterNotAskedFirst = "full-voter-not-asked-first",
    /// A journal imports the registers of its proposer only.
    OwnRegistersImported = "own-registers-imported",
    /// A proposer ends keys by its own clock.
    StepTrustsOneClock = "step-trusts-one-clock",
    /// Members remove what has expired by the clock of whoever leads the round.
    RoundTrustsOneClock = "round-trusts-one-clock",
    /// A node alone removes what has expired by its wall clock.
    LoneNodeTrustsClock = "lone-node-trusts-clock",
    /// A flush leaves the keys that a wrong clock hides.
    FlushSkipsHidden = "flush-skips-hidden",
    /// A member that reaches no other one stamps a write before it refuses it.
    RefusedWriteStamped = "refused-write-stamped",
    /// A member is marked away although the other owners have not compared their data.
    AwayWithoutComparison = "away-without-comparison",
    /// A member is marked away although another owner is behind in a journal.
    AwayWithoutJournals = "away-without-journals",
    /// A member is marked away although only two voters remain.
    AwayLeavesTwoVoters = "away-leaves-two-voters",
    /// A member deletes its old data although too few others can refill it.
    EmptiedWithoutSources = "emptied-without-sources",
    /// A node whose folder is an old copy goes on as if nothing had happened.
    OldFolderBelieved = "old-folder-believed",
    /// Strong keys are served although a majority of their owners has lost its data.
    LossNotNoticed = "loss-not-noticed",
    /// A recovered cluster keeps one owner's copy of each partition, and drops what the other survivors hold.
    RecoverKeepsOneCopy = "recover-keeps-one-copy",
    /// A node takes no evidence from members that its own topology lacks.
    NewcomerNotHeard = "newcomer-not-heard",
    /// A folder that was replaced comes back as if it were empty.
    ReplacedFolderTakenForEmpty = "replaced-folder-taken-for-empty",
    /// A node goes on serving although another cluster calls it by its name.
    SecondClusterServes = "second-cluster-serves",
    /// A recovered cluster forgets which folders are old copies.
    RecoverForgetsOldCopies = "recover-forgets-old-copies",
    /// A node takes any topology of a later epoch.
    ForkedTopologyAdopted = "forked-topology-adopted",
    /// An owner copies a journal that does not continue its own.
    ForkedJournalFollowed = "forked-journal-followed",
    /// A merge keeps the journal with the latest ballot.
    LatestJournalWins = "latest-journal-wins",
    /// A batch goes on behind a transaction that its client will ask again.
    BatchPassesRefusal = "batch-passes-refusal",
    /// A cache evicts the keys that expire last.
    LatestExpiryEvicted = "latest-expiry-evicted",
    /// `HSET` on a field leaves its old expiry in force.
    OverwriteKeepsFieldExpiry = "overwrite-keeps-field-expiry",
    /// A proposer that has fetched a step of a greater ballot makes the next one under its own.
    StepUnderOlderBallot = "step-under-older-ballot",
    /// The change feed goes on behind a step that it has missed.
    FeedSkipsGap = "feed-skips-gap",
    /// A node is ready while it still fetches what it has missed of a journal.
    ReadyWhileBehind = "ready-while-behind",
    /// The quorums of a journal count on a new owner before it has copied the journal.
    JoinerVotesAtOnce = "joiner-votes-at-once",
    /// A snapshot goes on behind pages that a crash has lost, because they had skipped the commit log.
    UnloggedPagesTrusted = "unlogged-pages-trusted",
}

impl Bug {
    /// The bug of that name.
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.iter().copied().find(|bug| bug.name() == name)
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Which bug is on, if any. Empty, except with the feature `sabotage` and in the unit tests of this crate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Sabotage {
    #[cfg(any(test, feature = "sabotage"))]
    bug: Option<Bug>,
}

impl Sabotage {
    /// No bug.
    pub const NONE: Sabotage = Sabotage {
        #[cfg(any(test, feature = "sabotage"))]
        bug: None,
    };

    /// One bug; `None` in a build that cannot break.
    pub fn with(bug: Bug) -> Option<Sabotage> {
        #[cfg(any(test, feature = "sabotage"))]
        return Some(Sabotage { bug: Some(bug) });
        #[cfg(not(any(test, feature = "sabotage")))]
        {
            let _ = bug;
            None
        }
    }

    /// Whether `bug` is on.
    #[inline(always)]
    pub fn is(&self, bug: Bug) -> bool {
        #[cfg(any(test, feature = "sabotage"))]
        return self.bug == Some(bug);
        #[cfg(not(any(test, feature = "sabotage")))]
        {
            let _ = bug;
            false
        }
    }
}

/// How often it was asked in this process: what an order must never depend on. Exists to be misused by
/// [`Bug::ProcessDependentOrder`].
#[cfg(any(test, feature = "sabotage"))]
pub fn process_count() -> u64 {
    use core::sync::atomic::{AtomicU32, Ordering};
    static COUNT: AtomicU32 = AtomicU32::new(0);
    u64::from(COUNT.fetch_add(1, Ordering::Relaxed))
}

/// Nothing in a build that cannot break.
#[cfg(not(any(test, feature = "sabotage")))]
pub fn process_count() -> u64 {
    0
}

/// Whether this build can break on purpose. Shipped artifacts assert that it cannot.
pub const IS_BUILT_IN: bool = cfg!(any(test, feature = "sabotage"));
