//! Folders in `--mode redis` whose nodes were killed in the middle of a copy, or of a large step.

use crate::catch::{freeze_when, proof, until_caught};
use crate::collections::counted;
use crate::modes::redis_nodes;
use crate::site::{SMALL, Site, wait_down};
use crate::stored::{Journal, Stored};
use crate::structures;
use crate::writer::Writer;
use kvorum_tests::folders::{Held, Kind, Row};
use kvorum_tests::node::Node;
use rustix::process::Signal;

/// A step that pushes so many elements is applied in three slices.
const PUSHED_COUNT: usize = 8_300;

/// What the folder holds of database 0.
pub fn journal_of(node: &Node) -> Result<Journal, String> {
    let journals = Stored::of(node)?.journals.into_iter();
    let found = journals.filter(|((_, keyspace), _)| *keyspace == 0).max_by_key(|(_, it)| it.applied);
    Ok(found.unwrap_or_default().1)
}

pub fn killed_during_copy(site: &Site) -> Held {
    until_caught(site, |site| {
        // The steps that are kept for others take only a part of the disk.
        let mut nodes = redis_nodes(site, 3, &[SMALL, &["--disk-max", "48M"]].concat());
        let mut writer = Writer::at(&nodes[0]);
        writer.all_kinds("");
        structures::write(&mut writer, "");
        nodes[2].kill();
        wait_down(&writer.held, &nodes[0], "n3");
        writer.held.change(&nodes[0], 0, "written while n3 was down");
        // The pages of a copy reach the disk only with their memtable, so it must fill several.
        writer.series("bulk/", 100, 3, 60_000);
        let before = journal_of(&nodes[2])?.applied;
        freeze_when(&nodes[..2], "the steps that n3 lacks are dropped", || {
            let others = [journal_of(&nodes[0])?, journal_of(&nodes[1])?];
            let is_dropped = others.iter().all(|it| it.applied - it.kept_count > before + 1);
            is_dropped.then_some(()).ok_or(format!("{others:?}"))
        });
        nodes[..2].iter().for_each(|node| node.signal(Signal::CONT));
        nodes[2].spawn(&[]);
        freeze_when(&nodes[2..], "the copy is under way or over", || match journal_of(&nodes[2])? {
            journal if journal.applied > before + 1 => Ok(()),
            journal if journal.copied_count > 0 && journal.copied_bytes > 0 => Ok(()),
            journal => Err(format!("{journal:?}")),
        });
        nodes.iter_mut().for_each(Node::kill);
        let (source, copier) = (journal_of(&nodes[0])?, journal_of(&nodes[2])?);
        let found = proof(&[
            (copier.is_copying.into(), "copies under way at n3"),
            (copier.copied_count, "records that it has copied"),
            (source.record_count.saturating_sub(copier.copied_count), "that it has yet to copy"),
            (copier.record_count, "old records beside them"),
            (copier.copied_bytes as usize, "bytes that its state names"),
        ])?;
        let story = "Three members in the mode redis. n3 had missed more steps than the others keep. All \
                     were killed while it copied database 0.";
        Ok(writer.held(story, &nodes).with_proof(found))
    })
}

pub fn killed_during_large_step(site: &Site) -> Held {
    until_caught(site, |site| large_step(site, 1))
}

pub fn members_killed_during_large_step(site: &Site) -> Held {
    until_caught(site, |site| large_step(site, 3))
}

/// Catches the last member. The client may have no answer, but a step that is being applied is decided.
fn large_step(site: &Site, member_count: usize) -> Result<Held, String> {
    let mut nodes = redis_nodes(site, member_count, &[]);
    let mut writer = Writer::at(&nodes[0]);
    writer.say("SET steps 41; SET removed before; MULTI; INCR steps; DEL removed");
    let list = counted("pushed", Kind::List, PUSHED_COUNT);
    let words = [vec![b"RPUSH".to_vec(), list.key.bytes()], list.listed().concat()].concat();
    writer.ask(&words.iter().map(Vec::as_slice).collect::<Vec<_>>());
    writer.note(Row::Counter { key: "steps".into(), counted: 42 });
    writer.note(Row::Gone { key: "removed".into(), gone: "deleted by the large step".into() });
    writer.note(Row::Collection(list));

    let last = member_count - 1;
    nodes[last].signal(Signal::STOP);
    writer.client.send_raw(b"EXEC\r\n").expect("the socket takes it");
    freeze_when(&nodes[last..], "a slice is applied", || {
        proof(&[(journal_of(&nodes[last])?.element_count, "elements")])
    });
    nodes.iter_mut().for_each(Node::kill);
    let journal = journal_of(&nodes[last])?;
    let found = proof(&[
        (journal.is_applying.into(), "steps that are marked as applied in part"),
        (journal.element_count, "elements that are applied"),
        (PUSHED_COUNT.saturating_sub(journal.element_count), "that are not"),
    ])?;
    let story = format!(
        "A cluster of {member_count} in the mode redis, killed while n{member_count} applied a transaction \
         in slices."
    );
    Ok(writer.held(&story, &nodes).with_proof(found))
}
