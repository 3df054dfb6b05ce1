//! Nodes that die, stall and return under load.

use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::keys::{for_keys, until_all};
use kvorum_tests::load::{Load, Outcome, Plan};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
use kvorum_tests::{say, short_or_long};
use rustix::process::Signal;
use std::io::Write;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Far beyond the second that gaps and requests should stay below, and shorter than a stall: no request may wait for the
/// node that has failed. The tests that check it need a quiet machine.
const GAP_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// `kill -9`, and a start on the same folder.
    Kill,
    /// SIGSTOP for four seconds.
    Stop,
}

/// All nodes but one.
fn others(cluster: &Cluster, victim: usize) -> Vec<SocketAddr> {
    let live = cluster.nodes.iter().enumerate().filter(|(index, _)| *index != victim);
    live.map(|(_, node)| node.listen).collect()
}

/// Puts while a node is away, a hundred of them: how many counted a hint toward W.
fn hinted_puts(through: &Node) -> i64 {
    let mut client = through.client();
    let hinted = (0..100).filter_map(|index| {
        let reply = client.ask(&["KV.PUT", &format!("hinted:{index}"), "v"]).unwrap();
        reply.field("hinted").and_then(Reply::integer)
    });
    hinted.sum()
}

/// One round: a load through all nodes but the victim, which fails and returns meanwhile.
fn round(cluster: &mut Cluster, victim: usize, fault: Fault) -> Outcome {
    let writes: u64 = short_or_long(15_000, 50_000);
    let has_fallbacks = cluster.nodes.len() > 3;
    let live = (victim + 1) % cluster.nodes.len();
    let name = cluster[victim].name.clone();
    let prefix = format!("{name}-fails");
    let load = Load::start(&Plan { prefix, ..Plan::through(&others(cluster, victim)) });
    load.wait_acked(writes / 5);
    match fault {
        Fault::Kill => cluster[victim].kill(),
        Fault::Stop => cluster[victim].signal(Signal::STOP),
    }
    let began = Instant::now();
    let mut hints = String::new();
    if has_fallbacks {
        let (count, after) = until(PATIENCE, "fallbacks hold hints", || {
            let status = Status::of(&cluster[live].url())?;
            let state = status.state_of(&name);
            if status.hints > 0 { Ok(status.hints) } else { Err(format!("{name} is {state}")) }
        });
        let hinted = hinted_puts(&cluster[live]);
        assert!(hinted > 0, "no put counted a hint");
        let after = after.as_secs_f64();
        hints = format!("; first hints ({count}) after {after:.1} s, {hinted} of 100 puts counted one");
    }
    match fault {
        Fault::Kill => {
            load.wait_acked(writes * 7 / 10);
            cluster.spawn(victim);
        }
        Fault::Stop => {
            // The length of the fault, not a wait for something.
            std::thread::sleep(Duration::from_secs(4).saturating_sub(began.elapsed()));
            cluster[victim].signal(Signal::CONT);
        }
    }
    load.wait_acked(writes);
    let outcome = load.finish();
    let agreed = cluster.wait_agreed(PATIENCE);
    let what = if fault == Fault::Kill { "kill -9" } else { "SIGSTOP" };
    let count = cluster.nodes.len();
    say(format!(
        "{what} of {name} of {count}: {}{hints}; agreed after {:.1} s",
        outcome.line(),
        agreed.as_secs_f64()
    ));
    for node in &cluster.nodes {
        outcome.assert_kept(node.listen);
    }
    outcome.assert_only_retryable();
    assert!(outcome.longest_gap() < GAP_MAX && outcome.slowest() < GAP_MAX, "{}", outcome.line());
    cluster.wait_whole();
    outcome
}

fn rounds(count: usize, fault: Fault) {
    let mut cluster = Cluster::start(count, &[]);
    let outcomes: Vec<Outcome> =
        (0..short_or_long(1, 3)).map(|victim| round(&mut cluster, victim, fault)).collect();
    let median = |of: fn(&Outcome) -> Duration| {
        let mut all: Vec<Duration> = outcomes.iter().map(of).collect();
        all.sort_unstable();
        all[all.len() / 2].as_millis()
    };
    let (gap, slowest) = (median(Outcome::longest_gap), median(Outcome::slowest));
    say(format!("median of {}: longest gap {gap} ms, slowest request {slowest} ms", outcomes.len()));
}

#[test]
fn three_nodes_lose_nothing_whichever_is_killed_on_a_quiet_machine() {
    rounds(3, Fault::Kill);
}

#[test]
fn three_nodes_lose_nothing_whichever_stalls_for_four_seconds_on_a_quiet_machine() {
    rounds(3, Fault::Stop);
}

#[test]
fn of_five_nodes_fallbacks_hold_hints_for_a_killed_one_and_hand_them_over_on_a_quiet_machine() {
    rounds(5, Fault::Kill);
}

#[test]
fn of_five_nodes_fallbacks_hold_hints_for_a_stalled_one_and_hand_them_over_on_a_quiet_machine() {
    rounds(5, Fault::Stop);
}

#[test]
fn everything_acknowledged_is_there_after_all_three_were_killed_at_once() {
    let mut cluster = Cluster::start(3, &[]);
    let all: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.listen).collect();
    let load = Load::start(&Plan::through(&all));
    load.wait_acked(10_000);
    for node in &mut cluster.nodes {
        node.kill();
    }
    let outcome = load.finish();
    for index in 0..3 {
        cluster.spawn(index);
    }
    let whole = cluster.wait_whole();
    for node in &cluster.nodes {
        outcome.assert_kept(node.listen);
    }
    let agreed = cluster.wait_agreed(PATIENCE);
    say(format!(
        "kill -9 of all 3: {} writes acknowledged, none of {} keys lost; whole again after {:.1} s, agreed after {:.1} s more",
        outcome.acked(),
        outcome.key_count(),
        whole.as_secs_f64(),
        agreed.as_secs_f64()
    ));
}

#[test]
fn of_sequential_sets_through_different_nodes_the_last_one_wins() {
    let cluster = Cluster::start(3, &[]);
    let mut clients: Vec<_> = cluster.nodes.iter().map(|node| node.client()).collect();
    for round in 0..1_500usize {
        let key = format!("turn:{}", round % 7);
        let value = round.to_string();
        let writer = round % 3;
        assert_eq!(clients[writer].ask(&["SET", &key, &value]).unwrap(), Reply::ok());
        let reader = (round / 3) % 3;
        assert_eq!(clients[reader].ask(&["GET", &key]).unwrap(), Reply::bulk(&value), "round {round}");
    }
}

#[test]
fn what_waited_on_a_node_that_stood_still_replaces_nothing_newer() {
    let cluster = Cluster::start(3, &[]);
    let (still, other) = (&cluster[0], &mut cluster[1].client());
    let commands: [&[&str]; 5] = [
        &["SET", "old", "stale"],
        &["SET", "new", "stale"],
        &["MSET", "one", "stale", "two", "stale"],
        &["DEL", "gone"],
        &["PEXPIRE", "ends", "1"],
    ];
    let keys = ["old", "new", "one", "two", "gone", "ends", "http"];
    let mut write_all = |value| {
        keys.iter()
            .for_each(|key| assert_eq!(other.ask(&["SET", key, value]).unwrap(), Reply::ok(), "{key}"));
    };
    write_all("before");
    let mut known = still.client();
    assert_eq!(known.ask(&["GET", "old"]).unwrap(), Reply::bulk("before"));

    still.signal(Signal::STOP);
    known.push(&commands[0].iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
    known.flush().unwrap();
    let mut others: Vec<_> = commands[1..].iter().map(|command| (command, still.client())).collect();
    for (command, client) in &mut others {
        client.push(&command.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
        client.flush().unwrap();
    }
    let mut put = std::net::TcpStream::connect(still.admin).unwrap();
    write!(put, "PUT /kv/http HTTP/1.1\r\nHost: {}\r\nContent-Length: 5\r\n\r\nstale", still.admin).unwrap();
    std::thread::sleep(Duration::from_millis(400));
    // Some hang up, one keeps its connection.
    drop((others, put));
    write_all("newer");
    let mut patient = still.client();
    patient.push(&[b"SET", b"patient", b"done"]);
    patient.flush().unwrap();
    still.signal(Signal::CONT);

    assert_eq!(patient.receive().unwrap(), Reply::ok());
    let overtaken = known.receive().unwrap();
    // It says so if it knows the newer write already, and else leaves it open.
    let is_refused = ["TRYAGAIN", "INDOUBT"].iter().any(|code| overtaken.error().starts_with(code));
    assert!(is_refused, "{overtaken:?}");
    assert_eq!(known.ask(&["GET", "patient"]).unwrap(), Reply::bulk("done"));
    // Until everything that had come is answered, and the value that `PEXPIRE` was not meant for would have ended.
    std::thread::sleep(Duration::from_millis(300));
    for key in keys {
        assert_eq!(other.ask(&["GET", key]).unwrap(), Reply::bulk("newer"), "{key}");
    }
    assert_eq!(known.ask(&["SET", "old", "newest"]).unwrap(), Reply::ok());
}

/// The quorum that writes and the one that reads have only n3 in common.
#[test]
fn five_copies_keep_every_acknowledged_write_when_two_owners_are_killed() {
    const COUNT: usize = 200;
    let mut cluster = Cluster::start(5, &["--n", "5", "--r", "3", "--w", "3", "--partitions", "64"]);
    assert!(cluster.status().unwrap().partitions.iter().all(|partition| partition.owners.len() == 5));
    let set = |node: &Node, value: &str| {
        (0..2).for_each(|database| until_all(node, database, COUNT, &["SET", value], &Reply::ok()));
    };
    set(&cluster[0], "old");
    cluster.wait_agreed(PATIENCE);
    cluster.nodes[3..].iter_mut().for_each(Node::kill);
    set(&cluster[0], "new");

    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    (3..5).for_each(|index| cluster.spawn(index));
    cluster[4].wait_ready();
    for database in 0..2 {
        until(PATIENCE, "three owners answer every read", || {
            let replies = for_keys(&cluster[4], database, COUNT, &["GET"]);
            let (values, errors): (Vec<_>, Vec<_>) =
                replies.into_iter().partition(|it| it.error().is_empty());
            assert!(values.iter().all(|it| *it == Reply::bulk("new")), "database {database}: {values:?}");
            errors.first().map_or(Ok(()), |error| Err(format!("{error:?}")))
        });
    }

    cluster[2].kill();
    for database in 0..2 {
        let reply = &for_keys(&cluster[4], database, 1, &["SET", "too few"])[0];
        assert_ne!(*reply, Reply::ok(), "two of five owners have acknowledged in database {database}");
    }
}
