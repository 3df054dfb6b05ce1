//! One `kvorum server` process, and the binary's other commands.

use crate::http;
use crate::resp::Client;
use crate::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

pub use crate::ports::free_address;

/// A node answers or is gone within this. It only ends a test that fails, so it is long enough for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// The binary under test.
pub fn binary() -> PathBuf {
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/debug/kvorum");
    let path = std::env::var_os("KVORUM_BIN").map_or(built, PathBuf::from);
    assert!(path.is_file(), "{} is not there: `make dev` first, or set KVORUM_BIN", path.display());
    path
}

/// Runs a command of the binary to its end.
pub fn kvorum(args: &[&str]) -> Output {
    let mut command = Command::new(binary());
    command.args(args).stdin(Stdio::null()).env_remove("KVORUM_ADMIN");
    for name in ["KVORUM_CERTS", "KVORUM_TLS_CA", "KVORUM_PASSWORD", "KVORUM_PASSWORD_FILE"] {
        command.env_remove(name);
    }
    command.output().unwrap_or_else(|error| panic!("kvorum {args:?}: {error}"))
}

/// What a command said on stderr.
pub fn complaint(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// A node: its process runs or not, its folder and its ports stay the same.
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its data folder.
    pub data: PathBuf,
    /// For clients.
    pub listen: SocketAddr,
    /// For HTTP.
    pub admin: SocketAddr,
    /// For other nodes.
    pub peer: SocketAddr,
    /// Flags beside those above; without `--bootstrap` or `--join`.
    pub flags: Vec<String>,
    /// What it runs.
    pub binary: PathBuf,
    /// How many files it may have open, if not as many as this process.
    pub open_files_max: Option<u32>,
    /// Its `--request-time`, unless a flag says otherwise; `None` for the server's default. It is long, so that a slow
    /// machine makes no request fail.
    pub request_time_ms: Option<u32>,
    /// Without a flag it has the server's default `--memory`, not a small one.
    pub has_default_memory: bool,
    /// Without a flag it begins a cluster of the server's default `--mode`. Most tests want `available`, which has both kinds of database.
    pub has_default_mode: bool,
    /// It listens on its ports at all addresses of the machine.
    pub listens_everywhere: bool,
    /// Environment variables for [`Node::spawn`].
    pub variables: Vec<(&'static str, String)>,
    child: Option<Child>,
}

impl Node {
    /// A node under a folder, on free ports, not yet running.
    pub fn new(root: &Path, name: &str, flags: &[&str]) -> Node {
        Node {
            name: name.into(),
            data: root.join(name),
            listen: free_address(),
            admin: free_address(),
            peer: free_address(),
            flags: flags.iter().map(|flag| flag.to_string()).collect(),
            binary: binary(),
            open_files_max: None,
            request_time_ms: Some(10_000),
            has_default_memory: false,
            has_default_mode: false,
            listens_everywhere: false,
            variables: Vec::new(),
            child: None,
        }
    }
    /// The flags it starts with.
    pub fn args(&self, begin: &[&str]) -> Vec<String> {
        let mut args: Vec<String> = ["server", "--name", &self.name, "--data"].map(String::from).into();
        args.push(self.data.display().to_string());
        for (flag, address) in [("--listen", self.listen), ("--admin", self.admin), ("--peer", self.peer)] {
            let address =
                if self.listens_everywhere { format!("*:{}", address.port()) } else { address.to_string() };
            args.extend([flag.into(), address]);
        }
        let has = |flag: &str| begin.contains(&flag) || self.flags.iter().any(|own| own == flag);
        // Many run at once.
        if !self.has_default_memory && !has("--memory") {
            args.extend(["--memory".into(), "256M".into()]);
        }
        let founds = (has("--bootstrap") || has("--bootstrap-with")) && !self.data.join("node").exists();
        if founds && !self.has_default_mode && !has("--mode") {
            args.extend(["--mode".into(), "available".into()]);
        }
        args.extend(self.flags.iter().cloned());
        args.extend(begin.iter().map(|flag| flag.to_string()));
        args
    }
    fn log_path(&self) -> PathBuf {
        self.data.with_extension("log")
    }
    /// What it has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_path()).unwrap_or_default()
    }
    /// Starts its process.
    pub fn spawn(&mut self, begin: &[&str]) {
        let log = OpenOptions::new().create(true).append(true).open(self.log_path());
        self.spawn_logging(begin, log.expect("the log can be written"));
    }
    /// Starts its process, which logs there.
    pub fn spawn_logging(&mut self, begin: &[&str], log: impl Into<Stdio>) {
        assert!(self.child.is_none(), "{} runs already", self.name);
        let mut command = match self.open_files_max {
            None => Command::new(&self.binary),
            Some(count) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", &format!("ulimit -n {count} && exec \"$0\" \"$@\"")]).arg(&self.binary);
                shell
            }
        };
        command.args(self.args(begin)).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        // As a variable: a flag replaces it, and a released build that lacks the setting ignores it.
        command.envs(self.request_time_ms.map(|ms| ("KVORUM_REQUEST_TIME", ms.to_string())));
        command.envs(self.variables.clone());
        self.child = Some(command.spawn().expect("the server starts"));
    }
    /// Runs it where it must not come up, to its end.
    pub fn refused(&self, begin: &[&str]) -> Output {
        let mut command = Command::new(&self.binary);
        command.args(self.args(begin)).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the server starts");
        let mut ended = || child.try_wait().ok().flatten().ok_or_else(|| "it still runs".to_owned());
        let waited = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            until(PATIENCE, "the server refuses to start", &mut ended)
        }));
        if waited.is_err() {
            let _ = child.kill();
        }
        let output = child.wait_with_output().expect("its output can be read");
        assert!(waited.is_ok(), "it did not refuse:\n{}", complaint(&output));
        output
    }
    /// Waits until `/readyz` says so.
    pub fn wait_ready(&mut self) -> Duration {
        let what = format!("{} is ready", self.name);
        until(PATIENCE, &what, || {
            if let Some(status) = self.exit_status() {
                panic!("{} has ended with {status}:\n{}", self.name, self.log());
            }
            match http::get(self.admin, "/readyz") {
                Ok(answer) if answer.status == 200 => Ok(()),
                Ok(answer) => Err(answer.text()),
                Err(error) => Err(error.to_string()),
            }
        })
        .1
    }
    /// How it ended, if it has.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok().flatten())
    }
    /// Its process number.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }
    /// The most memory that its process has had, in MiB.
    pub fn peak_mib(&self) -> u64 {
        peak_mib(self.pid())
    }
    /// Sends a signal. After SIGSTOP it waits until the process stands still: its threads run on until one of them has seen
    /// the signal, which takes a while on a busy machine.
    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("it runs");
        kill_process(Pid::from_child(child), signal).expect("the process is ours");
        let stat = format!("/proc/{}/stat", child.id());
        let begin = Instant::now();
        while signal == Signal::STOP && begin.elapsed() < PATIENCE {
            // Without /proc nobody can tell.
            let Ok(text) = std::fs::read_to_string(&stat) else { return };
            if text.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('T')) {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    /// `kill -9`, and waits until it is gone.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("the process is ours");
            child.wait().expect("it ends");
        }
    }
    /// SIGTERM, and waits until it is gone.
    pub fn terminate(&mut self) -> (ExitStatus, Duration) {
        self.signal(Signal::TERM);
        let ended = until(PATIENCE, &format!("{} ends after SIGTERM", self.name), || {
            self.exit_status().ok_or_else(|| "it still runs".into())
        });
        self.child = None;
        ended
    }
    /// A connection to it.
    pub fn client(&self) -> Client {
        let connected = Client::connect(self.listen, PATIENCE);
        connected.unwrap_or_else(|error| panic!("{} takes clients: {error}\n{}", self.name, self.log()))
    }
    /// `http://…` of its admin port.
    pub fn url(&self) -> String {
        format!("http://{}", self.admin)
    }
    /// A figure of `/metrics`, summed over its labels.
    pub fn metric(&self, name: &str) -> f64 {
        let text = http::get(self.admin, "/metrics").expect("metrics are served").text();
        let lines = text.lines().filter(|line| {
            line.strip_prefix(name).is_some_and(|rest| rest.starts_with(' ') || rest.starts_with('{'))
        });
        lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(15)..].join("\n  ");
            eprintln!("the end of {}'s log:\n  {tail}", self.name);
        }
        if let Some(mut child) = self.child.take() {
            // It may have ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The most memory that a process has had, in MiB.
pub fn peak_mib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    peak.and_then(|kib| kib.parse::<u64>().ok()).expect("Linux tells it") >> 10
}

/// Gives the node a password file of its own, in place of all its flags.
pub fn set_password(node: &mut Node, password: &str) -> String {
    let file = node.data.with_extension("password").display().to_string();
    std::fs::write(&file, password).unwrap();
    node.flags = ["--partitions", "64", "--password-file", &file].map(String::from).into();
    file
}

/// Returns the addresses for the clients of three nodes, with all ports between them free.
pub fn three_addresses() -> [SocketAddr; 3] {
    let all: [SocketAddr; 25] = consecutive_addresses();
    [all[0], all[10], all[20]]
}

/// Returns free addresses whose ports follow each other.
pub fn consecutive_addresses<const COUNT: usize>() -> [SocketAddr; COUNT] {
    loop {
        let all: [SocketAddr; COUNT] = std::array::from_fn(|_| free_address());
        if all.is_sorted_by(|one, next| one.port() + 1 == next.port()) {
            return all;
        }
    }
}
