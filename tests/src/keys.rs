//! The keys `k0`, `k1` and so on, written and read in pipelines.

use crate::node::{Node, PATIENCE};
use crate::resp::Reply;
use crate::wait::until;

/// Sends `command` with each of `count` keys as its first argument to one database, and returns the replies.
pub fn for_keys(node: &Node, database: u8, count: usize, command: &[&str]) -> Vec<Reply> {
    let mut client = node.client();
    assert_eq!(client.ask(&["SELECT", &database.to_string()]).expect("a reply"), Reply::ok());
    for key in (0..count).map(|number| format!("k{number}")) {
        let (name, rest) = command.split_first().expect("a command");
        let words = [*name, &key].into_iter().chain(rest.iter().copied());
        client.push(&words.map(str::as_bytes).collect::<Vec<_>>());
    }
    client.flush().expect("the node reads");
    (0..count).map(|_| client.receive().expect("a reply")).collect()
}

/// Repeats a command that does no harm twice until all keys give `wanted`.
pub fn until_all(node: &Node, database: u8, count: usize, command: &[&str], wanted: &Reply) {
    until(
        PATIENCE,
        &format!("{command:?} in database {database} through {} gives {wanted:?}", node.name),
        || {
            let replies = for_keys(node, database, count, command);
            let others: Vec<&Reply> = replies.iter().filter(|reply| *reply != wanted).collect();
            others
                .first()
                .map_or(Ok(()), |first| Err(format!("{} other replies, the first {first:?}", others.len())))
        },
    );
}

/// How many keys [`set`] writes and [`expect`] reads.
pub const KEYS: usize = 200;

/// Sets all of them, in databases 0 and 1.
pub fn set(node: &Node, value: &str) {
    (0..2).for_each(|database| until_all(node, database, KEYS, &["SET", value], &Reply::ok()));
}

/// Waits until all of them have this value, in databases 0 and 1.
pub fn expect(node: &Node, value: &Reply) {
    (0..2).for_each(|database| until_all(node, database, KEYS, &["GET"], value));
}
