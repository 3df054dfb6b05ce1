//! A start makes trees behind running traffic: they come out as the cells are, whatever is written meanwhile.

use super::alone::{Alone, cell, cell_at};
use crate::base::{MemberId, Micros, PartitionId, Random};
use crate::data::Audit;
use crate::data::{Input, Op, Reply};
use crate::lsm::{Batch, Options};
use crate::message::{DataMessage, Reason};
use crate::storage::{FileKind, Storage};
use alloc::string::ToString;
use alloc::vec::Vec;
use bytes::Bytes;

const MS: Micros = Micros::from_millis(1);

fn key(number: u64) -> Bytes {
    Bytes::from(alloc::format!("k{number}"))
}

fn hold_some(alone: &mut Alone, random: &mut Random, time: u64) {
    let value = if random.chance(1, 5) { None } else { Some(&b"milk"[..]) };
    alone.hold(Reason::Repair, &key(random.below(200)), &cell_at(time, value));
}

#[test]
fn trees_are_those_of_the_cells_whatever_is_written_while_they_are_made() {
    let mut noted = 0;
    for seed in 0..40 {
        let (mut alone, mut random) = (Alone::new(4, &[]), Random::new(seed));
        let mut time = 0;
        for _ in 0..150 {
            time += 1;
            hold_some(&mut alone, &mut random, time);
        }
        alone.restart(1 + random.below(20) as u32);
        assert!(alone.shard.is_reading_cells());
        while alone.shard.is_reading_cells() {
            alone.reads_slowly = random.chance(2, 3);
            alone.wait(MS);
            for _ in 0..random.below(6) {
                time += 1;
                noted += u32::from(alone.reads_slowly);
                hold_some(&mut alone, &mut random, time);
            }
            if random.chance(1, 30) {
                // A partition gets other owners, so this node drops its keys.
                let partition = PartitionId(random.below(8) as u16);
                alone.decide(partition, |state| state.owners = (1..4).map(MemberId).collect());
            }
            alone.disk_goes_on();
        }
        alone.wait(Micros::from_millis(500));
        let audit = Audit::read(&mut alone.disk.clone(), Options::default()).unwrap();
        let held: Vec<_> = alone.shard.held().collect();
        assert!(held.len() > 2 && held.into_iter().eq(audit.roots), "seed {seed}");
    }
    assert!(noted > 1_000, "{noted} writes during a page");
}

#[test]
fn keys_are_counted_by_another_owner_while_trees_are_made() {
    let mut alone = Alone::new(3, &[]);
    let milk = alone.key();
    alone.hold(Reason::Repair, &milk, &cell(Some(b"1")));
    alone.reads_slowly = true;
    alone.restart(100);
    let id = alone.ask(Op::Count { partition: PartitionId(0) });
    assert_eq!(alone.reply(id), None);
    alone.answer(|_, message| match message {
        DataMessage::Count { op, .. } => Some(DataMessage::CountAnswer { op: *op, count: 7 }),
        _ => None,
    });
    assert_eq!(alone.reply(id), Some(&Reply::Count(7)));
    alone.wait(MS + MS);
    alone.disk_goes_on();
    let id = alone.ask(Op::Count { partition: PartitionId(0) });
    assert_eq!(alone.reply(id), Some(&Reply::Count(1)));
}

#[test]
fn a_cell_that_cannot_be_read_is_named_and_its_partition_is_not_compared() {
    let mut alone = Alone::new(3, &[]);
    let milk = alone.key();
    alone.hold(Reason::Repair, &milk, &cell(Some(b"1")));
    let (partition, cell_key) = alone.shard.context().cell_key(Default::default(), &milk);
    let mut batch = Batch::new();
    batch.put(&cell_key, b"no cell", false);
    alone.shard.context().store.db().write(&batch).unwrap();
    alone.wait(Micros::from_secs(2));
    alone.restart(100);
    alone.wait(Micros::from_millis(10));
    assert!(!alone.shard.is_reading_cells());
    assert_eq!(alone.unreadable.len(), 1);
    assert!(alone.unreadable[0].to_string().contains("k"), "{}", alone.unreadable[0]);
    assert_eq!(alone.shard.tree_sums(partition, None), None, "it is not compared");
}

#[test]
fn damage_that_only_a_compaction_meets_is_reported() {
    let mut alone = Alone::new(3, &[]);
    alone.hold(Reason::Repair, &alone.key(), &cell(Some(b"1")));
    alone.shard.compact();
    alone.wait(Micros::from_secs(3));
    let table = alone.disk.list().unwrap().into_iter().find(|file| file.kind == FileKind::Table).unwrap();
    alone.hold(Reason::Repair, &alone.key(), &cell_at(9, Some(b"2")));
    alone.disk.rot(table, 0, 1);
    // No time passes, so no background work reads the table.
    alone.tell(Input::Wake);
    assert_eq!(alone.unreadable, []);
    alone.shard.compact();
    alone.tell(Input::Wake);
    assert_eq!(alone.unreadable.len(), 1);
    assert!(alone.shard.context().store.is_damaged());
}
