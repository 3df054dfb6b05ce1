//! The rules of a connection to an available keyspace, with replies that the tests make up.

use super::*;
use crate::base::MemberId;
use crate::command::{OwnedArgs, plain_request};
use crate::data::{Presence, ReadReply, WriteReply};
use crate::version::{Hlc, Stamp};
use alloc::{collections::VecDeque, format, string::String};

struct Bench {
    connection: Connection,
    polls: Polls,
    now: Now,
    unparsed: VecDeque<&'static str>,
    in_flight: Vec<(Waiter, Request)>,
}

fn at(ms: u64) -> Now {
    Now { mono: Micros::from_millis(ms), wall: Micros::from_millis(1_000_000 + ms) }
}

impl Bench {
    /// Commands are separated by `; `. They arrive in the turn at 100 ms.
    fn of(commands: &'static str) -> Bench {
        let (connection, unparsed) = (Connection::default(), commands.split("; ").collect());
        let mut bench =
            Bench { connection, polls: Polls::default(), now: at(0), unparsed, in_flight: Vec::new() };
        bench.turn(50);
        bench.turn(100);
        bench.connection.commands.on_read(bench.now);
        bench
    }

    fn turn(&mut self, ms: u64) {
        self.now = at(ms);
        self.polls.begin_turn(self.now, true);
    }

    fn with_node<T>(&mut self, call: impl FnOnce(&mut Connection, &mut Node<'_>) -> T) -> T {
        let (random, request_time) = (&mut Random::named(0, "bench"), Micros::from_secs(1));
        call(
            &mut self.connection,
            &mut Node {
                view: None,
                now: self.now,
                request_time,
                allow_split: AllowSplit::NONE,
                polls: &self.polls,
                random,
            },
        )
    }

    /// Goes on as far as it can, and returns the new requests as text.
    fn requests(&mut self) -> Vec<String> {
        self.with_node(Connection::advance);
        while let Some(line) = self.unparsed.front() {
            let args = OwnedArgs::of_words(line.split(' ').map(str::as_bytes));
            if !self.with_node(|it, node| it.offer(node, args.as_args(), parse(args.as_args()))) {
                break;
            }
            self.unparsed.pop_front();
        }
        self.with_node(Connection::advance);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let describe = |(_, request): &(Waiter, Request)| match &request.op {
            Op::Put { key, value, .. } => format!("{} set {} {}", request.keyspace.0, text(key), text(value)),
            op => format!("{} get {}", request.keyspace.0, text(op.key().unwrap())),
        };
        let new = core::mem::take(&mut self.connection.client.outbox);
        let described = new.iter().map(describe).collect();
        self.in_flight.extend(new);
        described
    }

    /// Replies to the requests in flight, the last one first. Writes get a stamp of this turn.
    fn reply(&mut self) {
        while let Some((waiter, request)) = self.in_flight.pop() {
            let stamp = Some(Stamp { hlc: Hlc::from_millis(self.now.wall.as_millis()), member: MemberId(0) });
            let reply = match request.op {
                Op::Get { .. } => Reply::Read(ReadReply::of_string(None, 0)),
                _ => Reply::Written(WriteReply { existed: false, acks: 1, hinted: 0, stamp }),
            };
            self.with_node(|it, node| it.on_reply(node, waiter, reply));
        }
    }

    /// Returns the requests that are in flight together, round by round.
    fn rounds(&mut self) -> Vec<String> {
        let mut round =
            || Some(self.requests().join(", ")).filter(|it| !it.is_empty()).inspect(|_| self.reply());
        core::iter::from_fn(&mut round).collect()
    }

    fn answers(&self) -> String {
        String::from_utf8_lossy(&self.connection.commands.answers.buffer).replace("\r\n", " ")
    }
}

#[test]
fn requests_of_one_key_wait_if_either_writes_and_answers_keep_their_order() {
    let mut bench = Bench::of("get a; get a; set b 1; set a 2; ping; get b; get c");
    assert_eq!(bench.rounds(), ["0 get a, 0 get a, 0 set b 1", "0 set a 2, 0 get b, 0 get c"]);
    assert_eq!(bench.answers(), "$-1 $-1 +OK +OK +PONG $-1 $-1 ");
}

#[test]
fn a_put_takes_the_place_of_one_that_no_shard_has_seen_unless_a_read_is_between_them() {
    let mut bench = Bench::of("set a 1; set a 2; get a; set a 3; set a 4");
    assert_eq!(bench.rounds(), ["0 set a 2", "0 get a", "0 set a 4"]);
    assert_eq!(bench.answers(), "+OK +OK $-1 +OK +OK ");
}

#[test]
fn a_select_is_not_planned_before_the_commands_that_wait() {
    let rounds = Bench::of("get a; set a 1; select 2; set a 2").rounds();
    assert_eq!(rounds, ["0 get a", "0 set a 1", "2 set a 2"]);
}

#[test]
fn after_a_hang_up_a_write_may_replace_only_what_is_older_or_its_own() {
    let mut bench = Bench::of("set own 1; mget x y; set own 2; set other 3");
    bench.requests();
    bench.turn(110);
    bench.reply();
    bench.requests();
    bench.turn(120);
    bench.with_node(Connection::hang_up);
    bench.reply();
    assert_eq!(bench.requests(), ["0 set own 2", "0 set other 3"]);
    let [own, other] = [0, 1].map(|at| bench.in_flight[at].1.since.unwrap());
    assert!(bench.in_flight.iter().all(|(_, request)| request.presence == Presence::Gone));
    assert!(own.wall == other.wall && own.wall < at(110).wall && !own.is_pause);
    assert_eq!([own.own, other.own], [Hlc::from_millis(at(110).wall.as_millis()), Hlc(0)]);
}

#[test]
fn a_node_that_stops_tells_what_is_not_done_from_what_is_in_doubt() {
    let mut bench = Bench::of("get a; set b 1; set a 2");
    bench.requests();
    bench.with_node(Connection::abandon);
    let answers = bench.answers();
    let codes: Vec<_> = answers.split(' ').filter(|word| word.starts_with('-')).collect();
    assert_eq!(codes, ["-TRYAGAIN", "-INDOUBT", "-TRYAGAIN"]);
}

#[test]
fn after_a_socket_error_the_writes_still_run_and_later_reads_do_not() {
    let mut bench = Bench::of("get a; set a 1");
    bench.requests();
    bench.unparsed.extend(["get b", "set b 2"]);
    assert!(bench.connection.commands.on_socket_error(false), "a write is queued");
    bench.reply();
    assert_eq!(bench.rounds(), ["0 set a 1, 0 set b 2"]);
    assert!(!bench.connection.commands.on_socket_error(false));
}

#[test]
fn the_fast_path_makes_the_same_requests_as_routing() {
    for line in ["get a", "GET a", "set a 1", "SET a 1"] {
        let mut bench = Bench::of(line);
        bench.requests();
        let args = OwnedArgs::of_words(line.split(' ').map(str::as_bytes));
        assert_eq!(plain_request(args.as_args()).unwrap().0, bench.in_flight[0].1.op);
    }
}
