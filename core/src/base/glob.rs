//! Glob patterns as in Redis, for keys, elements, channels and the names of settings.

use core::convert::Infallible;

/// Whether `text` matches a pattern as in Redis: `*`, `?`, `[a-z]`, `[^a]`, `\` before a literal.
///
/// One star is remembered at a time, so the cost is at most the product of both lengths and nothing recurses.
pub fn glob_matches(pattern: &[u8], text: &[u8]) -> bool {
    glob_matches_charged(pattern, text, |_| Ok::<(), Infallible>(())).unwrap_or(false)
}

/// The same, telling `charge` now and then how many bytes of the pattern it has looked at. It ends if that fails.
pub fn glob_matches_charged<E>(
    pattern: &[u8],
    text: &[u8],
    mut charge: impl FnMut(usize) -> Result<(), E>,
) -> Result<bool, E> {
    let (mut p, mut t, mut looked_at) = (0, 0, 0);
    let mut star: Option<(usize, usize)> = None;
    while t < text.len() {
        if looked_at >= 1 << 10 {
            charge(core::mem::take(&mut looked_at))?;
        }
        if pattern.get(p) == Some(&b'*') {
            star = Some((p + 1, t));
            (p, looked_at) = (p + 1, looked_at + 1);
            continue;
        }
        let (is_match, width) = one(&pattern[p..], text[t]);
        looked_at += width;
        if is_match {
            p += width;
            t += 1;
            continue;
        }
        let Some((behind, from)) = star else { return charge(looked_at).map(|()| false) };
        star = Some((behind, from + 1));
        p = behind;
        t = from + 1;
    }
    let star_count = pattern[p..].iter().take_while(|byte| **byte == b'*').count();
    charge(looked_at + star_count).map(|()| p + star_count == pattern.len())
}

/// Whether the pattern's start stands for `byte`, and how long that part is.
fn one(pattern: &[u8], byte: u8) -> (bool, usize) {
    match pattern {
        [] => (false, 1),
        [b'?', ..] => (true, 1),
        [b'\\', literal, ..] => (*literal == byte, 2),
        [b'[', rest @ ..] => class(rest, byte),
        [literal, ..] => (*literal == byte, 1),
    }
}

/// The same for what follows a `[`.
fn class(rest: &[u8], byte: u8) -> (bool, usize) {
    let negated = rest.first() == Some(&b'^');
    let mut at = usize::from(negated);
    let mut found = false;
    loop {
        match &rest[at..] {
            [] => break,
            [b']', ..] => {
                at += 1;
                break;
            }
            [b'\\', literal, ..] => {
                found |= *literal == byte;
                at += 2;
            }
            [from, b'-', to, ..] if *to != b']' => {
                let (low, high) = if from <= to { (from, to) } else { (to, from) };
                found |= (*low..=*high).contains(&byte);
                at += 3;
            }
            [literal, ..] => {
                found |= *literal == byte;
                at += 1;
            }
        }
    }
    (found != negated, at + 1)
}

#[cfg(test)]
mod tests {
    use super::glob_matches;
    use crate::base::Random;
    use alloc::vec::Vec;

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("a*c", "abbc", true),
            ("a*c", "abb", false),
            ("h?llo", "hello", true),
            ("h[ae]llo", "hallo", true),
            ("h[^e]llo", "hello", false),
            ("h[a-c]llo", "hbllo", true),
            ("\\*", "*", true),
            ("\\*", "x", false),
            ("city:*:Seoul#[0-9]", "city:KR:Seoul#2", true),
            ("[", "a", false),
        ] {
            assert_eq!(glob_matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
        assert!(!glob_matches(&b"*a".repeat(50), &b"a".repeat(5000)[..40]));
    }

    #[test]
    fn any_pattern_ends() {
        let mut random = Random::new(1);
        let mut draw = || -> Vec<u8> {
            (0..random.below(20)).map(|_| *random.pick(b"ab*?[]^-\\\0\xff").unwrap()).collect()
        };
        for _ in 0..2_000 {
            let (mut pattern, text) = (draw(), draw());
            let _ = glob_matches(&pattern, &text);
            pattern.retain(|byte| !b"[\\".contains(byte));
            pattern.push(b'*');
            let plain: Vec<u8> = pattern.iter().copied().filter(|byte| *byte != b'*').collect();
            assert!(glob_matches(&pattern, &plain), "{pattern:?}");
        }
    }
}
