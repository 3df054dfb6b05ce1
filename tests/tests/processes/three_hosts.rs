//! A cluster as `docs/operate/install.md` sets it up: three hosts, TLS on all ports, and a password.

use kvorum_tests::cluster::Status;
use kvorum_tests::network::in_own_network;
use kvorum_tests::network::switch::{Host, hosts};
use kvorum_tests::node::{Node, PATIENCE, binary, complaint};
use kvorum_tests::programs::run;
use kvorum_tests::say;
use kvorum_tests::wait::until;
use std::path::{Path, PathBuf};
use std::process::Command;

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
    /// `Ok` if this node sees three members that are up and hold the same data.
    fn sees_agreement(&self) -> Result<(), String> {
        let mut command = Command::new(&self.node.binary);
        command.args(["status", "--json", "--admin", &self.node.admin.to_string()]);
        let output =
            command.args(["--certs", &self.certs, "--password-file", &self.password_file]).output().unwrap();
        let status: Status = serde_json::from_slice(&output.stdout).map_err(|_| complaint(&output))?;
        if status.nodes.iter().filter(|node| node.state == "up").count() < 3 || status.moving > 0 {
            return Err(format!("{:?}, {} moving", status.nodes, status.moving));
        }
        status.agreement()
    }
}

#[test]
fn nodes_with_tls_survive_a_cut() {
    in_own_network("three_hosts::nodes_with_tls_survive_a_cut", |network| {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        std::fs::write(folder.join("password"), PASSWORD).unwrap();
        run(binary(), &["cert", "ca", "--certs", folder.join("ca").to_str().unwrap()]);
        let hosts = hosts(network, 3);
        let [mut n1, mut n2, mut n3] =
            [0, 1, 2].map(|index| Machine::new(folder, &format!("n{}", index + 1), &hosts[index]));
        n1.node.spawn(&["--bootstrap"]);
        for machine in [&mut n2, &mut n3] {
            machine.node.spawn(&["--join", &n1.node.peer.to_string()]);
        }
        let all_agree = || [&n1, &n2, &n3].into_iter().try_for_each(Machine::sees_agreement);
        until(3 * PATIENCE, "the cluster forms", all_agree);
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
