//! Judges the change feed of each node. Each write makes a key of its own, and takes the next number of its hash tag.
//!
//! - C1: the writes of a tag are told in the order of their numbers.
//! - C2: a write that begins while a feed is live is told before later ones, and within [`TOLD_WITHIN`] unless that feed breaks.
//! - C3: no write is told twice, and none that was refused.

use super::findings::Judged;
use crate::base::{BTreeMap, Micros};
use crate::sim::verdict::Checker;
use alloc::{format, vec::Vec};

/// As `docs/develop/notifications.md` promises.
const TOLD_WITHIN: Micros = Micros::from_secs(6);

/// What clients have written, by the index of each write.
#[derive(Debug, Clone, Default)]
pub struct Writes {
    began: Vec<Micros>,
    /// By hash tag and number: the write, and when it was acknowledged.
    done: BTreeMap<(usize, i64), (usize, Micros)>,
    refused: Vec<usize>,
}

impl Writes {
    /// Returns the index of the new write.
    pub fn begin(&mut self, now: Micros) -> usize {
        self.began.push(now);
        self.began.len() - 1
    }
    pub fn on_done(&mut self, write: usize, (tag, number): (usize, i64), now: Micros) {
        self.done.insert((tag, number), (write, now));
    }
    pub fn on_refused(&mut self, write: usize) {
        self.refused.push(write);
    }
}

/// What a node has told since its feed became live.
#[derive(Debug, Clone)]
pub struct Notified {
    live_at: Micros,
    /// The node has run since then, without a pause.
    pub awake_at: Micros,
    /// The writes, each with the count of steps that were told before it.
    told: BTreeMap<usize, u32>,
    step_count: u32,
}

impl Notified {
    pub fn new(now: Micros) -> Notified {
        Notified { live_at: now, awake_at: now, told: BTreeMap::new(), step_count: 0 }
    }
    /// The feed tells of a step with these writes.
    pub fn on_step(&mut self, mut writes: impl Iterator<Item = usize>) -> Judged {
        self.step_count += 1;
        let repeated = writes.find(|write| self.told.insert(*write, self.step_count).is_some());
        repeated.map_or(Ok(()), |write| Err((Checker::C3, format!("tells write {write} twice"))))
    }
    pub fn judge(&self, writes: &Writes, now: Micros) -> Judged {
        if let Some(write) = writes.refused.iter().find(|write| self.told.contains_key(write)) {
            return Err((Checker::C3, format!("has told write {write}, which was refused")));
        }
        // Of the tag so far: the last step that was told, and a write that was not.
        let (mut last_tag, mut last_step, mut missed) = (0, 0, None);
        for (&(tag, _), &(write, done_at)) in &writes.done {
            if tag != last_tag {
                (last_tag, last_step, missed) = (tag, 0, None);
            }
            match (self.told.get(&write), missed) {
                (Some(_), Some(missed)) => {
                    return Err((Checker::C2, format!("has told write {write}, and not {missed} before it")));
                }
                (Some(step), _) if *step < last_step => {
                    return Err((Checker::C1, format!("has told write {write} before an earlier one")));
                }
                (Some(step), _) => last_step = *step,
                (None, _) if writes.began[write] <= self.live_at => {}
                (None, _) if done_at.max(self.awake_at) + TOLD_WITHIN < now => {
                    return Err((Checker::C2, format!("has not told write {write}, and has not broken")));
                }
                (None, _) => missed = Some(write),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes 0 to 2 are done in their order, 3 is refused, and 4 is of another tag. The feed is live after the first one.
    fn broken(steps: &[&[usize]], secs: u64) -> Option<Checker> {
        let (mut writes, mut notified) = (Writes::default(), Notified::new(Micros(0)));
        for at in 0..5 {
            match writes.begin(Micros(at)) {
                3 => writes.on_refused(3),
                write => writes.on_done(write, (write / 4, at as i64), Micros(at)),
            }
        }
        let told = steps.iter().try_for_each(|step| notified.on_step(step.iter().copied()));
        told.and_then(|()| notified.judge(&writes, Micros::from_secs(secs))).err().map(|it| it.0)
    }

    #[test]
    fn each_write_is_told_once_in_order_and_in_time() {
        assert_eq!(broken(&[&[4], &[2, 1]], 7), None);
        assert_eq!(broken(&[&[0], &[1], &[4]], 5), None);
        assert_eq!(broken(&[&[0], &[1], &[4]], 7), Some(Checker::C2));
        assert_eq!(broken(&[&[2]], 0), Some(Checker::C2));
        assert_eq!(broken(&[&[2], &[1]], 0), Some(Checker::C1));
        assert_eq!(broken(&[&[1], &[1]], 0), Some(Checker::C3));
        assert_eq!(broken(&[&[3]], 0), Some(Checker::C3));
    }
}
