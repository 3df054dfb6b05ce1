//! The sizes and expiry times in a list of keys. A strong keyspace tells them without sending a value. An available one has no such
//! request, so its values are read, up to a limit.

use super::requests::read;
use super::scan::next_read_count;
use crate::admin::http::budget::Room;
use crate::admin::http::login::permit_elements;
use crate::admin::state::Admin;
use crate::api::elements::OwnedWord;
use crate::command::reply_bytes;
use crate::command::rights::permit_named;
use crate::shared::access::{KeyUse, Login};
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Op, Reply};
use kvorum_core::value::{Call, Item, Kind, Transaction};
use serde::{Serialize, Serializer};

/// After so many bytes of values, the remaining keys of a page get no details.
const READ_BYTES_MAX: usize = 32 << 20;
/// Most keys that are asked for at once.
const READ_COUNT_MAX: usize = 16;

/// A key in the answer of `/keys`.
#[derive(Serialize)]
pub struct Row {
    key: OwnedWord,
    #[serde(rename = "type", serialize_with = "by_name")]
    kind: Kind,
    #[serde(flatten)]
    details: Option<Details>,
}

#[derive(Serialize)]
struct Details {
    /// Bytes of a string, or elements of a collection.
    length: u64,
    expires_at_ms: Option<u64>,
}

fn by_name<S: Serializer>(kind: &Kind, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_str(kind.name())
}

impl Row {
    pub fn new(key: &[u8], kind: Kind) -> Row {
        Row { key: OwnedWord(key.into()), kind, details: None }
    }
    fn request(&self, is_strong: bool) -> Op {
        let length = match self.kind {
            _ if !is_strong => return Op::Get { key: self.key.0.clone().into(), r: None },
            Kind::String | Kind::Chunked => "strlen",
            Kind::List => "llen",
            Kind::Set => "scard",
            Kind::SortedSet => "zcard",
            Kind::Hash => "hlen",
            Kind::Stream => "xlen",
        };
        let calls = [length, "pexpiretime"].map(|name| Call::of(name, &[&self.key.0]).into());
        Op::Run(Box::new(Transaction::of(calls)))
    }
}

/// Adds details to the rows whose values `/key` would show to this user.
pub async fn add_details(admin: &Admin, login: &Login, keyspace: KeyspaceId, rows: &mut [Row]) {
    if permit_named(&login.user, b"get").is_err() {
        return;
    }
    let mut rest = rows.iter_mut().filter(|row| permit_elements(login, row.kind, KeyUse::READ).is_ok());
    let (is_strong, mut room, mut count, mut bytes) = (admin.is_strong(keyspace), Room::new(admin), 1, 0);
    while bytes < READ_BYTES_MAX {
        let batch: Vec<&mut Row> = rest.by_ref().take(count).collect();
        if batch.is_empty() {
            return;
        }
        let requests: Vec<Op> = batch.iter().map(|row| row.request(is_strong)).collect();
        let replies = read(admin, keyspace, &requests, &mut room, 0).await;
        for (row, reply) in batch.into_iter().zip(&replies) {
            row.details = details_in(reply, admin.now_ms());
            bytes += reply_bytes(reply);
        }
        // Each further batch could wait for its deadline too.
        if replies.iter().any(|reply| matches!(reply, Reply::Refused(_))) {
            return;
        }
        count = next_read_count(count, &replies).min(READ_COUNT_MAX);
    }
}

/// `None` if the key has gone or has another type by now.
fn details_in(reply: &Reply, now_ms: u64) -> Option<Details> {
    match reply {
        Reply::Read(read) => {
            let winner = read.winner(now_ms)?;
            Some(Details { length: winner.value()?.len() as u64, expires_at_ms: winner.expires_at_ms() })
        }
        Reply::Ran(responses) => {
            match (responses.first()?.items().next()?, responses.get(1)?.items().next()?) {
                (Item::Integer(length), Item::Integer(at_ms @ -1..)) => {
                    Some(Details { length: length as u64, expires_at_ms: u64::try_from(at_ms).ok() })
                }
                _ => None,
            }
        }
        _ => None,
    }
}
