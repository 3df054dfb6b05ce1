//! Follows a change of the members or of a keyspace until it is done, and shows how far it is.

use super::client::{Answer, Client};
use super::options::{AdminOptions, admin_url};
use super::progress::ProgressLine;
use super::status::described;
use crate::api::status::{Node, Status};
use kvorum_core::data;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Between two looks at how far it is.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The same as long as it is not decided, which rarely takes longer.
pub(super) const LOOK_SOON: Duration = Duration::from_millis(50);
/// When no member has answered for so long, nobody can say how it goes.
pub(super) const SILENT_MAX: Duration = Duration::from_secs(20);
/// How many members are asked beside the one that the user named, and how long each may take.
const WITNESS_COUNT_MAX: usize = 3;
/// It is longer than a member waits for a setting to spread.
const WITNESS_MAX: Duration = Duration::from_secs(4);

/// How a member has left.
#[derive(Clone, Copy)]
pub(super) enum End {
    HandedOver,
    /// Also if it was asked to hand over at first, and somebody has removed it since.
    GivenUp,
    /// Its successor has left too, or has never come, so the others have taken its partitions.
    NotReplaced,
}

/// Why a change was not followed to its end.
pub(super) enum Halt {
    /// The request was bound to a plan that does not hold any more, and is not decided.
    PlanChanged,
    Failed(String),
}

impl From<Halt> for String {
    fn from(halt: Halt) -> String {
        match halt {
            Halt::PlanChanged => "the plan has changed since it was shown".into(),
            Halt::Failed(why) => why,
        }
    }
}

/// The state of a request, as the members report it.
enum RequestState {
    /// It is not decided yet; what is in the way, if that will pass.
    Open(String),
    Decided,
    /// The member of that number is none any more.
    Gone,
    /// See [`Halt::PlanChanged`].
    Outdated,
}

/// Who can say how it goes: the members that stay, and the one that leaves as long as it runs.
pub(super) struct Witnesses(Vec<Witness>);

struct Witness {
    client: Client,
    /// Whose address it is; `None` if the user named it.
    name: Option<String>,
}

/// What every plan says.
#[derive(Deserialize)]
struct Decided {
    is_under_way: bool,
}

#[derive(Deserialize)]
struct Who {
    name: String,
}

impl Witnesses {
    pub fn of(admin: &AdminOptions, leaver: &str) -> Result<Witnesses, String> {
        let asked = Client::new(admin);
        let status: Status = asked.get("/status")?.read()?;
        let is_other = |member: &&Node| member.name != leaver && member.name != status.node;
        let others = status.nodes.iter().filter(is_other).filter(|member| member.state != "down");
        let witness = |member: &Node| {
            let address = admin_url(&format!("{}{}", admin.scheme(), member.admin)).ok()?;
            let admin = AdminOptions { admin: address, ..admin.clone() };
            Some(Witness { client: Client::within(&admin, WITNESS_MAX), name: Some(member.name.clone()) })
        };
        let mut witnesses: Vec<Witness> = others.filter_map(witness).take(WITNESS_COUNT_MAX).collect();
        let at = if status.node == leaver { witnesses.len() } else { 0 };
        witnesses.insert(at, Witness { client: asked, name: None });
        Ok(Witnesses(witnesses))
    }
    /// What the first one says that can tell. One that starts cannot.
    pub fn ask(&self, ask: impl Fn(&Client) -> Result<Answer, String>) -> Result<Answer, String> {
        let mut silent = Err("no member answers".into());
        for witness in self.0.iter().filter(|witness| witness.is_itself()) {
            match ask(&witness.client) {
                Ok(answer) if answer.status < 500 || answer.code().is_some() => return Ok(answer),
                Ok(answer) => silent = Err(answer.problem()),
                Err(why) => silent = Err(why),
            }
        }
        silent
    }
    /// Repeats a request until it is decided, and then asks how it goes.
    fn hear(&self, path: &str, is_decided: bool) -> Result<Result<RequestState, String>, String> {
        let answer = self.ask(|client| if is_decided { client.get(path) } else { client.post(path, &[]) });
        Ok(match answer {
            Err(why) => Err(why),
            Ok(answer) if answer.status == 404 => Ok(RequestState::Gone),
            Ok(answer) if answer.code().as_deref() == Some("PLANCHANGED") => Ok(RequestState::Outdated),
            // Something is in the way that ends by itself.
            Ok(answer) if answer.status == 503 => Ok(RequestState::Open(answer.problem())),
            Ok(answer) => Ok(match answer.read::<Decided>()?.is_under_way {
                true => RequestState::Decided,
                false => RequestState::Open(String::new()),
            }),
        })
    }
    /// Waits until it is decided and done: until `look` says that nothing is left of it.
    fn follow(
        &self,
        path: &str,
        mut look: impl FnMut(&Status, &RequestState) -> Progress,
    ) -> Result<(), Halt> {
        let (mut state, mut heard, mut was_asked) =
            (RequestState::Open(String::new()), Instant::now(), false);
        let (mut line, mut told, began) = (ProgressLine::new(), String::new(), Instant::now());
        loop {
            let is_decided = matches!(state, RequestState::Decided);
            match self.hear(path, is_decided) {
                Ok(Ok(RequestState::Outdated)) => return Err(Halt::PlanChanged),
                Ok(Ok(said)) => (state, heard, was_asked) = (said, Instant::now(), true),
                Ok(Err(_)) if heard.elapsed() < SILENT_MAX => {}
                Ok(Err(why)) => {
                    return Err(Halt::Failed(format!(
                        "{why}. A change that was accepted continues without this command: use --admin to check its \
                         progress at another member"
                    )));
                }
                Err(why) if was_asked => {
                    return Err(Halt::Failed(format!(
                        "{why}. The change was already requested and may still begin: see `kvorum status`"
                    )));
                }
                Err(why) => return Err(Halt::Failed(why)),
            }
            let status = self.ask(|client| client.get("/status")).and_then(Answer::read::<Status>);
            let mut waits_for = String::new();
            if let Ok(status) = &status {
                let progress = look(status, &state);
                if progress.is_done {
                    return Ok(());
                }
                let holds_up = |code: &str| {
                    let moves = ["loss-not-accepted", "disk-full", "no-room-to-catch-up", "move-lacks-room"];
                    code == "copies-missing" || (progress.left > 0 && moves.contains(&code))
                };
                waits_for = match status.problems.iter().find(|problem| holds_up(&problem.code)) {
                    Some(problem) if progress.waits_for.is_empty() => {
                        format!(
                            "the move may wait, for `kvorum status` lists {}: {}",
                            problem.code, problem.next_step
                        )
                    }
                    _ => progress.waits_for,
                };
                show(&mut line, status, progress.left);
            } else if matches!(state, RequestState::Gone) {
                return Ok(());
            }
            if let (RequestState::Open(why), true) = (&state, waits_for.is_empty()) {
                waits_for.clone_from(why);
            }
            if waits_for != told {
                if !waits_for.is_empty() {
                    line.say(&waits_for);
                }
                told = waits_for;
            }
            let is_new = began.elapsed() < LOOK_EVERY && matches!(state, RequestState::Open(_));
            std::thread::sleep(if is_new { LOOK_SOON } else { LOOK_EVERY });
        }
    }
    /// Waits until the member is none any more. `successor` takes its place.
    pub fn wait_until_gone(&self, name: &str, successor: Option<&str>, path: &str) -> Result<End, Halt> {
        let is_removed = path.contains("how=remove");
        let mut end = if is_removed { End::GivenUp } else { End::HandedOver };
        let mut is_replaced = true;
        self.follow(path, |status, state| {
            let is_given_up = |member: &Node| member.leaving && member.refilling;
            let leaver = status.nodes.iter().find(|member| member.name == name);
            if leaver.is_some_and(is_given_up) {
                end = End::GivenUp;
            }
            // One that is down need not hand over if it is removed, or if others can take its place without it.
            let is_awaited = |member: &&Node| {
                let may_be_down = member.name == name && (is_removed || successor.is_some());
                member.state == "down" && !is_given_up(member) && !may_be_down
            };
            let is_there = |name: &str| status.nodes.iter().any(|member| member.name == name);
            let is_unbegun = leaver.is_some_and(|member| !member.leaving);
            let waits_for = match (status.nodes.iter().find(is_awaited), successor) {
                (Some(Node { name: away, .. }), _) => format!(
                    "{away} is down, and {name} cannot leave without it: start it, or remove it if it is gone for good"
                ),
                (None, Some(successor)) if matches!(state, RequestState::Decided) && is_unbegun && !is_there(successor) => {
                    let seed = status.nodes.iter().find(|member| member.state == "up").map_or("", |member| &member.peer);
                    format!(
                        "waiting for {successor}: start it with an empty data folder, --name {successor} and --join {seed}"
                    )
                }
                _ => String::new(),
            };
            let stays = |name: &&str| status.nodes.iter().any(|member| member.name == *name && !member.leaving);
            let heir = successor.filter(stays);
            if leaver.is_none_or(|member| member.leaving) {
                is_replaced = heir == successor;
            }
            let gained = status.partitions.iter().filter(|it| heir.is_some_and(|heir| it.is_gained_by(heir)));
            let gained = gained.count() as u64;
            let left = leaver.map_or(gained, |member| member.replicas + member.releasing);
            Progress { is_done: matches!(state, RequestState::Gone) && gained == 0, left, waits_for }
        })?;
        Ok(if is_replaced { end } else { End::NotReplaced })
    }

    pub fn wait_until_decided(&self, path: &str) -> Result<(), Halt> {
        self.follow(path, |_, state| Progress {
            is_done: matches!(state, RequestState::Decided),
            left: 0,
            waits_for: String::new(),
        })
    }

    /// Waits until it is decided, and until no partition moves.
    pub fn wait_until_settled(&self, path: &str) -> Result<(), Halt> {
        self.follow(path, |status, state| Progress {
            is_done: matches!(state, RequestState::Gone)
                || matches!(state, RequestState::Decided) && status.moving == 0,
            left: status.moving as u64,
            waits_for: String::new(),
        })
    }
    /// Waits until it is decided, and until the owners of each partition have held the same since.
    pub fn wait_until_level(&self, path: &str) -> Result<(), Halt> {
        let mut uneven: Option<BTreeSet<usize>> = None;
        self.follow(path, |status, state| {
            if !matches!(state, RequestState::Decided) {
                return Progress { is_done: false, left: 0, waits_for: String::new() };
            }
            let uneven = uneven.get_or_insert_with(|| (0..status.partitions.len()).collect());
            uneven
                .retain(|partition| status.partitions.get(*partition).is_some_and(|found| !found.is_level()));
            let down = status.nodes.iter().find(|member| member.state == "down");
            let waits_for = |member: &Node| {
                format!("{} is down, and may hold older writes that others lack: start it", member.name)
            };
            Progress {
                is_done: uneven.is_empty(),
                left: uneven.len() as u64,
                waits_for: down.map_or_else(String::new, waits_for),
            }
        })
    }
}

/// How far it is.
struct Progress {
    is_done: bool,
    /// Partitions that are still to move.
    left: u64,
    /// Something that the operator can do about it.
    waits_for: String,
}

/// Shows the bytes that the members have received, and the partitions that are `left`.
fn show(line: &mut ProgressLine, status: &Status, left: u64) {
    match status.nodes.iter().map(|node| node.progress).fold(None, data::Progress::sum) {
        Some(sum) => line.show(
            sum.done_bytes,
            sum.total_bytes,
            format!("{left} partitions to move: {}", described(sum)),
        ),
        None if left > 0 => line.show(0, 0, format!("{left} partitions to move")),
        None => {}
    }
}

impl Witness {
    /// Behind an address that means another machine there, somebody else may answer here: even the one that leaves.
    fn is_itself(&self) -> bool {
        let Some(name) = &self.name else { return true };
        let who = self.client.get("/status?local=1").and_then(Answer::read::<Who>);
        who.is_ok_and(|who| who.name == *name)
    }
}
