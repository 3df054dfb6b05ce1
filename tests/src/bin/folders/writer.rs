//! A client that writes, and notes what must be there afterwards.

use crate::site::done;
use kvorum_tests::folders::{Held, Place, Row, Text, User, ask, series_pair};
use kvorum_tests::node::Node;
use kvorum_tests::resp::{Client, Reply};

/// In the year 2999: no test outlives it.
pub const FAR_MS: u64 = 32_472_144_000_123;
/// The user with all rights.
const ROOT: (&str, &str) = ("root", "root-password");

fn list(items: &[&str]) -> Vec<String> {
    items.iter().map(|item| item.to_string()).collect()
}

fn user(name: &str, passwords: &[&str], refused: &[&str]) -> User {
    User { user: name.into(), passwords: list(passwords), refused: list(refused), ..User::default() }
}

pub struct Writer {
    pub client: Client,
    /// The one that `client` has selected.
    keyspace: u8,
    pub held: Held,
}

impl Writer {
    pub fn at(node: &Node) -> Writer {
        let mut held = Held::default();
        held.note_keyspaces(node);
        Writer { client: node.client(), keyspace: 0, held }
    }
    /// Goes on through another node.
    pub fn move_to(&mut self, node: &Node) {
        self.client = self.held.client(node, self.keyspace);
    }
    pub fn select(&mut self, keyspace: u8) {
        self.say(&format!("SELECT {keyspace}"));
        self.keyspace = keyspace;
    }
    pub fn note(&mut self, row: Row) {
        self.held.rows.entry(self.keyspace).or_default().push(row);
    }

    /// Takes all keys of the selected keyspace off the list.
    pub fn forget_keys(&mut self) {
        self.held.rows.remove(&self.keyspace);
    }

    pub fn ask(&mut self, args: &[&[u8]]) -> Reply {
        let reply = ask(&mut self.client, args);
        assert!(reply.error().is_empty(), "{}", reply.error());
        reply
    }
    /// Sends commands that have blanks between their words and `; ` between them.
    pub fn say(&mut self, commands: &str) {
        for command in commands.split("; ") {
            self.ask(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        }
    }
    pub fn set(&mut self, key: Text, value: Text, ends_at_ms: Option<u64>) {
        let (name, bytes) = (key.bytes(), value.bytes());
        match ends_at_ms {
            None => self.ask(&[b"SET", &name, &bytes]),
            Some(at) => self.ask(&[b"SET", &name, &bytes, b"PXAT", at.to_string().as_bytes()]),
        };
        self.note(Row::Value { key, value, ends_at_ms });
    }
    pub fn gone(&mut self, key: &str, gone: &str, last: &[&[u8]]) {
        self.ask(&[b"SET", key.as_bytes(), b"was here"]);
        self.ask(last);
        self.note(Row::Gone { key: key.into(), gone: gone.into() });
    }
    /// Keys and values of all kinds, ends and deletions; `tag` keeps two such sets apart.
    pub fn all_kinds(&mut self, tag: &str) {
        let named = |name: &str| Text::Plain(format!("{tag}{name}"));
        self.set(named("fruit"), "apple".into(), None);
        self.set(named("empty value"), "".into(), None);
        self.set(named("서울"), "대한민국의 수도".into(), None);
        self.set(named("number"), "42".into(), None);
        self.set(named("line\r\nbreak"), "a\r\nb\0c".into(), None);
        self.set(named("long value"), Text::Repeated { repeat: "0123456789 ".into(), times: 20_000 }, None);
        self.set(named("ends in 2999"), "late".into(), Some(FAR_MS));
        let every: String = (0..=255).map(|byte| format!("{byte:02x}")).collect();
        let key = tag.bytes().map(|byte| format!("{byte:02x}")).collect::<String>() + "ff00fe0d0a";
        self.set(Text::Hex { hex: key }, Text::Hex { hex: every }, None);
        let key = format!("{tag}kept");
        self.set(key.as_str().into(), "for ever".into(), None);
        self.ask(&[b"EXPIRE", key.as_bytes(), b"100"]);
        self.ask(&[b"PERSIST", key.as_bytes()]);
        let key = format!("{tag}given an end");
        self.set(key.as_str().into(), "later".into(), Some(FAR_MS + 1));
        self.ask(&[b"PEXPIREAT", key.as_bytes(), (FAR_MS + 2).to_string().as_bytes()]);
        let Some(Row::Value { ends_at_ms, .. }) = self.held.rows.entry(self.keyspace).or_default().last_mut()
        else {
            unreachable!("it was just set")
        };
        *ends_at_ms = Some(FAR_MS + 2);
        let (deleted, past, soon) =
            (format!("{tag}deleted"), format!("{tag}ended"), format!("{tag}ends soon"));
        self.gone(&deleted, "deleted", &[b"DEL", deleted.as_bytes()]);
        self.gone(&past, "given an end in the past", &[b"PEXPIREAT", past.as_bytes(), b"1000"]);
        self.gone(&soon, "written to end after a moment", &[b"PSETEX", soon.as_bytes(), b"50", b"short"]);
    }
    /// Values that were written without having seen each other. Needs `--resolve siblings`.
    pub fn siblings(&mut self, key: &str, values: &[&str]) {
        self.ask(&[b"SET", key.as_bytes(), b"first"]);
        let seen = self.ask(&[b"KV.GET", key.as_bytes(), b"WITHCONTEXT"]);
        let context = seen.field("context").and_then(Reply::text).expect("a context");
        for value in values {
            self.ask(&[b"KV.PUT", key.as_bytes(), value.as_bytes(), b"CONTEXT", context.as_bytes()]);
        }
        // Beside them lies a deletion that had seen no more than they.
        self.ask(&[b"KV.DEL", key.as_bytes(), b"CONTEXT", context.as_bytes()]);
        self.note(Row::Siblings {
            key: key.into(),
            values: values.iter().copied().map(Text::from).collect(),
        });
    }
    /// Writes a series again and again, all keys in each round.
    pub fn series(&mut self, series: &str, count: usize, rounds: usize, value_bytes: usize) {
        for round in 1..=rounds {
            for number in 0..count {
                let (key, value) = series_pair(series, number, round, value_bytes);
                self.client.push(&[b"SET", key.as_bytes(), &value]);
            }
            self.client.flush().expect("the node takes commands");
            (0..count)
                .for_each(|_| assert_eq!(self.client.receive().expect("the node answers"), Reply::ok()));
        }
        self.note(Row::Series { series: series.into(), count, in_doubt: 0, round: rounds, value_bytes });
    }
    /// Sends a series, waits for half of the answers, and does `kill`.
    pub fn series_cut_off(&mut self, series: &str, kill: impl FnOnce()) {
        let (sent, count, value_bytes) = (600, 300, 200);
        for number in 0..sent {
            let (key, value) = series_pair(series, number, 1, value_bytes);
            self.client.push(&[b"SET", key.as_bytes(), &value]);
        }
        self.client.flush().expect("the node takes commands");
        (0..count).for_each(|_| assert_eq!(self.client.receive().expect("the node answers"), Reply::ok()));
        kill();
        let in_doubt = sent - count;
        self.note(Row::Series { series: series.into(), count, in_doubt, round: 1, value_bytes });
    }
    /// What only a strong keyspace can do: counters, locks, transactions and scripts. Each key begins with `tag`.
    pub fn strong_kinds(&mut self, tag: &str) {
        let far = FAR_MS.to_string();
        let run = |writer: &mut Writer, name: &str, commands: &str| {
            let key = format!("{tag}{name}");
            writer.say(
                &commands
                    .replace("KEY ", &format!("{key} "))
                    .replace("KEY;", &format!("{key};"))
                    .replace("FAR", &far),
            );
            Text::Plain(key)
        };
        for (name, commands, counted) in [
            ("visits", "INCR KEY; INCR KEY; INCRBY KEY 40", 42),
            ("debt", "DECR KEY; DECRBY KEY 9000000000", -9_000_000_001),
            ("counted-again", "INCRBY KEY 7; DEL KEY; INCRBY KEY 1", 1),
            ("by-multi", "MULTI; SET KEY 10; INCR KEY; INCRBY KEY 5; EXEC", 16),
            (
                "by-script",
                "SET KEY 6; EVAL return(redis.call('incrby',KEYS[1],redis.call('get',KEYS[1]))) 1 KEY x",
                12,
            ),
        ] {
            let key = run(self, name, commands);
            self.note(Row::Counter { key, counted });
        }
        for (name, commands, value, ends_at_ms) in [
            ("lock", "SET KEY first NX PXAT FAR; SET KEY second NX", "first", Some(FAR_MS)),
            ("price", "INCRBYFLOAT KEY 10.5; INCRBYFLOAT KEY 0.25", "10.75", None),
            ("appended", "APPEND KEY one; APPEND KEY -two; SETRANGE KEY 0 ONE", "ONE-two", None),
            ("limit", "MULTI; INCR KEY; PEXPIREAT KEY FAR; EXEC; INCRBY KEY 2", "3", Some(FAR_MS)),
            ("watched", "SET KEY a; WATCH KEY; MULTI; APPEND KEY b; EXEC", "ab", None),
            ("discarded", "SET KEY a; MULTI; APPEND KEY b; DISCARD", "a", None),
            (
                "leased",
                "EVAL redis.call('set',KEYS[1],'mine','pxat',ARGV[1]) 1 KEY FAR",
                "mine",
                Some(FAR_MS),
            ),
        ] {
            let key = run(self, name, commands);
            self.note(Row::Value { key, value: value.into(), ends_at_ms });
        }
        for (name, commands, gone) in [
            ("taken", "SET KEY a; GETDEL KEY; EXISTS KEY x", "taken by GETDEL"),
            ("dropped", "SET KEY a; MULTI; APPEND KEY b; DEL KEY; EXEC", "deleted in a transaction"),
            ("released", "SET KEY a; EVAL redis.call('del',KEYS[1]) 1 KEY x", "deleted by a script"),
            ("never", "SET KEY a XX", "only asked for"),
        ] {
            let key = run(self, name, commands);
            self.note(Row::Gone { key, gone: gone.into() });
        }
        // The commands of a transaction about several keys.
        self.say(&format!("MULTI; SET {tag}from 70; SET {tag}to 30; EXEC"));
        for (name, counted) in [("from", 70), ("to", 30)] {
            self.note(Row::Counter { key: Text::Plain(format!("{tag}{name}")), counted });
        }
    }
    /// Strong keys of all kinds, without a hash tag and with one that they share.
    pub fn strong_keys(&mut self, tag: &str) {
        self.all_kinds(tag);
        self.strong_kinds(tag);
        self.strong_kinds(&format!("{tag}{{cart}}:"));
        // An empty tag is none, and of two the first one counts.
        for name in ["{}empty", "{cart}{other}", "{unclosed", "{서울}"] {
            self.set(Text::Plain(format!("{tag}{name}")), name.into(), None);
        }
    }
    /// A transaction about keys of different slots. Needs a single keyspace.
    pub fn across_slots(&mut self) {
        self.say(
            "MULTI; SET payer 100; DECRBY payer 30; INCRBY payee 30; EXEC; EVAL return(1) 2 payer payee",
        );
        self.note(Row::Counter { key: "payer".into(), counted: 70 });
        self.note(Row::Counter { key: "payee".into(), counted: 30 });
    }
    /// Runs `kvorum keyspace` with each of these lines.
    pub fn keyspaces(&mut self, node: &Node, commands: &[&str]) {
        for command in commands {
            done(node, &format!("keyspace {command}"));
        }
        self.held.note_keyspaces(node);
    }
    /// Makes users of all kinds.
    pub fn users(&mut self) {
        self.say(&format!("ACL SETUSER {} on >{} ~* +@all", ROOT.0, ROOT.1));
        self.say("ACL SETUSER shop on >former >first >second ~cart:* %R~price:* %W~log:* +@all -@dangerous -strlen +info");
        self.say("ACL SETUSER shop <former");
        // The SHA-256 of `password`.
        self.say("ACL SETUSER 손님 on #5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8 ~* +@read +config|get");
        self.say("ACL SETUSER probe on nopass +ping");
        self.say("ACL SETUSER disabled on >its-password ~* +@all; ACL SETUSER disabled off");
        self.say("ACL SETUSER deleted on >its-password ~* +@all; ACL DELUSER deleted");
        self.held.users = vec![
            User { may: list(&["GET fruit", "ACL LIST"]), ..user(ROOT.0, &[ROOT.1], &["first"]) },
            User {
                may: list(&["GET cart:1", "DEL cart:1", "GET price:1", "DEL log:1", "INFO server"]),
                may_not: list(&[
                    "GET fruit",
                    "DEL price:1",
                    "GET log:1",
                    "STRLEN cart:1",
                    "FLUSHALL",
                    "ACL LIST",
                ]),
                ..user("shop", &["first", "second"], &["former"])
            },
            User {
                may: list(&["GET fruit", "CONFIG GET port"]),
                may_not: list(&["SET fruit pear", "CONFIG SET loglevel debug"]),
                ..user("손님", &["password"], &["Password"])
            },
            User { may: list(&["PING"]), may_not: list(&["GET fruit"]), ..user("probe", &["anything"], &[]) },
            user("disabled", &[], &["its-password"]),
            User { is_deleted: true, ..user("deleted", &[], &["its-password"]) },
        ];
    }
    /// Adds users with rules about channels to those of [`Writer::users`].
    pub fn channel_users(&mut self) {
        let cases: [(&str, &str, &[&str], &[&str]); 3] = [
            (
                "reporter",
                "&former resetchannels &news.* &서울 +@pubsub",
                &["PUBLISH news.today hello", "PUBLISH 서울 hello", "SPUBLISH news.today hello"],
                &["PUBLISH former hello", "SUBSCRIBE sports", "PSUBSCRIBE news.t*"],
            ),
            ("announcer", "allchannels +publish", &["PUBLISH anything hello"], &["GET fruit"]),
            // A user of format 1 with these commands and keys has all channels.
            ("silent", "~* +@all resetchannels", &["GET fruit"], &["PUBLISH news.today hello"]),
        ];
        for (name, rules, may, may_not) in cases {
            self.say(&format!("ACL SETUSER {name} on >its-password {rules}"));
            self.held.users.push(User {
                may: list(may),
                may_not: list(may_not),
                ..user(name, &["its-password"], &[])
            });
        }
    }
    /// Lets nobody in without a login. Needs [`Writer::users`].
    pub fn require_login(&mut self) {
        self.say(&format!("AUTH {} {}; ACL SETUSER default off", ROOT.0, ROOT.1));
        self.held.about.login = Some((ROOT.0.into(), ROOT.1.into()));
    }
    pub fn held(mut self, story: &str, nodes: &[Node]) -> Held {
        self.held.about.story = story.into();
        self.held.about.nodes = nodes.iter().map(Place::of).collect();
        self.held
    }
}
