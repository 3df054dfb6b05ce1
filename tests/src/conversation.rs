//! Redis commands written as lines of text, and checks of their answers.

use crate::node::{Node, PATIENCE};
use crate::resp::{Client, Reply};
use crate::wait::{until, until_true};

/// A script that increments its key. It has a tab for a space, because spaces separate the words of a command here.
pub const INCR: &str = "return\tredis.call('incr',KEYS[1])";

/// A client of a database that its node must already know.
pub fn strict_client(node: &Node, database: &str) -> Client {
    let mut client = node.client();
    assert_eq!(client.ask(&["SELECT", database]).unwrap(), Reply::ok());
    client
}

/// A client of a database, as soon as its node knows that.
pub fn client(node: &Node, database: &str) -> Client {
    select(node.client(), database)
}

/// Selects a database as soon as the client's node knows it.
pub fn select(mut client: Client, database: &str) -> Client {
    until_true(PATIENCE, "it knows the database", || {
        client.ask(&["SELECT", database]).unwrap() == Reply::ok()
    });
    client
}

/// Sends one command, whose words are separated by spaces.
pub fn ask(client: &mut Client, line: &str) -> Reply {
    client.ask(&line.split(' ').collect::<Vec<_>>()).unwrap()
}

/// Repeats a command until it is answered without an error.
pub fn ask_until_done(client: &mut Client, words: &[&[u8]]) -> Reply {
    let answered = || match client.ask_bytes(words).unwrap() {
        Reply::Error(why) => Err(why),
        reply => Ok(reply),
    };
    until(PATIENCE, "the command is done", answered).0
}

/// Sends each line. Behind ` -> ` stands the code of its error; a line without one must succeed.
#[track_caller]
pub fn play(client: &mut Client, script: &str) {
    for line in script.lines().map(str::trim) {
        let (command, code) = line.split_once(" -> ").unwrap_or((line, ""));
        let reply = ask(client, command);
        assert_eq!(reply.error().split(' ').next(), Some(code), "{line}: {reply:?}");
    }
}

/// Each line is a command, ` => ` and its answer. Scripts have `~` for spaces.
pub fn converse(client: &mut Client, lines: &str) {
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, wanted) = line.split_once(" => ").unwrap();
        let words: Vec<String> = command.split(' ').map(|word| word.replace('~', " ")).collect();
        let reply = client.ask(&words.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        assert_eq!(shown(&reply), wanted, "{command}: {reply:?}");
    }
}

/// A reply in one line, as `redis-cli` would show its parts.
pub fn shown(reply: &Reply) -> String {
    match reply {
        Reply::Error(text) => format!("-{}", text.split(' ').next().unwrap()),
        Reply::Integer(number) => number.to_string(),
        Reply::Array(items) => format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(" ")),
        other => other.text().unwrap_or_else(|| "nil".into()),
    }
}

/// Sends commands, one on each line, without waiting for their answers.
pub fn send(client: &mut Client, lines: &str) {
    send_all(client, &lines.lines().collect::<Vec<_>>());
}

/// The same for a list of lines.
pub fn send_all(client: &mut Client, lines: &[impl AsRef<str>]) {
    for line in lines {
        client.push(&line.as_ref().split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    client.flush().unwrap();
}

/// Sends all commands before it reads their answers.
pub fn pipeline(client: &mut Client, lines: &[impl AsRef<str>]) -> Vec<Reply> {
    send_all(client, lines);
    lines.iter().map(|_| client.receive().unwrap()).collect()
}

/// Reads the next answer, as [`shown`] writes it.
pub fn next(client: &mut Client) -> String {
    shown(&client.receive().unwrap())
}

/// A client that has become the `count`th blocked one of its node.
pub fn blocked(node: &Node, count: usize, commands: &str) -> Client {
    let mut client = client(node, "1");
    send(&mut client, commands);
    wait_blocked(node, count);
    client
}

/// Waits until the node has this many blocked clients.
pub fn wait_blocked(node: &Node, count: usize) {
    let mut client = node.client();
    until_true(PATIENCE, "so many clients are blocked", || {
        client
            .ask(&["INFO", "clients"])
            .unwrap()
            .text()
            .unwrap()
            .contains(&format!("blocked_clients:{count}\r\n"))
    });
}

/// The value of a line of `INFO`.
pub fn info(client: &mut Client, name: &str) -> String {
    line_of(client, &["INFO"], name).unwrap_or_else(|| panic!("INFO has no line {name}"))
}

/// The value of a line `name:value` in the answer to a command.
pub fn line_of(client: &mut Client, command: &[&str], name: &str) -> Option<String> {
    let text = client.ask(command).unwrap().text().unwrap();
    let mut lines = text.lines().filter_map(|line| line.split_once(':'));
    lines.find(|(known, _)| *known == name).map(|(_, value)| value.to_owned())
}
