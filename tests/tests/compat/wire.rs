//! A RESP client that keeps all types of both protocol versions apart, as client libraries do.

use crate::fit::{NULL_LIST, PUSH, SET};
use crate::tree::Tree;
use kvorum_tests::node::PATIENCE;
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};
use std::net::{SocketAddr, TcpStream};

/// One connection.
pub struct Wire {
    stream: BufReader<TcpStream>,
    /// The version of the protocol that it speaks.
    pub protocol: u8,
}

impl Wire {
    /// Connects, and asks for that version if it is not the one that a connection begins with.
    pub fn connect(address: SocketAddr, protocol: u8) -> Result<Wire> {
        let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let mut wire = Wire { stream: BufReader::new(stream), protocol: 2 };
        if protocol == 3 {
            wire.ask(&[vec![b"HELLO".into(), b"3".into()]])?;
        }
        Ok(wire)
    }
    /// Sends commands in one stretch.
    pub fn send_commands(&mut self, commands: &[Vec<Vec<u8>>]) -> Result<()> {
        let mut bytes = Vec::new();
        for args in commands {
            write!(bytes, "*{}\r\n", args.len())?;
            for arg in args {
                write!(bytes, "${}\r\n", arg.len())?;
                bytes.extend_from_slice(arg);
                bytes.extend_from_slice(b"\r\n");
            }
        }
        self.send(&bytes)
    }
    /// Sends commands in one stretch, and reads the reply to each.
    pub fn ask(&mut self, commands: &[Vec<Vec<u8>>]) -> Result<Vec<Tree>> {
        self.send_commands(commands)?;
        let mut replies = Vec::new();
        for args in commands {
            let reply = self.receive()?;
            let is = |at: usize, word: &[u8]| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
            let is_error = reply.text().is_some_and(|text| text.starts_with('-'));
            match () {
                _ if is_error => {}
                _ if is(0, b"reset") || (is(0, b"hello") && is(1, b"2")) => self.protocol = 2,
                _ if is(0, b"hello") && is(1, b"3") => self.protocol = 3,
                _ => {}
            }
            replies.push(reply);
        }
        Ok(replies)
    }
    /// Sends bytes as they are.
    pub fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.get_mut().write_all(bytes)
    }
    /// What else comes until the server closes the connection.
    pub fn receive_all(&mut self) -> Result<Vec<Tree>> {
        let mut replies = Vec::new();
        while !self.is_closed()? {
            replies.push(self.receive()?);
        }
        Ok(replies)
    }
    /// Waits until the server sends something or closes the connection.
    pub fn is_closed(&mut self) -> Result<bool> {
        match self.stream.fill_buf() {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(true),
            bytes => Ok(bytes?.is_empty()),
        }
    }
    /// The next reply. Of an error only its first word: sentences may change.
    pub fn receive(&mut self) -> Result<Tree> {
        let mut line = Vec::new();
        self.stream.read_until(b'\n', &mut line)?;
        let line = String::from_utf8_lossy(&line);
        let Some((kind, rest)) = line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1)) else {
            return Err(ErrorKind::UnexpectedEof.into());
        };
        let wrong = || Error::new(ErrorKind::InvalidData, line.clone().into_owned());
        let count = || rest.parse::<i64>().map_err(|_| wrong());
        Ok(match kind {
            "+" => Tree::Text(format!("+{rest}")),
            "-" => Tree::Text(format!("-{}", rest.split(' ').next().unwrap_or_default())),
            ":" => Tree::whole(count()?),
            "," => {
                // JSON has no infinity.
                let finite = rest.parse().ok().and_then(serde_json::Number::from_f64);
                finite.map_or_else(|| Tree::Text(format!(",{rest}")), Tree::Number)
            }
            "#" => Tree::Bool(rest == "t"),
            "_" => Tree::Null,
            "*" if count()? < 0 => Tree::Text(NULL_LIST.into()),
            "$" | "=" | "%" | "~" if count()? < 0 => Tree::Null,
            "$" | "=" => {
                let mut bytes = vec![0; count()? as usize + 2];
                self.stream.read_exact(&mut bytes)?;
                bytes.truncate(bytes.len() - 2);
                Tree::Text(text_of(bytes.strip_prefix(b"txt:").filter(|_| kind == "=").unwrap_or(&bytes)))
            }
            "*" => Tree::List(self.items(count()?)?),
            "~" => Tree::List([vec![Tree::Text(SET.into())], self.items(count()?)?].concat()),
            ">" => Tree::List([vec![Tree::Text(PUSH.into())], self.items(count()?)?].concat()),
            "%" => {
                let items = self.items(count()? * 2)?;
                let pairs = items.as_chunks::<2>().0.iter();
                Tree::Map(pairs.map(|pair| (name_of(&pair[0]), pair[1].clone())).collect())
            }
            _ => return Err(wrong()),
        })
    }
    fn items(&mut self, count: i64) -> Result<Vec<Tree>> {
        (0..count).map(|_| self.receive()).collect()
    }
}

fn name_of(tree: &Tree) -> String {
    tree.text().map_or_else(|| tree.print(usize::MAX), str::to_owned)
}

/// Bytes as text; those that are none as hexadecimal digits.
pub fn text_of(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => bytes.iter().fold("bytes ".into(), |text, byte| format!("{text}{byte:02x}")),
    }
}
