//! Users: their rights at both ports, and how the cluster keeps them.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::http::{self, WebSocket};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum, set_password};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::net::Shutdown;

const FLAGS: &[&str] = &["--partitions", "64"];
/// The SHA-256 of "password".
const SHA256: &str = "5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8";

fn logged_in(node: &Node, pair: &str) -> Client {
    let mut client = node.client();
    until_true(PATIENCE, "the node knows the user", || {
        ask(&mut client, &format!("AUTH {pair}")) == Reply::ok()
    });
    client
}

#[test]
fn a_user_runs_only_its_commands_on_its_keys() {
    let cluster = Cluster::start(1, FLAGS);
    let node = &cluster.nodes[0];
    let mut admin = node.client();
    play(&mut admin, "ACL SETUSER ann on >s3cret ~a:* %R~r:* %W~w:* +@all -@dangerous -del +config|get");
    let mut ann = logged_in(node, "ann s3cret");
    play(
        &mut ann,
        "SELECT 1
         SET a:1 v
         SET w:1 v
         GET r:1
         GET b -> NOPERM
         SET r:1 v -> NOPERM
         GET w:1 -> NOPERM
         SET w:1 v GET -> NOPERM
         GETDEL w:1 -> NOPERM
         KV.EXPLAIN w:1 -> NOPERM
         MEMORY USAGE b -> NOPERM
         MSET a:1 other b other -> NOPERM
         DEL a:1 -> NOPERM
         FLUSHALL -> NOPERM
         CONFIG GET port
         CONFIG SET loglevel debug -> NOPERM
         ACL SETUSER ann +@all -> NOPERM
         EVAL return(redis.call('get',KEYS[1])) 1 a:1
         EVAL return(redis.call('get',KEYS[1])) 1 b -> NOPERM
         EVAL return(redis.call('del',KEYS[1])) 1 a:1 -> NOPERM
         AUTH ann wrong -> WRONGPASS
         MULTI
         SET a:1 other
         SET b other -> NOPERM
         EXEC -> EXECABORT
         MULTI
         SET a:1 other",
    );
    play(&mut admin, "ACL SETUSER ann -@transaction +exec");
    play(&mut ann, "EXEC -> EXECABORT\n MULTI -> NOPERM\n SET a:1 other\n EXEC -> EXECABORT");
    assert_eq!(ask(&mut ann, "GET a:1"), Reply::bulk("v"), "nothing that was refused was done");
    assert_eq!(ask(&mut ann, "ACL WHOAMI"), Reply::bulk("ann"));

    // Without rights, no command of the table runs; without keys, none that names one.
    let commands = ask(&mut admin, "COMMAND");
    for (rules, only_with_keys) in [("resetkeys +@all", true), ("allkeys -@all", false)] {
        play(&mut admin, &format!("ACL SETUSER ann {rules}"));
        for command in commands.items() {
            let [name, arity, flags, first_key] = &command.items()[..4] else { panic!("{command:?}") };
            let has_flag = |name| flags.items().iter().any(|flag| flag.text().as_deref() == Some(name));
            // A sharded channel stands in the place of a key.
            if has_flag("no_auth") || only_with_keys && (first_key.integer() != Some(1) || has_flag("pubsub"))
            {
                continue;
            }
            let line =
                name.text().unwrap() + &" 1".repeat(arity.integer().unwrap().unsigned_abs() as usize - 1);
            let reply = ask(&mut logged_in(node, "ann s3cret"), &line);
            assert!(
                ["NOPERM", "ERR unsupported"].iter().any(|start| reply.error().starts_with(start)),
                "{line}: {reply:?}"
            );
        }
    }
    assert_eq!(ask(&mut admin, "ACL DELUSER ann nobody"), Reply::Integer(1));
    assert!(ann.is_closed());
    assert_eq!(node.log().matches("No permissions to access a key").count(), 1);
    assert!(!node.log().contains("s3cret"));
}

#[test]
fn a_change_with_a_mistake_changes_nothing_and_a_listed_user_can_be_made_again() {
    let cluster = Cluster::start(1, FLAGS);
    let mut admin = cluster.nodes[0].client();
    play(&mut admin, &format!("ACL SETUSER ann on #{SHA256} ~a* &* +ping"));
    let listed = ask(&mut admin, "ACL LIST");
    play(
        &mut admin,
        "ACL SETUSER ann off +nosuch -> ERR
         ACL SETUSER ann off +@nosuch -> ERR
         ACL SETUSER ann off #12 -> ERR
         ACL SETUSER ann off <other -> ERR
         ACL SETUSER ann off (+get) -> ERR
         ACL SETUSER ann é -> ERR
         ACL SETUSER a\tb on -> ERR
         ACL SETUSER default off -> ERR
         ACL DELUSER ann default -> ERR
         ACL SETUSER >s3cret on -> ERR
         ACL GENPASS 0 -> ERR
         ACL CAT nosuch -> ERR",
    );
    play(&mut admin, &format!("ACL SETUSER ann ~{} -> ERR", "x".repeat(300_000)));
    assert!(!ask(&mut admin, "ACL SETUSER ann s3cret").error().contains("s3cret"));
    assert_eq!(ask(&mut admin, "ACL LIST"), listed);
    assert_eq!(ask(&mut admin, "ACL GENPASS").text().unwrap().len(), 64);
    assert!(ask(&mut admin, "ACL CAT string").items().contains(&Reply::bulk("get")));

    let line = listed.items()[0].text().unwrap();
    assert!(!line.contains(SHA256));
    play(&mut admin, &line.replace("user ann", "ACL SETUSER bob"));
    // Answers keep their order around a slow login, also for a client that has stopped sending.
    let mut bob = cluster.nodes[0].client();
    bob.send_raw(b"ECHO 1\r\nAUTH bob password\r\nECHO 2\r\nAUTH ann wrong\r\n").unwrap();
    bob.stream().shutdown(Shutdown::Write).unwrap();
    assert_eq!([bob.receive().unwrap(), bob.receive().unwrap()], [Reply::bulk("1"), Reply::ok()]);
    assert!(bob.receive().unwrap().error().starts_with("NOPERM"));
    assert!(bob.receive().unwrap().error().starts_with("WRONGPASS"));
}

#[test]
fn all_nodes_have_the_same_users_through_races_crashes_and_joins() {
    let mut cluster = Cluster::start(3, FLAGS);
    std::thread::scope(|scope| {
        for (index, mut client) in cluster.nodes.iter().map(Node::client).enumerate() {
            scope.spawn(move || {
                (0..3).for_each(|round| play(&mut client, &format!("ACL SETUSER ann ~{index}{round}")))
            });
        }
    });
    cluster.nodes[2].kill();
    play(
        &mut cluster.nodes[1].client(),
        "ACL SETUSER root on >s3cret ~* +@all\n ACL SETUSER default off resetpass",
    );
    let listed = ask(&mut logged_in(&cluster.nodes[1], "root s3cret"), "ACL LIST");
    assert_eq!(listed.items()[0].text().unwrap().matches('~').count(), 9, "no change is lost");

    cluster.nodes[1].kill();
    set_password(cluster.add(&[]), "s3cret");
    (1..4).for_each(|index| cluster.spawn(index));
    // A node that joins lets no stranger write at any moment.
    let (mut stranger, _) = kvorum_tests::wait::until(PATIENCE, "it listens", || {
        Client::connect(cluster.nodes[3].listen, PATIENCE).map_err(|error| error.to_string())
    });
    until_true(PATIENCE, "it asks for a login", || {
        let reply = ask(&mut stranger, "SET k v");
        assert_ne!(reply, Reply::ok());
        reply.error().starts_with("NOAUTH")
    });
    for node in &mut cluster.nodes {
        node.wait_ready();
        assert_eq!(ask(&mut logged_in(node, "root s3cret"), "ACL LIST"), listed);
        play(&mut node.client(), "GET k -> NOAUTH");
    }
    // Members still reach each other's admin ports.
    let file = cluster.root().join("password");
    std::fs::write(&file, "s3cret").unwrap();
    until_true(PATIENCE, "all members answer", || {
        let told = kvorum(&[
            "status",
            "--admin",
            &cluster.nodes[0].url(),
            "--user",
            "root",
            "--password-file",
            file.to_str().unwrap(),
        ]);
        assert!(told.status.success(), "{}", complaint(&told));
        !String::from_utf8_lossy(&told.stdout).contains("no answer")
    });

    // The flag restores access without a password. With the other nodes paused, a change must not be answered OK.
    cluster.nodes[0].kill();
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    cluster.nodes[0].spawn(&["--unlock-default-user", "--request-time", "900"]);
    cluster.nodes[0].wait_ready();
    play(&mut cluster.nodes[0].client(), "ACL SETUSER bob on -> INDOUBT");
}

#[test]
fn the_admin_port_grants_what_the_same_commands_would() {
    let cluster = Cluster::start(1, FLAGS);
    let node = &cluster.nodes[0];
    let mut events = WebSocket::open(node.admin, "/events", None).unwrap();
    play(
        &mut node.client(),
        "ACL SETUSER root on >r ~* +@all
         ACL SETUSER scraper on >s +info
         ACL SETUSER app on >a ~a:* +@read +set
         ACL SETUSER viewer on >v %R~* +@read +info
         ACL SETUSER default reset",
    );
    until_true(PATIENCE, "events end with the right to them", || events.receive().is_err());
    let host = node.admin.to_string();
    for (method, path, allowed) in [
        ("GET", "/metrics", "scraper viewer"),
        ("GET", "/status", "scraper viewer"),
        ("GET", "/picture", "viewer"),
        ("GET", "/events", "viewer"),
        ("GET", "/members/n1/picture", "viewer"),
        ("GET", "/members/n1/events", "viewer"),
        ("GET", "/copies/b", "viewer"),
        ("GET", "/scan", "viewer"),
        ("GET", "/kv/b", "viewer"),
        ("GET", "/kv/a%3A1", "app viewer"),
        ("PUT", "/keyspace/1/kv/a:1", "app"),
        ("PUT", "/keyspace/1/kv/b", ""),
        ("DELETE", "/kv/a:1", ""),
        ("GET", "/backup/survey", ""),
        ("GET", "/backup/page", ""),
        ("POST", "/bulk", ""),
        ("POST", "/departure", ""),
        ("POST", "/zone", ""),
        ("POST", "/keyspace", ""),
    ] {
        let status = |token: &str| {
            let headers = [("Host", host.as_str()), ("Authorization", &format!("Bearer {token}"))];
            http::request(node.admin, method, path, &headers, b"").unwrap().status
        };
        assert_eq!(status("root:wrong"), 401, "{method} {path}");
        for user in ["root", "scraper", "app", "viewer"] {
            let status = status(&format!("{user}:{}", &user[..1]));
            assert_ne!(status, 401);
            assert_eq!(status != 403, user == "root" || allowed.contains(user), "{user}: {method} {path}");
        }
    }
}

/// After a start, the node knows only the slow hash of the right password.
#[test]
fn clients_with_an_old_password_lock_nobody_out() {
    let mut cluster = Cluster::start(1, FLAGS);
    play(&mut cluster[0].client(), "ACL SETUSER app on >right ~* +@all");
    cluster[0].kill();
    cluster[0].spawn(&[]);
    cluster[0].wait_ready();
    let mut outdated: Vec<Client> = (0..500).map(|_| cluster[0].client()).collect();
    outdated.iter_mut().for_each(|client| client.send_raw(b"AUTH app old\r\n").unwrap());
    play(&mut cluster[0].client(), "AUTH app right");
    for client in &mut outdated {
        assert!(client.receive().unwrap().error().starts_with("WRONGPASS"));
    }
}
