//! A journal remembers the last request of each node, although a step lists only those that it answers.

use super::world::{Sent, World};
use crate::base::{KeyspaceId, MemberId, Micros, PartitionId};
use crate::data::store::key::request_key;
use crate::data::{JournalId, Op, Reply};
use crate::message::{DataMessage, JournalMessage as Message, JournalPacket};
use crate::storage::MemoryDisk;
use crate::value::{Call, Command, Response, Transaction};
use alloc::{boxed::Box, vec::Vec};

/// Its tag is of partition 0, where the keyspace also lies when it is single.
const KEY: &str = "{bh}count";

/// Twelve members, of which one that is no owner has counted once, and two others have written since.
struct Story {
    world: World,
    id: JournalId,
    owners: Vec<u16>,
    others: Vec<u16>,
    /// The request of the first of the others, as it went to the leader.
    request: JournalPacket,
}

fn message_of(sent: &Sent) -> Option<&Message> {
    if let DataMessage::Journal(packet) = &sent.message { Some(&packet.message) } else { None }
}

fn call(world: &mut World, at: u16, name: &str, words: &[&[u8]]) -> Response {
    let request = world.ask(at, 0, Op::call(Call::of(name, words)));
    world.run(500);
    world.reply(request).and_then(Reply::response).expect("nothing hinders it").clone()
}

impl Story {
    fn new() -> Story {
        let mut world = World::strong(12, 3);
        world.patience = Micros::from_secs(25);
        let (partition, owners) = world.place(KEY);
        let others: Vec<u16> = (0..12).filter(|member| !owners.contains(member)).collect();
        world.holds_back = |sent| matches!(message_of(sent), Some(Message::Request(_)));
        world.ask(others[0], 0, Op::call(Call::of("incr", &[KEY.as_bytes()])));
        world.run(2);
        let DataMessage::Journal(request) = world.held_back[0].message.clone() else { unreachable!() };
        world.let_go();
        let id = JournalId { partition, keyspace: KeyspaceId(0) };
        let mut story = Story { world, id, owners, others, request };
        story.world.run(10);
        story.write_at(1..3);
        story
    }

    fn write_at(&mut self, others: core::ops::Range<usize>) {
        for at in others {
            assert!(matches!(self.world.put(self.others[at], 0, "{bh}other"), Reply::Written(_)));
        }
    }

    /// Sends the request again, to this leader. Returns the count after that.
    fn ask_again(&mut self, leader: u16) -> Response {
        let (mut packet, partition) = (self.request.clone(), self.id.partition);
        let Message::Request(request) = &mut packet.message else { unreachable!() };
        request.attempt += 1;
        request.passed_over = (0..12).filter(|member| *member != leader).map(MemberId).collect();
        packet.since = self.world.context(leader).partition(partition).since;
        let (from, to) = (MemberId(self.others[0]), MemberId(leader));
        self.world.held_back.push(Sent { from, to, partition, message: DataMessage::Journal(packet) });
        self.world.let_go();
        self.world.run(500);
        call(&mut self.world, leader, "incrby", &[KEY.as_bytes(), b"0"])
    }

    /// Returns the size of the accept of one more `SET`, and how many requests its step lists.
    fn next_accept(&mut self) -> (usize, usize) {
        self.world.holds_back = |sent| matches!(message_of(sent), Some(Message::Accept { .. }));
        self.world.ask(self.others[1], 0, Op::call(Call::of("set", &[b"{bh}other", b"value"])));
        self.world.run(5);
        let (sent, mut bytes) = (&self.world.held_back[0], Vec::new());
        sent.message.encode(&mut bytes);
        let Some(Message::Accept { step, .. }) = message_of(sent) else { unreachable!() };
        let listed_count = step.summary.requests.len();
        self.world.let_go();
        self.world.run(10);
        (bytes.len(), listed_count)
    }

    fn move_to(&mut self, owners: &[u16]) {
        let owners: Vec<MemberId> = owners.iter().copied().map(MemberId).collect();
        let partition: PartitionId = self.id.partition;
        self.world.decide(partition, |state| state.next = owners.clone());
        self.world.run(4_000);
        self.world.decide(partition, |state| (state.owners, state.next) = (owners.clone(), Vec::new()));
    }
}

#[test]
fn an_accept_is_as_large_after_twelve_nodes_have_written_as_after_three() {
    let mut story = Story::new();
    story.next_accept();
    let after_three = story.next_accept();
    story.write_at(3..9);
    story.owners.clone().into_iter().for_each(|owner| _ = story.world.put(owner, 0, "{bh}other"));
    story.next_accept();
    assert_eq!(story.world.context(story.owners[0]).store.journal(story.id).requests.iter().len(), 12);
    assert_eq!((story.next_accept(), after_three.1), (after_three, 1));
}

#[test]
fn a_request_runs_once_although_its_owners_have_flushed_and_restarted() {
    let mut story = Story::new();
    story.world.context(story.owners[0]).store.compact();
    story.world.run(1_000);
    for owner in story.owners.clone() {
        story.world.restart_on(owner, story.world.snapshot(owner));
    }
    assert_eq!(story.ask_again(story.owners[0]), Response::Integer(1));
}

#[test]
fn a_request_runs_once_although_all_keys_were_removed_as_one_span() {
    let mut story = Story::new();
    story.world.make_single();
    let count = story.world.context(0).config().flush_keys_max;
    let keys: Vec<_> = (0..count).map(|number| alloc::format!("{{bh}}{number}")).collect();
    let pairs: Vec<&[u8]> = keys.iter().flat_map(|key| [key.as_bytes(), b"v"]).collect();
    call(&mut story.world, story.owners[0], "mset", &pairs);
    let flush = [Call::of("exists", &[KEY.as_bytes()]), Call::of(".flush", &[])].map(Command::from);
    story.world.ask(story.owners[0], 0, Op::Run(Box::new(Transaction::of(flush))));
    story.world.run(500);
    let totals = story.world.context(story.owners[0]).store.journal(story.id).state.summary.totals;
    assert_eq!((totals.keys, totals.bytes), (0, 0));
    story.world.restart_on(story.owners[0], story.world.snapshot(story.owners[0]));
    assert_eq!(story.ask_again(story.owners[0]), Response::Integer(0));
}

#[test]
fn a_request_runs_once_at_an_owner_that_has_taken_a_snapshot() {
    let mut story = Story::new();
    let owner = story.owners[1];
    story.world.run(2_000);
    story.world.restart_on(owner, MemoryDisk::default());
    story.world.run(3_000);
    assert_eq!(story.world.context(owner).counters.journal_copies, 1);
    story.write_at(1..2);
    story.world.restart_on(owner, story.world.snapshot(owner));
    assert_eq!(story.ask_again(owner), Response::Integer(1));
}

#[test]
fn a_request_runs_once_after_its_partition_has_moved_to_other_owners() {
    let mut story = Story::new();
    story.world.run(2_000);
    let new = story.others[6..].to_vec();
    story.move_to(&new);
    assert_eq!(story.world.context(new[0]).counters.journal_copies, 1);
    assert_eq!(story.ask_again(new[0]), Response::Integer(1));
}

#[test]
fn old_requests_are_forgotten_with_their_records_and_still_do_not_run_again() {
    let mut story = Story::new();
    let Message::Request(request) = story.request.message.clone() else { unreachable!() };
    (0..12).for_each(|member| story.world.set_ahead(member, Micros::from_secs(3_600)));
    story.write_at(3..4);
    let cx = story.world.context(story.owners[1]);
    assert_eq!(cx.store.journal(story.id).requests.iter().len(), 1);
    assert!(cx.store.journal(story.id).has_carried_out((request.actor, request.stamp)));
    assert!(matches!(cx.read(&request_key(story.id, request.actor)), Ok(None)));
}
