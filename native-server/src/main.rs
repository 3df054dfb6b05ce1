//! The `kvorum` binary.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::set_up();
    kvorum_server::cli::main()
}
