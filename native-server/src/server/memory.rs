//! How much memory a node takes that was not told: a share of what its machine or its container has.

use crate::command::process::machine_bytes;
use std::fs::read_to_string;
use std::path::Path;

/// The least `--memory`.
pub const BYTES_MIN: u64 = 8 << 20;
/// The default is at least this, where there is four times as much.
const USUAL_BYTES_MIN: u64 = 256 << 20;

/// What `--memory` is without a word of the operator.
pub fn default_bytes() -> u64 {
    let read = |path: &str| read_to_string(path).ok();
    let found = [machine_bytes(), group_limit(read)];
    default_of(found.into_iter().flatten().min())
}

/// A size as `--memory` takes it.
pub fn text_of(bytes: u64) -> String {
    if bytes.is_multiple_of(1 << 20) { format!("{}M", bytes >> 20) } else { bytes.to_string() }
}

/// In whole MiB. A quarter is the most, for the program, the budget of clients and the page cache need the rest.
fn default_of(available: Option<u64>) -> u64 {
    let bytes = available.map_or(USUAL_BYTES_MIN, |bytes| (bytes / 8).max(USUAL_BYTES_MIN).min(bytes / 4));
    (bytes >> 20 << 20).max(BYTES_MIN)
}

/// The least limit of the control groups that this process is in: of its own, and of those around it.
fn group_limit(read: impl Fn(&str) -> Option<String>) -> Option<u64> {
    let groups = read("/proc/self/cgroup")?;
    let mut least = None;
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (parts.next(), parts.next()) else { continue };
        // Above `memory.high` a process is not killed, but slowed down until it is of no use.
        let (root, files) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"][..]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
            }
            _ => continue,
        };
        for around in Path::new(group).ancestors() {
            let folder = around.display().to_string();
            let texts = files
                .iter()
                .filter_map(|file| read(&format!("{root}{}/{file}", folder.trim_end_matches('/'))));
            // `max` is none.
            least = texts.filter_map(|text| text.trim().parse::<u64>().ok()).chain(least).min();
        }
    }
    least
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_takes_an_eighth_of_what_it_may_have() {
        assert_eq!(default_of(Some(24 << 30)), 3 << 30);
        assert_eq!((default_of(Some(1 << 30)), default_of(None)), (256 << 20, 256 << 20));
        assert_eq!(text_of(default_of(Some(24_689_764 << 10))), "3013M");
    }

    #[test]
    fn in_a_small_container_a_node_takes_a_quarter() {
        let default_mib = |limit_mib: u64| default_of(Some(limit_mib << 20)) >> 20;
        assert_eq!([512, 256, 128, 64, 16].map(default_mib), [128, 64, 32, 16, 8]);
    }

    #[test]
    fn the_least_limit_around_a_process_counts() {
        let limit = |files: &'static [(&str, &str)]| {
            group_limit(move |path| {
                files.iter().find(|(name, _)| *name == path).map(|(_, text)| text.to_string())
            })
        };
        let second = limit(&[
            ("/proc/self/cgroup", "0::/system.slice/kvorum.service\n"),
            ("/sys/fs/cgroup/system.slice/kvorum.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "8589934592\n"),
        ]);
        assert_eq!(second, Some(8 << 30));
        let first = limit(&[
            ("/proc/self/cgroup", "5:cpu,cpuacct:/\n4:memory:/docker/1f\n0::/\n"),
            ("/sys/fs/cgroup/memory/docker/1f/memory.limit_in_bytes", "2147483648\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ]);
        assert_eq!(first, Some(2 << 30));
        // A container sees its own group as the root.
        assert_eq!(
            limit(&[("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "1073741824\n")]),
            Some(1 << 30)
        );
        let high = limit(&[
            ("/proc/self/cgroup", "0::/\n"),
            ("/sys/fs/cgroup/memory.max", "1073741824\n"),
            ("/sys/fs/cgroup/memory.high", "268435456\n"),
        ]);
        assert_eq!(high, Some(256 << 20));
        assert_eq!(limit(&[]), None);
    }
}
