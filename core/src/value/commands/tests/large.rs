//! Trees and chunks against their naive twins: the walks of format 2, and a string in one record.

use super::*;
use crate::value::commands::named::{NAME_BYTES_MAX, element_of, name_in};
use crate::value::element_record;

impl Partition {
    /// Rewrites all lists and sorted sets as format 2 has them.
    pub(super) fn drop_trees(&mut self) {
        for (record_key, record) in self.records.clone().into_iter().filter(|it| key_in(&it.0).is_some()) {
            let held = Held::of_record(&record).unwrap();
            let Some(old) = held
                .shape()
                .filter(|it| it.indexed_count() > 0 && matches!(held.kind, Kind::List | Kind::SortedSet))
            else {
                continue;
            };
            let own = |record_key: &Bytes| {
                element_in(record_key).filter(|it| it.0 == old.id).map(|it| record_key.slice_ref(it.1))
            };
            self.records.retain(|record_key, _| own(record_key).is_none_or(|key| key[0] != PAGE_MARK));
            for (key, element) in self.records.clone().into_iter().filter_map(|it| Some((own(&it.0)?, it.1)))
            {
                if held.kind == Kind::SortedSet && key[0] == 0 {
                    let (member, score) = name_in((key.clone(), element)).unwrap();
                    let record_key = element_record(old.id, &[&[1], &score[..], &key[5..]].concat());
                    self.records.insert(record_key, element_of(&member, &[]).to_vec().into());
                }
            }
            let mut shape = Shape { record_count: self.records.keys().filter_map(own).count() as u64, ..old };
            shape.marks[3..].fill(0);
            let new = Held { bytes: shape.encode(&[]), ..held }.to_record();
            self.totals.elements = self.totals.elements + shape.record_count - old.record_count;
            self.totals.bytes = self.totals.bytes + new.len() as u64 - record.len() as u64;
            self.records.insert(record_key, new);
        }
    }
    pub(super) fn answer(&mut self, line: &str) -> Result<Response, Stop> {
        self.step(&[command_of(line)]).responses.remove(0)
    }
    /// A list in which each element of `numbers` is a run.
    fn fill_with_holes(&mut self, key: &str, numbers: Range<u64>) {
        self.run(&format!(
            "rpush {key}{}",
            numbers.map(|number| format!(" {number} hole")).collect::<String>()
        ));
        self.run(&format!("lrem {key} 0 hole"));
    }
}

#[test]
fn commands_answer_the_same_with_a_tree_with_a_part_of_one_and_without() {
    for seed in (2_000..2_360).filter(|seed| [2, 4].contains(&(seed % KINDS.len() as u64))) {
        let ((mut whole, lines), random) = (draw_run(seed), &mut Random::new(seed));
        let has_lists = whole.answer("llen large").is_ok_and(|it| !is_error(&it));
        // These show how a value is stored.
        let left_out = &["memory", ".get", ".dump", ".index", ".page"][..4 + usize::from(has_lists)];
        if has_lists {
            whole.fill_with_holes("large", 0..random.between(1, 400));
        }
        let (mut none, mut part) = (whole.clone(), whole.clone());
        part.drop_trees();
        for line in lines.iter().filter(|line| !left_out.iter().any(|it| line.starts_with(it))) {
            none.drop_trees();
            part.step(&[command_of(&format!(".index large {}", 1 + random.below(20)))]);
            let (expected, after) = (none.answer(line), format!("seed {seed}, `{line}`"));
            for other in [&mut whole, &mut part] {
                assert_eq!(other.answer(line), expected, "{after}");
                other.check(&after);
            }
        }
    }
}

#[test]
fn a_deep_tree_grows_and_shrinks_in_any_order() {
    let (mut partition, random, mut scores) = (Partition::default(), &mut Random::new(1), BTreeMap::new());
    for round in 0..300 {
        // Long members with one beginning make pages with few entries.
        let member = |number: u64| {
            format!("{}{number}", "m".repeat([0, 150, 150, NAME_BYTES_MAX - 4][number as usize % 4]))
        };
        let members: Vec<String> = (0..random.between(1, 60)).map(|_| member(random.below(1_500))).collect();
        let mut line = String::from(if random.chance(round, 300) { "zrem z" } else { "zadd z" });
        for member in members {
            scores.remove(&member);
            if line.starts_with("zadd") {
                line += &format!(" {}", scores.entry(member.clone()).or_insert(random.below(3)));
            }
            line += &format!(" {member}");
        }
        partition.run(&line);
        partition.check(&format!("round {round}"));
        let order: BTreeSet<_> = scores.iter().map(|(member, score)| (score, member)).collect();
        for (rank, (_, member)) in order.iter().enumerate().step_by(97) {
            assert_eq!(partition.answer(&format!("zrank z {member}")), Ok(Response::Integer(rank as i64)));
        }
    }
}

#[test]
fn a_position_takes_a_few_records_whatever_has_changed_before() {
    let mut partition = Partition::default();
    partition.fill(Kind::SortedSet, "z", 0..20_000);
    partition.fill_with_holes("l", 0..20_000);
    partition.drop_trees();
    assert!(partition.run("zrank z 10000").read_count > 10_000);
    let versions = ["z", "l"].map(|key| partition.answer(&format!(".version {key}")));
    for key in ["z", "l"] {
        while partition.answer(&format!(".index {key} 2000")) == Ok(Response::Integer(1)) {}
    }
    assert_eq!(["z", "l"].map(|key| partition.answer(&format!(".version {key}"))), versions);
    partition.check("the conversion");
    for line in [
        "zrank z 10000",
        "zrevrange z 10000 10009",
        "zcount z 100 9000",
        "zrangebyscore z 5 inf limit 9000 3",
        "zadd z 7 10000",
        "lindex l 10000",
        "lset l -9000 a",
        "lrange l 10000 10003",
    ] {
        let Step { read_count, written_count, .. } = partition.run(line);
        assert!(read_count <= 16 && written_count <= 10, "{line}: {read_count}, {written_count}");
    }
    // So many runs go with their whole tree.
    assert!(partition.run("ltrim l 15000 -1").written_count <= 3);
    assert_eq!(partition.answer("lpos l 15007"), Ok(Response::Integer(7)));
    partition.check("the trim");
}

#[test]
fn a_chunked_string_reads_as_the_same_bytes_in_one_record() {
    let (random, mut bytes) = (&mut Random::new(3), Vec::new());
    let (mut chunked, mut whole) = (Partition::default(), Partition::default());
    for round in 0..400 {
        let offset = if random.chance(1, 2) { random.below(50_000) } else { 2_048 * random.between(1, 9) - 1 }
            as usize;
        let (line, offset, part) = match (random.below(12), random.between(1, 3_000) as usize) {
            (0, count) => {
                bytes.clear();
                (format!("set k x*{}", 4 * count), 0, b"x".repeat(4 * count))
            }
            (1, count) if bytes.len() < 60_000 => {
                (format!("append k x*{count}"), bytes.len(), b"x".repeat(count))
            }
            (..5, count) => (format!("setrange k {offset} x*{count}"), offset, b"x".repeat(count)),
            (_, number) => (
                format!("bitfield k set u16 {} {number}", 8 * offset),
                offset,
                (number as u16).to_be_bytes().into(),
            ),
        };
        let was_chunked = chunked.totals.elements > 0 && !line.starts_with("set ");
        assert!(chunked.run(&line).written_count <= 4 || !was_chunked, "{line}");
        bytes.resize(bytes.len().max(offset + part.len()), 0);
        bytes[offset..offset + part.len()].copy_from_slice(&part);
        if round % 7 == 0 {
            ["copy k other", "rename other k"].into_iter().for_each(|line| drop(chunked.run(line)));
        }
        chunked.check(&line);
        whole.step(&[Call::of("set", &[b"k", &bytes]).into()]);
        let range = format!("{} {}", random.below(30_000), random.below(60_000));
        let ranged =
            ["getrange k", "bitcount k", "bitpos k 1", "bitpos k 0"].map(|name| format!("{name} {range}"));
        let plain = [
            "get k",
            "mget k none k",
            "kv.get k",
            "strlen k",
            "type k",
            "incr k",
            "llen k",
            ".page k  1",
            ".peek k",
        ];
        for read in plain.into_iter().chain(ranged.iter().map(String::as_str)) {
            assert!(chunked.answer(read) == whole.answer(read), "`{read}` after `{line}`");
        }
    }
}

#[test]
fn a_large_sample_reads_little_more_than_it_takes() {
    let mut partition = Partition::default();
    partition.fill(Kind::Set, "s", 0..20_000);
    assert!(partition.run("spop s 2000").read_count < 4_000);
    assert_eq!(partition.answer("scard s"), Ok(Response::Integer(18_000)));
    partition.check("the pop");
}
