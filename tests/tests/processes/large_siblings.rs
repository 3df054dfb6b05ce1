//! Siblings that are together longer than a frame are read, repaired, moved, exported and restored.

use kvorum_tests::cluster::start;
use kvorum_tests::command_line::{node_command, run};
use kvorum_tests::dataset::noise;
use kvorum_tests::node::{Node, PATIENCE, complaint};
use kvorum_tests::problems::wait_no_problems;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
use rustix::process::Signal;

/// More than the buffers of a connection hold, so a stopped node does not get it whole.
const VALUE_BYTES: usize = 15 << 20;

/// Returns the context of the key, once it has these values.
fn expect_values(node: &Node, values: &[Vec<u8>]) -> Vec<u8> {
    let read = || {
        let reply = node.client().ask(&["KV.GET", "doc", "WITHCONTEXT"]).map_err(|it| it.to_string())?;
        let found = reply.field("values").ok_or_else(|| reply.error().to_owned())?.items();
        let has = |value: &Vec<u8>| found.iter().any(|it| matches!(it, Reply::Bulk(it) if it == value));
        match reply.field("context") {
            Some(Reply::Bulk(context)) if found.len() == values.len() && values.iter().all(has) => {
                Ok(context.clone())
            }
            _ => Err(format!("{} other values", found.len())),
        }
    };
    until(PATIENCE, &format!("{} reads {} values", node.name, values.len()), read).0
}

#[test]
fn two_legal_values_that_merge_beyond_a_frame_block_nothing() {
    let mut cluster = start(2, &["--resolve", "siblings", "--n", "2"]);
    assert_eq!(cluster[0].client().ask(&["SET", "doc", "first"]).unwrap(), Reply::ok());
    let first = expect_values(&cluster[0], &[b"first".into()]);
    let values = [0, 1].map(|index| noise(index, VALUE_BYTES));
    let put = |node: &Node, value: &[u8], context: &[u8]| {
        node.client().ask_bytes(&[b"KV.PUT", b"doc", value, b"CONTEXT", context, b"W", b"1"]).unwrap()
    };
    for (index, value) in values.iter().enumerate() {
        cluster[1 - index].signal(Signal::STOP);
        cluster[index].signal(Signal::CONT);
        let reply = put(&cluster[index], value, &first);
        assert!(!matches!(reply, Reply::Error(_)), "{reply:?}");
    }
    cluster[0].signal(Signal::CONT);
    cluster.wait_agreed(PATIENCE);
    expect_values(&cluster[0], &values);
    let refused = put(&cluster[0], b"a third one", &first);
    assert!(
        refused.error().contains("not done: with this value the key's siblings would exceed"),
        "{refused:?}"
    );

    // Both owners leave, so the cell has to move.
    for index in 2..4 {
        cluster.add(&[]);
        cluster.spawn(index);
    }
    cluster.wait_whole();
    for name in ["n1", "n2"] {
        let (is_done, said) = node_command(&cluster[2], &["drain", name, "--yes"]);
        assert!(is_done, "{said}");
    }
    let context = expect_values(&cluster[2], &values);
    wait_no_problems(&cluster[2]);
    let file = cluster.root().join("all.jsonl");
    let exported = run(&cluster[2], &["export", file.to_str().unwrap()]);
    assert!(
        exported.status.code() == Some(3) && complaint(&exported).contains("concurrent values"),
        "{exported:?}"
    );
    assert!(file.metadata().unwrap().len() > 2 * VALUE_BYTES as u64);

    let (backup, other) = (cluster.root().join("backup"), start(1, &["--resolve", "siblings"]));
    let backup = backup.to_str().unwrap();
    for (node, words) in
        [(&cluster[2], &["backup", backup][..]), (&other[0], &["restore", backup, "--into-cluster"])]
    {
        let done = run(node, words);
        assert!(done.status.success(), "{}", complaint(&done));
    }
    expect_values(&other[0], &values);

    let resolved = noise(2, 16 << 20);
    assert!(!matches!(put(&cluster[3], &resolved, &context), Reply::Error(_)));
    expect_values(&cluster[2], &[resolved]);
}
