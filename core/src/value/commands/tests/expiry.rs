//! A new expiry of a long string writes its value once more at most.

use super::*;

#[test]
fn only_the_first_new_expiry_of_a_long_string_writes_its_value() {
    for first in ["pexpireat k 9000", "getex k pxat 9000", "persist k"] {
        let mut partition = Partition { agreed_ms: Some(1), ..Partition::default() };
        partition.run("set k x*50000 pxat 5000");
        let value = partition.answer("get k");
        partition.run(first);
        for line in ["pexpireat k 7000", "getex k pxat 8000", "persist k", "pexpireat k 6000"] {
            let before = partition.records.clone();
            partition.run(line);
            let changed = partition.records.iter().filter(|(key, record)| before.get(*key) != Some(record));
            assert!(changed.map(|(_, record)| record.len()).sum::<usize>() < 200, "{first}, then {line}");
            partition.check(line);
            assert_eq!(partition.answer("get k"), value, "{first}, then {line}");
        }
        assert_eq!(partition.answer("pexpiretime k"), Ok(Response::Integer(6_000)));
    }
}
