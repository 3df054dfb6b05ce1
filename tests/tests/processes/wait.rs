//! `WAIT` and `WAITAOF`.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{PATIENCE, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;

/// Sends the commands and both questions as one pipeline. Returns the answer to `WAIT`, and the two numbers of `WAITAOF`.
fn copies_after(client: &mut Client, commands: &str) -> [i64; 3] {
    let pipeline = format!("{commands};ECHO end;WAIT 9 0;WAITAOF 1 9 0;").replace(';', "\r\n");
    client.send_raw(pipeline.as_bytes()).unwrap();
    while client.receive().unwrap() != Reply::bulk("end") {}
    let (written, synced) = (client.receive().unwrap(), client.receive().unwrap());
    [&written, &synced.items()[0], &synced.items()[1]].map(|count| count.integer().unwrap())
}

#[test]
fn wait_counts_what_the_quorum_of_the_last_write_guaranteed() {
    let mut cluster = Cluster::start(
        3,
        &["--partitions", "64", "--w", "3", "--durability", "interval", "--allow-split", "0"],
    );
    let client = &mut cluster[0].client();
    for (commands, copies) in [
        ("PING", [2, 0, 0]),
        ("KV.PUT a 1 W 1;GET a", [0, 0, 0]),
        ("SET a 1;SELECT 1;GET a;MULTI;GET a;EXEC", [2, 0, 0]),
        ("INCR n;INCR n;SELECT 0", [1, 1, 1]),
        ("MULTI;KV.PUT a 1 W 2;SET b 1;EXEC", [1, 0, 0]),
        ("MSET a 1 b 2", [2, 0, 0]),
    ] {
        assert_eq!(copies_after(client, commands), copies, "{commands}");
    }
    assert!(kvorum(&["keyspace", "alter", "0", "--w", "2", "--admin", &cluster[0].url()]).status.success());
    until_true(PATIENCE, "the new W counts", || copies_after(&mut cluster[0].client(), "SET a 1")[0] == 1);
    assert_eq!(copies_after(client, "SELECT 1"), [2, 0, 0]);
    for line in ["INCR n", "MULTI", "INCR n", "WAIT 9 0"] {
        client.ask_inline(line);
    }
    assert_eq!(client.ask(&["EXEC"]).unwrap().items(), [4, 1].map(Reply::Integer));

    cluster[1].kill();
    cluster[2].kill();
    client.ask(&["CONFIG", "SET", "request-time", "200"]).unwrap();
    assert_eq!(copies_after(client, "GET n"), [1, 1, 1], "a read that fails changes nothing");
    for commands in [
        "SET a 2",
        "MSET a 2 b 2",
        "MULTI;SET a 2;SET b 2;EXEC",
        "CLIENT REPLY SKIP;SET a 2",
        "SELECT 1;INCR n",
        "SELECT 1;MULTI;INCR n;EXEC",
    ] {
        assert_eq!(copies_after(&mut cluster[0].client(), commands), [0; 3], "{commands}");
    }
    assert_eq!(copies_after(client, "INCR n"), [0; 3]);
    cluster.spawn(1);
    until_true(PATIENCE, "a write counts again", || copies_after(client, "INCR n") == [1; 3]);
}

#[test]
fn a_write_on_one_node_has_no_further_copy_until_another_one_has_joined() {
    let mut cluster = Cluster::start(1, &["--partitions", "64"]);
    let client = &mut cluster[0].client();
    for commands in ["SET a 1", "SELECT 1;INCR n"] {
        assert_eq!(copies_after(client, commands), [0, 1, 0], "{commands}");
    }
    assert_eq!(
        client.ask(&["EVAL", "return redis.call('wait', 1, 0)", "1", "n"]).unwrap(),
        Reply::Integer(0)
    );
    for (line, error) in [
        ("WAIT x 0", "value is not an integer"),
        ("WAIT 0 -1", "timeout is negative"),
        ("WAIT 0 9223372036854775807", "timeout is out of range"),
        ("WAITAOF 2 0 0", "between 0 and 1"),
        ("WAITAOF 0 -1 0", "must be positive"),
        ("WAITAOF 0 0 x", "timeout is not an integer"),
    ] {
        assert!(client.ask_inline(line).contains(error), "{line}");
    }
    cluster.add(&[]);
    cluster.spawn(1);
    until_true(PATIENCE, "the last write has moved", || copies_after(client, "PING") == [1; 3]);
}
