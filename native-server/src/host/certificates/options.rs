//! The flags that name certificates, and which file serves which purpose.

use clap::{ArgGroup, Args};
use rustls::pki_types::{DnsName, ServerName};
use std::fmt::Display;
use std::path::PathBuf;

/// The default of `--peer-name`.
pub const NODE_NAME: &str = "node.kvorum";
/// The authority's certificate, in the folder of `--certs`.
pub const CA_FILE: &str = "ca.crt";
/// The node's certificate, and those between it and the authority's.
pub const NODE_FILE: &str = "node.crt";
/// Its key.
pub const NODE_KEY_FILE: &str = "node.key";

/// The flags of `kvorum server` for TLS.
#[derive(Debug, Clone, Default, Args)]
#[command(group = ArgGroup::new("tls").args(["certs", "tls_cert"]).multiple(true))]
pub struct TlsOptions {
    /// Folder with certificates from `kvorum cert`. All ports then use TLS, and other nodes must present a certificate
    #[arg(long, value_name = "DIR")]
    pub certs: Option<PathBuf>,
    /// Certificate that clients and browsers are shown, followed by its intermediates. All ports then use TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Authorities that sign the certificates of clients; without --certs and --peer-ca, also those of nodes
    #[arg(long, value_name = "FILE", requires = "tls")]
    pub tls_ca: Option<PathBuf>,
    /// Certificate that other nodes are shown. By default that of --certs, else --tls-cert
    #[arg(long, value_name = "FILE", requires_all = ["peer_key", "tls"])]
    pub peer_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    pub peer_key: Option<PathBuf>,
    /// Authorities that sign the certificates of nodes. By default those of --certs, else --tls-ca
    #[arg(long, value_name = "FILE", requires = "tls")]
    pub peer_ca: Option<PathBuf>,
    /// DNS name that the certificate of every node of this cluster must bear [default: node.kvorum]
    #[arg(long, value_name = "NAME", requires = "tls", value_parser = peer_name)]
    pub peer_name: Option<DnsName<'static>>,
    /// Require Redis clients at --listen to present a certificate signed by the CA (see `kvorum cert client`)
    #[arg(long, requires = "tls")]
    pub require_client_certs: bool,
}

/// `--peer-name`.
pub fn peer_name(text: &str) -> Result<DnsName<'static>, String> {
    match ServerName::try_from(text.to_ascii_lowercase()) {
        Ok(ServerName::DnsName(name)) => Ok(name),
        _ => Err("expected a DNS name, such as nodes.shop.example".into()),
    }
}

/// A file, with the flag that names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub flag: &'static str,
    pub path: PathBuf,
}

impl Source {
    /// A message that names it.
    pub fn says(&self, why: impl Display) -> String {
        format!("--{} {}: {why}", self.flag, self.path.display())
    }
}

/// What one kind of connection needs: the files, or their contents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Side<T> {
    pub chain: T,
    pub key: T,
    pub authorities: T,
}

/// The flags with their defaults filled in.
#[derive(Debug, Clone)]
pub struct Setup {
    pub clients: Side<Source>,
    pub peers: Side<Source>,
    pub peer_name: DnsName<'static>,
    pub checks_clients: bool,
}

impl TlsOptions {
    /// Whether connections are encrypted.
    pub fn is_on(&self) -> bool {
        self.certs.is_some() || self.tls_cert.is_some()
    }
    /// `None` without TLS.
    pub(super) fn setup(&self) -> Result<Option<Setup>, String> {
        let given = |flag, path: &Option<PathBuf>| path.clone().map(|path| Source { flag, path });
        let in_folder = |file| given("certs", &self.certs.as_ref().map(|folder| folder.join(file)));
        let (folder, tls) = (
            in_folder(NODE_FILE).zip(in_folder(NODE_KEY_FILE)),
            given("tls-cert", &self.tls_cert).zip(given("tls-key", &self.tls_key)),
        );
        let Some(for_clients) = tls.or(folder.clone()) else { return Ok(None) };
        let for_peers = given("peer-cert", &self.peer_cert).zip(given("peer-key", &self.peer_key));
        let for_peers = for_peers.or(folder).unwrap_or_else(|| for_clients.clone());
        let tls_ca = given("tls-ca", &self.tls_ca);
        let peer_ca = given("peer-ca", &self.peer_ca).or(in_folder(CA_FILE)).or(tls_ca.clone());
        let peer_ca = peer_ca.ok_or("nodes check each other's certificates: give --tls-ca or --peer-ca")?;
        let client_ca = tls_ca.or(in_folder(CA_FILE)).unwrap_or_else(|| peer_ca.clone());
        let side = |(chain, key), authorities| Side { chain, key, authorities };
        Ok(Some(Setup {
            clients: side(for_clients, client_ca),
            peers: side(for_peers, peer_ca),
            peer_name: self.peer_name.clone().map_or_else(|| peer_name(NODE_NAME), Ok)?,
            checks_clients: self.require_client_certs,
        }))
    }
}
