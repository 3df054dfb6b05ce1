//! Stock clients with their defaults, while one node is cut off from the others for a minute: what they are told of
//! their writes is true, and they can write again soon after.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::load::NOT_DONE;
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::programs::root;
use kvorum_tests::resp::Reply;
use kvorum_tests::say;
use kvorum_tests::wait::until;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

/// Longer than any stock client retries, and so long that TCP by itself would send again only some 40 s after it.
const CUT: Duration = Duration::from_secs(60);
/// How long the clients go on after the cut, so that a late failure is seen.
const CALM: Duration = Duration::from_secs(5);
/// redis-py, node-redis and ioredis.
const LIBRARIES: usize = 3;

/// Seconds since 1970: the clock that the clients use.
fn now() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

/// One write, as its client saw it. Times are those of [`now`].
#[derive(Debug, Deserialize)]
struct Write {
    key: String,
    /// `CLIENT:NUMBER`, so no two writes have the same.
    value: String,
    begun: f64,
    ended: f64,
    done: bool,
    error: Option<String>,
}

impl Write {
    fn client(&self) -> &str {
        self.value.rsplit_once(':').unwrap().0
    }
    /// `OK`, or the code of the error.
    fn outcome(&self) -> &str {
        self.error.as_deref().map_or("OK", |error| error.split(' ').next().unwrap())
    }
}

/// A process with several clients that write.
struct Writers {
    process: Child,
    output: PathBuf,
}

impl Writers {
    fn start(program: &Path, script: &str, nodes: &[String], folder: &Path) -> Writers {
        let output = folder.join(format!("{script}.out"));
        let file = File::create(&output).unwrap();
        let mut command = Command::new(program);
        command
            .arg(script)
            .args(nodes)
            .current_dir(root().join("tests/clients"))
            .stdin(Stdio::piped())
            .stdout(file);
        let process = command.spawn().unwrap_or_else(|error| {
            panic!("{script}: {error}: `tests/tools/need.sh venv node clients` gets it")
        });
        Writers { process, output }
    }
    /// What they have written so far.
    fn writes(&self) -> Vec<Write> {
        let text = std::fs::read_to_string(&self.output).unwrap();
        // The last line may not be whole yet.
        let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
        whole.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
    /// Ends them and returns all that they wrote.
    fn end(mut self) -> Vec<Write> {
        // Waiting closes their input, and then they end.
        let status = self.process.wait().unwrap();
        assert!(status.success(), "the clients ended with {status}");
        self.writes()
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Waits until each client has done a write that it began after `since`.
fn wait_all_write(writers: &[Writers], nodes: usize, since: f64) {
    let expected = LIBRARIES * (nodes + 1);
    until(PATIENCE, &format!("{expected} clients write"), || {
        let writes: Vec<Write> = writers.iter().flat_map(Writers::writes).collect();
        let done = writes.iter().filter(|write| write.done && write.begun > since);
        let clients: BTreeSet<&str> = done.map(Write::client).collect();
        if clients.len() == expected { Ok(()) } else { Err(format!("only {clients:?} do")) }
    });
}

/// Prints for each client how its writes ended, and when the last failure was over.
fn say_outcomes(writes: &[Write], mended: f64) {
    let mut clients: BTreeMap<&str, Vec<&Write>> = BTreeMap::new();
    for write in writes {
        clients.entry(write.client()).or_default().push(write);
    }
    for (client, writes) in clients {
        let mut outcomes: BTreeMap<&str, u32> = BTreeMap::new();
        for write in &writes {
            *outcomes.entry(write.outcome()).or_default() += 1;
        }
        let slowest = writes.iter().map(|write| write.ended - write.begun).fold(0.0, f64::max);
        let failures = writes.iter().filter(|write| !write.done).map(|write| write.ended);
        let failed = failures.fold(mended, f64::max);
        let again = writes.iter().filter(|write| write.done && write.ended > failed).map(|write| write.ended);
        let again = again.fold(f64::INFINITY, f64::min) - mended;
        say(format!(
            "{client}: {outcomes:?}, slowest {slowest:.1} s, only OK from {again:.1} s after the cut"
        ));
    }
}

/// Panics if `last`, which is what a key holds in the end, contradicts what a client was told.
fn assert_true_to_clients(writes: &[Write], last: &str) {
    let stays = writes.iter().find(|write| write.value == last).expect("a client wrote what is there");
    assert!(
        !NOT_DONE.contains(&stays.outcome()),
        "this write is there, and its client was told that it was not done: {stays:?}"
    );
    let mut later = writes.iter().filter(|write| write.key == stays.key && write.begun > stays.ended);
    if let Some(lost) = later.find(|write| write.done) {
        panic!("the acknowledged {lost:?} was replaced by the older {stays:?}");
    }
}

#[test]
fn stock_clients_are_told_the_truth_through_a_cut() {
    in_own_network("cut_clients::stock_clients_are_told_the_truth_through_a_cut", |network| {
        let far = FarHost::new(network);
        let mut cluster = Cluster::between(&[NEAR, NEAR, FAR], &far);

        let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.listen.to_string()).collect();
        let python = root().join(".tools/venv/bin/python");
        let writers = [
            Writers::start(&python, "writers.py", &nodes, cluster.root()),
            Writers::start(Path::new("node"), "writers.mjs", &nodes, cluster.root()),
        ];
        wait_all_write(&writers, nodes.len(), 0.0);
        if !far.cut() {
            return say("SKIPPED: packets cannot be lost here, so a cut was not tried");
        }
        std::thread::sleep(CUT);
        far.mend();
        let mended = now();
        for node in &cluster.nodes {
            let mut client = node.client();
            until(PATIENCE, &format!("{} takes writes again", node.name), || {
                let answer = client.ask(&["SET", &format!("after:{}", node.name), "v"]).unwrap();
                if answer == Reply::ok() { Ok(()) } else { Err(format!("{answer:?}")) }
            });
            say(format!("{} takes writes {:.1} s after the cut", node.name, now() - mended));
        }
        std::thread::sleep(CALM);
        wait_all_write(&writers, nodes.len(), mended);
        let writes: Vec<Write> = writers.into_iter().flat_map(Writers::end).collect();
        say_outcomes(&writes, mended);

        cluster.wait_whole();
        cluster.wait_agreed(PATIENCE);
        let mut clients: Vec<_> = cluster.nodes.iter().map(|node| node.client()).collect();
        let keys: BTreeSet<&str> = writes.iter().map(|write| &*write.key).collect();
        for key in &keys {
            let answers: Vec<Reply> =
                clients.iter_mut().map(|client| client.ask(&["GET", key]).unwrap()).collect();
            assert!(answers.iter().all(|answer| answer == &answers[0]), "{key}: {answers:?}");
            assert_true_to_clients(&writes, &answers[0].text().unwrap());
        }
        say(format!(
            "{} writes to {} keys: no acknowledged one was replaced by an older one",
            writes.len(),
            keys.len()
        ));
    });
}
