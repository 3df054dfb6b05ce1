//! `ACL`: shows the users, and parses changes of them. The cluster decides a change while the client waits.

use super::admin_call::AdminCall;
use super::arguments::{CommandError, arity_of, err, integer, is, unknown_subcommand};
use super::description::{self, description_of};
use super::node::NodeFacts;
use super::plan::Plan;
use super::rights;
use super::session::Session;
use super::table::{Spec, find};
use crate::host::resp::{Args, Replies};
use crate::shared::access::{Change, DEFAULT, Denial, Rule, Secret, User, as_word, random};
use kvorum_core::base::to_hex;
use std::time::UNIX_EPOCH;

/// The categories of Redis, also those whose commands Kvorum lacks: ACL files name them.
const CATEGORIES: &str = "keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast \
                          slow blocking dangerous connection transaction scripting";
/// Longest name of a user.
const NAME_BYTES_MAX: usize = 256;
/// Most rules of one `ACL SETUSER`.
const RULE_COUNT_MAX: usize = 1_000;
/// Most of them with a password, each of which takes slow hashes.
const PASSWORD_RULE_COUNT_MAX: usize = 8;

/// Answers `ACL`, or plans its change.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let access = &node.settings().access;
    let change = |change| Ok(Plan::Wait(Box::new(AdminCall::ChangeUsers(session.info.actor(), change))));
    let word = spec
        .description_for(args.get(1))
        .name
        .strip_prefix("acl|")
        .ok_or_else(|| unknown_subcommand(spec, args))?;
    match (word, args.len()) {
        ("setuser", 3..) => return change(Change::Set(name(args.get(2))?, rules(args.from(3))?)),
        ("deluser", 3..) => {
            let names: Vec<String> = args.from(2).iter().filter_map(as_word).map(Into::into).collect();
            if names.iter().any(|name| name == DEFAULT) {
                return Err(err("The 'default' user cannot be removed"));
            }
            return change(Change::Delete(names));
        }
        ("whoami", 2) => out.bulk(session.info.user().as_bytes()),
        ("users", 2) => list(access.users().iter().map(|user| &user.name), out),
        ("list", 2) => {
            list(access.users().iter().map(|user| format!("user {} {}", user.name, user.rules())), out)
        }
        ("getuser", 3) => match access.user(args.get(2)) {
            Some(user) => describe(&user, out),
            None => out.null(),
        },
        ("cat", 2) => list(CATEGORIES.split(' '), out),
        ("cat", 3) => {
            let category = shown(args.get(2)).to_ascii_lowercase();
            if !is_category(&category) {
                return Err(err(format!("Unknown category '{}'", shown(args.get(2)))));
            }
            let commands =
                description::all().iter().filter(|command| command.categories.contains(&category.as_str()));
            list(commands.map(|command| command.name), out);
        }
        ("genpass", 2 | 3) => {
            let bits = if args.len() == 3 { integer(args.get(2))? } else { 256 };
            if !(1..=4096).contains(&bits) {
                return Err(err(
                    "ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
                ));
            }
            out.bulk(&to_hex(&random::<512>().map_err(err)?).as_bytes()[..(bits as usize).div_ceil(4)]);
        }
        ("dryrun", 4..) => {
            let missing = |what, at| err(format!("{what} '{}' not found", shown(args.get(at))));
            let user = access.user(args.get(2)).ok_or_else(|| missing("User", 2))?;
            let command = find(args.get(3)).ok_or_else(|| missing("Command", 3))?;
            if !command.takes(args.len() - 3) {
                return Err(err(format!("wrong number of arguments for '{}' command", command.name)));
            }
            match rights::permit(&user, command, args.from(3)) {
                Err(refusal) if !command.has_flag("no_auth") => out.bulk(refusal.message.as_bytes()),
                _ => out.ok(),
            }
        }
        ("save" | "load", _) => {
            return Err(err("there is no ACL file: the cluster saves each change of its users at once"));
        }
        ("log", 3) if is(args.get(2), "reset") => {
            access.audit().reset();
            session.info.actor().log("ran ACL LOG RESET");
            out.ok();
        }
        ("log", 2 | 3) => {
            let count = if args.len() == 3 { integer(args.get(2))? } else { 10 };
            let denials = access.audit().denials(usize::try_from(count).unwrap_or(0));
            out.array(denials.len());
            denials.iter().for_each(|denial| describe_denial(denial, out));
        }
        _ => return Err(arity_of(spec, word)),
    }
    Ok(Plan::Answered)
}

/// The start of an argument, for an error.
fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(128)]).into_owned()
}

fn is_category(name: &str) -> bool {
    CATEGORIES.split(' ').any(|known| known == name)
}

fn name(bytes: &[u8]) -> Result<String, CommandError> {
    if matches!(bytes, [b'>' | b'<' | b'#', ..]) {
        return Err(err("the user name is missing before the password"));
    }
    let name = as_word(bytes).filter(|name| name.len() <= NAME_BYTES_MAX);
    name.map(Into::into).ok_or_else(|| {
        err(format!(
            "Usernames can't contain spaces or null characters, and are UTF-8 of 1 to {NAME_BYTES_MAX} bytes"
        ))
    })
}

fn rules(words: Args<'_>) -> Result<Vec<Rule>, CommandError> {
    let too_many = || {
        err(format!(
            "ACL SETUSER takes at most {RULE_COUNT_MAX} rules, {PASSWORD_RULE_COUNT_MAX} of them passwords"
        ))
    };
    if words.len() > RULE_COUNT_MAX {
        return Err(too_many());
    }
    let is_known = |name: &str| match name.strip_prefix('@') {
        Some(category) => category == "all" || is_category(category),
        None => description_of(name.as_bytes()).is_some(),
    };
    let parse = |(number, word)| match Rule::parse(word) {
        Ok(Rule::Commands(_, name)) if !is_known(&name) => Err(err(format!(
            "Error in ACL SETUSER modifier '{}': Unknown command or category name in ACL",
            shown(word)
        ))),
        rule => rule.map_err(|why| err(format!("Error in ACL SETUSER modifier number {number}: {why}"))),
    };
    let rules: Vec<Rule> = (1..).zip(words.iter()).map(parse).collect::<Result<_, _>>()?;
    let is_slow = |rule: &&Rule| {
        matches!(rule, Rule::AddPassword(Secret::Digest(_)) | Rule::RemovePassword(Secret::Digest(_)))
    };
    if rules.iter().filter(is_slow).count() > PASSWORD_RULE_COUNT_MAX { Err(too_many()) } else { Ok(rules) }
}

fn list(texts: impl IntoIterator<Item: AsRef<str>>, out: &mut Replies<'_>) {
    let texts: Vec<_> = texts.into_iter().collect();
    out.array(texts.len());
    texts.iter().for_each(|text| out.bulk(text.as_ref().as_bytes()));
}

fn describe(user: &User, out: &mut Replies<'_>) {
    out.map(6);
    for (field, texts) in [("flags", user.flags()), ("passwords", user.hashes())] {
        out.bulk(field.as_bytes());
        list(texts, out);
    }
    for (field, rules) in
        [("commands", user.command_rules()), ("keys", user.key_rules()), ("channels", user.channel_rules())]
    {
        out.bulk(field.as_bytes());
        out.bulk(rules.join(" ").as_bytes());
    }
    out.bulk(b"selectors");
    out.array(0);
}

fn describe_denial(Denial { id, denied, count, client, created, updated }: &Denial, out: &mut Replies<'_>) {
    out.map(10);
    out.bulk(b"count");
    out.integer(*count as i64);
    let (reason, context) = (denied.reason.as_bytes(), denied.context.as_bytes());
    for (field, text) in
        [("reason", reason), ("context", context), ("object", &denied.object), ("username", &denied.user)]
    {
        out.bulk(field.as_bytes());
        out.bulk(text);
    }
    out.bulk(b"age-seconds");
    out.double(updated.elapsed().unwrap_or_default().as_millis() as f64 / 1_000.0);
    out.bulk(b"client-info");
    out.bulk(client.as_bytes());
    let [created, updated] =
        [created, updated].map(|time| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64);
    for (field, number) in
        [("entry-id", *id), ("timestamp-created", created), ("timestamp-last-updated", updated)]
    {
        out.bulk(field.as_bytes());
        out.integer(number as i64);
    }
}
