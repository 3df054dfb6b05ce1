//! The address of a Redis, and the socket that it leads to.

use super::{RedisOptions, tls};
use percent_encoding::percent_decode_str;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

const CONNECT_MAX: Duration = Duration::from_secs(10);
/// A source that sends nothing for so long is given up.
pub const SILENT_MAX: Duration = Duration::from_secs(30);

/// A host and a port.
pub type Endpoint = (String, u16);

/// `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, with what the flags add. It is shown without its password.
#[derive(Clone)]
pub struct Address {
    pub host: String,
    pub port: u16,
    pub database: u32,
    /// The arguments of `AUTH`.
    pub login: Vec<Vec<u8>>,
    pub tls: Option<Arc<ClientConfig>>,
    /// The host that the user named. The members of a cluster often tell IP addresses, and have certificates for that name.
    pub first_host: String,
    /// Which master is meant, if it is a Sentinel's address.
    pub master_name: Option<String>,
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
            tls: has_tls.then(|| tls::config(options)).transpose()?,
            first_host: host.clone(),
            master_name: options.source_master.clone(),
            host,
        })
    }
    /// Another member of the same cluster.
    pub fn of_member(&self, (host, port): &Endpoint) -> Address {
        Address { host: host.clone(), port: *port, ..self.clone() }
    }
    pub fn endpoint(&self) -> Endpoint {
        (self.host.clone(), self.port)
    }
    pub fn connect(&self) -> io::Result<Box<dyn Socket>> {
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
    pub fn failure(&self, error: &io::Error) -> String {
        let why = match (error.kind(), tls_error_in(error)) {
            (_, Some(error)) => tls::cause_of(error),
            (ErrorKind::WouldBlock | ErrorKind::TimedOut, _) => "it does not answer in time".into(),
            _ if is_closed(error) => "it has closed the connection".into(),
            _ => error.to_string(),
        };
        format!("the source {self}: {why}")
    }

    /// The same before the first reply, with a hint where the scheme may be the wrong one.
    pub fn first_failure(&self, error: &io::Error) -> String {
        let hint = match (error.kind(), &self.tls) {
            (ErrorKind::ConnectionRefused, _) | (ErrorKind::WouldBlock | ErrorKind::TimedOut, None) => "",
            _ if tls_error_in(error).is_some_and(tls::is_about_certificates) => "",
            (_, None) => "; if it speaks TLS, use rediss://",
            (_, Some(_)) => "; if it does not speak TLS, use redis://",
        };
        self.failure(error) + hint
    }
}

fn tls_error_in(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

pub trait Socket: Read + Write + Send {}

impl<T: Read + Write + Send> Socket for T {}

/// Whether the other side has closed the connection.
pub fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}
