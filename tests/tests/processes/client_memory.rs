//! The budget that all clients share: what they can make a node hold, who waits, and who is cut off.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE, kvorum};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until_true, until_zero};
use kvorum_tests::{http, say, short_or_long};
use std::assert_matches;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use kvorum_tests::command_line::certificates;
use kvorum_tests::programs::{root, run};

const MIB: usize = 1 << 20;
const USED: &str = "kvorum_client_budget_used_bytes";
const WAITING: &str = "kvorum_clients_waiting";
const CUT_OFF: &str = "kvorum_clients_cut_off_total";

/// A value in which a piece that is lost, repeated or misplaced shows.
fn value(seed: usize, bytes: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..251).map(|at| (at + seed) as u8).collect();
    let mut value = period.repeat(bytes / period.len() + 1);
    value.truncate(bytes);
    value
}

fn set(client: &mut Client, key: &str, value: &[u8]) {
    assert_eq!(client.ask_bytes(&[b"SET", key.as_bytes(), value]).unwrap(), Reply::ok());
}

/// Without `assert_eq!`, which would print megabytes.
fn assert_is(reply: &Reply, value: &[u8]) {
    assert_matches!(reply, Reply::Bulk(bytes) if bytes == value, "another value: {}", reply.error());
}

fn assert_all_are(reply: &Reply, count: usize, value: &[u8]) {
    assert_eq!(reply.items().len(), count, "{}", reply.error());
    reply.items().iter().for_each(|item| assert_is(item, value));
}

/// The beginning of a `SET` of so many bytes.
fn upload(key: &str, bytes: usize) -> Vec<u8> {
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${bytes}\r\n", key.len()).into_bytes()
}

/// A connection that sends as much of its bytes as the node takes, and reads nothing.
struct Rude<'a> {
    stream: TcpStream,
    unsent: &'a [u8],
}

impl Rude<'_> {
    fn connect(address: SocketAddr, bytes: &[u8]) -> Rude<'_> {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nonblocking(true).unwrap();
        // Hundreds of them must not fill the memory that the system has for sockets.
        rustix::net::sockopt::set_socket_send_buffer_size(&stream, 256 << 10).unwrap();
        let mut rude = Rude { stream, unsent: bytes };
        rude.send();
        rude
    }
    fn send(&mut self) {
        while !self.unsent.is_empty() {
            match self.stream.write(self.unsent) {
                Ok(count) => self.unsent = &self.unsent[count..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(_) => self.unsent = &[],
            }
        }
    }
}

/// Has a client exceed the budget with an answer that it does not read.
fn exceed(node: &Node) -> Client {
    let mut client = node.client();
    set(&mut client, "hog", &value(0, MIB));
    client.send_raw(format!("MGET{}\r\n", " hog".repeat(64)).as_bytes()).unwrap();
    until_true(PATIENCE, "it holds its answer", || node.metric(USED) > (40 * MIB) as f64);
    client
}

/// Clients that have hung up are still answered, one after another. For a crowd, those answers total gigabytes.
fn wait_all_given_back(node: &Node) {
    until_zero(PATIENCE, "no client waits for the budget", || Ok(node.metric(WAITING) as i64));
    until_true(PATIENCE, "the budget is free", || node.metric(USED) + node.metric(WAITING) == 0.0);
}

#[test]
fn answers_far_beyond_the_budget_reach_a_client_that_reads() {
    let cluster = Cluster::start(1, &["--memory", "16M"]);
    let (node, mut client) = (&cluster[0], cluster[0].client());
    let [small, middle, large] = [100 << 10, MIB, 8 * MIB].map(|bytes| value(bytes, bytes));
    for (key, value) in [("small", &small), ("middle", &middle), ("large", &large)] {
        set(&mut client, key, value);
    }
    assert_all_are(&client.ask(&[&["MGET"][..], &["middle"; 100]].concat()).unwrap(), 100, &middle);

    client.send_raw(format!("MULTI\r\n{}EXEC\r\n", "GET small\r\n".repeat(1_000)).as_bytes()).unwrap();
    (0..=1_000).for_each(|_| assert_eq!(client.receive().unwrap().error(), ""));
    assert_all_are(&client.receive().unwrap(), 1_000, &small);

    client.send_raw(&b"GET large\r\n".repeat(16)).unwrap();
    (0..16).for_each(|_| assert_is(&client.receive().unwrap(), &large));

    let script = "local v = redis.call('GET', KEYS[1]) return {v, v, v}";
    assert_all_are(&client.ask(&["EVAL_RO", script, "1", "large"]).unwrap(), 3, &large);

    (0..200).for_each(|number| set(&mut client, &format!("k{number}{}", "-".repeat(60_000)), b""));
    assert_eq!(client.ask(&["KEYS", "k*"]).unwrap().items().len(), 200);

    assert_eq!(node.metric(CUT_OFF), 0.0);
    wait_all_given_back(node);
}

#[test]
fn reads_of_a_transaction_beyond_512_mib_are_refused_and_its_writes_are_done() {
    let cluster = Cluster::start(1, &["--memory", "64M"]);
    let mut client = cluster[0].client();
    set(&mut client, "v", &value(0, 16 * MIB));
    let commands = format!("MULTI\r\nMGET{}\r\nSTRLEN v\r\nSET done 1\r\nEXEC\r\n", " v".repeat(33));
    client.send_raw(commands.as_bytes()).unwrap();
    (0..4).for_each(|_| assert_eq!(client.receive().unwrap().error(), ""));
    let answers = client.receive().unwrap();
    assert!(answers.items()[0].error().contains("transaction total more than 512 MiB"));
    assert_eq!(answers.items()[1..], [Reply::Integer(16 << 20), Reply::ok()]);
}

/// Each of `count` clients does one of `misdeeds`, while a good one is served until the first of them are cut off.
fn serve_a_crowd(cluster: &Cluster, count: usize, misdeeds: &[Vec<u8>]) {
    let (node, mut good, large) = (&cluster[0], cluster[0].client(), value(1, 4 * MIB));
    (0..8).for_each(|number| set(&mut good, &format!("v{number}"), &large));
    let mut crowd: Vec<Rude<'_>> =
        misdeeds.iter().cycle().take(count).map(|bytes| Rude::connect(node.listen, bytes)).collect();
    let mut rounds = 0;
    until_true(PATIENCE, "some are cut off", || {
        crowd.iter_mut().for_each(Rude::send);
        rounds += 1;
        let (small, mut newcomer) = (value(rounds, 1_000), node.client());
        set(&mut good, "small", &small);
        assert_is(&newcomer.ask(&["GET", "small"]).unwrap(), &small);
        node.metric(CUT_OFF) > 0.0
    });
    assert!(node.metric(WAITING) > 0.0);
    let peaks: Vec<u64> = cluster.nodes.iter().map(Node::peak_mib).collect();
    say(format!("{count} rude clients: {peaks:?} MiB at the peak, and {rounds} rounds of a good one"));
    assert!(peaks.iter().all(|mib| *mib < 400), "{peaks:?} MiB");
    drop(crowd);
    assert_is(&good.ask(&["GET", "v0"]).unwrap(), &large);
    wait_all_given_back(node);
}

/// 50 reads of large values, and an upload that stops shortly before its end.
fn reads_and_uploads() -> Vec<Vec<u8>> {
    let reads =
        |first| (first..first + 50).map(|number| format!("GET v{}\r\n", number % 8)).collect::<String>();
    vec![reads(0).into(), reads(4).into(), [upload("u", 16_000_000), value(0, 15_000_000)].concat()]
}

#[test]
fn two_hundred_clients_that_stop_reading_or_sending_do_not_fill_the_memory() {
    serve_a_crowd(&Cluster::start(1, &["--memory", "64M", "--shards", "4"]), 200, &reads_and_uploads());
}

#[test]
fn many_clients_with_large_transactions_and_scripts_do_not_fill_the_memory() {
    let queued = [upload("q", MIB), value(0, MIB), b"\r\n".into()].concat();
    let misdeeds = [
        format!("MGET{}\r\n", " v0 v1 v2 v3 v4 v5 v6 v7".repeat(3)).into(),
        format!("MULTI\r\n{}EXEC\r\n", "GETRANGE v1 1 -1\r\n".repeat(10)).into(),
        "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 v2\r\n".repeat(10).into(),
        [b"MULTI\r\n".into(), queued.repeat(30)].concat(),
        [upload("u", 16_000_000), value(0, 15_000_000)].concat(),
    ];
    serve_a_crowd(
        &Cluster::start(1, &["--memory", "64M", "--shards", "2"]),
        short_or_long(50, 200),
        &misdeeds,
    );
}

#[test]
fn many_clients_with_writes_that_return_large_values_do_not_fill_the_memory() {
    let cluster = Cluster::start(1, &["--memory", "64M"]);
    let (mut client, large) = (cluster[0].client(), value(2, 4 * MIB));
    client.ask(&["SELECT", "1"]).unwrap();
    set(&mut client, "v", &large);
    let misdeeds = ["SET v other NX GET\r\n", "GETEX v PERSIST\r\n"];
    serve_a_crowd(
        &cluster,
        short_or_long(50, 200),
        &misdeeds.map(|write| format!("SELECT 1\r\n{}", write.repeat(50)).into()),
    );
    assert_is(&client.ask(&["GETDEL", "v"]).unwrap(), &large);
    assert_eq!(client.ask(&["GETDEL", "v"]).unwrap(), Reply::Null);
}

/// The good client's messages share the links between the nodes with the large values.
#[test]
fn many_rude_clients_do_not_fill_the_memory_of_a_cluster() {
    // The good client's reads queue behind large values between the nodes, for as long as the machine takes.
    let cluster = Cluster::start(3, &["--memory", "64M", "--request-time", "30000"]);
    serve_a_crowd(&cluster, short_or_long(50, 200), &reads_and_uploads());
}

#[test]
fn a_client_that_stalls_beyond_the_budget_is_cut_off_and_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::new(folder.path(), "n1", &["--memory", "8M"]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let (large, [mut reader, mut writer, mut pausing]) = (value(1, 6 * MIB), [(); 3].map(|()| node.client()));
    set(&mut reader, "large", &large);
    // It announces much, and holds less than its share.
    pausing.send_raw(&[&upload("paused", large.len()), &large[..1_000]].concat()).unwrap();
    let _hog = exceed(&node);
    reader.send_raw(b"GET large\r\n").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| set(&mut writer, "written", &large));
        assert_is(&reader.receive().unwrap(), &large);
    });
    assert_eq!(node.metric(CUT_OFF), 1.0);
    wait_logged(&node, "is cut off: it has read no answer for");
    pausing.send_raw(&[&large[1_000..], b"\r\n"].concat()).unwrap();
    assert_eq!(pausing.receive().unwrap(), Reply::ok());
    wait_all_given_back(&node);
}

/// Races the 5 seconds after which a client that moves no byte is cut off.
#[test]
fn clients_that_are_slow_or_wait_for_the_budget_are_not_cut_off_on_a_quiet_machine() {
    let cluster = Cluster::start(1, &["--memory", "8M"]);
    let (node, mut waiting, mut trickling) = (&cluster[0], cluster[0].client(), cluster[0].client());
    let mut slow = exceed(node);
    trickling.send_raw(&[upload("trickled", 500_000), vec![b'.'; 400_000]].concat()).unwrap();
    waiting.send_raw(format!("MGET{}\r\n", " hog".repeat(8)).as_bytes()).unwrap();
    until_true(PATIENCE, "one waits", || node.metric(WAITING) == 1.0);
    // So slowly that the node's socket does not become writable again.
    let (began, mut read, mut trickled) = (Instant::now(), 0, 400_000);
    while began.elapsed() < Duration::from_secs(short_or_long(7, 20)) {
        slow.stream().read_exact(&mut [0; 8 << 10]).unwrap();
        trickling.send_raw(b".").unwrap();
        (read, trickled) = (read + (8 << 10), trickled + 1);
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!((node.metric(CUT_OFF), node.metric(WAITING)), (0.0, 1.0));
    let all = "*64\r\n".len() + 64 * ("$1048576\r\n\r\n".len() + MIB);
    slow.stream().read_exact(&mut vec![0; all - read]).unwrap();
    assert_all_are(&waiting.receive().unwrap(), 8, &value(0, MIB));
    trickling.send_raw(&[&vec![b'.'; 500_000 - trickled][..], b"\r\n"].concat()).unwrap();
    assert_eq!(trickling.receive().unwrap(), Reply::ok());
}

/// Most of their reads and scripts find no room at first, and are repeated. A script has 0.2 seconds, and a node that is held
/// up for a quarter of a second refuses writes.
#[test]
fn clients_that_wait_get_their_answers_in_order_and_nothing_is_done_twice_on_a_quiet_machine() {
    let cluster = Cluster::start(1, &["--memory", "8M", "--shards", "4"]);
    let (node, rounds) = (&cluster[0], short_or_long(2, 12));
    let script = "redis.call('INCR', KEYS[1]) return string.rep(string.rep('x', 1000), 2500)";
    let converse = |number: usize| {
        let (mut client, key) = (node.client(), format!("{}{number}", "k".repeat(1 + number % 2 * 100)));
        let (key, counter) = (key.as_bytes(), format!("counter{number}"));
        let mut counted = 0;
        for round in 0..rounds {
            let large = value(number + round, [2_500_000, 700_000, 50_000][number % 3]);
            let commands: [&[&[u8]]; 12] = [
                &[b"SELECT", b"0"],
                &[b"SET", key, &large],
                &[b"GET", key],
                &[b"STRLEN", key],
                &[b"GETRANGE", key, b"7", b"-1"],
                &[b"MGET", key, key],
                &[b"GET", key],
                &[b"SELECT", b"1"],
                &[b"EVAL", script.as_bytes(), b"1", counter.as_bytes()],
                &[b"SELECT", b"0"],
                &[b"GET", key],
                &[b"SET", key, b"overwritten"],
            ];
            commands.iter().for_each(|command| client.push(command));
            client.flush().unwrap();
            let replies = commands.map(|_| client.receive().unwrap());
            [0, 1, 7, 9, 11].iter().for_each(|at| assert_eq!(replies[*at], Reply::ok()));
            [2, 6, 10].iter().for_each(|at| assert_is(&replies[*at], &large));
            assert_eq!(replies[3], Reply::Integer(large.len() as i64));
            assert_is(&replies[4], &large[7..]);
            assert_all_are(&replies[5], 2, &large);
            // On a busy machine it may be stopped, and has written nothing then.
            if replies[8].error().is_empty() {
                assert_is(&replies[8], &vec![b'x'; 2_500_000]);
                counted += 1;
            }
        }
        client.ask(&["SELECT", "1"]).unwrap();
        assert_eq!(client.ask(&["GET", &counter]).unwrap().text().unwrap_or("0".into()), counted.to_string());
        counted
    };
    let counted: usize = std::thread::scope(|scope| {
        let clients: Vec<_> = (0..12).map(|number| scope.spawn(move || converse(number))).collect();
        clients.into_iter().map(|client| client.join().unwrap()).sum()
    });
    assert!(counted > 0, "no script was done");
    assert_eq!(node.metric("kvorum_requests_total{verb=\"get\"}"), (12 * (3 * rounds + 1)) as f64);
    wait_all_given_back(node);
}

/// The client must give up within the 5 seconds for which the other one keeps the budget.
#[test]
fn a_write_whose_client_gave_up_waiting_replaces_nothing_newer_on_a_quiet_machine() {
    let cluster = Cluster::start(1, &["--memory", "8M"]);
    let (node, mut client, old) = (&cluster[0], cluster[0].client(), value(0, 2_200_000));
    let put = format!("PUT /kv/k HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n", node.admin, old.len());
    let set_old = [&upload("k", old.len())[..], &old, b"\r\n"].concat();
    for (address, write) in [(node.listen, set_old), (node.admin, [put.as_bytes(), &old].concat())] {
        let (hog, mut gone) = (exceed(node), TcpStream::connect(address).unwrap());
        // It fits into the sockets, and the end of the connection waits behind it.
        gone.write_all(&write).unwrap();
        until_true(PATIENCE, "it waits", || node.metric(WAITING) == 1.0);
        drop(gone);
        std::thread::sleep(Duration::from_millis(20));
        set(&mut client, "k", b"new");
        drop(hog);
        wait_all_given_back(node);
        until_true(PATIENCE, "both have gone", || node.metric("kvorum_connections") == 1.0);
        assert_is(&client.ask(&["GET", "k"]).unwrap(), b"new");
    }
}

#[test]
fn clients_that_have_not_logged_in_get_nothing_of_the_budget() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, "a good password").unwrap();
    let mut node =
        Node::new(folder.path(), "n1", &["--memory", "8M", "--password-file", file.to_str().unwrap()]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    // Their answers are several times as long, and more than sockets hold.
    let (pings, upload) = (b"PING\r\n".repeat(MIB), [upload("k", 16 * MIB), value(0, 8 * MIB)].concat());
    let mut strangers = [&pings, &pings, &upload, &upload].map(|bytes| Rude::connect(node.listen, bytes));
    let mut client = node.client();
    assert_eq!(client.ask(&["AUTH", "a good password"]).unwrap(), Reply::ok());
    let (mut refused, mut same_count) = (String::new(), 0);
    until_true(PATIENCE, "the node answers them no more", || {
        strangers.iter_mut().for_each(Rude::send);
        let memory = client.ask(&["INFO", "memory"]).unwrap().text().unwrap();
        assert!(memory.contains("kvorum_client_budget_used:0\r"), "{memory}");
        let now = client.ask(&["INFO", "errorstats"]).unwrap().text().unwrap();
        same_count = if now == std::mem::replace(&mut refused, now.clone()) { same_count + 1 } else { 0 };
        refused.contains("NOAUTH") && same_count == 15
    });
}

#[test]
fn encrypted_connections_share_the_budget() {
    let folder = tempfile::tempdir().unwrap();
    let certs = certificates(folder.path(), "ours", "n1");
    let mut node = Node::new(folder.path(), "n1", &["--memory", "8M", "--certs", &certs]);
    node.spawn(&["--bootstrap"]);
    wait_logged(&node, "clients on");
    let (ca, port) = (format!("{certs}/ca.crt"), node.listen.port().to_string());
    run(root().join(".tools/venv/bin/python"), &["tests/clients/budget.py", &ca, &port]);
    assert!(node.peak_mib() < 200, "{} MiB", node.peak_mib());
}

#[test]
fn the_admin_port_shares_the_budget() {
    let cluster = Cluster::start(1, &["--memory", "8M"]);
    let (node, large, host) = (&cluster[0], value(1, 8 * MIB), cluster[0].admin.to_string());
    let put = |path: &str| http::request(node.admin, "PUT", path, &[("Host", &host)], &large).unwrap().status;
    assert_eq!(["/kv/a", "/kv/b", "/kv/c", "/kv/d"].map(put), [200; 4]);
    let head = |line: &str, bytes: usize| {
        format!("{line} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {bytes}\r\n\r\n")
    };
    let (download, upload) =
        (head("GET /kv/a", 0), [head("PUT /kv/e", 16 * MIB).as_bytes(), &large].concat());
    for (round, bytes) in [download.as_bytes(), &upload].into_iter().enumerate() {
        let mut crowd: Vec<Rude<'_>> = (0..40).map(|_| Rude::connect(node.admin, bytes)).collect();
        let before = node.metric(CUT_OFF);
        until_true(PATIENCE, "one is cut off", || {
            crowd.iter_mut().for_each(Rude::send);
            assert_eq!(http::get(node.admin, "/kv/none").unwrap().status, 404);
            node.metric(CUT_OFF) > before
        });
        assert!(node.metric(WAITING) > 0.0 && node.metric(USED) < (24 * MIB) as f64, "round {round}");
        drop(crowd);
        wait_all_given_back(node);
    }
    assert!(http::get(node.admin, "/kv/a").unwrap().body == large);

    // A page ends early if its values are large, and the next one goes on there.
    let (mut cursor, mut pages) = ("0".to_owned(), Vec::new());
    while pages.is_empty() || cursor != "0" {
        let page = http::get(node.admin, &format!("/scan?cursor={cursor}")).unwrap();
        cursor = page.head.lines().find_map(|line| line.strip_prefix("x-kvorum-cursor: ")).unwrap().into();
        pages.push(page.body.len() / large.len());
    }
    assert!(pages.len() > 1 && pages.iter().sum::<usize>() == 4, "{pages:?}");
}

#[test]
fn a_page_of_a_scan_can_end_within_a_partition() {
    let cluster = Cluster::start(1, &["--memory", "64M"]);
    let (mut client, large) = (cluster[0].client(), value(1, 2 * MIB));
    (0..20).for_each(|number| set(&mut client, &format!("{{one}}{number:02}"), &large));
    let (mut cursor, mut pages) = ("0".to_owned(), Vec::new());
    while pages.is_empty() || cursor != "0" {
        let page = http::get(cluster[0].admin, &format!("/scan?cursor={cursor}")).unwrap();
        cursor = page.head.lines().find_map(|line| line.strip_prefix("x-kvorum-cursor: ")).unwrap().into();
        pages.push(
            page.body.chunks(16 + 7 + large.len()).map(|entry| entry[16..23].to_vec()).collect::<Vec<_>>(),
        );
    }
    assert!(pages.iter().all(|keys| keys.len() <= 10));
    let mut keys = pages.concat();
    keys.sort();
    assert_eq!(keys, (0..20).map(|number| format!("{{one}}{number:02}").into_bytes()).collect::<Vec<_>>());
}

#[test]
fn texts_of_eval_do_not_stay_in_memory() {
    let cluster = Cluster::start(1, &["--memory", "16M"]);
    let (mut client, text) = (cluster[0].client(), "x".repeat(MIB));
    for number in 0..short_or_long(100, 400) {
        // Most do not compile.
        let script = format!("return #'{number}{text}{}", if number % 10 == 0 { "'" } else { "" });
        assert_eq!(client.ask(&["EVAL", &script, "0"]).unwrap().error().is_empty(), number % 10 == 0);
    }
    until_true(PATIENCE, "they are forgotten", || cluster[0].metric("process_resident_memory_bytes") < 100e6);
}

#[test]
fn info_config_show_and_the_log_say_what_memory_is() {
    let shown = String::from_utf8(kvorum(&["config", "show"]).stdout).unwrap();
    let line: Vec<&str> =
        shown.lines().find(|line| line.starts_with("memory ")).unwrap().split_whitespace().collect();
    let mib: usize = line[1].strip_suffix('M').unwrap().parse().unwrap();
    assert_eq!(line[2], "default");

    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::new(folder.path(), "n1", &[]);
    node.has_default_memory = true;
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let info = node.client().ask(&["INFO", "memory"]).unwrap().text().unwrap();
    assert!(info.contains(&format!("kvorum_memory:{}\r", mib * MIB)), "{info}");
    assert!(info.contains(&format!("kvorum_client_budget:{}\r", mib * MIB / 2)), "{info}");
    assert_eq!(node.metric("kvorum_client_budget_bytes"), (mib * MIB / 2) as f64);
    until_true(PATIENCE, "the log says it", || {
        node.log().contains(&format!("--memory is {mib}M by default"))
    });
}
