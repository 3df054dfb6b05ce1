//! Requests to a node's admin port. One whose route or parameter the node lacks is refused here, with one message for all commands.

use super::options::{AdminOptions, Authority, KeysOptions};
use crate::api::entry::{NO_SUCH_KEY, SIBLINGS_HEADER, SINGLE_HEADER};
use crate::api::parameters::{STRICT_PATH, unreleased};
use crate::api::percent::percent_encode;
use crate::host::certificates::provider;
use crate::shared::access::{DEFAULT, basic_header};
use serde::Deserialize;
use std::net::{ToSocketAddrs, UdpSocket};
use std::time::Duration;
use ureq::RequestBuilder;
use ureq::tls::TlsConfig;

/// The advice for a node that lacks a route, a parameter or a field of its answer.
const UPGRADE_IT: &str = "if it runs an older version of kvorum, upgrade it first";

/// No answer takes longer.
const ANSWER_MAX: Duration = Duration::from_secs(30);
/// Longest answer: a status of many partitions, a value.
const ANSWER_BYTES_MAX: u64 = 192 << 20;
/// The limit of the `http` crate.
const URL_BYTES_MAX: usize = 65_534;

/// A page that may be tried again is, this often.
const TRIES: u32 = 8;
/// As many as a backup uses at a time.
const IDLE_COUNT_MAX: usize = 16;

/// One node's admin port.
pub struct Client {
    agent: ureq::Agent,
    /// What it wants to be told with each request, if it has a password.
    password: Option<String>,
    base: String,
    /// What stands before the paths of keys that are not in keyspace 0.
    keyspace: String,
}

/// What the node said, whatever its status.
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The header that says where a scan goes on.
    pub cursor: Option<u64>,
    /// The indexes of the entries of a scan whose keys have further values.
    pub with_siblings: Vec<usize>,
    /// The page of a scan is of a single keyspace.
    pub is_single: bool,
    /// The body.
    pub body: Vec<u8>,
}

impl Answer {
    /// The body if it is done, else what the node said.
    pub fn done(self) -> Result<Vec<u8>, String> {
        if (200..300).contains(&self.status) { Ok(self.body) } else { Err(self.problem()) }
    }
    /// The same, as the JSON that it is.
    pub fn read<T: for<'a> Deserialize<'a>>(self) -> Result<T, String> {
        serde_json::from_slice(&self.done()?)
            .map_err(|error| format!("the node's answer cannot be read ({error}): {UPGRADE_IT}"))
    }
    /// The word for what was wrong, if the node gave one.
    pub fn code(&self) -> Option<String> {
        self.field("code")
    }
    fn field(&self, name: &str) -> Option<String> {
        let value: serde_json::Value = serde_json::from_slice(&self.body).ok()?;
        value.get(name)?.as_str().map(str::to_owned)
    }
    /// Whether the node has no such route. A route that finds nothing says what it has not found.
    fn lacks_route(&self) -> bool {
        self.status == 405
            || self.status == 404 && self.code().is_none() && self.body != NO_SUCH_KEY.as_bytes()
    }
    /// The refusal for a node that lacks `what`. Its status is 400, so that no caller takes it for a missing key, or tries again.
    fn lacking(what: &str) -> Answer {
        let message = format!("the node does not know {what}: {UPGRADE_IT}");
        let body = serde_json::json!({ "code": "ERR", "message": message });
        Answer {
            status: 400,
            cursor: None,
            with_siblings: Vec::new(),
            is_single: false,
            body: body.to_string().into_bytes(),
        }
    }
    /// What the node said was wrong.
    pub fn problem(&self) -> String {
        if self.status == 401 {
            return "the user or the password is wrong or missing: give KVORUM_PASSWORD or --password-file and, if it is not `default`, --user".into();
        }
        let said = self.code().zip(self.field("message")).map(|(code, message)| format!("{code} {message}"));
        said.unwrap_or_else(|| {
            format!("the node answered {} {}", self.status, String::from_utf8_lossy(&self.body).trim())
        })
    }
}

impl Client {
    /// A client of the node that the flags name.
    pub fn new(options: &AdminOptions) -> Client {
        Client::within(options, ANSWER_MAX)
    }
    /// One that reads and writes keys.
    pub fn of_keys(options: &KeysOptions) -> Client {
        let keyspace = match options.keyspace {
            0 => String::new(),
            number => format!("/keyspace/{number}"),
        };
        Client { keyspace, ..Client::new(&options.admin) }
    }
    /// One that waits so long for an answer.
    pub fn within(options: &AdminOptions, answer_max: Duration) -> Client {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .timeout_global(Some(answer_max))
            .max_idle_connections(IDLE_COUNT_MAX)
            .max_idle_connections_per_host(IDLE_COUNT_MAX)
            .user_agent("kvorum");
        let roots = options.authority().cloned().map_or_else(|| Vec::new().into(), |Authority(roots)| roots);
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(provider()).root_certs(roots);
        let config = config.tls_config(tls.build());
        let base = options.url();
        let config = if is_here(&base) { config.proxy(None) } else { config };
        let password =
            options.password_file.as_ref().or(options.password.as_ref()).map(|password| &password.0[..]);
        let password = (password.is_some() || options.user != DEFAULT)
            .then(|| basic_header(&options.user, password.unwrap_or_default()));
        let given = options.authorization.as_ref().map(|header| String::from_utf8_lossy(&header.0).into());
        let password = given.or(password);
        Client { agent: config.build().into(), password, base, keyspace: String::new() }
    }
    /// The node's address without a password that may be in it.
    fn shown(&self) -> &str {
        self.base.rsplit_once('@').map_or(&self.base, |(_, address)| address)
    }

    /// Says why a request got no answer, and what to do about it.
    fn explain(&self, error: &ureq::Error) -> String {
        let node = self.shown();
        let tls_error = match error {
            ureq::Error::Rustls(error) => Some(error),
            ureq::Error::Io(error) => error.get_ref().and_then(|inner| inner.downcast_ref()),
            _ => None,
        };
        let is_not_http = matches!(error, ureq::Error::Protocol(ureq_proto::Error::HttpParseFail(_)));
        match tls_error {
            Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => format!(
                "{node}: {error}; give --certs with the folder of the `ca.crt` that signed its certificate, or --tls-ca with that file"
            ),
            _ if is_not_http && self.base.starts_with("https://") => format!(
                "{node} does not speak HTTP: --admin takes the admin port (7380 by default), not the Redis port"
            ),
            _ if is_not_http => format!(
                "{node} does not speak HTTP: --admin takes the admin port, not the Redis port; if it speaks TLS, give --certs, or \
                 https:// before its address"
            ),
            _ => format!(
                "{node} does not answer: {error}; is a node running there? Choose another one with --admin"
            ),
        }
    }

    fn read(
        &self,
        response: Result<ureq::http::Response<ureq::Body>, ureq::Error>,
    ) -> Result<Answer, String> {
        let mut response = response.map_err(|error| self.explain(&error))?;
        let cursor =
            response.headers().get("x-kvorum-cursor").and_then(|value| value.to_str().ok()?.parse().ok());
        let places = response.headers().get(SIBLINGS_HEADER).and_then(|value| value.to_str().ok());
        let with_siblings = places.unwrap_or_default().split(',').flat_map(str::parse).collect();
        let (status, is_single) =
            (response.status().as_u16(), response.headers().contains_key(SINGLE_HEADER));
        let body = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
        Ok(Answer {
            status,
            cursor,
            with_siblings,
            is_single,
            body: body.map_err(|error| self.explain(&error))?,
        })
    }
    fn url(&self, path: &str) -> Result<String, &'static str> {
        Some(format!("{}{}{path}", self.base, self.keyspace)).filter(|url| url.len() <= URL_BYTES_MAX).ok_or(
            "the key is too long for a URL: at most 65536 bytes, or about 21000 if they need escaping; a Redis client can \
             use any key of up to 65536 bytes",
        )
    }
    fn known<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match &self.password {
            Some(password) => request.header("authorization", password),
            None => request,
        }
    }
    /// Has `send` make a request to the URL of `path`, unless the node would ignore one of its parameters.
    fn ask(
        &self,
        method: &str,
        path: &str,
        send: impl FnOnce(String) -> Result<ureq::http::Response<ureq::Body>, ureq::Error>,
    ) -> Result<Answer, String> {
        let lacking = |name: &str| Answer::lacking(&format!("the parameter `{name}`"));
        if let Some(name) = unreleased(method, path) {
            match self.read(self.known(self.agent.get(format!("{}{STRICT_PATH}", self.base))).call())? {
                strict if strict.lacks_route() => return Ok(lacking(name)),
                strict if strict.status != 200 => return Ok(strict),
                _ => {}
            }
        }
        let answer = self.read(send(self.url(path)?))?;
        if answer.lacks_route() {
            let route = path.split_once('?').map_or(path, |(route, _)| route);
            return Ok(Answer::lacking(&format!("the route {method} {route} (HTTP {})", answer.status)));
        }
        let unknown = if answer.status == 400 { answer.field("unknown_parameter") } else { None };
        Ok(unknown.map_or(answer, |name| lacking(&name)))
    }
    /// `GET` of a path.
    pub fn get(&self, path: &str) -> Result<Answer, String> {
        self.ask("GET", path, |url| self.known(self.agent.get(url)).call())
    }
    /// `DELETE` of a path.
    pub fn delete(&self, path: &str) -> Result<Answer, String> {
        self.ask("DELETE", path, |url| self.known(self.agent.delete(url)).call())
    }
    /// `PUT` of bytes.
    pub fn put(&self, path: &str, body: &[u8]) -> Result<Answer, String> {
        self.ask("PUT", path, |url| self.known(self.agent.put(url)).send(body))
    }
    /// `POST` of bytes.
    pub fn post(&self, path: &str, body: &[u8]) -> Result<Answer, String> {
        self.ask("POST", path, |url| self.known(self.agent.post(url)).send(body))
    }
}

/// Repeats a request while the cluster may answer it soon.
pub fn patiently(ask: impl Fn() -> Result<Answer, String>) -> Result<Answer, String> {
    let mut pause = Duration::from_millis(50);
    for _ in 1..TRIES {
        if let Some(answer) = ask().ok().filter(|answer| !matches!(answer.status, 503 | 504)) {
            return Ok(answer);
        }
        std::thread::sleep(pause);
        pause *= 2;
    }
    ask()
}

/// Whether an admin port is one of this machine: a proxy would look for it on its own, and see keys and values.
fn is_here(url: &str) -> bool {
    let Ok(uri) = url.parse::<ureq::http::Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    // An address can be listened on only where it is.
    let is_own = |address: std::net::SocketAddr| UdpSocket::bind((address.ip(), 0)).is_ok();
    (host, 0).to_socket_addrs().is_ok_and(|mut found| found.any(is_own))
}

/// The path of a key.
pub fn path_of(key: &[u8]) -> String {
    format!("/kv/{}", percent_encode(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Receiver, channel};

    /// Starts a server that gives `answer` for each request's path. Returns its client, and the paths that it was asked for.
    fn node(answer: fn(&str) -> (u16, &'static str)) -> (Client, Receiver<String>) {
        #[derive(Parser)]
        struct Flags {
            #[command(flatten)]
            admin: AdminOptions,
        }
        let (listener, (note, asked)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
        let flags = Flags::parse_from(["kvorum", "--admin", &listener.local_addr().unwrap().to_string()]);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let path = head[0].split(' ').nth(1).unwrap();
                let (status, body) = answer(path);
                note.send(path.to_owned()).unwrap();
                let length = body.len();
                write!(
                    stream,
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                )
                .unwrap();
            }
        });
        (Client::new(&flags.admin), asked)
    }

    #[test]
    fn a_node_that_would_ignore_a_new_parameter_does_not_get_the_request() {
        let (client, asked) = node(|path| if path == STRICT_PATH { (404, "not found") } else { (200, "") });
        let refusal = client.post("/compaction?level=1", b"").unwrap().done().unwrap_err();
        assert!(refusal.contains("does not know the parameter `level`"), "{refusal}");
        client.get("/scan?count=1").unwrap().done().unwrap();
        assert_eq!(asked.try_iter().collect::<Vec<_>>(), [STRICT_PATH, "/scan?count=1"]);
    }

    #[test]
    fn a_node_that_refuses_a_parameter_or_lacks_a_route_gets_the_same_advice() {
        let (client, _asked) = node(|path| match path {
            STRICT_PATH | "/scan?known=1" => (200, ""),
            "/scan?new=1" => (400, r#"{"code":"ERR","message":"","unknown_parameter":"new"}"#),
            "/kv/absent" => (404, NO_SUCH_KEY),
            "/zone" => (404, r#"{"code":"ERR","message":"n9 is not a member"}"#),
            "/post" => (405, "only GET is allowed"),
            _ => (404, "not found"),
        });
        for (answer, what) in [
            (client.get("/scan?new=1"), "the parameter `new`"),
            (client.get("/later"), "the route GET /later"),
            (client.post("/post", b""), "the route POST /post"),
        ] {
            let answer = answer.unwrap();
            let problem = answer.problem();
            assert!(
                answer.status == 400 && problem.contains(what) && problem.contains("upgrade it"),
                "{problem}"
            );
        }
        assert!(client.get("/scan?known=1").unwrap().read::<u8>().unwrap_err().contains("upgrade it"));
        let statuses = ["/scan?known=1", "/kv/absent", "/zone"].map(|path| client.get(path).unwrap().status);
        assert_eq!(statuses, [200, 404, 404]);
    }

    #[test]
    fn addresses_of_this_machine_are_known() {
        for url in ["http://127.0.0.1:7380", "http://127.9.8.7:1", "http://localhost:7380"] {
            assert!(is_here(url), "{url}");
        }
        // For documentation: nobody has it.
        assert!(!is_here("http://192.0.2.1:7380"));
    }
}
