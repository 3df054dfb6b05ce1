//! A network namespace inside a test's private network.

use super::run;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The namespace exists as long as this value.
#[derive(Debug)]
pub struct Namespace {
    /// Does nothing but keep the namespace.
    holder: Child,
}

impl Namespace {
    /// Makes one that has only loopback.
    pub fn new() -> Namespace {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo ready; exec sleep infinity"]).stdout(Stdio::piped());
        let mut holder = command.spawn().expect("the test's own network was made by unshare too");
        // Until it says something it may still be in the test's own namespace.
        let mut said = [0];
        holder
            .stdout
            .as_mut()
            .expect("it is piped")
            .read_exact(&mut said)
            .expect("a second host can be made");
        let namespace = Namespace { holder };
        namespace.run("ip", &["link", "set", "lo", "up"]);
        namespace
    }
    /// Connects it to the test's namespace by a cable that has this name at both ends.
    pub fn plug(&self, cable: &str, address: std::net::Ipv4Addr) {
        let pid = self.holder.id().to_string();
        run("ip", &["link", "add", cable, "type", "veth", "peer", "name", cable, "netns", &pid]);
        run("ip", &["link", "set", cable, "up"]);
        self.run("ip", &["address", "add", &format!("{address}/24"), "dev", cable]);
        self.run("ip", &["link", "set", cable, "up"]);
    }
    fn enter(&self) -> String {
        format!("--net=/proc/{}/ns/net", self.holder.id())
    }
    /// Runs a program in it.
    pub fn run(&self, program: &str, args: &[&str]) {
        run("nsenter", &[&[&self.enter(), program], args].concat());
    }
    /// Writes a script into `folder` that runs `binary` in it.
    pub fn wrap(&self, binary: &Path, folder: &Path) -> PathBuf {
        let script = folder.join(format!(
            "{}-in-{}",
            binary.file_name().unwrap_or_default().display(),
            self.holder.id()
        ));
        let text = format!("#!/bin/sh\nexec nsenter {} '{}' \"$@\"\n", self.enter(), binary.display());
        std::fs::write(&script, text).expect("the folder can be written");
        std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).expect("the script is ours");
        script
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // It never ends by itself, so the only error is that it is gone already.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
