//! Members of one score that share their first 1,024 bytes, against the same members with a short beginning.

use super::*;
use crate::value::Item;
use crate::value::commands::named::NAME_BYTES_MAX;

/// `A` and `B` stand for a beginning, `N` for a number below 40, `R` for a rank, and `S` for a score.
const READS: &[&str] = &[
    "zrange z 0 -1 withscores",
    "zrange z R R",
    "zrevrange z R R",
    "zrangebyscore z S S limit N N",
    "zrevrangebyscore z +inf S limit N N",
    "zrank z AN",
    "zrevrank z BN",
    "zrangebylex lex [AN (BN limit N N",
    "zrevrangebylex lex [AN - limit N N",
    "zrangebylex lex (A + limit N N",
    "zlexcount lex (AN [BN",
    "zunion 2 z lex withscores",
    "sort z by nosort limit N N",
    "sort z by nosort desc limit N N",
    "zrangestore stored z R R",
    "zrange stored 0 -1",
];
const WRITES: &[&str] = &[
    "zpopmin z N",
    "zpopmax z N",
    "zpopmin z",
    "bzpopmax z 0",
    "zmpop 1 lex max count N",
    "zremrangebyrank z R R",
    "zremrangebyscore z S S",
    "zremrangebylex lex [AN (AN",
    "zrem z AN BN",
];

/// Two partitions that get the same commands, with long beginnings and with short ones.
struct Pair {
    long: Partition,
    short: Partition,
    has_trees: bool,
}

impl Pair {
    fn run(&mut self, line: &str) {
        let pad = "-".repeat(NAME_BYTES_MAX - 1);
        let shown = |response: Result<Response, Stop>| {
            let item = |item: Item<'_>| match item {
                Item::Bulk(bytes) => String::from_utf8_lossy(bytes).replace(&pad, ""),
                item => format!("{item:?}"),
            };
            response.unwrap().items().map(item).collect::<Vec<_>>()
        };
        if !self.has_trees {
            self.long.drop_trees();
        }
        let long_line = line.replace('A', &format!("A{pad}")).replace('B', &format!("B{pad}"));
        assert_eq!(shown(self.long.answer(&long_line)), shown(self.short.answer(line)), "{line}");
    }
}

fn drawn(form: &str, random: &mut Random) -> String {
    let part = |letter| match letter {
        'N' => random.below(40).to_string(),
        'R' => (random.below(200) as i64 - 100).to_string(),
        'S' => random.below(3).to_string(),
        letter => String::from(letter),
    };
    form.chars().map(part).collect()
}

#[test]
fn long_members_of_one_score_are_in_the_order_of_their_bytes_for_every_command() {
    for seed in 0..6 {
        let random = &mut Random::new(seed);
        let mut pair =
            Pair { long: Partition::default(), short: Partition::default(), has_trees: seed % 2 == 0 };
        for _ in 0..25 {
            for _ in 0..8 {
                pair.run(&drawn("zadd z S AN S BN S A S N S cN", random));
                pair.run(&drawn("zadd lex 0 AN 0 BN 0 A 0 N", random));
            }
            READS.iter().for_each(|form| pair.run(&drawn(form, random)));
            pair.run(&drawn(random.pick(WRITES).unwrap(), random));
            pair.long.check(&format!("seed {seed}"));
        }
    }
}

#[test]
fn a_large_removal_that_ends_among_twins_takes_the_least_of_them() {
    for (has_trees, line) in [true, false].into_iter().flat_map(|has_trees| {
        ["zremrangebyrank z 10 1030", "zremrangebyrank z 10 -10"].map(|line| (has_trees, line))
    }) {
        let mut pair = Pair { long: Partition::default(), short: Partition::default(), has_trees };
        let members = |count, head| (0..count).map(|number| format!(" {head}{number}")).collect::<String>();
        pair.run(&format!("zadd z{}{}", members(20, "0 A"), members(1_000, "1 c")));
        pair.run(&format!("zadd z{}{}{}", members(20, "2 B"), members(1_500, "3 d"), members(20, "4 Ae")));
        [line, "zrange z 0 -1"].into_iter().for_each(|line| pair.run(line));
        pair.long.check(line);
    }
}
