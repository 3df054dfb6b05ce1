//! One request of a guest: a user who acts from outside, through the page, JavaScript or a script.

use super::client::PATIENCE;
use super::context::Context;
use crate::base::{KeyspaceId, Micros, checksum};
use crate::data::{Expiry, Op, Refusal, Reply, Request};
use crate::sim::checkers::{Asked, Ends, OpNumber, Outcome, Seen, outcome_of};
use crate::sim::script::{GuestAsk, NodeIndex};
use alloc::{string::String, string::ToString};
use bytes::Bytes;

/// What a guest asked and was told.
#[derive(Debug, Clone)]
pub struct Guest {
    /// Which node.
    pub node: NodeIndex,
    /// What.
    pub ask: GuestAsk,
    /// The operation, once it was sent.
    pub op: Option<OpNumber>,
    /// When.
    pub began: Micros,
    /// What became of it; `None` while it is under way.
    pub answer: Option<GuestAnswer>,
    /// Of a read: its context, and what that had seen.
    pub(super) context: Option<(Bytes, Seen)>,
}

/// What became of a guest's request.
#[derive(Debug, Clone, PartialEq)]
pub enum GuestAnswer {
    /// The node answered.
    Reply(Reply),
    /// It was not sent: why.
    NotSent(String),
    /// No answer came: the node stopped, or took too long. Nobody knows.
    Silence,
}

/// Why something cannot be done to a world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubmitError(pub &'static str);

impl core::fmt::Display for SubmitError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(self.0)
    }
}
impl core::error::Error for SubmitError {}

impl Guest {
    /// Enters its request into the history, and returns it. The error says why it cannot be sent.
    pub(super) fn begin(
        &mut self,
        cx: &mut Context<'_>,
        earlier: &[Guest],
    ) -> Result<(OpNumber, Request), String> {
        let (node, ask) = (self.node, self.ask.clone());
        let host = cx.cluster.hosts.get(usize::from(node.0));
        let host = host.ok_or_else(|| alloc::format!("there is no node {node}"))?;
        if host.node.is_none() {
            return Err(alloc::format!("{node} does not run: the connection was refused"));
        }
        let (r, w) = match &ask {
            GuestAsk::Put { w, .. } | GuestAsk::Delete { w, .. } => (None, *w),
            GuestAsk::Get { r, .. } => (*r, None),
        };
        cx.checkers.keys.note_quorum(r, w);
        let seen = match &ask {
            GuestAsk::Put { seen, .. } | GuestAsk::Delete { seen, .. } => *seen,
            GuestAsk::Get { .. } => None,
        };
        let known = seen.map(|seen| earlier.get(seen.0 as usize).and_then(|guest| guest.context.clone()));
        if known == Some(None) {
            let seen = seen.map_or(0, |seen| seen.0);
            return Err(alloc::format!("request {seen} is no get that was answered: it has no context"));
        }
        let (context, seen) = known.flatten().unzip();
        let key = cx
            .checkers
            .keys
            .history
            .key_of(ask.key())
            .ok_or_else(|| "there are too many keys".to_string())?;
        let now_ms = cx.cluster.true_ms();
        let (asked, value, op) = match ask {
            GuestAsk::Get { key, r } => (Asked::Read, None, Op::Get { key, r }),
            GuestAsk::Delete { key, w, .. } => (Asked::Delete { seen }, None, Op::Delete { key, context, w }),
            GuestAsk::Put { key, value, w, ttl_ms, .. } => {
                let ends = ttl_ms.map_or(Ends::Never, |ttl| Ends::At(now_ms.saturating_add(ttl)));
                let expiry = match ends {
                    Ends::At(at) => Expiry::At(at),
                    Ends::Never | Ends::Kept => Expiry::Never,
                };
                let asked = Asked::Put { seen, ends, bytes: value.len() as u32 };
                (asked, Some(value.clone()), Op::Put { key, value, context, expiry, w })
            }
        };

        let op_number = cx.checkers.keys.history.begin(key, node, cx.cluster.now, |_| asked);
        if let Some(value) = value {
            cx.checkers.keys.history.note_value(op_number, value);
        }
        self.op = Some(op_number);
        let request = Request::new(KeyspaceId(0), cx.cluster.now, PATIENCE, op);
        Ok((op_number, request))
    }

    /// Tells its context from those of other reads, in other worlds too.
    pub fn context_check(&self) -> Option<u32> {
        self.context.as_ref().map(|(bytes, _)| checksum(bytes) as u32)
    }

    /// What it means: done, not done, or nobody knows. `None` while it is under way.
    pub fn outcome(&self) -> Option<Outcome> {
        Some(match self.answer.as_ref()? {
            GuestAnswer::Reply(reply) => outcome_of(reply),
            GuestAnswer::NotSent(_) => Outcome::NotDone,
            GuestAnswer::Silence => Outcome::Unknown,
        })
    }

    /// Why it was refused, in words; `None` if it was not.
    pub fn refusal(&self) -> Option<String> {
        match self.answer.as_ref()? {
            GuestAnswer::Reply(Reply::Refused(refusal)) => Some(refusal.to_string()),
            GuestAnswer::NotSent(why) => Some(why.clone()),
            GuestAnswer::Silence => Some("no answer came: the node stopped, or took too long".to_string()),
            GuestAnswer::Reply(_) => None,
        }
    }

    /// The same request may succeed soon.
    pub fn is_retryable(&self) -> bool {
        matches!(
            &self.answer,
            Some(GuestAnswer::NotSent(_))
                | Some(GuestAnswer::Reply(Reply::Refused(
                    Refusal::TryAgain(_)
                        | Refusal::ClusterDown { .. }
                        | Refusal::NoQuorum { .. }
                        | Refusal::Storage(_)
                        | Refusal::DiskFull(_)
                )))
        )
    }
}
