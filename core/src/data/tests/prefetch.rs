//! Looking ahead changes no outcome.

use super::alone::Alone;
use crate::base::{KeyspaceId, Random};
use crate::data::{Expiry, Input, Op, Output, Reply, Request, RequestId, wanted_by};
use alloc::{format, vec, vec::Vec};
use bytes::Bytes;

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

#[test]
fn requests_whose_keys_were_read_ahead_wait_for_no_read() {
    let mut alone = Alone::new(1, &[]);
    let key = |number: u64| Bytes::from(format!("k{number}"));
    for number in (0..100).step_by(2) {
        alone.ask(Op::Put {
            key: key(number),
            value: key(number),
            context: None,
            expiry: Expiry::Never,
            w: None,
        });
    }
    alone.shard.context().store.db().freeze();
    alone.tell(Input::Wake);
    let Alone { shard, disk, cache, now, .. } = &mut alone;
    assert_eq!(shard.engine().flushes, 1);
    let (keyspace, deadline) = (KeyspaceId(0), now.mono + super::alone::TIME);
    let get = |number| Request { keyspace, deadline, since: None, op: Op::Get { key: key(number), r: None } };
    let requests: Vec<Request> = (0..100).map(get).collect();
    for (done, request) in requests.iter().enumerate() {
        if shard.look_ahead(done, &requests[done..], wanted_by) {
            shard.read_ahead(disk, cache);
        }
        shard.request(*now, RequestId(done as u64), request.clone());
        let Some(Output::Reply { reply: Reply::Read(read), .. }) = shard.poll() else {
            panic!("{done} waits")
        };
        let value = read.cell.and_then(|cell| cell.winner(0)?.value().cloned());
        assert_eq!(value, done.is_multiple_of(2).then(|| key(done as u64)));
    }
}
