//! Concurrent connections send random pipelines, and one order must explain all their answers.

use kvorum_core::base::{Micros, Random};
use kvorum_core::sim::serial::{Command, Finding, KEY_COUNT, Operation, Outcome, Scope, search};
use kvorum_core::value::{Item, Response};
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::{say, short_or_long};
use std::net::SocketAddr;
use std::time::Instant;

const CONNECTION_COUNT: usize = 8;
/// Pipelines of each connection in one history.
const PIPELINE_COUNT: usize = 8;
const TRY_COUNT_MAX: usize = 50_000_000;

/// Runs each argument but the first as a command. The first is the work to do behind each command.
const SCRIPT: &str = "
    local answers = {}
    for index = 2, #ARGV do
        local words = {}
        for word in string.gmatch(ARGV[index], '%S+') do table.insert(words, word) end
        answers[index - 1] = redis.pcall(unpack(words))
        for _ = 1, tonumber(ARGV[1]) do end
    end
    return answers";
/// Enough work to move a script to a worker thread.
const LONG_WORK: u32 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Plain,
    Transaction,
    Script { work: u32 },
}

#[derive(Debug)]
struct Request {
    form: Form,
    commands: Vec<Command>,
}

impl Request {
    fn push(&self, client: &mut Client, prefix: &str) {
        let mut push =
            |words: &[&str]| client.push(&words.iter().map(|it| it.as_bytes()).collect::<Vec<_>>());
        let texts: Vec<String> = self.commands.iter().map(|command| command.text(prefix)).collect();
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        let lines = match self.form {
            Form::Plain => texts,
            Form::Transaction => [&["MULTI"], &texts[..], &["EXEC"]].concat(),
            Form::Script { work } => {
                let name = if self.commands.iter().any(|it| it.may_write()) { "EVAL" } else { "EVAL_RO" };
                return push(
                    &[&[name, SCRIPT, "1", &format!("{prefix}a"), &work.to_string()], &texts[..]].concat(),
                );
            }
        };
        lines.iter().for_each(|line| push(&line.split(' ').collect::<Vec<_>>()));
    }

    /// Returns the answers of its commands, or nothing for an `EXEC` that aborted.
    fn receive(&self, client: &mut Client) -> Option<Vec<Response>> {
        if self.form == Form::Transaction {
            assert_eq!(client.receive_text(), "+OK");
            self.commands.iter().for_each(|_| assert_eq!(client.receive_text(), "+QUEUED", "{self:?}"));
        }
        let replies = match (self.form, client.receive().unwrap()) {
            (Form::Plain, reply) => vec![reply],
            (Form::Transaction, Reply::Null) => return None,
            (_, Reply::Array(replies)) => replies,
            (_, reply) => panic!("{self:?} answered {reply:?}"),
        };
        Some(replies.iter().map(|reply| Response::of(&self.items_of(reply))).collect())
    }

    fn items_of<'a>(&self, reply: &'a Reply) -> Vec<Item<'a>> {
        let first = match reply {
            Reply::Simple(text) => Item::Status(text.as_bytes()),
            Reply::Error(text) if text == "ERR no such key" => Item::Error(text.as_bytes()),
            Reply::Error(text) => panic!("{self:?} answered {text}"),
            Reply::Integer(number) => Item::Integer(*number),
            Reply::Bulk(bytes) => Item::Bulk(bytes),
            Reply::Null => Item::Null,
            Reply::Array(items) => Item::Array(items.len() as u32),
        };
        [first].into_iter().chain(reply.items().iter().flat_map(|item| self.items_of(item))).collect()
    }
}

/// Draws the pipelines of one connection. A `WATCH` and its `EXEC` may be in different ones.
fn draw_pipelines(random: &mut Random, scope: Scope, last_serial: &mut u32) -> Vec<Vec<Request>> {
    let mut draw_request = |random: &mut Random| {
        let (form, count) = match random.below(12) {
            0 => {
                let key = random.below(KEY_COUNT.into()) as u8;
                return Request { form: Form::Plain, commands: vec![Command::Watch(key)] };
            }
            1 | 2 => (Form::Transaction, random.between(1, 4)),
            3 => (
                Form::Script { work: if random.chance(1, 40) { LONG_WORK } else { 0 } },
                random.between(1, 4),
            ),
            _ => (Form::Plain, 1),
        };
        Request { form, commands: (0..count).map(|_| Command::draw(random, scope, last_serial)).collect() }
    };
    (0..PIPELINE_COUNT).map(|_| (0..random.between(1, 8)).map(|_| draw_request(random)).collect()).collect()
}

fn converse(
    mut client: Client,
    connection: u32,
    pipelines: Vec<Vec<Request>>,
    prefix: &str,
    start: Instant,
) -> Vec<Operation> {
    let now = || Micros(start.elapsed().as_micros() as u64);
    let (mut history, mut is_watching) = (Vec::new(), false);
    for pipeline in pipelines {
        let sent = now();
        for request in &pipeline {
            request.push(&mut client, prefix);
            // Some connections deliver a pipeline in pieces, so that its end meets its beginning under way.
            if connection < 2 {
                client.flush().unwrap();
            }
        }
        client.flush().unwrap();
        for request in pipeline {
            let outcome =
                request.receive(&mut client).map_or(Outcome::NotDone, |it| Outcome::Done(now(), it));
            assert!(is_watching || outcome != Outcome::NotDone, "{request:?} aborted without a WATCH");
            let is_exec = request.form == Form::Transaction;
            is_watching = !is_exec && (is_watching || matches!(request.commands[0], Command::Watch(_)));
            history.push(Operation { connection, commands: request.commands, is_exec, sent, outcome });
        }
    }
    history
}

fn assert_one_order(addresses: &[SocketAddr], scope: Scope) {
    let (mut operation_count, mut abort_count) = (0, 0);
    for seed in 0..short_or_long(20, 200) {
        let prefix = &if scope == Scope::Slot { format!("{{{seed}}}") } else { format!("{seed}:") };
        let connect = |address: &SocketAddr| Client::connect(*address, PATIENCE).unwrap();
        let mut clients: Vec<Client> = addresses.iter().cycle().take(CONNECTION_COUNT).map(connect).collect();
        if scope == Scope::Database {
            assert_eq!(clients[0].ask_inline("FLUSHDB"), "+OK");
        }
        let (mut random, mut last_serial, start) = (Random::new(seed), 0, Instant::now());
        // Every other history has only commands on named keys, whose lists grow without flushes.
        let drawn = if seed % 2 == 0 { Scope::Slot } else { scope };
        let plans: Vec<_> =
            clients.iter().map(|_| draw_pipelines(&mut random, drawn, &mut last_serial)).collect();
        let history: Vec<Operation> = std::thread::scope(|threads| {
            let mut running = Vec::new();
            for (connection, (client, plan)) in (0..).zip(clients.into_iter().zip(plans)) {
                running.push(threads.spawn(move || converse(client, connection, plan, prefix, start)));
            }
            running.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        });
        match search(&history, TRY_COUNT_MAX) {
            Finding::Found => {}
            Finding::NoOrder(account) => panic!("history {seed} has no order: {account}"),
            Finding::GaveUp(account) => panic!("the search in history {seed} gave up: {account}"),
        }
        operation_count += history.len();
        abort_count += history.iter().filter(|it| it.outcome == Outcome::NotDone).count();
    }
    say(format!("{operation_count} operations have an order; {abort_count} transactions aborted"));
}

fn assert_one_order_in_cluster(node_count: usize, flags: &[&str], scope: Scope) {
    let cluster = Cluster::start(node_count, flags);
    assert_one_order(&cluster.nodes.iter().map(|node| node.listen).collect::<Vec<_>>(), scope);
}

#[test]
fn three_nodes_answer_in_one_order() {
    assert_one_order_in_cluster(3, &REDIS_MODE, Scope::Database);
}

#[test]
fn a_node_alone_answers_in_one_order() {
    assert_one_order_in_cluster(1, &REDIS_MODE, Scope::Database);
}

#[test]
fn owners_and_other_nodes_answer_in_one_order() {
    assert_one_order_in_cluster(5, &REDIS_MODE, Scope::Database);
}

#[test]
fn a_slot_of_a_sharded_keyspace_answers_in_one_order() {
    assert_one_order_in_cluster(4, &["--partitions", "64", "--mode", "strong"], Scope::Slot);
}

/// Shows that the model and the checker demand no more than Redis gives.
#[test]
fn redis_answers_in_one_order() {
    let redis = Redis::start(&[]);
    assert_one_order(&[redis.address], Scope::Database);
}
