//! `kvorum node can-stop`: says whether the cluster would go on serving without some members.

use super::client::Client;
use super::exit::{NOT_DONE, complain, say};
use super::options::AdminOptions;
use crate::api::can_stop::{CanStop, Missing, Stop};
use crate::api::percent::percent_encode;
use clap::Args;

/// Flags of `kvorum node can-stop`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
A member that is down, is not ready, takes no writes or cannot be asked counts as stopped already. The answer holds for this
moment: it reserves nothing, so stop one node at a time.

Exit status: 0 nothing would stop, 1 something would or there is no answer, 2 a mistake on the command line.")]
pub struct CanStopOptions {
    /// The members that would be stopped together
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    admin: AdminOptions,
}

/// `kvorum node can-stop`.
pub fn run(options: &CanStopOptions) -> u8 {
    let answer = match ask(options) {
        Ok(answer) => answer,
        Err(why) => return say(Err(why), false),
    };
    let [stop] = &answer.stops[..] else {
        return say(Err("the node has answered another question".into()), false);
    };
    let (text, names) = (described(&answer, stop), stop.names.join(" and "));
    if stop.can_stop {
        return say(Ok(format!("{text}\n{names} may be stopped")), false);
    }
    say(Ok(text), false);
    complain(format!("do not stop {names} now"));
    NOT_DONE
}

fn ask(CanStopOptions { names, admin }: &CanStopOptions) -> Result<CanStop, String> {
    let pairs: Vec<String> =
        names.iter().map(|name| format!("name={}", percent_encode(name.as_bytes()))).collect();
    Client::new(admin).get(&format!("/can-stop?{}", pairs.join("&")))?.read()
}

fn described(
    CanStop { partition_count, voter_count, missing, broken_links, .. }: &CanStop,
    stop: &Stop,
) -> String {
    let mut lines: Vec<String> =
        missing.iter().map(|Missing { name, why }| format!("{name} counts as missing: {why}")).collect();
    let left = broken_links.iter().filter(|ends| !ends.iter().any(|end| stop.names.contains(end)));
    lines.extend(
        left.map(|[one, other]| format!("{one} and {other} count as missing: they do not hear each other")),
    );
    let databases: Vec<String> = stop.refusing_databases.iter().map(u8::to_string).collect();
    let place = match &databases[..] {
        [] => String::new(),
        [one] => format!(", in database {one}"),
        several => format!(", in databases {}", several.join(", ")),
    };
    lines.push(format!(
        "{} of {partition_count} partitions would be refused{place}",
        stop.refused_partitions.len()
    ));
    let majority = match stop.has_majority {
        true => "which is a majority",
        false => "which is no majority: members, users and settings could not change",
    };
    lines.push(format!("{} of {voter_count} voters would be left, {majority}", stop.voters_left));
    lines.join("\n")
}
