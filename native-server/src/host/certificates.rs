//! The certificates of a node, and what each port does with them.
//!
//! Clients and browsers check that the node has a certificate for the name that they know it by. Nodes show each other one that bears
//! the cluster's peer name: whoever has another certificate of the same authority is no node. When the files change, they are read
//! again, and open connections are checked against the new authorities.

mod options;

mod configs;
pub mod pem;

mod watch;

pub use configs::verifier_of;
pub use options::{CA_FILE, NODE_FILE, NODE_KEY_FILE, NODE_NAME, TlsOptions, peer_name};

use super::stream::{Standing, Tls, Trust};
use super::unusable::Unusable;
use configs::{Configs, Contents};
use options::{Setup, Side};
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CipherSuite, ClientConnection, Connection, ServerConnection};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, io};

/// The certificates of a node, if it has any. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Certificates(Option<Arc<InForce>>);

struct InForce {
    setup: Setup,
    configs: RwLock<Arc<Configs>>,
    /// Counts the changes of `configs`, and those of the certificate for peers. Each grows after the change.
    version: AtomicU64,
    identity_version: AtomicU64,
    /// By how many milliseconds the slowest clock of another member is behind.
    clock_lag_ms: AtomicU64,
}

/// No key gets into a log.
impl fmt::Debug for InForce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.setup.fmt(f)
    }
}

impl InForce {
    fn configs(&self) -> Arc<Configs> {
        self.configs.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
    fn peer_name(&self) -> ServerName<'static> {
        ServerName::DnsName(self.setup.peer_name.clone())
    }
    fn adopt(&self, contents: Contents) -> Result<(), Unusable> {
        let new = Arc::new(Configs::of(&self.setup, contents)?);
        let mut configs = self.configs.write().unwrap_or_else(PoisonError::into_inner);
        if new.contents != configs.contents {
            let is_other = new.contents.peers.chain != configs.contents.peers.chain;
            // Members would refuse it, and its predecessor still works.
            let now = UnixTime::now().as_secs() as i64;
            let slowest_ms = wall_ms().saturating_sub(self.clock_lag_ms.load(Ordering::Relaxed));
            if is_other && (slowest_ms as i64) < new.starts_at * 1_000 && now < configs.expires_at {
                let why =
                    "it is not valid yet by the clock of another member, and will be used as soon as it is";
                return Err(Unusable { message: self.setup.peers.chain.says(why), may_pass: true });
            }
            *configs = new;
            self.identity_version.fetch_add(u64::from(is_other), Ordering::SeqCst);
            self.version.fetch_add(1, Ordering::SeqCst);
        }
        Ok(())
    }
}

fn wall_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

/// Who is at the other end of a connection.
#[derive(Debug, Clone, Copy)]
enum Other {
    Browser,
    Client,
    CallingNode,
    CalledNode,
}

impl Certificates {
    /// Reads the files that the flags name; without any nothing is encrypted.
    pub fn read(options: &TlsOptions) -> Result<Certificates, Unusable> {
        let Some(setup) = options.setup()? else { return Ok(Certificates::default()) };
        let configs = RwLock::new(Arc::new(Configs::of(&setup, Contents::read(&setup)?)?));
        let (version, identity_version, clock_lag_ms) = Default::default();
        Ok(Certificates(Some(Arc::new(InForce { setup, configs, version, identity_version, clock_lag_ms }))))
    }
    /// Whether a node could use these contents of the files in the folder of `--certs`.
    pub fn check_folder(options: &TlsOptions, [authorities, chain, key]: [&[u8]; 3]) -> Result<(), Unusable> {
        let side = Side { authorities: authorities.to_vec(), chain: chain.to_vec(), key: key.to_vec() };
        let contents = Contents { clients: side.clone(), peers: side };
        options.setup()?.map_or(Ok(()), |setup| Configs::of(&setup, contents).map(drop))
    }
    /// Reads the files again.
    pub fn renew(&self) -> Result<(), Unusable> {
        self.0.as_ref().map_or(Ok(()), |in_force| in_force.adopt(Contents::read(&in_force.setup)?))
    }
    /// Starts a thread that does so whenever they change.
    pub fn watch(&self) -> io::Result<()> {
        let Some(in_force) = self.0.clone() else { return Ok(()) };
        std::thread::Builder::new().name("certificates".into()).spawn(move || watch::run(&in_force)).map(drop)
    }
    /// Notes by how much the slowest clock of another member is behind. A new certificate waits until it is valid by that clock too.
    pub fn set_clock_lag(&self, lag_ms: u64) {
        self.0.iter().for_each(|in_force| in_force.clock_lag_ms.store(lag_ms, Ordering::Relaxed));
    }
    /// Changes whenever they do.
    #[inline]
    pub fn version(&self) -> u64 {
        self.0.as_ref().map_or(0, |in_force| in_force.version.load(Ordering::SeqCst))
    }
    /// Whether connections are encrypted.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }
    /// Whether Redis clients have to show a certificate.
    pub fn checks_clients(&self) -> bool {
        self.0.as_ref().is_some_and(|in_force| in_force.setup.checks_clients)
    }
    /// Seconds until the first certificate of the node's chains expires, negative after that; `None` if it has none.
    pub fn seconds_left(&self) -> Option<i64> {
        Some(self.0.as_ref()?.configs().expires_at - UnixTime::now().as_secs() as i64)
    }
    fn begin(&self, other: Other) -> io::Result<Option<Box<Tls>>> {
        let Some(in_force) = &self.0 else { return Ok(None) };
        // Before the configuration, so that a change in between is seen later.
        let [version, identity_version] =
            [&in_force.version, &in_force.identity_version].map(|version| version.load(Ordering::SeqCst));
        let configs = in_force.configs();
        let serve = |config: &Arc<_>| ServerConnection::new(Arc::clone(config)).map(Connection::from);
        let connection = match other {
            Other::Browser => serve(&configs.http),
            Other::Client => serve(&configs.clients),
            Other::CallingNode => serve(&configs.nodes),
            Other::CalledNode => {
                ClientConnection::new(configs.calls.clone(), in_force.peer_name()).map(Into::into)
            }
        };
        let mut tls = Tls::from(connection.map_err(io::Error::other)?);
        if matches!(other, Other::Browser | Other::Client) {
            tls.no_tls = "it does not speak TLS: connect with rediss://, or `redis-cli --tls`";
        }
        if matches!(other, Other::CallingNode | Other::CalledNode) || in_force.setup.checks_clients {
            let (in_force, standing) = (in_force.clone(), Standing::Good);
            tls.trust = Some(Box::new(Checked { in_force, other, version, identity_version, standing }));
        }
        Ok(Some(Box::new(tls)))
    }
    /// For a connection to the admin port; `None` if it is not to be encrypted.
    pub fn of_http(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(Other::Browser)
    }
    /// The same of a Redis client.
    pub fn of_client(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(Other::Client)
    }
    /// The same of another node.
    pub fn of_node(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(Other::CallingNode)
    }
    /// For a connection that this node makes to another one.
    pub fn to_node(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(Other::CalledNode)
    }
}

/// The trust in one connection. It is checked again once after each change of the files.
#[derive(Debug)]
struct Checked {
    in_force: Arc<InForce>,
    other: Other,
    version: u64,
    /// That of the handshake.
    identity_version: u64,
    standing: Standing,
}

impl Trust for Checked {
    fn judge(&mut self, chain: &[CertificateDer<'_>]) -> Standing {
        let version = self.in_force.version.load(Ordering::SeqCst);
        let Some((own, rest)) = chain.split_first().filter(|_| version != self.version) else {
            return self.standing;
        };
        let (configs, now) = (self.in_force.configs(), UnixTime::now());
        let is_trusted = match self.other {
            Other::Browser | Other::Client => {
                configs.client_verifier.verify_client_cert(own, rest, now).is_ok()
            }
            Other::CallingNode => configs.node_verifier.verify_client_cert(own, rest, now).is_ok(),
            Other::CalledNode => configs
                .call_verifier
                .verify_server_cert(own, rest, &self.in_force.peer_name(), &[], now)
                .is_ok(),
        };
        let is_renewed = self.in_force.identity_version.load(Ordering::SeqCst) != self.identity_version;
        self.version = version;
        self.standing = match (is_trusted, is_renewed) {
            (false, _) => Standing::Distrusted,
            (true, true) => Standing::Outdated,
            (true, false) => Standing::Good,
        };
        self.standing
    }
}

/// What encrypts, for the command line too.
#[expect(
    deprecated,
    reason = "the other provider has post-quantum key exchange, and takes a minute more to build"
)]
pub fn provider() -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    // AES-128 first, as in browsers: it is faster, and as strong as the key exchange and the certificates.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
}
