//! Draws the runs of the profile `stalls`: nodes pause for 0.3 to 10 s while their clients wait, and nothing
//! else fails. No request of a connected client may fail, so every pop that took a job delivers it.

use super::nemesis::starts;
use super::slow::form;
use crate::base::{Micros, Random};
use crate::ring::Mode;
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::options::{FaultLevels, Options};
use crate::sim::script::{Action, Line, NodeIndex, Script};
use crate::sim::workloads::key_of;

/// The lengths of pauses in milliseconds. The longer ones outlast the request time, and get a node marked down.
const PAUSE_MS: [u64; 8] = [300, 300, 600, 1_200, 1_200, 2_500, 6_000, 10_000];
const PAUSE_COUNT: usize = 4;
/// How long a request may take beside the pauses of its own node, if disks are fast.
const PATIENCE_MS: u32 = 1_500;
/// The time between the pauses of different nodes, in which all learn that the first one is back.
const RECOVERY: Micros = Micros::from_millis(2_500);
/// The patience covers the backlog of a pause of this length. Pauses without a recovery between them are a
/// *series*, and their backlogs add up.
const BACKLOG_COVERED: Micros = Micros::from_secs(10);
/// The syncs that it takes to work off the backlog of each further second. That a backlog drains this slowly
/// is a known fault, for which `tests/tests/simulated.rs` has a test.
const SYNCS_PER_SECOND: u32 = 3;
/// A longer series gets no further pause, because a request waits for at most 30 s.
const SERIES_MAX: Micros = Micros::from_secs(15);

pub(crate) fn options(seed: u64) -> Options {
    let mut random = Random::named(seed, "stalls options");
    let nodes = [1, 3, 3, 4, 5][random.below(5) as usize];
    let n = nodes.min(3);
    Options {
        nodes,
        joiners: 0,
        n,
        r: n / 2 + 1,
        w: n / 2 + 1,
        mode: Mode::Strong,
        clients: 2,
        keys: 12,
        load: 8,
        value_bytes_max: [100, 6_000][random.below(2) as usize],
        faults: FaultLevels::NONE,
        power_cut: false,
        memtable_bytes: 1 << 20,
        has_queues: true,
        ..Options::plain(seed)
    }
}

pub(crate) fn script(options: &Options) -> Script {
    let (mut random, mut script) = (Random::named(options.seed, "stalls"), starts(options));
    if random.chance(1, 2) {
        script.lines.insert(0, Line { at: Micros(0), action: Action::Single });
    }
    let (formed, nodes) = form(options, &script, |_| key_of(0, ""));
    // With slower syncs most pauses meet a step that is under way.
    let sync_ms = [0, 10, 30][random.below(3) as usize];
    nodes.iter().for_each(|node| script.push(formed, Action::Sync(*node, sync_ms)));
    script.push(formed, Action::Load(options.load));
    script.push(formed, Action::Patient);

    let (mut at, mut last) = (formed + Micros::from_millis(700), &nodes[..0]);
    let (mut series, mut longest_series) = (Micros(0), Micros(0));
    for _ in 0..PAUSE_COUNT {
        // The first owner leads, and the last node owns nothing in a larger cluster. All may share a machine.
        let paused = match random.below(8) {
            0..3 => &nodes[..1],
            3..6 => &nodes[nodes.len() - 1..],
            6 => &nodes[nodes.len() / 2..][..1],
            _ => &nodes[..],
        };
        if !last.is_empty() && (last != paused || series > SERIES_MAX) {
            (at, series) = (at + RECOVERY, Micros(0));
        }
        let start = at + Micros(random.between(50_000, 500_000));
        at = pause(&mut script, &mut random, paused, start);
        series = series + at.since(start);
        (last, longest_series) = (paused, longest_series.max(series));
    }

    let further_secs = (longest_series.since(BACKLOG_COVERED).as_millis() / 1_000) as u32;
    let patience_ms = PATIENCE_MS + (12 + SYNCS_PER_SECOND * further_secs) * sync_ms;
    script.push(formed, Action::Progress(patience_ms));
    let heal = at + Micros::from_millis(u64::from(patience_ms) + 300);
    script.push(heal, Action::Heal);
    script.push(heal, Action::Load(0));
    script.push(heal + HEALED_GRACE, Action::Load(options.load));
    script.push(heal + HEALED_GRACE + Micros::from_millis(400), Action::Load(0));
    script.sort();
    script
}

/// Pauses nodes at that time, and returns when they go on.
fn pause(script: &mut Script, random: &mut Random, nodes: &[NodeIndex], at: Micros) -> Micros {
    let end = at + Micros::from_millis(PAUSE_MS[random.below(PAUSE_MS.len() as u64) as usize]);
    // A stopped process finds its messages in its sockets. A stopped machine may lose them with its connections.
    let loses_messages = random.chance(1, 3);
    for &node in nodes {
        script.push(at, Action::Pause(node));
        if loses_messages {
            script.push(at, Action::Lose(node, 1_000));
            script.push(end, Action::Lose(node, 0));
        }
    }
    nodes.iter().for_each(|node| script.push(end, Action::Resume(*node)));
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The leader acknowledges the heartbeats of its first pause seconds late. That is no queue on its link, for
    /// which the others would wait longer at its second pause.
    #[test]
    fn a_leader_that_pauses_again_at_once_is_replaced_as_soon_as_the_first_time() {
        for seed in [2, 4] {
            let options = Options { nodes: 5, ..options(seed) };
            let mut script = starts(&options);
            script.lines.insert(0, Line { at: Micros(0), action: Action::Single });
            let (formed, nodes) = form(&options, &script, |_| key_of(0, ""));
            for (millis, action) in [
                (0, Action::Load(options.load)),
                (0, Action::Patient),
                (0, Action::Progress(800)),
                (1_000, Action::Pause(nodes[0])),
                (3_500, Action::Resume(nodes[0])),
                (3_680, Action::Pause(nodes[0])),
                (6_500, Action::Resume(nodes[0])),
                (7_500, Action::Heal),
                (7_500, Action::Load(0)),
            ] {
                script.push(formed + Micros::from_millis(millis), action);
            }
            assert_eq!(crate::sim::run(options, script).violations, [], "seed {seed}");
        }
    }
}
