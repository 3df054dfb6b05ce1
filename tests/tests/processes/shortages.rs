//! Troubles that pass and must not end a node: no free file descriptor, a log that nobody reads, clients that went
//! without closing their connection.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until, until_true};
use std::fs::OpenOptions;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::process::Stdio;

const ALONE: &[&str] = &["--n", "1", "--r", "1", "--w", "1", "--partitions", "64", "--memory", "8M"];

fn node(root: &std::path::Path, flags: &[&str]) -> Node {
    Node::new(root, "n1", &[ALONE, flags].concat())
}

/// Takes connections until the node has no room for more.
fn crowd(address: SocketAddr, count: usize) -> Vec<TcpStream> {
    (0..count).filter_map(|_| TcpStream::connect(address).ok()).collect()
}

#[test]
fn idle_connections_on_any_port_never_end_writes() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = node(dir.path(), &[]);
    node.open_files_max = Some(128);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    let value = "x".repeat(20_000);
    for port in [node.listen, node.admin, node.peer] {
        let idle = crowd(port, 200);
        // So much that the engine needs other files.
        for index in 0..600 {
            let _ = client.ask(&["SET", &format!("k{index}"), &value]).unwrap();
        }
        drop(idle);
        until(PATIENCE, "writes go on", || match client.ask(&["SET", "k", "v"]).unwrap() {
            Reply::Simple(_) => Ok(()),
            refused => Err(refused.error().to_owned()),
        });
        until_true(PATIENCE, "others are served again", || {
            http::get(node.admin, "/readyz").is_ok_and(|answer| answer.status == 200)
                && Client::connect(node.listen, PATIENCE).is_ok_and(|mut client| {
                    client.ask(&["PING"]).is_ok_and(|pong| pong == Reply::Simple("PONG".into()))
                })
        });
    }
    assert!(!node.log().contains("earlier sync failed"), "{}", node.log());
}

#[test]
fn the_limit_of_clients_is_one_that_can_be_kept_and_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = node(dir.path(), &[]);
    node.open_files_max = Some(128);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    let said = client.ask(&["CONFIG", "GET", "maxclients"]).unwrap();
    let most: usize = said.items()[1].text().unwrap().parse().unwrap();
    assert!((10..128).contains(&most), "{most}");
    assert!(
        client.ask(&["INFO", "clients"]).unwrap().text().unwrap().contains(&format!("maxclients:{most}"))
    );
    assert!(node.log().contains("--max-connections 10000 is more than"), "{}", node.log());
    assert_eq!(node.metric("process_max_fds") as u64, 128);
    assert!((10.0..128.0).contains(&node.metric("process_open_fds")));
    let mut others: Vec<Client> = (1..most).map(|_| node.client()).collect();
    assert!(others.iter_mut().all(|other| other.ask(&["PING"]).unwrap() == Reply::Simple("PONG".into())));
    let refused = node.client().receive().unwrap();
    assert!(refused.error().contains("max number of clients"), "{refused:?}");
}

/// Whatever takes the log: the node starts, serves, and goes on.
fn serves_without_log(log: impl Into<Stdio>) -> Node {
    let dir = tempfile::tempdir().unwrap();
    let mut node = node(&dir.keep(), &["--log", "trace"]);
    node.spawn_logging(&["--bootstrap"], log);
    node.wait_ready();
    // Each of these is a line of the log, now and then.
    for _ in 0..50 {
        let mut stranger = node.client();
        let _ = stranger.send_raw(b"POST / HTTP/1.1\r\n\r\n");
    }
    assert_eq!(node.client().ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
    node
}

fn end(mut node: Node) {
    let (status, _) = node.terminate();
    assert!(status.success(), "{status}");
    std::fs::remove_dir_all(node.data.parent().unwrap()).unwrap();
}

#[test]
fn a_log_on_a_full_disk_costs_its_lines_only() {
    let Ok(full) = OpenOptions::new().write(true).open("/dev/full") else {
        return kvorum_tests::say("SKIPPED: this system has no /dev/full");
    };
    let node = serves_without_log(full);
    assert!(node.metric("kvorum_log_lines_lost_total") > 0.0);
    end(node);
}

#[test]
fn a_log_whose_reader_has_gone_costs_its_lines_only() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let node = serves_without_log(writer);
    assert!(node.metric("kvorum_log_lines_lost_total") > 0.0);
    end(node);
}

#[test]
fn a_log_whose_reader_stands_still_holds_nobody_up() {
    let (reader, mut writer) = std::io::pipe().unwrap();
    let log = writer.try_clone().unwrap();
    // The pipe is full from the beginning.
    rustix::io::ioctl_fionbio(&writer, true).unwrap();
    while writer.write(&[b'\n'; 4096]).is_ok() {}
    while writer.write(b"\n").is_ok() {}
    rustix::io::ioctl_fionbio(&writer, false).unwrap();
    let node = serves_without_log(log);
    end(node);
    drop(reader);
}

/// Timers of the connections that were made to this port, by `/proc/net/tcp`: 2 is keepalive.
fn timers(address: SocketAddr) -> Vec<String> {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap_or_default();
    let rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    let accepted = rows.filter(|row| row[1].ends_with(&format!(":{:04X}", address.port())) && row[3] == "01");
    accepted.map(|row| row[5].split(':').next().unwrap_or_default().to_owned()).collect()
}

#[test]
fn all_connections_are_kept_alive_as_config_says() {
    let mut cluster = Cluster::start(2, &[]);
    cluster.wait_whole();
    let mut client = cluster[0].client();
    let said = client.ask(&["CONFIG", "GET", "tcp-keepalive"]).unwrap();
    assert_eq!(said.items()[1].text().as_deref(), Some("300"));
    let _admin = TcpStream::connect(cluster[0].admin).unwrap();
    for port in [cluster[0].listen, cluster[0].admin, cluster[0].peer] {
        // 1 is a packet on its way, which takes the place of the other timer for a moment.
        until(PATIENCE, "each connection has the timer", || {
            let timers = timers(port);
            let is_right = !timers.is_empty() && timers.iter().all(|timer| timer == "02");
            if is_right { Ok(()) } else { Err(format!("{port}: {timers:?}")) }
        });
    }
}
