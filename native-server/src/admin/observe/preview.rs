//! What the picture of a key shows of a collection: its type, its length and its first elements, as short texts.
//!
//! The elements come from an ordinary read, which shows in the page's rates and events. The page asks twice a second, so the last ones are kept
//! until the collection changes.

use crate::admin::state::Admin;
use crate::api::collection::{Found, found_in, page_op};
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Copies, readable, version_of};
use kvorum_core::value::Version;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Elements that are shown, and words of each: a stream's id and four fields.
const ELEMENT_COUNT: u32 = 10;
const WORD_COUNT_MAX: usize = 9;
/// Without a quorum the picture has to come all the same.
const READ_TIME_MAX: Duration = Duration::from_millis(300);

/// The elements that were read last.
#[derive(Debug, Clone, Default)]
pub struct Previews(Arc<Mutex<Option<Last>>>);

#[derive(Debug)]
struct Last {
    key: (KeyspaceId, Vec<u8>),
    version: Version,
    /// A hash keeps its version when expired fields are removed.
    length: u64,
    elements: Vec<Vec<String>>,
}

impl Previews {
    /// `None` unless the newest of the copies is a collection. It has no elements if they cannot be read.
    pub async fn of(
        &self,
        admin: &Admin,
        (keyspace, key): (KeyspaceId, &[u8]),
        held: &[(u32, Copies)],
    ) -> Option<Value> {
        let copies = held.iter().filter_map(|(_, copies)| Some((version_of(copies.own.as_ref()?), copies)));
        let (version, newest) = copies.max_by_key(|(version, _)| (version.stamp, version.index))?;
        let (kind, length) = newest.collection?;
        let read = async {
            let mut last = self.0.lock().await;
            if last.as_ref().is_none_or(|last| {
                (last.key.0, &last.key.1[..]) != (keyspace, key)
                    || (last.version, last.length) != (version, length)
            }) {
                *last = Some(Last {
                    key: (keyspace, key.into()),
                    version,
                    length,
                    elements: first_elements(admin, keyspace, key).await?,
                });
            }
            last.as_ref().map(|last| last.elements.clone())
        };
        let elements = tokio::time::timeout(READ_TIME_MAX, read).await.ok().flatten().unwrap_or_default();
        Some(json!({ "type": kind.name(), "length": length, "elements": elements }))
    }
}

async fn first_elements(admin: &Admin, keyspace: KeyspaceId, key: &[u8]) -> Option<Vec<Vec<String>>> {
    let reply = admin.ask_one(keyspace, page_op(key, &[], ELEMENT_COUNT)).await;
    let Ok(Found::Collection(page)) = found_in(reply) else { return None };
    let texts = page.elements.iter().map(|words| {
        let more = (words.len() > WORD_COUNT_MAX).then(|| "…".to_owned());
        words.take(WORD_COUNT_MAX).map(readable).chain(more).collect()
    });
    Some(texts.collect())
}
