//! How much each checker has judged. A checker whose conditions are never met passes every run, and only its
//! count shows that.

use crate::sim::verdict::Checker;

macro_rules! checks {
    ($($name:ident, $promise:ident, $what:literal;)+) => {
        /// A checker. Several of them guard one promise.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Check {
            $(#[doc = concat!("Counts ", $what, ".")] $name,)+
        }

        impl Check {
            /// All checkers, in the order of their promises.
            pub const ALL: &[Check] = &[$(Check::$name,)+];

            /// Returns the promise that it mainly guards.
            pub fn promise(self) -> Checker {
                [$(Checker::$promise,)+][self as usize]
            }

            /// Says what it counts.
            pub fn unit(self) -> &'static str {
                [$($what,)+][self as usize]
            }
        }
    };
}

checks! {
    Order, C1, "operations on strong keys, searched for an order";
    Pipelines, C1, "pipelined commands, searched for one order";
    Redirections, C1, "commands that followed a redirected one of their slot";
    Paxos, C1, "promises, proposals, votes and decisions";
    Remembered, C1, "owners, searched for forgotten requests";
    Ledger, C1, "answers about a bank's ledger";
    Transfers, C1, "transfers and audits over several slots";
    Watch, C1, "commits whose watched key had changed";
    Walks, C1, "walks over a keyspace that is being sharded";
    Preflight, C1, "commands whose count in the preflight was held against the rehearsal";
    Functions, C1, "calls of functions, held against the changes of their libraries";
    Switches, C2, "switches whose targets were compared with their source";
    Jobs, C2, "jobs of queues";
    Deliveries, C2, "entries of a stream with consumer groups";
    Cache, C2, "transactions in a cache";
    Feed, C2, "writes that a live change feed has told";
    Sessions, C2, "keys of a lone node whose clock jumps";
    Quorums, C2, "quorums of finished requests";
    StaleReads, C2, "reads held against an acknowledged write";
    AbsentReads, C2, "reads that found nothing";
    DeleteCounts, C2, "counts of deletes";
    Abandoned, C2, "writes that a client gave up on";
    KeyOrder, C2, "pipelined commands on available keys";
    LeftBehind, C2, "writes that a closed connection left behind";
    LostWrites, C2, "acknowledged writes, held against the final disks";
    Backups, C2, "keys of complete backups";
    Salvage, C2, "keys that had survived on some disk";
    Refills, C2, "steps by which a damaged node gave up its data";
    Expiry, C2, "turns of nodes that have removed expired values";
    Zombies, C3, "final keys, searched for deleted values";
    Inventions, C3, "values that were read, traced to their writes";
    Convergence, C4, "final disks";
    Held, C7, "acknowledgements held against a disk at its restart";
    Reporters, C8, "members that were marked down";
    Topologies, C9, "topologies that were adopted";
    Gate, C9, "raises of the peer protocol";
    Zones, C9, "moves of partitions among zones";
    Plans, C9, "drains that were bound to a plan";
    Bounds, C10, "queues of a node after its turn";
    Determinism, C11, "runs that were repeated";
    Healed, C12, "operations after healing";
    Masters, C12, "slots, followed through the redirections of all nodes";
    LowDisks, C12, "refusals on low disks";
    Settled, C12, "operations beside a join that cannot finish";
    Room, C12, "turns of nodes with little room for moves";
    Moves, C12, "moves that had waited for room, and had to end";
    Invariants, Invariant, "checks of a node's own structures";
    Progress, Progress, "requests under lasting faults";
    Readiness, Progress, "waits for nodes that have to become ready";
    FalseAlarms, Told, "turns of nodes that must not be accused";
    Told, Told, "turns of nodes that a witness has spoken to";
    Kept, Kept, "keys that had to survive or stay deleted";
    Exit, Exit, "clusters that an operator had to bring back";
}

/// The counts of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counts([u64; Check::ALL.len()]);

impl Counts {
    pub(super) const NONE: Counts = Counts([0; Check::ALL.len()]);

    /// Returns how much a checker has judged.
    pub fn of(&self, check: Check) -> u64 {
        self.0[check as usize]
    }

    pub(crate) fn add(&mut self, check: Check, count: usize) {
        self.0[check as usize] += count as u64;
    }
}
