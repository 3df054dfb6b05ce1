//! Simulates a whole cluster with clients and faults, and checks its promises. The argument is the seed.
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use kvorum_core::sim::{Options, default_script, run};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let seed = std::env::args().nth(1).map_or(Ok(7), |word| word.parse())?;
    let options = Options::drawn(seed);
    let script = default_script(&options);

    let report = run(options.clone(), script.clone());
    let (operations, seconds) = (report.operations, report.virtual_time.as_millis() / 1_000);
    println!(
        "seed {seed}: {operations} operations on {} nodes, in {seconds} simulated seconds",
        options.node_count()
    );
    report.violations.iter().for_each(|violation| println!("broken: {violation}"));
    assert!(report.violations.is_empty());

    assert_eq!(run(options, script).trace_hash, report.trace_hash);
    println!("a second run had the same {} events", report.events);
    Ok(())
}
