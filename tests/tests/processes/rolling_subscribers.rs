//! An orderly restart disconnects no subscriber of another node. `pubsub` has the kills and cuts, which do.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, next, send};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::wait_down;
use kvorum_tests::programs::run;
use kvorum_tests::resp::{Client, Reply};
use rustix::process::Signal;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

const SCRIPT: &str = "redis.call('incr', KEYS[1]) return redis.call('publish', ARGV[1], ARGV[2])";

/// Publishes numbers to a channel of its own, each until it is acknowledged.
#[derive(Default)]
struct Publisher {
    acknowledged: AtomicU64,
}

impl Publisher {
    /// With a `database` it uses a script there. After an error it sends the same number again.
    fn run(&self, node: std::net::SocketAddr, channel: &str, database: Option<&str>, is_over: &AtomicBool) {
        while !is_over.load(SeqCst) {
            let _ = Client::connect(node, PATIENCE).and_then(|mut client| {
                let mut is_going = client.ask(&["SELECT", database.unwrap_or("0")])? == Reply::ok();
                while is_going && !is_over.load(SeqCst) {
                    let number = (self.acknowledged.load(SeqCst) + 1).to_string();
                    let reply = match database {
                        Some(_) => client.ask(&["EVAL", SCRIPT, "1", channel, channel, &number])?,
                        None => client.ask(&["PUBLISH", channel, &number])?,
                    };
                    is_going = reply.integer().is_some();
                    self.acknowledged.fetch_add(is_going.into(), SeqCst);
                    std::thread::sleep(Duration::from_millis(1));
                }
                Ok(())
            });
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// Listens to all publishers.
struct Subscriber {
    client: Client,
    /// By publisher: the last number that it has got, or that was acknowledged before it subscribed.
    last: Vec<u64>,
}

impl Subscriber {
    fn new(node: &Node, publishers: &[Publisher]) -> Subscriber {
        let mut client = node.client();
        converse(&mut client, "PSUBSCRIBE from:* => [psubscribe from:* 1]");
        // The next one may have been sent before the subscription.
        Subscriber { client, last: publishers.iter().map(|it| it.acknowledged.load(SeqCst) + 1).collect() }
    }

    /// Reads until it has 20 further messages of each publisher.
    fn catch_up(&mut self, publishers: &[Publisher], situation: &str) {
        let goals: Vec<u64> = publishers.iter().map(|it| it.acknowledged.load(SeqCst) + 20).collect();
        while self.last.iter().zip(&goals).any(|(last, goal)| last < goal) {
            let message = self.client.receive().unwrap_or_else(|error| panic!("{situation}: {error}"));
            let [channel, number] = [2, 3].map(|at| message.items()[at].text().unwrap());
            let (last, number) =
                (&mut self.last[channel[5..].parse::<usize>().unwrap()], number.parse().unwrap());
            assert!(number <= *last + 1, "{situation}: {number} follows {last} in {channel}");
            *last = (*last).max(number);
        }
    }
}

/// Ends the publishers also when the test fails.
struct Ending<'a>(&'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// A slow restart lasts until the others see the node down.
fn restart(cluster: &mut Cluster, index: usize, is_slow: bool) {
    assert!(cluster[index].terminate().0.success());
    if is_slow {
        [1, 2].into_iter().for_each(|step| wait_down(&cluster[(index + step) % 3], &cluster[index].name));
    }
    cluster.spawn(index);
    cluster.wait_whole();
}

fn restart_each_under_publishers(flags: &[&str]) {
    let mut cluster = Cluster::start(3, &[flags, &["--partitions", "64", "--shards", "2"]].concat());
    let (publishers, is_over) = ([(); 6].map(|()| Publisher::default()), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _ending = Ending(&is_over);
        for (number, publisher) in publishers.iter().enumerate() {
            let (node, is_over) = (cluster[number % 3].listen, &is_over);
            let database = (number >= 3).then_some("1");
            scope.spawn(move || publisher.run(node, &format!("from:{number}"), database, is_over));
        }
        let mut subscribers: Vec<_> =
            cluster.nodes.iter().map(|it| Subscriber::new(it, &publishers)).collect();
        for (round, index) in (0..3).chain(0..3).enumerate() {
            restart(&mut cluster, index, round >= 3);
            subscribers[index] = Subscriber::new(&cluster[index], &publishers);
            for (at, subscriber) in subscribers.iter_mut().enumerate() {
                subscriber.catch_up(&publishers, &format!("at node {at}, after the restart of node {index}"));
            }
        }
    });
}

#[test]
fn a_rolling_restart_under_publishers_loses_no_message_and_spares_the_other_subscribers() {
    restart_each_under_publishers(&["--mode", "redis"]);
}

#[test]
fn so_does_that_of_a_ring() {
    restart_each_under_publishers(&[]);
}

fn subscriber(node: &Node, channel: &str) -> Client {
    let mut client = node.client();
    converse(&mut client, &format!("SUBSCRIBE {channel} => [subscribe {channel} 1]"));
    client
}

#[test]
fn an_orderly_stop_vouches_for_one_start_and_a_gap_spares_the_listeners_of_events() {
    let mut cluster = Cluster::start(3, &["--mode", "redis", "--partitions", "64"]);
    converse(&mut cluster[0].client(), "CONFIG SET notify-keyspace-events Eg => OK");
    let [mut plain, mut events] = ["news", "__keyevent@0__:del"].map(|name| subscriber(&cluster[0], name));
    restart(&mut cluster, 2, false);
    converse(&mut cluster[2].client(), "PUBLISH news first => 1");
    assert_eq!(next(&mut plain), "[message news first]");

    cluster[2].kill();
    cluster.spawn(2);
    assert!(plain.is_closed());
    cluster.wait_whole();
    converse(&mut client(&cluster[1], "0"), "SET k 1 => OK\nDEL k => 1");
    assert_eq!(next(&mut events), "[message __keyevent@0__:del k]");
}

#[test]
fn a_member_that_is_dead_at_the_stop_costs_the_others_no_subscriber() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    cluster[1].kill();
    let mut staying = subscriber(&cluster[0], "news");
    converse(&mut cluster[2].client(), "PUBLISH news before => 1");
    cluster[2].terminate();
    cluster.spawn(2);
    cluster[2].wait_ready();
    converse(&mut cluster[2].client(), "PUBLISH news after => 1");
    assert_eq!([(); 2].map(|()| next(&mut staying)), ["[message news before]", "[message news after]"]);
}

/// A busy node finds the last messages of a member and the end of their connection in one event.
#[test]
fn a_member_that_has_closed_its_connections_is_not_taken_for_silent() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    let mut listener = subscriber(&cluster[0], "news");
    // A younger connection never counts as silent.
    std::thread::sleep(Duration::from_secs(2));
    cluster[0].signal(Signal::STOP);
    wait_down(&cluster[2], &cluster[0].name);
    cluster[2].kill();
    cluster[0].signal(Signal::CONT);
    wait_down(&cluster[0], &cluster[2].name);
    // The count leaves the listener out while its node still seems to be down.
    let count = cluster[1].client().ask(&["PUBLISH", "news", "later"]).unwrap();
    assert!(matches!(count.integer(), Some(0 | 1)), "{count:?}");
    assert_eq!(next(&mut listener), "[message news later]");
}

#[test]
fn the_mark_of_an_old_copy_of_a_folder_is_void() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    let [data, copy] =
        [cluster[2].data.clone(), cluster.root().join("copy")].map(|it| it.display().to_string());
    cluster[2].terminate();
    run("cp", &["-a", &data, &copy]);
    cluster.spawn(2);
    cluster.wait_whole();
    let mut listener = subscriber(&cluster[0], "news");
    cluster[2].kill();
    wait_down(&cluster[0], &cluster[2].name);
    send(&mut listener, "PING");
    assert_eq!(next(&mut listener), "[pong ]");

    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster.spawn(2);
    assert!(listener.is_closed());
}
