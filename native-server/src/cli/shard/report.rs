//! What `kvorum keyspace shard` shows before it changes anything: the check, and the plan.

use crate::api::sharding::{Check, Finding, Stage};
use crate::api::status::Status;
use indicatif::{HumanBytes, HumanCount, HumanDuration};
use kvorum_core::control::DiskForecast;
use std::fmt;
use std::time::Duration;

/// The check of one keyspace.
pub struct Report {
    pub number: u8,
    pub stage: Stage,
    pub check: Check,
}

impl Report {
    /// After a stop the commands behave as in a sharded keyspace already, and an operator has agreed to that.
    fn is_about_commands(&self) -> bool {
        self.stage != Stage::Stopped
    }

    /// Says that the check has findings, if it has any.
    pub fn refusal(&self) -> Option<String> {
        let Check { counts, silent, disks, .. } = &self.check;
        let commands = if self.is_about_commands() { counts.commands.len() } else { 0 };
        let count = commands + silent.len() + disks.iter().filter(|disk| disk.missing_bytes > 0).count();
        let findings = counted(count as u64, "finding");
        (count > 0).then(|| format!("the check has {findings}; --accept-changes goes on all the same"))
    }

    fn commands(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (counts, number) = (&self.check.counts, self.number);
        writeln!(
            f,
            "The members have counted the commands of keyspace {number} for {}.",
            time(counts.covered_seconds)
        )?;
        if self.stage == Stage::Rehearsing {
            writeln!(f, "They count nothing during the rehearsal: its refusals go to the programs.")?;
        }
        if counts.commands.is_empty() {
            writeln!(f, "None of them would be refused, or no longer atomic.")?;
        }
        for Finding { command, is_refused, count, last_seconds_ago, example, why, cure, cause } in
            &counts.commands
        {
            let effect = match cause.as_str() {
                _ if *is_refused => "would be refused",
                "pipeline-order" => "could pass an earlier write",
                _ => "would no longer be atomic",
            };
            writeln!(f, "\n{command} {effect}: {why}")?;
            writeln!(f, "  seen:    {}, last {} ago", counted(*count, "time"), time(*last_seconds_ago))?;
            if !example.is_empty() {
                writeln!(f, "  example: \"{}\"", example.join("\" and \""))?;
            }
            writeln!(f, "  cure:    {cure}")?;
        }
        if !counts.commands.is_empty() {
            writeln!(
                f,
                "\nAfter you have changed a program, CONFIG RESETSTAT on each node restarts the counts."
            )?;
        }
        writeln!(f)
    }

    fn room(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disks = &self.check.disks;
        for DiskForecast { name, gained_bytes, missing_bytes, .. } in disks {
            match gained_bytes {
                Some(share) if *missing_bytes > 0 => writeln!(
                    f,
                    "{name} has no room for its share of about {}: it lacks {}. Add a node, enlarge the disk or \
                     raise --disk-max.",
                    HumanBytes(*share),
                    HumanBytes(*missing_bytes)
                )?,
                _ => {}
            }
        }
        let is_unknown = |disk: &&DiskForecast| disk.used_after_bytes.is_none();
        let unknown: Vec<&str> = disks.iter().filter(is_unknown).map(|disk| disk.name.as_str()).collect();
        if !unknown.is_empty() {
            writeln!(
                f,
                "The room on {} is not known. The copy stops before a disk is full.",
                unknown.join(", ")
            )?;
        } else if disks.iter().all(|disk| disk.missing_bytes == 0) {
            let largest = HumanBytes(disks.iter().filter_map(|disk| disk.gained_bytes).max().unwrap_or(0));
            writeln!(
                f,
                "Each member has room for its share beside the single database: up to about {largest}."
            )?;
            writeln!(
                f,
                "That holds if the keys spread evenly. A large key or hash tag goes whole to each of its owners."
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_about_commands() {
            self.commands(f)?;
        }
        for name in &self.check.silent {
            writeln!(f, "{name} does not answer, so what it has seen is missing. Start it, or remove it.")?;
        }
        self.room(f)?;
        if self.check.bytes_max > 0 {
            writeln!(
                f,
                "It is a cache, and each shard will get a share of its {}. With few hash tags or large values it then \
                 evicts keys, or refuses writes, before it is full: raise --max-bytes first.",
                HumanBytes(self.check.bytes_max)
            )?;
        }
        writeln!(f, "In a sharded database a pipeline keeps its order only within a slot.")?;
        write!(
            f,
            "Subscribers of keyspace notifications and tracking clients are disconnected once, at the switch."
        )
    }
}

/// What the command is about to do.
pub fn plan(number: u8, status: &Status) -> String {
    let size = status.sizes.get(&number).map_or_else(String::new, |size| {
        format!(" ({}, {})", counted(size.keys, "key"), HumanBytes(size.bytes.unwrap_or(0)))
    });
    let members = counted(status.nodes.iter().filter(|node| !node.leaving).count() as u64, "member");
    format!(
        "keyspace {number}{size} will be spread over {} partitions on {members}:\n\
         \x20 1. From now on its commands behave as in a sharded database.\n\
         \x20 2. Its keys are copied while it serves. Until the switch, `kvorum keyspace shard {number} --cancel` takes all back.\n\
         \x20 3. Its clients wait for a moment, and it switches to the copy.\n\
         The switch cannot be undone.",
        status.partition_count
    )
}

fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", HumanCount(count), if count == 1 { "" } else { "s" })
}

fn time(seconds: u64) -> HumanDuration {
    HumanDuration(Duration::from_secs(seconds))
}
