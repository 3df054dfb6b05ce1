//! Looks for the members of an older cluster before a node begins a new one.
//!
//! The first node of a cluster is often started with the same command every time, `--bootstrap` included. If its disk
//! is empty one day, because it was lost or not mounted, the old cluster still runs and takes this node for a member:
//! the others try to connect about once a second. A new cluster in its place would tell clients that no key exists.
//! So the node listens for them. With `--bootstrap-with` it first asks each of its peers, which depends on no timing.

use crate::command::NodeSettings;
use crate::host::certificates::Certificates;
use crate::host::stream::{ReadOutcome, Stream};
use kvorum_core::control::FirstStart;
use kvorum_core::message::{Frame, Hello, Protocols, split_frame};
use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::time::{Duration, Instant};

/// Longer than the pause between two tries of a member, and than the system's first pause before it repeats one.
const LISTEN_TIME: Duration = Duration::from_millis(1_100);
/// How often sockets are looked at.
const PAUSE: Duration = Duration::from_millis(5);
/// No hello is longer.
const HELLO_BYTES_MAX: usize = 4 << 10;
/// A peer that takes longer to answer is asked again in the next round.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Between two rounds of questions.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// Asks the peers until one is a member, and returns its address. `None` if all have answered that they are empty.
pub fn find_member<'a>(peers: &'a [String], me: &NodeSettings) -> Option<&'a String> {
    let mut logged = Vec::new();
    loop {
        let answers: Vec<_> = peers.iter().map(|peer| ask(peer, me)).collect();
        let hellos: Vec<_> = answers.iter().map(|answer| answer.as_ref().ok()).collect();
        let unknown = match FirstStart::judge(&hellos) {
            FirstStart::Bootstrap => {
                tracing::info!("all nodes of --bootstrap-with are empty, so this node begins a cluster");
                return None;
            }
            FirstStart::Join(index) => {
                tracing::info!("{} is a member of a cluster, so this node joins it", peers[index]);
                return Some(&peers[index]);
            }
            FirstStart::Wait(unknown) => unknown,
        };
        let reason = |index: usize| match &answers[index] {
            Ok(hello) => format!("{} ({} answers at another address too)", peers[index], hello.name),
            Err(error) => format!("{} ({error})", peers[index]),
        };
        let reasons: Vec<String> = unknown.into_iter().map(reason).collect();
        if reasons != logged {
            tracing::warn!(
                "no cluster is begun before all nodes of --bootstrap-with have answered: waiting for {}",
                reasons.join(", ")
            );
            logged = reasons;
        }
        std::thread::sleep(ASK_AGAIN);
    }
}

/// Returns the hello from the first address of a peer that answers.
fn ask(peer: &str, me: &NodeSettings) -> io::Result<Hello> {
    let mut answer = Err(io::Error::other("the name has no address"));
    for address in peer.to_socket_addrs()? {
        answer = answer.or_else(|_| exchange_hellos(address, me));
    }
    answer
}

fn exchange_hellos(address: SocketAddr, me: &NodeSettings) -> io::Result<Hello> {
    let hello = Hello {
        protocols: Protocols::ALL,
        lineage: 0,
        member: None,
        name: me.name.clone(),
        store: me.store(),
    };
    let (mut unsent, mut received) = (Vec::new(), Vec::new());
    Frame::encode(&mut unsent, 0, |bytes| hello.encode(bytes));
    let mut stream = Stream::connect(address, me.certificates.to_node()?)?;
    let until = Instant::now() + ANSWER_MAX;
    while Instant::now() < until {
        if unsent.is_empty() {
            let goes_on = read(&mut stream, &mut received);
            let foreign = || io::Error::other("it is no peer port");
            if let Some((frame, _)) = split_frame(&received).map_err(|_| foreign())? {
                stream.say_goodbye();
                return Hello::decode(frame.payload).map_err(|_| foreign());
            }
            if !goes_on {
                return Err(io::Error::other("it has closed the connection: see its log"));
            }
        } else if stream.is_connected()? {
            let count = stream.write(&unsent)?;
            unsent.drain(..count);
        }
        std::thread::sleep(PAUSE);
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Returns the hello of a cluster member that connects to this node within a moment. Joining nodes are ignored; they retry.
pub fn listen_for_members(listener: &TcpListener, certificates: &Certificates) -> Option<Hello> {
    let until = Instant::now() + LISTEN_TIME;
    let mut connections: Vec<(Stream, Vec<u8>)> = Vec::new();
    while Instant::now() < until {
        while let Ok((stream, _)) = listener.accept() {
            if let (Ok(()), Ok(tls)) = (stream.set_nonblocking(true), certificates.of_node()) {
                connections.push((Stream::new(mio::net::TcpStream::from_std(stream), tls), Vec::new()));
            }
        }
        let mut member = None;
        connections.retain_mut(|(stream, bytes)| {
            let goes_on = read(stream, bytes);
            let hello = match split_frame(bytes) {
                Ok(Some((frame, _))) => Hello::decode(frame.payload).ok(),
                Ok(None) => return goes_on,
                Err(_) => None,
            };
            member = member.take().or(hello.filter(|hello| hello.lineage != 0));
            false
        });
        if member.is_some() {
            return member;
        }
        std::thread::sleep(PAUSE);
    }
    None
}

/// Reads what has arrived. False if no more will come, or it is too much for a hello.
fn read(stream: &mut Stream, bytes: &mut Vec<u8>) -> bool {
    let mut scratch = [0; 1 << 10];
    while bytes.len() < HELLO_BYTES_MAX {
        match stream.read(&mut scratch) {
            Ok(ReadOutcome::Bytes(count)) => bytes.extend_from_slice(&scratch[..count]),
            Ok(ReadOutcome::Nothing) => return true,
            Ok(ReadOutcome::End) | Err(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::TcpStream;

    fn listen_to(hello: Option<u64>) -> Option<Hello> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        match hello {
            None => stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap(),
            Some(lineage) => {
                let hello =
                    Hello { protocols: Protocols::ALL, lineage, member: None, name: "b".into(), store: 2 };
                let mut bytes = Vec::new();
                Frame::encode(&mut bytes, 0, |bytes| hello.encode(bytes));
                let (start, rest) = bytes.split_at(7);
                stream.write_all(start).unwrap();
                stream.write_all(rest).unwrap();
            }
        }
        listen_for_members(&listener, &Certificates::default())
    }

    #[test]
    fn members_are_heard_and_newcomers_and_strangers_are_not() {
        assert_eq!(listen_to(Some(7)).map(|hello| (hello.name, hello.lineage)), Some(("b".into(), 7)));
        assert_eq!(listen_to(Some(0)), None);
        assert_eq!(listen_to(None), None);
    }
}
