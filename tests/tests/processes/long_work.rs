//! Long and large transactions: whom they hold up, what their limits do, and what a crash leaves of one.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, select};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use kvorum_tests::{say, short_or_long};
use std::time::{Duration, Instant};

const ENDLESS: &str = "redis.call('set', KEYS[1], 'half') while true do end";
/// It takes some ten milliseconds, which is too long for a data thread.
pub const LONG: &str = "for i = 1, 3000000 do end return redis.call('incr', KEYS[1])";

fn send(client: &mut Client, words: &[&str]) {
    client.push(&words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
    client.flush().unwrap();
}

fn job_count(nodes: &[Node]) -> f64 {
    nodes.iter().map(|node| node.metric("kvorum_step_jobs_total")).sum()
}

/// Adds members of that length, each with its number as its score.
fn fill(client: &mut Client, key: &str, count: u32, length: usize) {
    let script = "for i = ARGV[1], ARGV[2] do redis.call('zadd', KEYS[1], i, string.format('%08d', i) .. ('x'):rep(ARGV[3] - 8)) end";
    for first in (0..count).step_by(2_000) {
        let words = [first, count.min(first + 2_000) - 1, length as u32].map(|number| number.to_string());
        assert_eq!(
            client.ask(&["EVAL", script, "1", key, &words[0], &words[1], &words[2]]).unwrap(),
            Reply::Null
        );
    }
}

/// The answer to the `EXEC` of these commands.
fn exec(client: &mut Client, commands: &[Vec<String>]) -> Reply {
    converse(client, "MULTI => OK");
    for part in commands.chunks(1_000) {
        part.iter().for_each(|words| client.push(&words.iter().map(String::as_bytes).collect::<Vec<_>>()));
        client.flush().unwrap();
        part.iter().for_each(|_| assert_eq!(client.receive().unwrap().text().unwrap(), "QUEUED"));
    }
    client.ask(&["EXEC"]).unwrap()
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(String::from).collect()
}

#[test]
fn a_long_script_holds_up_only_the_writes_of_its_journal_and_is_taken_back_at_its_budget() {
    let cluster = Cluster::start(3, &["--transaction-time", "60000"]);
    let mut slow = client(&cluster[1], "1");
    converse(&mut slow, "SET {a}k whole => OK");
    send(&mut slow, &["EVAL", ENDLESS, "1", "{a}k"]);
    until_true(PATIENCE, "the script is at a worker", || job_count(&cluster.nodes) > 0.0);
    for (count, node) in (1..).zip(&cluster.nodes) {
        converse(&mut client(node, "1"), &format!("GET {{a}}k => whole\nINCR {{b}}n => {count}"));
        converse(&mut client(node, "0"), "SET k v => OK");
    }
    // The budget is that of the client's node.
    let mut other = client(&cluster[2], "1");
    converse(&mut other, "CONFIG SET transaction-time 200 => OK");
    let answer =
        exec(&mut other, &[words("INCR {b}n"), ["EVAL", ENDLESS, "1", "{b}k"].map(String::from).into()]);
    assert!(answer.error().contains("200 ms") && answer.error().contains("--transaction-time"), "{answer:?}");
    converse(&mut other, "GET {b}n => 3\nEXISTS {b}k => 0");
    // Scripts without a journal have the same budget.
    assert!(other.ask(&["EVAL", "while true do end", "0"]).unwrap().error().contains("200 ms"));
    assert_eq!(other.ask(&["EVAL", "for i = 1, 3000000 do end return 7", "0"]).unwrap(), Reply::Integer(7));
    let large = format!("return 8{}", " ".repeat(100_000));
    let name = other.ask(&["SCRIPT", "LOAD", &large]).unwrap().text().unwrap();
    converse(&mut other, &format!("EVALSHA {name} 1 {{b}} => 8"));
    assert!(other.ask(&["SCRIPT", "LOAD", &format!("{large} end")]).unwrap().error().contains("compiling"));
}

#[test]
fn a_long_script_goes_on_through_changes_of_the_function_libraries() {
    let cluster = Cluster::start(3, &["--transaction-time", "3000"]);
    let mut slow = client(&cluster[1], "1");
    send(&mut slow, &["EVAL", ENDLESS, "1", "k"]);
    until_true(PATIENCE, "the script is at a worker", || job_count(&cluster.nodes) > 0.0);
    for (version, node) in cluster.nodes.iter().enumerate() {
        let code = format!("#!lua name=a\nredis.register_function('f', function() return {version} end)");
        assert_eq!(node.client().ask(&["FUNCTION", "LOAD", "REPLACE", &code]).unwrap(), Reply::bulk("a"));
    }
    assert!(slow.receive().unwrap().error().contains("3000 ms"));
    assert_eq!(job_count(&cluster.nodes), 1.0, "the script was begun again");
}

/// Runs an endless script through one node of `--mode redis` with default settings, and a write through another.
fn assert_endless_script_ends(cluster: &Cluster, script_node: usize, writer_node: usize) {
    // The longest wait of a request is two minutes.
    let connect = |at: usize| Client::connect(cluster[at].listen, 3 * PATIENCE).unwrap();
    let (mut slow, mut writer, before) =
        (connect(script_node), connect(writer_node), job_count(&cluster.nodes));
    converse(&mut writer, "SET k whole => OK\nSET count 0 => OK");
    send(&mut slow, &["EVAL", ENDLESS, "1", "k"]);
    until_true(PATIENCE, "the script is at a worker", || job_count(&cluster.nodes) > before);
    converse(&mut writer, "GET k => whole\nSELECT 1 => OK\nSET other v => OK\nSELECT 0 => OK");
    let began = Instant::now();
    let written = writer.ask(&["INCR", "count"]).unwrap();
    say(format!("a write has waited for {:.1} s behind an endless script", began.elapsed().as_secs_f64()));
    let answer = slow.receive().unwrap();
    assert!(answer.error().contains("not done: it took more than 20000 ms"), "{answer:?}");
    converse(&mut writer, "GET k => whole");
    assert_eq!(written, Reply::Integer(1));
    converse(&mut writer, "GET count => 1");
}

#[test]
fn an_endless_script_holds_the_writes_of_its_database_until_the_default_budget_is_used_up() {
    let cluster = Cluster::empty().start_with(3, &["--mode", "redis"], |node| node.request_time_ms = None);
    assert_endless_script_ends(&cluster, 1, 2);
}

#[test]
fn long_work_that_waits_for_a_worker_is_dropped_when_its_client_hangs_up() {
    let cluster = Cluster::start(1, &["--transaction-time", "1000"]);
    let mut clients: Vec<Client> = (0..6).map(|_| client(&cluster[0], "1")).collect();
    for (count, client) in (1..).zip(&mut clients) {
        send(client, &["EVAL", if count <= 4 { ENDLESS } else { LONG }, "1", &format!("k{count}")]);
        until_true(PATIENCE, "it is a job", || job_count(&cluster.nodes) >= f64::from(count));
    }
    drop(clients.remove(4));
    assert_eq!(clients[4].receive().unwrap(), Reply::Integer(1));
    // A write waits for the job of its journal.
    converse(&mut clients[4], "INCR k5 => 1");
}

#[test]
fn a_transaction_of_any_number_of_commands_is_one_step_or_nothing() {
    let cluster = Cluster::start(2, &["--step-max", "17M"]);
    for node in &cluster.nodes {
        let mut client = client(node, "1");
        let pushes: Vec<_> = (0..20_000).map(|number| words(&format!("RPUSH {{q}}jobs {number}"))).collect();
        assert!(
            exec(&mut client, &pushes)
                .items()
                .iter()
                .eq(&(1..=20_000).map(Reply::Integer).collect::<Vec<_>>())
        );
        converse(&mut client, "LINDEX {q}jobs -1 => 19999\nDEL {q}jobs => 1");
        // What is too large is refused. With `--allow-split` it runs key by key if it has only strings.
        let value = "v".repeat(10_000);
        let mut sets: Vec<_> =
            (0..1_900).map(|number| words(&format!("SET {{q}}{number} {value}"))).collect();
        sets.push(words("RPUSH {q}jobs last"));
        assert!(exec(&mut client, &sets).error().contains("--step-max"));
        converse(&mut client, "EXISTS {q}0 {q}jobs => 0");
    }
    let mut client = client(&cluster[0], "1");
    let value = "v".repeat(16_000);
    let sets: Vec<_> = (0..1_200).map(|number| words(&format!("SET {{q}}{number} {value}"))).collect();
    assert!(exec(&mut client, &sets).error().contains("--step-max"));
    converse(&mut client, "EXISTS {q}0 => 0\nCONFIG SET allow-split 1 => OK");
    assert!(exec(&mut client, &sets).items() == vec![Reply::ok(); 1_200]);
    let spread: Vec<_> = (0..12_000).map(|number| words(&format!("INCR n{}", number % 6_000))).collect();
    assert!(
        exec(&mut client, &spread)
            .items()
            .iter()
            .map(Reply::integer)
            .eq((0..12_000).map(|at| Some(1 + at / 6_000)))
    );
}

#[test]
fn a_large_range_is_removed_or_its_refusal_names_one_that_fits() {
    let cluster = Cluster::start(1, &["--step-max", "17M", "--transaction-time", "60000"]);
    let mut client = client(&cluster[0], "1");
    fill(&mut client, "z", 30_000, 1_000);
    converse(&mut client, "EXPIREAT z 4000000000 => 1");
    let refused = client.ask(&["ZREMRANGEBYSCORE", "z", "0", "19999"]).unwrap();
    let last = refused
        .error()
        .split("(key 0 ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next())
        .unwrap_or_else(|| panic!("{refused:?}"));
    let count = last.parse::<u32>().unwrap() + 1;
    let member = |number: u32| format!("{number:08}{}", "x".repeat(992));
    converse(
        &mut client,
        &format!(
            "ZCARD z => 30000
             ZREMRANGEBYRANK z 0 {last} => {count}
             ZSCORE z {} => nil
             ZRANK z {} => 0
             ZREMRANGEBYSCORE z 20000 21999 => 2000
             ZREMRANGEBYSCORE z 19010 29989 => 8980
             ZREMRANGEBYRANK z 0 -21 => {}
             ZCOUNT z -inf +inf => 20
             ZSCORE z {} => 19009
             ZRANK z {} => 10
             EXPIRETIME z => 4000000000",
            member(count - 1),
            member(count),
            19_000 - count,
            member(19_009),
            member(29_990),
        ),
    );
    let script = "for i = 1, 5000 do redis.call('zadd', KEYS[1], 0, string.format('%04d', i)) end";
    assert_eq!(client.ask(&["EVAL", script, "1", "names"]).unwrap(), Reply::Null);
    converse(
        &mut client,
        "ZREMRANGEBYLEX names (0001 [1500 => 1499\nZRANGE names 0 1 => [0001 1501]\nZCARD names => 3501",
    );
    let mut cluster = cluster;
    cluster[0].terminate();
    let checked = kvorum(&["check", &cluster[0].data.display().to_string()]);
    assert!(checked.status.success(), "{}", complaint(&checked));
}

#[test]
fn a_crash_or_a_backup_in_the_middle_of_a_large_step_finds_all_of_it_or_nothing() {
    let mut cluster = Cluster::start(1, &["--transaction-time", "60000"]);
    let field_count = short_or_long(40_000, 200_000);
    let script = &format!("for i = 1, {field_count} do redis.call('hset', KEYS[1], i, ARGV[1]) end");
    let count =
        "local all, n = redis.call('hvals', KEYS[1]), 0 for _, it in ipairs(all) do n = n + it end return n";
    let data = cluster[0].data.display().to_string();
    // The node may keep a request for six times `--transaction-time`, so its clients wait as long.
    let patient_client =
        |node: &Node| select(Client::connect(node.listen, Duration::from_secs(6 * 60)).unwrap(), "1");
    for round in 1..=2 {
        let mut writer = patient_client(&cluster[0]);
        // The answer comes when the step is decided, and its slices are applied after that.
        assert_eq!(writer.ask(&["EVAL", script, "1", "h", &round.to_string()]).unwrap(), Reply::Null);
        if round == 2 {
            let folder = cluster.root().join("backup").display().to_string();
            let saved = kvorum(&["backup", &folder, "--admin", &cluster[0].url()]);
            assert!(saved.status.success(), "{}", complaint(&saved));
        }
        cluster[0].kill();
        let checked = kvorum(&["check", &data]);
        assert!(checked.status.success(), "{}", complaint(&checked));
        cluster[0].spawn(&[]);
        cluster[0].wait_ready();
        let sum = patient_client(&cluster[0]).ask(&["EVAL", count, "1", "h"]).unwrap();
        assert_eq!(sum, Reply::Integer(field_count * round));
    }
}

#[test]
fn a_write_that_waits_too_long_behind_scripts_is_told_why() {
    // The write is given up after six times this, which must be within the client's patience.
    let cluster = Cluster::start(1, &["--transaction-time", "5000"]);
    let mut slow: Vec<Client> = (0..8).map(|_| client(&cluster[0], "1")).collect();
    slow.iter_mut().for_each(|client| send(client, &["EVAL", ENDLESS, "1", "{a}k"]));
    until_true(PATIENCE, "a script is at a worker", || job_count(&cluster.nodes) > 0.0);
    let mut patient = Client::connect(cluster[0].listen, PATIENCE).unwrap();
    converse(&mut patient, "SELECT 1 => OK");
    let answer = patient.ask(&["INCR", "{a}n"]).unwrap();
    assert!(answer.error().starts_with("INDOUBT") && answer.error().contains("still busy"), "{answer:?}");
}
