//! An owner that was away: its word counts again once the hints for it are home.

use super::alone::{Alone, get};
use crate::base::{Micros, PartitionId};
use crate::data::{Input, Op, Reply, RequestId};
use crate::message::{DataMessage, ReadAnswer, RefusedWhy};

#[test]
fn an_owner_that_returns_is_no_voter_before_its_hints_are_home() {
    let read = |node: &mut Alone| node.holds(None, &node.key());
    let refused = Some(ReadAnswer::Refused(RefusedWhy::Refilling));
    let mut node = Alone::new(5, &[]);
    assert_eq!(read(&mut node), Some(ReadAnswer::Absent));
    // It stands still, and others take it for gone.
    node.now.mono = node.now.mono + Micros::from_secs(3);
    node.tell(Input::Wake);
    node.come_home(5);
    assert_eq!(read(&mut node), refused);
    assert_eq!(node.ask(get(node.key(), Some(1))), RequestId(node.asked));
    assert!(node.replies.is_empty(), "its own word does not count for its own clients either");
    node.wait(Micros::from_millis(1_150));
    node.come_home(0);
    assert_eq!(read(&mut node), Some(ReadAnswer::Absent));
    // Nobody says anything: it does not wait for ever.
    node.now.mono = node.now.mono + Micros::from_secs(3);
    node.tell(Input::Wake);
    assert_eq!(read(&mut node), refused);
    node.wait(Micros::from_millis(1_200));
    assert_eq!(read(&mut node), Some(ReadAnswer::Absent));
}

#[test]
fn an_owner_that_returns_lets_another_one_count_the_keys() {
    let mut node = Alone::new(3, &[]);
    node.now.mono = node.now.mono + Micros::from_secs(3);
    node.tell(Input::Wake);
    node.come_home(5);
    let id = node.ask(Op::Count { partition: PartitionId(0) });
    node.answer(|_, message| match message {
        DataMessage::Count { op, .. } => Some(DataMessage::CountAnswer { op: *op, count: 5 }),
        _ => None,
    });
    assert_eq!(node.reply(id), Some(&Reply::Count(5)));
}
