//! The memory that all clients of a node share for their commands and answers.
//!
//! Each connection has [`SHARE_BYTES`] of its own, and takes what it needs beyond that from the [`Budget`] through its
//! [`Account`]. A connection gets room only if as much stays free as it will hold in the end. So large requests leave room
//! for smaller ones, however many of them there are. One connection at a time may exceed the budget, which ensures that
//! somebody can always finish. The others wait.
//!
//! The budget only counts. It knows no sockets and no clock: its users report what they hold, and disconnect clients that stall.
//!
//! Source: Choudhury and Hahne, Dynamic Queue Length Thresholds for Shared-Memory Packet Switches (1998), with α = 1.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// What a connection may hold without asking: so much of commands, and as much of answers.
pub const SHARE_BYTES: usize = 64 << 10;
/// A client that holds more than its share and moves no byte for so long is disconnected, if the budget is used up.
pub const STALL_TIME: Duration = Duration::from_secs(5);
/// The same for a client that is known to read slowly. TCP reports its progress in large steps, which may be seconds apart.
pub const STALL_TIME_OF_SLOW: Duration = Duration::from_secs(15);

/// The budget of a node.
#[derive(Debug)]
pub struct Budget {
    bytes_max: usize,
    state: Mutex<State>,
    cut_off_count: AtomicU64,
}

/// How much of a budget is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// What all connections hold beyond their shares, including the one that exceeds the budget.
    pub bytes: usize,
    /// Connections that wait for room.
    pub waiting_count: usize,
    /// Clients that were disconnected since the start because they stalled.
    pub cut_off_count: u64,
}

/// What happens if the budget has no room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// Nothing is taken. The connection can go on without it, or will free memory of its own.
    Optional,
    /// The connection exceeds the budget, or waits if another one does.
    Needed,
    /// The memory is in use already, so it is counted in any case.
    Forced,
}

/// Tells a connection that its wait is over. It is called under the lock of the budget, from any thread.
pub type Wake = Arc<dyn Fn() + Send + Sync>;

#[derive(Debug, Default)]
struct State {
    /// Bytes by account, for those that hold any.
    held: HashMap<u64, usize>,
    /// The sum of `held` without `exceeding`, which therefore takes no room from the others.
    shared_bytes: usize,
    exceeding: Option<u64>,
    /// Oldest first. Empty unless somebody is `exceeding`.
    waiting: VecDeque<Waiter>,
    /// Whether the newest waiter is next: for room within the budget, and for exceeding it.
    is_newest_next: [bool; 2],
    /// Numbers accounts and tickets.
    last_number: u64,
}

struct Waiter {
    account: u64,
    bytes: usize,
    coming_bytes: usize,
    ticket: u64,
    wake: Wake,
}

impl std::fmt::Debug for Waiter {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "account {} waits for {} bytes", self.account, self.bytes)
    }
}

impl Budget {
    /// The budget of a node with this `--memory`: half as much again.
    pub fn for_memory(memory_bytes: u64) -> Budget {
        let bytes_max = usize::try_from(memory_bytes / 2).unwrap_or(usize::MAX);
        Budget { bytes_max, state: Mutex::default(), cut_off_count: AtomicU64::new(0) }
    }
    /// Its size.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }
    /// How much is in use now.
    pub fn usage(&self) -> Usage {
        let state = self.state();
        Usage {
            bytes: state.shared_bytes + state.exceeding.map_or(0, |account| state.held_by(account)),
            waiting_count: state.waiting.len(),
            cut_off_count: self.cut_off_count.load(Ordering::Relaxed),
        }
    }
    /// Whether a connection has found no room, and exceeds the budget or waits.
    pub fn is_used_up(&self) -> bool {
        self.state().exceeding.is_some()
    }
    /// Counts a client that is disconnected because it stalled.
    pub fn count_cut_off(&self) {
        self.cut_off_count.fetch_add(1, Ordering::Relaxed);
    }
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
    fn held_by(&self, account: u64) -> usize {
        self.held.get(&account).copied().unwrap_or(0)
    }
    /// Whether an account may grow by `bytes`: as much must stay free as it holds then.
    fn has_room(&self, account: u64, bytes: usize, bytes_max: usize) -> bool {
        let held = self.held_by(account);
        let others = self.shared_bytes - if self.exceeding == Some(account) { 0 } else { held };
        others + 2 * (held + bytes) <= bytes_max
    }
    fn set(&mut self, account: u64, bytes: usize, exceeds: bool) {
        let before = self.held.remove(&account).unwrap_or(0);
        if self.exceeding.take_if(|exceeding| *exceeding == account).is_none() {
            self.shared_bytes -= before;
        }
        if bytes == 0 {
            return;
        }
        self.held.insert(account, bytes);
        if exceeds {
            self.exceeding = Some(account);
        } else {
            self.shared_bytes += bytes;
        }
    }
    /// Gives room to those that wait, as far as there is any.
    fn wake_waiters(&mut self, bytes_max: usize) {
        while let Some((waiter, exceeds)) = self.next_waiter(bytes_max) {
            self.set(waiter.account, self.held_by(waiter.account) + waiter.bytes, exceeds);
            (waiter.wake)();
        }
    }
    /// Takes the oldest and the newest waiter in turns. The oldest, so that nobody waits for ever. The newest, so that a
    /// client need not wait until each of a crowd of stalled ones has had its turn and has been disconnected.
    fn next_waiter(&mut self, bytes_max: usize) -> Option<(Waiter, bool)> {
        for exceeds in [false, true] {
            let may_go = |waiter: &Waiter| match exceeds {
                false => self.has_room(waiter.account, waiter.bytes + waiter.coming_bytes, bytes_max),
                true => self.exceeding.is_none(),
            };
            let mut able = self.waiting.iter().enumerate().filter(|(_, waiter)| may_go(waiter));
            let next = match self.is_newest_next[usize::from(exceeds)] {
                true => able.max_by_key(|(_, waiter)| waiter.ticket),
                false => able.next(),
            };
            if let Some((index, _)) = next {
                self.is_newest_next[usize::from(exceeds)] ^= true;
                return self.waiting.remove(index).map(|waiter| (waiter, exceeds));
            }
        }
        None
    }
}

/// What one connection has taken from the budget. Dropping it gives everything back.
pub struct Account {
    budget: Arc<Budget>,
    wake: Wake,
    number: u64,
    /// What it knows to hold. The budget counts more from the end of a wait until [`Account::end_wait`].
    bytes: usize,
    is_waiting: bool,
    /// Drawn at its first wait, and kept until [`Account::rest`]: a long pipeline is no new client at each of its commands.
    ticket: Option<u64>,
}

impl Account {
    /// An empty account.
    pub fn new(budget: Arc<Budget>, wake: Wake) -> Account {
        let number = budget.state().next_number();
        Account { budget, wake, number, bytes: 0, is_waiting: false, ticket: None }
    }
    /// What it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
    /// Whether it has begun to wait, and has not called [`Account::end_wait`] since.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }
    /// Takes `bytes` more; `coming_bytes` are known to follow. False if there is no room. With [`Urgency::Needed`] the account
    /// waits then, unless it does already.
    pub fn take(&mut self, bytes: usize, coming_bytes: usize, urgency: Urgency) -> bool {
        let (mut state, bytes_max) = (self.budget.state(), self.budget.bytes_max);
        let has_room = state.has_room(self.number, bytes + coming_bytes, bytes_max);
        let was_exceeding = state.exceeding == Some(self.number);
        let may_exceed = urgency != Urgency::Optional && (was_exceeding || state.exceeding.is_none());
        if has_room || may_exceed || urgency == Urgency::Forced {
            let (held, exceeds) = (state.held_by(self.number), !has_room && may_exceed);
            state.set(self.number, held + bytes, exceeds);
            self.bytes += bytes;
            if was_exceeding != exceeds {
                state.wake_waiters(bytes_max);
            }
            return true;
        }
        if urgency == Urgency::Needed && !std::mem::replace(&mut self.is_waiting, true) {
            let ticket = *self.ticket.get_or_insert_with(|| state.next_number());
            let wake = self.wake.clone();
            state.waiting.push_back(Waiter { account: self.number, bytes, coming_bytes, ticket, wake });
        }
        false
    }
    /// Gives `bytes` back; `coming_bytes` are known to follow.
    pub fn give_back(&mut self, bytes: usize, coming_bytes: usize) {
        let (mut state, bytes_max) = (self.budget.state(), self.budget.bytes_max);
        let (held, was_exceeding) =
            (state.held_by(self.number) - bytes, state.exceeding == Some(self.number));
        state.set(self.number, held, was_exceeding);
        if was_exceeding && state.has_room(self.number, coming_bytes, bytes_max) {
            state.set(self.number, held, false);
        }
        self.bytes -= bytes;
        state.wake_waiters(bytes_max);
    }
    /// Whether the room that it waits for has been given.
    pub fn is_granted(&self) -> bool {
        self.is_waiting && self.budget.state().held_by(self.number) > self.bytes
    }
    /// Stops waiting. Returns the bytes that it was given, 0 if its turn had not come.
    pub fn end_wait(&mut self) -> usize {
        if !std::mem::take(&mut self.is_waiting) {
            return 0;
        }
        let mut state = self.budget.state();
        state.waiting.retain(|waiter| waiter.account != self.number);
        let held = state.held_by(self.number);
        held - std::mem::replace(&mut self.bytes, held)
    }
    /// The connection has nothing left to do: its next request is a new one.
    pub fn rest(&mut self) {
        self.ticket = None;
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.end_wait();
        if self.bytes > 0 {
            self.give_back(self.bytes, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Urgency::{Forced, Needed, Optional};
    use super::*;
    use kvorum_core::base::hash_key;

    /// A budget of 100 bytes, its accounts, and the indexes of those that were woken.
    fn accounts(count: usize) -> (Arc<Budget>, Vec<Account>, Arc<Mutex<Vec<usize>>>) {
        let (budget, woken) = (Arc::new(Budget::for_memory(200)), Arc::new(Mutex::new(Vec::new())));
        let account = |index| {
            let woken = woken.clone();
            Account::new(budget.clone(), Arc::new(move || woken.lock().unwrap().push(index)))
        };
        let accounts = (0..count).map(account).collect();
        (budget, accounts, woken)
    }

    #[test]
    fn large_requests_leave_room_for_smaller_ones() {
        let (_, mut accounts, _) = accounts(10);
        let taken =
            accounts[..9].iter_mut().filter_map(|account| account.take(20, 0, Optional).then_some(()));
        assert_eq!(taken.count(), 4);
        assert!(!accounts[9].take(1, 19, Optional), "what is announced counts");
        assert!(accounts[9].take(10, 0, Optional));
    }

    #[test]
    fn one_account_exceeds_the_budget_and_takes_no_room_from_the_others() {
        let (budget, mut accounts, woken) = accounts(3);
        assert!(accounts[0].take(40, 0, Needed) && !budget.is_used_up());
        assert!(accounts[0].take(1_000, 0, Needed) && budget.is_used_up());
        assert!(accounts[1].take(50, 0, Needed));
        assert!(!accounts[2].take(60, 0, Needed) && accounts[2].is_waiting() && !accounts[2].is_granted());
        assert_eq!(budget.usage(), Usage { bytes: 1_090, waiting_count: 1, cut_off_count: 0 });
        accounts[0].give_back(1_000, 500);
        assert!(woken.lock().unwrap().is_empty(), "it goes on with its request");
        accounts[0].give_back(40, 0);
        assert_eq!((woken.lock().unwrap().clone(), accounts[2].end_wait()), (vec![2], 60));
    }

    #[test]
    fn the_oldest_and_the_newest_go_in_turns() {
        let (_, mut accounts, woken) = accounts(6);
        accounts.iter_mut().for_each(|account| _ = account.take(500, 0, Needed));
        let mut exceeding = 0;
        for _ in 1..6 {
            accounts[exceeding].give_back(500, 0);
            exceeding = *woken.lock().unwrap().last().unwrap();
            assert_eq!(accounts[exceeding].end_wait(), 500);
        }
        assert_eq!(*woken.lock().unwrap(), [1, 5, 2, 4, 3]);
    }

    #[test]
    fn whatever_accounts_do_the_sums_agree_and_nobody_waits_in_vain() {
        for has_forced in [false, true] {
            let (budget, mut accounts, _) = accounts(7);
            for step in 0..20_000_u32 {
                let [index, what, bytes, coming, ..] =
                    hash_key(&step.to_le_bytes()).to_le_bytes().map(usize::from);
                let (account, bytes, coming) = (&mut accounts[index % 7], bytes % 40 + 1, coming % 20);
                match what % 8 {
                    0 => _ = account.take(bytes, coming, Optional),
                    1 => _ = account.take(bytes, coming, Needed),
                    2 if has_forced => _ = account.take(bytes, coming, Forced),
                    3 => _ = account.end_wait(),
                    4 => account.give_back(account.bytes(), 0),
                    _ => account.give_back(bytes.min(account.bytes()), coming),
                }
                let state = budget.state();
                let within = state.held.iter().filter(|(account, _)| state.exceeding != Some(**account));
                assert_eq!(within.map(|(_, bytes)| bytes).sum::<usize>(), state.shared_bytes);
                assert!(has_forced || state.shared_bytes <= 100);
                assert!(state.waiting.is_empty() || state.exceeding.is_some());
            }
            drop(accounts);
            assert_eq!(budget.usage(), Usage { bytes: 0, waiting_count: 0, cut_off_count: 0 });
        }
    }
}
