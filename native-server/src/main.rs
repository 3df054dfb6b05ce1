//! The `kvorum` binary. It chooses the allocator, which the library leaves to its users, and runs the command line.

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PURGE_EVERY: Duration = Duration::from_millis(250);

fn main() -> ExitCode {
    start_purging();
    kvorum_server::admin::set_page(kvorum_embed::page!());
    kvorum_server::cli::main()
}

/// Gives free memory back to the system. By itself, mimalloc does so only while more is freed, so a node that falls quiet after
/// a flush would keep the room of its memtables.
fn start_purging() {
    // Without the thread the program only keeps more memory.
    let _ = thread::Builder::new().name("purge".into()).spawn(|| {
        // mimalloc ignores a thread that has never allocated.
        std::hint::black_box(Box::new(0));
        loop {
            thread::sleep(PURGE_EVERY);
            mimalloc::collect(true);
        }
    });
}
