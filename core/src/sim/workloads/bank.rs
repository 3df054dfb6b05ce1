//! Clients of a strong keyspace that move money among the accounts of one hash tag, by `MULTI`, `WATCH` and scripts.
//!
//! Each transfer also appends its number to its bank's ledger. So the answers say in which order the transfers took effect, and
//! `checkers/ledger.rs` can judge the history of all those keys as a whole. Some clients write keys that expire soon.
//!
//! Some clients pipeline. Each of their commands has to take effect behind the earlier ones.

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random, Reader, Writer};
use crate::command::{Lanes, Moment, Scope, Start, Work};
use crate::data::{Audit, Op, Reply, call_from_script, read_cell, version_of};
use crate::ring::{SameSlot, View};
use crate::sim::checkers::{ACCOUNT_COUNT, Check, Ledger, Transfer};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::verdict::Checker;
use crate::value::{Call, Command, Draft, Interpreter, Item, Response, Script, Transaction, Watch};
use crate::version::Cell;
use alloc::{boxed::Box, format, vec, vec::Vec};
use bytes::Bytes;

const BANK_COUNT: usize = 2;
/// A script moves nothing out of an account that would fall below this.
const BALANCE_MIN: i64 = -4;

/// Without a driver's meter a unit is 100 ns of work.
const UNITS_IN_MS: u64 = 10_000;

/// The banks of a run.
#[derive(Debug)]
pub(crate) struct Banks {
    random: Random,
    ledgers: [Ledger; BANK_COUNT],

    /// Each with the number of its first command in flight.
    open: Pending<(Pipeline, u32)>,
}

/// The commands of one client.
#[derive(Debug)]
struct Pipeline {
    bank: usize,
    /// How long the ledger was known to be when it began.
    floor: usize,
    /// By number.
    asked: Vec<Asked>,
    lanes: Lanes,
    /// By number: the length of the ledger before and after each command that has told it.
    seen: BTreeMap<usize, (usize, usize)>,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    /// All balances and the ledger.
    Read,
    /// The ledger, for a transfer that depends on it.
    Watch,
    /// With the length of the ledger that it has watched.
    Transfer(u32, Option<usize>),
    Nothing,
}

/// The ledger, or an account.
fn key(bank: usize, account: Option<usize>) -> Bytes {
    format!("{{b{bank}}}{}", account.unwrap_or(9)).into()
}

/// The commands of a transfer. The first answers with the length of the ledger.
fn calls_of(bank: usize, number: u32, Transfer { from, to, amount }: Transfer) -> [Call; 3] {
    let amount = format!("{amount}");
    [
        Call::of("append", &[&key(bank, None), &number.to_le_bytes()]),
        Call::of("decrby", &[&key(bank, Some(from)), amount.as_bytes()]),
        Call::of("incrby", &[&key(bank, Some(to)), amount.as_bytes()]),
    ]
}

/// Reads the ledger and all balances.
fn read_of(bank: usize) -> Call {
    let keys = [None].into_iter().chain((0..ACCOUNT_COUNT).map(Some)).map(|account| key(bank, account));
    Call::of("mget", &keys.collect::<Vec<_>>().iter().map(|key| &key[..]).collect::<Vec<_>>())
}

fn balance_of(value: &[u8]) -> i64 {
    crate::value::integer(value).unwrap_or(0)
}

/// Returns a bank whose balances do not add up to zero, given what a copy of the keyspace holds of each key.
pub(super) fn torn_bank(cell_of: impl Fn(&[u8]) -> Option<Cell>) -> Option<usize> {
    let balance = |bank, account| Some(balance_of(cell_of(&key(bank, Some(account)))?.top().value()?));
    (0..BANK_COUNT).find(|bank| (0..ACCOUNT_COUNT).filter_map(|it| balance(*bank, it)).sum::<i64>() != 0)
}

/// A script that works for so many milliseconds, and then counts a key up.
pub(crate) fn long_script(key: Bytes, work_ms: u32) -> Op {
    script_on(key, &work_ms.to_le_bytes())
}

/// A read-only script that reads a whole bank, and declares only its ledger.
pub(crate) fn audit_script(bank: usize) -> Op {
    script_on(key(bank, None), &[bank as u8])
}

fn script_on(key: Bytes, word: &[u8]) -> Op {
    let (name, text) = (Bytes::from_static(b"teller"), Bytes::from_static(b"the text of the teller"));
    let script = Script {
        keys: vec![key],
        name,
        text,
        words: vec![Bytes::copy_from_slice(word)],
        only_reads: word.len() == 1,
        is_function: false,
    };
    Op::Run(Transaction::of([Command::Script(script.into())]).into())
}

/// Charges so many milliseconds of work, one at a time, as an interpreter's hook does.
fn work(draft: &mut Draft<'_>, ms: u32) -> Result<(), Bytes> {
    (0..ms).try_for_each(|_| draft.charge(UNITS_IN_MS)).map_err(|_| Bytes::new())
}

/// Runs the scripts of the simulator: [`long_script`], [`audit_script`], and a transfer, if the account covers it.
/// That declares only the ledger, and answers with the length of that, or with nothing.
pub struct Teller;

impl Interpreter for Teller {
    fn run(&mut self, script: &Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes> {
        let slot = &mut SameSlot::default();
        if let ([key], Some(&[a, b, c, d])) = (&script.keys[..], script.words.first().map(|word| &word[..])) {
            // The change comes first, so that it has to be taken back when the script becomes a job.
            call_from_script(script, slot, draft, Call::of("incr", &[key]))
                .map(drop)
                .map_err(|_| Bytes::new())?;
            return work(draft, u32::from_le_bytes([a, b, c, d])).map(|()| Bytes::new());
        }
        if let Some(&[bank]) = script.words.first().map(|word| &word[..]) {
            let all = call_from_script(script, slot, draft, read_of(bank.into())).ok().and_then(Result::ok);
            let mut answer = Vec::new();
            all.ok_or(Bytes::new())?.encode(&mut Writer(&mut answer));
            return Ok(answer.into());
        }
        let Some(&[bank, from, to, amount, a, b, c, d]) = script.words.first().map(|word| &word[..]) else {
            return Err(Bytes::new());
        };
        let (bank, transfer) =
            (usize::from(bank), Transfer { from: from.into(), to: to.into(), amount: amount.into() });
        let mut run =
            |call| call_from_script(script, slot, draft, call).ok().and_then(Result::ok).ok_or(Bytes::new());
        let balance = run(Call::of("get", &[&key(bank, Some(transfer.from))]))?;
        let mut answer = Bytes::new();
        if balance_of(balance.as_bytes()) - transfer.amount >= BALANCE_MIN {
            for call in calls_of(bank, u32::from_le_bytes([a, b, c, d]), transfer).into_iter().rev() {
                if let Response::Integer(length) = run(call)? {
                    answer = format!("{length}").into();
                }
            }
        }
        // Some transfers become jobs, so that jobs meet every fault and the ledger judges them.
        work(draft, if a % 16 == 7 { u32::from(a / 2) } else { 0 }).map(|()| answer)
    }
}

impl Banks {
    pub fn new(seed: u64) -> Banks {
        Banks { random: Random::named(seed, "banks"), ledgers: Default::default(), open: Pending::new() }
    }

    fn new_transfer(&mut self, bank: usize) -> (u32, Transfer) {
        let [from, to] = [(); 2].map(|()| self.random.below(ACCOUNT_COUNT as u64) as usize);
        let transfer = Transfer { from, to, amount: self.random.between(1, 5) as i64 };
        (self.ledgers[bank].begin(transfer), transfer)
    }

    fn multi(&mut self, bank: usize, watched: Option<(Watch, usize)>) -> (Asked, Op) {
        let ((number, transfer), key) = (self.new_transfer(bank), key(bank, None));
        let (version, length) = watched.unzip();
        let mut transaction = Transaction::of(calls_of(bank, number, transfer).map(Command::from));
        transaction.watched.extend(version.map(|version| (key, version)));
        (Asked::Transfer(number, length), Op::Run(Box::new(transaction)))
    }

    fn draw(&mut self, bank: usize) -> (Asked, Op) {
        match self.random.below(10) {
            0 => (Asked::Read, audit_script(bank)),
            1..3 => (Asked::Read, Op::call(read_of(bank))),
            3..5 => (Asked::Watch, Op::Get { key: key(bank, None), r: None }),
            5 => self.multi(bank, None),
            6 => {
                let span_ms = format!("{}", self.random.between(100, 6_000));
                let key = key(bank, Some(10 + self.random.below(20) as usize));
                (Asked::Nothing, Op::call(Call::of("psetex", &[&key, span_ms.as_bytes(), b""])))
            }
            _ => {
                let (number, Transfer { from, to, amount }) = self.new_transfer(bank);
                let word = [[bank as u8, from as u8, to as u8, amount as u8], number.to_le_bytes()].concat();
                (Asked::Transfer(number, None), script_on(key(bank, None), &word))
            }
        }
    }

    fn ask_bank(&mut self, cx: &mut Context<'_>, bank: usize, commands: Vec<(Asked, Op)>) {
        let (mut lanes, asked) = (Lanes::default(), commands.iter().map(|(asked, _)| *asked).collect());
        (0..).zip(commands).for_each(|(number, (_, op))| lanes.push(number, Scope::Slot, Work::Request(op)));
        let floor = self.ledgers[bank].known_length();
        self.send_pipeline(cx, Pipeline { bank, floor, asked, lanes, seen: BTreeMap::new() });
    }

    fn send_pipeline(&mut self, cx: &mut Context<'_>, mut pipeline: Pipeline) {
        // The first size is too small for a ledger.
        let bytes_max = if self.random.chance(1, 2) { 64 } else { 1 << 20 };
        let Some(batch) = pipeline.lanes.take_due(1).pop() else { return };
        let first = batch.sequence();
        let (Start::Batch(op) | Start::Alone(Work::Request(op))) = pipeline.lanes.start(batch, bytes_max)
        else {
            unreachable!("a bank has no tasks")
        };
        let Some(host) = self.random.pick(&cx.cluster.hosts).filter(|host| host.node.is_some()) else {
            return;
        };
        cx.submit(host.index, self.open.add((pipeline, first)), KeyspaceId(0), op);
    }

    /// Returns the length of the ledger before and after the command, if its answer tells.
    fn on_bank_answer(
        &mut self,
        cx: &mut Context<'_>,
        bank: usize,
        asked: Asked,
        reply: Reply,
        floor: usize,
    ) -> Option<(usize, usize)> {
        let (ledger, mut lengths) = (&mut self.ledgers[bank], None);
        let judged = match (asked, reply) {
            (_, Reply::Refused(refusal)) if refusal.is_in_doubt() => Ok(()),
            (Asked::Read, Reply::Ran(all)) => {
                let all = match all.first() {
                    Some(Response::Script(answer)) => Response::decode(&mut Reader::new(answer)).ok(),
                    other => other.cloned(),
                };
                let items = all.iter().flat_map(Response::items).skip(1);
                let mut values = items.map(|item| if let Item::Bulk(value) = item { value } else { &[] });
                let numbers = values.next().unwrap_or_default();
                lengths = Some((numbers.len() / 4, numbers.len() / 4));
                ledger.on_read(numbers, Some(&values.map(balance_of).collect::<Vec<_>>()), floor)
            }
            (Asked::Watch, Reply::Read(read)) => {
                let numbers = read.winner(0).and_then(|it| it.value()).cloned().unwrap_or_default();
                let judged = ledger.on_read(&numbers, None, floor);
                lengths = Some((numbers.len() / 4, numbers.len() / 4));
                let watch = read.cell.as_ref().map(|cell| Watch::Present(version_of(cell)));
                let watched = (watch.unwrap_or_default(), numbers.len() / 4);
                let transfer = self.multi(bank, Some(watched));
                self.ask_bank(cx, bank, vec![transfer]);
                judged
            }
            (Asked::Transfer(number, watched), reply) => {
                let bytes = match reply {
                    Reply::Ran(ref all) if let Some(Response::Integer(bytes)) = all.first() => *bytes,
                    Reply::Ran(ref all) if let Some(Response::Script(answer)) = all.first() => {
                        balance_of(answer)
                    }
                    _ => 0,
                };
                let place = (bytes as usize / 4).checked_sub(1);
                lengths = place.map(|place| (place, place + 1));
                ledger.on_transfer(number, place, watched, floor)
            }
            _ => Ok(()),
        };
        report_bank(cx, bank, judged);
        cx.findings.count(Check::Ledger, usize::from(lengths.is_some() && !cx.cluster.is_loss_allowed));
        lengths
    }

    /// What an owner's disk holds at the end is one more read.
    fn judge_banks(&mut self, cx: &mut Context<'_>, audit: &Audit, view: &View) {
        for (bank, ledger) in self.ledgers.iter_mut().enumerate() {
            let partition = view.partition_of(KeyspaceId(0), &key(bank, None));
            if !view.owns(partition) {
                continue;
            }
            let value = |account| {
                let cell =
                    read_cell(audit.cells.get(&(partition, KeyspaceId(0), key(bank, account)))?).ok()??;
                cell.top().value().cloned()
            };
            let balances: Vec<i64> = (0..ACCOUNT_COUNT)
                .map(|account| balance_of(&value(Some(account)).unwrap_or_default()))
                .collect();
            let judged =
                ledger.on_read(&value(None).unwrap_or_default(), Some(&balances), ledger.known_length());
            report_bank(cx, bank, judged);
        }
    }
}

impl Workload for Banks {
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load > 0 {
            let bank = self.random.below(BANK_COUNT as u64) as usize;
            let count = if self.random.chance(1, 4) { self.random.between(2, 6) } else { 1 };
            let drawn = (0..count).map(|_| self.draw(bank)).collect();
            self.ask_bank(cx, bank, drawn);
            let pause = Micros(self.random.below(count * 4_000_000 / u64::from(cx.cluster.load) + 1));
            cx.tick_after(pause);
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let Some((mut pipeline, first)) = self.open.take(number) else { return };
        let Pipeline { bank, floor, asked, lanes, seen } = &mut pipeline;
        let mut answer = |number: usize, reply: &Reply| {
            let lengths = self.on_bank_answer(cx, *bank, asked[number], reply.clone(), *floor);
            seen.extend(lengths.map(|lengths| (number, lengths)));
            true
        };
        if let Some(batch) = lanes.take_batch(first) {
            let moment = Moment { now_ms: 0, lineage: 0 };
            lanes.end_batch(batch.on_reply(&reply, moment, &mut |it| answer(it.sequence as usize, it.reply)));
        } else {
            answer(first as usize, &reply);
            lanes.on_answered(first);
        }
        if !seen.values().is_sorted_by(|earlier, later| earlier.1 <= later.0) {
            report_bank(cx, *bank, Err("a command took effect before an earlier one of its pipeline"));
        }
        self.send_pipeline(cx, pipeline);
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        audits.iter().for_each(|(_, view, audit)| self.judge_banks(cx, audit, view));
    }
}

fn report_bank(cx: &mut Context<'_>, bank: usize, judged: Result<(), &str>) {
    if let Err(why) = judged
        && !cx.cluster.is_loss_allowed
    {
        cx.report(Checker::C1, format!("in bank {bank} {why}"));
    }
}
