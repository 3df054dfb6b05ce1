//! `kvorum demo`: runs a cluster of real processes on loopback, and starts a killed node again.
//!
//! A node stops when its standard input ends. So none outlives the demo, even if that is killed.

mod node;

use super::client::{Answer, Client};
use super::exit::{DONE, MISTAKE, NOT_DONE, complain};
use super::options::AdminOptions;
use crate::api::status::Status;
use crate::shared::access::DEFAULT;
use clap::{Args, ValueEnum};
use kvorum_core::node::Code;
use node::{Node, PORT_STEP};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(100);
const READY_WITHIN: Duration = Duration::from_secs(120);

/// Flags of `kvorum demo`.
#[derive(Debug, Args)]
pub struct DemoOptions {
    /// How many nodes
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=16))]
    nodes: u16,
    /// What the cluster is
    #[arg(long, default_value = "available")]
    mode: Mode,
    /// Port for the clients of the first node. Its admin, peer and cluster ports follow it, and each further node adds 10
    #[arg(long, value_name = "PORT", default_value_t = 7379, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Folder in which the data stays for the next run [default: a temporary one, which is removed]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Seconds after which a killed node starts again
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    restart_after: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// A sharded cluster: database 0 is available, and database 1 is strong
    Available,
    /// A sharded cluster that stands in for Redis Cluster
    Strong,
    /// One replicated Redis with 16 databases
    Redis,
}

impl Mode {
    fn of(status: &Status) -> Mode {
        match status.keyspaces.first() {
            _ if status.standalone => Mode::Redis,
            Some(first) if first.is_strong() => Mode::Strong,
            _ => Mode::Available,
        }
    }
}

/// The nodes. They stop when this is dropped.
struct Cluster {
    nodes: Vec<Node>,
    is_ending: Arc<AtomicBool>,
}

pub fn run(options: &DemoOptions) -> u8 {
    let port_count = node::port_count(options.mode == Mode::Strong);
    if options.port.checked_add((options.nodes - 1) * PORT_STEP + port_count).is_none() {
        complain(format!("--port {} leaves no room for the ports of {} nodes", options.port, options.nodes));
        return MISTAKE;
    }
    let ended = match &options.data {
        Some(root) => std::fs::create_dir_all(root)
            .map_err(|error| format!("{} cannot be created: {error}", root.display()))
            .and_then(|()| run_in(root, options)),
        None => tempfile::TempDir::with_prefix("kvorum-demo-")
            .map_err(|error| format!("no temporary folder can be created: {error}; give one with --data"))
            .and_then(|root| run_in(root.path(), options)),
    };
    ended.map_err(complain).map_or(NOT_DONE, |()| DONE)
}

/// Has this process stopped as by SIGTERM when its standard input ends.
pub fn stop_with_input() {
    std::thread::spawn(|| {
        // After an error it cannot tell whether the demo runs, so it stops too.
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM);
    });
}

/// The terminal may be gone, which is no reason to stop differently.
fn print(text: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

fn run_in(root: &Path, options: &DemoOptions) -> Result<(), String> {
    if root.join(format!("n{}", options.nodes + 1)).exists() {
        return Err(format!("{} has a larger cluster: give its --nodes, or another folder", root.display()));
    }
    let mut cluster = Cluster::start(root, options)?;
    if let Some(status) = cluster.wait_ready()? {
        if Mode::of(&status) != options.mode {
            return Err(format!(
                "{} has a cluster of the other --mode: give that, or another folder",
                root.display()
            ));
        }
        print(welcome(&cluster.nodes, options));
        cluster.supervise(options.restart_after);
    }
    print(match &options.data {
        Some(root) => format!("stopping the cluster; its data stays in {}", root.display()),
        None => "stopping the cluster, and removing its data".into(),
    });
    Ok(())
}

impl Cluster {
    fn start(root: &Path, options: &DemoOptions) -> Result<Cluster, String> {
        let mut cluster = Cluster { nodes: Vec::new(), is_ending: Arc::default() };
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, cluster.is_ending.clone())
                .map_err(|error| format!("signals cannot be watched: {error}"))?;
        }
        for index in 0..options.nodes {
            let flags = match (cluster.nodes.first(), options.mode) {
                (Some(first), _) => vec![format!("--join={}", first.peer())],
                (None, Mode::Available) => vec!["--bootstrap".into(), "--mode=available".into()],
                (None, Mode::Strong) => vec!["--bootstrap".into(), "--mode=strong".into()],
                (None, Mode::Redis) => vec!["--bootstrap".into(), "--mode=redis".into()],
            };
            let port = options.port + index * PORT_STEP;
            cluster.nodes.push(Node::new(root, index + 1, port, options.mode == Mode::Strong, flags));
        }
        let checked = cluster.nodes.iter().try_for_each(Node::check_ports);
        checked.map_err(|why| format!("{why}; choose others with --port"))?;
        print("starting the cluster");
        cluster.nodes.iter_mut().try_for_each(Node::start)?;
        Ok(cluster)
    }

    /// Sleeps for a moment. Returns `false` once the demo is to end.
    fn goes_on(&self) -> bool {
        std::thread::sleep(LOOK_EVERY);
        !self.is_ending.load(Relaxed)
    }

    /// Returns the status once each node is a ready member with its share and a quorum, or `None` if the demo is to end.
    fn wait_ready(&mut self) -> Result<Option<Status>, String> {
        let admin_of = |node: &Node| AdminOptions {
            admin: node.admin(),
            certs: None,
            tls_ca: None,
            user: DEFAULT.into(),
            password_file: None,
            password: None,
        };
        let clients: Vec<Client> = self.nodes.iter().map(|node| Client::new(&admin_of(node))).collect();
        let is_whole = |status: &Status| {
            status.moving == 0
                && status.nodes.iter().filter(|node| node.state == "up").count() == clients.len()
                && status.problems.iter().all(|problem| problem.code != Code::NoQuorum.name())
        };
        let status_if_ready = |client: &Client| {
            client.get("/readyz")?.done()?;
            client.get("/status").and_then(Answer::read::<Status>)
        };
        let began = Instant::now();
        while self.goes_on() {
            for node in &mut self.nodes {
                if node.has_ended()? {
                    node.start()?;
                }
            }
            match clients.iter().map(status_if_ready).collect::<Result<Vec<Status>, String>>() {
                Ok(mut statuses) if statuses.iter().all(is_whole) => return Ok(statuses.pop()),
                statuses if began.elapsed() > READY_WITHIN => {
                    let why = statuses.err().unwrap_or("not all nodes have joined".into());
                    return Err(format!(
                        "the cluster is not ready after {} s: {why}",
                        READY_WITHIN.as_secs()
                    ));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Starts each node again that has ended, or could not start. The others serve meanwhile, and keep its data.
    fn supervise(&mut self, restart_after: u16) {
        let mut starts_at = vec![None; self.nodes.len()];
        while self.goes_on() {
            for (node, start_at) in self.nodes.iter_mut().zip(&mut starts_at) {
                let why_down = if start_at.take_if(|at| *at <= Instant::now()).is_some() {
                    restart(node).err()
                } else {
                    node.has_ended().map_or_else(Some, |has_ended| {
                        has_ended.then(|| format!("node {} has ended", node.name))
                    })
                };
                if let Some(why) = why_down {
                    print(format!("{why}; it starts again in {restart_after} seconds"));
                    *start_at = Some(Instant::now() + Duration::from_secs(restart_after.into()));
                }
            }
        }
    }
}

fn restart(node: &mut Node) -> Result<(), String> {
    node.check_ports().map_err(|why| format!("node {} stays down: {why}", node.name))?;
    node.start()?;
    print(format!("node {} is back, as process {}", node.name, node.process_id().unwrap_or(0)));
    Ok(())
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(Node::begin_stop);
    }
}

/// The addresses, and lines to try.
fn welcome(nodes: &[Node], options: &DemoOptions) -> String {
    let row = |node: &Node| {
        let (name, id) = (&node.name, node.process_id().unwrap_or(0));
        let cluster = node.cluster_port.map(|port| format!("cluster clients 127.0.0.1:{port:<5}   "));
        let (port, cluster, admin) = (node.port, cluster.unwrap_or_default(), node.admin());
        format!("  {name:<4} redis://127.0.0.1:{port:<5}   {cluster}http://{admin}/   process {id}\n")
    };
    let (first, last) = (&nodes[0], &nodes[nodes.len() - 1]);
    let (database, note) = match options.mode {
        Mode::Available => (" -n 1", "     # database 1 is strong, and has Redis's types"),
        Mode::Strong | Mode::Redis => ("", ""),
    };
    let flags_of = |node: &Node| match node.cluster_port {
        Some(port) => format!("-c -p {port}"),
        None => format!("-p {}", node.port),
    };
    format!(
        "\nThe cluster is ready. Each node serves clients, and a page that shows all nodes:\n\n{rows}\nTry:\n\n  \
         redis-cli {one} set greeting hello\n  redis-cli {other} get greeting\n  \
         redis-cli {one}{database} lpush jobs first{note}\n  curl http://{admin}/status\n  \
         kill -9 {id}     # {name} comes back after {secs} seconds\n\nCtrl-C ends the cluster.",
        rows = nodes.iter().map(row).collect::<String>(),
        one = flags_of(first),
        other = flags_of(last),
        admin = first.admin(),
        id = last.process_id().unwrap_or(0),
        name = last.name,
        secs = options.restart_after,
    )
}
