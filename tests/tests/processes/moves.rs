//! Nodes come and go among zones and on small disks, while clients go on.

use kvorum_core::base::Random;
use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{Following, node_command};
use kvorum_tests::dataset::{self, assert_written, count_of, noise};
use kvorum_tests::disks::lose_disk;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::{wait_down, wait_no_problems, wait_problem};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};
use kvorum_tests::{http, say};
use rustix::process::Signal;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const ZONES: [&str; 3] = ["a", "b", "c"];
/// A change of the members ends within this time, on a busy machine too.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(900);
/// So many keys in a row lie in all 64 partitions.
const SAMPLE_COUNT: u64 = 1_500;

/// A ring whose node of each index stands in the zone of that index, and the cuts of its zones.
struct Ring {
    cluster: Cluster,
    mode: &'static str,
    key_count: u64,
    random: Random,
    cuts_in_moves: u32,
}

impl Ring {
    fn add(&mut self) {
        let index = self.cluster.nodes.len();
        let flags =
            ["--mode", self.mode, "--partitions", "64", "--memory", "128M", "--zone", ZONES[index % 3]];
        self.cluster.add(&flags);
        match index {
            0 => self.cluster[0].spawn(&["--bootstrap"]),
            _ => self.cluster.spawn(index),
        }
    }

    /// Stops all nodes of a zone for a few seconds, and reads and writes these keys through another one.
    fn cut_zone(&mut self, keys: std::ops::Range<u64>) {
        let (zone, began) = (self.random.below(3) as usize, Instant::now());
        let signal = |cluster: &mut Cluster, signal| {
            for node in cluster.nodes.iter_mut().skip(zone).step_by(3) {
                if node.exit_status().is_none() {
                    node.signal(signal);
                }
            }
        };
        signal(&mut self.cluster, Signal::STOP);
        let other = &self.cluster[(zone + 1) % 3];
        assert_written(other, keys.clone(), 0);
        dataset::write(other, keys.start..keys.start + SAMPLE_COUNT, 0);
        std::thread::sleep(
            Duration::from_millis(self.random.between(2_000, 4_000)).saturating_sub(began.elapsed()),
        );
        signal(&mut self.cluster, Signal::CONT);
    }

    /// Cuts zones at random moments until the cluster has so many members, and nothing moves. `request` is repeated meanwhile.
    fn change_to(&mut self, member_count: usize, request: Option<&str>) {
        let (began, mut cut_at) = (Instant::now(), None);
        loop {
            assert!(began.elapsed() < CHANGE_TIME_MAX, "the change to {member_count} members does not end");
            std::thread::sleep(Duration::from_millis(300));
            if let Some(path) = request {
                let _ = http::request(self.cluster[0].admin, "POST", path, &[], &[]);
            }
            // The join of a node that was cut off for too long is called off.
            for index in 3..member_count {
                if self.cluster[index].exit_status().is_some() {
                    lose_disk(&mut self.cluster[index]);
                    self.cluster.spawn(index);
                }
            }
            let Ok(status) = self.cluster.status() else { continue };
            for partition in &status.partitions {
                let zone_of = |name: &String| (name[1..].parse::<usize>().unwrap() - 1) % 3;
                let mut zones: Vec<usize> = partition.owners.iter().map(zone_of).collect();
                zones.sort_unstable();
                assert_eq!(zones, [0, 1, 2], "the owners of a partition are {:?}", partition.owners);
            }
            if status.moving == 0 && status.nodes.len() == member_count {
                return;
            }
            let soon = || Instant::now() + Duration::from_millis(self.random.below(1_500));
            if status.moving > 0 && *cut_at.get_or_insert_with(soon) <= Instant::now() {
                let first = self.random.below(self.key_count - SAMPLE_COUNT);
                self.cut_zone(first..first + SAMPLE_COUNT);
                self.cuts_in_moves += 1;
                cut_at = Some(Instant::now() + Duration::from_millis(self.random.between(5_000, 25_000)));
            }
        }
    }
}

fn grow_and_shrink(mode: &'static str) {
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let (cluster, key_count, random) = (Cluster::empty(), count_of(1_000), Random::new(seed));
    let mut ring = Ring { cluster, mode, key_count, random, cuts_in_moves: 0 };
    (0..3).for_each(|_| ring.add());
    ring.cluster.wait_whole();
    let began = Instant::now();
    std::thread::scope(|scope| {
        for (part, node) in (0..).zip(&ring.cluster.nodes) {
            scope.spawn(move || dataset::write(node, key_count * part / 3..key_count * (part + 1) / 3, 0));
        }
    });
    let filled = began.elapsed();
    let nodes: Vec<_> = ring.cluster.nodes.iter().map(|node| node.listen).collect();
    let load = Load::start(&Plan { connections: 1, ..Plan::through(&nodes) });
    (3..9).for_each(|_| ring.add());
    ring.change_to(9, None);
    let grown = began.elapsed();
    for count in (4..9).rev() {
        ring.change_to(count, Some(&format!("/departure?name=n{}&how=drain", count + 1)));
        ring.cluster.nodes.truncate(count);
    }
    let (outcome, shrunk, cuts) = (load.finish(), began.elapsed(), ring.cuts_in_moves);
    say(format!(
        "{mode}, seed {seed}: filled {filled:.0?}, grown {grown:.0?}, shrunk {shrunk:.0?}, {cuts} cuts"
    ));
    say(outcome.line());
    assert!(cuts >= 2, "too few cuts have met a move");
    ring.cluster.wait_whole();
    outcome.assert_kept(nodes[0]);
    ring.cut_zone(0..key_count);
}

#[test]
fn an_available_ring_of_a_gigabyte_grows_and_shrinks_while_zones_are_cut_off() {
    grow_and_shrink("available");
}

#[test]
fn a_strong_ring_of_a_gigabyte_grows_and_shrinks_while_zones_are_cut_off() {
    grow_and_shrink("strong");
}

fn received_cells(nodes: &[Node]) -> f64 {
    nodes.iter().map(|node| node.metric("kvorum_transferred_cells_total")).sum()
}

fn force_removal(mode: &str) {
    let flags = ["--mode", mode, "--partitions", "64", "--memory", "32M"];
    let (mut cluster, key_count) =
        (Cluster::start(4, &[&flags[..], &["--disk-max", "100M"]].concat()), count_of(72));
    dataset::write(&cluster[0], 0..key_count, 0);
    wait_problem(&cluster[0], "no-spare-room", "add a node");
    cluster.nodes.remove(3).kill();
    wait_down(&cluster[0], "n4");
    let (is_done, said) = node_command(&cluster[0], &["remove", "n4", "--yes"]);
    assert!(!is_done && said.contains("--ignore-space"), "{said}");
    let mut removal = Following::start(&cluster[0], &["remove", "n4", "--yes", "--ignore-space"]);
    let mut client = cluster[0].client();
    let mut write = || {
        for number in 0..100 {
            assert_eq!(client.ask(&["SET", &format!("small{number}"), "v"]).unwrap(), Reply::ok());
        }
        std::thread::sleep(Duration::from_millis(500));
    };
    let mut last = (0.0, Instant::now());
    until_true(2 * PATIENCE, "the moves wait, and no page is sent for five seconds", || {
        write();
        let count = received_cells(&cluster.nodes);
        last = if count == last.0 { last } else { (count, Instant::now()) };
        last.1.elapsed() > Duration::from_secs(5) && !removal.has_ended()
    });
    say(format!("{mode}: {} cells were received, of {key_count} keys", last.0));
    assert!(last.0 < 2.0 * key_count as f64, "pages were sent again and again");
    wait_problem(&cluster[0], "move-lacks-room", "add a node");
    // Overwrites add no data, but more garbage than the room that the moves have left.
    let mut overwriter = cluster[1].client();
    for first in (0..count_of(40)).step_by(50) {
        let numbers = (first..first + 50).map(|number| number % count_of(6));
        numbers
            .for_each(|it| overwriter.push(&[b"SET", dataset::key(it).as_bytes(), &dataset::value(it, 0)]));
        overwriter.flush().unwrap();
        (0..50).for_each(|_| assert_eq!(overwriter.receive().unwrap(), Reply::ok()));
    }

    let mut joiner = Node::new(cluster.root(), "n5", &flags);
    joiner.spawn(&["--join", &cluster[0].peer.to_string()]);
    cluster.nodes.push(joiner);
    until(2 * PATIENCE, "the join ends the shortage", || {
        write();
        let status = cluster.status()?;
        let is_over = status.moving == 0 && status.state_of("n4").is_empty() && status.nodes.len() == 4;
        if is_over { Ok(()) } else { Err(http::get(cluster[0].admin, "/status?brief=1").unwrap().text()) }
    });
    let (is_done, said) = removal.wait();
    assert!(is_done && said.contains("move-lacks-room"), "{said}");
    cluster.wait_whole();
    cluster[0].kill();
    assert_written(&cluster[3], 0..key_count, 0);
}

#[test]
fn a_removal_from_an_available_ring_that_does_not_fit_waits_until_a_node_joins() {
    force_removal("available");
}

#[test]
fn a_removal_from_a_strong_ring_that_does_not_fit_waits_until_a_node_joins() {
    force_removal("strong");
}

/// 200 MB of data fit disks of 400 MB, as they do while all members are up.
#[test]
fn steps_that_are_kept_for_a_dead_member_give_way_to_writes() {
    let mut cluster = Cluster::start(3, &["--mode", "redis", "--partitions", "64", "--disk-max", "400M"]);
    let mut client = cluster[0].client();
    let mut write = |name: &str| {
        for number in 0..1_000 {
            client.push(&[b"SET", format!("{name}{number}").as_bytes(), &noise(number, 100_000)]);
        }
        client.flush().unwrap();
        (0..1_000).for_each(|number| assert_eq!(client.receive().unwrap(), Reply::ok(), "{name}{number}"));
    };
    write("first");
    wait_no_problems(&cluster[0]);
    cluster[2].kill();
    wait_down(&cluster[0], "n3");
    ["first", "first", "second"].into_iter().for_each(write);
}
