//! Certificates that `openssl` has made: renewals, a change of authority, and what is said of those that cannot be used.

use kvorum_tests::clocks::{faketime, make_shiftable};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{certificates, done, refused};
use kvorum_tests::conversation::converse;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, free_address, kvorum};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::programs::{run, text};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::{until, until_true};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign";
const PEER_NAME: &str = "peers.shop.example";
const NODE: &str =
    "subjectAltName=DNS:peers.shop.example,IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth";

/// A folder in which `openssl` makes NAME.crt and NAME.key.
struct Office(PathBuf);

impl Office {
    fn openssl(&self, line: &str) {
        let output = Command::new("openssl").args(line.split(' ')).current_dir(&self.0).output().unwrap();
        assert!(output.status.success(), "{line}: {}", complaint(&output));
    }
    fn root(&self, name: &str) {
        self.openssl(&format!(
            "req -x509 {KEY} -keyout {name}.key -out {name}.crt -subj /CN={name} -days 365"
        ));
    }
    fn sign(&self, name: &str, by: &str, flags: &str, extensions: &str) {
        fs::write(self.0.join("extensions"), extensions).unwrap();
        self.openssl(&format!("req {KEY} -keyout {name}.key -out request -subj /CN={name}"));
        self.openssl(&format!(
            "x509 -req -in request -CA {by}.crt -CAkey {by}.key -extfile extensions -out {name}.crt {flags}"
        ));
    }
    fn path(&self, file: &str) -> String {
        text(&self.0.join(file)).into()
    }
    fn read(&self, files: &str) -> Vec<u8> {
        files.split(' ').flat_map(|file| fs::read(self.0.join(file)).unwrap()).collect()
    }
    /// Gives a node a new certificate, if `by` names an intermediate, and these authorities. The files change as those of a Secret
    /// do: behind one symbolic link.
    fn mount(&self, node: &str, by: Option<&str>, authorities: &str) {
        if let Some(by) = by {
            self.sign(node, by, "-days 90", NODE);
            fs::write(self.0.join(format!("{node}.chain")), self.read(&format!("{node}.crt {by}.crt")))
                .unwrap();
        }
        let folder = tempfile::tempdir_in(&self.0).unwrap().keep();
        for (file, from) in [
            ("tls.crt", &*format!("{node}.chain")),
            ("tls.key", &format!("{node}.key")),
            ("ca.crt", authorities),
        ] {
            fs::write(folder.join(file), self.read(from)).unwrap();
        }
        std::os::unix::fs::symlink(folder, self.0.join("link")).unwrap();
        fs::rename(self.0.join("link"), self.0.join(format!("{node}-tls"))).unwrap();
    }
}

fn reloads_of(node: &Node) -> usize {
    node.log().matches("the certificates have changed").count()
}

fn wait_up(node: &Node, ca: &str, count: usize) {
    until(PATIENCE, "the members are up and answer", || {
        let said = kvorum(&["status", "--admin", &node.admin.to_string(), "--tls-ca", ca]);
        let table = String::from_utf8_lossy(&said.stdout);
        let is_whole = table.matches(" up  ").count() == count && table.contains(" 0 moving");
        if is_whole { Ok(()) } else { Err(format!("{table}{}", complaint(&said))) }
    });
}

#[test]
fn three_nodes_renew_and_change_their_authority_under_load_without_a_failed_request() {
    let mut cluster = Cluster::empty();
    let office = Office(cluster.root().into());
    for name in ["old", "new"] {
        office.root(name);
        office.sign(&format!("{name}-middle"), name, "-days 200", AUTHORITY);
    }
    let both = office.path("both.crt");
    fs::write(&both, office.read("old.crt new.crt")).unwrap();
    let plain: [SocketAddr; 3] = [0; 3].map(|_| free_address());
    for (index, name) in ["n1", "n2", "n3"].into_iter().enumerate() {
        office.mount(name, Some("old-middle"), "old.crt");
        let [cert, key, ca] =
            ["tls.crt", "tls.key", "ca.crt"].map(|file| office.path(&format!("{name}-tls/{file}")));
        let flags = ["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca, "--peer-name", PEER_NAME];
        let rest = ["--partitions", "64", "--shards", "2", "--listen-plain", &plain[index].to_string()];
        cluster.add(&[&flags[..], &rest].concat());
        if index == 0 { cluster[0].spawn(&["--bootstrap"]) } else { cluster.spawn(index) }
    }
    cluster.nodes.iter().for_each(|node| wait_up(node, &both, 3));
    let connect = |index: usize| Client::connect(plain[index], PATIENCE).unwrap();
    let load = Load::start(&Plan { connections: 2, keys: 50, ..Plan::through(&plain) });
    let (mut counter, mut count) = (connect(0), 0);
    counter.ask(&["SELECT", "1"]).unwrap();
    let steps = [
        (Some("old-middle"), "old.crt"),
        (None, "old.crt new.crt"),
        (Some("new-middle"), "old.crt new.crt"),
        (None, "new.crt"),
    ];
    for (step, (by, authorities)) in (1..).zip(steps) {
        cluster.nodes.iter().for_each(|node| office.mount(&node.name, by, authorities));
        until_true(PATIENCE, "all nodes have read their files", || {
            count += 1;
            assert_eq!(counter.ask(&["INCR", "count"]).unwrap(), Reply::Integer(count));
            cluster.nodes.iter().all(|node| reloads_of(node) == step)
        });
        load.wait_acked(load.acked() + 300);
    }
    let outcome = load.finish();
    say(outcome.line());
    outcome.assert_only_retryable();
    assert!(outcome.refused().is_empty());
    outcome.assert_kept(plain[1]);
    cluster.nodes.iter().for_each(|node| wait_up(node, &office.path("new.crt"), 3));

    // A key that does not fit changes nothing.
    fs::copy(office.path("old.key"), office.path("n3-tls/tls.key")).unwrap();
    wait_logged(&cluster[2], "does not belong to the first certificate");
    wait_up(&cluster[2], &both, 3);

    // n3 keeps a certificate of the old authority, and loses its open links when the others drop that.
    for (names, by, authorities) in [
        ("n1 n2", None, "old.crt new.crt"),
        ("n3", Some("old-middle"), "old.crt new.crt"),
        ("n1 n2", None, "new.crt"),
    ] {
        for node in cluster.nodes.iter().filter(|node| names.contains(&node.name)) {
            let before = reloads_of(node);
            office.mount(&node.name, by, authorities);
            until_true(PATIENCE, "it has read its files", || reloads_of(node) > before);
        }
        if authorities != "new.crt" {
            until_true(PATIENCE, "n3 serves", || connect(2).ask(&["SET", "k", "v"]).unwrap() == Reply::ok());
        }
    }
    until_true(PATIENCE, "n1 serves", || connect(0).ask(&["SET", "k", "private"]).unwrap() == Reply::ok());
    assert_ne!(connect(2).ask(&["GET", "k"]).unwrap(), Reply::bulk("private"));
}

#[test]
fn a_new_certificate_waits_for_a_slow_clock_and_a_distrusted_client_takes_no_job() {
    let mut cluster = Cluster::empty();
    let office = Office(cluster.root().into());
    let [ours, own] = ["ours", "ours-n1"].map(|name| office.path(name));
    let plain = free_address();
    for name in ["n1", "n2"] {
        let certs = certificates(&office.0, "ours", name);
        cluster.add(&["--certs", &certs, "--partitions", "64", "--require-client-certs"]);
    }
    let other = certificates(&office.0, "other", "app");
    fs::write(office.path("ours-n1/ca.crt"), office.read("ours/ca.crt other/ca.crt")).unwrap();
    cluster[0].spawn(&["--bootstrap", "--listen-plain", &plain.to_string()]);
    cluster.spawn(1);
    wait_up(&cluster[0], &format!("{ours}/ca.crt"), 2);
    let mut trusted = Client::connect(plain, PATIENCE).unwrap();
    let mut worker = Command::new("redis-cli");
    worker.args([
        "-p",
        &cluster[0].listen.port().to_string(),
        "-n",
        "1",
        "--tls",
        "--cacert",
        &format!("{ours}/ca.crt"),
    ]);
    worker.args([
        "--cert",
        &format!("{other}/node.crt"),
        "--key",
        &format!("{other}/node.key"),
        "BLPOP",
        "jobs",
        "0",
    ]);
    let worker = worker.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until_true(PATIENCE, "the worker waits", || {
        trusted.ask(&["CLIENT", "LIST"]).unwrap().text().unwrap().contains("flags=b")
    });
    fs::copy(format!("{ours}/ca.crt"), format!("{own}/ca.crt")).unwrap();
    until_true(PATIENCE, "n1 has read its files", || reloads_of(&cluster[0]) == 1);
    converse(&mut trusted, "SELECT 1 => OK\n RPUSH jobs job => 1");
    assert!(!worker.wait_with_output().unwrap().status.success());
    converse(&mut trusted, "LLEN jobs => 1");

    // `kvorum cert` dates its certificates back by an hour, and `openssl` does not.
    cluster[1].kill();
    make_shiftable(&mut cluster[1]);
    let clock = cluster[1].data.with_extension("clock");
    fs::write(&clock, "-10m\n").unwrap();
    cluster.spawn(1);
    wait_logged(&cluster[0], "behind");
    // It looks at the clocks once a second.
    std::thread::sleep(Duration::from_secs(2));
    office.sign("fresh", "ours/ca", "-days 9", &NODE.replace(PEER_NAME, "node.kvorum"));
    for end in ["key", "crt"] {
        fs::copy(office.path(&format!("fresh.{end}")), format!("{own}/node.{end}")).unwrap();
    }
    wait_logged(&cluster[0], "by the clock of another member");
    assert_eq!(reloads_of(&cluster[0]), 1);
    cluster[1].kill();
    cluster[1].variables.clear();
    cluster.spawn(1);
    until_true(PATIENCE, "n1 uses it", || reloads_of(&cluster[0]) == 2);
}

#[test]
fn clients_and_peers_get_certificates_of_their_own_and_the_whole_chain_counts() {
    let mut cluster = Cluster::empty();
    let office = Office(cluster.root().into());
    ["public", "private"].iter().for_each(|name| office.root(name));
    office.sign("middle", "public", "-days 2", AUTHORITY);
    office.sign("front", "middle", "-days 90", "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth");
    office.sign("peer", "private", "-days 90", NODE);
    // With the byte order mark of an editor.
    fs::write(
        office.path("front.chain"),
        [&b"\xef\xbb\xbf"[..], &office.read("front.crt middle.crt")].concat(),
    )
    .unwrap();
    let [cert, key, peer_cert, peer_key, peer_ca, public] =
        ["front.chain", "front.key", "peer.crt", "peer.key", "private.crt", "public.crt"]
            .map(|file| office.path(file));
    let flags = [
        "--tls-cert",
        &cert,
        "--tls-key",
        &key,
        "--peer-cert",
        &peer_cert,
        "--peer-key",
        &peer_key,
        "--peer-ca",
        &peer_ca,
    ];
    let flags = [&flags[..], &["--peer-name", PEER_NAME, "--partitions", "64"]].concat();
    cluster.add(&flags).spawn(&["--bootstrap"]);
    cluster.add(&flags);
    cluster.spawn(1);
    wait_up(&cluster[0], &public, 2);
    let (node, port) = (&cluster[0], cluster[0].listen.port().to_string());
    assert_eq!(run("redis-cli", &["-p", &port, "--tls", "--cacert", &public, "PING"]), "PONG\n");
    assert!(
        done(&["status", "--admin", &node.admin.to_string(), "--tls-ca", &public])
            .contains("warning certificate")
    );
    let warns = |hours| node.log().contains(&format!("chain expires in {hours} hours"));
    until_true(PATIENCE, "the log warns", || warns(47) || warns(48));

    refused(&["status", "--admin", &node.listen.to_string(), "--tls-ca", &public], "not the Redis port");
    assert!(node.client().ask(&["PING"]).is_err());
    wait_logged(node, "`redis-cli --tls`");
}

#[test]
fn a_certificate_that_cannot_be_used_is_refused_with_its_cause() {
    let folder = tempfile::tempdir().unwrap();
    let office = Office(folder.path().into());
    ["ca", "other"].iter().for_each(|name| office.root(name));
    office.sign("middle", "ca", "-days 9", AUTHORITY);
    office.sign(
        "bound",
        "ca",
        "-days 9",
        &format!("{AUTHORITY}\nnameConstraints=permitted;DNS:.corp.example"),
    );
    for (name, by, flags, extensions) in [
        ("good", "middle", "-days 9", NODE),
        ("outside", "bound", "-days 9", NODE),
        ("sha512", "ca", "-sha512", NODE),
        ("nameless", "ca", "-days 9", "subjectAltName=DNS:n1.example"),
        ("client", "ca", "-days 9", &NODE.replace("serverAuth,", "")),
    ] {
        office.sign(name, by, flags, extensions);
    }
    office.openssl("pkey -in good.key -aes128 -passout pass:word -out encrypted.key");
    office.openssl("genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-521 -out p521.key");
    for (chain, key, why) in [
        ("good.crt middle.crt", "good", "no mistake"),
        ("good.crt middle.crt", "encrypted", "the key is encrypted"),
        ("good.crt middle.crt", "p521", "not P-521"),
        ("good.crt middle.crt", "other", "does not belong"),
        ("good.key", "good", "no certificate in it"),
        ("good.crt", "good", "an intermediate certificate is missing"),
        ("middle.crt good.crt", "good", "wrong order"),
        ("other.crt", "other", "self-signed"),
        ("sha512.crt", "sha512", "signature algorithm is not supported"),
        ("nameless.crt", "nameless", "lacks the DNS name peers.shop.example"),
        ("client.crt", "client", "serverAuth"),
        ("outside.crt bound.crt", "outside", "name constraints"),
    ] {
        fs::write(office.path("chain"), office.read(chain)).unwrap();
        let [data, cert, key, ca] =
            ["data", "chain", &format!("{key}.key"), "ca.crt"].map(|file| office.path(file));
        let flags = ["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca, "--peer-name", PEER_NAME];
        let mut command = Command::new(binary());
        command.env_clear().args(["config", "check", "--data", &data, "--name", "n", "--bootstrap"]);
        let output = command.args(flags).output().unwrap();
        let said = complaint(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(
            said.contains(why) && output.status.success() == (why == "no mistake"),
            "{chain}, {key}: {said}"
        );
    }
}

#[test]
fn the_cert_command_signs_with_any_authority_and_spoils_no_folder() {
    let folder = tempfile::tempdir().unwrap();
    let office = Office(folder.path().into());
    let [ours, corp, bound, live] = ["ours", "corp", "bound", "live"].map(|name| office.path(name));
    [&corp, &bound].into_iter().for_each(|folder| fs::create_dir(folder).unwrap());
    let root = "req -x509 -newkey rsa:2048 -nodes -subj /O=Corp/CN=Root";
    office.openssl(&format!("{root} -keyout corp/ca.key -out corp/ca.crt"));
    office.openssl(&format!(
        "{root} -keyout bound/ca.key -out bound/ca.crt -addext nameConstraints=permitted;DNS:.corp"
    ));
    done(&["cert", "ca", "--certs", &ours]);
    done(&["cert", "node", "n1", "--certs", &ours, "--out", &live]);
    let files = || {
        (
            office.read("live/ca.crt live/node.crt live/node.key"),
            fs::read_dir(Path::new(&live)).unwrap().count(),
        )
    };
    let before = files();
    refused(&["cert", "node", "n1", "--certs", &bound, "--out", &live], "nothing was written");
    let expired = office.path("expired");
    faketime(&["-f", "-4000d", text(&binary()), "cert", "ca", "--certs", &expired], &office.0);
    refused(&["cert", "node", "n1", "--certs", &expired, "--out", &live], "the CA has expired");
    assert!(files() == before);

    assert!(done(&["cert", "node", "n1", "--certs", &corp, "--out", &live]).contains("was added to"));
    assert!(!done(&["cert", "client", "app", "--certs", &corp, "--out", &live]).contains("was added to"));
    assert!(office.read("live/ca.crt") == office.read("ours/ca.crt corp/ca.crt"));
    office.openssl("verify -CAfile corp/ca.crt live/node.crt live/client.app.crt");
}
