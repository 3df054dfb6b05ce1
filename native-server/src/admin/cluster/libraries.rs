//! Serves `/functions`, and drives the core's [`Changer`] for those routes and for `FUNCTION`.

use crate::admin::http::response::{bad, failed};
use crate::admin::state::{Admin, LibraryCall};
use crate::api::libraries::ListedLibrary;
use crate::command::{CommandError, compile_library, parse_library};
use crate::shared::access::{Actor, random};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use kvorum_core::command::{
    ChangeId, Changer, ChangerInput as Input, ChangerOutput as Output, LibraryCommand, LibraryRequest, err,
    no_member, not_done,
};
use kvorum_core::control::{self, Setting};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

/// `GET /functions`: the libraries of this node's view.
pub async fn list(State(admin): State<Admin>) -> Json<Vec<ListedLibrary>> {
    let libraries = admin.shared.settings.libraries.get();
    Json(libraries.all().iter().map(|library| ListedLibrary::new(&library.name, library.code())).collect())
}

/// `POST /functions`: loads a list of libraries in one change, in place of any of the same names.
pub async fn load(State(admin): State<Admin>, Extension(actor): Extension<Actor>, body: Bytes) -> Response {
    let source_of = |library: &ListedLibrary| parse_library(&library.code().map_err(err)?);
    let listed = serde_json::from_slice::<Vec<ListedLibrary>>(&body).map_err(|error| err(error.to_string()));
    match listed.and_then(|listed| listed.iter().map(source_of).collect()) {
        Ok(sources) => answer(&admin, actor, LibraryCommand::Load { sources, replaces: true }).await,
        Err(error) => bad(&error.message),
    }
}

/// `DELETE /functions/NAME`.
pub async fn delete(
    State(admin): State<Admin>,
    Extension(actor): Extension<Actor>,
    Path(name): Path<String>,
) -> Response {
    answer(&admin, actor, LibraryCommand::Delete(name.into())).await
}

async fn answer(admin: &Admin, actor: Actor, command: LibraryCommand) -> Response {
    let changed = change(admin, actor, LibraryRequest { command, may_be_repeated: true }).await;
    changed.map_or_else(failed, |()| StatusCode::NO_CONTENT.into_response())
}

/// Makes a change. Once it has succeeded, no call that begins later runs older code.
pub async fn change(admin: &Admin, actor: Actor, request: LibraryRequest) -> Result<(), CommandError> {
    admin.shared.view().ok_or_else(no_member)?;
    let (answer, answered) = oneshot::channel();
    let _ = admin.library_calls.send(LibraryCall { actor, request, answer });
    let stopping = CommandError { code: "INDOUBT", message: "outcome unknown: the node is stopping".into() };
    answered.await.unwrap_or(Err(stopping))
}

/// Drives this node's changer until the admin thread ends.
pub async fn serve(admin: Admin, mut calls: mpsc::UnboundedReceiver<LibraryCall>) {
    let (mut changer, mut clients, mut work) = (Changer::default(), HashMap::new(), JoinSet::new());
    let now = || admin.shared.clock.now().mono;
    loop {
        let pause = changer.wake_at().map(|at| Duration::from_micros(at.since(now()).0));
        let input = tokio::select! {
            Some(LibraryCall { actor, request, answer }) = calls.recv() => match random() {
                Ok(bytes) => {
                    let id = ChangeId(u64::from_le_bytes(bytes));
                    clients.insert(id, (actor, answer));
                    Input::Request(id, request)
                }
                Err(why) => {
                    let _ = answer.send(Err(not_done("ERR", why)));
                    continue;
                }
            },
            Some(done) = work.join_next() => done.expect("these tasks only wait, and nobody aborts them"),
            () = sleep(pause.unwrap_or_default()), if pause.is_some() => Input::Wake,
        };
        let view = admin.shared.view().expect("only a member takes a change, and it keeps its view");
        changer.handle(now(), &view, input);
        while let Some(output) = changer.poll() {
            let admin = admin.clone();
            match output {
                Output::Probe(id, keyspace, probe) => {
                    work.spawn(async move { Input::Probed(id, admin.ask_one(keyspace, probe).await) });
                }
                Output::Compile(source) => {
                    work.spawn(async {
                        let compiled = spawn_blocking(|| compile_library(source)).await;
                        Input::Compiled(compiled.unwrap_or_else(|error| Err(not_done("ERR", error))))
                    });
                }
                Output::Propose(epoch, libraries) => {
                    admin.shared.tell_control(control::Input::Set(epoch, Setting::Libraries(libraries)));
                }
                Output::ListMembers => {
                    work.spawn(async move {
                        let snapshot = admin.control_snapshot().await;
                        Input::Members(snapshot.map(|it| it.members.iter().map(Into::into).collect()))
                    });
                }
                Output::CommitBarriers(keyspace, barriers) => {
                    work.spawn(async move { Input::BarrierReplies(admin.ask(keyspace, barriers).await) });
                }
                Output::Log(id, text) => clients[&id].0.log(text),
                Output::Answer(id, result) => {
                    let (_, answer) = clients.remove(&id).expect("a change is answered once");
                    // Its client may have hung up.
                    let _ = answer.send(result);
                }
            }
        }
    }
}
