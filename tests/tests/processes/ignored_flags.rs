//! A setting that was given and has no effect is named in the log. One that was not given, or that fits, is not.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::cluster_port::{add_cluster_port, master};
use kvorum_tests::command_line::certificates;
use kvorum_tests::node::{Node, complaint, kvorum};
use kvorum_tests::problems::{wait_logged, wait_no_problems, wait_problem};
use kvorum_tests::programs::root;
use rustix::process::Signal;
use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Stops the node, so that its log is whole, and empties that. Returns the warnings of ignored settings.
fn take_warnings(node: &mut Node) -> Vec<String> {
    node.terminate();
    let log = node.log();
    fs::remove_file(node.data.with_extension("log")).unwrap();
    let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains(" is ignored"));
    warnings.map(|line| line[line.find("--").unwrap()..].to_owned()).collect()
}

/// Starts the node with these flags. Each warning must begin with one of the flags, and contain the text beside it.
fn expect(node: &mut Node, flags: &str, expected: &[(&str, &str)]) {
    node.spawn(&words(flags));
    node.wait_ready();
    for (flag, _) in expected {
        wait_logged(node, &format!("{flag} is ignored"));
    }
    let warnings = take_warnings(node);
    assert_eq!(warnings.len(), expected.len(), "{flags}: {warnings:#?}");
    for (warning, (flag, text)) in warnings.iter().zip(expected) {
        assert!(warning.starts_with(flag) && warning.contains(text), "{warning}");
    }
}

#[test]
fn a_restart_warns_of_each_founding_flag_that_differs() {
    let mut cluster = Cluster::empty();
    let node = cluster.add(&[]);
    let first = "--bootstrap --partitions 64 --placement ring --tokens 4 --n 2 --r 1 --w 1 --resolve siblings \
                 --durability memory --mode available";
    for flags in [first, first, "--bootstrap", "--placement ring"] {
        expect(node, flags, &[]);
    }
    expect(
        node,
        "--bootstrap --mode strong --single --n 3 --partitions 128 --placement ring --tokens 8 --resolve lww --r 2 --w 3 \
         --durability always",
        &[
            ("--mode strong", "created with --mode available"),
            ("--single", "not single"),
            ("--n 3", "created with --n 2, which cannot be changed"),
            ("--partitions 128", "`kvorum restore --into-cluster`"),
            ("--tokens 8", "created with --tokens 4"),
            ("--resolve lww", "created with --resolve siblings"),
            ("--r 2", "`kvorum keyspace alter 0 --r 2`"),
            ("--w 3", "database 0 has --w 1"),
            ("--durability always", "`kvorum keyspace alter 0 --durability always`"),
        ],
    );
    expect(node, "--placement balanced", &[("--placement balanced", "created with --placement ring")]);
}

#[test]
fn a_strong_database_has_no_use_for_quorums_and_siblings_even_at_the_first_start() {
    let mut cluster = Cluster::empty();
    expect(
        cluster.add(&[]),
        "--bootstrap --partitions 64 --mode strong --resolve siblings --r 2 --w 3",
        &[("--resolve siblings", "one value"), ("--w 3", "a majority, 2 of 3")],
    );
}

#[test]
fn a_joiner_with_another_mode_has_a_problem_until_its_file_is_corrected() {
    let mut cluster = Cluster::start(1, &["--partitions", "64"]);
    let file = cluster.root().join("kvorum.toml");
    fs::write(&file, "mode = \"redis\"\n").unwrap();
    cluster.add(&["--config", file.to_str().unwrap()]).variables.push(("KVORUM_N", "5".into()));
    cluster.spawn(1);
    cluster.wait_whole();
    wait_logged(&cluster[1], &format!("--mode redis (from {}) is ignored", file.display()));
    wait_logged(&cluster[1], "--n 5 (from KVORUM_N) is ignored");
    wait_problem(&cluster[1], "mode-ignored", "restart it without that setting");

    let errors = |node: &Node| {
        let mut client = node.client();
        let lines = ["SADD a 1", "SELECT 5", "SELECT 1", "SUNIONSTORE a b", "EVAL return 2 a b"];
        let replies = lines.map(|line| client.ask(&words(line)).unwrap());
        [0, 1, 3, 4].map(|index| replies[index].error().to_owned())
    };
    for (plain, told) in errors(&cluster[0]).iter().zip(errors(&cluster[1])) {
        let (start, end) = told.split_once("; this node ignores its --mode").expect(&told);
        assert!(plain.starts_with(start) && plain.contains("--mode redis"), "{plain}");
        assert!(!told.contains("--mode redis") && end.contains("created with --mode available"), "{told}");
    }

    fs::write(&file, "disk-max = \"1G\"\nslowlog-max-len = 5\n").unwrap();
    cluster[1].signal(Signal::HUP);
    wait_logged(&cluster[1], "were read again");
    wait_no_problems(&cluster[1]);
    let mut waiting = take_warnings(&mut cluster[1]);
    waiting.retain(|warning| warning.ends_with("until the node restarts"));
    assert_matches!(&waiting[..], [only] if only.starts_with("--disk-max 1G"), "{waiting:?}");
}

#[test]
fn one_redis_does_not_advise_its_own_mode() {
    let cluster = Cluster::lone(&["--mode", "redis"]);
    assert_eq!(cluster[0].client().ask(&["SELECT", "16"]).unwrap().error(), "ERR DB index is out of range");
    wait_no_problems(&cluster[0]);

    let output = kvorum(&["keyspace", "shard", "0", "--yes", "--admin", &cluster[0].url()]);
    assert!(output.status.success(), "{}", complaint(&output));
    let refusal = cluster[0].client().ask(&words("SUNIONSTORE a b")).unwrap();
    assert!(refusal.error().starts_with("CROSSSLOT") && !refusal.error().contains("--mode"), "{refusal:?}");
}

#[test]
fn a_strong_cluster_does_not_advise_its_own_mode() {
    let flags = ["--mode", "strong", "--single", "--partitions", "64"];
    let cluster = Cluster::empty().start_with(1, &flags, add_cluster_port);
    let output = kvorum(&["keyspace", "create", "2", "--admin", &cluster[0].url()]);
    assert!(output.status.success(), "{}", complaint(&output));
    let mut client = cluster[0].client();
    client.ask(&words("SELECT 2")).unwrap();
    let available = client.ask(&words("INCR a")).unwrap();
    wait_logged(&cluster[0], "serves no keys while database 0 is single");
    let single = master(&cluster[0]).ask(&words("GET a")).unwrap();
    for (refusal, way) in [(available, "SELECT 1"), (single, "kvorum keyspace shard 0")] {
        assert!(refusal.error().contains(way) && !refusal.error().contains("--mode strong"), "{refusal:?}");
    }
}

#[test]
fn a_setting_that_others_leave_without_effect_is_named() {
    let mut cluster = Cluster::empty();
    let certs = certificates(cluster.root(), "ours", "n1");
    let node = cluster.add(&["--partitions", "64", "--bootstrap"]);
    expect(
        node,
        "--sentinel-name shop --insecure-without-auth --disk-max 999999999G --slowlog-max-len 9 --slowlog-log-slower-than -1",
        &[
            ("--sentinel-name shop", "--listen-sentinel"),
            ("--insecure-without-auth", "on loopback or protected"),
            ("--disk-max 999999999G", "smaller"),
            ("--slowlog-max-len 9", "the slow log is off"),
        ],
    );
    expect(
        node,
        "--disk-max 100M --slowlog-max-len 0 --slowlog-log-slower-than 5",
        &[("--slowlog-log-slower-than 5", "the slow log is off")],
    );

    let [ca, certificate, key] = ["ca.crt", "node.crt", "node.key"].map(|file| format!("{certs}/{file}"));
    let files = format!("--tls-cert {certificate} --tls-key {key} --tls-ca {ca}");
    let all = format!("{files} --certs {certs} --peer-cert {certificate} --peer-key {key} --peer-ca {ca}");
    for (flags, count) in [(files, 0), (format!("{all} --require-client-certs"), 1), (all, 2)] {
        node.spawn(&words(&flags));
        wait_logged(node, "clients on");
        let warnings = take_warnings(node);
        let named: Vec<&str> = warnings.iter().map(|warning| words(warning)[0]).collect();
        assert_eq!(named, ["--certs", "--tls-ca"][..count]);
    }
}

#[test]
fn a_password_file_that_the_clusters_users_override_is_noted() {
    let mut cluster = Cluster::lone(&[]);
    let file = cluster.root().join("password");
    fs::write(&file, "a-long-secret-of-this-test").unwrap();
    cluster[0].client().ask(&words("ACL SETUSER default resetpass >another-long-secret")).unwrap();
    cluster[0].terminate();
    cluster[0].spawn(&["--password-file", file.to_str().unwrap()]);
    wait_logged(&cluster[0], "does not log in the user `default`");
}

#[test]
fn the_guides_use_folders_of_their_own() {
    let folders = |page: &str| {
        let text = fs::read_to_string(root().join("docs/start").join(page)).unwrap();
        text.split("--data ").skip(1).map(|rest| words(rest)[0].to_owned()).collect::<Vec<_>>()
    };
    let pages = ["ring.md", "one-redis.md", "redis-cluster.md"].map(folders);
    let distinct: BTreeSet<&String> = pages.iter().flatten().collect();
    assert!(pages.iter().all(|page| !page.is_empty()) && distinct.len() == pages.concat().len(), "{pages:?}");
}

/// The manual gives MODE only at the first start.
#[test]
fn compose_gives_no_mode_by_itself() {
    assert!(
        fs::read_to_string(root().join("deploy/compose.yaml")).unwrap().contains("KVORUM_MODE: ${MODE:-}\n")
    );
    let mut cluster = Cluster::empty();
    let node = cluster.add(&["--bootstrap", "--partitions", "64"]);
    node.has_default_mode = true;
    for mode in ["available", ""] {
        node.variables = vec![("KVORUM_MODE", mode.into())];
        expect(node, "", &[]);
    }
}
