//! Looking ahead changes no outcome.

use super::alone::Alone;
use crate::base::{KeyspaceId, Random};
use alloc::{vec, vec::Vec};

#[test]
fn an_input_gets_its_own_engine_key_whichever_inputs_were_expected() {
    let (mut shard, mut random) = (Alone::new(3, &[]).shard, Random::new(1));
    for _ in 0..200 {
        let count = random.below(80);
        let draw = |_| {
            let length = [0, 1, 2, 128, 129, 300][random.below(6) as usize];
            (KeyspaceId(random.below(2) as u8), vec![random.below(3) as u8; length])
        };
        let inputs: Vec<(KeyspaceId, Vec<u8>)> = (0..count).map(draw).collect();
        for (done, (keyspace, key)) in inputs.iter().enumerate() {
            shard.look_ahead(done, &inputs[done..], |(keyspace, key)| Some((*keyspace, key, key.len() > 1)));
            // A refused request takes no key, and one that this node also votes on takes two.
            for _ in 0..if random.chance(1, 10) { random.below(3) } else { 1 } {
                let cx = shard.context();
                assert_eq!(cx.take_cell_key(*keyspace, key), cx.cell_key(*keyspace, key));
            }
        }
    }
}
