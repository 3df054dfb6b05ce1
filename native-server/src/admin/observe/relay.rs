//! `/members/NAME/picture` and `/members/NAME/events`: what another member tells a page through this node. A browser may
//! reach no other: it has been told to trust this node's certificate only, and says the password only here.

use crate::admin::http::login::while_permitted;
use crate::admin::http::response::{problem, send};
use crate::admin::state::Admin;
use crate::host::stream::AsyncStream;
use crate::shared::access::Login;
use axum::Extension;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Path, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use std::time::Duration;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message as Told;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::{WebSocketStream, client_async};

/// A member that asks the others about a key answers within this.
const ANSWER_MAX: Duration = Duration::from_millis(1_500);

fn silent(name: &str) -> Response {
    problem(
        StatusCode::BAD_GATEWAY,
        "SILENT",
        format!("member '{name}' is unknown or does not answer this node"),
    )
}

/// `GET /picture` of another member.
pub async fn picture(State(admin): State<Admin>, Path(name): Path<String>, uri: Uri) -> Response {
    let path = format!("/picture?{}", uri.query().unwrap_or_default());
    let answer = timeout(ANSWER_MAX, admin.ask_named(&name, &path)).await;
    match answer.ok().and_then(Result::ok) {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        None => silent(&name),
    }
}

/// `GET /events` of another member.
pub async fn events(
    State(admin): State<Admin>,
    Path(name): Path<String>,
    Extension(login): Extension<Login>,
    upgrade: WebSocketUpgrade,
) -> Response {
    match timeout(ANSWER_MAX, listen(&admin, &name)).await.ok().flatten() {
        Some(member) => upgrade.on_upgrade(|page| while_permitted(admin, login, pass_on(member, page))),
        None => silent(&name),
    }
}

async fn listen(admin: &Admin, name: &str) -> Option<WebSocketStream<AsyncStream>> {
    let address = admin.address_of(name)?;
    let settings = &admin.shared.settings;
    let mut request = format!("ws://{address}/events").into_client_request().ok()?;
    if let Some(password) = settings.access.header() {
        request.headers_mut().insert(header::AUTHORIZATION, password.parse().ok()?);
    }
    let stream = AsyncStream::connect(&address, settings.certificates.to_node().ok()?).await.ok()?;
    client_async(request, stream).await.ok().map(|(socket, _)| socket)
}

async fn pass_on(mut member: WebSocketStream<AsyncStream>, mut page: WebSocket) -> Result<(), axum::Error> {
    loop {
        tokio::select! {
            told = member.next() => match told {
                Some(Ok(Told::Text(text))) => send(&mut page, Message::Text(text.as_str().into())).await?,
                Some(Ok(Told::Binary(bytes))) => send(&mut page, Message::Binary(bytes)).await?,
                Some(Ok(Told::Ping(_) | Told::Pong(_))) => {}
                _ => return Ok(()),
            },
            heard = page.recv() => match heard {
                Some(Ok(Message::Close(_)) | Err(_)) | None => return Ok(()),
                Some(Ok(_)) => {}
            },
        }
    }
}
