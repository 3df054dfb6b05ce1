//! Moves keys between a Redis and a node, with `kvorum import` and `kvorum export`.

use crate::node::{Node, PATIENCE, binary, complaint, free_address, kvorum};
use crate::redis::Redis;
use crate::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tempfile::NamedTempFile;

/// The flags of the cluster into which most tests import.
pub const FLAGS: [&str; 4] = ["--partitions", "64", "--durability", "interval"];

/// Runs `kvorum import`, and checks its status and that it says all these texts.
#[track_caller]
pub fn import(url: &str, node: &Node, flags: &[&str], status: i32, texts: &[&str]) -> String {
    let output = kvorum(&[&["import", url, "--admin", &node.url()], flags].concat());
    let said = complaint(&output);
    assert!(
        output.status.code() == Some(status) && texts.iter().all(|text| said.contains(text)),
        "{output:?}"
    );
    said
}

/// A running `kvorum import --follow`, which writes to keyspace 1.
pub struct Follower {
    /// Its process.
    pub child: Child,
    log: NamedTempFile,
}

impl Follower {
    /// Returns when it has copied all keys once.
    pub fn start(url: &str, node: &Node, flags: &[&str]) -> Follower {
        let (log, mut command) = (NamedTempFile::new().unwrap(), Command::new(binary()));
        command.args(["import", url, "--admin", &node.url(), "--keyspace", "1", "--follow"]).args(flags);
        let mut follower = Follower { child: command.stderr(log.reopen().unwrap()).spawn().unwrap(), log };
        follower.wait_for_scans(1);
        follower
    }

    /// Its stderr so far.
    pub fn said(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Waits until it has copied all keys `count` times.
    pub fn wait_for_scans(&mut self, count: usize) {
        self.wait_for("behind. To switch over", count);
    }

    /// Waits until it has said `text` `count` times.
    pub fn wait_for(&mut self, text: &str, count: usize) {
        until(10 * PATIENCE, text, || {
            let (status, said) = (self.child.try_wait().unwrap(), self.said());
            let is_said = said.matches(text).count() >= count;
            assert!(is_said || status.is_none(), "{status:?}: {said}");
            is_said.then_some(()).ok_or(said)
        });
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Does something while it is stopped.
    pub fn unseen(&self, change: impl FnOnce()) {
        self.signal(Signal::STOP);
        rustix::process::waitpid(Some(Pid::from_child(&self.child)), rustix::process::WaitOptions::UNTRACED)
            .unwrap();
        change();
        self.signal(Signal::CONT);
    }

    /// Waits until it ends with this status, having said `text`. Returns its stderr.
    #[track_caller]
    pub fn ends(mut self, status: i32, text: &str) -> String {
        let (ended, _) =
            until(10 * PATIENCE, "it ends", || self.child.try_wait().unwrap().ok_or_else(|| self.said()));
        assert!(ended.code() == Some(status) && self.said().contains(text), "{ended}: {}", self.said());
        self.said()
    }

    /// The same after a Ctrl-C.
    #[track_caller]
    pub fn finish(self, status: i32, text: &str) -> String {
        self.signal(Signal::INT);
        self.ends(status, text)
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

/// Exports a keyspace, pipes it into a Redis, and has both sides compared.
pub fn move_out(node: &Node, keyspace: &str, redis: &Redis) {
    let file = node.data.with_extension("resp");
    let output = kvorum(&["export", file.to_str().unwrap(), "--keyspace", keyspace, "--admin", &node.url()]);
    assert!(output.status.success() && !complaint(&output).contains("warning"), "{output:?}");
    let mut pipe = Command::new("redis-cli");
    pipe.args(["-h", "127.0.0.1", "-p", &redis.address.port().to_string(), "--pipe"]);
    let output = pipe.stdin(File::open(file).unwrap()).output().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stdout).contains("errors: 0,"),
        "{output:?}"
    );
    import(&redis.url(), node, &["--keyspace", keyspace, "--verify"], 0, &[]);
}

/// Returns the address of a relay to a server. `hook` runs before the relay passes on bytes of a client that contain `word`, with the
/// number of such times. So a test can change a key between two pages.
pub fn tap(
    behind: SocketAddr,
    word: &'static str,
    hook: impl Fn(usize) + Send + Sync + 'static,
) -> SocketAddr {
    let address = free_address();
    let (listener, shared) = (TcpListener::bind(address).unwrap(), Arc::new((hook, AtomicUsize::new(0))));
    std::thread::spawn(move || {
        for mut near in listener.incoming().map(Result::unwrap) {
            let (mut far, shared) = (TcpStream::connect(behind).unwrap(), shared.clone());
            [&near, &far].iter().for_each(|socket| socket.set_nodelay(true).unwrap());
            let (mut requests, mut replies) = (near.try_clone().unwrap(), far.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut replies, &mut near));
            std::thread::spawn(move || {
                let mut buffer = vec![0; 64 << 10];
                while let count @ 1.. = requests.read(&mut buffer)? {
                    if buffer[..count].windows(word.len()).any(|bytes| bytes == word.as_bytes()) {
                        shared.0(shared.1.fetch_add(1, Ordering::SeqCst) + 1);
                    }
                    far.write_all(&buffer[..count])?;
                }
                far.shutdown(Shutdown::Both)
            });
        }
    });
    address
}
