//! `BLPOP` and its kin: who is woken, and how a wait ends.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{blocked, client, converse, next, pipeline, shown, wait_blocked};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;

#[test]
fn waiters_are_woken_from_any_node_in_the_order_in_which_they_came() {
    let cluster = Cluster::start(4, &[]);
    for (node, other) in cluster.nodes.iter().zip(cluster.nodes.iter().cycle().skip(1)) {
        let mut pusher = client(other, "1");
        let mut waiters = [1, 2, 3].map(|count| blocked(node, count, "BLPOP one two three 0\nPING"));
        for (key, waiter) in ["three", "one", "two"].into_iter().zip(&mut waiters) {
            converse(&mut pusher, &format!("RPUSH {key} job => 1"));
            assert_eq!([next(waiter), next(waiter)], [format!("[{key} job]"), "PONG".into()]);
        }
        let commands = [
            "BLMOVE {q}a {q}b LEFT LEFT 0",
            "BLMPOP 0 1 {q}b LEFT COUNT 5",
            "BZPOPMIN z 0",
            "XREAD BLOCK 0 STREAMS x $",
        ];
        let mut waiters: Vec<_> =
            (1..).zip(commands).map(|(count, command)| blocked(node, count, command)).collect();
        converse(&mut pusher, "RPUSH {q}a job => 1\nZADD z 1.5 job => 1\nXADD x 1-1 a b => 1-1");
        let answers: Vec<_> = waiters.iter_mut().map(next).collect();
        assert_eq!(answers, ["job", "[{q}b [job]]", "[z job 1.5]", "[[x [[1-1 [a b]]]]]"]);
        converse(
            &mut pusher,
            "DEL x => 1\nBLPOP one two 0.01 => nil\nBLMOVE one two LEFT LEFT 0 => -CROSSSLOT",
        );
    }
}

#[test]
fn a_blocked_client_gets_a_push_before_the_next_command_of_its_pipeline() {
    let script = "EVAL return\tredis.call('lpush','q','a') 0";
    let stories: [(&str, &[&str], &str, &str); 7] = [
        ("BLPOP q 0", &["RPUSH q a", "DEL q"], "1 0", "[q a]"),
        ("BLPOP q 0", &["LPUSH q a", "LPUSH q b", "LLEN q", "LPOP q"], "1 1 1 b", "[q a]"),
        (
            "BRPOP q 0",
            &["MULTI", "LPUSH q a", "LLEN q", "EXEC", "LLEN q"],
            "OK QUEUED QUEUED [1 1] 0",
            "[q a]",
        ),
        ("BLMOVE q p LEFT LEFT 0", &[script, "KEYS q", "DEL p"], "1 [] 1", "a"),
        ("BZPOPMIN z 0", &["ZADD z 2 b", "ZADD z 1 a", "ZPOPMAX z"], "1 1 [a 1]", "[z b 2]"),
        ("XREAD BLOCK 0 STREAMS x $", &["XADD x 1-1 f v", "DEL x"], "1-1 1", "[[x [[1-1 [f v]]]]]"),
        (
            "XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
            &["XADD s 1-1 f v", "DEL s"],
            "1-1 1",
            "[[s [[1-1 [f v]]]]]",
        ),
    ];
    for node_count in [1, 4] {
        let cluster = Cluster::start(node_count, &["--mode", "redis"]);
        for (at, node) in cluster.nodes.iter().enumerate() {
            let mut pusher = client(&cluster[at / 2], "1");
            converse(&mut pusher, "XGROUP CREATE s g $ MKSTREAM => OK");
            for (blocking, lines, answers, element) in stories {
                let mut worker = blocked(node, 1, blocking);
                // Its node has told the owners before it sends this.
                converse(&mut client(node, "1"), "DEL none => 0");
                let shown: Vec<String> = pipeline(&mut pusher, lines).iter().map(shown).collect();
                assert_eq!(shown.join(" "), answers, "{lines:?} at {at}");
                assert_eq!(next(&mut worker), element, "{lines:?} at {at}");
            }
        }
    }
}

#[test]
fn a_wait_that_is_ended_takes_no_element() {
    let mut cluster = Cluster::start(1, &[]);
    let mut other = client(&cluster[0], "1");
    for (how, answer) in [("TIMEOUT", "nil"), ("ERROR", "-UNBLOCKED")] {
        let mut waiter = blocked(&cluster[0], 1, "CLIENT ID\nBLPOP jobs 0");
        let id = next(&mut waiter);
        assert!(other.ask(&["CLIENT", "LIST", "ID", &id]).unwrap().text().unwrap().contains("flags=b"));
        converse(&mut other, &format!("CLIENT UNBLOCK {id} {how} => 1"));
        assert_eq!(next(&mut waiter), answer);
        converse(&mut other, &format!("CLIENT UNBLOCK {id} => 0"));
    }
    drop(blocked(&cluster[0], 1, "BLPOP jobs 0"));
    wait_blocked(&cluster[0], 0);

    converse(&mut other, "ACL SETUSER worker on nopass allkeys +@list +select => OK");
    let mut worker = blocked(&cluster[0], 1, "AUTH worker any\nBLPOP jobs 0");
    converse(&mut other, "ACL SETUSER worker resetkeys => OK");
    assert_eq!(next(&mut worker), "OK");
    assert!(worker.receive().is_err());
    converse(&mut other, "RPUSH jobs one => 1\nLLEN jobs => 1");
    let slow = other.ask(&["SLOWLOG", "GET", "-1"]).unwrap();
    assert!(!shown(&slow).to_lowercase().contains("blpop"), "{slow:?}");

    // A stop that waited for it would answer it in the end.
    let mut waiter = blocked(&cluster[0], 1, "BLPOP none 0\nPING");
    assert!(cluster[0].terminate().0.success());
    assert!(waiter.receive().is_err());
}

#[test]
fn a_waiter_outlives_any_other_node() {
    let mut cluster = Cluster::start(4, &[]);
    // Some of these keys have each node as their proposer, and the waiters' node is no owner of some.
    let keys: Vec<String> = (0..24).map(|number| format!("jobs{number}")).collect();
    for victim in 1..4 {
        let wait = |(count, key)| blocked(&cluster[0], count, &format!("BRPOP {key} 0"));
        let mut waiters: Vec<Client> = (1..).zip(&keys).map(wait).collect();
        cluster[victim].kill();
        let mut pusher = client(&cluster[victim % 3 + 1], "1");
        for (key, waiter) in keys.iter().zip(&mut waiters) {
            until_true(PATIENCE, "the key is served", || {
                pusher.ask(&["DEL", key]).unwrap() == Reply::Integer(0)
            });
            converse(&mut pusher, &format!("LPUSH {key} job => 1"));
            assert_eq!(next(waiter), format!("[{key} job]"));
        }
        cluster.spawn(victim);
        cluster.wait_whole();
    }
}
