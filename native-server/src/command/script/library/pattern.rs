//! Patterns of Lua 5.1, matched within a time. The matcher that comes with Lua takes exponential time for some patterns, cannot be
//! stopped, and overflows the stack of its thread for others.

/// Most captures of a pattern.
const CAPTURES_MAX: usize = 32;
/// How deep repetitions and captures may lie within each other.
const DEPTH_MAX: u32 = 500;
/// Steps between two looks at the clock.
const LOOK_EVERY: u32 = 4_096;
/// What makes a text a pattern.
const SPECIALS: &[u8] = b"^$*+?.([%-";

/// What a capture holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capture {
    /// The bytes from there to there.
    Text(usize, usize),
    /// `()`: a place, from 0.
    Place(usize),
    /// Its end has not come yet.
    Open(usize),
}

/// Where a pattern matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Match {
    /// The first byte, from 0.
    pub from: usize,
    /// Behind the last one.
    pub to: usize,
    /// In the order of their opening.
    pub captures: Vec<Capture>,
}

struct Matcher<'a> {
    text: &'a [u8],
    pattern: &'a [u8],
    captures: Vec<Capture>,
    depth: u32,
    steps: u32,
    is_late: fn() -> bool,
}

type Found<T> = Result<T, &'static str>;

/// The first match from `init` on. `is_anchored`: `^` at the beginning means that place alone.
pub fn find(
    text: &[u8],
    pattern: &[u8],
    init: usize,
    is_anchored: bool,
    is_late: fn() -> bool,
) -> Found<Option<Match>> {
    // As in Lua 5.1, a pattern ends at its first zero.
    let pattern = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
    let (pattern, is_fixed) = match pattern.strip_prefix(b"^") {
        Some(rest) if is_anchored => (rest, true),
        _ => (pattern, false),
    };
    let mut matcher = Matcher { text, pattern, captures: Vec::new(), depth: 0, steps: 0, is_late };
    for from in init..=text.len() {
        matcher.captures.clear();
        if let Some(to) = matcher.go(from, 0)? {
            let captures = core::mem::take(&mut matcher.captures);
            if captures.iter().any(|capture| matches!(capture, Capture::Open(_))) {
                return Err("unfinished capture");
            }
            return Ok(Some(Match { from, to, captures }));
        }
        if is_fixed {
            break;
        }
    }
    Ok(None)
}

/// The first place of these bytes from `init` on.
pub fn find_plain(text: &[u8], part: &[u8], init: usize) -> Option<Match> {
    let from = init + memchr::memmem::find(&text[init..], part)?;
    Some(Match { from, to: from + part.len(), captures: Vec::new() })
}

/// Whether a pattern means only itself.
pub fn is_plain(pattern: &[u8]) -> bool {
    let pattern = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
    !pattern.iter().any(|byte| SPECIALS.contains(byte))
}

impl Matcher<'_> {
    fn step(&mut self) -> Found<()> {
        // A step may go through a class that is as long as the pattern.
        self.steps += 1 + (self.pattern.len() / 64) as u32;
        if self.steps < LOOK_EVERY {
            return Ok(());
        }
        self.steps = 0;
        if (self.is_late)() { Err("the script took too long") } else { Ok(()) }
    }
    /// The same a level deeper.
    fn deeper(&mut self, at: usize, part: usize) -> Found<Option<usize>> {
        if self.depth >= DEPTH_MAX {
            return Err("pattern too complex");
        }
        self.depth += 1;
        let found = self.go(at, part);
        self.depth -= 1;
        found
    }
    /// Where the match ends of the pattern from `part` on with the text from `at` on.
    fn go(&mut self, mut at: usize, mut part: usize) -> Found<Option<usize>> {
        loop {
            self.step()?;
            let next = self.pattern.get(part + 1).copied();
            match self.pattern.get(part) {
                None => return Ok(Some(at)),
                Some(b'(') if next == Some(b')') => return self.open(Capture::Place(at), at, part + 2),
                Some(b'(') => return self.open(Capture::Open(at), at, part + 1),
                Some(b')') => return self.close(at, part + 1),
                Some(b'$') if next.is_none() => return Ok((at == self.text.len()).then_some(at)),
                Some(b'%') if next == Some(b'b') => {
                    let Some(end) = self.balance(at, part + 2)? else { return Ok(None) };
                    (at, part) = (end, part + 4);
                    continue;
                }
                Some(b'%') if next == Some(b'f') => {
                    part += 2;
                    if self.pattern.get(part) != Some(&b'[') {
                        return Err("missing '[' after '%f' in pattern");
                    }
                    let end = self.item_end(part)?;
                    let before = at.checked_sub(1).map_or(0, |before| self.text[before]);
                    let here = self.text.get(at).copied().unwrap_or(0);
                    if self.is_in_set(before, part, end) || !self.is_in_set(here, part, end) {
                        return Ok(None);
                    }
                    part = end;
                    continue;
                }
                Some(b'%') if next.is_some_and(|next| next.is_ascii_digit()) => {
                    let Some(end) = self.repeat(at, next.unwrap_or_default())? else { return Ok(None) };
                    (at, part) = (end, part + 2);
                    continue;
                }
                _ => {}
            }
            let end = self.item_end(part)?;
            let fits = self.fits(at, part, end);
            match self.pattern.get(end) {
                Some(b'?') => {
                    if fits && let Some(found) = self.deeper(at + 1, end + 1)? {
                        return Ok(Some(found));
                    }
                    part = end + 1;
                }
                Some(b'*') => return self.most(at, part, end),
                Some(b'+') => return if fits { self.most(at + 1, part, end) } else { Ok(None) },
                Some(b'-') => return self.least(at, part, end),
                _ if fits => (at, part) = (at + 1, end),
                _ => return Ok(None),
            }
        }
    }
    /// Where the item that begins at `part` ends, without what says how often it comes.
    fn item_end(&self, part: usize) -> Found<usize> {
        match self.pattern.get(part) {
            Some(b'%') if part + 1 >= self.pattern.len() => Err("malformed pattern (ends with '%')"),
            Some(b'%') => Ok(part + 2),
            Some(b'[') => {
                let mut end = part + 1 + usize::from(self.pattern.get(part + 1) == Some(&b'^'));
                loop {
                    // The first one may be `]` itself.
                    match self.pattern.get(end) {
                        None => return Err("malformed pattern (missing ']')"),
                        Some(b'%') if end + 1 < self.pattern.len() => end += 2,
                        Some(_) => end += 1,
                    }
                    if self.pattern.get(end) == Some(&b']') {
                        return Ok(end + 1);
                    }
                }
            }
            _ => Ok(part + 1),
        }
    }
    fn fits(&self, at: usize, part: usize, end: usize) -> bool {
        let Some(byte) = self.text.get(at).copied() else { return false };
        match self.pattern[part] {
            b'.' => true,
            b'%' => is_of(byte, self.pattern[part + 1]),
            b'[' => self.is_in_set(byte, part, end),
            own => own == byte,
        }
    }
    /// `end` is behind the set's `]`.
    fn is_in_set(&self, byte: u8, part: usize, end: usize) -> bool {
        let is_negated = self.pattern[part + 1] == b'^';
        let set = &self.pattern[part + 1 + usize::from(is_negated)..end - 1];
        let mut index = 0;
        while index < set.len() {
            let is_met = match &set[index..] {
                [b'%', class, ..] => {
                    index += 2;
                    is_of(byte, *class)
                }
                [first, b'-', last, ..] => {
                    index += 3;
                    (*first..=*last).contains(&byte)
                }
                [own, ..] => {
                    index += 1;
                    *own == byte
                }
                [] => false,
            };
            if is_met {
                return !is_negated;
            }
        }
        is_negated
    }
    /// As many as there are, then fewer.
    fn most(&mut self, at: usize, part: usize, end: usize) -> Found<Option<usize>> {
        let mut count = 0;
        while self.fits(at + count, part, end) {
            self.step()?;
            count += 1;
        }
        loop {
            if let Some(found) = self.deeper(at + count, end + 1)? {
                return Ok(Some(found));
            }
            match count {
                0 => return Ok(None),
                _ => count -= 1,
            }
        }
    }
    /// None, then more.
    fn least(&mut self, mut at: usize, part: usize, end: usize) -> Found<Option<usize>> {
        loop {
            if let Some(found) = self.deeper(at, end + 1)? {
                return Ok(Some(found));
            }
            if !self.fits(at, part, end) {
                return Ok(None);
            }
            at += 1;
        }
    }
    fn open(&mut self, capture: Capture, at: usize, part: usize) -> Found<Option<usize>> {
        if self.captures.len() >= CAPTURES_MAX {
            return Err("too many captures");
        }
        let level = self.captures.len();
        self.captures.push(capture);
        let found = self.deeper(at, part)?;
        if found.is_none() {
            self.captures.truncate(level);
        }
        Ok(found)
    }
    fn close(&mut self, at: usize, part: usize) -> Found<Option<usize>> {
        let is_open = |capture: &Capture| matches!(capture, Capture::Open(_));
        let index = self.captures.iter().rposition(is_open).ok_or("invalid pattern capture")?;
        let Capture::Open(from) = self.captures[index] else { return Ok(None) };
        self.captures[index] = Capture::Text(from, at);
        let found = self.deeper(at, part)?;
        if found.is_none() {
            self.captures[index] = Capture::Open(from);
        }
        Ok(found)
    }
    /// `%1`: what a capture holds, once more.
    fn repeat(&self, at: usize, digit: u8) -> Found<Option<usize>> {
        let index = usize::from(digit).checked_sub(usize::from(b'1')).ok_or("invalid capture index")?;
        match self.captures.get(index) {
            Some(Capture::Text(from, to)) => {
                let held = &self.text[*from..*to];
                Ok(self.text[at..].starts_with(held).then_some(at + held.len()))
            }
            Some(Capture::Place(_)) => Ok(None),
            Some(Capture::Open(_)) | None => Err("invalid capture index"),
        }
    }
    /// `%bxy`: from an x to the y that closes it.
    fn balance(&mut self, at: usize, part: usize) -> Found<Option<usize>> {
        let (Some(first), Some(last)) =
            (self.pattern.get(part).copied(), self.pattern.get(part + 1).copied())
        else {
            return Err("unbalanced pattern");
        };
        if self.text.get(at) != Some(&first) {
            return Ok(None);
        }
        let mut open = 1;
        for index in at + 1..self.text.len() {
            self.step()?;
            if self.text[index] == last {
                open -= 1;
                if open == 0 {
                    return Ok(Some(index + 1));
                }
            } else if self.text[index] == first {
                open += 1;
            }
        }
        Ok(None)
    }
}

/// Whether a byte is of the class that a letter names; any other byte names itself.
fn is_of(byte: u8, class: u8) -> bool {
    let is = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | 9..=13),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    is != class.is_ascii_uppercase()
}
