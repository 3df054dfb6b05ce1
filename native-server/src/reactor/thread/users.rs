//! What users mean for the clients of a data thread: errands of `AUTH` and `ACL`, and rights that change.

use super::super::connection::Connection;
use super::super::mailbox::{Caller, Errands};
use super::super::shared::Shared;
use super::facts::Facts;
use super::requests::after_answer;
use super::{DataThread, mark};
use crate::command::{AdminCall, AdminCallDone, Plan};
use kvorum_core::base::{Micros, Now};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a client that has not logged in keeps its place on a node that is full.
const STRANGER_TIME_MAX: Duration = Duration::from_secs(3);
/// How often a thread looks for such clients.
const STRANGERS_EVERY: Micros = Micros::from_secs(1);

impl DataThread {
    /// Closes clients that have not logged in while no place is free, so that they cannot lock the users out. Silent
    /// connections to the peer port are always closed, because no limit counts them.
    #[cold]
    pub(super) fn close_strangers(&mut self, shared: &Shared, now: Now) {
        self.strangers_due = now.mono + STRANGERS_EVERY;
        for inbound in &mut self.inbounds {
            inbound.take_if(|inbound| inbound.is_silent_for(STRANGER_TIME_MAX));
        }
        if shared.connection_count.load(Ordering::Relaxed)
            < shared.settings.tuning.get().connections_max as usize
        {
            return;
        }
        for (place, connection) in self.connections.iter_mut().enumerate() {
            let Some(connection) = connection else { continue };
            if connection.session.login().is_none()
                && connection.session.info.since.elapsed() >= STRANGER_TIME_MAX
            {
                connection.is_broken = true;
                mark(&mut self.dirty, &mut connection.is_dirty, place);
            }
        }
    }

    /// Hands an errand to the admin thread. The client's next commands wait for its end.
    #[cold]
    pub(super) fn begin_errand(
        &self,
        shared: &Shared,
        place: usize,
        connection: &mut Connection,
        errand: AdminCall,
    ) {
        let caller =
            Caller { thread: self.index, place, id: connection.session.info.id, since: shared.clock.now() };
        let send = |errands: &Errands| errands.send((caller, errand)).is_ok();
        connection.has_task = true;
        connection.is_broken |= !shared.errands.get().is_some_and(send);
    }

    pub(super) fn end_errand(&mut self, shared: &Shared, caller: Caller, done: AdminCallDone) {
        let found = self.connections[caller.place].as_mut();
        let Some(connection) = found.filter(|connection| connection.session.info.id == caller.id) else {
            return;
        };
        let facts = Facts { shared, view: self.view.as_ref() };
        connection.plan(&shared.stats, |session, out| (done.answer(session, &facts, out), Plan::Answered));
        self.answered.push(connection.timing(caller.since, caller.place, None));
        connection.has_task = false;
        after_answer(connection, caller.place, &self.limits, &mut self.dirty, &mut self.waiting);
    }

    /// Gives all clients the present rights of their users, and closes those of deleted users.
    pub(super) fn refresh_logins(&mut self, shared: &Shared) {
        for (place, connection) in self.connections.iter_mut().enumerate() {
            let Some(connection) = connection else { continue };
            if !connection.session.refresh(&shared.settings.access) {
                connection.is_closing = true;
                mark(&mut self.dirty, &mut connection.is_dirty, place);
            }
        }
    }
}
