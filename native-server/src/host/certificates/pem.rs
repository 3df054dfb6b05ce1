//! Reads certificates and keys from PEM files, and says in an operator's words what is wrong with them.

use super::provider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error, RootCertStore};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Version;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Editors of Windows write the mark, and `cat` leaves it in the middle of a bundle.
fn plain(bytes: &[u8]) -> Result<Vec<u8>, String> {
    if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
        return Err("the file is UTF-16: save it as ASCII or UTF-8".into());
    }
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    Ok(lines.flat_map(|line| line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line)).copied().collect())
}

/// At least one certificate.
pub fn certificates_in(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&plain(bytes)?).collect();
    let read = read.map_err(|_| "the file is cut off or damaged")?;
    if read.is_empty() {
        return Err(
            "there is no certificate in it; it must be PEM, beginning with -----BEGIN CERTIFICATE-----"
                .into(),
        );
    }
    read.iter().try_for_each(|certificate| parsed(certificate).map(drop))?;
    Ok(read)
}

/// The fields of a certificate.
pub fn parsed<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, String> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|error| format!("a certificate in it is damaged: {error}"))
}

/// The certificates of a file, as authorities to trust.
pub fn roots_of(certificates: &[CertificateDer<'static>]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    certificates.iter().try_for_each(|certificate| roots.add(certificate.clone())).map_err(cause_of)?;
    Ok(roots)
}

/// A private key that can sign.
pub fn key_in(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    if memchr::memmem::find(bytes, b"ENCRYPTED").is_some() {
        return Err("the key is encrypted: decrypt it with `openssl pkey -in FILE -out NEW`".into());
    }
    let key = PrivateKeyDer::from_pem_slice(&plain(bytes)?).map_err(|error| match error {
        pem::Error::NoItemsFound => "there is no private key in it; it must be PEM",
        _ => "the file is cut off or damaged",
    })?;
    match provider().key_provider.load_private_key(key.clone_key()) {
        Ok(_) => Ok(key),
        Err(_) => Err("this type of key is not supported: use ECDSA with P-256 or P-384 (not P-521), RSA of 2048 to 4096 \
                       bits, or Ed25519"
            .into()),
    }
}

/// A chain with the key of its first certificate. `Err` is about the chain's file.
pub fn identity_of(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, String> {
    if parsed(&chain[0])?.version() != X509Version::V3 {
        return Err("the certificate is of X.509 version 1, which has no extensions: sign it with a subjectAltName, as by \
                    `openssl x509 -req -extfile`"
            .into());
    }
    let is_reversed = chain.len() > 1 && parsed(&chain[0])?.is_ca();
    CertifiedKey::from_der(chain, key, &provider()).map_err(|error| match error {
        Error::InconsistentKeys(_) if is_reversed => {
            "the chain is in the wrong order: the node's own certificate must come first, then the intermediates".into()
        }
        Error::InconsistentKeys(_) => "the private key does not belong to the first certificate".into(),
        other => cause_of(other),
    })
}

/// Why a certificate is refused.
pub fn cause_of(error: Error) -> String {
    use CertificateError as Why;
    let Error::InvalidCertificate(why) = error else { return error.to_string() };
    match why {
        Why::UnknownIssuer | Why::BadSignature => {
            "it is not signed by a trusted authority, or an intermediate certificate is missing behind it".into()
        }
        Why::UnsupportedSignatureAlgorithmContext { .. }
        | Why::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its signature algorithm is not supported: sign with ECDSA and SHA-256 or SHA-384, with Ed25519, or with RSA \
             and SHA-256 to SHA-512; RSA-PSS needs `-sigopt rsa_pss_saltlen:digest`"
                .into()
        }
        Why::InvalidPurpose | Why::InvalidPurposeContext { .. } => {
            "its extended key usage lacks serverAuth or clientAuth; a node needs both".into()
        }
        // rustls has no variants for these.
        Why::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "it is self-signed or that of an authority (CA:TRUE): a node needs a certificate that an authority has signed".into()
            }
            Some(webpki::Error::NameConstraintViolation) => {
                "its authority's name constraints forbid one of its names; --peer-name replaces node.kvorum".into()
            }
            Some(webpki::Error::UnsupportedCertVersion) => "it is of X.509 version 1, which has no extensions".into(),
            Some(webpki::Error::EndEntityUsedAsCa) => "its issuer is no authority: that needs basicConstraints CA:TRUE".into(),
            _ => other.to_string(),
        },
        other => other.to_string(),
    }
}
