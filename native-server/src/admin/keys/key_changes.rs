//! What the page's Keys view changes: it deletes a key of any type, and sets or removes its expiry.

use super::requests::write;
use crate::admin::http::query::{Within, number, parameter};
use crate::admin::http::response::bad;
use crate::admin::state::Admin;
use axum::extract::State;
use axum::http::Uri;
use axum::response::Response;
use bytes::Bytes;
use kvorum_core::data::{ExpireWhen, Expiry, Op};
use kvorum_core::value::expiry_in;

const NO_KEY: &str = "the parameter `key` is missing or not percent-encoded";

/// A request that names no key must not change the empty key.
fn key_in(uri: &Uri) -> Option<Bytes> {
    let is_named = uri.query()?.split('&').any(|part| part.starts_with("key="));
    parameter(uri, "key").filter(|_| is_named).map(Bytes::from)
}

/// `DELETE /key?key=K`.
pub async fn delete(State(admin): State<Admin>, Within(keyspace): Within, uri: Uri) -> Response {
    let Some(key) = key_in(&uri) else { return bad(NO_KEY) };
    write(&admin, keyspace, Op::Delete { key, context: None, w: None }).await
}

/// `PUT /expiry?key=K&ttl_ms=N`.
pub async fn expire(State(admin): State<Admin>, Within(keyspace): Within, uri: Uri) -> Response {
    let Some(key) = key_in(&uri) else { return bad(NO_KEY) };
    let ttl_ms = parameter(&uri, "ttl_ms").and_then(|digits| number(&digits));
    match expiry_in(ttl_ms.unwrap_or(0), admin.now_ms()) {
        Ok(expiry) => write(&admin, keyspace, Op::Expire { key, expiry, when: ExpireWhen::Always }).await,
        Err(wrong) => bad(wrong),
    }
}

/// `DELETE /expiry?key=K`.
pub async fn persist(State(admin): State<Admin>, Within(keyspace): Within, uri: Uri) -> Response {
    let Some(key) = key_in(&uri) else { return bad(NO_KEY) };
    // A strong keyspace takes no condition, and runs this as `PERSIST`.
    let when = if admin.is_strong(keyspace) { ExpireWhen::Always } else { ExpireWhen::HasExpiry };
    write(&admin, keyspace, Op::Expire { key, expiry: Expiry::Never, when }).await
}
