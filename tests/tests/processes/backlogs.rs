//! Job queues with large backlogs, on three nodes: no job is lost or stuck. Each case runs at full size in a
//! single keyspace, and with a tenth of the jobs and syncs of 100 ms in database 1. All race the default `--request-time`.
//!
//! `backlog.mjs` and `backlog.py` in `tests/clients/queues` run the programs and check the jobs. `tests/tools/need.sh node queues`
//! gets what they need. `KVORUM_BACKLOG_DIVISOR=20` makes all backlogs that much smaller.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::create_single_keyspace;
use kvorum_tests::disks::SlowSyncs;
use kvorum_tests::programs::root;
use kvorum_tests::say;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

/// A program, its script, the name that the script knows the case by, and the number of jobs.
struct Case(&'static str, &'static str, &'static str, u32);

const PYTHON: &str = ".tools/queues/bin/python";
const FLOW: Case = Case("node", "backlog.mjs", "flow", 5_000);
const REMOVE_ON_COMPLETE: Case = Case("node", "backlog.mjs", "remove-on-complete", 100_000);
const DRAIN: Case = Case("node", "backlog.mjs", "drain", 100_000);
const HUEY: Case = Case(PYTHON, "backlog.py", "huey", 100_000);
const RQ: Case = Case(PYTHON, "backlog.py", "rq", 200_000);

fn start(cluster: Cluster, variables: &[(&'static str, String)]) -> Cluster {
    cluster.start_with(3, &[], |node| {
        (node.request_time_ms, node.has_default_memory) = (None, true);
        node.variables.extend_from_slice(variables);
    })
}

fn run(cluster: &Cluster, Case(program, script, name, count): &Case, phase: &str, database: u8, tag: &str) {
    let divisor: u32 = std::env::var("KVORUM_BACKLOG_DIVISOR").map_or(1, |text| text.parse().unwrap());
    let count = (count / divisor).to_string();
    let mut command =
        Command::new(if *program == PYTHON { root().join(program) } else { PathBuf::from(program) });
    command.arg(root().join("tests/clients/queues").join(script)).args([name, phase, &count, tag]);
    command.args(cluster.nodes.iter().map(|node| format!("redis://{}/{database}", node.listen)));
    let began = Instant::now();
    let status = command.status().expect("`tests/tools/need.sh node queues` has been run");
    assert!(status.success(), "{script} {name} {phase} {count}: {status}; it says why above");
    say(format!("{name} {phase}, {count} jobs: {:.1} s", began.elapsed().as_secs_f64()));
}

fn at_full_size(case: Case) {
    let cluster = start(Cluster::empty(), &[]);
    create_single_keyspace(&cluster);
    run(&cluster, &case, "fill", 2, "");
    run(&cluster, &case, "work", 2, "");
}

/// The disks become slow once the backlog is written.
fn with_slow_syncs(Case(program, script, name, count): Case) {
    let (case, cluster) = (Case(program, script, name, count / 10), Cluster::empty());
    let syncs = SlowSyncs::build(cluster.root());
    let cluster = start(cluster, &syncs.variables());
    run(&cluster, &case, "fill", 1, "{jobs}");
    syncs.switch_on();
    run(&cluster, &case, "work", 1, "{jobs}");
}

#[test]
fn bullmq_runs_the_parent_of_a_flow_last_at_full_size_on_a_quiet_machine() {
    at_full_size(FLOW);
}

#[test]
fn bullmq_runs_the_parent_of_a_flow_last_with_slow_syncs_on_a_quiet_machine() {
    with_slow_syncs(FLOW);
}

#[test]
fn bullmq_removes_completed_jobs_at_full_size_on_a_quiet_machine() {
    at_full_size(REMOVE_ON_COMPLETE);
}

#[test]
fn bullmq_removes_completed_jobs_with_slow_syncs_on_a_quiet_machine() {
    with_slow_syncs(REMOVE_ON_COMPLETE);
}

#[test]
fn bullmq_drains_a_queue_at_full_size_on_a_quiet_machine() {
    at_full_size(DRAIN);
}

#[test]
fn bullmq_drains_a_queue_with_slow_syncs_on_a_quiet_machine() {
    with_slow_syncs(DRAIN);
}

#[test]
fn huey_gets_all_due_tasks_at_full_size_on_a_quiet_machine() {
    at_full_size(HUEY);
}

#[test]
fn huey_gets_all_due_tasks_with_slow_syncs_on_a_quiet_machine() {
    with_slow_syncs(HUEY);
}

#[test]
fn rq_cleans_its_registry_at_full_size_on_a_quiet_machine() {
    at_full_size(RQ);
}

#[test]
fn rq_cleans_its_registry_with_slow_syncs_on_a_quiet_machine() {
    with_slow_syncs(RQ);
}
