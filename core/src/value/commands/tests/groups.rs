//! Consumer groups: their records fit each other, and a command costs what it returns.

use super::{Element, Partition, command_of};
use crate::base::Reader;
use crate::value::{Call, ELEMENT_PREFIX_BYTES, Item, Kind, Response, Shape};
use alloc::string::{String, ToString};
use alloc::{format, vec::Vec};

/// Panics unless the counts and the index of a stream's groups fit their records. Returns the number of those.
pub fn checked(shape: Shape, elements: &[Element<'_>]) -> u64 {
    let own: Vec<Element<'_>> =
        elements.iter().filter(|it| it.0.len() > 16).map(|it| (&it.0[16..], it.1)).collect();
    let number = |record: &[u8], at: usize| u64::from_be_bytes(record.as_chunks().0[at]) as usize;
    // Those of a tag and a group, with the rest of their keys.
    let of = |tag: u8, group: &[u8]| -> Vec<Element<'_>> {
        let tagged = own.iter().filter(|it| it.0[0] == tag);
        tagged.filter_map(|(key, record)| Some((behind(&key[1..], group)?, *record))).collect()
    };
    let (mut group_count, mut count) = (0, 0);
    for (key, record) in own.iter().filter(|it| it.0[0] == 1) {
        let [consumers, pending, index] = [2, 3, 4].map(|tag| of(tag, &key[1..]));
        assert_eq!([3, 4, 4].map(|at| number(record, at)), [consumers.len(), pending.len(), index.len()]);
        for (name, record) in &consumers {
            let ids: Vec<_> = pending.iter().filter(|it| it.1[16..] == **name).map(|it| it.0).collect();
            assert!(index.iter().filter_map(|it| behind(it.0, name)).eq(ids.iter().copied()));
            assert_eq!(number(record, 2), ids.len());
            count += 1 + 2 * ids.len();
        }
        group_count += 1;
    }
    let bytes: usize = own.iter().map(|(key, it)| ELEMENT_PREFIX_BYTES + 16 + key.len() + it.len()).sum();
    assert_eq!(
        (own.len(), &shape.marks[7..9]),
        (group_count + count, &[group_count as u64, bytes as u64][..])
    );
    own.len() as u64
}

fn behind<'a>(key: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut r = Reader::new(key);
    (r.bytes().unwrap() == name).then(|| &key[r.offset()..])
}

fn words_of(response: &Response) -> String {
    let word = |item| match item {
        Item::Bulk(bytes) | Item::Error(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Item::Integer(number) => Some(number.to_string()),
        _ => None,
    };
    response.items().filter_map(word).collect::<Vec<_>>().join(" ")
}

impl Partition {
    /// Gives a stream the group `g`, whose consumer `ann` has so many pending entries and `bob` the next one.
    pub(super) fn deliver(&mut self, key: &str, count: u64) {
        self.run(&format!("xgroup|create create {key} g 0"));
        for done in (0..count).step_by(2_000) {
            self.run(&format!("xreadgroup group g ann count {} streams {key} >", 2_000.min(count - done)));
        }
        self.run(&format!("xreadgroup group g bob count 1 streams {key} >"));
    }
    fn shown(&mut self, line: &str) -> String {
        words_of(self.step(&[command_of(line)]).responses[0].as_ref().unwrap())
    }
}

fn with_pending(count: u64) -> Partition {
    let mut partition = Partition { agreed_ms: Some(10_000), ..Partition::default() };
    partition.fill(Kind::Stream, "k", 1..count + 3);
    partition.deliver("k", count);
    partition
}

#[test]
fn a_long_pending_list_makes_no_command_dearer() {
    let mut partition = with_pending(50_010);
    let cheaply = |partition: &mut Partition, line: &str, answer: &str| {
        let step = partition.step(&[command_of(line)]);
        let words = words_of(step.responses[0].as_ref().unwrap());
        assert!(words.starts_with(answer), "{line}: {words}");
        assert!(step.read_count < 30 && step.written_count < 10, "{line}: {}", step.read_count);
    };
    for (line, answer) in [
        ("xpending k g", "50011 1-1 50011-1 ann 50010 bob 1"),
        ("xpending k g - + 10 bob", "50011-1 bob 0 1"),
        ("xreadgroup group g bob streams k 0", "k 50011-1 field value"),
        (
            "xinfo|groups groups k",
            "name g consumers 2 pending 50011 last-delivered-id 50011-1 entries-read 50011 lag 1",
        ),
        ("xinfo|stream stream k full count 1", "length 50012"),
        ("xack k g 25000-1", "1"),
        ("xautoclaim k g bob 0 25000 count 1 justid", "25002-1 25001-1"),
        ("xgroup|delconsumer delconsumer k g bob", "2"),
        ("xtrim k maxlen 0", "50012"),
        ("xpending k g", "50008 1-1 50010-1"),
    ] {
        cheaply(&mut partition, line, answer);
    }
    for (line, answer) in
        [("xgroup|delconsumer delconsumer k g ann", "50008"), ("xgroup|destroy destroy k g", "1")]
    {
        let mut partition = partition.clone();
        cheaply(&mut partition, line, answer);
        partition.check(line);
        assert!(partition.totals.bytes < 200, "{line}: {:?}", partition.totals);
    }
}

#[test]
fn a_consumer_goes_from_among_others_with_one_change_for_each_entry() {
    let mut partition = with_pending(1_500);
    partition.run("xclaim k g bob 0 700-1");
    assert!(partition.run("xgroup|delconsumer delconsumer k g ann").written_count < 1_510);
    assert_eq!(partition.shown("xpending k g"), "2 700-1 1501-1 bob 2");
    partition.check("delconsumer");
}

#[test]
fn a_long_read_of_a_group_that_was_set_back_takes_its_pending_entries_over() {
    let mut partition = with_pending(300);
    partition.run("xgroup|setid setid k g 0");
    partition.run("xreadgroup group g cy streams k >");
    assert_eq!(partition.shown("xpending k g"), "302 1-1 302-1 cy 302");
    partition.check("set back");
}

#[test]
fn idle_times_decide_claims_and_a_vain_read_seldom_writes() {
    let mut partition = with_pending(1);
    partition.run("xreadgroup group g bob noack streams k >");
    for (now_ms, written_count) in [(10_049, 0), (11_480, 1), (11_500, 0)] {
        partition.agreed_ms = Some(now_ms);
        assert_eq!(partition.run("xreadgroup group g bob streams k >").written_count, written_count);
    }
    for (line, answer) in [
        (
            "xinfo|consumers consumers k g",
            "name ann pending 1 idle 1500 inactive 1500 name bob pending 1 idle 20 inactive 1500",
        ),
        ("xclaim k g cy 1501 1-1", ""),
        ("xclaim k g cy 1500 1-1 idle 20", "1-1 field value"),
        ("xpending k g - + 9", "1-1 cy 20 2 2-1 bob 1500 1"),
        ("xpending k g idle 21 - + 1", "2-1 bob 1500 1"),
    ] {
        assert_eq!(partition.shown(line), answer, "{line}");
    }
}

#[test]
fn a_name_cannot_hide_the_keys_of_a_read() {
    let mut partition = with_pending(1);
    assert!(partition.shown("xreadgroup count 1 group g streams streams k >").starts_with("ERR GROUP must"));
    assert_eq!(partition.shown("xreadgroup group g streams count 1 streams k >"), "k 3-1 field value");
}

#[test]
fn parts_that_are_loaded_twice_give_the_same_groups() {
    for trim in ["xdel k 2-1", "xtrim k maxlen 0"] {
        let (mut partition, mut cursor, mut offset) = (with_pending(40), Some(Vec::new()), 0);
        partition.run(trim);
        while let Some(from) = cursor {
            let page = partition
                .step(&[Call::of(".page", &[b"k", &from, b"7"]).into()])
                .responses
                .remove(0)
                .unwrap();
            let mut items: Vec<_> = page.items().skip(6).collect();
            cursor = if let Some(Item::Bulk(next)) = items.pop() { Some(next.into()) } else { None };
            let counted =
                |item| if let Item::Array(count) = item { Item::Integer(count.into()) } else { item };
            let words = words_of(&Response::of(&items.into_iter().map(counted).collect::<Vec<_>>()));
            let line = format!(
                ".load copy stream {offset} 0 {} {words}",
                if cursor.is_none() { "42-1" } else { "" }
            );
            (0..2).for_each(|_| drop(partition.run(&line)));
            offset += 7;
        }
        let [one, other] =
            ["k", "copy"].map(|key| partition.shown(&format!("xinfo|stream stream {key} full count 0")));
        assert_eq!(one, other);
        partition.check(trim);
    }
}
