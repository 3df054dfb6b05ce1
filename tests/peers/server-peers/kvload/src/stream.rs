//! A non-blocking connection with or without TLS. Both make the same system calls, so that a comparison measures only TLS.
use mio::net::TcpStream;
use rustls::pki_types::{pem::PemObject, CertificateDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

/// Trusts the authority in this PEM file.
pub fn trust(file: &str) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(file).expect("--cacert names a PEM file");
    roots.add(authority).expect("--cacert names a certificate");
    #[expect(deprecated, reason = "the server uses this provider too")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Arc::new(builder.expect("ring has TLS 1.3").with_root_certificates(roots).with_no_client_auth())
}

pub struct Stream {
    pub tcp: TcpStream,
    tls: Option<ClientConnection>,
}

impl Stream {
    /// Returns after the handshake, which is not measured.
    pub fn connect(addr: &str, config: Option<&Arc<ClientConfig>>) -> io::Result<Stream> {
        let mut tcp = std::net::TcpStream::connect(addr)?;
        tcp.set_nodelay(true)?;
        tcp.set_read_timeout(Some(std::time::Duration::from_secs(10)))?;
        let name = tcp.peer_addr()?.ip().into();
        let tls = config.map(|config| ClientConnection::new(config.clone(), name));
        let mut tls = tls.transpose().map_err(io::Error::other)?;
        if let Some(tls) = &mut tls {
            // One pipeline at most is waiting.
            tls.set_buffer_limit(None);
            while tls.is_handshaking() {
                tls.complete_io(&mut tcp)?;
            }
        }
        tcp.set_nonblocking(true)?;
        Ok(Stream { tcp: TcpStream::from_std(tcp), tls })
    }

    /// Reads the socket once and appends the plain text to `text`. Returns how many bytes the socket gave.
    pub fn receive(&mut self, scratch: &mut [u8], text: &mut Vec<u8>) -> io::Result<usize> {
        let count = self.tcp.read(scratch)?;
        let mut bytes = &scratch[..count];
        let Some(tls) = &mut self.tls else {
            text.extend_from_slice(bytes);
            return Ok(count);
        };
        while !bytes.is_empty() {
            if tls.read_tls(&mut bytes)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            let start = text.len();
            text.resize(
                start + tls.process_new_packets().map_err(io::Error::other)?.plaintext_bytes_to_read(),
                0,
            );
            tls.reader().read_exact(&mut text[start..])?;
        }
        Ok(count)
    }

    /// Sends `text` from `offset` on, and advances that. After `WouldBlock` it must be called again, even with no text left.
    pub fn send(&mut self, text: &[u8], offset: &mut usize) -> io::Result<()> {
        while *offset < text.len() {
            *offset += match &mut self.tls {
                Some(tls) => tls.writer().write(&text[*offset..])?,
                None => self.tcp.write(&text[*offset..])?,
            };
        }
        while let Some(tls) = self.tls.as_mut().filter(|tls| tls.wants_write()) {
            tls.write_tls(&mut self.tcp)?;
        }
        Ok(())
    }
}
