//! Applies a large step in slices, so that other journals are served between them.
//!
//! The step is stored first, with a marker that says that it is decided and applied in part. The write of the journal's next state removes
//! the marker. Until then the journal counts as being at the step before, and its records must not be read for a client. A start that finds
//! the marker applies the whole step again. That does no harm, because a step overwrites whole records.

use super::Store;
use super::key::{JournalId, marker_key};
use crate::base::Bug;
use crate::lsm::{self, Purpose};
use crate::message::Step;
use crate::value::STEP_BYTES_MIN;

/// A slice ends with the change that reaches this size.
const SLICE_BYTES: usize = 2 << 20;

/// A step that is applied in part.
#[derive(Debug, Clone)]
pub struct Applying {
    pub step: Step,
    /// So many bytes of its changes are applied. `None` before the first slice, which also removes its spans.
    pub(super) offset: Option<usize>,
    /// It was begun before this start.
    pub(super) is_resumed: bool,
}

/// Whether a step is applied in slices of so many changes. One large value is not.
pub fn is_sliced(step: &Step, slice_changes: u32) -> bool {
    let (count, bytes) = step.change_size();
    count > slice_changes as usize || bytes as u64 > STEP_BYTES_MIN
}

impl Store {
    /// Whether the disk has no room to store a step and then apply it.
    pub fn lacks_space_to_slice(&mut self, step: &Step, purpose: Purpose) -> bool {
        let bytes = step.bytes().len() + step.change_size().1;
        self.db.has_space_for(purpose, bytes as u64) == Err(lsm::Error::NoSpace)
    }
    /// Stores a step that is decided among the accepted ones, in place of any other at its index.
    pub fn hold_decided(&mut self, id: JournalId, step: &Step, purpose: Purpose) -> Result<(), lsm::Error> {
        match self.journal(id).accepted.get(&step.id.index) {
            Some((_, held)) if held.id == step.id => Ok(()),
            _ => self.hold(id, step.id.name, step, purpose),
        }
    }
    /// Begins to apply the step after the last applied one, which is decided.
    pub fn begin_applying(&mut self, id: JournalId, step: &Step, purpose: Purpose) -> Result<(), lsm::Error> {
        self.hold_decided(id, step, purpose)?;
        self.batch.put(&marker_key(id), &[], false);
        self.write(|| Purpose::Removal)?;
        self.journals.all.get_mut(id).applying =
            Some(Applying { step: step.clone(), offset: None, is_resumed: false });
        Ok(())
    }
    /// Applies the next slice. Returns the step if none is left: then [`Store::apply`] ends it.
    pub fn apply_slice(&mut self, id: JournalId, slice_changes: u32) -> Result<Option<Step>, lsm::Error> {
        let journal = self.journal(id);
        let Some(Applying { step, offset, is_resumed }) = journal.applying.clone() else { return Ok(None) };
        let (copy, from) = (journal.state.copy, offset.unwrap_or(0));
        if offset == Some(step.change_size().1)
            || (is_resumed && self.sabotage.is(Bug::PartlyAppliedStepForgotten))
        {
            return Ok(Some(step));
        }
        let mut end = from;
        let mut slice = step
            .changes_from(from)
            .take(slice_changes as usize)
            .map_while(|(change, behind)| (end < from + SLICE_BYTES).then(|| end = behind).map(|()| change));
        let removed = if offset.is_none() { &step.removed[..] } else { &[] };
        self.push_changes(id, (copy, Some(step.id)), removed, &mut slice, Some(&step));
        drop(slice);
        // The disk had room for it when it was stored.
        self.write(|| Purpose::Removal)?;
        self.journals.all.get_mut(id).applying.iter_mut().for_each(|applying| applying.offset = Some(end));
        Ok(None)
    }
}
