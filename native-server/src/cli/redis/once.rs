//! An import without `--follow`: one scan of the source.
//!
//! Without `--overwrite` the cluster takes only the keys that it lacks. The others are compared with the source, and one that is
//! equal counts as copied. A collection that has only some of the source's elements may be the work of an interrupted import, or
//! of a program that has removed the others. So only `--resume` completes it.

use super::address::Address;
use super::copy::Copy;
use super::progress::Progress;
use super::server::Scan;
use super::source::Source;
use super::verify::Comparison;
use super::{RedisOptions, announce, functions, resume};
use crate::cli::client::Client;
use crate::cli::exit::{DONE, PARTLY};
use crate::cli::lanes::Writing;
use crate::cli::loading::{Findings, Loader, Target, keys};
use crate::cli::options::KeysOptions;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

const DIFFERS: &str = "left as it is in the cluster, where it has another value or expiry time";
const IS_PART: &str = "left as it is in the cluster, where it has only a part of the elements";

/// An import under way.
struct Import<'a> {
    options: &'a RedisOptions,
    client: &'a Client,
    target: &'a Target,
    source: &'a mut Source,
    progress: &'a mut Progress,
    loader: Loader,
    /// With `--resume`: it replaces the collections that are incomplete.
    completer: Option<Loader>,
    /// Why keys may be missing that have no name.
    doubts: Vec<String>,
}

/// Returns the exit status and the last message. After an error nothing has been written.
pub fn run(address: &Address, options: &RedisOptions, at: &KeysOptions) -> Result<(u8, String), String> {
    let (client, began) = (Client::of_keys(at), Instant::now());
    let target = Target::ask(&client)?;
    let writing = if options.overwrite { Writing::Replaces } else { Writing::Keeps };
    writing.check(&client)?;
    let mut source = Source::open(address, &target, at.keyspace)?;
    source.check_is_loaded()?;
    source.follow_redirections(&target)?;
    resume::watch_signals(options, |_| true)?;
    announce(&source, &target);
    let mut progress = Progress::new(options.pattern.is_none().then(|| source.key_count()).flatten());
    let is_lost = AtomicBool::new(false);
    let (findings, mut lacks, ended) = std::thread::scope(|scope| {
        let mut import = Import {
            options,
            client: &client,
            target: &target,
            source: &mut source,
            progress: &mut progress,
            loader: Loader::open_with(scope, at, &is_lost, writing),
            completer: options.resume.then(|| Loader::open(scope, at, &is_lost)),
            doubts: Vec::new(),
        };
        let read = import.copy_all();
        let (findings, written) = import.loader.finish();
        (findings, import.doubts, read.and(written))
    });
    let (read, left_out) = (progress.finish(), findings.count());
    let details = if left_out > 0 {
        format!("; {} not, or not completely:{findings}", keys(left_out))
    } else {
        String::new()
    };
    let (keyspace, advice) = (at.keyspace, resume::advice(options));
    if let Err(why) = ended.and_then(|()| source.check_masters()) {
        let said = format!(
            "the import is INCOMPLETE: {why}\nKeyspace {keyspace} holds only a part of the source, and a collection may lack \
             elements. It had read {}{details}\n{advice}",
            keys(read)
        );
        return Ok((PARTLY, said));
    }
    lacks.extend(functions::copy(&source, options, &at.admin, &Default::default()).err());
    if findings.count_of(DIFFERS) > 0 {
        lacks.push("With --overwrite the source's keys replace those of the cluster, also newer ones".into());
    }
    if findings.count_of(IS_PART) > 0 {
        lacks.push(format!("A part is what an interrupted import leaves. {advice}"));
    }
    let (copied, seconds) = (read.saturating_sub(left_out), began.elapsed().as_secs_f64());
    let status = if left_out == 0 && lacks.is_empty() { DONE } else { PARTLY };
    lacks.insert(0, format!("{} copied to keyspace {keyspace} in {seconds:.1} s{details}", keys(copied)));
    Ok((status, lacks.join("\n")))
}

impl Import<'_> {
    fn copy_all(&mut self) -> Result<(), String> {
        for index in 0..self.source.servers.len() {
            let mut scan = Scan::new(self.options.pattern());
            while let Some(keys) = scan.next(&mut self.source.servers[index])? {
                let (target, loader, progress) = (self.target, &mut self.loader, &mut *self.progress);
                Copy { target, loader, progress, is_tracked: false }
                    .page(&mut self.source.servers[index], keys)?;
                self.judge_existing()?;
            }
            let shortfall = scan.check_count(&mut self.source.servers[index])?.shortfall;
            self.doubts
                .extend(shortfall.map(|why| format!("keys are missing: {why}. --verify looks for them")));
        }
        self.loader.flush()?;
        self.judge_existing()
    }

    /// Those of these keys that differ between the two sides.
    fn differing(&mut self, keys: &BTreeSet<Bytes>, allows_parts: bool) -> Result<BTreeSet<Bytes>, String> {
        let mut comparison = Comparison::new(self.client, self.target, self.options.pattern());
        (comparison.progress, comparison.findings) = (Progress::silent(), Findings::keeping_keys());
        comparison.allows_parts = allows_parts;
        comparison.compare_keys(self.source, keys.iter().cloned().collect())?;
        Ok(comparison.findings.take_keys().into_iter().collect())
    }

    /// Compares the keys that the cluster has not taken, because it has them.
    fn judge_existing(&mut self) -> Result<(), String> {
        if self.loader.existing.is_empty() {
            return Ok(());
        }
        let existing = self.loader.existing.drain(..).collect();
        let unequal = self.differing(&existing, false)?;
        let others = self.differing(&unequal, true)?;
        others.iter().for_each(|key| self.loader.findings.note(key, DIFFERS));
        let parts: Vec<Bytes> = unequal.difference(&others).cloned().collect();
        let Some(loader) = &mut self.completer else {
            parts.iter().for_each(|key| self.loader.findings.note(key, IS_PART));
            return Ok(());
        };
        // Both note what fails in one list.
        std::mem::swap(&mut loader.findings, &mut self.loader.findings);
        let mut copy =
            Copy { target: self.target, loader, progress: &mut Progress::silent(), is_tracked: false };
        let copied = self
            .source
            .route(parts, |key| key)
            .try_for_each(|(server, keys)| copy.page(server, keys).map(drop));
        let written = loader.flush();
        std::mem::swap(&mut loader.findings, &mut self.loader.findings);
        copied.and(written)
    }
}
