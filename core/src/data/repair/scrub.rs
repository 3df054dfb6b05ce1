//! Reads all cells and records of a shard once, to find damage before another member gives up its own copy
//! (`control/planning/refill.rs`). The store reports a damaged page to control, as it does for any read.

use crate::base::Micros;
use crate::data::context::{Context, Part};
use crate::data::io::ToControl;
use crate::data::pending::{PartId, Token};
use crate::data::store::{PageRange, PageResult, Paging, key};
use crate::data::timers::Timer;
use bytes::Bytes;

/// Most cells of a page.
const PAGE_CELLS: u32 = 2_048;
/// Most bytes of a page.
const PAGE_BYTES: u32 = 256 << 10;
/// The pause between two pages, which leaves the thread and the disk to clients.
const PAGE_PAUSE: Micros = Micros::from_millis(2);

#[derive(Debug, Clone, Default)]
pub struct Scrub {
    /// The number of the scrub that this shard has last begun.
    number: u64,
    /// Where its next page begins; `None` once it has ended.
    next: Option<Bytes>,
    is_reading: bool,
    /// When the pause after the last page ends.
    resume_at: Micros,
}

impl Scrub {
    /// Reads the next page of the scrub that the view asks for, if there is one.
    pub fn read_next(&mut self, cx: &mut Context) {
        let is_due = !self.is_reading && self.resume_at <= cx.now().mono;
        let Some(number) = cx.view().refill.scrub.filter(|_| is_due) else { return };
        let (first, to) = key::keys_range();
        if core::mem::replace(&mut self.number, number) != number {
            self.next = Some(first);
        }
        if let Some(from) = self.next.clone() {
            self.is_reading = true;
            let range = PageRange { from, to, limit: PAGE_CELLS, bytes_max: PAGE_BYTES };
            cx.read_page(range, Paging::Uncached, Token::of(PartId::Scrub));
        }
    }
}

impl Part for Scrub {
    fn on_page(&mut self, cx: &mut Context, _: Token, result: PageResult) {
        self.is_reading = false;
        let Ok(page) = result else { return }; // The next tick reads that page again.
        self.next = page.next;
        if self.next.is_some() {
            self.resume_at = cx.now().mono + PAGE_PAUSE;
            cx.timers.set(self.resume_at, Timer::Scrub);
        } else {
            let groups = cx.groups().fold(0, |groups, group| groups | 1 << group);
            cx.tell_control(ToControl::Scrubbed { number: self.number, groups });
        }
    }
}
