//! Hands the commands about all keys to the core, with a random number for `RANDOMKEY`. Logs who flushes.

use super::arguments::{CommandError, err};
use super::node::NodeFacts;
use super::plan::Plan;
use super::session::Session;
use super::table::{Spec, Verb};
use crate::host::resp::Args;
use kvorum_core::command::{AllKeys, route_all_keys};

/// Plans one of them, or `CLUSTER COUNTKEYSINSLOT`.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
) -> Result<Plan, CommandError> {
    let dice = || getrandom::u64().map_err(|_| err("the system's random number generator failed"));
    let command = match spec.verb {
        Verb::Scan => AllKeys::Scan,
        Verb::DbSize => AllKeys::DbSize,
        Verb::Keys => AllKeys::Keys,
        Verb::RandomKey => AllKeys::RandomKey(dice()?),
        Verb::FlushDb => AllKeys::FlushDb,
        Verb::FlushAll => AllKeys::FlushAll,
        _ => AllKeys::CountInSlot,
    };
    let route = route_all_keys(command, args, session.keyspace, node.view().map(|view| &**view))?;
    // In a transaction it is planned when it is queued, and again at EXEC.
    if matches!(command, AllKeys::FlushDb | AllKeys::FlushAll) && !session.multi.is_open() {
        let name = spec.name.to_ascii_uppercase();
        session.info.actor().log(format_args!("ran {name} in database {}", session.keyspace.0));
    }
    Ok(route.into())
}
