//! `CLIENT TRACKING` and its kin, and which keys a command has its client track. Source: the options and errors of Redis 7.4.

use super::admin_call::AdminCall;
use super::arguments::{CommandError, arity_of, err, integer, is, syntax};
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::is_strong;
use super::session::{Session, Tracking, TrackingOptions};
use super::table::{Spec, Verb};
use crate::host::resp::{Args, OwnedArgs, Replies};
use crate::shared::tracking::{KEY_BYTES, Tracker, prefix_of};
use bytes::Bytes;
use kvorum_core::data::Op;
use std::collections::BTreeSet;

/// Most bytes of a client's prefixes, each with [`KEY_BYTES`].
const PREFIX_BYTES_MAX: usize = 128 << 10;

/// Whether [`plan`] knows this subcommand of `CLIENT`.
pub fn is_subcommand(word: &[u8]) -> bool {
    ["tracking", "caching", "getredir", "trackinginfo"].iter().any(|known| is(word, known))
}

/// Plans one of those.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    match (&*String::from_utf8_lossy(args.get(1)).to_ascii_lowercase(), args.len()) {
        ("tracking", 3..) => {
            let (options, prefixes) = parse(args, node)?;
            if is(args.get(2), "off") {
                session.tracking = None;
            } else if !is(args.get(2), "on") {
                return Err(syntax());
            } else if !switch_on(check(options, &prefixes, session.tracking.as_deref())?, session, node) {
                return Ok(Plan::Wait(Box::new(AdminCall::AwaitFeed(OwnedArgs::of(args)))));
            }
            session.info.set_redirect(redirect_of(session.tracking.as_deref()));
            out.ok();
        }
        ("caching", 3) => caching(args.get(2), session).map(|()| out.ok())?,
        ("getredir", 2) => out.integer(redirect_of(session.tracking.as_deref())),
        ("trackinginfo", 2) => describe(session.tracking.as_deref(), out),
        (word, _) => return Err(arity_of(spec, word)),
    }
    Ok(Plan::Answered)
}

fn redirect_of(tracking: Option<&Tracking>) -> i64 {
    tracking.map_or(-1, |it| it.options.redirect.map_or(0, |to| to.id as i64))
}

fn parse<'a>(args: Args<'a>, node: &dyn NodeFacts) -> Result<(TrackingOptions, Vec<&'a [u8]>), CommandError> {
    let (mut options, mut prefixes, mut words) =
        (TrackingOptions::default(), Vec::new(), args.from(3).iter());
    while let Some(word) = words.next() {
        match &word.to_ascii_lowercase()[..] {
            b"bcast" => options.is_broadcast = true,
            b"optin" => options.opts_in = true,
            b"optout" => options.opts_out = true,
            b"noloop" => options.skips_own = true,
            b"prefix" => prefixes.push(words.next().ok_or_else(syntax)?),
            b"redirect" => {
                let id = words.next().ok_or_else(syntax)?;
                if options.redirect.is_some() {
                    return Err(err("A client can only redirect to a single other client"));
                }
                let id = integer(id)?;
                let target = node.clients().into_iter().find(|client| client.id as i64 == id);
                options.redirect = Some(
                    target.ok_or_else(|| err("The client ID you want redirect to does not exist"))?.address,
                );
            }
            _ => return Err(syntax()),
        }
    }
    Ok((options, prefixes))
}

/// Refuses options that do not fit each other or those in force. Returns them with all prefixes.
fn check(
    mut new: TrackingOptions,
    prefixes: &[&[u8]],
    old: Option<&Tracking>,
) -> Result<TrackingOptions, CommandError> {
    let old = old.map(|tracking| &tracking.options);
    let switch = |what| {
        err(format!(
            "You can't switch {what} before disabling tracking for this client, and then re-enabling it with a different mode."
        ))
    };
    if !new.is_broadcast && !prefixes.is_empty() {
        return Err(err("PREFIX option requires BCAST mode to be enabled"));
    } else if old.is_some_and(|old| old.is_broadcast != new.is_broadcast) {
        return Err(switch("BCAST mode on/off"));
    } else if new.is_broadcast && (new.opts_in || new.opts_out) {
        return Err(err("OPTIN and OPTOUT are not compatible with BCAST"));
    } else if new.opts_in && new.opts_out {
        return Err(err("You can't specify both OPTIN mode and OPTOUT mode"));
    } else if old.is_some_and(|old| (old.opts_in && new.opts_out) || (old.opts_out && new.opts_in)) {
        return Err(switch("OPTIN/OPTOUT mode"));
    }
    let known = || old.into_iter().flat_map(|old| &old.prefixes).map(|prefix| &prefix[..]);
    let all = || known().chain(prefixes.iter().copied());
    if all().map(|prefix| KEY_BYTES + prefix.len()).sum::<usize>() > PREFIX_BYTES_MAX {
        return Err(err("not done: a client can track about 900 prefixes, with 128 KiB in all"));
    }
    for (at, prefix) in prefixes.iter().enumerate() {
        let later = prefixes[at + 1..].iter().map(|other| ("another provided", *other));
        let mut others = known().map(|other| ("an existing", other)).chain(later);
        if let Some((which, other)) =
            others.find(|(_, other)| prefix.starts_with(other) || other.starts_with(prefix))
        {
            let [prefix, other] = [*prefix, other].map(<[u8]>::escape_ascii);
            return Err(err(format!(
                "Prefix '{prefix}' overlaps with {which} prefix '{other}'. Prefixes for a single client must not overlap."
            )));
        }
    }
    new.prefixes = match prefixes {
        [] if new.is_broadcast => BTreeSet::from([Bytes::new()]),
        _ => all().map(Bytes::copy_from_slice).collect(),
    };
    Ok(new)
}

/// Returns false if the node has to follow changes first.
fn switch_on(options: TrackingOptions, session: &mut Session, node: &dyn NodeFacts) -> bool {
    if session.tracking.is_none() {
        let tracker = Tracker::new(
            node.settings().channels.trackers.clone(),
            session.info.address,
            session.cluster.is_some(),
        );
        session.tracking = node.settings().has_feed().then(|| Box::new(Tracking::new(tracker)));
    }
    let Some(tracking) = &mut session.tracking else { return false };
    if options.is_broadcast {
        tracking.tracker.set_prefixes(options.prefixes.clone());
    }
    (tracking.options, tracking.is_redirect_broken) = (options, false);
    true
}

fn caching(word: &[u8], session: &mut Session) -> Result<(), CommandError> {
    let tracking = session.tracking.as_mut().ok_or_else(|| {
        err("CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
    })?;
    if is(word, "yes") && !tracking.options.opts_in {
        return Err(err("CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."));
    } else if is(word, "no") && !tracking.options.opts_out {
        return Err(err("CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."));
    } else if !is(word, "yes") && !is(word, "no") {
        return Err(syntax());
    }
    tracking.has_caching = true;
    Ok(())
}

fn describe(tracking: Option<&Tracking>, out: &mut Replies<'_>) {
    let flags =
        tracking.map_or(vec!["off"], |Tracking { options, has_caching, is_redirect_broken, .. }| {
            let all = [
                ("on", true),
                ("bcast", options.is_broadcast),
                ("optin", options.opts_in),
                ("caching-yes", options.opts_in && *has_caching),
                ("optout", options.opts_out),
                ("caching-no", options.opts_out && *has_caching),
                ("noloop", options.skips_own),
                ("broken_redirect", *is_redirect_broken),
            ];
            all.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect()
        });
    out.map(3);
    out.bulk(b"flags");
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"redirect");
    out.integer(redirect_of(tracking));
    out.bulk(b"prefixes");
    out.array(tracking.map_or(0, |it| it.options.prefixes.len()));
    tracking.iter().flat_map(|it| &it.options.prefixes).for_each(|prefix| out.bulk(prefix));
}

/// A command of a tracking client is planned, and not sent yet: enters the keys that it reads, and marks what it writes.
#[cold]
pub fn on_planned(spec: &Spec, args: Args<'_>, plan: &mut Plan, session: &mut Session, node: &dyn NodeFacts) {
    let (is_strong, is_in_multi) = (is_strong(session, node), session.multi.is_open());
    let is_refused = session.multi.is_broken();
    let Some(Tracking { tracker, options, has_caching, queued, may_block, .. }) =
        session.tracking.as_deref_mut()
    else {
        return;
    };
    *may_block = if let Plan::Run(task) = plan { task.blocking().is_some() } else { false };
    let command = spec.description_for(args.get(1));
    let reads = match spec.verb {
        // A step tells what its scripts have read. One in a `MULTI` may not become a step, so it counts as reading all its keys.
        Verb::Eval | Verb::EvalSha | Verb::EvalRo | Verb::EvalShaRo | Verb::FCall | Verb::FCallRo => {
            !is_strong || is_in_multi
        }
        _ => command.flags.contains(&"readonly"),
    };
    let is_cached = if *has_caching { !options.opts_out } else { !options.opts_in };
    if reads && is_cached && !is_refused {
        let keys = command.keys_in(args).unwrap_or_default().into_iter().map(|(at, _)| args.get(at));
        let keys = keys.filter(|key| {
            !options.is_broadcast || (!is_strong && prefix_of(&options.prefixes, key).is_some())
        });
        queued.extend(keys.map(Bytes::copy_from_slice));
    }
    if is_in_multi {
        return;
    }
    *has_caching &= spec.verb == Verb::Client;
    let (keys, author) = (std::mem::take(queued), if options.skips_own { tracker.id } else { 0 });
    match plan {
        Plan::Ask { op: Op::Run(transaction), .. } => transaction.author = author,
        Plan::Run(task) => {
            task.set_client(author, if is_cached && !options.is_broadcast { tracker.id } else { 0 })
        }
        Plan::Ask { .. } => {}
        _ => return,
    }
    for key in keys {
        // No node sees all changes of an available key, so it must not be cached.
        if is_strong {
            node.settings().channels.trackers.track(tracker.id, key, &mut |client| node.wake(client))
        } else {
            tracker.invalidate(key)
        }
    }
}
