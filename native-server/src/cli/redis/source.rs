//! The servers that hold the source's keys: one, or the masters of a cluster.

use super::address::{Address, Endpoint};
use super::connection::{Connection, Reply};
use super::masters::{self, Masters, Redirection, SLOT_COUNT, redirections};
use super::server::{Scan, Server};
use super::{unloaded, warn};
use crate::cli::loading::Target;
use bytes::Bytes;
use kvorum_core::ring::slot_of;
use std::collections::BTreeSet;

/// A server that seems to be alone is asked about one slot of so many.
const PROBE_STEP: usize = 256;

/// All of them.
pub struct Source {
    pub servers: Vec<Server>,
    /// Why it may not be the source that the user means.
    pub warnings: Vec<String>,
    /// As the user gave it.
    address: Address,
    /// Empty unless it is a cluster.
    masters: Masters,
    /// The index of the server of each slot.
    routes: Vec<usize>,
}

/// Refuses the target's own keyspace. It would always be equal, and the first part of a collection would replace what is still to be read.
fn check_is_other(server: &Server, address: &Address, target: &Target, keyspace: u8) -> Result<(), String> {
    match &server.connection.info {
        _ if !server.is_kvorum || address.database != u32::from(keyspace) => Ok(()),
        Reply::Error(_) => {
            Err(format!("{address} is a Kvorum node, and may be of this very cluster: let its user run INFO"))
        }
        info if info.line("kvorum_lineage") == target.lineage.as_deref() => Err(format!(
            "{address} leads to this very cluster, and keyspace {keyspace} cannot be copied into itself or compared with itself"
        )),
        _ => Ok(()),
    }
}

impl Source {
    /// Finds all servers, and checks that they answer and are not the target's `keyspace` itself.
    pub fn open(address: &Address, target: &Target, keyspace: u8) -> Result<Source, String> {
        let mut first = Server::of(masters::connect(address)?, target)?;
        check_is_other(&first, address, target, keyspace)?;
        let mut source = Source {
            servers: Vec::new(),
            warnings: Vec::new(),
            address: address.clone(),
            masters: Masters::default(),
            routes: vec![0; SLOT_COUNT],
        };
        if !first.is_in_cluster {
            return Ok(Source { servers: vec![first], ..source });
        }
        let masters = Masters::of(&mut first.connection)?;
        source.routes =
            masters.slots.iter().map(|master| source.add(master, target)).collect::<Result<_, _>>()?;
        for master in &masters.without_slots {
            // It has keys only if a slot is on its way there, and `follow_redirections` fails then.
            let _ = source.add(master, target);
        }
        Ok(Source { masters, ..source })
    }
    /// The index of a server, which is added if it is new.
    fn add(&mut self, endpoint: &Endpoint, target: &Target) -> Result<usize, String> {
        if let Some(index) = self.servers.iter().rposition(|it| it.connection.address.endpoint() == *endpoint)
        {
            return Ok(index);
        }
        let mut server = Server::of(Connection::open(&self.address.of_member(endpoint))?, target)?;
        // It connects again when its turn comes, which may be hours away.
        server.connection.close();
        self.servers.push(server);
        Ok(self.servers.len() - 1)
    }
    /// Has each server confirm its slots, and adds those to which it redirects, whatever it has said of itself and of others.
    pub fn follow_redirections(&mut self, target: &Target) -> Result<(), String> {
        let (first, some) = (&mut self.servers[0], (0..SLOT_COUNT).step_by(PROBE_STEP).collect());
        if !first.is_in_cluster && redirections(&mut first.connection, &some)?.is_empty() {
            return Ok(());
        }
        let (listed_count, mut index) = (self.servers.len(), 0);
        while let Some(server) = self.servers.get_mut(index) {
            let slots = (0..SLOT_COUNT).filter(|slot| self.routes[*slot] == index).collect();
            for Redirection { slot, to, is_owner } in redirections(&mut server.connection, &slots)? {
                let other = self.add(&to, target)?;
                self.routes[slot] = if is_owner { other } else { index };
            }
            index += 1;
        }
        for Server { connection, .. } in &self.servers[listed_count..] {
            warn(format!(
                "the source redirects to {}, which it does not list as a master",
                connection.address
            ));
        }
        Ok(())
    }
    /// Gives each server that has any of these keys its share.
    pub fn route<T>(
        &mut self,
        items: Vec<T>,
        key_of: fn(&T) -> &Bytes,
    ) -> impl Iterator<Item = (&mut Server, Vec<T>)> {
        let mut shares: Vec<Vec<T>> = self.servers.iter().map(|_| Vec::new()).collect();
        for item in items {
            shares[self.routes[usize::from(slot_of(key_of(&item)).0)]].push(item);
        }
        self.servers.iter_mut().zip(shares).filter(|(_, share)| !share.is_empty())
    }
    /// Sends a command for each key, and returns those whose replies are wanted.
    pub fn filter(
        &mut self,
        keys: Vec<Bytes>,
        command: &str,
        is_wanted: impl Fn(&Bytes, &Reply) -> bool,
    ) -> Result<Vec<Bytes>, String> {
        let mut wanted = Vec::new();
        for (Server { connection, .. }, keys) in self.route(keys, |key| key) {
            keys.iter()
                .for_each(|key| connection.push(command.split(' ').map(str::as_bytes).chain([&key[..]])));
            let replies = keys.into_iter().zip(connection.replies()?);
            wanted.extend(replies.filter(|(key, reply)| is_wanted(key, reply)).map(|(key, _)| key));
        }
        Ok(wanted)
    }
    /// Whether any of its keys match.
    pub fn has_keys(&mut self, pattern: &[u8]) -> Result<bool, String> {
        for server in &mut self.servers {
            let mut scan = Scan::new(pattern);
            while let Some(keys) = scan.next(server)? {
                if !keys.is_empty() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
    /// How many keys it has evicted, if that is known.
    pub fn count_evictions(&mut self) -> Result<Option<u64>, String> {
        self.servers.iter_mut().map(Server::count_evictions).sum()
    }
    /// Fails if keys may have gone to another master since [`Source::open`]: a scan may have missed them.
    pub fn check_masters(&mut self) -> Result<(), String> {
        let first = &mut self.servers[0];
        if first.is_in_cluster {
            let now = Masters::of(&mut first.connection)?;
            if now.slots != self.masters.slots || !now.without_slots.is_subset(&self.masters.without_slots) {
                return Err(
                    "the source has a new master, or slots have moved to other masters meanwhile".into()
                );
            }
        } else if let master = first.connection.address.endpoint()
            && master != self.address.endpoint()
            && masters::connect(&self.address)?.address.endpoint() != master
        {
            return Err(format!("the Sentinel {} names another master now", self.address));
        }
        Ok(())
    }
    /// How many keys it had at the start, if the user may ask.
    pub fn key_count(&self) -> Option<u64> {
        self.servers.iter().map(|server| server.key_count).sum()
    }
    /// Refuses a server that was started on files and has not loaded them. Adds a warning if that may be so.
    pub fn check_is_loaded(&mut self) -> Result<(), String> {
        // The masters of a cluster may share a folder.
        let doubt = match &mut self.servers[..] {
            [server] if !server.is_in_cluster => unloaded::check(server)?,
            _ => None,
        };
        let of_empty = "the source has no keys in any database. If it was started on the files of a Redis, it has not loaded them: \
            give their path to `kvorum import`, which says how";
        self.warnings
            .extend(doubt.or_else(|| self.servers.iter().all(Server::is_empty).then(|| of_empty.into())));
        Ok(())
    }
    /// What the user should know before it is copied.
    pub fn notices(&self) -> impl Iterator<Item = String> {
        let mut others: BTreeSet<u32> =
            self.servers.iter().flat_map(|server| server.databases.clone()).collect();
        others.remove(&self.address.database);
        let of_other = |number| {
            format!(
                "database {number} of the source has keys, too: an address that ends in /{number} copies those to the \
                 database of that number"
            )
        };
        let of_replica = "the source is a replica, and may lack the last writes of its master";
        others.into_iter().map(of_other).chain(self.servers[0].is_replica.then(|| of_replica.into()))
    }
}
