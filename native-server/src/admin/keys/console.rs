//! `GET /console`: a Redis connection over a WebSocket, for the page's console.
//!
//! This file only carries bytes, through a socket pair whose other end is an ordinary client of a data thread. So rights, limits and the
//! audit log are those of the Redis port, and nothing here knows a command.

use super::requests::may_be_old;
use crate::admin::http::login::Remote;
use crate::admin::http::response::{send, try_again};
use crate::admin::state::Admin;
use crate::host::stream::Stream;
use crate::reactor::Mail;
use crate::shared::access::Login;
use axum::Extension;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::{Buf, Bytes};
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::net::UnixStream;

/// Each console holds one message outside the clients' memory budget, so both their number and its size are limited.
pub const CONSOLE_COUNT_MAX: usize = 64;
const MESSAGE_BYTES_MAX: usize = 1 << 20;
const REPLY_BYTES_MAX: usize = 64 << 10;
/// The wait for the browser's Close frame. Closing earlier could reset the connection before it has read the last reply.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

/// `GET /console`. A browser is not told why a handshake was refused, so a plain request gets the same refusals, or 204.
pub async fn console(
    State(admin): State<Admin>,
    ConnectInfo(remote): ConnectInfo<Remote>,
    Extension(login): Extension<Login>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    let Ok(place) = admin.consoles.clone().try_acquire_owned() else {
        let why = format!("this node has {CONSOLE_COUNT_MAX} open consoles, and takes no more");
        return try_again(&why);
    };
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade.max_message_size(MESSAGE_BYTES_MAX).max_frame_size(MESSAGE_BYTES_MAX),
        Err(rejection) if headers.contains_key(header::UPGRADE) => return rejection.into_response(),
        Err(_) => return StatusCode::NO_CONTENT.into_response(),
    };
    let authorization = headers.get(header::AUTHORIZATION).map_or(&[][..], |value| value.as_bytes());
    let console = Console { admin, login, authorization: String::from_utf8_lossy(authorization).into() };
    upgrade.on_upgrade(async move |mut page| {
        let (code, reason) = match console.connect(remote) {
            Ok(node) => console.relay(&mut page, node).await,
            Err(_) => (close_code::AGAIN, "not done: this node cannot open another connection"),
        };
        let close = async {
            let _ = page.send(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await;
            while let Some(Ok(_)) = page.recv().await {}
        };
        let _ = tokio::time::timeout(CLOSE_TIME_MAX, close).await;
        drop(place);
    })
}

/// The code and the reason of a Close frame.
type Ending = (u16, &'static str);
const CLOSED: Ending = (close_code::NORMAL, "");

struct Console {
    admin: Admin,
    /// The user of the handshake, and the header by which it logged in.
    login: Login,
    authorization: String,
}

impl Console {
    fn connect(&self, Remote { address, local }: Remote) -> io::Result<UnixStream> {
        let (stream, own) = Stream::pair()?;
        let mailboxes = &self.admin.shared.mailboxes;
        let mail = Mail::ConsoleClient { stream, address, local, login: self.login.clone() };
        mailboxes[usize::from(address.port()) % mailboxes.len()].send(mail);
        Ok(own)
    }

    /// Carries bytes both ways until either side ends. Dropping `node` then ends a blocking command.
    async fn relay(&self, page: &mut WebSocket, node: UnixStream) -> Ending {
        let (mut unsent, mut replies) = (Bytes::new(), vec![0; REPLY_BYTES_MAX]);
        loop {
            tokio::select! {
                message = page.recv(), if unsent.is_empty() => match message {
                    Some(Ok(message @ (Message::Binary(_) | Message::Text(_)))) => match self.admit().await {
                        Ok(()) => unsent = message.into_data(),
                        Err(ending) => return ending,
                    },
                    Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                    Some(Ok(Message::Close(_))) | None => return CLOSED,
                    Some(Err(_)) => return (close_code::PROTOCOL, "a message is malformed, or longer than 1 MiB"),
                },
                _ = node.writable(), if !unsent.is_empty() => match node.try_write(&unsent) {
                    Ok(count) => unsent.advance(count),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    // The data thread has closed its end. Its last reply is still to be read.
                    Err(_) => unsent.clear(),
                },
                _ = node.readable() => match node.try_read(&mut replies) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    Ok(0) | Err(_) => return CLOSED,
                    Ok(count) => {
                        if send(page, Message::Binary(Bytes::copy_from_slice(&replies[..count]))).await.is_err() {
                            return CLOSED;
                        }
                    }
                },
            }
            // A busy console must not keep health checks waiting.
            tokio::task::yield_now().await;
        }
    }

    /// Checks a message like any request of the admin port, so a forgotten tab outlives neither `off` nor a new password.
    async fn admit(&self) -> Result<(), Ending> {
        if may_be_old(&self.admin) {
            return Err((close_code::AGAIN, "not done: the node was paused, so this command may be stale"));
        }
        match self.admin.shared.settings.access.log_in_by_header(&self.authorization).await {
            Ok(login) if login.user.name == self.login.user.name => Ok(()),
            _ => Err((close_code::POLICY, "not done: the login is no longer valid")),
        }
    }
}
