//! The statistics that dashboards read from `INFO`.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::resp::{Client, Reply};

fn info(client: &mut Client, sections: &[&str]) -> String {
    client.ask(&[&["INFO"], sections].concat()).unwrap().text().unwrap()
}

/// The numbers in a line.
fn numbers(text: &str, name: &str) -> Vec<f64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    line.unwrap_or_default().split([',', '=']).filter_map(|word| word.parse().ok()).collect()
}

#[test]
fn info_counts_commands_errors_and_bytes_until_a_reset() {
    let cluster = Cluster::lone(&["--mode", "strong", "--shards", "2"]);
    let client = &mut cluster[0].client();
    client.send_raw(b"SET a text\r\n").unwrap();
    assert_eq!(client.receive().unwrap(), Reply::ok());
    let text = info(client, &["stats"]);
    assert_eq!(
        [numbers(&text, "total_net_input_bytes"), numbers(&text, "total_net_output_bytes")],
        [[12.0], [5.0]]
    );

    cluster[0].client().ask_inline("GET a");
    for line in
        ["GET a", "GET", "INCR a", "BLPOP a 1", "BLPOP b 0.01", "SELECT 99", "NOSUCH", "SCRIPT LOAD return"]
    {
        client.ask_inline(line);
    }
    assert!(client.ask_inline("CLIENT INFO").contains(" cmd=client|info "));
    let text = info(client, &["all"]);
    for (command, counts) in [
        ("get", [2, 1, 0]),
        ("set", [1, 0, 0]),
        ("incr", [1, 0, 1]),
        ("blpop", [2, 0, 1]),
        ("select", [1, 0, 1]),
        ("client|info", [1, 0, 0]),
    ] {
        let [calls, time, _, rejected, failed] = numbers(&text, &format!("cmdstat_{command}"))[..] else {
            panic!("{text}")
        };
        assert_eq!([calls, rejected, failed], counts.map(f64::from), "{command}");
        assert!(command != "set" || time > 0.0);
    }
    assert_eq!(
        ["total_error_replies", "number_of_cached_scripts"].map(|name| numbers(&text, name)),
        [[5.0], [1.0]]
    );
    for (sections, has_it) in
        [(&[][..], false), (&["default"], false), (&["EVERYTHING"], true), (&["cpu", "commandstats"], true)]
    {
        assert_eq!(info(client, sections).contains("cmdstat_"), has_it, "{sections:?}");
    }

    client.ask_inline("CONFIG RESETSTAT");
    let text = info(client, &["all"]);
    assert_eq!(text.matches("cmdstat_").count(), 1, "only the reset itself: {text}");
    assert_eq!(
        ["total_connections_received", "total_net_output_bytes"].map(|name| numbers(&text, name)),
        [[0.0], [5.0]]
    );
}

#[test]
fn info_counts_what_was_denied_and_not_what_a_script_has_only_checked() {
    let cluster = Cluster::lone(&["--mode", "strong"]);
    let client = &mut cluster[0].client();
    let add_user = "ACL SETUSER ann on >a-long-secret +get +info +eval +publish ~a";
    for line in [add_user, "AUTH ann wrong", "AUTH ann a-long-secret", "SET a 1", "GET b", "PUBLISH c d"] {
        client.ask_inline(line);
    }
    let script =
        "local may = redis.acl_check_cmd return {may('get', 'a'), may('get', 'b'), may('set', 'a', 1)}";
    assert_eq!(
        client.ask(&["EVAL", script, "1", "a"]).unwrap().items(),
        [Reply::Integer(1), Reply::Null, Reply::Null]
    );
    assert!(
        client.ask(&["EVAL", "redis.acl_check_cmd('no')", "0"]).unwrap().error().contains("Invalid command")
    );
    let text = info(client, &["all"]);
    for reason in ["auth", "cmd", "key", "channel"] {
        assert_eq!(numbers(&text, &format!("acl_access_denied_{reason}")), [1.0], "{reason}");
    }
    assert_eq!(numbers(&text, "cmdstat_set")[3..], [1.0, 0.0]);
    assert_eq!(numbers(&text, "cmdstat_auth")[3..], [0.0, 1.0]);
}
