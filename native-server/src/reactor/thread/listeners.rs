//! The listening sockets. Thread 0 accepts for all, and hands the connections to the threads in turns.
//!
//! This part owns the sockets and its retry timer. It changes nothing else, except that it sends mail.

use crate::host::stream::Stream;
use crate::reactor::context::Context;
use crate::reactor::node::{Mail, Port, Source};
use kvorum_core::base::Micros;
use mio::net::TcpListener;
use mio::{Interest, Registry};
use std::io::{self, ErrorKind};
use std::net;

/// The wait after a failed accept, most often for a free file descriptor.
const RETRY_AFTER: Micros = Micros::from_millis(100);

/// The sockets that a thread accepts from. The default has none.
#[derive(Default)]
pub struct Listeners {
    /// By [`Port`].
    sockets: [Option<TcpListener>; Port::ALL.len()],
    next_thread: usize,
    /// Set after a failed accept, because no further event reports the connections that still wait.
    retry_at: Option<Micros>,
}

impl Listeners {
    /// Registers the ports for clients.
    pub fn of_clients(
        registry: &Registry,
        sockets: impl IntoIterator<Item = (Port, net::TcpListener)>,
    ) -> io::Result<Listeners> {
        let mut listeners = Listeners::default();
        sockets.into_iter().try_for_each(|(port, socket)| listeners.add(registry, port, socket))?;
        Ok(listeners)
    }

    pub(super) fn add(
        &mut self,
        registry: &Registry,
        port: Port,
        socket: net::TcpListener,
    ) -> io::Result<()> {
        let socket = self.sockets[port as usize].insert(TcpListener::from_std(socket));
        registry.register(socket, Source::Listener(port).token(), Interest::READABLE)
    }

    /// Accepts connections until one is for this thread, and returns that one. Call it until it returns `None`.
    pub(super) fn accept(&mut self, cx: &mut Context<'_>, port: Port) -> Option<Mail> {
        let socket = self.sockets[port as usize].as_ref()?;
        let certificates = &cx.shared.settings.certificates;
        let who = if port == Port::Peers { "peer" } else { "client" };
        loop {
            let (tcp, address) = match socket.accept() {
                Ok(accepted) => accepted,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                Err(error) => {
                    let now = cx.shared.clock.now().mono;
                    self.retry_at = Some(now + RETRY_AFTER);
                    cx.notices.not_accepted(now, &format!("a {who}"), &error);
                    return None;
                }
            };
            let tls = match port {
                Port::Clients | Port::Sentinel | Port::Master | Port::Replica => certificates.of_client(),
                Port::Plain => Ok(None),
                Port::Peers => certificates.of_node(),
            };
            let mail = match tls {
                Ok(tls) if port == Port::Peers => Mail::Peer(Stream::new(tcp, tls), address),
                Ok(tls) => Mail::Client(port, Stream::new(tcp, tls), address, cx.polls.pause()),
                Err(error) => {
                    tracing::warn!("{who} {address} refused: {error}");
                    continue;
                }
            };
            let thread = self.next_thread;
            self.next_thread = (thread + 1) % cx.shared.mailboxes.len();
            if thread == cx.thread {
                return Some(mail);
            }
            cx.shared.mailboxes[thread].send(mail);
        }
    }

    /// Closes the ports for clients that cannot be redirected, so that those try another node.
    pub(super) fn close_ordinary(&mut self) {
        for port in [Port::Clients, Port::Plain, Port::Sentinel] {
            self.sockets[port as usize] = None;
        }
    }

    pub(super) fn retry_at(&self) -> Option<Micros> {
        self.retry_at
    }

    /// Whether it is time to accept again on all ports.
    pub(super) fn take_retry(&mut self, now: Micros) -> bool {
        self.retry_at.take_if(|at| *at <= now).is_some()
    }
}
