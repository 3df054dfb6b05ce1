//! Finds the masters behind an address: by asking a Sentinel, by a cluster's lists, or by its redirections.

use super::address::{Address, Endpoint};
use super::connection::{Connection, OpenError, Reply};
use super::error_reply::Cause;
use kvorum_core::ring::slot_of;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub const SLOT_COUNT: usize = 16_384;

/// Connects to a server, or to the master that it names if it is a Sentinel.
pub fn connect(address: &Address) -> Result<Connection, String> {
    // The password is the master's, and Sentinels often have none.
    let mut connection = Connection::open(address).or_else(|why| {
        let is_refused = matches!(why, OpenError::Login(_));
        let anonymous =
            is_refused.then(|| Connection::open(&Address { login: Vec::new(), ..address.clone() }));
        anonymous.and_then(Result::ok).filter(Connection::is_sentinel).ok_or(why)
    })?;
    if !connection.is_sentinel() {
        return match address.master_name {
            Some(_) => Err(format!("--source-master is for a Sentinel, and the source {address} is none")),
            None => Ok(connection),
        };
    }
    let reply = connection.ask(["SENTINEL", "MASTERS"])?;
    let field = |master: &Reply, name| master.field(name).map(Reply::string).unwrap_or_default();
    let is_meant =
        |master: &&Reply| address.master_name.as_ref().is_none_or(|name| *name == field(master, "name"));
    let names: Vec<String> = reply.items().iter().map(|master| field(master, "name")).collect();
    match reply.items().iter().filter(is_meant).collect::<Vec<_>>()[..] {
        [master] => {
            let master =
                address.of_member(&(field(master, "ip"), field(master, "port").parse().unwrap_or(0)));
            Connection::open(&master).map_err(String::from).map_err(|why| {
                format!("{why}. The Sentinel {address} names this master; you can also give its address")
            })
        }
        _ if names.is_empty() => {
            Err(format!("the Sentinel {address} names no master: give the master's address"))
        }
        _ => Err(format!("the Sentinel {address} watches {names:?}: choose one with --source-master")),
    }
}

/// The masters of a cluster, as one of its nodes lists them.
#[derive(Default)]
pub struct Masters {
    /// That of each slot.
    pub slots: Vec<Endpoint>,
    /// Such a master has keys while its first slot is on its way to it. One that is missing here is then found by a redirection.
    pub without_slots: BTreeSet<Endpoint>,
}

impl Masters {
    pub fn of(connection: &mut Connection) -> Result<Masters, String> {
        // In this order, a master that gets its first slot between the two is in both.
        let nodes = connection.ask(["CLUSTER", "NODES"])?;
        let mut masters = Masters { slots: slots_of(connection)?, ..Masters::default() };
        let uses_names = masters.slots[0].0.parse::<IpAddr>().is_err();
        for line in nodes.string().lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let [_, place, flags, _, _, _, _, _, slots @ ..] = &words[..] else { continue };
            let has = |flag| flags.split(',').any(|it| it == flag);
            // A slot that is being moved stands in brackets.
            if !has("master") || slots.iter().any(|slot| slot.starts_with(char::is_numeric)) {
                continue;
            }
            // `IP:PORT@BUS[,HOSTNAME]`
            let name = place.split(',').nth(1).filter(|name| uses_names && !name.is_empty());
            let endpoint = place.split('@').next().and_then(|text| endpoint_in(text, &connection.address));
            if let Some((host, port)) = endpoint.filter(|_| !has("fail") && !has("noaddr")) {
                masters.without_slots.insert((name.map_or(host, Into::into), port));
            }
        }
        Ok(masters)
    }
}

/// A member that does not know its host means the one by which it was reached.
fn host_of(text: &str, asked: &Address) -> String {
    if matches!(text, "" | "?") { asked.host.clone() } else { text.into() }
}

fn endpoint_in(text: &str, asked: &Address) -> Option<Endpoint> {
    let (host, port) = text.rsplit_once(':')?;
    Some((host_of(host, asked), port.parse().ok()?))
}

fn slots_of(connection: &mut Connection) -> Result<Vec<Endpoint>, String> {
    let (reply, address) = (connection.ask(["CLUSTER", "SLOTS"])?, &connection.address);
    if let Reply::Error(why) = &reply {
        return Err(format!("the source {address} is a cluster, and refuses CLUSTER SLOTS: {why}"));
    }
    let mut slots = vec![None; SLOT_COUNT];
    for range in reply.items() {
        let [Reply::Integer(first), Reply::Integer(last), master, ..] = range.items() else { continue };
        let [host, Reply::Integer(port), ..] = master.items() else { continue };
        let master = (host_of(&host.string(), address), *port as u16);
        slots.get_mut(*first as usize..=*last as usize).unwrap_or_default().fill(Some(master));
    }
    let slots: Option<Vec<Endpoint>> = slots.into_iter().collect();
    slots.ok_or_else(|| format!("the source {address} is a cluster in which some slots have no master"))
}

/// Where a server sends a client with a key of a slot.
pub struct Redirection {
    pub slot: usize,
    pub to: Endpoint,
    /// `MOVED`. With `ASK` the slot is only on its way there.
    pub is_owner: bool,
}

/// Asks for a key of each of these slots. The keys do not exist, so a slot that is being moved answers `ASK`.
pub fn redirections(
    connection: &mut Connection,
    slots: &BTreeSet<usize>,
) -> Result<Vec<Redirection>, String> {
    let (mut keys, mut number) = (BTreeMap::new(), 0u64);
    while keys.len() < slots.len() {
        let key = format!("kvorum-probe-{number}");
        keys.extend(slots.get(&usize::from(slot_of(key.as_bytes()).0)).map(|slot| (*slot, key)));
        number += 1;
    }
    keys.values().for_each(|key| connection.push(["TYPE", key]));
    let replies = connection.replies()?;
    let redirection = |(slot, reply)| {
        let Reply::Error(error) = reply else { return None };
        let Cause::Redirected { to, is_owner } = error.cause else { return None };
        Some(Redirection { slot, to: endpoint_in(&to, &connection.address)?, is_owner })
    };
    Ok(keys.into_keys().zip(replies).filter_map(redirection).collect())
}
