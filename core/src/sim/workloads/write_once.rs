//! The client of a run that mounts folders. It writes each key once and deletes some, for the checker `Kept`.
//! At the end it proves that every node takes writes again.

use super::Workload;
use super::context::Context;
use crate::base::{Micros, Random};
use crate::data::{Expiry, Op, Reply, Request};
use crate::sim::checkers::{KeyState, place_of};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::script::NodeIndex;
use alloc::{string::String, vec::Vec};
use core::ops::Range;

const REQUEST_TIME: Micros = Micros::from_millis(400);
/// So many keys in a row have each hash tag in both keyspaces.
const PROBE_COUNT: usize = 26;

#[derive(Debug)]
pub struct WriteOnce {
    random: Random,
    /// The keys of the last attempt to write through every node.
    last_probes: Range<usize>,
}

impl WriteOnce {
    pub fn new(seed: u64) -> WriteOnce {
        WriteOnce { random: Random::named(seed, "kept"), last_probes: 0..0 }
    }
}

impl Workload for WriteOnce {
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(Micros(1 + self.random.below(2_000_000 / u64::from(cx.cluster.load))));
        let Some(&node) = self.random.pick(&cx.cluster.running()) else { return };
        let new = states(cx).len();
        let old = self.random.below(new as u64 + 1) as usize;
        match self.random.below(8) {
            0..3 if states(cx).get(old) == Some(&KeyState::Written) => {
                send(cx, node, old, KeyState::Deleting)
            }
            3 => send(cx, node, new, KeyState::Expiring),
            _ => send(cx, node, new, KeyState::Writing),
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let state = &mut states(cx)[number as usize];
        match (*state, reply) {
            (KeyState::Writing, Reply::Written(_)) => *state = KeyState::Written,
            (KeyState::Deleting, Reply::Written(_)) => *state = KeyState::Deleted,
            _ => {}
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        let states = states(cx);
        let probed = &states[self.last_probes.clone()];
        if !probed.is_empty() && probed.iter().all(|state| *state == KeyState::Written) {
            return None;
        }
        self.last_probes = states.len()..states.len() + PROBE_COUNT;
        for (key, node) in self.last_probes.clone().zip(cx.cluster.running().into_iter().cycle()) {
            send(cx, node, key, KeyState::Writing);
        }
        Some("writes are refused".into())
    }

    fn check(&mut self, cx: &mut Context<'_>, _: &Audits) {
        cx.checkers.folders.iter().for_each(|(told, kept)| kept.judge(told, cx.cluster, cx.findings));
    }
}

fn states<'a>(cx: &'a mut Context<'_>) -> &'a mut Vec<KeyState> {
    let (_, kept) = cx.checkers.folders.as_mut().expect("a run that mounts folders has their checkers");
    &mut kept.states
}

fn send(cx: &mut Context<'_>, node: NodeIndex, number: usize, state: KeyState) {
    match states(cx).get_mut(number) {
        Some(known) => *known = state,
        None => states(cx).push(state),
    }
    let (_, keyspace, key) = place_of(number, cx.cluster.options.partitions);
    let expiry =
        if state == KeyState::Expiring { Expiry::At(cx.cluster.true_ms() + 2_000) } else { Expiry::Never };
    let op = match state {
        KeyState::Deleting => Op::Delete { key, context: None, w: None },
        _ => Op::Put { value: key.clone(), key, context: None, expiry, w: None },
    };
    let request = Request::new(keyspace, cx.cluster.now, REQUEST_TIME, op);
    cx.submit_after(Micros(0), node, number as u32, request);
}
