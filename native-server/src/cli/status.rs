//! `kvorum status`: prints the cluster as a table for people, or as JSON for programs.

use super::client::{Answer, Client};
use super::exit::{DONE, NOT_DONE, complain};
use super::options::AdminOptions;
use crate::api::reports::Reported;
use crate::api::sharding::Sharding;
use crate::api::status::Status;
use clap::Args;
use indicatif::{HumanBytes, HumanDuration};
use kvorum_core::data::Progress;
use std::io::Write;
use std::time::Duration;

/// Flags of `kvorum status`.
#[derive(Debug, Args)]
pub struct StatusOptions {
    /// Print everything as JSON, with the checksum of each partition at each owner
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminOptions,
}

/// `kvorum status`.
pub fn run(options: &StatusOptions) -> u8 {
    let body = match Client::new(&options.admin).get("/status").and_then(Answer::done) {
        Ok(body) => body,
        Err(why) => {
            complain(why);
            return NOT_DONE;
        }
    };
    let text = if options.json {
        String::from_utf8_lossy(&body).into_owned() + "\n"
    } else {
        match serde_json::from_slice(&body) {
            Ok(status) => table(&status),
            Err(error) => {
                complain(format!("the node's status cannot be read: {error}"));
                return NOT_DONE;
            }
        }
    };
    let mut out = std::io::stdout().lock();
    if out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_ok() { DONE } else { NOT_DONE }
}

/// Rows of a table, in columns as wide as they have to be.
pub fn columns<const N: usize>(rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<[String; N]> = rows.collect();
    let mut widths = [0; N];
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.len());
        }
    }
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn table(status: &Status) -> String {
    use std::fmt::Write;
    let mut text = String::new();
    if status.nodes.is_empty() {
        return format!("this node is not a member of a cluster yet\n{}", problem_lines(status));
    }
    let rows = status.nodes.iter().map(|node| {
        let number = |value: Option<u64>| value.map_or_else(|| "?".into(), |value| value.to_string());
        let state = match (node.state.as_str(), node.refilling, node.answers) {
            (state, ..) if node.leaving => format!("{state}, leaving"),
            (state, ..) if node.away => format!("{state}, refilled when it is back"),
            (state, true, _) => format!("{state}, refilling"),
            ("up", _, false) => "up, no answer".into(),
            ("up", ..) if node.replicas == 0 && status.moving == 0 => "up, owns nothing".into(),
            (state, ..) => state.to_owned(),
        };
        [
            node.name.clone(),
            state,
            node.listen.clone(),
            number(node.keys),
            node.primaries.to_string(),
            node.replicas.to_string(),
            number(node.hints),
            node.free_bytes.map_or_else(|| "?".into(), |bytes| HumanBytes(bytes).to_string()),
        ]
    });
    let head =
        ["NODE", "STATE", "CLIENTS", "KEYS", "FIRST FOR", "HOLDS", "HINTS", "DISK FREE"].map(String::from);
    let _ = writeln!(text, "{}", columns(std::iter::once(head).chain(rows)));
    let same = status.partitions.iter().filter(|partition| partition.is_level()).count();
    let unknown = status.partitions.iter().filter(|partition| !partition.is_known()).count();
    let differ = status.partitions.len() - same - unknown;
    let _ = writeln!(text);
    if let Some(keyspace) = status.keyspaces.first() {
        let mode = if status.standalone { ", mode redis" } else { "" };
        let _ = writeln!(text, "{}{mode}", keyspace.settings());
    }
    let _ = writeln!(
        text,
        "epoch {}, {} partitions: {same} the same on all owners, {differ} differ, {unknown} not compared, {} moving",
        status.epoch,
        status.partitions.len(),
        status.moving
    );
    if status.tokens > 0 {
        let _ = writeln!(text, "placement ring, tokens of each node: {}", status.tokens);
    }
    if !status.lead_zones.is_empty() {
        let _ = writeln!(text, "lead zones: {}", status.lead_zones.join(", "));
    }
    let _ = writeln!(text, "hints waiting for their owners: {}", status.hints);
    let _ = writeln!(text, "{}", versions(status));
    for (number, size) in status.sizes.iter().filter(|(_, size)| size.keys > 0) {
        let bytes = size.bytes.map_or_else(String::new, |bytes| format!(", {}", HumanBytes(bytes)));
        let nodes =
            if size.nodes.is_empty() { String::new() } else { format!(", on {}", size.nodes.join(" ")) };
        let _ = writeln!(text, "database {number}: {} keys{bytes}{nodes}", size.keys);
    }
    if let Some(sharding) = &status.sharding {
        let _ = writeln!(text, "sharding of database {}: {}", sharding.keyspace, stage_of(sharding));
    }
    for (name, progress) in status
        .nodes
        .iter()
        .filter_map(|node| Some((&node.name, node.progress.filter(|it| it.total_bytes > 0)?)))
    {
        let _ = writeln!(text, "{name} is receiving data: {}", described(progress));
    }
    for node in status.nodes.iter().filter(|node| node.state != "down") {
        if let Some(why) = &node.why_no_answer {
            let _ = writeln!(text, "no answer from the admin port of {} ({}): {why}", node.name, node.admin);
        }
    }
    text + &problem_lines(status)
}

/// The bytes that are done, their total, and the time that is left.
pub fn described(Progress { done_bytes, total_bytes, seconds_left, .. }: Progress) -> String {
    let left = |seconds| format!(", {} left", HumanDuration(Duration::from_secs(seconds)));
    let left = seconds_left.map(left).unwrap_or_default();
    format!("{} of about {}{left}", HumanBytes(done_bytes), HumanBytes(total_bytes))
}

/// The stage of a keyspace that is being sharded, with the progress of its copy.
pub fn stage_of(Sharding { stage, copier, progress, .. }: &Sharding) -> String {
    let copier = copier.as_ref().map(|name| format!(" on {name}")).unwrap_or_default();
    let progress = progress.map(|progress| format!(", {}", described(progress))).unwrap_or_default();
    format!("{stage}{copier}{progress}")
}

/// The format of the asked node, the cluster's protocol, and the members that hold up a newer one.
fn versions(status: &Status) -> String {
    let protocol = status.protocol.map_or_else(|| "3 or older".into(), |number| number.to_string());
    let asked = status.nodes.iter().find(|node| node.name == status.node);
    let Some((format, newest)) = asked.and_then(|node| node.format.zip(node.newest_protocol)) else {
        return format!("protocol {protocol}");
    };
    match status.protocol_waits_for.join(", ").as_str() {
        "" => format!("format {format}, protocol {protocol}"),
        names => format!("format {format}, protocol {protocol}; protocol {newest} waits for {names}"),
    }
}

/// The list of problems, after an empty line; nothing if it is empty.
fn problem_lines(status: &Status) -> String {
    let lines = |problem: &Reported| {
        let Reported { code, severity, message, next_step, nodes } = problem;
        // A member that is cut off has problems that the asked one does not see.
        let seen = if nodes.contains(&status.node) {
            String::new()
        } else {
            format!(" (seen by {})", nodes.join(", "))
        };
        format!("\n{severity} {code}: {message}{seen}\n  next step: {next_step}\n")
    };
    status.problems.iter().map(lines).collect()
}
