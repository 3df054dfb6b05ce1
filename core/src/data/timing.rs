//! Every fixed duration of the journals and their transport, and the relations that have to hold among them.
//!
//! No safety rule depends on a duration. A wrong one makes requests slow or lets them fail, and loses no
//! write. Round trips and the time to transfer large messages are added where these are used.

use crate::base::Micros;

const fn ms(millis: u64) -> Micros {
    Micros::from_millis(millis)
}

// --- Transport ---

/// How often a request, a leader and the transport look at what they are waiting for.
pub const TICK_EVERY: Micros = ms(20);
/// A peer that owes an answer gets a heartbeat after this time, and then at this interval.
pub const HEARTBEAT_EVERY: Micros = ms(40);
/// Each entry of a heartbeat's list delays the next list by this much, which keeps lists below 6 KB a second.
pub const HEARTBEAT_ENTRY_TIME: Micros = ms(2);
/// The measured delay of a heartbeat counts for this long, and is capped at this much.
pub const HEARTBEAT_DELAY_KEPT_FOR: Micros = ms(2_000);
/// A peer that owes an answer is silent after this time without a message.
pub const SILENT_AFTER: Micros = ms(200);
/// A shard that is called this much later than it has asked for was paused.
pub const PAUSE_MIN: Micros = ms(100);
/// A peer is silent once it has called itself degraded for this long.
pub const DEGRADED_GRACE: Micros = ms(50);
/// A disk counts as hung after this time, however slow it has been before.
pub const DISK_HUNG_AFTER_MAX: Micros = ms(5_000);
/// The chunks for a peer are dropped once it has been overdue for this long.
pub const OUTGOING_CHUNKS_KEPT_FOR: Micros = ms(2_000);
/// An incomplete message is dropped this long after its last chunk.
pub const INCOMING_CHUNKS_KEPT_FOR: Micros = ms(5_000);

const _: () = assert!(TICK_EVERY.0 <= HEARTBEAT_EVERY.0, "heartbeats are sent at ticks");
const _: () = assert!(4 * HEARTBEAT_EVERY.0 <= SILENT_AFTER.0, "a few lost heartbeats silence no peer");
const _: () = assert!(HEARTBEAT_EVERY.0 < DEGRADED_GRACE.0, "a heartbeat can clear the mark in time");
const _: () = assert!(SILENT_AFTER.0 < DISK_HUNG_AFTER_MAX.0, "a slow disk has longer than a fast one");
const _: () = assert!(
    SILENT_AFTER.0 + OUTGOING_CHUNKS_KEPT_FOR.0 < INCOMING_CHUNKS_KEPT_FOR.0,
    "the receiver keeps its chunks for as long as the sender may resume"
);

// --- Ranking of peers ---

/// The delay before a second peer is asked, while nothing is known of the first.
pub const HEDGE_FIRST: Micros = ms(20);
/// The lower bound of that delay once it is learned from the peer's answers.
pub const HEDGE_MIN: Micros = ms(3);
/// The upper bound of the learned delay.
pub const HEDGE_MAX: Micros = ms(50);
/// How long a peer ranks last after it was waited for in vain.
pub const PEER_SLOW_FOR: Micros = ms(500);
/// How long a peer's disk counts as full after it has refused a write.
pub const PEER_FULL_FOR: Micros = ms(5_000);

const _: () = assert!(HEDGE_MIN.0 <= HEDGE_FIRST.0 && HEDGE_FIRST.0 <= HEDGE_MAX.0);
const _: () = assert!(HEDGE_MAX.0 < SILENT_AFTER.0, "a hedge comes before a peer is given up");

// --- Paxos ---

/// How long a leader works on steps for which no client waits.
pub const NUDGED_FOR: Micros = ms(1_000);
/// A leader that has been behind for this long lets another owner try.
pub const LEADER_BEHIND_MAX: Micros = ms(150);
/// A leader hands a journal back to the first owner once no request has passed an owner over for this long.
pub const HAND_BACK_AFTER: Micros = ms(5_000);
/// An owner nudges a leader once it has held an uncommitted step for this long without news.
pub const UNCOMMITTED_MAX: Micros = ms(500);
/// An acceptor with a low disk withholds its vote for this long. If the step still comes, the vote is needed.
pub const VOTE_WITHHELD_FOR: Micros = ms(300);
/// A fetch is given up after this time if its source is heard and sends no page.
pub const FETCH_TIMEOUT: Micros = ms(10_000);
/// The pause after a disk had no room for what was fetched.
pub const FETCH_BACKOFF: Micros = ms(1_000);
/// A read asks the remaining owners after this time. After the same time again it goes into a step.
pub const READ_INDEX_HEDGE_AFTER: Micros = ms(40);
/// A new owner asks a source for its votes again after this time.
pub const VOTE_TRANSFER_RETRY_AFTER: Micros = ms(300);
/// A transfer of votes is forgotten once repair has not asked about it for this long.
pub const VOTE_TRANSFER_KEPT_FOR: Micros = ms(2_000);

const _: () = assert!(SILENT_AFTER.0 < UNCOMMITTED_MAX.0, "a dead leader is silent before the nudge");
const _: () = assert!(UNCOMMITTED_MAX.0 < NUDGED_FOR.0, "the next nudge comes before the last has expired");
const _: () =
    assert!(HEARTBEAT_EVERY.0 < VOTE_WITHHELD_FOR.0, "a step is sent again while a vote is withheld");
const _: () = assert!(VOTE_TRANSFER_RETRY_AFTER.0 < VOTE_TRANSFER_KEPT_FOR.0);
const _: () = assert!(SILENT_AFTER.0 < FETCH_TIMEOUT.0, "silence ends a fetch before its timeout does");

// --- Catching up ---

/// An owner is behind once it has lacked a committed step for this long.
pub const LACKING_MAX: Micros = ms(10_000);
/// An owner whose disk has taken no step for so long will not catch up by steps.
pub const STALLED_AFTER: Micros = ms(5_000);
/// An owner has caught up once a round has fetched for less than this.
pub const CATCH_UP_ROUND_MAX: Micros = ms(2_000);
/// It asks the other owners again after this time at first, unless it is fetching.
pub const CATCH_UP_ASK_EVERY: Micros = ms(300);
/// Pages grow while they take at most this much longer than the smallest ones, and shrink at twice as much.
pub const PAGE_TIME: Micros = ms(50);
/// An owner that is far behind waits so long for a page from a source that is silent, but not down.
pub const PAGE_OVERDUE_AFTER: Micros = ms(1_000);
/// The page size is reset to its minimum when no page has arrived for this long.
pub const PAGE_SIZE_KEPT_FOR: Micros = ms(2_000);
/// The rate of a transfer is taken over this time, or up to twice as much.
pub const RATE_WINDOW: Micros = ms(5_000);

const _: () = assert!(3 * CATCH_UP_ASK_EVERY.0 < CATCH_UP_ROUND_MAX.0, "a round outlasts lost questions");
const _: () = assert!(CATCH_UP_ROUND_MAX.0 < LACKING_MAX.0, "an owner that has caught up is not behind");
const _: () = assert!(2 * PAGE_TIME.0 < SILENT_AFTER.0, "a page silences no peer");
const _: () = assert!(FETCH_BACKOFF.0 < PAGE_SIZE_KEPT_FOR.0, "a throttled copy keeps its size of pages");

// --- Requests ---

/// The longest time that the next request of a busy journal waits for more transactions.
pub const GATHER_MAX: Micros = ms(1);
/// The longest random pause before owners are asked again that have all declined a request.
pub const REQUEST_BACKOFF_MAX: Micros = ms(10);
/// The shortest such pause.
pub const REQUEST_BACKOFF_MIN: Micros = ms(1);
/// A leader gives a request up this much earlier than its clients do, so that they hear the reason.
pub const DECLINE_MARGIN: Micros = ms(40);
/// How long a request passes over an owner that has declined it.
pub const PASSED_OVER_FOR: Micros = ms(300);
/// A leader that is still heard after this time has a majority. Otherwise it would have declined the request.
pub const LEADER_WORKS_AFTER: Micros = ms(300);
/// Long work is dropped if its client has hung up and it has not begun after this time. A client that has
/// only closed its own side of the connection looks the same, and gets its answer from a node that is not
/// busy.
pub const ABANDONED_AFTER: Micros = ms(100);
/// A leader keeps a request for at least this long after its node was last heard.
pub const REQUEST_KEPT_MIN: Micros = ms(500);
/// A leader takes a request this long after its deadline, for it may not know the sender's clock offset yet.
pub const REQUEST_LATE_MAX: Micros = ms(4_000);
/// How long a request that needs the time waits for the clocks of the owners.
pub const CLOCKS_AWAITED_FOR: Micros = ms(150);
/// How long the answers of an applied step are kept for a request that comes again.
pub const ANSWERS_KEPT_FOR: Micros = ms(5_000);
/// The lower bound of [`wait_max`].
const WAIT_MAX_MIN: Micros = ms(30_000);

/// The longest time for which work renews a request, given the time budget of a transaction.
pub fn wait_max(transaction_time: Micros) -> Micros {
    Micros(6 * transaction_time.0).max(WAIT_MAX_MIN)
}

const _: () = assert!(REQUEST_BACKOFF_MIN.0 <= REQUEST_BACKOFF_MAX.0);
const _: () = assert!(TICK_EVERY.0 < DECLINE_MARGIN.0, "a leader sees a deadline before the client does");
const _: () = assert!(
    SILENT_AFTER.0 + TICK_EVERY.0 < LEADER_WORKS_AFTER.0,
    "a leader without a majority declines before it counts as working"
);
const _: () = assert!(
    LEADER_BEHIND_MAX.0 + TICK_EVERY.0 < LEADER_WORKS_AFTER.0,
    "a leader that is behind declines before it counts as working"
);
const _: () = assert!(
    SILENT_AFTER.0 + HEARTBEAT_EVERY.0 < REQUEST_KEPT_MIN.0,
    "a leader drops no request of a node that is not silent"
);
const _: () = assert!(CLOCKS_AWAITED_FOR.0 < REQUEST_KEPT_MIN.0, "a request outlasts its wait for clocks");
const _: () = assert!(
    SILENT_AFTER.0 + PASSED_OVER_FOR.0 < ANSWERS_KEPT_FOR.0,
    "the next leader still has the answers when a request moves on to it"
);

// --- Execution ---

/// A transaction that takes longer on a data thread is rolled back, and begun again as a job.
pub const IN_PLACE_TIME: Micros = ms(5);
/// The same limit for a transaction of a job that is not its first. A job takes no further one after this
/// time.
pub const IN_JOB_TIME: Micros = ms(50);
/// No step begins once steps have taken this much of a turn.
pub const TURN_TIME: Micros = ms(10);
/// After one transaction has missed memory, others are expected to miss it for this long.
pub const COLD_FOR: Micros = ms(500);

const _: () = assert!(IN_PLACE_TIME.0 <= TURN_TIME.0, "a turn has room for a transaction");
const _: () = assert!(IN_PLACE_TIME.0 < IN_JOB_TIME.0, "a job has more time than the data thread");
const _: () = assert!(TURN_TIME.0 + IN_PLACE_TIME.0 < HEARTBEAT_EVERY.0, "steps delay no heartbeat for long");

// --- Upkeep and migration ---

/// How often a journal is swept in which keys keep expiring.
pub const SWEEP_EVERY: Micros = ms(1_000);
/// After this time an import no longer counts as under way, and takes its next turn after all the others.
pub const IMPORT_TIMEOUT: Micros = ms(2_000);
/// The request time of one slice of an index, and the pause after a slice that has failed.
pub const INDEX_SLICE_TIME: Micros = ms(3_000);

// --- Blocked clients and the change feed ---

/// How often the first waiter of a key looks at it, in case a wake-up was lost.
pub const WAITER_POLL_EVERY: Micros = ms(1_000);
/// The next waiter looks this long after a wake-up, for the woken ones may not have taken the elements.
pub const WAITER_POLL_AFTER_WAKE: Micros = ms(50);
/// How long an owner tells another node about a key. Each poll renews that.
pub const WATCHED_FOR: Micros = ms(3_000);
/// How often a listener polls the owners for their last index.
pub const FEED_POLL_EVERY: Micros = ms(500);
/// The longest time for which a client may miss a change without knowing.
pub const FEED_UNCONFIRMED_MAX: Micros = ms(5_000);
/// The feed goes on for this long after it was last wanted, since clients reconnect.
pub const FEED_LINGER: Micros = ms(5_000);
/// How long an owner keeps changes, and counts a node as a listener after its last poll.
pub const FEED_BACKLOG_KEPT_FOR: Micros = ms(6_000);

const _: () = assert!(2 * WAITER_POLL_EVERY.0 < WATCHED_FOR.0, "a watch outlasts one lost poll");
const _: () = assert!(2 * FEED_POLL_EVERY.0 < FEED_UNCONFIRMED_MAX.0, "the feed outlasts one lost poll");
const _: () = assert!(
    FEED_UNCONFIRMED_MAX.0 + FEED_POLL_EVERY.0 < FEED_BACKLOG_KEPT_FOR.0,
    "a listener gives up before the owners forget what it has missed"
);
