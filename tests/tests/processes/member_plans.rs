//! A command that changes the members shows how full the disks will be, and does what its plan has said.

use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::command_line::{Following, node_command};
use kvorum_tests::dataset::{self, count_of, noise};
use kvorum_tests::http;
use kvorum_tests::node::{PATIENCE, binary};
use kvorum_tests::problems::{wait_down, wait_logged, wait_no_problems, wait_problem};
use kvorum_tests::wait::until;
use serde_json::Value;
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

/// Runs its arguments on a terminal.
const ON_TERMINAL: &str = "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";

/// An operator at the prompt of `kvorum node`.
struct Operator(Child);

impl Operator {
    fn runs(cluster: &Cluster, words: &[&str]) -> Operator {
        let mut command = Command::new("python3");
        command.args(["-c", ON_TERMINAL]).arg(binary()).arg("node").args(words);
        command.args(["--admin", &cluster[0].url()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        Operator(command.spawn().unwrap())
    }

    /// Returns what is shown up to the next prompt.
    fn reads_plan(&mut self) -> String {
        let (mut shown, mut byte) = (Vec::new(), [0]);
        while !shown.ends_with(b"[y/N]") {
            let count = self.0.stdout.as_mut().unwrap().read(&mut byte).unwrap();
            assert_eq!(count, 1, "the command has ended: {}", String::from_utf8_lossy(&shown));
            shown.push(byte[0]);
        }
        String::from_utf8_lossy(&shown).into()
    }

    fn answers(&mut self, line: &str) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{line}").unwrap();
    }
}

fn ask(cluster: &Cluster, method: &str, path: &str) -> (u16, Value) {
    let answer = http::request(cluster[0].admin, method, path, &[], &[]).unwrap();
    (answer.status, serde_json::from_slice(&answer.body).unwrap())
}

#[test]
fn a_yes_holds_only_for_the_plan_that_was_shown() {
    let mut cluster = start(4, &[]);
    let mut operator = Operator::runs(&cluster, &["drain", "n3"]);
    assert!(operator.reads_plan().contains("3 members stay, with 3 copies"));
    let (_, plan) = ask(&cluster, "GET", "/departure?name=n3&how=drain");
    let (is_done, said) = node_command(&cluster[0], &["drain", "n4", "--yes"]);
    assert!(is_done, "{said}");
    wait_no_problems(&cluster[0]);

    let bound = format!("/departure?name=n3&how=drain&plan={}", plan["plan"].as_str().unwrap());
    let (status, refusal) = ask(&cluster, "POST", &bound);
    assert_eq!((status, refusal["code"].as_str()), (409, Some("PLANCHANGED")));
    operator.answers("y");
    let shown = operator.reads_plan();
    assert!(shown.contains("the plan has changed") && shown.contains("only 2 of 3 copies"), "{shown}");
    assert!(cluster.status().unwrap().nodes.iter().all(|node| !node.leaving));
    operator.answers("y");
    assert!(operator.0.wait().unwrap().success());

    wait_problem(&cluster[0], "too-few-members", "add a node");
    cluster.add(&[]);
    cluster.spawn(4);
    wait_no_problems(&cluster[0]);
}

#[test]
fn a_replacement_fails_if_its_successor_is_removed() {
    let mut cluster = start(3, &[]);
    dataset::write(&cluster[0], 0..count_of(10), 0);
    let (is_done, plan) = node_command(&cluster[0], &["replace", "n3", "n4", "--plan"]);
    assert!(
        is_done && plan.lines().any(|line| line.starts_with("n4 ") && line.contains("unknown")),
        "{plan}"
    );
    let mut replacement = Following::start(&cluster[0], &["replace", "n3", "n4", "--yes"]);
    until(PATIENCE, "the replacement is decided", || {
        let (_, plan) = ask(&cluster, "GET", "/departure?name=n3&how=replace&by=n4");
        if plan["is_under_way"] == true { Ok(()) } else { Err(plan.to_string()) }
    });
    // Its disk is too small, so the move cannot end before it dies.
    cluster.add(&["--disk-max", "8M"]);
    cluster.spawn(3);
    wait_problem(&cluster[0], "move-lacks-room", "on n4");
    cluster[3].kill();
    wait_down(&cluster[0], "n4");
    let (is_done, said) = node_command(&cluster[0], &["remove", "n4", "--yes"]);
    assert!(is_done, "{said}");
    let (is_done, said) = replacement.wait();
    assert!(!is_done && said.contains("n4 has not taken its place"), "{said}");
    wait_logged(&cluster[2], "has left its cluster");
    wait_problem(&cluster[0], "too-few-members", "add a node");
}

#[test]
fn a_single_database_that_fits_only_compressed_moves_to_a_disk_of_the_same_size() {
    let flags = ["--mode", "redis", "--memory", "32M", "--disk-max", "40M"];
    let mut cluster = start(1, &flags);
    let mut client = cluster[0].client();
    for number in 0..6_000 {
        let mut value = noise(number, 1_000);
        value.resize(10_000, b'.');
        until(PATIENCE, "the key is written", || {
            let reply = client.ask_bytes(&[b"SET", dataset::key(number as u64).as_bytes(), &value]).unwrap();
            if reply.error().is_empty() { Ok(()) } else { Err(reply.error().into()) }
        });
    }
    cluster.add(&flags);
    cluster.spawn(1);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
}

#[test]
fn a_departure_that_does_not_fit_is_warned_of_and_refused() {
    let cluster = start(4, &["--disk-max", "24M", "--shards", "1"]);
    let (is_done, plan) = node_command(&cluster[0], &["drain", "n4", "--plan"]);
    assert!(is_done && plan.contains("FULL THEN") && !plan.contains("lack"), "{plan}");
    dataset::write(&cluster[0], 0..count_of(17), 0);
    wait_problem(&cluster[0], "no-spare-room", "add a node");
    let (said, _) = until(PATIENCE, "the plan knows all three disks", || {
        let (is_done, plan) = node_command(&cluster[0], &["drain", "n4", "--plan"]);
        if is_done && plan.matches("lacks ").count() == 3 { Ok(plan) } else { Err(plan) }
    });
    assert!(said.starts_with("n4 leaves: "), "{said}");
    let (is_done, said) = node_command(&cluster[0], &["drain", "n4", "--yes"]);
    assert!(!is_done && said.contains("add a node first, or use --ignore-space"), "{said}");
    let (status, refusal) = ask(&cluster, "POST", "/departure?name=n4&how=drain");
    assert_eq!((status, refusal["code"].as_str()), (409, Some("NOROOM")));
    let (is_done, said) = node_command(&cluster[0], &["replace", "n4", "n5", "--plan"]);
    assert!(is_done && !said.contains("lack"), "an unknown disk refuses nothing: {said}");
    assert!(cluster.status().unwrap().nodes.iter().all(|node| !node.leaving));
}
