//! The script of a run: what is done to a world and when, as text such as `at 3.25s stop n2 power`.
//!
//! A script is the whole of a run's faults, so that a failing one can be printed, shrunk by deleting lines and opened
//! in the page. What happens to single messages and disk calls is drawn from the world's seed under the rates that the
//! script sets.
//!
//! ```text
//! at TIME start NODE                     a node process begins (n0 bootstraps, others join)
//! at TIME stop NODE kill|power           it ends; `power` loses or tears what was not synced
//! at TIME wipe NODE                      power loss, and its disk is gone
//! at TIME rot NODE                       power loss, and one bit of its log has changed
//! at TIME damage NODE                    bits change in all its tables, and it runs on
//! at TIME snapshot NODE                  its disk is copied
//! at TIME restore NODE                   power loss, and its disk is put back from that copy
//! at TIME mount NODE NUMBER|empty        power loss, and it gets its copy of that number, counted from 0, or an empty folder.
//!                                        A run with this line is judged by `Told`, `Kept` and `Exit`
//! at TIME bootstrap NODE                 it starts with `--bootstrap`
//! at TIME pause NODE | resume NODE       as SIGSTOP and SIGCONT
//! at TIME cut NODE NODE                  messages from the first to the second vanish
//! at TIME join NODE NODE                 they arrive again
//! at TIME clock NODE MILLISECONDS        its wall clock is off by so much from now on
//! at TIME disk NODE ok|slow|full         its disk's mood
//! at TIME network loss=N dup=N late=N reorder=0|1   per mille of messages
//! at TIME slow NODE MILLISECONDS         its messages take so much longer, both ways; 0 ends it
//! at TIME lose NODE N                    N of a thousand of its messages are lost, both ways; 0 ends it
//! at TIME drain NODE                     it is to leave: it hands over what it holds, and ends
//! at TIME remove NODE                    it loses power for good, and the others take its place
//! at TIME replace NODE NODE              the second takes the place of the first as soon as it has joined
//! at TIME zone NODE NUMBER               it stands in that zone: copies are spread over zones. A new node joins with it
//! at TIME lead NODE NUMBER|none          that node is asked once that the owners in that zone lead
//! at TIME load OPS                       clients ask so often a second; 0 rests
//! at TIME put NODE KEY VALUE [seen=G] [w=N] [ttl=MS]   a guest asks that node; `seen` is the number of an earlier
//! at TIME del NODE KEY [seen=G] [w=N]                  get whose context goes along; guests' requests are counted
//! at TIME get NODE KEY [r=N]                           from 0. Bytes that are no printable ASCII are %41
//! at TIME call NODE CONNECTION WORD…     a guest sends a Redis command on a connection, such as c0
//! at TIME disconnect CONNECTION          it closes that connection
//! at TIME power                          all nodes lose power at once
//! at TIME heal                           every fault ends, every stopped node starts
//! at TIME operator                       from now on an operator runs the commands that the lists of problems name. It says
//!                                        that the run loses more than its quorums tolerate
//! at TIME sync NODE MILLISECONDS         each of its syncs takes so much longer; 0 ends it
//! at TIME hang NODE log|reads            its writes and syncs, or its reads of tables, do not end before healing
//! at TIME disk NODE low                  its disk has little more than three quarters of its reserve left
//! at TIME disk NODE small                its disk has half of its reserve left, so no data can move to it
//! at TIME settled                        if all owners run: no partition moves now, and until healing no request lacks its quorum
//! at TIME narrow BYTES                   each node receives so many bytes a millisecond, in order; 0 ends it
//! at TIME progress MILLISECONDS          until healing, requests with a majority have to succeed within that time.
//!                                        A strong keyspace has steady clients if its script has this line
//! at TIME patient                        connected clients wait through pauses, so `progress` lets none of their requests fail
//! at TIME journals N                     the steady clients spread their keys over so many hash tags
//! at TIME burst N                        they send so many writes at once
//! at TIME work MILLISECONDS              one of them runs scripts that work for so long; 0 ends it
//! at TIME turns MICROSECONDS             nodes gather their inputs for up to so long; 0 ends it
//! at TIME protocol NODE 5|6|7|8          from its next start on, it plays the release before (5), or this build
//! at TIME fill N                         the steady clients write N keys of 2,000 random bytes, one every 2 ms
//! at TIME size NODE BYTES                its disk has that size
//! at TIME room NODE BYTES                another program leaves so many bytes of that disk for moves
//! at TIME moved                          with the balanced placement: no partition moves now, or waits to
//! at TIME plan NODE NODE                 an operator reads at the first the plan of the second's drain, and agrees only to that
//! at TIME await NODE|all                 the rest of the script is put off until that node is ready, or until all that run
//!                                        are ready and hear each other. With this line `progress` lets no request fail
//! at 0s clients HABIT                    the clients are stubborn, hasty, repeating or deleting
//! at 0s pipelines                        further connections pipeline commands, transactions and flushes
//! at 0s listen                           further clients follow the changes of a strong keyspace, at every node
//! at 0s cluster-port NODE                it has a port for clients of Redis Cluster, and those of `pipelines` are such
//! at 0s backups                          backups are made while clients ask, and one when the cluster has settled
//! at 0s functions                        further clients change function libraries and call their functions
//! at 0s transfers                        further connections move money among accounts of several slots
//! at TIME allow-split DATABASES          from now on all nodes have that setting: `all`, `none`, or numbers with commas
//! at 0s single                           the cluster is founded with its first strong keyspace single
//! at 0s ring TOKENS                      it is founded with the placement `ring`
//! at 0s cache BYTES                      further clients create a cache of that size, overfill it, and let fields expire
//! at 5s limits BYTES soonest|random      the cache gets that size, or none with 0, and that policy
//! at 5s lag MS                           an owner of that cache stores topologies so late; 0 ends it
//! at TIME lag NODE MS                    that node does
//! at 0s collections                      further clients change large collections in the single keyspace 7, and walk over it
//! at TIME shard|rehearse|cancel NUMBER   an operator asks for that stage of sharding a single keyspace, until it is reached
//! ```

mod action;
mod text;
mod word;

pub(crate) use action::RELEASE_BEFORE;
pub use action::{Action, ConnectionNumber, DiskMood, GuestAsk, GuestNumber, Habit, NetworkRates, NodeIndex};
pub use text::{ScriptError, ScriptProblem};

use crate::base::{Micros, Order};
use crate::command::AllowSplit;
use alloc::vec::Vec;

/// Whether this build simulates backups, sharding, functions and transfers. The npm package offers none of them, and its module has a limit on its size.
pub(crate) const HAS_SERVER_PROFILES: bool = !cfg!(target_family = "wasm");
/// Most lines of a script: far beyond any run, so that a wrong file is refused before it fills memory.
pub const SCRIPT_LINES_MAX: usize = 10_000;
/// Most calls of a script. They do not count toward [`SCRIPT_LINES_MAX`].
pub(crate) const CALL_LINES_MAX: usize = 200_000;
/// Most nodes of a world.
pub const NODE_COUNT_MAX: u8 = 128;
/// Longest that a message can be held back by [`Action::Slow`]: beyond any patience already.
pub const SLOW_MS_MAX: u32 = 60_000;

/// One line of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// When, from the world's start.
    pub at: Micros,
    /// What.
    pub action: Action,
}

/// What is done to a world and when, in order of time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Script {
    /// In order of time; those of one time in the order in which they are done.
    pub lines: Vec<Line>,
}

impl Script {
    /// The placement with which the cluster is founded.
    pub fn placement(&self) -> crate::ring::Placement {
        let token_count = self.lines.iter().find_map(|line| match line.action {
            Action::Ring(count) => Some(count.min(crate::ring::TOKEN_COUNT_MAX)),
            _ => None,
        });
        crate::ring::Placement::with_tokens(token_count.unwrap_or(0))
    }

    /// Gives all nodes that `--allow-split` for the whole run.
    pub fn set_allow_split(&mut self, databases: AllowSplit) {
        self.lines.retain(|line| !matches!(line.action, Action::AllowSplit(_)));
        if databases != AllowSplit::NONE {
            self.lines.insert(0, Line { at: Micros(0), action: Action::AllowSplit(databases) });
        }
    }

    /// The `--allow-split` with which the nodes begin.
    pub fn allow_split(&self) -> AllowSplit {
        let first = self.lines.iter().take_while(|line| line.at == Micros(0));
        first.fold(
            AllowSplit::NONE,
            |set, line| if let Action::AllowSplit(own) = line.action { own } else { set },
        )
    }

    /// Whether any line has such an action.
    pub(crate) fn has(&self, is_such: impl Fn(&Action) -> bool) -> bool {
        self.lines.iter().any(|line| is_such(&line.action))
    }

    /// Whether it has the line `await`.
    pub(crate) fn awaits(&self) -> bool {
        self.has(|action| matches!(action, Action::Await(_)))
    }

    /// Whether it breaks something and does not heal it afterwards. Told from the script alone, so that a replay is judged
    /// like the run that it repeats.
    pub fn leaves_faults(&self) -> bool {
        let healed = self.lines.iter().rposition(|line| matches!(line.action, Action::Heal));
        self.lines[healed.map_or(0, |at| at + 1)..].iter().any(|line| line.action.is_fault())
    }
    /// Adds an action.
    pub fn push(&mut self, at: Micros, action: Action) {
        self.lines.push(Line { at, action });
    }
    /// Orders the lines by time; those of one time keep their order.
    pub fn sort(&mut self) {
        self.lines.order_by_key(|line| line.at);
    }
    /// When the last line is done.
    pub fn end(&self) -> Micros {
        self.lines.last().map_or(Micros(0), |line| line.at)
    }
}
