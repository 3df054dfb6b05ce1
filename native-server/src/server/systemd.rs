//! Tells systemd that the node has started or is stopping, for a unit with `Type=notify`. The protocol is one datagram to
//! the socket in `NOTIFY_SOCKET`: see sd_notify(3).
//!
//! A node has started when it has opened its data and serves its ports. That is less than `/readyz`: joining and refilling
//! depend on other machines and can take hours, and the boot of this machine must not wait for them.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// How long a full socket may delay the node.
const SEND_TIME: Duration = Duration::from_secs(5);

/// Sends a state such as `READY=1`. Does nothing without systemd.
pub fn notify(state: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) else { return };
    if let Err(error) = send(&socket, state) {
        tracing::warn!("{state} cannot be sent to NOTIFY_SOCKET {}: {error}", socket.display());
    }
}

fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_encoded_bytes() {
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIME))?;
    sender.send_to_addr(state.as_bytes(), &address).map(drop)
}
