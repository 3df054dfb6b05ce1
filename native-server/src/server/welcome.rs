//! What a bare `kvorum server` tells its user: where clients connect, where the dashboard is, and how a second node joins.

use super::options::{Addresses, ServerOptions};
use crate::command::NodeSettings;
use kvorum_core::node::mode_of;
use kvorum_core::ring::View;
use std::net::SocketAddr;

/// The ports of a second node on the same machine are so much higher.
const PORT_STEP: u16 = 10;

/// The lines for the log, once the node knows its cluster.
pub fn lines(options: &ServerOptions, bound: Addresses, node: &NodeSettings, view: &View) -> Vec<String> {
    let NodeSettings { name, listen, admin, data_dir, .. } = node;
    let login = if node.access.is_open() { "" } else { ", with the password" };
    // The address that a container announces is its own, and its user reaches it through a published port.
    let locally = |address: SocketAddr| match address.ip().is_unspecified() {
        true => {
            format!(" (on this machine localhost:{}; a container has to publish that port)", address.port())
        }
        false => String::new(),
    };
    let mut lines = vec![
        format!("node {name} keeps its data in {data_dir}, and its cluster has --mode {}", mode_of(view)),
        format!("Redis clients connect to redis://{listen}{login}{}", locally(bound.listen)),
        format!("the dashboard is at http://{admin}/{}", locally(bound.admin)),
    ];
    if view.topology.members.len() == 1 {
        lines.extend(second_node(options, node));
        lines.push(other_machines(node));
    }
    lines.push(format!(
        "once its cluster has other members, start this node with --data {data_dir}. It then refuses to start if that folder is \
         missing, instead of beginning a new cluster"
    ));
    lines
}

/// The command for a second node on this machine. `None` if the node serves other machines, as a container does.
fn second_node(options: &ServerOptions, node: &NodeSettings) -> Option<String> {
    let next = |address: &str| {
        let address = address.parse::<SocketAddr>().ok().filter(|address| address.ip().is_loopback())?;
        Some(SocketAddr::new(address.ip(), address.port().checked_add(PORT_STEP)?))
    };
    let (listen, admin, peer) = (next(&node.listen)?, next(&node.admin)?, next(&node.peer)?);
    let name = if node.name == "n2" { "n1" } else { "n2" };
    let login = match (&options.password, &options.password_file) {
        (Some(_), _) => ", given the same KVORUM_PASSWORD,",
        (_, Some(_)) => ", given the same --password-file,",
        _ => "",
    };
    Some(format!(
        "a second node on this machine{login} joins with: kvorum server --data {}-2 --name {name} --join {} --listen {listen} \
         --admin {admin} --peer {peer}",
        node.data_dir, node.peer
    ))
}

/// How to let nodes of other machines join. They need the admin port too, for the status and for backups.
fn other_machines(node: &NodeSettings) -> String {
    let [listen, admin, peer] =
        [&node.listen, &node.admin, &node.peer].map(|address| address.rsplit(':').next().unwrap_or_default());
    format!(
        "the peer port {} is on loopback. To let nodes of other machines or containers join, make certificates with `kvorum cert`, and \
         restart this node with a password and with: --certs DIR --advertise HOST --listen '*:{listen}' --admin '*:{admin}' --peer \
         '*:{peer}'",
        node.peer
    )
}
