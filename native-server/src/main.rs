//! The `kvorum` binary.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::start_purging();
    kvorum_server::cli::main()
}
