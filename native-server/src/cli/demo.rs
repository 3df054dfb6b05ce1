//! `kvorum demo`: runs a cluster of real processes on loopback, and starts a killed node again.
//!
//! A node stops when its standard input ends. So none outlives the demo, even if that is killed.

mod node;
mod orders;
mod ports;
mod report;

use super::client::{Answer, Client};
use super::exit::{DONE, MISTAKE, NOT_DONE, complain};
use super::options::AdminOptions;
use crate::api::status::Status;
use crate::shared::access::DEFAULT;
use clap::{Args, ValueEnum};
use kvorum_core::node::Code;
use node::Node;
use ports::Ports;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(100);
const READY_WITHIN: Duration = Duration::from_secs(120);
/// A node that somebody else has paused holds up the demo for so long.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// The ports of the next node begin so much higher.
const PORT_STEP: u16 = 10;

/// Flags of `kvorum demo`.
#[derive(Debug, Args)]
pub struct DemoOptions {
    /// How many nodes
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=16))]
    nodes: u16,
    /// What the cluster is
    #[arg(long, default_value = "available")]
    mode: Mode,
    /// Port for the clients of the first node. Its admin, peer and cluster ports follow it, and each further node adds 10. With 0, each node takes free ports
    #[arg(long, value_name = "PORT", default_value_t = 7379)]
    port: u16,
    /// Folder in which the data stays for the next run [default: a temporary one, which is removed]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Seconds after which a killed node starts again
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    restart_after: u16,
    /// Print one JSON object per line. The first has the addresses and process ids, and comes when the cluster is ready
    #[arg(long)]
    json: bool,
    /// For tests: take the orders `kill NODE`, `pause NODE`, `resume NODE` and `restart NODE` from standard input, and stop when it ends. A killed node stays down
    #[arg(long, requires = "json", conflicts_with = "restart_after")]
    control: bool,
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
    let port_count = Ports::count(options.mode == Mode::Strong);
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

fn run_in(root: &Path, options: &DemoOptions) -> Result<(), String> {
    if root.join(format!("n{}", options.nodes + 1)).exists() {
        return Err(format!("{} has a larger cluster: give its --nodes, or another folder", root.display()));
    }
    let mut cluster = Cluster::start(root, options)?;
    let lines = options.control.then(|| orders::read(cluster.is_ending.clone()));
    if let Some(status) = cluster.wait_ready()? {
        let mode = Mode::of(&status);
        if mode != options.mode {
            return Err(format!(
                "{} has a cluster of --mode {}: give that, or another folder",
                root.display(),
                mode.to_possible_value().expect("no mode is hidden").get_name()
            ));
        }
        report::ready(&cluster.nodes, root, options);
        match lines {
            Some(lines) => orders::obey(&mut cluster, &lines),
            None => cluster.supervise(options),
        }
    }
    report::stopping(options);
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
                (Some(first), _) => vec![format!("--join={}", first.ports.peer())],
                (None, Mode::Available) => vec!["--bootstrap".into(), "--mode=available".into()],
                (None, Mode::Strong) => vec!["--bootstrap".into(), "--mode=strong".into()],
                (None, Mode::Redis) => vec!["--bootstrap".into(), "--mode=redis".into()],
            };
            let ports = match options.port {
                0 => Ports::free(options.mode == Mode::Strong)?,
                first => Ports::fixed(first + index * PORT_STEP, options.mode == Mode::Strong),
            };
            cluster.nodes.push(Node::new(root, index + 1, ports, flags));
        }
        let checked = cluster.nodes.iter_mut().try_for_each(|node| node.ports.clear());
        checked.map_err(|why| format!("{why}; choose others with --port"))?;
        report::starting(options);
        cluster.nodes.iter_mut().try_for_each(Node::start)?;
        Ok(cluster)
    }

    /// Sleeps for a moment. Returns `false` once the demo is to end.
    fn goes_on(&self) -> bool {
        std::thread::sleep(LOOK_EVERY);
        !self.is_ending.load(Relaxed)
    }

    /// Returns a status if the running nodes see each other and are ready. If all run, each must also have its share and a quorum.
    fn status_if_ready(&self) -> Result<Status, String> {
        let admin_of = |node: &Node| AdminOptions {
            admin: node.ports.admin(),
            certs: None,
            tls_ca: None,
            user: DEFAULT.into(),
            password_file: None,
            password: None,
            authorization: None,
        };
        let running: Vec<&Node> = self.nodes.iter().filter(|node| node.is_running()).collect();
        let are_all_running = running.len() == self.nodes.len();
        let mut last = Err("no node runs".into());
        for node in &running {
            let client = Client::within(&admin_of(node), ANSWER_WITHIN);
            let readiness = client.get("/readyz")?.done();
            let status = client.get("/status").and_then(Answer::read::<Status>)?;
            let is_up = |node: &&Node| status.nodes.iter().any(|it| it.name == node.name && it.state == "up");
            let has_quorum = status.problems.iter().all(|problem| problem.code != Code::NoQuorum.name());
            // Without a quorum a node may be unable to catch up until the others are back.
            if are_all_running || has_quorum {
                readiness?;
            }
            if !running.iter().all(is_up) || are_all_running && (status.moving > 0 || !has_quorum) {
                return Err("not all nodes have joined".into());
            }
            last = Ok(status);
        }
        last
    }

    /// Returns the status once the cluster is ready, or `None` if the demo is to end.
    fn wait_ready(&mut self) -> Result<Option<Status>, String> {
        let began = Instant::now();
        while self.goes_on() {
            for node in &mut self.nodes {
                if node.has_ended()? {
                    node.start()?;
                }
            }
            match self.status_if_ready() {
                Ok(status) => return Ok(Some(status)),
                Err(why) if began.elapsed() > READY_WITHIN => {
                    return Err(format!(
                        "the cluster is not ready after {} s: {why}",
                        READY_WITHIN.as_secs()
                    ));
                }
                Err(_) => {}
            }
        }
        Ok(None)
    }

    /// Starts each node again that has ended, or could not start. The others serve meanwhile, and keep its data.
    fn supervise(&mut self, options: &DemoOptions) {
        let mut starts_at = vec![None; self.nodes.len()];
        while self.goes_on() {
            for (node, start_at) in self.nodes.iter_mut().zip(&mut starts_at) {
                let why_down = if start_at.take_if(|at| *at <= Instant::now()).is_some() {
                    node.restart().map(|()| report::started(node, options)).err()
                } else {
                    node.has_ended().map_or_else(Some, |has_ended| {
                        has_ended.then(|| format!("node {} has ended", node.name))
                    })
                };
                if let Some(why) = why_down {
                    report::down(node, &why, options);
                    *start_at = Some(Instant::now() + Duration::from_secs(options.restart_after.into()));
                }
            }
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(Node::begin_stop);
    }
}
