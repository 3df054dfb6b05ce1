//! `sim::run`: a simulated cluster, with options and a script of the program's own.

use crate::{fields, implements};
use kvorum_core::base::{Bug, Micros, Sabotage};
use kvorum_core::ring::{Durability, Mode};
use kvorum_core::sim::{
    Action, Checker, ConnectionNumber, DiskMood, FaultLevels, GuestAsk, GuestNumber, Habit, Level, Line,
    NetworkRates, NodeIndex, Options, RunReport, Script, ScriptError, ScriptProblem, Strain, Violation, run,
};
use kvorum_core::version::Resolve;

fields!(Options {
    seed: u64, nodes: u8, joiners: u8, shards: u8, partitions: u16, n: u8, r: u8, w: u8, resolve: Resolve,
    durability: Durability, mode: Mode, clients: u16, keys: u16, load: u32, value_bytes_max: u32, safety: Micros,
    faults: FaultLevels, power_cut: bool, keyspaces: u8, page_cells: u32, cells_at_open: u32,
    collect_after: Option<Micros>, away_max: Option<Micros>, upgrades: bool, leavers: u8, zones: bool,
    memtable_bytes: u32, row_bytes: u32, events_max: Option<u64>, sabotage: Sabotage, judged_by: Option<Checker>,
    keep_trace: bool, has_queues: bool,
});
fields!(FaultLevels {
    delay: Level,
    loss: Level,
    duplication: Level,
    reordering: Level,
    cuts: Level,
    one_way_cuts: Level,
    kills: Level,
    power: Level,
    wipes: Level,
    pauses: Level,
    slow_disks: Level,
    full_disks: Level,
    skew: Level,
    jumps: Level,
    joins: Level,
});
fields!(NetworkRates { loss_permille: u16, dup_permille: u16, late_permille: u16, reorder: bool });
fields!(RunReport {
    seed: u64, trace_hash: u128, violations: Vec<Violation>, events: u64, operations: u32, virtual_time: Micros,
});
fields!(Violation { checker: Checker, at: Micros, text: String });
fields!(Script { lines: Vec<Line> });
fields!(Line { at: Micros, action: Action });
fields!(ScriptError { line: u32, kind: ScriptProblem, found: String });
implements!(Options, RunReport, Violation => Clone + Eq + Send + serde::Serialize);
implements!(Violation, Checker, Line, NodeIndex => std::fmt::Display);
implements!(ScriptError => std::error::Error);

const _: fn(u64, Bug) -> Option<Options> = Options::sabotaged;
const _: [Checker; 11] = {
    use Checker::*;
    [C1, C2, C3, C4, C7, C8, C9, C10, C11, C12, Invariant]
};
const _: [Checker; 4] = [Checker::Progress, Checker::Told, Checker::Kept, Checker::Exit];
const _: [ScriptProblem; 9] = {
    use ScriptProblem::*;
    [NoLine, TooLong, NoTime, NoAction, NoNode, NoNumber, TooLarge(0_u32), NoWord, NoOption]
};

const SCRIPT: &str = "\
at 0s start n0
at 0.1s start n1
at 0.1s start n2
at 3s load 20
at 3.5s stop n2 power
at 4s heal
at 10s load 0
";

#[test]
fn a_script_runs_the_same_way_twice_and_breaks_no_promise() {
    let options = Options { clients: 2, keys: 4, load: 20, faults: FaultLevels::NONE, ..Options::calm(7, 3) };
    let script: Script = Script::parse(SCRIPT).unwrap();
    let report: RunReport = run(options.clone(), script.clone());
    assert_eq!((report.seed, &report.violations[..]), (7, &[][..]));
    assert!(report.operations > 0 && report.events > 0 && report.virtual_time >= Micros::from_secs(10));
    assert_eq!(run(options, script), report);
}

#[test]
fn options_are_drawn_from_a_seed() {
    let kinds: [fn(u64) -> Options; 6] = [
        Options::drawn,
        Options::many_pages,
        Options::late_trees,
        Options::collecting,
        Options::leaving,
        Options::strong,
    ];
    assert_eq!(kinds.map(|draw| draw(7).seed), [7; 6]);
    assert_eq!(Options::strong(7).mode, Mode::Strong);
    assert_eq!(Options::calm(7, 3).node_count(), 3_u8);
    assert_eq!([Level::Off, Level::Low, Level::High].map(|level| level.pick(0, 1, 2)), [0, 1, 2]);
}

#[test]
fn every_action_has_its_words() {
    let (one, other, key) = (NodeIndex(0), NodeIndex(1), || "k".into());
    let put = GuestAsk::Put {
        key: key(),
        value: "v".into(),
        seen: Some(GuestNumber(0)),
        w: Some(2),
        ttl_ms: Some(9),
    };
    assert_eq!(put.key(), "k");
    let actions = [
        ("start n0", Action::Start(one)),
        ("stop n0 kill", Action::Kill(one)),
        ("stop n0 power", Action::Power(one)),
        ("wipe n0", Action::Wipe(one)),
        ("rot n0", Action::Rot(one)),
        ("snapshot n0", Action::Snapshot(one)),
        ("restore n0", Action::Restore(one)),
        ("pause n0", Action::Pause(one)),
        ("resume n0", Action::Resume(one)),
        ("cut n0 n1", Action::Cut(one, other)),
        ("join n0 n1", Action::Join(one, other)),
        ("clock n0 -150", Action::Clock(one, -150_i32)),
        ("disk n0 ok", Action::Disk(one, DiskMood::Ok)),
        ("disk n0 slow", Action::Disk(one, DiskMood::Slow)),
        ("disk n0 full", Action::Disk(one, DiskMood::Full)),
        ("network loss=10", Action::Network(NetworkRates { loss_permille: 10, ..NetworkRates::default() })),
        ("slow n0 20", Action::Slow(one, 20_u32)),
        ("lose n0 100", Action::Lose(one, 100_u16)),
        ("drain n0", Action::Drain(one)),
        ("remove n0", Action::Remove(one)),
        ("replace n0 n1", Action::Replace(one, other)),
        ("zone n0 2", Action::Zone(one, 2_u8)),
        ("load 200", Action::Load(200_u32)),
        ("get n0 k r=2", Action::Ask(one, GuestAsk::Get { key: key(), r: Some(2) })),
        ("put n0 k v seen=0 w=2 ttl=9", Action::Ask(one, put)),
        ("del n0 k", Action::Ask(one, GuestAsk::Delete { key: key(), seen: None, w: None })),
        ("power", Action::PowerAll),
        ("operator", Action::Operator),
        ("mount n0 1", Action::Mount(one, Some(1_u8))),
        ("mount n0 empty", Action::Mount(one, None)),
        ("bootstrap n0", Action::Bootstrap(one)),
        ("call n0 c1 GET k", Action::Call(one, ConnectionNumber(1_u32), vec!["GET".into(), key()])),
        ("disconnect c1", Action::Disconnect(ConnectionNumber(1))),
        ("sync n0 20", Action::Strain(Strain::Sync(one, 20_u32))),
        ("hang n0 log", Action::Strain(Strain::HungLog(one))),
        ("hang n0 reads", Action::Strain(Strain::HungReads(one))),
        ("disk n0 low", Action::Strain(Strain::Low(one))),
        ("disk n0 small", Action::Strain(Strain::Small(one))),
        ("narrow 750", Action::Strain(Strain::Narrow(750_u32))),
        ("burst 50", Action::Strain(Strain::Burst(50_u32))),
        ("work 20", Action::Strain(Strain::Work(20_u32))),
        ("journals 4", Action::Strain(Strain::Journals(4_u32))),
        ("single", Action::Strain(Strain::Single)),
        ("progress 5000", Action::Strain(Strain::Progress(5_000_u32))),
        ("settled", Action::Strain(Strain::Settled)),
        ("cache 4096", Action::Strain(Strain::Cache(4_096_u32))),
        ("listen", Action::Strain(Strain::Listen)),
        ("pipelines", Action::Strain(Strain::Pipelines)),
        ("ring 8", Action::Strain(Strain::Ring(8_u16))),
        ("patient", Action::Strain(Strain::Patient)),
        ("lag 300", Action::Strain(Strain::Lag(300_u32))),
        ("limits 4096 random", Action::Strain(Strain::Limits { bytes_max: 4_096_u32, is_random: true })),
        ("limits 0 soonest", Action::Strain(Strain::Limits { bytes_max: 0, is_random: false })),
        ("turns 500", Action::Strain(Strain::Turns(500_u32))),
        ("clients stubborn", Action::Strain(Strain::Clients(Habit::Stubborn))),
        ("clients hasty", Action::Strain(Strain::Clients(Habit::Hasty))),
        ("clients repeating", Action::Strain(Strain::Clients(Habit::Repeating))),
        ("clients deleting", Action::Strain(Strain::Clients(Habit::Deleting))),
        ("protocol n0 5", Action::Strain(Strain::Protocol(one, 5_u16))),
        ("protocol n0 6", Action::Strain(Strain::Protocol(one, 6))),
        ("fill 100", Action::Strain(Strain::Fill(100_u32))),
        ("size n0 1000000", Action::Strain(Strain::Size(one, 1_000_000_u32))),
        ("await n0", Action::Strain(Strain::Await(Some(one)))),
        ("await all", Action::Strain(Strain::Await(None))),
        ("heal", Action::Heal),
    ];
    let (mut text, mut script) = (String::new(), Script::default());
    for (words, action) in actions {
        text += &format!("at 1.5s {words}\n");
        script.push(Micros::from_millis(1_500), action);
    }
    script.sort();
    assert_eq!(Script::parse(&text).as_ref(), Ok(&script));
    assert_eq!(Script::parse(&script.to_string()).as_ref(), Ok(&script));
    assert_eq!((script.end(), script.leaves_faults()), (Micros(1_500_000), false));

    let error: ScriptError = Script::parse("at 0s start n0\nat 1s fly n0").unwrap_err();
    assert_eq!((error.line, error.kind), (2, ScriptProblem::NoAction));
    assert_eq!((error.kind.name(), error.kind.most()), ("noAction", None::<u32>));
}

/// `Options::sabotaged` takes them.
const BUG_NAMES: &str = "
    ack-before-sync hint-ack-before-sync reporter-counted-twice reply-counted-twice
    actor-reused-after-wipe old-owner-drops-early joint-set-skipped promise-not-synced tree-keeps-old-hash
    torn-middle-skipped merge-drops-sibling tombstone-dropped-early sibling-bound-ignored
    deadline-never-armed process-dependent-order lost-write-not-restamped proposer-prefers-own
    pull-forgets-keyspace only-first-keyspace-compared log-not-rewritten stand-in-speaks-for-owner
    abandoned-put-restamped waiting-put-taken-for-new delete-counted-alone repeated-put-adds-sibling
    returned-owner-counts-early collected-without-proof round-without-comparison void-data-kept
    fence-skipped promise-forgotten hints-overlooked absent-member-skipped seen-forgotten-early
    deletion-not-kept hints-left-behind low-disk-refuses-all partly-stored-called-not-done
    request-stamped-again request-not-remembered answered-before-decision vote-before-sync promise-broken
    move-decided-by-old-owners votes-not-inherited read-believes-one-owner read-ignores-accepted
    only-own-steps-recovered lowest-ballot-recovered proposer-does-not-catch-up applied-by-index
    only-last-step-kept copy-without-steps idle-request-forgotten version-is-index lost-store-votes
    waiter-does-not-poll timeout-drops-pop own-registers-imported step-trusts-one-clock
    round-trusts-one-clock lone-node-trusts-clock away-without-comparison away-without-journals
    away-leaves-two-voters emptied-without-sources old-folder-believed loss-not-noticed
    recover-keeps-one-copy registers-not-transferred removed-key-takes-anything removed-requests-forgotten
    unreached-joiner-admitted join-never-called-off joiner-cannot-drain woken-consumer-not-pending
    old-request-handed-on resent-by-timer proposes-without-majority hung-disk-overlooked
    working-proposer-displaced request-time-counts-work partly-applied-step-forgotten
    large-answer-not-stored watch-overlooks-deletion full-voter-not-asked-first flush-skips-hidden
    refused-write-stamped newcomer-not-heard replaced-folder-taken-for-empty second-cluster-serves
    recover-forgets-old-copies forked-topology-adopted forked-journal-followed latest-journal-wins
    batch-passes-refusal latest-expiry-evicted overwrite-keeps-field-expiry step-under-older-ballot
    feed-skips-gap ready-while-behind joiner-votes-at-once unlogged-pages-trusted";
const _: [Bug; 3] =
    [Bug::RegistersNotTransferred, Bug::RemovedKeyTakesAnything, Bug::RemovedRequestsForgotten];

#[test]
fn bugs_keep_their_names() {
    for name in BUG_NAMES.split_whitespace() {
        assert!(kvorum_core::base::Bug::named(name).is_some(), "{name}");
    }
}
