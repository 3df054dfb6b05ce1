//! The elements of a collection as JSON: what `/elements` returns, `/bulk` takes, and a file of `kvorum export` holds.
//!
//! An element consists of the words that add it: a value, `[field, value]`, `[score, member]` or `[id, field, value, …]`. A word is a
//! string, or `{"hex": "…"}` if it is not text.

use kvorum_core::base::{from_hex, to_hex};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;

/// Elements in one buffer, so that many short ones take little more memory than their JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Elements {
    bytes: Vec<u8>,
    /// Where each word ends in `bytes`, and each element in `word_ends`.
    word_ends: Vec<u32>,
    element_ends: Vec<u32>,
}

fn range_of(ends: &[u32], index: usize) -> std::ops::Range<usize> {
    index.checked_sub(1).map_or(0, |before| ends[before] as usize)..ends[index] as usize
}

impl Elements {
    /// Adds a word to the element that [`Elements::end_element`] ends.
    pub fn push_word(&mut self, word: &[u8]) {
        self.bytes.extend_from_slice(word);
        self.word_ends.push(self.bytes.len() as u32);
    }
    /// Makes an element of the words since the last one.
    pub fn end_element(&mut self) {
        self.element_ends.push(self.word_ends.len() as u32);
    }
    /// How many elements.
    pub fn count(&self) -> usize {
        self.element_ends.len()
    }
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.element_ends.is_empty()
    }
    /// The words of each element.
    pub fn iter(&self) -> impl Iterator<Item = impl ExactSizeIterator<Item = &[u8]> + Clone> + Clone {
        (0..self.count()).map(move |element| {
            range_of(&self.element_ends, element)
                .map(move |word| &self.bytes[range_of(&self.word_ends, word)])
        })
    }
}

struct Word<'a>(&'a [u8]);

impl Serialize for Word<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        // JSON needs six bytes for most control characters, and the largest element would not fit into a request.
        let is_short = |text: &&str| text.bytes().all(|byte| byte >= b' ' || b"\t\n\r".contains(&byte));
        match std::str::from_utf8(self.0).ok().filter(is_short) {
            Some(text) => out.serialize_str(text),
            None => BTreeMap::from([("hex", to_hex(self.0))]).serialize(out),
        }
    }
}

/// A word on its own: a key, or a part of a value.
#[derive(Debug)]
pub struct OwnedWord(pub Vec<u8>);

impl Serialize for OwnedWord {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        Word(&self.0).serialize(out)
    }
}

impl<'de> Deserialize<'de> for OwnedWord {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<OwnedWord, D::Error> {
        let mut elements = Elements::default();
        Reading(&mut elements, Level::Word).deserialize(from).map(|()| OwnedWord(elements.bytes))
    }
}

struct Element<I>(I);

impl<'a, I: ExactSizeIterator<Item = &'a [u8]> + Clone> Serialize for Element<I> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.0.clone().next().filter(|_| self.0.len() == 1) {
            Some(only) => Word(only).serialize(out),
            None => out.collect_seq(self.0.clone().map(Word)),
        }
    }
}

impl Serialize for Elements {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(self.iter().map(Element))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    All,
    Element,
    Word,
}

/// Reads one JSON value of a level into the elements.
struct Reading<'a>(&'a mut Elements, Level);

impl<'de> DeserializeSeed<'de> for Reading<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let Reading(elements, level) = self;
        from.deserialize_any(Reading(elements, level))?;
        if level == Level::Element {
            elements.end_element();
        }
        Ok(())
    }
}

impl Reading<'_> {
    fn word<E: de::Error>(self, word: &[u8]) -> Result<(), E> {
        if self.1 == Level::All {
            return Err(E::invalid_type(de::Unexpected::Other("one value"), &self));
        }
        self.0.push_word(word);
        Ok(())
    }
}

impl<'de> Visitor<'de> for Reading<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.1 {
            Level::All => "a list of elements",
            Level::Element => r#"a string, {"hex": "…"}, or a list of those"#,
            Level::Word => r#"a string or {"hex": "…"}"#,
        })
    }
    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.word(text.as_bytes())
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let digits = map.next_entry::<String, String>()?.filter(|(name, _)| name == "hex");
        match digits.and_then(|(_, digits)| from_hex(digits.as_bytes())) {
            Some(word) if map.next_key::<de::IgnoredAny>()?.is_none() => self.word(&word),
            _ => Err(de::Error::custom(r#"expected {"hex": "…"} with hexadecimal digits"#)),
        }
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let below = match self.1 {
            Level::All => Level::Element,
            Level::Element => Level::Word,
            Level::Word => return Err(de::Error::invalid_type(de::Unexpected::Seq, &self)),
        };
        while items.next_element_seed(Reading(self.0, below))?.is_some() {}
        Ok(())
    }
}

impl<'de> Deserialize<'de> for Elements {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Elements, D::Error> {
        let mut elements = Elements::default();
        Reading(&mut elements, Level::All).deserialize(from).map(|()| elements)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_and_anything_but_words_is_refused() {
        let text = r#"["a\n",{"hex":"ff"},["1.5",{"hex":"00"}],""]"#;
        let elements: Elements = serde_json::from_str(text).unwrap();
        let words: Vec<Vec<&[u8]>> = elements.iter().map(Iterator::collect).collect();
        assert_eq!(words, [vec![&b"a\n"[..]], vec![b"\xff"], vec![b"1.5", b"\0"], vec![b""]]);
        assert_eq!(serde_json::to_string(&elements).unwrap(), text);
        for wrong in [
            r#""a""#,
            "[1]",
            "[null]",
            r#"[[["a"]]]"#,
            "[{}]",
            r#"[{"hex":"f"}]"#,
            r#"[{"hex":"ff","a":"b"}]"#,
        ] {
            assert!(serde_json::from_str::<Elements>(wrong).is_err(), "{wrong}");
        }
    }
}
