//! Writes keys that stay, and lists them while their keyspace is sharded (C1). `KEYS` and a whole `SCAN` name each key that was
//! acknowledged before they began. `KEYS` names none twice, and `DBSIZE` does not count the copies.

use crate::base::Random;
use crate::sim::checkers::Check;
use crate::sim::verdict::Checker;
use crate::sim::workloads::Context;
use alloc::{format, string::String, vec, vec::Vec};

const KEY_COUNT: usize = 100;
/// The keys are written in groups of so many.
const GROUP_SIZE: usize = 20;
/// The other clients of the keyspace have fewer keys than this.
const OTHER_COUNT_MAX: usize = 60;

#[derive(Default)]
pub struct Walks {
    /// How many of the keys are acknowledged.
    written_count: usize,
    /// After a flush, any key may be gone.
    is_flushed: bool,
    /// Where the present `SCAN` goes on, and how often it has named each key.
    scan: Option<(String, Vec<u32>)>,
    asked: Asked,
}

#[derive(Default, Clone, Copy)]
enum Asked {
    #[default]
    Write,
    Keys,
    Scan,
    Size,
}

impl Walks {
    pub fn on_flush(&mut self) {
        self.is_flushed = true;
    }

    /// Draws the next command.
    pub fn next(&mut self, random: &mut Random) -> String {
        let kinds = [Asked::Keys, Asked::Size, Asked::Scan, Asked::Scan];
        self.asked =
            if self.written_count < KEY_COUNT { Asked::Write } else { kinds[random.below(4) as usize] };
        match self.asked {
            Asked::Write => {
                let numbers = self.written_count..self.written_count + GROUP_SIZE;
                numbers.fold("MSET".into(), |line, number| format!("{line} fixed{number} 1"))
            }
            Asked::Keys => "KEYS fixed*".into(),
            Asked::Scan => {
                let (cursor, _) = self.scan.get_or_insert_with(|| ("0".into(), vec![0; KEY_COUNT]));
                format!("SCAN {cursor} COUNT 25")
            }
            Asked::Size => "DBSIZE".into(),
        }
    }

    /// Judges the answer to that command, which is no error.
    pub fn on_answer(&mut self, cx: &mut Context<'_>, answer: &str) {
        let count_keys = |counts: &mut [u32]| {
            let numbers = answer.lines().filter_map(|line| line.strip_prefix("fixed")?.parse::<usize>().ok());
            numbers.for_each(|number| counts[number] += 1);
        };
        let count_min = u32::from(!self.is_flushed && !cx.cluster.is_loss_allowed);
        let wrong = match (self.asked, &mut self.scan) {
            (Asked::Write, _) | (Asked::Scan, None) => return self.written_count += GROUP_SIZE,
            (Asked::Keys, _) => {
                let mut counts = [0; KEY_COUNT];
                count_keys(&mut counts);
                let wrong = counts.iter().position(|count| !(count_min..=1).contains(count));
                wrong.map(|number| format!("KEYS has named fixed{number} {} times", counts[number]))
            }
            (Asked::Scan, Some((cursor, counts))) => {
                count_keys(counts);
                *cursor = answer.lines().nth(2).unwrap_or_default().into();
                let Some((_, counts)) = self.scan.take_if(|(cursor, _)| cursor == "0") else { return };
                counts
                    .iter()
                    .position(|count| *count < count_min)
                    .map(|number| format!("SCAN has missed fixed{number}"))
            }
            (Asked::Size, _) => {
                let size = answer.trim_start_matches(':').trim_end().parse().unwrap_or(usize::MAX);
                (size > KEY_COUNT + OTHER_COUNT_MAX).then(|| format!("DBSIZE has counted {size} keys"))
            }
        };
        cx.findings.count(Check::Walks, 1);
        wrong.into_iter().for_each(|text| cx.report(Checker::C1, text));
    }
}
