//! Readers get through backlogs that exceed the limits of one transaction: its answer, its step and its time.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{ask, client, converse, pipeline, play};
use kvorum_tests::dataset::noise;
use kvorum_tests::disks::SlowSyncs;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::short_or_long;
use std::time::Duration;

const MIB: usize = 1 << 20;

fn start(node_count: usize) -> Cluster {
    let flags = ["--partitions", "64", "--step-max", "17M", "--transaction-time", "60000"];
    Cluster::start(node_count, &flags)
}

/// Adds the entries from `1-0` to `count-0` and a group.
fn fill(client: &mut Client, key: &str, group: &str, count: usize, value_bytes: usize) {
    let script = "local value = string.rep('x', ARGV[3]) \
                  for id = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], id, 'f', value) end";
    let step = (8 * MIB / value_bytes).clamp(1, 20_000);
    for first in (1..=count).step_by(step) {
        let [first, last, bytes] = [first, count.min(first + step - 1), value_bytes].map(|it| it.to_string());
        assert_eq!(client.ask(&["EVAL", script, "1", key, &first, &last, &bytes]).unwrap(), Reply::Null);
    }
    play(client, &format!("XGROUP CREATE {key} {group} 0"));
}

fn ids_of(entries: &Reply) -> impl Iterator<Item = usize> {
    entries
        .items()
        .iter()
        .map(|it| it.items()[0].text().unwrap().strip_suffix("-0").unwrap().parse().unwrap())
}

/// The number of entries of each stream in the answer to a read.
#[track_caller]
fn counts_of(reply: &Reply) -> Vec<usize> {
    assert_eq!(reply.error(), "");
    reply.items().iter().map(|row| row.items()[1].items().len()).collect()
}

fn pending_count(client: &mut Client, key: &str, group: &str) -> usize {
    ask(client, &format!("XPENDING {key} {group}")).items()[0].integer().unwrap() as usize
}

/// Repeats a read of `s` in a pipeline, with the last id for `LAST`, until each entry has come once and in
/// order. Returns the number of entries in each answer.
fn read_all(client: &mut Client, command: &str, count: usize) -> Vec<usize> {
    let (mut last, mut counts) = (0, Vec::new());
    while last < count {
        let replies = pipeline(client, &["INCR {s}n", &command.replace("LAST", &last.to_string()), "XLEN s"]);
        let found = counts_of(&replies[1])[0];
        assert!(
            found > 0 && ids_of(&replies[1].items()[0].items()[1]).eq(last + 1..=last + found),
            "{command}"
        );
        assert_eq!(replies[2], Reply::Integer(count as i64));
        counts.push(found);
        last += found;
    }
    counts
}

/// Follows the cursor of `XAUTOCLAIM` until a consumer has all entries. Returns the number in each answer.
fn claim_all(client: &mut Client, names: &str, count: usize) -> Vec<usize> {
    let (mut last, mut counts) = (0, Vec::new());
    while last < count {
        let reply = ask(client, &format!("XAUTOCLAIM s {names} 0 {} COUNT {count}", last + 1));
        let [cursor, entries, _] = reply.items() else { panic!("{reply:?}") };
        let found = entries.items().len();
        assert!(found > 0 && ids_of(entries).eq(last + 1..=last + found));
        counts.push(found);
        last += found;
        assert_eq!(cursor.text().unwrap(), format!("{}-0", if last < count { last + 1 } else { 0 }));
    }
    counts
}

#[test]
fn a_read_ends_where_its_answer_is_full() {
    let cluster = start(short_or_long(1, 4));
    fill(&mut client(&cluster[0], "1"), "s", "g", 70, MIB);
    fill(&mut client(&cluster[0], "1"), "{s}2", "g", 2, 3 * MIB);
    for node in &cluster.nodes {
        let client = &mut client(node, "1");
        assert_eq!(counts_of(&ask(client, "XREADGROUP GROUP g ann BLOCK 0 STREAMS s {s}2 > >")), [61, 1]);
        assert_eq!(["s", "{s}2"].map(|key| pending_count(client, key, "g")), [61, 1]);
        assert_eq!(counts_of(&ask(client, "XREADGROUP GROUP g ann STREAMS s {s}2 > >")), [9, 1]);
        assert_eq!(counts_of(&ask(client, "XREADGROUP GROUP g ann STREAMS s {s}2 0 0")), [61, 1]);
        assert_eq!(counts_of(&ask(client, "XREAD BLOCK 0 STREAMS s {s}2 0 0")), [61, 1]);
        assert_eq!(read_all(client, "XREAD STREAMS s LAST", 70), [64, 6]);
        assert_eq!(claim_all(client, "g bob", 70), [64, 6]);
        play(client, "XRANGE s - + -> ERR\nMULTI\nXREAD STREAMS s 0\nEXEC -> ERR");
        for key in ["s", "{s}2"] {
            play(client, &format!("XGROUP DESTROY {key} g\nXGROUP CREATE {key} g 0"));
        }
    }
}

#[test]
fn a_stream_whose_first_entry_does_not_fit_is_left_to_the_next_read() {
    let cluster = start(1);
    let (client, keys) = (&mut client(&cluster[0], "1"), "{s}1 {s}2 {s}3 {s}4 {s}5");
    keys.split(' ').for_each(|key| fill(client, key, "g", 1, 14 * MIB));
    assert_eq!(counts_of(&ask(client, &format!("XREAD STREAMS {keys} 0 0 0 0 0"))), [1; 4]);
    let read = format!("XREADGROUP GROUP g ann STREAMS {keys} > > > > >");
    assert_eq!(counts_of(&ask(client, &read)), [1; 4]);
    assert_eq!(pending_count(client, "{s}5", "g"), 0);
    assert_eq!(counts_of(&ask(client, &read)), [1]);
    // A consumer would take a missing stream for the end of its history.
    play(client, &format!("{} -> ERR", read.replace('>', "0")));
}

#[test]
fn a_read_ends_where_its_step_is_full_except_in_a_transaction_or_a_script() {
    let cluster = start(1);
    let client = &mut client(&cluster[0], "1");
    // With these names a pending entry takes 4,125 bytes of a step, so 4,321 fill it.
    let [group, ann, bob] = ["g", "a", "b"].map(|letter| letter.repeat(1_000));
    fill(client, "s", &group, 9_000, 1);
    let read = format!("XREADGROUP GROUP {group} {ann} STREAMS s >");
    play(client, &format!("MULTI\n{read}\nEXEC -> ERR\nEVAL redis.call(unpack(ARGV)) 1 s {read} -> ERR"));
    play(client, "CONFIG SET allow-split 1");
    let across_slots = pipeline(client, &["MULTI", &read, "INCR other", "EXEC"]).remove(3);
    assert!(across_slots.items()[0].error().contains("--step-max"));
    assert_eq!(pending_count(client, "s", &group), 0);

    let counts = read_all(client, &read, 9_000);
    assert!((4_300..=4_321).contains(&counts[0]), "{counts:?}");
    assert_eq!(read_all(client, &read.replace('>', "LAST"), 9_000).len(), 2);
    assert_eq!(claim_all(client, &format!("{group} {bob}"), 9_000).len(), 4);
    assert_eq!(pending_count(client, "s", &group), 9_000);
    for other in ["PING", "ECHO PONG\nGET absent"] {
        play(client, &format!("MULTI\nXREAD STREAMS s 8999\n{other}"));
        let answers = ask(client, "EXEC");
        assert_eq!(counts_of(&answers.items()[0]), [1]);
        assert_eq!(answers.items()[1].text().unwrap(), "PONG");
    }
}

#[test]
fn a_read_ends_where_its_time_is_over() {
    let (cluster, count) = (start(1), 30_000);
    let client = &mut client(&cluster[0], "1");
    fill(client, "s", "g", count, 1);
    assert_eq!(read_all(client, "XREADGROUP GROUP g ann NOACK STREAMS s >", count), [count]);
    play(client, "XGROUP SETID s g 0\nCONFIG SET transaction-time 10");
    read_in_all_ways(client, count);
}

fn read_in_all_ways(client: &mut Client, count: usize) {
    read_all(client, "XREAD STREAMS s LAST", count);
    read_all(client, "XREADGROUP GROUP g ann NOACK STREAMS s >", count);
    play(client, "XGROUP SETID s g 0");
    read_all(client, "XREADGROUP GROUP g ann BLOCK 0 STREAMS s >", count);
    read_all(client, "XREADGROUP GROUP g ann STREAMS s LAST", count);
    claim_all(client, "g bob", count);
}

#[test]
fn a_group_gets_through_a_million_entries() {
    let cluster = Cluster::start(3, &["--partitions", "64", "--mode", "redis"]);
    let client = &mut cluster[1].client();
    // One read may work for 20 CPU-seconds. On a busy machine its node answers only within the longest wait, 120 s.
    client.stream().set_read_timeout(Some(Duration::from_secs(130))).unwrap();
    fill(client, "s", "g", 1_000_000, 20);
    read_in_all_ways(client, 1_000_000);
    converse(client, "XGROUP DELCONSUMER s g bob => 1000000");
}

#[test]
fn a_consumer_goes_with_100_000_entries_from_among_those_of_others() {
    let cluster = start(short_or_long(1, 3));
    let client = &mut client(&cluster[0], "1");
    fill(client, "s", "g", 100_200, 1);
    let turn = ["XREADGROUP GROUP g ann COUNT 500 STREAMS s >", "XREADGROUP GROUP g bob COUNT 1 STREAMS s >"];
    pipeline(client, &turn.repeat(200));
    converse(
        client,
        "XGROUP DELCONSUMER s g ann => 100000
         XPENDING s g => [200 501-0 100200-0 [[bob 200]]]
         XREADGROUP GROUP g ann STREAMS s 0 => [[s []]]",
    );
    let left = ask(client, "XPENDING s g - + 1000");
    assert!(ids_of(&left).eq((501..=100_200).step_by(501)));
}

#[test]
fn a_consumer_that_is_too_large_for_a_step_goes_in_the_way_that_the_refusal_names() {
    let cluster = start(1);
    let (client, group) = (&mut client(&cluster[0], "1"), "g".repeat(1_000));
    fill(client, "s", &group, 17_001, 1);
    read_all(client, &format!("XREADGROUP GROUP {group} ann STREAMS s >"), 17_001);
    play(client, &format!("XCLAIM s {group} bob 0 9000"));
    let remove = format!("XGROUP DELCONSUMER s {group} ann");
    let refusal = ask(client, &remove);
    assert!(refusal.error().contains("XACK"), "{refusal:?}");
    let count_max: usize = refusal.error().rsplit(' ').find_map(|word| word.parse().ok()).unwrap();
    let ids: Vec<_> = (1..=17_000 - count_max).map(|id| id.to_string()).collect();
    play(client, &format!("XACK s {group} {}", ids.join(" ")));
    converse(client, &format!("{remove} => {count_max}"));
}

/// With this `--transaction-time` a request waits for 30 seconds at most. The syncs of the read alone take longer.
///
/// Known fault: docs/concepts/known-issues.md#a-large-read-of-a-group-can-outlast-its-request-on-slow-disks
#[test]
#[should_panic(expected = "a large read of a group has outlasted its request")]
fn a_large_read_of_a_group_is_answered_on_slow_disks() {
    let cluster = Cluster::empty();
    let disk = SlowSyncs::build(cluster.root());
    let cluster = cluster.start_with(3, &["--partitions", "64", "--transaction-time", "5000"], |node| {
        node.variables.extend(disk.variables());
        node.variables.push(("SLOW_SYNCS_MS", "3000".into()));
    });
    let (client, count) = (&mut client(&cluster[0], "1"), 60);
    for index in 0..count {
        let added = client.ask_bytes(&[b"XADD", b"s", b"*", b"f", &noise(index, MIB)]).unwrap();
        assert_eq!(added.error(), "");
    }
    play(client, "XGROUP CREATE s g 0");
    disk.switch_on();
    client.stream().set_read_timeout(Some(Duration::from_secs(35))).unwrap();
    let answer = client.ask(&["XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">"]);
    let failure = answer.as_ref().map_or_else(|error| error.to_string(), |reply| reply.error().into());
    assert_eq!(failure, "", "a large read of a group has outlasted its request");
    assert!(counts_of(&answer.unwrap())[0] > 0);
}
