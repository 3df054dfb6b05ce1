//! `GET /picture`: what the web page draws of a live cluster. The shapes are those of a simulated cluster, which
//! `wasm/npm/index.d.ts` describes.
//!
//! Each member tells only what it holds and what it believes. The page asks every member and combines the answers. A
//! node names others by their place among the members, sorted by number.

use super::copies::copies_of;
use super::differing::Differing;
use super::hub::Hub;
use super::preview::Previews;
use crate::admin::http::response::bad;
use crate::admin::state::Admin;
use crate::api::percent::percent_decode;
use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{HintCount, ShardPicture, Snapshot};
use kvorum_core::node::{
    ClusterPicture, KeyspacePicture, NodePicture, Places, RequestCounts, key_picture, node_picture,
};
use kvorum_core::ring::{Mode, View};
use kvorum_core::version::Resolve;
use serde_json::{Value, json};

/// Longest key of which a picture is drawn: each of its bytes may take three in an address, and those have a limit.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The state of `/picture` and `/events`. Clones share it.
#[derive(Clone)]
pub struct Pictures {
    pub admin: Admin,
    pub hub: Hub,
    differing: Differing,
    previews: Previews,
}

impl Pictures {
    pub fn new(admin: Admin, hub: Hub) -> Pictures {
        Pictures { admin, hub, differing: Differing::default(), previews: Previews::default() }
    }
}

/// `GET /picture`: the cluster, and if asked for (`node`, `key`, `keyspace`) this node and what is known of a key.
pub async fn picture(State(pictures): State<Pictures>, uri: Uri) -> Response {
    let asked = match Asked::read(uri.query().unwrap_or_default()) {
        Ok(asked) => asked,
        Err(message) => return bad(&message),
    };
    let view = pictures.admin.shared.view();
    if view.is_some_and(|view| view.topology.keyspace(KeyspaceId(asked.keyspace)).is_none()) {
        return bad(&format!("there is no keyspace {}", asked.keyspace));
    }
    Json(whole(&pictures, &asked).await).into_response()
}

/// The first message of an event stream: what `/status` knows without asking others, and the picture.
pub async fn first_message(Pictures { admin, hub, .. }: &Pictures) -> Value {
    let mut message = super::status::snapshot(admin).await;
    let picture = cluster(admin, hub, &admin.pictures(None).await).await;
    message["picture"] = serde_json::to_value(picture).unwrap_or_default();
    message
}

async fn whole(Pictures { admin, hub, differing, previews }: &Pictures, asked: &Asked) -> Value {
    let view = admin.shared.view();
    let view = view.as_deref();
    let places = view.map(Places::of).unwrap_or_default();
    let asked_key = asked.key.as_deref().map(|key| (KeyspaceId(asked.keyspace), key));
    let shards = admin.pictures(asked_key).await;
    let node = match view {
        Some(view) if asked.node => Some(node(admin, differing, view, &places, shards.clone()).await),
        _ => None,
    };
    let key = match (view, asked_key) {
        (Some(view), Some(key)) => {
            let held = copies_of(admin, view, &places, key).await;
            let mut picture = json!(key_picture(view, &places, key, &held));
            if let Some(collection) = previews.of(admin, key, &held).await {
                picture["collection"] = collection;
            }
            Some(picture)
        }
        _ => None,
    };
    json!({
        "place": view.and_then(|view| places.at(view.me)),
        "members": view.map_or_else(Vec::new, |view| view.topology.members.iter().map(|member| member.id).collect()),
        "wallMs": admin.now_ms(),
        "cluster": cluster(admin, hub, &shards).await,
        "node": node,
        "key": key,
        "keyMode": view.and_then(|view| Some(view.topology.keyspace(KeyspaceId(asked.keyspace))?.mode)),
    })
}

/// The cluster as this node sees it. Sizes are of this node alone: the others tell theirs themselves.
async fn cluster(admin: &Admin, hub: &Hub, shards: &[(ShardPicture, Vec<HintCount>)]) -> ClusterPicture {
    let (seen, (counts, _)) = (admin.control_snapshot().await, admin.snapshots().await);
    let view = admin.shared.view();
    let now = admin.shared.clock.now().mono;
    let mut picture = match (&view, &seen) {
        (Some(view), Some(seen)) => ClusterPicture::seen_by(view, seen, &Places::of(view), now),
        // No member of any cluster yet.
        _ => ClusterPicture {
            now_us: now.0,
            events: 0,
            digest: String::new(),
            epoch: 0,
            keyspace: KeyspacePicture { n: 0, r: 0, w: 0, resolve: Resolve::Lww, mode: Mode::Available },
            nodes: Vec::new(),
            owners: Vec::new(),
            moving: Vec::new(),
            cuts: Vec::new(),
            suspicions: Vec::new(),
            requests: RequestCounts::default(),
        },
    };
    picture.events = hub.event_count();
    picture.requests = requests(&counts);
    let me = view.as_ref().and_then(|view| Places::of(view).at(view.me));
    if let Some(own) = me.and_then(|me| picture.nodes.get_mut(me as usize)) {
        let sum = |of: &dyn Fn(&Snapshot) -> u64| counts.iter().map(of).sum();
        own.memtable_bytes = sum(&|shard| shard.engine.memtable_bytes);
        own.memtable_bytes_max = shards.iter().map(|(shard, _)| shard.memtable.bytes_max).sum();
        own.hints = sum(&|shard| shard.counters.hints_pending);
        own.keys = sum(&|shard| shard.counters.keys);
    }
    picture
}

/// What this node coordinated since its start.
fn requests(shards: &[Snapshot]) -> RequestCounts {
    let sum = |of: fn(&Snapshot) -> u64| shards.iter().map(of).sum::<u64>();
    let asked = sum(|shard| shard.counters.gets + shard.counters.puts);
    let not_done = sum(|shard| shard.counters.refused + shard.counters.in_doubt);
    RequestCounts { asked, done: asked.saturating_sub(not_done) }
}

async fn node(
    admin: &Admin,
    differing: &Differing,
    view: &View,
    places: &Places,
    shards: Vec<(ShardPicture, Vec<HintCount>)>,
) -> NodePicture {
    let differing = differing.now(admin, view).await;
    let (shards, hints): (Vec<_>, Vec<_>) = shards.into_iter().unzip();
    let refilling = view.topology.member(view.me).is_some_and(|member| member.refilling);
    // It answers: whatever others believe, it runs.
    let state = if refilling { "refilling" } else { "up" };
    node_picture(view, places, state, &admin.shared.settings.name, shards, &hints.concat(), &differing)
}

/// What is asked for.
#[derive(Debug, Default, PartialEq, Eq)]
struct Asked {
    key: Option<Vec<u8>>,
    keyspace: u8,
    node: bool,
}

impl Asked {
    /// From the raw query: a key that is no UTF-8 is a key too.
    fn read(query: &str) -> Result<Asked, String> {
        let mut asked = Asked::default();
        for part in query.split('&') {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            match name {
                "key" => {
                    // As forms and `URLSearchParams` encode a space.
                    let key = percent_decode(&value.replace('+', " "));
                    let key = key.ok_or("the key is not percent-encoded")?;
                    if key.len() > KEY_BYTES_MAX {
                        return Err(format!(
                            "the key is {} bytes long; /picture accepts keys of up to {KEY_BYTES_MAX} bytes",
                            key.len()
                        ));
                    }
                    asked.key = Some(key);
                }
                "keyspace" => {
                    asked.keyspace = value.parse().map_err(|_| "the keyspace is no number below 256")?
                }
                "node" => asked.node = value != "0",
                _ => {}
            }
        }
        Ok(asked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_names_any_key_but_a_huge_one() {
        let asked = |query: &str| Asked::read(query);
        assert_eq!(asked(""), Ok(Asked::default()));
        assert_eq!(asked("node=1"), Ok(Asked { key: None, node: true, keyspace: 0 }));
        let key = |key: &[u8]| Ok(Asked { key: Some(key.to_vec()), node: false, keyspace: 0 });
        assert_eq!(asked("key=city%3AKR+Seoul&node=0"), key(b"city:KR Seoul"));
        assert_eq!(asked("key=%ff%00"), key(&[0xff, 0]));
        assert_eq!(asked("key="), key(b""));
        assert!(asked("key=%f").is_err());
        assert!(asked(&format!("key={}", "k".repeat(KEY_BYTES_MAX))).is_ok());
        let refused = asked(&format!("key={}", "k".repeat(KEY_BYTES_MAX + 1))).unwrap_err();
        assert!(refused.contains("16385") && refused.contains("16384"), "{refused}");
    }
}
