//! Moves the messages of a subscriber from its inbox to its connection, as far as the clients' budget has room.

use super::connection::Connection;
use crate::command::{encode_delivery, leave_shard_channel};
use crate::reactor::context::Context;
use crate::reactor::flow::WorkList;
use crate::shared::pubsub::Topic;
use crate::shared::recipient::Loss;
use kvorum_core::ring::{SlotMap, slot_of};

/// Lists the connection in `dirty` if it has to be flushed. Also disconnects a subscriber that may have missed a message.
pub fn deliver(cx: &Context<'_>, connection: &mut Connection, dirty: &mut WorkList) {
    if connection.client.session.tracking.is_some() {
        super::invalidations::deliver(cx, connection);
        dirty.add(connection.place());
    }
    if connection.client.session.monitor.is_some() {
        deliver_lines(cx, connection, dirty);
    }
    let next_bytes = |connection: &Connection| connection.client.session.subscriptions()?.next_bytes();
    while let Some(bytes) = next_bytes(connection).filter(|bytes| connection.make_room(*bytes, true)) {
        if let Some(delivery) = connection.client.session.subscriptions().and_then(|all| all.take()) {
            let protocol = connection.client.session.protocol;
            connection.commands.answers.push_message(protocol, bytes, |out| encode_delivery(&delivery, out));
            dirty.add(connection.place());
        }
    }
    let Some(loss) = connection.client.session.subscriptions().and_then(|all| all.loss()) else { return };
    if loss == Loss::Overflow {
        let budget = &cx.shared.settings.budget;
        tracing::warn!(
            "subscriber {} is cut off: its unread messages do not fit into the {} MiB for all clients; it should read faster",
            connection.client.session.info.addr,
            budget.bytes_max() >> 20,
        );
        budget.count_cut_off();
    } else if loss == Loss::Costly {
        tracing::warn!(
            "subscriber {} is disconnected: the patterns of this node take too long to match a channel; use fewer or shorter ones",
            connection.client.session.info.addr,
        );
    }
    connection.client.session.change_subscriptions(Option::take);
    connection.abort();
    dirty.add(connection.place());
}

/// Ends a cluster client's subscriptions of the shard channels for which it would be redirected now.
#[cold]
pub fn end_moved_channels(
    cx: &Context<'_>,
    connection: &mut Connection,
    map: &SlotMap,
    dirty: &mut WorkList,
) {
    let Some(all) = connection.client.session.subscriptions().filter(|all| !all.is_undecided()) else {
        return;
    };
    let moved = all.names(Topic::Shard).iter().filter(|name| map.redirection(slot_of(name)).is_some());
    let moved: Vec<_> = moved.cloned().collect();
    if !moved.is_empty() {
        deliver(cx, connection, dirty);
        dirty.add(connection.place());
    }
    let session = &mut connection.client.session;
    for name in moved {
        let answers = &mut connection.commands.answers;
        answers.push_message(session.protocol, 0, |out| leave_shard_channel(&name, session, out));
    }
}

/// [`deliver`] for the lines of `MONITOR`.
#[cold]
fn deliver_lines(cx: &Context<'_>, connection: &mut Connection, dirty: &mut WorkList) {
    let next_bytes = |connection: &Connection| connection.client.session.monitor.as_ref()?.lines.next_bytes();
    while let Some(bytes) = next_bytes(connection).filter(|bytes| connection.make_room(*bytes, true)) {
        if let Some(delivery) = connection.client.session.monitor.as_ref().and_then(|it| it.lines.take()) {
            let line = String::from_utf8_lossy(&delivery.publication().payload);
            connection
                .commands
                .answers
                .push_message(connection.client.session.protocol, bytes, |out| out.simple(&line));
            dirty.add(connection.place());
        }
    }
    if connection.client.session.monitor.take_if(|monitor| monitor.lines.loss().is_some()).is_some() {
        tracing::warn!(
            "monitor {} is cut off: it does not read fast enough",
            connection.client.session.info.addr
        );
        cx.shared.settings.budget.count_cut_off();
        connection.abort();
        dirty.add(connection.place());
    }
}
