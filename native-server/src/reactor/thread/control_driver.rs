//! Drives the control plane of the node, on data thread 0. This part owns the machine. In the node's shared state it sets the
//! users, the stage, the sizes of disks, and whether the node is behind the topology. The thread routes its other outputs.

use crate::reactor::context::Context;
use crate::reactor::node::{JoinNotices, Shared, log_notice, refused_by_cluster};
use kvorum_core::base::{MemberId, Micros, Now};
use kvorum_core::control::{Control, Input, Notice};
use kvorum_core::node::{Wanted, wanted};
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The control plane and what it is driven with. Runs on thread 0, beside shard 0.
pub struct ControlDriver {
    control: Control,
    is_traced: bool,
    /// It has been driven once, so its first outputs are taken.
    has_run: bool,
    /// Of a node that is no member yet: what the log was told about its waiting.
    joining: Option<JoinNotices>,
    /// The members that run an older version, as the machine was last told.
    older: Vec<MemberId>,
}

impl ControlDriver {
    /// A driver for a machine that has not run yet; `seed` is whom it asks to be taken in, if it is no member yet.
    pub fn new(control: Control, seed: Option<String>) -> ControlDriver {
        let joining = seed.map(JoinNotices::new);
        ControlDriver { control, is_traced: false, has_run: false, joining, older: Vec::new() }
    }
    /// The state of the log about joining, until the node is a member.
    pub fn joining(&mut self, cx: &Context<'_>) -> Option<&mut JoinNotices> {
        self.joining.take_if(|_| cx.view.is_some());
        self.joining.as_mut()
    }
    /// A picture of the machine.
    pub fn snapshot(&self) -> kvorum_core::control::Snapshot {
        self.control.snapshot()
    }
    /// When the machine wants to be woken.
    pub fn wake_at(&self) -> Option<Micros> {
        self.control.wake_at()
    }
    /// Whether it has to be driven although there is no input.
    pub fn is_due(&self, now: Now) -> bool {
        !self.has_run || self.control.wake_at().is_some_and(|at| at <= now.mono)
    }
    /// Feeds the inputs, logs the notices, and hands all other outputs to `want`.
    pub fn drive(&mut self, now: Now, shared: &Shared, inputs: Vec<Input>, mut want: impl FnMut(Wanted)) {
        self.has_run = true;
        let older = self.control.view().map(|view| shared.reach.answers(view, Instant::now()).older);
        if let Some(older) = older.filter(|older| *older != self.older) {
            self.older.clone_from(&older);
            self.control.handle(now, Input::OlderMembers(older));
        }
        for input in inputs {
            self.control.handle(now, input);
        }
        if self.control.wake_at().is_some_and(|at| at <= now.mono) {
            self.control.handle(now, Input::Wake);
        }
        while let Some(output) = self.control.poll() {
            match wanted(output) {
                Wanted::Notice(notice) => {
                    log_notice(&notice, &shared.settings.name, shared.view().as_deref());
                    match notice {
                        Notice::Refused(why) => shared.fail(refused_by_cluster(&why)),
                        Notice::Left => shared.leave(),
                        _ => {}
                    }
                }
                other => want(other),
            }
        }
        if let Some(topology) = self.control.unstored() {
            shared.set_users(topology);
        }
        shared.set_disks(self.control.disks());
        shared.is_uncalled.store(self.control.is_uncalled(), Ordering::Relaxed);
        let is_behind = self.control.is_behind();
        if shared.is_behind.swap(is_behind, Ordering::Relaxed) != is_behind {
            match is_behind {
                true => tracing::error!(
                    "this node cannot store the newest topology, and is not ready: if that lasts, its disk is full or slow"
                ),
                false => tracing::info!("this node has stored the newest topology"),
            }
        }
        if self.is_traced {
            shared.publish_trace(self.control.take_trace());
        }
        if self.is_traced != shared.is_listened_to() {
            self.is_traced = shared.is_listened_to();
            self.control.set_trace(self.is_traced);
        }
    }
}
