//! Requests that a node cannot finish, because it stops or other owners are silent. Clients are told which were done,
//! which were not, and which are in doubt.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::time::Duration;

/// `POST /bulk` with one put for each key.
fn bulk(address: std::net::SocketAddr, keys: usize) -> serde_json::Value {
    let mut body = Vec::new();
    for key in (0..keys).map(|key| format!("b{key}")) {
        body.extend_from_slice(&(key.len() as u32).to_le_bytes());
        body.extend_from_slice(&1u32.to_le_bytes());
        body.extend_from_slice(&0u64.to_le_bytes());
        body.extend_from_slice(key.as_bytes());
        body.push(b'v');
    }
    let answer = http::request(address, "POST", "/bulk", &[], &body).unwrap();
    serde_json::from_slice(&answer.body).unwrap_or_else(|error| panic!("{error}: {}", answer.text()))
}

/// The requests must arrive before the failure detector declares the paused nodes down.
#[test]
fn a_bulk_says_of_each_write_what_is_known_of_it_on_a_quiet_machine() {
    let mut cluster = Cluster::start(3, &["--request-time", "900"]);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    for index in 1..3 {
        cluster[index].signal(Signal::STOP);
    }
    let address = cluster[0].admin;
    let said = bulk(address, 1_000);
    for index in 1..3 {
        cluster[index].signal(Signal::CONT);
    }
    cluster.wait_agreed(PATIENCE);
    let failed = said["failed"].as_array().unwrap();
    assert!(!failed.is_empty(), "{said}");
    let mut client = cluster[0].client();
    let mut in_doubt = 0;
    for failure in failed {
        let (key, why) = (format!("b{}", failure["index"]), failure["message"].as_str().unwrap());
        let is_there = client.ask(&["GET", &key]).unwrap() != Reply::Null;
        assert!(!(is_there && why.contains("not done")), "{key} is there, and was said to be: {why}");
        in_doubt += usize::from(why.contains("unknown"));
    }
    assert!(in_doubt > 0, "{said}");
}

#[test]
fn clients_of_a_node_that_stops_are_answered_and_then_told() {
    let mut cluster = Cluster::start(1, &[]);
    let mut clients: Vec<_> = (0..20).map(|_| cluster[0].client()).collect();
    clients.iter_mut().for_each(|client| assert_eq!(client.ask(&["SET", "k", "v"]).unwrap(), Reply::ok()));
    // Asked before the node is told to end, and so answered.
    for client in &mut clients {
        client.push(&[b"SET", b"k", b"w"]);
        client.flush().unwrap();
    }
    cluster[0].signal(Signal::TERM);
    for client in &mut clients {
        assert_eq!(client.receive().unwrap(), Reply::ok());
        until_true(PATIENCE, "the client is told", || client.is_closed());
    }
    let (status, _) = cluster[0].terminate();
    assert!(status.success(), "{status}");
}

/// The write must arrive before the failure detector declares the paused nodes down.
#[test]
fn a_write_over_http_that_a_stop_overtakes_is_not_called_undone_on_a_quiet_machine() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_agreed(PATIENCE);
    for index in 1..3 {
        cluster[index].signal(Signal::STOP);
    }
    let (address, before) = (cluster[0].admin, cluster[0].metric("kvorum_puts_total"));
    let asked = std::thread::spawn(move || http::request(address, "PUT", "/kv/k", &[], b"v"));
    until_true(PATIENCE, "the write is under way", || cluster[0].metric("kvorum_puts_total") > before);
    let (status, _) = cluster[0].terminate();
    assert!(status.success(), "{status}");
    for index in 1..3 {
        cluster[index].signal(Signal::CONT);
    }
    let answer = asked.join().unwrap().expect("it is answered before the node ends");
    assert!(answer.text().contains("outcome unknown"), "{} {}", answer.status, answer.text());
}

#[test]
fn a_bulk_that_came_while_the_node_stood_still_changes_nothing() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_whole();
    let address = cluster[0].admin;
    cluster[0].signal(Signal::STOP);
    let said = std::thread::scope(|scope| {
        let said = scope.spawn(|| bulk(address, 1));
        std::thread::sleep(Duration::from_millis(700));
        assert_eq!(cluster[1].client().ask(&["SET", "b0", "new"]).unwrap(), Reply::ok());
        cluster[0].signal(Signal::CONT);
        said.join().unwrap()
    });
    assert_eq!((&said["written"], &said["failed"][0]["code"]), (&0.into(), &"TRYAGAIN".into()), "{said}");
    assert_eq!(cluster[1].client().ask(&["GET", "b0"]).unwrap(), Reply::bulk("new"));
}
