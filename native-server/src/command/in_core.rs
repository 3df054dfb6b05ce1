//! Hands the commands to the core that its session plans. Adds a random number for `RANDOMKEY`, and logs who
//! flushes.

use super::arguments::{CommandError, err};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::caller_of;
use super::session::Session;
use super::table::{Spec, Verb};
use crate::host::resp::{Args, Replies};

/// See [`kvorum_core::command::Session::plan`].
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    if spec.verb == Verb::Ping && session.only_listens() && args.len() <= 2 {
        out.array(2);
        out.bulk(b"pong");
        out.bulk(args.get(1));
        return Ok(Plan::Answered);
    }
    let random = if spec.verb == Verb::RandomKey { getrandom::u64() } else { Ok(0) };
    let random = random.map_err(|_| err("the system's random number generator failed"))?;
    let (caller, view) = (caller_of(session, node, now_ms), node.view().map(|view| &**view));
    let route = session.plan((spec.verb, args), caller, view, random, out)?;
    match spec.verb {
        Verb::Select => session.info.set_keyspace(session.keyspace),
        // In a transaction it is planned when it is queued, and again at EXEC.
        Verb::FlushDb | Verb::FlushAll if !session.multi.is_open() => {
            let name = spec.name.to_ascii_uppercase();
            session.info.actor().log(format_args!("ran {name} in database {}", session.keyspace.0));
        }
        _ => {}
    }
    Ok(route.map_or(Plan::Answered, Plan::from))
}
