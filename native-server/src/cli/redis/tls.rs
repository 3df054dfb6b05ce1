//! TLS towards the source. Its certificate must come from a trusted authority and name its host, or be in `--source-ca` itself. The second
//! way takes those that only OpenSSL accepts: of an authority, of X.509 version 1, or without alternative names.

use super::RedisOptions;
use crate::host::certificates::pem::{self, certificates_in, key_in, parsed, roots_of};
use crate::host::certificates::provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    AlertDescription, CertificateError as Why, ClientConfig, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};
use std::path::Path;
use std::sync::Arc;

fn read<T>(file: &Path, parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<T, String> {
    let bytes = std::fs::read(file).map_err(|error| error.to_string());
    bytes.and_then(|bytes| parse(&bytes)).map_err(|why| format!("{}: {why}", file.display()))
}

pub fn config(options: &RedisOptions) -> Result<Arc<ClientConfig>, String> {
    let (mut roots, mut pinned) = (RootCertStore::empty(), Vec::new());
    match &options.source_ca {
        Some(file) => {
            (roots, pinned) =
                read(file, |bytes| certificates_in(bytes).and_then(|all| Ok((roots_of(&all)?, all))))?;
        }
        None => _ = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
    }
    let verifier =
        Arc::new(Verifier { roots, pinned, algorithms: provider().signature_verification_algorithms });
    let config = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let config =
        config.map_err(|error| error.to_string())?.dangerous().with_custom_certificate_verifier(verifier);
    let Some((chain, key)) = options.source_cert.as_ref().zip(options.source_key.as_ref()) else {
        return Ok(Arc::new(config.with_no_client_auth()));
    };
    let (chain, key) = (read(chain, certificates_in)?, read(key, key_in)?);
    let key = provider().key_provider.load_private_key(key).map_err(|error| error.to_string())?;
    // rustls's own comparison cannot read a certificate of version 1.
    if key.public_key().as_deref() != Some(parsed(&chain[0])?.public_key().raw) {
        return Err(
            "--source-cert and --source-key do not fit: the key is not that of the first certificate".into(),
        );
    }
    let identity = SingleCertAndKey::from(CertifiedKey::new(chain, key));
    Ok(Arc::new(config.with_client_cert_resolver(Arc::new(identity))))
}

/// Whether a handshake has failed over a certificate, so that both sides do speak TLS.
pub fn is_about_certificates(error: &Error) -> bool {
    use AlertDescription::{
        BadCertificate, CertificateExpired, CertificateRequired, HandshakeFailure, UnknownCA,
    };
    matches!(
        error,
        Error::InvalidCertificate(_)
            | Error::NoCertificatesPresented
            | Error::AlertReceived(
                BadCertificate | CertificateExpired | CertificateRequired | HandshakeFailure | UnknownCA
            )
    )
}

/// Why a handshake has failed, with the way out.
pub fn cause_of(error: &Error) -> String {
    use AlertDescription as Alert;
    let why = match error {
        Error::InvalidCertificate(why) => why,
        Error::AlertReceived(Alert::CertificateRequired) => {
            return "it wants a certificate: give --source-cert and --source-key".into();
        }
        Error::AlertReceived(Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateExpired) => {
            return "it refuses the certificate of --source-cert: give a valid one from its authority".into();
        }
        Error::AlertReceived(Alert::HandshakeFailure) => {
            return "it wants --source-cert, or the key of its own certificate is not supported: give it one with RSA of 2048 bits \
                    or more, P-256, P-384 or Ed25519"
                .into();
        }
        other => return other.to_string(),
    };
    let why = match why {
        Why::UnknownIssuer => return "its certificate is from an unknown authority: give --source-ca".into(),
        Why::Expired | Why::ExpiredContext { .. } | Why::NotValidYet | Why::NotValidYetContext { .. } => {
            return "its certificate has expired or is not valid yet: renew it, or correct this machine's clock".into();
        }
        Why::NotValidForName | Why::NotValidForNameContext { .. } => {
            "its subjectAltName does not have this host".into()
        }
        Why::InvalidPurpose | Why::InvalidPurposeContext { .. } => {
            "its extended key usage lacks serverAuth".into()
        }
        Why::Other(other) if other.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) => {
            "it is self-signed or that of an authority".into()
        }
        _ => pem::cause_of(error.clone()),
    };
    format!(
        "its certificate is refused: {why}. To trust this very certificate, give --source-ca with a copy of the server's tls-cert-file"
    )
}

#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    pinned: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.pinned.contains(certificate) {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            verify_server_name(&parsed, name)?;
        } else if !parsed(certificate).is_ok_and(|parsed| parsed.validity().is_valid()) {
            return Err(Why::Expired.into());
        }
        Ok(ServerCertVerified::assertion())
    }
    // Both checks take the bare key, for rustls cannot read a certificate of version 1.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = parsed(certificate).map_err(|_| Why::BadEncoding)?;
        let key = parsed.public_key();
        let named = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_valid = named.flat_map(|(_, algorithms)| *algorithms).any(|algorithm| {
            memchr::memmem::find(key.raw, &algorithm.public_key_alg_id()).is_some()
                && algorithm
                    .verify_signature(&key.subject_public_key.data, message, signed.signature())
                    .is_ok()
        });
        is_valid.then(HandshakeSignatureValid::assertion).ok_or(Why::BadSignature.into())
    }
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = parsed(certificate).map_err(|_| Why::BadEncoding)?;
        verify_tls13_signature_with_raw_key(
            message,
            &parsed.public_key().raw.into(),
            signed,
            &self.algorithms,
        )
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
