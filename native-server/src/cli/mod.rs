//! The `kvorum` command line: one binary for servers and for people.
//!
//! `server`, `restore --data`, `recover`, `check` and `reshard` work on a data folder, and `sim` runs the simulator. All other commands talk to a node's
//! admin port and touch no data folder.

mod cert;
mod client;
mod clock;
mod compact;
mod completions;
mod config;
mod demo;
mod follow;
mod health;
mod keys;
mod keyspace;
mod loss;
mod node;
mod settings;
mod status;

mod backup;
mod export;
mod import;
mod lanes;
mod loading;
mod progress;
mod redis;
mod restore;

mod sim;

#[cfg(test)]
mod manual;

use crate::server::{
    CheckOptions, Failure, RecoverOptions, ReshardOptions, ServerOptions, check, recover, reshard, serve,
};
use crate::shared::access::{DEFAULT, read_password, warning_about};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use client::Authority;
use settings::Settings;
use std::backtrace::BacktraceStatus;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;

/// Done.
const DONE: u8 = 0;
/// Not done, or failed.
const NOT_DONE: u8 = 1;
/// A mistake on the command line, or in what is read like one.
const MISTAKE: u8 = 2;
/// Partly done.
const PARTLY: u8 = 3;

#[derive(Debug, Parser)]
#[command(
    name = "kvorum",
    version,
    about = "A Dynamo-style key-value store that speaks the Redis protocol",
    after_long_help = "\
A cluster of three on this machine is `kvorum demo`, or by hand:
  kvorum server --data n1 --name n1 --bootstrap
  kvorum server --data n2 --name n2 --join 127.0.0.1:7381 \\
    --listen 127.0.0.1:7389 --admin 127.0.0.1:7390 --peer 127.0.0.1:7391
  kvorum server --data n3 --name n3 --join 127.0.0.1:7381 \\
    --listen 127.0.0.1:7399 --admin 127.0.0.1:7400 --peer 127.0.0.1:7401
Then:
  redis-cli -p 7379 set greeting hello
  kvorum status
  kvorum import people.csv --key 'person:{id}'

Exit status: 0 done, 1 not done or failed, 2 a mistake on the command line, 3 partly done."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    Server(Box<ServerOptions>),
    /// Run a cluster on this machine to try things; a killed node comes back
    Demo(demo::DemoOptions),
    /// A node of `demo`. It takes no settings from the environment.
    #[command(hide = true)]
    DemoNode(Box<ServerOptions>),
    /// Show or validate the settings of a node
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Create TLS certificates
    #[command(subcommand)]
    Cert(cert::CertCommand),
    /// Show the cluster: its nodes, which of them answer, what they hold
    Status(status::StatusOptions),
    /// Ask one node whether it is ready; exit status 1 if it is not
    Health(health::HealthOptions),
    /// List, drain, remove or replace members, or set their zones and those that lead
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// List, create or alter databases
    #[command(subcommand)]
    Keyspace(keyspace::KeyspaceCommand),
    /// Print the value of a key; exit status 1 if it does not exist
    Get(keys::GetOptions),
    /// Set a key
    Put(keys::PutOptions),
    /// Delete keys
    Del(keys::DelOptions),
    /// Copy the keys of a running Redis, or store the rows of a CSV or JSON file
    Import(Box<import::ImportOptions>),
    /// Write all keys and values to a CSV or JSON-lines file, or as commands for a Redis
    Export(export::ExportOptions),
    /// Copy all data of a running cluster to a folder or a pipe, or verify such a backup
    Backup(backup::BackupOptions),
    /// Create the first node of a new cluster from a backup, or fill a running, empty cluster
    Restore(restore::RestoreOptions),
    /// Rebuild a cluster from the data of a stopped node, after a majority of its voters is lost
    Recover(RecoverOptions),
    /// Read all data of a stopped node, and report any damage
    Check(CheckOptions),
    /// Change the number of shards of a stopped node
    Reshard(ReshardOptions),
    /// Have the node at --admin, and no other, free the space of deleted and overwritten data now, and wait for that
    Compact(AdminOptions),
    /// Simulate a whole cluster with faults, and check its guarantees
    Sim(sim::SimOptions),
    /// Print the completion script for a shell
    Completions(completions::CompletionsOptions),
}

/// The admin port of a node that was not told otherwise.
const ADMIN: &str = "http://127.0.0.1:7380";

/// Which node to ask.
#[derive(Debug, Clone, Args)]
struct AdminOptions {
    /// Admin port of any node of the cluster
    #[arg(
        long,
        value_name = "URL",
        default_value = ADMIN,
        env = "KVORUM_ADMIN",
        // An address may have a password in it.
        hide_env_values = true,
        value_parser = admin_url
    )]
    admin: String,
    /// Folder with the CA certificate (`ca.crt`), for an admin port with TLS
    #[arg(long, value_name = "DIR", env = "KVORUM_CERTS", value_parser = Authority::read)]
    certs: Option<Authority>,
    /// The same as a file, in place of --certs
    #[arg(long, value_name = "FILE", env = "KVORUM_TLS_CA", value_parser = Authority::of_file)]
    tls_ca: Option<Authority>,
    /// User to log in as
    #[arg(long, value_name = "NAME", env = "KVORUM_USER", default_value = DEFAULT)]
    user: String,
    /// File with the password of that user, if it needs one
    #[arg(long, value_name = "FILE", env = "KVORUM_PASSWORD_FILE", value_parser = password)]
    password_file: Option<Password>,
}

impl AdminOptions {
    fn authority(&self) -> Option<&Authority> {
        self.tls_ca.as_ref().or(self.certs.as_ref())
    }
    /// The address as requests begin with it. That of a node on this machine is known by the scheme that it had before TLS.
    fn url(&self) -> String {
        let address = if self.admin == ADMIN { ADMIN.trim_start_matches("http://") } else { &self.admin };
        if address.contains("://") { address.to_owned() } else { format!("{}{address}", self.scheme()) }
    }
    /// What the addresses of admin ports begin with where nobody says it.
    fn scheme(&self) -> &'static str {
        if self.authority().is_some() || self.admin.starts_with("https://") { "https://" } else { "http://" }
    }
}

/// The content of a password file.
#[derive(Clone)]
struct Password(Vec<u8>);

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(hidden)")
    }
}

fn password(file: &str) -> Result<Password, String> {
    let password = read_password(Path::new(file))?;
    if let Some(warning) = warning_about(Path::new(file), &password) {
        complain(format!("warning: {warning}"));
    }
    Ok(Password(password))
}

/// Where keys are.
#[derive(Debug, Clone, Args)]
struct KeysOptions {
    /// Number of the database, as in SELECT
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    keyspace: u8,
    #[command(flatten)]
    admin: AdminOptions,
}

/// The address of an admin port. Without a scheme it is the one that the other flags suggest.
fn admin_url(text: &str) -> Result<String, String> {
    let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let parsed: Result<ureq::http::Uri, _> = url.parse();
    let is_one = parsed.is_ok_and(|uri| {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let host = uri.host().unwrap_or_default();
        // A port that is no number counts as none.
        let is_address = !host.is_empty() && (authority.ends_with(host) || uri.port_u16().is_some());
        matches!(uri.scheme_str(), Some("http" | "https")) && is_address
    });
    if is_one {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("give it as HOST:PORT, http://HOST:PORT or https://HOST:PORT, for example 127.0.0.1:7380".into())
    }
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let cli = match parse() {
        Ok(cli) => cli,
        Err(status) => return ExitCode::from(status),
    };
    let status = match cli.command {
        Command::Config(command) => config::run(&command),
        Command::Cert(command) => cert::run(&command),
        Command::Server(options) => server(&options),
        Command::Demo(options) => demo::run(&options),
        Command::DemoNode(options) => {
            demo::stop_with_input();
            server(&options)
        }
        Command::Status(options) => status::run(&options),
        Command::Health(options) => health::run(&options),
        Command::Node(command) => node::run(&command),
        Command::Keyspace(command) => keyspace::run(&command),
        Command::Get(options) => keys::get(&options),
        Command::Put(options) => keys::put(&options),
        Command::Del(options) => keys::del(&options),
        Command::Import(options) => import::run(&options),
        Command::Export(options) => export::run(&options),
        Command::Backup(options) => backup::run(&options),
        Command::Restore(options) => restore::run(&options),
        Command::Recover(options) => tell(recover(&options)),
        Command::Check(options) => tell(check(&options)),
        Command::Reshard(options) => tell(reshard(&options)),
        Command::Compact(options) => compact::run(&options),
        Command::Sim(options) => sim::run_sim(&options),
        Command::Completions(options) => completions::run(&options),
    };
    ExitCode::from(status)
}

/// Reads the command line; for a server also what the environment and a file say. `Err`: the exit status, and all is said.
fn parse() -> Result<Cli, u8> {
    let mut line: Vec<OsString> = std::env::args_os().collect();
    let asks = |word: &OsString| word == "--help" || word == "-h";
    if line.get(1).is_some_and(|word| word == "restore") && !line.iter().any(|word| word == "--into-cluster")
    {
        // It asks no node, and the variables for that may name files that do not exist yet.
        let cli = Cli::command().mut_subcommand("restore", |restore| restore.mut_args(|arg| arg.env(None)));
        return Ok(Cli::from_arg_matches(&cli.get_matches()).unwrap_or_else(|error| error.exit()));
    }
    if line.get(1).is_none_or(|word| word != "server") || line.iter().any(asks) {
        return Ok(Cli::parse());
    }
    let typed = line.split_off(2);
    let settings = Settings::gather(&config::server_command(), &typed, |name| std::env::var_os(name))
        .map_err(|why| {
            complain(&why.message);
            why.status()
        })?;
    let options = config::options_of(&settings).map_err(|error| config::refuse(&error, &settings))?;
    Ok(Cli { command: Command::Server(options) })
}

/// Says on stderr what went wrong.
fn complain(message: impl Display) {
    use std::io::Write;
    // A closed stderr is nobody to tell.
    let _ = writeln!(std::io::stderr(), "kvorum: {message}");
}

fn server(options: &ServerOptions) -> u8 {
    let log = crate::host::log::start(options.log, options.log_format);
    // A thread that panics leaves a machine in an unknown state: the process ends before it answers from it, and comes
    // back from its log.
    std::panic::set_hook(Box::new(move |panic| {
        let thread = std::thread::current();
        let trace = std::backtrace::Backtrace::capture();
        let trace =
            if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
        log.fatal(&format!("thread '{}' {panic}\n{trace}", thread.name().unwrap_or("?")));
        log.flush();
        std::process::abort();
    }));
    if let Some(ignored) = config::ignored_variables(&config::server_command()) {
        tracing::warn!("{ignored}; `kvorum config show` lists the settings");
    }
    let status = match serve(options, config::reread) {
        Ok(()) => DONE,
        Err(failure) => {
            log.fatal(&format!("kvorum: {}", failure.message));
            failure.status
        }
    };
    log.flush();
    status
}

/// Says how a question to a cluster, or a change of it, has ended.
fn say(said: Result<String, String>, is_change: bool) -> u8 {
    use std::io::Write;
    match said {
        // A closed stdout matters only where the text is all that was wanted.
        Ok(said) if writeln!(std::io::stdout(), "{said}").is_ok() || is_change => DONE,
        Ok(_) => NOT_DONE,
        Err(why) => {
            complain(why);
            NOT_DONE
        }
    }
}

/// Says how the work on a stopped node's data ended.
fn tell(outcome: Result<String, Failure>) -> u8 {
    match outcome {
        Ok(said) => {
            use std::io::Write;
            // It is done, whether or not somebody reads it.
            let _ = writeln!(std::io::stdout(), "{said}");
            DONE
        }
        Err(failure) => {
            complain(failure.message);
            failure.status
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_admin_address_is_http() {
        assert_eq!(admin_url("127.0.0.1:7380"), Ok("127.0.0.1:7380".into()));
        assert_eq!(admin_url("https://x"), Ok("https://x".into()));
        assert_eq!(admin_url("http://n1.example:80/"), Ok("http://n1.example:80".into()));
        assert_eq!(admin_url("[::1]:7380"), Ok("[::1]:7380".into()));
        for text in ["", "ftp://x", "http://", "http://:80", "http://a b", "x:99999", "://x"] {
            assert!(admin_url(text).is_err(), "{text}");
        }
    }
}
