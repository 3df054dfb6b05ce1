//! Checks a command against the rights of the user that sends it. Categories and key positions come from `description`.

pub use super::arguments::no_member;

use super::arguments::{CommandError, err, is};
use super::description::description_of;
use super::messages::names_in;
use super::node::NodeFacts;
use super::session::Session;
use super::table::{CommandId, Spec, Verb};
use crate::host::resp::Args;
use crate::shared::access::{Denied, KeyUse, User};
use kvorum_core::command::Multi;

/// In the words of Redis, by which clients know it.
pub fn not_logged_in() -> CommandError {
    CommandError { code: "NOAUTH", message: "Authentication required.".into() }
}

/// Refuses a command that this client may not run, and logs that.
#[inline(never)] // Most clients are not restricted.
pub fn check(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
) -> Result<(), CommandError> {
    if spec.has_flag("no_auth") {
        return Ok(());
    }
    let (access, address) = (&node.settings().access, session.info.addr.ip());
    let Some(login) = session.login() else {
        access.log_refusal(format!("client {address} sent a command without logging in and was refused"));
        return Err(not_logged_in());
    };
    if login.is_provisional && (spec.verb == Verb::Acl || !spec.description_for(args.get(1)).is_keyless()) {
        return Err(no_member());
    }
    let Err((reason, object, error)) = judge(&login.user, spec, args) else { return Ok(()) };
    access.log_refusal(format!("{} was refused: {}", session.info.actor(), error.message));
    let context = if session.multi.is_open() { "multi" } else { "toplevel" };
    let denied = Denied { reason, context, object: object.into(), user: login.user.name.clone().into() };
    access.audit().deny(denied, session.info.line(0));
    // A transaction that is refused does nothing, and ends where its client ends it.
    match spec.verb {
        Verb::Multi => session.multi.begin_refused(),
        Verb::Exec | Verb::Discard => session.multi = Multi::default(),
        _ => {}
    }
    Err(error)
}

/// Whether the user may run this command on these keys or channels.
pub fn permit(user: &User, spec: &Spec, args: Args<'_>) -> Result<(), CommandError> {
    judge(user, spec, args).map_err(|(.., error)| error)
}

/// `Err` also has the reason and the object, as `ACL LOG` names them.
fn judge<'a>(user: &User, spec: &Spec, args: Args<'a>) -> Result<(), (&'static str, &'a [u8], CommandError)> {
    let command = spec.description_for(args.get(1));
    if !user.may_run(command.name, &command.categories) {
        return Err(("command", command.name.as_bytes(), forbidden(user, command.name)));
    }
    // These show or compare the value, which their descriptions do not say.
    let also_reads = match spec.id {
        CommandId::SET => args
            .from(3)
            .iter()
            .any(|option| ["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|word| is(option, word))),
        _ if matches!(spec.name, "delex" | "delifeq") => args.len() > 2,
        _ => spec.verb == Verb::KvExplain,
    };
    // If the keys cannot be found, the arguments are wrong. The command then sees no key, and says so.
    for (index, keys) in command.keys_in(args).unwrap_or_default() {
        let wanted = KeyUse {
            reads: also_reads || keys.has_flag("access"),
            writes: ["insert", "update", "delete"].iter().any(|flag| keys.has_flag(flag)),
        };
        if !user.may_use(args.get(index), wanted) {
            return Err(("key", args.get(index), forbidden_key()));
        }
    }
    if let Some(option) =
        command.definition.and_then(|row| row.pattern_option(args.len(), &|at| args.get(at)))
        && !user.may_use_all(KeyUse { reads: true, writes: false })
    {
        return Err((
            "key",
            b"*",
            err(format!("{option} option of SORT denied due to insufficient ACL permissions.")),
        ));
    }
    let names = names_in(spec.verb, args);
    if let Some(name) =
        names.and_then(|(topic, mut names)| names.find(|name| !user.may_use_channel(topic, name)))
    {
        let error = CommandError { code: "NOPERM", message: "No permissions to access a channel".into() };
        return Err(("channel", name, error));
    }
    Ok(())
}

/// Whether the user may run the command of that name, whatever its keys.
pub fn permit_named(user: &User, name: &[u8]) -> Result<(), CommandError> {
    match description_of(name) {
        Some(command) if !user.may_run(command.name, &command.categories) => {
            Err(forbidden(user, command.name))
        }
        _ => Ok(()),
    }
}

fn forbidden(user: &User, command: &str) -> CommandError {
    let message = format!("User {} has no permissions to run the '{command}' command", user.name);
    CommandError { code: "NOPERM", message: message.into() }
}

/// Does not name the key, because the log repeats it.
pub fn forbidden_key() -> CommandError {
    CommandError { code: "NOPERM", message: "No permissions to access a key".into() }
}
