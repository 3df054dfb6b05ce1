//! Protects the admin port from web pages of strangers, which could otherwise make a browser send requests to it.
//! Programs and pages of the cluster itself are let through.

use super::response::problem;
use crate::admin::state::Admin;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::net::IpAddr;

/// Refuses what a page of another origin made a browser send, which would say the password by itself.
///
/// A name in `Host` other than those this node is known by is a rebound one. An `Origin` must be that `Host`,
/// as it is through a tunnel, or a member's admin address; any other is a foreign page. Programs send neither
/// a foreign `Host` nor any `Origin`. Names of `--admin-name` are this node's too: a proxy, perhaps one that
/// speaks TLS, answers to them.
pub async fn guard(State(admin): State<Admin>, request: Request, next: Next) -> Response {
    match check(&admin, request.headers()) {
        Ok(()) => next.run(request).await,
        Err(why) => (StatusCode::FORBIDDEN, why).into_response(),
    }
}

/// Further rules for the console and for the changes of the Keys view, behind [`guard`]. Only this node's own page may send them. They
/// are off where Redis clients need a certificate, because the admin port asks for none.
pub async fn commands(State(admin): State<Admin>, request: Request, next: Next) -> Response {
    let settings = &admin.shared.settings;
    if settings.certificates.checks_clients() {
        let why = "the page cannot send commands to a node with --require-client-certs: use a Redis client with a certificate";
        return problem(StatusCode::FORBIDDEN, "NOCERT", why.into());
    }
    let headers = request.headers();
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let (origin, host) = (text(header::ORIGIN), text(header::HOST).unwrap_or_default());
    if let Some(origin) = origin {
        let (scheme, address) = origin.split_once("://").unwrap_or_default();
        // A proxy may rewrite `Host`. But a page on another port of `localhost` may be anybody's.
        let is_proxy = !is_loopback(split(address).0)
            && settings.admin_names.iter().any(|name| is_page_of(origin, name, &settings.admin));
        let is_downgrade = settings.certificates.is_on() && scheme != "https";
        if is_downgrade || !(is_proxy || address.eq_ignore_ascii_case(host)) {
            return (StatusCode::FORBIDDEN, "only the page of this node may send commands to it\n")
                .into_response();
        }
    }
    next.run(request).await
}

/// Lets the pages of members read an answer: their origins are others, if only by the port. Only for what changes nothing;
/// runs behind [`guard`], which lets no other origin through.
pub async fn share(request: Request, next: Next) -> Response {
    let origin = request.headers().get(header::ORIGIN).cloned();
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.append(header::VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    response
}

/// What every answer says: its type is as told, and its address is nobody else's business.
pub async fn harden(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert("cross-origin-opener-policy", HeaderValue::from_static("same-origin"));
    response
}

/// An admin address, and what a browser on the same machine may call it too.
pub fn names_of(address: &str) -> Vec<String> {
    let mut names = vec![address.to_owned()];
    if let (host, Some(port)) = split(address)
        && is_loopback(host)
    {
        names.extend(["127.0.0.1", "localhost"].map(|host| format!("{host}:{port}")));
    }
    names
}

fn check(admin: &Admin, headers: &HeaderMap) -> Result<(), &'static str> {
    let text = |name| match headers.get(name) {
        None => Ok(None),
        Some(value) => value.to_str().map(Some).map_err(|_| "a header is not valid text\n"),
    };
    let own = &admin.shared.settings.admin;
    let names = &admin.shared.settings.admin_names;
    if let Some(host) = text(header::HOST)?
        && !is_own_host(host, own)
        && !names.iter().any(|name| split(name).0.eq_ignore_ascii_case(split(host).0))
    {
        return Err(
            "the Host header is not a name of this node: use its address, localhost or its --advertise name, or allow the \
             name with --admin-name\n",
        );
    }
    if let Some(origin) = text(header::ORIGIN)? {
        let view = admin.shared.view();
        let members = view.iter().flat_map(|view| &view.topology.members).map(|member| member.admin.as_str());
        let is_named = names.iter().any(|name| is_page_of(origin, name, own));
        let scheme = if admin.shared.settings.certificates.is_on() { "https://" } else { "http://" };
        let mut known = members.chain([own.as_str()]);
        let is_same_origin = text(header::HOST)?.is_some_and(|host| is_same_origin(origin, scheme, host));
        if !is_same_origin && !is_named && !known.any(|known| is_origin_of(origin, scheme, known)) {
            return Err(
                "the Origin header is neither the Host, nor a member's admin address, nor an --admin-name of this node\n",
            );
        }
    }
    Ok(())
}

fn split(address: &str) -> (&str, Option<&str>) {
    match address.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => (unbracket(host), Some(port)),
        _ => (unbracket(address), None),
    }
}

fn unbracket(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// An address cannot be rebound, a name can.
fn is_own_host(host: &str, own: &str) -> bool {
    let (name, _) = split(host);
    name.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || name.eq_ignore_ascii_case(split(own).0)
}

fn is_same_origin(origin: &str, scheme: &str, host: &str) -> bool {
    origin.strip_prefix(scheme).is_some_and(|address| address.eq_ignore_ascii_case(host))
}

/// The same port, and the same host or another name of loopback.
fn is_origin_of(origin: &str, scheme: &str, known: &str) -> bool {
    let Some(address) = origin.strip_prefix(scheme) else { return false };
    let ((host, port), (known_host, known_port)) = (split(address), split(known));
    let same_host = host.eq_ignore_ascii_case(known_host) || (is_loopback(host) && is_loopback(known_host));
    let usual = if scheme == "https://" { "443" } else { "80" };
    same_host && port.unwrap_or(usual) == known_port.unwrap_or(usual)
}

/// Whether a page came from an `--admin-name`, by whatever scheme. Without a port the name stands for the usual one and for
/// that of the node: another port of the same machine may be anybody's.
fn is_page_of(origin: &str, name: &str, own: &str) -> bool {
    let Some((_, address)) = origin.split_once("://") else { return false };
    let ((host, port), (known_host, known_port)) = (split(address), split(name));
    let is_port = match known_port {
        None => port.is_none() || port == split(own).1,
        known => port == known,
    };
    host.eq_ignore_ascii_case(known_host) && is_port
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebound_names_and_foreign_pages_are_refused() {
        let own = "node1.example:7380";
        for host in ["127.0.0.1:7380", "localhost:7380", "[::1]:7380", "node1.example:7380", "localhost"] {
            assert!(is_own_host(host, own), "{host}");
        }
        for host in ["evil.example:7380", "node1.example.evil", "127.0.0.1.evil.example"] {
            assert!(!is_own_host(host, own), "{host}");
        }
        assert!(is_origin_of("http://localhost:7380", "http://", "127.0.0.1:7380"));
        assert!(is_origin_of("http://node1.example:7380", "http://", own));
        assert!(is_origin_of("https://node1.example", "https://", "node1.example:443"));
        assert!(!is_origin_of("http://node1.example:7380", "https://", own));
        for origin in ["http://127.0.0.1:7381", "https://127.0.0.1:7380", "null", "http://evil.example:7380"]
        {
            assert!(!is_origin_of(origin, "http://", "127.0.0.1:7380"), "{origin}");
        }
    }

    #[test]
    fn a_named_proxy_may_serve_the_page() {
        let own = "10.0.0.1:7380";
        for (origin, name) in [
            ("https://kv.example", "kv.example"),
            ("http://KV.example:7380", "kv.example"),
            ("https://kv.example:8443", "kv.example:8443"),
        ] {
            assert!(is_page_of(origin, name, own), "{origin}");
        }
        for (origin, name) in [
            ("https://kv.example:8443", "kv.example"),
            ("https://kv.example", "kv.example:8443"),
            ("https://evil.kv.example", "kv.example"),
            ("https://kv.example.evil", "kv.example"),
            ("null", "kv.example"),
        ] {
            assert!(!is_page_of(origin, name, own), "{origin}");
        }
    }
}
