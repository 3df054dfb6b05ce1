//! Carries the questions of a backup to the node that the command was given, which relays them to the other members.

use crate::api::backup::wire::path_of;
use crate::api::percent::percent_encode;
use crate::cli::client::Client;
use kvorum_core::backup::{Answer, Question};

/// Most requests at a time.
const REQUEST_COUNT_MAX: usize = 16;

/// Asks several at a time, and returns the answers in order.
pub fn ask_all(client: &Client, questions: &[Question]) -> Vec<Result<Answer, String>> {
    if let [question] = questions {
        return vec![ask(client, question)];
    }
    let mut answers = Vec::new();
    for some in questions.chunks(REQUEST_COUNT_MAX) {
        std::thread::scope(|scope| {
            let threads: Vec<_> = some.iter().map(|question| scope.spawn(|| ask(client, question))).collect();
            for thread in threads {
                answers.push(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        });
    }
    answers
}

fn ask(client: &Client, Question { member, query }: &Question) -> Result<Answer, String> {
    let mut path = path_of(query);
    if let Some(name) = member {
        let separator = if path.contains('?') { '&' } else { '?' };
        path += &format!("{separator}member={}", percent_encode(name.as_bytes()));
    }
    Answer::decode(query, &client.get(&path)?.done()?.into())
}
