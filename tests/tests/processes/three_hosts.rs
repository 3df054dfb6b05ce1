//! A cluster as `docs/operate/install.md` sets it up: three hosts, TLS on all ports, and a password.

use kvorum_tests::cluster::Status;
use kvorum_tests::network::in_own_network;
use kvorum_tests::network::switch::{Host, hosts};
use kvorum_tests::node::{Node, PATIENCE, binary, complaint};
use kvorum_tests::programs::run;
use kvorum_tests::say;
use kvorum_tests::wait::until;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const PASSWORD: &str = "three hosts";

/// A node, and the clients on its host.
struct Machine {
    node: Node,
    redis_cli: PathBuf,
    certs: String,
    password_file: String,
}

impl Machine {
    fn new(folder: &Path, name: &str, host: &Host) -> Machine {
        let path = |name: &str| folder.join(name).display().to_string();
        let (certs, password_file) = (path(&format!("{name}-certs")), path("password"));
        run(binary(), &["cert", "node", &host.address.to_string(), "--certs", &path("ca"), "--out", &certs]);
        let mut node = Node::new(
            folder,
            name,
            &["--partitions", "64", "--certs", &certs, "--password-file", &password_file],
        );
        for address in [&mut node.listen, &mut node.admin, &mut node.peer] {
            address.set_ip(host.address.into());
        }
        // Requests during the cut are to time out as they do for users.
        node.request_time_ms = None;
        node.binary = host.wrap(&binary(), folder);
        Machine { node, redis_cli: host.wrap(Path::new("redis-cli"), folder), certs, password_file }
    }
    fn ask(&self, words: &[&str]) -> String {
        let (host, port) = (self.node.listen.ip().to_string(), self.node.listen.port().to_string());
        let ca = format!("{}/ca.crt", self.certs);
        let flags = ["-h", &host, "-p", &port, "--tls", "--cacert", &ca, "-a", PASSWORD];
        run(&self.redis_cli, &[&flags, words].concat()).trim().to_owned()
    }
    /// Repeats a command until it gets this reply: a request can time out while links are made again.
    fn wait_reply(&self, words: &[&str], expected: &str) {
        until(PATIENCE, &format!("{} answers {words:?}", self.node.name), || {
            let reply = self.ask(words);
            if reply == expected { Ok(()) } else { Err(reply) }
        });
    }

    /// Runs a command of the binary against this node.
    fn command(&self, words: &[&str]) -> Output {
        let mut command = Command::new(&self.node.binary);
        command.args(words).args(["--admin", &self.node.admin.to_string()]);
        command.args(["--certs", &self.certs, "--password-file", &self.password_file]).output().unwrap()
    }

    /// `Ok` if this node sees three members that are up and hold the same data.
    fn sees_agreement(&self) -> Result<(), String> {
        let output = self.command(&["status", "--json"]);
        let status: Status = serde_json::from_slice(&output.stdout).map_err(|_| complaint(&output))?;
        if status.nodes.iter().filter(|node| node.state == "up").count() < 3 || status.moving > 0 {
            return Err(format!("{:?}, {} moving", status.nodes, status.moving));
        }
        status.agreement()
    }
}

fn form_cluster(folder: &Path, hosts: &[Host]) -> [Machine; 3] {
    std::fs::write(folder.join("password"), PASSWORD).unwrap();
    run(binary(), &["cert", "ca", "--certs", folder.join("ca").to_str().unwrap()]);
    let [mut n1, mut n2, mut n3] =
        [0, 1, 2].map(|index| Machine::new(folder, &format!("n{}", index + 1), &hosts[index]));
    n1.node.spawn(&["--bootstrap"]);
    for machine in [&mut n2, &mut n3] {
        machine.node.spawn(&["--join", &n1.node.peer.to_string()]);
    }
    until(3 * PATIENCE, "the cluster forms", || {
        [&n1, &n2, &n3].into_iter().try_for_each(Machine::sees_agreement)
    });
    [n1, n2, n3]
}

#[test]
fn nodes_with_tls_survive_a_cut() {
    in_own_network("three_hosts::nodes_with_tls_survive_a_cut", |network| {
        let folder = tempfile::tempdir().unwrap();
        let hosts = hosts(network, 3);
        let [n1, n2, n3] = form_cluster(folder.path(), &hosts);
        let all_agree = || [&n1, &n2, &n3].into_iter().try_for_each(Machine::sees_agreement);
        // Database 0 is available, database 1 is strong.
        for database in ["0", "1"] {
            n3.wait_reply(&["-n", database, "SET", "before", "1"], "OK");
        }

        let logged = n1.node.log().len();
        hosts[2].cut();
        // Larger than a TLS record, so that the cut leaves records half sent.
        let large = "x".repeat(100_000);
        for database in ["0", "1"] {
            n1.wait_reply(&["-n", database, "SET", "during", &large], "OK");
            n2.wait_reply(&["-n", database, "GET", "before"], "1");
        }
        until(PATIENCE, "the majority declares n3 down", || {
            let log = n1.node.log().split_off(logged);
            if log.contains("member n3 is down") { Ok(()) } else { Err(log) }
        });
        // CLUSTERDOWN shows that n3 has given up its connections, so it will need new handshakes.
        until(PATIENCE, "n3 knows that it is alone", || {
            let reply = n3.ask(&["SET", "alone", "1"]);
            assert_ne!(reply, "OK");
            if reply.starts_with("CLUSTERDOWN") { Ok(()) } else { Err(reply) }
        });

        hosts[2].mend();
        let (_, took) = until(3 * PATIENCE, "all owners agree again", all_agree);
        say(format!("three hosts with TLS agree {:.1} s after a cut", took.as_secs_f64()));
        for database in ["0", "1"] {
            n3.wait_reply(&["-n", database, "GET", "during"], &large);
            n3.wait_reply(&["-n", database, "SET", "after", "1"], "OK");
        }
    });
}

#[test]
fn the_node_between_two_that_do_not_hear_each_other_may_not_stop() {
    in_own_network("three_hosts::the_node_between_two_that_do_not_hear_each_other_may_not_stop", |network| {
        let (folder, hosts) = (tempfile::tempdir().unwrap(), hosts(network, 3));
        let [_n1, n2, _n3] = form_cluster(folder.path(), &hosts);
        let wait_verdict = |name: &str, can_stop: bool, words: &str| {
            until(PATIENCE, &format!("can-stop {name} says '{words}'"), || {
                let output = n2.command(&["node", "can-stop", name]);
                let said = String::from_utf8_lossy(&output.stdout).into_owned();
                if output.status.success() == can_stop && said.contains(words) { Ok(()) } else { Err(said) }
            });
        };
        wait_verdict("n2", true, "may be stopped");
        hosts[0].set_blackhole(&hosts[2], true);
        wait_verdict("n2", false, "count as missing: they do not hear each other");
        wait_verdict("n1", true, "may be stopped");
        hosts[0].set_blackhole(&hosts[2], false);
        wait_verdict("n2", true, "may be stopped");
    });
}
