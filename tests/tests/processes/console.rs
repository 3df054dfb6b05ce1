//! The page's console: a Redis connection at the admin port, and who may use it.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::certificates;
use kvorum_tests::conversation::play;
use kvorum_tests::http::{self, Message, WebSocket};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::wait::until_true;
use std::fs;
use std::process::Command;

/// The routes by which the page changes something.
const ROUTES: [(&str, &str); 4] = [
    ("GET", "/console"),
    ("DELETE", "/key?key=k"),
    ("PUT", "/keyspace/1/expiry?key=k&ttl_ms=1"),
    ("DELETE", "/expiry?key=k"),
];

fn open(node: &Node, user: &str) -> std::io::Result<WebSocket> {
    let (host, login) = (node.admin.to_string(), format!("Bearer {user}:pw"));
    WebSocket::open_with(
        node.admin,
        "/console",
        &[("Host", &host), ("Origin", &node.url()), ("Authorization", &login)],
    )
}

/// The next short reply with spaces for its line ends, or `closed`.
fn receive(console: &mut WebSocket) -> String {
    match console.receive().unwrap() {
        Message::Binary(bytes) => String::from_utf8(bytes).unwrap().replace("\r\n", " "),
        Message::Other(8) => "closed".into(),
        other => panic!("{other:?}"),
    }
}

/// Each line has a command and a part of its reply.
fn converse(console: &mut WebSocket, script: &str) {
    for (command, wanted) in script.lines().map(|line| line.trim().split_once(" -> ").unwrap()) {
        console.send(format!("{command}\r\n").as_bytes()).unwrap();
        let reply = receive(console);
        assert!(reply.contains(wanted), "{command}: {reply}");
    }
}

#[test]
fn a_console_has_the_present_rights_of_its_user() {
    let cluster = Cluster::lone(&[]);
    let (node, mut root) = (&cluster[0], cluster[0].client());
    play(
        &mut root,
        "ACL SETUSER root on >pw ~* +@all
         ACL SETUSER ann on >pw ~a:* &news +@all -@dangerous +flushdb
         ACL SETUSER default off",
    );
    assert!(open(node, "nobody").err().unwrap().to_string().contains(" 401 "));
    let mut ann = open(node, "ann").unwrap();
    converse(
        &mut ann,
        "FLUSHDB -> +OK
           SET a:1 v -> +OK
           GET b -> -NOPERM
           INFO -> -NOPERM
           PUBLISH news x -> :0
           SUBSCRIBE secret -> -NOPERM
           AUTH root wrong -> -WRONGPASS
           HELLO 3 AUTH default x -> -WRONGPASS
           ACL WHOAMI -> ann
           RESET -> +RESET
           GET a:1 -> -NOAUTH
           AUTH ann pw -> +OK
           GET a:1 -> $1 v",
    );
    let log = root.ask_inline("ACL LOG");
    assert!(log.contains(&format!(" addr={} laddr={} ", ann.local_addr().unwrap(), node.admin)), "{log}");
    wait_logged(node, "client 127.0.0.1, user ann, ran FLUSHDB");
    play(&mut root, "ACL SETUSER ann -get");
    converse(&mut ann, "GET a:1 -> -NOPERM");
    for rule in ["off", "resetpass >other"] {
        play(&mut root, &format!("ACL SETUSER ann {rule}"));
        converse(&mut ann, "DEL a:1 -> closed");
        play(&mut root, "ACL SETUSER ann on >pw");
        ann = open(node, "ann").unwrap();
        converse(&mut ann, "EXISTS a:1 -> :1");
    }
    play(&mut root, "ACL DELUSER ann");
    assert_eq!(receive(&mut ann), "closed");
}

#[test]
fn a_console_keeps_its_session_and_takes_no_job_once_it_is_closed() {
    let cluster = Cluster::lone(&[]);
    let (mut console, mut client) = (open(&cluster[0], "default").unwrap(), cluster[0].client());
    converse(&mut console, "SELECT 1 -> +OK\n WATCH k -> +OK\n MULTI -> +OK\n INCR k -> +QUEUED");
    play(&mut client, "SELECT 1\n SET k 5");
    converse(&mut console, "EXEC -> *-1\n MULTI -> +OK\n INCR k -> +QUEUED\n EXEC -> *1 :6");
    let wait_blocked = |count: u8| {
        until_true(PATIENCE, "so many clients are blocked", || {
            cluster[0].client().ask_inline("INFO clients").contains(&format!("blocked_clients:{count}"))
        })
    };
    console.send(b"BLPOP jobs 0\r\n").unwrap();
    wait_blocked(1);
    play(&mut client, "RPUSH jobs a");
    assert_eq!(receive(&mut console), "*2 $4 jobs $1 a ");
    console.send(b"BLPOP jobs 0\r\n").unwrap();
    wait_blocked(1);
    drop(console);
    wait_blocked(0);
    play(&mut client, "RPUSH jobs b");
    assert_eq!(client.ask_inline("LPOP jobs"), "b");
}

#[test]
fn a_console_carries_large_values_and_counts_as_a_client() {
    let cluster = Cluster::lone(&["--max-connections", "1"]);
    let mut console = open(&cluster[0], "default").unwrap();
    let value = Vec::from_iter((0..3_000_000).map(|at| (at % 251) as u8));
    let bulk = [b"$3000000\r\n", &value[..], b"\r\n"].concat();
    console.send(b"*2\r\n$4\r\nECHO\r\n").unwrap();
    bulk.chunks(1 << 20).for_each(|part| console.send(part).unwrap());
    let mut reply = Vec::new();
    while reply.len() < bulk.len() {
        let Message::Binary(part) = console.receive().unwrap() else { panic!("the reply was cut off") };
        reply.extend(part);
    }
    assert!(reply == bulk);
    let mut second = open(&cluster[0], "default").unwrap();
    assert_eq!(
        [receive(&mut second), receive(&mut second)],
        ["-ERR max number of clients reached ", "closed"]
    );
    // The node may close before it has taken all of this.
    let _ = console.send(&b"PING\r\n".repeat(200_000));
    assert!(!matches!(console.receive(), Ok(Message::Binary(_))));
}

#[test]
fn only_the_page_of_the_node_sends_commands() {
    let flags = ["--partitions", "64", "--admin-name", "kv.example", "--admin-name", "localhost"];
    let cluster = Cluster::start(2, &flags);
    let (node, own) = (&cluster[0], cluster[0].admin.to_string());
    for (host, origin, is_allowed) in [
        (&*own, &*node.url(), true),
        (&own, "https://kv.example", true),
        (&own, "http://foreign.example", false),
        (&own, "null", false),
        (&own, "http://localhost", false),
        (&own, &cluster[1].url(), false),
        ("rebound.example", "http://rebound.example", false),
    ] {
        let headers = [("Host", host), ("Origin", origin)];
        assert_eq!(WebSocket::open_with(node.admin, "/console", &headers).is_ok(), is_allowed, "{origin}");
        for (method, path) in ROUTES {
            let status = http::request(node.admin, method, path, &headers, &[]).unwrap().status;
            assert_eq!(status != 403, is_allowed, "{origin} {path}");
        }
    }
    // Forms and images may come without an `Origin`.
    for (method, path) in [("POST", "/console"), ("POST", "/key?key=k"), ("GET", "/expiry?key=k&ttl_ms=1")] {
        assert_eq!(http::request(node.admin, method, path, &[], &[]).unwrap().status, 405, "{path}");
    }
}

#[test]
fn a_node_that_requires_client_certificates_takes_no_commands_from_the_page() {
    for flags in [&[][..], &["--require-client-certs"]] {
        let folder = tempfile::tempdir().unwrap();
        let certs = certificates(folder.path(), "ours", "n1");
        let mut node =
            Node::new(folder.path(), "n1", &[&["--partitions", "64", "--certs", &certs], flags].concat());
        node.spawn(&["--bootstrap"]);
        let ask = |method: &str, path: &str| {
            let request = folder.path().join("request");
            fs::write(&request, format!("{method} {path} HTTP/1.0\r\n\r\n")).unwrap();
            let mut openssl = Command::new("openssl");
            openssl.args(["s_client", "-quiet", "-connect", &node.admin.to_string()]);
            String::from_utf8(openssl.stdin(fs::File::open(request).unwrap()).output().unwrap().stdout)
                .unwrap()
        };
        until_true(PATIENCE, "keys can be read", || ask("GET", "/key?key=k").contains(" 200 OK"));
        for (method, path) in ROUTES {
            let answer = ask(method, path);
            assert_eq!(
                answer.contains("NOCERT") && answer.contains(" 403 "),
                !flags.is_empty(),
                "{path}: {answer}"
            );
        }
    }
}
