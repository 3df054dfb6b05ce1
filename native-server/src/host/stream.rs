//! The connections of clients, peers and the admin port. No other file knows what carries their bytes: TCP, or TLS on it.
//!
//! A [`Stream`] never blocks. It says itself whether there may be more to read. Its readers must not conclude from a short
//! read that there is nothing: with TLS, bytes may be decrypted already while the socket is empty, and no event would tell
//! of them. [`AsyncStream`] is the same stream where async code waits for it: in the admin port.
//! A connection can go from one to the other with all that belongs to it.
//!
//! The callers keep to three rules for the sake of TLS:
//!
//! - Each event leads to a read or a write, and in either a handshake can go on.
//! - Bytes that were not taken are offered again as they were, because they may be encrypted already.
//! - Whoever connects sends nothing before [`Stream::is_connected`], which includes the handshake.

mod progress;
mod tls;

pub use progress::{has_hung_up, keep_little_unsent, unacknowledged_bytes};
pub use tls::{Standing, Tls, Trust};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What a read has brought.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadOutcome {
    /// So many bytes, at least one.
    Bytes(usize),
    /// Nothing for now: an event tells when there is more.
    Nothing,
    /// The end: the other side sends no more, and all that it sent was read.
    End,
}

/// A connection that never blocks.
#[derive(Debug)]
pub struct Stream {
    tcp: TcpStream,
    /// In a box, for most connections have none.
    tls: Option<Box<Tls>>,
    is_readable: bool,
    /// The end has arrived behind the last bytes. No further event will come, so a short read does not stop the reading.
    is_read_closed: bool,
}

impl Stream {
    /// Begins to connect. An event tells when to ask [`Stream::is_connected`].
    pub fn connect(address: SocketAddr, tls: Option<Box<Tls>>) -> io::Result<Stream> {
        TcpStream::connect(address).map(|tcp| Stream::new(tcp, tls))
    }
    /// A connection that stands.
    pub fn new(tcp: TcpStream, tls: Option<Box<Tls>>) -> Stream {
        Stream { tcp, tls, is_readable: true, is_read_closed: false }
    }
    /// A connection within this process, with its other end for the present runtime. A Unix socket takes the same reads, writes and polls
    /// as TCP. Asking for its addresses and setting options of TCP return errors.
    pub fn pair() -> io::Result<(Stream, tokio::net::UnixStream)> {
        let (own, other) = tokio::net::UnixStream::pair()?;
        Ok((Stream::new(TcpStream::from_std(OwnedFd::from(own.into_std()?).into()), None), other))
    }
    /// Whether the connection stands; `false` while it is being made.
    pub fn is_connected(&mut self) -> io::Result<bool> {
        if let Some(error) = self.tcp.take_error()? {
            return Err(error);
        }
        match self.tcp.peer_addr() {
            Ok(_) => self.tls.as_mut().map_or(Ok(true), |tls| tls.greet(&mut self.tcp)),
            Err(error) if error.kind() == ErrorKind::NotConnected => Ok(false),
            Err(error) => Err(error),
        }
    }
    /// What has become of its certificates since the handshake.
    #[inline]
    pub fn standing(&mut self) -> Standing {
        self.tls.as_mut().map_or(Standing::Good, |tls| tls.standing())
    }
    /// The address of this side.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
    /// The address of the other side.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.peer_addr()
    }
    /// Whether small writes leave at once.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.tcp.set_nodelay(nodelay)
    }
    /// Has events come under `token`. The first tells of what has come already.
    pub fn register(&mut self, registry: &Registry, token: Token, interest: Interest) -> io::Result<()> {
        self.is_readable = true;
        registry.register(&mut self.tcp, token, interest)
    }
    /// Has no more events come.
    pub fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
        registry.deregister(&mut self.tcp)
    }

    /// Whether there may be more to read. If not, the next event tells of it.
    #[inline]
    pub fn is_readable(&self) -> bool {
        self.is_readable
    }
    /// There may be more to read. `is_read_closed`: all that the other side will ever send has arrived.
    #[inline]
    pub fn on_event(&mut self, is_read_closed: bool) {
        self.is_readable = true;
        self.is_read_closed |= is_read_closed;
    }
    /// Leaves what there may be to read until the next event.
    #[inline]
    pub fn pause(&mut self) {
        self.is_readable = false;
    }
    /// Takes bytes that have come.
    #[inline]
    pub fn read(&mut self, into: &mut [u8]) -> io::Result<ReadOutcome> {
        let (outcome, has_more) = match &mut self.tls {
            Some(tls) => tls.read(&mut self.tcp, into)?,
            None => read_plain(&mut self.tcp, into)?,
        };
        self.is_readable = has_more || (self.is_read_closed && matches!(outcome, ReadOutcome::Bytes(_)));
        Ok(outcome)
    }
    /// Writes what the other side takes now, and returns how many bytes that is.
    #[inline]
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(tls) = &mut self.tls {
            return tls.write(&mut self.tcp, bytes);
        }
        let mut written = 0;
        while written < bytes.len() {
            match self.tcp.write(&bytes[written..]) {
                Ok(0) => return Err(io::Error::new(ErrorKind::WriteZero, "it takes no bytes")),
                Ok(count) => written += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(written)
    }
    /// Tells the other side that nothing more will be sent.
    pub fn end_writing(&mut self) -> io::Result<()> {
        self.say_goodbye();
        self.tcp.shutdown(Shutdown::Write)
    }
    /// Has an encrypted connection end as one that is not cut off. The socket stays open.
    pub fn say_goodbye(&mut self) {
        if let Some(tls) = &mut self.tls {
            // Whoever does not hear it sees the socket close.
            let _ = tls.end_writing(&mut self.tcp);
        }
    }
}

/// Also returns whether the socket may have more bytes.
#[inline]
fn read_plain(tcp: &mut TcpStream, into: &mut [u8]) -> io::Result<(ReadOutcome, bool)> {
    loop {
        return match tcp.read(into) {
            Ok(0) => Ok((ReadOutcome::End, false)),
            // A socket that fills less than it could is empty, which saves a call that would only say so.
            Ok(count) => Ok((ReadOutcome::Bytes(count), count == into.len())),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok((ReadOutcome::Nothing, false)),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };
    }
}

/// For options of the socket.
impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.tcp.as_fd()
    }
}

impl AsRawFd for Stream {
    fn as_raw_fd(&self) -> RawFd {
        self.tcp.as_raw_fd()
    }
}

/// A [`Stream`] that async code waits for, on the runtime that it was made on.
#[derive(Debug)]
pub struct AsyncStream {
    tcp: tokio::net::TcpStream,
    tls: Option<Box<Tls>>,
}

/// A socket as it is just now: it does not wait.
struct Now<'a>(&'a tokio::net::TcpStream);

impl Read for Now<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(into)
    }
}

impl Write for Now<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }
    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncStream {
    /// Has the present runtime wait for a stream that nobody else has events of.
    pub fn new(stream: Stream) -> io::Result<AsyncStream> {
        let Stream { tcp, tls, .. } = stream;
        Ok(AsyncStream { tcp: tokio::net::TcpStream::from_std(tcp.into())?, tls })
    }
    /// Connects to `host:port`.
    pub async fn connect(address: &str, tls: Option<Box<Tls>>) -> io::Result<AsyncStream> {
        let tcp = tokio::net::TcpStream::connect(address).await?;
        // TLS makes several small writes in a row. Each could wait 40 ms for a delayed ACK.
        tcp.set_nodelay(true)?;
        Ok(AsyncStream { tcp, tls })
    }
    /// A connection that somebody has made to this node.
    pub fn accepted(tcp: tokio::net::TcpStream, tls: Option<Box<Tls>>) -> AsyncStream {
        AsyncStream { tcp, tls }
    }
    /// The address of this side.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
    /// The stream, for another runtime or a data thread.
    pub fn into_inner(self) -> io::Result<Stream> {
        let tcp = self.tcp.into_std()?;
        tcp.set_nonblocking(true)?;
        Ok(Stream::new(TcpStream::from_std(tcp), self.tls))
    }
    /// Waits for bytes and copies the first of them, which stay to be read. 0 is the end.
    pub async fn peek(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.tcp.peek(into).await };
        loop {
            match tls.peek(&mut Now(&self.tcp), into)? {
                ReadOutcome::Bytes(count) => return Ok(count),
                ReadOutcome::End => return Ok(0),
                ReadOutcome::Nothing => {}
            }
            if tls.has_more_to_send() {
                self.tcp.writable().await?;
            } else {
                self.tcp.readable().await?;
            }
        }
    }
}

/// For options of the socket.
impl AsFd for AsyncStream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.tcp.as_fd()
    }
}

impl AsyncRead for AsyncStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let AsyncStream { tcp, tls } = &mut *self;
        let Some(tls) = tls else { return Pin::new(tcp).poll_read(context, into) };
        loop {
            match tls.read(&mut Now(tcp), into.initialize_unfilled())?.0 {
                ReadOutcome::Bytes(count) => {
                    into.advance(count);
                    return Poll::Ready(Ok(()));
                }
                ReadOutcome::End => return Poll::Ready(Ok(())),
                ReadOutcome::Nothing => {}
            }
            // A handshake may wait for either.
            if !(tls.has_more_to_send() && tcp.poll_write_ready(context)?.is_ready()) {
                ready!(tcp.poll_read_ready(context))?;
            }
        }
    }
}

impl AsyncWrite for AsyncStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let AsyncStream { tcp, tls } = &mut *self;
        let Some(tls) = tls else { return Pin::new(tcp).poll_write(context, bytes) };
        loop {
            if let Some(count) = tls.take(&mut Now(tcp), bytes)? {
                return Poll::Ready(Ok(count));
            }
            ready!(tcp.poll_write_ready(context))?;
        }
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.tls.is_none() {
            return Pin::new(&mut self.tcp).poll_write_vectored(context, slices);
        }
        let first = slices.iter().find(|slice| !slice.is_empty()).map_or(&[][..], |slice| slice);
        self.poll_write(context, first)
    }
    /// Answers come as a head and a body: both leave in one call and uncopied, unless they are encrypted.
    fn is_write_vectored(&self) -> bool {
        self.tls.is_none()
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let AsyncStream { tcp, tls } = &mut *self;
        if let Some(tls) = tls {
            while !tls.send(&mut Now(tcp))? {
                ready!(tcp.poll_write_ready(context))?;
            }
        }
        Pin::new(tcp).poll_flush(context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let AsyncStream { tcp, tls } = &mut *self;
        if let Some(tls) = tls {
            while !tls.end_writing(&mut Now(tcp))? {
                ready!(tcp.poll_write_ready(context))?;
            }
        }
        Pin::new(tcp).poll_shutdown(context)
    }
}

/// A socket that listens on `::` shows an IPv4 address as an IPv6 one. This returns it as it was.
pub fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    fn pair() -> (Stream, std::net::TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let other = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let tcp = listener.accept().unwrap().0;
        tcp.set_nonblocking(true).unwrap();
        (Stream::new(TcpStream::from_std(tcp), None), other)
    }

    /// Reads until something has arrived: it takes a moment, also within one machine.
    fn read(stream: &mut Stream, into: &mut [u8]) -> ReadOutcome {
        loop {
            match stream.read(into).unwrap() {
                ReadOutcome::Nothing => std::thread::yield_now(),
                outcome => return outcome,
            }
        }
    }

    #[test]
    fn a_stream_says_whether_there_may_be_more() {
        let ((mut stream, mut other), mut bytes) = (pair(), [0; 4]);
        assert_eq!(stream.read(&mut bytes).unwrap(), ReadOutcome::Nothing);
        assert!(!stream.is_readable());
        other.write_all(b"abcdef").unwrap();
        drop(other);
        assert_eq!((read(&mut stream, &mut bytes), &bytes), (ReadOutcome::Bytes(4), b"abcd"));
        assert!(stream.is_readable(), "it filled all the room there was");
        assert_eq!((read(&mut stream, &mut bytes), &bytes[..2]), (ReadOutcome::Bytes(2), &b"ef"[..]));
        assert!(!stream.is_readable());
        assert_eq!(read(&mut stream, &mut bytes), ReadOutcome::End);
    }

    #[test]
    fn an_end_that_comes_with_the_last_bytes_is_read_without_another_event() {
        let ((mut stream, mut other), mut bytes) = (pair(), [0; 4]);
        other.write_all(b"ab").unwrap();
        drop(other);
        stream.on_event(true);
        assert_eq!((read(&mut stream, &mut bytes), stream.is_readable()), (ReadOutcome::Bytes(2), true));
        assert_eq!((read(&mut stream, &mut bytes), stream.is_readable()), (ReadOutcome::End, false));
    }

    #[test]
    fn a_stream_goes_from_async_code_to_a_thread_with_what_was_not_read() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (stream, mut other) = pair();
        let mut stream = runtime.block_on(async {
            let (mut stream, mut bytes) = (AsyncStream::new(stream).unwrap(), [0; 3]);
            other.write_all(b"abcdef").unwrap();
            assert_eq!(stream.peek(&mut bytes).await.unwrap(), 3);
            stream.read_exact(&mut bytes).await.unwrap();
            assert_eq!(&bytes, b"abc");
            stream.write_all(b"answer").await.unwrap();
            stream.into_inner().unwrap()
        });
        let mut bytes = [0; 6];
        assert_eq!((read(&mut stream, &mut bytes), &bytes[..3]), (ReadOutcome::Bytes(3), &b"def"[..]));
        other.read_exact(&mut bytes).unwrap();
        assert_eq!(&bytes, b"answer");
    }
}
