//! TLS between the bytes of a connection and its socket. [`Tls`] works on any socket that does not block: the data threads and
//! async code share it.

use super::ReadOutcome;
use rustls::{AlertDescription, CertificateError, Connection, Error};
use std::io::{self, ErrorKind, IoSlice, Read, Write};

/// Of somebody who ends the connection before it is encrypted, or sends something else.
const NO_TLS: &str = "it does not speak TLS: does it run with --certs?";

/// Why an encrypted connection cannot be.
fn said(error: Error) -> String {
    match error {
        Error::InvalidMessage(_) => NO_TLS.into(),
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
    connection: Connection,
    inbox: Inbox,
    /// Bytes that were looked at and not taken.
    seen: Vec<u8>,
    /// Bytes at the beginning of what is written that are encrypted already, and have not all left.
    encrypted: usize,
}

/// What came of looking for more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Received {
    /// Bytes, and whether the socket has no more of them.
    Some { is_empty: bool },
    /// Nothing: an event tells when there is more.
    Nothing,
    /// The end.
    End,
}

/// Bytes taken at once from a socket that has much. By itself, rustls takes 4 KiB.
const READ_BYTES: usize = 32 << 10;

/// Encrypted bytes between the socket and rustls. Holds memory only while the socket has much.
#[derive(Debug, Default)]
struct Inbox {
    bytes: Vec<u8>,
    taken: usize,
    /// The last read of the socket got all that it asked for.
    has_more: bool,
}

/// A socket as rustls reads it.
struct Reading<'a, S>(&'a mut S, &'a mut Inbox);

impl<S: Read> Read for Reading<'_, S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Reading(socket, inbox) = self;
        if inbox.bytes.is_empty() {
            if !std::mem::take(&mut inbox.has_more) {
                return socket.read(into).inspect(|count| inbox.has_more = *count == into.len());
            }
            let mut bytes = vec![0; READ_BYTES];
            let count = socket.read(&mut bytes)?;
            bytes.truncate(count);
            **inbox = Inbox { bytes, taken: 0, has_more: count == READ_BYTES };
        }
        let count = (&inbox.bytes[inbox.taken..]).read(into)?;
        inbox.taken += count;
        if inbox.taken == inbox.bytes.len() {
            inbox.bytes = Vec::new();
        }
        Ok(count)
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
        Tls { connection, inbox: Inbox::default(), seen: Vec::new(), encrypted: 0 }
    }
}

impl Tls {
    /// Goes on with the handshake; true once it is over.
    pub fn greet<S: Read + Write>(&mut self, socket: &mut S) -> io::Result<bool> {
        while self.connection.is_handshaking() {
            self.send(socket)?;
            match self.receive(socket)? {
                Received::Some { .. } => {}
                Received::Nothing => return Ok(false),
                Received::End => return Err(io::Error::new(ErrorKind::UnexpectedEof, NO_TLS)),
            }
        }
        self.send(socket)
    }
    /// Takes what has come from the socket. An answer of the handshake leaves at once, and so does the reason why it has failed.
    fn receive<S: Read + Write>(&mut self, socket: &mut S) -> io::Result<Received> {
        // Buffered bytes say nothing about the socket: more may have come since, and its event may be over.
        let is_fresh = self.inbox.bytes.is_empty();
        let received = loop {
            match self.connection.read_tls(&mut Reading(socket, &mut self.inbox)) {
                Ok(0) => break Received::End,
                Ok(_) => {
                    break Received::Some {
                        is_empty: is_fresh && self.inbox.bytes.is_empty() && !self.inbox.has_more,
                    };
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break Received::Nothing,
                Err(error) => return Err(error),
            }
        };
        let processed = self.connection.process_new_packets();
        let sent = self.send(socket);
        processed.map_err(|error| io::Error::new(ErrorKind::InvalidData, said(error)))?;
        sent.map(|_| received)
    }
    /// Takes bytes that have come, and says whether there may be more.
    pub fn read<S: Read + Write>(
        &mut self,
        socket: &mut S,
        into: &mut [u8],
    ) -> io::Result<(ReadOutcome, bool)> {
        if !self.seen.is_empty() {
            let count = self.seen.len().min(into.len());
            into[..count].copy_from_slice(&self.seen[..count]);
            self.seen.drain(..count);
            return Ok((ReadOutcome::Bytes(count), true));
        }
        let mut is_empty = false;
        loop {
            match self.connection.reader().read(into) {
                Ok(0) => return Ok((ReadOutcome::End, false)),
                Ok(count) => return Ok((ReadOutcome::Bytes(count), count == into.len() || !is_empty)),
                // Many a client goes without a word.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    return Ok((ReadOutcome::End, false));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            match self.receive(socket)? {
                Received::Some { is_empty: now } => is_empty = now,
                Received::End => {}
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
        if !self.send(socket)? {
            return Ok(None);
        }
        let count = self.connection.writer().write(bytes)?;
        self.send(socket)?;
        Ok(Some(count))
    }
    /// Tells the other side that nothing more will be sent.
    pub fn end_writing<S: Write>(&mut self, socket: &mut S) -> io::Result<bool> {
        self.connection.send_close_notify();
        self.send(socket)
    }
}
