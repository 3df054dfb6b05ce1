//! What a draft is told about its node and its journal. It is a copy, so a job can take it to another thread.

use crate::base::{KeyspaceId, PartitionId, Sabotage};
use crate::data::context::Context;
use crate::data::journal::clock::time_of;
use crate::data::journal::upkeep::Quotas;
use crate::data::store::JournalId;
use crate::data::timing::IN_PLACE_TIME;
use crate::message::{Ballot, StepId};
use crate::ring::Stage;
use crate::value::{Budget, Copying, Draft, EventClasses, Meter, Phase, Quota, Records, Time, Totals};

#[derive(Debug, Clone)]
pub struct Setting {
    totals: Totals,
    time: Time,
    /// The last applied step.
    last: StepId,
    keyspace: KeyspaceId,
    partition: PartitionId,
    is_atomic: bool,
    has_blocked: bool,
    copying: Copying,
    quota: Option<Quota>,
    votes_needed: u8,
    events: EventClasses,
    seed: u64,
    sample_shift: u32,
    key_bytes_max: u32,
    value_bytes_max: u32,
    step_bytes_max: u64,
    sabotage: Sabotage,
}

impl Setting {
    #[inline]
    pub fn of(cx: &mut Context, quotas: &Quotas, id: JournalId) -> Setting {
        let (seed, config, state) = (cx.draft_seeds.next_u64(), cx.config(), &cx.store.journal(id).state);
        Setting {
            totals: state.summary.totals,
            time: time_of(cx, id.partition),
            last: state.applied,
            keyspace: id.keyspace,
            partition: id.partition,
            is_atomic: cx.view().topology.is_atomic(id.keyspace),
            has_blocked: !cx.blocked.is_empty() && cx.view().topology.allows_protocol_8(),
            copying: copying_of(cx, id),
            quota: quotas.quota_of(cx, id, &state.summary.totals),
            votes_needed: cx.votes_needed(id.partition),
            events: EventClasses(cx.view().topology.settings.keyspace_events),
            seed,
            sample_shift: cx.activity.sample_shift(),
            key_bytes_max: config.key_bytes_max,
            value_bytes_max: config.value_bytes_max,
            step_bytes_max: config.step_bytes_max,
            sabotage: config.sabotage,
        }
    }

    pub fn last(&self) -> StepId {
        self.last
    }

    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    /// Returns a draft whose time is [`IN_PLACE_TIME`]. Its changes would be the next step under `name`.
    #[inline]
    pub fn draft<'a>(
        &self,
        records: &'a mut dyn Records,
        name: Ballot,
        meter: Option<&'a mut (dyn Meter + '_)>,
    ) -> Draft<'a> {
        let mut draft = Draft::new(records, self.totals, self.time);
        (draft.seed, draft.keyspace, draft.votes_needed) = (self.seed, self.keyspace, self.votes_needed);
        (draft.key_bytes_max, draft.value_bytes_max) = (self.key_bytes_max, self.value_bytes_max);
        (draft.step_bytes_max, draft.has_all_keys) = (self.step_bytes_max, self.is_atomic);
        (draft.copying, draft.has_blocked) = (self.copying, self.has_blocked);
        // The copy was complete at the switch.
        if self.copying.was_single && self.totals.phase == Phase::Filling {
            draft.set_phase(Phase::Whole);
        }
        draft.quota = self.quota;
        draft.sabotage = self.sabotage;
        draft.partition = self.partition;
        draft.positions = [self.last, StepId { name, index: self.last.index + 1 }].map(StepId::position);
        draft.record_events(self.events);
        draft.budget = Budget::new(meter.map(|meter| meter as &mut dyn Meter));
        draft.budget.begin(IN_PLACE_TIME);
        draft.sampler.start(self.seed, self.sample_shift);
        draft
    }
}

#[inline]
fn copying_of(cx: &Context, id: JournalId) -> Copying {
    let topology = &cx.view().topology;
    if topology.spread == 0 {
        return Copying { is_closed: cx.is_retired(id), ..Copying::default() };
    }
    let stage = topology.stage_of(id.keyspace);
    Copying {
        attempt: stage.and_then(Stage::attempt).map_or(0, |attempt| attempt.epoch.0),
        pause: stage.and_then(Stage::pause).map_or(0, |pause| pause.0),
        is_closed: cx.is_closed(id),
        was_single: topology.was_single(id.keyspace),
    }
}
