//! A load that remembers each reply: one writer for each node and database, with one request in flight.
//!
//! A writer sets, overwrites and deletes keys of its own, old ones too. It leaves a key alone once a write of it is in doubt, so a key
//! may end in two states at most. In the strong database all writers also share counters, lists and a queue.

use super::queue::Queue;
use kvorum_tests::load::NOT_DONE;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

pub const AVAILABLE: usize = 0;
pub const STRONG: usize = 1;

/// Of counters, and of lists: enough that each node leads some.
const SHARED_COUNT: usize = 16;
/// Between two requests of a writer, so that the nodes have time for their own work.
const PAUSE: Duration = Duration::from_millis(5);

enum Outcome {
    Done(Reply),
    NotDone,
    InDoubt,
}

struct Key {
    name: String,
    /// What the last acknowledged write has left.
    acknowledged: Reply,
    /// What a later write would leave, of which nobody knows.
    in_doubt: Option<Reply>,
}

/// The writes of one counter or list.
#[derive(Default)]
struct Additions {
    /// The number that `INCR` or `RPUSH` has answered, and the name of the request, which `RPUSH` has pushed.
    acknowledged: Vec<(i64, String)>,
    in_doubt: BTreeSet<String>,
}

/// What writers were told.
#[derive(Default)]
pub struct Written {
    /// By database.
    keys: [Vec<Key>; 2],
    counters: BTreeMap<String, Additions>,
    lists: BTreeMap<String, Additions>,
    queue: Queue,
}

/// What writers have noticed of a fault.
#[derive(Default)]
pub struct Disruption {
    /// The longest time from a request to the next acknowledgement, of that request or a later one.
    pub longest_pause: Duration,
    pub failed_count: u64,
}

#[derive(Default)]
struct Progress {
    acknowledged: AtomicU64,
    last_error: Mutex<String>,
    disruption: Mutex<Disruption>,
}

struct Writer {
    name: String,
    address: SocketAddr,
    database: usize,
    client: Option<Client>,
    waits_since: Option<Instant>,
    progress: Arc<Progress>,
    written: Written,
}

pub struct Writers {
    is_over: Arc<AtomicBool>,
    /// By node and database.
    progress: Vec<[Arc<Progress>; 2]>,
    threads: Vec<JoinHandle<Written>>,
}

impl Writers {
    pub fn start(nodes: &[Node]) -> Writers {
        let mut writers = Writers { is_over: Arc::default(), progress: Vec::new(), threads: Vec::new() };
        for node in nodes {
            let both: [Arc<Progress>; 2] = Default::default();
            for (database, progress) in both.iter().cloned().enumerate() {
                let (name, address, written) = (node.name.clone(), node.listen, Written::default());
                let writer =
                    Writer { name, address, database, client: None, waits_since: None, progress, written };
                let is_over = writers.is_over.clone();
                writers.threads.push(std::thread::spawn(move || writer.run(&is_over)));
            }
            writers.progress.push(both);
        }
        writers
    }
    /// How many writes these nodes have acknowledged in a database.
    fn acknowledged(&self, nodes: Range<usize>, database: usize) -> u64 {
        self.progress[nodes].iter().map(|node| node[database].acknowledged.load(Ordering::Relaxed)).sum()
    }
    /// Waits until these nodes together have acknowledged `more` writes in a database.
    pub fn wait_acknowledged(&self, nodes: Range<usize>, database: usize, more: u64) {
        self.wait_for(nodes.clone(), database, self.acknowledged(nodes, database) + more);
    }
    /// Waits until each node has acknowledged `more` writes in each database.
    pub fn wait_all_acknowledged(&self, more: u64) {
        let all = (0..self.progress.len())
            .flat_map(|node| [AVAILABLE, STRONG].map(|database| (node..node + 1, database)));
        let goals: Vec<_> = all
            .map(|(node, database)| (node.clone(), database, self.acknowledged(node, database) + more))
            .collect();
        goals.into_iter().for_each(|(node, database, goal)| self.wait_for(node, database, goal));
    }
    /// The deadline is for the next write: how many there are in a second depends on the machine.
    fn wait_for(&self, nodes: Range<usize>, database: usize, goal: u64) {
        let what = format!("the nodes at {nodes:?} acknowledge a write in database {database}");
        let mut count = self.acknowledged(nodes.clone(), database);
        while count < goal {
            let higher = || match self.acknowledged(nodes.clone(), database) {
                now if now > count => Ok(now),
                _ => Err(self.progress[nodes.start][database].last_error.lock().unwrap().clone()),
            };
            count = until(PATIENCE, &what, higher).0;
        }
    }

    /// What the writers of a node have noticed since the last call.
    pub fn take_disruption(&self, node: usize) -> Disruption {
        let [one, other] =
            self.progress[node].each_ref().map(|it| std::mem::take(&mut *it.disruption.lock().unwrap()));
        Disruption {
            longest_pause: one.longest_pause.max(other.longest_pause),
            failed_count: one.failed_count + other.failed_count,
        }
    }

    pub fn finish(mut self) -> Written {
        self.is_over.store(true, Ordering::Relaxed);
        let mut all = Written::default();
        for thread in self.threads.drain(..) {
            let one = thread.join().unwrap();
            all.queue.merge(one.queue);
            all.keys.iter_mut().zip(one.keys).for_each(|(all, one)| all.extend(one));
            for (all, one) in [(&mut all.counters, one.counters), (&mut all.lists, one.lists)] {
                for (name, additions) in one {
                    let sum = all.entry(name).or_default();
                    sum.acknowledged.extend(additions.acknowledged);
                    sum.in_doubt.extend(additions.in_doubt);
                }
            }
        }
        all
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

pub fn connect(address: SocketAddr, database: usize) -> Result<Client, String> {
    let mut client = Client::connect(address, PATIENCE).map_err(|error| error.to_string())?;
    match client.ask(&["SELECT", &database.to_string()]) {
        Ok(reply) if reply == Reply::ok() => Ok(client),
        other => Err(format!("{other:?}")),
    }
}

impl Writer {
    fn run(mut self, is_over: &AtomicBool) -> Written {
        for turn in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            std::thread::sleep(PAUSE);
            // No two requests have the same name.
            let request = format!("{}:{turn}", self.name);
            let shared = turn / 10 % SHARED_COUNT;
            // A prime stride, to meet keys of all ages.
            let old = (turn * 7_919).checked_rem(self.written.keys[self.database].len());
            match (turn % 10, self.database) {
                (0 | 1, STRONG) => self.add(&["INCR", &format!("counter:{shared}")], &request),
                (2, STRONG) => self.add(&["RPUSH", &format!("list:{shared}"), &request], &request),
                (7 | 8, STRONG) => self.push_job(request),
                (9, STRONG) => self.pop_job(),
                (3, _) => self.write(old, &request, Reply::Null),
                (4, _) => self.write(old, &request, Reply::bulk(&request)),
                _ => self.write(None, &request, Reply::bulk(&request)),
            }
        }
        self.written
    }

    fn push_job(&mut self, job: String) {
        match self.ask(&["RPUSH", "queue", &job]) {
            Outcome::Done(_) => self.written.queue.pushed.push(job),
            Outcome::InDoubt => self.written.queue.pushed_in_doubt.push(job),
            Outcome::NotDone => {}
        }
    }

    fn pop_job(&mut self) {
        match self.ask(&["LPOP", "queue"]) {
            Outcome::Done(job) => self.written.queue.popped.extend(job.text()),
            Outcome::InDoubt => self.written.queue.pops_in_doubt += 1,
            Outcome::NotDone => {}
        }
    }

    fn ask(&mut self, command: &[&str]) -> Outcome {
        let since = self.waits_since.take().unwrap_or_else(Instant::now);
        let outcome = self.send(command);
        let mut disruption = self.progress.disruption.lock().unwrap();
        disruption.longest_pause = disruption.longest_pause.max(since.elapsed());
        if !matches!(outcome, Outcome::Done(_)) {
            disruption.failed_count += 1;
            self.waits_since = Some(since);
        }
        outcome
    }

    fn send(&mut self, command: &[&str]) -> Outcome {
        let client = self.client.take().map_or_else(|| connect(self.address, self.database), Ok);
        let Ok(mut client) = client else { return Outcome::NotDone };
        let Ok(reply) = client.ask(command) else { return Outcome::InDoubt };
        self.client = Some(client);
        match reply {
            Reply::Error(text) => {
                let is_not_done = NOT_DONE.iter().any(|code| text.starts_with(code));
                *self.progress.last_error.lock().unwrap() = text;
                if is_not_done { Outcome::NotDone } else { Outcome::InDoubt }
            }
            reply => {
                self.progress.acknowledged.fetch_add(1, Ordering::Relaxed);
                Outcome::Done(reply)
            }
        }
    }
    /// Sets a key to `value`, or deletes it if that is null. The key is the one at `old` unless that is in doubt, else a new one.
    fn write(&mut self, old: Option<usize>, request: &str, value: Reply) {
        let keys = &self.written.keys[self.database];
        let old = old.filter(|at| keys[*at].in_doubt.is_none());
        let name = old.map_or(request, |at| &keys[at].name).to_owned();
        let outcome = match value.text() {
            Some(text) => self.ask(&["SET", &name, &text]),
            None => self.ask(&["DEL", &name]),
        };
        if matches!(outcome, Outcome::NotDone) {
            return;
        }
        let keys = &mut self.written.keys[self.database];
        let at = old.unwrap_or_else(|| {
            keys.push(Key { name, acknowledged: Reply::Null, in_doubt: None });
            keys.len() - 1
        });
        match outcome {
            Outcome::Done(_) => keys[at].acknowledged = value,
            _ => keys[at].in_doubt = Some(value),
        }
    }
    fn add(&mut self, command: &[&str], request: &str) {
        let outcome = self.ask(command);
        let all = if command[0] == "INCR" { &mut self.written.counters } else { &mut self.written.lists };
        let additions = all.entry(command[1].into()).or_default();
        match outcome {
            Outcome::Done(reply) => additions.acknowledged.push((reply.integer().unwrap(), request.into())),
            Outcome::InDoubt => _ = additions.in_doubt.insert(request.into()),
            Outcome::NotDone => {}
        }
    }
}

impl Written {
    pub fn summary(&self) -> String {
        let keys = || self.keys.iter().flatten();
        let deleted = keys().filter(|key| key.in_doubt.is_none() && key.acknowledged == Reply::Null).count();
        let shared = || self.counters.values().chain(self.lists.values());
        let in_doubt = keys().filter(|key| key.in_doubt.is_some()).count()
            + shared().map(|additions| additions.in_doubt.len()).sum::<usize>()
            + self.queue.pushed_in_doubt.len()
            + self.queue.pops_in_doubt;
        let [counted, pushed] = [&self.counters, &self.lists]
            .map(|all| all.values().map(|additions| additions.acknowledged.len()).sum::<usize>());
        format!(
            "{} keys, {deleted} of them deleted; {counted} INCRs, {pushed} RPUSHes; {} jobs queued, \
             {} taken; {in_doubt} writes in doubt",
            keys().count(),
            self.queue.pushed.len(),
            self.queue.popped.len()
        )
    }
    /// Reads everything through a node, and panics if something acknowledged is lost or something else is there.
    pub fn assert_kept(&self, node: &Node) {
        let mut clients = [AVAILABLE, STRONG].map(|database| connect(node.listen, database).unwrap());
        let mut wrong = Vec::new();
        for (database, keys) in self.keys.iter().enumerate() {
            for Key { name, acknowledged, in_doubt } in keys {
                let found = read(&mut clients[database], &["GET", name]);
                if found != *acknowledged && Some(&found) != in_doubt.as_ref() {
                    let (found, acknowledged) = (found.text(), acknowledged.text());
                    wrong.push(format!("{name} in database {database} is {found:?}, not {acknowledged:?}"));
                }
            }
        }
        for (name, additions) in &self.counters {
            let count =
                read(&mut clients[STRONG], &["GET", name]).text().map_or(0, |text| text.parse().unwrap());
            wrong.extend(additions.check_count(count).err().map(|why| format!("{name}: {why}")));
        }
        for (name, additions) in &self.lists {
            let list = read(&mut clients[STRONG], &["LRANGE", name, "0", "-1"]);
            wrong.extend(additions.check_list(list.items()).err().map(|why| format!("{name}: {why}")));
        }
        if !self.queue.pushed.is_empty() {
            let left = read(&mut clients[STRONG], &["LRANGE", "queue", "0", "-1"]);
            let left: Vec<String> = left.items().iter().map(|job| job.text().unwrap()).collect();
            wrong.extend(self.queue.check(&left).err());
        }
        let first = wrong[..wrong.len().min(20)].join("\n");
        assert!(wrong.is_empty(), "through {}, {} keys are wrong:\n{first}", node.name, wrong.len());
    }
}

fn read(client: &mut Client, command: &[&str]) -> Reply {
    let answered = || match client.ask(command).unwrap() {
        Reply::Error(text) => Err(text),
        reply => Ok(reply),
    };
    until(PATIENCE, &command.join(" "), answered).0
}

impl Additions {
    fn check_count(&self, count: usize) -> Result<(), String> {
        let (acknowledged, in_doubt) = (self.acknowledged.len(), self.in_doubt.len());
        if !(acknowledged..=acknowledged + in_doubt).contains(&count) {
            return Err(format!("{count} are there, of {acknowledged} acknowledged and {in_doubt} in doubt"));
        }
        // A write in doubt can make up for a lost one, but the replies still show the loss.
        let mut answered = BTreeSet::new();
        match self.acknowledged.iter().find(|(number, _)| *number > count as i64 || !answered.insert(*number))
        {
            Some((number, _)) => {
                Err(format!("{number} was answered twice, or is above the {count} that are there"))
            }
            None => Ok(()),
        }
    }
    fn check_list(&self, items: &[Reply]) -> Result<(), String> {
        self.check_count(items.len())?;
        let mut left: BTreeMap<i64, String> =
            (1..).zip(items.iter().map(|item| item.text().unwrap())).collect();
        for (length, request) in &self.acknowledged {
            if left.remove(length).as_ref() != Some(request) {
                return Err(format!("{request} is not element {length}"));
            }
        }
        let mut in_doubt = self.in_doubt.clone();
        match left.values().find(|request| !in_doubt.remove(*request)) {
            Some(request) => Err(format!("{request} is there twice, or was refused")),
            None => Ok(()),
        }
    }
}
