//! Profiles: the kinds of runs. Each turns a seed into options and a script that stress one part of the store.

use super::bug_scenes::{bug_of, options_for, script_for};
use super::hazards::Hazard;
use super::nemesis::{default_script, with_ring, with_turns};
use super::size::wait_for_forming;
use crate::sim::checkers::Check;
use crate::sim::options::Options;
use crate::sim::script::{HAS_SERVER_PROFILES, NODE_COUNT_MAX, Script};
use alloc::{format, string::String};

/// The main checkers of an available keyspace.
const AVAILABLE: &[Check] = &[Check::StaleReads, Check::LostWrites, Check::Zombies, Check::Held];

/// A kind of run.
#[derive(Debug, Clone, Copy)]
pub struct Profile {
    /// What command lines call it.
    pub name: &'static str,
    /// What its runs have, for help texts.
    pub summary: &'static str,
    source: Source,
}

#[derive(Debug, Clone, Copy)]
enum Source {
    /// The options say it all.
    Options(fn(u64) -> Options, &'static [Check]),
    /// The script has faults that options cannot name.
    Hazard(Hazard),
    /// Some seeds have such faults.
    Queues,
    /// The scenes of the named bugs take turns.
    BugScenes,
    /// Runs of other profiles, with backups.
    Backups,
    /// Runs of `strong`, with clients of Redis Cluster.
    Cluster,
    /// Runs of `strong`, in which single keyspaces are sharded.
    Sharding,
    /// Runs of `strong`, in which function libraries change.
    Functions,
    /// Runs of `strong`, with transactions over several slots.
    Transfers,
}

impl Profile {
    /// All profiles, the default one first.
    pub const ALL: &[Profile] = &[
        Profile::of(
            "default",
            "an available database under crashes, cuts and lost messages",
            Options::drawn,
            AVAILABLE,
        ),
        Profile::of(
            "many-pages",
            "two databases with many pages of keys, and rolling restarts",
            Options::many_pages,
            AVAILABLE,
        ),
        Profile::of(
            "late-trees",
            "nodes that build their trees while they serve",
            Options::late_trees,
            AVAILABLE,
        ),
        Profile::of(
            "collecting",
            "garbage collection, far sooner than on a server",
            Options::collecting,
            AVAILABLE,
        ),
        Profile::of("leaving", "nodes that leave, are replaced, or get zones", Options::leaving, AVAILABLE),
        Profile::of(
            "strong",
            "a strong database",
            Options::strong,
            &[Check::Order, Check::Paxos, Check::Ledger],
        ),
        Profile::of(
            "filling",
            "disks that are down to their reserve, often all at once",
            Options::filling,
            &[Check::LowDisks],
        ),
        Profile::with(
            "joins",
            "new nodes that are unreachable, die, or have too small a disk",
            Hazard::Joins,
        ),
        Profile::with("clocks", "clocks that jump by hours, either way", Hazard::Clocks),
        Profile::with("away", "members that are away while others fail", Hazard::Away),
        Profile::with("old-folders", "data folders that are put back from snapshots", Hazard::OldFolders),
        Profile::with(
            "lost-disks",
            "two lost disks, and an operator who follows the list of problems",
            Hazard::LostDisks,
        ),
        Profile {
            name: "queues",
            summary: "job queues of lists and hashes, with blocking pops",
            source: Source::Queues,
        },
        Profile::with(
            "slow",
            "a strong database that has to make progress under lasting faults",
            Hazard::Slow,
        ),
        Profile::with(
            "folders",
            "nodes that start with any folder that they ever had, in any order",
            Hazard::Folders,
        ),
        Profile::with(
            "caches",
            "a database that evicts, fields of hashes that expire, and clients that follow changes",
            Hazard::Caches,
        ),
        Profile {
            name: "bug-scenes",
            summary: "the faults and clients that each named bug needs, without the bug",
            source: Source::BugScenes,
        },
        Profile::with(
            "pipelines",
            "connections that pipeline commands, transactions and flushes, and hang up",
            Hazard::Pipelines,
        ),
        Profile::with(
            "large",
            "restarts, joins and refills while copies of a journal take long",
            Hazard::Large,
        ),
        Profile::with("stalls", "nodes that pause for up to 10 s while their clients wait", Hazard::Stalls),
        Profile::with(
            "moves",
            "nodes that come and go among zones and small disks, and two operators at once",
            Hazard::Moves,
        ),
        Profile::with("damage", "damaged tables on one owner, or on two", Hazard::Damage),
        Profile {
            name: "backups",
            summary: "backups of available, strong and single databases under faults",
            source: Source::Backups,
        },
        Profile {
            name: "cluster",
            summary: "clients of Redis Cluster that pipeline and follow redirections",
            source: Source::Cluster,
        },
        Profile {
            name: "sharding",
            summary: "single databases that are sharded while they serve",
            source: Source::Sharding,
        },
        Profile {
            name: "functions",
            summary: "function libraries that change while leaders are paused or cut off",
            source: Source::Functions,
        },
        Profile {
            name: "transfers",
            summary: "transactions and reads over several slots, with and without --allow-split",
            source: Source::Transfers,
        },
    ];

    const fn of(
        name: &'static str,
        summary: &'static str,
        options: fn(u64) -> Options,
        checks: &'static [Check],
    ) -> Profile {
        Profile { name, summary, source: Source::Options(options, checks) }
    }
    const fn with(name: &'static str, summary: &'static str, hazard: Hazard) -> Profile {
        Profile { name, summary, source: Source::Hazard(hazard) }
    }

    /// The profile of that name, if this build has it.
    pub fn named(name: &str) -> Option<Profile> {
        let is_built = |it: &Profile| {
            HAS_SERVER_PROFILES
                || !matches!(
                    it.source,
                    Source::Backups | Source::Sharding | Source::Functions | Source::Transfers
                )
        };
        Profile::ALL.iter().copied().filter(is_built).find(|profile| profile.name == name)
    }

    /// Returns the checkers that its runs are made for. A soak fails if one of them has judged nothing.
    pub fn checks(&self) -> &'static [Check] {
        use Check::*;
        match self.source {
            Source::Options(_, checks) => checks,
            Source::BugScenes => &[DeleteCounts, Abandoned],
            Source::Backups => &[Backups],
            Source::Cluster => &[Pipelines, Redirections, Masters],
            Source::Sharding => &[Switches, Walks, Preflight],
            Source::Functions => &[Functions],
            Source::Transfers => &[Transfers],
            Source::Queues => &[Jobs, Deliveries, Watch],
            Source::Hazard(Hazard::Joins) => &[Settled],
            Source::Hazard(Hazard::Moves) => &[Zones, Plans, Room, Moves],
            Source::Hazard(Hazard::Damage) => &[Refills, LostWrites, Salvage, Order],
            Source::Hazard(Hazard::Clocks) => &[Sessions, Expiry],
            Source::Hazard(Hazard::Away) => &[LostWrites, Order],
            Source::Hazard(Hazard::OldFolders | Hazard::LostDisks) => &[Salvage, Order],
            Source::Hazard(Hazard::Slow) => &[Progress, Deliveries],
            Source::Hazard(Hazard::Large) => &[Progress, Readiness],
            Source::Hazard(Hazard::Stalls) => &[Progress, Jobs, Deliveries],
            Source::Hazard(Hazard::Pipelines) => &[Pipelines, KeyOrder, LeftBehind],
            Source::Hazard(Hazard::Folders) => &[Told, Kept, Exit],
            Source::Hazard(Hazard::Caches) => &[Cache, Feed],
        }
    }

    /// The options and the script of a seed.
    pub fn draw(&self, seed: u64) -> (Options, Script) {
        let (options, hazard) = self.options(seed);
        let script = self.script(&options, hazard);
        (options, script)
    }

    /// Says why its runs cannot have so many nodes, if they cannot.
    pub fn check_size(&self, nodes: u8) -> Result<(), String> {
        let count_min = match self.source {
            Source::Hazard(Hazard::Folders | Hazard::Large | Hazard::Moves) => {
                return Err(format!(
                    "the profile {} adds and removes its nodes itself, so their number cannot be chosen",
                    self.name
                ));
            }
            // Three owners, and two nodes that only ask.
            Source::Hazard(Hazard::Slow) => 5,
            _ => 3,
        };
        match (count_min..=NODE_COUNT_MAX).contains(&nodes) {
            true => Ok(()),
            false => {
                Err(format!("the profile {} runs with {count_min} to {NODE_COUNT_MAX} nodes", self.name))
            }
        }
    }

    /// As [`Profile::draw`], with a chosen number of nodes if there is one.
    pub fn draw_sized(&self, seed: u64, nodes: Option<u8>) -> Result<(Options, Script), String> {
        let Some(nodes) = nodes else { return Ok(self.draw(seed)) };
        self.check_size(nodes)?;
        let (options, hazard) = self.options(seed);
        let options = options.resized(nodes);
        let mut script = self.script(&options, hazard);
        // These profiles wait by themselves.
        if !matches!(hazard, Some(Hazard::Slow | Hazard::Stalls)) {
            wait_for_forming(&options, &mut script);
        }
        Ok((options, script))
    }

    fn options(&self, seed: u64) -> (Options, Option<Hazard>) {
        match self.source {
            Source::Options(options, _) => (options(seed), None),
            Source::Hazard(hazard) => (hazard.options(seed), Some(hazard)),
            Source::Queues => (Options::queues(seed), Hazard::of_queues(seed)),
            Source::Backups if HAS_SERVER_PROFILES => (super::backups::options(seed), None),
            Source::Cluster => (super::cluster::options(seed), None),
            Source::Sharding if HAS_SERVER_PROFILES => (super::sharding::options(seed), None),
            Source::Functions if HAS_SERVER_PROFILES => (super::functions::options(seed), None),
            Source::Transfers if HAS_SERVER_PROFILES => (super::transfers::options(seed), None),
            Source::Backups | Source::Sharding | Source::Functions | Source::Transfers => {
                unreachable!("this build names no such profile")
            }
            Source::BugScenes => (options_for(bug_of(seed), seed), None),
        }
    }

    fn script(&self, options: &Options, hazard: Option<Hazard>) -> Script {
        let script = match (self.source, hazard) {
            (Source::BugScenes, _) => script_for(bug_of(options.seed), options),
            (Source::Backups, _) if HAS_SERVER_PROFILES => {
                return with_ring(options, super::backups::script(options));
            }
            (Source::Cluster, _) => return with_ring(options, super::cluster::script(options)),
            (Source::Sharding, _) if HAS_SERVER_PROFILES => {
                return with_ring(options, super::sharding::script(options));
            }
            (Source::Functions, _) if HAS_SERVER_PROFILES => {
                return with_ring(options, super::functions::script(options));
            }
            (Source::Transfers, _) if HAS_SERVER_PROFILES => {
                return with_ring(options, super::transfers::script(options));
            }
            (_, Some(hazard)) => hazard.script(options),
            (_, None) => return with_ring(options, default_script(options)),
        };
        with_ring(options, with_turns(options, script))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn the_script_of_every_profile_reads_back() {
        for (profile, seed) in
            Profile::ALL.iter().flat_map(|profile| (0..12).map(move |seed| (profile, seed)))
        {
            let (_, script) = profile.draw(seed);
            assert_eq!(Script::parse(&script.to_string()), Ok(script), "{} {seed}", profile.name);
        }
    }

    #[test]
    fn a_quarter_of_the_runs_are_on_the_ring() {
        // The seed alone decides on the placement, so each profile gets other seeds.
        let runs = (0..)
            .zip(Profile::ALL)
            .flat_map(|(index, profile)| (0..50).map(move |seed| profile.draw(50 * index + seed)));
        let on_ring: alloc::vec::Vec<Options> =
            runs.filter(|(_, script)| script.placement().token_count() > 0).map(|run| run.0).collect();
        let percent = 2 * on_ring.len() / Profile::ALL.len();
        assert!((22..30).contains(&percent), "{percent}%");
        assert!(on_ring.iter().any(|it| it.joiners > 0 && it.leavers > 0 && it.zones));
    }
}
