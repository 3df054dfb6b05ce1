//! `soak traffic`: the messages that a node sends among 10 and among 100, as in `docs/internals/simulator.md`.

use kvorum_core::ring::Mode;
use kvorum_core::sim::Traffic;

/// Prints the table. Returns whether an idle node among 100 sends at most twice as much as among 10.
pub fn print() -> Result<bool, String> {
    println!("| keyspace | nodes | idle, each second | during a join, in all | the join takes |");
    println!("| --- | --: | --: | --: | --: |");
    let mut is_flat = true;
    for (name, mode) in [("available", Mode::Available), ("strong", Mode::Strong)] {
        let (ten, hundred) = (row(name, mode, 10)?, row(name, mode, 100)?);
        is_flat &= hundred <= 2 * ten;
    }
    Ok(is_flat)
}

fn row(name: &str, mode: Mode, nodes: u8) -> Result<u64, String> {
    let mut traffic = Traffic::of(nodes, mode)?;
    traffic.write_keys()?;
    let idle = traffic.idle();
    let (joining, took) = traffic.join()?;
    println!("| {name} | {nodes} | {idle} | {joining} | {} ms |", took.as_millis());
    Ok(idle)
}
