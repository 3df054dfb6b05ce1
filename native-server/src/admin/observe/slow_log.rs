//! `GET /slowlog`: the latest slow commands of all members. A user without `SLOWLOG GET` sees neither arguments nor clients,
//! and nobody sees a key that they may not read.

use crate::admin::http::query::Checked;
use crate::admin::http::query::Extent;
use crate::admin::state::Admin;
use crate::api::elements::OwnedWord;
use crate::command::rights::permit_named;
use crate::command::{SlowCommand, begins_with_key};
use crate::shared::access::KeyUse;
use crate::shared::access::Login;
use axum::extract::{Query, State};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};

/// Most commands of an answer. Those that have worked themselves get up to half of the places, however old they are.
const COUNT_MAX: usize = 50;

#[derive(Debug, Serialize, Deserialize)]
struct Slow {
    node: String,
    /// By the clock of its node.
    age_ms: u64,
    took_us: u64,
    /// As `SLOWLOG GET` has them, without its notes.
    words: Vec<OwnedWord>,
    client: Option<String>,
    /// This and the next three are known only of a command that has worked for long.
    work_us: Option<u64>,
    keyspace: Option<u8>,
    partition: Option<u16>,
    key: Option<OwnedWord>,
    /// So many more commands have waited with it.
    others: u32,
}

impl Slow {
    fn of(admin: &Admin, command: &SlowCommand) -> Slow {
        let work = command.work.as_ref();
        let place = work.and_then(|work| work.place);
        Slow {
            node: admin.shared.settings.name.clone(),
            age_ms: admin.shared.clock.now().wall.since(command.at).as_millis(),
            took_us: command.time.0,
            words: command.summary.words().into_iter().map(OwnedWord).collect(),
            client: command.client.as_ref().map(|client| client.addr.to_string()),
            work_us: work.map(|work| work.time.0),
            keyspace: place.map(|(keyspace, _)| keyspace.0),
            partition: place.map(|(_, partition)| partition.0),
            key: work.and_then(|work| Some(OwnedWord(work.key.as_ref()?.to_vec()))),
            others: command.other_count,
        }
    }
}

/// Only the commands that have worked there are wanted. A partition alone is one of keyspace 0.
#[derive(Debug, Deserialize)]
pub struct Place {
    keyspace: Option<u8>,
    partition: Option<u16>,
}

/// Returns the latest commands of those of several members.
fn latest(mut commands: Vec<Slow>) -> Vec<Slow> {
    commands.sort_by_key(|command| command.age_ms);
    let mut spared_count = commands.iter().filter(|it| it.work_us.is_some()).count().min(COUNT_MAX / 2);
    let mut free_count = COUNT_MAX - spared_count;
    commands.retain(|command| {
        let count =
            if command.work_us.is_some() && spared_count > 0 { &mut spared_count } else { &mut free_count };
        count.checked_sub(1).map(|left| *count = left).is_some()
    });
    commands
}

/// `GET /slowlog?keyspace=K&partition=P`.
pub async fn slow_log(
    State(admin): State<Admin>,
    Extension(login): Extension<Login>,
    Query(extent): Query<Extent>,
    Checked(Place { keyspace, partition }): Checked<Place>,
) -> Json<serde_json::Value> {
    let keyspace = keyspace.or(partition.map(|_| 0));
    let is_wanted = |it: &Slow| {
        keyspace.is_none() || (it.keyspace == keyspace && (partition.is_none() || it.partition == partition))
    };
    let within = partition.map(|partition| format!("&partition={partition}")).unwrap_or_default();
    let (count, path) = match keyspace {
        Some(keyspace) => (usize::MAX, format!("/slowlog?keyspace={keyspace}{within}")),
        None => (COUNT_MAX, "/slowlog".into()),
    };
    let own = admin.shared.settings.slow_log.latest(count, |command| Slow::of(&admin, command));
    let own: Vec<Slow> = own.into_iter().filter(is_wanted).take(COUNT_MAX).collect();
    let (answers, silent) =
        if extent.is_local() { (vec![own], Vec::new()) } else { admin.gather(&path, own).await };
    let mut commands = latest(answers.into_iter().flatten().collect());
    let may_see_all = permit_named(&login.user, b"slowlog|get").is_ok();
    for command in &mut commands {
        command.key.take_if(|key| !may_see_all || !login.user.may_use(&key.0, KeyUse::READ));
        if let [name, first, ..] = &mut command.words[..]
            && begins_with_key(&name.0)
            && !login.user.may_use(&first.0, KeyUse::READ)
        {
            first.0 = b"(redacted)".into();
        }
        if !may_see_all {
            command.words.truncate(1);
            command.client = None;
        }
    }
    Json(match extent.is_local() {
        true => serde_json::json!(commands),
        false => serde_json::json!({ "commands": commands, "silent": silent }),
    })
}
