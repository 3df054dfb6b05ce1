//! Reads a script from its text, and prints it. The head of `script.rs` lists the words.

use super::action::{
    Action, ConnectionNumber, DiskMood, GuestAsk, GuestNumber, Habit, NetworkRates, NodeIndex, RELEASE_BEFORE,
};
use super::word::{bytes_of, word_of};
use super::{CALL_LINES_MAX, HAS_SERVER_PROFILES, Line, SCRIPT_LINES_MAX, SLOW_MS_MAX, Script};
use crate::base::Micros;
use crate::control::KEYSPACE_COUNT_MAX;
use crate::message::Protocols;
use crate::ring::TOKEN_COUNT_MAX;
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;
use core::fmt;

/// Most nodes for [`Script::parse`]: those that the page and the npm package can have.
const PARSED_COUNT_MAX: u8 = 50;
/// All of a thousand messages.
const PERMILLE_MAX: u16 = 1000;
/// Most writes of a burst, and most journals of the steady clients.
const COUNT_MAX: u32 = 10_000;
/// Healing does not end long turns, so they must stay well below the timeouts of a node.
const TURN_MICROS_MAX: u32 = 5_000;

/// Why a text is not a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptError {
    /// Counted from 1.
    pub line: u32,
    /// What is wrong there.
    pub kind: ScriptProblem,
    /// The words that it is wrong with; none for [`ScriptProblem::TooLong`].
    pub found: String,
}

/// What can be wrong with a line of a script. What is told in other languages goes by this, not by the sentence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScriptProblem {
    /// It is not `at TIME ACTION`.
    NoLine,
    /// There are more lines than [`SCRIPT_LINES_MAX`] with it.
    TooLong,
    /// No time.
    NoTime,
    /// No action, or one with other words than it takes.
    NoAction,
    /// No node of this run, whose last node is this one.
    NoNode(NodeIndex),
    /// No number, or none of the size wanted.
    NoNumber,
    /// More than so much.
    TooLarge(u32),
    /// No key or value.
    NoWord,
    /// No option of this action.
    NoOption,
}

impl ScriptProblem {
    /// The word for it.
    pub fn name(self) -> &'static str {
        match self {
            ScriptProblem::NoLine => "noLine",
            ScriptProblem::TooLong => "tooLong",
            ScriptProblem::NoTime => "noTime",
            ScriptProblem::NoAction => "noAction",
            ScriptProblem::NoNode(_) => "noNode",
            ScriptProblem::NoNumber => "noNumber",
            ScriptProblem::TooLarge(_) => "tooLarge",
            ScriptProblem::NoWord => "noWord",
            ScriptProblem::NoOption => "noOption",
        }
    }
    /// The most that there may be, where there is a most.
    pub fn most(self) -> Option<u32> {
        match self {
            ScriptProblem::TooLong => Some(SCRIPT_LINES_MAX as u32),
            ScriptProblem::NoNode(last) => Some(u32::from(last.0)),
            ScriptProblem::TooLarge(most) => Some(most),
            _ => None,
        }
    }
}

impl fmt::Display for ScriptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ScriptError { line, kind, found } = self;
        write!(f, "line {line} of the script: ")?;
        match kind {
            ScriptProblem::NoLine => write!(f, "expected `at TIME ACTION`, found `{found}`"),
            ScriptProblem::TooLong => write!(f, "more than {SCRIPT_LINES_MAX} lines"),
            ScriptProblem::NoTime => write!(f, "`{found}` is no time; write seconds as `3s` or `3.25s`"),
            ScriptProblem::NoAction => write!(f, "`{found}` is no action"),
            ScriptProblem::NoNode(last) => write!(f, "`{found}` is no node; nodes are n0 to {last}"),
            ScriptProblem::NoNumber => write!(f, "`{found}` is no number of the range wanted here"),
            ScriptProblem::TooLarge(most) => write!(f, "`{found}`: at most {most}"),
            ScriptProblem::NoWord => {
                write!(f, "`{found}` is no key or value; write other bytes as %41, none as ''")
            }
            ScriptProblem::NoOption => write!(f, "`{found}` is no option here"),
        }
    }
}
impl core::error::Error for ScriptError {}

impl Script {
    /// Reads a script; `#` starts a comment. Lines may come in any order.
    pub fn parse(text: &str) -> Result<Script, ScriptError> {
        Script::parse_among(text, PARSED_COUNT_MAX)
    }
    /// Reads a script for a world of `node_count` nodes, and refuses one that names a further node.
    pub fn parse_among(text: &str, node_count: u8) -> Result<Script, ScriptError> {
        let (mut script, mut call_count) = (Script::default(), 0);
        for (index, raw) in text.lines().enumerate() {
            let error = |Wrong(kind, found)| ScriptError { line: index as u32 + 1, kind, found };
            let line = raw.split('#').next().unwrap_or_default();
            let words: Vec<&str> = line.split_whitespace().collect();
            if words.is_empty() {
                continue;
            }
            if words.get(2) == Some(&"call") {
                call_count += 1;
                if call_count > CALL_LINES_MAX {
                    return Err(error(wrong(ScriptProblem::TooLarge(CALL_LINES_MAX as u32), "call")));
                }
            } else if script.lines.len() - call_count == SCRIPT_LINES_MAX {
                return Err(error(Wrong(ScriptProblem::TooLong, String::new())));
            }
            script.lines.push(parse_line(&words, node_count).map_err(error)?);
        }
        script.sort();
        Ok(script)
    }
}

/// What is wrong, and with which words.
struct Wrong(ScriptProblem, String);

fn wrong(kind: ScriptProblem, found: &str) -> Wrong {
    Wrong(kind, found.into())
}

fn parse_line(words: &[&str], node_count: u8) -> Result<Line, Wrong> {
    let parse_node = |text| parse_node(text, node_count);
    let ["at", time, verb, arguments @ ..] = words else {
        return Err(Wrong(ScriptProblem::NoLine, words.join(" ")));
    };
    let at = parse_time(time)?;
    let action = match (*verb, arguments) {
        ("start", [node]) => Action::Start(parse_node(node)?),
        ("stop", [node, "kill"]) => Action::Kill(parse_node(node)?),
        ("stop", [node, "power"]) => Action::Power(parse_node(node)?),
        ("rot", [node]) => Action::Rot(parse_node(node)?),
        ("wipe", [node]) => Action::Wipe(parse_node(node)?),
        ("pause", [node]) => Action::Pause(parse_node(node)?),
        ("resume", [node]) => Action::Resume(parse_node(node)?),
        ("cut", [from, to]) => Action::Cut(parse_node(from)?, parse_node(to)?),
        ("join", [from, to]) => Action::Join(parse_node(from)?, parse_node(to)?),
        ("clock", [node, offset]) => Action::Clock(parse_node(node)?, parse_number(offset)?),
        ("disk", [node, "ok"]) => Action::Disk(parse_node(node)?, DiskMood::Ok),
        ("disk", [node, "slow"]) => Action::Disk(parse_node(node)?, DiskMood::Slow),
        ("disk", [node, "full"]) => Action::Disk(parse_node(node)?, DiskMood::Full),
        ("network", rates) => Action::Network(parse_rates(rates)?),
        ("slow", [node, ms]) => Action::Slow(parse_node(node)?, parse_bounded(ms, SLOW_MS_MAX)?),
        ("lose", [node, rate]) => Action::Lose(parse_node(node)?, parse_bounded(rate, PERMILLE_MAX)?),
        ("drain", [node]) => Action::Drain(parse_node(node)?),
        ("remove", [node]) => Action::Remove(parse_node(node)?),
        ("replace", [node, by]) if node != by => Action::Replace(parse_node(node)?, parse_node(by)?),
        ("zone", [node, zone]) => Action::Zone(parse_node(node)?, parse_number(zone)?),
        ("load", [ops]) => Action::Load(parse_number(ops)?),
        ("put", [node, key, value, options @ ..]) => {
            let found = parse_options(options, &["seen", "w", "ttl"])?;
            let (key, value) = (parse_word(key)?, parse_word(value)?);
            let ask = GuestAsk::Put { key, value, seen: found.seen, w: found.w, ttl_ms: found.ttl_ms };
            Action::Ask(parse_node(node)?, ask)
        }
        ("del", [node, key, options @ ..]) => {
            let found = parse_options(options, &["seen", "w"])?;
            let ask = GuestAsk::Delete { key: parse_word(key)?, seen: found.seen, w: found.w };
            Action::Ask(parse_node(node)?, ask)
        }
        ("get", [node, key, options @ ..]) => {
            let found = parse_options(options, &["r"])?;
            Action::Ask(parse_node(node)?, GuestAsk::Get { key: parse_word(key)?, r: found.r })
        }
        ("call", [node, connection, words @ ..]) if !words.is_empty() => {
            let words = words.iter().map(|word| parse_word(word)).collect::<Result<_, _>>()?;
            Action::Call(parse_node(node)?, parse_connection(connection)?, words)
        }
        ("disconnect", [connection]) => Action::Disconnect(parse_connection(connection)?),
        ("power", []) => Action::PowerAll,
        ("heal", []) => Action::Heal,
        ("snapshot", [node]) => Action::Snapshot(parse_node(node)?),
        ("restore", [node]) => Action::Restore(parse_node(node)?),
        ("mount", [node, "empty"]) => Action::Mount(parse_node(node)?, None),
        ("mount", [node, copy]) => Action::Mount(parse_node(node)?, Some(parse_number(copy)?)),
        ("bootstrap", [node]) => Action::Bootstrap(parse_node(node)?),
        ("operator", []) => Action::Operator,
        ("sync", [node, ms]) => Action::Sync(parse_node(node)?, parse_bounded(ms, SLOW_MS_MAX)?),
        ("hang", [node, "log"]) => Action::HungLog(parse_node(node)?),
        ("hang", [node, "reads"]) => Action::HungReads(parse_node(node)?),
        ("disk", [node, "low"]) => Action::Low(parse_node(node)?),
        ("disk", [node, "small"]) => Action::Small(parse_node(node)?),
        ("settled", []) => Action::Settled,
        ("narrow", [rate]) => Action::Narrow(parse_bounded(rate, u32::MAX)?),
        ("burst", [count]) => Action::Burst(parse_bounded(count, COUNT_MAX)?),
        ("work", [ms]) => Action::Work(parse_bounded(ms, SLOW_MS_MAX)?),
        ("journals", [count]) => Action::Journals(parse_bounded(count, COUNT_MAX)?),
        ("cache", [bytes]) => Action::Cache(parse_bounded(bytes, u32::MAX)?.max(1)),
        ("limits", [bytes, policy @ ("soonest" | "random")]) => {
            Action::Limits { bytes_max: parse_bounded(bytes, u32::MAX)?, is_random: *policy == "random" }
        }
        ("lag", [ms]) => Action::Lag(parse_bounded(ms, SLOW_MS_MAX)?),
        ("turns", [micros]) => Action::Turns(parse_bounded(micros, TURN_MICROS_MAX)?),
        ("clients", [name]) if let Some(habit) = Habit::ALL.iter().find(|it| it.name() == *name) => {
            Action::Clients(*habit)
        }
        ("protocol", [node, number])
            if let Ok(number) = number.parse()
                && (RELEASE_BEFORE..=Protocols::ALL.newest).contains(&number) =>
        {
            Action::Protocol(parse_node(node)?, number)
        }
        ("fill", [count]) => Action::Fill(parse_bounded(count, COUNT_MAX)?),
        ("size", [node, bytes]) => Action::Size(parse_node(node)?, parse_bounded(bytes, u32::MAX)?),
        ("await", ["all"]) => Action::Await(None),
        ("await", [node]) => Action::Await(Some(parse_node(node)?)),
        ("lead", [node, "none"]) => Action::LeadZone(parse_node(node)?, None),
        ("lead", [node, zone]) => Action::LeadZone(parse_node(node)?, Some(parse_bounded(zone, u8::MAX)?)),
        ("room", [node, bytes]) => Action::Room(parse_node(node)?, parse_bounded(bytes, u32::MAX)?),
        ("plan", [at, node]) => Action::Plan(parse_node(at)?, parse_node(node)?),
        ("damage", [node]) => Action::Damage(parse_node(node)?),
        ("cluster-port", [node]) => Action::ClusterPort(parse_node(node)?),
        ("moved", []) => Action::Moved,
        ("shard", [number]) if HAS_SERVER_PROFILES => {
            Action::Shard(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
        }
        ("rehearse", [number]) if HAS_SERVER_PROFILES => {
            Action::Rehearse(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
        }
        ("cancel", [number]) if HAS_SERVER_PROFILES => {
            Action::Cancel(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
        }
        ("lag", [node, ms]) => Action::NodeLag(parse_node(node)?, parse_bounded(ms, SLOW_MS_MAX)?),
        ("functions", []) if HAS_SERVER_PROFILES => Action::Functions,
        ("collections", []) if HAS_SERVER_PROFILES => Action::Collections,
        ("backups", []) if HAS_SERVER_PROFILES => Action::Backups,
        ("patient", []) => Action::Patient,
        ("listen", []) => Action::Listen,
        ("allow-split", [set]) => {
            Action::AllowSplit(set.parse().map_err(|_| Wrong(ScriptProblem::NoAction, words[2..].join(" ")))?)
        }
        ("transfers", []) if HAS_SERVER_PROFILES => Action::Transfers,
        ("single", []) => Action::Single,
        ("ring", [count]) => Action::Ring(parse_bounded(count, TOKEN_COUNT_MAX)?.max(1)),
        ("pipelines", []) => Action::Pipelines,
        ("progress", [ms]) => Action::Progress(parse_bounded(ms, SLOW_MS_MAX)?),
        _ => return Err(Wrong(ScriptProblem::NoAction, words[2..].join(" "))),
    };
    Ok(Line { at, action })
}

fn parse_number<T: core::str::FromStr>(text: &str) -> Result<T, Wrong> {
    text.parse().map_err(|_| wrong(ScriptProblem::NoNumber, text))
}

fn parse_connection(text: &str) -> Result<ConnectionNumber, Wrong> {
    let number = text.strip_prefix('c').and_then(|number| number.parse().ok());
    number.map(ConnectionNumber).ok_or_else(|| wrong(ScriptProblem::NoNumber, text))
}

fn parse_bounded<T>(text: &str, max: T) -> Result<T, Wrong>
where
    T: core::str::FromStr + PartialOrd + Copy + Into<u32>,
{
    let number: T = parse_number(text)?;
    if number > max { Err(wrong(ScriptProblem::TooLarge(max.into()), text)) } else { Ok(number) }
}

fn parse_word(text: &str) -> Result<Bytes, Wrong> {
    bytes_of(text).ok_or_else(|| wrong(ScriptProblem::NoWord, text))
}

#[derive(Default)]
struct AskOptions {
    seen: Option<GuestNumber>,
    w: Option<u8>,
    r: Option<u8>,
    ttl_ms: Option<u64>,
}

fn parse_options(words: &[&str], known: &[&str]) -> Result<AskOptions, Wrong> {
    let mut options = AskOptions::default();
    for word in words {
        let (name, value) = word.split_once('=').ok_or_else(|| wrong(ScriptProblem::NoOption, word))?;
        if !known.contains(&name) {
            return Err(wrong(ScriptProblem::NoOption, word));
        }
        match name {
            "seen" => options.seen = Some(GuestNumber(parse_number(value)?)),
            "w" => options.w = Some(parse_number(value)?),
            "r" => options.r = Some(parse_number(value)?),
            _ => options.ttl_ms = Some(parse_number(value)?),
        }
    }
    Ok(options)
}

fn parse_node(text: &str, node_count: u8) -> Result<NodeIndex, Wrong> {
    let index = text.strip_prefix('n').and_then(|index| index.parse().ok());
    match index {
        Some(index) if index < node_count => Ok(NodeIndex(index)),
        _ => Err(wrong(ScriptProblem::NoNode(NodeIndex(node_count.saturating_sub(1))), text)),
    }
}

/// Seconds with up to six decimals and an `s`: `3s`, `0.25s`. No floating point, so that printing inverts it.
fn parse_time(text: &str) -> Result<Micros, Wrong> {
    let wrong = || wrong(ScriptProblem::NoTime, text);
    let seconds = text.strip_suffix('s').ok_or_else(wrong)?;
    let (whole, part) = seconds.split_once('.').unwrap_or((seconds, ""));
    if part.len() > 6 || !part.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(wrong());
    }
    let whole: u32 = whole.parse().map_err(|_| wrong())?;
    let part: u64 = format!("{part:0<6}").parse().map_err(|_| wrong())?;
    Ok(Micros(u64::from(whole) * 1_000_000 + part))
}

fn parse_rates(words: &[&str]) -> Result<NetworkRates, Wrong> {
    let mut rates = NetworkRates::default();
    for word in words {
        let (name, value) = word.split_once('=').ok_or_else(|| wrong(ScriptProblem::NoOption, word))?;
        let number: u16 = parse_bounded(value, PERMILLE_MAX)?;
        match name {
            "loss" => rates.loss_permille = number,
            "dup" => rates.dup_permille = number,
            "late" => rates.late_permille = number,
            "reorder" => rates.reorder = number != 0,
            _ => return Err(wrong(ScriptProblem::NoOption, word)),
        }
    }
    Ok(rates)
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, part) = (self.at.0 / 1_000_000, self.at.0 % 1_000_000);
        write!(f, "at {seconds}")?;
        if part > 0 {
            let digits = format!("{part:06}");
            write!(f, ".{}", digits.trim_end_matches('0'))?;
        }
        f.write_str("s ")?;
        match &self.action {
            Action::Start(node) => write!(f, "start {node}"),
            Action::Kill(node) => write!(f, "stop {node} kill"),
            Action::Power(node) => write!(f, "stop {node} power"),
            Action::Wipe(node) => write!(f, "wipe {node}"),
            Action::Rot(node) => write!(f, "rot {node}"),
            Action::Snapshot(node) => write!(f, "snapshot {node}"),
            Action::Restore(node) => write!(f, "restore {node}"),
            Action::Mount(node, None) => write!(f, "mount {node} empty"),
            Action::Mount(node, Some(copy)) => write!(f, "mount {node} {copy}"),
            Action::Bootstrap(node) => write!(f, "bootstrap {node}"),
            Action::Operator => f.write_str("operator"),
            Action::Pause(node) => write!(f, "pause {node}"),
            Action::Resume(node) => write!(f, "resume {node}"),
            Action::Cut(from, to) => write!(f, "cut {from} {to}"),
            Action::Join(from, to) => write!(f, "join {from} {to}"),
            Action::Clock(node, offset) => write!(f, "clock {node} {offset}"),
            Action::Disk(node, DiskMood::Ok) => write!(f, "disk {node} ok"),
            Action::Disk(node, DiskMood::Slow) => write!(f, "disk {node} slow"),
            Action::Disk(node, DiskMood::Full) => write!(f, "disk {node} full"),
            Action::Network(rates) => write!(
                f,
                "network loss={} dup={} late={} reorder={}",
                rates.loss_permille,
                rates.dup_permille,
                rates.late_permille,
                u8::from(rates.reorder)
            ),
            Action::Slow(node, ms) => write!(f, "slow {node} {ms}"),
            Action::Lose(node, permille) => write!(f, "lose {node} {permille}"),
            Action::Drain(node) => write!(f, "drain {node}"),
            Action::Remove(node) => write!(f, "remove {node}"),
            Action::Replace(node, by) => write!(f, "replace {node} {by}"),
            Action::Zone(node, zone) => write!(f, "zone {node} {zone}"),
            Action::Load(ops) => write!(f, "load {ops}"),
            Action::Ask(node, ask) => write_ask(f, *node, ask),
            Action::Call(node, connection, words) => {
                write!(f, "call {node} c{}", connection.0)?;
                words.iter().try_for_each(|word| write!(f, " {}", word_of(word)))
            }
            Action::Disconnect(connection) => write!(f, "disconnect c{}", connection.0),
            Action::PowerAll => f.write_str("power"),
            Action::Heal => f.write_str("heal"),
            Action::Sync(node, ms) => write!(f, "sync {node} {ms}"),
            Action::HungLog(node) => write!(f, "hang {node} log"),
            Action::HungReads(node) => write!(f, "hang {node} reads"),
            Action::Low(node) => write!(f, "disk {node} low"),
            Action::Small(node) => write!(f, "disk {node} small"),
            Action::Settled => f.write_str("settled"),
            Action::Narrow(rate) => write!(f, "narrow {rate}"),
            Action::Burst(count) => write!(f, "burst {count}"),
            Action::Work(ms) => write!(f, "work {ms}"),
            Action::Journals(count) => write!(f, "journals {count}"),
            Action::Cache(bytes) => write!(f, "cache {bytes}"),
            Action::Limits { bytes_max, is_random } => {
                write!(f, "limits {bytes_max} {}", if *is_random { "random" } else { "soonest" })
            }
            Action::Lag(ms) => write!(f, "lag {ms}"),
            Action::Turns(micros) => write!(f, "turns {micros}"),
            Action::Clients(habit) => write!(f, "clients {}", habit.name()),
            Action::Protocol(node, number) => write!(f, "protocol {node} {number}"),
            Action::Fill(count) => write!(f, "fill {count}"),
            Action::Size(node, bytes) => write!(f, "size {node} {bytes}"),
            Action::Await(None) => f.write_str("await all"),
            Action::Await(Some(node)) => write!(f, "await {node}"),
            Action::LeadZone(node, None) => write!(f, "lead {node} none"),
            Action::LeadZone(node, Some(zone)) => write!(f, "lead {node} {zone}"),
            Action::Room(node, bytes) => write!(f, "room {node} {bytes}"),
            Action::Plan(at, node) => write!(f, "plan {at} {node}"),
            Action::Damage(node) => write!(f, "damage {node}"),
            Action::ClusterPort(node) => write!(f, "cluster-port {node}"),
            Action::Moved => f.write_str("moved"),
            Action::Shard(number) => write!(f, "shard {number}"),
            Action::Rehearse(number) => write!(f, "rehearse {number}"),
            Action::Cancel(number) => write!(f, "cancel {number}"),
            Action::NodeLag(node, ms) => write!(f, "lag {node} {ms}"),
            Action::Functions => f.write_str("functions"),
            Action::Collections => f.write_str("collections"),
            Action::Backups => f.write_str("backups"),
            Action::Patient => f.write_str("patient"),
            Action::Listen => f.write_str("listen"),
            Action::Single => f.write_str("single"),
            Action::AllowSplit(set) => write!(f, "allow-split {set}"),
            Action::Transfers => f.write_str("transfers"),
            Action::Ring(count) => write!(f, "ring {count}"),
            Action::Pipelines => f.write_str("pipelines"),
            Action::Progress(ms) => write!(f, "progress {ms}"),
        }
    }
}

fn write_ask(f: &mut fmt::Formatter<'_>, node: NodeIndex, ask: &GuestAsk) -> fmt::Result {
    let (seen, w, r, ttl_ms) = match ask {
        GuestAsk::Put { key, value, seen, w, ttl_ms } => {
            write!(f, "put {node} {} {}", word_of(key), word_of(value))?;
            (seen, w, &None, ttl_ms)
        }
        GuestAsk::Delete { key, seen, w } => {
            write!(f, "del {node} {}", word_of(key))?;
            (seen, w, &None, &None)
        }
        GuestAsk::Get { key, r } => {
            write!(f, "get {node} {}", word_of(key))?;
            (&None, &None, r, &None)
        }
    };
    if let Some(seen) = seen {
        write!(f, " seen={}", seen.0)?;
    }
    if let Some(w) = w {
        write!(f, " w={w}")?;
    }
    if let Some(r) = r {
        write!(f, " r={r}")?;
    }
    if let Some(ttl_ms) = ttl_ms {
        write!(f, " ttl={ttl_ms}")?;
    }
    Ok(())
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{line}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    const ALL: &str = "\
at 0s start n0
at 0.25s network loss=10 dup=5 late=2 reorder=1
at 0.5s load 200
at 1s stop n1 kill
at 1.000001s stop n2 power
at 2s wipe n3
at 2s rot n3
at 2s pause n1
at 2.5s resume n1
at 3s cut n0 n1
at 3s join n0 n1
at 4s clock n2 -400
at 4s disk n1 slow
at 4s disk n1 full
at 4s disk n1 ok
at 4s slow n1 40
at 4s lose n1 1000
at 4s drain n1
at 4s remove n2
at 4s replace n0 n3
at 4s zone n1 2
at 4.1s put n0 city:KR:Seoul 9411260
at 4.1s put n0 a%20b '' seen=2 w=1 ttl=500
at 4.2s get n1 k3 r=3
at 4.2s get n1 ''
at 4.3s del n2 k3 seen=3 w=2
at 4.5s sync n1 80
at 4.5s hang n1 log
at 4.5s hang n1 reads
at 4.5s disk n1 low
at 4.5s narrow 125
at 4.5s progress 1500
at 4.5s disk n1 small
at 4.5s settled
at 4.5s journals 12
at 4.5s burst 480
at 4.5s work 400
at 4.5s single
at 4.5s allow-split 0,8
at 4.5s transfers
at 4.5s ring 8
at 4.5s pipelines
at 4.5s call n1 c7 LPUSH jobs a%20b ''
at 4.5s disconnect c7
at 5s power
at 6s heal
";

    #[test]
    fn a_script_reads_back_as_it_was_printed() {
        let script = Script::parse(ALL).unwrap();
        assert_eq!(script.to_string(), ALL);
        assert_eq!(script.lines.len(), 46);
        assert_eq!(script.end(), Micros::from_secs(6));
    }

    #[test]
    fn a_node_that_a_script_names_exists_or_is_refused() {
        assert!(Script::parse_among("at 0s start n2", 3).is_ok());
        for action in ["start n3", "cut n0 n3", "get n3 k", "hang n3 log"] {
            let refusal = Script::parse_among(&format!("at 0s start n0\nat 1s {action}"), 3).unwrap_err();
            assert_eq!(refusal.to_string(), "line 2 of the script: `n3` is no node; nodes are n0 to n2");
        }
    }

    #[test]
    fn what_is_no_script_is_refused_by_line() {
        for (text, line) in [
            ("at 1s dance n0", 1),
            ("\n# fine\nat 1s stop n0 gently", 3),
            ("at 1m heal", 1),
            ("at 1.0000001s heal", 1),
            ("at 1s start n50", 1),
            ("at 1s start x", 1),
            ("at 1s network loss=1001", 1),
            ("at 1s network luck=1", 1),
            ("at -1s heal", 1),
            ("heal", 1),
            ("at 1s slow n0 60001", 1),
            ("at 1s replace n0 n0", 1),
            ("at 1s lose n0 1001", 1),
            ("at 1s put n0 k", 1),
            ("at 1s put n0 k v r=1", 1),
            ("at 1s put n0 k % ", 1),
            ("at 1s get n0 k seen=1", 1),
            ("at 1s get n0 k r=-1", 1),
        ] {
            let error = Script::parse(text).unwrap_err();
            assert_eq!(error.line, line, "{error}");
        }
    }
}
