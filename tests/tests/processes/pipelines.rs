//! Clients that send more than they read.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use kvorum_tests::{say, short_or_long};
use rustix::process::Signal;
use std::net::Shutdown;
use std::time::{Duration, Instant};

/// A node that gets no CPU time for this long may read a command late without noticing: `docs/internals/put.md`.
const HELD_UP: Duration = Duration::from_millis(100);

#[test]
fn a_pipeline_that_is_sent_before_anything_is_read_ends() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    let value = "v".repeat(200);
    assert_eq!(client.ask(&["SET", "k", &value]).unwrap(), Reply::ok());
    // 80 MB of answers, far more than sockets hold.
    const COUNT: usize = 400_000;
    client.send_raw(&b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n".repeat(COUNT)).unwrap();
    // Nothing more will come: what was sent is answered all the same.
    client.stream().shutdown(Shutdown::Write).unwrap();
    for index in 0..COUNT {
        assert_eq!(client.receive().unwrap(), Reply::bulk(&value), "answer {index}");
    }
    assert!(client.is_closed());
}

#[test]
fn a_connection_ends_when_a_client_that_says_no_more_has_its_answers() {
    let cluster = Cluster::start(1, &[]);
    for count in 0..50 {
        let mut client = cluster[0].client();
        client.send_raw(&b"PING\r\n".repeat(count)).unwrap();
        client.stream().shutdown(Shutdown::Write).unwrap();
        (0..count).for_each(|_| assert_eq!(client.receive().unwrap(), Reply::Simple("PONG".into())));
        assert!(client.is_closed(), "after {count} answers");
    }
}

#[test]
fn a_client_that_only_sends_is_cut_off_and_the_log_says_so() {
    let cluster = Cluster::start(1, &["--log", "warn"]);
    let mut other = cluster[0].client();
    assert_eq!(other.ask(&["SET", "k", &"v".repeat(1_000)]).unwrap(), Reply::ok());
    let before = cluster[0].metric("process_resident_memory_bytes");
    let mut rude = Client::connect(cluster[0].listen, PATIENCE).unwrap();
    let chunk = b"GET k\r\n".repeat(100_000);
    let (mut sent, mut more) = (0, 0_f64);
    while sent < 1 << 30 && rude.send_raw(&chunk).is_ok() {
        sent += chunk.len();
        more = more.max(cluster[0].metric("process_resident_memory_bytes") - before);
    }
    say(format!("cut off after {} MiB of commands, {:.0} MiB more memory", sent >> 20, more / 1_048_576.0));
    assert!(sent < 200 << 20 && more < 250e6, "{sent} bytes were taken, {more} kept");
    until_true(PATIENCE, "the log names it", || cluster[0].log().contains("has read no answer for"));
    assert_eq!(cluster[0].metric("kvorum_clients_cut_off_total"), 1.0);
    assert_eq!(other.ask(&["PING"]).unwrap(), Reply::Simple("PONG".into()));
}

/// Commands behind one that takes a while, of clients that are gone before their turn comes. The promise does not hold if
/// the node is held up meanwhile, so such a trial is not judged.
#[test]
fn what_a_client_left_behind_replaces_nothing_newer_on_a_quiet_machine() {
    let pairs: String = (0..20_000).map(|number| format!(" m{number} v")).collect();
    let keys: String = (0..20_000).map(|number| format!(" m{number}")).collect();
    let commands = [
        "KEYS *\r\nSET k old".to_owned(),
        "KEYS *\r\nDEL k".into(),
        format!("MSET{pairs}\r\nSET k old"),
        format!("DEL{keys}\r\nSET k old"),
        // The last of one command.
        format!("MSET{pairs} k old"),
        format!("DEL{keys} k"),
    ];
    // Somebody may write at once, before the node has noticed that the client is gone.
    let pauses = [20, 0, 1, 0].map(Duration::from_millis)[..short_or_long(2, 4)].to_vec();
    for nodes in [1, 3] {
        let cluster = Cluster::start(nodes, &[]);
        cluster[0].client().set_keys(60_000, "v").unwrap();
        let mut judged = 0;
        for &pause in &pauses {
            for behind in &commands {
                let (value, longest_wait) = leave_behind(&cluster[0], behind, pause);
                if longest_wait < HELD_UP {
                    assert_eq!(
                        value,
                        Reply::bulk("new"),
                        "{}, {pause:?}",
                        behind.get(..20).unwrap_or(behind)
                    );
                    judged += 1;
                }
            }
        }
        say(format!("{nodes} node(s): {judged} of {} trials judged", pauses.len() * commands.len()));
        assert!(judged > 0, "the node was held up in every trial");
    }
}

/// One client leaves commands behind, and another one writes `k` after `pause`. Returns what `k` holds in the end, and the
/// longest time without an answer from the node.
fn leave_behind(node: &Node, behind: &str, pause: Duration) -> (Reply, Duration) {
    let [mut client, mut gone] = [(); 2].map(|()| node.client());
    let (mut answered, mut longest_wait) = (Instant::now(), Duration::ZERO);
    let mut ask = |words: &[&str]| {
        let reply = client.ask(words).unwrap();
        longest_wait = longest_wait.max(std::mem::replace(&mut answered, Instant::now()).elapsed());
        reply
    };
    assert_eq!(ask(&["SET", "k", "first"]), Reply::ok());
    gone.send_raw(format!("{behind}\r\n").as_bytes()).unwrap();
    drop(gone);
    std::thread::sleep(pause);
    assert_eq!(ask(&["SET", "k", "new"]), Reply::ok());
    until_true(PATIENCE, "it is done, or given up", || {
        ask(&["CLIENT", "LIST"]).text().unwrap().lines().count() == 1
    });
    (ask(&["GET", "k"]), longest_wait)
}

#[test]
fn a_write_left_behind_replaces_no_newer_one_that_waited_through_the_same_pause() {
    let cluster = Cluster::start(1, &[]);
    let [mut client, mut gone] = [(); 2].map(|()| cluster[0].client());
    for client in [&mut client, &mut gone] {
        assert_eq!(client.ask(&["PING"]).unwrap(), Reply::Simple("PONG".into()));
    }
    cluster[0].signal(Signal::STOP);
    gone.send_raw(b"KEYS *\r\nSET k old\r\n").unwrap();
    drop(gone);
    client.send_raw(b"SET k new\r\n").unwrap();
    std::thread::sleep(5 * HELD_UP);
    cluster[0].signal(Signal::CONT);
    assert_eq!(client.receive().unwrap(), Reply::ok());
    until_true(PATIENCE, "it is done", || cluster[0].metric("kvorum_connections") <= 1.0);
    let value = client.ask(&["GET", "k"]).unwrap();
    assert_eq!(value, Reply::bulk("new"), "the write of a closed connection has replaced a newer one");
}

/// The stalls are too short to count as a pause, or just long enough.
#[test]
fn a_write_left_behind_replaces_no_newer_one_that_came_just_before_a_stall() {
    let cluster = Cluster::start(1, &[]);
    let (node, mut client) = (&cluster[0], cluster[0].client());
    client.set_keys(20_000, "v").unwrap();
    for stall_ms in [100, 200, 400] {
        let mut gone = node.client();
        assert_eq!(gone.ask_inline("SET k first"), "+OK");
        gone.send_raw(format!("{}SET k old\r\n", "KEYS nothing*\r\n".repeat(10)).as_bytes()).unwrap();
        drop(gone);
        assert_eq!(client.ask_inline("SET k new"), "+OK");
        node.signal(Signal::STOP);
        std::thread::sleep(Duration::from_millis(stall_ms));
        node.signal(Signal::CONT);
        until_true(PATIENCE, "it is done", || node.metric("kvorum_connections") <= 1.0);
        assert_eq!(client.ask_inline("GET k"), "new", "after a stall of {stall_ms} ms");
    }
}

/// The node cannot send the answers of such a client, and its socket reports an error.
#[test]
fn a_client_that_pipelines_and_closes_has_its_commands_run_in_their_order() {
    for node_count in [1, 3] {
        let mut cluster = Cluster::start(node_count, &[]);
        cluster.wait_whole();
        let (node, mut client) = (&cluster[0], cluster[0].client());
        assert_eq!(client.ask_inline("SET flushed 1"), "+OK");
        // A hang-up is dated up to 3 ms too early, and a write of that time would count as newer than the flush.
        std::thread::sleep(Duration::from_millis(10));
        let counting: String = (1..=200).map(|count| format!("GET a\r\nSET a {count}\r\n")).collect();
        let mut gone = node.client();
        assert_eq!(gone.ask_inline("PING"), "+PONG");
        gone.send_raw(
            format!("PING\r\nSET a 0\r\nFLUSHDB\r\n{counting}MSET b 1 c 2\r\nDEL b\r\n").as_bytes(),
        )
        .unwrap();
        drop(gone);
        until_true(PATIENCE, "it is done", || node.metric("kvorum_connections") <= 1.0);
        until_true(PATIENCE, "the last command has run", || client.ask_inline("MGET b c") == "[$-1 2]");
        assert_eq!(client.ask_inline("MGET flushed a"), "[$-1 200]", "{node_count} node(s)");
    }
}

#[test]
fn a_client_that_says_no_more_and_waits_has_all_its_commands_done() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_whole();
    cluster[0].client().set_keys(20_000, "v").unwrap();
    let mut client = cluster[0].client();
    let pairs: String = (0..5_000).map(|number| format!(" m{number} v")).collect();
    let commands = format!(
        "SET a 1\r\nSET k0 1\r\nKEYS nothing*\r\nSET a 2\r\nMSET{pairs} a 3\r\nAPPEND x y\r\nGET a\r\nSET a 4\r\nGET a\r\n"
    );
    client.send_raw(commands.as_bytes()).unwrap();
    client.stream().shutdown(Shutdown::Write).unwrap();
    let ok = Reply::ok;
    for expected in [ok(), ok(), Reply::Array(vec![]), ok(), ok()] {
        assert_eq!(client.receive().unwrap(), expected);
    }
    client.receive().unwrap(); // There is no `APPEND`.
    for expected in [Reply::bulk("3"), ok(), Reply::bulk("4")] {
        assert_eq!(client.receive().unwrap(), expected);
    }
    assert!(client.is_closed());
}

/// The memory is so small that the engine often puts a write off, while a later one gets through.
#[test]
fn the_last_of_several_pipelined_writes_of_a_key_wins_under_load() {
    const KEYS: usize = 20;
    let cluster = Cluster::start(1, &["--memory", "8M"]);
    let write = |client: &mut Client, prefix: usize, round: usize| {
        let pad = "x".repeat(5_000);
        let pairs: Vec<[String; 2]> = (0..5 * KEYS)
            .map(|at| [format!("{prefix}:{}", at % KEYS), format!("{round:03}{at:03}{pad}")])
            .collect();
        let words = pairs.iter().flatten().map(String::as_bytes).collect::<Vec<_>>();
        let (name, words_per_command) =
            if prefix.is_multiple_of(4) { ("MSET", words.len()) } else { ("SET", 2) };
        words.chunks(words_per_command).for_each(|words| client.push(&[&[name.as_bytes()], words].concat()));
        client.flush().unwrap();
        let answers: Vec<Reply> =
            words.chunks(words_per_command).map(|_| client.receive().unwrap()).collect();
        assert_eq!(answers, vec![Reply::ok(); answers.len()]);
        for [key, value] in &pairs[4 * KEYS..] {
            assert_eq!(client.ask(&["GETRANGE", key, "0", "5"]).unwrap(), Reply::bulk(&value[..6]), "{key}");
        }
    };
    std::thread::scope(|scope| {
        for prefix in 0..20 {
            let mut client = cluster[0].client();
            scope.spawn(move || (0..12).for_each(|round| write(&mut client, prefix, round)));
        }
    });
}

#[test]
fn pipelined_writes_of_one_key_keep_their_options() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    let lines = "SET k 1\r\nSET k 2 EX 500\r\nTTL k\r\nSET k 3 EX 500\r\nSELECT 1\r\nSET k 4\r\nSELECT 0\r\nSET k 5\r\n\
        CLIENT REPLY SKIP\r\nSET k 6\r\nSET k 7\r\nGET k\r\nTTL k\r\nSELECT 1\r\nGET k\r\n";
    client.send_raw(lines.as_bytes()).unwrap();
    let answers: Vec<Reply> =
        (0..13).map(|_| client.receive().unwrap()).filter(|answer| *answer != Reply::ok()).collect();
    assert!(answers[0].integer() > Some(400), "{answers:?}");
    assert_eq!(answers[1..], [Reply::bulk("7"), Reply::Integer(-1), Reply::bulk("4")]);
}
