//! Compares an answer with what is expected. Additions are accepted; what is missing, renamed or of another type is
//! not.
//!
//! The patterns are described in `tests/compat/README.md`.

use crate::tree::Tree;
use std::collections::BTreeMap;

/// What `<… as NAME>` found, and addresses: `{NAME}` stands for it afterwards.
pub type Names = BTreeMap<String, String>;

/// Patterns for a part of a text.
const TEXT_KINDS: &[&str] = &["digits", "hex", "word", "text"];
/// In front of a list: the order says nothing.
const ANY_ORDER: &str = "<any order>";
/// In front of a list: a set of RESP3, which has no order and may grow.
pub const SET: &str = "<set>";
/// In front of a list: a pushed message of RESP3.
pub const PUSH: &str = "<push>";
/// In front of a list: all of its items, and there is one, fit the one pattern.
const EACH: &str = "<each>";
/// At the end of a list: others may follow.
const MORE: &str = "<more>";
/// At the end of a set: it has no other members.
const NO_MORE: &str = "<no more>";
/// The null array of RESP2, which typed clients tell from a null string. RESP3 has only one null.
pub const NULL_LIST: &str = "<null list>";

/// A longer list is recorded as [`EACH`].
const LIST_LENGTH_MAX: usize = 16;

/// Each place where what came does not fit.
pub type Misfits = Vec<String>;

/// What is expected, against what came.
pub struct Fit<'a> {
    /// Maps came as lists of names and values, as RESP2 has them.
    pub is_flat: bool,
    /// Where to put what a pattern names.
    pub names: &'a mut Names,
}

impl Fit<'_> {
    /// Whether `found` fits.
    pub fn check(&mut self, expected: &Tree, found: &Tree) -> Result<(), Misfits> {
        let differs = || Err(vec![format!(": expected {}, found {}", short(expected), short(found))]);
        match (expected, found) {
            (Tree::Text(pattern), _) if self.kind(pattern, found) => Ok(()),
            (Tree::Text(pattern), Tree::Text(text)) if self.text(pattern, text) => Ok(()),
            (Tree::Text(pattern), Tree::Null) if pattern == NULL_LIST && !self.is_flat => Ok(()),
            (Tree::List(expected), Tree::List(found)) => self.list(expected, found),
            (Tree::Map(expected), Tree::Map(found)) => self.map(expected, found),
            (Tree::Map(expected), Tree::List(items)) if self.is_flat && items.len().is_multiple_of(2) => {
                let pairs = items.as_chunks::<2>().0.iter();
                let fields = pairs.filter_map(|pair| Some((pair[0].text()?.to_owned(), pair[1].clone())));
                self.map(expected, &fields.collect::<Vec<_>>())
            }
            _ if expected == found => Ok(()),
            _ => differs(),
        }
    }
    /// Checks each of these pairs, and says of all where they are and what does not fit.
    fn all<'t>(&mut self, pairs: impl Iterator<Item = (String, &'t Tree, &'t Tree)>) -> Result<(), Misfits> {
        let mut misfits = Misfits::new();
        for (place, pattern, value) in pairs {
            let found = self.check(pattern, value).err().into_iter().flatten();
            misfits.extend(found.map(|why| format!("{place}{why}")));
        }
        if misfits.is_empty() { Ok(()) } else { Err(misfits) }
    }
    fn map(&mut self, expected: &[(String, Tree)], found: &[(String, Tree)]) -> Result<(), Misfits> {
        let value_of = |name: &String| found.iter().find(|(found, _)| found == name).map(|(_, value)| value);
        let kept = expected
            .iter()
            .filter_map(|(name, pattern)| Some((format!(".{name}"), pattern, value_of(name)?)));
        let mut misfits = self.all(kept).err().unwrap_or_default();
        let names: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
        let gone = expected.iter().filter(|(name, _)| value_of(name).is_none());
        misfits.extend(gone.map(|(name, _)| format!(": `{name}` is gone; there are {}", names.join(", "))));
        if misfits.is_empty() { Ok(()) } else { Err(misfits) }
    }
    fn list(&mut self, expected: &[Tree], found: &[Tree]) -> Result<(), Misfits> {
        let place = |at: usize| format!("[{at}]");
        let head = expected.first().and_then(Tree::text).unwrap_or_default();
        if head == EACH {
            if found.is_empty() {
                return Err(vec![": empty, and something is expected".into()]);
            }
            // One of them shows what is wrong with all.
            let mut items = found.iter().enumerate();
            let misfits =
                items.find_map(|(at, item)| self.all([(place(at), &expected[1], item)].into_iter()).err());
            return misfits.map_or(Ok(()), Err);
        }
        // RESP2 has neither pushes nor sets.
        if head == PUSH && self.is_flat {
            return self.list(&expected[1..], found);
        }
        let is_set = head == SET;
        let found = match found.split_first() {
            Some((Tree::Text(first), rest)) if is_set && first == SET => rest,
            _ if is_set && !self.is_flat => return Err(vec![": no set".into()]),
            _ => found,
        };
        let has_order = !is_set && head != ANY_ORDER;
        let expected = if has_order { expected } else { &expected[1..] };
        let (expected, may_grow) = match expected.split_last() {
            Some((Tree::Text(last), rest)) if last == MORE => (rest, true),
            Some((Tree::Text(last), rest)) if last == NO_MORE => (rest, false),
            _ => (expected, is_set),
        };
        if expected.len() > found.len() || (expected.len() < found.len() && !may_grow) {
            let (wanted, came) = (expected.len(), found.len());
            return Err(vec![format!(
                ": expected {wanted} items, found {came}: {}",
                short(&Tree::List(found.into()))
            )]);
        }
        if has_order {
            let pairs = expected.iter().zip(found).enumerate();
            return self.all(pairs.map(|(at, (pattern, item))| (place(at), pattern, item)));
        }
        let mut left: Vec<&Tree> = found.iter().collect();
        for pattern in expected {
            let Some(at) = left.iter().position(|item| self.check(pattern, item).is_ok()) else {
                return Err(vec![format!(
                    ": {} is gone from {}",
                    short(pattern),
                    short(&Tree::List(found.into()))
                )]);
            };
            left.remove(at);
        }
        Ok(())
    }
    /// Whether the pattern stands for any value of a type, and this is one.
    fn kind(&mut self, pattern: &str, found: &Tree) -> bool {
        let Some(inner) = pattern.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) else {
            return false;
        };
        let (kind, name) = inner.split_once(" as ").map_or((inner, None), |(kind, name)| (kind, Some(name)));
        let is_one = match (kind, found) {
            ("any", _) | ("number", Tree::Number(_)) | ("bool", Tree::Bool(_)) => true,
            ("list", Tree::List(_)) | ("map", Tree::Map(_)) => true,
            ("int", Tree::Number(number)) => !number.is_f64(),
            _ => false,
        };
        if let Some(name) = name.filter(|_| is_one) {
            self.names.insert(name.into(), found.print(usize::MAX));
        }
        is_one
    }
    /// Whether a text fits a pattern, and all of it.
    pub fn text(&mut self, pattern: &str, text: &str) -> bool {
        let Some((before, kind, name, behind)) = first_kind(pattern) else { return pattern == text };
        let Some(rest) = text.strip_prefix(before) else { return false };
        let ends = (0..=rest.len()).rev().filter(|end| rest.is_char_boundary(*end));
        for end in ends {
            let (part, tail) = rest.split_at(end);
            if is_of(kind, part) && self.text(behind, tail) {
                if let Some(name) = name {
                    self.names.insert(name.into(), part.into());
                }
                return true;
            }
        }
        false
    }
}

fn short(tree: &Tree) -> String {
    let text = tree.print(usize::MAX);
    match text.char_indices().nth(300) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// A pattern's first `<kind>` or `<kind as name>`, with what is before and behind it.
fn first_kind(pattern: &str) -> Option<(&str, &str, Option<&str>, &str)> {
    for (open, _) in pattern.match_indices('<') {
        let (inner, behind) = pattern[open + 1..].split_once('>')?;
        let (kind, name) = inner.split_once(" as ").map_or((inner, None), |(kind, name)| (kind, Some(name)));
        if TEXT_KINDS.contains(&kind) {
            return Some((&pattern[..open], kind, name, behind));
        }
    }
    None
}

fn is_of(kind: &str, text: &str) -> bool {
    match kind {
        "digits" => !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()),
        "hex" => !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "word" => !text.is_empty() && !text.contains(char::is_whitespace),
        _ => true,
    }
}

/// A pattern that both fit: what is the same in two recordings stays as it is, what differs becomes its type.
pub fn common(one: &Tree, other: &Tree) -> Tree {
    let kind = |kind: &str| Tree::Text(kind.into());
    match (one, other) {
        // A long list of things of one kind is told by one of them.
        (Tree::List(one), Tree::List(other)) if one.len().min(other.len()) > LIST_LENGTH_MAX => {
            let items = one.iter().chain(other).cloned();
            let folded = items.reduce(|one, other| common(&one, &other));
            Tree::List([kind(EACH)].into_iter().chain(folded).collect())
        }
        (Tree::List(one), Tree::List(other)) if one.len() == other.len() => {
            Tree::List(one.iter().zip(other).map(|(one, other)| common(one, other)).collect())
        }
        (Tree::Map(one), Tree::Map(other)) => {
            let fields = one.iter().filter_map(|(name, value)| {
                let (_, same) = other.iter().find(|(other, _)| other == name)?;
                Some((name.clone(), common(value, same)))
            });
            Tree::Map(fields.collect())
        }
        _ if one == other => one.clone(),
        // One is a pattern already.
        _ if Fit { is_flat: false, names: &mut Names::new() }.check(one, other).is_ok() => one.clone(),
        (Tree::Number(one), Tree::Number(other)) if one.is_f64() || other.is_f64() => kind("<number>"),
        (Tree::Number(_), Tree::Number(_)) => kind("<int>"),
        (Tree::Bool(_), Tree::Bool(_)) => kind("<bool>"),
        (Tree::Text(one), Tree::Text(other)) => Tree::Text(common_text(one, other)),
        (Tree::List(_), Tree::List(_)) => kind("<list>"),
        _ => kind("<any>"),
    }
}

/// [`common`] for texts, word by word.
pub fn common_text(one: &str, other: &str) -> String {
    let is_mark = |c: char| !c.is_alphanumeric();
    let (words, others) = (one.split_inclusive(is_mark), other.split_inclusive(is_mark));
    if words.clone().count() != others.clone().count() {
        return "<text>".into();
    }
    let mut text = String::new();
    for (word, other) in words.zip(others) {
        let (bare, other_bare) = (word.trim_end_matches(is_mark), other.trim_end_matches(is_mark));
        if word[bare.len()..] != other[other_bare.len()..] {
            return "<text>".into();
        }
        let kinds = ["digits", "hex", "word"];
        match kinds.iter().find(|kind| is_of(kind, bare) && is_of(kind, other_bare)) {
            _ if bare == other_bare => text.push_str(bare),
            Some(kind) => text.push_str(&format!("<{kind}>")),
            None => text.push_str("<text>"),
        }
        text.push_str(&word[bare.len()..]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fits(expected: &str, found: &str) -> bool {
        let (expected, found) = (Tree::parse(expected).unwrap(), Tree::parse(found).unwrap());
        Fit { is_flat: false, names: &mut Names::new() }.check(&expected, &found).is_ok()
    }

    #[test]
    fn additions_fit_and_nothing_else_does() {
        assert!(fits(r#"{"a":1}"#, r#"{"b":2,"a":1}"#));
        for found in [r#"{"b":1}"#, r#"{"a":"1"}"#, r#"{"a":null}"#, "[1]"] {
            assert!(!fits(r#"{"a":1}"#, found), "{found}");
        }
        assert!(fits("[1,2]", "[1,2]") && !fits("[1,2]", "[2,1]") && !fits("[1,2]", "[1,2,3]"));
        assert!(fits(r#"[1,"<more>"]"#, "[1,2]") && !fits(r#"[1,2,"<more>"]"#, "[1]"));
        assert!(fits(r#"["<any order>",1,2]"#, "[2,1]") && !fits(r#"["<any order>",1,1]"#, "[2,1]"));
        assert!(fits(r#"["<set>","a"]"#, r#"["<set>","b","a"]"#) && !fits(r#"["<set>","a"]"#, r#"["a"]"#));
        assert!(fits(r#"["<each>","<int>"]"#, "[1,2]") && !fits(r#"["<each>","<int>"]"#, r#"[1,"2"]"#));
        assert!(!fits(r#"["<each>","<int>"]"#, "[]"));
    }

    #[test]
    fn each_protocol_has_its_own_types() {
        let fits_resp2 = |expected: &str, found: &str| {
            let (expected, found) = (Tree::parse(expected).unwrap(), Tree::parse(found).unwrap());
            Fit { is_flat: true, names: &mut Names::new() }.check(&expected, &found).is_ok()
        };
        let (push, null_list, set) = (r#"["<push>",1]"#, r#""<null list>""#, r#"["<set>",1,"<no more>"]"#);
        assert!(fits(push, push) && !fits(push, "[1]"));
        assert!(fits_resp2(push, "[1]") && !fits_resp2(push, push));
        assert!(fits(null_list, "null") && fits_resp2(null_list, null_list));
        assert!(!fits_resp2(null_list, "null") && !fits_resp2("null", null_list));
        assert!(fits(set, r#"["<set>",1]"#) && !fits(set, r#"["<set>",1,2]"#));
        assert!(fits_resp2(set, "[1]") && !fits_resp2(set, "[1,2]"));
    }

    #[test]
    fn patterns_stand_for_a_type() {
        assert!(fits(r#""<int>""#, "7") && !fits(r#""<int>""#, "7.5") && !fits(r#""<int>""#, r#""7""#));
        assert!(fits(r#""<digits>:<hex>""#, r#""12:0af""#) && !fits(r#""<digits>:<hex>""#, r#""12:0ag""#));
        assert!(fits(r#""KEYSLOT <key>""#, r#""KEYSLOT <key>""#) && !fits(r#""<word>""#, r#""two words""#));
        let mut names = Names::new();
        assert!(Fit { is_flat: false, names: &mut names }.text("a <word as name> z", "a bc z"));
        assert_eq!(names["name"], "bc");
    }

    #[test]
    fn two_recordings_make_a_pattern_that_fits_both() {
        let roots: Vec<String> = (0..20).map(|number| format!(r#"{{"a":{number}}}"#)).collect();
        let told =
            |id: &str, at: u8| format!(r#"{{"id":"{id}","at":{at},"roots":[{}],"x":null}}"#, roots.join(","));
        let [one, other] = &[told("n1:7123", 5), told("n1:8001", 6)];
        let pattern = common(&Tree::parse(one).unwrap(), &Tree::parse(other).unwrap()).print(usize::MAX);
        assert_eq!(pattern, r#"{"id":"n1:<digits>","at":"<int>","roots":["<each>",{"a":"<int>"}],"x":null}"#);
        assert!(fits(&pattern, one) && fits(&pattern, other));
    }
}
