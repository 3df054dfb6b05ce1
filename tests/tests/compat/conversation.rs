//! Reads and writes conversations: text files in `tests/compat` with what is sent and what must come back.

use crate::fit::{Fit, Names, common, common_text};
use crate::tree::Tree;
use std::path::{Path, PathBuf};

/// Widest line of an expectation.
const WIDTH: usize = 120;
/// Most lines of an answer that a failing test shows.
const SHOWN_LINES_MAX: usize = 60;
/// The line in front of what RESP2 answers in another shape.
const IN_RESP2: &str = "---- RESP2";

/// One file.
pub struct Conversation {
    /// Where it is.
    pub path: PathBuf,
    /// What is in it, in order.
    pub steps: Vec<Step>,
}

/// What is sent at once, and what is to come back.
pub struct Step {
    /// Of what is sent, counted from 1.
    pub line: usize,
    /// Comments in front of it.
    remarks: Vec<String>,
    /// What is sent.
    pub asked: Vec<String>,
    /// What is to come back, line by line.
    pub expected: Vec<String>,
    /// What is to come back through RESP2 instead; empty if it is the same.
    in_resp2: Vec<String>,
}

/// Part of an answer.
#[derive(Debug, Clone, PartialEq)]
pub enum Said {
    /// A line of its own: `+OK`, `-ERR`, `HTTP 200 text/plain`, `exit 0`.
    Word(String),
    /// A value; a text of several lines is written as `| LINE`.
    Value(Tree),
    /// Of a text, lines that it has, in any order.
    Lines(Vec<String>),
    /// Beside the answer, in any order: headers of HTTP, what a command says on stderr. Written `> LINE`.
    Aside(String),
}

/// What came back.
#[derive(Debug, Clone, Default)]
pub struct Answer {
    /// The answer itself.
    pub said: Vec<Said>,
    /// What came beside it; only what a step expects is looked at.
    pub asides: Vec<String>,
    /// Maps came as lists, as in RESP2.
    pub is_flat: bool,
}

impl Conversation {
    /// Reads a file. Steps are separated by empty lines, what is sent from what comes back by `----`.
    pub fn read(path: &Path) -> Conversation {
        let text = std::fs::read_to_string(path).expect("a conversation can be read");
        let mut steps = Vec::new();
        let lines: Vec<&str> = text.lines().collect();
        let mut at = 0;
        for block in lines.split(|line| line.is_empty()) {
            let remark_count = block.iter().take_while(|line| line.starts_with('#')).count();
            let (remarks, rest) = block.split_at(remark_count);
            let mut parts = rest.splitn(3, |line| *line == "----" || *line == IN_RESP2);
            let mut next = || parts.next().unwrap_or_default().iter().map(|line| line.to_string()).collect();
            if !block.is_empty() {
                steps.push(Step {
                    line: at + remark_count + 1,
                    remarks: remarks.iter().map(|line| line.to_string()).collect(),
                    asked: next(),
                    expected: next(),
                    in_resp2: next(),
                });
            }
            at += block.len() + 1;
        }
        Conversation { path: path.into(), steps }
    }
    /// Writes it back.
    pub fn write(&self) {
        let blocks = self.steps.iter().map(|step| {
            let mut lines = [&step.remarks[..], &step.asked].concat();
            for (head, expected) in [("----", &step.expected), (IN_RESP2, &step.in_resp2)] {
                if !expected.is_empty() {
                    lines.push(head.into());
                    lines.extend(expected.iter().cloned());
                }
            }
            lines.join("\n") + "\n"
        });
        let text = blocks.collect::<Vec<_>>().join("\n");
        std::fs::write(&self.path, text).expect("a conversation can be written");
    }
}

impl Step {
    /// All that does not fit an answer; nothing if it fits.
    pub fn misfits(&self, answer: &Answer, names: &mut Names) -> Vec<String> {
        let has_own = answer.is_flat && !self.in_resp2.is_empty();
        let expected = read_said(if has_own { &self.in_resp2 } else { &self.expected }, names);
        let mut fit = Fit { is_flat: answer.is_flat, names };
        let mut misfits = Vec::new();
        let (asides, expected): (Vec<_>, Vec<_>) =
            expected.into_iter().partition(|said| matches!(said, Said::Aside(_)));
        for aside in asides {
            let Said::Aside(pattern) = aside else { continue };
            if !answer.asides.iter().any(|found| fit.text(&pattern, found)) {
                misfits.push(format!("`> {pattern}` is gone; there are {:#?}", answer.asides));
            }
        }
        // A status line alone says that the rest does not matter.
        let is_status =
            matches!(&expected[..], [Said::Word(word)] if word.starts_with(|c: char| c.is_alphanumeric()));
        let said = if is_status { &answer.said[..answer.said.len().min(1)] } else { &answer.said[..] };
        if expected.len() != said.len() {
            let (wanted, came) = (expected.len(), said.len());
            misfits.push(format!("{wanted} parts of an answer are expected, {came} came"));
        }
        for (expected, found) in expected.iter().zip(said) {
            match (expected, found) {
                (Said::Word(pattern), Said::Word(text)) if fit.text(pattern, text) => {}
                (Said::Value(pattern), Said::Value(value)) => {
                    let found = fit.check(pattern, value).err().into_iter().flatten();
                    misfits.extend(found.map(|why| format!("the answer{why}")));
                }
                (Said::Lines(patterns), Said::Value(Tree::Text(text))) => {
                    let is_gone = |pattern: &&String| !text.lines().any(|line| fit.text(pattern, line));
                    let gone = patterns.iter().filter(is_gone);
                    misfits.extend(gone.map(|pattern| format!("the line `{pattern}` is gone")));
                }
                _ => misfits.push(format!("expected {}", write_said(expected).join("\n"))),
            }
        }
        misfits
    }
    /// Expects from now on what two recordings have in common: of both protocols, or only of RESP2.
    pub fn expect(&mut self, one: &Answer, other: &Answer, is_only_resp2: bool) {
        let full =
            |text: &str| text.lines().filter(|line| !line.is_empty()).map(String::from).collect::<Vec<_>>();
        if one.said.is_empty() {
            return;
        }
        let said = one.said.iter().zip(&other.said).map(|pair| match pair {
            (Said::Word(one), Said::Word(other)) => Said::Word(common_text(one, other)),
            (Said::Value(Tree::Text(one)), Said::Value(Tree::Text(other))) if one.contains('\n') => {
                let (one, other) = (full(one), full(other));
                Said::Lines(one.iter().zip(&other).map(|(one, other)| common_text(one, other)).collect())
            }
            (Said::Value(one), Said::Value(other)) => Said::Value(common(one, other)),
            (one, _) => one.clone(),
        });
        let mut expected: Vec<String> = said.flat_map(|said| write_said(&said)).collect();
        let asides = self.expected.iter().filter(|line| line.starts_with("> "));
        expected.extend(asides.cloned());
        // Whoever fails says why.
        let has_failed = expected[0].starts_with("exit ") && expected[0] != "exit 0";
        if has_failed && !one.asides.is_empty() && expected.len() == 1 {
            expected.push("> <text>".into());
        }
        *if is_only_resp2 { &mut self.in_resp2 } else { &mut self.expected } = expected;
    }
}

impl Answer {
    /// With addresses and folders by their names.
    pub fn named(&self, names: &Names) -> Answer {
        // Longest first: an address may begin like another one.
        let mut known: Vec<_> = names.iter().filter(|(_, value)| value.len() > 8).collect();
        known.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
        let name = |text: &str| {
            known
                .iter()
                .fold(text.to_owned(), |text, (name, value)| text.replace(*value, &format!("{{{name}}}")))
        };
        let named = |said: &Said| match said {
            Said::Value(tree) => Said::Value(tree.map_texts(&name)),
            Said::Word(word) => Said::Word(name(word)),
            other => other.clone(),
        };
        Answer { said: self.said.iter().map(named).collect(), ..self.clone() }
    }
}

/// What came back, as a file has it; of a long answer its beginning.
pub fn write_answer(answer: &Answer) -> String {
    let asides = answer.asides.iter().map(|line| format!("> {line}"));
    let mut lines: Vec<String> = answer.said.iter().flat_map(write_said).chain(asides).collect();
    if lines.len() > SHOWN_LINES_MAX {
        lines.truncate(SHOWN_LINES_MAX);
        lines.push("…".into());
    }
    lines.join("\n")
}

fn write_said(said: &Said) -> Vec<String> {
    let text = match said {
        Said::Word(word) => word.clone(),
        Said::Aside(line) => format!("> {line}"),
        Said::Lines(lines) => return lines.iter().map(|line| format!("| {line}")).collect(),
        Said::Value(Tree::Text(text)) if text.contains('\n') => {
            return text.lines().map(|line| format!("| {line}")).collect();
        }
        Said::Value(tree) => tree.print(WIDTH),
    };
    text.lines().map(String::from).collect()
}

/// `{NAME}` as what it stands for.
pub fn fill(text: &str, names: &Names) -> String {
    names.iter().fold(text.into(), |text: String, (name, value)| text.replace(&format!("{{{name}}}"), value))
}

fn read_said(lines: &[String], names: &Names) -> Vec<Said> {
    let mut all = Vec::new();
    let mut lines = lines.iter().map(|line| fill(line, names)).peekable();
    while let Some(mut line) = lines.next() {
        if let Some(text) = line.strip_prefix("> ") {
            all.push(Said::Aside(text.into()));
        } else if let Some(text) = line.strip_prefix("| ") {
            match all.last_mut() {
                Some(Said::Lines(known)) => known.push(text.into()),
                _ => all.push(Said::Lines(vec![text.into()])),
            }
        } else {
            // What begins with a blank or closes a bracket goes on with the line before.
            while let Some(more) = lines.next_if(|line| line.starts_with([' ', ']', '}'])) {
                line.push_str(&more);
            }
            all.push(Tree::parse(&line).map_or(Said::Word(line), Said::Value));
        }
    }
    all
}
