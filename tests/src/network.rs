//! A private network for a test, which can drop packets and name hosts. It is a network namespace of Linux, so the
//! network of the machine stays as it is.

pub mod far;
mod namespace;
pub mod switch;

use crate::say;
use std::path::Path;
use std::process::Command;

/// Tells a test that it runs in there.
const INSIDE: &str = "KVORUM_TEST_NETWORK";

/// Runs a test again in a network namespace that has nothing but loopback. `name` is what the test harness calls it. Says so
/// and returns if the system allows no such thing.
pub fn in_own_network(name: &str, test: impl FnOnce(&Network)) {
    if std::env::var_os(INSIDE).is_some() {
        run("ip", &["link", "set", "lo", "up"]);
        return test(&Network);
    }
    let own = |program: &Path, args: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "--mount"]).arg(program).args(args).env(INSIDE, "1");
        command
    };
    let tried = own(Path::new("ip"), &["link", "set", "lo", "up"]).output();
    if !tried.is_ok_and(|output| output.status.success()) {
        return say(format!("SKIPPED: a network of its own cannot be made here, so {name} was not tried"));
    }
    let program = std::env::current_exe().expect("a test has a program");
    let status = own(&program, &[name, "--exact", "--nocapture"]).status().expect("it starts again");
    assert!(status.success(), "{name} failed in its own network");
}

fn run(program: &str, args: &[&str]) {
    let output = Command::new(program).args(args).output();
    let output = output.unwrap_or_else(|error| panic!("{program} {args:?}: {error}"));
    assert!(output.status.success(), "{program} {args:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// What `tc` is told to begin or end the loss of every packet that is sent through a device: "add" or "del".
fn loss<'a>(change: &'a str, device: &'a str) -> [&'a str; 6] {
    ["qdisc", change, "dev", device, "root", "blackhole"]
}

/// Begins that loss. False if the system cannot do that.
fn try_cut(device: &str) -> bool {
    Command::new("tc").args(loss("add", device)).output().is_ok_and(|output| output.status.success())
}

/// The network that a test is in.
#[derive(Debug)]
pub struct Network;

impl Network {
    /// Loses every packet from now on, without a word to whoever sent it. False if the system cannot do that.
    pub fn cut(&self) -> bool {
        try_cut("lo")
    }
    /// Packets arrive again.
    pub fn mend(&self) {
        run("tc", &loss("del", "lo"));
    }
    /// Loses what is sent to a port from now on, as a firewall does. False if the system cannot do that.
    pub fn block(&self, port: u16) -> bool {
        // The rule for local addresses comes first unless it is moved.
        let rule = format!("add pref 1 ipproto tcp dport {port} blackhole");
        ["add pref 2 lookup local", "del pref 0", &rule].iter().all(|change| {
            let output = Command::new("ip").arg("rule").args(change.split(' ')).output();
            output.is_ok_and(|output| output.status.success())
        })
    }
    /// Packets arrive there again.
    pub fn unblock(&self) {
        run("ip", &["rule", "del", "pref", "1"]);
    }
    /// The only names that there are, as lines of a hosts file.
    pub fn name_hosts(&self, folder: &Path, lines: &str) {
        let hosts = folder.join("hosts");
        std::fs::write(&hosts, lines).expect("the folder can be written");
        run("mount", &["--bind", &hosts.display().to_string(), "/etc/hosts"]);
    }
}
