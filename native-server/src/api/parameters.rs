//! The query parameters of each route, so that no node ignores one in silence.
//!
//! A node refuses a parameter that is not listed here. Nodes of format 5 do not: many of their routes ignore what they do not know.
//! So the command line, and a member that asks another, first send `GET` [`STRICT_PATH`] if a request has a parameter that is newer
//! than that format. Those nodes lack that route, and the request is then not sent.
//!
//! Nodes ignore unknown fields in a body of JSON, because a line of an export must be a valid body. A request that has a new field
//! must therefore announce it with a new parameter.

/// A node that refuses unknown parameters answers 200 here.
pub const STRICT_PATH: &str = "/strict";

/// A route, perhaps after a method, and its parameters. `*` is one segment of a path, and `/keyspace/N` may stand in front.
type Row = (&'static str, &'static [&'static str]);

/// What nodes of format 5 know. This list never changes: a new parameter belongs in [`ADDED`].
const RELEASED: &[Row] = &[
    ("/status", &["local", "brief"]),
    ("/picture", &["key", "keyspace", "node"]),
    ("/members/*/picture", &["key", "keyspace", "node"]),
    ("/history", &["local", "by"]),
    ("/slowlog", &["local", "keyspace", "partition"]),
    ("/heat", &["local", "measure", "steps"]),
    ("/can-stop", &["name"]),
    ("/departure", &["name", "member", "how", "accept_loss", "by", "plan", "ignore_space"]),
    ("/zone", &["name", "member", "zone", "plan"]),
    ("/lead-zones", &["zone"]),
    ("/clock", &["time_ms"]),
    ("/keyspace", &["number", "new", "single", "mode", "resolve", "r", "w", "durability"]),
    ("/keyspace", &["bytes_max", "ttl_max_ms", "evict"]),
    ("/sharding/*", &["action", "epoch"]),
    ("/sharding/*/check", &["local"]),
    ("/subscribers", &["topic", "names"]),
    ("/backup/survey", &["member"]),
    ("/backup/page", &["member", "store", "partition", "from", "journals", "hints_for"]),
    ("/backup/journal", &["member", "store", "partition", "keyspace", "from", "cursor"]),
    ("/backup/done", &["local", "began_ms"]),
    ("PUT /kv/*", &["ttl_ms"]),
    ("/elements", &["cursor", "count"]),
    ("/elements/*", &["cursor", "count"]),
    ("/scan", &["cursor", "count", "types", "names"]),
    ("/keys", &["pattern", "prefix", "type", "details", "cursor"]),
    ("/key", &["key"]),
    ("GET /key", &["cursor", "bytes", "reverse"]),
    ("/expiry", &["key"]),
    ("PUT /expiry", &["ttl_ms"]),
    ("/hot", &["local", "partition"]),
    ("/largest", &["local", "partition", "cursor"]),
];

/// The parameters that are newer than format 5.
const ADDED: &[Row] = &[
    ("/bulk", &["keep"]),
    ("/elements", &["whole"]),
    ("/elements/*", &["whole"]),
    ("/users", &["with_default"]),
];

/// Returns the parameters that this build takes in a request. `target` is a path, perhaps with a query.
pub fn known(method: &str, target: &str) -> Vec<&'static str> {
    [RELEASED, ADDED].iter().flat_map(|table| listed(table, method, target)).collect()
}

/// Returns the first parameter of a request that this build does not know.
pub fn unknown<'a>(method: &str, target: &'a str) -> Option<&'a str> {
    given(target).find(|name| !known(method, target).contains(name))
}

/// Returns the first parameter of a request that a node of format 5 does not know, and may ignore.
pub fn unreleased<'a>(method: &str, target: &'a str) -> Option<&'a str> {
    given(target).find(|name| !listed(RELEASED, method, target).contains(name))
}

fn given(target: &str) -> impl Iterator<Item = &str> {
    let pairs = target.split_once('?').map_or("", |(_, query)| query).split('&');
    pairs.filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').map_or(pair, |(name, _)| name))
}

fn listed(table: &[Row], method: &str, target: &str) -> Vec<&'static str> {
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    let within = path.strip_prefix("/keyspace/").and_then(|rest| rest.find('/').map(|at| &rest[at..]));
    let segments = || within.unwrap_or(path).split('/');
    let method = if method == "HEAD" { "GET" } else { method };
    let applies = |route: &str| {
        let (only, pattern) = route.split_once(' ').unwrap_or((method, route));
        only == method
            && pattern.split('/').count() == segments().count()
            && pattern.split('/').zip(segments()).all(|(wanted, found)| wanted == "*" || wanted == found)
    };
    table.iter().filter(|(route, _)| applies(route)).flat_map(|(_, names)| *names).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_is_known_only_at_its_route_and_method() {
        for (method, target, expected) in [
            ("GET", "/status", None),
            ("GET", "/can-stop?", None),
            ("GET", "/status?local=1&brief", None),
            ("GET", "/status?local=1&count=2", Some("count")),
            ("GET", "/keyspace/2/scan?count=2", None),
            ("GET", "/keyspace?number=2&r=1&evict=random", None),
            ("PUT", "/keyspace/2/kv/a%3Fb?ttl_ms=5", None),
            ("PUT", "/kv/?ttl_ms=5", None),
            ("DELETE", "/kv/a?ttl_ms=5", Some("ttl_ms")),
            ("HEAD", "/key?key=a=b&bytes=9", None),
            ("POST", "/sharding/0?action=begin", None),
            ("GET", "/sharding/0/check?action=begin", Some("action")),
            ("POST", "/compaction?level=1", Some("level")),
        ] {
            assert_eq!(unknown(method, target), expected, "{method} {target}");
        }
    }
}
