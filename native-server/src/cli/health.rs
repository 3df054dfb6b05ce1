//! `kvorum health`: asks a node's `/readyz`. It is the health check of an image that contains no other program. With
//! `--all-or-none` it asks every member, as the Helm chart does before an upgrade.

use super::client::Client;
use super::exit::say;
use super::options::{AdminOptions, admin_url};
use crate::api::status::Status;
use clap::Args;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Less than the timeout in the Dockerfile, so that the container's health log gets the reason.
const ANSWER_MAX: Duration = Duration::from_secs(4);

/// Flags of `kvorum health`.
#[derive(Debug, Args)]
pub struct HealthOptions {
    /// Ask all members, and fail if only some are ready: a restart of one more could then stop the cluster. Give the admin
    /// ports of the other nodes, because the one at --admin may be down
    #[arg(long, value_name = "URL", num_args = 1.., value_parser = admin_url)]
    all_or_none: Vec<String>,
    #[command(flatten)]
    admin: AdminOptions,
}

pub fn run(HealthOptions { all_or_none, admin }: &HealthOptions) -> u8 {
    let verdict = match all_or_none.is_empty() {
        true => ask_ready(admin).map(|()| "ready".into()),
        false => check_cluster(admin, all_or_none),
    };
    say(verdict, false)
}

fn ask_ready(node: &AdminOptions) -> Result<(), String> {
    Client::within(node, ANSWER_MAX).get("/readyz")?.done().map(drop)
}

/// The addresses only lead to the cluster. Its members count, for some addresses may be those of future or former nodes.
fn check_cluster(first: &AdminOptions, others: &[String]) -> Result<String, String> {
    let mut doubt = None;
    for address in [&first.admin].into_iter().chain(others) {
        let node = AdminOptions { admin: address.clone(), ..first.clone() };
        match Client::within(&node, ANSWER_MAX).get("/readyz") {
            Ok(answer) if answer.status == 200 => return check_members(&node),
            Ok(answer) if answer.status == 503 => {}
            Ok(answer) => doubt = Some(answer.problem()),
            // A wrong certificate must not make a running cluster look stopped.
            Err(why) if is_listening(&node) => doubt = Some(why),
            Err(_) => {}
        }
    }
    match doubt {
        None => Ok("no member is ready".into()),
        Some(why) => Err(format!("cannot tell whether members are ready: {why}")),
    }
}

fn check_members(node: &AdminOptions) -> Result<String, String> {
    let Status { nodes: mut members, problems, .. }: Status = Client::new(node).get("/status")?.read()?;
    // Those are being removed, and will not return.
    members.retain(|member| !(member.leaving && member.refilling));
    let missing: Vec<String> = members
        .iter()
        .filter_map(|member| {
            let admin = format!("{}{}", node.scheme(), member.admin);
            let answer = ask_ready(&AdminOptions { admin, ..node.clone() });
            let why = answer
                .err()
                .or_else(|| (member.state == "down").then(|| "the others do not hear it".into()))?;
            Some(format!("\n  {}: {why}", member.name))
        })
        .collect();
    if missing.is_empty() {
        // A node that has never heard another one is ready, so that a start in order can go on.
        return match problems.iter().find(|problem| problem.code == "member-down") {
            Some(it) => {
                Err(format!("not all members hear each other: for {}, {}", it.nodes.join(", "), it.message))
            }
            None => Ok("all members are ready".into()),
        };
    }
    Err(format!(
        "only {} of {} members are ready; bring the others back or remove them before you restart one:{}",
        members.len() - missing.len(),
        members.len(),
        missing.concat()
    ))
}

fn is_listening(node: &AdminOptions) -> bool {
    let Ok(uri) = node.url().parse::<ureq::http::Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
    let mut addresses = (host, port).to_socket_addrs().into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, ANSWER_MAX).is_ok())
}
