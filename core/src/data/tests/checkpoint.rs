//! A start takes the trees from a checkpoint, and they are those of the cells wherever a crash has cut the log.

use super::alone::{Alone, cell_at};
use crate::base::{MemberId, Micros, PartitionId, Random};
use crate::data::store::key::{cells_range, tree_key};
use crate::data::{Audit, Expiry, Op};
use crate::lsm::{Batch, Options};
use crate::message::Reason;
use crate::storage::CrashStyle;
use alloc::vec::Vec;
use bytes::Bytes;

const TICK: Micros = Micros::from_millis(100);

fn with_checkpoints() -> Alone {
    let mut alone = Alone::new(4, &[]);
    alone.checkpoint_from_bytes = Some(0);
    alone.restart(100);
    alone
}

fn write_some(alone: &mut Alone, random: &mut Random, time: &mut u64) {
    for _ in 0..random.below(20) {
        let key = Bytes::from(alloc::format!("k{}", random.below(200)));
        *time += 1;
        if random.chance(1, 5) {
            let expiry = Expiry::At(alone.now.wall.as_millis() + random.below(100_000));
            alone.ask(Op::Put { value: key.clone(), key, context: None, expiry, w: Some(1) });
        } else {
            alone.hold(Reason::Repair, &key, &cell_at(*time, random.chance(4, 5).then_some(b"milk")));
        }
    }
}

/// The audit also compares the checkpoint on the disk with the cells.
fn assert_true_trees(alone: &mut Alone, note: u64) {
    let audit = Audit::read(&mut alone.disk.clone(), Options::default()).unwrap();
    assert_eq!(alone.shard.held().collect::<Vec<_>>(), Vec::from_iter(audit.roots), "seed {note}");
}

#[test]
fn trees_are_those_of_the_cells_after_any_crash() {
    let mut loaded = 0;
    for seed in 0..20 {
        let (mut alone, mut random, mut time) = (with_checkpoints(), Random::new(seed), 0);
        for _ in 0..150 {
            write_some(&mut alone, &mut random, &mut time);
            alone.wait(TICK);
            match random.below(30) {
                0..3 => alone.shard.context().store.db().freeze(),
                3 => {
                    let first = random.below(2) as u16;
                    let partition = PartitionId(random.below(8) as u16);
                    alone
                        .decide(partition, |state| state.owners = (first..first + 3).map(MemberId).collect());
                }
                4 | 5 => {
                    let style =
                        [CrashStyle::LoseAll, CrashStyle::Torn, CrashStyle::KeepAll][time as usize % 3];
                    alone.disk.crash(style, &mut random);
                    alone.restart(100);
                    if !alone.shard.is_reading_cells() {
                        loaded += 1;
                        assert_true_trees(&mut alone, seed);
                    }
                }
                _ => {}
            }
        }
    }
    assert!(loaded > 100, "{loaded} starts found a checkpoint");
}

#[test]
fn old_changes_are_deleted_and_a_checkpoint_that_cannot_be_read_is_replaced() {
    let (mut alone, mut random, mut time) = (with_checkpoints(), Random::new(1), 0);
    for _ in 0..500 {
        write_some(&mut alone, &mut random, &mut time);
        alone.wait(TICK);
    }
    let scan =
        alone.shard.context().store.scan(cells_range().1, Bytes::from_static(&[255]), u32::MAX, u32::MAX);
    let page = scan.run(&alone.disk, &mut alone.cache).unwrap();
    let changes = page.entries.iter().filter(|(key, _)| key[0] == 0xfe);
    let bytes: usize = changes.map(|(_, value)| value.len()).sum();
    assert!(
        page.next.is_none() && (1..time as usize * 14 / 4).contains(&bytes),
        "{bytes} bytes for {time} writes"
    );

    let mut batch = Batch::new();
    (0..8).for_each(|number| batch.put(&tree_key((PartitionId(number), Default::default())), b"\xff", false));
    alone.shard.context().store.db().write(&batch).unwrap();
    alone.disk_goes_on();
    for is_read_from_cells in [true, false] {
        alone.restart(100);
        assert_eq!(alone.shard.is_reading_cells(), is_read_from_cells);
        write_some(&mut alone, &mut random, &mut time);
        alone.wait(Micros::from_secs(10));
        assert_true_trees(&mut alone, 1);
    }
}
