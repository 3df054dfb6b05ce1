//! `kvorum config`: shows the settings of a server and where each comes from, and finds mistakes in them.

use super::Cli;
use super::exit::{DONE, MISTAKE, complain, say};
use super::settings::{Settings, settings_of, unknown_variables};
use crate::server::{ServerOptions, memory};
use crate::shared::access::PASSWORD_VARIABLE;
use clap::{Args, CommandFactory, FromArgMatches, Subcommand};
use std::ffi::OsString;
use std::fmt::Write;

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show each setting and where its value comes from: a flag, a variable, the file or the default
    Show(ServerFlags),
    /// Validate the settings; exit status 2 if one is invalid
    Check(ServerFlags),
}

/// As they would be given to a server.
#[derive(Debug, Args)]
pub struct ServerFlags {
    /// Flags of `kvorum server`
    #[arg(value_name = "FLAGS", trailing_var_arg = true, allow_hyphen_values = true)]
    flags: Vec<OsString>,
}

/// What `kvorum server` knows as flags.
pub fn server_command() -> clap::Command {
    let mut cli = Cli::command();
    cli.build();
    let server = cli.find_subcommand("server").expect("there is a command that runs a node");
    server.clone()
}

pub fn run(command: &ConfigCommand) -> u8 {
    let (ConfigCommand::Show(ServerFlags { flags }) | ConfigCommand::Check(ServerFlags { flags })) = command;
    let server = server_command();
    let settings = match Settings::gather(&server, flags, |name| std::env::var_os(name)) {
        Ok(settings) => settings,
        Err(why) => {
            complain(why.message);
            return MISTAKE;
        }
    };
    match command {
        ConfigCommand::Show(_) => show(&server, &settings),
        ConfigCommand::Check(_) => check(&server, &settings),
    }
}

fn show(server: &clap::Command, settings: &Settings) -> u8 {
    let values = match server.clone().no_binary_name(true).try_get_matches_from(&settings.flags) {
        Ok(values) => values,
        Err(error) => return refuse(&error, settings),
    };
    let mut lines: Vec<[String; 3]> = vec![["SETTING", "VALUE", "FROM"].map(String::from)];
    for (name, arg) in settings_of(server).filter(|(_, arg)| !arg.is_hide_set()) {
        let said = values.get_raw(arg.get_id().as_str()).into_iter().flatten();
        let said: Vec<String> = said.map(|value| plain(&value.to_string_lossy())).collect();
        let value = match name {
            _ if !said.is_empty() => said.join(", "),
            "memory" => memory::text_of(memory::default_bytes()),
            _ => "-".to_owned(),
        };
        let from = settings
            .origins
            .get(name)
            .map_or_else(|| "default".to_owned(), |origin| plain(&origin.to_string()));
        lines.push([name.to_owned(), value, from]);
    }
    if settings.password.is_some() {
        lines.push(["password", "(hidden)", PASSWORD_VARIABLE].map(String::from));
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let (names, values) = (width(0), width(1));
    let mut text = String::new();
    for [name, value, from] in &lines {
        let _ = writeln!(text, "{name:names$}  {value:values$}  {from}");
    }
    say(Ok(text.trim_end().to_owned()), false)
}

fn check(server: &clap::Command, settings: &Settings) -> u8 {
    let options = match options_of(settings) {
        Ok(options) => options,
        Err(error) => return refuse(&error, settings),
    };
    if let Err(why) = options.check_ahead() {
        complain(why);
        return MISTAKE;
    }
    if let Some(ignored) = ignored_variables(server) {
        complain(ignored);
        return MISTAKE;
    }
    say(Ok("no mistake was found".into()), false)
}

/// Names the variables that look like settings and are none. Never their values: one may be a password.
pub fn ignored_variables(server: &clap::Command) -> Option<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let unknown = unknown_variables(server, names);
    (!unknown.is_empty()).then(|| format!("unknown variables are ignored: {}", plain(&unknown.join(", "))))
}

/// The settings of this running server, with its file as it is now.
pub fn reread() -> Result<Box<ServerOptions>, String> {
    let typed: Vec<OsString> = std::env::args_os().skip(2).collect();
    let settings = Settings::gather(&server_command(), &typed, |name| std::env::var_os(name))?;
    options_of(&settings).map_err(|error| error.to_string().lines().next().unwrap_or_default().into())
}

/// Parses the settings of a server.
pub fn options_of(settings: &Settings) -> Result<Box<ServerOptions>, clap::Error> {
    let line = [OsString::from("kvorum"), "server".into()].into_iter().chain(settings.flags.iter().cloned());
    let parsed = Cli::command().try_get_matches_from(line)?;
    let parsed = parsed.subcommand_matches("server").expect("the line begins with `server`");
    let given = settings.given(&server_command(), parsed);
    Ok(Box::new(ServerOptions {
        given,
        password: settings.password.clone(),
        ..ServerOptions::from_arg_matches(parsed)?
    }))
}

/// Says what the parser says, and where the mistake is if it was not typed.
pub fn refuse(error: &clap::Error, settings: &Settings) -> u8 {
    // If stderr is closed, nobody can be told.
    let _ = error.print();
    if let Some((name, origin)) = settings.origin_of(error) {
        complain(format!("--{name} comes from {origin}"));
    }
    if error.use_stderr() { MISTAKE } else { DONE }
}

/// Text of users that moves no cursor.
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() { plain.extend(c.escape_default()) } else { plain.push(c) }
    }
    plain
}
