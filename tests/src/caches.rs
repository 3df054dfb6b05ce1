//! Database 1 with the limits of a cache.

use crate::cluster::REDIS_MODE;
use crate::command_line::done;
use crate::conversation::{ask, play};
use crate::node::Node;
use crate::resp::Client;
use std::ops::Range;

/// Database 1 is single with the first flags, and sharded with the others.
pub const KINDS: [&[&str]; 2] = [&REDIS_MODE, &["--partitions", "64", "--memory", "64M", "--shards", "2"]];

/// Sets limits of database 1, and returns a client of it.
pub fn limit(node: &Node, flags: &[&str]) -> Client {
    done(&[&["keyspace", "alter", "1", "--admin", &node.url()], flags].concat());
    let mut client = node.client();
    play(&mut client, "SELECT 1");
    client
}

/// Writes keys in one pipeline, and returns the errors.
pub fn write(client: &mut Client, keys: Range<usize>, value: &[u8], options: &[&[u8]]) -> Vec<String> {
    keys.clone()
        .for_each(|key| client.push(&[&[b"SET", format!("k{key}").as_bytes(), value], options].concat()));
    client.flush().unwrap();
    keys.map(|_| client.receive().unwrap().error().to_owned()).filter(|error| !error.is_empty()).collect()
}

/// How many of these keys exist.
pub fn present(client: &mut Client, keys: Range<usize>) -> i64 {
    let keys: String = keys.map(|key| format!(" k{key}")).collect();
    ask(client, &format!("EXISTS{keys}")).integer().unwrap()
}

/// The answer to `DBSIZE`.
pub fn key_count(client: &mut Client) -> usize {
    ask(client, "DBSIZE").integer().unwrap() as usize
}
