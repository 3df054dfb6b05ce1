//! The peer messages of released builds keep their bytes and their meaning.
//!
//! `tests/data/protocol-3.txt` has two lines for each message: what it says, and the bytes that commit 8a31f71 sends for it.
//! The bytes never change. If a type gets another name or field, `REWRITE=1` rewrites the first lines: read the diff.

use kvorum_core::message::{Frame, Hello, PeerMessage, split_frame};
use kvorum_tests::folders::Text;
use std::fs;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data/protocol-3.txt");

/// What a frame says, and the frame that this build makes of that.
fn read_and_write(bytes: &[u8]) -> (String, Vec<u8>) {
    let (frame, used) = split_frame(bytes).unwrap().unwrap();
    assert_eq!(used, bytes.len());
    let (id, mut again) = (frame.message_id, Vec::new());
    if frame.payload.starts_with(b"KVOR") {
        let hello = Hello::decode(frame.payload).unwrap();
        Frame::encode(&mut again, id, |bytes| hello.encode(bytes));
        return (format!("{id}: {hello:?}"), again);
    }
    let message = PeerMessage::decode(frame.payload).unwrap();
    Frame::encode(&mut again, id, |bytes| message.encode(bytes));
    (format!("{id}, since protocol {}: {message:?}", message.protocol()), again)
}

#[test]
fn messages_of_protocol_3_are_read_and_written_as_before() {
    let text = fs::read_to_string(PATH).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 2 * 114, "no message is dropped from the file");
    let is_rewriting = std::env::var_os("REWRITE").is_some();
    let mut rewritten = String::new();
    for pair in lines.chunks(2) {
        let bytes = Text::Hex { hex: pair[1].into() }.bytes();
        let (meaning, again) = read_and_write(&bytes);
        assert_eq!(again, bytes, "{}", pair[0]);
        if !is_rewriting {
            assert_eq!(meaning, pair[0]);
        }
        rewritten += &format!("{meaning}\n{}\n", pair[1]);
    }
    if is_rewriting {
        fs::write(PATH, rewritten).unwrap();
    }
}
