//! A blocking connection to a Redis that pipelines commands. They only read, so it sends them again if it finds its socket closed.

use super::address::{Address, SILENT_MAX, Socket, is_closed};
use super::error_reply::{Cause, ErrorReply};
use bytes::Bytes;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Kvorum reads no more commands while its replies are not read, so it gets only as many at once as the sockets' buffers hold.
const KVORUM_SLICE_BYTES: usize = 64 << 10;
/// No line of a reply is longer, and no reply is nested deeper.
const LINE_BYTES_MAX: u64 = 64 << 10;
const DEPTH_MAX: u32 = 8;

/// A reply of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Nil,
    Integer(i64),
    /// A bulk string or a simple one.
    Text(Bytes),
    Error(ErrorReply),
    Array(Vec<Reply>),
}

impl Reply {
    /// Its bytes; none unless it is a text.
    pub fn text(&self) -> &[u8] {
        if let Reply::Text(text) = self { text } else { &[] }
    }
    /// The same as a string.
    pub fn string(&self) -> String {
        String::from_utf8_lossy(self.text()).into_owned()
    }
    /// The value of a line, in a reply to `INFO`.
    pub fn line(&self, name: &str) -> Option<&str> {
        let mut lines = self.text().split(|byte| *byte == b'\n').filter_map(|line| str::from_utf8(line).ok());
        lines.find_map(|line| line.trim_end().strip_prefix(name)?.strip_prefix(':'))
    }
    /// Whether it is an error with this cause.
    pub fn fails_as(&self, cause: Cause) -> bool {
        matches!(self, Reply::Error(error) if error.cause == cause)
    }
    /// Its items; none unless it is an array.
    pub fn items(&self) -> &[Reply] {
        if let Reply::Array(items) = self { items } else { &[] }
    }
    /// The value behind a name, in an array of pairs.
    pub fn field(&self, name: &str) -> Option<&Reply> {
        self.items()
            .as_chunks::<2>()
            .0
            .iter()
            .find(|pair| pair[0].text() == name.as_bytes())
            .map(|pair| &pair[1])
    }
    /// Why a key cannot be read, if this is not the reply that was expected. It is the same for all keys with that cause.
    pub fn refusal(&self) -> String {
        let Reply::Error(error) = self else { return "the source gives an unexpected reply".into() };
        match error.cause {
            Cause::Redirected { .. } => "its slot is being moved at the source".into(),
            Cause::WrongType => "it changed its type while it was read".into(),
            _ => format!("the source answers {error}"),
        }
    }
}

/// A connection that has logged in and selected its database.
pub struct Connection {
    pub address: Address,
    /// The reply to `INFO server`.
    pub info: Reply,
    /// How many sockets it has opened.
    pub socket_count: u64,
    /// `None` while it is closed.
    wire: Option<Wire>,
    out: Vec<u8>,
    /// Where each command in `out` ends.
    ends: Vec<usize>,
}

/// Writes a command in RESP.
pub fn write_command(
    out: &mut (impl Write + ?Sized),
    words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>,
) -> std::io::Result<()> {
    let mut words = words.into_iter();
    write!(out, "*{}\r\n", words.clone().count())?;
    words.try_for_each(|word| {
        write!(out, "${}\r\n", word.as_ref().len())?;
        out.write_all(word.as_ref())?;
        out.write_all(b"\r\n")
    })
}

/// Why a connection was not opened.
pub enum OpenError {
    /// The server refuses the login. It may take a connection without one.
    Login(String),
    /// Another login would not help.
    Other(String),
}

impl From<OpenError> for String {
    fn from((OpenError::Login(why) | OpenError::Other(why)): OpenError) -> String {
        why
    }
}

impl Connection {
    pub fn open(address: &Address) -> Result<Connection, OpenError> {
        let unreached = |error| OpenError::Other(address.first_failure(&error));
        let socket = address.connect().map_err(unreached)?;
        let wire = Some(Wire { socket: BufReader::with_capacity(64 << 10, socket), line: Vec::new() });
        let mut connection = Connection {
            address: address.clone(),
            info: Reply::Nil,
            socket_count: 1,
            wire,
            out: Vec::new(),
            ends: Vec::new(),
        };
        if !address.login.is_empty() {
            connection.push(std::iter::once(&b"AUTH"[..]).chain(address.login.iter().map(Vec::as_slice)));
        }
        connection.push(["PING"]);
        // A user may lack the right to PING. Another error of AUTH could repeat the password, so none is shown.
        match &connection.exchange().map_err(unreached)?[..] {
            [auth, _] if auth.fails_as(Cause::LoginNotNeeded) => {
                return Err(OpenError::Login(format!("the source {address} has no password: give none")));
            }
            [Reply::Error(_), _] => {
                return Err(OpenError::Login(format!(
                    "the source {address} refuses the user or the password"
                )));
            }
            [ping] if ping.fails_as(Cause::LoginNeeded) => {
                return Err(OpenError::Other(format!(
                    "the source {address} wants a password: give --source-password-file"
                )));
            }
            [.., Reply::Error(error)] if error.cause != Cause::Forbidden => {
                return Err(OpenError::Other(format!("the source {address} answers {error}")));
            }
            _ => {}
        }
        connection.push(["INFO", "server"]);
        if address.database > 0 {
            connection.push(["SELECT", &address.database.to_string()]);
        }
        let mut replies = connection.exchange().map_err(|error| OpenError::Other(address.failure(&error)))?;
        connection.info = replies.remove(0);
        match replies.pop() {
            Some(Reply::Error(why)) if !connection.is_sentinel() => Err(OpenError::Other(format!(
                "the source {address} refuses database {}: {why}",
                address.database
            ))),
            _ => Ok(connection),
        }
    }
    pub fn is_sentinel(&self) -> bool {
        self.info.line("redis_mode").or(self.info.line("server_mode")) == Some("sentinel")
    }
    /// What changes when the server restarts, if the user may see it.
    pub fn run_id(&self) -> Option<&str> {
        self.info.line("run_id").or(self.info.line("process_id"))
    }
    /// Closes the socket until the next command.
    pub fn close(&mut self) {
        self.wire = None;
    }
    /// The socket, for a use that must notice when it closes.
    pub fn into_wire(self) -> Wire {
        self.wire.expect("a connection that has just answered is open")
    }
    /// Adds a command to those that [`Connection::replies`] sends.
    pub fn push(&mut self, words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>) {
        // Writing to a Vec cannot fail.
        let _ = write_command(&mut self.out, words);
        self.ends.push(self.out.len());
    }
    /// Sends them, and returns a reply for each.
    pub fn replies(&mut self) -> Result<Vec<Reply>, String> {
        let was_open = self.wire.is_some();
        let closed = match self.exchange() {
            Err(error) if is_closed(&error) => was_open.then(|| self.address.failure(&error)),
            replies => return replies.map_err(|error| self.address.failure(&error)),
        };
        let new = Connection::open(&self.address).map_err(|why| closed.unwrap_or(why.into()))?;
        // A cursor means something else to another process.
        if new.run_id() != self.run_id() {
            return Err(format!("the source {} has restarted", self.address));
        }
        (self.wire, self.socket_count) = (new.wire, self.socket_count + 1);
        self.exchange().map_err(|error| self.address.failure(&error))
    }
    /// One attempt. After a failure the socket is closed, and the commands are kept.
    fn exchange(&mut self) -> io::Result<Vec<Reply>> {
        let mut wire = self.wire.take().ok_or(ErrorKind::BrokenPipe)?;
        let is_sliced = self.out.len() > KVORUM_SLICE_BYTES && self.info.line("kvorum_version").is_some();
        let slice_bytes = if is_sliced { KVORUM_SLICE_BYTES } else { usize::MAX };
        let (mut replies, mut sent) = (Vec::with_capacity(self.ends.len()), 0);
        for ends in self.ends.chunk_by(|end, next| end / slice_bytes == next / slice_bytes) {
            let end = ends[ends.len() - 1];
            replies.extend(wire.ask(&self.out[sent..end], ends.len())?);
            sent = end;
        }
        self.out.clear();
        self.ends.clear();
        self.wire = Some(wire);
        Ok(replies)
    }
    /// Sends one command.
    pub fn ask(
        &mut self,
        words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>,
    ) -> Result<Reply, String> {
        self.push(words);
        Ok(self.replies()?.pop().unwrap_or(Reply::Nil))
    }
}

/// A socket that speaks RESP2, and as much of RESP3 as tracking needs.
pub struct Wire {
    socket: BufReader<Box<dyn Socket>>,
    /// The first line of the latest reply, with its type and its end.
    line: Vec<u8>,
}

fn foreign() -> io::Error {
    io::Error::other("it does not speak the Redis protocol")
}

impl Wire {
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.socket.get_mut().write_all(bytes).and_then(|()| self.socket.get_mut().flush())
    }
    /// Sends `count` commands and reads their replies; again while the server is busy with a long script.
    fn ask(&mut self, commands: &[u8], count: usize) -> io::Result<Vec<Reply>> {
        let began = Instant::now();
        while began.elapsed() < SILENT_MAX {
            self.send(commands)?;
            let replies: Vec<Reply> = (0..count).map(|_| self.read(0)).collect::<Result<_, _>>()?;
            if !replies.iter().any(|reply| reply.fails_as(Cause::Busy)) {
                return Ok(replies);
            }
            std::thread::sleep(BUSY_PAUSE);
        }
        Err(ErrorKind::TimedOut.into())
    }
    /// Reads up to the next reply. Each key that is invalidated before it goes to `on_key`, and `None` stands for a flush.
    pub fn read_tracked(&mut self, mut on_key: impl FnMut(Option<Bytes>)) -> io::Result<Reply> {
        while self.read_line()? == b'>' {
            let (count, name) = (self.number()?, self.read(1)?);
            if name.text() != b"invalidate" {
                (1..count).try_for_each(|_| self.read(1).map(drop))?;
            } else if self.read_line()? == b'*' && self.number()? >= 0 {
                // One at a time, for a script may have changed millions.
                for _ in 0..self.number()? {
                    let Reply::Text(key) = self.read(1)? else { return Err(foreign()) };
                    on_key(Some(key));
                }
            } else {
                on_key(None);
            }
        }
        self.read_rest(0)
    }
    fn read(&mut self, depth: u32) -> io::Result<Reply> {
        self.read_line()?;
        self.read_rest(depth)
    }
    /// Returns the type of the reply.
    fn read_line(&mut self) -> io::Result<u8> {
        self.line.clear();
        let count = (&mut self.socket).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line)?;
        let [kind, .., b'\r', b'\n'] = self.line[..] else {
            let is_cut = (count as u64) < LINE_BYTES_MAX && self.line.last() != Some(&b'\n');
            return Err(if is_cut { ErrorKind::UnexpectedEof.into() } else { foreign() });
        };
        Ok(kind)
    }
    fn text(&self) -> &[u8] {
        &self.line[1..self.line.len() - 2]
    }
    fn number(&self) -> io::Result<i64> {
        str::from_utf8(self.text()).ok().and_then(|text| text.parse().ok()).ok_or_else(foreign)
    }
    fn read_rest(&mut self, depth: u32) -> io::Result<Reply> {
        Ok(match self.line[0] {
            b'+' => Reply::Text(Bytes::copy_from_slice(self.text())),
            b'-' => Reply::Error(ErrorReply::parse(self.text())),
            b':' => Reply::Integer(self.number()?),
            b'_' => Reply::Nil,
            b'$' | b'*' if self.number()? < 0 => Reply::Nil,
            b'$' => {
                let length = self.number()? as u64;
                let mut bytes = Vec::with_capacity(length.min(1 << 20) as usize);
                (&mut self.socket).take(length).read_to_end(&mut bytes)?;
                self.socket.read_exact(&mut [0; 2])?;
                Reply::Text(bytes.into())
            }
            kind @ (b'*' | b'%') if depth < DEPTH_MAX => {
                let count = self.number()?.saturating_mul(if kind == b'%' { 2 } else { 1 });
                Reply::Array((0..count).map(|_| self.read(depth + 1)).collect::<Result<_, _>>()?)
            }
            _ => return Err(foreign()),
        })
    }
}
