//! Clients of a cache. They create a keyspace with a size, write more than it holds, and let fields of a hash expire.
//!
//! Each transaction takes a number, and reads all keys of its hash tag before and after its one change. `checkers/forgotten.rs` judges that.

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{KeyspaceId, Micros, Random};
use crate::control::KeyspaceRequest;
use crate::data::{Op, Reply};
use crate::node::Input;
use crate::ring::{CacheLimits, Keyspace};
use crate::sim::checkers::{CACHE_KEY_COUNT, Change, Check, Contents, FIELD_COUNT, Forgotten, Observed};
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script, Strain};
use crate::value::{Call, Command, Item, Transaction};
use alloc::{boxed::Box, format, string::String, vec::Vec};

const KEYSPACE: KeyspaceId = KeyspaceId(9);
const ACT_EVERY: Micros = Micros::from_millis(25);
/// Longer than any run.
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug, Clone)]
pub(crate) struct Caches {
    random: Random,
    bytes_max: u64,
    /// One for each hash tag. With only one, the keyspace is single.
    checkers: Vec<Forgotten>,
    /// For each request: the hash tag and the change.
    open: Pending<(usize, Change)>,
}

/// Every sixth key is a list, whose elements may have records of their own.
fn is_list(key: usize) -> bool {
    key % 6 == 5
}

impl Caches {
    /// `None` unless the script has a line `cache`.
    pub fn of(options: &Options, script: &Script) -> Option<Caches> {
        let bytes_max = script.lines.iter().find_map(|line| match line.action {
            Action::Strain(Strain::Cache(bytes)) => Some(u64::from(bytes)),
            _ => None,
        })?;
        let mut random = Random::named(options.seed, "caches");
        let is_single = random.chance(1, 2);
        let checkers = alloc::vec![Forgotten::new(bytes_max, is_single); if is_single { 1 } else { 3 }];
        Some(Caches { random, bytes_max, checkers, open: Pending::new() })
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
fn observed(change: Change, numbers: &[i64]) -> Option<Observed> {
    let ([number, end_ms, _], rest) = numbers.split_first_chunk()?;
    let (before, rest) = rest.split_first_chunk()?;
    let [before, after] = [before, rest.last_chunk()?].map(Contents::new);
    Some(Observed { number: *number, now_ms: end_ms - HOUR_MS as i64, change, before, after })
}

impl Workload for Caches {
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(ACT_EVERY);
        let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
        let Some(view) = cx.cluster.view_of(node) else { return };
        if view.topology.keyspace(KEYSPACE).is_none() {
            let request = KeyspaceRequest {
                keyspace: Keyspace { id: KEYSPACE, ..Keyspace::strong(cx.cluster.options.n) },
                is_new: true,
                is_single: self.checkers.len() == 1,
                limits: CacheLimits { bytes_max: self.bytes_max, ..CacheLimits::default() },
            };
            return cx.cluster.deliver(cx.cluster.now, node, Input::AlterKeyspace(request));
        }
        let tag = self.random.below(self.checkers.len() as u64) as usize;
        let (change, lines) = self.draw();
        cx.submit(node, self.open.add((tag, change)), KEYSPACE, transaction(tag, &lines));
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let (Some((tag, change)), Reply::Ran(responses)) = (self.open.take(number), reply) else { return };
        let integer = |item| if let Item::Integer(number) = item { Some(number) } else { None };
        let numbers: Vec<i64> = responses.iter().flat_map(|it| it.items()).filter_map(integer).collect();
        cx.findings.count(Check::Cache, 1);
        let skew_ms = cx.cluster.clocks_apart().as_millis() as i64;
        if let Err((checker, text)) = self.checkers[tag].take(observed(change, &numbers), skew_ms) {
            cx.report(checker, format!("cache {tag}: {text}"));
        }
    }
}
