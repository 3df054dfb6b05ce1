//! TLS between the bytes of a connection and its socket. [`Tls`] works on any socket that does not block: the data threads and
//! async code share it.

use super::ReadOutcome;
use rustls::pki_types::CertificateDer;
use rustls::{AlertDescription, CertificateError, Connection, Error};
use std::cell::Cell;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::ops::Range;

/// What has become of a connection since its handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Nothing has changed.
    Good,
    /// This node has a newer certificate than the one that it showed.
    Outdated,
    /// The other side's certificate would be refused now. Reads and writes fail.
    Distrusted,
}

/// Checks a connection against the certificates that are in force.
pub trait Trust: std::fmt::Debug + Send + Sync {
    /// Called for each read and write, with the other side's chain.
    fn judge(&mut self, chain: &[CertificateDer<'_>]) -> Standing;
}

/// Why an encrypted connection cannot be.
fn said(error: Error, no_tls: &str) -> String {
    match error {
        Error::InvalidMessage(_) => no_tls.into(),
        Error::NoCertificatesPresented => "it shows no certificate".into(),
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => {
            "its certificate has expired".into()
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "its certificate is from another authority".into()
        }
        Error::InvalidCertificate(why) => format!("its certificate is refused: {why}"),
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            "it does not trust the authority of this node's certificate".into()
        }
        Error::AlertReceived(alert) => {
            format!("it refuses the certificate of this node, or the connection: {alert:?}")
        }
        other => other.to_string(),
    }
}

/// One side of an encrypted connection.
#[derive(Debug)]
pub struct Tls {
    /// What is said of somebody who ends the connection before it is encrypted, or sends something else.
    pub no_tls: &'static str,
    /// Set if the other side has to show a certificate.
    pub trust: Option<Box<dyn Trust>>,
    connection: Connection,
    inbox: Inbox,
    /// Bytes that were looked at and not taken.
    seen: Vec<u8>,
    /// Bytes at the beginning of what is written that are encrypted already, and have not all left.
    encrypted: usize,
    /// The other side has said that it sends no more. No event tells of that end again.
    is_ending: bool,
}

/// What came of looking for more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Received {
    /// Bytes.
    Some,
    /// Nothing: an event tells when there is more.
    Nothing,
    /// The end.
    End,
}

/// Bytes taken at once from a socket. By itself, rustls takes 4 KiB.
const READ_BYTES: usize = 32 << 10;

thread_local! {
    /// An empty buffer that the connections of a thread take in turn, so that it stays in the processor's cache.
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Encrypted bytes between the socket and rustls. Has a buffer only while there are some.
#[derive(Debug, Default)]
struct Inbox {
    bytes: Vec<u8>,
    /// The part of `bytes` that rustls has not taken.
    unread: Range<usize>,
    /// The last read of the socket got all that it asked for.
    has_more: bool,
}

impl Inbox {
    fn read(&mut self, socket: &mut impl Read, into: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            self.bytes = SPARE.take();
            self.bytes.resize(READ_BYTES, 0);
            self.unread = 0..socket.read(&mut self.bytes)?;
            self.has_more = self.unread.end == READ_BYTES;
        }
        let count = (&self.bytes[self.unread.clone()]).read(into)?;
        self.unread.start += count;
        Ok(count)
    }
}

/// A socket as rustls reads it.
struct Reading<'a, S>(&'a mut S, &'a mut Inbox);

impl<S: Read> Read for Reading<'_, S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Reading(socket, inbox) = self;
        let read = inbox.read(socket, into);
        if inbox.unread.is_empty() {
            SPARE.set(std::mem::take(&mut inbox.bytes));
        }
        read
    }
}

/// A socket as rustls writes it: a single record goes by `send`, which costs less than `writev`.
struct Writing<'a, S>(&'a mut S);

impl<S: Write> Write for Writing<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }
    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match slices {
            [only] => self.0.write(only),
            _ => self.0.write_vectored(slices),
        }
    }
    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl From<Connection> for Tls {
    fn from(connection: Connection) -> Tls {
        Tls {
            no_tls: "it does not speak TLS: does it run with --certs?",
            trust: None,
            connection,
            inbox: Inbox::default(),
            seen: Vec::new(),
            encrypted: 0,
            is_ending: false,
        }
    }
}

impl Tls {
    /// What has become of it since its handshake.
    #[inline]
    pub fn standing(&mut self) -> Standing {
        let Some(trust) = &mut self.trust else { return Standing::Good };
        trust.judge(self.connection.peer_certificates().unwrap_or_default())
    }
    #[inline]
    fn check_trust(&mut self) -> io::Result<()> {
        if self.standing() == Standing::Distrusted {
            return Err(io::Error::new(ErrorKind::InvalidData, "its certificate is no longer trusted"));
        }
        Ok(())
    }
    /// Goes on with the handshake; true once it is over.
    pub fn greet<S: Read + Write>(&mut self, socket: &mut S) -> io::Result<bool> {
        while self.connection.is_handshaking() {
            self.send(socket)?;
            match self.receive(socket)? {
                Received::Some => {}
                Received::Nothing => return Ok(false),
                Received::End => return Err(io::Error::new(ErrorKind::UnexpectedEof, self.no_tls)),
            }
        }
        self.send(socket)
    }
    /// Takes what has come from the socket. An answer of the handshake leaves at once, and so does the reason why it has failed.
    fn receive<S: Read + Write>(&mut self, socket: &mut S) -> io::Result<Received> {
        let received = loop {
            match self.connection.read_tls(&mut Reading(socket, &mut self.inbox)) {
                Ok(0) => break Received::End,
                Ok(_) => break Received::Some,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break Received::Nothing,
                Err(error) => return Err(error),
            }
        };
        let processed = self.connection.process_new_packets();
        let sent = self.send(socket);
        let state =
            processed.map_err(|error| io::Error::new(ErrorKind::InvalidData, said(error, self.no_tls)))?;
        self.is_ending = state.peer_has_closed();
        sent.map(|_| received)
    }
    /// Takes bytes that have come, and says whether there may be more.
    pub fn read<S: Read + Write>(
        &mut self,
        socket: &mut S,
        into: &mut [u8],
    ) -> io::Result<(ReadOutcome, bool)> {
        self.check_trust()?;
        if !self.seen.is_empty() {
            let count = self.seen.len().min(into.len());
            into[..count].copy_from_slice(&self.seen[..count]);
            self.seen.drain(..count);
            return Ok((ReadOutcome::Bytes(count), true));
        }
        // Only a read of the socket in this call shows that it is empty: after an earlier one more may have come, and its event
        // may be over.
        let (mut filled, mut is_socket_empty) = (0, false);
        loop {
            let has_ended = match self.connection.reader().read(&mut into[filled..]) {
                Ok(count) => {
                    filled += count;
                    count == 0
                }
                // Many a client goes without a word.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => true,
                Err(error) if error.kind() == ErrorKind::WouldBlock => false,
                Err(error) => return Err(error),
            };
            let is_fresh = self.inbox.unread.is_empty();
            if filled == 0 && has_ended {
                return Ok((ReadOutcome::End, false));
            }
            if filled > 0 && (has_ended || is_fresh || filled == into.len()) {
                return Ok((
                    ReadOutcome::Bytes(filled),
                    has_ended || self.is_ending || filled == into.len() || !is_socket_empty,
                ));
            }
            match self.receive(socket)? {
                Received::Some if is_fresh => is_socket_empty = !self.inbox.has_more,
                Received::Some | Received::End => {}
                Received::Nothing => return Ok((ReadOutcome::Nothing, false)),
            }
        }
    }
    /// Copies the first bytes that have come, which stay to be read.
    pub fn peek<S: Read + Write>(&mut self, socket: &mut S, into: &mut [u8]) -> io::Result<ReadOutcome> {
        let mut seen = std::mem::take(&mut self.seen);
        let mut more = vec![0; into.len().saturating_sub(seen.len())];
        let outcome = if more.is_empty() { ReadOutcome::Nothing } else { self.read(socket, &mut more)?.0 };
        if let ReadOutcome::Bytes(count) = outcome {
            seen.extend_from_slice(&more[..count]);
        }
        self.seen = seen;
        let count = self.seen.len().min(into.len());
        into[..count].copy_from_slice(&self.seen[..count]);
        Ok(if count > 0 { ReadOutcome::Bytes(count) } else { outcome })
    }
    /// Whether something encrypted waits for the socket.
    pub fn has_more_to_send(&self) -> bool {
        self.connection.wants_write()
    }
    /// Sends what is encrypted; false if the socket does not take all of it now.
    pub fn send<S: Write>(&mut self, socket: &mut S) -> io::Result<bool> {
        while self.connection.wants_write() {
            match self.connection.write_tls(&mut Writing(socket)) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
    /// Writes what the socket takes now, and returns how many bytes that is. The others are to be offered again as they are.
    pub fn write<S: Write>(&mut self, socket: &mut S, bytes: &[u8]) -> io::Result<usize> {
        self.check_trust()?;
        let mut written = 0;
        loop {
            if !self.send(socket)? || self.connection.is_handshaking() {
                return Ok(written);
            }
            written += std::mem::take(&mut self.encrypted);
            if written >= bytes.len() {
                return Ok(written);
            }
            self.encrypted = self.connection.writer().write(&bytes[written..])?;
        }
    }
    /// Encrypts as much as it can keep, which need not be offered again. `None` if the socket does not take what was kept
    /// before.
    pub fn take<S: Write>(&mut self, socket: &mut S, bytes: &[u8]) -> io::Result<Option<usize>> {
        self.check_trust()?;
        if !self.send(socket)? {
            return Ok(None);
        }
        let count = self.connection.writer().write(bytes)?;
        self.send(socket)?;
        Ok(Some(count))
    }
    /// Tells the other side that nothing more will be sent. The caller may wait for its end, but must not use what it still sends.
    pub fn end_writing<S: Write>(&mut self, socket: &mut S) -> io::Result<bool> {
        self.trust = None;
        self.connection.send_close_notify();
        self.send(socket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvorum_core::base::Random;
    use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
    use std::collections::VecDeque;
    use std::sync::Arc;

    /// One end of a connection. The test carries bytes from `sent` to the other end's `come`.
    #[derive(Default)]
    struct Socket {
        come: VecDeque<u8>,
        sent: VecDeque<u8>,
    }

    impl Read for Socket {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            self.come.make_contiguous();
            if self.come.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { self.come.read(into) }
        }
    }

    impl Write for Socket {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.sent.write(bytes)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// A client and a server that have finished their handshake.
    fn connected() -> [(Tls, Socket); 2] {
        let made = rcgen::generate_simple_self_signed(["here".to_owned()]).unwrap();
        let (provider, mut roots) = (crate::host::certificates::provider(), RootCertStore::empty());
        roots.add(made.cert.der().clone()).unwrap();
        let client =
            ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let client = Arc::new(client.unwrap().with_root_certificates(roots).with_no_client_auth());
        let server =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let key = made.signing_key.serialize_der().try_into().unwrap();
        let server =
            server.with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key).unwrap();
        let client = Connection::from(ClientConnection::new(client, "here".try_into().unwrap()).unwrap());
        let server = Connection::from(ServerConnection::new(Arc::new(server)).unwrap());
        let mut ends = [client, server].map(|connection| (Tls::from(connection), Socket::default()));
        for turn in 0..4 {
            let (tls, socket) = &mut ends[turn % 2];
            tls.greet(socket).unwrap();
            ends[1 - turn % 2].1.come = std::mem::take(&mut socket.sent);
        }
        ends
    }

    #[test]
    fn an_end_that_comes_with_the_last_bytes_is_not_missed() {
        let ([(mut client, mut from), (mut server, mut to)], mut into) = (connected(), [0; 16]);
        client.write(&mut from, b"PING").unwrap();
        client.end_writing(&mut from).unwrap();
        to.come = from.sent;
        assert_eq!(server.read(&mut to, &mut into).unwrap(), (ReadOutcome::Bytes(4), true));
        assert_eq!(server.read(&mut to, &mut into).unwrap(), (ReadOutcome::End, false));
    }

    /// A reader waits for an event once it is told that there is no more. Two connections take turns, as they share a buffer.
    #[test]
    fn a_reader_gets_all_bytes_in_order_however_they_arrive() {
        let mut random = Random::new(1);
        let mut size = move || {
            let most = [30, 5_000, 90_000][random.below(3) as usize];
            1 + random.below(most) as usize
        };
        let mut pairs = [(); 2].map(|()| (connected(), Vec::<u8>::new(), Vec::<u8>::new(), false));
        for turn in 0..1_000 {
            let ([(client, from), (server, to)], sent, read, has_more) = &mut pairs[turn % 2];
            if turn < 300 {
                let bytes: Vec<u8> = (0..size()).map(|at| (at * 7 + turn) as u8).collect();
                assert_eq!(client.write(from, &bytes).unwrap(), bytes.len());
                sent.extend(bytes);
            }
            let count = size().min(from.sent.len());
            to.come.extend(from.sent.drain(..count));
            *has_more |= count > 0;
            for _ in 0..size() % 5 {
                let mut into = vec![0; size()];
                if *has_more {
                    let (outcome, may_be_more) = server.read(to, &mut into).unwrap();
                    *has_more = may_be_more;
                    read.extend(&into[..if let ReadOutcome::Bytes(count) = outcome { count } else { 0 }]);
                }
            }
            assert!(*has_more || to.come.is_empty(), "turn {turn}: bytes are left in the socket");
            assert!(
                *has_more || !from.sent.is_empty() || read == sent,
                "turn {turn}: bytes are left in a buffer"
            );
        }
        assert!(pairs.iter().all(|(_, sent, read, _)| sent.len() > 1 << 20 && read == sent));
    }
}
