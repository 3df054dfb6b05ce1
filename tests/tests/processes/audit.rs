//! Who did it: the log of changes, and `ACL LOG`.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::play;
use kvorum_tests::http;
use kvorum_tests::problems::wait_logged;
use kvorum_tests::programs::text;
use kvorum_tests::resp::Reply;

#[test]
fn changes_and_refusals_are_logged_with_user_and_address() {
    let cluster = Cluster::start(1, &["--partitions", "64", "--allow-split", "all"]);
    let (node, password) = (&cluster[0], cluster.root().join("password"));
    std::fs::write(&password, "s3cret").unwrap();
    let mut root = node.client();
    play(&mut root, "ACL SETUSER root on >s3cret ~* +@all\n AUTH root s3cret\n ACL SETUSER default off");
    play(&mut root, "ACL SETUSER ann on >s3cret ~a* +get +multi +publish");
    play(
        &mut node.client(),
        "AUTH ann mistyped -> WRONGPASS
         AUTH typed-as-name x -> WRONGPASS
         AUTH ann s3cret
         GET b -> NOPERM
         GET b -> NOPERM
         PUBLISH news 1 -> NOPERM
         MULTI
         DEL a -> NOPERM",
    );
    let headers = [("Authorization", "Bearer ann:s3cret")];
    assert_eq!(http::request(node.admin, "GET", "/status", &headers, &[]).unwrap().status, 403);
    let entries = root.ask(&["ACL", "LOG"]).unwrap();
    let summary = |entry: &Reply| {
        assert!(entry.field("client-info").unwrap().text().unwrap().contains("addr=127.0.0.1:"));
        let words = ["reason", "context", "object", "username"]
            .map(|name| entry.field(name).unwrap().text().unwrap());
        format!("{} {}", entry.field("count").unwrap().integer().unwrap(), words.join(" "))
    };
    assert_eq!(
        entries.items().iter().map(summary).collect::<Vec<_>>(),
        [
            "1 command http /status ann",
            "1 command multi del ann",
            "1 channel toplevel news ann",
            "2 key toplevel b ann",
            "1 auth toplevel AUTH typed-as-name",
            "1 auth toplevel AUTH ann",
        ]
    );
    assert_eq!(root.ask(&["ACL", "LOG", "2"]).unwrap().items().len(), 2);
    play(
        &mut root,
        "CONFIG SET loglevel error\n CONFIG SET loglevel info\n ACL LOG RESET\n MULTI\n FLUSHALL\n DISCARD\n MULTI\n FLUSHALL\n EXEC\n ACL DELUSER ann",
    );
    assert_eq!(root.ask(&["ACL", "LOG"]).unwrap(), Reply::Array(Vec::new()));
    let as_root = ["--admin", &node.url(), "--user", "root", "--password-file", text(&password)];
    done(&[&["keyspace", "create", "2"][..], &as_root].concat());
    done(&[&["node", "zone", "n1", "east", "--yes"][..], &as_root].concat());

    wait_logged(node, "zone=east");
    let log = node.log();
    for line in [
        "user default, set user root",
        "user root, set user ann",
        "user root, ran CONFIG SET loglevel error",
        "user root, ran ACL LOG RESET",
        "user root, ran FLUSHALL",
        "user root, deleted users: ann",
        "user root, requested POST /keyspace?number=2&new=true",
        "user root, requested POST /zone?name=n1",
    ] {
        assert_eq!(log.matches(&format!("client 127.0.0.1, {line}")).count(), 1, "{line}: {log}");
    }
    assert!(
        log.contains("client 127.0.0.1 gave a wrong user or password and was refused, as user ann"),
        "{log}"
    );
    assert!(["s3cret", "mistyped", "typed-as-name"].iter().all(|secret| !log.contains(secret)), "{log}");
}
