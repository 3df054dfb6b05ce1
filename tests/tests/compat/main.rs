//! Checks that programs that follow the manual of the last release work with this one, as `tests/compat/README.md` promises.
//!
//! Each file there is a conversation: what is sent, and what must still come back.

mod conversation;
mod stage;

mod fit;

mod tree;
mod wire;

mod completeness;

use conversation::{Answer, Conversation, write_answer};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::wait::until;
use stage::Stage;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Instant;

/// Conversations at a time: most of their time they wait for a disk or a process.
const AT_A_TIME: usize = 4;

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("compat").join(name)
}

fn conversations(folder_name: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder(folder_name)).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "txt")).collect();
    files.sort();
    assert!(!files.is_empty(), "{folder_name} has no conversations");
    files
}

/// Goes through a conversation. Returns each answer, and each step that does not fit, with why.
fn play(conversation: &Conversation, protocol: u8) -> (Stage, Vec<Answer>, Vec<(usize, String)>) {
    let mut stage = Stage::new(&conversation.path, protocol);
    let (mut answers, mut problems) = (Vec::new(), Vec::new());
    for (index, step) in conversation.steps.iter().enumerate() {
        let mut asked = step.asked.clone();
        // `until` asks again: for what becomes so by itself.
        let again = asked.first().and_then(|line| line.strip_prefix("until ").map(String::from));
        if let Some(line) = &again {
            asked[0] = line.clone();
        }
        let mut ask = || match stage.perform(&asked) {
            Ok(answer) => {
                let misfits = step.misfits(&answer, &mut stage.names);
                (answer, (!misfits.is_empty()).then(|| misfits.join("\n")))
            }
            Err(why) => (Answer::default(), Some(why)),
        };
        let began = Instant::now();
        let (answer, problem) = match again {
            None => ask(),
            Some(line) => {
                until(PATIENCE * 2, &line, || match ask() {
                    (_, Some(why)) if began.elapsed() < PATIENCE => Err(why),
                    done => Ok(done),
                })
                .0
            }
        };
        if let Some(why) = problem {
            let (path, line) = (conversation.path.display(), step.line);
            let (asked, came) = (step.asked.join("\n"), write_answer(&answer));
            problems.push((index, format!("{path}:{line}\n{asked}\n----\n{came}\n\n{why}\n")));
        }
        answers.push(answer);
    }
    (stage, answers, problems)
}

/// Writes what came where it does not fit what is expected. Returns the steps to which nothing came.
fn record(path: &Path, protocol: u8, is_only_resp2: bool) -> Vec<(usize, String)> {
    let mut conversation = Conversation::read(path);
    let (first, one, problems) = play(&conversation, protocol);
    // Twice: what differs is no part of the promise.
    let (second, other, _) = play(&conversation, protocol);
    for (index, _) in &problems {
        let (one, other) = (one[*index].named(&first.names), other[*index].named(&second.names));
        conversation.steps[*index].expect(&one, &other, is_only_resp2);
    }
    if !problems.is_empty() {
        conversation.write();
    }
    problems.into_iter().filter(|(index, _)| one[*index].said.is_empty()).collect()
}

/// Holds all conversations of a folder, in each of the protocols.
fn hold(folder_name: &str, protocols: &[u8]) {
    let files = conversations(folder_name);
    let is_recording = std::env::var_os("REWRITE").is_some();
    let mut work: Vec<_> =
        files.iter().flat_map(|file| protocols.iter().map(move |protocol| (file, *protocol))).collect();
    if is_recording {
        work.dedup_by_key(|(file, _)| *file);
    }
    let (work, problems) = (Mutex::new(work.into_iter()), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..AT_A_TIME {
            scope.spawn(|| {
                loop {
                    let next = work.lock().unwrap().next();
                    let Some((file, protocol)) = next else { break };
                    // A node that does not come up panics; the other conversations are of interest all the same.
                    let played = catch_unwind(|| match is_recording {
                        true if protocols.len() == 1 => record(file, protocol, false),
                        true => [record(file, 3, false), record(file, 2, true)].concat(),
                        false => play(&Conversation::read(file), protocol).2,
                    });
                    let found = played.unwrap_or_else(|panic| {
                        let why =
                            panic.downcast::<String>().map_or_else(|_| "it panicked".into(), |why| *why);
                        vec![(0, format!("{}\n{why}\n", file.display()))]
                    });
                    let found = found.into_iter().map(|(_, why)| format!("RESP{protocol}, {why}"));
                    problems.lock().unwrap().extend(found);
                }
            });
        }
    });
    let problems = problems.into_inner().unwrap();
    assert!(
        problems.is_empty(),
        "{} steps are no longer answered as programs know it:\n\n{}\nThe manual of the last release shows these; \
         tests/compat/README.md says what to do.",
        problems.len(),
        problems.join("\n")
    );
}

#[test]
fn commands_are_answered_as_before() {
    hold("commands", &[2, 3]);
}

#[test]
fn start_lines_start_the_same_nodes() {
    hold("server", &[2]);
}

#[test]
fn the_command_line_does_and_prints_the_same() {
    hold("command-line", &[2]);
}

#[test]
fn the_admin_port_serves_the_same() {
    hold("admin-port", &[2]);
}

#[test]
fn simulator_runs_are_understood() {
    hold("simulator", &[2]);
}

#[test]
fn the_npm_package_does_the_same() {
    hold("npm", &[2]);
}

#[test]
fn a_typescript_program_still_type_checks() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    // Two projects: `abstract-level` needs the types of Node, and the package itself must do without them.
    for project in ["tests/compat/npm", "tests/compat/npm/level"] {
        let output = Command::new(root.join("wasm/npm/node_modules/.bin/tsc"))
            .args(["--project", project])
            .current_dir(root)
            .output()
            .expect("the TypeScript compiler runs: `tests/tools/need.sh npm-package` gets it");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}
