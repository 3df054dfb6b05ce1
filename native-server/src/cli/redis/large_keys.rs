//! Keeps `--follow` from copying a large key again with each of its changes.

use bytes::Bytes;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A key is large from this size on.
pub const LARGE_BYTES: usize = 1 << 20;
/// A large key that changes again within this time is deferred, until it has rested for as long.
pub const REST: Duration = Duration::from_secs(30);

/// The keys that were large when they were last copied.
#[derive(Default)]
pub struct LargeKeys(HashMap<Bytes, Changes>);

#[derive(Default)]
struct Changes {
    last_at: Option<Instant>,
    is_deferred: bool,
    was_deferred: bool,
}

impl LargeKeys {
    /// These keys have been copied, and some of them are large.
    pub fn on_copied(&mut self, keys: &[Bytes], large: Vec<Bytes>) {
        for key in keys.iter().filter(|key| !large.contains(key)) {
            self.0.remove(key);
        }
        large.into_iter().for_each(|key| self.0.entry(key).or_default().is_deferred = false);
    }

    /// Takes the keys that are deferred out of those that have changed, and adds those that have rested.
    /// Returns the ones that are deferred for the first time.
    pub fn select(&mut self, changed: &mut Vec<Bytes>, now: Instant) -> Vec<Bytes> {
        let (mut new, is_recent) = (Vec::new(), |at: Instant| now < at + REST);
        changed.retain(|key| {
            let Some(changes) = self.0.get_mut(key) else { return true };
            changes.is_deferred = changes.last_at.replace(now).is_some_and(is_recent);
            if changes.is_deferred && !std::mem::replace(&mut changes.was_deferred, true) {
                new.push(key.clone());
            }
            !changes.is_deferred
        });
        let rested = self.0.iter().filter(|(_, it)| it.is_deferred && !it.last_at.is_some_and(is_recent));
        changed.extend(rested.map(|(key, _)| key.clone()));
        new
    }

    pub fn deferred(&self) -> impl Iterator<Item = &Bytes> {
        self.0.iter().filter(|(_, changes)| changes.is_deferred).map(|(key, _)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_key_is_copied_at_its_first_change_and_when_it_has_rested() {
        let (mut keys, began, both) =
            (LargeKeys::default(), Instant::now(), [Bytes::from("large"), "small".into()]);
        keys.on_copied(&both, both[..1].into());
        let mut round = |secs, changed: &[Bytes]| {
            let mut changed = changed.to_vec();
            let told = keys.select(&mut changed, began + Duration::from_secs(secs));
            keys.on_copied(&changed, changed.iter().filter(|key| **key == "large").cloned().collect());
            (changed.len(), told.len(), keys.deferred().count())
        };
        assert_eq!([round(0, &both), round(1, &both), round(25, &both)], [(2, 0, 0), (1, 1, 1), (1, 0, 1)]);
        assert_eq!([round(54, &[]), round(55, &[]), round(56, &[])], [(0, 0, 1), (1, 0, 0), (0, 0, 0)]);
    }
}
