//! Long glob patterns outside transactions: each gets the right answer or an error, where plain matching would take minutes.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{next, send};
use kvorum_tests::resp::{Client, Reply};

fn assert_refused(client: &mut Client, command: &[&str], why: &str) {
    let reply = client.ask(command).unwrap();
    assert!(reply.error().contains(why), "{}: {}", command[0], reply.error());
}

#[test]
fn a_long_pattern_is_matched_in_linear_time_or_refused() {
    let cluster = Cluster::lone(&[]);
    let (mut client, mut subscriber) = (cluster[0].client(), cluster[0].client());
    let run = "a".repeat(30_000);
    for end in 0..20 {
        let name = format!("{run}{run}b{end}");
        assert_eq!(client.ask(&["SET", &name, "1"]).unwrap(), Reply::ok());
        subscriber.ask(&["SUBSCRIBE", &name]).unwrap();
    }
    let (plain, costly) = (format!("*{run}b1*"), format!("*{run}?1*"));
    assert_eq!(client.ask(&["KEYS", &plain]).unwrap().items().len(), 11);
    assert_eq!(
        client.ask(&["SCAN", "0", "COUNT", "1000", "MATCH", &plain]).unwrap().items()[1].items().len(),
        11
    );
    assert_eq!(client.ask(&["PUBSUB", "CHANNELS", &plain]).unwrap().items().len(), 11);
    assert_eq!(client.ask(&["KEYS", "*[b]1?"]).unwrap().items().len(), 10);

    let class = format!("*[{}]", "#".repeat(4 << 20));
    for command in [
        &["KEYS", &costly][..],
        &["SCAN", "0", "COUNT", "1000", "MATCH", &costly],
        &["PUBSUB", "CHANNELS", &costly],
        &["CONFIG", "GET", &class],
        &["COMMAND", "LIST", "FILTERBY", "PATTERN", &class],
    ] {
        assert_refused(&mut client, command, "the pattern is too long");
    }
    assert_refused(&mut client, &[&["CONFIG", "GET"][..], &["*"; 1_025]].concat(), "at most 1024 patterns");
    assert_refused(&mut client, &["PSUBSCRIBE", &costly], "at most 256 bytes");
}

#[test]
fn a_subscriber_whose_patterns_cost_too_much_is_disconnected_and_others_go_on() {
    let cluster = Cluster::lone(&[]);
    let [mut costly, mut modest, mut publisher] = [(); 3].map(|()| cluster[0].client());
    for number in 0..1_000 {
        let pattern = format!("*{}{number}", "?".repeat(250));
        assert_eq!(costly.ask(&["PSUBSCRIBE", &pattern]).unwrap().items().len(), 3);
    }
    send(&mut modest, "PSUBSCRIBE a*");
    next(&mut modest);
    assert_eq!(publisher.ask(&["PUBLISH", &"a".repeat(60_000), "hello"]).unwrap().integer(), Some(1));
    assert_eq!(modest.receive().unwrap().items()[3], Reply::bulk("hello"));
    assert!(costly.is_closed());
}
