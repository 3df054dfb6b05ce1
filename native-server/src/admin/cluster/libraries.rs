//! Changes the function libraries, for `FUNCTION` and for `/functions`.
//!
//! A change has three parts. A probe makes sure that this node's libraries are current. The cluster decides the new ones,
//! as a compare-and-set. Then the node waits until no call can run older ones: the core's [`library_fence`] says how.
//! A command that changes nothing leaves out only the decision.

use crate::admin::http::response::{bad, problem};
use crate::admin::state::Admin;
use crate::api::libraries::ListedLibrary;
use crate::command::rights::no_member;
use crate::command::{CommandError, LibraryCommand, LibraryRequest, LibrarySource, refusal_message};
use crate::shared::access::{Actor, random};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId};
use kvorum_core::command::{err, library_fence};
use kvorum_core::control::{Input, MemberSnapshot, Setting, UsersRequest};
use kvorum_core::data::{Op, Reply};
use kvorum_core::ring::{LIBRARY_BYTES_MAX, Libraries, Library, LibraryChange, LibraryError, Liveness, View};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Longest wait for a decision, or for the next barrier to be committed.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// Longest wait of a change for those of other clients.
const TURN_TIME_MAX: Duration = Duration::from_secs(30);
/// Members that are up get so long to adopt a change. After that the barriers are quicker.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// So many barriers are asked for at a time.
const BARRIER_COUNT_MAX: usize = 256;

fn not_done(code: &'static str, why: impl std::fmt::Display) -> CommandError {
    CommandError { code, message: format!("not done: {why}").into() }
}

fn in_doubt(why: &str) -> CommandError {
    CommandError {
        code: "INDOUBT",
        message: format!("outcome unknown: {why}; send the command again").into(),
    }
}

fn refused(error: &LibraryError) -> CommandError {
    err(error.to_string())
}

fn view_of(admin: &Admin) -> Result<Arc<View>, CommandError> {
    admin.shared.view().ok_or_else(no_member)
}

/// `GET /functions`: the libraries of this node's view.
pub async fn list(State(admin): State<Admin>) -> Json<Vec<ListedLibrary>> {
    let libraries = admin.shared.settings.libraries.get();
    Json(libraries.all().iter().map(|library| ListedLibrary::new(&library.name, library.code())).collect())
}

/// `POST /functions`: loads a list of libraries in one change, in place of any of the same names.
pub async fn load(State(admin): State<Admin>, Extension(actor): Extension<Actor>, body: Bytes) -> Response {
    let source_of = |library: &ListedLibrary| LibrarySource::parse(&library.code().map_err(err)?);
    let listed = serde_json::from_slice::<Vec<ListedLibrary>>(&body).map_err(|error| err(error.to_string()));
    match listed.and_then(|listed| listed.iter().map(source_of).collect()) {
        Ok(sources) => answer(&admin, &actor, LibraryCommand::Load { sources, replaces: true }).await,
        Err(error) => bad(&error.message),
    }
}

/// `DELETE /functions/NAME`.
pub async fn delete(
    State(admin): State<Admin>,
    Extension(actor): Extension<Actor>,
    Path(name): Path<String>,
) -> Response {
    answer(&admin, &actor, LibraryCommand::Delete(name.into())).await
}

async fn answer(admin: &Admin, actor: &Actor, command: LibraryCommand) -> Response {
    match change(admin, actor, LibraryRequest { command, may_be_repeated: true }).await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) if error.code == "ERR" => bad(&error.message),
        Err(error) => problem(StatusCode::SERVICE_UNAVAILABLE, error.code, error.message.into()),
    }
}

/// Makes a change. Once it has succeeded, no call that begins later runs older code.
pub async fn change(admin: &Admin, actor: &Actor, request: LibraryRequest) -> Result<(), CommandError> {
    let current = current_libraries(admin).await?;
    let change = match request.command {
        LibraryCommand::Load { sources, replaces } => {
            let (mut libraries, bytes) = (Vec::new(), sources.iter().map(|source| source.code.len()).sum());
            if bytes > LIBRARY_BYTES_MAX {
                return Err(refused(&LibraryError::TooLarge(bytes)));
            }
            for source in sources {
                libraries.push(match current.named(&source.name) {
                    Some(known) if *known.code() == source.code => known.clone(),
                    // Redis looks at the name before it compiles the code.
                    Some(_) if !replaces => return Err(refused(&LibraryError::LibraryExists(source.name))),
                    _ => compile(admin, source).await?,
                });
            }
            LibraryChange::Load { libraries, replaces }
        }
        LibraryCommand::Delete(name) => LibraryChange::Delete(name),
        LibraryCommand::Flush => LibraryChange::Flush,
    };
    let decided = decide(admin, actor, &change).await?;
    // A client that hears that its library exists goes on to call it, so that answer waits too.
    let enforced = enforce(admin).await;
    match decided {
        Err(error) if !(request.may_be_repeated && is_repetition(admin, &change, &error)) => {
            Err(refused(&error))
        }
        _ => enforced,
    }
}

/// Whether a change is refused only because it is done already.
fn is_repetition(admin: &Admin, change: &LibraryChange, error: &LibraryError) -> bool {
    match change {
        LibraryChange::Load { libraries, .. } => {
            let current = admin.shared.settings.libraries.get();
            libraries.iter().all(|new| current.named(&new.name).is_some_and(|it| it.code() == new.code()))
        }
        _ => *error == LibraryError::NotFound,
    }
}

/// Returns libraries that have every change that was acknowledged so far. A node that is cut off gets an error.
async fn current_libraries(admin: &Admin) -> Result<Arc<Libraries>, CommandError> {
    let view = view_of(admin)?;
    let (keyspace, probe) =
        library_fence::probe(&view).ok_or_else(|| err("functions need a strong database"))?;
    if let Reply::Refused(refusal) = admin.ask_one(keyspace, probe).await {
        return Err(CommandError {
            code: refusal.code(),
            message: refusal_message(&refusal, Some(&view)).into(),
        });
    }
    Ok(admin.shared.settings.libraries.get())
}

async fn compile(admin: &Admin, source: LibrarySource) -> Result<Arc<Library>, CommandError> {
    let busy = |_| not_done("TRYAGAIN", "other libraries are being compiled");
    let _turn = timeout(TURN_TIME_MAX, admin.libraries.compiling.lock()).await.map_err(busy)?;
    // Many clients may have sent the same code.
    let libraries = admin.shared.settings.libraries.get();
    if let Some(known) = libraries.named(&source.name).filter(|known| *known.code() == source.code) {
        return Ok(known.clone());
    }
    let compiled = tokio::task::spawn_blocking(|| source.compile()).await;
    compiled.map_err(|error| not_done("ERR", error))?.map(Arc::new)
}

/// Has the cluster decide a change, unless it changes nothing. If another node's change is decided first, this one is
/// applied to the result.
async fn decide(
    admin: &Admin,
    actor: &Actor,
    change: &LibraryChange,
) -> Result<Result<(), LibraryError>, CommandError> {
    let busy = || not_done("TRYAGAIN", "other changes of the function libraries are in progress");
    let id = u64::from_le_bytes(random().map_err(|why| not_done("ERR", why))?);
    let (until, mut turn) = (Instant::now() + TURN_TIME_MAX, None);
    while Instant::now() < until {
        let view = view_of(admin)?;
        let next = match view.topology.libraries.after(change, id) {
            Ok(Some(next)) => Arc::new(next),
            unchanged => return Ok(unchanged.map(drop)),
        };
        // The control plane takes one request at a time. A change that decides nothing has not waited for that.
        if turn.is_none() {
            turn = Some(timeout(TURN_TIME_MAX, admin.libraries.deciding.lock()).await.map_err(|_| busy())?);
            continue;
        }
        check_members(&view)?;
        match timeout(SILENCE_MAX, propose(admin, &next)).await.ok().flatten() {
            Some(false) => {}
            Some(true) => {
                actor.log(described(change));
                return Ok(Ok(()));
            }
            None => {
                actor.log(format_args!("may have {}", described(change)));
                return Err(in_doubt("too few voters have answered, and the change may still take effect"));
            }
        }
    }
    Err(busy())
}

/// Refuses a change that could not be decided, or not be acknowledged.
fn check_members(view: &View) -> Result<(), CommandError> {
    match UsersRequest::obstacle(view) {
        Some(obstacle) => Err(not_done("CLUSTERDOWN", obstacle.why)),
        None if library_fence::can_hold(view) => Ok(()),
        None => Err(not_done(
            "CLUSTERDOWN",
            "most owners of some strong keys are down, and may go on with the old code",
        )),
    }
}

/// Repeats the request until the libraries have changed. Returns whether that was by this request, if it is known.
async fn propose(admin: &Admin, next: &Arc<Libraries>) -> Option<bool> {
    loop {
        let view = admin.shared.view()?;
        if !next.follows(&view.topology.libraries) {
            return view.topology.libraries.includes(next);
        }
        admin.shared.tell_control(Input::Set(view.topology.epoch, Setting::Libraries(next.clone())));
        sleep(LOOK_EVERY).await;
    }
}

fn described(change: &LibraryChange) -> String {
    match change {
        LibraryChange::Load { libraries, .. } => match &libraries[..] {
            [library] => format!("loaded function library {}", library.name.escape_ascii()),
            all => format!("loaded {} function libraries", all.len()),
        },
        LibraryChange::Delete(name) => format!("deleted function library {}", name.escape_ascii()),
        LibraryChange::Flush => "deleted all function libraries".into(),
    }
}

/// Waits until no call can run libraries that are older than those of this node.
async fn enforce(admin: &Admin) -> Result<(), CommandError> {
    let (wanted, began) = (view_of(admin)?.topology.libraries_epoch, Instant::now());
    let failure = || in_doubt("the libraries are decided, but some nodes may still run the old code");
    let mut enforced =
        timeout(TURN_TIME_MAX, admin.libraries.enforced.lock()).await.map_err(|_| failure())?;
    if *enforced >= wanted {
        return Ok(());
    }
    // This serves the clients behind it too.
    let epoch = view_of(admin)?.topology.libraries_epoch;
    let lagging: Vec<MemberId> = loop {
        let mut members = admin.control_snapshot().await.ok_or_else(failure)?.members;
        members.retain(|member| member.epoch < epoch);
        let is_up = |member: &MemberSnapshot| member.liveness != Liveness::Down && !member.is_unreachable;
        if !members.iter().any(is_up) || began.elapsed() >= SPREAD_TIME_MAX {
            break members.iter().map(|member| member.id).collect();
        }
        sleep(LOOK_EVERY).await;
    };
    if !lagging.is_empty() {
        for (keyspace, barriers) in library_fence::barriers(&*view_of(admin)?, &lagging) {
            for some in barriers.chunks(BARRIER_COUNT_MAX) {
                commit_all(admin, keyspace, some.to_vec()).await.ok_or_else(failure)?;
            }
        }
    }
    *enforced = epoch;
    Ok(())
}

/// Asks again for the barriers that are refused, as long as some are committed now and then.
async fn commit_all(admin: &Admin, keyspace: KeyspaceId, mut barriers: Vec<Op>) -> Option<()> {
    let mut until = Instant::now() + SILENCE_MAX;
    loop {
        let (count, mut replies) = (barriers.len(), admin.ask(keyspace, barriers.clone()).await.into_iter());
        barriers.retain(|_| !matches!(replies.next(), Some(Reply::Ran(_))));
        match barriers.len() {
            0 => return Some(()),
            left if left < count => until = Instant::now() + SILENCE_MAX,
            _ if Instant::now() >= until || !library_fence::can_hold(&*admin.shared.view()?) => return None,
            _ => sleep(LOOK_EVERY).await,
        }
    }
}
