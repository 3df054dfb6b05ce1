//! `EXPIRE`: changes when a key's value expires. It begins as a get (`get.rs`), because the value that is found decides
//! whether its expiry is changed.

use super::Available;
use super::abandoned::{Stale, first_stamp, stamp_until};
use super::dot::expiry_mark;
use super::get::{GetOp, ReadFor};
use super::put::{OVERTAKEN, PutSpec, check_reach};
use crate::base::Micros;
use crate::data::client::{Client, Reply, Requester, WriteReply};
use crate::data::context::Context;
use crate::message::Before;
use crate::value::Expiry;
use crate::version::{Cell, ExpireWhen};
use bytes::Bytes;

/// The expiry that a value is to get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewExpiry {
    expiry: Expiry,
    when: ExpireWhen,
    stale: Option<Stale>,
    /// As in [`PutSpec`].
    stamp_until: Micros,
}

impl Available {
    pub(super) fn start_expire(
        &mut self,
        cx: &mut Context,
        client: Client,
        key: Bytes,
        expiry: Expiry,
        when: ExpireWhen,
    ) {
        cx.counters.puts += 1;
        let stale = self.hang_ups.staleness(cx, &client);
        let new = NewExpiry { expiry, when, stale, stamp_until: stamp_until(cx, stale) };
        self.begin_get(cx, client, ReadFor::Expire(new), key, None);
    }
    /// The value that was read gets its new expiry, if the condition holds.
    pub(super) fn change_expiry(&mut self, cx: &mut Context, op: &GetOp, cell: Option<Cell>, new: NewExpiry) {
        let NewExpiry { expiry, when, stale, stamp_until } = new;
        let live = cell.as_ref().and_then(|cell| cell.winner(cx.wall_ms()));
        // An end in the past also ends a value that has expired later, for the clock may be wrong.
        let hidden = || cell.as_ref()?.winner(expiry.at_ms(None)?);
        let (was_there, winner) = (live.is_some(), live.or_else(hidden).cloned());
        let winner = winner.filter(|old| when.allows(old.expires_at_ms(), expiry.at_ms(old.expires_at_ms())));
        let Some((mut cell, old)) = cell.zip(winner) else {
            let unchanged = WriteReply { existed: false, acks: 0, hinted: 0, stamp: None };
            return cx.reply(op.request, Reply::Written(unchanged));
        };
        let is_late = match stale {
            // The client meant the value that the key had before the pause.
            Some(stale) => stale.is_overtaken(cx, &cell),
            None => !self.hang_ups.may_stamp(cx, Requester::Client(op.request), stamp_until),
        };
        if is_late {
            return cx.refuse(op.request, OVERTAKEN);
        }
        if let Err(refusal) = check_reach(cx, op.partition, cx.keyspace(op.keyspace).w.max(1)) {
            return cx.refuse(op.request, refusal);
        }
        let stamp = first_stamp(cx, stale);
        cell.set_expiry(old.dot, expiry_mark(cx, stamp, expiry, Some(&old)));
        let spec = PutSpec::of_cell(cx, op.cell_key.clone(), Before { stamp, was_there }, op.deadline);
        self.write_cell(cx, op.request, spec, cell.to_bytes());
    }
}
