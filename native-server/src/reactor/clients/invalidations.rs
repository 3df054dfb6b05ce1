//! Moves the invalidations of a tracking client from its inbox to its connection, or to the one that it redirects to.
//!
//! An invalidation has taken its key out of the table. If it passed the answer of a read, the client would cache that answer for ever.
//! So it waits for the answers of all commands that were planned before it.

use super::connection::Connection;
use crate::host::resp::Protocol;
use crate::reactor::context::Context;
use crate::reactor::node::Mail;
use crate::shared::access::KeyUse;
use crate::shared::recipient::Loss;
use crate::shared::tracking::{Invalidation, UNSENT_BYTES_MAX};

/// Sends those that are due, or disconnects a client that may have missed one. The caller has the connection flushed.
#[cold]
pub fn deliver(cx: &Context<'_>, connection: &mut Connection) {
    // A deferred command has no sequence yet.
    let is_deferred = connection.commands.deferred_route().is_some();
    while let Some(tracking) = &mut connection.client.session.tracking {
        match tracking.tracker.take(tracking.held.1.is_empty() && !is_deferred) {
            Ok(taken) if taken.is_empty() => {}
            Ok(taken) => tracking.held = (connection.commands.answers.next_sequence(), taken),
            Err(loss) => return disconnect(cx, connection, loss),
        }
        // A blocking command starts when all before it are answered.
        let is_due = !connection.commands.answers.has(tracking.held.0.wrapping_sub(1))
            || (tracking.may_block && !is_deferred);
        if tracking.held.1.is_empty() || !is_due {
            return;
        }
        let (mut due, redirect) = (std::mem::take(&mut tracking.held.1), tracking.options.redirect);
        tracking.is_redirect_broken = redirect.is_some_and(|to| !cx.shared.has_client(to.id));
        let is_redirect_broken = tracking.is_redirect_broken;
        if tracking.options.is_broadcast && connection.client.session.is_restricted() {
            let (login, read) = (connection.client.session.login(), KeyUse { reads: true, writes: false });
            due.iter_mut()
                .for_each(|keys| keys.retain(|key| login.is_some_and(|it| it.user.may_use(key, read))));
            due.retain(|keys| !keys.is_empty());
        }
        match redirect {
            None if connection.client.session.protocol == Protocol::V3 => push(cx, connection, &due),
            Some(to) if !is_redirect_broken => {
                cx.shared.mailboxes[to.thread].send(Mail::Invalidations(to, due))
            }
            Some(to) if connection.client.session.protocol == Protocol::V3 && has_room(cx, connection) => {
                connection.commands.answers.push_message(Protocol::V3, 0, |out| {
                    out.push(2);
                    out.bulk(b"tracking-redir-broken");
                    out.integer(to.id as i64);
                });
            }
            _ => {} // RESP2 has no way to tell it.
        }
    }
}

/// Appends invalidations. In RESP2 only a subscriber can take them.
pub fn push(cx: &Context<'_>, connection: &mut Connection, all: &[Invalidation]) {
    let protocol = connection.client.session.protocol;
    let head: &[&[u8]] = match protocol {
        Protocol::V3 => &[b"invalidate"],
        _ if connection.client.session.only_listens() => &[b"message", b"__redis__:invalidate"],
        _ => return,
    };
    if has_room(cx, connection) {
        connection.commands.answers.push_message(protocol, 0, |out| {
            for keys in all {
                out.push(head.len() + 1);
                head.iter().for_each(|word| out.bulk(word));
                out.array(keys.len());
                keys.iter().for_each(|key| out.bulk(key));
            }
        });
    }
}

/// Cuts off a client that has left too much unread.
fn has_room(cx: &Context<'_>, connection: &mut Connection) -> bool {
    if !connection.is_broken()
        && connection.commands.answers.held_bytes() > UNSENT_BYTES_MAX
        && !connection.make_room(1, false)
    {
        disconnect(cx, connection, Loss::Overflow);
    }
    !connection.is_broken()
}

fn disconnect(cx: &Context<'_>, connection: &mut Connection, loss: Loss) {
    if loss == Loss::Overflow {
        tracing::warn!(
            "client {} is cut off: it has too many unread invalidations",
            connection.client.session.info.addr
        );
        cx.shared.settings.budget.count_cut_off();
    }
    // A client that redirects empties its cache when that other connection ends.
    if let Some(to) = connection.client.session.tracking.take().and_then(|tracking| tracking.options.redirect)
    {
        cx.shared.mailboxes[to.thread].send(Mail::Kill(to));
    }
    connection.abort();
}
