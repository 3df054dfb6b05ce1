//! Data folders and backups as people have them, kept as test data, and what each must hold.
//!
//! ```text
//!  tests/data/format-N/NAME.tar.gz   the folders of its nodes, as a build of that format left them
//!  tests/data/format-N/NAME.jsonl    what they hold: a line about the nodes, then users, libraries, keyspaces and keys
//!  tests/data/format-N/backups/      the same two files for each backup
//! ```
//!
//! `src/bin/folders` makes them, `tests/formats` opens them. A list is compared only with what clients can see, so it
//! stays true when a later build stores the same in another way.

mod collection;
mod groups;
mod held;
mod libraries;
mod long_string;
mod rows;
mod unpacked;
mod users;

pub use collection::{Collection, Elements, FieldEnd, Kind};
pub use groups::{Consumer, Group};
pub use held::{About, Cache, Evict, Held, Keyspace, Place, Sharding};
pub use libraries::Library;
pub use long_string::LongString;
pub use rows::{Row, Text, ask, series_pair};
pub use unpacked::Folders;
pub use users::User;

use crate::wait::until;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The folder of this format's test data.
pub fn data_of(format: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("data/format-{format}"))
}

/// Packs all of `from` but the logs of its nodes. Nothing in the archive names its maker or the time.
pub fn pack(from: &Path, to: &Path) {
    let flags = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "--exclude=*.log"];
    let mut tar = Command::new("tar");
    tar.args(flags).args(["--use-compress-program=gzip -9n", "-cf"]).arg(to).arg("-C").arg(from).arg(".");
    assert!(tar.status().expect("tar runs").success(), "{} is packed", from.display());
}

/// Unpacks folders into `to`.
pub fn unpack(from: &Path, to: &Path) {
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(from).arg("-C").arg(to);
    assert!(tar.status().expect("tar runs").success(), "{} is unpacked", from.display());
}

/// The right to the hundred ports around `port`, which one test at a time has on this machine. Folders of several members
/// need the addresses that they have in them: members that all moved at once would not find one another.
pub fn claim_ports(port: u16) -> TcpListener {
    let wait = Duration::from_secs(600);
    until(wait, "no other test runs at these addresses", || {
        TcpListener::bind(("127.0.0.1", port / 100 * 100)).map_err(|error| error.to_string())
    })
    .0
}
