//! Combines the surveys of all members into the newest topology, the members with hints, and the unreadable ones.

use super::io::Question;
use super::protocol::{Answer, Query, Survey};
use crate::base::{MemberId, PartitionId, VecMap};
use crate::ring::{Keyspace, Member, Mode};
use alloc::{boxed::Box, format, string::String, vec::Vec};

/// A member's own copies, or its hints for one target.
#[derive(Clone, Copy)]
pub struct Source {
    pub member: MemberId,
    pub hints_for: Option<MemberId>,
}

pub struct Cluster {
    /// The survey with the newest topology.
    pub newest: Box<Survey>,
    /// The time by the slowest clock.
    pub now_ms: u64,
    /// Members that are not asked until the next survey, with the reason.
    pub missing: VecMap<MemberId, String>,
    /// Hints that are stored after the survey belong to writes that the backup does not promise.
    hints: Vec<(PartitionId, Source)>,
}

impl Cluster {
    /// Returns a question for each member that the first survey names.
    pub fn questions(first: &Survey) -> Vec<Question> {
        let question = |member: &Member| Question { member: Some(member.name.clone()), query: Query::Survey };
        first.topology.members.iter().map(question).collect()
    }

    /// Adds up the answers to those questions.
    pub fn new(first: Box<Survey>, answers: Vec<Result<Answer, String>>) -> Cluster {
        let (asked, mut now_ms, mut newest) = (first.topology.members.clone(), first.now_ms, first);
        let mut answered = VecMap::new();
        for (member, answer) in asked.iter().zip(answers) {
            let hinted = answer.and_then(Answer::into_survey).and_then(|mut survey| {
                if survey.store != member.store || survey.topology.lineage != newest.topology.lineage {
                    return Err(format!("another node answers at its admin address {}", member.admin));
                }
                now_ms = now_ms.min(survey.now_ms);
                let hinted = core::mem::take(&mut survey.hinted);
                if survey.topology.epoch > newest.topology.epoch {
                    newest = survey;
                }
                Ok(hinted)
            });
            answered.insert(member.id, hinted);
        }
        let (mut hints, mut missing) = (Vec::new(), VecMap::new());
        for member in &newest.topology.members {
            match answered.remove(&member.id).unwrap_or_else(|| Err("it has only just joined".into())) {
                Ok(hinted) if !member.refilling => {
                    for range in hinted {
                        hints.push((
                            range.partition,
                            Source { member: member.id, hints_for: range.hints_for },
                        ));
                    }
                }
                other => {
                    missing.insert(member.id, other.err().unwrap_or_else(|| "it is being refilled".into()));
                }
            }
        }
        Cluster { newest, now_ms, missing, hints }
    }

    pub fn member(&self, id: MemberId) -> &Member {
        let member = self.newest.topology.member(id);
        member.expect("owners and sources are members of the topology that names them")
    }

    pub fn owners(&self, partition: PartitionId) -> &[MemberId] {
        self.newest.topology.partition(partition).map_or(&[], |state| &state.owners)
    }

    pub fn hints(&self, partition: PartitionId) -> Vec<Source> {
        self.hints.iter().filter(|(of, _)| *of == partition).map(|(_, source)| *source).collect()
    }

    /// Checks rule 1. `Ok(false)` if it fails only for members whose data is lost, so that waiting would not help.
    pub fn check_enough(&self, keyspaces: &[Keyspace], partition: PartitionId) -> Result<bool, String> {
        let (owners, mut is_enough) = (self.owners(partition), true);
        for keyspace in keyspaces {
            let is_strong = keyspace.mode == Mode::Strong;
            let copies = if is_strong { owners.len() / 2 + 1 } else { owners.len().min(keyspace.w.into()) };
            let missing = self.missing.iter().filter(|(id, _)| !is_strong || owners.contains(id));
            if missing.clone().count() < copies {
                continue;
            }
            is_enough = false;
            if missing.clone().any(|(id, _)| !self.newest.lost.contains(id)) {
                let named: String =
                    missing.map(|(id, why)| format!("\n  {}: {why}", self.member(*id).name)).collect();
                return Err(format!(
                    "keyspace {} has W={copies}, so an acknowledged write may exist only on members that cannot be \
                     read:{named}",
                    keyspace.id.0
                ));
            }
        }
        Ok(is_enough)
    }
}
