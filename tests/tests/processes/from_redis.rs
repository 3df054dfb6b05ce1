//! `kvorum import redis://…`, from real servers that the tests start: Debian's `redis-server`.

use crate::access::certificates;
use crate::journals::{client, converse};
use crate::stock_clients::root;
use crate::users::play;
use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, free_address, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use rustix::process::{Pid, Signal, kill_process};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

pub const FLAGS: [&str; 4] = ["--partitions", "64", "--durability", "interval"];

pub struct Redis {
    pub address: SocketAddr,
    command: Command,
    child: Child,
    _folder: TempDir,
}

impl Redis {
    pub fn start(flags: &[&str]) -> Redis {
        Redis::start_program("redis-server", flags)
    }
    pub fn start_program(program: &str, flags: &[&str]) -> Redis {
        let (address, mut command) = (free_address(), Command::new(program));
        command
            .args(["--bind", "127.0.0.1", "--save", "", "--port", &address.port().to_string()])
            .args(flags);
        Redis::spawn(command, address, tempfile::tempdir().unwrap())
    }
    /// A server that needs a file of settings, whose name goes between the two lists of arguments.
    pub fn with_settings(program: &[&str], settings: &str, flags: &[&str]) -> Redis {
        let (address, folder, mut command) =
            (free_address(), tempfile::tempdir().unwrap(), Command::new(program[0]));
        let text =
            format!("bind 127.0.0.1\nport {}\ndir {}\n{settings}\n", address.port(), folder.path().display());
        std::fs::write(folder.path().join("settings"), text).unwrap();
        command.args(&program[1..]).arg("settings").args(flags);
        Redis::spawn(command, address, folder)
    }
    fn spawn(mut command: Command, address: SocketAddr, folder: TempDir) -> Redis {
        let child = command.current_dir(&folder).stdout(Stdio::null()).spawn().unwrap();
        let redis = Redis { address, command, child, _folder: folder };
        redis.wait_listening();
        redis
    }
    fn wait_listening(&self) {
        until_true(PATIENCE, "Redis listens", || Client::connect(self.address, PATIENCE).is_ok());
    }
    /// A cluster of `count` masters, of which the first three share the slots.
    pub fn cluster(program: &str, count: usize, flags: &[&str]) -> Vec<Redis> {
        let mut masters: Vec<Redis> = Vec::new();
        for index in 0..count {
            let bus = free_address().port().to_string();
            let new = Redis::start_program(
                program,
                &[&["--cluster-enabled", "yes", "--cluster-port", &bus], flags].concat(),
            );
            play(&mut new.client(), &format!("CLUSTER SET-CONFIG-EPOCH {}", index + 1));
            if let Some(range) = ["0 5460", "5461 10922", "10923 16383"].get(index) {
                play(&mut new.client(), &format!("CLUSTER ADDSLOTSRANGE {range}"));
            }
            for old in &masters {
                play(&mut old.client(), &format!("CLUSTER MEET 127.0.0.1 {} {bus}", new.address.port()));
            }
            masters.push(new);
        }
        let is_formed = |master: &Redis| {
            master.text("CLUSTER INFO").contains("cluster_state:ok")
                && master.text("CLUSTER NODES").matches("master").count() == count
        };
        until_true(PATIENCE, "the cluster has formed", || masters.iter().all(is_formed));
        masters
    }
    pub fn restart(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.child = self.command.spawn().unwrap();
        self.wait_listening();
    }
    pub fn text(&self, command: &str) -> String {
        self.client().ask(&command.split(' ').collect::<Vec<_>>()).unwrap().text().unwrap()
    }
    /// Ends the connection on which it reports changes.
    pub fn cut_tracking(&self) {
        converse(&mut self.client(), "CLIENT KILL TYPE pubsub => 1");
    }
    pub fn client(&self) -> Client {
        Client::connect(self.address, PATIENCE).unwrap()
    }
    pub fn url(&self) -> String {
        format!("redis://{}", self.address)
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

/// Writes the strings and sets `k0` to `k299` to a database of a cluster.
pub fn fill(masters: &[Redis], database: u8) {
    for mut client in masters.iter().map(Redis::client) {
        play(&mut client, &format!("SELECT {database}"));
        for number in 0..300 {
            let reply = client.ask(&[["SET", "SADD"][number % 2], &format!("k{number}"), "v"]).unwrap();
            assert!(reply.error().is_empty() || reply.error().starts_with("MOVED"), "{reply:?}");
        }
    }
}

/// Begins to move the slot of `{b}` from the first master to the last one, with these keys. Returns the command that ends the move.
pub fn begin_move(masters: &[Redis], keys: &str) -> String {
    let (from, to) = (&masters[0], &masters[masters.len() - 1]);
    let [from_id, to_id] = [from, to].map(|master| master.text("CLUSTER MYID"));
    play(&mut to.client(), &format!("CLUSTER SETSLOT 3300 IMPORTING {from_id}"));
    play(&mut from.client(), &format!("CLUSTER SETSLOT 3300 MIGRATING {to_id}"));
    converse(
        &mut from.client(),
        &format!("MIGRATE 127.0.0.1 {}  0 30000 KEYS {keys} => OK", to.address.port()),
    );
    format!("CLUSTER SETSLOT 3300 NODE {to_id}")
}

/// The path of a server that `tests/tools/need.sh` gets if it can.
pub fn optional_program(name: &str, program: &str) -> Option<String> {
    let path = root().join(format!(".tools/{name}/bin/{program}"));
    if !path.exists() {
        say(format!("SKIPPED: `tests/tools/need.sh {name}` has not got {program}"));
    }
    path.exists().then(|| path.display().to_string())
}

/// Runs the command, and checks its status and that it says all these texts.
#[track_caller]
pub fn import(url: &str, node: &Node, flags: &[&str], status: i32, texts: &[&str]) -> String {
    let output = kvorum(&[&["import", url, "--admin", &node.url()], flags].concat());
    let said = complaint(&output);
    assert!(
        output.status.code() == Some(status) && texts.iter().all(|text| said.contains(text)),
        "{output:?}"
    );
    said
}

pub fn script(client: &mut Client, text: &str) {
    assert_eq!(client.ask(&["EVAL", text, "0"]).unwrap(), Reply::Null);
}

/// More than one page of an import.
const LARGE: usize = 1_100;

/// Writes small and large keys of every type, with binary names and elements, to a Redis or a `--single` keyspace.
pub fn write_all_types(client: &mut Client) {
    for size in [3, LARGE] {
        let head = format!(
            r"local size = {size} local function key(kind) return '{{' .. kind .. size .. '}}\0\255' end"
        );
        // Short scripts, for their time is limited.
        for first in (1..=size).step_by(20) {
            let elements = r"
                local word = i .. '\0\200\r\n' .. string.rep('x', i % 200)
                redis.call('RPUSH', key('list'), word, 'twice', 'twice')
                redis.call('SADD', key('set'), word)
                redis.call('HSET', key('hash'), word, i)
                redis.call('ZADD', key('zset'), i / 3, word)
                redis.call('XADD', key('stream'), i .. '-1', word, i, 'f', '')";
            script(client, &format!("{head} for i = {first}, {} do {elements} end", size.min(first + 19)));
        }
        let rest = r"
            redis.call('ZADD', key('zset'), '-inf', 'least', 'inf', 'most')
            redis.call('XDEL', key('stream'), size .. '-1')
            redis.call('PEXPIREAT', key('hash'), 4000000000123)
            redis.call('SET', key('string'), string.rep('\1\254', size * 100), 'PXAT', 4000000000456)";
        script(client, &format!("{head} {rest}"));
    }
    script(client, "redis.call('XADD', 'emptied', 'MAXLEN', 0, '7-7', 'f', 'v') redis.call('SET', '', '')");
}

/// What a client sees of the keys of [`write_all_types`]. It does not rest on `--verify`.
pub fn all_types_in(client: &mut Client) -> Vec<Reply> {
    let mut replies = Vec::new();
    for size in [3, LARGE] {
        for (kind, command) in [
            ("list", "LRANGE 0 -1"),
            ("set", "SMEMBERS"),
            ("hash", "HGETALL"),
            ("zset", "ZRANGE 0 -1 WITHSCORES"),
            ("stream", "XRANGE - +"),
            ("string", "GET"),
        ] {
            let key = [format!("{{{kind}{size}}}").as_bytes(), b"\0\xff"].concat();
            let mut words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
            words.insert(1, &key);
            let reply = client.ask_bytes(&words).unwrap();
            let mut items: Vec<&[Reply]> = reply.items().chunks(if kind == "set" { 1 } else { 2 }).collect();
            items.sort_by_key(|item| format!("{item:?}"));
            // Versions of Redis print scores with different numbers of digits.
            let score = |pair: &[Reply]| {
                Reply::bulk(&format!("{:?} {}", pair[0], pair[1].text().unwrap().parse::<f64>().unwrap()))
            };
            replies.push(match kind {
                "set" | "hash" => Reply::Array(items.concat()),
                "zset" => Reply::Array(reply.items().chunks(2).map(score).collect()),
                _ => reply.clone(),
            });
            assert!(reply.items().len() >= size - 1 || kind == "string", "{kind}: {reply:?}");
            replies.push(client.ask_bytes(&[b"PEXPIRETIME", &key]).unwrap());
        }
    }
    for words in [&["GET", ""][..], &["TYPE", "emptied"], &["XADD", "emptied", "7-7", "f", "v"], &["DBSIZE"]]
    {
        replies.push(client.ask(words).unwrap());
    }
    replies
}

#[test]
fn hyperloglogs_and_geo_sets_answer_the_same_after_an_import() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (mut source, mut target) = (redis.client(), client(&cluster[0], "1"));
    script(
        &mut source,
        "for i = 1, 50000 do redis.call('PFADD', i % 99 == 0 and '{h}sparse' or '{h}dense', i) end",
    );
    script(
        &mut source,
        "for i = 1, 1200 do redis.call('GEOADD', 'geo', 9 + i / 701, 48 + i * i % 997 / 500, i) end",
    );
    play(&mut source, "PFMERGE {h}cached {h}dense\nPFCOUNT {h}cached");
    import(&redis.url(), &cluster[0], &["--keyspace", "1"], 0, &["4 keys copied"]);
    let mut compare = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let reply = target.ask(&words).unwrap();
        assert!(reply.error().is_empty() && reply == source.ask(&words).unwrap(), "{line}: {reply:?}");
    };
    let new: Vec<String> = (0..50).map(|number| format!("new-element-{number}")).collect();
    for key in ["{h}sparse", "{h}dense", "{h}cached"] {
        compare(&format!("PFCOUNT {key} {{h}}sparse"));
        compare(&format!("PFADD {key} {}", new.join(" ")));
        // With equal bytes, Redis can count what Kvorum has written.
        compare(&format!("GET {key}"));
        compare(&format!("PFCOUNT {key}"));
    }
    compare("GEOHASH geo 1 1200");
    compare("GEODIST geo 1 1200");
    compare("GEOSEARCH geo FROMMEMBER 600 BYRADIUS 30 km ASC WITHDIST WITHHASH");
}

#[test]
fn all_types_are_imported_and_every_difference_is_found() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(3, &FLAGS));
    let (mut source, mut target, node) = (redis.client(), client(&cluster[1], "1"), &cluster[0]);
    write_all_types(&mut source);
    // This user can change nothing.
    play(&mut source, "ACL SETUSER reader on >p@ss/word ~* +@read +@connection +time");
    let url = format!("redis://reader:p%40ss%2Fword@{}", redis.address);
    let (strong, verify) = (["--keyspace", "1"], ["--keyspace", "1", "--verify"]);
    import(&url, node, &verify, 1, &["14 keys: missing in the cluster"]);
    for _ in 0..2 {
        import(&url, node, &strong, 0, &["14 keys copied"]);
        assert!(all_types_in(&mut target) == all_types_in(&mut source));
    }
    import(&url, node, &verify, 0, &["equal: 14 keys"]);

    for (change, found) in [
        (r"'LSET', '{list1100}\0\255', 3000, 'other'", "the elements differ"),
        (r"'ZINCRBY', '{zset1100}\0\255', 1e-9, '200\0\200\r\n'", "the elements differ"),
        (r"'HINCRBY', '{hash3}\0\255', '1\0\200\r\nx', 1", "the elements differ"),
        (r"'SADD', '{set1100}\0\255', 'more'", "the numbers of elements differ"),
        (r"'PERSIST', '{hash1100}\0\255'", "the expiry times differ"),
        ("'XSETID', 'emptied', '8-0'", "the last ids differ"),
        ("'APPEND', '', 'x'", "the values differ"),
        ("'SET', 'emptied', 'x'", "the types differ"),
    ] {
        script(&mut source, &format!("redis.call({change})"));
        import(&url, node, &verify, 1, &["differ in 1 key:", found]);
        import(&url, node, &strong, 0, &[]);
    }
    converse(&mut source, "DEL emptied => 1");
    import(&url, node, &verify, 1, &["1 key: only in the cluster: \"emptied\""]);
    import(&url, node, &[&verify[..], &["--match", "{*"]].concat(), 0, &["equal: 12 keys"]);
}

#[test]
fn what_cannot_be_imported_is_counted_and_named() {
    let (redis, cluster) = (Redis::start(&["--requirepass", "s3cret"]), Cluster::start(1, &FLAGS));
    let (mut source, node) = (redis.client(), &cluster[0]);
    converse(
        &mut source,
        "AUTH s3cret => OK
         SET a:plain 1 => OK
         RPUSH a:jobs 1 => 1
         XADD events 1-1 f v => 1-1
         XGROUP CREATE events workers 0 => OK
         SELECT 3 => OK
         SET elsewhere 3 => OK
         SELECT 0 => OK",
    );
    let [url, wrong] =
        ["s3cret", "mistyped"].map(|password| format!("redis://:{password}@{}", redis.address));
    import(&redis.url(), node, &[], 1, &["nothing was imported", "wants a password"]);
    let said = import(&wrong, node, &[], 1, &["nothing was imported", "refuses the user or the password"]);
    assert!(!said.contains("mistyped"), "{said}");
    assert!(!import(&format!("{url}/x"), node, &[], 2, &["give the source as"]).contains("s3cret"));
    import(&format!("redis://{}", free_address()), node, &[], 1, &["nothing was imported", "refused"]);
    import(&format!("redis://{}/1", node.listen), node, &["--keyspace", "1"], 1, &["copied into itself"]);
    import(&url, node, &["--keyspace", "9"], 1, &["there is no keyspace 9"]);
    let orphan = Redis::start(&["--replicaof", "127.0.0.1", &free_address().port().to_string()]);
    import(&orphan.url(), node, &["--verify"], 1, &["has lost its master"]);

    import(
        &url,
        node,
        &["--match", "a:*"],
        3,
        &["1 key copied", "1 key: type list", "strong keyspace", "\"a:jobs\""],
    );
    source.ask_bytes(&[b"RPUSH", b"huge", &vec![b'x'; (16 << 20) + 1]]).unwrap();
    let texts = ["3 keys copied", "more than 16 MiB: \"huge\"", "database 3"];
    import(&url, node, &["--keyspace", "1"], 3, &texts);
    converse(&mut client(node, "1"), "XLEN events => 1\n DBSIZE => 3");
    import(&format!("{url}/3"), node, &[], 0, &["1 key copied"]);
    converse(&mut node.client(), "GET elsewhere => 3\n DBSIZE => 2");
}

#[test]
fn an_import_that_is_killed_or_loses_its_source_is_run_again_and_doubles_nothing() {
    const LENGTH: i64 = 100_000;
    let (mut redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (url, node, mut target) = (redis.url(), &cluster[0], client(&cluster[0], "1"));
    script(&mut redis.client(), &format!("for i = 1, {LENGTH} do redis.call('RPUSH', 'long', i) end"));
    // The command stands still most of the time, so it cannot end unseen.
    let halfway = |target: &mut Client| {
        target.ask(&["DEL", "long"]).unwrap();
        let mut command = Command::new(binary());
        let child = command
            .args(["import", &url, "--admin", &node.url(), "--keyspace", "1"])
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        until_true(PATIENCE, "a part of the list has arrived", || {
            kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(1));
            kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
            target.ask(&["LLEN", "long"]).unwrap() != Reply::Integer(0)
        });
        child
    };
    let mut killed = halfway(&mut target);
    killed.kill().unwrap();
    killed.wait().unwrap();
    import(&url, node, &["--keyspace", "1", "--verify"], 1, &["the numbers of elements differ: \"long\""]);
    import(&url, node, &["--keyspace", "1"], 0, &[]);
    assert_eq!(target.ask(&["LLEN", "long"]).unwrap(), Reply::Integer(LENGTH));
    import(&url, node, &["--keyspace", "1", "--verify"], 0, &[]);

    let orphaned = halfway(&mut target);
    redis.child.kill().unwrap();
    kill_process(Pid::from_child(&orphaned), Signal::CONT).unwrap();
    let output = orphaned.wait_with_output().unwrap();
    let texts = ["INCOMPLETE", "closed the connection", "in the middle of the list \"long\""];
    assert!(
        output.status.code() == Some(3) && texts.iter().all(|text| complaint(&output).contains(text)),
        "{output:?}"
    );
}

#[test]
fn a_redis_cluster_and_a_redis_with_tls_are_imported() {
    let cluster = Cluster::start(1, &FLAGS);
    let masters = Redis::cluster("redis-server", 3, &[]);
    fill(&masters, 0);
    import(&masters[1].url(), &cluster[0], &["--keyspace", "1"], 0, &["300 keys copied"]);
    converse(&mut client(&cluster[0], "1"), "DBSIZE => 300\n GET k0 => v\n SCARD k299 => 1");
    import(&masters[2].url(), &cluster[0], &["--keyspace", "1", "--verify"], 0, &["equal: 300 keys"]);

    let certs = certificates(cluster.root(), "theirs", "redis");
    let [ca, cert, key] = ["ca.crt", "node.crt", "node.key"].map(|file| format!("{certs}/{file}"));
    let port = free_address().port().to_string();
    let redis = Redis::start(&[
        "--tls-port",
        &port,
        "--tls-ca-cert-file",
        &ca,
        "--tls-cert-file",
        &cert,
        "--tls-key-file",
        &key,
    ]);
    converse(&mut redis.client(), "SET secret 1 => OK");
    let (url, flags) = (
        format!("rediss://127.0.0.1:{port}"),
        ["--source-ca", &ca, "--source-cert", &cert, "--source-key", &key],
    );
    import(&url.replace("rediss", "redis"), &cluster[0], &[], 1, &["use rediss://"]);
    let said = import(&url, &cluster[0], &[], 1, &["give --source-ca"]);
    assert!(!said.contains("use redis://"), "{said}");
    import(&url, &cluster[0], &flags[..2], 1, &["--source-cert"]);
    import(&url, &cluster[0], &flags, 0, &["1 key copied"]);
}
