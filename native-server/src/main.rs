//! The `kvorum` binary.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::set_up();
    kvorum_server::admin::set_page(kvorum_embed::page!());
    kvorum_server::cli::main()
}
