//! Database 0 of five nodes is sharded by the real command while clients write, and while a node is killed.
//!
//! A Redis 7.4 gets the same commands. Each answer must be the one that it gives, and at the end both must have the same keys. So an
//! error, a lost write and a doubled one all fail. `KVORUM_SHARD_MB` sets the size of the large run, and `KVORUM_TESTS=long` makes
//! it 2 GB. The tests print the longest wait of a client.

use kvorum_core::base::Random;
use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::command_line::{Following, done};
use kvorum_tests::conversation::{ask, shown};
use kvorum_tests::dataset::{self, bytes_of};
use kvorum_tests::import::import;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::get;
use kvorum_tests::programs::{optional_program, root};
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until_sparing, until_true};
use kvorum_tests::{say, short_or_long};
use serde::Deserialize;

use std::io::{BufRead, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const NODE_COUNT: usize = 5;
const COPY_COUNT: f64 = 3.0;
const MEMORY_MIB: u64 = 256;
/// The buffers of clients come on top of `--memory`. Those of this test need a quarter of their budget at most.
const PEAK_MIB_MAX: u64 = MEMORY_MIB + MEMORY_MIB / 8;
const WRITER_COUNT: u64 = 16;
/// A writer goes through so many kinds of writes in turn. Its longest pipeline has each of them once.
const KIND_COUNT: u64 = 25;
/// A writer sends a pipeline so often, unless it has to catch up.
const PIPELINE_INTERVAL: Duration = Duration::from_millis(80);
const SHARD: [&str; 4] = ["keyspace", "shard", "0", "--yes"];
/// An expiry that no run reaches, in milliseconds since 1970.
const FAR_MS: u64 = 4_000_000_000_000;
/// The TTL of keys and fields that expire during a run. The test never reads them, because Kvorum and Redis
/// expire them at different times.
const BRIEF_MS: u64 = 300;
/// A pipeline of the filling is sent when it has so many bytes or commands.
const FILL_BYTES: usize = 256 << 10;
const FILL_COMMAND_COUNT: usize = 1_000;

/// How much a run stores and writes.
#[derive(Debug, Clone, Copy)]
struct Size {
    /// Of plain strings. The other keys come on top.
    megabytes: u64,
    writes_per_second: u64,
}

impl Size {
    /// The elements of each writer's large hash, set, sorted set, stream and list.
    fn element_count(self) -> u64 {
        (self.megabytes * 3).max(250)
    }

    /// The elements of the list `jobs`: a million in 2 GB.
    fn job_count(self) -> u64 {
        self.megabytes * 500
    }

    /// The length of the string `oversized`. From 170 MB on it is longer than a value may be.
    fn oversized_bytes(self) -> u64 {
        (self.megabytes * 100_000).min(40 << 20)
    }

    /// A deadline for work that grows with the data.
    fn patience(self) -> Duration {
        PATIENCE + Duration::from_millis(300 * self.megabytes)
    }
}

/// A connection to a node and one to the reference, which get the same pipelines.
struct Mirror {
    clients: [Client; 2],
    /// The beginning of each command of the present pipeline.
    lines: Vec<String>,
    pipeline_bytes: usize,
}

impl Mirror {
    fn new(node: &Node, reference: &Redis) -> Mirror {
        Mirror { clients: [node.client(), reference.client()], lines: Vec::new(), pipeline_bytes: 0 }
    }

    /// Adds a command whose words are separated by spaces.
    fn push(&mut self, line: String) {
        self.push_with(line, None);
    }

    /// The same with a last argument that is no text.
    fn push_with(&mut self, mut line: String, value: Option<&[u8]>) {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).chain(value).collect();
        self.clients.iter_mut().for_each(|client| client.push(&words));
        self.pipeline_bytes += words.iter().map(|word| word.len()).sum::<usize>();
        line.truncate(100);
        self.lines.push(line);
    }

    /// Sends the pipeline, compares the answers, and returns how long the node took.
    fn send(&mut self) -> Duration {
        let ([node, reference], began) = (&mut self.clients, Instant::now());
        node.flush().expect("the node reads");
        reference.flush().unwrap();
        let answers: Vec<Reply> = self.lines.iter().map(|line| node.receive().expect(line)).collect();
        let wait = began.elapsed();
        for (line, answer) in self.lines.drain(..).zip(answers) {
            let wanted = reference.receive().unwrap();
            assert_eq!(answer.error(), "", "{line}, after {wait:.2?}");
            assert!(
                answer == wanted,
                "{line}: {:.200}, and in Redis {:.200}",
                shown(&answer),
                shown(&wanted)
            );
        }
        self.pipeline_bytes = 0;
        wait
    }

    fn send_if_full(&mut self) {
        if self.pipeline_bytes >= FILL_BYTES || self.lines.len() >= FILL_COMMAND_COUNT {
            self.send();
        }
    }

    /// Repeats a command until it has added `count` elements, 500 at a time.
    fn fill(&mut self, command: &str, count: u64, element: impl Fn(u64) -> String) {
        for first in (0..count).step_by(500) {
            let elements: Vec<String> = (first..count.min(first + 500)).map(&element).collect();
            self.push(format!("{command} {}", elements.join(" ")));
            self.send_if_full();
        }
    }
}

/// A client that writes only its own keys, so each of its answers is deterministic.
struct Writer {
    number: u64,
    size: Size,
    random: Random,
    mirror: Mirror,
    write_count: u64,
}

impl Writer {
    fn new(number: u64, size: Size, node: &Node, reference: &Redis) -> Writer {
        let (random, mirror) = (Random::named(number, "writer"), Mirror::new(node, reference));
        Writer { number, size, random, mirror, write_count: 0 }
    }

    fn fill(mut self) {
        let (w, size, mirror) = (self.number, self.size, &mut self.mirror);
        for number in (w..dataset::count_of(size.megabytes)).step_by(WRITER_COUNT as usize) {
            let (key, value) = (dataset::key(number), dataset::value(number, 0));
            mirror.push_with(format!("SET {key}"), Some(&value));
            if number % 10 == 0 {
                mirror.push(format!("PEXPIREAT {key} {}", FAR_MS + number * 10_000));
            }
            mirror.send_if_full();
        }
        let count = size.element_count();
        mirror.fill(&format!("HSET hash:{w}"), count, |n| format!("f{n} {n}"));
        mirror.fill(&format!("SADD set:{w}"), count, |n| format!("m{n}"));
        mirror.fill(&format!("ZADD zset:{w}"), count, |n| format!("{} m{n}", n * 7 % 1_000));
        mirror.fill(&format!("RPUSH {{list:{w}}}waiting"), count, |n| format!("e{n}"));
        for state in ["open", "closed"] {
            mirror.fill(&format!("RPUSH {{batch:{w}:0}}{state}"), 200, |n| n.to_string());
        }
        mirror.fill(&format!("PFADD visitors:{w}"), count, |n| format!("v{n}"));
        mirror.fill(&format!("GEOADD places:{w}"), count, place);
        for n in 0..count {
            mirror.push(format!("XADD stream:{w} 1-{} n {n}", n + 1));
            if n % 10 == 0 {
                let (tag, end) = (format!("{w}:{n}"), FAR_MS + n * 10_000);
                mirror.push(format!("HPEXPIREAT hash:{w} {end} FIELDS 1 f{n}"));
                mirror.push(format!("SETBIT bitmap:{w} {} 1", n * 401));
                mirror.push(format!("HSET small-hash:{tag} a 1 b 2"));
                mirror.push(format!("HPEXPIREAT small-hash:{tag} {end} FIELDS 1 a"));
                mirror.push(format!("SADD small-set:{tag} a b {n}"));
                mirror.push(format!("ZADD small-zset:{tag} 1 a {n} b"));
                mirror.push(format!("RPUSH small-list:{tag} a b a"));
                mirror.push(format!("XADD small-stream:{tag} 1-1 n {n}"));
            }
            mirror.send_if_full();
        }
        mirror.push(format!("PEXPIREAT set:{w} {FAR_MS}"));
        for group in ["busy", "idle"] {
            mirror.push(format!("XGROUP CREATE stream:{w} {group} 0"));
            mirror.push(format!("XREADGROUP GROUP {group} first COUNT 200 STREAMS stream:{w} >"));
        }
        if w == 0 {
            mirror.fill("RPUSH jobs", size.job_count(), job);
        }
        if w == 1 {
            for offset in (0..size.oversized_bytes()).step_by(100_000) {
                mirror.push_with(format!("SETRANGE oversized {offset}"), Some(&bytes_of(offset, 100_000)));
                mirror.send_if_full();
            }
        }
        mirror.send();
    }

    /// Adds the next write to the pipeline. Most would give another answer, then or later, if they were lost or done twice.
    fn push_write(&mut self) {
        let (w, size, mirror) = (self.number, self.size, &mut self.mirror);
        let (turn, kind) = (self.write_count / KIND_COUNT, self.write_count % KIND_COUNT);
        let key_number =
            self.random.below(dataset::count_of(size.megabytes) / WRITER_COUNT) * WRITER_COUNT + w;
        let (key, n) = (dataset::key(key_number), self.random.below(size.element_count()));
        // It becomes large, is renamed, and is deleted, every ten turns. The writers are at different points of that.
        let batch_turn = turn + w % 10;
        let batch = format!("{{batch:{w}:{}}}", batch_turn / 10);
        self.write_count += 1;
        let line = match kind {
            0 => return mirror.push_with(format!("SET {key}"), Some(&dataset::value(key_number, 1))),
            1 => format!("APPEND {key} +{turn}"),
            2 => format!("GETDEL {key}"),
            3 => format!("INCR counter:{w}:{}", n % 200),
            4 => format!("SET brief:{w}:{turn} x PX {BRIEF_MS}"),
            5 => format!("HINCRBY hash:{w} f{n} 1"),
            6 => format!("HSET hash:{w} new{turn} x"),
            7 if turn % 2 == 0 => format!("HPEXPIRE hash:{w} {BRIEF_MS} FIELDS 1 new{turn}"),
            7 => format!("HPEXPIREAT hash:{w} {FAR_MS} FIELDS 1 new{turn}"),
            8 => format!("SADD set:{w} new{turn}"),
            9 => format!("SREM set:{w} m{n}"),
            10 => {
                mirror.push(format!("ZRANK zset:{w} m{n}"));
                format!("ZINCRBY zset:{w} 3 m{n}")
            }
            11 => format!("ZPOPMIN zset:{w}"),
            12 => format!("LMOVE {{list:{w}}}waiting {{list:{w}}}running LEFT RIGHT"),
            13 => {
                mirror.push("MULTI".into());
                mirror.push(format!("INCR {{list:{w}}}count"));
                mirror.push(format!("RPUSH {{list:{w}}}waiting new{turn}"));
                "EXEC".into()
            }
            14 => format!("XADD stream:{w} MAXLEN {} 2-{turn} n {n}", size.element_count() + 100),
            15 => format!("XREADGROUP GROUP busy worker{} COUNT 1 STREAMS stream:{w} >", turn % 3),
            16 => format!("XACK stream:{w} busy 1-{}", turn + 1),
            17 => format!("PFADD visitors:{w} new{turn}"),
            18 => format!("GEOADD places:{w} {}", place(size.element_count() + turn)),
            19 => format!("BITFIELD bitmap:{w} INCRBY u8 {} 1", n * 401),
            20 => match batch_turn % 10 {
                8 => format!("RENAME {batch}open {batch}closed"),
                9 if batch_turn % 20 == 9 => format!("DEL {batch}closed"),
                9 => format!("LTRIM {batch}closed 50 -10"),
                _ => format!("RPUSH {batch}open{}", format!(" {turn}").repeat(40)),
            },
            21 => format!("RPUSH small-list:{w}:{} {turn}", n / 10 * 10),
            22 => format!("EVAL return(redis.call('INCRBY',KEYS[1],2)) 1 scripted:{w}:{}", n % 20),
            23 if w == 0 => format!("RPUSH jobs {}", job(size.job_count() + turn)),
            24 if w == 0 => "LPOP jobs".into(),
            23 if w == 1 => {
                format!("BITFIELD oversized INCRBY u8 #{} 1", self.random.below(size.oversized_bytes()))
            }
            _ => format!("APPEND log:{w} {turn:0100}"),
        };
        mirror.push(line);
    }

    /// Writes at its share of the rate until it is stopped. After a wait it catches up.
    fn run(mut self, shared: &Shared) {
        let began = Instant::now();
        while !shared.is_stopped.load(SeqCst) {
            let due = began.elapsed().as_millis() as u64 * self.size.writes_per_second / WRITER_COUNT / 1_000;
            let count = (due - self.write_count).min(KIND_COUNT);
            (0..count).for_each(|_| self.push_write());
            let wait = self.mirror.send();
            shared.longest_wait_us.fetch_max(wait.as_micros() as u64, SeqCst);
            shared.write_counts[self.number as usize].store(self.write_count, SeqCst);
            if count < KIND_COUNT {
                std::thread::sleep(PIPELINE_INTERVAL.saturating_sub(wait));
            }
        }
    }
}

fn job(number: u64) -> String {
    format!("job:{number}:{:016x}", Random::named(number, "job").next_u64())
}

fn place(number: u64) -> String {
    format!("{}.25 {}.5 p{number}", number % 170, number % 79)
}

/// What the writers and the test tell each other.
#[derive(Default)]
struct Shared {
    is_stopped: AtomicBool,
    /// The answered writes of each writer.
    write_counts: [AtomicU64; WRITER_COUNT as usize],
    /// From the sending of a pipeline to its last answer, in the present lap.
    longest_wait_us: AtomicU64,
}

/// The writers at work.
struct Writers {
    threads: Vec<JoinHandle<()>>,
    shared: Arc<Shared>,
    /// When the present lap began, and the writes before it.
    lap: (Instant, u64),
}

impl Writers {
    /// Starts them at all nodes but the spared one.
    fn start(database: &Database, spared: usize) -> Writers {
        let shared = Arc::new(Shared::default());
        let start = |(number, index): (u64, usize)| {
            let writer = Writer::new(number, database.size, &database.cluster[index], &database.reference);
            let shared = shared.clone();
            std::thread::spawn(move || writer.run(&shared))
        };
        let indexes = (0..NODE_COUNT).filter(|index| *index != spared).cycle();
        let threads = (0..WRITER_COUNT).zip(indexes).map(start).collect();
        Writers { threads, shared, lap: (Instant::now(), 0) }
    }

    fn assert_running(&self) {
        assert!(!self.threads.iter().any(JoinHandle::is_finished), "a writer has failed, and says why above");
    }

    /// Waits until each has had further writes of every kind answered, so that no earlier wait still lasts. Returns the rate and the
    /// longest wait since the last call.
    fn end_lap(&mut self) -> String {
        let counts = || self.shared.write_counts.iter().map(|count| count.load(SeqCst));
        let before: Vec<u64> = counts().collect();
        until_true(PATIENCE, "the writers go on", || {
            self.assert_running();
            counts().zip(&before).all(|(count, before)| count >= before + 2 * KIND_COUNT)
        });
        let (began, earlier_count) = std::mem::replace(&mut self.lap, (Instant::now(), counts().sum()));
        let rate = (self.lap.1 - earlier_count) as f64 / began.elapsed().as_secs_f64();
        let wait = Duration::from_micros(self.shared.longest_wait_us.swap(0, SeqCst));
        format!("{rate:.0} writes a second, longest wait {wait:.2?}")
    }

    fn stop(mut self) {
        self.shared.is_stopped.store(true, SeqCst);
        self.threads.drain(..).for_each(|thread| thread.join().expect("the writer says why above"));
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
    }
}

/// `tests/clients/queues/steady.mjs`, which is killed if the test ends first.
struct Queue {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Queue {
    fn start(producer: &Node, worker: &Node) -> Queue {
        let mut command = Command::new("node");
        command.arg(root().join("tests/clients/queues/steady.mjs"));
        command.args([producer, worker].map(|node| format!("redis://{}", node.listen)));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut queue = Queue { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child };
        assert_eq!(queue.next_line(), "serving");
        queue
    }

    fn next_line(&mut self) -> String {
        self.lines.next().expect("the queue has failed, and says why above").unwrap()
    }

    /// Returns its number of jobs, each of which has run once, and its longest wait. It leaves no key.
    fn finish(mut self) -> (u64, Duration) {
        drop(self.child.stdin.take());
        let line = self.next_line();
        let (job_count, wait_ms) = line.split_once(' ').unwrap();
        (job_count.parse().unwrap(), Duration::from_millis(wait_ms.parse().unwrap()))
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Database 0 of a cluster, and its reference.
struct Database {
    cluster: Cluster,
    reference: Redis,
    size: Size,
    /// The nodes that have it while it is single. The first one leads, and the last one copies.
    owners: Vec<usize>,
}

impl Database {
    /// `None` if there is no Redis whose fields can expire.
    fn filled(size: Size) -> Option<Database> {
        let reference = Redis::start_program(&optional_program("redis-7.4", "redis-server")?, &[]);
        let cluster = Cluster::start(NODE_COUNT, &["--mode", "redis", "--memory", &format!("{MEMORY_MIB}M")]);
        let index_of = |name: &String| cluster.nodes.iter().position(|node| node.name == *name).unwrap();
        let status = Status::of(&cluster[0].url()).unwrap();
        let owners: Vec<usize> = status.partitions[0].owners.iter().map(index_of).collect();
        std::thread::scope(|scope| {
            for number in 0..WRITER_COUNT {
                let writer = Writer::new(number, size, &cluster[owners[0]], &reference);
                scope.spawn(|| writer.fill());
            }
        });
        Some(Database { cluster, reference, size, owners })
    }

    /// A node that has no copy of the single database. It is never killed.
    fn bystander(&self) -> &Node {
        &self.cluster[(0..NODE_COUNT).find(|index| !self.owners.contains(index)).unwrap()]
    }

    fn metrics(&self, name: &str) -> Vec<f64> {
        self.cluster.nodes.iter().map(|node| node.metric(&format!("{name}{{database=\"0\"}}"))).collect()
    }

    /// Waits until the command has sharded it, and returns what the command has said.
    fn wait_sharded(&self, mut command: Following, writers: &Writers) -> String {
        until_true(self.size.patience(), "the command ends", || {
            writers.assert_running();
            command.has_ended()
        });
        let (has_succeeded, said) = command.wait();
        assert!(has_succeeded, "{said}");
        assert_eq!(stage_at(self.bystander()), Stage::Sharded, "{said}");
        said
    }

    /// Compares all keys. The writers must have stopped.
    fn assert_equals_reference(&self, asked: &Node) {
        let mut mirror = Mirror::new(asked, &self.reference);
        mirror.push(format!("SET brief:last x PX {BRIEF_MS}"));
        mirror.send();
        until_true(PATIENCE, "the brief keys have expired", || {
            mirror.clients.iter_mut().all(|client| ask(client, "EXISTS brief:last") == Reply::Integer(0))
        });
        import(&self.reference.url(), asked, &["--keyspace", "0", "--verify"], 0, &[]);
    }

    /// Waits until the nodes hold three copies together, and each within a quarter of its share.
    fn wait_for_shares(&self, metric: &str, total: f64) {
        let share = total * COPY_COUNT / NODE_COUNT as f64;
        until_sparing(PATIENCE, &format!("each node has its share of {metric}"), || {
            let held = self.metrics(metric);
            let is_even = held.iter().all(|held| (held / share - 1.0).abs() < 0.25);
            let is_whole = (held.iter().sum::<f64>() / (total * COPY_COUNT) - 1.0).abs() < 0.05;
            if is_even && is_whole { Ok(()) } else { Err(format!("{held:?} of {total}")) }
        });
    }

    fn key_count(&self) -> f64 {
        ask(&mut self.reference.client(), "DBSIZE").integer().unwrap() as f64
    }
}

/// The bytes of the tables in a folder. The logs are left out: their size follows `--memory`, not the data.
fn table_bytes(folder: &Path) -> u64 {
    let bytes_of = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => table_bytes(&entry.path()),
        Ok(metadata) if entry.path().extension().is_some_and(|it| it == "sst") => metadata.len(),
        // A compaction may have removed it.
        _ => 0,
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(bytes_of).sum()
}

/// Where the sharding is, as one node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stage {
    Single,
    Rehearsing,
    Stopped,
    Copying,
    Paused,
    Sharded,
}

fn stage_at(node: &Node) -> Stage {
    serde_json::from_value(get(node, "/sharding/0")["stage"].take()).unwrap()
}

/// Asks without a rest worth speaking of, because a stage can be short.
fn wait_for_stage(node: &Node, stage: Stage) {
    let began = Instant::now();
    let has_come = || match stage_at(node) {
        // A kill before the first key is copied would prove little.
        Stage::Copying if stage == Stage::Copying => {
            let progress = get(node, "/status?brief=1")["sharding"]["progress"].take();
            let [done, total] =
                ["done_bytes", "total_bytes"].map(|name| progress[name].as_u64().unwrap_or(0));
            done > total / 4
        }
        present => present >= stage,
    };
    while !has_come() {
        assert!(
            began.elapsed() < PATIENCE,
            "the stage {stage:?} does not come: {}",
            get(node, "/sharding/0")
        );
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn a_large_database_is_sharded_under_writers_and_a_queue_on_a_quiet_machine() {
    let megabytes =
        std::env::var("KVORUM_SHARD_MB").map_or(short_or_long(200, 2_000), |text| text.parse().unwrap());
    let (size, began) = (Size { megabytes, writes_per_second: 2_000 }, Instant::now());
    let Some(database) = Database::filled(size) else { return };
    let (cluster, total_bytes) =
        (&database.cluster, database.metrics("kvorum_database_bytes")[database.owners[0]]);
    let peaks_mib = || cluster.nodes.iter().map(Node::peak_mib).collect::<Vec<_>>();
    assert!(total_bytes > megabytes as f64 * 1e6, "{total_bytes}");
    say(format!(
        "{:.0} MB written in {:.1?}; peak memory {:?} MiB",
        total_bytes / 1e6,
        began.elapsed(),
        peaks_mib()
    ));

    let queue = Queue::start(&cluster[database.owners[0]], database.bystander());
    let mut writers = Writers::start(&database, database.owners[1]);
    say(format!("before: {}", writers.end_lap()));
    let began = Instant::now();
    database.wait_sharded(Following::command(database.bystander(), &SHARD), &writers);
    let (took, switched) = (began.elapsed(), Instant::now());
    let rate = total_bytes / 1e6 / took.as_secs_f64();
    say(format!("sharded in {took:.1?}, at {rate:.1} MB/s: {}", writers.end_lap()));

    // The clients go on, because the deletion of the old copy could hold them up too.
    until_sparing(size.patience(), "the old copy is freed", || {
        writers.assert_running();
        let held = database.metrics("kvorum_database_bytes");
        let beside_share = |index: &usize| table_bytes(&cluster[*index].data) as f64 - held[*index];
        let others: Vec<f64> = database.owners.iter().map(beside_share).collect();
        let is_freed = others.iter().all(|bytes| *bytes < total_bytes / 2.0);
        if is_freed { Ok(()) } else { Err(format!("its owners have {others:?} bytes beside their shares")) }
    });
    say(format!("the old copy was freed {:.1?} later: {}", switched.elapsed(), writers.end_lap()));
    writers.stop();
    let ((job_count, wait), peaks_mib) = (queue.finish(), peaks_mib());
    say(format!("BullMQ ran {job_count} jobs, longest wait {wait:.2?}; peak memory {peaks_mib:?} MiB"));

    database.assert_equals_reference(database.bystander());
    database.wait_for_shares("kvorum_database_keys", database.key_count());
    database.wait_for_shares("kvorum_database_bytes", total_bytes);
    cluster.wait_agreed(size.patience());
    assert!(
        peaks_mib.iter().all(|peak| *peak <= PEAK_MIB_MAX),
        "{peaks_mib:?} MiB with --memory {MEMORY_MIB}M"
    );
}

/// Whom a run kills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Leader,
    Copier,
}

/// Kills a node in a stage. A run that misses the stage is checked all the same, and another one follows.
fn kill_in(stage: Stage, victim: Victim) {
    const RUN_COUNT_MAX: usize = 8;
    for _ in 0..RUN_COUNT_MAX {
        let Some(database) = Database::filled(Size { megabytes: 20, writes_per_second: 800 }) else { return };
        if run_with_kill(database, stage, victim) {
            return;
        }
    }
    panic!("none of {RUN_COUNT_MAX} runs has killed the {victim:?} in the stage {stage:?}");
}

/// Returns whether the kill has hit the stage.
fn run_with_kill(mut database: Database, stage: Stage, victim: Victim) -> bool {
    let index = database.owners[if victim == Victim::Leader { 0 } else { 2 }];
    let mut writers = Writers::start(&database, index);
    writers.end_lap();
    let command = if stage == Stage::Rehearsing {
        done(&["keyspace", "shard", "0", "--rehearse", "--yes", "--admin", &database.bystander().url()]);
        None
    } else {
        Some(Following::command(database.bystander(), &SHARD))
    };
    wait_for_stage(database.bystander(), stage);
    database.cluster[index].kill();
    // One node has seen the stage begin before the kill. If none has seen it end after the kill, the kill has hit it.
    let others = database.cluster.nodes.iter().enumerate().filter(|(other, _)| *other != index);
    let latest = others.map(|(_, node)| stage_at(node)).max().unwrap();

    say(format!("the {victim:?} is killed in the stage {latest:?}: {}", writers.end_lap()));
    let restart = |cluster: &mut Cluster| {
        cluster.spawn(index);
        cluster.wait_whole();
    };
    let said = match command {
        Some(command) => {
            let said = database.wait_sharded(command, &writers);
            restart(&mut database.cluster);
            said
        }
        None => {
            // The check would find a node that does not answer.
            restart(&mut database.cluster);
            assert_eq!(stage_at(&database.cluster[index]), Stage::Rehearsing);
            database.wait_sharded(Following::command(database.bystander(), &SHARD), &writers)
        }
    };
    say(format!("until it is back, and the database sharded: {}", writers.end_lap()));
    writers.stop();
    if victim == Victim::Copier && latest == stage {
        assert!(said.contains("beginning attempt 2"), "{said}");
    }
    database.assert_equals_reference(&database.cluster[index]);
    database.wait_for_shares("kvorum_database_keys", database.key_count());
    database.cluster.wait_agreed(PATIENCE);
    latest == stage
}

#[test]
fn the_leader_is_killed_in_the_rehearsal() {
    kill_in(Stage::Rehearsing, Victim::Leader);
}

#[test]
fn the_leader_is_killed_in_the_copy() {
    kill_in(Stage::Copying, Victim::Leader);
}

/// It races the copier, which ends the pause within a fraction of a second.
#[test]
fn the_leader_is_killed_in_the_pause_on_a_quiet_machine() {
    kill_in(Stage::Paused, Victim::Leader);
}

#[test]
fn the_leader_is_killed_just_after_the_switch() {
    kill_in(Stage::Sharded, Victim::Leader);
}

#[test]
fn the_copier_is_killed_and_the_command_begins_again() {
    kill_in(Stage::Copying, Victim::Copier);
}
