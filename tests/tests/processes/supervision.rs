//! What systemd, a container runtime and a log collector get from a node. `make dist-check` tests the packages themselves.

use kvorum_tests::clocks::faketime;
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, kvorum};
use kvorum_tests::programs::{root, run};
use kvorum_tests::wait::until;
use serde_json::Value;
use std::os::unix::net::UnixDatagram;

#[test]
fn systemd_is_told_of_start_and_stop_but_not_of_a_failed_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let receive = || {
        let mut bytes = [0; 64];
        let count = socket.recv(&mut bytes).ok()?;
        String::from_utf8(bytes[..count].to_vec()).ok()
    };
    let mut node = Node::new(folder.path(), "n1", &["--partitions", "64"]);
    node.variables.push(("NOTIFY_SOCKET", path.display().to_string()));
    node.spawn(&["--bootstrap"]);
    assert_eq!(receive().unwrap(), "READY=1");
    assert_eq!(node.client().ask(&["PING"]).unwrap().text().unwrap(), "PONG");
    assert!(node.terminate().0.success());
    assert_eq!(receive().unwrap(), "STOPPING=1");

    // The wrong name is noticed late in a start, after the data has been read.
    node.name = "other".into();
    node.spawn(&[]);
    until(PATIENCE, "the start fails", || node.exit_status().ok_or_else(|| node.log()));
    socket.set_nonblocking(true).unwrap();
    assert_eq!(receive(), None);
}

#[test]
fn health_succeeds_only_for_a_ready_node() {
    let folder = tempfile::tempdir().unwrap();
    let [mut first, mut second] =
        ["n1", "n2"].map(|name| Node::new(folder.path(), name, &["--partitions", "64"]));
    let url = second.url();
    let health = || kvorum(&["health", "--admin", &url]);
    assert_eq!(health().status.code(), Some(1));
    second.spawn(&["--join", &first.peer.to_string()]);
    until(PATIENCE, "it gives the node's reason", || {
        let output = health();
        assert_eq!(output.status.code(), Some(1));
        if complaint(&output).contains("no member") { Ok(()) } else { Err(complaint(&output)) }
    });
    first.spawn(&["--bootstrap"]);
    second.wait_ready();
    assert_eq!(run(binary(), &["health", "--admin", &url]), "ready\n");
}

#[test]
fn every_line_of_a_json_log_is_json_also_the_last_error() {
    let folder = tempfile::tempdir().unwrap();
    let name = "n\"\\노드";
    let mut node = Node::new(folder.path(), name, &["--partitions", "64", "--log-format", "json"]);
    let refusal = complaint(&node.refused(&["--password-file", "two\nlines"]));
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    node.terminate();
    let log = refusal + &node.log();
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    assert!(lines.iter().all(|line| line["timestamp"].as_str().unwrap().ends_with('Z')), "{log}");
    for (level, text) in [("ERROR", "two\nlines"), ("INFO", name), ("INFO", "stopped")] {
        let is_it = |line: &Value| line["level"] == level && line["message"].as_str().unwrap().contains(text);
        assert!(lines.iter().any(is_it), "{text}: {log}");
    }
}

#[test]
fn bash_completes_flags() {
    let script = r#"eval "$("$0" completions bash)"
        COMP_WORDS=(kvorum server --log-f) COMP_CWORD=2
        _kvorum kvorum --log-f server
        echo "${COMPREPLY[@]}""#;
    assert_eq!(run("bash", &["-c", script, binary().to_str().unwrap()]), "--log-format\n");
}

#[test]
fn the_files_in_deploy_name_only_settings_that_exist() {
    let settings = run(binary(), &["config", "show", "--config", "deploy/debian/kvorum.toml"]);
    for file in ["Dockerfile", "compose.yaml", "kubernetes.yaml"] {
        let text = std::fs::read_to_string(root().join("deploy").join(file)).unwrap();
        let words = text.split(|c: char| !c.is_ascii_uppercase() && c != '_');
        let variables: Vec<_> = words.filter_map(|word| word.strip_prefix("KVORUM_")).collect();
        assert!(!variables.is_empty(), "{file}");
        for variable in variables {
            let setting = variable
                .trim_start_matches("SERVER_")
                .trim_start_matches("DEFAULT_")
                .to_lowercase()
                .replace('_', "-");
            assert!(settings.contains(&format!("\n{setting} ")), "{file}: KVORUM_{variable}");
        }
    }
}

/// The unit of the package does not start a node again after status 2.
#[test]
fn only_what_no_restart_repairs_ends_with_status_2() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (ca, early, late, broken) = (path("ca"), path("early"), path("late"), path("broken"));
    run(binary(), &["cert", "ca", "--certs", &ca]);
    for (made, out) in [("+2d", &early), ("-2d", &late), ("+0d", &broken)] {
        let command = ["cert", "node", "localhost", "--days", "1", "--certs", &ca, "--out", out];
        faketime(&[&["-f", made, binary().to_str().unwrap()], &command[..]].concat(), folder.path());
    }
    let (missing, nonsense) = (path("not-mounted"), path("broken/node.key"));
    std::fs::write(&nonsense, "two\nlines").unwrap();
    let node = Node::new(folder.path(), "n1", &["--bootstrap"]);
    for (flag, value, status) in [
        ("--config", &missing, 1),
        ("--password-file", &missing, 1),
        ("--certs", &missing, 1),
        ("--certs", &early, 1),
        ("--certs", &late, 1),
        ("--config", &nonsense, 2),
        ("--password-file", &nonsense, 2),
        ("--certs", &broken, 2),
    ] {
        let output = node.refused(&[flag, value]);
        assert_eq!(output.status.code(), Some(status), "{flag} {value}: {}", complaint(&output));
        assert!(complaint(&output).contains(value) && !node.data.exists(), "{}", complaint(&output));
    }
    // The name is no valid one, so no resolver is asked for it.
    for (listen, status) in [("not..resolved:7379", 1), ("no-port", 2)] {
        let output =
            kvorum(&["server", "--data", &path("n2"), "--name", "n2", "--bootstrap", "--listen", listen]);
        assert_eq!(output.status.code(), Some(status), "{listen}: {}", complaint(&output));
    }
}
