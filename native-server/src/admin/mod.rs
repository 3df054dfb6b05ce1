//! The admin port: HTTP for operators, the command line and the web page. It serves health, metrics, status, keys one
//! by one and in bulk, pictures of the cluster, and events.
//!
//! It runs on a thread of its own, with async, because nothing here is on the data path. It asks data threads through
//! their mailboxes and never drives a shard. This file starts and ends that thread. Read `router` first, which lists all routes.
//! Each part imports only those listed before it.

mod state;

mod http;

mod cluster;
mod keys;
mod observe;

mod router;

pub use http::early::answer_early;
pub use http::page::{PageFiles, set_page};
pub use observe::hub::Hub;

use crate::host::stream::Stream;
use crate::reactor::{AdminCallReceiver, Shared};
use cluster::{client_calls, clock, libraries, zone};
use http::{early, login};
use keys::console::CONSOLE_COUNT_MAX;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long answers may take to be written at the end.
const END_TIME: Duration = Duration::from_secs(1);
/// How long a node that has left its cluster still says so.
const LEFT_TIME: Duration = Duration::from_millis(1_500);
/// And how often those are looked for that ask in vain.
const END_PAUSE: Duration = Duration::from_millis(5);

/// The admin thread at work.
pub struct Running {
    stop: watch::Sender<bool>,
    ended: mpsc::Receiver<()>,
}

impl Running {
    /// Takes no more connections, and waits a moment until what was asked is answered. The data threads have ended.
    pub fn end(self, shared: &Shared) {
        // Whoever waits for this node to leave may have nobody else to ask.
        let until = Instant::now() + if shared.has_left() { LEFT_TIME } else { Duration::ZERO };
        while Instant::now() < until {
            std::thread::sleep(END_PAUSE);
            shared.refuse_all();
        }
        self.stop.send_replace(true);
        let until = Instant::now() + END_TIME;
        while self.ended.recv_timeout(END_PAUSE) == Err(RecvTimeoutError::Timeout) && Instant::now() < until {
            shared.refuse_all();
        }
    }
}

/// Starts the admin thread on a bound socket. `waiting` came before it.
pub fn start(
    shared: Arc<Shared>,
    hub: Hub,
    listener: TcpListener,
    waiting: Vec<Stream>,
    admin_calls: AdminCallReceiver,
) -> Result<Running, String> {
    let failed = |error: std::io::Error| format!("admin HTTP cannot be started: {error}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let ((stop, mut stopped), (end, ended)) = (watch::channel(false), mpsc::channel());
    let serve = move || {
        let served = runtime.block_on(async {
            let (library_sender, library_calls) = tokio::sync::mpsc::unbounded_channel();
            let admin = state::start(shared.clone(), CONSOLE_COUNT_MAX, library_sender);
            tokio::spawn(libraries::serve(admin.clone(), library_calls));
            if shared.settings.certificates.is_on() {
                tokio::spawn(clock::report_lag(admin.clone()));
            }
            if let Some(zone) = shared.settings.zone.clone() {
                tokio::spawn(zone::claim(admin.clone(), zone));
            }
            tokio::spawn(client_calls::serve(admin.clone(), admin_calls));
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let certificates = shared.settings.certificates.clone();
            let listener = early::Queue { waiting, listener, certificates };
            axum::serve(
                listener,
                router::router(admin, hub).into_make_service_with_connect_info::<login::Remote>(),
            )
            .with_graceful_shutdown(async move {
                let _ = stopped.wait_for(|is_stopped| *is_stopped).await;
            })
            .await
        });
        if let Err(error) = served {
            tracing::error!("admin HTTP has stopped: {error}");
        }
        let _ = end.send(());
    };
    std::thread::Builder::new().name("admin".into()).spawn(serve).map_err(failed)?;
    Ok(Running { stop, ended })
}
