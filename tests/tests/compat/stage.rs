//! Carries out a conversation: starts nodes, sends requests, runs commands and calls the npm package.

use crate::conversation::{Answer, Said, fill};
use crate::fit::Names;
use crate::tree::Tree;
use crate::wire::{Wire, text_of};
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, binary, free_address};
use kvorum_tests::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use tempfile::TempDir;

type Outcome = Result<Answer, String>;
/// Environment variables: names and values.
type Variables<'a> = [(&'a str, &'a str)];

/// Where one conversation takes place.
pub struct Stage {
    dir: TempDir,
    /// Beside the conversation's file: data that it names.
    beside: PathBuf,
    protocol: u8,
    nodes: Vec<Node>,
    /// Who is asked.
    at: usize,
    /// Connections to that node: the usual one, `second` and `third`.
    wires: [Option<Wire>; 3],
    javascript: Option<JavaScript>,
    background: Option<Ended>,
    /// What is known by name.
    pub names: Names,
}

fn said(said: Vec<Said>) -> Outcome {
    Ok(Answer { said, ..Answer::default() })
}

fn told(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Three free addresses with ports in a row, as a node of `kvorum demo` takes them.
fn adjacent_addresses() -> [SocketAddr; 3] {
    loop {
        let addresses = [(); 3].map(|()| free_address());
        if addresses.windows(2).all(|pair| pair[0].port() + 1 == pair[1].port()) {
            return addresses;
        }
    }
}

impl Stage {
    /// An empty one, with a protocol for RESP.
    pub fn new(conversation: &Path, protocol: u8) -> Stage {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let mut names = Names::from([("dir".into(), dir.path().display().to_string())]);
        let free = adjacent_addresses();
        names.extend((1..).zip(free).map(|(number, address)| (format!("free{number}"), address.to_string())));
        names.insert("free1.port".into(), free[0].port().to_string());
        let beside = conversation.parent().expect("a file lies in a folder").to_path_buf();
        Stage {
            dir,
            beside,
            protocol,
            nodes: vec![],
            at: 0,
            wires: Default::default(),
            javascript: None,
            background: None,
            names,
        }
    }
    /// Does one step: commands of RESP go out together, all else line by line.
    pub fn perform(&mut self, asked: &[String]) -> Outcome {
        if asked.iter().all(|line| line.starts_with("js ") || line.starts_with(' ')) {
            let code = fill(&asked.join("\n").replacen("js ", "", 1), &self.names);
            return self.javascript()?.run(&code);
        }
        let mut whole = Answer::default();
        let mut add = |answer: Answer| {
            whole.said.extend(answer.said);
            whole.asides.extend(answer.asides);
            whole.is_flat |= answer.is_flat;
        };
        let mut commands = Vec::new();
        for line in asked {
            let args = words(&fill(line, &self.names));
            if line.starts_with(|c: char| c.is_ascii_uppercase()) {
                commands.push(args);
                continue;
            }
            if !commands.is_empty() {
                add(self.ask(0, &std::mem::take(&mut commands))?);
            }
            add(self.line(&args).map_err(|why| format!("{line}: {why}"))?);
        }
        if !commands.is_empty() {
            add(self.ask(0, &commands)?);
        }
        Ok(whole)
    }
    fn line(&mut self, args: &[Vec<u8>]) -> Outcome {
        let texts: Vec<String> = args.iter().map(|arg| text_of(arg)).collect();
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        match &texts[..] {
            ["env", rest @ ..] => {
                let variables: Vec<_> = rest.iter().map_while(|word| word.split_once('=')).collect();
                self.process(&rest[variables.len()..], &variables)
            }
            ["kvorum", args @ .., "&"] => {
                self.background = Some(Ended(self.kvorum(args).stdin(Stdio::null()).spawn().map_err(told)?));
                Ok(Answer::default())
            }
            ["interrupt"] => self.interrupt(),
            ["server" | "launch" | "kvorum", ..] => self.process(&texts, &[]),
            ["on", name] => {
                self.at = self.place(name)?;
                self.wires = Default::default();
                Ok(Answer::default())
            }
            ["stop", name, signal @ ..] => {
                let at = self.place(name)?;
                self.wires = Default::default();
                let node = &mut self.nodes[at];
                if signal == ["INT"] {
                    node.signal(Signal::INT);
                    return said(vec![end_of(node)]);
                }
                said(vec![exit_of(node.terminate().0)])
            }
            ["ended", name] => {
                let at = self.place(name)?;
                said(vec![end_of(&mut self.nodes[at])])
            }
            ["reload", name] => {
                self.nodes[self.place(name)?].signal(Signal::HUP);
                Ok(Answer::default())
            }
            ["connect", address] => {
                let address = address.parse().map_err(told)?;
                self.wires[0] = Some(Wire::connect(address, self.protocol).map_err(told)?);
                Ok(Answer::default())
            }
            ["kill", name] => {
                let at = self.place(name)?;
                self.nodes[at].kill();
                self.wires = Default::default();
                Ok(Answer::default())
            }
            ["second", ..] => self.aside(1, &args[1..]),
            ["third", ..] => self.aside(2, &args[1..]),
            ["scan", ..] => self.scan(&args[1..]),
            ["json", ..] => {
                let answer = self.ask(0, &[args[1..].to_vec()])?;
                let [Said::Value(Tree::Text(text))] = &answer.said[..] else { return Ok(answer) };
                said(vec![Said::Value(Tree::parse(text).ok_or("the reply is no JSON")?)])
            }
            ["raw", _] => {
                let mut wire = Wire::connect(self.nodes[self.at].listen, 2).map_err(told)?;
                wire.send(&args[1]).map_err(told)?;
                let replies = wire.receive_all().map_err(told)?;
                let end = Said::Word("closed".into());
                said(replies.into_iter().map(said_of).chain([end]).collect())
            }
            ["http", method, path, ..] => self.http(method, path, &args[3..]),
            ["pages", path] => self.pages(path),
            ["write", name, _] => {
                std::fs::write(self.dir.path().join(name), &args[2]).map_err(told)?;
                Ok(Answer::default())
            }
            ["read", name] => {
                let bytes = std::fs::read(self.dir.path().join(name)).map_err(told)?;
                said(parts_of(&text_of(&bytes)))
            }
            ["copy", name] => {
                std::fs::copy(self.beside.join(name), self.dir.path().join(name)).map_err(told)?;
                Ok(Answer::default())
            }
            ["unpack", name] => {
                let status = Command::new("tar")
                    .arg("-xzf")
                    .arg(self.beside.join(name))
                    .current_dir(self.dir.path())
                    .status();
                if status.map_err(told)?.success() { Ok(Answer::default()) } else { Err("tar failed".into()) }
            }
            _ => Err("tests/compat/README.md knows no such line".into()),
        }
    }
    fn place(&self, name: &str) -> Result<usize, String> {
        self.nodes.iter().position(|node| node.name == name).ok_or_else(|| format!("there is no node {name}"))
    }
    /// Does a line that starts the binary.
    fn process(&mut self, words: &[&str], variables: &Variables<'_>) -> Outcome {
        match words {
            ["kvorum", args @ ..] => return self.command(args, variables),
            ["server", name, flags @ ..] => _ = self.launch(name, flags, variables).wait_ready(),
            ["launch", name, flags @ ..] => _ = self.launch(name, flags, variables),
            _ => return Err("it is `kvorum WORD…`, `server NAME FLAG…` or `launch NAME FLAG…`".into()),
        }
        Ok(Answer::default())
    }
    /// Starts a node, for the first time or again.
    fn launch(&mut self, name: &str, flags: &[&str], variables: &Variables<'_>) -> &mut Node {
        let at = self.place(name).unwrap_or_else(|_| {
            let mut node = Node::new(self.dir.path(), name, &[]);
            (node.listen, node.admin, node.peer) = (free_address(), free_address(), free_address());
            for (port, address) in [("listen", node.listen), ("admin", node.admin), ("peer", node.peer)] {
                self.names.insert(format!("{name}.{port}"), address.to_string());
            }
            self.nodes.push(node);
            self.nodes.len() - 1
        });
        let node = &mut self.nodes[at];
        // A node wants names that live for ever, and a conversation has only a few.
        let kept = |(name, value): &(&str, &str)| (&*name.to_string().leak(), value.to_string());
        node.variables = variables.iter().map(kept).collect();
        node.spawn(flags);
        node
    }
    fn wire(&mut self, place: usize) -> Result<&mut Wire, String> {
        let node = self.nodes.get(self.at).ok_or("no node runs")?;
        Ok(match &mut self.wires[place] {
            Some(wire) => wire,
            none => none.insert(Wire::connect(node.listen, self.protocol).map_err(told)?),
        })
    }
    /// Does a line for another connection than the usual one. Those can block and subscribe.
    fn aside(&mut self, place: usize, args: &[Vec<u8>]) -> Outcome {
        let wire = self.wire(place)?;
        match args {
            [word, command @ ..] if word == b"sends" => {
                wire.send_commands(&[command.to_vec()]).map_err(told)?;
                Ok(Answer::default())
            }
            [word] if word == b"receives" => {
                if wire.is_closed().map_err(told)? {
                    self.wires[place] = None;
                    return said(vec![Said::Word("closed".into())]);
                }
                let said = vec![said_of(wire.receive().map_err(told)?)];
                Ok(Answer { said, is_flat: wire.protocol == 2, ..Answer::default() })
            }
            _ => self.ask(place, &[args.to_vec()]),
        }
    }
    fn ask(&mut self, place: usize, commands: &[Vec<Vec<u8>>]) -> Outcome {
        let wire = self.wire(place)?;
        let replies = wire.ask(commands).map_err(told)?;
        let is_flat = wire.protocol == 2;
        Ok(Answer { said: replies.into_iter().map(said_of).collect(), is_flat, ..Answer::default() })
    }
    /// All keys that `SCAN` lists with these options, as programs collect them.
    fn scan(&mut self, options: &[Vec<u8>]) -> Outcome {
        let (mut cursor, mut keys) = ("0".to_owned(), BTreeSet::new());
        loop {
            let command = [&[b"SCAN".to_vec(), cursor.into_bytes()], options].concat();
            let answer = self.ask(0, &[command])?;
            let [Said::Value(Tree::List(page))] = &answer.said[..] else { return Ok(answer) };
            let [Tree::Text(next), Tree::List(found)] = &page[..] else { return Ok(answer) };
            keys.extend(found.iter().filter_map(Tree::text).map(String::from));
            if next == "0" {
                let keys = keys.into_iter().map(Tree::Text).collect();
                return said(vec![Said::Value(Tree::List(keys))]);
            }
            cursor = next.clone();
        }
    }
    fn http(&mut self, method: &str, path: &str, rest: &[Vec<u8>]) -> Outcome {
        let admin = self.nodes.get(self.at).ok_or("no node runs")?.admin;
        let (mut headers, mut body) = (vec![("Host".to_owned(), admin.to_string())], Vec::new());
        let mut rest = rest.iter();
        while let Some(arg) = rest.next() {
            if arg == b"-H" {
                let header = text_of(rest.next().ok_or("-H wants a header")?);
                let (name, value) = header.split_once(": ").ok_or("a header is `Name: value`")?;
                headers.retain(|(known, _)| known != name);
                headers.push((name.into(), value.into()));
            } else {
                body = arg.clone();
            }
        }
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let answer = http::request(admin, method, path, &headers, &body).map_err(told)?;
        let asides: Vec<String> =
            answer.head.lines().skip(1).filter(|line| !line.is_empty()).map(lower_name).collect();
        let kind = asides.iter().find_map(|line| line.strip_prefix("content-type: ")).unwrap_or_default();
        let kind = kind.split(';').next().unwrap_or_default();
        let mut parts = vec![Said::Word(format!("HTTP {} {kind}", answer.status).trim_end().into())];
        if kind == "application/json" {
            parts.extend(Tree::parse(&answer.text()).map(Said::Value));
        } else if !answer.body.is_empty() {
            parts.push(Said::Value(Tree::Text(text_of(&answer.body))));
        }
        Ok(Answer { said: parts, asides, is_flat: false })
    }
    /// All that `/scan` lists, page by page, as programs collect it.
    fn pages(&mut self, path: &str) -> Outcome {
        let (mut cursor, mut whole) = ("0".to_owned(), String::new());
        loop {
            let answer = self.http("GET", &format!("{path}&cursor={cursor}"), &[])?;
            if let [_, Said::Value(Tree::Text(page))] = &answer.said[..] {
                whole.push_str(page);
            }
            let next = answer.asides.iter().find_map(|line| line.strip_prefix("x-kvorum-cursor: "));
            match next {
                Some("0") => return said(vec![Said::Value(Tree::Text(whole))]),
                Some(next) => cursor = next.into(),
                None => return Ok(answer),
            }
        }
    }

    /// Prepares a run of the binary in the folder of the conversation.
    fn kvorum(&self, args: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(args).current_dir(self.dir.path());
        // Any of these would be read as a setting, and `config check` refuses those that are none, such as KVORUM_BIN.
        let inherited = std::env::vars_os().map(|(name, _)| name);
        for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"KVORUM_")) {
            command.env_remove(name);
        }
        if let Some(node) = self.nodes.get(self.at) {
            command.env("KVORUM_ADMIN", node.url());
        }
        command
    }

    /// Sends SIGINT to the command in the background, and waits for its end.
    fn interrupt(&mut self) -> Outcome {
        let mut child = self.background.take().ok_or("no command runs in the background")?;
        kill_process(Pid::from_child(&child.0), Signal::INT).map_err(told)?;
        said(vec![exit_of(child.wait("the command in the background ends"))])
    }

    /// Runs the binary to its end.
    fn command(&mut self, args: &[&str], variables: &Variables<'_>) -> Outcome {
        let file = |name: &str| self.dir.path().join(name);
        let (args, input, output) = match args {
            [args @ .., "<<<", text] => (args, text.as_bytes().to_vec(), None),
            [args @ .., "<", name] => (args, std::fs::read(file(name)).map_err(told)?, None),
            [args @ .., ">", name] => (args, Vec::new(), Some(*name)),
            _ => (args, Vec::new(), None),
        };
        std::fs::write(file("stdin"), input).map_err(told)?;
        let mut command = self.kvorum(args);
        command.envs(variables.iter().copied());
        command.stdin(File::open(file("stdin")).map_err(told)?);
        command.stdout(File::create(file(output.unwrap_or("stdout"))).map_err(told)?);
        command.stderr(File::create(file("stderr")).map_err(told)?);
        let status = Ended(command.spawn().map_err(told)?).wait(&format!("kvorum {args:?} ends"));
        let text = |name: &str| std::fs::read(file(name)).map(|bytes| text_of(&bytes)).map_err(told);
        let asides = text("stderr")?.lines().map(String::from).collect();
        let printed = if output.is_some() { Vec::new() } else { parts_of(&text("stdout")?) };
        Ok(Answer { said: [vec![exit_of(status)], printed].concat(), asides, is_flat: false })
    }
    fn javascript(&mut self) -> Result<&mut JavaScript, String> {
        if self.javascript.is_none() {
            self.javascript = Some(JavaScript::start(self.dir.path())?);
        }
        self.javascript.as_mut().ok_or_else(|| "Node does not run".into())
    }
}

fn exit_of(status: ExitStatus) -> Said {
    Said::Word(format!("exit {}", status.code().unwrap_or(-1)))
}

/// Waits until a node has ended by itself.
fn end_of(node: &mut Node) -> Said {
    let what = format!("{} ends", node.name);
    let (status, _) = until(PATIENCE, &what, || node.exit_status().ok_or_else(|| "it still runs".into()));
    // It can be started again only once its process is forgotten.
    node.kill();
    exit_of(status)
}

/// A process that does not outlive whoever waits for it.
struct Ended(Child);

impl Ended {
    fn wait(&mut self, what: &str) -> ExitStatus {
        until(3 * PATIENCE, what, || self.0.try_wait().ok().flatten().ok_or_else(|| "it still runs".into())).0
    }
}

impl Drop for Ended {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The npm package in Node, which runs code line by line.
struct JavaScript {
    child: Ended,
    answers: BufReader<std::process::ChildStdout>,
}

impl JavaScript {
    fn start(dir: &Path) -> Result<JavaScript, String> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests lie in the project");
        let package = root.join("wasm/npm");
        if !package.join("dist/kvorum.wasm").is_file() {
            return Err("the npm package is not built: `make dev` first".into());
        }
        // As if it had been installed, so that it is found by its name.
        std::fs::create_dir_all(dir.join("node_modules")).map_err(told)?;
        std::os::unix::fs::symlink(&package, dir.join("node_modules/kvorum")).map_err(told)?;
        std::fs::copy(root.join("tests/compat/npm/run.mjs"), dir.join("run.mjs")).map_err(told)?;
        let mut command = Command::new("node");
        command.arg("run.mjs").current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = Ended(command.spawn().map_err(|error| format!("node: {error}"))?);
        let answers = BufReader::new(child.0.stdout.take().expect("its output is piped"));
        Ok(JavaScript { child, answers })
    }
    fn run(&mut self, code: &str) -> Outcome {
        let stdin = self.child.0.stdin.as_mut().expect("its input is piped");
        writeln!(stdin, "{}", serde_json::to_string(code).expect("text is JSON")).map_err(told)?;
        let mut line = String::new();
        self.answers.read_line(&mut line).map_err(told)?;
        let value = Tree::parse(&line).ok_or_else(|| format!("Node has ended: {line}"))?;
        said(vec![match value {
            Tree::Text(text) if text == "undefined" => Said::Word(text),
            value => Said::Value(value),
        }])
    }
}

/// A reply as the files have it: simple strings and errors as they are sent.
fn said_of(reply: Tree) -> Said {
    match reply {
        Tree::Text(text) if text.starts_with(['+', '-']) && text.len() > 2 => Said::Word(text),
        reply => Said::Value(reply),
    }
}

/// Text as what of it is no JSON, and its lines of JSON: one by itself, several as a list.
fn parts_of(text: &str) -> Vec<Said> {
    let (mut values, mut plain) = (Vec::new(), String::new());
    for line in text.split_inclusive('\n') {
        match Tree::parse(line).filter(|tree| matches!(tree, Tree::Map(_) | Tree::List(_))) {
            Some(tree) => values.push(tree),
            None => plain.push_str(line),
        }
    }
    let plain = (!plain.is_empty()).then_some(Tree::Text(plain));
    let value = if values.len() > 1 { Some(Tree::List(values)) } else { values.pop() };
    plain.into_iter().chain(value).map(Said::Value).collect()
}

fn lower_name(header: &str) -> String {
    let (name, value) = header.split_once(':').unwrap_or((header, ""));
    format!("{}: {}", name.to_ascii_lowercase(), value.trim())
}

/// A line as a shell would split it: blanks part, quotes hold together, `\n`, `\xff` and their like in double quotes.
/// `{c*1000}` is a thousand times c.
fn words(line: &str) -> Vec<Vec<u8>> {
    let (mut all, mut word, mut is_open) = (Vec::new(), Vec::new(), false);
    let mut chars = line.chars().peekable();
    let mut utf8 = [0; 4];
    while let Some(c) = chars.next() {
        match c {
            ' ' => {
                if std::mem::take(&mut is_open) {
                    all.push(std::mem::take(&mut word));
                }
                continue;
            }
            '\'' => word.extend(chars.by_ref().take_while(|c| *c != '\'').collect::<String>().into_bytes()),
            '"' => {
                while let Some(c) = chars.next().filter(|c| *c != '"') {
                    match c {
                        '\\' => match chars.next().unwrap_or('\\') {
                            'n' => word.push(b'\n'),
                            'r' => word.push(b'\r'),
                            't' => word.push(b'\t'),
                            'x' => {
                                let digits: String = chars.by_ref().take(2).collect();
                                word.push(u8::from_str_radix(&digits, 16).expect("two hexadecimal digits"));
                            }
                            c => word.extend_from_slice(c.encode_utf8(&mut utf8).as_bytes()),
                        },
                        c => word.extend_from_slice(c.encode_utf8(&mut utf8).as_bytes()),
                    }
                }
            }
            c => word.extend_from_slice(c.encode_utf8(&mut utf8).as_bytes()),
        }
        is_open = true;
    }
    if is_open {
        all.push(word);
    }
    all.into_iter().map(repeated).collect()
}

fn repeated(word: Vec<u8>) -> Vec<u8> {
    let [b'{', one, b'*', count @ .., b'}'] = &word[..] else { return word };
    match std::str::from_utf8(count).ok().and_then(|count| count.parse().ok()) {
        Some(count) => vec![*one; count],
        None => word,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_as_by_a_shell() {
        let split = |line: &str| words(line).iter().map(|word| text_of(word)).collect::<Vec<_>>();
        assert_eq!(split(r#"SET 'a b' "c\n\x41" '' d"#), ["SET", "a b", "c\nA", "", "d"]);
        assert_eq!(split("{x*3} {x*} {a}"), ["xxx", "{x*}", "{a}"]);
    }
}
