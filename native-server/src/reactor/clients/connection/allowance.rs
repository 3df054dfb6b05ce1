//! What one connection may hold: its share for commands and its share for answers, and what it has taken from the
//! [budget](crate::shared::budget) for each. Small requests only compare numbers that are kept here, and never touch the budget.

use crate::shared::budget::{Account, SHARE_BYTES, Urgency};

/// What memory is held for. Each side has a share of its own, so that a client whose answers wait can still send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// Commands, from their first byte until they are answered.
    Input = 0,
    /// Answers, from their first part until they are sent.
    Output = 1,
}

/// The memory that a connection may hold.
pub struct Allowance {
    account: Account,
    /// By side: the share, and what was taken for that side.
    bytes_max: [usize; 2],
    waits_for: Option<Side>,
    /// By side: bytes that are known to follow.
    coming_bytes: [usize; 2],
    /// It has asked the budget for something, so it is looked at after each of its turns until it has nothing to do.
    pub is_in_use: bool,
}

impl Allowance {
    /// The two shares, and nothing else.
    pub fn new(account: Account) -> Allowance {
        Allowance {
            account,
            bytes_max: [SHARE_BYTES; 2],
            waits_for: None,
            coming_bytes: [0; 2],
            is_in_use: false,
        }
    }
    /// What a side may hold.
    #[inline]
    pub fn bytes_max(&self, side: Side) -> usize {
        self.bytes_max[side as usize]
    }
    /// What it has taken from the budget.
    pub fn taken_bytes(&self) -> usize {
        self.account.bytes()
    }
    /// Whether it waits for the budget.
    pub fn is_waiting(&self) -> bool {
        self.waits_for.is_some()
    }
    /// Notes how many bytes a side will need beyond what it asks for next.
    pub fn expect(&mut self, side: Side, bytes: usize) {
        self.coming_bytes[side as usize] = bytes;
    }
    /// Makes sure that a side may hold `bytes` in all. False if it may not, or not yet.
    pub fn grow_to(&mut self, side: Side, bytes: usize, urgency: Urgency) -> bool {
        // Answers come first: it is they that free the rest.
        if side == Side::Output && urgency == Urgency::Needed && self.waits_for == Some(Side::Input) {
            self.end_wait();
        }
        let more = bytes.saturating_sub(self.bytes_max(side));
        if more == 0 {
            return true;
        }
        self.is_in_use = true;
        let is_taken = self.account.take(more, self.coming_bytes.iter().sum(), urgency);
        if is_taken {
            self.bytes_max[side as usize] = bytes;
            if self.waits_for == Some(side) && urgency != Urgency::Forced {
                self.end_wait();
            }
        } else if self.account.is_waiting() {
            self.waits_for.get_or_insert(side);
        }
        is_taken
    }

    /// Makes room for `bytes` more of answers beside the `held` ones. Only if `is_needed` it waits for the budget.
    pub fn make_room(&mut self, held: usize, bytes: usize, is_needed: bool) -> bool {
        let needed = held + bytes;
        needed <= self.bytes_max(Side::Output)
            // More answers follow, most often.
            || (bytes < SHARE_BYTES && self.grow_to(Side::Output, needed + SHARE_BYTES, Urgency::Optional))
            || self.grow_to(Side::Output, needed, if is_needed { Urgency::Needed } else { Urgency::Optional })
    }

    /// Gives back what a side has taken beyond `bytes`.
    pub fn shrink_to(&mut self, side: Side, bytes: usize) {
        let less = self.bytes_max(side).saturating_sub(bytes.max(SHARE_BYTES));
        // The room that it waits for comes on top of what it had then.
        if less > 0 && self.waits_for != Some(side) {
            self.bytes_max[side as usize] -= less;
            self.account.give_back(less, self.coming_bytes.iter().sum());
        }
    }
    /// Ends the wait if the budget has given the room.
    pub fn take_grant(&mut self) -> bool {
        let is_granted = self.account.is_granted();
        if is_granted {
            self.end_wait();
        }
        is_granted
    }
    fn end_wait(&mut self) {
        if let Some(side) = self.waits_for.take() {
            self.bytes_max[side as usize] += self.account.end_wait();
        }
    }
    /// The connection has nothing left to do: its next request is a new one.
    pub fn rest(&mut self) {
        self.account.rest();
    }
}
