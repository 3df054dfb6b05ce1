//! `AUTH` and `HELLO`: a client logs in, and chooses its protocol version.

use super::admin_call::{AdminCall, Hello};
use super::arguments::{CommandError, err, integer, is, syntax};
use super::local::{REDIS_VERSION, client_name};
use super::node::NodeFacts;
use super::plan::Plan;
use super::session::Session;
use crate::host::resp::{Args, Protocol, Replies};
use crate::shared::access::{Credentials, DEFAULT, Login, LoginError, Port};
use kvorum_core::command::Role;

/// `AUTH`.
pub fn auth(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let given = match args.len() {
        2 if node.view().is_some() && node.settings().access.is_open() => {
            return Err(err(
                "AUTH <password> called without any password configured for the default user. Are you sure your \
                 configuration is correct?",
            ));
        }
        2 => Credentials::new(DEFAULT.as_bytes(), args.get(1)),
        3 => Credentials::new(args.get(1), args.get(2)),
        _ => return Err(syntax()),
    };
    Ok(log_in(given, None, session, node, out))
}

/// `HELLO`.
pub fn hello(
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let mut protocol = session.protocol;
    if args.len() > 1 {
        let version =
            integer(args.get(1)).map_err(|_| err("Protocol version is not an integer or out of range"))?;
        protocol = match version {
            2 => Protocol::V2,
            3 => Protocol::V3,
            _ => {
                return Err(CommandError { code: "NOPROTO", message: "unsupported protocol version".into() });
            }
        };
    }
    let mut at = 2;
    let (mut name, mut given) = (None, None);
    while at < args.len() {
        if is(args.get(at), "auth") && at + 2 < args.len() {
            given = Some(Credentials::new(args.get(at + 1), args.get(at + 2)));
            at += 3;
        } else if is(args.get(at), "setname") && at + 1 < args.len() {
            name = Some(client_name(args.get(at + 1))?);
            at += 2;
        } else {
            let word = String::from_utf8_lossy(args.get(at)).into_owned();
            return Err(err(format!("Syntax error in HELLO option '{word}'")));
        }
    }
    let hello = Hello { protocol, name };
    if let Some(given) = given {
        return Ok(log_in(given, Some(hello), session, node, out));
    }
    if session.login().is_none() {
        let message = "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> \
                       <pass> option can be used to authenticate the client and select the RESP protocol version at the same time";
        return Err(CommandError { code: "NOAUTH", message: message.into() });
    }
    greet(hello, session, node, out);
    Ok(Plan::Answered)
}

fn log_in(
    given: Credentials,
    hello: Option<Hello>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Plan {
    let outcome = node.settings().access.log_in_now(&given);
    if outcome == Err(LoginError::Undecided) {
        return Plan::Wait(Box::new(AdminCall::LogIn(given, hello)));
    }
    finish(&given, outcome, hello, session, node, out);
    Plan::Answered
}

/// Answers a login. A client whose login fails stays the user that it was.
pub fn finish(
    given: &Credentials,
    outcome: Result<Login, LoginError>,
    hello: Option<Hello>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) {
    let access = &node.settings().access;
    // The user may have changed while the outcome was on its way here.
    match outcome.and_then(|login| access.refresh(&login).ok_or(LoginError::Wrong)) {
        Ok(login) => {
            session.set_login(Some(login));
            match hello {
                Some(hello) => greet(hello, session, node, out),
                None => out.ok(),
            }
        }
        Err(LoginError::Wrong) => {
            access.refuse_user(Port::Client, session.info.addr.ip(), given.name(), session.info.line(0));
            out.error("WRONGPASS", "invalid username-password pair or user is disabled.");
        }
        Err(LoginError::Undecided) => out.error("TRYAGAIN", LoginError::UNDECIDED),
    }
}

fn greet(
    Hello { protocol, name }: Hello,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) {
    if let Some(name) = name {
        session.info.set_name(name);
    }
    session.protocol = protocol;
    session.info.set_protocol(protocol);
    out.set_protocol(protocol);
    out.map(7);
    out.bulk(b"server");
    out.bulk(b"redis");
    out.bulk(b"version");
    out.bulk(REDIS_VERSION.as_bytes());
    out.bulk(b"proto");
    out.integer(if protocol == Protocol::V3 { 3 } else { 2 });
    out.bulk(b"id");
    out.integer(session.info.id as i64);
    out.bulk(b"mode");
    out.bulk(if session.is_sentinel() {
        b"sentinel"
    } else if node.is_standalone() && session.cluster.is_none() {
        b"standalone"
    } else {
        b"cluster"
    });
    out.bulk(b"role");
    out.bulk(if session.role() == Some(Role::Replica) { b"replica" } else { b"master" });
    out.bulk(b"modules");
    out.array(0);
}
