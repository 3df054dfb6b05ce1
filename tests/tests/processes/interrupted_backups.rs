//! A backup of one database goes on where it was, whichever nodes stop meanwhile.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::ask_until_done;
use kvorum_tests::dataset::{self, assert_written, count_of};
use kvorum_tests::node::{Node, PATIENCE, binary, complaint};
use kvorum_tests::programs::text;
use kvorum_tests::wait::until_true;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

const FLAGS: [&str; 6] = ["--mode", "redis", "--partitions", "64", "--memory", "32M"];
/// More than the command keeps in memory.
const MEGABYTES: u64 = 48;
/// So many keys are written by each transaction, and lie all over the journal.
const TWIN_COUNT: u64 = 50;

/// A relay to an admin port that passes only so many bytes of answers.
#[derive(Default)]
struct Valve {
    passed_bytes: AtomicU64,
    bytes_max: AtomicU64,
}

impl Valve {
    /// Returns the address at which it listens.
    fn listen(self: &Arc<Valve>, target: SocketAddr) -> SocketAddr {
        let (valve, listener) = (self.clone(), TcpListener::bind("127.0.0.1:0").unwrap());
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let Ok(far) = TcpStream::connect(target) else { continue };
                let (valve, mut requests) =
                    (valve.clone(), (near.try_clone().unwrap(), far.try_clone().unwrap()));
                std::thread::spawn(move || std::io::copy(&mut requests.0, &mut requests.1));
                std::thread::spawn(move || valve.pass(far, near));
            }
        });
        address
    }

    fn pass(&self, mut from: TcpStream, mut to: TcpStream) {
        let mut buffer = vec![0; 64 << 10];
        to.set_nodelay(true).unwrap();
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            while self.is_shut() {
                std::thread::sleep(Duration::from_millis(5));
            }
            self.passed_bytes.fetch_add(count as u64, SeqCst);
            if to.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }

    fn is_shut(&self) -> bool {
        self.passed_bytes.load(SeqCst) >= self.bytes_max.load(SeqCst)
    }
}

/// Gives all twins a new value in one transaction, and deletes and refills a set.
fn write_twins(node: &Node, value: u64) {
    let script = "for i = 1, ARGV[2] do redis.call('SET', 'twin' .. i, ARGV[1]) end
        redis.call('DEL', 'set')
        for i = 1, 2000 do redis.call('SADD', 'set', ARGV[1] .. ':' .. i) end
        return 1";
    let (value, count) = (value.to_string(), TWIN_COUNT.to_string());
    ask_until_done(&mut node.client(), &["EVAL", script, "0", &value, &count].map(str::as_bytes));
}

/// Interrupts a backup at each quarter, and checks it.
fn back_up_through(mut cluster: Cluster, admin: usize, interrupt: impl Fn(&mut Cluster, usize)) {
    dataset::write(&cluster[admin], 0..count_of(MEGABYTES), 0);
    write_twins(&cluster[admin], 0);
    cluster.wait_agreed(PATIENCE);
    let (valve, folder) = (Arc::new(Valve::default()), cluster.root().join("backup"));
    let url = format!("http://{}", valve.listen(cluster[admin].admin));
    let mut command = Command::new(binary());
    command.args(["backup", text(&folder), "--admin", &url]).env("TMPDIR", cluster.root().join("missing"));
    let backup = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    for quarter in 1..4 {
        valve.bytes_max.store(quarter * MEGABYTES * 250_000, SeqCst);
        until_true(PATIENCE, "another quarter is read", || valve.is_shut());
        interrupt(&mut cluster, quarter as usize - 1);
        write_twins(&cluster[admin], quarter);
    }
    valve.bytes_max.store(u64::MAX, SeqCst);
    let output = backup.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", complaint(&output));
    let read_megabytes = valve.passed_bytes.load(SeqCst) / 1_000_000;
    assert!(read_megabytes < MEGABYTES + MEGABYTES / 5, "it has read {read_megabytes} MB");

    let mut restored = Cluster::empty();
    let node = restored.add(&[]);
    done(&["restore", text(&folder), "--data", text(&node.data)]);
    node.spawn(&[]);
    node.wait_ready();
    assert_written(node, 0..count_of(MEGABYTES), 0);
    let mut client = node.client();
    for twin in 1..=TWIN_COUNT {
        assert_eq!(
            ask_until_done(&mut client, &[b"GET", format!("twin{twin}").as_bytes()]).text().unwrap(),
            "3"
        );
    }
    let members = ask_until_done(&mut client, &[b"SMEMBERS", b"set"]);
    assert!(
        members.items().len() == 2_000
            && members.items().iter().all(|it| it.text().unwrap().starts_with("3:"))
    );
}

#[test]
fn a_backup_goes_on_through_restarts_of_a_lone_node() {
    back_up_through(Cluster::start(1, &FLAGS), 0, |cluster, turn| {
        if turn == 1 {
            cluster[0].kill();
        } else {
            cluster[0].terminate();
        }
        cluster[0].spawn(&[]);
        cluster[0].wait_ready();
    });
}

#[test]
fn a_backup_goes_on_at_another_owner() {
    back_up_through(Cluster::start(3, &FLAGS), 0, |cluster, turn| {
        // Whichever of the two it reads from, that one is down for a quarter.
        if turn > 0 {
            cluster.spawn(3 - turn);
            cluster[3 - turn].wait_ready();
        }
        if turn < 2 {
            cluster[2 - turn].kill();
        }
    });
}
