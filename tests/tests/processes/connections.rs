//! How one node lists, limits and ends its connections.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::problems::wait_logged;
use kvorum_tests::wait::until_true;
use std::io::{Read, Write};
use std::net::TcpStream;

#[test]
fn what_a_web_page_sends_is_hung_up_on_and_not_run() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut client = node.client();
    assert_eq!(client.ask_inline("SET k v"), "+OK");
    let cases = [
        "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 12\r\n\r\n\r\nFLUSHALL\r\n",
        "post /\r\nFLUSHALL\r\n",
        "PUT / HTTP/1.1\r\nhost: h\r\n\r\nDEL k\r\n",
        "*1\r\n$4\r\nPost\r\n*1\r\n$8\r\nFLUSHALL\r\n",
        "*2\r\n$5\r\nHOST:\r\n$1\r\nx\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n",
    ];
    for bytes in cases {
        let mut page = TcpStream::connect(node.listen).unwrap();
        page.write_all(bytes.as_bytes()).unwrap();
        let mut said = String::new();
        // Closed with bytes unread, it may be reset.
        let _ = page.read_to_string(&mut said);
        assert!(!said.contains("+OK") && !said.contains(":1"), "{bytes}: {said}");
        assert_eq!(client.ask_inline("GET k"), "v", "{bytes}");
    }
    wait_logged(node, "sent POST or Host:");
    assert_eq!(node.log().matches("sent POST or Host:").count(), 1, "once for many");
}

#[test]
fn an_error_that_ends_a_connection_reaches_the_client() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let announced = "*2\r\n$3\r\nGET\r\n$600000000\r\n".to_owned();
    let cases = [
        ("a".repeat(1 << 20), "-ERR Protocol error: too big inline request\r\n"),
        (announced + &"b".repeat(4 << 20), "-ERR Protocol error: invalid bulk length\r\n"),
    ];
    for (bytes, error) in cases.iter().cycle().take(20) {
        let mut stream = TcpStream::connect(node.listen).unwrap();
        stream.write_all(bytes.as_bytes()).unwrap();
        let mut said = String::new();
        stream.read_to_string(&mut said).unwrap();
        assert_eq!(said, *error);
    }
    // One that neither reads nor goes away is let go of all the same.
    let mut rude = TcpStream::connect(node.listen).unwrap();
    rude.write_all(b"*x\r\n").unwrap();
    let mut client = node.client();
    until_true(PATIENCE, "it is let go of", || client.ask_inline("CLIENT LIST").lines().count() <= 1);
}

#[test]
fn a_client_that_never_reads_costs_the_others_nothing() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let mut client = node.client();
    let value = "v".repeat(1 << 20);
    client
        .send_raw(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len()).as_bytes())
        .unwrap();
    assert_eq!(client.receive_text(), "+OK");
    let deaf = TcpStream::connect(node.listen).unwrap();
    deaf.set_nonblocking(true).unwrap();
    for _ in 0..2_000 {
        // When the socket is full, the node has stopped reading, as it should.
        if (&deaf).write_all(b"GET k\r\n").is_err() {
            break;
        }
    }
    for _ in 0..10 {
        assert_eq!(client.ask_inline("STRLEN k"), ":1048576");
    }
    let resident = node.metric("process_resident_memory_bytes") as u64;
    assert!((1..512 << 20).contains(&resident), "{resident} bytes resident");
}

#[test]
fn clients_can_be_listed_and_killed_and_are_counted() {
    let cluster = Cluster::lone(&["--shards", "2", "--max-connections", "3"]);
    let node = &cluster[0];
    let (mut first, mut second) = (node.client(), node.client());
    let id = second.ask_inline("CLIENT ID");
    assert_eq!(first.ask_inline("CLIENT LIST").lines().count(), 2);
    let mut third = node.client();
    assert_eq!(third.ask_inline("PING"), "+PONG");
    let mut fourth = node.client();
    assert_eq!(fourth.receive_text(), "-ERR max number of clients reached");
    assert_eq!(fourth.receive_text(), "closed");
    assert_eq!(first.ask_inline(&format!("CLIENT KILL ID {}", &id[1..])), ":1");
    assert_eq!(second.receive_text(), "closed");
}

#[test]
fn filters_of_clients_are_judged_before_anybody_is_killed() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    let (mut first, mut second) = (node.client(), node.client());
    let id = second.ask_inline("CLIENT ID").split_off(1);
    for (line, said) in [
        ("CLIENT KILL", "-ERR wrong number of arguments for 'client|kill' command"),
        ("CLIENT KILL nowhere", "-ERR No such client"),
        ("CLIENT KILL SKIPME x", "-ERR syntax error"),
        ("CLIENT KILL ID 1 SKIPME", "-ERR syntax error"),
        ("CLIENT KILL NOPE x", "-ERR syntax error"),
        ("CLIENT KILL TYPE normal NOPE x", "-ERR syntax error"),
        ("CLIENT KILL TYPE foo", "-ERR Unknown client type 'foo'"),
        ("CLIENT KILL USER foo", "-ERR No such user 'foo'"),
        ("CLIENT KILL ID 0", "-ERR client-id should be greater than 0"),
        ("CLIENT KILL ID x", "-ERR client-id should be greater than 0"),
        ("CLIENT KILL ID 01", "-ERR client-id should be greater than 0"),
        ("CLIENT KILL MAXAGE 0", "-ERR maxage should be greater than 0"),
        ("CLIENT KILL TYPE pubsub", ":0"),
        ("CLIENT KILL ADDR 1.2.3.4:5 SKIPME no", ":0"),
        ("CLIENT LIST FOO", "-ERR syntax error"),
        ("CLIENT LIST TYPE foo", "-ERR Unknown client type 'foo'"),
        ("CLIENT LIST TYPE", "-ERR syntax error"),
        ("CLIENT LIST ID x", "-ERR Invalid client ID"),
        ("CLIENT LIST ID 999", ""),
        ("CLIENT LIST TYPE pubsub", ""),
        ("CLIENT NO-EVICT x", "-ERR syntax error"),
        ("CLIENT NO-EVICT on", "+OK"),
        ("CLIENT NO-TOUCH x", "-ERR syntax error"),
    ] {
        assert_eq!(first.ask_inline(line), said, "{line}");
        assert_eq!(second.ask_inline("PING"), "+PONG", "{line}");
    }
    assert!(first.ask_inline(&format!("CLIENT LIST ID {id} 999")).starts_with(&format!("id={id} ")));
    assert_eq!(first.ask_inline("CLIENT LIST TYPE normal").lines().count(), 2);
    assert_eq!(first.ask_inline("CLIENT KILL USER default SKIPME yes"), ":1");
    assert_eq!(second.receive_text(), "closed");
    assert_eq!(first.ask_inline("CLIENT KILL TYPE normal SKIPME no"), ":1");
    assert_eq!(first.receive_text(), "closed");
}

#[test]
fn garbage_on_the_peer_port_is_refused_and_the_node_stays_up() {
    let cluster = Cluster::lone(&[]);
    let node = &cluster[0];
    for garbage in [b"GET / HTTP/1.1\r\n\r\n".as_slice(), &[0xff; 100], &[0; 64], &[]] {
        let mut socket = TcpStream::connect(node.peer).unwrap();
        socket.write_all(garbage).unwrap();
        let mut answer = Vec::new();
        // It is closed, with or without a word.
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let end = socket.read_to_end(&mut answer);
        assert!(!end.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock), "{garbage:?}");
    }
    assert_eq!(node.client().ask_inline("PING"), "+PONG");
}
