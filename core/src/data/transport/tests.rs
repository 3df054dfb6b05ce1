//! Two transports and the link between them. Each test moves the packets and the time by hand.

use super::*;
use crate::data::timing::{DEGRADED_GRACE, INCOMING_CHUNKS_KEPT_FOR};
use crate::message::{Step, StepId, StepParts};
use crate::ring::{View, fixture};
use crate::value::WriteSet;
use crate::version::{Actor, Hlc};
use bytes::Bytes;

const CHUNK_BYTES: usize = 256;
const JOURNAL: JournalId = JournalId { partition: PartitionId(0), keyspace: KeyspaceId(1) };
const OTHER_JOURNAL: JournalId = JournalId { partition: PartitionId(1), keyspace: KeyspaceId(1) };

/// One end of the link.
struct End {
    transport: Transport,
    ops: OpIds,
    peer: MemberId,
}

type Packets = Vec<(PartitionId, JournalPacket)>;

fn ends() -> [End; 2] {
    [0, 1].map(|me| {
        let config = Config { chunk_bytes: CHUNK_BYTES as u32, ..crate::data::tests::config() };
        let mut transport = Transport::new(Micros::from_secs(100), &config);
        let view = View { me: MemberId(me), ..fixture::view(2, 2) };
        transport.set_view(Arc::new(view));
        End { transport, ops: OpIds::new(1), peer: MemberId(1 - me) }
    })
}

impl End {
    fn send(&mut self, id: JournalId, op: OpId, message: Message) -> Packets {
        let packet = self.transport.packet(id, op, message);
        let at_once = self.transport.send(self.peer, id.partition, packet, &mut self.ops);
        at_once.map(|packet| (id.partition, packet)).into_iter().chain(self.sent()).collect()
    }

    fn sent(&mut self) -> Packets {
        let packet = |output| match output {
            Output::Send(_, partition, packet) => Some((partition, packet)),
            Output::TickAt(_) => None,
        };
        core::iter::from_fn(|| self.transport.poll()).filter_map(packet).collect()
    }

    /// Returns the messages that the journals would get.
    fn receive(&mut self, packets: Packets) -> Vec<Message> {
        let receive = |(partition, mut packet)| {
            self.transport.receive(self.peer, partition, &mut packet, &mut self.ops).then_some(packet.message)
        };
        packets.into_iter().filter_map(receive).collect()
    }

    /// Lets time pass with a tick every 20 ms, and returns what was sent.
    fn run(&mut self, millis: u64, outstanding: &[Outstanding]) -> Packets {
        for _ in 0..millis / TICK_EVERY.as_millis() {
            self.transport.advance(self.transport.now + TICK_EVERY);
            self.transport.tick(&mut outstanding.to_vec());
        }
        self.sent()
    }

    /// Acknowledges the heartbeats among these packets, and says that it holds everything.
    fn acknowledge(&mut self, packets: &Packets) -> Packets {
        let heartbeats = packets.iter().filter(|(_, packet)| matches!(packet.message, Message::Heartbeat(_)));
        let ack = self.transport.heartbeat_ack(Vec::new());
        heartbeats.flat_map(|(_, packet)| self.send(JOURNAL, packet.op, ack.clone())).collect()
    }

    fn finds_peer_silent(&self) -> bool {
        self.transport.health(self.peer, JOURNAL.partition) == Health::Silent
    }
}

fn question() -> Message {
    Message::ListRegisters { from: 0 }
}

fn notice() -> Message {
    Message::Nudge { through: 1 }
}

fn large(chunk_count: usize) -> Message {
    Message::Answer { attempt: 0, bytes: (0..chunk_count * CHUNK_BYTES).map(|at| at as u8).collect() }
}

fn lists(packets: &Packets) -> Vec<Vec<OpId>> {
    let ops = |(_, packet): &(_, JournalPacket)| match &packet.message {
        Message::Heartbeat(list) => Some(list.iter().map(|it| it.op).collect()),
        _ => None,
    };
    packets.iter().filter_map(ops).collect()
}

/// Moves packets both ways until none is left, and returns what the receiver has got.
fn deliver(sender: &mut End, receiver: &mut End, mut packets: Packets) -> Vec<Message> {
    let mut messages = Vec::new();
    while !packets.is_empty() {
        messages.extend(receiver.receive(packets));
        sender.receive(receiver.sent());
        packets = sender.sent();
    }
    messages
}

#[test]
fn a_peer_that_owes_nothing_gets_no_heartbeat_and_is_never_silent() {
    let [mut a, _] = ends();
    a.send(JOURNAL, 0, notice());
    assert_eq!(a.run(10_000, &[]), []);
    assert!(!a.finds_peer_silent());
}

#[test]
fn a_peer_that_owes_an_answer_falls_silent_and_any_message_ends_that() {
    let [mut a, mut b] = ends();
    a.send(JOURNAL, 7, question());
    assert_eq!(lists(&a.run(200, &[])).len(), 5);
    assert!(!a.finds_peer_silent());
    a.run(20, &[]);
    assert!(a.finds_peer_silent());
    a.receive(b.send(OTHER_JOURNAL, 0, notice()));
    assert!(!a.finds_peer_silent());
}

#[test]
fn a_slow_peer_that_acknowledges_heartbeats_is_not_silent() {
    let [mut a, mut b] = ends();
    let outstanding = [Outstanding { to: a.peer, id: JOURNAL, op: 7, attempt: 0 }];
    a.send(JOURNAL, 7, question());
    for _ in 0..100 {
        let sent = a.run(40, &outstanding);
        assert_eq!(lists(&sent), [[7]]);
        assert_eq!(sent.len(), 1, "only the heartbeat is sent");
        a.receive(b.acknowledge(&sent));
        assert!(!a.finds_peer_silent());
    }
}

#[test]
fn questions_are_listed_again_only_after_the_last_list_was_answered() {
    let [mut a, mut b] = ends();
    let outstanding =
        [Outstanding { to: a.peer, id: JOURNAL, op: 7, attempt: 0 }, Outstanding::leading(a.peer, JOURNAL)];
    let sent = a.run(120, &outstanding);
    assert_eq!(lists(&sent), [&[0, 7][..], &[0], &[0]]);
    a.receive(b.acknowledge(&sent));
    assert_eq!(lists(&a.run(40, &outstanding)), [[0, 7]]);
}

#[test]
fn a_long_list_is_cut_and_delays_the_next_one() {
    let [mut a, _] = ends();
    let outstanding = alloc::vec![Outstanding::leading(a.peer, JOURNAL); 1_000];
    let lengths: Vec<usize> = lists(&a.run(560, &outstanding)).iter().map(Vec::len).collect();
    assert_eq!(lengths, [256, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 256]);
}

#[test]
fn a_node_that_can_send_but_not_hear_is_silent_for_its_peer() {
    let [mut deaf, mut other] = ends();
    deaf.send(JOURNAL, 7, question());
    other.receive(deaf.run(200, &[]));
    other.run(100, &[]);
    assert!(!other.finds_peer_silent());
    other.receive(deaf.run(40, &[]));
    assert!(!other.finds_peer_silent());
    other.run(DEGRADED_GRACE.as_millis() + 10, &[]);
    assert!(other.finds_peer_silent());
}

#[test]
fn a_hung_disk_marks_packets_and_makes_this_node_silent() {
    let [mut a, _] = ends();
    a.transport.begin_waits(DiskWait::Sync, 1);
    a.run(220, &[]);
    assert_eq!(a.transport.health(MemberId(0), JOURNAL.partition), Health::Silent);
    assert!(a.send(JOURNAL, 0, notice())[0].1.is_degraded);
    a.transport.end_wait(DiskWait::Sync, true);
    assert!(!a.send(JOURNAL, 0, notice())[0].1.is_degraded);
}

#[test]
fn a_pause_of_this_node_counts_neither_against_its_peer_nor_against_its_disk() {
    let [mut a, _] = ends();
    a.send(JOURNAL, 7, question());
    a.transport.begin_waits(DiskWait::Sync, 1);
    a.transport.advance(a.transport.now + Micros::from_secs(5));
    a.transport.on_resume();
    a.run(180, &[]);
    assert!(!a.finds_peer_silent() && !a.transport.is_disk_hung());
    a.run(40, &[]);
    assert!(a.finds_peer_silent() && a.transport.is_disk_hung());
}

#[test]
fn a_peer_that_has_announced_large_work_may_say_nothing_for_that_long() {
    let [mut a, mut b] = ends();
    b.transport.note_large_work(10 << 20);
    let announcement = b.transport.heartbeat_ack(Vec::new());
    a.receive(b.send(JOURNAL, 0, announcement));
    a.send(JOURNAL, 7, question());
    a.run(1_180, &[]);
    assert!(!a.finds_peer_silent());
    a.run(20, &[]);
    assert!(a.finds_peer_silent());
}

#[test]
fn a_large_message_goes_in_a_window_of_chunks_and_only_its_own_journal_waits() {
    let [mut a, mut b] = ends();
    let window = a.send(JOURNAL, 7, large(100));
    assert_eq!(window.len(), 8 + 1, "the short head leaves room for the start of one more chunk");
    assert_eq!(a.send(JOURNAL, 8, notice()), []);
    assert_eq!(a.send(OTHER_JOURNAL, 9, notice()).len(), 1);
    assert!(a.transport.queued_ops(a.peer, JOURNAL.partition).iter().eq(&[7, 8]));
    assert_eq!(deliver(&mut a, &mut b, window), [large(100), notice()]);
    assert_eq!(a.send(JOURNAL, 10, notice()).len(), 1);
}

/// Returns the time of each flight on a link of that rate and round trip. Its acknowledgements come in a bunch.
fn flight_times_ms(bytes_per_ms: usize, trip_ms: u64) -> Vec<usize> {
    let ([mut a, mut b], mut times) = (ends(), Vec::new());
    let mut flight = a.send(JOURNAL, 7, large(1_000));
    while !flight.is_empty() {
        times.push(flight.iter().map(|(_, packet)| packet.weight()).sum::<usize>() / bytes_per_ms);
        b.transport.advance(b.transport.now + Micros::from_millis(trip_ms));
        for chunk in flight {
            b.transport.advance(b.transport.now + Micros((1_000 * chunk.1.weight() / bytes_per_ms) as u64));
            b.receive(alloc::vec![chunk]);
        }
        a.transport.advance(b.transport.now);
        a.receive(b.sent());
        flight = a.sent();
    }
    times
}

#[test]
fn flights_fit_the_rate_of_their_link_whatever_its_round_trip() {
    for trip_ms in [0, 300] {
        let narrow = flight_times_ms(250, trip_ms);
        assert!(narrow[2..narrow.len() - 1].iter().all(|ms| (30..=50).contains(ms)), "{narrow:?}");
        assert_eq!(flight_times_ms(100_000, trip_ms).len(), 15, "2 and 8 KiB, and then the largest window");
    }
}

#[test]
fn word_about_a_request_passes_the_other_messages_of_its_journal() {
    let [mut a, _] = ends();
    a.send(JOURNAL, 7, large(100));
    assert_eq!(a.send(JOURNAL, 8, Message::Abandoned { stamp: Hlc(0), numbers: Vec::new() }).len(), 1);
}

#[test]
fn chunks_may_overtake_each_other_and_come_twice() {
    let [mut a, mut b] = ends();
    let chunks = a.send(JOURNAL, 7, large(7));
    let shuffled = chunks.iter().rev().chain(&chunks).cloned().collect();
    assert_eq!(deliver(&mut a, &mut b, shuffled), [large(7)]);
}

#[test]
fn a_lost_chunk_is_sent_again_after_a_heartbeat_was_acknowledged_and_not_by_a_timer() {
    let [mut a, mut b] = ends();
    let mut chunks = a.send(JOURNAL, 7, large(7));
    let (_, lost) = chunks.remove(3);
    assert_eq!(deliver(&mut a, &mut b, chunks), []);
    let outstanding = [Outstanding { to: a.peer, id: JOURNAL, op: 7, attempt: 0 }];
    let heartbeats = a.run(160, &outstanding);
    assert_eq!(lists(&heartbeats), [[]; 4], "a message that is still being sent is not listed");
    assert_eq!(heartbeats.len(), 4);
    a.receive(b.acknowledge(&heartbeats));
    let again = a.sent();
    assert_eq!(again[0].1, lost);
    assert_eq!(deliver(&mut a, &mut b, again), [large(7)]);
}

#[test]
fn both_ends_drop_a_transfer_whose_link_is_cut() {
    let [mut a, mut b] = ends();
    let mut chunks = a.send(JOURNAL, 7, large(100));
    chunks.truncate(3);
    b.receive(chunks);
    assert!(b.transport.is_receiving(b.peer, JOURNAL.partition));
    a.run(2_220, &[]);
    assert!(a.transport.queued_ops(a.peer, JOURNAL.partition).is_empty());
    b.run(INCOMING_CHUNKS_KEPT_FOR.as_millis(), &[]);
    assert!(!b.transport.is_receiving(b.peer, JOURNAL.partition));
}

#[test]
fn chunks_that_do_not_fit_their_message_are_ignored() {
    let [a, mut b] = ends();
    for (offset, total) in [(0, u32::MAX), (8, 10), (u32::MAX, 10)] {
        let chunk = Message::Chunk { offset, total, bytes: Bytes::from_static(b"four") };
        assert_eq!(b.receive(alloc::vec![(JOURNAL.partition, a.transport.packet(JOURNAL, 7, chunk))]), []);
        assert_eq!(b.sent(), []);
    }
}

#[test]
fn a_peer_that_does_not_keep_up_gets_only_the_first_and_the_last_of_the_steps_that_waited() {
    let [mut a, mut b] = ends();
    let accept = |index| {
        let answers = alloc::vec![(Actor(0), Hlc(0), Bytes::from(alloc::vec![7; 80 * CHUNK_BYTES]))];
        let parts = StepParts { id: StepId { index, ..StepId::default() }, answers, ..StepParts::default() };
        let step = Step::new(parts, &WriteSet::default());
        Message::Accept { ballot: step.id.name, step, is_recovered: false, truncate_to: 0 }
    };
    let mut packets = a.send(JOURNAL, 1, accept(1));
    packets.extend(a.send(JOURNAL, 2, accept(2)));
    packets.extend([3, 4].into_iter().flat_map(|index| a.send(JOURNAL, index, accept(index))));
    assert_eq!(deliver(&mut a, &mut b, packets), [accept(1), accept(4)]);
}
