//! The certificates of a node, and what each port does with them.
//!
//! A folder holds the certificate of an authority (`ca.crt`) and the node's own (`node.crt`, `node.key`). Clients and browsers
//! check that the node has a certificate of the authority for the name that they know it by. Nodes show theirs to each other,
//! and it has to bear [`NODE_NAME`]: whoever has another certificate of the authority is no node.

use crate::stream::Tls;
use crate::unusable::Unusable;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_name;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, CipherSuite, ClientConfig, ClientConnection, DigitallySignedStruct, DistinguishedName,
    Error, RootCertStore, ServerConfig, ServerConnection, SignatureScheme,
};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

/// What every node's certificate is valid for, beside the names of its machine.
pub const NODE_NAME: &str = "node.kvorum";
/// The authority's certificate.
pub const CA_FILE: &str = "ca.crt";
/// The node's certificate, and those between it and the authority's.
pub const NODE_FILE: &str = "node.crt";
/// Its key.
pub const NODE_KEY_FILE: &str = "node.key";

/// The certificates of a node, if it has any. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Certificates(Option<Arc<Folder>>);

#[derive(Debug)]
struct Folder {
    path: PathBuf,
    /// Redis clients have to show a certificate.
    checks_clients: bool,
    parts: RwLock<Arc<Parts>>,
}

/// How connections are encrypted.
#[derive(Debug)]
struct Parts {
    /// Clients and browsers: they say who they are by a password.
    clients: Arc<ServerConfig>,
    /// Clients that also have to show a certificate of the authority.
    checked_clients: Arc<ServerConfig>,
    /// Nodes that connect to this one.
    nodes: Arc<ServerConfig>,
    /// Nodes that this one connects to.
    calls: Arc<ClientConfig>,
    /// When the node's certificate expires.
    expires_at: Option<UnixTime>,
}

impl Certificates {
    /// Reads a folder; without one nothing is encrypted.
    pub fn read(folder: Option<&Path>, checks_clients: bool) -> Result<Certificates, Unusable> {
        let Some(path) = folder else { return Ok(Certificates::default()) };
        let parts = RwLock::new(Arc::new(Parts::read(path)?));
        Ok(Certificates(Some(Arc::new(Folder { path: path.into(), checks_clients, parts }))))
    }
    /// Reads the folder again, for connections that are made from now on.
    pub fn renew(&self) -> Result<(), Unusable> {
        let Some(folder) = &self.0 else { return Ok(()) };
        let parts = Arc::new(Parts::read(&folder.path)?);
        *folder.parts.write().unwrap_or_else(PoisonError::into_inner) = parts;
        Ok(())
    }
    /// Whether connections are encrypted.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }
    /// Seconds until the node's certificate expires, negative after that; `None` if it has none.
    pub fn seconds_left(&self) -> Option<i64> {
        let expires_at = self.0.as_ref()?.parts.read().unwrap_or_else(PoisonError::into_inner).expires_at?;
        Some(expires_at.as_secs() as i64 - UnixTime::now().as_secs() as i64)
    }
    fn begin(
        &self,
        begin: impl FnOnce(&Parts) -> Result<rustls::Connection, Error>,
    ) -> io::Result<Option<Box<Tls>>> {
        let Some(folder) = &self.0 else { return Ok(None) };
        let parts = folder.parts.read().unwrap_or_else(PoisonError::into_inner).clone();
        begin(&parts).map(|connection| Some(Box::new(connection.into()))).map_err(io::Error::other)
    }
    /// For a connection to the admin port; `None` if it is not to be encrypted.
    pub fn of_http(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(|parts| ServerConnection::new(parts.clients.clone()).map(Into::into))
    }
    /// The same of a Redis client.
    pub fn of_client(&self) -> io::Result<Option<Box<Tls>>> {
        if !self.0.as_ref().is_some_and(|folder| folder.checks_clients) {
            return self.of_http();
        }
        self.begin(|parts| ServerConnection::new(parts.checked_clients.clone()).map(Into::into))
    }
    /// The same of another node.
    pub fn of_node(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(|parts| ServerConnection::new(parts.nodes.clone()).map(Into::into))
    }
    /// For a connection that this node makes to another one.
    pub fn to_node(&self) -> io::Result<Option<Box<Tls>>> {
        self.begin(|parts| ClientConnection::new(parts.calls.clone(), node_name()).map(Into::into))
    }
}

fn node_name() -> ServerName<'static> {
    ServerName::try_from(NODE_NAME).expect("it is a name")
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

impl Parts {
    fn read(folder: &Path) -> Result<Parts, Unusable> {
        let failed =
            |file: &str, why: &dyn Display| format!("--certs {}: {why}", folder.join(file).display());
        let unread = |file: &str, why: pem::Error| match &why {
            pem::Error::Io(error) => Unusable::of_file(failed(file, &why), error),
            _ => failed(file, &why).into(),
        };
        let certificates = |file: &str| -> Result<_, Unusable> {
            let read = CertificateDer::pem_file_iter(folder.join(file)).and_then(Iterator::collect);
            let read: Vec<CertificateDer<'static>> = read.map_err(|why| unread(file, why))?;
            if read.is_empty() {
                Err(failed(file, &"there is no certificate in it").into())
            } else {
                Ok(read)
            }
        };
        let mut roots = RootCertStore::empty();
        for certificate in certificates(CA_FILE)? {
            roots.add(certificate).map_err(|why| failed(CA_FILE, &why))?;
        }
        let (roots, chain) = (Arc::new(roots), certificates(NODE_FILE)?);
        let key = PrivateKeyDer::from_pem_file(folder.join(NODE_KEY_FILE));
        let key = key.map_err(|why| unread(NODE_KEY_FILE, why))?;
        let provider = provider();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let verifier = NodesOnly(verifier.map_err(|why| failed(CA_FILE, &why))?);
        // What the others would refuse is better refused here and now.
        verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map_err(|why| match why {
            Error::InvalidCertificate(why) => Unusable {
                message: failed(NODE_FILE, &format!("no node would take it: {why}")),
                // The clock may be wrong, or a renewal under way.
                may_pass: matches!(
                    why,
                    CertificateError::NotValidYetContext { .. } | CertificateError::ExpiredContext { .. }
                ),
            },
            other => failed(NODE_FILE, &other).into(),
        })?;
        // rustls tells the end of a certificate only when it refuses it for that.
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        let expires_at = match verifier.verify_client_cert(&chain[0], &chain[1..], never) {
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                Some(not_after)
            }
            _ => None,
        };
        let server =
            || ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let unusable = |why: Error| failed(NODE_KEY_FILE, &why);
        let clients = server().map_err(unusable)?.with_no_client_auth();
        let checked = server().map_err(unusable)?.with_client_cert_verifier(verifier.0.clone());
        let nodes = server().map_err(unusable)?.with_client_cert_verifier(Arc::new(verifier));
        let calls =
            ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let calls = calls.map_err(unusable)?.with_root_certificates(roots);
        Ok(Parts {
            clients: Arc::new(clients.with_single_cert(chain.clone(), key.clone_key()).map_err(unusable)?),
            checked_clients: Arc::new(
                checked.with_single_cert(chain.clone(), key.clone_key()).map_err(unusable)?,
            ),
            nodes: Arc::new(nodes.with_single_cert(chain.clone(), key.clone_key()).map_err(unusable)?),
            calls: Arc::new(calls.with_client_auth_cert(chain, key).map_err(unusable)?),
            expires_at,
        })
    }
}

/// Takes certificates of nodes, and no others of the same authority.
#[derive(Debug)]
struct NodesOnly(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for NodesOnly {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }
    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.0.verify_client_cert(end_entity, intermediates, now)?;
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, &node_name())?;
        Ok(verified)
    }
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, cert, dss)
    }
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, cert, dss)
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
