//! `GET /events`: the events of this node as a stream, over a WebSocket.

use super::hub::Listening;
use super::picture::{Pictures, first_message};
use crate::admin::http::login::while_permitted;
use crate::admin::http::response::send;
use crate::shared::access::Login;
use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::Response;
use std::time::Duration;

/// Events of so long go out together: a wake-up and a frame cost more than an event.
const GATHER_TIME: Duration = Duration::from_millis(40);
/// How often a listener is told how much there was, also when that is nothing: it shows that the node lives.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// `GET /events`: a WebSocket. First one text message with a snapshot and a picture, then binary messages of records,
/// packed u32 words in little-endian. A text message `{"dropped": n}` says that n batches were left out for a slow
/// listener, and each second one tells how much there was and that one in `sampled` requests is handed on.
pub async fn events(
    State(pictures): State<Pictures>,
    Extension(login): Extension<Login>,
    upgrade: WebSocketUpgrade,
) -> Response {
    upgrade.on_upgrade(move |socket| while_permitted(pictures.admin.clone(), login, stream(pictures, socket)))
}

async fn stream(pictures: Pictures, mut socket: WebSocket) -> Result<(), axum::Error> {
    let Some(listening) = Listening::begin(&pictures.hub, &pictures.admin.shared) else {
        return send(&mut socket, Message::Text(r#"{"error":"too many listeners"}"#.into())).await;
    };
    let first = first_message(&pictures).await;
    send(&mut socket, Message::Text(first.to_string().into())).await?;
    let (_, mut before) = pictures.hub.sampling();
    let mut told_at = tokio::time::Instant::now();
    let mut tell = tokio::time::interval_at(told_at + TELL_EVERY, TELL_EVERY);
    tell.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = listening.wait() => tokio::time::sleep(GATHER_TIME).await,
            at = tell.tick() => {
                let (one_in, totals) = pictures.hub.sampling();
                let text = serde_json::json!({
                    "sampled": one_in,
                    "ms": at.duration_since(told_at).as_millis() as u64,
                    "events": totals.events - before.events,
                    "reads": totals.reads - before.reads,
                    "writes": totals.writes - before.writes,
                }).to_string();
                (before, told_at) = (totals, at);
                send(&mut socket, Message::Text(text.into())).await?;
                continue;
            }
            heard = socket.recv() => match heard {
                // The reply goes out while this side reads on.
                Some(Ok(Message::Close(_))) => {
                    while let Some(Ok(_)) = socket.recv().await {}
                    return Ok(());
                }
                None => return Ok(()),
                Some(Err(error)) => return Err(error),
                Some(Ok(_)) => continue,
            },
        }
        let (words, dropped) = listening.take();
        if dropped > 0 {
            send(&mut socket, Message::Text(format!(r#"{{"dropped":{dropped}}}"#).into())).await?;
        }
        if !words.is_empty() {
            let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
            send(&mut socket, Message::Binary(Bytes::from(bytes))).await?;
        }
    }
}
