//! What the system knows of a connection beyond its bytes: how much the other side has not taken, and whether it has closed.
//!
//! A socket becomes writable again only when a third of its buffer is free, which may be a megabyte. So writes alone do not
//! tell a slow reader from one that has stopped.

use std::os::fd::{AsFd, AsRawFd};

/// Bytes that were written to a socket and that the other side has not acknowledged; 0 where the system does not say.
#[expect(unsafe_code, reason = "rustix has no function for it")]
pub fn unacknowledged_bytes(socket: impl AsFd) -> u64 {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the socket is open, and the call writes one `c_int`. If it fails, it writes nothing.
    unsafe { libc::ioctl(socket.as_fd().as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    u64::try_from(bytes).unwrap_or(0)
}

/// Whether the other side has closed its end, also if bytes before the end are still unread.
#[expect(unsafe_code, reason = "rustix has it only behind a feature that nothing else needs")]
pub fn has_hung_up(socket: impl AsFd) -> bool {
    #[cfg(target_os = "linux")]
    let events = libc::POLLRDHUP;
    #[cfg(not(target_os = "linux"))]
    let events = libc::POLLHUP;
    let mut asked = libc::pollfd { fd: socket.as_fd().as_raw_fd(), events, revents: 0 };
    // SAFETY: the call reads and writes one `pollfd`, and does not wait.
    unsafe { libc::poll(&raw mut asked, 1, 0) > 0 }
}

/// Makes a socket take little more than it can send at once, so that writes follow the pace of the reader.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix has no function for it")]
pub fn keep_little_unsent(socket: impl AsFd) {
    let (socket, bytes): (_, libc::c_int) = (socket.as_fd().as_raw_fd(), 128 << 10);
    let (value, length) = ((&raw const bytes).cast(), size_of_val(&bytes) as libc::socklen_t);
    // SAFETY: the socket is open, and the call reads one `c_int`. If it fails, nothing changes.
    unsafe { libc::setsockopt(socket, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, value, length) };
}

/// Other systems keep their default.
#[cfg(not(target_os = "linux"))]
pub fn keep_little_unsent(_: impl AsFd) {}
