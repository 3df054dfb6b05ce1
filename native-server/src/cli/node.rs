//! `kvorum node`: shows the members, and changes who they are. What follows is shown before anything happens; then the command
//! stays until it is done (`follow`). It can be interrupted and repeated at any time.

use super::can_stop::{self, CanStopOptions};
use super::client::{Answer, Client};
use super::confirmation::{AskOptions, ask_operator};
use super::exit::{complain, say};
use super::follow::{End, Halt, LOOK_EVERY, Witnesses};
use super::options::AdminOptions;
use super::status::columns;
use crate::api::percent::percent_encode;
use crate::api::status::{Node, Status};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use kvorum_core::control::DiskForecast;
use serde::Deserialize;

/// What `kvorum node` does.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// List the members with their addresses
    List {
        #[command(flatten)]
        admin: AdminOptions,
    },
    /// Say whether the cluster would go on serving without these nodes; exits with 1 if anything would stop
    CanStop(CanStopOptions),
    /// Remove a running node: it hands over its data, then exits
    Drain(LeaveOptions),
    /// Remove a node that is permanently down; the others take over its partitions
    Remove {
        #[command(flatten)]
        leave: LeaveOptions,
        /// Remove it even if acknowledged writes may be lost
        #[arg(long)]
        accept_loss: bool,
    },
    /// Resume serving partitions that may have lost acknowledged writes; shows the risk first
    AcceptLoss(AskOptions),
    /// Let a node without other members remove the keys that expired while it was off; shows its time first
    ConfirmClock(AskOptions),
    /// Replace a node with a new one
    Replace {
        /// The node that leaves
        old: String,
        /// Name of the new node; start it afterwards with --join. The name of the old node cancels the replacement
        new: String,
        #[command(flatten)]
        space: SpaceOptions,
        #[command(flatten)]
        ask: AskOptions,
    },
    /// Set the zone of a node. The replicas of each key are spread over zones
    Zone {
        /// The node
        name: String,
        /// A rack, a building, a region: nodes that may fail together. Empty for none
        zone: String,
        #[command(flatten)]
        ask: AskOptions,
    },
    /// Keep the leaders of strong databases in these zones, near the programs; Sentinels prefer them too
    LeadZone {
        /// The zones, or `none` to prefer no zone
        #[arg(required = true, value_name = "ZONE")]
        zones: Vec<String>,
        #[command(flatten)]
        admin: AdminOptions,
    },
}

/// Who leaves.
#[derive(Debug, Args)]
pub struct LeaveOptions {
    /// The node that leaves
    name: String,
    #[command(flatten)]
    space: SpaceOptions,
    #[command(flatten)]
    ask: AskOptions,
}

/// What to do if the plan does not fit the disks.
#[derive(Debug, Args)]
pub struct SpaceOptions {
    /// Go on although a member lacks room for its new partitions; those moves wait until it has room, or a node joins
    #[arg(long)]
    ignore_space: bool,
}

#[derive(Debug, Deserialize)]
struct Plan {
    member: u16,
    is_under_way: bool,
    staying: u32,
    copies: u32,
    copies_wanted: u32,
    copies_needed: u32,
    partitions: u32,
    moved: u32,
    most_held: u32,
    at_risk: u32,
    #[serde(rename = "plan")]
    token: String,
    disks: Vec<DiskForecast>,
    no_room: Option<String>,
}

/// A change of a member, from its plan to its end.
struct Change<'a> {
    witnesses: Witnesses,
    /// Asks for the plan.
    path: String,
    ask: &'a AskOptions,
    /// `None` for a change that is not refused for lack of room.
    space: Option<&'a SpaceOptions>,
}

/// `kvorum node`.
pub fn run(command: &NodeCommand) -> u8 {
    let (said, is_change) = match command {
        NodeCommand::List { admin } => (list(admin), false),
        NodeCommand::CanStop(options) => return can_stop::run(options),
        NodeCommand::Drain(options) => (leave(options, "drain"), !options.ask.plan),
        NodeCommand::Remove { leave: options, accept_loss } => {
            let how = if *accept_loss { "remove&accept_loss=true" } else { "remove" };
            (leave(options, how), !options.ask.plan)
        }
        NodeCommand::AcceptLoss(ask) => (super::loss::accept(ask), !ask.plan),
        NodeCommand::ConfirmClock(ask) => (super::clock::confirm(ask), !ask.plan),
        NodeCommand::Replace { old, new, space, ask } => (replace(old, new, space, ask), !ask.plan),
        NodeCommand::Zone { name, zone, ask } => (set_zone(name, zone, ask), !ask.plan),
        NodeCommand::LeadZone { zones, admin } => (set_lead_zones(zones, admin), true),
    };
    say(said, is_change)
}

fn list(admin: &AdminOptions) -> Result<String, String> {
    let status: Status = Client::new(admin).get("/status")?.read()?;
    if status.nodes.is_empty() {
        return Err("this node is not a member of a cluster yet".into());
    }
    let has_zones = status.nodes.iter().any(|member| !member.zone.is_empty());
    let zone = |zone: &str| if has_zones { zone.to_owned() } else { String::new() };
    let [node, state, clients, admin, peer] = ["NODE", "STATE", "CLIENTS", "ADMIN", "PEER"].map(String::from);
    let head = [node, state, clients, admin, peer, zone("ZONE")];
    let row = |member: Node| {
        let zone = zone(&member.zone);
        let state = match member.successor {
            _ if member.leaving => format!("{}, leaving", member.state),
            successor if successor.is_empty() => member.state,
            successor => format!("{}, until {successor} has joined", member.state),
        };
        [member.name, state, member.listen, member.admin, member.peer, zone]
    };
    Ok(columns(std::iter::once(head).chain(status.nodes.into_iter().map(row))))
}

/// Asks what the change would do. The cluster cannot say while partitions move: `--plan` reports that, a change waits.
fn plan(witnesses: &Witnesses, path: &str, is_change: bool) -> Result<Plan, String> {
    let mut told = String::new();
    let answer = loop {
        let answer = witnesses.ask(|client| client.get(path))?;
        let is_moving = || witnesses.ask(|client| client.get("/status")).and_then(Answer::read::<Status>);
        if !is_change || answer.status != 503 || !is_moving().is_ok_and(|status| status.moving > 0) {
            break answer;
        }
        let why = answer.problem();
        if why != told {
            complain(&why);
            told = why;
        }
        std::thread::sleep(LOOK_EVERY);
    };
    answer.read()
}

impl Change<'_> {
    /// Shows the plan, asks the operator, and has `follow` carry it out with the path of the request. A yes at the prompt holds
    /// only for the plan that was shown.
    fn run(
        &self,
        describe: impl Fn(&Plan) -> String,
        follow: impl Fn(&Witnesses, &str) -> Result<String, Halt>,
    ) -> Result<String, String> {
        let Change { witnesses, path, ask, space } = self;
        loop {
            let plan = plan(witnesses, path, !ask.plan)?;
            let mut what = describe(&plan);
            let no_room = plan.no_room.as_ref().filter(|_| space.is_some() && !plan.is_under_way);
            if space.is_some() && !plan.is_under_way && plan.moved > 0 && !plan.disks.is_empty() {
                what = format!("{what}\n{}", disk_table(&plan.disks));
            }
            let ignores_space = space.is_some_and(|space| space.ignore_space);
            match no_room {
                Some(_) if ignores_space => what += "\nThe moves that do not fit will wait for room",
                Some(why) if ask.plan => what = format!("{what}\n{why}"),
                Some(why) => {
                    complain(&what);
                    return Err(format!("nothing was changed: {why}"));
                }
                None => {}
            }
            if ask.plan {
                return Ok(what);
            }
            if !plan.is_under_way {
                ask_operator(ask, &what)?;
            }
            let mut request = format!("{path}&member={}", plan.member);
            request += if ignores_space { "&ignore_space=true" } else { "" };
            request += &if ask.yes { String::new() } else { format!("&plan={}", plan.token) };
            match follow(witnesses, &request) {
                Err(halt @ Halt::PlanChanged) => complain(String::from(halt)),
                ended => return Ok(ended?),
            }
        }
    }
}

fn leave(LeaveOptions { name, space, ask }: &LeaveOptions, how: &str) -> Result<String, String> {
    let path = format!("/departure?name={}&how={how}", percent_encode(name.as_bytes()));
    let change = Change { witnesses: Witnesses::of(&ask.admin, name)?, path, ask, space: Some(space) };
    let follow = |witnesses: &Witnesses, request: &str| {
        Ok(match witnesses.wait_until_gone(name, None, request)? {
            End::GivenUp => format!("{name} is removed. Never start a node on its data folder again"),
            End::HandedOver | End::NotReplaced => {
                format!(
                    "{name} has left the cluster, and its process exits. Its data folder is no longer needed"
                )
            }
        })
    };
    change.run(|plan| describe(name, plan), follow)
}

fn replace(old: &str, new: &str, space: &SpaceOptions, ask: &AskOptions) -> Result<String, String> {
    let encode = |name: &str| percent_encode(name.as_bytes());
    let path = format!("/departure?name={}&how=replace&by={}", encode(old), encode(new));
    let witnesses = Witnesses::of(&ask.admin, old)?;
    if old == new {
        let stays = || format!("{old} stays");
        let follow =
            |witnesses: &Witnesses, request: &str| witnesses.wait_until_settled(request).map(|()| stays());
        return Change { witnesses, path, ask, space: None }.run(|_| stays(), follow);
    }
    let describe = |plan: &Plan| match plan.is_under_way {
        true => format!("{new} is already set to replace {old}"),
        false => format!("{new} takes the place of {old}: {}. {}", moves(plan), staying(plan)),
    };
    let follow = |witnesses: &Witnesses, request: &str| match witnesses.wait_until_gone(
        old,
        Some(new),
        request,
    )? {
        End::HandedOver => Ok(format!(
            "{new} has taken the place of {old}, whose process exits. The data folder of {old} is no longer needed"
        )),
        End::GivenUp => Ok(format!(
            "{new} has taken the place of {old}. Never start a node on the data folder of {old} again"
        )),
        End::NotReplaced => Err(Halt::Failed(format!(
            "{old} has left, but {new} has not taken its place, so the cluster has one member less: add a node"
        ))),
    };
    Change { witnesses, path, ask, space: Some(space) }.run(describe, follow)
}

fn set_zone(name: &str, zone: &str, ask: &AskOptions) -> Result<String, String> {
    let encode = |name: &str| percent_encode(name.as_bytes());
    let path = format!("/zone?name={}&zone={}", encode(name), encode(zone));
    let change = Change { witnesses: Witnesses::of(&ask.admin, name)?, path, ask, space: None };
    let stands =
        if zone.is_empty() { format!("{name} has no zone") } else { format!("{name} is in zone {zone}") };
    let describe = |plan: &Plan| match plan.is_under_way {
        true => stands.clone(),
        false => {
            format!("{stands}: {}. The fullest node then holds {} partitions", moves(plan), plan.most_held)
        }
    };
    change.run(describe, |witnesses, request| witnesses.wait_until_settled(request).map(|()| stands.clone()))
}

/// It moves no data and can be taken back at once, so it asks nothing.
fn set_lead_zones(zones: &[String], admin: &AdminOptions) -> Result<String, String> {
    #[derive(Deserialize)]
    struct Led {
        partitions: u32,
        partition_count: u32,
    }

    let zones = if zones == ["none"] { &[] } else { zones };
    let pairs: Vec<String> =
        zones.iter().map(|it| format!("zone={}", percent_encode(it.as_bytes()))).collect();
    let path = format!("/lead-zones?{}", pairs.join("&"));
    let witnesses = Witnesses::of(admin, "")?;
    let Led { partitions, partition_count } = witnesses.ask(|client| client.get(&path))?.read()?;
    witnesses.wait_until_decided(&path)?;
    Ok(match zones {
        [] => "no zone is preferred: the first owner of each partition leads it".into(),
        _ => format!(
            "owners in {} lead while they are healthy: {partitions} of {partition_count} partitions have one there",
            zones.join(", ")
        ),
    })
}

fn moves(plan: &Plan) -> String {
    format!("{} partitions get other owners, {} copies move", plan.partitions, plan.moved)
}

fn staying(plan: &Plan) -> String {
    if plan.staying == 1 { "1 member stays".into() } else { format!("{} members stay", plan.staying) }
}

fn describe(name: &str, plan: &Plan) -> String {
    if plan.is_under_way {
        return format!("{name} is leaving already");
    }
    let Plan { copies, copies_wanted, copies_needed, at_risk, .. } = plan;
    let mut text = format!("{name} leaves: {}. {}, with ", moves(plan), staying(plan));
    text += &match copies < copies_wanted {
        true => format!("only {copies} of {copies_wanted} copies of each key"),
        false => format!("{copies} copies of each key"),
    };
    if copies < copies_wanted && copies == copies_needed {
        text += ". Requests need all of them: if one more member fails, all requests fail";
    }
    if *at_risk > 0 {
        text += &format!(". In {at_risk} partitions, writes that no other node holds may be lost");
    }
    text
}

fn disk_table(disks: &[DiskForecast]) -> String {
    let size = |bytes: Option<u64>| bytes.map_or_else(|| "unknown".into(), |it| HumanBytes(it).to_string());
    let row = |disk: &DiskForecast| {
        let fullness = |used_bytes: Option<u64>| match used_bytes.zip(disk.total_bytes) {
            Some((used, total)) => format!("{} %", u128::from(used) * 100 / u128::from(total.max(1))),
            None => "unknown".into(),
        };
        let lack = if disk.missing_bytes > 0 {
            format!("lacks {}", HumanBytes(disk.missing_bytes))
        } else {
            String::new()
        };
        let (now, after) = (fullness(disk.used_bytes), fullness(disk.used_after_bytes));
        [disk.name.clone(), size(disk.total_bytes), now, size(disk.gained_bytes), after, lack]
    };
    let head = ["NODE", "DISK", "FULL NOW", "RECEIVES", "FULL THEN", ""].map(String::from);
    columns(std::iter::once(head).chain(disks.iter().map(row)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_follows_is_said_in_one_sentence_or_two() {
        let plan = |staying, copies, at_risk| Plan {
            member: 2,
            is_under_way: false,
            staying,
            copies,
            copies_wanted: 3,
            copies_needed: copies.min(2),
            partitions: 341,
            moved: 341,
            most_held: 700,
            at_risk,
            token: String::new(),
            disks: Vec::new(),
            no_room: None,
        };
        assert_eq!(
            describe("n3", &plan(4, 3, 0)),
            "n3 leaves: 341 partitions get other owners, 341 copies move. 4 members stay, with 3 copies of each key"
        );
        let alone = describe("n3", &plan(1, 1, 0));
        assert!(
            alone.contains("1 member stays, with only 1 of 3 copies of each key. Requests need all"),
            "{alone}"
        );
        assert!(
            describe("n3", &plan(2, 2, 7))
                .ends_with("In 7 partitions, writes that no other node holds may be lost")
        );
    }
}
