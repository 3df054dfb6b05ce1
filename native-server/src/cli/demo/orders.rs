//! `kvorum demo --control`: a test sends orders such as `kill n1`, one per line, and gets one line of JSON for each.
//!
//! The orders for one node are carried out in turn. Those for others go on meanwhile, because a node that returns may need them.

use super::node::Node;
use super::report::print;
use super::{Cluster, LOOK_EVERY, READY_WITHIN};
use crate::cli::exit::complain;
use clap::ValueEnum;
use serde_json::json;
use std::collections::VecDeque;
use std::io::BufRead;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Verb {
    Kill,
    Pause,
    Resume,
    Restart,
}

struct Order {
    /// As it was sent. The answer repeats it.
    line: String,
    verb: Verb,
    /// Set once all that is left is to wait until the node serves.
    waits_since: Option<Instant>,
}

/// Reads the lines of the standard input. Its end sets `is_ending`, also while the cluster starts.
pub fn read(is_ending: Arc<AtomicBool>) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().split(b'\n').map_while(Result::ok) {
            // Nobody receives it only if the demo is ending.
            let _ = sender.send(String::from_utf8_lossy(&line).trim().to_owned());
        }
        is_ending.store(true, Relaxed);
    });
    lines
}

/// Carries out orders until the demo is to end.
pub fn obey(cluster: &mut Cluster, lines: &Receiver<String>) {
    let mut queues: Vec<VecDeque<Order>> = cluster.nodes.iter().map(|_| VecDeque::new()).collect();
    while !cluster.is_ending.load(Relaxed) {
        for line in lines.recv_timeout(LOOK_EVERY).into_iter().chain(lines.try_iter()) {
            match parse(&line, &cluster.nodes) {
                Ok((verb, index)) => queues[index].push_back(Order { line, verb, waits_since: None }),
                Err(why) => answer(&line, Err(why)),
            }
        }
        for (node, queue) in cluster.nodes.iter_mut().zip(&mut queues) {
            let Err(why) = node.has_ended() else { continue };
            match queue.pop_front_if(|order| order.waits_since.is_some()) {
                Some(order) => answer(&order.line, Err(why)),
                None => complain(why),
            }
        }
        for (index, queue) in queues.iter_mut().enumerate() {
            while let Some(order) = queue.front_mut()
                && let Some(outcome) = order.advance(cluster, index)
            {
                answer(&order.line, outcome.map(|()| cluster.nodes[index].process_id()));
                queue.pop_front();
            }
        }
    }
}

/// Returns the verb, and the index of the node.
fn parse(line: &str, nodes: &[Node]) -> Result<(Verb, usize), String> {
    let words = line.split_once(' ').and_then(|(verb, name)| Some((Verb::from_str(verb, false).ok()?, name)));
    let (verb, name) =
        words.ok_or("an order is `kill`, `pause`, `resume` or `restart`, and the name of a node")?;
    let index = nodes.iter().position(|node| node.name == name);
    Ok((verb, index.ok_or_else(|| format!("there is no node `{name}`: the last one is n{}", nodes.len()))?))
}

fn answer(line: &str, process_id: Result<Option<u32>, String>) {
    print(match process_id {
        Ok(pid) => json!({ "event": "done", "order": line, "pid": pid }),
        Err(why) => json!({ "event": "failed", "order": line, "reason": why }),
    });
}

impl Order {
    /// Does what can be done now. Returns the outcome, or `None` while the node does not serve yet.
    fn advance(&mut self, cluster: &mut Cluster, index: usize) -> Option<Result<(), String>> {
        let node = &mut cluster.nodes[index];
        let Some(since) = self.waits_since else {
            let begun = match self.verb {
                Verb::Kill => node.kill(),
                Verb::Pause => node.pause(),
                Verb::Resume => node.resume(),
                Verb::Restart => node.kill().and_then(|()| node.restart()),
            };
            if begun.is_err() || matches!(self.verb, Verb::Kill | Verb::Pause) {
                return Some(begun);
            }
            self.waits_since = Some(Instant::now());
            return None;
        };
        if !node.is_running() {
            return Some(Err(format!("node {} was killed before it served", node.name)));
        }
        match cluster.status_if_ready() {
            Ok(_) => Some(Ok(())),
            Err(why) => (since.elapsed() > READY_WITHIN).then(|| {
                let name = &cluster.nodes[index].name;
                Err(format!("node {name} does not serve after {} s: {why}", READY_WITHIN.as_secs()))
            }),
        }
    }
}
