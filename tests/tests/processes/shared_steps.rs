//! Commands that share a step or a round of reads do not share their time or their random numbers.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{converse, pipeline, send};
use kvorum_tests::resp::Reply;
use std::collections::BTreeSet;

const TIME_SCRIPT: &str = "EVAL return(redis.call('TIME')) 0";

fn step_count(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric("kvorum_steps_total")).sum()
}

#[track_caller]
fn assert_rising(times: &[Reply]) {
    let number = |time: &Reply, at: usize| time.items()[at].text().unwrap().parse::<u64>().unwrap();
    let times: Vec<_> = times.iter().map(|time| (number(time, 0), number(time, 1))).collect();
    assert!(times.len() >= 100 && times.is_sorted_by(|one, next| one < next), "{times:?}");
}

#[test]
fn read_only_scripts_take_no_step_and_see_the_last_write() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let mut clients = [0, 1, 2].map(|index| cluster[index].client());
    for value in 0..20 {
        converse(&mut clients[value % 3], &format!("SET other {value} => OK"));
        for client in &mut clients {
            converse(
                client,
                &format!("EVAL_RO return(redis.call('GET','other')) 1 k => {value}\n").repeat(10),
            );
        }
    }
    assert!(step_count(&cluster) < 100.0, "{} steps", step_count(&cluster));
}

#[test]
fn time_rises_from_call_to_call() {
    // In a ring the client's node runs these scripts, and otherwise a step does.
    for flags in [&REDIS_MODE[..], &REDIS_MODE[..4]] {
        let cluster = Cluster::start(1, flags);
        let client = &mut cluster[0].client();
        for command in [TIME_SCRIPT, "TIME"] {
            assert_rising(&pipeline(client, &[command; 100]));
            let transaction = [&["MULTI"][..], &[command; 100], &["EXEC"]].concat();
            assert_rising(pipeline(client, &transaction)[101].items());
        }
        let in_turns = [&["TIME"][..], &["EVAL", "return redis.call('TIME')", "0"]].repeat(50);
        assert_rising(&in_turns.iter().map(|command| client.ask(command).unwrap()).collect::<Vec<_>>());
        let script = "local all = {} for i = 1, 3000 do all[i] = redis.call('TIME') end return all";
        assert_rising(client.ask(&["EVAL", script, "0"]).unwrap().items());
    }
}

#[test]
fn time_does_not_go_back_between_nodes_that_share_a_clock() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    for node in [&cluster[0], &cluster[1]] {
        assert_rising(&pipeline(&mut node.client(), &["TIME", TIME_SCRIPT].repeat(50)));
    }
}

#[test]
fn each_command_draws_its_own_random_numbers() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let client = &mut cluster[1].client();
    let fill = "for i = 1, 100 do redis.call('SADD', 's', i) redis.call('HSET', 'h', i, i) \
                redis.call('ZADD', 'z', i, i) redis.call('SET', i, i) end";
    assert_eq!(client.ask(&["EVAL", fill, "0"]).unwrap(), Reply::Null);
    let mut clients: Vec<_> = (0..50).map(|_| cluster[1].client()).collect();
    for command in [
        "SRANDMEMBER s",
        "HRANDFIELD h",
        "ZRANDMEMBER z",
        "RANDOMKEY",
        "EVAL return(redis.call('SRANDMEMBER','s')) 0",
        "EVAL return(tostring(math.random(100))) 0",
    ] {
        clients.iter_mut().for_each(|client| send(client, command));
        let concurrent = clients.iter_mut().map(|client| client.receive().unwrap()).collect();
        for replies in [concurrent, pipeline(client, &[command; 50])] {
            // 50 fair draws give about 40 values. Fewer than 20 have a chance below one in 10^15.
            let drawn: BTreeSet<_> = replies.iter().map(|reply| reply.text().unwrap()).collect();
            assert!(drawn.len() >= 20, "{command}: {drawn:?}");
        }
    }
}

#[test]
fn watches_of_a_deleted_key_share_steps() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let client = &mut cluster[0].client();
    converse(client, "SET other 1 => OK");
    let mut steps_with = |watch: &str| {
        let before = step_count(&cluster);
        let replies = pipeline(client, &["SET lock 1", "DEL lock", watch].repeat(200));
        assert!(replies.chunks(3).all(|round| round[1] == Reply::Integer(1)), "{replies:?}");
        converse(client, "UNWATCH => OK");
        step_count(&cluster) - before
    };
    let usual = steps_with("WATCH other");
    assert!(usual < 50.0, "the pipeline has taken {usual} steps");
    let deleted = steps_with("WATCH lock");
    assert!(deleted < 50.0, "watches of a deleted key have ended their steps: {deleted} steps");
}
