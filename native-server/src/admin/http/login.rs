//! Logins and rights at the admin port. Each route needs the right to the Redis command that does the same, and a route
//! that is not listed here needs an administrator.

use super::early::Queue;
use super::query::parameter;
use super::response::{problem, try_again};
use crate::admin::state::Admin;
use crate::api::percent::percent_decode;
use crate::command::CommandError;
use crate::command::rights::{forbidden_key, no_member, permit_named};
use crate::host::stream::canonical;
use crate::shared::access::{Actor, Denied, KeyUse, Login, LoginError, Port, User};
use axum::Extension;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::serve::IncomingStream;
use kvorum_core::value::Kind;
use std::net::SocketAddr;
use std::time::Duration;

/// How often the rights of an open WebSocket are checked.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// What a request needs.
#[derive(Debug, PartialEq, Eq)]
enum Need {
    /// Only a login: a data thread checks each command.
    Console,
    /// Figures about the cluster, without keys.
    Figures,
    /// Pictures and events, which show any key.
    Inside,
    /// Names of keys. The route shows only those that the user may read.
    Names,
    /// The same with the sizes of their values.
    Sizes,
    /// A command without keys.
    Command(&'static str),
    /// A command on one key.
    Key(&'static str, KeyUse, Vec<u8>),
    /// Commands on all keys.
    AllKeys(&'static [&'static str], KeyUse),
    /// Reading a backup, and reporting it.
    Backup,
    Admin,
}

impl Need {
    fn of(method: &Method, uri: &Uri) -> Need {
        let path = uri.path();
        let within = path.strip_prefix("/keyspace/").and_then(|rest| rest.find('/').map(|at| &rest[at..]));
        let path = within.unwrap_or(path).trim_start_matches('/');
        let (route, rest) = path.split_once('/').unwrap_or((path, ""));
        // The handler refuses a key that is not percent-encoded.
        let key = || percent_decode(rest).unwrap_or_default();
        let queried = || parameter(uri, "key").unwrap_or_default();
        match route {
            "console" => Need::Console,
            "status" | "metrics" | "history" | "heat" | "slowlog" | "can-stop" => Need::Figures,
            "keys" | "hot" => Need::Names,
            "largest" => Need::Sizes,
            "key" if method == Method::DELETE => Need::Key("del", KeyUse::WRITE, queried()),
            "key" => Need::Key("get", KeyUse::READ, queried()),
            "expiry" if method == Method::DELETE => Need::Key("persist", KeyUse::WRITE, queried()),
            "expiry" => Need::Key("pexpire", KeyUse::WRITE, queried()),
            "picture" | "events" | "copies" => Need::Inside,
            "members" if matches!(rest.split_once('/'), Some((_, "picture" | "events"))) => Need::Inside,
            "kv" if method == Method::PUT => Need::Key("set", KeyUse::WRITE, key()),
            "kv" if method == Method::DELETE => Need::Key("del", KeyUse::WRITE, key()),
            // Its key is in the body.
            "elements" if method == Method::POST => Need::AllKeys(&["get"], KeyUse::READ),
            "kv" | "elements" => Need::Key("get", KeyUse::READ, key()),
            "bulk" => Need::AllKeys(&["set"], KeyUse::WRITE),
            "scan" => Need::AllKeys(&["scan", "get"], KeyUse::READ),
            "missing" | "lookup" => Need::AllKeys(&["get"], KeyUse::READ),
            "functions" if method == Method::POST => Need::Command("function|load"),
            "functions" if method == Method::DELETE => Need::Command("function|delete"),
            "functions" => Need::Command("function|list"),
            "backup" => Need::Backup,
            _ => Need::Admin,
        }
    }

    /// The error comes with its reason for `ACL LOG`.
    fn check(&self, user: &User) -> Result<(), (&'static str, CommandError)> {
        let (commands, has_keys): (&[&str], bool) = match self {
            Need::Console => return Ok(()),
            Need::Figures => (&["info"], true),
            Need::Command(command) => (std::slice::from_ref(command), true),
            Need::Names => (&["scan"], true),
            Need::Sizes => (&["scan", "get"], true),
            Need::Inside => (&["info", "kv.explain"], user.may_use_all(KeyUse::READ)),
            Need::Key(command, wanted, key) => (std::slice::from_ref(command), user.may_use(key, *wanted)),
            Need::AllKeys(commands, wanted) => (commands, user.may_use_all(*wanted)),
            Need::Backup if user.is_admin() => return Ok(()),
            Need::Backup => (&["sync"], user.may_use_all(KeyUse::READ)),
            Need::Admin => (&["acl|setuser"], true),
        };
        commands
            .iter()
            .try_for_each(|command| permit_named(user, command.as_bytes()))
            .map_err(|error| ("command", error))?;
        if has_keys { Ok(()) } else { Err(("key", forbidden_key())) }
    }
}

/// Refuses a user that lacks the command which reads, or which writes, the elements of a type. Its route has checked the keys.
pub fn permit_elements(login: &Login, kind: Kind, wanted: KeyUse) -> Result<(), Box<Response>> {
    let (reads, writes) = match kind {
        Kind::String | Kind::Chunked => return Ok(()),
        Kind::List => ("lrange", "rpush"),
        Kind::Set => ("sscan", "sadd"),
        Kind::SortedSet => ("zrange", "zadd"),
        Kind::Hash => ("hscan", "hset"),
        Kind::Stream => ("xrange", "xadd"),
    };
    permit_named(&login.user, if wanted.writes { writes } else { reads }.as_bytes())
        .map_err(|error| problem(StatusCode::FORBIDDEN, error.code, error.message.into()).into())
}

/// Where a connection comes from, for the log.
#[derive(Debug, Clone, Copy)]
pub struct Remote {
    pub address: SocketAddr,
    /// The address of this node that it has reached.
    pub local: SocketAddr,
}

impl Connected<IncomingStream<'_, Queue>> for Remote {
    fn connect_info(stream: IncomingStream<'_, Queue>) -> Remote {
        let address = *stream.remote_addr();
        Remote { address: canonical(address), local: canonical(stream.io().local_addr().unwrap_or(address)) }
    }
}

/// Finds out which user sends a request, or refuses it.
pub async fn identify(
    State(admin): State<Admin>,
    ConnectInfo(Remote { address, .. }): ConnectInfo<Remote>,
    mut request: Request,
    next: Next,
) -> Response {
    let access = &admin.shared.settings.access;
    let given = request.headers().get(header::AUTHORIZATION);
    let given = given.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    match access.log_in_by_header(given.as_deref().unwrap_or_default()).await {
        Ok(login) => {
            request.extensions_mut().insert(login);
            next.run(request).await
        }
        Err(LoginError::Undecided) => try_again(LoginError::UNDECIDED),
        Err(LoginError::Wrong) => {
            // Without a header a browser only asks whether it needs one.
            if let Some(given) = given {
                access.refuse_user(
                    Port::Admin,
                    address.ip(),
                    &crate::shared::access::name_in(&given),
                    format!("addr={address}"),
                );
            }
            let head = [(header::WWW_AUTHENTICATE, "Basic realm=\"Kvorum\", charset=\"UTF-8\"")];
            let why = "log in with Basic authorization, or with `Bearer USER:PASSWORD`\n";
            (StatusCode::UNAUTHORIZED, head, why).into_response()
        }
    }
}

/// Refuses a request for which its user lacks the right.
pub async fn permit(
    State(admin): State<Admin>,
    ConnectInfo(Remote { address, .. }): ConnectInfo<Remote>,
    Extension(login): Extension<Login>,
    mut request: Request,
    next: Next,
) -> Response {
    let (need, access) = (Need::of(request.method(), request.uri()), &admin.shared.settings.access);
    let actor = Actor { user: login.user.name.clone(), address: address.ip() };
    let (status, error) = match need.check(&login.user) {
        Ok(()) if login.is_provisional && !matches!(need, Need::Figures | Need::Inside) => {
            (StatusCode::SERVICE_UNAVAILABLE, no_member())
        }
        Ok(()) if matches!(need, Need::Command(_)) => {
            request.extensions_mut().insert(actor);
            return next.run(request).await;
        }
        Ok(()) if need == Need::Admin && request.method() == Method::POST => {
            let asked = format!("requested POST {}", request.uri().to_string().escape_default());
            request.extensions_mut().insert(actor.clone());
            let response = next.run(request).await;
            if response.status().is_success() {
                access.audit().log_request(&actor, &asked);
            }
            return response;
        }
        Ok(()) => return next.run(request).await,
        Err((reason, error)) => {
            access.log_refusal(format!("{actor} was refused at the admin port: {}", error.message));
            let denied = Denied {
                reason,
                context: "http",
                object: request.uri().path().into(),
                user: actor.user.into(),
            };
            access.audit().deny(denied, format!("addr={address}"));
            (StatusCode::FORBIDDEN, error)
        }
    };
    problem(status, error.code, error.message.into())
}

/// Runs a stream of events until it ends, or until its user loses the right to it. A listener that goes is no error.
pub async fn while_permitted(admin: Admin, mut login: Login, stream: impl Future) {
    let is_permitted = |login: &Login| Need::Inside.check(&login.user).is_ok();
    let revoked = async {
        while let Some(fresh) = admin.shared.settings.access.refresh(&login).filter(is_permitted) {
            login = fresh;
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    tokio::select! {
        _ = stream => {}
        () = revoked => {}
    }
}
