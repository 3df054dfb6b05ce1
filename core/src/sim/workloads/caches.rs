//! Clients of a cache. They create a keyspace with a size, write more than it holds, and let fields of a hash expire.
//!
//! Each transaction takes a number, and reads all keys of its hash tag before and after its one change. `checkers/forgotten.rs` judges that.

mod limits;

use super::Workload;
use super::context::{Context, Pending};
use super::sharding;
use crate::base::{KeyspaceId, Micros, Random};
use crate::data::{Op, Reply};
use crate::ring::{CacheLimits, EvictionPolicy};
use crate::sim::checkers::{
    CACHE_KEY_COUNT, Change, Check, Contents, FIELD_COUNT, Forgotten, Known, Observed,
};
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::value::{Call, Command, Item, Transaction};
use alloc::{boxed::Box, format, string::String, vec::Vec};
use limits::Limits;

const KEYSPACE: KeyspaceId = KeyspaceId(9);
const ACT_EVERY: Micros = Micros::from_millis(25);
/// Longer than any run.
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug, Clone)]
pub(crate) struct Caches {
    random: Random,
    limits: Limits,
    /// One for each hash tag. With only one, the keyspace is single for good.
    checkers: Vec<Forgotten>,
    /// For each request: the hash tag, the change, and what was known of the limits.
    open: Pending<(usize, Change, Known)>,
}

/// Every sixth key is a list, whose elements may have records of their own.
fn is_list(key: usize) -> bool {
    key % 6 == 5
}

impl Caches {
    /// `None` unless the script has a line `cache`.
    pub fn of(options: &Options, script: &Script) -> Option<Caches> {
        let bytes_max = script.lines.iter().find_map(|line| match line.action {
            Action::Cache(bytes) => Some(u64::from(bytes)),
            _ => None,
        })?;
        let mut random = Random::named(options.seed, "caches");
        let is_sharded_later = sharding::is_wanted(script, KEYSPACE);
        let is_single = !is_sharded_later && random.chance(1, 2);
        let checkers = alloc::vec![Forgotten::new(is_single); if is_single { 1 } else { 3 }];
        let limits =
            Limits::new(CacheLimits { bytes_max, ..CacheLimits::default() }, is_single || is_sharded_later);
        Some(Caches { random, limits, checkers, open: Pending::new() })
    }

    /// A change, and its commands, each on a line.
    fn draw(&mut self) -> (Change, String) {
        let random = &mut self.random;
        let [key, field] = [CACHE_KEY_COUNT, FIELD_COUNT].map(|count| random.below(count as u64) as usize);
        let (short_ms, size) = (random.between(1, 3_000), random.between(1, 300) as usize);
        let ttl_ms = if random.chance(1, 4) { short_ms } else { HOUR_MS + 100 * short_ms };
        let write = match is_list(key) {
            true => format!("del k{key}\nrpush k{key}{}", " e".repeat(size)),
            false => format!("set k{key} {}", "v".repeat(10 * size)),
        };
        let others = |value| (0..150).map(|number| format!(" {number}{value}")).collect::<String>();
        match random.below(32) {
            0 => (Change::Key(key), write),
            1..14 => (Change::Key(key), format!("{write}\npexpire k{key} {ttl_ms}")),
            14 => (Change::Key(key), format!("del k{key}")),
            15..20 => (Change::SetField(field), format!("hset h f{field} 1")),
            20..26 => (Change::ExpireField(field, ttl_ms), format!("hpexpire h {ttl_ms} FIELDS 1 f{field}")),
            26..28 => (Change::IncrementField(field), format!("hincrby h f{field} 1")),
            28..30 => (Change::PersistField(field), format!("hpersist h FIELDS 1 f{field}")),
            // These fields make the hash too large for its key's record.
            30 if size < 100 => {
                let lines = format!("hset h{}\nhpexpire h {short_ms} FIELDS 150{}", others(" 1"), others(""));
                (Change::OtherFields, lines)
            }
            _ => (Change::DeleteField(field), format!("hdel h f{field}")),
        }
    }
}

/// The transaction around the commands of a change.
fn transaction(tag: usize, change: &str) -> Op {
    let mut reads = String::new();
    for key in 0..CACHE_KEY_COUNT {
        reads += &format!("{} k{key}\npexpiretime k{key}\n", if is_list(key) { "llen" } else { "strlen" });
    }
    (0..FIELD_COUNT)
        .for_each(|field| reads += &format!("hpexpiretime h FIELDS 1 f{field}\nhexists h f{field}\n"));
    let lines = format!("incr n\nset now 1 PX {HOUR_MS}\npexpiretime now\ndel now\n{reads}{change}\n{reads}");
    let command = |line: &str| {
        let mut words = line.split(' ');
        let (name, key) = (words.next()?, format!("{{c{tag}}}{}", words.next()?));
        let words: Vec<&[u8]> = [&key[..]].into_iter().chain(words).map(str::as_bytes).collect();
        Some(Command::from(Call::of(name, &words)))
    };
    Op::Run(Box::new(Transaction::of(lines.lines().filter_map(command))))
}

/// What the integers in the answers to such a transaction say.
fn observed(change: Change, known: Known, numbers: &[i64]) -> Option<Observed> {
    let ([number, end_ms, _], rest) = numbers.split_first_chunk()?;
    let (before, rest) = rest.split_first_chunk()?;
    let [before, after] = [before, rest.last_chunk()?].map(Contents::new);
    Some(Observed { number: *number, now_ms: end_ms - HOUR_MS as i64, change, known, before, after })
}

impl Workload for Caches {
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(ACT_EVERY);
        let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
        self.limits.tend(cx.cluster, node);
        if cx.cluster.view_of(node).is_none_or(|view| view.topology.keyspace(KEYSPACE).is_none()) {
            return;
        }
        let tag = self.random.below(self.checkers.len() as u64) as usize;
        let (change, lines) = self.draw();
        let number = self.open.add((tag, change, self.checkers[tag].known(self.limits.acknowledged())));
        cx.submit(node, number, KEYSPACE, transaction(tag, &lines));
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        match *action {
            Action::Limits { bytes_max, is_random } => {
                let evict = if is_random { EvictionPolicy::Random } else { EvictionPolicy::Soonest };
                self.limits.want(CacheLimits { bytes_max: bytes_max.into(), ttl_max_ms: 0, evict });
            }
            Action::Lag(ms) => {
                let first = cx.cluster.owners_of(KEYSPACE, b"{c0}").first().copied();
                for host in &mut cx.cluster.hosts {
                    host.strains.lag =
                        Micros::from_millis(if Some(host.index) == first { ms.into() } else { 0 });
                }
            }
            _ => {}
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let (Some((tag, change, known)), Reply::Ran(responses)) = (self.open.take(number), reply) else {
            return;
        };
        let integer = |item| if let Item::Integer(number) = item { Some(number) } else { None };
        let numbers: Vec<i64> = responses.iter().flat_map(|it| it.items()).filter_map(integer).collect();
        cx.findings.count(Check::Cache, 1);
        let skew_ms = cx.cluster.clocks_apart().as_millis() as i64;
        let observed = observed(change, known, &numbers);
        let judged = self.checkers[tag].take(observed, self.limits.requested(), skew_ms);
        if let Err((checker, text)) = judged {
            cx.report(checker, format!("cache {tag}: {text}"));
        }
    }
}
