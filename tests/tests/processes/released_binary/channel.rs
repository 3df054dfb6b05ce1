//! One channel with a publisher and a subscriber at each node. Both connect again when they are disconnected.
//!
//! Each publisher numbers its messages. A subscriber's connection must get all acknowledged messages that
//! were sent after its subscription, once and in order, for as long as it lasts.

use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(5);

/// Its threads end when it is dropped and the nodes are gone.
pub struct Channel(Arc<Mutex<History>>);

struct History {
    /// By publisher and number: whether the message was acknowledged.
    sent: Vec<Vec<bool>>,
    /// By node, the latest last.
    subscriptions: Vec<Vec<Subscription>>,
}

/// One connection of a subscriber. Both lists are by publisher.
#[derive(Clone)]
struct Subscription {
    /// The first number that was sent after `SUBSCRIBE` had been answered.
    first_due: Vec<usize>,
    received: Vec<Vec<usize>>,
}

impl Channel {
    pub fn start(nodes: &[Node]) -> Channel {
        let (sent, subscriptions) = (vec![Vec::new(); nodes.len()], vec![Vec::new(); nodes.len()]);
        let history = Arc::new(Mutex::new(History { sent, subscriptions }));
        for (index, node) in nodes.iter().enumerate() {
            for connection in [publish, subscribe] {
                let (address, history) = (node.listen, Arc::downgrade(&history));
                std::thread::spawn(move || {
                    while history.strong_count() > 0 {
                        connection(index, address, &history);
                        std::thread::sleep(PAUSE);
                    }
                });
            }
        }
        Channel(history)
    }

    /// Waits until each subscriber has a new message of each publisher. A loss before now is then either
    /// a gap within a connection, or that connection has ended.
    pub fn wait_all_heard(&self) {
        let next = self.0.lock().unwrap().next_numbers();
        let has_heard =
            |it: &Subscription| it.received.iter().zip(&next).all(|(got, next)| got.last() >= Some(next));
        until_true(PATIENCE, "each subscriber hears each publisher", || {
            self.0.lock().unwrap().subscriptions.iter().all(|all| all.last().is_some_and(has_heard))
        });
    }

    /// Panics at a silent gap or a repeated message. Returns a summary.
    pub fn assert_no_silent_gap(self) -> String {
        self.wait_all_heard();
        let (history, mut count) = (self.0.lock().unwrap(), 0);
        for (node, subscriptions) in history.subscriptions.iter().enumerate() {
            for Subscription { first_due, received } in subscriptions {
                for (publisher, received) in received.iter().enumerate() {
                    let way = format!("from the node at {publisher} to that at {node}");
                    assert!(received.is_sorted_by(|a, b| a < b), "repeated or late {way}: {received:?}");
                    let due = first_due[publisher]..received.last().copied().unwrap_or(0);
                    let acknowledged = due.filter(|number| history.sent[publisher][*number]);
                    let lost: Vec<_> =
                        acknowledged.filter(|it| received.binary_search(it).is_err()).collect();
                    assert!(lost.is_empty(), "lost in silence {way}: {lost:?}");
                    count += received.len();
                }
            }
        }
        let ended: usize = history.subscriptions.iter().map(|all| all.len() - 1).sum();
        format!("{count} messages received, {ended} subscriptions disconnected")
    }
}

impl History {
    fn next_numbers(&self) -> Vec<usize> {
        self.sent.iter().map(Vec::len).collect()
    }
}

fn note<T>(history: &Weak<Mutex<History>>, change: impl FnOnce(&mut History) -> T) -> Option<T> {
    Some(change(&mut *history.upgrade()?.lock().ok()?))
}

/// Publishes until the connection or the test ends.
fn publish(node: usize, address: SocketAddr, history: &Weak<Mutex<History>>) -> Option<()> {
    let mut client = Client::connect(address, PATIENCE).ok()?;
    loop {
        let number = note(history, |history| {
            history.sent[node].push(false);
            history.sent[node].len() - 1
        })?;
        let reply = client.ask(&["PUBLISH", "news", &format!("{node} {number}")]).ok()?;
        note(history, |history| history.sent[node][number] = reply.integer().is_some())?;
        std::thread::sleep(PAUSE);
    }
}

/// Listens until the connection or the test ends.
fn subscribe(node: usize, address: SocketAddr, history: &Weak<Mutex<History>>) -> Option<()> {
    let mut client = Client::connect(address, PATIENCE).ok()?;
    client.ask(&["SUBSCRIBE", "news"]).ok().filter(|reply| reply.error().is_empty())?;
    let at = note(history, |history| {
        let (first_due, received) = (history.next_numbers(), vec![Vec::new(); history.sent.len()]);
        history.subscriptions[node].push(Subscription { first_due, received });
        history.subscriptions[node].len() - 1
    })?;
    loop {
        let text = match client.receive() {
            // Silence must not pass for a disconnection.
            Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
            Err(_) | Ok(Reply::Error(_)) => return None,
            Ok(message) => message.items()[2].text().unwrap(),
        };
        let (publisher, number) = text.split_once(' ').unwrap();
        let [publisher, number]: [usize; 2] = [publisher, number].map(|text| text.parse().unwrap());
        note(history, |history| history.subscriptions[node][at].received[publisher].push(number))?;
    }
}
