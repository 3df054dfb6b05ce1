//! The commands on records in memory: any arguments leave them consistent, their bytes stay as they are, and a change costs what it
//! touches. The answers are compared with those of a real Redis by a test of the server.

mod additions;
mod copying;
mod expiry;
mod field_ends;
mod flush;
mod groups;
mod large;
mod oversized;
mod searches;
mod twins;

use super::collection::{Shape, unpack};
use super::tree::{self, PAGE_MARK};
use super::{Available, Call, Definition, Effect, Response, TABLES};
use crate::base::{BTreeMap, BTreeSet, KeyspaceId, Random, Reader, RecordPage, Writer};
use crate::value::{
    Command, Draft, ELEMENT_PREFIX_BYTES, Expiry, Flushing, Held, Kind, REMOVED_ONE_BY_ONE, Records, Span,
    Stop, Time, Totals, Version, Watch, WriteSet, element_in, field_end_record, key_in,
};
use crate::version::ExpireWhen;
use alloc::string::{String, ToString};
use alloc::{format, vec::Vec};
use bytes::Bytes;
use core::assert_matches;
use core::ops::Range;

/// The drawn runs have about so many keys, so they flush in both ways.
const FLUSHING: Flushing = Flushing { keys_max: 4, is_followed: false, room_bytes: u64::MAX };

/// Its key within its collection, and its bytes.
type Element<'a> = (&'a [u8], &'a [u8]);

/// The records of a partition.
#[derive(Debug, Clone, Default, PartialEq)]
struct Partition {
    records: BTreeMap<Bytes, Bytes>,
    totals: Totals,
    version: Version,
    /// Keys that have ended by this time are hidden, but not removed.
    agreed_ms: Option<u64>,
    /// The epoch of the attempt to shard its keyspace, or 0.
    attempt: u64,
}

/// Counts the records that are read.
struct Counting<'a>(&'a BTreeMap<Bytes, Bytes>, usize);

impl Records for Counting<'_> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        self.1 += 1;
        Records::get(&mut self.0, record_key)
    }
    fn scan(&mut self, span: &mut Span, reverse: bool, limit: u32) -> Result<RecordPage, Stop> {
        Records::scan(&mut self.0, span, reverse, limit).inspect(|entries| self.1 += entries.len())
    }
}

/// What a step has done.
struct Step {
    responses: Vec<Result<Response, Stop>>,
    read_count: usize,
    /// A range that is removed counts as one.
    written_count: usize,
}

impl Partition {
    /// Runs commands on one draft, each as a transaction, and applies their changes.
    fn step(&mut self, commands: &[Command]) -> Step {
        let mut records = Counting(&self.records, 0);
        let mut draft =
            Draft::new(&mut records, self.totals, Time { agreed_ms: self.agreed_ms, ..Time::UNKNOWN });
        (draft.version, draft.value_bytes_max, draft.answer_bytes_max) = (self.version, 1 << 16, 1 << 18);
        (draft.has_all_keys, draft.flushing, draft.copying.attempt) = (true, Some(FLUSHING), self.attempt);
        let run = |command: &Command| {
            draft.begin();
            let response = command.run(&mut draft, None);
            draft.end(response.is_ok());
            response
        };
        let responses = commands.iter().map(run).collect();
        self.version = draft.version;
        let set = draft.finish();
        let step =
            Step { responses, read_count: records.1, written_count: set.removed.len() + set.records().len() };
        self.apply(set);
        step
    }
    fn apply(&mut self, set: WriteSet) {
        set.removed.iter().for_each(|span| self.records.retain(|record_key, _| !span.contains(record_key)));
        for (record_key, record) in set.records() {
            match record {
                Some(record) => self.records.insert(record_key.to_vec().into(), record.to_vec().into()),
                None => self.records.remove(record_key),
            };
        }
        self.totals = set.totals;
    }
    fn run(&mut self, line: &str) -> Step {
        let step = self.step(&[command_of(line)]);
        assert!(
            step.responses[0].as_ref().is_ok_and(|response| !is_error(response)),
            "{line}: {:?}",
            step.responses
        );
        step
    }
    /// Adds the elements of these numbers.
    fn fill(&mut self, kind: Kind, key: &str, numbers: Range<u64>) {
        let line = |number| match kind {
            Kind::String => format!("setbit {key} {number} 1"),
            Kind::Chunked => format!("setrange {key} {} x*40", 40 * number),
            Kind::List => format!("rpush {key} {number}"),
            Kind::Set => format!("sadd {key} {number}"),
            Kind::SortedSet => format!("zadd {key} {} {number}", number / 2),
            Kind::Hash => format!("hset {key} {number} {number}"),
            Kind::Stream => format!("xadd {key} {number}-1 field value"),
        };
        self.step(&numbers.map(|number| command_of(&line(number))).collect::<Vec<_>>());
    }
    /// Panics unless keys, elements and totals fit each other.
    fn check(&self, after: &str) {
        let mut spread: BTreeMap<u64, Vec<Element<'_>>> = BTreeMap::new();
        for (record_key, record) in self.records.iter() {
            if let Some((id, key)) = element_in(record_key) {
                spread.entry(id).or_default().push((key, record));
            }
        }
        let mut totals = Totals { last_id: self.totals.last_id, ..Totals::default() };
        for (record_key, record) in self.records.iter().filter(|(record_key, _)| key_in(record_key).is_some())
        {
            let (held, bytes) = (Held::of_record(record).unwrap(), (record_key.len() + record.len()) as u64);
            let end = held.ends_ms.map(|ends_ms| (ends_ms, 0));
            if held.kind == Kind::String {
                totals.add(bytes, 0, end);
                continue;
            }
            let (shape, inline) = Shape::decode(&held.bytes).unwrap();
            if let Some((ends, (hash, key))) = held.field_ends().zip(key_in(record_key)) {
                totals.add_field_end((ends.first_ms, hash));
                assert!(self.records.contains_key(&field_end_record((ends.first_ms, hash), key)), "{after}");
            }
            let outside = shape.elements().map_or((0, 0), |elements| (elements.bytes, elements.count));
            totals.add(bytes + outside.0, outside.1, end);
            assert!(shape.id <= totals.last_id && (shape.id == 0 || inline.is_empty()), "{after}: {shape:?}");
            let mut elements = spread.remove(&shape.id).unwrap_or_default();
            elements.extend(unpack(&inline).map(|(key, element, _)| (key, element)));
            elements.sort_unstable();
            assert_eq!(misfit(held.kind, shape, &elements), None, "{after}: {record_key:?} has {shape:?}");
        }
        let indexed_count = self.records.range(field_end_record((0, 0), b"")..).count();
        assert_eq!(indexed_count as u64, totals.with_field_ends, "{after}");
        totals.first_field_end = totals.first_field_end.min(self.totals.first_field_end);
        assert!(spread.is_empty(), "{after}: elements are left without their key");
        assert_eq!(self.totals, Totals { first_end: self.totals.first_end, ..totals }, "{after}");
    }
}

/// What a key says wrongly of its elements, which are in order.
fn misfit(kind: Kind, shape: Shape, elements: &[Element<'_>]) -> Option<&'static str> {
    let (Shape { length, marks, record_count, .. }, count) = (shape, elements.len() as u64);
    let number = |bytes: &[u8]| u64::from_be_bytes(*bytes.first_chunk().unwrap());
    let record = |key: &[u8]| elements[elements.binary_search_by_key(&key, |it| it.0).unwrap()].1;
    let (indexed, page_count) = if kind == Kind::Stream {
        (Vec::new(), groups::checked(shape, elements))
    } else {
        tree::checked(shape, &record)
    };
    let bytes: usize = elements.iter().map(|(key, it)| ELEMENT_PREFIX_BYTES + key.len() + it.len()).sum();
    let elements = &elements[..(count - page_count) as usize];
    if kind == Kind::Hash {
        field_ends::check_hash(shape, elements, &indexed);
    }
    let keys = || elements.iter().map(|(key, _)| *key);
    let positions =
        indexed.iter().flat_map(|(key, count)| (number(key)..).step_by(1 << 16).take(*count as usize));
    let order: Vec<&[u8]> = match kind {
        Kind::SortedSet => {
            let cut = indexed.iter().map(|(key, _)| &key[..key.len().min(8 + 1_024 + 16)]);
            cut.chain(keys().skip(length as usize).map(|key| &key[1..])).collect()
        }
        _ => Vec::new(),
    };
    let is_within_marks = match kind {
        Kind::List if marks[2] == 0 => keys().map(number).eq((marks[0]..=marks[1]).step_by(1 << 16)),
        Kind::List => keys().all(|key| (marks[0]..=marks[1]).contains(&number(key))),
        Kind::Stream => {
            keys().all(|key| (&marks[2..4]..=&marks[..2]).contains(&&[number(key), number(&key[8..])][..]))
        }
        Kind::SortedSet => order.iter().all(|key| (marks[0]..=marks[1]).contains(&number(key))),
        _ => true,
    };
    // The score is at the end of a member's record, also behind a long name.
    let is_ordered = |(key, element): &Element<'_>| {
        let twin = [&element[element.len() - 8..], &key[5..]].concat();
        order.binary_search(&&twin[..]).is_ok()
    };
    Some(match () {
        () if count != record_count => "the number of records",
        () if kind == Kind::Chunked => return (count > length.div_ceil(2 << 10)).then_some("the chunks"),
        () if length as usize != if kind == Kind::SortedSet { order.len() } else { elements.len() } => {
            "the length"
        }
        () if kind == Kind::List && !positions.eq(keys().map(number).take(marks[3] as usize)) => "the runs",
        () if length == 0 && kind != Kind::Stream => "it is empty",
        () if elements.windows(2).any(|pair| pair[0].0 == pair[1].0) => "a key is there twice",
        // The size of a range that was removed is an estimate.
        () if shape.id == 0 && (bytes as u64 != shape.bytes || count > 128) => "the size",
        () if !is_within_marks => "the marks",
        () if kind == Kind::SortedSet && !elements[..length as usize].iter().all(is_ordered) => {
            "the order of scores"
        }
        () => return None,
    })
}

/// Words are parted by spaces, and `x*3` stands for `xxx`.
fn command_of(line: &str) -> Command {
    let repeated = |word: &str| Some("x".repeat(word.strip_prefix("x*")?.parse().ok()?));
    let words: Vec<Bytes> =
        line.split(' ').map(|word| repeated(word).unwrap_or(word.into()).into()).collect();
    Call::with(Definition::named(&words[0]).expect(line), &words[1..]).into()
}

fn is_error(response: &Response) -> bool {
    response.as_error().is_some()
}

/// Commands, and forms of their arguments. `K` is a key, `M` a member or value, `N` a count, `I` an index, `S` a score, `B` a bound of
/// scores, `L` one of members, and `D` the id of an entry. `a/b` is either word.
const FORMS: &[(&str, &str)] = &[
    ("hlen hkeys hvals hgetall llen scard smembers zcard xlen .dump", "K"),
    ("hget hstrlen hexists sismember zscore", "K M"),
    ("hmget hdel lpush rpush lpushx rpushx sadd srem smismember zrem zmscore", "K M|K M M M"),
    ("hset hmset", "K M M|K M M M M"),
    ("hsetnx", "K M M"),
    ("hincrby hincrbyfloat", "K M I"),
    ("hrandfield", "K|K I|K I withvalues"),
    ("hscan sscan zscan", "K N|K N match 1* count N"),
    ("hexpire hpexpire hexpireat hpexpireat", "K N fields 3 M M M|K N nx/xx/gt/lt fields 1 M"),
    ("httl hpttl hexpiretime hpexpiretime hpersist", "K fields 2 M M"),
    (
        "hsetex",
        "K fields 2 M M M M|K fnx/fxx/nx/xx/keepttl fields 1 M M|K ex/px/exat/pxat N fields 2 M M M M",
    ),
    ("hgetex", "K fields 2 M M|K persist fields 2 M M|K ex/px/exat/pxat N fields 3 M M M"),
    ("hgetdel", "K fields 1 M|K fields 3 M M M"),
    ("msetex", "1 K M|2 K M K M nx/xx/keepttl|2 K M K M ex/px/exat/pxat N"),
    ("delex", "K|K ifeq/ifne M|K ifdeq/ifdne 0123456789abcdef"),
    ("delifeq", "K M|lock me"),
    ("digest .probe .fence", "K"),
    ("lpop rpop spop zpopmin zpopmax", "K|K N"),
    ("lrange ltrim zremrangebyrank", "K I I"),
    ("lindex", "K I"),
    ("lset lrem", "K I M"),
    ("linsert", "K before/after M M"),
    ("lpos", "K M|K M rank I count N maxlen N"),
    ("lmove", "K K left/right left/right"),
    ("blmove", "K K left/right left/right N"),
    ("rpoplpush", "K K"),
    ("brpoplpush blpop brpop bzpopmin bzpopmax", "K K N"),
    ("lmpop", "2 K K left/right count N"),
    ("blmpop", "N 2 K K left/right count N"),
    ("smove", "K K M"),
    ("srandmember", "K|K I"),
    ("sinter sunion sdiff sinterstore sunionstore sdiffstore .peek", "K K|K K K"),
    ("sintercard zintercard", "2 K K|2 K K limit N"),
    ("zadd", "K S M S M|K nx/xx/gt/lt/ch/incr S M"),
    ("zincrby", "K S M"),
    ("zrank zrevrank", "K M|K M withscore"),
    ("zrandmember", "K|K I|K I withscores"),
    ("zmpop", "2 K K min/max count N"),
    ("bzmpop", "N 2 K K min/max count N"),
    ("zrange", "K I I|K I I rev withscores|K B B byscore limit I I|K L L bylex rev"),
    ("zrangestore", "K K I I|K K B B byscore limit N I|K K L L bylex"),
    ("zrevrange", "K I I|K I I withscores"),
    ("zrangebyscore zrevrangebyscore", "K B B|K B B withscores limit I I"),
    ("zrangebylex zrevrangebylex", "K L L|K L L limit I I"),
    ("zcount zremrangebyscore", "K B B"),
    ("zlexcount zremrangebylex", "K L L"),
    ("zunion zinter", "2 K K|2 K K weights S S aggregate sum/min/max withscores"),
    ("zdiff", "2 K K|2 K K withscores"),
    ("zunionstore zinterstore", "K 2 K K|K 2 K K weights S S aggregate sum/min/max"),
    ("zdiffstore", "K 2 K K"),
    ("xadd", "K * M M|K D M M|K nomkstream maxlen N * M M|K minid ~ D limit N * M M"),
    ("xrange xrevrange", "K -/+ -/+|K D D count N"),
    ("xread", "streams K D|count N block N streams K K D $/+"),
    ("xtrim", "K maxlen N|K minid D|K maxlen ~ N limit N"),
    ("xdel", "K D D"),
    ("xsetid", "K D|K D entriesadded N maxdeletedid D"),
    ("xgroup|create", "word K g/h D|word K M $ mkstream entriesread N"),
    ("xgroup|setid", "word K g 0|word K g D entriesread N"),
    ("xgroup|destroy xinfo|consumers", "word K g/h"),
    ("xgroup|createconsumer xgroup|delconsumer", "word K g ann/bob|word K g M"),
    ("xreadgroup", "group g M count N streams K >|group g ann block N noack streams K K 0/> D"),
    (".unread", "g K K"),
    ("xack", "K g D D"),
    ("xclaim", "K g bob 0 D D|K g M N D force justid idle/time/retrycount N lastid D"),
    ("xautoclaim", "K g bob 0 D|K g M 0 - count N justid"),
    ("xpending", "K g|K g - + N|K g idle N D D N ann"),
    ("xinfo|groups", "word K"),
    ("xinfo|stream", "word K|word K full count N"),
    ("setbit", "K N 0/1"),
    ("bitfield", "K overflow wrap/sat/fail incrby i5/u63/i64 N I|K set u8/i64 N I get i16 N"),
    ("bitop", "and/or/xor K K K|not K K"),
    ("pfadd geopos geohash", "K|K M M"),
    ("pfcount pfmerge", "K|K K"),
    ("geoadd", "K S S M|K nx/xx/ch 1 2 M"),
    ("geodist", "K M M|K M M km"),
    ("geosearch", "K frommember M byradius S km withcoord|K fromlonlat S S bybox S S mi count N any"),
    ("geosearchstore", "K K fromlonlat -180 -85 byradius S km desc/storedist"),
    ("georadius georadius_ro", "K -180 -85 S km withdist|K -180 -85 S km store/storedist K"),
    ("georadiusbymember georadiusbymember_ro", "K M 9 km|K M S m withhash count N|K M S m store/storedist K"),
    ("sort sort_ro", "K alpha/desc limit I I|K by nosort/*/*->f limit N I get #/* desc store K"),
    (".keys .fewkeys", "*/s*"),
    (".scan", "N|0 match *e count N type list/string"),
    (".dbsize .randomkey", ""),
    (".flush", "|async/sync"),
    ("bitfield_ro", "K get u8/i64 N"),
    ("get .get getdel incr decr strlen type ttl pttl expiretime pexpiretime persist .version kv.del", "K"),
    ("set .put", "K M|K M nx/xx/get/keepttl|K M ex/px/exat/pxat N get|K M ifeq/ifne M"),
    ("setex psetex", "K N M"),
    ("setnx getset append", "K M"),
    ("getex", "K|K persist|K ex/px/exat/pxat N"),
    ("incrby decrby incrbyfloat getbit", "K I"),
    ("setrange", "K N M"),
    ("mget del unlink exists touch", "K|K K K"),
    ("mset msetnx", "K M|K M K M"),
    ("getrange substr", "K I I"),
    ("bitcount", "K|K I I bit/byte"),
    ("bitpos", "K 0/1|K 0/1 I I bit/byte"),
    ("expire pexpire expireat pexpireat", "K I|K N nx/xx/gt/lt"),
    ("rename renamenx", "K K"),
    ("copy", "K K|K K replace db 0"),
    ("object|encoding memory|usage", "word K"),
    ("kv.get", "K|K r 1 withcontext"),
    ("kv.put", "K M|K M w 1 ttl N"),
    ("kv.cas", "K 0 M"),
    // The version of the fourth write, which the key `small` has at first.
    (".delete", "K 0000000000000000000000000000000003"),
    // The record of a key with the string `v`.
    (".restore", "K \x03\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01v"),
    (".page", "K M N"),
    (".index", "K N"),
    (".load", "K list/set N 0  1 M 1 M|K hash/zset 0 0  2 S M|K stream 0 0 D 3 D M M"),
];
const ODD_WORDS: &str = " 0 -1 1.5 nan inf -inf 1e400 ( [ * - + $ #3 count limit streams 4294967296 9223372036854775807 \
    -9223372036854775807 -9223372036854775808 18446744073709551615 18446744073709551615-18446744073709551615 x*1025";
/// The type for which each of the first [`TABLES`] is tried.
const KINDS: [Kind; 9] = [
    Kind::String,
    Kind::Hash,
    Kind::List,
    Kind::Set,
    Kind::SortedSet,
    Kind::Stream,
    Kind::List,
    Kind::Chunked,
    Kind::Chunked,
];

fn any<'a>(random: &mut Random, words: &'a str, separator: char) -> &'a str {
    random.pick(&words.split(separator).collect::<Vec<_>>()).unwrap()
}

fn draw_word(random: &mut Random, form: &str) -> String {
    let bound = [4, 4, 140, 1_200][random.below(4) as usize];
    let number = random.below(bound);
    match form {
        "K" => any(random, "small small edge edge large large other new", ' ').into(),
        "M" if random.chance(1, 12) => any(random, " x*1024 x*1025 x*2100", ' ').into(),
        "M" | "N" => number.to_string(),
        "I" => format!("{}{}", any(random, " -", ' '), number + 1),
        "S" | "B" if random.chance(1, 5) => any(random, "inf -inf -0 0.5", ' ').into(),
        "S" => number.to_string(),
        "B" => format!("{}{number}", any(random, " (", ' ')),
        "L" if random.chance(1, 3) => any(random, "- +", ' ').into(),
        "L" => format!("{}{number}", any(random, "[ (", ' ')),
        "D" => format!("{number}-1"),
        words => any(random, words, '/').into(),
    }
}

/// A command line. One in four is malformed: words are missing, added or odd.
fn draw_line(random: &mut Random, name: &str) -> String {
    let (_, forms) = FORMS.iter().find(|(names, _)| names.split(' ').any(|it| it == name)).expect(name);
    let mut words: Vec<String> =
        any(random, forms, '|').split_terminator(' ').map(|form| draw_word(random, form)).collect();
    while random.chance(1, 4) {
        let (at, odd) = (random.below(words.len() as u64 + 1) as usize, any(random, ODD_WORDS, ' ').into());
        match random.below(4) {
            0 => words.truncate(at),
            1 => words.insert(at, odd),
            _ => words.get_mut(at).into_iter().for_each(|word| word.clone_from(&odd)),
        }
    }
    words.insert(0, name.into());
    words.join(" ")
}

/// All calls but those of the copier, whose arguments are stored records. `tests/copying.rs` tries those.
fn drawn_definitions() -> impl Iterator<Item = &'static Definition> {
    Definition::all()
        .filter(|definition| super::copying::COMMANDS.iter().all(|it| it.name != definition.name))
}

/// Keys of one type on both sides of the inline limit, a key of another type, and commands that are mostly of the first type.
fn draw_run(seed: u64) -> (Partition, Vec<String>) {
    let (random, mut partition, table) = (
        &mut Random::new(seed),
        Partition { agreed_ms: Some(1), ..Partition::default() },
        seed as usize % KINDS.len(),
    );
    let (kind, all) = (KINDS[table], drawn_definitions().collect::<Vec<_>>());
    partition.fill(kind, "small", 0..4);
    partition.fill(kind, "edge", 0..if kind == Kind::SortedSet { 64 } else { 128 });
    partition.fill(kind, "large", 0..if random.chance(1, 4) { REMOVED_ONE_BY_ONE + 200 } else { 140 });
    partition.fill(*random.pick(&KINDS).unwrap(), "other", 0..if random.chance(1, 2) { 3 } else { 130 });
    if kind == Kind::Stream {
        [("small", 2), ("large", 600)].into_iter().for_each(|(key, count)| partition.deliver(key, count));
    }
    let line = |_| match random.below(40) {
        0 => format!("del {}", draw_word(random, "K")),
        1 => format!("rename {} {}", draw_word(random, "K"), draw_word(random, "K")),
        2 => format!("copy {} {} replace", draw_word(random, "K"), draw_word(random, "K")),
        3..6 if kind == Kind::SortedSet => {
            let name = random.pick(super::geo::COMMANDS).unwrap().name;
            draw_line(random, name)
        }
        choice => {
            let definition =
                if choice < 10 { random.pick(&all).copied() } else { random.pick(TABLES[table]) };
            draw_line(random, definition.unwrap().name)
        }
    };
    (partition, ["set lock me".into()].into_iter().chain((0..60).map(line)).collect())
}

/// What the server and the journal ask a call before they run it.
fn look_at(call: &Call, partition: &Partition) {
    let mut bytes = Vec::new();
    call.encode(&mut Writer(&mut bytes));
    assert_eq!(Call::decode(&mut Reader::new(&bytes)).as_ref(), Ok(call));
    partition.records.iter().take(4).for_each(|(_, record)| call.for_each_wanted(record, &mut |_| ()));
    match call.waiting() {
        Some(waiting) if waiting.kind == Kind::Stream => drop(call.after_ids(&[Bytes::from_static(b"1-1")])),
        Some(waiting) if waiting.key_count > 1 => {
            let first = [call.key().unwrap().clone()];
            assert!(call.over(&first).keys().eq(&first));
        }
        _ => {}
    }
    drop((call.available(1), call.part(0), call.needs_time()));
}

#[test]
fn any_arguments_leave_the_records_consistent() {
    let mut idle: BTreeSet<&str> = drawn_definitions().map(|definition| definition.name).collect();
    for seed in 0..360 {
        let (mut partition, lines) = draw_run(seed);
        for line in lines {
            let (command, after) = (command_of(&line), format!("seed {seed}, `{line}`"));
            let call = command.call().unwrap().clone();
            look_at(&call, &partition);
            let Step { responses, written_count, .. } = partition.step(&[command]);
            let is_done = match &responses[0] {
                Ok(response) => !is_error(response),
                Err(Stop::TooLarge | Stop::AnswerTooLarge(_)) => false,
                Err(stop) => panic!("{after}: {stop:?}"),
            };
            let only_reads = call.effect == Effect::Reads;
            let wrong = call.wrong_argument(KeyspaceId(0), 1);
            assert!(
                wrong.is_none_or(|wrong| responses == [Ok(wrong)]),
                "{after} is judged otherwise when it is queued"
            );
            if written_count > 0 {
                assert!(is_done && !only_reads, "{after} has written");
                partition.check(&after);
            }
            if is_done
                && (only_reads || written_count > 0 || [".index", ".fence"].contains(&call.definition.name))
            {
                idle.remove(call.definition.name);
            }
        }
    }
    assert!(idle.is_empty(), "these never had arguments that work: {idle:?}");
}

#[test]
fn commands_in_one_step_do_what_they_do_in_a_step_each() {
    for seed in 1_000..1_060 {
        let (mut apart, mut lines) = draw_run(seed);
        // Each draft has its own dice.
        lines.retain(|line| !line.contains("rand") && !line.starts_with("spop"));
        let (mut together, commands) =
            (apart.clone(), lines.iter().map(|line| command_of(line)).collect::<Vec<_>>());
        for (line, response) in lines.iter().zip(together.step(&commands).responses) {
            assert_eq!(apart.step(&[command_of(line)]).responses, [response], "seed {seed}, `{line}`");
        }
        assert!(apart == together, "seed {seed}");
    }
}

#[test]
fn a_large_collection_replaces_the_elements_of_a_hidden_key() {
    let mut partition = Partition { agreed_ms: Some(1_000), ..Partition::default() };
    partition.run("rpush list x*2100");
    partition.run("pexpire list 10");
    partition.agreed_ms = Some(2_000);
    assert_eq!(partition.run("rpush list x*2100").responses, [Ok(Response::Integer(1))]);
    partition.check("the second push");
}

#[test]
fn bits_are_counted_and_found_as_in_redis() {
    let mut partition = Partition::default();
    for line in ["set text foobar", "bitfield ones set u16 0 65535", "setbit few 11 1", "set four xxxx"] {
        partition.run(line);
    }
    for (line, answer) in [
        ("getbit few 11", 1),
        ("getbit few 10", 0),
        ("getbit few 4000000000", 0),
        ("bitcount text", 26),
        ("bitcount text 1 1", 6),
        ("bitcount text 5 30 bit", 17),
        ("bitcount ones 5 30 bit", 11),
        ("bitcount ones -100 -2", 8),
        ("bitcount ones 1 0", 0),
        ("bitcount four -6 -7", 0),
        ("bitcount none", 0),
        ("bitpos ones 0", 16),
        ("bitpos ones 0 0", 16),
        ("bitpos ones 0 0 -1", -1),
        ("bitpos ones 0 5", -1),
        ("bitpos few 1 0 -1 bit", 11),
        ("bitpos few 1 12 -1 bit", -1),
        ("bitpos none 1", -1),
        ("bitpos none 0", 0),
    ] {
        assert_eq!(partition.run(line).responses, [Ok(Response::Integer(answer))], "{line}");
    }
}

#[test]
fn a_deletion_answers_as_if_a_hidden_key_were_absent_and_acts_as_if_it_were_there() {
    for (kind, line) in [
        (Kind::String, "unlink k"),
        (Kind::String, "getdel k"),
        (Kind::String, "getex k pxat 5"),
        (Kind::Hash, "expire k 0"),
        (Kind::Hash, "pexpireat k 5 xx"),
        (Kind::Hash, "hdel k 1"),
        (Kind::Set, "srem k 1"),
        (Kind::List, "lrem k 0 1"),
        (Kind::List, "ltrim k 1 -1"),
        (Kind::SortedSet, "zrem k 1"),
        (Kind::SortedSet, "zremrangebyscore k 0 5"),
        (Kind::Stream, "xdel k 1-1"),
        (Kind::Stream, "xtrim k maxlen 1"),
    ] {
        let mut absent = Partition { agreed_ms: Some(10), ..Partition::default() };
        let mut there = absent.clone();
        there.fill(kind, "k", 0..300);
        there.run("pexpireat k 100");
        let mut hidden = Partition { agreed_ms: Some(200), ..there.clone() };
        for harmless in ["expire k 50", "pexpireat k 150", "expire k 0 nx", "persist k", "lpop k"] {
            hidden.run(harmless);
            assert_eq!(hidden.records, there.records, "{harmless}");
        }
        assert_eq!(hidden.run(line).responses, absent.run(line).responses, "{line}");
        assert!(there.run(line).written_count > 0, "{line}");
        assert_eq!((hidden.records, hidden.totals), (there.records, there.totals), "{line}");
    }
}

#[test]
fn a_watch_of_a_hidden_key_holds_until_the_key_is_written() {
    let time = Time { agreed_ms: Some(200), ..Time::UNKNOWN };
    let mut hidden = Partition { agreed_ms: Some(10), ..Partition::default() };
    hidden.run("set k 1 pxat 100");
    hidden.agreed_ms = time.agreed_ms;
    let watch = Watch::of(&mut Draft::new(&mut &hidden.records, hidden.totals, time), b"k").unwrap();
    assert_matches!(watch, Watch::Expired(_), "{watch:?}");
    for (lines, holds) in [
        (&["get k", "set other 1"][..], true),
        (&["set k 2"], false),
        (&["set k 2", "pexpireat k 150"], false),
        (&["set k 2", "unlink k"], false),
    ] {
        let mut partition = hidden.clone();
        lines.iter().for_each(|line| drop(partition.run(line)));
        let mut records = &partition.records;
        let mut draft = Draft::new(&mut records, partition.totals, time);
        assert_eq!(watch.holds(&mut draft, b"k"), Ok(holds), "{lines:?}");
    }
}

#[test]
fn an_end_that_does_not_fit_is_refused() {
    let put = |line| command_of(line).call().unwrap().available(1_000);
    let ending = |at_ms| Ok(Some(Available::Put("v".into(), Expiry::AfterSpan(at_ms), None)));
    assert_eq!([put("set k v ex 2"), put("psetex k 1 v")], [ending(3_000), ending(1_001)]);
    assert_eq!(put("pexpireat k -5"), Ok(Some(Available::Expire(Expiry::At(0), ExpireWhen::Always))));
    for line in [
        "set k v px 0",
        "expire k 9223372036854775807",
        "kv.put k v ttl 0",
        "kv.put k v ttl 9223372036854775807",
    ] {
        assert!(put(line).is_err(), "{line}");
    }
}

/// Hex digits, with `78*3` for three bytes `78` if there are many.
fn hex(bytes: &[u8]) -> String {
    let digits = |run: &[u8]| match run.len() {
        ..16 => format!("{:02x}", run[0]).repeat(run.len()),
        count => format!(" {:02x}*{count} ", run[0]),
    };
    bytes.chunk_by(|one, other| one == other).map(digits).collect::<String>().trim().into()
}

/// These bytes are on disks, so they must never change. Each line is a command, and the indented lines are all records after it.
const GOLDEN: &str = "\
rpush l a b
  0184f5e9356c = 0302 00*17 2f0202808080808080808080018080848080808080800102240008800000000000000001610880000000000100000162;
rpush l x*2100
  0184f5e9356c = 0302 00*16 011a0302808080808080808080018080888080808080800103e91001;
  0200000000000000018000000000000000 = 61;
  0200000000000000018000000000010000 = 62;
  0200000000000000018000000000020000 = 78*2100;
hset h f v
  010cc14f5c68 = 0308 00*17 0e01000110000600e3c9c6a4660176;
hset h g x*2100
  010cc14f5c68 = 0308 00*16 0106020002d31001;
  02000000000000000100bbc1696e67 = 78*2100;
  02000000000000000100e3c9c6a466 = 76;
sadd s m
  011869dba973 = 0304 00*17 0d0100010f00060016064fc16d00;
sadd s x*2100
  011869dba973 = 0304 00*16 0106020002e31801;
  0200000000000000010016064fc16d = ;
  02000000000000000100af44f92e 78*1024 73c75133a7921bd189faeea85ea5bd3d = b410 78*2100;
zadd z 1.5 m
  01bddd55c57a = 0306 00*17 35010280808080808080fcbf0180808080808080fcbf01022a00060016064fc16d08bff80000000000000a01bff80000000000006d00;
zadd z -2 x*2100
  01bddd55c57a = 0306 00*16 011b0204ffffffffffffffff3f80808080808080fcbf01000203a72101;
  0200000000000000010016064fc16d = bff8000000000000;
  02000000000000000100af44f92e 78*1024 73c75133a7921bd189faeea85ea5bd3d = b410 78*2100 3fffffffffffffff;
  020000000000000001ff = 9c083fffffffffffffff 78*1024 73c75133a7921bd189faeea85ea5bd3daf44f92e0109bff80000000000006d01;
setrange t 1 a
  017b7b20dd74 = 03 00*18 020061;
setrange t 8191 bc
  017b7b20dd74 = 030c 00*16 010781400003aa1001;
  02000000000000000100000000 = 0061;
  02000000000000000100000003 = 00*2047 62;
  02000000000000000100000004 = 63;
rpush l a b c
  0184f5e9356c = 0302 00*17 3a03028080808080808080800180808880808080808001033600088000000000000000016108800000000001000001620880000000000200000163;
linsert l after a x*2100
  0184f5e9356c = 0302 00*16 011c04048080808080808080800180808880808080808001010405a31101;
  0200000000000000018000000000000000 = 61;
  0200000000000000018000000000008000 = 78*2100;
  0200000000000000018000000000010000 = 62;
  0200000000000000018000000000020000 = 63;
  020000000000000001ff = 088000000000000000010880000000000080000108800000000001000002;
xadd x 5-6 f v
  01c45aeee578 = 030a 00*17 1f010405060506011d0010000000000000000500000000000000060401660176;
xadd x 7-8 g x*2100
  01c45aeee578 = 030a 00*16 010a02040708050602ee1001;
  02000000000000000100000000000000050000000000000006 = 01660176;
  02000000000000000100000000000000070000000000000008 = 0167b410 78*2100;
";

#[test]
fn the_records_of_each_type_keep_their_bytes() {
    let (mut partition, mut text) = (Partition::default(), String::new());
    for (at, line) in GOLDEN.lines().filter(|line| !line.starts_with(' ')).enumerate() {
        // The first command of a type leaves it inline, and the second one spreads it.
        if at % 2 == 0 {
            partition = Partition::default();
        }
        partition.run(line);
        text += &format!("{line}\n");
        text.extend(
            partition.records.iter().map(|(key, record)| format!("  {} = {};\n", hex(key), hex(record))),
        );
    }
    assert!(text == GOLDEN, "the records are:\n{text}");
}

#[test]
fn a_change_reads_and_writes_no_more_records_in_a_larger_collection() {
    let lines = [
        "rpush list a",
        "lpush list a",
        "lpop list",
        "rpop list",
        "linsert list after 1 a",
        "lpop list",
        "rpop list",
        "zadd zset 7 a",
        "zpopmin zset",
        "zpopmax zset",
        "hset hash a b",
        "hset hash 7 b",
        "sadd set a",
        "xadd stream * a b",
        "rename hash new",
        "del list",
        "del zset",
        "del new",
        "del set",
    ];
    let costs = |length| {
        let mut partition = Partition::default();
        KINDS[1..6].iter().for_each(|kind| partition.fill(*kind, kind.name(), 0..length));
        lines.map(|line| {
            let Step { read_count, written_count, .. } = partition.run(line);
            (line, read_count, written_count)
        })
    };
    // The trees have the same height at both sizes. Each further level would cost a page.
    let (small, large) = (costs(3 * REMOVED_ONE_BY_ONE), costs(12 * REMOVED_ONE_BY_ONE));
    assert_eq!(small, large);
    assert!(large.iter().all(|(_, read, written)| *read <= 20 && (1..=6).contains(written)), "{large:?}");
}
