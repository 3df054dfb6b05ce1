//! HyperLogLogs, geo searches, `SORT`, `BITOP` and the listing of keys: what they cost, and what a comparison with Redis cannot show.

use super::*;
use crate::base::Micros;
use crate::value::Item;

fn text_of(response: &Result<Response, Stop>) -> String {
    let word = |item| match item {
        Item::Bulk(bytes) | Item::Decimal(bytes) | Item::Error(bytes) => {
            Some(String::from_utf8_lossy(bytes).into_owned())
        }
        Item::Integer(number) => Some(number.to_string()),
        Item::Null => Some("nil".into()),
        _ => None,
    };
    response.as_ref().unwrap().items().filter_map(word).collect::<Vec<_>>().join(" ")
}

impl Partition {
    /// The strings and numbers of the answers of one step. Commands and answers are parted by `; `.
    fn texts(&mut self, lines: &str) -> String {
        let commands: Vec<Command> = lines.split("; ").map(command_of).collect();
        self.step(&commands).responses.iter().map(text_of).collect::<Vec<_>>().join("; ")
    }
}

fn words(count: u32, word: impl Fn(u32) -> String) -> String {
    (0..count).map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn huge_radii_counts_and_patterns_stop_at_the_budget_and_small_ones_do_not() {
    let mut partition = Partition::default();
    partition.run(&format!("geoadd geo {}", words(6_400, |n| format!("{} {} {n}", n % 80, n / 80))));
    partition.run(&format!("pfadd dense {}", words(3_000, |n| n.to_string())));
    partition.fill(Kind::List, "list", 0..6_000);
    partition.texts("rpush few 1 2 3; set x*4000 1; setrange bits 0 x*62000");
    let (pattern, most) = (format!("*{}y", "?".repeat(2_000)), i64::MAX);
    for (small, huge) in [
        ("georadius geo 40 40 200 km", "georadius geo 40 40 inf km count 1".into()),
        ("georadius geo 40 40 inf km count 9 any", format!("georadius geo 40 40 1e308 mi count {most} any")),
        (
            "geosearchstore to geo frommember 99 bybox 300 300 km",
            "geosearchstore to geo frommember 99 bybox 1e9 1e9 km".into(),
        ),
        ("sort list by nosort limit 3000 9 desc", format!("sort list by nosort limit 1 {most}")),
        ("sort geo by nosort limit 3000 9", "sort geo limit 0 1".into()),
        ("sort few by w* get w*->f", format!("sort few{}", " get w*".repeat(400))),
        (
            "sort list by no limit 0 99 get no",
            format!("sort list by no limit 0 99{} store to", " get no".repeat(99)),
        ),
        ("pfcount dense dense", format!("pfcount{}", " dense".repeat(50))),
        ("bitop or to bits bits", format!("bitop or to{}", " bits".repeat(99))),
        (".keys *y", format!(".keys {pattern}")),
        (".scan 0 count 9223372036854775807", format!(".scan 0 match {pattern}")),
    ] {
        let run = |line: &str| {
            let records = &mut &partition.records;
            let mut draft = Draft::new(records, partition.totals, Time::UNKNOWN);
            draft.has_all_keys = true;
            draft.budget.end_at(Micros(500));
            let response = command_of(line).run(&mut draft, None);
            assert!(draft.budget.charged() < Micros(700), "{line}");
            response.map(|response| is_error(&response))
        };
        assert_eq!([run(small), run(&huge)], [Ok(false), Err(Stop::TooLong)], "{small}");
    }
}

#[test]
fn a_new_element_rewrites_one_chunk_of_a_dense_hyperloglog() {
    let mut partition = Partition::default();
    partition.run(&format!("pfadd h {}", words(3_000, |n| n.to_string())));
    assert_eq!(partition.texts("pfadd h a b c; strlen h"), "1; 12304");
    assert_eq!(
        ["pfadd h d", "pfadd h d", "pfcount h"].map(|line| partition.run(line).written_count),
        [2, 0, 0]
    );
    partition.check("the additions");
}

#[test]
fn any_bytes_in_a_hyperloglog_give_a_count_or_an_error_that_changes_nothing() {
    let (mut random, mut codes) = (Random::new(1), BTreeSet::new());
    for round in 0..300 {
        let mut partition = Partition::default();
        let length = [random.below(30), 18, 12_304, 40_000][round % 4] as usize;
        let filler = random.chance(1, 2).then(|| *random.pick(&[0, 0x7f, 0xff]).unwrap());
        let head = [&b"HYLL"[..], &[random.below(3) as u8]].concat();
        let body = core::iter::repeat_with(|| filler.unwrap_or(random.next_u64() as u8));
        let bytes: Vec<u8> = head.into_iter().chain(body).take(length).collect();
        partition.step(&[Call::of("append", &[b"h", &bytes]).into()]);
        for line in ["pfcount h", "pfcount none h", "pfmerge to h", "pfadd h a b"] {
            let step = partition.step(&[command_of(line)]);
            let error = step.responses[0].as_ref().unwrap().as_error();
            assert!(error.is_none() || step.written_count == 0, "{line}");
            codes.insert(error.map(|text| text[0]));
        }
    }
    assert!(codes.iter().eq(&[None, Some(b'I'), Some(b'W')]), "counts, INVALIDOBJ and WRONGTYPE");
}

#[test]
fn coordinates_have_the_digits_of_redis() {
    let answers = Partition::default().texts("geoadd g 13.361389 38.115556 a 180 0 b; geopos g a b");
    assert_eq!(answers, "2; 13.36138933897018433 38.11555639549629859 180 0.00000126736058093");
}

#[test]
fn sort_reads_chunked_strings_fields_and_its_own_target() {
    let mut partition = Partition::default();
    partition.texts("rpush l 1 2 3; mset w1 9 w2 5; setbit w2 99999 0; hset w3 f v");
    assert_eq!(partition.texts("sort l by w* get # get w*->f"), "3 v 2 nil 1 nil");
    assert_eq!(partition.texts("sort l limit 0 1 get w* get w* store w1; lrange w1 0 -1"), "2; 9 9");
}

#[test]
fn a_listing_sees_the_changes_of_its_step_and_no_expired_key() {
    let mut partition = Partition { agreed_ms: Some(1), ..Partition::default() };
    assert_eq!(partition.texts(".keys *; set a 1 px 5; .keys *; .dbsize"), "; ; a; 1");
    assert_eq!(partition.texts("sadd b 1; .scan 0 type set; .dbsize; del b; .keys *"), "1; 0 b; 2; 1; a");
    partition.agreed_ms = Some(6);
    assert_eq!(partition.texts(".keys *; .scan 0; .dbsize"), "; 0; 0");
}

#[test]
fn a_scan_ends_early_among_deleted_keys_and_misses_none() {
    let mut partition = Partition::default();
    partition.run(&format!("mset {}", words(40_000, |n| format!("{n} v"))));
    let records = &mut &partition.records;
    let mut draft = Draft::new(records, partition.totals, Time::UNKNOWN);
    draft.has_all_keys = true;
    let mut run = |line: String| text_of(&command_of(&line).run(&mut draft, None));
    run(format!("del {}", words(39_995, |n| (n + 5).to_string())));
    let first = run(".scan 0".into());
    let (cursor, keys) = first.split_once(' ').unwrap();
    let all = format!("{} {keys}", run(format!(".scan {cursor}")));
    let mut keys: Vec<&str> = all.strip_prefix("0 ").unwrap().split(' ').collect();
    keys.sort_unstable();
    assert_eq!(keys, ["0", "1", "2", "3", "4"]);
}
