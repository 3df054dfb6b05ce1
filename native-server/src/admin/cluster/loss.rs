//! `/loss`: which partitions may have lost acknowledged writes, and an operator's acceptance of that. `kvorum node
//! accept-loss` repeats the request until it is decided.

use crate::admin::http::response::no_member;
use crate::admin::state::Admin;
use crate::api::reports::{DroppedAt, LossPlan};
use crate::host::disk::Disk;
use crate::reactor::{ShardMail, ShardTables};
use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::{DecodeError, KeyspaceId, PartitionId, Reader, Writer};
use kvorum_core::control::{Histories, Input, Loss};
use kvorum_core::data::Shard;
use kvorum_core::message::JournalHistory;
use std::sync::Arc;
use tokio::sync::oneshot;

/// `GET /loss`: what is at stake. Nothing changes.
pub async fn plan(State(admin): State<Admin>) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let mut plan = LossPlan { loss: Loss::of(&view), dropped: Vec::new(), not_compared: Vec::new() };
    if plan.loss.is_open {
        let mut answers = admin.ask_members(&view, "/loss/journals").await;
        answers.extend(own_histories(&admin).await.map(|own| (view.me, own.into())));
        let held = answers.iter().filter_map(|(id, bytes)| {
            // Another folder may run at a member's address.
            let (store, held) = read_histories(bytes).ok()?;
            (view.topology.member(*id)?.store == store).then_some((*id, held))
        });
        let held: Vec<_> = held.collect();
        let dropped = Loss::dropped(&view, &held);
        for member in view.topology.members.iter().filter(|member| !member.is_given_up()) {
            let own = || dropped.iter().filter(|dropped| dropped.member == member.id);
            if own().next().is_some() {
                let (partitions, steps) =
                    (own().map(|it| it.partition.0).collect(), own().map(|it| it.step_count).sum());
                plan.dropped.push(DroppedAt { member: member.name.clone(), partitions, steps });
            } else if held.iter().all(|(id, _)| *id != member.id) {
                plan.not_compared.push(member.name.clone());
            }
        }
    }
    Json(plan).into_response()
}

/// `POST /loss`: asks the cluster to accept it. The answer is that of `GET`, without the journals.
pub async fn accept(State(admin): State<Admin>) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let loss = Loss::of(&view);
    if loss.is_open {
        admin.shared.tell_control(Input::AcceptLoss);
    }
    Json(loss).into_response()
}

/// `GET /loss/journals`: the histories of this node's journals, for another member's plan.
pub async fn journals(State(admin): State<Admin>) -> Response {
    own_histories(&admin).await.map_or_else(no_member, IntoResponse::into_response)
}

/// The node's store, and then each journal.
async fn own_histories(admin: &Admin) -> Option<Vec<u8>> {
    let (view, mut bytes) = (admin.shared.view()?, Vec::new());
    Writer(&mut bytes).u64(view.topology.member(view.me)?.store);
    for index in 0..admin.shared.shards().len() {
        let (sender, receiver) = oneshot::channel::<Vec<_>>();
        let look = move |shard: &mut Shard, _: &Disk, _: &Arc<ShardTables>| {
            _ = sender.send(shard.histories().collect())
        };
        admin.shared.tell_shard(index, ShardMail::Look(Box::new(look)));
        for ((partition, keyspace), history) in receiver.await.ok()? {
            let w = &mut Writer(&mut bytes);
            w.u16(partition.0);
            w.u8(keyspace.0);
            history.encode(w);
        }
    }
    Some(bytes)
}

fn read_histories(bytes: &[u8]) -> Result<(u64, Histories), DecodeError> {
    let r = &mut Reader::new(bytes);
    let (store, mut held) = (r.u64()?, Histories::new());
    while r.remaining() > 0 {
        held.insert((PartitionId(r.u16()?), KeyspaceId(r.u8()?)), JournalHistory::decode(r)?);
    }
    Ok((store, held))
}
