//! One node of five is down for days: what the others keep of dead keys meanwhile, and what it brings back.

use bytes::Bytes;
use kvorum_core::base::Micros;
use kvorum_core::data::Reply;
use kvorum_core::sim::{Action, GuestAnswer, GuestAsk, GuestNumber, NodeIndex, Options, World, calm_script};

const AWAY: NodeIndex = NodeIndex(2);
const KEYS: u32 = 600;
const TTL_MS: u64 = 600_000;
const HOUR_MS: u64 = 3_600_000;

/// Prints what is held after each half day. Whether at most a hundredth is left after the second day, and no key is back at
/// the end. A day takes about two minutes; after `running_days` the other nodes stand still, which takes no time.
pub fn soak_away(days: u64, running_days: u64) -> Result<bool, String> {
    // As a server: what is dead waits 4 s, and a member a day.
    let options = Options {
        away_max: Some(Micros::from_millis(24 * HOUR_MS)),
        collect_after: Some(Micros::from_secs(4)),
        ..Options::calm(5, 5)
    };
    let script = calm_script(&options);
    let mut world = World::new(options, script);
    wait(&mut world, 5_000);
    for number in 0..KEYS {
        let ttl_ms = (number % 2 == 1).then_some(TTL_MS);
        let value = Bytes::from(vec![b'v'; 1_000]);
        ask(
            &mut world,
            NodeIndex(0),
            GuestAsk::Put { key: key(number), value, seen: None, w: None, ttl_ms },
        )?;
    }
    submit(&mut world, Action::Kill(AWAY))?;
    wait(&mut world, 10_000);
    for number in (0..KEYS).step_by(2) {
        ask(&mut world, NodeIndex(0), GuestAsk::Delete { key: key(number), seen: None, w: None })?;
    }
    let before = held(&world);
    println!("0 hours: the four others hold {before} bytes of dead keys");
    let mut is_good = true;
    for half_day in 1..=2 * running_days {
        wait(&mut world, 12 * HOUR_MS);
        let now = held(&world);
        println!("{} hours: {now} bytes", 12 * half_day);
        is_good &= half_day < 4 || now * 100 <= before;
    }
    if running_days < days {
        let others = || (0..5).map(NodeIndex).filter(|node| *node != AWAY);
        others().try_for_each(|node| submit(&mut world, Action::Pause(node)).map(drop))?;
        wait(&mut world, (days - running_days) * 24 * HOUR_MS);
        others().try_for_each(|node| submit(&mut world, Action::Resume(node)).map(drop))?;
        println!("{} hours: the others go on", 24 * days);
    }
    submit(&mut world, Action::Start(AWAY))?;
    wait(&mut world, 60_000);
    let mut back = 0;
    for number in 0..KEYS {
        let answer = ask(&mut world, AWAY, GuestAsk::Get { key: key(number), r: None })?;
        let GuestAnswer::Reply(Reply::Read(read)) = answer else { return Err(format!("{answer:?}")) };
        back +=
            u32::from(read.cell.is_some_and(|cell| cell.siblings().iter().any(|one| one.value().is_some())));
    }
    println!("the node is back; {back} of {KEYS} dead keys are, and all hold {} bytes", held(&world));
    Ok(is_good && back == 0)
}

fn key(number: u32) -> Bytes {
    Bytes::from(format!("k{number}"))
}

fn wait(world: &mut World, ms: u64) {
    let until = world.now() + Micros::from_millis(ms);
    world.run_until(until);
}

fn submit(world: &mut World, action: Action) -> Result<Option<GuestNumber>, String> {
    world.submit(action).map_err(|error| format!("{error:?}"))
}

fn ask(world: &mut World, node: NodeIndex, ask: GuestAsk) -> Result<GuestAnswer, String> {
    let number = submit(world, Action::Ask(node, ask))?.ok_or("nobody was asked")?;
    let until = world.now() + Micros::from_secs(5);
    loop {
        if let Some(answer) = world.guest(number).and_then(|guest| guest.answer.clone()) {
            return Ok(answer);
        }
        if !world.step(until) {
            return Err("no answer".to_string());
        }
    }
}

/// Bytes in the engines of all who run.
fn held(world: &World) -> u64 {
    let nodes = (0..5).filter_map(|index| world.node(NodeIndex(index)));
    let engines = nodes.flat_map(|node| node.shards().iter().map(|shard| shard.engine()));
    engines.map(|engine| engine.memtable_bytes + engine.table_bytes.iter().sum::<u64>()).sum()
}
