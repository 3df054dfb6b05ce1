//! HTTP before the node serves. Health checks are answered at once. Other requests wait a moment for the node, which
//! then answers them itself; if it takes longer, they are told why it is not ready.

use super::guard;
use crate::host::certificates::Certificates;
use crate::host::keepalive::keep_alive;
use crate::host::stream::{AsyncStream, Stream, keep_little_unsent};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use axum::serve::Listener;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

/// How long other requests wait for the node before they hear why it is not ready. Longer than a new cluster listens for an
/// older one: a program that starts a node and asks soon after notices nothing.
const PATIENCE: Duration = Duration::from_millis(1_500);
/// What health checks begin with.
const HEALTH: [&[u8]; 2] = [b"GET /livez", b"GET /readyz"];
/// A request of which less than that has come is looked at again after this.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// Connections of a server: those that have waited, then those that come.
pub struct Queue {
    /// Came before the server did.
    pub waiting: Vec<Stream>,
    /// Where others come.
    pub listener: TcpListener,
    /// How their connections are encrypted.
    pub certificates: Certificates,
}

impl Listener for Queue {
    type Io = AsyncStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (AsyncStream, SocketAddr) {
        while let Some(stream) = self.waiting.pop() {
            if let (Ok(address), Ok(stream)) = (stream.peer_addr(), AsyncStream::new(stream)) {
                return (stream, address);
            }
        }
        loop {
            let (tcp, address) = Listener::accept(&mut self.listener).await;
            keep_alive(&tcp);
            keep_little_unsent(&tcp);
            let _ = tcp.set_nodelay(true);
            match self.certificates.of_http() {
                Ok(tls) => return (AsyncStream::accepted(tcp, tls), address),
                Err(error) => tracing::warn!("{address} refused: {error}"),
            }
        }
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// Connections that are answered early.
struct Answered {
    came: mpsc::Receiver<(AsyncStream, SocketAddr)>,
    own: SocketAddr,
}

impl Listener for Answered {
    type Io = AsyncStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (AsyncStream, SocketAddr) {
        match self.came.recv().await {
            Some(came) => came,
            None => std::future::pending().await,
        }
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.own)
    }
}

/// Answers until `told` has no reason any more. Returns the connections that wait for the node, and the end of what is still
/// being answered.
pub async fn answer_early(
    listener: std::net::TcpListener,
    certificates: Certificates,
    mut told: watch::Receiver<Option<&'static str>>,
) -> io::Result<(Vec<Stream>, JoinHandle<()>)> {
    let (listener, why, mut ending) = (TcpListener::from_std(listener)?, told.clone(), told.clone());
    let not_yet = async move || {
        let why = why.borrow().unwrap_or("starting");
        (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n"))
    };
    let router = Router::new()
        .route("/livez", get(async || "ok\n"))
        .fallback(not_yet)
        .layer(axum::middleware::from_fn(guard::harden));
    let (answer, came) = mpsc::channel(64);
    let answered = Answered { came, own: listener.local_addr()? };
    let server = tokio::spawn(async move {
        let end = async move { ready(&mut ending).await };
        let _ = axum::serve(answered, router).with_graceful_shutdown(end).await;
    });
    let (mut waiting, each) = (JoinSet::new(), told.clone());
    let is_over = |told: &watch::Receiver<Option<&'static str>>| told.borrow().is_none();
    while !is_over(&told) {
        tokio::select! {
            () = ready(&mut told) => {}
            came = listener.accept() => match came.and_then(|(tcp, address)| Ok((tcp, address, certificates.of_http()?))) {
                Ok((tcp, address, tls)) => {
                    keep_alive(&tcp);
                    let stream = AsyncStream::accepted(tcp, tls);
                    waiting.spawn(wait(stream, address, answer.clone(), each.clone()));
                }
                // No file descriptor is free, most often.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            },
        }
    }
    let waiting = waiting.join_all().await.into_iter().flatten();
    Ok((waiting.filter_map(|stream| stream.into_inner().ok()).collect(), server))
}

/// Ends when the node serves, or its start has failed.
async fn ready(told: &mut watch::Receiver<Option<&'static str>>) {
    let _ = told.wait_for(Option::is_none).await;
}

/// Looks at what a connection asks without taking it from the socket. Returns the connection if the node itself is to answer.
async fn wait(
    mut stream: AsyncStream,
    address: SocketAddr,
    answer: mpsc::Sender<(AsyncStream, SocketAddr)>,
    mut told: watch::Receiver<Option<&'static str>>,
) -> Option<AsyncStream> {
    let mut start = [0; 16];
    loop {
        let count = tokio::select! {
            () = ready(&mut told) => return Some(stream),
            count = stream.peek(&mut start) => count.ok().filter(|count| *count > 0)?,
        };
        let seen = &start[..count];
        if HEALTH.iter().any(|health| seen.starts_with(health)) {
            break;
        }
        if HEALTH.iter().all(|health| !health.starts_with(seen)) {
            if tokio::time::timeout(PATIENCE, ready(&mut told)).await.is_ok() {
                return Some(stream);
            }
            break;
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    let _ = answer.send((stream, address)).await;
    None
}
