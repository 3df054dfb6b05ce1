//! Keeps requests for keys on the admin port within the [budget](crate::shared::budget) that all clients share. The rules are those of
//! Redis clients: a request has a small share, waits for more, and is cut off if it stalls while the budget is used up.

use super::response::problem;
use crate::admin::state::Admin;
use crate::shared::budget::{Account, Budget, SHARE_BYTES, STALL_TIME, STALL_TIME_OF_SLOW, Urgency};
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::StreamExt;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Notify, mpsc};

/// A client that takes more of an answer after so long is known to be reading, though slowly.
const SLOW_FROM: Duration = Duration::from_secs(1);
/// How often a stalled client is looked at again while the budget is not used up.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// The pause behind the body of a request that has waited. Its client may have given up and written something newer since. The
/// end of its connection arrives right behind its bytes, and cancels the request.
const HANG_UP_TIME: Duration = Duration::from_millis(50);

/// The memory of one request. Dropping it gives that back.
pub struct Room {
    budget: Arc<Budget>,
    account: Account,
    granted: Arc<Notify>,
    has_waited: bool,
    is_cut_off: bool,
}

impl Room {
    /// The share of a request, and nothing else.
    pub fn new(admin: &Admin) -> Room {
        let (budget, granted) = (admin.shared.settings.budget.clone(), Arc::new(Notify::new()));
        let wake = granted.clone();
        let account = Account::new(budget.clone(), Arc::new(move || wake.notify_one()));
        Room { budget, account, granted, has_waited: false, is_cut_off: false }
    }
    /// Whether the request may hold `bytes` in all; `coming_bytes` are known to follow. If not, call [`Room::wait`].
    pub fn grow_to(&mut self, bytes: usize, coming_bytes: usize) -> bool {
        let more = bytes.saturating_sub(SHARE_BYTES + self.account.bytes());
        more == 0 || self.account.take(more, coming_bytes, Urgency::Needed)
    }
    /// Waits until the room is there that was asked for.
    pub async fn wait(&mut self) {
        while self.account.is_waiting() && !self.account.is_granted() {
            self.granted.notified().await;
        }
        self.account.end_wait();
        self.has_waited = true;
    }
    /// Waits for something that the client has to do. `None` if it stalls for `patience`, and is cut off.
    async fn unless_stalled<T>(
        &mut self,
        mut patience: Duration,
        what: impl Future<Output = T>,
    ) -> Option<T> {
        let (mut what, since) = (pin!(what), Instant::now());
        loop {
            if let Ok(done) = tokio::time::timeout(patience, &mut what).await {
                return Some(done);
            }
            patience = CHECK_EVERY;
            if self.account.bytes() > 0 && self.budget.is_used_up() {
                tracing::warn!(
                    "a client of the admin port is cut off: it has not sent or read a byte for {} s, and holds {} KiB of \
                     the {} MiB for all clients",
                    since.elapsed().as_secs(),
                    self.account.bytes().div_ceil(1 << 10),
                    self.budget.bytes_max() >> 20,
                );
                self.budget.count_cut_off();
                self.is_cut_off = true;
                return None;
            }
        }
    }
    /// The answer with these bytes. The room is held until they are sent, or the client has stalled.
    pub fn send(mut self, bytes: Bytes) -> Response {
        if bytes.len() <= SHARE_BYTES {
            return bytes.into_response();
        }
        let headers = [
            (header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream")),
            (header::CONTENT_LENGTH, HeaderValue::from(bytes.len())),
        ];
        // Nobody polls a body while its client does not read, so a task of its own has to notice that. The pieces are copies,
        // because slices would keep all of the bytes.
        let (sender, mut pieces) = mpsc::channel(1);
        tokio::spawn(async move {
            let (began, mut patience) = (Instant::now(), STALL_TIME);
            for piece in bytes.chunks(SHARE_BYTES) {
                let Some(Ok(place)) = self.unless_stalled(patience, sender.reserve()).await else { return };
                place.send(io::Result::Ok(Bytes::copy_from_slice(piece)));
                if began.elapsed() >= SLOW_FROM {
                    patience = STALL_TIME_OF_SLOW;
                }
            }
        });
        // A body that ends before its announced length closes the connection.
        let body = Body::from_stream(futures_util::stream::poll_fn(move |context| pieces.poll_recv(context)));
        (headers, body).into_response()
    }

    /// The same for JSON, after waiting for room for it.
    pub async fn send_json(mut self, json: Vec<u8>) -> Response {
        if !self.grow_to(json.len(), 0) {
            self.wait().await;
        }
        let mut response = self.send(json.into());
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response
    }
}

/// Reads the body of a request only as far as there is room for it, and holds that room until the request is answered.
pub async fn meter(State(admin): State<Admin>, request: Request, next: Next) -> Response {
    let length =
        request.body().size_hint().exact().map(|length| usize::try_from(length).unwrap_or(usize::MAX));
    if length.is_some_and(|length| length <= SHARE_BYTES) {
        return next.run(request).await;
    }
    let announced = length.unwrap_or(0).min(crate::api::entry::BULK_BYTES_MAX);
    let room = Arc::new(Mutex::new(Room::new(&admin)));
    let request = request.map(|body| {
        let start = (body.into_data_stream(), room.clone(), 0);
        Body::from_stream(futures_util::stream::unfold(start, move |(mut body, room, mut held)| async move {
            let piece = {
                let mut room = room.lock().await;
                let piece = match room.unless_stalled(STALL_TIME, body.next()).await {
                    Some(None) if room.has_waited => {
                        tokio::time::sleep(HANG_UP_TIME).await;
                        return None;
                    }
                    Some(piece) => piece?,
                    None => Err(axum::Error::new("the client has stalled")),
                };
                held += piece.as_ref().map_or(0, Bytes::len);
                if !room.grow_to(held, announced.saturating_sub(held)) {
                    room.wait().await;
                }
                piece
            };
            Some((piece, (body, room, held)))
        }))
    });
    let response = next.run(request).await;
    if room.lock().await.is_cut_off {
        let why = "not done: the request body has stalled, and other clients need the memory";
        return problem(StatusCode::REQUEST_TIMEOUT, "TRYAGAIN", why.into());
    }
    response
}
