//! Limits the reads in flight whose replies may be large. Until its reply arrives, a value is in memory at every owner that was
//! asked, and in the links between them. Too many at once would fill those, and delay small requests.
//!
//! The size of a value is not known before it is read. A client's next reply is expected to be like its last ones. The first
//! reply of a client is expected to be like other recent first replies, and large if there were none: a burst of new clients
//! begins with a few reads, and more are let through as those turn out small.

use crate::shared::budget::SHARE_BYTES;
use kvorum_core::base::Micros;
use kvorum_core::data::RequestId;
use std::collections::{HashSet, VecDeque};

/// No read begins while replies of so many bytes are expected. A link between nodes holds as much.
const UNDER_WAY_MAX: usize = 8 << 20;
/// What is expected of a first read if nothing else is known.
const FIRST_BYTES: usize = 2 << 20;
/// Smaller expectations are not worth counting.
const COUNTED_BYTES: usize = 8 << 10;
/// What was learned from replies holds for so long.
const REMEMBERED_FOR: Micros = Micros::from_secs(3);
/// If no large reply was seen, a read counts for so long at most. It is slow for another reason then, such as an owner that is
/// down, and others must not wait for its time-out.
const COUNTED_FOR: Micros = Micros::from_millis(400);

/// The size that is expected of the next reply to a client's read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadSize(usize);

impl ReadSize {
    /// Of a client that has not read yet.
    pub const UNKNOWN: ReadSize = ReadSize(usize::MAX);

    /// Returns the size, or 0 if it is unknown.
    pub fn bytes(self) -> usize {
        if self == ReadSize::UNKNOWN { 0 } else { self.0 }
    }

    /// Whether its reads take turns.
    #[inline]
    pub fn may_be_large(self) -> bool {
        self.0 >= SHARE_BYTES
    }
}

impl Default for ReadSize {
    fn default() -> ReadSize {
        ReadSize::UNKNOWN
    }
}

/// Who waits for a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reader {
    /// The connection at this place.
    Client(u32),
    /// The task at this place.
    Task(u32),
}

/// The reads of one data thread that may be large.
#[derive(Debug, Default)]
pub struct ReadTurns {
    /// Oldest first: the request, the bytes that are expected, and when it began.
    under_way: VecDeque<(RequestId, usize, Micros)>,
    under_way_bytes: usize,
    /// Oldest first, each with whether this is its very first read.
    waiting: VecDeque<(Reader, bool)>,
    /// The readers in `waiting`.
    listed: HashSet<Reader>,
    is_newest_next: bool,
    /// Whose turn it is.
    called: Option<Reader>,
    /// What is expected of a first read, and until when.
    first: (usize, Micros),
    /// Until then, a large reply was seen of late.
    large_until: Micros,
}

impl ReadTurns {
    /// Whether a read may begin now. If not, the reader is listed for a turn.
    pub fn may_begin(&mut self, reader: Reader, is_first: bool) -> bool {
        let is_next = self.waiting.is_empty() || self.called == Some(reader);
        let may_begin = is_next && self.under_way_bytes < UNDER_WAY_MAX;
        if !may_begin && self.listed.insert(reader) {
            self.waiting.push_back((reader, is_first));
        }
        may_begin
    }
    /// A read begins.
    pub fn begin(&mut self, now: Micros, id: RequestId, size: ReadSize) {
        let bytes = if size == ReadSize::UNKNOWN { self.first_bytes(now) } else { size.0 };
        if bytes >= COUNTED_BYTES {
            self.under_way.push_back((id, bytes, now));
            self.under_way_bytes += bytes;
        }
    }
    /// A request has its reply. `read_bytes`: the size of that, if it is a value or says that there is none.
    pub fn end(&mut self, now: Micros, id: RequestId, size: &mut ReadSize, read_bytes: Option<usize>) {
        let at = self.under_way.iter().position(|(other, ..)| *other == id);
        self.under_way_bytes -= at.and_then(|at| self.under_way.remove(at)).map_or(0, |(_, bytes, _)| bytes);
        let Some(bytes) = read_bytes else { return };
        if *size == ReadSize::UNKNOWN {
            self.learn_first(now, bytes);
            size.0 = 0;
        }
        size.0 = bytes.max(size.0 / 2);
        if bytes >= SHARE_BYTES {
            self.large_until = now + REMEMBERED_FOR;
        }
    }
    fn first_bytes(&self, now: Micros) -> usize {
        if now < self.first.1 { self.first.0 } else { FIRST_BYTES }
    }
    fn learn_first(&mut self, now: Micros, bytes: usize) {
        self.first = (bytes.max(self.first_bytes(now) / 2), now + REMEMBERED_FOR);
    }
    /// When the oldest read stops counting. Its client may have gone, and then nobody takes its reply.
    fn oldest_ends_at(&self) -> Option<Micros> {
        let (.., began) = self.under_way.front()?;
        Some(self.large_until.clamp(*began + COUNTED_FOR, *began + REMEMBERED_FOR))
    }
    /// When to call [`ReadTurns::call_next`], if anybody waits.
    #[inline]
    pub fn due(&self) -> Option<Micros> {
        if self.waiting.is_empty() {
            return None;
        }
        Some(self.oldest_ends_at().filter(|_| self.under_way_bytes >= UNDER_WAY_MAX).unwrap_or(Micros(0)))
    }
    /// Whose turn it is now. Call it until it is nobody's. The oldest reader and the newest one that has not read yet go in
    /// turns, so that a new client need not wait behind a whole crowd.
    pub fn call_next(&mut self, now: Micros) -> Option<Reader> {
        while self.oldest_ends_at().is_some_and(|at| at <= now) {
            self.under_way_bytes -= self.under_way.pop_front().map_or(0, |(_, bytes, _)| bytes);
            if self.large_until <= now {
                self.learn_first(now, 0);
            }
        }
        self.called = None;
        if self.under_way_bytes < UNDER_WAY_MAX {
            let newest =
                self.is_newest_next.then(|| self.waiting.iter().rposition(|(_, is_first)| *is_first));
            self.called = self.waiting.remove(newest.flatten().unwrap_or(0)).map(|(reader, _)| reader);
        }
        if let Some(reader) = &self.called {
            self.listed.remove(reader);
            self.is_newest_next ^= true;
        }
        self.called
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 1,000 new clients read in each round, if replies have that size or never come.
    fn rounds(reply_bytes: Option<usize>, count: usize) -> Vec<usize> {
        let (mut turns, mut now, mut asked) = (ReadTurns::default(), Micros::from_secs(10), Vec::new());
        let begin = |turns: &mut ReadTurns, now, client: u32, asked: &mut Vec<RequestId>| {
            if turns.may_begin(Reader::Client(client), true) {
                turns.begin(now, RequestId(client.into()), ReadSize::UNKNOWN);
                asked.push(RequestId(client.into()));
            }
        };
        (0..1_000).for_each(|client| begin(&mut turns, now, client, &mut asked));
        let round = |_| {
            let count = asked.len();
            for id in asked.drain(..).filter(|_| reply_bytes.is_some()) {
                turns.end(now, id, &mut ReadSize::default(), reply_bytes);
            }
            now = now.max(turns.due().unwrap_or(now));
            while let Some(Reader::Client(client)) = turns.call_next(now) {
                begin(&mut turns, now, client, &mut asked);
            }
            count
        };
        (0..count).map(round).collect()
    }

    #[test]
    fn a_burst_of_new_clients_is_let_through_as_far_as_their_values_are_small() {
        assert_eq!(rounds(Some(100), 3), [4, 64, 932]);
        assert_eq!(rounds(Some(4 << 20), 3), [4, 2, 2]);
    }

    #[test]
    fn a_new_client_goes_before_those_that_read_on() {
        let (mut turns, now) = (ReadTurns::default(), Micros::from_secs(10));
        turns.begin(now, RequestId(0), ReadSize(UNDER_WAY_MAX));
        for (client, is_first) in [(1, true), (2, true), (3, true), (4, false)] {
            assert!(!turns.may_begin(Reader::Client(client), is_first));
        }
        turns.end(now, RequestId(0), &mut ReadSize(0), None);
        let order: Vec<Reader> = std::iter::from_fn(|| turns.call_next(now)).collect();
        assert_eq!(order, [1, 3, 2, 4].map(Reader::Client));
    }

    #[test]
    fn reads_that_get_no_reply_do_not_hold_the_others_up() {
        assert_eq!(rounds(None, 3), [4, 64, 932]);
    }
}
