//! Sends the questions of this node's proposer, which is a [`Proposer`](crate::register::Proposer), to the
//! voters.

use crate::base::{Epoch, MemberId};
use crate::control::outbox::Outbox;
use crate::message::Word;
use crate::register::{Proposal, Question};
use bytes::Bytes;

/// Asks voters about the topology after `epoch`.
pub(crate) fn ask(
    epoch: Epoch,
    questions: impl Iterator<Item = (MemberId, Question<Bytes>)>,
    out: &mut Outbox,
) {
    for (voter, question) in questions {
        let word = match question {
            Question::Prepare(ballot) => Word::Prepare { epoch, ballot },
            Question::Accept(Proposal { ballot, value, .. }) => Word::Accept { epoch, ballot, bytes: value },
        };
        out.say(voter, word);
    }
}
