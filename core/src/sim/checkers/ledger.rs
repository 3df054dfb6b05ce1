//! C1 for transactions over several keys. Each transfer of a bank appends its number to a ledger, in the step that changes two accounts.
//! All answers have to fit one ledger: no transfer is in it twice or out of its time, and each reading of the balances is that of the
//! ledger that was read with it.

use alloc::vec::Vec;

/// The accounts of a bank.
pub const ACCOUNT_COUNT: usize = 3;

/// So much from one account to another.
#[derive(Debug, Clone, Copy)]
pub struct Transfer {
    /// Which account.
    pub from: usize,
    /// Which account.
    pub to: usize,
    /// How much.
    pub amount: i64,
}

/// What the answers have said of one bank.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    /// By number, with the place where it is known to be; `Some(None)` if it is known not to be done.
    transfers: Vec<(Transfer, Option<Option<usize>>)>,
    /// By place: the number of the transfer, where that is known.
    places: Vec<Option<u32>>,
}

impl Ledger {
    /// Notes a transfer that is about to be asked for. Returns its number.
    pub fn begin(&mut self, transfer: Transfer) -> u32 {
        self.transfers.push((transfer, None));
        self.transfers.len() as u32 - 1
    }
    /// Whatever begins now takes effect behind so many transfers.
    pub fn known_length(&self) -> usize {
        self.places.len()
    }
    /// A transfer that began at the known length `floor` is done at a place, or is not done. It may have `watched` a ledger of some length.
    pub fn on_transfer(
        &mut self,
        number: u32,
        place: Option<usize>,
        watched: Option<usize>,
        floor: usize,
    ) -> Result<(), &'static str> {
        self.claim(number, place)?;
        match place {
            Some(place) if place < floor => {
                Err("a transfer took effect before one that had ended when it began")
            }
            Some(_) if watched.is_some() && watched != place => {
                Err("a transfer was done although its watched key had changed")
            }
            _ => Ok(()),
        }
    }
    /// A read that began at the known length `floor` has found these numbers, four bytes each, and with them these balances.
    pub fn on_read(
        &mut self,
        numbers: &[u8],
        balances: Option<&[i64]>,
        floor: usize,
    ) -> Result<(), &'static str> {
        let ((numbers, _), mut sums) = (numbers.as_chunks(), [0; ACCOUNT_COUNT]);
        for (place, number) in numbers.iter().enumerate() {
            let Transfer { from, to, amount } = self.claim(u32::from_le_bytes(*number), Some(place))?;
            sums[from] -= amount;
            sums[to] += amount;
        }
        if numbers.len() < floor {
            return Err("a read lacks a transfer that had been seen when it began");
        }
        if balances.is_some_and(|balances| balances != sums) {
            Err("the balances are not those of the ledger")
        } else {
            Ok(())
        }
    }
    fn claim(&mut self, number: u32, place: Option<usize>) -> Result<Transfer, &'static str> {
        let (transfer, known) = self
            .transfers
            .get_mut(number as usize)
            .ok_or("the ledger has a transfer that nobody asked for")?;
        match *known.get_or_insert(place) {
            known if known == place => {}
            Some(_) if place.is_some() => return Err("a transfer was carried out twice"),
            _ => return Err("a transfer was carried out although its client heard that it was not"),
        }
        if let Some(place) = place {
            self.places.resize(self.places.len().max(place + 1), None);
            if *self.places[place].get_or_insert(number) != number {
                return Err("two transfers have one place in the ledger");
            }
        }
        Ok(*transfer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_break_a_history_is_named() {
        let mut ledger = Ledger::default();
        let [first, second, refused] =
            [1, 2, 4].map(|amount| ledger.begin(Transfer { from: 0, to: 1, amount }));
        let read =
            |numbers: &[u32]| numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Vec<u8>>();
        assert_eq!(ledger.on_transfer(first, Some(0), Some(0), 0), Ok(()));
        assert_eq!(ledger.on_transfer(refused, None, None, 1), Ok(()));
        assert_eq!(ledger.clone().on_read(&read(&[first, second]), Some(&[-3, 3, 0]), 1), Ok(()));
        for (numbers, balances, why) in [
            (&[first, second][..], [-3, 1, 0], "balances"),
            (&[], [0; 3], "lacks"),
            (&[first, first], [-2, 2, 0], "twice"),
            (&[first, refused], [-5, 5, 0], "heard"),
            (&[second], [-2, 2, 0], "one place"),
            (&[first, 7], [0; 3], "nobody"),
        ] {
            assert!(
                ledger.clone().on_read(&read(numbers), Some(&balances), 1).unwrap_err().contains(why),
                "{why}"
            );
        }
        assert!(ledger.clone().on_transfer(second, Some(1), Some(0), 1).unwrap_err().contains("watched"));
        assert!(ledger.on_transfer(second, Some(1), None, 2).unwrap_err().contains("before one"));
    }
}
