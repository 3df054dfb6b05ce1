//! What the demo prints: sentences for a person, or one JSON object per line for a program.

use super::node::Node;
use super::{DemoOptions, Mode};
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;

/// The terminal may be gone, which is no reason to stop differently.
pub fn print(text: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

pub fn starting(options: &DemoOptions) {
    if !options.json {
        print("starting the cluster");
    }
}

pub fn ready(nodes: &[Node], root: &Path, options: &DemoOptions) {
    if !options.json {
        return print(welcome(nodes, options));
    }
    let describe = |node: &Node| {
        json!({
            "name": node.name,
            "pid": node.process_id(),
            "host": "127.0.0.1",
            "port": node.ports.first,
            "url": format!("redis://127.0.0.1:{}", node.ports.first),
            "cluster_port": node.ports.cluster(),
            "admin_url": format!("http://{}", node.ports.admin()),
            "log": node.log().display().to_string(),
        })
    };
    let nodes: Value = nodes.iter().map(describe).collect();
    let (pid, data) = (std::process::id(), root.display().to_string());
    print(json!({ "event": "ready", "pid": pid, "data": data, "nodes": nodes }));
}

pub fn down(node: &Node, why: &str, options: &DemoOptions) {
    if options.json {
        print(json!({ "event": "down", "node": node.name, "reason": why }));
    } else {
        print(format!("{why}; it starts again in {} seconds", options.restart_after));
    }
}

pub fn started(node: &Node, options: &DemoOptions) {
    if options.json {
        print(json!({ "event": "started", "node": node.name, "pid": node.process_id() }));
    } else {
        print(format!("node {} is back, as process {}", node.name, node.process_id().unwrap_or(0)));
    }
}

pub fn stopping(options: &DemoOptions) {
    match &options.data {
        _ if options.json => {}
        Some(root) => print(format!("stopping the cluster; its data stays in {}", root.display())),
        None => print("stopping the cluster, and removing its data"),
    }
}

/// The addresses, and lines to try.
fn welcome(nodes: &[Node], options: &DemoOptions) -> String {
    let row = |node: &Node| {
        let (name, id) = (&node.name, node.process_id().unwrap_or(0));
        let cluster = node.ports.cluster().map(|port| format!("cluster clients 127.0.0.1:{port:<5}   "));
        let (port, cluster, admin) = (node.ports.first, cluster.unwrap_or_default(), node.ports.admin());
        format!("  {name:<4} redis://127.0.0.1:{port:<5}   {cluster}http://{admin}/   process {id}\n")
    };
    let (first, last) = (&nodes[0], &nodes[nodes.len() - 1]);
    let (database, note) = match options.mode {
        Mode::Available => (" -n 1", "     # database 1 is strong, and has Redis's types"),
        Mode::Strong | Mode::Redis => ("", ""),
    };
    let flags_of = |node: &Node| match node.ports.cluster() {
        Some(port) => format!("-c -p {port}"),
        None => format!("-p {}", node.ports.first),
    };
    format!(
        "\nThe cluster is ready. Each node serves clients, and a page that shows all nodes:\n\n{rows}\nTry:\n\n  \
         redis-cli {one} set greeting hello\n  redis-cli {other} get greeting\n  \
         redis-cli {one}{database} lpush jobs first{note}\n  curl http://{admin}/status\n  \
         kill -9 {id}     # {name} comes back after {secs} seconds\n\nCtrl-C ends the cluster.",
        rows = nodes.iter().map(row).collect::<String>(),
        one = flags_of(first),
        other = flags_of(last),
        admin = first.ports.admin(),
        id = last.process_id().unwrap_or(0),
        name = last.name,
        secs = options.restart_after,
    )
}
