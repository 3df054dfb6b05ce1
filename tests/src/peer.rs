//! Speaks to the peer port as a released node does.

use crate::node::{Node, PATIENCE};
use kvorum_core::message::Frame;
use std::io::Write;
use std::net::TcpStream;

/// The hello of a node without a cluster, as a released commit writes it. That of protocol 1 has no `newest`.
pub fn released_hello(name: &str, store: u64, newest: Option<u8>) -> Vec<u8> {
    let oldest = newest.filter(|newest| *newest >= 5).map_or(1, |newest| (newest - 1).max(5));
    let (oldest, lineage_and_member) = ([oldest, 0], [0; 12]);
    let newest = newest.map_or(Vec::new(), |newest| vec![newest, 0]);
    let name = [&[name.len() as u8], name.as_bytes()].concat();
    frame(&[&b"KVOR"[..], &oldest, &lineage_and_member, &store.to_le_bytes(), &name, &newest].concat())
}

/// Connects to the peer port, and sends these bytes.
pub fn say_to(node: &Node, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(node.peer).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

/// Wraps a payload in a frame of the peer protocol.
pub fn frame(payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    Frame::encode(&mut bytes, 0, |bytes| bytes.extend_from_slice(payload));
    bytes
}
