//! What a newcomer meets: a bare `kvorum server`, a lone container, a password in a variable, and habits from Redis.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{certificates, done, refused};
use kvorum_tests::node::{PATIENCE, binary, complaint, free_address};
use kvorum_tests::problems::{status, wait_no_problems};
use kvorum_tests::programs::{root, run, text};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until, until_true};
use serde_json::Value;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::{Child, Command, Output, Stdio};
use tempfile::TempDir;

const PASSWORD: &str = "a-secret-of-this-test";

/// A user's terminal: a directory, and an environment that has only free ports in it.
struct Terminal {
    home: TempDir,
    listen: SocketAddr,
    admin: SocketAddr,
    peer: SocketAddr,
    variables: Vec<(String, String)>,
}

/// A server that runs until this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Terminal {
    fn new() -> Terminal {
        let [listen, admin, peer] = [(); 3].map(|()| free_address());
        let mut terminal =
            Terminal { home: tempfile::tempdir().unwrap(), listen, admin, peer, variables: Vec::new() };
        for (name, address) in [("LISTEN", listen), ("SERVER_ADMIN", admin), ("ADMIN", admin), ("PEER", peer)]
        {
            terminal.set(&format!("KVORUM_{name}"), &address.to_string());
        }
        terminal.set("KVORUM_REQUEST_TIME", "10000");
        terminal
    }

    /// The same with the variables of the image, in which the volume and the ports are replaced.
    fn of_image() -> Terminal {
        let mut terminal = Terminal::new();
        terminal.variables.retain(|(name, _)| name == "KVORUM_ADMIN" || name == "KVORUM_REQUEST_TIME");
        let dockerfile = fs::read_to_string(root().join("deploy/Dockerfile")).unwrap();
        let assignments = dockerfile.split_whitespace().filter_map(|word| word.split_once('='));
        for (name, value) in assignments.filter(|(name, _)| name.starts_with("KVORUM_")) {
            let value = match value {
                "/data" => "volume".to_owned(),
                "*:7379" => format!("*:{}", terminal.listen.port()),
                "*:7380" => format!("*:{}", terminal.admin.port()),
                "*:7381" => format!("*:{}", terminal.peer.port()),
                _ => panic!("the image sets {name}={value}"),
            };
            terminal.set(name, &value);
        }
        fs::create_dir(terminal.home.path().join("volume")).unwrap();
        terminal
    }

    fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.into(), value.into()));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.args(line.split_whitespace()).current_dir(&self.home).stdin(Stdio::null());
        command.env_clear().envs(self.variables.clone());
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    /// Runs a command that must end with this exit status, and returns its complaint.
    fn fail(&self, line: &str, status: i32) -> String {
        let mut server = self.spawn(line);
        let ended = until(PATIENCE, line, || server.0.try_wait().unwrap().ok_or_else(|| self.log())).0;
        assert_eq!(ended.code(), Some(status), "{line}: {}", self.log());
        self.log()
    }

    fn spawn(&self, line: &str) -> Running {
        let log = File::create(self.home.path().join("log")).unwrap();
        Running(self.command(line).stderr(log).spawn().unwrap())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).unwrap()
    }

    /// Starts a server, and waits until it is ready.
    fn start(&self, line: &str) -> Running {
        let mut server = self.spawn(line);
        until_true(PATIENCE, line, || {
            assert_eq!(server.0.try_wait().unwrap(), None, "{}", self.log());
            self.run("health").status.success()
        });
        server
    }

    /// Waits for a line of the log with these words, and returns what follows them.
    fn logged_after(&self, words: &str) -> String {
        let rest = |log: &str| Some(log.split_once(words)?.1.split_once('\n')?.0.to_owned());
        until(PATIENCE, words, || rest(&self.log()).ok_or_else(|| self.log())).0
    }

    fn status(&self) -> Value {
        serde_json::from_slice(&self.run("status --json").stdout).unwrap()
    }

    fn incr(&self, password: Option<&str>) -> Reply {
        let mut client = Client::connect(self.listen, PATIENCE).unwrap();
        if let Some(password) = password {
            assert_eq!(client.ask(&["AUTH", password]).unwrap(), Reply::ok());
        }
        client.ask(&["INCR", "visits"]).unwrap()
    }

    /// Starts the second node with the command that this one has logged, but on the free ports of another terminal.
    fn start_second_in(&self, other: &Terminal) -> Running {
        let line = self.logged_after("joins with: kvorum ");
        let (line, addresses) = line.split_once(" --listen ").unwrap();
        let [listen, admin, peer] = [self.listen, self.admin, self.peer].map(|address| address.port() + 10);
        assert_eq!(
            addresses,
            format!("127.0.0.1:{listen} --admin 127.0.0.1:{admin} --peer 127.0.0.1:{peer}")
        );
        let second = other.start(line);
        until_true(PATIENCE, "the second node has its share", || {
            let status = self.status();
            status["nodes"].as_array().unwrap().len() == 2 && status["moving"] == 0
        });
        second
    }
}

#[test]
fn a_bare_server_begins_resumes_and_tells_how_a_second_node_joins() {
    let (first, second) = (Terminal::new(), Terminal::new());
    assert!(first.run("config check").status.success());
    let server = first.start("server");
    assert_eq!(first.logged_after("clients connect to "), format!("redis://{}", first.listen));
    assert_eq!(first.logged_after("the dashboard is at "), format!("http://{}/", first.admin));
    assert_eq!(first.incr(None), Reply::Integer(1));
    let status = first.status();
    assert_eq!((&status["standalone"], &status["partition_count"]), (&true.into(), &128.into()));
    assert_eq!(status["node"], run("uname", &["-n"]).trim());
    assert!(first.home.path().join("kvorum-data/node").exists());
    drop(server);

    let server = first.start("server");
    assert_eq!(first.incr(None), Reply::Integer(2));
    let advised =
        first.logged_after("other members, start this node with ").split('.').next().unwrap().to_owned();
    let joined = first.start_second_in(&second);
    assert_eq!(second.incr(None), Reply::Integer(3));

    // A folder knows its name.
    drop(joined);
    let joined = second.start("server --data kvorum-data-2");
    assert_eq!(second.status()["node"], "n2");

    // The first node is started in the wrong directory.
    drop(server);
    fs::rename(first.home.path().join("kvorum-data"), first.home.path().join("elsewhere")).unwrap();
    assert!(first.fail("server", 1).contains("n2 knocks"));

    // With the flag that its log has advised, it refuses also while the others are down.
    drop(joined);
    assert!(first.fail(&format!("server {advised}"), 2).contains("belongs to no cluster yet"));
    assert!(!first.home.path().join("kvorum-data").exists());
}

#[test]
fn an_empty_folder_begins_no_cluster_for_a_node_that_may_be_a_member() {
    let mut terminal = Terminal::new();
    let certs = certificates(terminal.home.path(), "ours", "n1");
    fs::create_dir(terminal.home.path().join("mount-point")).unwrap();
    fs::write(terminal.home.path().join("n1.toml"), "data = \"kvorum-data\"").unwrap();
    let open = format!("--insecure-without-auth --peer 0.0.0.0:{}", terminal.peer.port());
    let certs = format!("--certs {certs}");
    for flags in [
        "--data kvorum-data",
        "--data mount-point",
        "--config n1.toml",
        "--name n1",
        "--advertise n1",
        &open,
        &certs,
    ] {
        let said = terminal.fail(&format!("server {flags}"), 2);
        assert!(
            said.contains("belongs to no cluster yet") && said.contains("--bootstrap"),
            "{flags}: {said}"
        );
    }
    // So it is with a new installation of the package, which systemd must not start again and again.
    fs::create_dir(terminal.home.path().join("state")).unwrap();
    terminal.fail("server --data state --password-file not-yet", 2);
    // Under the host's name it could take the place of a member that is down.
    for flag in ["--join", "--bootstrap-with"] {
        for command in ["server", "config check"] {
            assert!(
                terminal.fail(&format!("{command} {flag} {}", free_address()), 2).contains("needs --name")
            );
        }
    }
    terminal.set("KVORUM_NAME", "n1");
    assert!(terminal.fail("server", 2).contains("belongs to no cluster yet"));
    assert!(!terminal.home.path().join("kvorum-data").exists());
}

#[test]
fn a_lone_container_needs_only_a_password_and_opens_its_peer_port_with_certificates() {
    let mut container = Terminal::of_image();
    assert!(container.fail("server", 2).contains("KVORUM_PASSWORD"));
    container.set("KVORUM_PASSWORD", PASSWORD);
    let server = container.start("server");
    assert!(
        container
            .logged_after(&format!("the peer port {} is on loopback", container.peer))
            .contains("--certs")
    );
    assert!(container.incr(None).error().starts_with("NOAUTH"));
    assert_eq!(container.incr(Some(PASSWORD)), Reply::Integer(1));
    let local = format!("localhost:{}", container.listen.port());
    assert!(container.logged_after("clients connect to").contains(&local));
    drop(server);

    let certs = certificates(container.home.path(), "ours", "n1");
    container.set("KVORUM_CERTS", &certs);
    container.set("KVORUM_ADMIN", &format!("localhost:{}", container.admin.port()));
    container.set("KVORUM_ADVERTISE", "localhost");
    let server = container.start("server");
    let peer = format!("localhost:{}", container.peer.port());
    until_true(PATIENCE, "the node announces its open port", || {
        container.status()["nodes"][0]["peer"] == *peer
    });
    assert_eq!(container.run("get visits").stdout.trim_ascii(), b"1");
    drop(server);

    fs::rename(container.home.path().join("volume"), container.home.path().join("unmounted")).unwrap();
    fs::create_dir(container.home.path().join("volume")).unwrap();
    assert!(container.fail("server", 2).contains("belongs to no cluster yet"));
}

#[test]
fn a_password_in_the_variable_guards_clients_operators_and_joins_and_is_never_shown() {
    let (mut first, mut second) = (Terminal::new(), Terminal::new());
    first.set("KVORUM_PASSWORD", &format!("{PASSWORD}\n"));
    let _server = first.start("server --log debug");
    assert!(first.incr(None).error().starts_with("NOAUTH"));
    assert_eq!(first.incr(Some(PASSWORD)), Reply::Integer(1));
    assert!(complaint(&second.run(&format!("status --admin {}", first.admin))).contains("KVORUM_PASSWORD"));
    assert!(
        second
            .fail(&format!("server --name n3 --data n3 --join {}", first.peer), 1)
            .contains("has no password")
    );
    second.set("KVORUM_PASSWORD", PASSWORD);
    let joined = first.start_second_in(&second);
    assert_eq!(second.incr(Some(PASSWORD)), Reply::Integer(2));
    drop(joined);

    for line in ["config show", "config check", "status --help", "server --help"] {
        let output = first.run(line);
        assert!(
            output.status.success() && !String::from_utf8_lossy(&output.stdout).contains(PASSWORD),
            "{line}"
        );
    }
    assert!(!first.log().contains(PASSWORD) && !first.log().contains("unknown variables"), "{}", first.log());

    fs::write(second.home.path().join("password"), "another").unwrap();
    for command in ["server", "config check", "status"] {
        let said = second.fail(&format!("{command} --password-file password"), 2);
        assert!(said.contains("only one of them") && !said.contains(PASSWORD), "{said}");
    }
    second.set("KVORUM_PASSWORD", "two\nlines");
    assert!(["server", "status"].iter().all(|command| second.fail(command, 2).contains("on one line")));
    second.set("KVORUM_PASSWORD", "");
    assert!(second.fail("server", 2).contains("KVORUM_PASSWORD is empty"));
    assert!(second.run("config check --password-file password").status.success());
}

#[test]
fn the_flags_and_the_file_of_redis_are_refused_with_their_equivalents() {
    let mut terminal = Terminal::new();
    let habits = [
        ("port 6379", "--listen"),
        ("bind 0.0.0.0", "--listen"),
        ("dir /var/lib/redis", "--data"),
        ("requirepass hunter2.conf", "KVORUM_PASSWORD"),
        ("appendonly yes", "synced log"),
        ("maxmemory 2gb", "--max-bytes"),
    ];
    for (habit, equivalent) in habits {
        let joined = habit.replace(' ', "=");
        for line in [format!("server --{habit}"), format!("config check --{joined}"), format!("--{habit}")] {
            let said = terminal.fail(&line, 2);
            assert!(said.contains(equivalent) && !said.contains("hunter2"), "{line}: {said}");
        }
    }
    let lines = habits.map(|(habit, _)| habit).join("\r\n");
    fs::write(
        terminal.home.path().join("redis.conf"),
        format!("\u{feff}# Redis\r\n{lines}\r\n# unixsocket /s"),
    )
    .unwrap();
    for line in ["server redis.conf", "server --config redis.conf", "redis.conf"] {
        let said = terminal.fail(line, 2);
        assert!(habits.iter().all(|(_, equivalent)| said.contains(equivalent)), "{line}: {said}");
        assert!(!said.contains("hunter2") && !said.contains("Unix"), "{line}: {said}");
    }
    fs::write(terminal.home.path().join("kvorum.conf"), "port = 6379").unwrap();
    assert!(
        terminal.fail("server --config kvorum.conf", 2).contains("`port` is not a setting; give --listen")
    );
    assert!(!terminal.home.path().join("kvorum-data").exists());

    // Kubernetes sets it for a service named `kvorum`.
    terminal.set("KVORUM_PORT", "tcp://10.0.0.1:7379");
    assert!(terminal.run("config check").status.success());
}

/// A cluster of one node that is given these flags, and no mode.
fn founded_with(flags: &[&str]) -> Cluster {
    Cluster::empty().start_with(1, flags, |node| node.has_default_mode = true)
}

#[test]
fn only_quorums_and_siblings_imply_the_mode_available_and_no_implied_mode_is_a_problem() {
    let one_copy = founded_with(&["--n", "1"]);
    assert_eq!(one_copy[0].client().ask(&["INCR", "n"]).unwrap(), Reply::Integer(1));
    for (flags, partition_count, others) in
        [(&["--w", "1"][..], 1024, &[][..]), (&[], 128, &["--resolve", "lww"])]
    {
        let mut cluster = founded_with(flags);
        cluster[0].terminate();
        cluster[0].flags = others.iter().map(|flag| flag.to_string()).collect();
        cluster[0].spawn(&["--bootstrap"]);
        cluster[0].wait_ready();
        wait_no_problems(&cluster[0]);
        let status = status(&cluster[0]);
        assert_eq!(status["partition_count"], partition_count);
        assert_eq!(status["standalone"] == true, flags.is_empty());
        assert!(!cluster[0].log().contains("--mode"), "{}", cluster[0].log());
    }
}

#[test]
fn the_advice_for_maxmemory_makes_a_cache_that_evicts_keys_without_an_expiry() {
    let terminal = Terminal::new();
    let refusal = terminal.fail("server --maxmemory-policy allkeys-lru", 2);
    let advice = refusal.split("run `kvorum ").nth(1).unwrap().split('`').next().unwrap();
    let _server = terminal.start("server");
    let altered = terminal.run(&advice.replace("NUMBER", "2").replace("BYTES", "64K").replace("TIME", "1d"));
    assert!(altered.status.success(), "{}", complaint(&altered));
    let mut client = Client::connect(terminal.listen, PATIENCE).unwrap();
    client.ask(&["SELECT", "2"]).unwrap();
    for key in 0..100 {
        assert_eq!(client.ask(&["SET", &key.to_string(), &"x".repeat(2_000)]).unwrap(), Reply::ok());
    }
    assert!(client.ask(&["DBSIZE"]).unwrap().integer().unwrap() < 50);
}

#[test]
fn the_backup_of_a_dynamo_cluster_names_the_mode_that_its_restore_needs() {
    let (old, new) = (Cluster::lone(&[]), founded_with(&[]));
    let backup = old.root().join("backup");
    done(&["backup", text(&backup), "--admin", &old[0].url()]);
    refused(
        &["restore", text(&backup), "--into-cluster", "--admin", &new[0].url()],
        "begin a cluster with `--mode available",
    );
}

#[test]
fn the_commands_of_modules_say_what_is_lacking() {
    let cluster = founded_with(&[]);
    let mut client = cluster[0].client();
    for (name, lacked) in
        [("JSON.SET", "no JSON"), ("ft.search", "no search"), ("BF.ADD", "no Bloom filters")]
    {
        let script = format!("return redis.call('{name}', 'k')");
        for command in [&[name, "k"][..], &["EVAL", &script, "0"]] {
            let reply = client.ask(command).unwrap();
            assert!(
                reply.error().starts_with("ERR unknown command") && reply.error().contains(lacked),
                "{reply:?}"
            );
        }
    }
}
