//! `kvorum cert`: makes the certificates that a cluster needs, without any other program. It checks a certificate before it replaces a
//! file, and takes no authority out of a `ca.crt`.

use super::exit::{complain, say};
use crate::host::certificates::pem::{cause_of, certificates_in, parsed};
use crate::host::certificates::{
    CA_FILE, Certificates, NODE_FILE, NODE_KEY_FILE, NODE_NAME, TlsOptions, peer_name, verifier_of,
};
use clap::{Args, Subcommand};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::{CertificateDer, DnsName, UnixTime};
use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tempfile::NamedTempFile;
use x509_parser::time::ASN1Time;

/// With rcgen's default, P-384, each handshake holds a data thread for over a millisecond.
const ALGORITHM: &rcgen::SignatureAlgorithm = &rcgen::PKCS_ECDSA_P256_SHA256;

/// The authority's key: whoever has it can make nodes.
const CA_KEY_FILE: &str = "ca.key";
/// What a new authority is called.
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
    /// The --peer-name of the cluster's nodes
    #[arg(long, value_name = "NAME", default_value = NODE_NAME, value_parser = peer_name)]
    peer_name: DnsName<'static>,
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
    write_all(
        folder,
        &[(CA_KEY_FILE, key.serialize_pem().as_bytes()), (CA_FILE, certificate.pem().as_bytes())],
    )?;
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

fn make_node(NodeOptions { hosts, peer_name, signing }: &NodeOptions) -> Result<String, String> {
    let names = hosts.iter().map(String::as_str).chain(LOCAL_NAMES).chain([peer_name.as_ref()]);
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
    let (signed, out) = (sign(signing, params)?, signing.out());
    let options =
        TlsOptions { certs: Some(out.into()), peer_name: Some(peer_name.clone()), ..TlsOptions::default() };
    Certificates::check_folder(
        &options,
        [&signed.authorities, signed.certificate.pem().as_bytes(), signed.key.as_bytes()],
    )
    .map_err(|why| format!("nothing was written: {}", why.message))?;
    let note = signed.write(signing, [NODE_FILE, NODE_KEY_FILE])?;
    Ok(format!(
        "{} was created, valid for {} days: kvorum server --certs {} …{note}",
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
    let (signed, out) = (sign(signing, params)?, signing.out());
    verifier_of(&certificates_in(&signed.authorities)?)?
        .verify_client_cert(signed.certificate.der(), &[], UnixTime::now())
        .map_err(|error| {
            format!("nothing was written: no node would take the certificate: {}", cause_of(error))
        })?;
    let note = signed.write(signing, [&file, &key_file])?;
    Ok(format!(
        "{} was created, valid for {} days: redis-cli --tls --cacert {CA_FILE} --cert {file} --key {key_file}{note}",
        out.join(&file).display(),
        signing.days
    ))
}

impl Signing {
    fn out(&self) -> &Path {
        self.out.as_ref().unwrap_or(&self.certs)
    }
}

/// The contents of the files that are to be written.
struct Signed {
    certificate: rcgen::Certificate,
    key: String,
    /// Of `ca.crt` beside them.
    authorities: Vec<u8>,
    /// That file does not have the signing authority yet.
    is_added: bool,
}

/// Makes a new key and its certificate.
fn sign(signing: &Signing, mut params: CertificateParams) -> Result<Signed, String> {
    let (certs, out) = (&signing.certs, signing.out());
    let [key_path, ca_path, out_path] = [certs.join(CA_KEY_FILE), certs.join(CA_FILE), out.join(CA_FILE)];
    let wrong = |path: &Path, why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
    let read = |path: &Path| {
        std::fs::read(path)
            .map_err(|error| wrong(path, &format!("{error}; create a CA with `kvorum cert ca`")))
    };
    let (ca_key, ca_text) = (read(&key_path)?, read(&ca_path)?);
    let ca_key = KeyPair::from_pem(&String::from_utf8_lossy(&ca_key)).map_err(|_| {
        wrong(&key_path, &"expected an unencrypted RSA, P-256, P-384 or Ed25519 key in PKCS#8, as `openssl pkey` writes it")
    })?;
    let has_key = |certificate: &CertificateDer<'_>| {
        parsed(certificate)
            .is_ok_and(|it| *it.public_key().subject_public_key.data == *ca_key.public_key_raw())
    };
    let authority = certificates_in(&ca_text).map_err(|why| wrong(&ca_path, &why))?.into_iter().find(has_key);
    let authority = authority
        .ok_or_else(|| wrong(&ca_path, &format!("no certificate in it belongs to {CA_KEY_FILE}")))?;
    let validity = parsed(&authority)?.validity().clone();
    let (from, to, now) = (validity.not_before, validity.not_after, ASN1Time::now());
    if to < now {
        return Err(wrong(&ca_path, &format!("the CA has expired on {to}; nothing was written")));
    }
    if now < from {
        complain(format!("warning: the CA is valid only from {from}; is this machine's clock right?"));
    }
    if validity.time_to_expiration().is_some_and(|left| left < DAY * signing.days) {
        complain(format!(
            "warning: the CA expires on {}, and the new certificate is of no use after that",
            validity.not_after
        ));
    }
    let (authorities, is_added) = match std::fs::read(&out_path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => (ca_text, true),
        Err(error) => return Err(wrong(&out_path, &error)),
        Ok(found) if certificates_in(&found).map_err(|why| wrong(&out_path, &why))?.contains(&authority) => {
            (found, false)
        }
        Ok(_) if out.join(CA_KEY_FILE).exists() => {
            return Err(format!(
                "{} contains the certificate of another CA: choose another --out",
                out.display()
            ));
        }
        Ok(found) => ([found.trim_ascii_end(), b"\n", &ca_text].concat(), true),
    };
    let issuer = Issuer::from_ca_cert_der(&authority, ca_key).map_err(failed)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    valid(&mut params, signing.days);
    let key = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
    let certificate = params.signed_by(&key, &issuer).map_err(failed)?;
    Ok(Signed { certificate, key: key.serialize_pem(), authorities, is_added })
}

impl Signed {
    /// Writes the files, and returns what the user has to know about `ca.crt`.
    fn write(&self, signing: &Signing, [file, key_file]: [&str; 2]) -> Result<String, String> {
        let (out, certificate) = (signing.out(), self.certificate.pem());
        let is_extended = self.is_added && out.join(CA_FILE).exists();
        let files = [
            (CA_FILE, &self.authorities[..]),
            (key_file, self.key.as_bytes()),
            (file, certificate.as_bytes()),
        ];
        write_all(out, &files[usize::from(!self.is_added)..])?;
        let note = format!(
            "\nThis CA was added to {}, beside those that it had. All nodes must trust it before one of them uses the new certificate.",
            out.join(CA_FILE).display()
        );
        Ok(if is_extended { note } else { String::new() })
    }
}

fn is_host(name: &str) -> bool {
    name.parse::<std::net::IpAddr>().is_ok()
        || !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.*_".contains(&byte))
}

/// Replaces files once all of them are written, so that a full disk changes none, and a node never reads half of one.
fn write_all(folder: &Path, files: &[(&str, &[u8])]) -> Result<(), String> {
    std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let failed = |file: &str, error: std::io::Error| format!("{}: {error}", folder.join(file).display());
    let mut written = Vec::new();
    for (file, bytes) in files {
        let mode = Permissions::from_mode(if file.ends_with(".key") { 0o600 } else { 0o644 });
        let new = tempfile::Builder::new().permissions(mode).tempfile_in(folder).and_then(|mut new| {
            new.write_all(bytes)?;
            new.as_file().sync_all().map(|()| new)
        });
        written.push((file, new.map_err(|error| failed(file, error))?));
    }
    let rename = |(file, new): (&&str, NamedTempFile)| {
        new.persist(folder.join(file)).map(drop).map_err(|it| failed(file, it.error))
    };
    written.into_iter().try_for_each(rename)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(certs: &Path, out: &Path, host: &str) -> Result<String, String> {
        let (certs, out) = (certs.to_owned(), Some(out.to_owned()));
        make_node(&NodeOptions {
            hosts: vec![host.into()],
            peer_name: peer_name(NODE_NAME)?,
            signing: Signing { certs, out, days: 1 },
        })
    }

    fn read(folder: &Path) -> Result<Certificates, crate::host::unusable::Unusable> {
        Certificates::read(&TlsOptions { certs: Some(folder.into()), ..TlsOptions::default() })
    }

    #[test]
    fn a_node_knows_when_its_certificate_expires() {
        let folder = tempfile::tempdir().unwrap();
        make_ca(folder.path()).unwrap();
        node(folder.path(), folder.path(), "n1").unwrap();
        let left = read(folder.path()).unwrap().seconds_left();
        assert_eq!(left.map(|seconds| (seconds + 1_800) / 3_600), Some(24));
        assert_eq!(Certificates::default().seconds_left(), None);
    }

    #[test]
    fn two_nodes_read_all_that_was_sent_before_they_wait_for_an_event() {
        let folder = tempfile::tempdir().unwrap();
        make_ca(folder.path()).unwrap();
        node(folder.path(), folder.path(), "n1").unwrap();
        let certificates = read(folder.path()).unwrap();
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
                    if let crate::host::stream::ReadOutcome::Bytes(count) = outcome {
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
        assert!(read(&out).is_err_and(|why| why.message.contains("no node would take it")));
        // A key of another certificate.
        std::fs::copy(ours.join(CA_FILE), out.join(CA_FILE)).unwrap();
        std::fs::copy(ours.join(CA_KEY_FILE), out.join(NODE_KEY_FILE)).unwrap();
        assert!(read(&out).is_err_and(|why| why.message.contains(NODE_KEY_FILE)));
    }
}
