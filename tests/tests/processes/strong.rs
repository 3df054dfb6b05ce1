//! The strong keyspace on three nodes: counters, locks, transactions and scripts, also while nodes die and stand still.

use kvorum_core::base::Micros;
use kvorum_core::sim::{Act, Call, Order, order_of};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::ask;
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::{say, short_or_long, wait};
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// The server's default, so that a node that stands still leaves some requests in doubt.
const REQUEST_TIME: [&str; 2] = ["--request-time", "900"];
/// How long a client waits for an answer during an ordeal: longer than a node does.
const ANSWER_TIME: Duration = Duration::from_secs(3);
const CLIENTS: usize = 32;
/// All clients count there.
const COUNTER: &str = "hits";
/// A group of clients shares a key, and takes a new one after a number of calls. Both numbers bound the
/// search for an order of those calls, on a machine of any speed.
const CLIENTS_PER_KEY: usize = 4;
const CALLS_PER_KEY: u64 = 200;
/// How long a node is away.
const AWAY: Duration = Duration::from_secs(2);
/// Seconds for which the test with a cut goes on instead of one round.
const SECONDS: &str = "KVORUM_TEST_SECONDS";

fn strong(address: SocketAddr) -> Option<Client> {
    strong_within(address, PATIENCE)
}

fn strong_within(address: SocketAddr, patience: Duration) -> Option<Client> {
    let mut client = Client::connect(address, patience).ok()?;
    client.ask(&["SELECT", "1"]).ok().filter(|reply| *reply == Reply::ok()).map(|_| client)
}

/// What a client asks next: half of the time it counts. The key is the second word.
fn next(index: u64, number: u64, name: &str) -> (Act, Vec<String>) {
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    // Each value is written once.
    let value = index << 32 | number;
    let text = value.to_string();
    match number % 8 {
        1 => (Act::Write(value), words(&["SET", name, &text])),
        3 => (Act::WriteIfAbsent(value), words(&["SETNX", name, &text])),
        5 | 7 if number % 40 == 5 => (Act::Delete, words(&["DEL", name])),
        5 | 7 => (Act::Read, words(&["GET", name])),
        4 if number % 32 == 4 => (Act::Read, words(&["GET", COUNTER])),
        _ => (Act::Add(1), words(&["INCR", COUNTER])),
    }
}

/// Asks through one node after the other until it is told to stop, and never repeats what failed.
fn client(
    index: usize,
    nodes: &[SocketAddr],
    began: Instant,
    group_calls: &AtomicU64,
    stop: &AtomicBool,
) -> Vec<(String, Call)> {
    let (mut calls, mut at, mut connection) = (Vec::new(), index, None);
    let now = || Micros(began.elapsed().as_micros() as u64);
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let Some(open) = connection.take().or_else(|| strong_within(nodes[at % nodes.len()], ANSWER_TIME))
        else {
            at += 1;
            std::thread::sleep(Duration::from_millis(20));
            continue;
        };
        let mut open = open;
        let generation = group_calls.fetch_add(1, Ordering::Relaxed) / CALLS_PER_KEY;
        let (act, words) = next(index as u64, number, &format!("{}:{generation}", index / CLIENTS_PER_KEY));
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let start = now();
        let told = match open.ask(&words) {
            Ok(Reply::Error(text)) if text.starts_with("INDOUBT") => None,
            // Not done.
            Ok(Reply::Error(_)) => {
                at += 1;
                std::thread::sleep(Duration::from_millis(20));
                continue;
            }
            Ok(Reply::Integer(number)) => Some(Some(number as u64)),
            Ok(reply) => Some(reply.text().and_then(|text| text.parse().ok())),
            Err(_) => None,
        };
        match told {
            Some(_) => connection = Some(open),
            None => at += 1,
        }
        calls.push((words[1].to_owned(), Call { began: start, ended: told.map(|told| (now(), told)), act }));
    }
    calls
}

/// The counter, as soon as it has reached `least`.
fn count_of_at_least(node: SocketAddr, least: u64) -> u64 {
    let mut client = strong(node).unwrap();
    let read = || {
        let reply = ask(&mut client, &format!("GET {COUNTER}"));
        let count = reply.text().and_then(|text| text.parse().ok());
        count.filter(|count| *count >= least).ok_or(format!("{reply:?}"))
    };
    wait::until(PATIENCE, &format!("the counter reaches {least}"), read).0
}

/// Has all clients ask while the cluster goes through an ordeal. Then there is an order of their calls that explains all answers.
fn assert_linearizable(mut cluster: Cluster, ordeal: impl FnOnce(&mut Cluster)) {
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.listen).collect();
    let (stop, began) = (Arc::new(AtomicBool::new(false)), Instant::now());
    let groups: [Arc<AtomicU64>; CLIENTS / CLIENTS_PER_KEY] = Default::default();
    let clients = (0..CLIENTS).map(|index| {
        let (nodes, stop) = (nodes.clone(), stop.clone());
        let group_calls = groups[index / CLIENTS_PER_KEY].clone();
        std::thread::spawn(move || client(index, &nodes, began, &group_calls, &stop))
    });
    let clients: Vec<_> = clients.collect();
    ordeal(&mut cluster);
    // Fewer would prove nothing.
    count_of_at_least(nodes[0], 1_001);
    stop.store(true, Ordering::Relaxed);
    let calls: Vec<(String, Call)> = clients.into_iter().flat_map(|client| client.join().unwrap()).collect();

    let count = count_of_at_least(nodes[0], 0);
    let adds = calls.iter().filter(|(_, call)| call.act == Act::Add(1));
    let told: Vec<u64> = adds.clone().filter_map(|(_, call)| call.ended?.1).collect();
    let in_doubt = adds.count() - told.len();
    let distinct: BTreeSet<u64> = told.iter().copied().collect();
    say(format!(
        "{} calls; counted to {count}, {} acknowledged, {in_doubt} in doubt",
        calls.len(),
        told.len()
    ));
    assert_eq!(distinct.len(), told.len(), "a number was given twice");
    assert!(told.len() as u64 <= count && count <= (told.len() + in_doubt) as u64);
    // An order of a counter is told by its numbers; the other keys need a search.
    let mut of_keys: BTreeMap<String, Vec<Call>> = BTreeMap::new();
    calls.into_iter().for_each(|(key, call)| of_keys.entry(key).or_default().push(call));
    of_keys.remove(COUNTER);
    let has_read_a_value = |call: &Call| call.act == Act::Read && matches!(call.ended, Some((_, Some(_))));
    assert!(of_keys.values().flatten().any(has_read_a_value), "no read has met a write");
    for (key, calls) in of_keys {
        assert_eq!(order_of(&calls), Order::Found, "{key}: {calls:?}");
    }
}

/// One node dies and comes back, and then another one stands still for a while.
fn kill_and_pause(cluster: &mut Cluster, victim: usize) {
    std::thread::sleep(Duration::from_secs(1));
    cluster[victim].kill();
    std::thread::sleep(AWAY);
    cluster.spawn(victim);
    cluster.wait_whole();
    let other = (victim + 1) % cluster.nodes.len();
    cluster[other].signal(Signal::STOP);
    std::thread::sleep(AWAY);
    cluster[other].signal(Signal::CONT);
    cluster.wait_whole();
}

#[test]
fn nothing_is_counted_twice_or_lost_while_nodes_die_and_stand_still() {
    assert_linearizable(Cluster::start(3, &REQUEST_TIME), |cluster| {
        (0..short_or_long(1, 3)).for_each(|victim| kill_and_pause(cluster, victim));
    });
}

#[test]
fn nothing_is_counted_twice_or_lost_while_two_of_five_nodes_are_cut_off() {
    in_own_network(
        "strong::nothing_is_counted_twice_or_lost_while_two_of_five_nodes_are_cut_off",
        |network| {
            let far = FarHost::new(network);
            let cluster = Cluster::between(&[NEAR, NEAR, NEAR, FAR, FAR], &far);
            let seconds = std::env::var(SECONDS).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
            let until = Instant::now() + Duration::from_secs(seconds);
            assert_linearizable(cluster, |cluster| {
                for victim in (0..cluster.nodes.len()).cycle() {
                    std::thread::sleep(Duration::from_secs(1));
                    if !far.cut() {
                        return say("SKIPPED: packets cannot be lost here, so a cut was not tried");
                    }
                    std::thread::sleep(2 * AWAY);
                    far.mend();
                    cluster.wait_whole();
                    kill_and_pause(cluster, victim);
                    if until < Instant::now() {
                        return;
                    }
                }
            });
        },
    );
}

#[test]
fn a_lock_has_one_holder_and_only_that_one_releases_it() {
    const RELEASE: &str =
        "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) else return 0 end";
    let cluster = Cluster::start(3, &[]);
    let mut clients: Vec<Client> = cluster.nodes.iter().map(|node| strong(node.listen).unwrap()).collect();
    let taken: Vec<Reply> =
        clients.iter_mut().map(|client| ask(client, "SET lock me NX PX 600000")).collect();
    assert_eq!(taken, [Reply::ok(), Reply::Null, Reply::Null]);
    assert_eq!(clients[1].ask(&["EVAL", RELEASE, "1", "lock", "you"]).unwrap(), Reply::Integer(0));
    assert_eq!(clients[2].ask(&["EVAL", RELEASE, "1", "lock", "me"]).unwrap(), Reply::Integer(1));
    assert_eq!(ask(&mut clients[0], "SET lock you NX PX 100"), Reply::ok());
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!(ask(&mut clients[1], "SET lock them NX PX 60000"), Reply::ok());
    // Who has heard of it by its name needs no text.
    let name = clients[0].ask(&["SCRIPT", "LOAD", RELEASE]).unwrap().text().unwrap();
    assert_eq!(clients[0].ask(&["EVALSHA", &name, "1", "lock", "them"]).unwrap(), Reply::Integer(1));
    assert!(ask(&mut clients[0], "EVALSHA 0 1 lock them").error().starts_with("NOSCRIPT"));
    assert!(ask(&mut clients[0], "EVAL return(1) 2 a b").error().starts_with("CROSSSLOT"));
    // Scripts that only read are for every keyspace.
    let mut plain = cluster[0].client();
    for client in [&mut clients[0], &mut plain] {
        assert_eq!(ask(client, "SET seen 7"), Reply::ok());
        let read = "return redis.call('GET', KEYS[1])";
        assert_eq!(client.ask(&["EVAL_RO", read, "1", "seen"]).unwrap(), Reply::bulk("7"));
        assert!(client.ask(&["EVAL_RO", RELEASE, "1", "seen", "7"]).unwrap().error().contains("read-only"));
        assert_eq!(ask(client, "GET seen"), Reply::bulk("7"));
    }
}

#[test]
fn a_script_is_one_step_however_many_run_at_once() {
    const ADD: &str =
        "redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1) return redis.call('GET', KEYS[1])";
    let cluster = Cluster::start(3, &[]);
    let add = |address: SocketAddr| {
        let mut client = strong(address).unwrap();
        let mut done = 0;
        while done < 50 {
            let reply = client.ask(&["EVAL", ADD, "1", "sum"]).unwrap();
            match reply.error() {
                "" => done += 1,
                // Others were faster too often: not done.
                error => assert!(error.starts_with("TRYAGAIN"), "{error}"),
            }
        }
    };
    let threads: Vec<_> = cluster.nodes.iter().map(|node| node.listen).collect();
    std::thread::scope(|scope| {
        threads.into_iter().for_each(|address| drop(scope.spawn(move || add(address))))
    });
    assert_eq!(ask(&mut strong(cluster[0].listen).unwrap(), "GET sum"), Reply::bulk("150"));
}

#[test]
fn a_script_may_use_each_command_that_is_about_its_key() {
    let cluster = Cluster::start(1, &["--n", "1", "--r", "1", "--w", "1"]);
    let mut client = strong(cluster[0].listen).unwrap();
    let mut eval = |text: &str| client.ask(&["EVAL", text, "1", "k"]).unwrap();
    for (text, reply) in [
        ("return redis.call('MSET', KEYS[1], 'ab')", Reply::ok()),
        (
            "return redis.call('MGET', KEYS[1], KEYS[1])",
            Reply::Array(vec![Reply::bulk("ab"), Reply::bulk("ab")]),
        ),
        ("return redis.call('OBJECT', 'ENCODING', KEYS[1])", Reply::bulk("embstr")),
        ("return redis.call('BITCOUNT', KEYS[1])", Reply::Integer(6)),
        ("return redis.call('EXISTS', KEYS[1], KEYS[1])", Reply::Integer(2)),
        ("return redis.call('ECHO', 'x') .. redis.call('PING').ok", Reply::bulk("xPONG")),
        ("return redis.call('DEL', KEYS[1], KEYS[1])", Reply::Integer(1)),
        ("return redis.call('EXISTS', KEYS[1])", Reply::Integer(0)),
    ] {
        assert_eq!(eval(text), reply, "{text}");
    }
    for (text, error) in [
        ("return redis.call('MGET', KEYS[1], 'other')", "non local key"),
        ("#!lua flags=no-writes\nreturn redis.call('SET', KEYS[1], 1)", "read-only"),
        ("#!js\nreturn 1", "Unexpected engine"),
    ] {
        assert!(eval(text).error().contains(error), "{text}: {:?}", eval(text));
    }
}

#[test]
fn a_transaction_depends_on_the_key_that_it_watches() {
    let cluster = Cluster::start(3, &[]);
    let [mut one, mut other] = [0, 1].map(|node| strong(cluster[node].listen).unwrap());
    let mut all = |lines: &[&str]| lines.iter().map(|line| ask(&mut one, line)).collect::<Vec<_>>();
    let replies = all(&["MULTI", "INCR n", "APPEND n 5", "PEXPIRE n 90000", "GET n", "EXEC"]);
    let said = [Reply::Integer(1), Reply::Integer(2), Reply::Integer(1), Reply::bulk("15")];
    assert_eq!(replies[5].items(), said);

    assert_eq!(all(&["WATCH n", "GET n"])[0], Reply::ok());
    ask(&mut other, "SET n 7");
    assert_eq!(all(&["MULTI", "SET n 8", "EXEC"])[2], Reply::Null);
    assert_eq!(all(&["WATCH n", "MULTI", "INCR n", "EXEC"])[3].items(), [Reply::Integer(8)]);
    let replies = all(&["WATCH n", "MULTI", "SET m 1", "EXEC", "EXISTS m n"]);
    assert!(replies[3].error().starts_with("EXECABORT"), "{replies:?}");
    assert_eq!(replies[4], Reply::Integer(1));
    // None of these ends the watch.
    for middle in [&["MULTI", "UNWATCH"][..], &["EXEC", "MULTI"], &["DISCARD", "MULTI"]] {
        let replies = all(&[&["WATCH n", "SET n 1"], middle, &["INCR n", "EXEC", "GET n"]].concat());
        assert_eq!(replies[5..], [Reply::Null, Reply::bulk("1")], "{middle:?}");
    }
    assert_eq!(all(&["WATCH n", "MULTI", "PING", "EXEC"])[3].items(), [Reply::Simple("PONG".into())]);

    // Several keys with `--allow-split`: each command by itself.
    all(&["CONFIG SET allow-split 1"]);
    let replies = all(&["MULTI", "MSET a 1 b 2", "INCR a", "MGET a b", "PING", "EXEC"]);
    let said = [
        Reply::ok(),
        Reply::Integer(2),
        Reply::Array(vec![Reply::bulk("2"), Reply::bulk("2")]),
        Reply::Simple("PONG".into()),
    ];
    assert_eq!(replies[5].items(), said);
}

#[test]
fn a_time_to_live_in_a_transaction_counts_from_exec() {
    const HOUR_MS: i64 = 3_600_000;
    let cluster = Cluster::start(1, &["--partitions", "64"]);
    let now_ms = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let both = ["SET k 0 PX 3600000", "SETEX k 3600 0", "PEXPIRE k 3600000", "KV.PUT k 0 TTL 3600000"];
    let of_strong =
        ["GETEX k EX 3600", "SET k 0 XX PX 3600000", "EVAL return(redis.call('EXPIRE',KEYS[1],3600)) 1 k"];
    for (database, commands) in [(0, both.to_vec()), (1, [&both[..3], &of_strong].concat())] {
        let mut client = cluster[0].client();
        ask(&mut client, &format!("SELECT {database}"));
        for command in commands {
            let replies = ["SET k 0", "MULTI", command].map(|line| ask(&mut client, line));
            assert_eq!(replies[2], Reply::Simple("QUEUED".into()), "{command}");
            std::thread::sleep(Duration::from_millis(20));
            let before = now_ms();
            assert_eq!(ask(&mut client, "EXEC").items().len(), 1, "{command}");
            let counted_from = ask(&mut client, "PEXPIRETIME k").integer().unwrap() - HOUR_MS;
            assert!((before..=now_ms()).contains(&counted_from), "{command}: {} ms", counted_from - before);
        }
    }

    let mut client = strong(cluster[0].listen).unwrap();
    let name = ask(&mut client, "SCRIPT LOAD return(1)").text().unwrap();
    for line in ["MULTI", "SET other 1", &format!("EVALSHA {name} 0")] {
        assert_eq!(ask(&mut client, line).error(), "");
    }
    ask(&mut cluster[0].client(), "SCRIPT FLUSH");
    let refused = ask(&mut client, "EXEC");
    assert!(refused.error().starts_with("EXECABORT") && refused.error().contains("NOSCRIPT"), "{refused:?}");
    assert_eq!(ask(&mut client, "GET other"), Reply::Null);
}

/// Stock Lua skips the first bytes of a string of this length. All these keys would collide, and so the order of a table would
/// depend only on the order of insertion.
#[test]
fn lua_hashes_every_byte_of_a_string() {
    let script = "local jobs, order = {}, {}
        for number = 1, 100 do jobs[string.format('%06d', ARGV[1] + number) .. string.rep('x', 194)] = number end
        for _, number in pairs(jobs) do order[#order + 1] = number end
        return order";
    let cluster = Cluster::lone(&[]);
    let [one, other] =
        ["0", "7531"].map(|first| cluster[0].client().ask(&["EVAL", script, "0", first]).unwrap());
    assert_eq!(one.items().len(), 100);
    assert_ne!(one, other);
}
