//! The `kvorum` command line: one binary for servers and for people.
//!
//! `server`, `restore --data`, `recover`, `check` and `reshard` work on a data folder, and `sim` runs the simulator. All other commands talk to a node's
//! admin port and touch no data folder.
//!
//! Each part imports only those listed before it; `completions` and `config` also read the whole [`Cli`]. The types of HTTP come
//! from `api`: nothing here knows `admin` or `reactor`.

mod exit;

mod options;
mod progress;

mod client;
mod confirmation;

mod status;

mod follow;
mod lanes;

mod libraries;
mod loading;
mod parts;
mod shard;

mod can_stop;
mod cert;
mod clock;
mod compact;
mod demo;
mod health;
mod keys;
mod keyspace;
mod loss;

mod node;

mod redis;

mod backup;
mod export;
mod import;
mod restore;

mod redis_settings;
mod settings;
mod sim;

mod completions;
mod config;

#[cfg(test)]
mod manual;

use crate::server::{
    CheckOptions, RecoverOptions, ReshardOptions, ServerOptions, check, recover, reshard, serve,
};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use exit::{DONE, MISTAKE, complain, tell};
use options::AdminOptions;
use settings::Settings;
use std::backtrace::BacktraceStatus;
use std::ffi::OsString;
use std::process::ExitCode;

#[derive(Debug, Parser)]
#[command(
    name = "kvorum",
    version,
    about = "A Dynamo-style key-value store that speaks the Redis protocol",
    after_long_help = "\
`kvorum demo` runs a cluster to try things. For one of your own, begin a node and let two more join:
  kvorum server
  kvorum server --data kvorum-data-2 --name n2 --join 127.0.0.1:7381 \\
    --listen 127.0.0.1:7389 --admin 127.0.0.1:7390 --peer 127.0.0.1:7391
  kvorum server --data kvorum-data-3 --name n3 --join 127.0.0.1:7381 \\
    --listen 127.0.0.1:7399 --admin 127.0.0.1:7400 --peer 127.0.0.1:7401
Then:
  redis-cli -p 7379 incr visits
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
    /// Change the number of storage engines (shards) inside a stopped node
    Reshard(ReshardOptions),
    /// Have the node at --admin, and no other, free the space of deleted and overwritten data now, and wait for that
    Compact(AdminOptions),
    /// Simulate a whole cluster with faults, and check its guarantees
    Sim(sim::SimOptions),
    /// Print the completion script for a shell
    Completions(completions::CompletionsOptions),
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
    let refuse = |why: String| {
        complain(why);
        MISTAKE
    };
    // The words of `docker run IMAGE --requirepass …` take the place of `server`.
    if line.get(1).is_some_and(|word| redis_settings::is_of_redis(word)) {
        redis_settings::check_flags(&config::server_command(), &line[1..]).map_err(refuse)?;
    }
    if line.get(1).is_some_and(|word| word == "restore") && !line.iter().any(|word| word == "--into-cluster")
    {
        // It asks no node, and the variables for that may name files that do not exist yet.
        let cli = Cli::command().mut_subcommand("restore", |restore| restore.mut_args(|arg| arg.env(None)));
        return Ok(Cli::from_arg_matches(&cli.get_matches()).unwrap_or_else(|error| error.exit()));
    }
    if line.get(1).is_none_or(|word| word != "server") || line.iter().any(asks) {
        let cli = Cli::parse();
        return options::password_variable().map(|_| cli).map_err(refuse);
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
