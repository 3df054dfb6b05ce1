//! Answers clients and health checks while the node starts and cannot serve yet.
//!
//! As in Redis, commands that need data get `-LOADING`, and others are answered as always. Over HTTP `/livez` succeeds
//! and `/readyz` does not. Clients that are still connected when the node serves go on with the same connection.

use crate::admin;
use crate::budget::SHARE_BYTES;
use crate::certificates::Certificates;
use crate::command::{ClientInfo, NodeFacts, NodeLoad, NodeSettings, Plan, Session, Verb, find, plan};
use crate::keepalive::keep_alive;
use crate::reactor::{Guest, silence};
use crate::resp::{Args, Limits, Parser, Replies, Step};
use crate::stream::{AsyncStream, Stream};
use kvorum_core::base::Micros;
use kvorum_core::ring::ClusterView;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Bytes taken from a client at once.
const SCRATCH_BYTES: usize = 16 << 10;
/// How long a command waits for the node before it is answered here. A short start is over by then, and nobody has noticed it;
/// in a long one clients that ask again at once are slowed down.
const PATIENCE: Duration = Duration::from_millis(250);
/// The same while a new cluster listens for an older one, which takes no longer.
const PATIENCE_NEWBORN: Duration = Duration::from_millis(1_500);
/// How long answers over HTTP may take to end once the node serves.
const HTTP_END: Duration = Duration::from_secs(1);

/// What a node that cannot serve yet is about.
pub const READING: &str = "reading its data";
/// As above.
pub const LISTENING: &str = "listening for members of an older cluster, before it begins a new one";

/// Answers on the ports of a node that does not serve yet, on a thread of its own.
pub struct Porch {
    /// Why the node is not ready; `None` ends the porch.
    reason: watch::Sender<Option<&'static str>>,
    guests: mpsc::Receiver<Came>,
}

/// Who waits for the node when it serves.
#[derive(Default)]
pub struct Came {
    /// Redis clients.
    pub guests: Vec<Guest>,
    /// Connections that ask over HTTP.
    pub http: Vec<Stream>,
}

impl Porch {
    /// Begins to answer, on copies of the sockets that the node will serve. `plain` is the one where clients are not encrypted.
    pub fn open(
        settings: NodeSettings,
        clients: &TcpListener,
        plain: Option<&TcpListener>,
        admin: &TcpListener,
        why: &'static str,
    ) -> Result<Porch, String> {
        let failed = |error: std::io::Error| format!("the ports cannot be answered: {error}");
        let (clients, admin) = (clients.try_clone().map_err(failed)?, admin.try_clone().map_err(failed)?);
        let plain = plain.map(TcpListener::try_clone).transpose().map_err(failed)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let ((reason, told), (leave, guests)) = (watch::channel(Some(why)), mpsc::channel());
        let serve = move || {
            runtime.block_on(async {
                let certificates = settings.certificates.clone();
                let http = tokio::spawn(admin::answer_early(admin, certificates.clone(), told.clone()));
                let settings = Arc::new(settings);
                let wait = async |listener, certificates| {
                    let came = wait_on_clients(settings.clone(), listener, certificates, told.clone()).await;
                    came.unwrap_or_else(|error| {
                        tracing::warn!("clients are not answered before the node is ready: {error}");
                        Vec::new()
                    })
                };
                let wait_on_plain = async {
                    match plain {
                        Some(plain) => wait(plain, Certificates::default()).await,
                        None => Vec::new(),
                    }
                };
                let (mut came, plain) = tokio::join!(wait(clients, certificates), wait_on_plain);
                came.extend(plain);
                let (http, answers) = http.await.ok().and_then(Result::ok).unzip();
                let _ = leave.send(Came { guests: came, http: http.unwrap_or_default() });
                if let Some(answers) = answers {
                    let _ = tokio::time::timeout(HTTP_END, answers).await;
                }
            });
        };
        std::thread::Builder::new().name("porch".into()).spawn(serve).map_err(failed)?;
        Ok(Porch { reason, guests })
    }
    /// Says from now on why the node is not ready.
    pub fn say(&self, why: &'static str) {
        self.reason.send_replace(Some(why));
    }
    /// The node serves now: hands over those who wait.
    pub fn end(self) -> Came {
        self.reason.send_replace(None);
        self.guests.recv().unwrap_or_default()
    }
}

async fn wait_on_clients(
    settings: Arc<NodeSettings>,
    listener: TcpListener,
    certificates: Certificates,
    mut told: watch::Receiver<Option<&'static str>>,
) -> std::io::Result<Vec<Guest>> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let (mut waiting, told_to_each) = (JoinSet::new(), told.clone());
    let mut guests = Vec::new();
    loop {
        tokio::select! {
            _ = told.wait_for(Option::is_none) => break,
            // The client has gone, or its task was told before this loop that the node serves.
            Some(ended) = waiting.join_next() => guests.extend(ended.ok().flatten()),
            came = listener.accept() => {
                let came = came.and_then(|(tcp, address)| Ok((AsyncStream::accepted(tcp, certificates.of_client()?), address)));
                match came {
                    Ok((stream, address)) if waiting.len() < settings.tuning.get().connections_max as usize => {
                        let id = COUNT.fetch_add(1, Ordering::Relaxed) + 1;
                        waiting.spawn(wait_on(stream, address, id, settings.clone(), told_to_each.clone()));
                    }
                    Ok((stream, _)) => {
                        let _ = stream.into_inner().and_then(|mut stream| stream.write(b"-ERR max number of clients reached\r\n"));
                    }
                    // No file descriptor is free, most often.
                    Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                }
            }
        }
    }
    drop(listener);
    guests.extend(waiting.join_all().await.into_iter().flatten());
    Ok(guests)
}

/// Answers one client until it goes or the node serves.
async fn wait_on(
    mut stream: AsyncStream,
    address: SocketAddr,
    id: u64,
    settings: Arc<NodeSettings>,
    mut told: watch::Receiver<Option<&'static str>>,
) -> Option<Guest> {
    keep_alive(&stream);
    let _ = stream.set_nodelay(true);
    let own = stream.local_addr().unwrap_or(address);
    let facts = Early { settings, info: Arc::new(ClientInfo::new(id, address, own, 0)) };
    let session = Session::new(facts.info.clone(), facts.settings.access.anonymous());
    let mut guest = Waiting { session, parser: Parser::default(), input: Vec::new() };
    let mut scratch = vec![0; SCRATCH_BYTES];
    let mut since = Micros(0);
    loop {
        let count = tokio::select! {
            biased;
            _ = told.wait_for(Option::is_none) => break,
            count = stream.read(&mut scratch) => count.ok().filter(|count| *count > 0)?,
        };
        since = Micros(facts.now_us());
        guest.input.extend_from_slice(&scratch[..count]);
        let is_newborn = *told.borrow() == Some(LISTENING);
        let patience = if is_newborn { PATIENCE_NEWBORN } else { PATIENCE };
        if tokio::time::timeout(patience, told.wait_for(Option::is_none)).await.is_ok() {
            break; // What has come is answered by the node itself.
        }
        let mut out = Vec::new();
        let next = guest.answer(&facts, &mut out);
        stream.write_all(&out).await.ok()?;
        match next {
            Next::Read if guest.input.len() < SHARE_BYTES => {}
            // The node reads the rest of a large command, within its budget.
            Next::Read | Next::Wait => drop(told.wait_for(Option::is_none).await),
            Next::Close => return None,
        }
    }
    let Waiting { session, parser, input } = guest;
    drop(facts);
    Some(Guest { stream: stream.into_inner().ok()?, session, parser, input, since })
}

/// How a connection goes on.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Read,
    /// The next command is a login that only the node can check. It waits, because clients do not repeat a login.
    Wait,
    Close,
}

/// A client that has been answered so far.
struct Waiting {
    session: Session,
    parser: Parser,
    /// The beginning of a command.
    input: Vec<u8>,
}

impl Waiting {
    /// Answers the whole commands in `input`.
    fn answer(&mut self, facts: &Early, out: &mut Vec<u8>) -> Next {
        let (mut at, mut next) = (0, Next::Read);
        while next == Next::Read && at < self.input.len() {
            let limits =
                if self.session.login().is_some() { Limits::default() } else { Limits::OF_STRANGERS };
            match self.parser.parse(&self.input[at..], &limits) {
                Step::More { consumed } => {
                    at += consumed;
                    break;
                }
                Step::Nothing { consumed } => at += consumed,
                Step::Command { consumed } => {
                    next = answer(self.parser.args(&self.input[at..]), &mut self.session, facts, out);
                    at += if next == Next::Wait { 0 } else { consumed };
                }
                Step::Oversize { consumed, .. } => {
                    at += consumed;
                    loading(&mut Replies::new(out, self.session.protocol));
                }
                Step::Malformed(why) => {
                    Replies::new(out, self.session.protocol).error("ERR", &why);
                    next = Next::Close;
                }
            }
        }
        self.input.drain(..at);
        next
    }
}

/// In the words of Redis, by which clients know that it is worth waiting.
fn loading(out: &mut Replies<'_>) {
    out.error("LOADING", "Redis is loading the dataset in memory");
}

fn answer(args: Args<'_>, session: &mut Session, facts: &Early, out: &mut Vec<u8>) -> Next {
    let (start, before) = (out.len(), session.reply_mode);
    let mut replies = Replies::new(out, session.protocol);
    let known = find(args.get(0));
    let needs_data = |spec: &crate::command::Spec| {
        // Whoever pings wants to know whether it can be used.
        spec.verb == Verb::Ping || !spec.has_flag("loading")
    };
    let planned = match known {
        Some(spec) if session.login().is_some() && needs_data(spec) => {
            loading(&mut replies);
            Plan::Answered
        }
        _ => {
            let now_ms =
                SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
            plan(args, session, facts, now_ms, &mut replies).1
        }
    };
    match planned {
        Plan::Ask { .. } | Plan::Run(_) => loading(&mut replies),
        Plan::Wait(_) => return Next::Wait,
        _ => {}
    }
    if silence(before, &mut session.reply_mode) {
        out.truncate(start);
    }
    if matches!(planned, Plan::AnsweredAndClose | Plan::HangUp) { Next::Close } else { Next::Read }
}

/// What commands may ask about a node that has not read its data.
struct Early {
    settings: Arc<NodeSettings>,
    info: Arc<ClientInfo>,
}

impl NodeFacts for Early {
    fn settings(&self) -> &NodeSettings {
        &self.settings
    }
    fn is_loading(&self) -> bool {
        true
    }
    fn view(&self) -> Option<&Arc<ClusterView>> {
        None
    }
    fn now_us(&self) -> u64 {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        now.map_or(0, |since| since.as_micros() as u64)
    }
    fn load(&self) -> NodeLoad {
        NodeLoad::default()
    }
    fn errors(&self) -> BTreeMap<String, u64> {
        BTreeMap::new()
    }
    fn clients(&self) -> Vec<Arc<ClientInfo>> {
        vec![self.info.clone()]
    }
    fn kill(&self, _: &ClientInfo) {}
    fn reset_stats(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Access;
    use crate::tuning::{Tunables, Tuning};
    use kvorum_core::message::Protocols;
    use std::time::Instant;

    fn settings(address: SocketAddr) -> NodeSettings {
        let tunables = Tunables {
            log: tracing::Level::INFO,
            connections_max: 1_000,
            request_time_ms: 900,
            slow_us: -1,
            slow_count_max: 0,
        };
        NodeSettings {
            name: "n1".into(),
            store: 0,
            listen: address.to_string(),
            admin: address.to_string(),
            admin_names: Vec::new(),
            listen_plain: None,
            peer: address.to_string(),
            data_dir: "d".into(),
            shard_count: 1,
            tuning: Tuning::new(tunables, 1_000).into(),
            slow_log: Arc::default(),
            away_max: None,
            memory_bytes: 0,
            budget: crate::budget::Budget::for_memory(0).into(),
            protocols: Protocols::ALL,
            access: Access::default(),
            certificates: Certificates::default(),
            since: Instant::now(),
        }
    }

    #[test]
    fn nobody_is_forgotten_when_the_node_begins_to_serve() {
        let bind = || TcpListener::bind("127.0.0.1:0").unwrap();
        for round in 0..30 {
            let (clients, admin) = (bind(), bind());
            let address = clients.local_addr().unwrap();
            clients.set_nonblocking(true).unwrap();
            admin.set_nonblocking(true).unwrap();
            let porch = Porch::open(settings(address), &clients, None, &admin, READING).unwrap();
            let asking: Vec<_> = (0..200).map(|_| std::net::TcpStream::connect(address).unwrap()).collect();
            std::thread::sleep(Duration::from_millis(round % 3 * 10));
            let guests = porch.end().guests.len();
            // Connections that were not accepted yet are still in the listener's queue.
            let queued = std::iter::from_fn(|| clients.accept().ok()).count();
            assert_eq!(guests + queued, asking.len(), "round {round}: {guests} were handed over");
        }
    }

    #[test]
    fn what_needs_no_data_is_answered_while_it_is_read_and_the_rest_is_loading() {
        let address = SocketAddr::from(([127, 0, 0, 1], 7379));
        let facts = Early {
            settings: settings(address).into(),
            info: Arc::new(ClientInfo::new(1, address, address, 0)),
        };
        let mut guest = Waiting {
            session: Session::new(facts.info.clone(), facts.settings.access.anonymous()),
            parser: Parser::default(),
            input: Vec::new(),
        };
        let mut says = |line: &str| {
            guest.input.extend_from_slice(line.as_bytes());
            let mut out = Vec::new();
            assert_eq!(guest.answer(&facts, &mut out), Next::Read);
            String::from_utf8(out).unwrap()
        };
        for line in ["PING\r\n", "GET k\r\n", "SET k v\r\n", "DBSIZE\r\n"] {
            assert_eq!(says(line), "-LOADING Redis is loading the dataset in memory\r\n", "{line}");
        }
        assert!(says("INFO persistence\r\n").contains("loading:1"));
        assert_eq!(says("CLIENT SETNAME early\r\n"), "+OK\r\n");
        // Half a command waits for the rest.
        assert_eq!((says("ECHO h").as_str(), says("i\r\n").as_str()), ("", "$2\r\nhi\r\n"));
        guest.input = b"AUTH ann pw\r\nECHO hi\r\n".to_vec();
        assert_eq!(guest.answer(&facts, &mut Vec::new()), Next::Wait);
        assert!(guest.input.starts_with(b"AUTH"), "the node is to read the login itself");
    }
}
