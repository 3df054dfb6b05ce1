//! Every fixed duration of the journals and their transport. Twelve are chosen, and the others follow from them.
//!
//! No safety rule depends on a duration. A wrong one makes requests slow or lets them fail, and loses no
//! write. Round trips and the time to transfer large messages are added where these are used.

use crate::base::Micros;

const fn times(count: u64, duration: Micros) -> Micros {
    Micros(count * duration.0)
}

const fn part(count: u64, duration: Micros) -> Micros {
    Micros(duration.0 / count)
}

const fn sum(first: Micros, second: Micros) -> Micros {
    Micros(first.0 + second.0)
}

// --- The chosen durations ---

/// The longest time that the next request of a busy journal waits for more transactions.
pub const GATHER_MAX: Micros = Micros::from_millis(1);
/// Each entry of a heartbeat's list delays the next list by this much, which keeps lists below 6 KB a second.
pub const HEARTBEAT_ENTRY_TIME: Micros = Micros::from_millis(2);
/// The shortest delay before a read asks a second peer.
pub const HEDGE_MIN: Micros = Micros::from_millis(3);
/// A transaction that takes longer on a data thread is rolled back, and begun again as a job.
pub const IN_PLACE_TIME: Micros = Micros::from_millis(5);
/// How often a request, a leader and the transport look at what they are waiting for.
pub const TICK_EVERY: Micros = Micros::from_millis(20);
/// A peer that owes an answer is silent after this time without a message. A failover takes about as long.
pub const SILENT_AFTER: Micros = Micros::from_millis(200);
/// How often work is done or tried again for which no client waits.
const BACKGROUND_EVERY: Micros = Micros::from_secs(1);
/// An owner has caught up once a round has fetched for less than this.
pub const CATCH_UP_ROUND_MAX: Micros = Micros::from_secs(2);
/// How long a node keeps what a peer may come back for, or has last reported.
const KEPT_FOR: Micros = Micros::from_secs(5);
/// A disk counts as hung after this time, however slow it has been before.
pub const DISK_HUNG_AFTER_MAX: Micros = Micros::from_secs(5);
/// The longest time for which a client of the change feed may miss a change without knowing.
pub const FEED_UNCONFIRMED_MAX: Micros = Micros::from_secs(5);
/// The lower bound of [`wait_max`].
const WAIT_MAX_MIN: Micros = Micros::from_secs(30);

/// The longest time for which work renews a request, given the time budget of a transaction.
pub fn wait_max(transaction_time: Micros) -> Micros {
    times(6, transaction_time).max(WAIT_MAX_MIN)
}

// --- Transport ---

/// A peer that owes an answer gets a heartbeat after this time, and then at this interval.
pub const HEARTBEAT_EVERY: Micros = times(2, TICK_EVERY);
/// A flight of chunks should pass its link in this time, so that it holds up at most one heartbeat.
pub const FLIGHT_TIME: Micros = HEARTBEAT_EVERY;
/// How long a flight counts as proof of its link's rate.
pub const FLIGHT_COUNTS_FOR: Micros = BACKGROUND_EVERY;
/// A shard that is called this much later than it has asked for was paused. A shorter delay silences no peer.
pub const PAUSE_MIN: Micros = part(2, SILENT_AFTER);
/// A peer is silent once it has called itself degraded for this long.
pub const DEGRADED_GRACE: Micros = part(4, SILENT_AFTER);
/// After this time a node has noticed a silent peer and acted, so a question to it can be repeated.
const NOTICED_AFTER: Micros = sum(SILENT_AFTER, PAUSE_MIN);
/// After this time a second peer has been tried too.
const FAILED_OVER_AFTER: Micros = sum(NOTICED_AFTER, SILENT_AFTER);
/// The measured delay of a heartbeat counts for this long, and is capped at this much.
pub const HEARTBEAT_DELAY_KEPT_FOR: Micros = times(10, SILENT_AFTER);
/// The chunks for a peer are dropped once it has been overdue for this long.
pub const OUTGOING_CHUNKS_KEPT_FOR: Micros = times(10, SILENT_AFTER);
/// An incomplete message is dropped this long after its last chunk.
pub const INCOMING_CHUNKS_KEPT_FOR: Micros = KEPT_FOR;
/// The delay before a second peer is asked, while nothing is known of the first.
pub const HEDGE_FIRST: Micros = TICK_EVERY;
/// The upper bound of that delay once it is learned from the peer's answers.
pub const HEDGE_MAX: Micros = part(4, SILENT_AFTER);
/// How long a peer ranks last after it was waited for in vain.
pub const PEER_SLOW_FOR: Micros = FAILED_OVER_AFTER;
/// How long a peer's disk counts as full after it has refused a write.
pub const PEER_FULL_FOR: Micros = KEPT_FOR;

const _: () = assert!(4 * HEARTBEAT_EVERY.0 <= SILENT_AFTER.0, "a few lost heartbeats silence no peer");
const _: () = assert!(HEARTBEAT_EVERY.0 < DEGRADED_GRACE.0, "a heartbeat can clear the mark in time");
const _: () = assert!(SILENT_AFTER.0 < DISK_HUNG_AFTER_MAX.0, "a slow disk has longer than a fast one");
const _: () = assert!(HEDGE_MIN.0 <= HEDGE_FIRST.0 && HEDGE_FIRST.0 <= HEDGE_MAX.0);
const _: () = assert!(
    SILENT_AFTER.0 + OUTGOING_CHUNKS_KEPT_FOR.0 < INCOMING_CHUNKS_KEPT_FOR.0,
    "the receiver keeps its chunks for as long as the sender may resume"
);

// --- Paxos ---

/// A leader that has been behind for this long lets another owner try.
pub const LEADER_BEHIND_MAX: Micros = times(3, part(4, SILENT_AFTER));
/// An owner nudges a leader once it has held an uncommitted step for this long without news.
pub const UNCOMMITTED_MAX: Micros = FAILED_OVER_AFTER;
/// How long a leader works on steps for which no client waits. The next nudge comes before that is over.
pub const NUDGED_FOR: Micros = times(2, UNCOMMITTED_MAX);
/// A leader hands a journal back to the first owner once no request has passed an owner over for this long.
pub const HAND_BACK_AFTER: Micros = KEPT_FOR;
/// An acceptor with a low disk withholds its vote for this long. If the step still comes, the vote is needed.
pub const VOTE_WITHHELD_FOR: Micros = NOTICED_AFTER;
/// A read asks the remaining owners after this time. After the same time again it goes into a step.
pub const READ_INDEX_HEDGE_AFTER: Micros = HEARTBEAT_EVERY;
/// A new owner asks a source for its votes again after this time.
pub const VOTE_TRANSFER_RETRY_AFTER: Micros = NOTICED_AFTER;
/// A transfer of votes is forgotten once repair has not asked about it for this long.
pub const VOTE_TRANSFER_KEPT_FOR: Micros = times(2, BACKGROUND_EVERY);

// --- Catching up ---

/// A fetch is given up after this time if its source is heard and sends no page.
pub const FETCH_TIMEOUT: Micros = times(2, DISK_HUNG_AFTER_MAX);
/// The pause after a disk had no room for what was fetched.
pub const FETCH_BACKOFF: Micros = BACKGROUND_EVERY;
/// An owner is behind once it has lacked a committed step for this long.
pub const LACKING_MAX: Micros = FETCH_TIMEOUT;
/// An owner whose disk has taken no step for so long will not catch up by steps.
pub const STALLED_AFTER: Micros = DISK_HUNG_AFTER_MAX;
/// An owner that is behind asks the others again after this time, unless it is fetching.
pub const CATCH_UP_ASK_EVERY: Micros = NOTICED_AFTER;
/// Pages grow while they take at most this long beside the round trip, and shrink at twice as much.
pub const PAGE_TIME: Micros = SILENT_AFTER;
/// The rate of a transfer is taken over this time, or up to twice as much.
pub const RATE_WINDOW: Micros = times(5, BACKGROUND_EVERY);

const _: () = assert!(3 * CATCH_UP_ASK_EVERY.0 < CATCH_UP_ROUND_MAX.0, "a round outlasts lost questions");
const _: () = assert!(CATCH_UP_ROUND_MAX.0 < LACKING_MAX.0, "an owner that has caught up is not behind");

// --- Requests ---

/// The shortest random pause before owners are asked again that have all declined a request.
pub const REQUEST_BACKOFF_MIN: Micros = GATHER_MAX;
/// The longest such pause.
pub const REQUEST_BACKOFF_MAX: Micros = part(2, TICK_EVERY);
/// A leader gives a request up this much earlier than its clients do, so that they hear the reason.
pub const DECLINE_MARGIN: Micros = times(2, TICK_EVERY);
/// How long a request passes over an owner that has declined it.
pub const PASSED_OVER_FOR: Micros = NOTICED_AFTER;
/// A leader that is still heard after this time has a majority. Otherwise it would have declined the request.
pub const LEADER_WORKS_AFTER: Micros = NOTICED_AFTER;
/// Long work is dropped if its client has hung up and it has not begun after this time. A client that has
/// only closed its own side of the connection looks the same, and gets its answer from a node that is not
/// busy.
pub const ABANDONED_AFTER: Micros = PAUSE_MIN;
/// A leader keeps a request for at least this long after its node was last heard.
pub const REQUEST_KEPT_MIN: Micros = FAILED_OVER_AFTER;
/// How long a request that needs the time waits for the clocks of the owners.
pub const CLOCKS_AWAITED_FOR: Micros = LEADER_BEHIND_MAX;
/// How long the answers of an applied step are kept for a node that is up.
pub const ANSWERS_KEPT_FOR: Micros = KEPT_FOR;
/// A leader takes a request this long after its deadline, for it may not know the sender's clock offset yet.
pub const REQUEST_LATE_MAX: Micros = times(4, BACKGROUND_EVERY);

const _: () = assert!(REQUEST_BACKOFF_MIN.0 <= REQUEST_BACKOFF_MAX.0);
const _: () = assert!(
    FAILED_OVER_AFTER.0 < ANSWERS_KEPT_FOR.0,
    "the next leader still has the answers when a request moves on to it"
);

// --- Execution ---

/// No step begins once steps have taken this much of a turn.
pub const TURN_TIME: Micros = times(2, IN_PLACE_TIME);
/// The same behind a step that has swept. No client waits for a sweep, but one that takes several turns waits
/// for the sweeps of each.
pub const SWEEP_TURN_TIME: Micros = Micros::from_millis(1);
/// The limit for a transaction of a job that is not its first. A job takes no further one after this time.
pub const IN_JOB_TIME: Micros = times(10, IN_PLACE_TIME);

const _: () = assert!(TURN_TIME.0 + IN_PLACE_TIME.0 < HEARTBEAT_EVERY.0, "steps delay no heartbeat for long");

// --- Upkeep and migration ---

/// How often a journal is swept in which keys keep expiring.
pub const SWEEP_EVERY: Micros = BACKGROUND_EVERY;
/// After this time an import no longer counts as under way, and takes its next turn after all the others.
pub const IMPORT_TIMEOUT: Micros = times(2, NUDGED_FOR);
/// The request time of one slice of an index, and the pause after a slice that has failed.
pub const INDEX_SLICE_TIME: Micros = times(3, BACKGROUND_EVERY);

// --- Blocked clients and the change feed ---

/// How often the first waiter of a key looks at it, in case a wake-up was lost.
pub const WAITER_POLL_EVERY: Micros = BACKGROUND_EVERY;
/// The next waiter looks this long after a wake-up, for the woken ones may not have taken the elements.
pub const WAITER_POLL_AFTER_WAKE: Micros = HEDGE_MAX;
/// How long an owner tells another node about a key. Each poll renews that, and one may get lost.
pub const WATCHED_FOR: Micros = times(3, WAITER_POLL_EVERY);
/// The reply to a push waits at most this long for the blocked clients of its key.
pub const HANDOVER_MAX: Micros = BACKGROUND_EVERY;
/// How often a listener polls the owners for their last index.
pub const FEED_POLL_EVERY: Micros = part(10, FEED_UNCONFIRMED_MAX);
/// The feed goes on for this long after it was last wanted, since clients reconnect.
pub const FEED_LINGER: Micros = KEPT_FOR;
/// How long an owner keeps changes, and counts a node as a listener after its last poll. A listener gives up
/// before the owners forget what it has missed.
pub const FEED_BACKLOG_KEPT_FOR: Micros = sum(FEED_UNCONFIRMED_MAX, times(2, FEED_POLL_EVERY));

// --- Sharding ---

/// The copier asks for a pause once a round takes less than this.
pub const COPY_ROUND_MAX: Micros = SILENT_AFTER;
/// The copier reads pages for this long before it rests.
pub const COPY_BURST: Micros = Micros::from_millis(100);
/// Its longest rest.
pub const COPY_REST_MAX: Micros = BACKGROUND_EVERY;
/// The copier repeats a call that has failed after this time.
pub const COPY_RETRY_AFTER: Micros = PAUSE_MIN;
/// The request time of the copier's calls.
pub const COPY_CALL_TIME: Micros = KEPT_FOR;
/// Clients are served for at least this long between two pauses.
pub const BETWEEN_PAUSES_MIN: Micros = BACKGROUND_EVERY;
