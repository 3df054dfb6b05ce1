//! What one node tells its operator: its addresses, mistakes in flags and arguments, and damage.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint, free_address, kvorum};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::wait::until;
use std::net::Ipv4Addr;

/// The exit status and the last line of a node that must not start.
fn fails(node: &Node, flags: &[&str]) -> (i32, String) {
    let output = node.refused(flags);
    (output.status.code().unwrap_or(-1), complaint(&output).lines().last().unwrap_or_default().to_owned())
}

/// The exit status, stdout and stderr of a command against a node.
fn run(node: &Node, args: &[&str]) -> (i32, String, String) {
    let output = kvorum_tests::command_line::run(node, args);
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stdout).into(), complaint(&output))
}

#[test]
fn ports_that_the_system_chose_are_in_the_log() {
    let mut cluster = Cluster::empty();
    let node = cluster.add(&["--n", "1", "--r", "1", "--w", "1"]);
    [&mut node.listen, &mut node.admin, &mut node.peer].into_iter().for_each(|address| address.set_port(0));
    node.spawn(&["--bootstrap"]);
    let (line, _) = until(PATIENCE, "the log has the addresses", || {
        let log = node.log();
        let line = log.split_once("clients on ").and_then(|(_, rest)| rest.split_once('\n'));
        line.map(|(line, _)| line.to_owned()).ok_or_else(|| log.clone())
    });
    let mut addresses = line.split(", ").map(|part| part.rsplit(' ').next().unwrap().parse().unwrap());
    [node.listen, node.admin, node.peer] = [(); 3].map(|()| addresses.next().unwrap());
    node.wait_ready();
    assert_eq!(node.client().ask_inline("SET k v"), "+OK");
    assert!(std::net::TcpStream::connect(node.peer).is_ok());
}

#[test]
fn the_command_line_takes_what_a_redis_client_may_say_and_no_more() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut client = node.client();
    // The empty key is a key.
    assert_eq!(run(node, &["get", ""]).0, 1);
    assert_eq!(run(node, &["put", "", "v"]).0, 0);
    assert_eq!(client.ask_inline("GET \"\""), "v");
    assert_eq!(run(node, &["get", ""]).1, "v");
    assert_eq!(run(node, &["del", ""]).0, 0);
    assert_eq!(client.ask_inline("GET \"\""), "$-1");
    // A time to live is one.
    for ttl in ["0", "-1", "x", "9223372036854775808", "18446744073709551615"] {
        let (status, _, said) = run(node, &["put", "k", "v", &format!("--ttl={ttl}")]);
        assert!(status == 2 && said.contains("--ttl"), "{ttl}: {said}");
    }
    let (status, _, said) = run(node, &["put", "k", "v", "--ttl", "9223372036854775807"]);
    assert!(status == 1 && said.contains("TTL must be a positive number"), "{said}");
    let refused = client.ask_inline("KV.PUT k v TTL 9223372036854775807");
    assert!(refused.contains("TTL must be a positive number"), "{refused}");
    let refused =
        http::request(node.admin, "PUT", "/kv/k?ttl_ms=0", &[("Host", &node.admin.to_string())], &[]);
    assert!(refused.unwrap().text().contains("TTL must be"));
    assert_eq!(client.ask_inline("GET k"), "$-1");
    assert_eq!(run(node, &["put", "k", "v", "--ttl", "100000"]).0, 0);
    // An export is .jsonl or .csv.
    let file = |name: &str| cluster.root().join(name).display().to_string();
    for name in ["x.txt", "x", "x.json"] {
        let (status, _, said) = run(node, &["export", &file(name)]);
        assert!(status == 1 && said.contains("the file name must end in .jsonl or .csv"), "{said}");
        assert!(!cluster.root().join(format!("{name}.part")).exists());
    }
    for name in ["x.jsonl", "x.CSV"] {
        assert_eq!(run(node, &["export", &file(name)]).0, 0);
    }
    // An admin port speaks HTTP.
    for args in [&["import", "x.csv", "--key", "id"][..], &["get", "k"], &["status"], &["export", "x.csv"]] {
        let output = kvorum(&[args, &["--admin", "ftp://x"]].concat());
        let said = complaint(&output);
        assert!(output.status.code() == Some(2) && said.contains("http://HOST:PORT"), "{args:?}: {said}");
    }
}

#[test]
fn mistakes_of_operators_get_one_clear_line() {
    let mut cluster = Cluster::lone(&[]);
    let new = |name: &str| Node::new(cluster.root(), name, &[]);
    let n2 = new("n2");
    let (status, said) = fails(&n2, &["--bootstrap", "--r", "4"]);
    assert!(status == 2 && said.contains("--n 3"), "{said}");
    let (status, said) = fails(&n2, &["--bootstrap", "--partitions", "100"]);
    assert!(status == 2 && said.contains("power of two"), "{said}");
    let (status, said) = fails(&n2, &[]);
    assert!(status == 2 && said.contains("--bootstrap") && said.contains("--join"), "{said}");
    let (status, said) = fails(&n2, &["--bootstrap", "--max-connections", "0"]);
    assert!(status == 2, "{said}");

    let (status, said) = fails(&new("n1"), &["--bootstrap"]);
    assert!(status == 1 && said.contains("another server runs on"), "{said}");
    // clap takes the last of a repeated flag only where told to; here the repetition itself is the mistake.
    let said = complaint(&n2.refused(&["--bootstrap", "--listen", &cluster[0].listen.to_string()]));
    assert!(said.contains("cannot be used multiple times"), "{said}");
    let mut busy = new("n3");
    busy.listen = cluster[0].listen;
    let (status, said) = fails(&busy, &["--bootstrap"]);
    assert!(status == 1 && said.contains("is in use"), "{said}");
    let mut public = new("n4");
    public.listen.set_ip(Ipv4Addr::UNSPECIFIED.into());
    let (status, said) = fails(&public, &["--bootstrap"]);
    assert!(status == 2 && said.contains("--insecure-without-auth"), "{said}");

    assert!(cluster[0].terminate().0.success());
    cluster[0].name = "other".into();
    let (status, said) = fails(&cluster[0], &["--bootstrap"]);
    assert!(status == 2 && said.contains("belongs to node n1: start it with --name n1"), "{said}");
}

#[test]
fn a_node_that_waits_for_another_says_so_and_why() {
    let cluster = Cluster::lone(&[]);
    let node = Node::new(cluster.root(), "n2", &[]);
    let (status, said) = fails(&node, &["--join", &node.peer.to_string()]);
    assert!(status == 2 && said.contains("this node's own --peer address"), "{said}");
    assert!(!node.data.exists(), "a mistake in the flags leaves no folder behind");

    let foreign = "what answers there does not speak Kvorum";
    let silent = "it has not answered yet: it may still be starting, or this is no --peer address";
    let seeds = [
        (free_address().to_string(), &["connection refused"][..]),
        // The port for clients waits for the end of a line, which the random bytes of a hello seldom have.
        (cluster[0].listen.to_string(), &[silent, foreign]),
        (cluster[0].admin.to_string(), &[foreign]),
        ("nosuchhost.invalid:7381".into(), &["its name cannot be looked up"]),
    ];
    for (index, (seed, reasons)) in seeds.iter().enumerate() {
        let mut node = Node::new(cluster.root(), &format!("joiner{index}"), &[]);
        node.spawn(&["--join", seed]);
        // An unanswered first attempt may be told as such.
        let ((second, line_count), _) = until(PATIENCE, "it is told twice", || {
            let log = node.log();
            let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n')).zip(1..);
            let second = lines.filter(|(line, _)| line.contains("waiting to be taken in by")).nth(1);
            second.map(|(line, number)| (line.to_owned(), number)).ok_or_else(|| log.clone())
        });
        assert!(
            reasons.iter().any(|why| second.contains(&format!("taken in by {seed}: {why};"))),
            "{second}"
        );
        assert!(line_count < 10, "it floods the log: {}", node.log());
    }
}

#[test]
fn a_joiner_is_told_that_its_seed_may_be_starting() {
    let mut cluster = Cluster::empty();
    cluster.add(&["--partitions", "64"]);
    cluster.add(&[]);
    // It waits for this peer, and does not answer at its own peer port meanwhile.
    cluster[0].spawn(&["--bootstrap-with", &free_address().to_string()]);
    wait_logged(&cluster[0], "no cluster is begun");
    cluster.spawn(1);
    wait_logged(&cluster[1], "it may still be starting");
    // A founder listens for members of an older cluster first, and hangs up on others.
    cluster[0].kill();
    cluster[0].spawn(&["--bootstrap"]);
    cluster.wait_whole();
    assert!(!cluster[1].log().contains("does not speak Kvorum"), "{}", cluster[1].log());
}

#[test]
fn acknowledged_writes_are_there_after_a_kill() {
    let mut cluster = Cluster::lone(&[]);
    let node = &mut cluster[0];
    let mut client = node.client();
    for index in 0..100 {
        assert_eq!(client.ask_inline(&format!("SET k{index} v")), "+OK");
    }
    node.kill();
    node.flags.clear();
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    for index in 0..100 {
        assert_eq!(client.ask_inline(&format!("GET k{index}")), "v");
    }
    assert_eq!(client.ask_inline("SET last v"), "+OK");
    assert!(node.terminate().0.success());
}

#[test]
fn damage_is_named_by_file_and_offset() {
    let mut cluster = Cluster::lone(&[]);
    let node = &mut cluster[0];
    let mut client = node.client();
    for index in 0..200 {
        assert_eq!(client.ask_inline(&format!("SET k{index} {}", "v".repeat(100))), "+OK");
    }
    node.kill();
    let logs = std::fs::read_dir(node.data.join("shard-0")).unwrap().map(|entry| entry.unwrap().path());
    let log = logs.filter(|path| path.extension().is_some_and(|name| name == "wal")).min().unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    bytes[3_000] ^= 0x40;
    std::fs::write(&log, &bytes).unwrap();
    let (status, said) = fails(node, &["--bootstrap"]);
    assert!(status == 1 && said.contains(".wal is damaged at byte") && said.contains("--join"), "{said}");
    assert_eq!(std::fs::read(&log).unwrap(), bytes, "a failed open changes nothing");
}
