//! Simulated scenes of known and mended faults, and those that need the core's real constants: its unit tests have smaller ones.

use bytes::Bytes;
use kvorum_core::base::{Micros, Random};
use kvorum_core::node::Node;
use kvorum_core::ring::Mode;
use kvorum_core::sim::{
    Action, CallEnd, ConnectionNumber, Flight, Level, NodeIndex, Options, Profile, Script, World,
    calm_script, run,
};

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
///
/// Known fault: docs/concepts/known-issues.md#a-refill-or-removal-can-end-while-a-write-has-only-one-copy
#[test]
#[should_panic(expected = "a backup lacks a write whose hint was lost")]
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

/// An owner misses a delete, and then coordinates a second one. Only the first answers of the other owners say that the
/// key was gone.
///
/// Known fault: docs/concepts/known-issues.md#a-delete-can-count-a-key-that-was-gone
#[test]
#[should_panic(expected = "a delete has counted a key that was gone")]
fn a_delete_does_not_count_a_deleted_key_although_the_first_answers_are_lost() {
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
        scene.next_answer()
    };
    assert_eq!(count(false), ":0\r\n");
    assert_eq!(count(true), ":0\r\n", "a delete has counted a key that was gone");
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
