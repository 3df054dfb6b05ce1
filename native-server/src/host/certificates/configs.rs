//! Turns the contents of the certificate files into the TLS configuration of each port. What other nodes or clients would refuse
//! is refused here, so that a mistake never replaces certificates that work.

use super::options::{Setup, Side, Source};
use super::pem::{cause_of, certificates_in, identity_of, key_in, parsed, roots_of};
use super::provider;
use crate::host::unusable::Unusable;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, DnsName, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};
use std::io::Read;
use std::sync::Arc;

/// Far more than a bundle of all public authorities has.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The bytes of all files.
#[derive(Clone, PartialEq, Eq)]
pub struct Contents {
    pub clients: Side<Vec<u8>>,
    pub peers: Side<Vec<u8>>,
}

impl Contents {
    pub fn read(setup: &Setup) -> Result<Contents, Unusable> {
        let read = |source: &Source| {
            let mut bytes = Vec::new();
            let file = std::fs::File::open(&source.path);
            let read = file.and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
            read.map(|_| bytes).map_err(|error| Unusable::of_file(source.says(&error), &error))
        };
        let side = |side: &Side<Source>| -> Result<_, Unusable> {
            Ok(Side {
                authorities: read(&side.authorities)?,
                chain: read(&side.chain)?,
                key: read(&side.key)?,
            })
        };
        Ok(Contents { peers: side(&setup.peers)?, clients: side(&setup.clients)? })
    }
}

/// How connections are encrypted, and how the other side's certificate is checked.
pub struct Configs {
    /// What they were made from.
    pub contents: Contents,
    pub http: Arc<ServerConfig>,
    pub clients: Arc<ServerConfig>,
    /// Nodes that connect to this one.
    pub nodes: Arc<ServerConfig>,
    /// Nodes that this one connects to.
    pub calls: Arc<ClientConfig>,
    pub client_verifier: Arc<dyn ClientCertVerifier>,
    pub node_verifier: Arc<dyn ClientCertVerifier>,
    pub call_verifier: Arc<WebPkiServerVerifier>,
    /// When the first certificate of either chain expires, or their authority's. In Unix seconds.
    pub expires_at: i64,
    /// Since when the whole chain for peers is valid.
    pub starts_at: i64,
}

/// The parsed files of one side.
struct Loaded {
    identity: Arc<CertifiedKey>,
    authorities: Vec<CertificateDer<'static>>,
    verifier: Arc<dyn ClientCertVerifier>,
    expires_at: i64,
}

impl Loaded {
    fn of(files: &Side<Source>, contents: &Side<Vec<u8>>) -> Result<Loaded, Unusable> {
        let authorities =
            certificates_in(&contents.authorities).map_err(|why| files.authorities.says(why))?;
        let verifier = verifier_of(&authorities).map_err(|why| files.authorities.says(why))?;
        let chain = certificates_in(&contents.chain).map_err(|why| files.chain.says(why))?;
        let key = key_in(&contents.key).map_err(|why| files.key.says(why))?;
        let with_key = |why| format!("{} (key {})", files.chain.says(why), files.key.path.display());
        let identity = Arc::new(identity_of(chain, key).map_err(with_key)?);
        let expires_at = check_dates(&identity.cert, &authorities);
        // The clock may be wrong, or a renewal under way.
        let expires_at =
            expires_at.map_err(|why| Unusable { message: files.chain.says(why), may_pass: true })?;
        Ok(Loaded { identity, authorities, verifier, expires_at })
    }
}

/// Checks the certificates of clients against these authorities.
pub fn verifier_of(authorities: &[CertificateDer<'static>]) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let builder = WebPkiClientVerifier::builder_with_provider(roots_of(authorities)?.into(), provider());
    builder.build().map_err(|error| error.to_string())
}

/// Follows the issuers from the first certificate to its authority, and returns the earliest end. Where an issuer has several
/// certificates, the one that lasts longest counts.
fn check_dates(chain: &[CertificateDer<'_>], authorities: &[CertificateDer<'_>]) -> Result<i64, String> {
    let all = chain.iter().chain(authorities).map(parsed).collect::<Result<Vec<_>, _>>()?;
    let (now, mut end, mut next) = (UnixTime::now().as_secs() as i64, i64::MAX, Some(0));
    for _ in 0..all.len() {
        let Some(index) = next else { break };
        let (certificate, is_trusted) = (&all[index], index >= chain.len());
        let (subject, validity) = (certificate.subject(), certificate.validity());
        // rustls ignores the dates of an authority, so that one ends no connection between nodes. Most clients check them.
        if !is_trusted && now < validity.not_before.timestamp() {
            return Err(format!(
                "the certificate {subject} is not valid before {}; is the clock right?",
                validity.not_before
            ));
        }
        if !is_trusted && now > validity.not_after.timestamp() {
            return Err(format!("the certificate {subject} expired on {}", validity.not_after));
        }
        end = end.min(validity.not_after.timestamp());
        let has_signed = |other: &usize| {
            all[*other].subject() == certificate.issuer()
                && certificate.verify_signature(Some(all[*other].public_key())).is_ok()
        };
        let rank = |other: &usize| (*other >= chain.len(), all[*other].validity().not_after.timestamp());
        next = (1..all.len()).filter(|_| !is_trusted).filter(has_signed).max_by_key(rank);
    }
    Ok(end)
}

impl Configs {
    pub fn of(setup: &Setup, contents: Contents) -> Result<Configs, Unusable> {
        let peers = Loaded::of(&setup.peers, &contents.peers)?;
        let clients = Loaded::of(&setup.clients, &contents.clients)?;
        let (name, now) = (ServerName::DnsName(setup.peer_name.clone()), UnixTime::now());
        let node_verifier = Arc::new(NodesOnly(peers.verifier, name.clone()));
        let roots = roots_of(&peers.authorities)?.into();
        let call_verifier = WebPkiServerVerifier::builder_with_provider(roots, provider()).build();
        let call_verifier = call_verifier.map_err(|error| setup.peers.authorities.says(error))?;
        let (own, rest) = (&peers.identity.cert[0], &peers.identity.cert[1..]);
        let accepted = node_verifier.verify_client_cert(own, rest, now);
        accepted.and_then(|_| call_verifier.verify_server_cert(own, rest, &name, &[], now)).map_err(
            |error| {
                let why = match error {
                    Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }) => {
                        format!("it lacks the DNS name {}: add that name, or set --peer-name", name.to_str())
                    }
                    other => cause_of(other),
                };
                setup.peers.chain.says(format!("no node would take it: {why}"))
            },
        )?;
        let usage = parsed(&clients.identity.cert[0])?;
        if usage.extended_key_usage().is_ok_and(|usage| usage.is_some_and(|usage| !usage.value.server_auth)) {
            return Err(setup
                .clients
                .chain
                .says("no client would take it: its extended key usage lacks serverAuth")
                .into());
        }

        let failed = |error: Error| error.to_string();
        let server = || ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let single = |identity: &Arc<CertifiedKey>| Arc::new(SingleCertAndKey::from(identity.clone()));
        let by_name = ByName(setup.peer_name.clone(), peers.identity.clone(), clients.identity.clone());
        let for_clients = match setup.checks_clients {
            true => server().map_err(failed)?.with_client_cert_verifier(clients.verifier.clone()),
            false => server().map_err(failed)?.with_no_client_auth(),
        };
        let nodes = server().map_err(failed)?.with_client_cert_verifier(node_verifier.clone());
        let calls = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let calls = calls.map_err(failed)?.with_webpki_verifier(call_verifier.clone());
        Ok(Configs {
            http: server()
                .map_err(failed)?
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(by_name))
                .into(),
            clients: for_clients.with_cert_resolver(single(&clients.identity)).into(),
            nodes: nodes.with_cert_resolver(single(&peers.identity)).into(),
            calls: calls.with_client_cert_resolver(single(&peers.identity)).into(),
            client_verifier: clients.verifier.clone(),
            node_verifier,
            call_verifier,
            expires_at: peers.expires_at.min(clients.expires_at),
            starts_at: peers
                .identity
                .cert
                .iter()
                .flat_map(parsed)
                .map(|it| it.validity().not_before.timestamp())
                .max()
                .unwrap_or(0),
            contents,
        })
    }
}

/// The admin port serves both sides. Members ask for the peer name, and are shown the first certificate.
#[derive(Debug)]
struct ByName(DnsName<'static>, Arc<CertifiedKey>, Arc<CertifiedKey>);

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let ByName(peer_name, for_peers, for_clients) = self;
        Some(if hello.server_name() == Some(peer_name.as_ref()) { for_peers } else { for_clients }.clone())
    }
}

/// Takes certificates of nodes, and no others of the same authority.
#[derive(Debug)]
struct NodesOnly(Arc<dyn ClientCertVerifier>, ServerName<'static>);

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
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, &self.1)?;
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
