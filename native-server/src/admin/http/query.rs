//! What many routes read from a URL: the keyspace, parameters that may hold any bytes, and `local=1`. Unknown parameters are
//! refused here.

use super::response::{bad, no_member};
use crate::admin::state::Admin;
use crate::api::parameters;
use crate::api::percent::percent_decode;
use axum::Json;
use axum::extract::{FromRequestParts, OriginalUri, Query, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::KeyspaceId;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// Refuses a request with a parameter that its route does not know. Its sender may be newer, or may have written `ttl` for `ttl_ms`.
pub async fn refuse_unknown(request: Request, next: Next) -> Response {
    let target = request.uri().path_and_query().map_or("", |target| target.as_str());
    let Some(name) = parameters::unknown(request.method().as_str(), target) else {
        return next.run(request).await;
    };
    let message = match parameters::known(request.method().as_str(), target).join("`, `").as_str() {
        "" => format!("unknown parameter `{name}`: this request takes none"),
        known => format!("unknown parameter `{name}`: this request takes `{known}`"),
    };
    let body = serde_json::json!({ "code": "ERR", "message": message, "unknown_parameter": name });
    (StatusCode::BAD_REQUEST, Json(body)).into_response()
}

/// The keyspace that a request is for: that in `/keyspace/{number}` before the rest of its path, else 0.
pub struct Within(pub KeyspaceId);

impl FromRequestParts<Admin> for Within {
    type Rejection = Response;
    async fn from_request_parts(parts: &mut Parts, admin: &Admin) -> Result<Within, Response> {
        let OriginalUri(uri) =
            OriginalUri::from_request_parts(parts, admin).await.unwrap_or_else(|never| match never {});
        let Some((number, _)) = uri.path().strip_prefix("/keyspace/").and_then(|rest| rest.split_once('/'))
        else {
            return Ok(Within(KeyspaceId(0)));
        };
        let view = admin.shared.view().ok_or_else(no_member)?;
        let id = number.parse().ok().map(KeyspaceId).filter(|id| view.topology.keyspace(*id).is_some());
        id.map(Within).ok_or_else(|| {
            let message =
                format!("there is no keyspace {number}: `kvorum keyspace list` shows the existing ones");
            bad(&message)
        })
    }
}

/// A query like axum's, but a wrong one is refused in JSON.
pub struct Checked<T>(pub T);

impl<T: DeserializeOwned> FromRequestParts<Admin> for Checked<T> {
    type Rejection = Response;
    async fn from_request_parts(parts: &mut Parts, _: &Admin) -> Result<Checked<T>, Response> {
        Query::try_from_uri(&parts.uri).map(|query| Checked(query.0)).map_err(|why| bad(&why.body_text()))
    }
}

/// The query of a route that answers for the whole cluster, or with `local=1` for this node alone.
#[derive(Debug, Deserialize)]
pub struct Extent {
    local: Option<String>,
}

impl Extent {
    /// Whether no other member is to be asked.
    pub fn is_local(&self) -> bool {
        self.local.is_some()
    }
}

/// The first parameter of that name, empty if there is none. `None` if it is not percent-encoded.
pub fn parameter(uri: &Uri, name: &str) -> Option<Vec<u8>> {
    let mut pairs = uri.query().unwrap_or_default().split('&').filter_map(|part| part.split_once('='));
    let value = pairs.find(|(known, _)| *known == name).map_or("", |(_, value)| value);
    percent_decode(&value.replace('+', " "))
}

/// No digits mean 0.
pub fn number<T: std::str::FromStr + Default>(digits: &[u8]) -> Option<T> {
    if digits.is_empty() { Some(T::default()) } else { str::from_utf8(digits).ok()?.parse().ok() }
}
