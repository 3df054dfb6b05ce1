//! Who may use a node: passwords, certificates, and what those hear who have neither.

use kvorum_tests::cluster::Status;
use kvorum_tests::command_line::certificates;
use kvorum_tests::http::{self, WebSocket};
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, free_address, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::{until, until_sparing, until_true};
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use kvorum_tests::clocks::faketime;
use kvorum_tests::programs::{root, run};

const PASSWORD: &str = "correct horse: battery";

/// A node with a password, ready.
fn guarded(folder: &Path) -> Node {
    fs::write(folder.join("password"), format!("{PASSWORD}\n")).unwrap();
    let file = folder.join("password").display().to_string();
    let mut node = Node::new(folder, "n1", &["--partitions", "64", "--password-file", &file]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    node
}

#[test]
fn nothing_is_done_for_clients_without_the_password() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = guarded(folder.path());
    let mut client = node.client();
    let mut known = node.client();
    assert_eq!(known.ask(&["AUTH", PASSWORD]).unwrap(), Reply::ok());
    let commands = known.ask(&["COMMAND"]).unwrap();
    assert!(commands.items().len() > 50);
    for command in commands.items() {
        let [name, arity, flags] = &command.items()[..3] else { panic!("{command:?}") };
        let (name, arity) = (name.text().unwrap(), arity.integer().unwrap());
        if flags.items().iter().any(|flag| flag.text().as_deref() == Some("no_auth")) {
            continue;
        }
        let mut words = vec![name.as_str()];
        words.resize(arity.unsigned_abs() as usize, "1");
        assert_eq!(client.ask(&words).unwrap().error(), "NOAUTH Authentication required.", "{words:?}");
    }
    let code = |reply: &Reply| reply.error().split(' ').next().unwrap_or_default().to_owned();
    for (words, said) in [
        (&["NOSUCH"][..], "NOAUTH"),
        (&["HELLO", "3"], "NOAUTH"),
        (&["HELLO", "3", "AUTH", "default", "wrong"], "WRONGPASS"),
        (&["AUTH", "wrong"], "WRONGPASS"),
        (&["AUTH", "root", PASSWORD], "WRONGPASS"),
        (&["SET", "k", "v"], "NOAUTH"),
        (&["AUTH", PASSWORD], ""),
        (&["SET", "k", "v"], ""),
        (&["RESET"], ""),
        (&["GET", "k"], "NOAUTH"),
        (&["HELLO", "3", "AUTH", "default", PASSWORD, "SETNAME", "me"], ""),
    ] {
        assert_eq!(code(&client.ask(words).unwrap()), said, "{words:?}");
    }
    assert_eq!(client.ask(&["GET", "k"]).unwrap(), Reply::bulk("v"));
    // A stranger does not make the node keep much.
    let large = "x".repeat(100_000);
    let mut stranger = node.client();
    assert!(stranger.ask(&["SET", "k", &large]).unwrap().error().contains("at most 16384"));
    assert_eq!(code(&stranger.ask(&["GET", "k"]).unwrap()), "NOAUTH");

    // Another password from now on; who is known stays so.
    fs::write(folder.path().join("password"), "new").unwrap();
    node.signal(Signal::HUP);
    until(PATIENCE, "the new password is in force", || match node.client().ask(&["AUTH", "new"]) {
        Ok(reply) if reply == Reply::ok() => Ok(()),
        other => Err(format!("{other:?}")),
    });
    assert_eq!(code(&node.client().ask(&["AUTH", PASSWORD]).unwrap()), "WRONGPASS");
    assert_eq!(client.ask(&["GET", "k"]).unwrap(), Reply::bulk("v"));
    // One that cannot be read changes nothing.
    fs::write(folder.path().join("password"), "").unwrap();
    node.signal(Signal::HUP);
    until(PATIENCE, "it says so", || {
        if node.log().contains("stays in force") { Ok(()) } else { Err(node.log()) }
    });
    assert_eq!(node.client().ask(&["AUTH", "new"]).unwrap(), Reply::ok());
    let log = node.log();
    assert!(log.contains("gave a wrong user or password") && !log.contains(PASSWORD), "{log}");
    assert!(node.exit_status().is_none());
}

#[test]
fn the_admin_port_wants_the_password_for_all_but_health() {
    let folder = tempfile::tempdir().unwrap();
    let node = guarded(folder.path());
    let routes = [
        ("GET", "/"),
        ("GET", "/metrics"),
        ("GET", "/status"),
        ("GET", "/picture"),
        ("GET", "/kv/k"),
        ("PUT", "/kv/k"),
        ("DELETE", "/kv/k"),
        ("GET", "/kv/"),
        ("POST", "/bulk"),
        ("GET", "/scan"),
        ("GET", "/backup/survey"),
        ("GET", "/backup/page"),
        ("GET", "/copies/k"),
        ("GET", "/departure?name=n1"),
        ("POST", "/departure?name=n1"),
        ("POST", "/zone?name=n1"),
        ("POST", "/keyspace"),
        ("PUT", "/keyspace/1/kv/k"),
        ("GET", "/nowhere"),
    ];
    let host = node.admin.to_string();
    let status = |method, path, said: Option<&str>| {
        let mut headers = vec![("Host", host.as_str())];
        headers.extend(said.map(|said| ("Authorization", said)));
        http::request(node.admin, method, path, &headers, b"v").unwrap().status
    };
    let right = format!("Bearer {PASSWORD}");
    for (method, path) in routes {
        for said in [None, Some("Bearer wrong"), Some("Basic ZGVmYXVsdDp3cm9uZw=="), Some("nonsense")] {
            assert_eq!(status(method, path, said), 401, "{method} {path} {said:?}");
        }
        assert_ne!(status(method, path, Some(&right)), 401, "{method} {path}");
    }
    assert!(WebSocket::open(node.admin, "/events", None).is_err_and(|why| why.to_string().contains("401")));
    assert_eq!((status("GET", "/livez", None), status("GET", "/readyz", None)), (200, 200));

    let refused = kvorum(&["status", "--admin", &host]);
    assert!(!refused.status.success() && complaint(&refused).contains("--password-file"), "{refused:?}");
    let file = folder.path().join("password").display().to_string();
    let told = kvorum(&["put", "a", "b", "--admin", &host, "--password-file", &file]);
    assert!(told.status.success(), "{}", complaint(&told));
}

#[test]
fn clients_that_never_log_in_lock_no_user_out() {
    let folder = tempfile::tempdir().unwrap();
    let node = guarded(folder.path());
    let logs_in =
        |client: &mut Client| client.ask(&["AUTH", PASSWORD]).is_ok_and(|reply| reply == Reply::ok());
    let (mut stranger, mut user) = (node.client(), node.client());
    assert!(logs_in(&mut user));
    assert_eq!(user.ask(&["CONFIG", "SET", "maxclients", "2"]).unwrap(), Reply::ok());
    until_true(PATIENCE, "there is room", || logs_in(&mut node.client()));
    assert!(stranger.is_closed() && logs_in(&mut user));
}

#[test]
fn an_error_does_not_repeat_the_password_in_an_address() {
    let said =
        complaint(&kvorum(&["status", "--admin", &format!("http://default:s3cret@{}", free_address())]));
    assert!(said.contains("does not answer") && !said.contains("s3cret"), "{said}");
    let help =
        Command::new(binary()).args(["status", "-h"]).env("KVORUM_ADMIN", "http://a:s3cret@b").output();
    let help = String::from_utf8(help.unwrap().stdout).unwrap();
    assert!(help.contains("KVORUM_ADMIN") && !help.contains("s3cret"), "{help}");
}

#[test]
fn stock_clients_speak_tls_and_strangers_hear_why_not() {
    let folder = tempfile::tempdir().unwrap();
    let root_folder = folder.path();
    let file = root_folder.join("password").display().to_string();
    fs::write(&file, PASSWORD).unwrap();
    let plain = free_address().to_string();
    let mut nodes: Vec<Node> = Vec::new();
    for name in ["n1", "n2", "n3"] {
        let certs = certificates(root_folder, "ours", name);
        let mut flags = vec!["--partitions", "64", "--password-file", &file, "--certs", &certs];
        if nodes.is_empty() {
            flags.extend(["--listen-plain", &plain]);
        }
        let mut node = Node::new(root_folder, name, &flags);
        match nodes.first() {
            None => node.spawn(&["--bootstrap"]),
            Some(first) => node.spawn(&["--join", &first.peer.to_string()]),
        }
        nodes.push(node);
    }
    let ours = root_folder.join("ours").display().to_string();
    let status = |nodes: &[Node]| {
        let admin = nodes[0].admin.to_string();
        let told = kvorum(&["status", "--admin", &admin, "--certs", &ours, "--password-file", &file]);
        String::from_utf8_lossy(&told.stdout).into_owned() + &complaint(&told)
    };
    until_sparing(PATIENCE, "three nodes are up", || {
        let said = status(&nodes);
        let count = said.lines().filter(|line| line.starts_with('n') && line.contains(" up ")).count();
        if count == 3 { Ok(()) } else { Err(said) }
    });
    // A cluster client knows only the nodes that serve slots.
    until_sparing(PATIENCE, "each node has got its partitions", || {
        nodes.iter().try_for_each(|node| {
            let admin = node.admin.to_string();
            let told =
                kvorum(&["status", "--json", "--admin", &admin, "--certs", &ours, "--password-file", &file]);
            let status: Status = serde_json::from_slice(&told.stdout).map_err(|_| complaint(&told))?;
            let leader_count = status.nodes.iter().filter(|node| node.primaries > 0).count();
            (leader_count == 3 && status.moving == 0).then_some(()).ok_or(format!("{status:?}"))
        })
    });

    let ca = format!("{ours}/ca.crt");
    let ports: Vec<String> = nodes.iter().map(|node| node.listen.port().to_string()).collect();
    let ports: Vec<&str> = ports.iter().map(String::as_str).collect();
    let python = root().join(".tools/venv/bin/python");
    say(run(python, &[&["tests/clients/secure.py", &ca, PASSWORD], &ports[..]].concat()).trim());
    say(run("node", &[&["tests/clients/secure.mjs", &ca, PASSWORD], &ports[..]].concat()).trim());
    let cli = |more: &[&str]| run("redis-cli", &[&["-p", ports[1], "--tls", "--cacert", &ca], more].concat());
    assert_eq!(cli(&["--no-auth-warning", "-a", PASSWORD, "set", "cli", "1"]).trim(), "OK");
    assert!(cli(&["get", "cli"]).contains("NOAUTH"));
    let app = |key| cli(&["--no-auth-warning", "--user", "app", "--pass", "app-secret", "get", key]);
    assert!(app("app:1").trim() == "1" && app("cli").contains("NOPERM"));

    // Without TLS there is a port of its own, and no other answers.
    let mut client = Client::connect(plain.parse().unwrap(), PATIENCE).unwrap();
    assert_eq!(client.ask(&["AUTH", PASSWORD]).unwrap(), Reply::ok());
    assert_eq!(client.ask(&["GET", "cli"]).unwrap(), Reply::bulk("1"));
    let script = "import sys; from redis.cluster import RedisCluster as C; \
                  c = C.from_url('redis://' + sys.argv[1], password=sys.argv[2]); \
                  print(sum(int(c.get(f'pyc:{i}')) for i in range(100)))";
    let python = root().join(".tools/venv/bin/python");
    assert_eq!(run(python, &["-c", script, &plain, PASSWORD]).trim(), "4950", "a cluster client stays there");
    assert!(nodes[0].client().ask(&["PING"]).is_err());
    assert!(http::get(nodes[0].admin, "/status").is_err());

    // Who has no certificate of the authority is no node, nor does he take this one for one.
    let theirs = certificates(root_folder, "theirs", "n4");
    let distrusted = kvorum(&["status", "--admin", &nodes[0].admin.to_string(), "--certs", &theirs]);
    assert!(complaint(&distrusted).contains("give --certs with the folder"), "{distrusted:?}");
    for (name, flags, why) in
        [("n4", &["--certs", &theirs][..], "certificate"), ("n5", &[], "does not speak Kvorum")]
    {
        let mut stranger = Node::new(root_folder, name, flags);
        stranger.spawn(&["--join", &nodes[0].peer.to_string()]);
        until(PATIENCE, "it says why it cannot join", || {
            let log = stranger.log();
            if log.contains(why) { Ok(()) } else { Err(log) }
        });
        assert!(!status(&nodes).contains(name));
    }
}

#[test]
fn clients_with_a_foreign_or_expired_certificate_are_refused_and_logged_once() {
    let folder = tempfile::tempdir().unwrap();
    let ours = certificates(folder.path(), "ours", "n1");
    certificates(folder.path(), "theirs", "n1");
    let mut node =
        Node::new(folder.path(), "n1", &["--partitions", "64", "--certs", &ours, "--require-client-certs"]);
    node.spawn(&["--bootstrap"]);
    let run = |command: &mut Command, line: String| {
        command.args(line.split(' ')).current_dir(&folder).output().unwrap()
    };
    for (name, authority, made) in
        [("good", "ours", "+0d"), ("foreign", "theirs", "+0d"), ("old", "ours", "-2d")]
    {
        let line = format!("cert client {name} --certs {authority} --out . --days 1");
        let program = binary();
        let args: Vec<&str> =
            ["-f", made, program.to_str().unwrap()].into_iter().chain(line.split(' ')).collect();
        faketime(&args, folder.path());
    }
    let pings = |name: Option<&str>| {
        let shown =
            name.map_or(String::new(), |name| format!(" --cert client.{name}.crt --key client.{name}.key"));
        let line = format!("-p {} --tls --cacert ca.crt{shown} ping", node.listen.port());
        run(&mut Command::new("redis-cli"), line).stdout.starts_with(b"PONG")
    };
    until_true(PATIENCE, "a client of the authority is served", || pings(Some("good")));
    for (name, why) in
        [(Some("old"), "has expired"), (Some("foreign"), "another authority"), (None, "shows no certificate")]
    {
        assert!(!pings(name) && !pings(name));
        until_true(PATIENCE, why, || node.log().contains(why));
        assert_eq!(node.log().matches(why).count(), 1);
    }
}

#[test]
fn other_accounts_cannot_read_the_data_also_in_a_folder_that_existed() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::new(folder.path(), "n1", &["--partitions", "64", "--shards", "2"]);
    let open = |path: &Path| fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap();
    let of_others = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o077;
    fs::create_dir(&node.data).unwrap();
    open(&node.data);
    let shards = ["shard-0", "shard-1"].map(|name| node.data.join(name));
    for _ in 0..2 {
        node.spawn(&["--bootstrap"]);
        node.wait_ready();
        node.terminate();
        assert_eq!(of_others(&node.data), 0o055, "a mount point keeps its rights");
        assert_eq!(["node", "lock"].map(|name| of_others(&node.data.join(name))), [0, 0]);
        for shard in &shards {
            let files: Vec<_> = fs::read_dir(shard).unwrap().map(|entry| entry.unwrap().path()).collect();
            assert!(!files.is_empty() && files.iter().all(|file| of_others(file) == 0), "{files:?}");
            assert_eq!(of_others(shard), 0);
            // As the released versions left it.
            open(shard);
        }
    }
}
