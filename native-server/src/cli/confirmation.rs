//! Asks the operator before a change of the cluster, unless the flags say otherwise.

use super::exit::complain;
use super::options::AdminOptions;
use clap::Args;
use std::io::{BufRead, IsTerminal, Write};

/// Flags of all that changes something.
#[derive(Debug, Args)]
pub struct AskOptions {
    /// Show the effects without changing anything
    #[arg(long, conflicts_with = "yes")]
    pub plan: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
    #[command(flatten)]
    pub admin: AdminOptions,
}

/// Says what follows, and asks the operator whether to go on.
pub fn ask_operator(ask: &AskOptions, what: &str) -> Result<(), String> {
    complain(what);
    if ask.yes {
        return Ok(());
    }
    let unchanged = || "nothing was changed".to_owned();
    let stdin = std::io::stdin();
    if !stdin.is_terminal() || !std::io::stderr().is_terminal() {
        return Err(format!("{}: use --yes to continue without a prompt", unchanged()));
    }
    let _ = write!(std::io::stderr(), "Go on? [y/N] ").and_then(|()| std::io::stderr().flush());
    let mut line = String::new();
    let _ = stdin.lock().read_line(&mut line);
    if matches!(line.trim(), "y" | "Y" | "yes") { Ok(()) } else { Err(unchanged()) }
}
