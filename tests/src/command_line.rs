//! The commands of the `kvorum` binary that several tests run.

use crate::cluster::Cluster;
use crate::conversation::client;
use crate::node::{Node, PATIENCE, binary, complaint, kvorum};
use crate::wait::until_true;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use tempfile::NamedTempFile;

/// Runs a command that must succeed, and returns its stdout.
#[track_caller]
pub fn done(args: &[&str]) -> String {
    let output = kvorum(args);
    assert!(output.status.success(), "{args:?}: {}", complaint(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a command that must end with status 1, and say `why`.
pub fn refused(args: &[&str], why: &str) {
    let output = kvorum(args);
    assert!(output.status.code() == Some(1) && complaint(&output).contains(why), "{args:?}: {output:?}");
}

/// Runs a command against a node.
pub fn run(node: &Node, args: &[&str]) -> Output {
    kvorum(&[args, &["--admin", &node.url()]].concat())
}

/// Runs `kvorum node …` at a node, and returns whether it succeeded and all that it said.
pub fn node_command(asked: &Node, words: &[&str]) -> (bool, String) {
    let output = kvorum(&[&["node"], words, &["--admin", &asked.url()]].concat());
    (output.status.success(), complaint(&output) + &String::from_utf8_lossy(&output.stdout))
}

/// A command that follows a change beside the test. It is killed if the test ends first.
pub struct Following {
    child: Child,
    output: NamedTempFile,
}

impl Following {
    /// Starts it with these words behind `node`.
    pub fn start(asked: &Node, words: &[&str]) -> Following {
        Following::command(asked, &[&["node"], words].concat())
    }

    /// Starts any command against a node.
    pub fn command(asked: &Node, words: &[&str]) -> Following {
        let (output, mut command) = (NamedTempFile::new().unwrap(), Command::new(binary()));
        command.args(words).args(["--admin", &asked.url()]).stdin(Stdio::null());
        command.stdout(output.as_file().try_clone().unwrap()).stderr(output.as_file().try_clone().unwrap());
        Following { child: command.spawn().unwrap(), output }
    }

    /// Whether its process has ended.
    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Returns whether it has succeeded, and all that it has said.
    pub fn wait(&mut self) -> (bool, String) {
        until_true(PATIENCE, "the command ends", || self.has_ended());
        (self.child.wait().unwrap().success(), std::fs::read_to_string(self.output.path()).unwrap())
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The columns of `kvorum keyspace list` that come before the sizes.
pub fn keyspace_settings(url: &str) -> Vec<String> {
    let listed = done(&["keyspace", "list", "--admin", url]);
    let width = listed.find("KEYS ").unwrap();
    listed.lines().map(|line| line[..width].trim_end().into()).collect()
}

/// Creates database 2 with `--single`, and waits until all nodes know it.
pub fn create_single_keyspace(cluster: &Cluster) {
    let url = cluster[0].url();
    done(&["keyspace", "create", "2", "--mode", "strong", "--single", "--admin", &url]);
    cluster.nodes.iter().for_each(|node| drop(client(node, "2")));
}

/// Backs the cluster up, and starts a node that is restored from that.
pub fn restored(cluster: &Cluster, name: &str, url: &str) -> Cluster {
    let (folder, mut restored) = (cluster.root().join(name), Cluster::empty());
    done(&["backup", folder.to_str().unwrap(), "--admin", url]);
    let node = restored.add(&[]);
    done(&["restore", folder.to_str().unwrap(), "--data", node.data.to_str().unwrap(), "--shards", "2"]);
    node.spawn(&[]);
    node.wait_ready();
    restored
}

/// Makes the certificates of one node, and their authority if that is new. Returns their folder.
pub fn certificates(root: &Path, authority: &str, name: &str) -> String {
    let (certs, out) = (root.join(authority), root.join(format!("{authority}-{name}")));
    let (certs, out) = (certs.display().to_string(), out.display().to_string());
    if !Path::new(&certs).exists() {
        let made = kvorum(&["cert", "ca", "--certs", &certs]);
        assert!(made.status.success(), "{}", complaint(&made));
    }
    let made = kvorum(&["cert", "node", &format!("{name}.example"), "--certs", &certs, "--out", &out]);
    assert!(made.status.success(), "{}", complaint(&made));
    out
}
