//! A node stands still while its clients wait, as a virtual machine does at a snapshot. Nothing dies, so no
//! request may fail.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

fn start(node_count: usize) -> Cluster {
    Cluster::empty().start_with(node_count, &["--mode", "redis"], |node| node.request_time_ms = None)
}

/// Stops a node so many times, while each of so many clients does its work again and again. Returns their
/// replies.
fn replies_through_stalls(
    node: &Node,
    (stall_count, stall): (usize, Duration),
    client_count: usize,
    work: impl Fn(&mut Client) -> Reply + Sync,
) -> Vec<Reply> {
    let (is_over, reply_count) = (AtomicBool::new(false), AtomicUsize::new(0));
    let run_client = || {
        let (mut client, mut replies) = (node.client(), Vec::new());
        while !is_over.load(Ordering::Relaxed) {
            replies.push(work(&mut client));
            reply_count.fetch_add(1, Ordering::Relaxed);
        }
        replies
    };
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..client_count).map(|_| scope.spawn(run_client)).collect();
        for _ in 0..stall_count {
            let wanted = reply_count.load(Ordering::Relaxed) + client_count;
            until_true(PATIENCE, "clients get answers", || reply_count.load(Ordering::Relaxed) > wanted);
            node.signal(Signal::STOP);
            std::thread::sleep(stall);
            node.signal(Signal::CONT);
        }
        is_over.store(true, Ordering::Relaxed);
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    })
}

/// Each stall outlasts the request time.
fn assert_each_job_is_delivered(node_count: usize) {
    const JOB_COUNT: usize = 100_000;
    let cluster = start(node_count);
    let mut producer = cluster[0].client();
    for first in (0..JOB_COUNT).step_by(5_000) {
        let jobs: Vec<String> = (first..first + 5_000).map(|job| job.to_string()).collect();
        let command: Vec<&str> =
            ["RPUSH", "jobs"].into_iter().chain(jobs.iter().map(String::as_str)).collect();
        assert_eq!(producer.ask(&command).unwrap().integer(), Some(first as i64 + 5_000));
    }
    let pop = |client: &mut Client| client.ask(&["BLPOP", "jobs", "1"]).unwrap();
    let replies = replies_through_stalls(&cluster[0], (6, Duration::from_millis(1_200)), 10, pop);

    let job_of = |reply: &Reply| reply.items().last().and_then(Reply::text).expect("a pop has a job");
    let popped = replies.iter().inspect(|it| assert_eq!(it.error(), "")).filter(|it| **it != Reply::Null);
    let mut jobs: Vec<usize> = popped.map(|reply| job_of(reply).parse().unwrap()).collect();
    jobs.sort_unstable();
    let left = producer.ask(&["LLEN", "jobs"]).unwrap().integer().unwrap() as usize;
    assert!(
        jobs.iter().copied().eq(0..JOB_COUNT - left),
        "{} jobs were delivered, and {left} are left",
        jobs.len()
    );
}

#[test]
fn each_job_that_is_popped_around_a_stall_of_a_lone_node_is_delivered() {
    assert_each_job_is_delivered(1);
}

#[test]
fn each_job_that_is_popped_around_a_stall_of_one_of_three_nodes_is_delivered() {
    assert_each_job_is_delivered(3);
}

/// The node drops long work of clients that have hung up. Parsing these commands takes so long that many stalls
/// fall into a turn.
#[test]
fn clients_that_wait_through_a_stall_are_not_taken_for_gone() {
    let cluster = start(1);
    let members: Vec<String> = (0..30_000).map(|at| (at % 1_000).to_string()).collect();
    let command: Vec<&str> = ["SADD", "seen"].into_iter().chain(members.iter().map(String::as_str)).collect();
    let add = |client: &mut Client| client.ask(&command).unwrap();
    let replies = replies_through_stalls(&cluster[0], (20, Duration::from_millis(300)), 4, add);
    replies.iter().for_each(|reply| assert!(reply.integer().is_some(), "{reply:?}"));
}

/// The first stall gives one turn two connections to read. The second one falls between them, and the key expires
/// during it.
#[test]
fn a_transaction_that_is_sent_after_its_key_has_expired_does_not_see_it() {
    let cluster = Cluster::start(1, &["--mode", "redis", "--shards", "1"]);
    let (node, mut client) = (&cluster[0], cluster[0].client());
    let flood = "PING\r\n".repeat(10_000);
    for round in 0..12 {
        let mut busy = [(); 8].map(|()| node.client());
        busy.iter_mut().for_each(|busy| assert_eq!(busy.ask_inline("PING"), "+PONG"));
        assert_eq!(client.ask_inline("SET k v PX 100"), "+OK");
        node.signal(Signal::STOP);
        busy.iter_mut().for_each(|busy| busy.send_raw(flood.as_bytes()).unwrap());
        client.send_raw(b"MULTI\r\n").unwrap();
        node.signal(Signal::CONT);
        std::thread::sleep(Duration::from_micros(100 * round));
        node.signal(Signal::STOP);
        std::thread::sleep(Duration::from_millis(120));
        client.send_raw(b"INCR count\r\nGET k\r\nEXEC\r\n").unwrap();
        node.signal(Signal::CONT);
        let answers = [(); 4].map(|()| client.receive_text());
        assert_eq!(answers[3], format!("[:{} $-1]", round + 1));
    }
}
