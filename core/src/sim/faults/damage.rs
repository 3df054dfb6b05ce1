//! Runs in which tables are damaged while their nodes run. One such node has to be refilled. Of two, neither may
//! give up its data, and an operator then follows the lists of problems.

use super::nemesis::{FAULTS_AT, usual_script};
use crate::base::{Micros, Random};
use crate::message::Protocols;
use crate::ring::Mode;
use crate::sim::options::{FaultLevels, Level, Options};
use crate::sim::script::{Action, Line, NodeIndex, RELEASE_BEFORE, Script};
use crate::version::Resolve;
use alloc::vec::Vec;

/// How long clients go on after healing where an operator has to replace two disks.
const OPERATOR_TAKES: Micros = Micros::from_secs(17);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    /// One node is damaged, and only the network and slow disks are in the way.
    One,
    /// One node is damaged, while nodes also crash, pause and are cut off.
    OneAmongFaults,
    /// One node is damaged, while the first one is stopped for its upgrade.
    OneDuringUpgrade,
    /// Two nodes are damaged at once.
    Two,
    /// Two nodes are damaged at once, and one of them restarts.
    TwoWithRestart,
    /// A second node is damaged after the refill of the first is decided, while a hung disk delays the erasure.
    SecondIsLate,
}

impl Scene {
    const ALL: [Scene; 6] = {
        use Scene::*;
        [One, Two, OneAmongFaults, TwoWithRestart, OneDuringUpgrade, SecondIsLate]
    };

    /// Each scene has an even seed and an odd one, so it comes in both modes.
    fn of(seed: u64) -> Scene {
        Scene::ALL[(seed / 2 % Scene::ALL.len() as u64) as usize]
    }

    fn damages_two(self) -> bool {
        matches!(self, Scene::Two | Scene::TwoWithRestart | Scene::SecondIsLate)
    }
}

/// Fits the options of a seed to its scene. The memtables are small, so that every node has tables.
pub(crate) fn options(drawn: Options) -> Options {
    let scene = Scene::of(drawn.seed);
    let options = match scene {
        Scene::OneAmongFaults => {
            Options { faults: FaultLevels { full_disks: Level::Off, ..drawn.faults }, ..drawn }
        }
        _ => drawn.calmer(),
    };
    Options {
        keys: 120,
        memtable_bytes: 4 << 10,
        value_bytes_max: options.value_bytes_max.max(100),
        // The checker of salvaged writes needs stamps, also those of deletions.
        collect_after: options.collect_after.filter(|_| !scene.damages_two() || options.mode == Mode::Strong),
        resolve: if scene.damages_two() { Resolve::Lww } else { options.resolve },
        // Otherwise the start reads all cells, and refuses the folder.
        cells_at_open: if scene == Scene::TwoWithRestart { 0 } else { options.cells_at_open },
        ..options
    }
}

/// The usual script, and the damage.
pub(crate) fn script(options: &Options) -> Script {
    let (mut script, scene) = (usual_script(options), Scene::of(options.seed));
    let mut random = Random::named(options.seed, "damage");
    let mut nodes: Vec<NodeIndex> = (0..options.nodes).map(NodeIndex).collect();
    random.shuffle(&mut nodes);
    nodes.retain(|node| scene != Scene::OneDuringUpgrade || node.0 != 0);
    let mut span = |low_ms, high_ms| Micros::from_millis(random.between(low_ms, high_ms));
    let at = FAULTS_AT + span(500, 1_500);
    script.push(at, Action::Damage(nodes[0]));
    match scene {
        Scene::One | Scene::OneAmongFaults => {}
        Scene::OneDuringUpgrade => {
            let install = |protocol| Action::Protocol(NodeIndex(0), protocol);
            let upgraded = at + span(3_000, 5_000);
            script.lines.insert(0, Line { at: Micros(0), action: install(RELEASE_BEFORE) });
            script.push(upgraded, install(Protocols::ALL.newest));
            script.push(at, Action::Kill(NodeIndex(0)));
            script.push(upgraded + span(10, 300), Action::Start(NodeIndex(0)));
        }
        Scene::Two => script.push(at, Action::Damage(nodes[1])),
        Scene::TwoWithRestart => {
            let stops = at + span(1, 3_000);
            script.push(at, Action::Damage(nodes[1]));
            script.push(stops, Action::Kill(nodes[1]));
            script.push(stops + span(10, 1_500), Action::Start(nodes[1]));
        }
        Scene::SecondIsLate => {
            script.push(at, Action::HungLog(nodes[2]));
            script.push(at + span(1_500, 3_000), Action::Damage(nodes[1]));
        }
    }
    if scene.damages_two()
        && let Some(healed_at) = script.lines.iter().find(|it| it.action == Action::Heal).map(|it| it.at)
    {
        script.lines.retain(|line| line.action != Action::Load(0));
        script.push(healed_at, Action::Operator);
        script.push(healed_at + OPERATOR_TAKES, Action::Load(0));
    }
    script.sort();
    script
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::tests::Mark;
    use crate::sim::{Check, LAST_ANSWERS, Profile, World};
    use alloc::string::String;

    /// The run of a seed, and the nodes that it damages.
    fn world_of(seed: u64, scene: Scene) -> (World, Vec<NodeIndex>) {
        assert_eq!(Scene::of(seed), scene);
        let (options, script) = Profile::named("damage").unwrap().draw(seed);
        let damaged = script.lines.iter().filter_map(|line| match line.action {
            Action::Damage(node) => Some(node),
            _ => None,
        });
        let damaged = damaged.collect();
        (World::new(options, script), damaged)
    }

    fn run_to_line(world: &mut World, is_it: impl Fn(&Action) -> bool) {
        let at = world.script().lines.iter().find(|line| is_it(&line.action)).unwrap().at;
        world.run_until(at - Micros(1));
    }

    fn problems(world: &World, node: NodeIndex) -> String {
        world.cluster.problems_of(node).into_iter().map(|problem| problem.message + "\n").collect()
    }

    fn has_damaged_tables(world: &World, node: NodeIndex) -> bool {
        world.cluster.hosts[usize::from(node.0)].has_damaged_tables()
    }

    #[track_caller]
    fn finish(world: &mut World) {
        world.run_until(world.script().end() + LAST_ANSWERS);
        world.judge();
        assert_eq!(world.violations(), []);
    }

    #[test]
    fn one_damaged_node_is_refilled_on_its_own_disk_and_no_write_is_lost() {
        for (seed, check) in [(0, Check::LostWrites), (1, Check::Order)] {
            let (mut world, damaged) = world_of(seed, Scene::One);
            finish(&mut world);
            let host = &world.cluster.hosts[usize::from(damaged[0].0)];
            assert!(
                host.damage.as_ref().is_some_and(|it| it.found_at.is_some()) && !host.has_damaged_tables()
            );
            assert!(world.counts().of(Check::Refills) > 1 && world.counts().of(check) > 0);
        }
    }

    #[test]
    fn of_two_damaged_owners_both_keep_their_data_and_name_each_other() {
        let (mut world, damaged) = world_of(2, Scene::Two);
        run_to_line(&mut world, |action| *action == Action::Heal);
        for (node, other) in [(damaged[0], damaged[1]), (damaged[1], damaged[0])] {
            let said = problems(&world, node);
            assert!(said.contains(&alloc::format!("waits, because the disk of {other} has")), "{said}");
            assert!(has_damaged_tables(&world, node));
        }
        finish(&mut world);
        assert_eq!(world.counts().of(Check::Refills), 0);
        assert!(world.counts().of(Check::Salvage) > 0);
    }

    #[test]
    fn damage_that_is_found_after_the_decision_still_stops_the_erasure() {
        let (mut world, damaged) = world_of(34, Scene::SecondIsLate);
        run_to_line(&mut world, |action| *action == Action::Heal);
        assert_eq!(world.counts().of(Check::Refills), 1, "the refill is decided");
        world.run_until(world.now() + Micros::from_millis(2_500));
        assert!(damaged.iter().all(|node| has_damaged_tables(&world, *node)));
        finish(&mut world);
        assert_eq!(world.counts().of(Check::Refills), 1, "nothing was erased");
    }

    #[test]
    fn a_node_is_refilled_although_its_damage_has_made_it_refuse_writes() {
        assert!(Mark::StuckStoreEmptied.is_hit_by(|| finish(&mut world_of(9, Scene::OneDuringUpgrade).0)));
    }

    #[test]
    fn a_node_that_restarts_on_damaged_tables_takes_writes_and_no_owner_gives_up_its_data() {
        let (mut world, _) = world_of(18, Scene::TwoWithRestart);
        assert!(Mark::UncountedCellReplaced.is_hit_by(|| finish(&mut world)));
        assert_eq!(world.counts().of(Check::Refills), 0);
    }

    #[test]
    fn while_a_member_is_down_a_damaged_node_waits_and_says_why() {
        let (mut world, damaged) = world_of(8, Scene::OneDuringUpgrade);
        run_to_line(&mut world, |action| matches!(action, Action::Protocol(_, 8)));
        let said = problems(&world, damaged[0]);
        assert!(said.contains("n0"), "{said}");
        assert_eq!(world.counts().of(Check::Refills), 0);
        finish(&mut world);
        assert!(world.counts().of(Check::Refills) > 1 && !has_damaged_tables(&world, damaged[0]));
    }
}
