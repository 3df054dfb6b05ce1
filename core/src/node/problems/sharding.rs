//! The problem of a keyspace whose sharding has stopped, and waits for an operator.

use super::{Code, Problem, Severity};
use crate::node::remedy::Remedy;
use crate::ring::{Sharding, Stage, View};
use alloc::format;

pub(super) fn stopped(view: &View) -> Option<Problem> {
    let Sharding { keyspace, stage: Stage::Stopped(reason) } = view.topology.sharding? else { return None };
    let message = format!(
        "the sharding of keyspace {} has stopped, because {}: it is still single, and its commands behave as in a \
         sharded one",
        keyspace.0,
        reason.text()
    );
    Some(Problem::new(
        Code::ShardingStopped,
        Severity::Warning,
        message,
        Remedy::ShardAgainOrCancel(keyspace.0),
    ))
}
