//! All routes of the admin port, and the checks that a request passes before its handler.

use super::cluster::departure::{self, DepartureQuery, ZoneQuery};
use super::cluster::{
    client_calls, clock, compaction, keyspaces, lead_zones, libraries, loss, named_clients, preflight,
    sharding, subscribers,
};
use super::http::{budget, guard, login, page, query};
use super::keys::largest_keys;
use super::keys::{backup, browse, console, elements, hot_keys, key_changes, kv, scan};
use super::observe::heat::{self, Heat};
use super::observe::history::{self, History};
use super::observe::hub::Hub;
use super::observe::last_backup::{self, LastBackup};
use super::observe::picture::{self, Pictures};
use super::observe::{can_stop, copies, events, metrics, relay, slow_log, status};
use super::state::Admin;
use crate::api::entry::BULK_BYTES_MAX;
use crate::api::parameters::STRICT_PATH;
use crate::reactor::why_unready;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{delete, get, post, put};

/// Builds the routes. One that needs more state than [`Admin`] gets it here. [`crate::api::parameters`] lists their parameters.
pub fn router(admin: Admin, hub: Hub) -> Router {
    let pictures = Pictures::new(admin.clone(), hub);
    let history = (admin.clone(), History::start(admin.clone()));
    let heat = get(heat::heat).layer(axum::Extension(Heat::start(admin.clone())));
    let last_backup = (admin.clone(), LastBackup::read(&admin.shared.settings.data_dir));
    let of_keyspace = keys(&admin)
        .route("/heat", heat.route_layer(axum::middleware::from_fn(guard::share)))
        .route("/copies/{key}", get(copies::copies))
        .route("/copies/", get(copies::copies));
    // What the pages of other members read.
    let shared = Router::new()
        .route("/status", get(status::status))
        .route("/picture", get(picture::picture).with_state(pictures.clone()))
        .route("/events", get(events::events).with_state(pictures))
        .route_layer(axum::middleware::from_fn(guard::share));
    let commands = axum::middleware::from_fn_with_state(admin.clone(), guard::commands);
    Router::new()
        .route("/console", get(console::console).route_layer(commands))
        .route("/history", get(history::history).with_state(history))
        .route("/slowlog", get(slow_log::slow_log))
        .route("/can-stop", get(can_stop::can_stop))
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
        .route("/sharding/{number}", get(sharding::sharding).post(sharding::sharding))
        .route("/sharding/{number}/check", get(preflight::check))
        .route("/members/{name}/picture", get(relay::picture))
        .route("/members/{name}/events", get(relay::events))
        .route("/backup/survey", get(backup::survey))
        .route("/backup/page", get(backup::page))
        .route("/backup/journal", get(backup::journal))
        .route("/backup/done", post(last_backup::done).with_state(last_backup.clone()))
        .route("/users", post(client_calls::add_users))
        .route("/functions", get(libraries::list).post(libraries::load))
        .route("/functions/{name}", delete(libraries::delete))
        .merge(of_keyspace.clone())
        .nest("/keyspace/{number}", of_keyspace)
        .merge(shared)
        .route_layer(axum::middleware::from_fn(query::refuse_unknown))
        // A wrong method is the first thing to tell, whatever its parameters are.
        .method_not_allowed_fallback(async || axum::http::StatusCode::METHOD_NOT_ALLOWED)
        // Scrapers add parameters of their own.
        .route("/metrics", get(metrics::metrics).with_state(last_backup))
        .route_layer(axum::middleware::from_fn_with_state(admin.clone(), login::permit))
        .fallback(page::file)
        .layer(axum::middleware::from_fn_with_state(admin.clone(), login::identify))
        // Health checks need no password.
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(ready))
        .route(STRICT_PATH, get(async || "ok\n"))
        .layer(axum::extract::DefaultBodyLimit::max(kv::VALUE_BODY_BYTES_MAX))
        .layer(axum::middleware::from_fn_with_state(admin.clone(), guard::guard))
        .layer(axum::middleware::from_fn(guard::harden))
        .with_state(admin)
}

/// The routes that read and write keys.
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
        .route("/largest", get(largest_keys::largest))
        .route("/missing", post(scan::missing))
        .route("/lookup", post(scan::lookup))
        .route_layer(axum::middleware::from_fn_with_state(admin.clone(), budget::meter))
}

async fn ready(State(admin): State<Admin>) -> (StatusCode, String) {
    match why_unready(&admin.shared) {
        None => (StatusCode::OK, "ready\n".into()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}
