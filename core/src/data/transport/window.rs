//! How many bytes of a large message may be on their way to one peer. Votes and probes wait behind them, so
//! the link has to pass them within [`FLIGHT_TIME`].
//!
//! Chunks go in *flights* of one window, one flight at a time. The time between the first and the last arrival
//! gives the rate of the link. The peer measures it, because acknowledgements bunch up in a queue. A link may
//! have become narrow since. So only a recent flight lets large chunks go, or a large message go whole.
//!
//! Source: the packet trains of Dovrolis et al., "What do packet dispersion techniques measure?".

use crate::base::Micros;
use crate::data::timing::{FLIGHT_COUNTS_FOR, FLIGHT_TIME};

/// The window at first, and after the peer was silent. Half a megabit passes it in time.
const BYTES_MIN: usize = 2 << 10;
/// What may go whole without a recent flight, if the window allows it.
pub const UNPROVEN_BYTES: usize = 8 << 10;
/// Most chunks of a flight. So many of the largest ones take a page of a copy.
pub const CHUNK_COUNT_MAX: usize = 80;
/// A message goes whole unless it would have more chunks than this.
const WHOLE_COUNT_MAX: usize = 4;
/// A flight proves at most so many times its size. A link may pass a short burst faster than a long one.
const GROWTH_MAX: usize = 4;

#[derive(Debug, Clone, Copy)]
pub struct Window {
    bytes: usize,
    /// The most that a recent flight has shown to pass in time, and until when that counts.
    proven: (usize, Micros),
    chunk_bytes_max: usize,
}

impl Window {
    pub fn new(chunk_bytes_max: usize) -> Window {
        Window { bytes: BYTES_MIN, proven: (0, Micros(0)), chunk_bytes_max }
    }

    pub fn bytes(self) -> usize {
        self.bytes
    }

    #[inline]
    pub fn chunk_bytes(self, now: Micros) -> usize {
        let proven_bytes = if now < self.proven.1 { self.proven.0 } else { 0 };
        self.chunk_bytes_max.min(self.bytes.min(proven_bytes.max(UNPROVEN_BYTES)) / WHOLE_COUNT_MAX)
    }

    pub fn flight_bytes(self, now: Micros) -> usize {
        self.bytes.min(CHUNK_COUNT_MAX * self.chunk_bytes(now))
    }

    /// Whether a message of that weight goes in chunks.
    #[inline]
    pub fn splits(self, now: Micros, weight: usize) -> bool {
        weight > WHOLE_COUNT_MAX * self.chunk_bytes(now)
    }

    pub fn reset(&mut self) {
        *self = Window::new(self.chunk_bytes_max);
    }

    /// Learns from a flight of so many bytes, whose arrivals were `spread` over that time.
    pub fn on_flight(&mut self, now: Micros, bytes: usize, spread: Micros) {
        // The first chunk had arrived when that time began.
        let passed = bytes.saturating_sub(self.chunk_bytes(now)) as u64 * FLIGHT_TIME.0 / spread.0.max(1);
        let fitting = passed.min((bytes * GROWTH_MAX) as u64) as usize;
        let bytes = if spread > FLIGHT_TIME { fitting } else { fitting.max(self.bytes) };
        self.bytes = bytes.min(self.chunk_bytes_max.saturating_mul(CHUNK_COUNT_MAX)).max(BYTES_MIN);
        if fitting >= WHOLE_COUNT_MAX * self.chunk_bytes(now) {
            self.proven = (fitting, now + FLIGHT_COUNTS_FOR);
        }
    }
}
