//! `kvorum health`: asks a node's `/readyz`. It is the health check of an image that contains no other program.

use super::client::Client;
use super::{AdminOptions, say};
use std::time::Duration;

/// Less than the timeout in the Dockerfile, so that the container's health log gets the reason.
const ANSWER_MAX: Duration = Duration::from_secs(4);

pub fn run(options: &AdminOptions) -> u8 {
    let answer = Client::within(options, ANSWER_MAX).get("/readyz").and_then(|answer| answer.done());
    say(answer.map(|_| "ready".into()), false)
}
