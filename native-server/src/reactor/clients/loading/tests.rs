//! A real data thread of a node that has not read its data.

use crate::command::{AdminCall, NodeSettings};
use crate::host::clock::Clock;
use crate::host::tuning::{Tunables, Tuning};
use crate::reactor::{AdminCallReceiver, DataThread, Listeners, Mail, Mailbox, Port, Shared, Stage, WAKER};
use crate::shared::access::Access;
use std::assert_matches;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::unbounded_channel;

const LOADING: &str = "-LOADING Redis is loading the dataset in memory";

struct Node {
    shared: Arc<Shared>,
    address: SocketAddr,
    admin_calls: AdminCallReceiver,
}

impl Node {
    fn loading() -> Node {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (address, log) = (listener.local_addr().unwrap(), tracing::Level::INFO);
        let tunables = Tunables {
            log,
            connections_max: 500,
            request_time_ms: 900,
            transaction_time_ms: 5_000,
            slow_us: -1,
            slow_count_max: 0,
            encodings: Default::default(),
            given_mode: None,
            allow_split: Default::default(),
        };
        let settings = NodeSettings {
            starts_standalone: false,
            name: "n1".into(),
            store: Default::default(),
            listen: address.to_string(),
            admin: address.to_string(),
            admin_names: Vec::new(),
            channels: crate::shared::pubsub::Channels::new(0).into(),
            members: crate::shared::member_states::MemberStates::new(
                crate::shared::pubsub::Channels::new(0).into(),
            )
            .into(),
            listen_plain: None,
            listen_cluster: None,
            sentinel: None,
            peer: address.to_string(),
            data_dir: "d".into(),
            shard_count: 1,
            tuning: Tuning::new(tunables, 500).into(),
            slow_log: Arc::default(),
            libraries: Arc::default(),
            monitors: crate::command::Monitors::new(0).into(),
            memory_bytes: 0,
            step_bytes_max: 0,
            budget: crate::shared::budget::Budget::for_memory(0).into(),
            access: Access::default(),
            certificates: Default::default(),
            zone: None,
            since: Instant::now(),
            started_s: 0,
        };
        let (poll, clock, (sender, admin_calls)) =
            (mio::Poll::new().unwrap(), Clock::start(), unbounded_channel());
        let mailbox = Mailbox::new(mio::Waker::new(poll.registry(), WAKER).unwrap());
        let events = Box::new(crate::admin::Hub::new(clock));
        let shared = Arc::new(Shared::new(clock, settings, vec![mailbox], sender, events));
        let listeners = Listeners::of_clients(poll.registry(), [(Port::Clients, listener)]).unwrap();
        let (node, me) = (shared.clone(), shared.greeting(1, address));
        std::thread::spawn(move || DataThread::new(&node, 0, poll, listeners, me).run());
        Node { shared, address, admin_calls }
    }
    fn connect(&self, commands: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        stream.write_all(commands.as_bytes()).unwrap();
        BufReader::new(stream)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.shared.stop(Stage::Now);
    }
}

fn lines(client: &mut BufReader<TcpStream>, count: usize) -> Vec<String> {
    client.lines().take(count).map(Result::unwrap).collect()
}

#[test]
fn commands_that_need_data_get_loading_and_others_are_answered() {
    let node = Node::loading();
    let mut client = node.connect("PING\r\nGET k\r\nSET k v\r\nDBSIZE\r\nCLIENT SETNAME early\r\nECHO h");
    assert_eq!(lines(&mut client, 5), [LOADING, LOADING, LOADING, LOADING, "+OK"]);
    client.get_mut().write_all(b"i\r\nINFO persistence\r\nQUIT\r\n").unwrap();
    let rest = lines(&mut client, usize::MAX);
    assert!(rest[..2] == ["$2", "hi"] && rest.contains(&"loading:1".into()), "{rest:?}");
    // Its answers exceed what a connection may hold, and it has sent all that it will.
    let mut client = node.connect(&"GET k\r\n".repeat(2_000));
    client.get_ref().shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(lines(&mut client, usize::MAX), [LOADING; 2_000]);
}

#[test]
fn a_transaction_that_lacks_a_refused_command_is_discarded() {
    let node = Node::loading();
    let mut client = node.connect("WATCH k\r\nMULTI\r\nSET k v\r\n");
    assert_eq!(lines(&mut client, 3), [LOADING, "+OK", LOADING]);
    node.shared.mailboxes[0].send(Mail::Start(None));
    client.get_mut().write_all(b"ECHO hi\r\nEXEC\r\n").unwrap();
    let answers = lines(&mut client, 2);
    assert!(answers[1].starts_with("-EXECABORT"), "{answers:?}");
}

#[test]
fn a_login_and_a_large_command_wait_for_the_node() {
    let mut node = Node::loading();
    let mut large =
        node.connect(&format!("PING\r\n*2\r\n$4\r\nPING\r\n$70000\r\n{}\r\n", "x".repeat(70_000)));
    let mut login = node.connect("PING\r\nAUTH ann pw\r\n");
    assert_eq!([lines(&mut large, 1), lines(&mut login, 1)], [[LOADING]; 2]);
    assert!(node.admin_calls.is_empty());
    node.shared.mailboxes[0].send(Mail::Start(None));
    assert_eq!(lines(&mut large, 1), ["$70000"]);
    assert_matches!(node.admin_calls.blocking_recv(), Some((_, AdminCall::LogIn(..))));
}

#[test]
fn a_thread_that_knows_the_users_before_the_view_does_not_guess_the_kind_of_a_database() {
    let node = Node::loading();
    node.shared.mailboxes[0].send(Mail::Start(None));
    node.shared.settings.access.adopt(&[]).unwrap();
    let mut client = node.connect("ECHO hi\r\n");
    assert_eq!(lines(&mut client, 2), ["$2", "hi"]);
    client.get_mut().write_all(b"LPUSH q a\r\nSELECT 1\r\nSUNIONSTORE a b\r\n").unwrap();
    let refused = "-TRYAGAIN not done, try again: this node is not a member of a cluster yet";
    assert_eq!(lines(&mut client, 3), [refused, "+OK", refused]);
}

#[test]
fn nobody_is_forgotten_when_the_node_begins_to_serve() {
    let node = Node::loading();
    let mut clients: Vec<_> = (0..100).map(|_| node.connect("ECHO hi\r\n")).collect();
    node.shared.mailboxes[0].send(Mail::Start(None));
    for client in &mut clients {
        assert_eq!(lines(client, 2), ["$2", "hi"]);
    }
}
