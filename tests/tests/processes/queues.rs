//! Job queues, broadcasts and clients of Sentinel, unchanged, while each of three nodes is killed once.
//!
//! `tests/clients/queues/run.py` runs the programs, asks for the kills and checks the jobs.
//! `tests/tools/need.sh node queues` gets what it needs.

use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::command_line::create_single_keyspace;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::programs::root;
use kvorum_tests::say;
use kvorum_tests::sentinel::{sentinel_address, start_with_sentinels};
use kvorum_tests::wait::until_true;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

/// The node stays away until another one has seen it down, so that the others have to go on without it.
fn kill_and_restart(cluster: &mut Cluster, index: usize) {
    let (name, witness) = (cluster[index].name.clone(), cluster[(index + 1) % 3].url());
    cluster[index].kill();
    until_true(PATIENCE, "the killed node is seen down", || {
        Status::of(&witness).is_ok_and(|status| status.state_of(&name) == "down")
    });
    cluster.spawn(index);
    cluster.wait_whole();
}

/// If this panics, the driver finds its pipes closed and ends with its children.
fn drive(mut cluster: Cluster, args: &[&str]) {
    let mut command = Command::new(root().join(".tools/queues/bin/python"));
    command.arg("tests/clients/queues/run.py").args(["--jobs", "2000"]).args(args);
    command.args(cluster.nodes.iter().map(|node| node.listen.port().to_string()));
    command.current_dir(root()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut driver = command.spawn().expect("`tests/tools/need.sh node queues` has been run");
    let mut answers = driver.stdin.take().unwrap();
    let mut killed: Vec<usize> = Vec::new();
    for line in BufReader::new(driver.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        if let Some(index) = line.strip_prefix("kill ") {
            let index: usize = index.parse().unwrap();
            kill_and_restart(&mut cluster, index);
            killed.push(index);
            // If the driver has failed meanwhile, its status says so.
            let _ = answers.write_all(b"running\n");
        } else {
            say(&line);
        }
    }
    let status = driver.wait().unwrap();
    assert!(status.success(), "run.py {args:?}: {status}; it says why above");
    assert_eq!(killed, [0, 1, 2]);
}

/// With no setting but the address.
fn in_a_single_keyspace(program: &str) {
    let cluster = Cluster::start(3, &[]);
    create_single_keyspace(&cluster);
    drive(cluster, &[program, "--db", "2"]);
}

/// With no setting but host and port.
fn in_redis_mode(program: &str) {
    drive(Cluster::start(3, &["--mode", "redis"]), &[program, "--db", "0"]);
}

/// A node stays dead until every client has gone on without it.
fn through_sentinel(mut interpreter: Command, script: &str) {
    let mut cluster = start_with_sentinels(3, &["--mode", "redis"]);
    interpreter.arg(root().join("tests/clients/queues").join(script));
    interpreter.args(cluster.nodes.iter().map(|node| sentinel_address(node).port().to_string()));
    let mut driver = interpreter.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut orders, mut lines) =
        (driver.stdin.take().unwrap(), BufReader::new(driver.stdout.take().unwrap()).lines());
    let mut expect_progress = |situation: &str| {
        writeln!(orders, "{situation}").unwrap();
        assert_eq!(lines.next().expect(situation).unwrap(), "progress");
    };
    for index in 0..3 {
        expect_progress("with all nodes");
        cluster[index].kill();
        expect_progress(&format!("without node {index}"));
        cluster.spawn(index);
        cluster.wait_whole();
    }
    drop(orders);
    lines.for_each(|line| say(line.unwrap()));
    assert!(driver.wait().unwrap().success(), "{script} says why above");
}

/// With a hash tag, if the program takes one. Sidekiq takes none, and sends transactions over several slots.
fn in_database_1(program: &str) {
    let flags: &[&str] = if program == "sidekiq" { &["--allow-split", "1"] } else { &[] };
    drive(Cluster::start(3, flags), &[program, "--db", "1", "--tagged"]);
}

#[test]
fn sidekiq_survives_kills_in_redis_mode() {
    in_redis_mode("sidekiq");
}

#[test]
fn sidekiq_survives_kills_in_database_1() {
    in_database_1("sidekiq");
}

#[test]
fn celery_survives_kills_in_redis_mode() {
    in_redis_mode("celery");
}

#[test]
fn celery_survives_kills_in_database_1() {
    in_database_1("celery");
}

/// RQ sends 65 commands for each job, one after the other. Beside other tests that outlasts the driver's patience.
#[test]
fn rq_survives_kills_in_redis_mode_on_a_quiet_machine() {
    in_redis_mode("rq");
}

#[test]
fn rq_survives_kills_in_database_1_on_a_quiet_machine() {
    in_database_1("rq");
}

#[test]
fn bullmq_survives_kills_in_redis_mode() {
    in_redis_mode("bullmq");
}

#[test]
fn bullmq_survives_kills_in_database_1() {
    in_database_1("bullmq");
}

#[test]
fn huey_survives_kills_in_a_single_keyspace() {
    in_a_single_keyspace("huey");
}

#[test]
fn huey_survives_kills_in_database_1() {
    in_database_1("huey");
}

#[test]
fn socket_io_survives_kills_in_a_single_keyspace() {
    in_a_single_keyspace("socket.io");
}

#[test]
fn socket_io_survives_kills_in_database_1() {
    in_database_1("socket.io");
}

#[test]
fn arq_survives_kills_in_redis_mode() {
    in_redis_mode("arq");
}

#[test]
fn dramatiq_survives_kills_in_redis_mode() {
    in_redis_mode("dramatiq");
}

#[test]
fn channels_survives_kills_in_redis_mode() {
    // Each broadcast waits for several writes, one after the other.
    drive(Cluster::start(3, &["--mode", "redis"]), &["channels", "--db", "0", "--jobs", "400"]);
}

#[test]
fn taskiq_survives_kills_in_redis_mode() {
    in_redis_mode("taskiq");
}

#[test]
fn streaq_survives_kills_in_redis_mode() {
    in_redis_mode("streaq");
}

#[test]
fn redis_py_goes_on_through_sentinel() {
    through_sentinel(Command::new(root().join(".tools/queues/bin/python")), "through_sentinel.py");
}

#[test]
fn ioredis_goes_on_through_sentinel() {
    through_sentinel(Command::new("node"), "through_sentinel.mjs");
}
