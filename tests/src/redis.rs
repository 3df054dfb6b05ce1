//! A real Redis, or one of its kin, and keys to copy from it.

use crate::conversation::{converse, play};
use crate::node::{PATIENCE, free_address};
use crate::resp::{Client, Reply};
use crate::wait::until_true;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// More than one page of an import.
pub const LARGE: usize = 1_100;

/// A running server, which is killed when this is dropped.
pub struct Redis {
    /// Where it listens.
    pub address: SocketAddr,
    command: Command,
    /// Its process.
    pub child: Child,
    _folder: TempDir,
}

impl Redis {
    /// Starts `redis-server` with these flags.
    pub fn start(flags: &[&str]) -> Redis {
        Redis::start_program("redis-server", flags)
    }

    /// The same for another program that takes the flags of Redis.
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

    /// Kills it, and starts it again.
    pub fn restart(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.child = self.command.spawn().unwrap();
        self.wait_listening();
    }

    /// Sends a command, and returns the text of its answer.
    pub fn text(&self, command: &str) -> String {
        self.client().ask(&command.split(' ').collect::<Vec<_>>()).unwrap().text().unwrap()
    }

    /// Ends the connection on which it reports changes.
    pub fn cut_tracking(&self) {
        converse(&mut self.client(), "CLIENT KILL TYPE pubsub => 1");
    }

    /// A connection to it.
    pub fn client(&self) -> Client {
        Client::connect(self.address, PATIENCE).unwrap()
    }

    /// Its address, as `kvorum import` takes it.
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

/// Runs a script without keys that returns nothing.
pub fn script(client: &mut Client, text: &str) {
    assert_eq!(client.ask(&["EVAL", text, "0"]).unwrap(), Reply::Null);
}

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
