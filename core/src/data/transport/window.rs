//! How many bytes of a large message may be on their way to one peer. Votes and probes wait behind them, so
//! the link has to pass them within [`FLIGHT_TIME`].
//!
//! Chunks go in *flights* of one window, one flight at a time. The time between the first and the last
//! acknowledgement of a flight gives the rate of the link, however far or busy the peer is.
//!
//! Source: the packet trains of Dovrolis et al., "What do packet dispersion techniques measure?".

use crate::base::Micros;
use crate::data::timing::FLIGHT_TIME;

/// The window at first, and after the peer was overdue. Half a megabit passes it in time.
const BYTES_MIN: usize = 2 << 10;
/// The largest window, in the largest chunks. It takes a page of a copy.
pub const CHUNK_COUNT_MAX: usize = 80;
/// A message goes whole if it fits the window, and has at most so many of the largest chunks.
const WHOLE_COUNT_MAX: usize = 4;
/// A flight has at least so many chunks, so that signs of life keep coming.
const CHUNK_COUNT_MIN: usize = 4;
/// A window is at most so many times the last flight. A link may pass a short burst faster than a long one.
const GROWTH_MAX: usize = 4;

#[derive(Debug, Clone, Copy)]
pub struct Window {
    bytes: usize,
    chunk_bytes_max: usize,
}

impl Window {
    pub fn new(chunk_bytes_max: usize) -> Window {
        Window { bytes: BYTES_MIN, chunk_bytes_max }
    }

    pub fn bytes(self) -> usize {
        self.bytes
    }

    pub fn chunk_bytes(self) -> usize {
        self.chunk_bytes_max.min(self.bytes / CHUNK_COUNT_MIN)
    }

    /// Whether a message of that weight goes in chunks.
    #[inline]
    pub fn splits(self, weight: usize) -> bool {
        weight > self.bytes.min(self.chunk_bytes_max.saturating_mul(WHOLE_COUNT_MAX))
    }

    pub fn reset(&mut self) {
        self.bytes = BYTES_MIN;
    }

    /// Learns from a flight of so many bytes, whose acknowledgements were `spread` over that time.
    pub fn on_flight(&mut self, bytes: usize, spread: Micros) {
        // The first chunk had arrived when that time began.
        let passed = bytes.saturating_sub(self.chunk_bytes()) as u64 * FLIGHT_TIME.0 / spread.0.max(1);
        let fitting = passed.min((bytes * GROWTH_MAX) as u64) as usize;
        let bytes = if spread > FLIGHT_TIME { fitting } else { fitting.max(self.bytes) };
        self.bytes = bytes.min(self.chunk_bytes_max.saturating_mul(CHUNK_COUNT_MAX)).max(BYTES_MIN);
    }
}
