//! The IP addresses from which members were last heard. A link tries them when a member's name does not lead to it, as
//! happens to a restarted pod until DNS follows.
//!
//! They are hints, never decisions: a link checks who answers. They are saved in the data folder, because in a rolling restart
//! the last node finds all names stale. That file is a cache, and may be missing or out of date.

use super::note::Location;
use kvorum_core::ring::{Member, Topology};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The file in the data folder: one line for each member, with its store and its address.
const FILE: &str = "addresses";
/// Most addresses that a node passes on: those that changed last.
const PASSED_ON_COUNT_MAX: usize = 16;

/// What is known of one member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Known {
    /// The version of the book at which it last connected, or a new address was learned.
    pub version: u64,
    /// The process that connected last.
    pub process: Option<u64>,
    /// Where that process listens. `None` if the topology says the same.
    heard: Option<SocketAddr>,
    /// Where another member has heard it from since.
    reported: Option<SocketAddr>,
    /// The version at which `heard` changed.
    moved_at: u64,
    /// Set while links reach it at this address instead of by its name.
    detour: Option<IpAddr>,
}

impl Known {
    /// The addresses to try after its name.
    pub fn detours(&self) -> Vec<SocketAddr> {
        self.reported.into_iter().chain(self.heard).collect()
    }
}

/// The addresses of all members, by store. All threads of a node share one.
#[derive(Debug, Default)]
pub struct AddressBook {
    known: Arc<Mutex<BTreeMap<u64, Known>>>,
    version: AtomicU64,
    /// Locked while it is written.
    file: Option<Arc<Mutex<PathBuf>>>,
}

impl AddressBook {
    /// Reads what an earlier process has saved in this data folder.
    pub fn open(folder: &Path) -> AddressBook {
        let file = folder.join(FILE);
        let entry = |line: &str| {
            let (store, address) = line.split_once(' ')?;
            let known = Known { heard: Some(address.parse().ok()?), version: 1, ..Known::default() };
            Some((u64::from_str_radix(store, 16).ok()?, known))
        };
        let known = std::fs::read_to_string(&file).unwrap_or_default().lines().filter_map(entry).collect();
        AddressBook {
            known: Arc::new(Mutex::new(known)),
            version: AtomicU64::new(1),
            file: Some(Arc::new(Mutex::new(file))),
        }
    }
    fn known(&self) -> MutexGuard<'_, BTreeMap<u64, Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Grows whenever links have a reason to look again.
    #[inline]
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }
    fn next_version(&self) -> u64 {
        self.version.fetch_add(1, Ordering::AcqRel) + 1
    }
    /// What is known of the member with this store.
    pub fn of(&self, store: u64) -> Known {
        self.known().get(&store).cloned().unwrap_or_default()
    }
    /// A member has connected from `source`. One that announces another address than the topology has is ignored: it has moved
    /// or is a copy, and the control plane finds out which by asking at the old address.
    pub fn on_connected(&self, member: &Member, location: &Location, source: IpAddr) {
        if location.advertised != member.peer {
            return;
        }
        let mut address = location.listening;
        if address.ip().is_unspecified() {
            address.set_ip(source.to_canonical());
        }
        let heard = (member.peer.parse() != Ok(address)).then_some(address);
        let mut all = self.known();
        let known = all.entry(member.store).or_default();
        (known.version, known.process, known.reported) = (self.next_version(), Some(location.process), None);
        if known.heard != heard {
            (known.heard, known.moved_at) = (heard, known.version);
            self.save();
        }
    }
    /// A member says where it has heard others from. So two members that restarted together find each other.
    pub fn on_reported(&self, others: &[(u64, SocketAddr)], topology: &Topology) {
        let mut all = self.known();
        for (store, address) in others.iter().take(PASSED_ON_COUNT_MAX) {
            if topology.members.iter().any(|member| member.store == *store) {
                let known = all.entry(*store).or_default();
                if !known.detours().contains(address) {
                    (known.version, known.reported) = (self.next_version(), Some(*address));
                }
            }
        }
    }
    /// What to report to other members.
    pub fn report(&self) -> Vec<(u64, SocketAddr)> {
        let all = self.known();
        let mut heard: Vec<_> = all.iter().filter(|(_, known)| known.process.is_some()).collect();
        heard.sort_by_key(|(_, known)| std::cmp::Reverse(known.moved_at));
        let addresses = heard.into_iter().filter_map(|(store, known)| Some((*store, known.heard?)));
        addresses.take(PASSED_ON_COUNT_MAX).collect()
    }
    /// A link has reached the member with this store: at `detour`, or else by its name.
    pub fn on_reached(&self, store: u64, detour: Option<SocketAddr>) {
        self.known().entry(store).or_default().detour = detour.map(|address| address.ip());
    }
    /// Where a member's admin port is. If it has the same stale name as the peer port, it takes the same detour.
    pub fn admin_address(&self, member: &Member) -> String {
        let detour = || {
            let ((host, port), (peer_host, _)) =
                (member.admin.rsplit_once(':')?, member.peer.rsplit_once(':')?);
            let ip = self.of(member.store).detour.filter(|_| host == peer_host)?;
            Some(SocketAddr::new(ip, port.parse().ok()?).to_string())
        };
        detour().unwrap_or_else(|| member.admin.clone())
    }
    /// Forgets those that are no members any more.
    pub fn follow(&self, topology: &Topology) {
        self.known().retain(|store, _| topology.members.iter().any(|member| member.store == *store));
    }
    /// Writes the file on a thread of its own, because no data thread may wait for a disk.
    fn save(&self) {
        let (Some(file), known) = (self.file.clone(), self.known.clone()) else { return };
        let write = move || {
            let file = file.lock().unwrap_or_else(PoisonError::into_inner);
            let line = |(store, known): (&u64, &Known)| Some(format!("{store:016x} {}\n", known.heard?));
            let text: String =
                known.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(line).collect();
            let new = file.with_extension("new");
            let opened =
                std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&new);
            let written = opened.and_then(|mut opened| opened.write_all(text.as_bytes()));
            if let Err(error) = written.and_then(|()| std::fs::rename(&new, &*file)) {
                tracing::debug!("{} is not saved: {error}", file.display());
            }
        };
        // Without a thread the file stays as it is, which a cache may.
        let _ = std::thread::Builder::new().name("addresses".into()).spawn(write);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvorum_core::base::MemberId;

    #[test]
    fn only_a_member_that_announces_its_known_address_gets_a_detour() {
        let member = Member {
            peer: "kv2:7381".into(),
            admin: "kv2:7380".into(),
            ..Member::new(MemberId(1), "n2".into(), 2)
        };
        let book = AddressBook::default();
        let connect = |advertised: &str, listening: &str| {
            let (advertised, listening) = (advertised.into(), listening.parse().unwrap());
            let location = Location { process: 1, advertised, listening, others: Vec::new() };
            book.on_connected(&member, &location, "::ffff:10.0.0.7".parse().unwrap());
            book.of(2).detours().iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert!(connect("copy:7381", "10.0.0.9:7381").is_empty());
        assert_eq!(connect("kv2:7381", "10.0.0.8:7381"), ["10.0.0.8:7381"]);
        assert_eq!(connect("kv2:7381", "[::]:7381"), ["10.0.0.7:7381"]);
        assert_eq!(book.admin_address(&member), "kv2:7380");
        book.on_reached(2, book.of(2).detours().pop());
        assert_eq!(book.admin_address(&member), "10.0.0.7:7380");
    }
}
