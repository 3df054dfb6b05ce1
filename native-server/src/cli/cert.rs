//! `kvorum cert`: makes the certificates that a cluster needs, without any other program.

use super::say;
use crate::certificates::{CA_FILE, Certificates, NODE_FILE, NODE_KEY_FILE, NODE_NAME};
use clap::{Args, Subcommand};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// With rcgen's default, P-384, each handshake holds a data thread for over a millisecond.
const ALGORITHM: &rcgen::SignatureAlgorithm = &rcgen::PKCS_ECDSA_P256_SHA256;

/// The authority's key: whoever has it can make nodes.
const CA_KEY_FILE: &str = "ca.key";
/// What the authority is called. Certificates name it, so it is the same each time.
const CA_NAME: &str = "Kvorum CA";
const CA_DAYS: u32 = 3_650;
const DAY: Duration = Duration::from_secs(86_400);
/// Clocks differ: a new certificate is valid for somebody who is behind, too.
const BEFORE: Duration = Duration::from_secs(3_600);
/// What a browser or a client on the same machine calls a node.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Create the certificate authority (CA) that all nodes and clients of a cluster trust
    Ca(CaOptions),
    /// Create the certificate of a node, signed by the CA
    Node(NodeOptions),
    /// Create the certificate of a Redis client, for nodes with --require-client-certs
    Client(ClientOptions),
}

#[derive(Debug, Args)]
pub struct CaOptions {
    /// Folder for the CA. Keep `ca.key` secret; `ca.crt` is public
    #[arg(long, value_name = "DIR", default_value = "certs")]
    certs: PathBuf,
}

#[derive(Debug, Args)]
pub struct NodeOptions {
    /// Names and addresses by which clients and browsers reach the node; localhost is always included
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,
    #[command(flatten)]
    signing: Signing,
}

#[derive(Debug, Args)]
pub struct ClientOptions {
    /// Name of the client; its files are client.NAME.crt and client.NAME.key
    name: String,
    #[command(flatten)]
    signing: Signing,
}

#[derive(Debug, Args)]
struct Signing {
    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = "certs")]
    certs: PathBuf,
    /// Folder for the new files, which a node takes as --certs. By default the folder of the CA
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Days for which the certificate is valid
    #[arg(long, default_value_t = 730, value_parser = clap::value_parser!(u32).range(1..=i64::from(CA_DAYS)))]
    days: u32,
}

pub fn run(command: &CertCommand) -> u8 {
    let made = match command {
        CertCommand::Ca(options) => make_ca(&options.certs),
        CertCommand::Node(options) => make_node(options),
        CertCommand::Client(options) => make_client(options),
    };
    say(made, true)
}

fn ca() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(CA_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    valid(&mut params, CA_DAYS);
    params
}

fn named(name: &str) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

fn valid(params: &mut CertificateParams, days: u32) {
    let now = SystemTime::now();
    (params.not_before, params.not_after) = ((now - BEFORE).into(), (now + DAY * days).into());
}

fn make_ca(folder: &Path) -> Result<String, String> {
    for file in [CA_KEY_FILE, CA_FILE] {
        if folder.join(file).exists() {
            return Err(format!(
                "{} already exists and was not replaced: a new CA would invalidate all certificates of the old one. Choose \
                 another folder with --certs",
                folder.join(file).display()
            ));
        }
    }
    let key = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
    let certificate = ca().self_signed(&key).map_err(failed)?;
    create_folder(folder)?;
    write(folder, CA_KEY_FILE, &key.serialize_pem(), true)?;
    write(folder, CA_FILE, &certificate.pem(), false)?;
    Ok(format!(
        "{} was created. Keep {CA_KEY_FILE} secret: anyone who has it can add nodes to this cluster.\nFor each node: \
         kvorum cert node HOST --certs {} --out FOLDER",
        folder.join(CA_FILE).display(),
        folder.display()
    ))
}

fn failed(error: rcgen::Error) -> String {
    format!("the certificate could not be created: {error}")
}

fn make_node(NodeOptions { hosts, signing }: &NodeOptions) -> Result<String, String> {
    let names = hosts.iter().map(String::as_str).chain(LOCAL_NAMES).chain([NODE_NAME]);
    let names: Vec<String> = names.map(|name| name.trim_matches(['[', ']']).to_owned()).collect();
    if let Some(odd) = names.iter().find(|name| !is_host(name)) {
        return Err(format!(
            "'{odd}' is not a host name or IP address: give it without a port, as n1.example or 10.0.0.1"
        ));
    }
    let mut params = CertificateParams::new(names).map_err(failed)?;
    params.distinguished_name = named(&hosts[0]);
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let out = sign(signing, params, [NODE_FILE, NODE_KEY_FILE])?;
    // An authority from another tool may have a different name. Nodes would then refuse this certificate.
    Certificates::read(Some(out), false)?;
    Ok(format!(
        "{} was created, valid for {} days: kvorum server --certs {} …",
        out.join(NODE_FILE).display(),
        signing.days,
        out.display()
    ))
}

/// A client's certificate is valid for no host name, so no node takes it for a member's.
fn make_client(ClientOptions { name, signing }: &ClientOptions) -> Result<String, String> {
    if !(1..=64).contains(&name.len())
        || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._@".contains(&byte))
    {
        return Err("a client name must have 1 to 64 characters: letters, digits and - . _ @".into());
    }
    let mut params = CertificateParams::default();
    params.distinguished_name = named(name);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let (file, key_file) = (format!("client.{name}.crt"), format!("client.{name}.key"));
    let out = sign(signing, params, [&file, &key_file])?;
    Ok(format!(
        "{} was created, valid for {} days: redis-cli --tls --cacert {CA_FILE} --cert {file} --key {key_file}",
        out.join(&file).display(),
        signing.days
    ))
}

/// Writes a new key and its certificate, and returns their folder.
fn sign<'a>(
    signing: &'a Signing,
    mut params: CertificateParams,
    [file, key_file]: [&str; 2],
) -> Result<&'a Path, String> {
    let Signing { certs, out, days } = signing;
    let out = out.as_ref().unwrap_or(certs);
    let read = |file: &str| {
        let path = certs.join(file);
        std::fs::read_to_string(&path)
            .map_err(|error| format!("{}: {error}; create a CA with `kvorum cert ca`", path.display()))
    };
    let (ca_key, ca_certificate) = (read(CA_KEY_FILE)?, read(CA_FILE)?);
    let ca_key = KeyPair::from_pem(&ca_key)
        .map_err(|error| format!("{}: {error}", certs.join(CA_KEY_FILE).display()))?;
    let is_other = std::fs::read_to_string(out.join(CA_FILE)).is_ok_and(|found| found != ca_certificate);
    if is_other && out.join(CA_KEY_FILE).exists() {
        return Err(format!(
            "{} contains the certificate of another CA: choose another --out",
            out.display()
        ));
    }
    let authority = ca();
    let issuer = Issuer::from_params(&authority, ca_key);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    valid(&mut params, *days);
    let key = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
    let certificate = params.signed_by(&key, &issuer).map_err(failed)?;
    create_folder(out)?;
    if out != certs {
        write(out, CA_FILE, &ca_certificate, false)?;
    }
    write(out, key_file, &key.serialize_pem(), true)?;
    write(out, file, &certificate.pem(), false)?;
    Ok(out)
}

fn is_host(name: &str) -> bool {
    name.parse::<std::net::IpAddr>().is_ok()
        || !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.*_".contains(&byte))
}

fn create_folder(folder: &Path) -> Result<(), String> {
    std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))
}

/// Replaces a file at once, so that a node never reads half of it.
fn write(folder: &Path, file: &str, text: &str, is_secret: bool) -> Result<(), String> {
    let (path, new) = (folder.join(file), folder.join(format!("{file}.new")));
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    let _ = std::fs::remove_file(&new);
    let mode = if is_secret { 0o600 } else { 0o644 };
    let mut written =
        OpenOptions::new().write(true).create_new(true).mode(mode).open(&new).map_err(failed)?;
    written.write_all(text.as_bytes()).and_then(|()| written.sync_all()).map_err(failed)?;
    std::fs::rename(&new, &path).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(certs: &Path, out: &Path, host: &str) -> Result<String, String> {
        let (certs, out) = (certs.to_owned(), Some(out.to_owned()));
        make_node(&NodeOptions { hosts: vec![host.into()], signing: Signing { certs, out, days: 1 } })
    }

    #[test]
    fn a_node_knows_when_its_certificate_expires() {
        let folder = tempfile::tempdir().unwrap();
        make_ca(folder.path()).unwrap();
        node(folder.path(), folder.path(), "n1").unwrap();
        let left = Certificates::read(Some(folder.path()), false).unwrap().seconds_left();
        assert_eq!(left.map(|seconds| (seconds + 1_800) / 3_600), Some(24));
        assert_eq!(Certificates::default().seconds_left(), None);
    }

    #[test]
    fn two_nodes_read_all_that_was_sent_before_they_wait_for_an_event() {
        let folder = tempfile::tempdir().unwrap();
        make_ca(folder.path()).unwrap();
        node(folder.path(), folder.path(), "n1").unwrap();
        let certificates = Certificates::read(Some(folder.path()), false).unwrap();
        let [mut sender, mut reader] =
            [certificates.to_node(), certificates.of_node()].map(|tls| tls.unwrap().unwrap());
        let (mut near, mut far) = mio::net::UnixStream::pair().unwrap();
        while !(sender.greet(&mut near).unwrap() & reader.greet(&mut far).unwrap()) {}
        let mut random = kvorum_core::base::Random::new(1);
        for _ in 0..200 {
            let (mut sent, mut received) = (Vec::new(), Vec::new());
            let mut room = vec![0; random.between(1_000, 70_000) as usize];
            // The second part arrives while the first one is half read.
            for read_count in [random.below(3), u64::MAX] {
                let part: Vec<u8> = (0..random.below(40_000)).map(|at| (at % 251) as u8).collect();
                assert_eq!(sender.write(&mut near, &part).unwrap(), part.len());
                sent.extend(part);
                for _ in 0..read_count {
                    let (outcome, has_more) = reader.read(&mut far, &mut room).unwrap();
                    if let crate::stream::ReadOutcome::Bytes(count) = outcome {
                        received.extend_from_slice(&room[..count]);
                    }
                    if !has_more {
                        break;
                    }
                }
            }
            assert!(received == sent, "{} of {} bytes", received.len(), sent.len());
        }
    }

    #[test]
    fn nodes_of_one_authority_know_each_other_and_no_others() {
        let folder = tempfile::tempdir().unwrap();
        let (ours, theirs, out) = (folder.path().join("a"), folder.path().join("b"), folder.path().join("n"));
        assert!(node(&ours, &out, "n1").is_err_and(|why| why.contains("kvorum cert ca")));
        make_ca(&ours).unwrap();
        make_ca(&theirs).unwrap();
        assert!(make_ca(&ours).is_err_and(|why| why.contains("was not replaced")));
        assert!(node(&ours, &out, "n1:7379").is_err_and(|why| why.contains("without a port")));
        assert!(node(&ours, &theirs, "n1").is_err_and(|why| why.contains("another CA")));
        for host in ["n1.example", "10.0.0.1", "[fd00::1]"] {
            node(&ours, &out, host).unwrap();
        }
        // Its own authority does not know it.
        std::fs::copy(theirs.join(CA_FILE), out.join(CA_FILE)).unwrap();
        assert!(
            Certificates::read(Some(&out), false)
                .is_err_and(|why| why.message.contains("no node would take it"))
        );
        // A key of another certificate.
        std::fs::copy(ours.join(CA_FILE), out.join(CA_FILE)).unwrap();
        std::fs::copy(ours.join(CA_KEY_FILE), out.join(NODE_KEY_FILE)).unwrap();
        assert!(Certificates::read(Some(&out), false).is_err_and(|why| why.message.contains(NODE_KEY_FILE)));
    }
}
