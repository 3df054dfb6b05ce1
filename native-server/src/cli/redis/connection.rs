//! The address of a Redis, and a blocking connection to it that pipelines commands in RESP2.

use super::RedisOptions;
use crate::certificates::pem::{certificates_in, key_in, roots_of};
use crate::certificates::provider;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const CONNECT_MAX: Duration = Duration::from_secs(10);
/// A source that sends nothing for so long is given up.
const SILENT_MAX: Duration = Duration::from_secs(30);
/// No line of a reply is longer, and no reply is nested deeper.
const LINE_BYTES_MAX: u64 = 64 << 10;
const DEPTH_MAX: u32 = 8;

/// `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, with what the flags add. It is shown without its password.
#[derive(Clone)]
pub struct Address {
    pub host: String,
    pub port: u16,
    pub database: u32,
    /// The arguments of `AUTH`.
    login: Vec<Vec<u8>>,
    tls: Option<Arc<ClientConfig>>,
    /// The host that the user named. The members of a cluster often tell IP addresses, and have certificates for that name.
    first_host: String,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (open, close) = if self.host.contains(':') { ("[", "]") } else { ("", "") };
        write!(f, "{open}{}{close}:{}", self.host.escape_debug(), self.port)
    }
}

impl Address {
    /// No error repeats the text, which may hold a password.
    pub fn parse(url: &str, options: &RedisOptions) -> Result<Address, String> {
        let wrong = || "give the source as redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or with rediss:// for TLS";
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (server, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) =
            server.rsplit_once(':').filter(|_| !server.ends_with(']')).unwrap_or((server, "6379"));
        let host = host.trim_matches(['[', ']']).to_owned();
        ServerName::try_from(host.as_str()).map_err(|_| wrong())?;
        let decode = |text: &str| percent_decode_str(text).collect::<Vec<u8>>();
        // As for redis-cli, a word alone is a password, unless a file has that.
        let (user, password) = match (login.split_once(':'), &options.source_password_file) {
            (Some((_, password)), Some(_)) if !password.is_empty() => {
                return Err(
                    "give the password in the address or with --source-password-file, not both".into()
                );
            }
            (split, Some(file)) => (split.map_or(login, |(user, _)| user), file.0.clone()),
            (Some((user, password)), None) => (user, decode(password)),
            (None, None) => ("", decode(login)),
        };
        let has_tls = matches!(scheme.to_ascii_lowercase().as_str(), "rediss" | "valkeys");
        if !has_tls && (options.source_ca.is_some() || options.source_cert.is_some()) {
            return Err("--source-ca and --source-cert are for an address that begins with rediss://".into());
        }
        Ok(Address {
            port: port.parse().map_err(|_| wrong())?,
            database: if database.is_empty() { 0 } else { database.parse().map_err(|_| wrong())? },
            login: match (user, password.is_empty()) {
                ("", true) => Vec::new(),
                ("", false) => vec![password],
                (user, _) => vec![decode(user), password],
            },
            tls: has_tls.then(|| tls_config(options)).transpose()?,
            first_host: host.clone(),
            host,
        })
    }
    /// Another member of the same cluster.
    pub fn of_member(&self, host: String, port: u16) -> Address {
        Address { host, port, ..self.clone() }
    }
    fn connect(&self) -> io::Result<Box<dyn Socket>> {
        let connect = || {
            let mut failure = io::Error::other("the name has no address");
            for address in (self.host.as_str(), self.port).to_socket_addrs()? {
                match TcpStream::connect_timeout(&address, CONNECT_MAX) {
                    Ok(tcp) => {
                        tcp.set_read_timeout(Some(SILENT_MAX))?;
                        tcp.set_write_timeout(Some(SILENT_MAX))?;
                        return tcp.set_nodelay(true).map(|()| tcp);
                    }
                    Err(error) => failure = error,
                }
            }
            Err(failure)
        };
        let Some(config) = &self.tls else { return Ok(Box::new(connect()?)) };
        let greet = |host: &String| -> io::Result<Box<dyn Socket>> {
            let name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
            let (mut tls, mut tcp) =
                (ClientConnection::new(config.clone(), name).map_err(io::Error::other)?, connect()?);
            tls.complete_io(&mut tcp)?;
            Ok(Box::new(StreamOwned::new(tls, tcp)))
        };
        greet(&self.host).or_else(|error| match error.kind() {
            ErrorKind::InvalidData if self.host != self.first_host => greet(&self.first_host),
            _ => Err(error),
        })
    }
    fn failure(&self, error: &io::Error) -> String {
        let text = error.to_string();
        let why = match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "it does not answer in time",
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                "it has closed the connection"
            }
            _ if text.contains("UnknownIssuer") => {
                "its certificate is from an unknown authority: give --source-ca"
            }
            _ if text.contains("CertificateRequired") => {
                "it wants a certificate: give --source-cert and --source-key"
            }
            _ => &text,
        };
        format!("the source {self}: {why}")
    }
}

fn tls_config(options: &RedisOptions) -> Result<Arc<ClientConfig>, String> {
    fn read<T>(file: &Path, parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<T, String> {
        let bytes = std::fs::read(file).map_err(|error| error.to_string());
        bytes.and_then(|bytes| parse(&bytes)).map_err(|why| format!("{}: {why}", file.display()))
    }
    let mut roots = RootCertStore::empty();
    match &options.source_ca {
        Some(file) => roots = read(file, |bytes| roots_of(&certificates_in(bytes)?))?,
        None => _ = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
    }
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config = config.map_err(|error| error.to_string())?.with_root_certificates(roots);
    Ok(Arc::new(match options.source_cert.as_ref().zip(options.source_key.as_ref()) {
        Some((chain, key)) => config
            .with_client_auth_cert(read(chain, certificates_in)?, read(key, key_in)?)
            .map_err(|error| format!("--source-cert and --source-key do not fit: {error}"))?,
        None => config.with_no_client_auth(),
    }))
}

trait Socket: Read + Write {}

impl<T: Read + Write> Socket for T {}

/// A reply of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Nil,
    Integer(i64),
    /// A bulk string or a simple one.
    Text(Bytes),
    /// Without control characters.
    Error(String),
    Array(Vec<Reply>),
}

impl Reply {
    /// Its bytes; none unless it is a text.
    pub fn text(&self) -> &[u8] {
        if let Reply::Text(text) = self { text } else { &[] }
    }
    /// Its items; none unless it is an array.
    pub fn items(&self) -> &[Reply] {
        if let Reply::Array(items) = self { items } else { &[] }
    }
    /// The value behind a name, in an array of pairs.
    pub fn field(&self, name: &str) -> Option<&Reply> {
        self.items().chunks_exact(2).find(|pair| pair[0].text() == name.as_bytes()).map(|pair| &pair[1])
    }
    /// Why a key cannot be read, if this is not the reply that was expected. It is the same for all keys with that cause.
    pub fn refusal(&self) -> String {
        let Reply::Error(text) = self else { return "the source gives an unexpected reply".into() };
        match text.split(' ').next() {
            Some("MOVED" | "ASK" | "TRYAGAIN") => "its slot is being moved at the source".into(),
            Some("WRONGTYPE") => "it changed its type while it was read".into(),
            _ => format!("the source answers {text}"),
        }
    }
}

/// A connection that has logged in and selected its database.
pub struct Connection {
    pub address: Address,
    socket: BufReader<Box<dyn Socket>>,
    out: Vec<u8>,
    line: Vec<u8>,
    /// Commands in `out`.
    count: usize,
}

impl Connection {
    pub fn open(address: &Address) -> Result<Connection, String> {
        let hint = |why: String| match (why.contains("certificate") || why.contains("refused"), &address.tls)
        {
            (true, _) => why,
            (false, None) if why.contains("in time") => why,
            (false, None) => why + "; if it speaks TLS, use rediss://",
            (false, Some(_)) => why + "; if it does not speak TLS, use redis://",
        };
        let socket = address.connect().map_err(|error| hint(address.failure(&error)))?;
        let socket = BufReader::with_capacity(64 << 10, socket);
        let mut connection =
            Connection { address: address.clone(), socket, out: Vec::new(), line: Vec::new(), count: 0 };
        if !address.login.is_empty() {
            connection.push(std::iter::once(&b"AUTH"[..]).chain(address.login.iter().map(Vec::as_slice)));
        }
        connection.push(["PING"]);
        // A user may lack the right to PING. Another error of AUTH could repeat the password, so none is shown.
        match &connection.replies().map_err(hint)?[..] {
            [Reply::Error(why), _]
                if why.contains("without any password") || why.contains("no password is set") =>
            {
                return Err(format!("the source {address} has no password: give none"));
            }
            [Reply::Error(_), _] => {
                return Err(format!("the source {address} refuses the user or the password"));
            }
            [Reply::Error(why)] if why.starts_with("NOAUTH") => {
                return Err(format!("the source {address} wants a password: give --source-password-file"));
            }
            [.., Reply::Error(why)] if !why.starts_with("NOPERM") => {
                return Err(format!("the source {address} answers {why}"));
            }
            _ => {}
        }
        if address.database > 0
            && let Reply::Error(why) = connection.ask(["SELECT", &address.database.to_string()])?
        {
            return Err(format!("the source {address} refuses database {}: {why}", address.database));
        }
        Ok(connection)
    }
    /// Adds a command to those that [`Connection::replies`] sends.
    pub fn push(&mut self, words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>) {
        let words = words.into_iter();
        // Writing to a Vec cannot fail.
        let _ = write!(self.out, "*{}\r\n", words.clone().count());
        for word in words {
            let _ = write!(self.out, "${}\r\n", word.as_ref().len());
            self.out.extend_from_slice(word.as_ref());
            self.out.extend_from_slice(b"\r\n");
        }
        self.count += 1;
    }
    /// Sends them, and returns a reply for each.
    pub fn replies(&mut self) -> Result<Vec<Reply>, String> {
        let sent = self.socket.get_mut().write_all(&self.out).and_then(|()| self.socket.get_mut().flush());
        self.out.clear();
        let replies =
            sent.and_then(|()| (0..std::mem::take(&mut self.count)).map(|_| self.read(0)).collect());
        replies.map_err(|error| self.address.failure(&error))
    }
    /// Sends one command.
    pub fn ask(
        &mut self,
        words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>,
    ) -> Result<Reply, String> {
        self.push(words);
        Ok(self.replies()?.pop().unwrap_or(Reply::Nil))
    }
    fn read(&mut self, depth: u32) -> io::Result<Reply> {
        let foreign = || io::Error::other("it does not speak the Redis protocol");
        self.line.clear();
        let count = (&mut self.socket).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line)?;
        let [kind, text @ .., b'\r', b'\n'] = &self.line[..] else {
            let is_cut = (count as u64) < LINE_BYTES_MAX && self.line.last() != Some(&b'\n');
            return Err(if is_cut { ErrorKind::UnexpectedEof.into() } else { foreign() });
        };
        let number =
            || std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok()).ok_or_else(foreign);
        Ok(match kind {
            b'+' => Reply::Text(Bytes::copy_from_slice(text)),
            b'-' => Reply::Error(String::from_utf8_lossy(text).replace(char::is_control, " ")),
            b':' => Reply::Integer(number()?),
            b'$' | b'*' if number()? < 0 => Reply::Nil,
            b'$' => {
                let length = number()? as u64;
                let mut bytes = Vec::with_capacity(length.min(1 << 20) as usize);
                (&mut self.socket).take(length).read_to_end(&mut bytes)?;
                self.socket.read_exact(&mut [0; 2])?;
                Reply::Text(bytes.into())
            }
            b'*' if depth < DEPTH_MAX => {
                Reply::Array((0..number()?).map(|_| self.read(depth + 1)).collect::<Result<_, _>>()?)
            }
            _ => return Err(foreign()),
        })
    }
}
