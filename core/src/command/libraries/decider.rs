//! Has the cluster decide changes, one at a time, because the control plane keeps only one request. If another node's
//! change is decided first, this one is applied to the result and proposed again.

use super::io::{Client, Context, Output, RETRY_PAUSE, SILENCE_MAX, TURN_TIME_MAX, in_doubt};
use crate::base::Micros;
use crate::command::error::{CommandError, not_done};
use crate::command::library_fence;
use crate::control::UsersRequest;
use crate::ring::{Libraries, LibraryChange, LibraryError, View};
use alloc::{collections::VecDeque, format, string::String, sync::Arc};

#[derive(Debug, Default)]
pub(super) struct Decider {
    proposal: Option<Proposal>,
    /// In the order of their arrival.
    waiting: VecDeque<Change>,
}

#[derive(Debug)]
struct Change {
    client: Client,
    what: LibraryChange,
    /// From then on it is not proposed any more.
    until: Micros,
}

#[derive(Debug)]
struct Proposal {
    change: Change,
    next: Arc<Libraries>,
    repeats_at: Micros,
    gives_up_at: Micros,
}

impl Decider {
    pub fn add(&mut self, cx: &mut Context<'_>, client: Client, what: LibraryChange) {
        let change = Change { client, what, until: cx.now + TURN_TIME_MAX };
        // A change that decides nothing does not wait for its turn.
        if change.apply_or_pass_on(cx).is_some() {
            self.waiting.push_back(change);
        }
    }

    pub fn advance(&mut self, cx: &mut Context<'_>) {
        if let Some(proposal) = self.proposal.take() {
            self.follow(cx, proposal);
        }
        while let Some(change) = self.waiting.pop_front_if(|it| self.proposal.is_none() || it.until <= cx.now)
        {
            self.propose(cx, change);
        }
    }

    pub fn wake_at(&self) -> Option<Micros> {
        // Changes wait only behind a proposal, which wakes often enough for their deadlines too.
        self.proposal.as_ref().map(|proposal| proposal.repeats_at)
    }

    fn propose(&mut self, cx: &mut Context<'_>, change: Change) {
        if change.until <= cx.now {
            let why = "other changes of the function libraries are in progress";
            return cx.fail(change.client.id, not_done("TRYAGAIN", why));
        }
        let Some(next) = change.apply_or_pass_on(cx) else { return };
        if let Err(error) = check_members(cx.view) {
            return cx.fail(change.client.id, error);
        }
        let (repeats_at, gives_up_at) = (cx.now, cx.now + SILENCE_MAX);
        self.follow(cx, Proposal { change, next: Arc::new(next), repeats_at, gives_up_at });
    }

    /// Repeats a proposal until the libraries have changed, by it or by another one.
    fn follow(&mut self, cx: &mut Context<'_>, mut proposal: Proposal) {
        let is_open = proposal.next.follows(cx.libraries());
        if is_open && cx.now < proposal.gives_up_at {
            if proposal.repeats_at <= cx.now {
                cx.out.push_back(Output::Propose(cx.view.topology.epoch, proposal.next.clone()));
                proposal.repeats_at = cx.now + RETRY_PAUSE;
            }
            self.proposal = Some(proposal);
            return;
        }
        let (id, what) = (proposal.change.client.id, &proposal.change.what);
        match cx.libraries().includes(&proposal.next).filter(|_| !is_open) {
            Some(false) => self.propose(cx, proposal.change),
            Some(true) => {
                cx.out.push_back(Output::Log(id, described(what)));
                cx.decided.push((id, None));
            }
            None => {
                cx.out.push_back(Output::Log(id, format!("may have {}", described(what))));
                cx.fail(id, in_doubt("too few voters have answered, and the change may still take effect"));
            }
        }
    }
}

impl Change {
    /// Returns the libraries after it. If there is nothing to decide, it goes on to the enforcer instead.
    fn apply_or_pass_on(&self, cx: &mut Context<'_>) -> Option<Libraries> {
        let (Client { id, may_be_repeated }, current) = (self.client, cx.libraries());
        let refusal = match current.after(&self.what, id.0) {
            Ok(Some(next)) => return Some(next),
            Ok(None) => None,
            Err(error) if may_be_repeated && self.is_repetition(current, &error) => None,
            Err(error) => Some(error),
        };
        cx.decided.push((id, refusal));
        None
    }

    /// Whether it is refused only because it is done already.
    fn is_repetition(&self, current: &Libraries, error: &LibraryError) -> bool {
        match &self.what {
            LibraryChange::Load { libraries, .. } => {
                libraries.iter().all(|new| current.with_code(&new.name, new.code()).is_some())
            }
            _ => *error == LibraryError::NotFound,
        }
    }
}

/// Refuses a change that could not be decided, or not be acknowledged.
fn check_members(view: &View) -> Result<(), CommandError> {
    match UsersRequest::obstacle(view) {
        Some(obstacle) => Err(not_done("CLUSTERDOWN", obstacle.why)),
        None if library_fence::can_hold(view) => Ok(()),
        None => Err(not_done(
            "CLUSTERDOWN",
            "most owners of some strong keys are down, and may go on with the old code",
        )),
    }
}

fn described(change: &LibraryChange) -> String {
    match change {
        LibraryChange::Load { libraries, .. } => match &libraries[..] {
            [library] => format!("loaded function library {}", library.name.escape_ascii()),
            all => format!("loaded {} function libraries", all.len()),
        },
        LibraryChange::Delete(name) => format!("deleted function library {}", name.escape_ascii()),
        LibraryChange::Flush => "deleted all function libraries".into(),
    }
}
