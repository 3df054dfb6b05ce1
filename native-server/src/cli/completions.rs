//! `kvorum completions`: prints the script with which a shell completes commands and flags.

use super::Cli;
use super::exit::say;
use clap::{Args, CommandFactory};
use clap_complete::Shell;

#[derive(Debug, Args)]
pub struct CompletionsOptions {
    /// The shell that will read the script
    shell: Shell,
}

pub fn run(options: &CompletionsOptions) -> u8 {
    // Into a buffer first: the generator panics on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(options.shell, &mut Cli::command(), "kvorum", &mut script);
    say(Ok(String::from_utf8_lossy(&script).trim_end().into()), false)
}
