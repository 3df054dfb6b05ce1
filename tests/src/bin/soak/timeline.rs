//! `soak timeline`: what each node of a run believes about its cluster, whenever that changes.

use kvorum_core::base::Micros;
use kvorum_core::ring::{Member, View};
use kvorum_core::sim::{LAST_ANSWERS, NodeIndex, Options, Script, World};

/// Prints the script's lines and the changes in the order of time. Returns whether the run kept its promises.
pub fn print((options, script): (Options, Script)) -> bool {
    println!("N={}, {} shards", options.n, options.shards);
    let (mut shown, mut line_count) = (vec![String::new(); usize::from(options.node_count())], 0);
    let mut world = World::new(options, script);
    while !world.is_judged() {
        // The line `await` puts off all that follow.
        let end = world.script().end() + LAST_ANSWERS;
        match world.now() < end && world.violations().is_empty() {
            true => world.run_until(end.min(world.now() + Micros::from_millis(20))),
            false => _ = world.judge_on(),
        }
        while let Some(line) = world.script().lines.get(line_count).filter(|line| line.at <= world.now()) {
            println!("{line}");
            line_count += 1;
        }
        for (index, shown) in (0..).map(NodeIndex).zip(&mut shown) {
            let text = world.node(index).map(|node| match node.view() {
                Some(view) => describe(view) + if node.is_ready() { "" } else { " (not ready)" },
                None => "no member".into(),
            });
            if let Some(text) = text.filter(|text| text != shown) {
                println!("{:6} {index} {text}", world.now().as_millis());
                *shown = text;
            }
        }
    }
    world.violations().iter().for_each(|violation| println!("{violation}"));
    world.violations().is_empty()
}

fn describe(view: &View) -> String {
    let topology = &view.topology;
    let member = |member: &Member| {
        let states = [
            (member.refilling, "+refilling"),
            (member.has_void_data(), "+void"),
            (member.leaving, "+leaving"),
        ];
        let states: String = states.iter().filter(|(is_so, _)| *is_so).map(|(_, word)| *word).collect();
        format!("{}:{:02x}{states}", member.name, member.store >> 56)
    };
    let counts = [
        (topology.partitions.iter().filter(|state| !state.next.is_empty()).count(), "moving"),
        (topology.at_risk.len(), "at risk"),
        (topology.merging.len(), "merging"),
        (topology.forked.len(), "forked"),
    ];
    let mut words = vec![format!("{:02x}/{} {:?}", topology.lineage >> 56, topology.epoch.0, view.folder)];
    words.extend(topology.members.iter().map(member));
    words.extend(
        counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("({count} {word})")),
    );
    words.extend(topology.is_learning.then(|| "(learning)".into()));
    words.extend(view.conflicts.iter().map(|conflict| format!("[{} {:?}]", conflict.name, conflict.kind)));
    words.join(" ")
}
