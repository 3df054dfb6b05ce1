//! `MONITOR`: what it shows, to whom, and what a monitor that does not read costs.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::dataset;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;

const FLAGS: [&str; 6] = ["--mode", "redis", "--partitions", "64", "--memory", "64M"];

fn monitor_after(node: &Node, script: &str) -> Client {
    let mut monitor = node.client();
    play(&mut monitor, script);
    assert_eq!(ask(&mut monitor, "MONITOR"), Reply::ok());
    monitor
}

/// The next line, without its time.
fn next_line(monitor: &mut Client) -> String {
    let Reply::Simple(line) = monitor.receive().unwrap() else { panic!("a line is a simple string") };
    let (time, rest) = line.split_once(' ').unwrap();
    assert!(time.parse::<f64>().unwrap() > 1e9 && time.split_once('.').unwrap().1.len() == 6, "{line}");
    rest.into()
}

#[test]
fn a_monitor_sees_the_commands_of_its_node_without_passwords() {
    let cluster = Cluster::start(2, &FLAGS);
    let mut monitors = ["PING", "HELLO 3"].map(|first| monitor_after(&cluster[0], first));
    assert!(next_line(&mut monitors[0]).ends_with(r#""HELLO" "3""#));
    let mut client = cluster[0].client();
    let address = client.stream().local_addr().unwrap();
    play(&mut cluster[1].client(), "SET elsewhere 1");
    play(
        &mut client,
        "SET a 1
         ACL SETUSER ann on >s3cret ~* +@all
         ACL SETUSR ann >s3cret -> ERR
         AUHT s3cret -> ERR
         SELECT 3
         AUTH ann s3cret
         HELLO 2 AUTH ann s3cret
         MULTI
         INCR b
         EXEC",
    );
    client.ask_bytes(&[b"SET", b"line\r\n+OK", b"\xff\""]).unwrap();
    for monitor in &mut monitors {
        for (database, words) in [
            (0, r#""SET" "a" "1""#),
            (3, r#""SELECT" "3""#),
            (3, r#""AUTH" "(redacted)" "(redacted)""#),
            (3, r#""HELLO" "2" "AUTH" "(redacted)" "(redacted)""#),
            (3, r#""MULTI""#),
            (3, r#""INCR" "b""#),
            (3, r#""EXEC""#),
            (3, r#""SET" "line\r\n+OK" "\xff\"""#),
        ] {
            assert_eq!(next_line(monitor), format!("[{database} {address}] {words}"));
        }
    }
    assert_eq!(ask(&mut monitors[0], "RESET"), Reply::Simple("RESET".into()));
    assert_eq!(ask(&mut client, "CLIENT LIST").text().unwrap().matches("flags=O").count(), 1);
    assert_eq!(ask(&mut monitors[0], "ECHO quiet"), Reply::bulk("quiet"));
}

#[test]
fn a_monitor_needs_its_right_for_as_long_as_it_runs() {
    let cluster = Cluster::start(1, &FLAGS);
    let mut admin = cluster[0].client();
    play(&mut admin, "ACL SETUSER ann on >pw ~* +@all -@dangerous\nMULTI\nMONITOR -> ERR\nDISCARD");
    play(&mut cluster[0].client(), "AUTH ann pw\nMONITOR -> NOPERM");
    play(&mut admin, "ACL SETUSER ann +monitor");
    let mut monitor = monitor_after(&cluster[0], "AUTH ann pw");
    play(&mut admin, "ACL SETUSER ann -monitor");
    assert!(monitor.is_closed());
}

#[test]
fn a_monitor_that_does_not_read_is_cut_off_and_holds_up_nobody() {
    let cluster = Cluster::start(1, &FLAGS);
    let _monitor = monitor_after(&cluster[0], "PING");
    dataset::write(&cluster[0], 0..dataset::count_of(60), 0);
    until_true(PATIENCE, "the monitor is cut off", || {
        cluster[0].metric("kvorum_clients_cut_off_total") == 1.0
    });
}
