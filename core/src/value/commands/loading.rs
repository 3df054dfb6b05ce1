//! `.load`: writes one part of a collection or an oversized string that is imported. The first part replaces the key, and
//! the others add to it. A part that comes twice changes nothing the second time, so an import may repeat one whose
//! outcome is unknown.

use super::call::Call;
use super::chunks::Text;
use super::collection::Collection;
use super::definition::Definition;
use super::definition::Effect::Adds;
use super::hash::parts;
use super::key_spec::OVERWRITE;
use super::response::Item;
use super::run::{Done, Fail, Run, SYNTAX, integer};
use super::score::Score;
use super::stream::rows;
use crate::value::{Draft, Kind};
use alloc::{format, string::String, vec::Vec};

/// The arguments before the elements.
const HEAD_COUNT: usize = 5;

pub(super) const COMMANDS: &[Definition] = &[Definition::new(".load", -6, &[OVERWRITE], Adds, load)];

/// Takes a key, the name of a type, the number of elements in the parts before, the end or 0, the last id of a stream or nothing, and the
/// elements. Each element is the number of its words, and those words as `.page` returns them.
fn load(run: &mut Run<'_, '_>) -> Done {
    // A wrong element is found only after the key was replaced.
    run.draft.begin();
    let done = load_part(run);
    run.draft.end(done.is_ok());
    done.and_then(|()| run.out.push(Item::Ok))
}

fn load_part(run: &mut Run<'_, '_>) -> Done {
    let (args, draft) = (run.args, &mut *run.draft);
    let (key, last_id) = (args.get(0), args.get(4));
    let kind = Kind::named(args.get(1)).ok_or(SYNTAX)?.in_parts();
    let offset = args.at_least(2, 0, Fail::error("ERR the offset is out of range"))?;
    let ends_ms = Some(args.at_least(3, 0, Fail::error("ERR invalid expire time"))?).filter(|end| *end > 0);
    let words: Vec<&[u8]> = args.from(HEAD_COUNT).collect();
    let elements = elements_in(&words, kind)?;
    if kind != Kind::Stream && (elements.is_empty() || !last_id.is_empty()) {
        return Err(Fail::error("ERR only a stream can be empty or have a last id"));
    }
    // The rows of a stream's groups follow its entries.
    let is_row = |words: &&&[&[u8]]| kind == Kind::Stream && rows::is_group_row(words[0]);
    let (elements, groups) =
        elements.split_at(elements.len() - elements.iter().rev().take_while(is_row).count());
    if offset == 0 {
        let entry = draft.find_to_replace(key)?;
        draft.write(entry, None)?;
    } else if !is_due(draft, key, (kind, ends_ms), offset, elements)? {
        return Ok(());
    }
    if kind == Kind::Chunked {
        return load_string(run, elements, ends_ms);
    }
    let command = ["", "rpush", "sadd", "zadd", "hset", "xadd"][kind as usize];
    if kind == Kind::Stream {
        let mut stream = Collection::open(draft, key, kind)?;
        stream.is_changed = true; // An empty one has a key, too.
        stream.save(draft)?;
        elements.iter().try_for_each(|entry| call(draft, command, key, entry))?;
        groups.iter().try_for_each(|row| rows::load(draft, key, row))?;
        if !last_id.is_empty() {
            call(draft, "xsetid", key, &[last_id])?;
        }
    } else if kind == Kind::Hash {
        parts::load(draft, key, elements)?;
    } else {
        call(draft, command, key, &elements.concat())?;
    }
    let mut collection = Collection::open(draft, key, kind)?;
    (collection.is_changed, collection.ends_ms) = (collection.ends_ms != ends_ms, ends_ms);
    collection.save(draft)
}

/// Writes the bytes of each element at its offset.
fn load_string(run: &mut Run<'_, '_>, elements: &[&[&[u8]]], ends_ms: Option<u64>) -> Done {
    let mut text = Text::open(run)?;
    if !text.exists() {
        text = Text::replacing(run.draft, run.args.get(0))?;
    }
    for element in elements {
        let (offset, bytes) = (integer(element[0]).ok_or(SYNTAX)? as u64, element[1]);
        text = text.grown_to(run, offset + bytes.len() as u64)?;
        text.write(run.draft, offset, bytes)?;
    }
    if let Text::Chunked(chunks) = &mut text {
        (chunks.is_changed, chunks.ends_ms) = (true, ends_ms);
    }
    text.save(run)
}

/// Splits the words into elements. None of them can be taken for an option of the command that adds it.
fn elements_in<'w, 'a>(mut words: &'w [&'a [u8]], kind: Kind) -> Done<Vec<&'w [&'a [u8]]>> {
    let is_number = |text: &[u8]| !text.is_empty() && text.iter().all(u8::is_ascii_digit);
    let mut elements = Vec::new();
    while let [count, rest @ ..] = words {
        let count = integer(count).and_then(|count| usize::try_from(count).ok());
        let (element, rest) = count.and_then(|count| rest.split_at_checked(count)).ok_or(SYNTAX)?;
        let (fits, wanted) = match kind {
            Kind::Hash => (
                element.len() == 2 || parts::end_in(element).is_some(),
                "a field and a value, with or without an expiry time",
            ),
            Kind::SortedSet => {
                (matches!(element, [score, _] if Score::parse(score).is_some()), "a score and a member")
            }
            Kind::Chunked => (matches!(element, [offset, _] if is_number(offset)), "an offset and bytes"),
            Kind::Stream if element.first().is_some_and(|word| rows::is_group_row(word)) => (true, ""),
            Kind::Stream => (
                count.is_some_and(|count| count >= 3 && count % 2 == 1)
                    && element[0].split(|byte| *byte == b'-').map(is_number).eq([true, true]),
                "an id, and fields with their values",
            ),
            _ => (element.len() == 1, "one value"),
        };
        if !fits {
            let (number, name) = (elements.len() + 1, kind.name());
            return Err(Fail::Error(format!("ERR element {number} of this {name} is not {wanted}").into()));
        }
        elements.push(element);
        words = rest;
    }
    Ok(elements)
}

/// Whether a later part is still to be added. Fails if the parts before it are not there.
fn is_due(
    draft: &mut Draft<'_>,
    key: &[u8],
    (kind, ends_ms): (Kind, Option<u64>),
    offset: u64,
    elements: &[&[&[u8]]],
) -> Done<bool> {
    let collection = Collection::open(draft, key, kind)?;
    let (length, has_order) = (collection.length(), matches!(kind, Kind::List | Kind::Stream));
    if !collection.exists() && ends_ms.is_some_and(|ends_ms| ends_ms <= draft.now_ms()) {
        return Ok(false);
    }
    // The other types take an element twice without harm. Their length says nothing: an export may meet a member again whose score has grown.
    let may_have_expired = kind == Kind::Hash && elements.iter().any(|it| parts::end_in(it).is_some());
    if (collection.exists() || may_have_expired) && (!has_order || length == offset) {
        return Ok(true);
    }
    // An offset counts the rows of groups too. The part with the first of them has found all entries.
    if kind == Kind::Stream && elements.is_empty() && length < offset && rows::has_groups(&collection.shape) {
        return Ok(true);
    }
    if length >= offset + elements.len() as u64 {
        return Ok(false);
    }
    let name = kind.name();
    Err(Fail::Error(
        format!("ERR this part continues a {name} of {offset} elements, but the key has {length}: begin again with its first part")
            .into(),
    ))
}

fn call(draft: &mut Draft<'_>, name: &str, key: &[u8], words: &[&[u8]]) -> Done {
    let response = Call::of(name, &[&[key], words].concat()).run(draft)?;
    response
        .as_error()
        .map_or(Ok(()), |text| Err(Fail::Error(String::from_utf8_lossy(text).into_owned().into())))
}
