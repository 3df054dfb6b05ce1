//! Which acceptors a leader has asked in its present phase. A question is sent again only after the answer to
//! a heartbeat has shown that the acceptor does not hold it.

use crate::base::{MemberId, Micros};
use crate::data::timing::HEARTBEAT_EVERY;
use smallvec::SmallVec;

#[derive(Debug, Clone, Default)]
pub struct Progress {
    /// The last question of this phase to each acceptor.
    questions: SmallVec<Question, 3>,
    /// Counts the questions of all phases, so that a late answer to a heartbeat meets none of a later one.
    last_number: u32,
}

#[derive(Debug, Clone, Copy)]
struct Question {
    to: MemberId,
    number: u32,
    /// From then on heartbeats ask whether the acceptor holds it.
    doubted_at: Micros,
    sent_count: u32,
    /// The acceptor has refused it, and not just because it is busy.
    is_refused: bool,
}

impl Progress {
    /// Begins another phase.
    pub fn clear(&mut self) {
        self.questions.clear();
    }

    pub fn is_empty(&self) -> bool {
        self.questions.is_empty()
    }

    pub fn has_asked(&self, acceptor: MemberId) -> bool {
        self.questions.iter().any(|it| it.to == acceptor)
    }

    pub fn has_refused(&self, acceptor: MemberId) -> bool {
        self.questions.iter().any(|it| it.to == acceptor && it.is_refused)
    }

    pub fn set_refused(&mut self, acceptor: MemberId, is_refused: bool) {
        self.questions.iter_mut().filter(|it| it.to == acceptor).for_each(|it| it.is_refused = is_refused);
    }

    /// Notes a question whose answer can be here at `due_at`, and whose bytes take `transfer_time`. An
    /// acceptor that keeps refusing is asked less often.
    pub fn on_sent(&mut self, to: MemberId, due_at: Micros, transfer_time: Micros) {
        let earlier = self.questions.iter().position(|it| it.to == to).map(|at| self.questions.remove(at));
        let (count, is_refused) = earlier.map_or((0, false), |it| (it.sent_count, it.is_refused));
        let backoff = match count {
            0 => HEARTBEAT_EVERY,
            _ => Micros((HEARTBEAT_EVERY + transfer_time).0 << (count - 1).min(2)),
        };
        self.last_number = self.last_number.wrapping_add(1);
        let (number, doubted_at) = (self.last_number, due_at + backoff);
        self.questions.push(Question { to, number, doubted_at, sent_count: count + 1, is_refused });
    }

    /// Returns the acceptors whose questions are old enough to be doubted, with the numbers of those.
    pub fn doubted(&self, now: Micros) -> impl Iterator<Item = (MemberId, u32)> {
        self.questions.iter().filter(move |it| it.doubted_at <= now).map(|it| (it.to, it.number))
    }
}
