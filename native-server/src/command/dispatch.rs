//! Where the data thread comes in with a command, and with the end of an admin call.

use super::admin_call::{AdminCall, AdminCallDone};
use super::arguments::CommandError;
use super::node::NodeFacts;
use super::plan::Plan;
use super::session::Session;
use super::table::{CommandId, Verb, find};
use super::{local, login, route, sentinel, tracking, transaction};
use crate::host::resp::{Args, OwnedArgs, Replies};
use kvorum_core::base::Micros;
use kvorum_core::command::{Answer, encode_response, is, mode_advice, plain_request};
use kvorum_core::data::Op;
use kvorum_core::node::mode_of;
use kvorum_core::ring::View;

const NO_FEED: &str =
    "not done, try again: changes cannot be followed, because too few owners of some strong keys answer";

/// Decides what is to be done about a command. What can be answered from what this thread knows is appended to `out`.
#[inline]
pub fn plan(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> (Option<CommandId>, Plan) {
    let spec = find(args.get(0));
    session.info.note_command(spec.map(|spec| spec.row_for(args.get(1))), Micros::from_millis(now_ms));
    let planned = match spec {
        None if route::is_http(args.get(0)) => Ok(Plan::HangUp),
        _ if session.is_sentinel() => sentinel::plan(spec, args, session, node, out),
        _ if session.multi.is_open()
            && !spec.is_some_and(|spec| spec.verb.is_never_queued() && spec.takes(args.len())) =>
        {
            transaction::queue(spec, args, session, node, now_ms, out)
        }
        _ => route::admit(spec, args, session, node).and_then(|spec| match spec.verb {
            Verb::Multi | Verb::Exec | Verb::Discard | Verb::Watch | Verb::Unwatch => {
                transaction::plan(spec, args, session, node, now_ms, out)
            }
            // A transaction cannot wait for the other members, and lists only the clients of this node.
            Verb::Client if is(args.get(1), "list") && node.is_one_server() => {
                Ok(Plan::Wait(Box::new(AdminCall::ListClients(OwnedArgs::of(args)))))
            }
            _ => route::plan(spec, args, session, node, now_ms, out),
        }),
    };
    let mut plan = planned.unwrap_or_else(|error| {
        let error = with_mode_advice(error, node);
        out.error(error.code, &error.message);
        Plan::Answered
    });
    if let Some(spec) = spec.filter(|_| session.tracking.is_some()) {
        tracking::on_planned(spec, args, &mut plan, session, node);
    }
    (spec.map(|spec| spec.id), plan)
}

/// Adds the advice to use a cluster of another mode, if that would avoid the error. A node that was given `--mode redis` in
/// vain says so instead.
#[cold]
fn with_mode_advice(error: CommandError, node: &dyn NodeFacts) -> CommandError {
    let Some(mode) = node.view().map(|view| mode_of(view)) else { return error };
    let Some(advice) = mode_advice(&error, mode) else { return error };
    let message = match node.settings().tuning.get().given_mode {
        Some("redis") => format!(
            "{}; this node ignores its --mode, because its cluster was created with --mode {mode}: see `kvorum status`",
            error.message
        ),
        _ => format!("{}{advice}", error.message),
    };
    CommandError { code: error.code, message: message.into() }
}

/// The fast path for the core's [`plain_request`], in a session that needs no check. `None` if [`plan`] has to be asked.
#[inline(always)]
pub fn plan_plain(
    args: Args<'_>,
    session: &mut Session,
    view: Option<&View>,
) -> Option<(CommandId, Op, Answer)> {
    if session.multi.is_open()
        || session.is_restricted()
        || session.subscriptions().is_some()
        || session.tracking.is_some()
    {
        return None;
    }
    let (op, answer) = plain_request(args)?;
    if session.cluster.is_some() && !session.admit_plain(args.get(1), view) {
        return None;
    }
    Some((if matches!(op, Op::Get { .. }) { CommandId::GET } else { CommandId::SET }, op, answer))
}

impl AdminCallDone {
    /// Answers the command that waited.
    pub fn answer(self, session: &mut Session, node: &dyn NodeFacts, out: &mut Replies<'_>) -> Plan {
        match self {
            AdminCallDone::Awaited(command) => {
                match plan(command.as_args(), session, node, node.now_us() / 1_000, out).1 {
                    Plan::Wait(_) => session.refuse("TRYAGAIN", NO_FEED, out),
                    answered => return answered,
                }
            }
            AdminCallDone::Checked(given, outcome, hello) => {
                login::finish(&given, outcome, hello, session, node, out)
            }
            AdminCallDone::Set => out.ok(),
            AdminCallDone::Loaded(name) => out.bulk(&name),
            AdminCallDone::Deleted(count) => out.integer(count as i64),
            AdminCallDone::Counted(census, counts) => encode_response(&census.answer(&counts), out),
            AdminCallDone::Listed(command, others) => {
                if let Err(error) = local::list_clients(command.as_args(), node, others, out) {
                    out.error(error.code, &error.message);
                }
            }
            AdminCallDone::Failed(error) => out.error(error.code, &error.message),
        }
        Plan::Answered
    }
}
