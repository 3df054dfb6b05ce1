//! Fields that expire, against a model in which they simply vanish.

use super::*;
use crate::value::commands::Item;
use crate::value::{Sweeping, Watch};

/// The value and the end of each field.
type Model = BTreeMap<String, (i64, Option<u64>)>;

/// Panics unless the marks and the tree of a hash fit its fields. `indexed` are the keys of the tree.
pub fn check_hash(shape: Shape, fields: &[Element<'_>], indexed: &[(&[u8], u64)]) {
    let key_of = |(key, element): &Element<'_>| {
        let (_, value) =
            super::super::named::name_in((key.to_vec().into(), element.to_vec().into())).unwrap();
        [&value[..8], &(element.len() as u32).to_be_bytes(), key].concat()
    };
    let mut order: Vec<Vec<u8>> = fields.iter().filter(|it| it.0[0] == 1).map(key_of).collect();
    order.sort();
    let end = |key: Option<&Vec<u8>>| key.map_or(0, |key| u64::from_be_bytes(*key.first_chunk().unwrap()));
    assert_eq!(
        shape.marks[..2],
        [end(order.first()), end(order.last().filter(|_| order.len() == fields.len()))]
    );
    assert!(shape.id == 0 || order.iter().map(|key| (&key[..], 1)).eq(indexed.iter().copied()));
}

impl Partition {
    /// Does some work as one step.
    fn at<T>(&mut self, time: Time, work: impl FnOnce(&mut Draft<'_>) -> T) -> (T, Step) {
        let mut records = Counting(&self.records, 0);
        let mut draft = Draft::new(&mut records, self.totals, time);
        (draft.version, draft.seed) = (self.version, time.own_ms);
        let done = work(&mut draft);
        self.version = draft.version;
        let set = draft.finish();
        let written_count = set.removed.len() + set.records().len();
        let step = Step { responses: Vec::new(), read_count: records.1, written_count };
        self.apply(set);
        (done, step)
    }
    /// The numbers and strings in the answer.
    fn words(&mut self, time: Time, line: &str) -> Vec<String> {
        let response = self.at(time, |draft| command_of(line).run(draft, None)).0.expect(line);
        let word = |item| match item {
            Item::Integer(number) => Some(number.to_string()),
            Item::Bulk(text) | Item::Error(text) => Some(String::from_utf8_lossy(text).into()),
            _ => None,
        };
        response.items().filter_map(word).collect()
    }
    /// One step of the sweep, over so many entries of the index.
    fn sweep_fields(&mut self, through_ms: u64, limit: usize) -> Step {
        let from = self.totals.first_field_end;
        let index: Vec<Bytes> =
            self.records.range(field_end_record(from, b"")..).map(|it| it.0.clone()).collect();
        let (entries, next) =
            (&mut index.iter().take(limit).map(|key| (&key[..], &[][..])), index.get(limit));
        let sweeping = Sweeping { from, through_ms, stretch: None, of_fields: true };
        self.at(Time::at(through_ms), |draft| draft.sweep(entries, next.map(|key| &key[..]), sweeping)).1
    }
    /// Has the hash `h` of `count` fields. Those from 2 on end at 100, and the field 1 at 200.
    fn with_expiring(count: u64) -> Partition {
        let mut partition = Partition::default();
        partition.fill(Kind::Hash, "h", 0..count);
        let names: String = (2..count).map(|number| format!(" {number}")).collect();
        partition.words(Time::at(1), &format!("hpexpireat h 100 fields {}{names}", count - 2));
        partition.words(Time::at(1), "hpexpireat h 200 fields 1 1");
        partition
    }
}

/// Draws a command on these fields, and carries it out on the model. Returns it with its answer.
fn draw_change(
    random: &mut Random,
    key: &str,
    model: &mut Model,
    names: &[String],
    now_ms: u64,
) -> (String, Vec<i64>) {
    let (listed, before) = (format!("fields {} {}", names.len(), names.join(" ")), model.len() as i64);
    let mut each = |answer: &dyn Fn(&mut Option<u64>) -> i64| -> Vec<i64> {
        let of_name = |name| {
            let field = model.get_mut(name).filter(|it| it.1.is_none_or(|end| end > now_ms));
            field.map_or(-2, |it| answer(&mut it.1))
        };
        names.iter().map(of_name).collect()
    };
    match random.below(14) {
        0 => (format!("hpersist {key} {listed}"), each(&|end| end.take().map_or(-1, |_| 1))),
        1 => (format!("hpttl {key} {listed}"), each(&|end| end.map_or(-1, |end| (end - now_ms) as i64))),
        2 => {
            names.iter().for_each(|name| _ = model.remove(name));
            (format!("hdel {key} {}", names.join(" ")), [before - model.len() as i64].into())
        }
        3 => {
            let field = model.entry(names[0].clone()).or_default();
            field.0 += 60;
            (format!("hincrby {key} {} 60", names[0]), [field.0].into())
        }
        10 | 11 => {
            let (new, keeps) = (now_ms - 5 + random.below(40), random.chance(1, 3));
            for name in names {
                let old = model.get(name).and_then(|it| it.1);
                model.insert(name.clone(), (8, if keeps { old } else { Some(new) }));
            }
            let end = if keeps { "keepttl".into() } else { format!("pxat {new}") };
            (format!("hsetex {key} {end} fields {} {} 8", names.len(), names.join(" 8 ")), [1].into())
        }
        12 => {
            let new = random.chance(2, 3).then(|| now_ms - 5 + random.below(40));
            let of_name = |name| {
                let field = model.get_mut(name).filter(|it| it.1.is_none_or(|end| end > now_ms))?;
                field.1 = new;
                Some(field.0)
            };
            let end = new.map_or("persist".into(), |new| format!("pxat {new}"));
            (format!("hgetex {key} {end} {listed}"), names.iter().filter_map(of_name).collect())
        }
        13 => {
            let values = names.iter().filter_map(|name| model.remove(name)).map(|it| it.0);
            (format!("hgetdel {key} {listed}"), values.collect())
        }
        4 | 5 => {
            model.extend(names.iter().map(|name| (name.clone(), (7, None))));
            (format!("hset {key} {} 7", names.join(" 7 ")), [model.len() as i64 - before].into())
        }
        _ => {
            let (new, when) = (now_ms - 5 + random.below(40), any(random, "|||nx |xx |gt |lt ", '|'));
            let answers = each(&|end| {
                let old = end.unwrap_or(u64::MAX);
                let refusals = [
                    ("nx ", end.is_some()),
                    ("xx ", end.is_none()),
                    ("gt ", new <= old),
                    ("lt ", new >= old),
                ];
                if refusals.contains(&(when, true)) {
                    return 0;
                }
                *end = Some(new);
                1 + i64::from(new <= now_ms)
            });
            (format!("hpexpireat {key} {new} {when}{listed}"), answers)
        }
    }
}

fn compare_reads(partition: &mut Partition, time: Time, key: &str, model: &Model, count: usize) {
    let mut ask = |name: &str, rest: &str| partition.words(time, &format!("{name} {key}{rest}"));
    let mut scanned = ask("hscan", " 0 count 40");
    while scanned[0] != "0" {
        scanned.splice(..1, ask("hscan", &format!(" {} count 40", scanned[0])));
    }
    for (words, length, may_repeat) in [
        (scanned.split_off(1), model.len(), false),
        (ask("hgetall", ""), model.len(), false),
        (ask("hrandfield", &format!(" {count} withvalues")), count.min(model.len()), false),
        (ask("hrandfield", &format!(" -{count} withvalues")), count * model.len().min(1), true),
    ] {
        assert_eq!(words.len(), 2 * length);
        assert!(words.chunks(2).all(|pair| model.get(&pair[0]).unwrap().0.to_string() == pair[1]));
        assert!(may_repeat || words.chunks(2).collect::<BTreeSet<_>>().len() == length);
    }
    assert_eq!(
        [ask("hlen", ""), ask("exists", "")],
        [model.len(), model.len().min(1)].map(|it| [it.to_string()])
    );
}

#[test]
fn fields_vanish_as_in_the_model_and_sweeps_leave_nothing_of_them() {
    for seed in 0..36 {
        let (random, size) = (&mut Random::new(seed), [4, 30, 140, 400][seed as usize % 4]);
        let (mut partition, mut models, mut now_ms) =
            (Partition::default(), [Model::new(), Model::new()], 1_000);
        let (lag_ms, long) = ([0, 0, 25][seed as usize % 3], random.below(2 * size));
        for _ in 0..120 {
            now_ms += random.below(6);
            let (time, at) =
                (Time { removes_through_ms: now_ms - lag_ms, ..Time::at(now_ms) }, random.below(2) as usize);
            let (key, other) = (["a", "b"][at], ["b", "a"][at]);
            models.iter_mut().for_each(|model| model.retain(|_, it| it.1.is_none_or(|end| end > now_ms)));
            match random.below(20) {
                0 | 1 => drop(partition.sweep_fields(time.removes_through_ms, 1 + at)),
                2 if !models[at].is_empty() => {
                    partition.words(time, &format!("copy {key} {other} replace"));
                    models[1 - at] = models[at].clone();
                }
                3 if !models[at].is_empty() => {
                    partition.words(time, &format!("rename {key} {other}"));
                    models[1 - at] = core::mem::take(&mut models[at]);
                }
                4..=7 => {
                    compare_reads(&mut partition, time, key, &models[at], random.between(1, 40) as usize)
                }
                _ => {
                    let name = |number| if number == long { "n".repeat(1_100) } else { format!("{number}") };
                    let count = [1, 3, size, 3 * size][random.below(4) as usize];
                    let names: Vec<String> = (0..count).map(|_| name(random.below(size))).collect();
                    let (line, answer) = draw_change(random, key, &mut models[at], &names, now_ms);
                    let answer: Vec<String> = answer.iter().map(i64::to_string).collect();
                    assert_eq!(partition.words(time, &line), answer, "seed {seed}: {line}");
                }
            }
            partition.check(&format!("seed {seed} at {now_ms}"));
        }
        partition.sweep_fields(now_ms + 100, 2);
        partition.check("the last sweep");
        assert_eq!(partition.totals.with_field_ends, 0);
        models[0].retain(|_, it| it.1.is_none());
        compare_reads(&mut partition, Time::at(now_ms), "a", &models[0], 3);
    }
}

#[test]
fn a_backlog_of_expired_fields_slows_no_command_and_goes_in_bounded_steps() {
    let mut partition = Partition::with_expiring(60_000);
    for line in ["hlen h", "hgetall h", "hrandfield h -3", "hscan h 0", "hset h 5000 v", "hdel h 5000 6000"] {
        let (response, step) = partition.at(Time::at(150), |draft| command_of(line).run(draft, None));
        assert!(response.is_ok() && step.read_count + step.written_count < 150, "{line}");
    }
    assert_eq!(partition.words(Time::at(99), "hkeys h"), ["0", "1"], "a slower clock brings nothing back");
    let mut without_lasting = partition.clone();
    without_lasting.words(Time::at(150), "hdel h 0");
    assert!(without_lasting.sweep_fields(200, 1).written_count < 5 && without_lasting.records.is_empty());
    while partition.totals.field_may_have_ended(150) {
        let step = partition.sweep_fields(150, 1);
        assert!(step.written_count < 45_000 && step.read_count < step.written_count / 5);
    }
    partition.check("the sweep");
    assert_eq!(partition.totals.elements, 3, "two fields and a page");
}

#[test]
fn one_clock_hides_fields_but_removes_none() {
    for count in [6, 300] {
        let mut partition = Partition::with_expiring(count);
        let (before, wrong) = (partition.clone(), Time { removes_through_ms: 50, ..Time::at(150) });
        for (time, only_reads, stop) in
            [(Time { agreed_ms: None, ..wrong }, false, Stop::NoTime), (wrong, true, Stop::NeedsStep)]
        {
            let read = |draft: &mut Draft<'_>| {
                draft.only_reads = only_reads;
                command_of("hget h 2").run(draft, None)
            };
            assert_eq!(partition.at(time, read).0, Err(stop));
        }
        assert_eq!(partition.words(wrong, "hlen h"), ["2"]);
        assert_eq!(partition.words(wrong, "hpexpire h 500 fields 1 2"), ["-2"]);
        assert_eq!(partition, before);
        assert_eq!(partition.words(wrong, "hdel h 2"), ["0"]);
        assert_eq!(partition.words(wrong, "hpexpireat h 120 fields 2 0 1"), ["2", "2"]);
        assert_eq!(partition.words(wrong, "exists h"), ["0"]);
        assert_eq!(partition.words(wrong, "hexpire h 0 fields 1 3"), ["-2"]);
        assert_eq!(partition.words(Time::at(60), "hpttl h fields 4 0 2 3 4"), ["60", "-2", "-2", "40"]);
    }
}

#[test]
fn a_watch_ends_when_a_field_expires_and_not_when_it_is_removed() {
    let mut partition = Partition::with_expiring(300);
    for (from_ms, to_ms, holds) in [(50, 99, true), (50, 100, false), (100, 199, true), (199, 200, false)] {
        let mut partition = partition.clone();
        let (watch, mut bytes) =
            (partition.at(Time::at(from_ms), |draft| Watch::of(draft, b"h")).0.unwrap(), Vec::new());
        watch.encode(&mut Writer(&mut bytes));
        assert_eq!(Watch::parse(&bytes), Some(watch));
        for _ in 0..2 {
            assert_eq!(partition.clone().at(Time::at(to_ms), |draft| watch.holds(draft, b"h")).0, Ok(holds));
            partition.sweep_fields(to_ms, 1);
        }
    }
    partition.words(Time::at(1), "pexpireat h 20");
    partition.words(Time::at(20), "exists h");
    assert!(partition.records.is_empty(), "the key's own end takes its entry out of both indexes");
}

#[test]
fn an_import_goes_on_behind_parts_that_have_expired() {
    let mut partition = Partition::default();
    partition.words(Time::at(10), ".load h hash 0 0  3 a v 5 3 b v 15");
    partition.words(Time::at(20), ".load h hash 2 0  3 c v 0 3 d v 30");
    assert_eq!(partition.words(Time::at(20), "hpttl h fields 4 a b c d"), ["-2", "-2", "-1", "10"]);
}

#[test]
fn hidden_fields_that_hgetdel_or_hgetex_has_deleted_do_not_return() {
    for count in [6, 300] {
        let (mut partition, wrong) =
            (Partition::with_expiring(count), Time { removes_through_ms: 50, ..Time::at(150) });
        for line in ["hgetdel h fields 1 2", "hgetex h ex 0 fields 1 3", "hgetex h px 500 fields 1 4"] {
            assert_eq!(partition.words(wrong, line), [""; 0]);
        }
        assert_eq!(partition.words(Time::at(60), "hpttl h fields 3 2 3 4"), ["-2", "-2", "40"]);
    }
}
