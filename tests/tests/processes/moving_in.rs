//! The whole move from Redis 7.4 to three nodes: BullMQ and a cache of a million keys run during `--follow`, and the workers then finish
//! every job on Kvorum. It prints how long the writers wait. `KVORUM_MOVE_KEYS` sets another size.
//! From one Redis, the keys also go back to another one.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::import::{Follower, move_out};
use kvorum_tests::node::peak_mib;
use kvorum_tests::programs::{optional_program, root, run};
use kvorum_tests::redis::Redis;
use kvorum_tests::say;
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Instant;

const APPLICATION: &str = "tests/clients/queues/moving.mjs";

fn move_in(master_count: usize, is_cut: bool) {
    let Some(program) = optional_program("redis-7.4", "redis-server") else { return };
    let masters = match master_count {
        1 => vec![Redis::start_program(&program, &[])],
        _ => Redis::cluster(&program, master_count, &[]),
    };
    let cluster = Cluster::empty().start_with(3, &[], |node| node.has_default_memory = true);
    let (url, count) = (masters[0].url(), std::env::var("KVORUM_MOVE_KEYS").unwrap_or("1000000".into()));
    let mut command = Command::new("node");
    command.args([APPLICATION, "serve", &url, &count]).current_dir(root());
    let mut application = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(application.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "serving");

    let began = Instant::now();
    let mut follower = Follower::start(&url, &cluster[0], &[]);
    let copied = began.elapsed();
    if is_cut {
        masters[master_count - 1].cut_tracking();
        follower.wait_for_scans(2);
    }
    // This closes its stdin, at which it stops.
    assert!(application.wait().unwrap().success());
    let (job_count, stopped) = (lines.next().unwrap(), Instant::now());
    follower.signal(Signal::INT);
    follower.wait_for("caught up in", 1);
    let (caught_up, peak) = (stopped.elapsed(), peak_mib(follower.child.id()));
    let said = follower.ends(0, "both sides are equal");
    assert_eq!(said.matches("scanning again").count(), usize::from(is_cut), "{said}");
    assert!(peak < 128, "{peak} MiB");
    let verified = stopped.elapsed() - caught_up;
    if master_count == 1 {
        move_out(&cluster[2], "1", &Redis::start_program(&program, &[]));
    }
    let left = run("node", &[APPLICATION, "finish", &format!("redis://{}/1", cluster[1].listen), &job_count]);
    say(format!(
        "{count} keys, {master_count} masters, cut {is_cut}: copied in {copied:.1?}, caught up in {caught_up:.1?}, verified in \
         {verified:.1?}, {peak} MiB; {} of {job_count} jobs ran on Kvorum",
        left.trim()
    ));
}

#[test]
fn from_one_redis_on_a_quiet_machine() {
    move_in(1, false);
}

#[test]
fn from_three_masters_with_a_cut_on_a_quiet_machine() {
    move_in(3, true);
}
