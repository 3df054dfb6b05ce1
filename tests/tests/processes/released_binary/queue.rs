//! What the producers and consumers of one queue were told, and whether that fits what is left in it.

use std::collections::BTreeSet;

#[derive(Default)]
pub struct Queue {
    pub pushed: Vec<String>,
    pub pushed_in_doubt: Vec<String>,
    pub popped: Vec<String>,
    pub pops_in_doubt: usize,
}

impl Queue {
    pub fn merge(&mut self, other: Queue) {
        self.pushed.extend(other.pushed);
        self.pushed_in_doubt.extend(other.pushed_in_doubt);
        self.popped.extend(other.popped);
        self.pops_in_doubt += other.pops_in_doubt;
    }

    /// Each acknowledged job must be popped or left, exactly once. A pop in doubt may have taken one.
    pub fn check(&self, left: &[String]) -> Result<(), String> {
        let mut unseen: BTreeSet<&String> = self.pushed.iter().chain(&self.pushed_in_doubt).collect();
        if let Some(job) = self.popped.iter().chain(left).find(|job| !unseen.remove(job)) {
            return Err(format!("job {job} came out twice, or was refused"));
        }
        let lost: Vec<_> = self.pushed.iter().filter(|job| unseen.contains(job)).collect();
        if lost.len() > self.pops_in_doubt {
            return Err(format!("jobs {lost:?} are gone, and {} pops are in doubt", self.pops_in_doubt));
        }
        Ok(())
    }
}
