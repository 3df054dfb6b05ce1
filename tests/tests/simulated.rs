//! Simulated scenes of known and mended faults, and those that need the core's real constants: its unit tests have smaller ones.

use bytes::Bytes;
use kvorum_core::base::{Micros, Now, Random};
use kvorum_core::node::{Code, Facts, Node, problems};
use kvorum_core::ring::Mode;
use kvorum_core::sim::{
    Action, CallEnd, ConnectionNumber, DiskMood, Flight, Level, NodeIndex, Options, Profile, Script, World,
    calm_script, run,
};
use std::assert_matches;

fn is_single_burst(script: &Script) -> bool {
    let actions = || script.lines.iter().map(|line| &line.action);
    actions().any(|action| *action == Action::Single)
        && actions().any(|action| matches!(action, Action::Burst(_)))
}

/// A third of these runs fail if a message goes whole that the link needs long for.
#[test]
fn a_burst_in_a_single_keyspace_is_answered_in_time() {
    let slow = Profile::named("slow").expect("a profile keeps its name");
    let scenes = (7..4_000).step_by(20).map(|seed| slow.draw(seed));
    let mut run_count = 0;
    for (options, script) in scenes.filter(|(_, script)| is_single_burst(script)).take(30) {
        let report = run(options, script);
        assert_eq!(report.violations, [], "the burst has held up requests in seed {}", report.seed);
        run_count += 1;
    }
    assert_eq!(run_count, 30, "too few seeds have the scene");
}

/// These are the rolling restarts of the profile `large` in a single keyspace, at 1 Mbit/s instead of 2. In few of
/// them a request meets a full link, so the test takes many.
#[test]
fn a_node_that_catches_up_on_a_slow_link_holds_up_no_request() {
    let large = Profile::named("large").expect("a profile keeps its name");
    // Only a rolling restart makes the links wide again.
    let [single, wide, usual, slow] =
        [Action::Single, Action::Narrow(0), Action::Narrow(240), Action::Narrow(125)];
    let has = |script: &Script, action: &Action| script.lines.iter().any(|line| line.action == *action);
    let scenes = (0..2_000).map(|seed| large.draw(seed));
    let restarts = scenes.filter(|(_, script)| [&single, &wide, &usual].iter().all(|it| has(script, it)));
    let mut run_count = 0;
    for (options, mut script) in restarts.take(40) {
        for line in script.lines.iter_mut().filter(|line| line.action == usual) {
            line.action = slow.clone();
        }
        let report = run(options, script);
        assert_eq!(report.violations, [], "the catch-up has held up requests in seed {}", report.seed);
        run_count += 1;
    }
    assert_eq!(run_count, 40, "too few seeds have the scene");
}

/// The clock of a node alone jumps ahead by a day while a strong write with a lifetime of hours waits for its step.
#[test]
fn a_clock_that_jumps_during_a_write_does_not_erase_its_key() {
    let (options, script) = Profile::named("clocks").expect("a profile keeps its name").draw(749655557949);
    assert_eq!(run(options, script).violations, []);
}

/// The first seed pauses a node twice for 10 s. The second one draws three such pauses for one node.
#[test]
fn the_backlog_of_a_series_of_pauses_is_answered() {
    let stalls = Profile::named("stalls").expect("a profile keeps its name");
    for seed in [782238660007, 71273] {
        let (options, script) = stalls.draw(seed);
        assert_eq!(run(options, script).violations, [], "seed {seed}");
    }
}

/// A calm cluster with a strong keyspace, and a user who acts in it. All times are virtual.
struct Scene {
    world: World,
    random: Random,
}

impl Scene {
    /// `founding` has the lines of the script that come before the first start.
    fn new(options: Options, founding: &str) -> Scene {
        Scene::in_mode(Options { mode: Mode::Strong, ..options }, founding)
    }

    /// The same with the mode that the options have.
    fn in_mode(options: Options, founding: &str) -> Scene {
        let script =
            Script::parse(&format!("{founding}\n{}", calm_script(&options))).expect("it is a script");
        let mut scene = Scene { random: Random::new(options.seed), world: World::new(options, script) };
        scene.wait(5_000);
        scene
    }

    fn act(&mut self, action: Action) {
        self.world.submit(action).expect("the script has room");
        self.wait(1);
    }

    fn wait(&mut self, ms: u64) {
        self.world.run_until(self.world.now() + Micros::from_millis(ms));
        assert_eq!(self.world.violations(), []);
    }

    /// Bytes that do not compress.
    fn noise(&mut self, bytes: usize) -> Vec<u8> {
        (0..bytes / 8).flat_map(|_| self.random.next_u64().to_le_bytes()).collect()
    }

    /// Sends a command on a new connection, and returns its answer.
    fn ask(&mut self, node: NodeIndex, words: &[&[u8]]) -> String {
        let connection = self.world.connect();
        self.ask_on(node, connection, words)
    }

    fn ask_on(&mut self, node: NodeIndex, connection: ConnectionNumber, words: &[&[u8]]) -> String {
        self.send(node, connection, words);
        self.next_answer()
    }

    fn send(&mut self, node: NodeIndex, connection: ConnectionNumber, words: &[&[u8]]) {
        let words = words.iter().copied().map(Bytes::copy_from_slice);
        self.world.submit_call(node, connection, words.collect()).expect("the script has room");
    }

    fn next_answer(&mut self) -> String {
        let deadline = self.world.now() + Micros::from_secs(600);
        loop {
            match self.world.take_ended_call() {
                Some((_, CallEnd::Answered(answer))) => return String::from_utf8_lossy(&answer).into(),
                Some((_, end)) => panic!("{end:?}"),
                None => assert!(self.world.step(deadline), "a command has got no answer"),
            }
        }
    }

    /// Writes so many values of that size under one hash tag.
    fn fill(&mut self, node: NodeIndex, tag: &str, count: u64, bytes: usize) {
        for number in 0..count {
            let (key, value) = (format!("{{{tag}}}{number}"), self.noise(bytes));
            let answers = (0..10).map(|_| self.ask(node, &[b"set", key.as_bytes(), &value]));
            assert!(answers.into_iter().any(|answer| answer == "+OK\r\n"), "{key} cannot be written");
        }
    }

    fn step_until(&mut self, what: &str, is_reached: impl Fn(&World) -> bool) {
        let deadline = self.world.now() + Micros::from_secs(60);
        while !is_reached(&self.world) {
            assert!(self.world.step(deadline), "the scene has not reached {what}");
        }
    }

    fn owners_of(&self, key: &str) -> Vec<NodeIndex> {
        let walk = self.world.key_picture(key.as_bytes()).expect("the cluster has formed").walk;
        walk.iter().filter(|step| step.role == "owner").map(|step| NodeIndex(step.node as u8)).collect()
    }
}

/// The dead node has owned a large partition and an empty one. The large copy takes over 20 seconds.
///
/// Known fault: docs/concepts/known-issues.md#with-two-copies-the-partitions-of-a-removed-owner-wait-for-all-moves
#[test]
#[should_panic(expected = "an empty partition has waited for the copy of another")]
fn an_empty_partition_of_a_removed_owner_does_not_wait_for_the_copy_of_another() {
    let mut scene = Scene::new(Options { n: 2, ..Options::calm(1, 4) }, "");
    let [alive, dead] = scene.owners_of("large")[..] else { panic!("a key has two owners") };
    let is_beside = |key: &String| {
        let owners = scene.owners_of(key);
        owners.contains(&dead) && !owners.contains(&alive)
    };
    let small = (0..1_000).map(|number| format!("small{number}")).find(is_beside).expect("owners are mixed");
    scene.fill(alive, "large", 1_200, 2_000);
    scene.act(Action::Narrow(120));
    scene.act(Action::Remove(dead));
    scene.wait(10_000);
    let answer = scene.ask(alive, &[b"set", small.as_bytes(), b"v"]);
    assert_eq!(answer, "+OK\r\n", "an empty partition has waited for the copy of another");
}

/// Three of five disks are full, so some writes are only on n0, and on n4 as a hint. Then n4 loses its disk and is
/// refilled, while two other owners still have no room for those writes. Last, backups are made without n0.
#[test]
fn a_backup_without_an_owner_has_the_writes_whose_hints_were_lost() {
    let mut options = Options::calm(1, 5);
    options.faults.full_disks = Level::High;
    let mut lines: Vec<String> = (1..=3).map(|node| format!("at 3.5s disk n{node} full")).collect();
    lines.extend((0..40).map(|number| format!("at 5.5s put n0 key{number} v")));
    let faults = "at 6.6s wipe n4\nat 6.6s disk n1 ok\nat 6.7s start n4\nat 11s stop n0 kill";
    let backups = "at 11s load 1\nat 15s heal\nat 16s load 0";
    let script =
        format!("at 0s backups\n{}\n{}\n{faults}\n{backups}", calm_script(&options), lines.join("\n"));
    let violations = run(options, Script::parse(&script).expect("it is a script")).violations;
    let lost =
        violations.iter().find(|it| it.text.starts_with("in the backup") && it.text.contains("is lost"));
    assert_eq!(lost, None, "a backup lacks a write whose hint was lost");
    assert_eq!(violations, []);
}

/// Five nodes, of which n4 has lost its disk or is removed. Some writes had only n0 and n4 as holders, because the other
/// disks were full. Now n0 cannot repair n3, whose disk is still full.
struct LostHints {
    scene: Scene,
    /// The keys whose writes were acknowledged.
    keys: Vec<String>,
}

impl LostHints {
    const LOST: NodeIndex = NodeIndex(4);
    const FULL: NodeIndex = NodeIndex(3);

    fn new(n: u8, founding: &str, is_removed: bool) -> LostHints {
        let mut options = Options { n, ..Options::calm(1, 5) };
        options.faults.full_disks = Level::High;
        // On this ring a removal moves no partition to the full disk.
        let placement = if is_removed { "at 0s ring 2" } else { "" };
        let mut scene = Scene::in_mode(options, &format!("{placement}\n{founding}"));
        // The lost node only stands in for these keys.
        let is_beside = |key: &String| {
            let owners = scene.owners_of(key);
            owners.contains(&NodeIndex(0)) && owners.contains(&Self::FULL) && !owners.contains(&Self::LOST)
        };
        let mut keys: Vec<_> = (0..100).map(|number| format!("key{number}")).filter(is_beside).collect();
        (1..=3).for_each(|node| scene.act(Action::Disk(NodeIndex(node), DiskMood::Full)));
        scene.wait(2_000);
        keys.retain(|key| scene.ask(NodeIndex(0), &[b"set", key.as_bytes(), b"v"]) == "+OK\r\n");
        assert!(keys.len() > 2, "too few writes have met the case");
        scene.act(if is_removed { Action::Remove(Self::LOST) } else { Action::Wipe(Self::LOST) });
        (1..=2).for_each(|node| scene.act(Action::Disk(NodeIndex(node), DiskMood::Ok)));
        if !is_removed {
            scene.act(Action::Start(Self::LOST));
        }
        scene.step_until("the loss", Self::counts_as_lost);
        LostHints { scene, keys }
    }

    fn counts_as_lost(world: &World) -> bool {
        let view = world.node(NodeIndex(0)).and_then(Node::view).expect("n0 is a member");
        view.topology.member_named("n4").is_some_and(|member| member.refilling)
    }

    /// The messages of the first node about copies that are missing.
    fn warnings(&self) -> Vec<String> {
        let (world, facts) = (&self.scene.world, Facts::default());
        let view = world.node(NodeIndex(0)).and_then(Node::view).map(|view| &**view);
        let listed = problems(Now { mono: world.now(), wall: world.now() }, view, &facts);
        listed.into_iter().filter(|it| it.code == Code::CopiesMissing).map(|it| it.message).collect()
    }

    /// The keys that some owner lacks.
    fn lacking(&self) -> Vec<&String> {
        let is_lacking = |key: &&String| {
            let copies = self.scene.world.key_picture(key.as_bytes()).expect("the cluster has formed").copies;
            let holds = |owner: NodeIndex| {
                copies
                    .iter()
                    .any(|it| it.node == u32::from(owner.0) && it.hint_for.is_none() && it.is_current)
            };
            !self.scene.owners_of(key).into_iter().all(holds)
        };
        self.keys.iter().filter(is_lacking).collect()
    }
}

#[test]
fn a_refill_or_removal_waits_for_the_copies_of_lost_hints_and_says_so() {
    for (n, is_removed, what) in [(3, false, "refill"), (2, false, "refill"), (2, true, "removal")] {
        let mut lost = LostHints::new(n, "", is_removed);
        lost.scene.wait(45_000);
        assert!(!lost.lacking().is_empty(), "the {what} has not met the case");
        assert!(LostHints::counts_as_lost(&lost.scene.world), "the {what} has ended too early");
        let [warning] = &lost.warnings()[..] else { panic!("no problem names the wait of the {what}") };
        assert!(warning.starts_with(&format!("the {what} of n4 ends when")), "{warning}");

        // The next step of that problem.
        lost.scene.act(Action::Disk(LostHints::FULL, DiskMood::Ok));
        lost.scene.step_until("the end", |world| !LostHints::counts_as_lost(world));
        assert_eq!(lost.lacking(), [""; 0], "after the {what}");
        lost.scene.wait(1_000);
        assert_eq!(lost.warnings(), [""; 0]);
    }
}

/// Once the drained node has left, the cluster has no fallbacks, and so no round would end the removal.
#[test]
fn a_removal_ends_although_the_cluster_shrinks_to_its_number_of_copies_meanwhile() {
    for seed in 1..=4 {
        let mut scene = Scene::in_mode(Options::calm(seed, 4), "");
        scene.act(Action::Drain(NodeIndex(2)));
        scene.wait(seed * 50);
        scene.act(Action::Remove(NodeIndex(3)));
        scene.step_until("two members", |world| {
            world.node(NodeIndex(0)).and_then(Node::view).is_some_and(|it| it.topology.members.len() == 2)
        });
    }
}

/// A node of protocol 7 takes no part in the round that makes the copies again.
#[test]
fn a_refill_or_removal_beside_a_node_of_the_release_before_waits_for_no_round() {
    for is_removed in [false, true] {
        let mut lost = LostHints::new(2, "at 0s protocol n0 5", is_removed);
        lost.scene.step_until("the end", |world| !LostHints::counts_as_lost(world));
        assert!(!lost.lacking().is_empty(), "the scene has not met the case");
    }
}

/// An owner misses a delete, and then coordinates a second one. Only the first answers of the other owners say that the
/// key was gone, so the count is promised only if those arrive. The key is gone in any case.
#[test]
fn a_delete_through_a_stale_owner_counts_right_unless_answers_are_lost() {
    let count = |are_answers_lost: bool| {
        let mut scene = Scene::in_mode(Options::calm(1, 3), "");
        let [stale, first, second] = [0, 1, 2].map(NodeIndex);
        assert_eq!(scene.ask(stale, &[b"set", b"key", b"v"]), "+OK\r\n");
        scene.wait(100);
        [first, second].into_iter().for_each(|node| scene.act(Action::Cut(node, stale)));
        assert_eq!(scene.ask(first, &[b"del", b"key"]), ":1\r\n");
        let connection = scene.world.connect();
        if are_answers_lost {
            scene.send(stale, connection, &[b"del", b"key"]);
        }
        scene.wait(50);
        [first, second].into_iter().for_each(|node| scene.act(Action::Join(node, stale)));
        if !are_answers_lost {
            scene.send(stale, connection, &[b"del", b"key"]);
        }
        let count = scene.next_answer();
        for node in [stale, first, second] {
            assert_eq!(scene.ask(node, &[b"exists", b"key"]), ":0\r\n");
        }
        count
    };
    assert_eq!(count(false), ":0\r\n");
    assert_matches!(&*count(true), ":0\r\n" | ":1\r\n");
}

/// Two clients delete one key at once, through different nodes.
#[test]
fn concurrent_deletes_remove_their_key_and_a_strong_database_counts_it_once() {
    for mode in [Mode::Available, Mode::Strong] {
        let mut scene = Scene::in_mode(Options { mode, ..Options::calm(1, 3) }, "");
        for _ in 0..20 {
            assert_eq!(scene.ask(NodeIndex(0), &[b"set", b"key", b"v"]), "+OK\r\n");
            for node in [1, 2].map(NodeIndex) {
                let connection = scene.world.connect();
                scene.send(node, connection, &[b"del", b"key"]);
            }
            let counts = [scene.next_answer(), scene.next_answer()];
            assert!(counts.iter().all(|count| matches!(&**count, ":0\r\n" | ":1\r\n")), "{counts:?}");
            assert!(mode == Mode::Available || counts[0] != counts[1], "{counts:?}");
            assert_eq!(scene.ask(NodeIndex(0), &[b"exists", b"key"]), ":0\r\n");
        }
    }
}

/// A node goes on after a pause, with a backlog of a few MB. Its writes are due within the time that the profile `stalls`
/// allows after a single pause: 1.5 s and twelve syncs. Strings meet that, but a step takes only about 30 sorted sets.
///
/// Known fault: docs/concepts/known-issues.md#a-backlog-of-strong-requests-drains-slowly-on-slow-disks
#[test]
#[should_panic(expected = "a backlog has drained slowly")]
fn a_backlog_of_costly_writes_is_answered_in_time() {
    const WRITE_COUNT: usize = 2_400;
    const SYNC_MS: u32 = 30;
    let patience = Micros::from_millis(1_500 + 12 * u64::from(SYNC_MS));
    let drain_time = |command: &[u8], arguments: &[String]| {
        // No memtable fills up, because flushes would add delays of their own.
        let mut scene =
            Scene::new(Options { memtable_bytes: 256 << 20, ..Options::calm(1, 3) }, "at 0s single");
        let follower = scene.owners_of("key")[2];
        scene.fill(follower, "first", 1, 8);
        (0..3).for_each(|node| scene.act(Action::Sync(NodeIndex(node), SYNC_MS)));
        scene.act(Action::Pause(follower));
        for number in 0..WRITE_COUNT {
            let (connection, key) = (scene.world.connect(), format!("key{number}"));
            let mut words = vec![command, key.as_bytes()];
            words.extend(arguments.iter().map(String::as_bytes));
            scene.send(follower, connection, &words);
        }
        scene.wait(12_000);
        let resumed_at = scene.world.now();
        scene.act(Action::Resume(follower));
        for _ in 0..WRITE_COUNT {
            let answer = scene.next_answer();
            assert!(answer.starts_with(['+', ':']), "{answer}");
        }
        scene.world.now().since(resumed_at)
    };
    assert!(drain_time(b"set", &["v".repeat(1_500)]) <= patience);
    let members: Vec<String> = (0..140).flat_map(|number| [number.to_string(), number.to_string()]).collect();
    let time = drain_time(b"zadd", &members);
    assert!(time <= patience, "a backlog has drained slowly: in {} ms", time.as_millis());
}

/// A damaged node proposes its refill, and a cut lets no other voter accept that. Then a second owner finds damage.
/// The cut ends five seconds later. If it begins before the proposal, no refill is decided.
///
/// Known fault: docs/concepts/known-issues.md#a-node-can-be-marked-as-refilling-after-a-second-owner-has-found-damage
#[test]
#[should_panic(expected = "a refill was decided long after a second owner had found damage")]
fn a_node_is_not_marked_as_refilling_after_a_second_owner_has_found_damage() {
    const KEY_COUNT: u64 = 100;
    /// The kind of the message by which a voter of the topology promises.
    const PROMISE: u32 = 18;
    let [first, second, third] = [0, 1, 2].map(NodeIndex);
    let view_of =
        |world: &World, node| world.node(node).and_then(Node::view).expect("it is a member").clone();
    let damage = |scene: &mut Scene, node| {
        scene.act(Action::Damage(node));
        for number in 0..KEY_COUNT {
            let connection = scene.world.connect();
            scene.send(node, connection, &[b"get", format!("{{tag}}{number}").as_bytes()]);
        }
        scene.step_until("a read of damaged data", |world| view_of(world, node).refill.is_damaged);
    };
    let is_marked = |has_proposed: bool| {
        let mut scene = Scene::new(Options { memtable_bytes: 4 << 10, ..Options::calm(1, 3) }, "");
        scene.fill(first, "tag", KEY_COUNT, 400);
        scene.wait(1_000);
        damage(&mut scene, first);
        if has_proposed {
            let is_promise = |flight: &Flight| flight.kind == PROMISE && flight.to == first;
            scene.step_until("a proposal", |world| world.flights().iter().any(is_promise));
        }
        for node in [second, third] {
            scene.world.submit(Action::Cut(first, node)).expect("the script has room");
        }
        damage(&mut scene, second);
        scene.wait(5_000);
        let is_refilling = |world: &World| {
            let view = view_of(world, first);
            view.topology.member(view.me).is_some_and(|member| member.refilling)
        };
        assert!(!is_refilling(&scene.world), "the cut has come too late");
        [second, third].into_iter().for_each(|node| scene.act(Action::Join(first, node)));
        scene.wait(30_000);
        is_refilling(&scene.world)
    };
    assert!(!is_marked(false));
    assert!(!is_marked(true), "a refill was decided long after a second owner had found damage");
}

/// Two owners miss many steps, one after the other, and then have no room for them. With room, the pops take under a second.
#[test]
fn two_owners_without_room_do_not_slow_their_partition_down() {
    const POP_COUNT: usize = 500;
    let sizes: String = (0..3).map(|node| format!("at 0s size n{node} 134217728\n")).collect();
    let options = Options { memtable_bytes: 32 << 10, ..Options::calm(1, 3) };
    let mut scene = Scene::new(options, &format!("{sizes}at 0s single"));
    let [first, second, third] = scene.owners_of("jobs")[..] else { panic!("a key has three owners") };
    for _ in 0..POP_COUNT {
        let element = scene.noise(700);
        assert!(scene.ask(first, &[b"rpush", b"jobs", &element]).starts_with(':'));
    }
    scene.act(Action::Kill(second));
    scene.fill(first, "large", 400, 50_000);
    // On narrow links the second owner still fetches while it votes in place of the third.
    scene.act(Action::Narrow(1_000));
    scene.act(Action::Start(second));
    scene.wait(500);
    scene.act(Action::Kill(third));
    scene.fill(first, "more", 30, 50_000);
    scene.act(Action::Start(third));
    for node in [second, third] {
        scene.act(Action::Small(node));
    }
    scene.act(Action::Narrow(0));
    scene.wait(15_000);
    let deadline = scene.world.now() + Micros::from_secs(15);
    for number in 0..POP_COUNT {
        let answer = scene.ask(first, &[b"lpop", b"jobs"]);
        let is_done = answer.starts_with('$') && scene.world.now() < deadline;
        assert!(is_done, "owners without room have slowed their partition down: pop {number}: {answer:.100}");
    }
}

/// Two nodes are near, and one is 30 ms away. Returns how long the slowest write through a near node takes in each database.
fn write_times(scene: &mut Scene) -> Vec<Micros> {
    let mut slowest = |database: &str| {
        let times = (0..40).map(|number| {
            let (node, connection) = (NodeIndex(1 + number % 2), scene.world.connect());
            scene.ask_on(node, connection, &[b"select", database.as_bytes()]);
            let began = scene.world.now();
            let answer = scene.ask_on(node, connection, &[b"set", format!("k{number}").as_bytes(), b"v"]);
            assert_eq!(answer, "+OK\r\n");
            scene.world.now().since(began)
        });
        times.max().expect("there are writes")
    };
    vec![slowest("0"), slowest("1")]
}

/// The first run has an available database and a sharded strong one. In the second, database 0 is single.
#[test]
fn a_write_from_the_lead_zone_takes_less_than_one_long_round_trip() {
    let (far, round_trip) = (NodeIndex(0), Micros::from_millis(60));
    let zones = "at 0s zone n0 9\nat 0s zone n1 1\nat 0s zone n2 1";
    for (mode, founding) in
        [(Mode::Available, zones.to_owned()), (Mode::Strong, format!("at 0s single\n{zones}"))]
    {
        let mut scene = Scene::in_mode(Options { mode, ..Options::calm(1, 3) }, &founding);
        scene.act(Action::Slow(far, 30));
        let is_quick_after = |scene: &mut Scene, action: Action| {
            scene.act(action);
            // Leaders hand their journals over between two writes.
            for _ in 0..3 {
                scene.wait(3_000);
                write_times(scene);
            }
            let times = write_times(scene);
            println!("{mode:?}: {times:?}");
            times.iter().all(|time| *time < round_trip)
        };
        assert!(!is_quick_after(&mut scene, Action::LeadZone(far, Some(9))));
        assert!(is_quick_after(&mut scene, Action::LeadZone(far, Some(1))));
        scene.act(Action::Kill(NodeIndex(1)));
        scene.wait(3_000);
        assert!(is_quick_after(&mut scene, Action::Start(NodeIndex(1))));
        assert!(!is_quick_after(&mut scene, Action::LeadZone(far, None)));
    }
}
