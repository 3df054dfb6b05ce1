//! `kvorum keyspace shard`: checks, rehearses, begins or cancels the sharding of a single keyspace.
//!
//! The nodes copy and switch by themselves once an attempt is decided. This command only follows them, and begins another
//! attempt after a transient stop. So it can be interrupted and repeated at any time.

mod report;

use super::client::{Answer, Client};
use super::confirmation::{AskOptions, ask_operator};
use super::exit::{NOT_DONE, complain, say};
use super::follow::{LOOK_EVERY, LOOK_SOON, SILENT_MAX, Witnesses};
use super::options::AdminOptions;
use super::progress::ProgressLine;
use super::status::described;
use crate::api::sharding::{Action, Check, Obstacle, ShardingState, Stage, Stop};
use crate::api::status::Status;
use clap::Args;
use report::Report;
use std::time::{Duration, Instant};

/// One run begins or follows so many attempts at most.
const ATTEMPT_COUNT_MAX: u32 = 3;

/// Flags of `kvorum keyspace shard`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("step").args(["check", "rehearse", "cancel"]), after_long_help = "\
Without a flag it runs the check, shows its plan and asks. Then the nodes copy the keys while the database serves, and
switch. The switch cannot be undone. If the command is interrupted, the nodes go on: run it again to follow them.

The check reports the commands that the nodes have seen since they started, or since CONFIG RESETSTAT.

Exit status: 0 done, 1 not done or the check has findings, 2 a mistake on the command line.")]
pub struct ShardOptions {
    /// Number of the database
    number: u8,
    /// Only say which commands would be refused or no longer atomic, and whether the members have room
    #[arg(long)]
    check: bool,
    /// Make the database behave as a sharded one, without copying anything
    #[arg(long)]
    rehearse: bool,
    /// End a rehearsal or a copy: the database is an ordinary single one again
    #[arg(long)]
    cancel: bool,
    /// Go on although the check has findings
    #[arg(long, conflicts_with = "cancel")]
    accept_changes: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    admin: AdminOptions,
}

/// `kvorum keyspace shard`.
pub fn run(options: &ShardOptions) -> u8 {
    if options.check {
        return match check(options) {
            Ok((text, None)) => say(Ok(text), false),
            Ok((text, Some(why))) => {
                say(Ok(text), false);
                complain(why);
                NOT_DONE
            }
            Err(why) => say(Err(why), false),
        };
    }
    let change = match options {
        ShardOptions { cancel: true, .. } => cancel,
        ShardOptions { rehearse: true, .. } => rehearse,
        _ => shard,
    };
    say(change(options), true)
}

/// Returns the report, and why sharding would not begin.
fn check(options: &ShardOptions) -> Result<(String, Option<String>), String> {
    let (cluster, number) = (Cluster::open(options, Action::Begin)?, options.number);
    match cluster.stage() {
        Stage::Sharded => return Ok((format!("keyspace {number} is sharded already"), None)),
        stage if stage.is_attempt() => {
            let text =
                format!("keyspace {number} is being copied: `kvorum keyspace shard {number}` follows that");
            return Ok((text, None));
        }
        _ => {}
    }
    let report = cluster.report()?;
    let refusal = cluster.refusal().or_else(|| report.refusal().filter(|_| !options.accept_changes));
    Ok((report.to_string(), refusal))
}

fn rehearse(options: &ShardOptions) -> Result<String, String> {
    let (mut cluster, number) = (Cluster::open(options, Action::Rehearse)?, options.number);
    if !matches!(cluster.stage(), Stage::Rehearsing | Stage::Sharded) {
        cluster.pass_check(options)?;
    }
    cluster.decide()?;
    Ok(match cluster.stage() {
        Stage::Sharded => format!("keyspace {number} is sharded already"),
        _ => format!(
            "keyspace {number} behaves as a sharded one, and nothing is copied. `kvorum keyspace shard {number} \
             --cancel` takes that back, and `kvorum keyspace shard {number}` shards it for good"
        ),
    })
}

fn cancel(options: &ShardOptions) -> Result<String, String> {
    Cluster::open(options, Action::Cancel)?.decide()?;
    Ok(format!("keyspace {} is single, and is not being sharded", options.number))
}

fn shard(options: &ShardOptions) -> Result<String, String> {
    let (mut cluster, number) = (Cluster::open(options, Action::Begin)?, options.number);
    if cluster.stage() == Stage::Sharded {
        cluster.decide()?;
        return Ok(format!("keyspace {number} is sharded already"));
    }
    if !cluster.stage().is_attempt() {
        cluster.pass_check(options)?;
        let plan = report::plan(number, &cluster.status()?);
        ask_operator(&AskOptions { plan: false, yes: options.yes, admin: options.admin.clone() }, &plan)?;
        cluster.begin(Duration::ZERO)?;
    }
    let mut attempt_count = 1;
    while let Some(Stop { reason, is_transient }) = cluster.follow()? {
        if !is_transient || attempt_count == ATTEMPT_COUNT_MAX {
            return Err(format!(
                "the sharding of keyspace {number} has stopped: {reason}. It is still single and whole, and behaves \
                 as a sharded one. Run `kvorum keyspace shard {number}` again, or take it back with `kvorum keyspace \
                 shard {number} --cancel`"
            ));
        }
        attempt_count += 1;
        complain(format!("{reason}: beginning attempt {attempt_count} of {ATTEMPT_COUNT_MAX}"));
        // What has stopped the attempt may keep a voter away for a moment.
        cluster.begin(SILENT_MAX)?;
    }
    cluster.decide()?;
    Ok(format!("keyspace {number} is sharded"))
}

/// The cluster as this command has last heard of it.
struct Cluster {
    witnesses: Witnesses,
    number: u8,
    /// The route, with the action.
    path: String,
    /// Its epoch never falls, whichever member answers.
    state: ShardingState,
    /// The obstacle, or the members that are down, as last reported.
    told: String,
}

impl Cluster {
    fn open(options: &ShardOptions, action: Action) -> Result<Cluster, String> {
        let action = match action {
            Action::Begin => "begin",
            Action::Rehearse => "rehearse",
            Action::Cancel => "cancel",
        };
        let (number, witnesses) = (options.number, Witnesses::of(&options.admin, "")?);
        let path = format!("/sharding/{number}?action={action}");
        let answer = witnesses.ask(|client| client.get(&path))?;
        Ok(Cluster { witnesses, number, path, state: answer.read()?, told: String::new() })
    }

    fn stage(&self) -> Stage {
        self.state.sharding.stage
    }

    /// The obstacle that does not end by itself.
    fn refusal(&self) -> Option<String> {
        self.state.obstacle.as_ref().filter(|it| !it.is_passing).map(|it| it.why.clone())
    }

    fn status(&self) -> Result<Status, String> {
        self.witnesses.ask(|client| client.get("/status?brief=1"))?.read()
    }

    fn report(&self) -> Result<Report, String> {
        let path = format!("/sharding/{}/check", self.number);
        let check: Check = self.witnesses.ask(|client| client.get(&path))?.read()?;
        Ok(Report { number: self.number, stage: self.stage(), check })
    }

    /// Shows the check, and fails if it has findings that are not accepted.
    fn pass_check(&self, options: &ShardOptions) -> Result<(), String> {
        self.refusal().map_or(Ok(()), Err)?;
        let report = self.report()?;
        say(Ok(report.to_string()), true);
        let refusal = report.refusal().filter(|_| !options.accept_changes);
        refusal.map_or(Ok(()), |why| Err(format!("nothing was changed: {why}")))
    }

    /// Asks until a member answers that is not behind the last answer.
    fn hear(&mut self, ask: impl Fn(&Client, &str) -> Result<Answer, String>) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let answer = self.witnesses.ask(|client| ask(client, &self.path));
            let is_refused = answer.as_ref().is_ok_and(|it| (400..500).contains(&it.status));
            let why = match answer.and_then(Answer::read::<ShardingState>) {
                Ok(state) if state.epoch >= self.state.epoch => {
                    self.state = state;
                    return Ok(());
                }
                Ok(_) => "the members that answer lack the latest topology".into(),
                Err(why) => why,
            };
            if is_refused || began.elapsed() >= SILENT_MAX {
                return Err(format!(
                    "{why}. What was accepted continues without this command: run it again, if need be with \
                     --admin at another member"
                ));
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// Asks for the action. The request counts only in the epoch that was last heard of.
    fn submit(&mut self) -> Result<(), String> {
        let epoch = self.state.epoch;
        self.hear(|client, path| client.post(&format!("{path}&epoch={epoch}"), &[]))
    }

    /// Waits before the next request, and says once what is in the way.
    fn wait(&mut self) {
        let Some(Obstacle { why, .. }) = &self.state.obstacle else { return std::thread::sleep(LOOK_SOON) };
        if *why != self.told {
            complain(why);
            self.told.clone_from(why);
        }
        std::thread::sleep(LOOK_EVERY);
    }

    /// Repeats the request until it holds in the cluster.
    fn decide(&mut self) -> Result<(), String> {
        loop {
            self.submit()?;
            if self.state.is_done {
                return Ok(());
            }
            self.refusal().map_or(Ok(()), Err)?;
            self.wait();
        }
    }

    /// Asks for an attempt until the stage has changed, by this request or by another operator's. It waits for `patience`
    /// even if an obstacle does not end by itself.
    fn begin(&mut self, patience: Duration) -> Result<(), String> {
        let (began, stage) = (Instant::now(), self.stage());
        loop {
            let seen_epoch = self.state.epoch;
            let was_in_the_way = self.state.obstacle.as_ref().is_some_and(|it| it.is_passing);
            self.submit()?;
            // Between two answers the stage may have changed twice, and be the same again.
            let may_have_begun = !was_in_the_way && self.state.unchanged_since > seen_epoch + 1;
            if self.stage() != stage || (may_have_begun && stage == Stage::Stopped) {
                return Ok(());
            }
            if may_have_begun {
                return Err(format!(
                    "keyspace {} is not being copied: the cluster's settings have changed meanwhile, so another \
                     operator may have cancelled that. If not, run this command again",
                    self.number
                ));
            }
            self.refusal().filter(|_| began.elapsed() >= patience).map_or(Ok(()), Err)?;
            self.wait();
        }
    }

    /// Shows the progress of an attempt until the switch, or returns why it has stopped.
    fn follow(&mut self) -> Result<Option<Stop>, String> {
        let (mut line, began) = (ProgressLine::new(), Instant::now());
        while self.stage().is_attempt() {
            // A small database is done before anybody could read its progress.
            let is_new = began.elapsed() < LOOK_EVERY;
            let status = if is_new { None } else { self.status().ok() };
            let members = status.iter().flat_map(|status| &status.nodes);
            let down: Vec<&str> =
                members.filter(|node| node.state == "down").map(|node| node.name.as_str()).collect();
            let down = down.join(", ");
            if !down.is_empty() && down != self.told {
                complain(format!(
                    "down: {down}. The copy waits while any partition lacks a majority of its owners"
                ));
                self.told = down;
            }
            if let Some(progress) = status.and_then(|status| status.sharding?.progress) {
                let text = format!("copying keyspace {}: {}", self.number, described(progress));
                line.show(progress.done_bytes, progress.total_bytes, text);
            }
            std::thread::sleep(if is_new { LOOK_SOON } else { LOOK_EVERY });
            self.hear(Client::get)?;
        }
        match (self.stage(), &self.state.sharding.stop) {
            (Stage::Sharded, _) => Ok(None),
            (_, Some(stop)) => Ok(Some(stop.clone())),
            (stage, None) => {
                Err(format!("another operator has cancelled the copy: keyspace {} is {stage}", self.number))
            }
        }
    }
}
