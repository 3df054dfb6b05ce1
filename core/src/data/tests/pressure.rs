//! A shard that is behind slows down its own clients, and those of others as far as their quorums need it.

use super::alone::{Alone, cell_at};
use crate::base::{KeyspaceId, Micros, PartitionId};
use crate::data::Input;
use crate::message::{DataMessage, Reason, Write};

fn hear_pressure(alone: &mut Alone, from: u16, steps: u8) -> Option<u64> {
    alone.hear(from, PartitionId(0), DataMessage::Pressure { steps });
    alone.shard.write_rate()
}

#[test]
fn one_slow_replica_of_three_slows_nobody_down_unless_another_is_gone() {
    let mut alone = Alone::new(3, &[]);
    assert_eq!(hear_pressure(&mut alone, 1, 20), None);
    let (mild, strong) = (hear_pressure(&mut alone, 2, 1).unwrap(), hear_pressure(&mut alone, 2, 4).unwrap());
    assert_eq!(mild, 2 * strong);
    assert_eq!(hear_pressure(&mut alone, 2, 0), None);

    let mut alone = Alone::new(3, &[2]);
    assert_eq!(hear_pressure(&mut alone, 1, 4), Some(strong));
    alone.wait(Micros::from_millis(1_200));
    assert_eq!(alone.shard.write_rate(), None, "what is not repeated is forgotten");
}

#[test]
fn a_replica_whose_flushes_are_behind_says_so_once_in_a_tick() {
    let mut alone = Alone::new(3, &[]);
    let (key, mut time) = (alone.key(), 0);
    let mut told = |alone: &mut Alone| {
        time += 1;
        let (epoch, keyspace, cell) = (alone.peers_epoch, KeyspaceId(0), cell_at(time, Some(b"milk")));
        let write = Write { op: time, epoch, keyspace, reason: Reason::Repair, key: key.clone(), cell };
        alone.hear(1, PartitionId(0), DataMessage::Write(write)).into_iter().find_map(|message| match message
        {
            DataMessage::Pressure { steps } => Some(steps),
            _ => None,
        })
    };
    alone.is_disk_busy = true;
    for steps in [None, None, Some(1)] {
        assert_eq!((told(&mut alone), alone.shard.write_rate().is_some()), (steps, steps.is_some()));
        alone.shard.context().store.db().freeze();
        alone.tell(Input::Wake);
    }
    assert_eq!(told(&mut alone), None);
    alone.wait(Micros::from_millis(100));
    assert_eq!(told(&mut alone), Some(13));
    alone.disk_goes_on();
    alone.wait(Micros::from_millis(100));
    assert_eq!((told(&mut alone), alone.shard.write_rate()), (Some(0), None));
}
