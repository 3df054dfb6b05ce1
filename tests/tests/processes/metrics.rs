//! What the admin port of one node tells about its requests: metrics and events.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http::{self, Message, WebSocket};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::wait::until;
use std::assert_matches;

/// Waits until `/metrics` has this line.
fn wait_metric(node: &Node, line: &str) {
    until(PATIENCE, line, || {
        let metrics = http::get(node.admin, "/metrics").unwrap().text();
        if metrics.lines().any(|found| found == line) { Ok(()) } else { Err(metrics) }
    });
}

#[test]
fn admin_refuses_foreign_names_and_pages() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let status =
        |headers: &[(&str, &str)]| http::request(node.admin, "GET", "/status", headers, &[]).unwrap();
    let host = node.admin.to_string();
    assert_eq!(http::get(node.admin, "/livez").unwrap().status, 200);
    assert_eq!(status(&[("Host", "evil.example")]).status, 403);
    assert_eq!(status(&[("Host", &host), ("Origin", "http://evil.example")]).status, 403);
    let status = status(&[("Host", &host), ("Origin", &node.url())]).text();
    assert!(status.contains(r#""state":"up""#) && status.contains(r#""hints":0"#), "{status}");
    let metrics = http::get(node.admin, "/metrics").unwrap().text();
    for name in ["kvorum_requests_total", "kvorum_tombstones", "kvorum_wal_fsync_duration_seconds_count"] {
        assert!(metrics.contains(name), "{name}");
    }
}

#[test]
fn every_request_is_in_a_histogram_of_its_kind() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut client = node.client();
    for line in ["SET k v", "SET k w", "GET k", "GET k", "GET k", "EXPIRE k 9", "MGET k l", "DEL k", "PING"] {
        assert!(!client.ask_inline(line).starts_with('-'), "{line}");
    }
    let metrics = http::get(node.admin, "/metrics").unwrap().text();
    for (family, count) in [("set", 2), ("get", 3), ("del", 1), ("other", 2)] {
        for what in
            [format!("_count{{family=\"{family}\"}}"), format!("_bucket{{family=\"{family}\",le=\"+Inf\"}}")]
        {
            let line = format!("kvorum_request_duration_seconds{what} {count}\n");
            assert!(metrics.contains(&line), "{line} in {metrics}");
        }
    }
    assert!(
        !metrics.contains("kvorum_request_duration_seconds_sum{family=\"set\"} 0\n"),
        "a sync takes time"
    );
}

#[test]
fn what_has_ended_is_removed_and_what_is_crowded_counted() {
    let cluster = Cluster::lone(&["--resolve", "siblings"]);
    let node = &cluster[0];
    let mut client = node.client();
    for line in ["SET old 1", "SET ends 1 PX 30", "SET ends-late 1 PX 100000", "SET crowded 0", "DEL old-one"]
    {
        assert!(!client.ask_inline(line).starts_with('-'), "{line}");
    }
    wait_metric(node, "kvorum_collected_cells_total 2");
    wait_metric(node, "kvorum_keys 3");
    wait_metric(node, "kvorum_tombstones 0");
    wait_metric(node, "kvorum_old_vector_entries 0");
    wait_metric(node, "kvorum_crowded_puts_total 0");
    // Nine values that all saw the first one and not each other.
    let seen = client.ask_inline("KV.GET crowded WITHCONTEXT");
    let context = seen.split(' ').nth(1).unwrap().to_owned();
    for number in 1..=9 {
        let said = client.ask_inline(&format!("KV.PUT crowded {number} CONTEXT {context}"));
        assert!(!said.starts_with('-'), "{said} with {seen}");
    }
    wait_metric(node, "kvorum_crowded_puts_total 2");
    // A put with a context is recognized by the entries of the actors that it replaced, so they stay.
    let seen = client.ask_inline("KV.GET old WITHCONTEXT");
    let context = seen.split(' ').nth(1).unwrap().to_owned();
    let said = client.ask_inline(&format!("KV.PUT old 2 CONTEXT {context}"));
    assert!(!said.starts_with('-'), "{said} with {seen}");
    wait_metric(node, "kvorum_old_vector_entries 2");
    // A node without others forgets them at the next put that has none.
    assert_eq!(client.ask_inline("SET old 3"), "+OK");
    wait_metric(node, "kvorum_old_vector_entries 1");
}

#[test]
fn events_flow_while_somebody_listens() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut socket = WebSocket::open(node.admin, "/events", None).unwrap();
    let first = socket.receive().unwrap();
    assert_matches!(&first, Message::Text(snapshot) if snapshot.contains("topology"), "{first:?}");
    assert_eq!(node.client().ask_inline("SET seen-key v"), "+OK");
    let (body, _) = until(PATIENCE, "an event names the key", || match socket.receive().unwrap() {
        Message::Binary(body) if body.windows(8).any(|bytes| bytes == b"seen-key") => Ok(body),
        other => Err(format!("{other:?}")),
    });
    let words: Vec<u32> = body.as_chunks::<4>().0.iter().map(|word| u32::from_le_bytes(*word)).collect();
    assert!(kvorum_core::base::trace::records(&words).count() > 0);
}
