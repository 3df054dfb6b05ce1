//! Moves the clients of a node with a Sentinel port away from nodes that cannot serve them.
//!
//! Most clients ask their Sentinels again only when a connection breaks. So a node that stops naming itself disconnects its clients, once.
//! Others, such as Jedis, wait for `+switch-master`. So each node publishes that when it names another master. Where nodes name
//! themselves, each publishes it when it loses a member, or finds its clock off.

use crate::command::{NodeFacts, Sentinel};
use crate::reactor::context::Context;
use crate::reactor::node::{Stage, has_majority};
use kvorum_core::base::Micros;
use kvorum_core::node::is_clock_off;
use kvorum_core::ring::Member;

const CHECK_EVERY: Micros = Micros::from_millis(100);
/// Clients stay connected through a shorter outage.
const GRACE: Micros = Micros::from_secs(1);

/// What a data thread remembers between two checks.
#[derive(Default)]
pub struct Failover {
    check_at: Micros,
    was_available: bool,
    disconnect_at: Option<Micros>,
    /// On thread 0: the addresses of the nodes that clients may have been sent to.
    named: Vec<String>,
}

impl Failover {
    /// Returns whether this thread is to disconnect its clients now.
    #[inline]
    pub fn wake(&mut self, cx: &Context<'_>) -> bool {
        let due = cx.shared.settings.sentinel.as_ref().filter(|_| self.check_at <= cx.now.mono);
        due.is_some_and(|sentinel| self.check(cx, sentinel))
    }

    #[cold]
    fn check(&mut self, cx: &Context<'_>, sentinel: &Sentinel) -> bool {
        let (now, why) = (cx.now.mono, cx.why_unavailable());
        self.check_at = now + CHECK_EVERY;
        if cx.thread == 0 {
            self.announce(cx, sentinel, why.is_none());
        }
        let why = why.or_else(|| why_passed_over(cx, sentinel));
        if std::mem::replace(&mut self.was_available, why.is_none()) {
            self.disconnect_at = Some(now + GRACE);
        }
        // A node that stops closes its connections anyway.
        let Some(why) = why.filter(|_| cx.shared.stage() == Stage::Running) else { return false };
        let is_due = self.disconnect_at.take_if(|at| *at <= now).is_some();
        if is_due && cx.thread == 0 {
            tracing::warn!("clients are disconnected, so that they ask another Sentinel: {why}");
        }
        is_due
    }

    /// A node without a majority cannot know who serves. It announces its losses when it has one again.
    fn announce(&mut self, cx: &Context<'_>, sentinel: &Sentinel, is_available: bool) {
        let Some(view) = cx.view.as_ref().filter(|view| has_majority(view)) else { return };
        let Some(master) = sentinel.master(cx, is_available) else { return };
        let is_off = |id| is_clock_off(cx.now, view, id) && !is_clock_off(cx.now, view, master.member);
        let names_itself = |member: &&Member| {
            view.is_usable(member.id) && !member.leaving && member.id != view.me && !is_off(member.id)
        };
        let mut named = vec![master.address.clone()];
        if !cx.is_one_server() {
            let others = view.topology.members.iter().filter(|member| member.id != master.member);
            named.extend(others.filter(names_itself).map(|member| member.listen.clone()));
        }
        for address in self.named.iter().filter(|address| !named.contains(address)) {
            sentinel
                .channels
                .publish(&sentinel.switch_event(address, &master.address), |client| cx.shared.wake(client));
        }
        self.named = named;
    }
}

/// Says why clients should leave a node that is available, if its clock is off and it names another node.
fn why_passed_over(cx: &Context<'_>, sentinel: &Sentinel) -> Option<&'static str> {
    let view = cx.view.as_ref().filter(|view| is_clock_off(cx.now, view, view.me))?;
    let master = sentinel.master(cx, true)?;
    (!is_clock_off(cx.now, view, master.member)).then_some("the clock of this node is off from most members")
}
