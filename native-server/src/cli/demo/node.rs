//! One node of the demo: its ports, its folder, and its process.

use std::fs::{OpenOptions, read_to_string};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The ports of a node follow each other, and those of the next one begin so much higher.
pub const PORT_STEP: u16 = 10;

/// Those for clients, operators and peers, and then two for clients of Redis Cluster.
pub fn port_count(has_cluster_port: bool) -> u16 {
    if has_cluster_port { 5 } else { 3 }
}

pub struct Node {
    pub name: String,
    /// For clients.
    pub port: u16,
    /// For clients of Redis Cluster.
    pub cluster_port: Option<u16>,
    folder: PathBuf,
    flags: Vec<String>,
    process: Option<Child>,
}

impl Node {
    /// `flags` say how it begins or joins the cluster.
    pub fn new(root: &Path, number: u16, port: u16, has_cluster_port: bool, flags: Vec<String>) -> Node {
        let (name, cluster_port) = (format!("n{number}"), has_cluster_port.then_some(port + 3));
        Node { folder: root.join(&name), name, port, cluster_port, flags, process: None }
    }

    pub fn admin(&self) -> String {
        format!("127.0.0.1:{}", self.port + 1)
    }

    pub fn peer(&self) -> String {
        format!("127.0.0.1:{}", self.port + 2)
    }

    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Fails if another program has one of its ports. The node might otherwise join that one's cluster.
    pub fn check_ports(&self) -> Result<(), String> {
        let mut ports = self.port..self.port + port_count(self.cluster_port.is_some());
        ports.try_for_each(|port| match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("port {port} cannot be used: {error}")),
        })
    }

    pub fn start(&mut self) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("node {} cannot be started: {error}", self.name);
        let log = OpenOptions::new().create(true).append(true).open(self.folder.with_extension("log"));
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.args(["demo-node", "--name", &self.name, "--memory", "256M", "--data"]).arg(&self.folder);
        command.args([
            "--listen",
            &format!("127.0.0.1:{}", self.port),
            "--admin",
            &self.admin(),
            "--peer",
            &self.peer(),
        ]);
        command.args(self.cluster_port.map(|port| format!("--listen-cluster=127.0.0.1:{port}")));
        // In a process group of its own it gets no Ctrl-C, so the demo does not take its end for a kill.
        command.args(&self.flags).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null());
        self.process = Some(command.stderr(log.map_err(failed)?).spawn().map_err(failed)?);
        Ok(())
    }

    /// Whether it has been killed or stopped since the last call. An error says why it has ended by itself.
    pub fn has_ended(&mut self) -> Result<bool, String> {
        let Some(status) = self.process.as_mut().and_then(|process| process.try_wait().ok().flatten()) else {
            return Ok(false);
        };
        self.process = None;
        if status.code().is_none_or(|code| code == 0) {
            return Ok(true);
        }
        let log = read_to_string(self.folder.with_extension("log")).unwrap_or_default();
        Err(format!("node {} has ended by itself: {}", self.name, log.lines().last().unwrap_or_default()))
    }

    /// Tells it to stop, without waiting for that. It may have been paused with SIGSTOP.
    pub fn begin_stop(&mut self) {
        if let Some(process) = &mut self.process {
            drop(process.stdin.take());
            let _ = rustix::process::kill_process(
                rustix::process::Pid::from_child(process),
                rustix::process::Signal::CONT,
            );
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.begin_stop();
        // An error means that it is gone already.
        let _ = self.process.as_mut().map(Child::wait);
    }
}
