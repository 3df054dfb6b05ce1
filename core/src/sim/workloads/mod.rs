//! The clients of a run. Each kind is a [`Workload`], and the world knows them only by that trait.
//!
//! To add one, implement the trait, and say in [`Workloads::of`] which runs have it.

mod context;

mod connection;

mod backups;
mod bank;
mod caches;
mod calls;
mod client;
mod collections;
mod functions;
mod guest;
mod key_order;
mod keys;
mod listeners;
mod pipelines;
mod redirections;
mod sessions;
mod sharding;
mod steady;
mod transfers;
mod workers;
mod write_once;

#[cfg(test)]
pub(crate) use bank::{Teller, audit_script};
pub use calls::{CallEnd, CallNumber};
pub use connection::commands;
pub(super) use context::{Context, sender_of};
pub(super) use functions::StandIn;
pub use guest::{Guest, GuestAnswer, SubmitError};
pub(super) use steady::{FILL_BYTES, FILL_EVERY_MS, key_of};

use crate::base::{KeyspaceId, ShardIndex};
use crate::data::{Feed, Reply};
use crate::ring::Mode;
use crate::sim::cluster::{Audits, Timer, WorkloadId};
use crate::sim::options::Options;
use crate::sim::script::{Action, HAS_SERVER_PROFILES, NodeIndex, Script};
use alloc::{boxed::Box, string::String, vec::Vec};
use backups::Backups;
use bank::Banks;
use caches::Caches;
use calls::Calls;
use client::has_wild_clocks;
use collections::Collections;
use core::any::Any;
use core::fmt;
use functions::Functions;
use key_order::KeyOrder;
use keys::KeyClients;
use listeners::Listeners;
use pipelines::Pipelines;
use sessions::Sessions;
use sharding::Operator;
use steady::Steady;
use transfers::Transfers;
use workers::Workers;
use write_once::WriteOnce;

/// One kind of clients. It sends requests and sets timers through its [`Context`], and judges the answers.
pub(crate) trait Workload: Any + Send {
    /// The load begins, or begins again.
    fn start(&mut self, cx: &mut Context<'_>) {
        self.tick(cx, Timer::Turn(0));
    }

    /// One of its timers is due.
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer);

    /// A node answers the request that was submitted under this number.
    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply);

    /// The world has carried out a line of the script.
    fn on_line(&mut self, _: &mut Context<'_>, _: &Action) {}

    /// A shard reports on its change feed.
    fn on_feed(&mut self, _: &mut Context<'_>, _: NodeIndex, _: ShardIndex, _: &Feed) {}

    /// A leader has found that a command of that keyspace would behave differently if it were sharded.
    fn on_difference(&mut self, _: KeyspaceId) {}

    /// A node has stopped, so its open requests get no answer.
    fn on_crash(&mut self, _: &mut Context<'_>, _: NodeIndex) {}

    /// The cluster has settled. Returns what the workload still waits for before the run is judged.
    fn finish(&mut self, _: &mut Context<'_>) -> Option<String> {
        None
    }

    /// Compares the final disks with what the clients were told.
    fn check(&mut self, _: &mut Context<'_>, _: &Audits) {}
}

/// With `Debug` as a supertrait, the browser's module would carry the formatting code of every workload.
impl fmt::Debug for dyn Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Workload")
    }
}

/// The workloads of a run. Guests act through the first two, so every run has those.
#[derive(Debug)]
pub(crate) struct Workloads {
    pub keys: KeyClients,
    pub calls: Calls,
    others: Vec<Box<dyn Workload>>,
}

impl Workloads {
    pub fn of(options: &Options, script: &Script) -> Workloads {
        fn boxed(workload: impl Workload) -> Box<dyn Workload> {
            Box::new(workload)
        }

        let (seed, has_clients) = (options.seed, options.clients > 0);
        let is_strong = has_clients && options.mode == Mode::Strong;
        let has_sessions = has_clients && options.node_count() == 1 && has_wild_clocks(script);
        let others = [
            script.has(|action| matches!(action, Action::Mount(..))).then(|| boxed(WriteOnce::new(seed))),
            has_sessions.then(|| boxed(Sessions::new(seed))),
            Caches::of(options, script).map(boxed),
            Listeners::of(options, script).map(boxed),
            is_strong.then(|| boxed(Banks::new(seed))),
            (is_strong && options.has_queues).then(|| boxed(Workers::new(seed))),
            Some(boxed(Steady::new(seed))),
            Pipelines::of(options, script).map(boxed),
            if HAS_SERVER_PROFILES { Backups::of(options, script).map(boxed) } else { None },
            KeyOrder::of(options, script).map(boxed),
            if HAS_SERVER_PROFILES { Collections::of(options, script).map(boxed) } else { None },
            if HAS_SERVER_PROFILES { Operator::of(options, script).map(boxed) } else { None },
            if HAS_SERVER_PROFILES { Functions::of(options, script).map(boxed) } else { None },
            if HAS_SERVER_PROFILES { Transfers::of(options, script).map(boxed) } else { None },
        ];
        Workloads {
            keys: KeyClients::new(options, script),
            calls: Calls::of(seed, script),
            others: others.into_iter().flatten().collect(),
        }
    }

    pub fn ids(&self) -> impl Iterator<Item = WorkloadId> + use<> {
        (0..2 + self.others.len() as u8).map(WorkloadId)
    }

    pub fn get(&mut self, id: WorkloadId) -> &mut dyn Workload {
        match usize::from(id.0) {
            0 => &mut self.keys,
            1 => &mut self.calls,
            index => &mut *self.others[index - 2],
        }
    }

    #[cfg(test)]
    fn find<T: Workload>(&self) -> Option<&T> {
        self.others.iter().find_map(|workload| (&**workload as &dyn Any).downcast_ref())
    }
}
