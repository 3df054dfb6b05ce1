//! TCP keepalive and timeouts. They find connections whose other end has gone without closing them, for example after a
//! power cut.

use rustix::net::sockopt;
use std::os::fd::AsFd;
use std::time::Duration;

/// A connection that is silent for so long is asked whether anybody is there; `CONFIG GET tcp-keepalive` says it.
pub const KEEPALIVE_SECONDS: u64 = 300;
/// Questions without an answer after which a connection is over, and the time between them. As in Redis.
const PROBE_COUNT: u32 = 3;
const PROBE_EVERY: Duration = Duration::from_secs(KEEPALIVE_SECONDS / 3);

/// A link that carries messages all the time is over when none has arrived for so long.
const PEER_SILENCE_MS: u32 = 5_000;

/// Has the system give up a link whose other end takes in nothing. After a cut it would send again less and less often, up to
/// two minutes apart, and the mended network would go unnoticed for as long.
pub fn give_up_soon(socket: impl AsFd) {
    #[cfg(target_os = "linux")]
    if let Err(error) = sockopt::set_tcp_user_timeout(&socket, PEER_SILENCE_MS) {
        tracing::debug!("a link waits as long as the system likes: {error}");
    }
    #[cfg(not(target_os = "linux"))]
    let _ = (socket, PEER_SILENCE_MS);
}

/// Has the system look after a connection: without it one whose other end lost power keeps its place for ever.
pub fn keep_alive(socket: impl AsFd) {
    let set = || {
        sockopt::set_socket_keepalive(&socket, true)?;
        sockopt::set_tcp_keepidle(&socket, Duration::from_secs(KEEPALIVE_SECONDS))?;
        sockopt::set_tcp_keepintvl(&socket, PROBE_EVERY)?;
        sockopt::set_tcp_keepcnt(&socket, PROBE_COUNT)
    };
    // A socket that is closed already needs none.
    if let Err(error) = set() {
        tracing::debug!("a connection goes without keepalive: {error}");
    }
}
