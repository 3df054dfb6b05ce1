//! `/bulk?keep=true`: turns the writes of a batch into ones that replace no key.
//!
//! In a strong keyspace the look and the write are one step. An available keyspace has no such step. There the key is read first,
//! and a client that creates it in the same moment has written concurrently.

use super::requests::message_of;
use super::scan::next_read_count;
use crate::admin::state::Admin;
use crate::api::entry::EXISTS;
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Expiry, Op, Refusal, Reply};
use kvorum_core::value::{Call, Item, Watch};

/// Keys that are looked at together at first. Most are missing, and so cost no memory.
const READ_COUNT_START: usize = 32;
const CHANGED: Refusal = Refusal::TryAgain("the key may have been created meanwhile");

/// A request and whether it continues a collection, or the code and the message of an entry that is not written.
pub type Write = Result<(Op, bool), Failure>;
pub type Failure = (&'static str, String);

fn exists() -> Failure {
    (EXISTS, "not done: the key exists".into())
}

fn refused(admin: &Admin, refusal: &Refusal) -> Failure {
    (refusal.code(), message_of(admin, refusal))
}

/// Refuses the writes whose keys exist, and gives the others their conditions.
pub async fn guard(admin: &Admin, keyspace: KeyspaceId, writes: &mut [Write]) {
    let (is_strong, mut looks) = (admin.is_strong(keyspace), Vec::new());
    for (place, write) in writes.iter_mut().enumerate() {
        match write {
            Ok((op, false)) if is_strong && let Op::Put { key, value, expiry, .. } = &*op => {
                *op = set_if_absent(key, value, *expiry);
            }
            Ok((op, false)) if let Some(key) = op.key() => looks.push(match is_strong {
                true => (place, Op::call(Call::of(".version", &[key]))),
                false => (place, Op::Get { key: key.clone(), r: None }),
            }),
            _ => {}
        }
    }
    let (mut looks, mut read_count) = (looks.into_iter(), READ_COUNT_START);
    while looks.len() > 0 {
        let (places, ops): (Vec<usize>, Vec<Op>) = looks.by_ref().take(read_count).unzip();
        let replies = admin.ask(keyspace, ops).await;
        read_count = next_read_count(read_count, &replies);
        for (place, reply) in places.into_iter().zip(replies) {
            match (seen_in(admin, &reply), &mut writes[place]) {
                (Err(failure), write) => *write = Err(failure),
                (Ok(Some(watch)), Ok((Op::Run(transaction), _))) => {
                    let key = transaction.key().clone();
                    transaction.watched.push((key, watch));
                }
                _ => {}
            }
        }
    }
}

fn set_if_absent(key: &Bytes, value: &Bytes, expiry: Expiry) -> Op {
    let mut words = vec![key.clone(), value.clone(), "nx".into()];
    if let Expiry::At(at_ms) = expiry {
        words.extend(["pxat".into(), at_ms.min(i64::MAX as u64).to_string().into()]);
    }
    Op::call(Call::with(Call::of("set", &[]).definition, &words[..]))
}

/// Fails unless the key is missing. A strong one comes with the watch under which it is written.
fn seen_in(admin: &Admin, reply: &Reply) -> Result<Option<Watch>, Failure> {
    match (reply, reply.response().and_then(|response| response.items().next())) {
        (Reply::Read(read), _) => read.winner(admin.now_ms()).map_or(Ok(None), |_| Err(exists())),
        (Reply::Refused(refusal), _) => Err(refused(admin, refusal)),
        (_, Some(Item::Bulk(bytes))) if let Some(watch) = Watch::parse(bytes) => match watch {
            Watch::Present(_) | Watch::Until(..) => Err(exists()),
            absent => Ok(Some(absent)),
        },
        _ => Err(refused(admin, &CHANGED)),
    }
}

/// Why a write was not done, if its condition is the reason.
pub fn unmet(admin: &Admin, reply: &Reply) -> Option<Failure> {
    match reply {
        Reply::Changed => Some(refused(admin, &CHANGED)),
        _ => reply.response()?.is_null().then(exists),
    }
}
