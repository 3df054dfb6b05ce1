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
