//! Notes: what the two ends of a connection tell each other about the connection itself, the messages of pub/sub, and the
//! state of a member. They never reach the core.
//!
//! A note is the payload of a frame, as a message is, and its first byte tells them apart. Notes travel in both directions.

use super::Broadcast;
use crate::shared::access::{Challenge, Proof};
use crate::shared::member_states::{SentinelPort, StateUpdate};
use crate::shared::pubsub::{Count, Counts, Publication, Topic};
use bytes::Bytes;
use kvorum_core::base::{DecodeError, KeyspaceId, Reader, Writer};
use kvorum_core::data::KeyCount;
use kvorum_core::message::Frame;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

/// First bytes that are reserved for notes. On the wire: add, never change.
const TAGS: RangeInclusive<u8> = 40..=59;

/// One note.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// Follows the hello, in both directions.
    Location(Location),
    /// The sender receives this connection's messages, but its own do not arrive, for this reason.
    CannotAnswer(String),
    /// The sender drops this connection's messages until it gets a proof.
    Challenge(Challenge),
    /// The answer to that; `None` from a node that has no password.
    Proof(Option<Proof>),
    /// For the receiver's subscribers.
    Broadcast(Broadcast),
    /// Asks for [`Note::Confirmed`] with this number.
    Confirm(u64),
    /// The answer to that: the sender has taken in all notes before the question.
    Confirmed(u64),
    /// A part of the sender's state.
    State(StateUpdate),
    /// The sender has dropped such parts, because it did not know the receiver as a member. It wants the whole state.
    StateMissed,
}

/// Where the sender runs now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// A random number that the process drew at its start.
    pub process: u64,
    /// The peer address that it announces, which may be a name.
    pub advertised: String,
    /// What its peer port is bound to, which may be 0.0.0.0.
    pub listening: SocketAddr,
    /// Where it last heard other members from, by their stores.
    pub others: Vec<(u64, SocketAddr)>,
}

impl Note {
    /// Whether the payload of a frame is a note.
    #[inline]
    pub fn is_in(payload: &[u8]) -> bool {
        payload.first().is_some_and(|tag| TAGS.contains(tag))
    }
    /// Appends it as a frame.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        Frame::encode(bytes, 0, |bytes| {
            let mut w = Writer(bytes);
            match self {
                Note::Location(Location { process, advertised, listening, others }) => {
                    w.u8(40);
                    w.u64(*process);
                    w.bytes(advertised.as_bytes());
                    w.bytes(listening.to_string().as_bytes());
                    w.varint(others.len() as u64);
                    for (store, address) in others {
                        w.u64(*store);
                        w.bytes(address.to_string().as_bytes());
                    }
                }
                Note::CannotAnswer(why) => {
                    w.u8(41);
                    w.bytes(why.as_bytes());
                }
                Note::Challenge(Challenge { nonce, salts }) => {
                    w.u8(42);
                    w.raw(nonce);
                    w.varint(salts.len() as u64);
                    w.raw(salts.as_flattened());
                }
                Note::Proof(Some(proof)) => {
                    w.u8(43);
                    w.varint(proof.len() as u64);
                    w.raw(proof.as_flattened());
                }
                Note::Proof(None) => w.u8(44),
                Note::Broadcast(Broadcast::Message(publication)) => {
                    w.u8(45);
                    publication.encode(&mut w);
                }
                Note::Broadcast(Broadcast::Gap(age)) => {
                    w.u8(46);
                    w.u64(age.as_micros() as u64);
                }
                Note::Confirm(number) | Note::Confirmed(number) => {
                    w.u8(if matches!(self, Note::Confirm(_)) { 47 } else { 48 });
                    w.varint(*number);
                }
                Note::State(update) => {
                    w.u8(49);
                    encode_update(update, &mut w);
                }
                Note::StateMissed => w.u8(50),
            }
        });
    }
    /// Reads the payload of a frame, which may be anything.
    pub fn decode(payload: &[u8]) -> Result<Note, DecodeError> {
        let r = &mut Reader::new(payload);
        Ok(match r.u8()? {
            40 => Note::Location(Location {
                process: r.u64()?,
                advertised: text(r)?,
                listening: text(r)?,
                others: list(r, |r| Ok((r.u64()?, text(r)?)))?,
            }),
            41 => Note::CannotAnswer(text(r)?),
            42 => Note::Challenge(Challenge { nonce: array(r)?, salts: list(r, array)? }),
            43 => Note::Proof(Some(list(r, array)?)),
            44 => Note::Proof(None),
            45 => Note::Broadcast(Broadcast::Message(Publication::decode(r)?)),
            46 => Note::Broadcast(Broadcast::Gap(Duration::from_micros(r.u64()?))),
            47 => Note::Confirm(r.varint()?),
            48 => Note::Confirmed(r.varint()?),
            49 => Note::State(decode_update(r)?),
            50 => Note::StateMissed,
            _ => return Err(r.error("a known note")),
        })
    }
}

/// Returns the frame of an update, which all links can share.
pub fn state_frame(update: StateUpdate) -> Bytes {
    let mut frame = Vec::new();
    Note::State(update).encode(&mut frame);
    frame.into()
}

fn encode_update(update: &StateUpdate, w: &mut Writer<'_>) {
    match update {
        StateUpdate::Sentinel(None) => w.u8(0),
        StateUpdate::Sentinel(Some(SentinelPort { name, address, serves })) => {
            w.u8(1);
            w.bytes(name.as_bytes());
            w.bytes(address.as_bytes());
            w.u8(u8::from(*serves));
        }
        StateUpdate::Keyspaces(counts) => {
            w.u8(2);
            w.varint(counts.len() as u64);
            for (id, count) in counts {
                w.u8(id.0);
                [count.keys, count.expiring, count.expiring_ms].into_iter().for_each(|it| w.varint(it));
            }
        }
        StateUpdate::Subscribers(Counts { is_first, counts, name_count }) => {
            w.u8(3);
            w.u8(u8::from(*is_first));
            w.varint(name_count.map_or(0, |count| count + 1));
            w.varint(counts.len() as u64);
            for Count { topic, name, subscribers } in counts {
                w.u8(*topic as u8);
                w.bytes(name);
                w.varint(u64::from(*subscribers));
            }
        }
        StateUpdate::Script(text) => {
            w.u8(4);
            w.bytes(text);
        }
    }
}

fn decode_update(r: &mut Reader<'_>) -> Result<StateUpdate, DecodeError> {
    let key_count = |r: &mut Reader<'_>| {
        let (id, keys, expiring, expiring_ms) = (r.u8()?, r.varint()?, r.varint()?, r.varint()?);
        Ok((KeyspaceId(id), KeyCount { keys, expiring, expiring_ms, bytes: 0 }))
    };
    let count = |r: &mut Reader<'_>| {
        let topic = *Topic::ALL.get(usize::from(r.u8()?)).ok_or_else(|| r.error("a topic"))?;
        Ok(Count { topic, name: r.owned()?, subscribers: r.varint_u32()? })
    };
    Ok(match r.u8()? {
        0 => StateUpdate::Sentinel(None),
        1 => StateUpdate::Sentinel(Some(SentinelPort {
            name: text(r)?,
            address: text(r)?,
            serves: r.u8()? != 0,
        })),
        2 => StateUpdate::Keyspaces((0..r.count(4)?).map(|_| key_count(r)).collect::<Result<_, _>>()?),
        3 => StateUpdate::Subscribers(Counts {
            is_first: r.u8()? != 0,
            name_count: r.varint()?.checked_sub(1),
            counts: (0..r.count(3)?).map(|_| count(r)).collect::<Result<_, _>>()?,
        }),
        4 => StateUpdate::Script(r.owned()?),
        _ => return Err(r.error("a known part of a state")),
    })
}

fn text<T: std::str::FromStr>(r: &mut Reader<'_>) -> Result<T, DecodeError> {
    let parsed = std::str::from_utf8(r.bytes()?).ok().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| r.error("a text or an address"))
}

fn array<const BYTES: usize>(r: &mut Reader<'_>) -> Result<[u8; BYTES], DecodeError> {
    r.raw(BYTES)?.try_into().map_err(|_| r.error("more bytes"))
}

fn list<T>(
    r: &mut Reader<'_>,
    item: impl Fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..r.count(8)?).map(|_| item(r)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvorum_core::message::split_frame;

    #[test]
    fn notes_read_back_and_damaged_ones_cause_no_panic() {
        let location = Location {
            process: 7,
            advertised: "kv1.example:7381".into(),
            listening: "0.0.0.0:7381".parse().unwrap(),
            others: vec![(9, "[fd00::5]:7381".parse().unwrap())],
        };
        for note in [
            Note::Location(location),
            Note::CannotAnswer("connection refused".into()),
            Note::Challenge(Challenge { nonce: [1; 32], salts: vec![[2; 16], [3; 16]] }),
            Note::Proof(Some(vec![[4; 32]])),
            Note::Proof(None),
            Note::Broadcast(Broadcast::Message(Publication {
                is_sharded: true,
                channel: "a".into(),
                payload: "b".into(),
            })),
            Note::Broadcast(Broadcast::Gap(Duration::from_micros(7))),
            Note::Confirm(300),
            Note::Confirmed(300),
            Note::StateMissed,
            Note::State(StateUpdate::Sentinel(None)),
            Note::State(StateUpdate::Sentinel(Some(SentinelPort {
                name: "mymaster".into(),
                address: "kv1.example:26379".into(),
                serves: true,
            }))),
            Note::State(StateUpdate::Keyspaces(
                [(KeyspaceId(3), KeyCount { keys: 9, expiring: 2, expiring_ms: 5_000, bytes: 0 })].into(),
            )),
            Note::State(StateUpdate::Subscribers(Counts {
                is_first: true,
                counts: vec![Count { topic: Topic::Pattern, name: "n*".into(), subscribers: 2 }],
                name_count: Some(0),
            })),
            Note::State(StateUpdate::Script("return 1".into())),
        ] {
            let mut bytes = Vec::new();
            note.encode(&mut bytes);
            let payload = split_frame(&bytes).unwrap().unwrap().0.payload;
            assert!(Note::is_in(payload));
            assert_eq!(Note::decode(payload), Ok(note));
            for at in 0..payload.len() {
                assert!(Note::decode(&payload[..at]).is_err());
                let mut damaged = payload.to_vec();
                damaged[at] = 0xff;
                let _ = Note::decode(&damaged);
            }
        }
    }
}
