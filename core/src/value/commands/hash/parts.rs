//! A hash in `.page` and `.load`. An element is a field and its value.
//!
//! Once a page has met a hash with expiring fields, each element of it and of all later pages has a third word: the end, or 0. That
//! tells `.load` that the parts before may have expired, and the key with them.

use super::fields::{EXPIRING, Fields, expiring_key};
use crate::value::Draft;
use crate::value::commands::named;
use crate::value::commands::response::Item;
use crate::value::commands::run::{Done, Run, integer};
use alloc::string::ToString;
use bytes::Bytes;

/// The elements and the cursor of a page. Expired fields count towards its bytes, so it may be empty and still have a cursor.
pub fn page(run: &mut Run<'_, '_>, fields: &Fields<'_>, count: u64, bytes_max: usize) -> Done {
    let (first, from) = run.args.get(1).split_first().unwrap_or((&0, &[]));
    let has_ends = fields.has_ends() || *first == EXPIRING;
    let mut walk = fields.by_hash(from, has_ends || !from.is_empty() || fields.length() > count);
    let (place, mut found, mut bytes) = (run.out.open(Item::Array), 0, 0);
    let next = loop {
        let (name, field) = match walk.next(run.draft)? {
            Some(next) if found < count && bytes < bytes_max => next,
            next => {
                break next
                    .map(|(name, _)| if has_ends { expiring_key(&name) } else { named::key_of(&name) });
            }
        };
        bytes += named::HEAD_BYTES + name.len() + field.value.len();
        if !fields.has_expired(field.ends_ms) {
            found += 1;
            run.out.push(Item::Array(2 + u32::from(has_ends)))?;
            run.out.bulk(&name)?;
            run.out.bulk(&field.value)?;
            if has_ends {
                run.out.bulk(field.ends_ms.unwrap_or(0).to_string().as_bytes())?;
            }
        }
    };
    run.out.close(place, found)?;
    run.out.bulk_or_null(next.map(|key| Bytes::copy_from_slice(&key)))
}

/// The third word of an element, if it has exactly three and that is an end or 0.
pub fn end_in(element: &[&[u8]]) -> Option<u64> {
    if let [_, _, end] = element { u64::try_from(integer(end)?).ok() } else { None }
}

/// Adds elements that were checked.
pub fn load(draft: &mut Draft<'_>, key: &[u8], elements: &[&[&[u8]]]) -> Done {
    let mut fields = Fields::open(draft, key)?;
    for element in elements {
        let (old, ends_ms) = (fields.get(draft, element[0])?, end_in(element).filter(|end| *end > 0));
        fields.set(draft, element[0], (element[1], ends_ms), old.as_ref())?;
    }
    fields.save(draft)
}
