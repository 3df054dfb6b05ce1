//! Runs a simulation from its options to its report, for tests and the command line. A second run with the same options
//! must give the same trace (C11).

use super::checkers::{Check, Counts};
use super::cluster::Digest;
use super::options::Options;
use super::script::Script;
use super::verdict::{Checker, Violation};
use super::world::{LAST_ANSWERS, World};
use crate::base::Micros;
use alloc::{format, vec::Vec};

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunReport {
    /// What it was drawn from.
    pub seed: u64,
    /// The hash over all events.
    pub trace_hash: u128,
    /// Promises broken; empty is good.
    pub violations: Vec<Violation>,
    /// Events that happened.
    pub events: u64,
    /// Operations of clients.
    pub operations: u32,
    /// How much virtual time went by.
    pub virtual_time: Micros,
    /// How much each checker has judged.
    pub counts: Counts,
}

/// Runs a script to its end, lets the cluster settle and judges it.
pub fn run(options: Options, script: Script) -> RunReport {
    let mut world = World::new(options, script);
    finish(&mut world);
    RunReport {
        seed: world.cluster.options.seed,
        trace_hash: world.trace_hash(),
        violations: world.violations().to_vec(),
        events: world.event_count(),
        operations: world.history().len(),
        virtual_time: world.now(),
        counts: world.counts().clone(),
    }
}

fn finish(world: &mut World) {
    world.run_until(world.script().end() + LAST_ANSWERS);
    world.judge();
}

/// Makes the same run as [`run`], and hashes its messages and its final disks.
pub fn digest_of(options: Options, script: Script) -> Digest {
    let mut world = World::new(options, script);
    world.cluster.digest = Some(Digest::default());
    finish(&mut world);
    let mut digest = world.cluster.digest.unwrap_or_default();
    world.cluster.hosts.iter().flat_map(|host| &host.disks).for_each(|disk| digest.add_disk(disk));
    digest
}

/// Makes the run of [`run`] twice, and compares the traces (C11).
pub fn run_twice(options: Options, script: Script) -> RunReport {
    let mut report = run(options.clone(), script.clone());
    report.counts.add(Check::Determinism, 1);
    let again = run(options, script);
    if report.violations.is_empty() && again.trace_hash != report.trace_hash {
        let text =
            format!("the trace hash is {:032x}, and again {:032x}", report.trace_hash, again.trace_hash);
        report.violations.push(Violation { checker: Checker::C11, at: report.virtual_time, text });
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::BTreeSet;
    use crate::base::trace::{Kind, records};
    use crate::sim::default_script;

    #[test]
    fn disks_are_not_compared_between_the_slices_of_a_step() {
        // This seed applies two changes in a slice. Owners that follow do that with no request in flight.
        let options =
            Options { mode: crate::ring::Mode::Strong, events_max: Some(100_000), ..Options::calm(0, 3) };
        let members: alloc::string::String = (0..300).map(|number| format!(" {number} {number}")).collect();
        let text = format!("{}at 3s call n0 c0 zadd key{members}", crate::sim::calm_script(&options));
        let mut world = World::new(options, Script::parse(&text).unwrap());
        world.run_until(Micros::from_secs(3));
        let mut waits_for_slice = false;
        while world.step(Micros::from_secs(4)) {
            let mut shards =
                world.cluster.hosts.iter().flat_map(|host| &host.node).flat_map(|node| node.shards());
            if shards.any(|shard| shard.is_applying()) {
                let why = world.unsettled().expect("a cluster in the middle of a step is not settled");
                waits_for_slice |= why.ends_with("still applies a step");
            }
        }
        assert!(waits_for_slice, "no idle owner was in the middle of a step");
    }

    #[test]
    fn a_digest_repeats_and_shows_one_changed_byte_of_a_value() {
        let digest = |value: &str| {
            let text = format!("at 0s start n0\nat 0s start n1\nat 2s put n0 key {value}");
            digest_of(Options::calm(1, 2), Script::parse(&text).unwrap())
        };
        let (one, other) = (digest("milk"), digest("silk"));
        assert_eq!(one, digest("milk"));
        assert_ne!(one.messages, other.messages);
        assert_ne!(one.disks, other.disks);
    }

    #[test]
    fn every_kind_of_event_happens() {
        let mut missing: BTreeSet<Kind> = Kind::ALL.iter().copied().collect();
        let mut watch = |options: Options, script: Script| {
            let end = script.end();
            let mut world = World::new(Options { keep_trace: true, ..options }, script);
            world.run_until(end);
            world.seal();
            records(&world.take_trace()).for_each(|record| _ = missing.remove(&record.kind));
            missing.is_empty()
        };
        // Seeds draw none of these.
        let script = Script::parse("at 0s start n0\nat 1s slow n0 40\nat 1s lose n0 10").unwrap();
        watch(Options::calm(1, 1), script);
        let mut runs = (0..200).flat_map(|seed| [Options::drawn(seed), Options::strong(seed)]);
        assert!(runs.any(|options| watch(options.clone(), default_script(&options))), "never: {missing:?}");
    }
}
