//! Draws the runs of the profile `backups`: those of other profiles, with backups all the time.

use super::nemesis::{FAULTS_AT, default_script};
use crate::base::{Micros, Random};
use crate::ring::{Durability, Mode};
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Habit, Line, NodeIndex, Script};

/// Of eight seeds, five have an available keyspace, two a strong one, and one a single one.
pub(crate) fn options(seed: u64) -> Options {
    // The other profiles choose their scenes by the seed's remainders too, so they get another number.
    let other = Random::named(seed, "backup scene").next_u64() % 1_000_000;
    let mut options = match seed % 8 {
        // With one copy, a hint is often the only copy of a write.
        0 => Options { n: 1, r: 1, w: 1, joiners: 2, faults: FaultLevels::NONE, ..Options::drawn(other) },
        1 => Options::many_pages(other),
        2 => Options::leaving(other),
        3 => Options::collecting(other),
        // Without fallbacks, only the other owners know of a deletion that one has missed.
        4 => Options {
            faults: FaultLevels::NONE,
            power_cut: false,
            away_max: None,
            nodes: 3,
            joiners: 0,
            n: 3,
            r: 2,
            w: 2,
            ..Options::collecting(other)
        },
        5 => Options { has_queues: true, ..Options::strong(other) },
        _ => Options::strong(other),
    };
    // Owners have to miss writes, and no later write should make up for that before a backup has read them.
    options.faults.kills = options.faults.kills.max(Level::Low);
    options.faults.cuts = options.faults.cuts.max(Level::Low);
    let load = if options.mode == Mode::Strong { 60 } else { 100 };
    Options { seed, load, keys: 120, durability: Durability::Always, upgrades: false, ..options }
}

pub(crate) fn script(options: &Options) -> Script {
    let mut script = default_script(options);
    let scene = match options.seed % 8 {
        4 => Some(Action::Clients(Habit::Deleting)),
        7 => Some(Action::Single),
        _ => None,
    };
    for action in scene.into_iter().chain([Action::Backups]) {
        script.lines.insert(0, Line { at: Micros(0), action });
    }
    if options.mode == Mode::Strong {
        lag_owners(options, &mut script);
    } else if options.seed.is_multiple_of(4) {
        isolate_last(options, &mut script);
    }
    script.sort();
    script
}

/// Cuts a node off from all others until healing. Repair and garbage collection then begin while backups are under way.
fn isolate_last(options: &Options, script: &mut Script) {
    let (lonely, at) = (NodeIndex(1), FAULTS_AT + options.safety - Micros::from_secs(5));
    script.lines.retain(|line| line.at < at || !matches!(line.action, Action::Join(..)));
    for other in (0..options.node_count()).map(NodeIndex).filter(|other| *other != lonely) {
        script.push(at, Action::Cut(lonely, other));
        script.push(at, Action::Cut(other, lonely));
    }
}

/// Slows down the links of one node after the other. Owners then hear late that a step is decided.
fn lag_owners(options: &Options, script: &mut Script) {
    let (mut random, part) = (Random::named(options.seed, "lagging owners"), options.safety.0 / 4);
    for turn in 0..4 {
        let node = NodeIndex(random.below(options.nodes.into()) as u8);
        script.push(FAULTS_AT + Micros(turn * part), Action::Slow(node, random.between(20, 300) as u32));
        script.push(FAULTS_AT + Micros((turn + 1) * part), Action::Slow(node, 0));
    }
}

#[cfg(test)]
mod tests {
    use crate::base::tests::Mark;
    use crate::sim::{Check, Profile, run};
    use alloc::vec::Vec;

    /// Runs the seeds with that remainder until their backups have met all these cases.
    fn meet(remainder: u64, cases: &[Mark]) {
        let mut unmet = Vec::from(cases);
        for seed in (remainder..100).step_by(8) {
            let (options, script) = Profile::named("backups").unwrap().draw(seed);
            let mut judged_count = 0;
            let hits = Mark::hits_of(|| {
                let report = run(options, script);
                assert_eq!(report.violations, [], "seed {seed}");
                judged_count = report.counts.of(Check::Backups);
            });
            assert!(hits.contains(&Mark::BackupOfSettledCluster), "seed {seed}");
            unmet.retain(|case| judged_count == 0 || !hits.contains(case));
            if unmet.is_empty() {
                return;
            }
        }
        panic!("no backup that was judged has met {unmet:?}");
    }

    #[test]
    fn backups_of_an_available_database_are_complete_under_faults() {
        meet(2, &[Mark::BackupWithoutMember, Mark::BackupDuringMove]);
    }

    #[test]
    fn backups_of_a_strong_database_are_complete_under_faults() {
        meet(6, &[Mark::BackupWithoutMember, Mark::BackupDuringMove]);
    }

    #[test]
    fn backups_of_a_single_database_are_complete_under_faults() {
        meet(7, &[Mark::BackupWithoutMember, Mark::BackupMergesSteps]);
    }
}
