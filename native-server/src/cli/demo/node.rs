//! One node of the demo: its ports, its folder, and its process.

use super::ports::Ports;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::{OpenOptions, read_to_string};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

pub struct Node {
    pub name: String,
    pub ports: Ports,
    folder: PathBuf,
    flags: Vec<String>,
    process: Option<Child>,
    /// By `pause`. A SIGSTOP from elsewhere is not noticed.
    is_paused: bool,
}

impl Node {
    /// `flags` say how it begins or joins the cluster.
    pub fn new(root: &Path, number: u16, ports: Ports, flags: Vec<String>) -> Node {
        let name = format!("n{number}");
        Node { folder: root.join(&name), name, ports, flags, process: None, is_paused: false }
    }

    pub fn log(&self) -> PathBuf {
        self.folder.with_extension("log")
    }

    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some() && !self.is_paused
    }

    pub fn start(&mut self) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("node {} cannot be started: {error}", self.name);
        let log = OpenOptions::new().create(true).append(true).mode(0o600).open(self.log());
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.args(["demo-node", "--name", &self.name, "--memory", "256M", "--data"]).arg(&self.folder);
        command.args([
            "--listen",
            &format!("127.0.0.1:{}", self.ports.first),
            "--admin",
            &self.ports.admin(),
            "--peer",
            &self.ports.peer(),
        ]);
        command.args(self.ports.cluster().map(|port| format!("--listen-cluster=127.0.0.1:{port}")));
        // In a process group of its own it gets no Ctrl-C, so the demo does not take its end for a kill.
        command.args(&self.flags).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null());
        self.process = Some(command.stderr(log.map_err(failed)?).spawn().map_err(failed)?);
        self.is_paused = false;
        Ok(())
    }

    /// Starts it again, unless another program has taken one of its ports.
    pub fn restart(&mut self) -> Result<(), String> {
        self.ports.clear().map_err(|why| format!("node {} stays down: {why}", self.name))?;
        self.start()
    }

    /// Returns when the process is gone, which it may be already.
    pub fn kill(&mut self) -> Result<(), String> {
        if let Some(process) = &mut self.process {
            let ended = process.kill().and_then(|()| process.wait());
            ended.map_err(|error| format!("node {} cannot be killed: {error}", self.name))?;
        }
        self.process = None;
        Ok(())
    }

    /// Returns when all its threads stand still.
    pub fn pause(&mut self) -> Result<(), String> {
        let pid = self.signal(Signal::STOP)?;
        // If it ends instead, its status stays for `has_ended`.
        let changes = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), changes))
            .map_err(|error| format!("node {} cannot be paused: {error}", self.name))?;
        self.is_paused = true;
        Ok(())
    }

    pub fn resume(&mut self) -> Result<(), String> {
        self.signal(Signal::CONT)?;
        self.is_paused = false;
        Ok(())
    }

    fn signal(&self, signal: Signal) -> Result<Pid, String> {
        let pid = self.process.as_ref().map(Pid::from_child);
        let pid = pid.ok_or_else(|| format!("node {} is down: restart it first", self.name))?;
        kill_process(pid, signal).map_err(|error| format!("node {} takes no signal: {error}", self.name))?;
        Ok(pid)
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
        let log = read_to_string(self.log()).unwrap_or_default();
        Err(format!("node {} has ended by itself: {}", self.name, log.lines().last().unwrap_or_default()))
    }

    /// Tells it to stop, without waiting for that. It may have been paused with SIGSTOP.
    pub fn begin_stop(&mut self) {
        if let Some(process) = &mut self.process {
            drop(process.stdin.take());
            let _ = kill_process(Pid::from_child(process), Signal::CONT);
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
