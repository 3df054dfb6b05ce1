//! Settings from flags, from the environment and from a file.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::binary;
use kvorum_tests::resp::Reply;
use std::fs::write;
use std::process::{Command, Output, Stdio};

/// `kvorum config`, in an environment of its own.
fn config(args: &[&str], variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.arg("config").args(args).stdin(Stdio::null()).env_clear().envs(variables.iter().copied());
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

#[test]
fn settings_come_from_flags_variables_and_a_file_in_this_order() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kvorum.toml");
    let path = file.to_str().unwrap();
    write(&file, "max-connections = 77\nrequest-time = 800\naway-max = \"2d\"\nmemory = \"64M\"\n").unwrap();

    let mut cluster = Cluster::start(1, &["--config", path, "--request-time", "700"]);
    let mut client = cluster[0].client();
    let limit = client.ask(&["CONFIG", "GET", "maxclients"]).unwrap();
    assert_eq!(limit, Reply::Array(vec![Reply::bulk("maxclients"), Reply::bulk("77")]));
    cluster[0].kill();

    let variables =
        [("KVORUM_MAX_CONNECTIONS", "78"), ("KVORUM_NAME", "n\u{1b}[1m"), ("KVORUM_CONFIG", path)];
    let (status, shown) = config(&["show", "--request-time", "700"], &variables);
    assert_eq!(status, Some(0), "{shown}");
    let line = |name: &str| {
        let line = shown.lines().find(|line| line.starts_with(&format!("{name} "))).unwrap();
        line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(line("request-time"), "700 flag");
    assert_eq!(line("max-connections"), "78 KVORUM_MAX_CONNECTIONS");
    assert_eq!(line("memory"), format!("64M {path}"));
    assert_eq!(line("listen"), "127.0.0.1:7379 default");
    assert_eq!(line("data"), "kvorum-data default");
    assert!(!shown.contains('\u{1b}'), "text of users moves no cursor: {shown}");
}

#[test]
fn a_size_that_the_server_refuses_is_not_shown_either() {
    for (flag, variable) in [("--disk-max", "KVORUM_DISK_MAX"), ("--memory", "KVORUM_MEMORY")] {
        assert_eq!(config(&["show", flag, "8M"], &[]).0, Some(0));
        for command in ["show", "check"] {
            let line = [command, "--data", "d", "--name", "n", "--bootstrap"];
            let (status, said) = config(&line, &[(variable, "8191K")]);
            assert!(status == Some(2) && said.contains("at least 8M"), "{command} {flag}: {said}");
            assert!(said.contains(&format!("{flag} comes from {variable}")), "{said}");
        }
    }
}

#[test]
fn a_mistake_in_the_settings_is_found_before_a_node_meets_it() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kvorum.toml");
    let path = file.to_str().unwrap();
    let whole = ["check", "--data", "d", "--name", "n", "--bootstrap", "--config", path];
    for (text, variables, status, said) in [
        ("n = 3", &[][..], 0, "no mistake"),
        ("admin = \"127.0.0.1:7379\"", &[], 2, "given twice"),
        ("password-file = \"/nowhere\"", &[], 2, "/nowhere"),
        ("n = 3\npassword = s3cret", &[], 2, "line 2"),
        ("n = 99", &[], 2, "--n comes from"),
        ("listn = \"127.0.0.1:1\"", &[], 2, "`listn` is not a setting"),
        ("listen = ", &[], 2, "line 1"),
        ("listen = \"0.0.0.0:7379\"", &[], 2, "can be reached from other machines"),
        ("", &[("KVORUM_R", "x")], 2, "--r comes from KVORUM_R"),
        ("", &[("KVORUM_MEMRY", "64M")], 2, "ignored: KVORUM_MEMRY"),
        ("", &[("KVORUM_SERVICE_HOST", "10.0.0.1"), ("KVORUM_PORT", "tcp://10.0.0.1:7379")], 0, "no mistake"),
    ] {
        write(&file, text).unwrap();
        let found = config(&whole, variables);
        assert!(found.0 == Some(status) && found.1.contains(said), "{text} {variables:?}: {found:?}");
        assert!(!found.1.contains("s3cret"));
    }
    std::fs::remove_file(&file).unwrap();
    let (status, said) = config(&whole, &[]);
    assert!(status == Some(2) && said.contains(path), "{said}");
}

#[test]
fn a_variable_that_is_no_setting_is_named_without_its_value_and_the_node_starts() {
    let mut cluster = Cluster::empty();
    let node = cluster.add(&["--partitions", "64"]);
    node.variables = vec![("KVORUM_PASWORD", "s3cret".into()), ("KVORUM_SERVICE_HOST", "kvorum".into())];
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    node.terminate();
    let log = node.log();
    assert!(log.lines().any(|line| line.contains("WARN") && line.contains("KVORUM_PASWORD")), "{log}");
    assert!(!log.contains("s3cret") && !log.contains("KVORUM_SERVICE_HOST"), "{log}");
}
