//! What `/key` shows of a stream beyond a plain page: its entries from the newest on, and its consumer groups.

use super::requests::read_one;
use crate::admin::http::budget::Room;
use crate::admin::state::Admin;
use crate::api::collection::{Found, Page, found_in, page_op};
use crate::api::elements::Elements;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Op, Refusal, Reply};
use kvorum_core::value::{Call, Item, Transaction, groups_cursor};

/// A page has at most so many entries, and so many bytes unless it has only one.
const ENTRY_COUNT: usize = 100;
const PAGE_BYTES: u32 = 256 << 10;
const GROUP_COUNT: u32 = 100;

/// Whether this is a cursor of [`newest_first`]: nothing, or the id of an entry.
pub fn is_cursor(cursor: &[u8]) -> bool {
    let parts = str::from_utf8(cursor).ok().and_then(|id| id.split_once('-'));
    let id = parts.and_then(|(ms, sequence)| ms.parse::<u64>().ok().zip(sequence.parse::<u64>().ok()));
    cursor.is_empty() || id.is_some_and(|id| id != (0, 0))
}

/// Replaces the entries of a stream's `first` page by those before `cursor`, the newest first.
pub async fn newest_first(
    admin: &Admin,
    keyspace: KeyspaceId,
    key: &[u8],
    first: Page,
    cursor: &[u8],
    room: &mut Room,
) -> Result<Page, Refusal> {
    let end = if cursor.is_empty() { b"+".to_vec() } else { [b"(", cursor].concat() };
    let mut count = ENTRY_COUNT;
    let elements = loop {
        let call = Call::of("xrevrange", &[key, &end, b"-", b"count", count.to_string().as_bytes()]);
        let mut transaction = Transaction::of([call.into()]);
        if count > 1 {
            transaction.answer_bytes_max = PAGE_BYTES;
        }
        match read_one(admin, keyspace, Op::Run(Box::new(transaction)), room).await {
            Reply::Refused(Refusal::AnswerTooLarge(_) | Refusal::TooLarge { .. }) if count > 1 => {
                count = count.div_ceil(4)
            }
            Reply::Refused(refusal) => return Err(refusal),
            reply => break entries_in(&reply).ok_or(Refusal::TryAgain("the key has changed its type"))?,
        }
    };
    let oldest = first.elements.iter().next().and_then(|mut words| words.next());
    let last = elements.iter().nth(count - 1).and_then(|mut words| words.next());
    let cursor = last.filter(|_| last != oldest).map(|id| String::from_utf8_lossy(id).into_owned());
    Ok(Page { elements, cursor, ..first })
}

/// Reads the reply to `XREVRANGE`.
fn entries_in(reply: &Reply) -> Option<Elements> {
    let (mut items, mut entries) = (reply.response()?.items(), Elements::default());
    let Item::Array(count) = items.next()? else { return None };
    for _ in 0..count {
        let (Item::Bulk(id), Item::Array(word_count)) = (items.nth(1)?, items.next()?) else { return None };
        entries.push_word(id);
        for _ in 0..word_count {
            let Item::Bulk(word) = items.next()? else { return None };
            entries.push_word(word);
        }
        entries.end_element();
    }
    Some(entries)
}

/// The first groups: for each its name, its last id, and its numbers of consumers and pending entries.
pub async fn groups(
    admin: &Admin,
    keyspace: KeyspaceId,
    key: &[u8],
    room: &mut Room,
) -> Result<Elements, Refusal> {
    let reply = read_one(admin, keyspace, page_op(key, &groups_cursor(), GROUP_COUNT), room).await;
    let mut groups = Elements::default();
    if let Found::Collection(rows) = found_in(reply)? {
        for row in rows.groups.iter() {
            if let [b"group", name, last_id, _, consumers, pending] = row.collect::<Vec<_>>()[..] {
                [name, last_id, consumers, pending].into_iter().for_each(|word| groups.push_word(word));
                groups.end_element();
            }
        }
    }
    Ok(groups)
}
