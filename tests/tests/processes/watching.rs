//! What operators see and change while a node runs: slow commands, clients, settings.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::problems::wait_logged;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;

fn setting(client: &mut Client, name: &str) -> String {
    ask(client, &format!("CONFIG GET {name}")).items()[1].text().unwrap()
}

#[test]
fn the_slow_log_has_the_latest_commands_without_values_and_passwords() {
    let cluster = Cluster::start(1, &["--partitions", "64"]);
    let mut client = cluster.nodes[0].client();
    play(&mut client, "CLIENT SETNAME me\n CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 3");
    play(&mut client, &format!("SET k s3cret\n AUTH s3cret -> ERR\n MGET {}", "k".repeat(60)));
    let log = ask(&mut client, "SLOWLOG GET -1");
    let words =
        |entry: &Reply| entry.items()[3].items().iter().filter_map(Reply::text).collect::<Vec<_>>().join(" ");
    assert_eq!(
        log.items().iter().map(words).collect::<Vec<_>>(),
        [
            &format!("MGET {}... (5 more bytes)", "k".repeat(55)),
            "AUTH (redacted)",
            "SET k ... (1 more arguments)"
        ]
    );
    let (newest, oldest) = (log.items()[0].items(), log.items()[2].items());
    assert_eq!((newest[0].integer(), &newest[5]), (oldest[0].integer().map(|id| id + 2), &Reply::bulk("me")));
    play(&mut client, "CONFIG SET slowlog-log-slower-than -1\n SLOWLOG RESET\n SET k v");
    assert_eq!(ask(&mut client, "SLOWLOG LEN"), Reply::Integer(0));
}

#[test]
fn clients_are_listed_and_killed_by_their_user() {
    let cluster = Cluster::start(1, &["--partitions", "64", "--shards", "2"]);
    let [mut admin, mut ann, mut other] = [(); 3].map(|()| cluster.nodes[0].client());
    play(&mut ann, "ACL SETUSER ann on nopass +ping\n AUTH ann any\n PING");
    until_true(PATIENCE, "Ann is idle", || {
        let list = ask(&mut admin, "CLIENT LIST").text().unwrap();
        list.lines().any(|line| line.contains(" cmd=ping user=ann ") && !line.contains(" idle=0 "))
    });
    assert_eq!(ask(&mut admin, "CLIENT KILL USER ann"), Reply::Integer(1));
    assert!(ann.is_closed());
    play(&mut other, "PING");
}

#[test]
fn settings_change_by_command_and_by_sighup() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut cluster = Cluster::empty();
    let node = cluster.add(&["--partitions", "64", "--config", file.path().to_str().unwrap()]);
    node.request_time_ms = None;
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    play(
        &mut client,
        "CONFIG SET request-time 2000 maxclients 0 -> ERR\n CONFIG SET maxclients 1 loglevel warning",
    );
    assert_eq!(setting(&mut client, "request-time"), "900");
    assert!(node.client().receive().unwrap().error().contains("max number of clients"));
    play(&mut client, "ACL SETUSER ann");

    std::fs::write(&file, "request-time = 1500").unwrap();
    node.signal(Signal::HUP);
    wait_logged(node, "were read again");
    assert!(!node.log().contains("user ann"), "that line was below the level");
    std::fs::write(&file, "request-time = 1").unwrap();
    node.signal(Signal::HUP);
    wait_logged(node, "stays in force");
    assert_eq!(setting(&mut node.client(), "request-time"), "1500");
}
