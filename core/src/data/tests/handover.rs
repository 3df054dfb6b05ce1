//! A blocked client gets a push before the next command of the client that has pushed.

use super::batches::{ask, call};
use super::waiters::transaction;
use super::world::World;
use crate::data::timing::HANDOVER_MAX;
use crate::data::{Blocked, Ending, Op, Reply};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::value::{Item, Response};
use alloc::string::{String, ToString};
use alloc::{vec, vec::Vec};

/// A cluster with blocked clients.
struct Scene {
    world: World,
    workers: Vec<Worker>,
}

struct Worker {
    at: u16,
    blocked: Blocked,
    /// Its requests, each with the number that it has given.
    asked: Vec<(u64, u32)>,
}

/// The strings and numbers of an answer.
fn shown(response: &Response) -> String {
    let word = |item| match item {
        Item::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Item::Integer(number) => Some(number.to_string()),
        Item::Null | Item::NullArray => Some("nil".into()),
        Item::Error(_) => Some("error".into()),
        _ => None,
    };
    response.items().filter_map(word).collect::<Vec<_>>().join(" ")
}

impl Scene {
    /// One of four members is no owner.
    fn new(member_count: u16) -> Scene {
        let mut world = World::strong(member_count, member_count.min(3) as u8);
        world.make_single();
        ask(&mut world, 0, call("xgroup|create create s g $ mkstream"));
        Scene { world, workers: Vec::new() }
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.world.run(1);
            for Worker { at, blocked, asked } in &mut self.workers {
                let now = self.world.context(*at).now().mono;
                asked.retain(|(request, number)| {
                    self.world
                        .reply(*request)
                        .map(|reply| blocked.on_reply(now, *number, reply.clone()))
                        .is_none()
                });
                while let Some((number, op)) = blocked.pull() {
                    asked.push((self.world.ask(*at, 0, op), number));
                }
            }
        }
    }

    fn block(&mut self, at: u16, line: &str) {
        let (call, now) = (call(line).only_call().unwrap().clone(), self.world.context(at).now().mono);
        let blocked =
            Blocked::new(now, call.clone(), call.waiting().unwrap(), self.workers.len() as u64, true);
        self.workers.push(Worker { at, blocked, asked: Vec::new() });
        self.run(30);
    }

    /// Sends a batch. Returns the answers that it gets, and how many milliseconds they took.
    fn batch(&mut self, at: u16, lines: &[&str], waited_ms: u32) -> (Vec<String>, u64) {
        let mut op = Op::batch(lines.iter().map(|it| Op::Run(transaction(it).into())), 1 << 20).unwrap();
        if let Op::Batch(all) = &mut op {
            all.iter_mut().for_each(|it| it.waited_ms = waited_ms);
        }
        let request = self.world.ask(at, 0, op);
        let mut time_ms = 0;
        while self.world.reply(request).is_none() && time_ms < 5_000 {
            self.run(1);
            time_ms += 1;
        }
        let Some(Reply::Batch(replies)) = self.world.reply(request) else { panic!("{lines:?} failed") };
        let answer = |reply: &Reply| match reply {
            Reply::Ran(responses) => shown(responses.last().unwrap()),
            _ => panic!("{reply:?}"),
        };
        (replies.iter().map(answer).collect(), time_ms)
    }

    /// Sends the rest of a batch again at once, as a connection does. Semicolons join a transaction.
    fn pipeline(&mut self, at: u16, lines: &[&str]) -> Vec<String> {
        let mut answers = Vec::new();
        while answers.len() < lines.len() {
            let (more, time_ms) = self.batch(at, &lines[answers.len()..], 0);
            assert!(time_ms < HANDOVER_MAX.as_millis(), "{lines:?} has waited in vain");
            answers.extend(more);
        }
        answers
    }

    fn endings(&mut self) -> Vec<String> {
        self.run(30);
        let ending = |it: &Worker| match it.blocked.ending() {
            Some(Ending::Answered(response)) => shown(response),
            ending => alloc::format!("{ending:?}"),
        };
        self.workers.iter().map(ending).collect()
    }
}

/// Commands that block, a pipeline, its answers, and those of the blocked commands. All are what Redis gives.
type Story<'a> = (&'a [&'a str], &'a [&'a str], &'a [&'a str], &'a [&'a str]);

const STORIES: &[Story<'_>] = &[
    (&["blpop q 0"], &["rpush q a", "del q"], &["1", "0"], &["q a"]),
    (&["brpop q 0"], &["rpush q a", "llen q"], &["1", "0"], &["q a"]),
    (&["blpop p q 0"], &["rpush q a b", "lpop q"], &["2", "b"], &["q a"]),
    (
        &["blpop q 0", "blpop q 0"],
        &["lpush q a", "lpush q b", "lpush q c", "llen q"],
        &["1"; 4],
        &["q a", "q b"],
    ),
    (&["blmpop 0 1 q left count 5"], &["rpush q a; rpush q b", "rpush q c"], &["2", "1"], &["q a b"]),
    (&["blpop q 0"], &["rpush q a; del q", "llen q"], &["1", "0"], &["None"]),
    (&["blpop q 0"], &["rpush p a", "rename p q; llen q", "del q"], &["1", "1", "0"], &["q a"]),
    (&["blpop p q 0", "blpop q 0"], &["rpush p a; rpush q b", "del p q"], &["1", "0"], &["p a", "q b"]),
    (&["blmove q s left left 0", "blpop q 0"], &["rpush q a", "del q"], &["1", "0"], &["error", "q a"]),
    (&["blmove p q left left 0", "blpop q 0"], &["rpush p a", "del p q"], &["1", "0"], &["a", "q a"]),
    (&["brpoplpush p q 0", "brpoplpush q p 0"], &["rpush p a", "llen q"], &["1"], &["a", "a"]),
    (&["bzpopmin z 0"], &["zadd z 2 b", "zadd z 1 a", "zcard z"], &["1"; 3], &["z b"]),
    (&["bzmpop 0 1 z max"], &["zincrby z 2 b; zcard z", "del z"], &["1", "0"], &["z b"]),
    (&["xread block 0 streams s $"; 2], &["xadd s 1-1 f v", "xdel s 1-1"], &["1-1", "1"], &["s 1-1 f v"; 2]),
    (
        &["xreadgroup group g c count 1 block 0 streams s >"; 2],
        &["xadd s 1-1 f v; xadd s 2-1 f w", "xtrim s maxlen 0"],
        &["2-1", "2"],
        &["s 1-1 f v", "s 2-1 f w"],
    ),
];

#[test]
fn a_blocked_client_at_any_node_gets_a_push_before_the_next_command() {
    let places = (0..4).flat_map(|worker| (0..4).map(move |pusher| (4, worker, pusher)));
    for place @ (member_count, worker_at, pusher_at) in places.chain([(1, 0, 0)]) {
        for (blocking, lines, answers, endings) in STORIES {
            let mut scene = Scene::new(member_count);
            blocking.iter().for_each(|line| scene.block(worker_at, line));
            let all = scene.pipeline(pusher_at, lines);
            assert_eq!(all[..answers.len()], **answers, "{place:?}: {lines:?}");
            assert_eq!(scene.endings(), *endings, "{place:?}: {lines:?}");
        }
    }
}

#[test]
fn a_push_waits_for_the_clients_of_all_nodes_and_after_their_polls() {
    let mut scene = Scene::new(4);
    (0..4).for_each(|at| scene.block(at, "blpop q 0"));
    scene.run(10_000);
    assert_eq!(scene.pipeline(0, &["rpush q a b c", "llen q", "rpush q d", "llen q"]), ["3", "0", "1", "0"]);
}

#[test]
fn a_batch_is_one_step_unless_it_adds_to_a_key_on_which_a_client_is_blocked() {
    for member_count in [1, 4] {
        let mut scene = Scene::new(member_count);
        ["blpop other 0", "bzpopmin q 0", "blpop q 0.01", "xread block 0 streams s $"]
            .into_iter()
            .for_each(|it| scene.block(0, it));
        let lines = ["rpush q a", "rpush q b", "xgroup|create create s h $; llen q", "del q"];
        assert_eq!(scene.batch(member_count - 1, &lines, 0).0, ["1", "2", "2", "1"]);
    }
}

#[test]
fn the_rest_of_a_batch_waits_only_for_clients_that_were_blocked_before_it() {
    for (at, waited_ms, count) in [(0, 10, 1), (0, 100, 3), (3, 10, 1), (3, 100, 3)] {
        let mut scene = Scene::new(4);
        scene.block(at, "blpop q 0");
        assert_eq!(scene.batch(1, &["rpush q a"; 3], waited_ms).0.len(), count);
        assert_eq!(scene.endings(), ["q a"]);
    }
}

#[test]
fn a_push_is_answered_although_the_node_of_a_blocked_client_does_not_say_that_it_has_served() {
    let mut scene = Scene::new(4);
    scene.block(3, "blpop q 0");
    scene.world.holds_back = |sent| matches!(&sent.message, DataMessage::Journal(it) if matches!(it.message, Message::Served { .. }));
    assert_eq!(scene.batch(0, &["rpush q a", "llen q"], 0).0, ["1"]);
}

#[test]
fn nothing_of_a_handover_is_sent_before_the_gate() {
    let mut scene = Scene::new(4);
    scene.world.set_protocol(7);
    scene.world.holds_back = |sent| match &sent.message {
        DataMessage::Journal(it) => match &it.message {
            Message::Request(request) => request.transactions.iter().any(|it| it.waited_ms > 0),
            message => matches!(message, Message::Blocked { .. } | Message::Serve { .. }),
        },
        _ => false,
    };
    (0..4).for_each(|at| scene.block(at, "blpop q 0"));
    (0..4).for_each(|at| assert_eq!(scene.batch(at, &["rpush q a", "rpush p a"], 5).0.len(), 2));
    assert_eq!((scene.endings(), scene.world.held_back.len()), (vec![String::from("q a"); 4], 0));
}
