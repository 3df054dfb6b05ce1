//! The admin port: HTTP for operators, the command line and the web page. It serves health, metrics, status, keys one
//! by one and in bulk, pictures of the cluster, and events.
//!
//! It runs on a thread of its own, with async, because nothing here is on the data path. It asks data threads through
//! their mailboxes and never drives a shard. Read `calls` and `members` first: they are how the other parts get their facts.

mod calls;
mod members;

mod clock;
mod compaction;
mod departure;
mod history;
mod hot_keys;
mod keyspaces;
mod lead_zones;
mod metrics;
mod named_clients;
mod problems;
mod refill;
mod sizes;
mod slow_log;
mod spread;
mod status;
mod subscribers;
mod usage;
mod zone;

mod backup;
mod browse;
mod budget;
mod elements;
mod key_changes;
mod key_details;
mod kv;
mod last_backup;
mod scan;
mod stream_page;

mod copies;
mod differing;
mod picture;
mod preview;

mod events;
mod relay;
mod sampling;

mod console;
mod page;

mod client_calls;
mod early;
mod guard;
mod login;
mod loss;

pub use early::answer_early;
pub use events::Hub;
pub use page::{PageFiles, set_page};

use crate::api::entry::BULK_BYTES_MAX;
use crate::host::stream::Stream;
use crate::reactor::{AdminCallReceiver, Shared, why_unready};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post, put};
use axum::{Json, Router};
use departure::{DepartureQuery, ZoneQuery};
use kvorum_core::ring::Liveness;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, watch};

/// How long answers may take to be written at the end.
const END_TIME: Duration = Duration::from_secs(1);
/// How long a node that has left its cluster still says so.
const LEFT_TIME: Duration = Duration::from_millis(1_500);
/// And how often those are looked for that ask in vain.
const END_PAUSE: Duration = Duration::from_millis(5);

/// Between two looks at the members' clocks.
const CLOCKS_EVERY: Duration = Duration::from_secs(1);

/// What handlers share.
#[derive(Clone)]
pub struct Admin {
    shared: Arc<Shared>,
    hub: Hub,
    /// Held while the cluster decides a change of users for this node.
    changing_users: Arc<tokio::sync::Mutex<()>>,
    differing: differing::Differing,
    previews: preview::Previews,
    pool: members::Pool,
    last_backup: last_backup::LastBackup,
    history: history::History,
    cpu_before: watch::Receiver<usage::CpuSample>,
    /// Each open console holds a permit.
    consoles: Arc<Semaphore>,
}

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
            let admin = Admin {
                shared: shared.clone(),
                hub,
                changing_users: Arc::default(),
                differing: Default::default(),
                previews: Default::default(),
                pool: Default::default(),
                last_backup: last_backup::LastBackup::read(&shared.settings.data_dir),
                history: Default::default(),
                cpu_before: usage::sample_cpu(),
                consoles: Arc::new(Semaphore::new(console::CONSOLE_COUNT_MAX)),
            };
            tokio::spawn(admin.history.clone().record(shared.clone()));
            tokio::spawn(admin.pool.clone().prune());
            if shared.settings.certificates.is_on() {
                tokio::spawn(report_clock_lag(admin.clone()));
            }
            if let Some(zone) = shared.settings.zone.clone() {
                tokio::spawn(zone::claim(admin.clone(), zone));
            }
            tokio::spawn(client_calls::serve(admin.clone(), admin_calls));
            tokio::spawn(refill::watch(admin.clone()));
            let listener = tokio::net::TcpListener::from_std(listener)?;
            let certificates = shared.settings.certificates.clone();
            let listener = early::Queue { waiting, listener, certificates };
            axum::serve(listener, router(admin).into_make_service_with_connect_info::<login::Remote>())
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

/// Keeps the certificates informed of the clocks of the members that are not down.
async fn report_clock_lag(admin: Admin) {
    loop {
        let members = admin.control_snapshot().await.map_or_else(Vec::new, |seen| seen.members);
        let running = members.iter().filter(|member| member.liveness != Liveness::Down);
        let slowest = running.filter_map(|member| member.clock_ahead_ms).min().unwrap_or(0);
        admin.shared.settings.certificates.set_clock_lag(slowest.min(0).unsigned_abs());
        tokio::time::sleep(CLOCKS_EVERY).await;
    }
}

fn router(admin: Admin) -> Router {
    // What the pages of other members read.
    let shared = Router::new()
        .route("/status", get(status::status))
        .route("/picture", get(picture::picture))
        .route("/events", get(events::events))
        .route_layer(axum::middleware::from_fn(guard::share));
    let commands = axum::middleware::from_fn_with_state(admin.clone(), guard::commands);
    Router::new()
        .route("/console", get(console::console).route_layer(commands))
        .route("/metrics", get(metrics::metrics))
        .route("/history", get(history::history))
        .route("/slowlog", get(slow_log::slow_log))
        .route("/copies/{key}", get(copies::copies))
        .route("/copies/", get(copies::copies))
        .route("/departure", get(departure::plan::<DepartureQuery>).post(departure::begin::<DepartureQuery>))
        .route("/zone", get(departure::plan::<ZoneQuery>).post(departure::begin::<ZoneQuery>))
        .route("/lead-zones", get(lead_zones::lead_zones).post(lead_zones::lead_zones))
        .route("/compaction", get(compaction::state).post(compaction::begin))
        .route("/clock", get(clock::plan).post(clock::confirm))
        .route("/subscribers", get(subscribers::subscribers))
        .route("/clients", get(named_clients::clients))
        .route("/loss", get(loss::plan).post(loss::accept))
        .route("/loss/journals", get(loss::journals))
        .route("/keyspace", get(keyspaces::plan).post(keyspaces::begin))
        .route("/members/{name}/picture", get(relay::picture))
        .route("/members/{name}/events", get(relay::events))
        .route("/backup/survey", get(backup::survey))
        .route("/backup/page", get(backup::page))
        .route("/backup/journal", get(backup::journal))
        .route("/backup/done", post(last_backup::done))
        .route("/users", post(client_calls::add_users))
        .merge(keys(&admin))
        .nest("/keyspace/{number}", keys(&admin))
        .merge(shared)
        .route_layer(axum::middleware::from_fn_with_state(admin.clone(), login::permit))
        .fallback(page::file)
        .layer(axum::middleware::from_fn_with_state(admin.clone(), login::identify))
        // Whoever watches over a node need not know its password.
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready))
        .layer(axum::extract::DefaultBodyLimit::max(kv::VALUE_BODY_BYTES_MAX))
        .layer(axum::middleware::from_fn_with_state(admin.clone(), guard::guard))
        .layer(axum::middleware::from_fn(guard::harden))
        .with_state(admin)
}

/// What reads and writes keys.
fn keys(admin: &Admin) -> Router<Admin> {
    let changes = Router::new()
        .route("/key", delete(key_changes::delete))
        .route("/expiry", put(key_changes::expire).delete(key_changes::persist))
        .route_layer(axum::middleware::from_fn_with_state(admin.clone(), guard::commands));
    Router::new()
        .merge(changes)
        .route("/kv/{key}", get(kv::get).put(kv::put).delete(kv::delete))
        // The empty key: no segment of a path, and a key like any other.
        .route("/kv/", get(kv::get).put(kv::put).delete(kv::delete))
        .route("/elements/{key}", get(elements::get))
        .route("/elements/", get(elements::get))
        .route("/elements", post(elements::post))
        .route("/bulk", post(kv::bulk).layer(axum::extract::DefaultBodyLimit::max(BULK_BYTES_MAX)))
        .route("/scan", get(scan::scan))
        .route("/keys", get(browse::keys))
        .route("/key", get(browse::key))
        .route("/hot", get(hot_keys::hot))
        .route("/missing", post(scan::missing))
        .route("/lookup", post(scan::lookup))
        .route_layer(axum::middleware::from_fn_with_state(admin.clone(), budget::meter))
}

/// Why something was not done, for programs.
fn problem(status: StatusCode, code: &str, message: String) -> Response {
    (status, Json(serde_json::json!({ "code": code, "message": message }))).into_response()
}

async fn ready(State(admin): State<Admin>) -> (StatusCode, String) {
    match why_unready(&admin.shared) {
        None => (StatusCode::OK, "ready\n".into()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}
