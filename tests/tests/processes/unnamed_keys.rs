//! Commands that read keys which they do not name: `KEYS`, `SCAN` and `DBSIZE` in transactions, and `SORT` with patterns.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, pipeline, play, shown};
use kvorum_tests::node::{PATIENCE, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

/// Its database 2 is single.
fn cluster_of(count: usize) -> Cluster {
    let cluster = Cluster::start(count, &[]);
    let created =
        kvorum(&["keyspace", "create", "2", "--mode", "strong", "--single", "--admin", &cluster[0].url()]);
    assert!(created.status.success(), "{created:?}");
    cluster
}

#[test]
fn transactions_of_a_single_keyspace_list_their_own_writes_with_the_cursors_of_scan() {
    let cluster = cluster_of(3);
    let mut single = client(&cluster[1], "2");
    converse(
        &mut single,
        "EVAL return~redis.call('keys','*') 0 => []
         SET a 1 => OK
         EVAL redis.call('sadd','b',1)~return~{redis.call('keys','a'),redis.call('dbsize')} 0 => [[a] 2]",
    );
    for (lines, answer) in [
        ("MULTI,DBSIZE,SCAN 0 TYPE set,EXEC", "[2 [0 [b]]]"),
        ("WATCH a,MULTI,DBSIZE,EXEC", "[2]"),
        ("MULTI,DEL b,KEYS *,MEMORY USAGE b,DEL a,DBSIZE,EXEC", "[1 [a] nil 1 0]"),
    ] {
        let mut replies = pipeline(&mut single, &lines.split(',').collect::<Vec<_>>());
        assert_eq!(shown(&replies.pop().unwrap()), answer, "{lines}");
    }
    single.set_keys(95, "v").unwrap();
    let ways = [&["SCAN"][..], &["EVAL", "return redis.call('scan', ARGV[1])", "0"]];
    for first in 0..2 {
        let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
        for way in ways.iter().cycle().skip(first).take(99) {
            let page = single.ask(&[way, &[cursor.as_str()][..]].concat()).unwrap();
            assert!(page.items()[1].items().len() <= 10);
            found.extend(page.items()[1].items().iter().map(shown));
            cursor = shown(&page.items()[0]);
            if cursor == "0" {
                break;
            }
        }
        found.sort();
        assert!(found.len() == 95 && found.is_sorted_by(|one, other| one < other), "{found:?}");
    }
    let refused =
        client(&cluster[1], "1").ask(&["EVAL", "return redis.call('keys', '*')", "1", "a"]).unwrap();
    assert!(refused.error().contains("--single"), "{refused:?}");
}

#[test]
fn the_patterns_of_sort_keep_to_slots_to_rights_and_to_the_order_of_a_pipeline() {
    let cluster = cluster_of(1);
    converse(
        &mut client(&cluster[0], "1"),
        "RPUSH l 1 2 => 2
         MSET {l}1 9 {l}2 5 => OK
         SORT l BY {l}* GET # GET {l}* => [2 5 1 9]
         SORT l BY w* => -ERR
         SORT l GET *{l} => -ERR
         SORT l STORE {l}to STORE other => -CROSSSLOT
         GEORADIUS g 0 0 1 m STORE {g}to STORE other => -CROSSSLOT",
    );
    let mut single = client(&cluster[0], "2");
    let lines = ["RPUSH l 1", "SET w1 a", "SORT l GET w*", "SET w1 b", "SORT_RO l GET w*", "DEL w1"];
    assert_eq!(shown(&Reply::Array(pipeline(&mut single, &lines))), "[1 OK [a] OK [b] 1]");

    play(&mut single, "ACL SETUSER some on >pw ~l* +@all\nACL SETUSER reader on >pw ~l* %R~* +@all");
    for (user, patterns) in [("some", " -> ERR"), ("reader", "")] {
        until_true(PATIENCE, "it knows the user", || {
            single.ask(&["AUTH", user, "pw"]).unwrap() == Reply::ok()
        });
        let lines = format!(
            "SORT l BY nosort STORE l2
             SORT l STORE l2 STORE w1 -> NOPERM
             GEORADIUS l3 0 0 1 m STORE l2 STORE w1 -> NOPERM
             BITOP NOT w1 l3 -> NOPERM
             SORT l BY w*{patterns}
             SORT_RO l GET w*{patterns}
             EVAL return(redis.call('sort','l','get','w*')) 0{patterns}"
        );
        play(&mut single, &lines);
    }
}
