//! What an operator does with a large database, by the manual, while a writer and a reader go on.
//!
//! `KVORUM_DAY_MB` sets the size of the database. The test prints what each task takes, and the longest wait of
//! the two clients. They always use a node that stays up.

use kvorum_core::base::Random;
use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::command_line::done;
use kvorum_tests::dataset::{self, assert_written};
use kvorum_tests::node::{Node, PATIENCE, binary};
use kvorum_tests::programs::text;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until, until_true};
use kvorum_tests::{http, say, short_or_long};
use rustix::process::{Pid, Signal, kill_process};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const FLAGS: [&str; 4] = ["--mode", "redis", "--memory", "128M"];
/// One node is down for so many megabytes of writes, unless the database is smaller.
const MISSED_MB: u64 = 500;

/// A client that repeats each command until it succeeds.
struct Steady {
    state: Arc<State>,
    thread: JoinHandle<()>,
}

struct State {
    /// `None` ends the client.
    address: Mutex<Option<SocketAddr>>,
    done_count: AtomicU64,
    longest_us: AtomicU64,
}

impl Steady {
    /// `ask` gets the number of the command, and returns whether that has succeeded.
    fn start(node: &Node, mut ask: impl FnMut(&mut Client, u64) -> bool + Send + 'static) -> Steady {
        let address = Mutex::new(Some(node.listen));
        let state = Arc::new(State { address, done_count: 0.into(), longest_us: 0.into() });
        let (shared, mut connection) = (state.clone(), (node.listen, node.client()));
        let thread = std::thread::spawn(move || {
            let (mut began, address) = (Instant::now(), || *shared.address.lock().unwrap());
            while let Some(address) = address() {
                if connection.0 != address {
                    connection = (address, Client::connect(address, PATIENCE).unwrap());
                }
                let has_succeeded = ask(&mut connection.1, shared.done_count.load(SeqCst));
                shared.longest_us.fetch_max(began.elapsed().as_micros() as u64, SeqCst);
                shared.done_count.fetch_add(has_succeeded.into(), SeqCst);
                std::thread::sleep(Duration::from_millis(5));
                began = if has_succeeded { Instant::now() } else { began };
            }
        });
        Steady { state, thread }
    }

    fn done_count(&self) -> u64 {
        self.state.done_count.load(SeqCst)
    }

    fn wait_for_success(&self) {
        let count = self.done_count();
        until_true(PATIENCE, "a client succeeds again", || self.done_count() > count + 1);
    }
}

struct Day {
    cluster: Cluster,
    /// The writer and the reader.
    clients: [Steady; 2],
    patience: Duration,
    task_began: Instant,
    longest_wait: Duration,
}

impl Day {
    fn move_clients_to(&self, index: usize) {
        for client in &self.clients {
            *client.state.address.lock().unwrap() = Some(self.cluster[index].listen);
            client.wait_for_success();
        }
    }

    /// Starts a node, and returns as soon as `/readyz` allows the next step.
    fn start(&mut self, index: usize, seed: usize) {
        let seed = self.cluster[seed].peer.to_string();
        self.cluster[index].spawn(&["--join", &seed]);
        until(self.patience, &format!("{} is ready", self.cluster[index].name), || {
            let answer =
                http::get(self.cluster[index].admin, "/readyz").map_err(|error| error.to_string())?;
            if answer.status == 200 { Ok(()) } else { Err(answer.text()) }
        });
    }

    fn wait_settled(&self, member_count: usize) {
        until(self.patience, "no partition moves", || {
            let status = Status::of(&self.cluster[1].url())?;
            let is_settled = status.nodes.len() == member_count && status.moving == 0;
            if is_settled {
                Ok(())
            } else {
                Err(format!("{} members, {} moving", status.nodes.len(), status.moving))
            }
        });
    }

    fn end_task(&mut self, name: &str) {
        self.clients.iter().for_each(Steady::wait_for_success);
        let waits = self.clients.iter().map(|client| client.state.longest_us.swap(0, SeqCst));
        let wait = Duration::from_micros(waits.max().unwrap());
        let running = self
            .cluster
            .nodes
            .iter_mut()
            .filter_map(|node| node.exit_status().is_none().then(|| node.peak_mib()));
        let (took, peak_mib) = (self.task_began.elapsed(), running.max().unwrap());
        say(format!("{name}: {took:.1?}, longest wait {wait:.2?}, at most {peak_mib} MiB in a node"));
        (self.task_began, self.longest_wait) = (Instant::now(), self.longest_wait.max(wait));
    }
}

/// Panics unless a node has the dataset, and the writer's first numbers.
fn assert_kept(node: &Node, [rewritten_count, key_count]: [u64; 2], acked_count: u64) {
    assert_written(node, 0..rewritten_count, 1);
    assert_written(node, rewritten_count..key_count, 0);
    let found = node.client().ask(&["ZCOUNT", "acked", "0", &format!("({acked_count}")]).unwrap();
    assert_eq!(found, Reply::Integer(acked_count as i64), "acknowledged writes are lost");
}

#[test]
fn a_large_database_is_grown_restarted_repaired_moved_saved_and_flushed_while_it_serves() {
    let megabytes =
        std::env::var("KVORUM_DAY_MB").map_or(short_or_long(20, 500), |text| text.parse().unwrap());
    let counts @ [rewritten_count, key_count] = [megabytes.min(MISSED_MB), megabytes].map(dataset::count_of);
    let (cluster, task_began) = (Cluster::start(1, &FLAGS), Instant::now());
    dataset::write(&cluster[0], 0..key_count, 0);
    let writer = Steady::start(&cluster[0], |client, number| {
        let number = number.to_string();
        client.ask(&["ZADD", "acked", &number, &number]).unwrap().error().is_empty()
    });
    let mut random = Random::named(0, "reader");
    let reader = Steady::start(&cluster[0], move |client, _| {
        let number = random.below(key_count);
        match client.ask(&["GET", &dataset::key(number)]).unwrap() {
            Reply::Error(_) => return false,
            Reply::Bulk(value) => assert!((0..2).any(|round| value == dataset::value(number, round))),
            _ => assert_eq!(
                client.ask(&["EXISTS", "key:0"]).unwrap(),
                Reply::Integer(0),
                "only a flush deletes"
            ),
        }
        true
    });
    let patience = PATIENCE + Duration::from_millis(500 * megabytes);
    let mut day =
        Day { cluster, clients: [writer, reader], patience, task_began, longest_wait: Duration::ZERO };
    day.end_task(&format!("write {megabytes} MB"));

    for index in [1, 2] {
        day.cluster.add(&FLAGS);
        day.cluster.spawn(index);
    }
    day.wait_settled(3);
    day.cluster.wait_whole();
    day.end_task("grow to three nodes");

    for index in [2, 1, 0] {
        let other = usize::from(index == 0) * 2;
        day.move_clients_to(other);
        assert!(day.cluster[index].terminate().0.success());
        if index == 2 {
            dataset::write(&day.cluster[other], 0..rewritten_count, 1);
        }
        day.start(index, other);
    }
    day.end_task("restart each, one after many writes");

    day.cluster[1].kill();
    std::fs::remove_dir_all(&day.cluster[1].data).unwrap();
    day.start(1, 2);
    day.end_task("replace a disk");

    day.cluster.add(&FLAGS);
    day.start(3, 2);
    day.wait_settled(4);
    done(&["node", "drain", "n1", "--yes", "--admin", &day.cluster[2].url()]);
    until_true(PATIENCE, "n1 has ended", || day.cluster[0].exit_status().is_some());
    std::fs::remove_dir_all(&day.cluster[0].data).unwrap();
    day.end_task("join a fourth, drain the first");

    let (folder, acked_count) = (day.cluster.root().join("backup"), day.clients[0].done_count());
    let mut command = Command::new(binary());
    command.args(["backup", text(&folder), "--admin", &day.cluster[1].url()]).stdout(Stdio::null());
    let mut backup = command.stderr(Stdio::null()).spawn().unwrap();
    until_true(PATIENCE, "the backup has begun", || folder.join("keys").exists());
    // It stands still, so that even a short one meets the restart.
    std::thread::sleep(Duration::from_millis(megabytes));
    kill_process(Pid::from_child(&backup), Signal::STOP).unwrap();
    day.cluster[1].terminate();
    kill_process(Pid::from_child(&backup), Signal::CONT).unwrap();
    day.start(1, 2);
    assert!(backup.wait().unwrap().success());
    day.end_task("back up through a restart");

    let mut restored = Cluster::empty();
    let node = restored.add(&FLAGS[2..]);
    done(&["restore", text(&folder), "--data", text(&node.data)]);
    node.spawn(&[]);
    node.wait_ready();
    day.end_task("restore");
    assert_kept(node, counts, acked_count);
    drop(restored);
    assert_kept(&day.cluster[3], counts, day.clients[0].done_count());
    day.end_task("read both clusters");

    assert_eq!(day.cluster[1].client().ask(&["FLUSHALL"]).unwrap(), Reply::ok());
    assert!(day.cluster[3].client().ask(&["DBSIZE"]).unwrap().integer().unwrap() <= 1);
    day.end_task("flush");

    say(format!("the longest wait at a node that stayed up: {:.2?}", day.longest_wait));
    for client in day.clients {
        *client.state.address.lock().unwrap() = None;
        client.thread.join().unwrap();
    }
}
