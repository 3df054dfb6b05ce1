//! The list of what folders or a backup must hold, and its file.
//!
//! The file has one JSON object on each line: first [`About`], then the users and libraries, then each keyspace with its keys behind it.
//! Lists of format 0 name no keyspace: their keys are those of keyspace 0.

use super::libraries::{self, Library};
use super::rows::{self, Row, ask};
use super::users::User;
use crate::cluster::{PartitionStatus, Status};
use crate::cluster_port::cluster_address;
use crate::http;
use crate::node::{Node, PATIENCE};
use crate::resp::{Client, Reply};
use crate::wait::until;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;

/// Functions are called in this keyspace, which is strong in every mode.
const CALLED_IN: u8 = 1;

/// Where a node of the folders was reached. Members look for one another there.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Place {
    /// Its name, and that of its folder.
    pub name: String,
    /// For clients.
    pub listen: SocketAddr,
    /// For HTTP.
    pub admin: SocketAddr,
    /// For other nodes.
    pub peer: SocketAddr,
    /// Its zone, if it has one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// For clients of Redis Cluster, if it has such a port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_port: Option<SocketAddr>,
}

impl Place {
    /// Where this node is, without a zone.
    pub fn of(node: &Node) -> Place {
        let (listen, admin, peer) = (node.listen, node.admin, node.peer);
        Place {
            name: node.name.clone(),
            listen,
            admin,
            peer,
            zone: String::new(),
            cluster_port: cluster_address(node),
        }
    }
}

/// The first line.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct About {
    /// How the folders came about.
    pub story: String,
    /// What their maker found in them, if the story names a state that is hard to catch.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proof: String,
    /// The members. A backup has none.
    pub nodes: Vec<Place>,
    /// Nodes that were drained or removed. Their folders are there, and must never serve again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<Place>,
    /// Name and password of a user with all rights, if the user `default` is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<(String, String)>,
    /// Whether the cluster was made with `--mode redis`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_standalone: bool,
    /// The value of `notify-keyspace-events`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub events: String,
    /// The tokens of each member, if the cluster was made with `--placement ring`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u16>,
    /// The owners of each partition, with blanks between their names. Only a ring at rest lists them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub owners: Vec<String>,
    /// The zones whose owners lead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lead_zones: Vec<String>,
    /// The keyspace that is being sharded, at the stage in which it comes to rest after a start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharding: Option<Sharding>,
}

/// A sharding that has begun and not ended, as `GET /status` has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharding {
    /// The number of the keyspace.
    pub keyspace: u8,
    /// `rehearsing`, `copying`, `paused` or `stopped`.
    pub stage: String,
}

/// The settings of a keyspace, as `GET /status` has them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyspace {
    /// Its number, as in `SELECT`.
    #[serde(rename = "keyspace", alias = "id")]
    pub id: u8,
    /// `available` or `strong`.
    pub mode: String,
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
    /// What happens to concurrent values.
    pub resolve: String,
    /// When a replica acknowledges.
    pub durability: String,
    /// Whether all its keys count as one slot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_single: bool,
    /// Its limits, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<Cache>,
}

/// The limits of a cache. 0 is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cache {
    /// The value of `--max-bytes`.
    pub bytes_max: u64,
    /// The value of `--ttl-max`.
    pub ttl_max_ms: u64,
    /// The value of `--evict`.
    #[serde(default)]
    pub evict: Evict,
}

/// Which keys a cache evicts first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Evict {
    /// Those that expire first, as in all caches of format 3.
    #[default]
    Soonest,
    /// Any that expire.
    Random,
}

/// Any line but the first.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Line {
    User(User),
    Library(Library),
    Keyspace(Keyspace),
    Row(Row),
}

/// What the cluster has decided, out of `GET /status`.
#[derive(Deserialize)]
struct Decided {
    databases: Vec<Keyspace>,
    #[serde(default)]
    single_databases: Vec<u8>,
    #[serde(default)]
    caches: BTreeMap<u8, Cache>,
    #[serde(default)]
    standalone: bool,
    #[serde(default)]
    tokens: Option<u16>,
    #[serde(default)]
    lead_zones: Vec<String>,
    sharding: Option<Sharding>,
    nodes: Vec<Place>,
    partitions: Vec<PartitionStatus>,
}

impl Decided {
    fn owners(&self) -> Vec<String> {
        self.partitions.iter().map(|partition| partition.owners.join(" ")).collect()
    }
}

/// What folders must hold.
#[derive(Debug, Clone, Default)]
pub struct Held {
    /// Whose they are.
    pub about: About,
    /// All users, or none if nobody has made one.
    pub users: Vec<User>,
    /// All function libraries.
    pub libraries: Vec<Library>,
    /// All keyspaces, or none in a list of format 0.
    pub keyspaces: Vec<Keyspace>,
    /// The keys of each keyspace.
    pub rows: BTreeMap<u8, Vec<Row>>,
}

impl Held {
    /// Reads it.
    pub fn read(path: &Path) -> Held {
        let text = std::fs::read_to_string(path).expect("the file can be read");
        let mut lines = text.lines();
        let about = lines.next().expect("a first line");
        let about = serde_json::from_str(about).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let mut held = Held { about, rows: BTreeMap::from([(0, Vec::new())]), ..Held::default() };
        for line in lines {
            match serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}")) {
                Line::User(user) => held.users.push(user),
                Line::Library(library) => held.libraries.push(library),
                Line::Keyspace(keyspace) => {
                    held.rows.entry(keyspace.id).or_default();
                    held.keyspaces.push(keyspace);
                }
                Line::Row(row) => {
                    let id = held.keyspaces.last().map_or(0, |keyspace| keyspace.id);
                    held.rows.entry(id).or_default().push(row);
                }
            }
        }
        held
    }
    /// Writes it.
    pub fn write(&self, path: &Path) {
        let mut lines: Vec<Line> = self.users.iter().cloned().map(Line::User).collect();
        lines.extend(self.libraries.iter().cloned().map(Line::Library));
        for keyspace in &self.keyspaces {
            lines.push(Line::Keyspace(keyspace.clone()));
            lines.extend(self.rows.get(&keyspace.id).into_iter().flatten().cloned().map(Line::Row));
        }
        let mut text = serde_json::to_string(&self.about).expect("it has a form in JSON") + "\n";
        text.extend(
            lines.iter().map(|line| serde_json::to_string(line).expect("it has a form in JSON") + "\n"),
        );
        std::fs::write(path, text).expect("the file can be written");
    }
    /// The same with this [`About::proof`].
    pub fn with_proof(mut self, proof: String) -> Held {
        self.about.proof = proof;
        self
    }
    /// The same without the keys of available keyspaces, which may be old until their hints are delivered.
    pub fn only_strong(&self) -> Held {
        let mut strong = self.clone();
        strong.rows.retain(|id, _| self.keyspaces.iter().any(|it| it.id == *id && it.mode == "strong"));
        strong
    }
    /// Compares all of it with what this node serves: keyspaces, placement, zones, users, libraries and keys.
    pub fn check(&self, node: &Node) {
        let decided = self.decided(node);
        if !self.keyspaces.is_empty() {
            assert_eq!(decided.databases, self.keyspaces, "the keyspaces differ");
        }
        assert_eq!(decided.standalone, self.about.is_standalone, "the mode differs");
        assert_eq!(decided.tokens, self.about.tokens, "the placement differs");
        if !self.about.owners.is_empty() {
            assert_eq!(decided.owners(), self.about.owners, "the owners differ");
        }
        assert_eq!(self.events(node), self.about.events, "the notifications differ");
        for place in &self.about.nodes {
            let found = decided.nodes.iter().find(|found| found.name == place.name);
            assert_eq!(found.map(|found| &found.zone), Some(&place.zone), "the zone of {}", place.name);
        }
        assert_eq!(decided.lead_zones, self.about.lead_zones, "the lead zones differ");
        assert_eq!(decided.sharding, self.about.sharding, "the sharding differs");
        self.check_users(node);
        if !self.libraries.is_empty() {
            libraries::check(&self.libraries, &mut self.client(node, CALLED_IN));
        }
        for (id, rows) in &self.rows {
            rows::check(rows, &mut self.client(node, *id));
        }
    }

    fn events(&self, node: &Node) -> String {
        let reply = ask(&mut self.client(node, 0), &[b"CONFIG", b"GET", b"notify-keyspace-events"]);
        reply.field("notify-keyspace-events").and_then(Reply::text).unwrap_or_default()
    }

    fn check_users(&self, node: &Node) {
        if self.about.login.is_some() {
            let reply = ask(&mut node.client(), &[b"GET", b"fruit"]);
            assert!(reply.error().starts_with("NOAUTH"), "without a login: {reply:?}");
        }
        let found = ask(&mut self.client(node, 0), &[b"ACL", b"USERS"]);
        let found: BTreeSet<String> = found.items().iter().filter_map(Reply::text).collect();
        let listed = self.users.iter().filter(|user| !user.is_deleted).map(|user| user.user.clone());
        assert_eq!(found, listed.chain(["default".to_owned()]).collect(), "the users differ");
        self.users.iter().for_each(|user| user.check(node));
    }
    /// Overwrites, deletes and adds keys of one keyspace through this node, and notes it. New values are `text`.
    pub fn change(&mut self, node: &Node, id: u8, text: &str) {
        let keyspace = self.keyspaces.iter().find(|keyspace| keyspace.id == id);
        let is_strong = keyspace.is_some_and(|keyspace| keyspace.mode == "strong");
        let mut client = self.client(node, id);
        let rows = self.rows.entry(id).or_default();
        rows::change(rows, &mut client, is_strong, text);
        if keyspace.and_then(|keyspace| keyspace.cache).is_some_and(|cache| cache.ttl_max_ms > 0) {
            rows::note_given_ends(rows, &mut client);
        }
    }
    /// [`Held::change`] in each keyspace. A list that has libraries also gets a new one.
    pub fn change_all(&mut self, node: &Node, text: &str) {
        for id in self.rows.keys().copied().collect::<Vec<_>>() {
            self.change(node, id, text);
        }
        if !self.libraries.is_empty() {
            let mut client = self.client(node, CALLED_IN);
            libraries::change(&mut self.libraries, &mut client, text);
        }
    }
    /// Lists the keyspaces, the mode, the placement, the lead zones, the sharding and the notifications as this node has them.
    pub fn note_keyspaces(&mut self, node: &Node) {
        let decided = self.decided(node);
        (self.keyspaces, self.about.is_standalone) = (decided.databases, decided.standalone);
        self.about.tokens = decided.tokens;
        (self.about.lead_zones, self.about.sharding) = (decided.lead_zones, decided.sharding);
        self.about.events = self.events(node);
    }

    /// Lists the owners of each partition as this node has them.
    pub fn note_owners(&mut self, node: &Node) {
        self.about.owners = self.decided(node).owners();
    }

    /// A connection with all rights, in this keyspace.
    pub fn client(&self, node: &Node, id: u8) -> Client {
        let mut client = node.client();
        if let Some((name, password)) = &self.about.login {
            assert_eq!(
                ask(&mut client, &[b"AUTH", name.as_bytes(), password.as_bytes()]),
                Reply::ok(),
                "{name}"
            );
        }
        assert_eq!(ask(&mut client, &[b"SELECT", id.to_string().as_bytes()]), Reply::ok(), "keyspace {id}");
        client
    }
    /// Waits until these nodes are all the members, see each other up, nothing moves and no hint waits.
    pub fn wait_whole(&self, nodes: &mut [Node]) {
        for node in nodes.iter_mut() {
            node.wait_ready();
        }
        for node in nodes.iter() {
            until(PATIENCE * 4, &format!("{} sees the whole cluster", node.name), || {
                let Status { nodes: seen, moving, hints, .. } = self.status(node)?;
                let is_up = seen.len() == nodes.len() && seen.iter().all(|n| n.state == "up" && !n.refilling);
                if is_up && moving == 0 && hints == 0 {
                    return Ok(());
                }
                Err(format!("{seen:?}, {moving} moving, {hints} hints wait"))
            });
        }
    }
    /// Waits until the members have switched to journals. Strong keys of format 1 are refused before that.
    pub fn wait_switched(&self, nodes: &[Node]) {
        for node in nodes {
            until(PATIENCE, "the members switch to journals", || {
                self.status::<Status>(node)?.protocol.ok_or_else(|| format!("{} has not", node.name))
            });
        }
    }
    /// Waits until somebody keeps hints for a member that is down.
    pub fn wait_hints(&self, node: &Node) {
        until(PATIENCE, "hints wait", || match self.status::<Status>(node)?.hints {
            0 => Err("none".into()),
            _ => Ok(()),
        });
    }
    fn decided(&self, node: &Node) -> Decided {
        let at_rest = || match self.status::<Decided>(node)? {
            Decided { sharding: Some(it), .. } if ["copying", "paused"].contains(&&*it.stage) => {
                Err(it.stage)
            }
            decided => Ok(decided),
        };
        let mut decided = until(PATIENCE, "the node tells its status, and copies no keyspace", at_rest).0;
        decided.tokens = decided.tokens.filter(|count| *count > 0);
        for keyspace in &mut decided.databases {
            keyspace.is_single = decided.single_databases.contains(&keyspace.id);
            keyspace.cache = decided.caches.get(&keyspace.id).copied();
        }
        decided
    }
    /// `GET /status`, with the login if one is needed.
    pub fn status<T: DeserializeOwned>(&self, node: &Node) -> Result<T, String> {
        let host = node.admin.to_string();
        let token = self.about.login.as_ref().map(|(name, password)| format!("Bearer {name}:{password}"));
        let mut headers = vec![("Host", host.as_str())];
        headers.extend(token.as_deref().map(|token| ("Authorization", token)));
        let answer =
            http::request(node.admin, "GET", "/status", &headers, &[]).map_err(|error| error.to_string())?;
        serde_json::from_slice(&answer.body).map_err(|error| format!("{error}: {}", answer.text()))
    }
}
