//! `--follow`: copies all keys, and then each key again that the source reports, until SIGINT. Then it catches up and verifies.
//!
//! Tracking begins before the scan, and a key leaves the backlog before it is read. So a change that a read has missed, or has seen in
//! part, is reported later, and the last copy of each key is whole. Whenever reports may be lost, a new [`Session`] scans both sides.

use super::address::{Address, SILENT_MAX};
use super::backlog::KeyMap;
use super::connection::Reply;
use super::copy::{Copy, Seen};
use super::lag::Lag;
use super::large_keys::{LargeKeys, REST};
use super::own_keys::OwnKeys;
use super::progress::Progress;
use super::questions::ONLY_IN_CLUSTER;
use super::server::Scan;
use super::source::Source;
use super::tracking::{Interruption, Mark, Tracking};
use super::verify::Comparison;
use super::{RedisOptions, announce, functions, groups, resume, warn};
use crate::api::entry::Entry;
use crate::cli::client::Client;
use crate::cli::exit::{DONE, PARTLY, complain};
use crate::cli::libraries::Codes;
use crate::cli::loading::{Findings, Loader, Target, has_keys, keys, quoted, scan};
use crate::cli::options::KeysOptions;
use bytes::Bytes;
use kvorum_core::base::glob_matches;
use signal_hook::consts::SIGINT;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Keys that are read together.
const PAGE_COUNT: usize = 1_000;
/// Between two rounds, so that a busy key is not copied without a break.
const PAUSE: Duration = Duration::from_millis(100);
/// Between two looks at the source's masters, and at the keys that could not be copied.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// After SIGINT the source is watched at least so long, to notice a writer that has not stopped.
const QUIET_MIN: Duration = Duration::from_secs(1);
/// Sessions in a row that may break before their scan has ended.
const BREAK_COUNT_MAX: u32 = 5;
const OTHERS_ADVICE: &str = "A key that only the cluster has was deleted at the source, or written here. If none of them is \
    needed, delete them, or give --overwrite, which does that";
const NOT_OWN: &str =
    "another program has written it in the cluster. Delete it there, or give --resume, which replaces it";

/// What all sessions share.
struct Follower<'a> {
    address: &'a Address,
    options: &'a RedisOptions,
    pattern: &'a [u8],
    at: &'a KeysOptions,
    client: Client,
    target: Target,
    /// Those that were copied at the start.
    libraries: Codes,
    /// When SIGINT came.
    stopped_at: Arc<OnceLock<Instant>>,
}

/// Returns the exit status and the last message. After an error nothing has been written.
pub fn run(address: &Address, options: &RedisOptions, at: &KeysOptions) -> Result<(u8, String), String> {
    let (stopped_at, client, keyspace) = (watch_signals(options)?, Client::of_keys(at), at.keyspace);
    let target = Target::ask(&client)?;
    if !target.may_delete {
        return Err("--follow deletes keys, and this user of the cluster may not run DEL".into());
    }
    let mut follower = Follower {
        address,
        options,
        pattern: options.pattern(),
        at,
        client,
        target,
        libraries: Codes::new(),
        stopped_at,
    };
    let (mut source, tracking) =
        follower.connect(&[]).map_err(|(Interruption::Broken(why) | Interruption::Fatal(why))| why)?;
    source.check_is_loaded()?;
    let has_keys = has_keys(&follower.client)?;
    if has_keys && !options.overwrite && !options.resume {
        return Err(format!(
            "keyspace {keyspace} is not empty. Name an empty one with --keyspace, or go on with an interrupted import by \
             --resume. With --overwrite its keys are replaced, and those that the source lacks are DELETED"
        ));
    }
    if has_keys
        && options.overwrite
        && !source.has_keys(follower.pattern)?
        && follower.cluster_keys().any(|page| page != Ok(Vec::new()))
    {
        return Err(format!(
            "database {} of the source has no keys to copy, so --overwrite would only delete. If that is meant, delete the keys of \
             Kvorum's keyspace {keyspace} first",
            address.database
        ));
    }
    announce(&source, &follower.target);
    // They are copied again at the end. This tells of a refusal while the writers still run.
    follower.libraries = functions::copy(&source, options, &at.admin, &Codes::new())
        .inspect_err(|why| warn(why))
        .unwrap_or_default();
    Ok(follower.follow(source, tracking, has_keys).unwrap_or_else(|why| {
        let kept = format!(
            "Keyspace {keyspace} keeps what was copied. Check that the source has the data that you want"
        );
        (PARTLY, format!("the import is INCOMPLETE: {why}\n{kept}. {}", resume::advice(options)))
    }))
}

fn watch_signals(options: &RedisOptions) -> Result<Arc<OnceLock<Instant>>, String> {
    let stopped_at = Arc::new(OnceLock::new());
    let first = stopped_at.clone();
    resume::watch_signals(options, move |signal| {
        if signal == SIGINT && first.set(Instant::now()).is_ok() {
            complain("finishing; another Ctrl-C gives up");
            return false;
        }
        // `timeout` and `sudo` can pass one signal on twice.
        signal != SIGINT || first.wait().elapsed() > Duration::from_millis(200)
    })?;
    Ok(stopped_at)
}

impl Follower<'_> {
    fn connect(&self, before: &[Mark]) -> Result<(Source, Tracking), Interruption> {
        let mut source = Source::open(self.address, &self.target, self.at.keyspace)?;
        let tracking = Tracking::start(&mut source, self.pattern, before)?;
        Ok((source, tracking))
    }
    fn reconnect(&self, before: &[Mark]) -> Result<(Source, Tracking), String> {
        let began = Instant::now();
        loop {
            match Target::ask(&self.client).map_err(Interruption::Broken).and_then(|_| self.connect(before)) {
                Ok(connected) => return Ok(connected),
                Err(Interruption::Broken(_)) if began.elapsed() < SILENT_MAX => sleep(5 * PAUSE),
                Err(Interruption::Broken(why) | Interruption::Fatal(why)) => return Err(why),
            }
        }
    }
    /// The keys of the cluster that match, page by page.
    fn cluster_keys(&self) -> impl Iterator<Item = Result<Vec<Bytes>, String>> {
        scan(&self.client, "count=4096&names=true").map(|page| {
            Ok(page?
                .into_iter()
                .map(|entry| entry.key)
                .filter(|key| glob_matches(self.pattern, key))
                .collect())
        })
    }
    fn follow(
        &self,
        mut source: Source,
        mut tracking: Tracking,
        mut has_keys: bool,
    ) -> Result<(u8, String), String> {
        let mut break_count = 0;
        let mut own = (!self.options.overwrite && !self.options.resume).then(OwnKeys::default);
        loop {
            let is_lost = AtomicBool::new(false);
            let ended = std::thread::scope(|scope| {
                let mut session = Session {
                    follower: self,
                    lag: Lag::show(tracking.backlog.clone()),
                    source: &mut source,
                    tracking: &mut tracking,
                    loader: Loader::open(scope, self.at, &is_lost),
                    own: own.as_mut(),
                    failed: KeyMap::default(),
                    streams: KeyMap::default(),
                    large: LargeKeys::default(),
                    round_due: Instant::now(),
                };
                session.copy_all()?;
                if has_keys {
                    session.settle_others()?;
                }
                // Once the writers wait, it must come to an end.
                if self.stopped_at.get().is_none() {
                    break_count = 0;
                }
                session.keep_up()?;
                session.finish()
            });
            match ended {
                Ok(verdict) => return Ok(verdict),
                Err(Interruption::Broken(why)) if break_count < BREAK_COUNT_MAX => {
                    warn(format!("{why}; connecting and scanning again"));
                }
                Err(Interruption::Broken(why) | Interruption::Fatal(why)) => return Err(why),
            }
            own.iter_mut().for_each(OwnKeys::on_break);
            (source, tracking) = self.reconnect(&tracking.marks)?;
            (has_keys, break_count) = (true, break_count + 1);
        }
    }
}

/// The work under one unbroken tracking.
struct Session<'a> {
    follower: &'a Follower<'a>,
    source: &'a mut Source,
    tracking: &'a mut Tracking,
    loader: Loader,
    lag: Arc<Lag>,
    /// `None` if a flag lets the source's keys replace any of the cluster.
    own: Option<&'a mut OwnKeys>,
    /// Keys that could not be copied. They are tried again, for the cause may pass without a report.
    failed: KeyMap,
    /// All streams, with their fingerprints. The source does not report changes of their groups and last ids.
    streams: KeyMap<Option<u64>>,
    large: LargeKeys,
    /// A scan gives way to no round before this time, so it gets at least half of the time.
    round_due: Instant,
}

impl Session<'_> {
    /// Makes these keys as the source has them now.
    fn copy(&mut self, mut keys: Vec<Bytes>) -> Result<(), Interruption> {
        for key in &keys {
            self.failed.remove(key);
            self.streams.remove(key);
        }
        if let Some(own) = &mut self.own {
            let others = own.claim(&self.follower.client, &mut keys)?;
            for key in self.source.filter(others, "EXISTS", |_, reply| *reply != Reply::Integer(0))? {
                self.loader.findings.note(&key, NOT_OWN);
            }
        }
        let (progress, mut all_gone) = (&mut Progress::silent(), Vec::new());
        let mut copy =
            Copy { target: &self.follower.target, loader: &mut self.loader, progress, is_tracked: true };
        for (server, keys) in self.source.route(keys, |key| key) {
            let Seen { gone, streams, large } = copy.page(server, keys.clone())?;
            self.large.on_copied(&keys, large);
            all_gone.extend(gone);
            streams.into_iter().for_each(|(key, fingerprint)| self.streams.insert(key, fingerprint));
        }
        if !all_gone.is_empty() {
            // A flush could be the reason.
            self.tracking.confirm(self.source)?;
            for key in all_gone {
                self.own.iter_mut().for_each(|own| own.on_deletion(&key));
                self.loader.push(Entry::deletion(key))?;
            }
        }
        self.note_failures();
        self.lag.note_progress();
        Ok(())
    }
    fn note_failures(&mut self) {
        self.loader.findings.take_keys().into_iter().for_each(|key| self.failed.insert(key, ()));
    }
    /// Copies any number of keys, and waits until the cluster has them.
    fn copy_and_flush(&mut self, mut keys: Vec<Bytes>) -> Result<(), Interruption> {
        while !keys.is_empty() {
            self.lag.set_taken(keys.len() + self.failed.count() + self.large.deferred().count());
            self.copy(keys.split_off(keys.len().saturating_sub(PAGE_COUNT)))?;
        }
        self.loader.flush()?;
        self.own.iter_mut().for_each(|own| own.on_flush());
        self.note_failures();
        self.lag.set_taken(self.failed.count() + self.large.deferred().count());
        self.lag.note_progress();
        Ok(())
    }
    /// Copies all that has changed up to now, except for large keys that keep changing before SIGINT.
    fn round(&mut self) -> Result<(), Interruption> {
        let began = Instant::now();
        let mut keys = self.tracking.changed(self.source)?;
        if self.follower.stopped_at.get().is_none() {
            for key in self.large.select(&mut keys, began) {
                let (key, secs) = (quoted(&key), REST.as_secs());
                self.lag.tell(format!(
                    "the key {key} is large and keeps changing, so it is copied after Ctrl-C, or when it has rested for {secs} s"
                ));
            }
        }
        self.copy_and_flush(keys)?;
        self.round_due = Instant::now() + began.elapsed();
        Ok(())
    }
    /// Between two pages of a scan.
    fn round_if_due(&mut self) -> Result<(), Interruption> {
        let rest = if self.tracking.backlog.lock().keys.is_filling() { Duration::ZERO } else { CHECK_EVERY };
        if Instant::now() >= self.round_due + rest { self.round() } else { Ok(()) }
    }
    fn copy_all(&mut self) -> Result<(), Interruption> {
        (self.loader.findings, self.failed) = (Findings::keeping_keys(), KeyMap::default());
        let mut left = self.source.key_count().unwrap_or(0) as usize;
        for index in 0..self.source.servers.len() {
            let mut scan = Scan::new(self.follower.pattern);
            while let Some(keys) = scan.next(&mut self.source.servers[index])? {
                self.lag.set_unscanned(Some(left));
                left = left.saturating_sub(keys.len());
                self.copy(keys)?;
                self.round_if_due()?;
            }
        }
        self.lag.set_unscanned(Some(0));
        self.copy_and_flush(Vec::new())
    }
    /// Deletes the keys of the cluster that the source lacks. Without `--overwrite` it keeps and names those that it has not created.
    fn settle_others(&mut self) -> Result<(), Interruption> {
        let (mut count, mut kept) = (0, Findings::default());
        for page in self.follower.cluster_keys() {
            let lacked = self.source.filter(page?, "EXISTS", |_, reply| *reply != Reply::Integer(1))?;
            let (deleted, others): (Vec<Bytes>, Vec<Bytes>) = lacked.into_iter().partition(|key| {
                self.follower.options.overwrite || self.own.as_ref().is_some_and(|own| own.contains(key))
            });
            others.iter().for_each(|key| kept.note(key, ONLY_IN_CLUSTER));
            count += deleted.len() as u64;
            self.copy(deleted)?;
            self.round_if_due()?;
        }
        if count > 0 {
            self.lag.tell(format!("deleted {} that the source lacks", keys(count)));
        }
        if kept.count() > 0 {
            self.lag.tell(format!(
                "warning: the sides will differ in {}:{kept}\n{OTHERS_ADVICE}",
                keys(kept.count())
            ));
        }
        Ok(())
    }
    /// The keys that are reported or deferred, and the streams that may have changed without a report.
    fn possibly_changed(&mut self) -> Result<Vec<Bytes>, Interruption> {
        let (streams, mut keys) = (self.streams.all(), Vec::new());
        let may_differ =
            |key: &Bytes, info: &Reply| streams[key].is_none() || streams[key] != groups::fingerprint(info);
        // A reply holds two entries, which may be large.
        for some in streams.keys().cloned().collect::<Vec<_>>().chunks(PAGE_COUNT / 10) {
            keys.extend(self.source.filter(some.into(), "XINFO STREAM", may_differ)?);
        }
        keys.extend(self.tracking.changed(self.source)?);
        keys.extend(self.large.deferred().cloned());
        keys.sort_unstable();
        keys.dedup();
        Ok(keys)
    }
    /// Afterwards the findings are those of this attempt.
    fn retry_failed(&mut self) -> Result<(), Interruption> {
        self.loader.findings = Findings::keeping_keys();
        let keys = self.failed.take().into_keys().collect();
        self.copy_and_flush(keys)
    }
    /// Until SIGINT.
    fn keep_up(&mut self) -> Result<(), Interruption> {
        let (mut check_due, mut failed_count) = (Instant::now(), None);
        while self.follower.stopped_at.get().is_none() {
            self.round()?;
            if Instant::now() >= check_due {
                self.source.check_masters()?;
                self.retry_failed()?;
                let (findings, count) = (&self.loader.findings, self.loader.findings.count());
                if count > 0 && failed_count != Some(count) {
                    self.lag.tell(format!("warning: {} cannot be copied now:{findings}", keys(count)));
                }
                if failed_count.replace(count).is_none() {
                    self.lag.set_unscanned(None);
                    self.lag.tell(format!(
                        "{}. To switch over, stop the writers and press Ctrl-C",
                        self.lag.text()
                    ));
                }
                check_due = Instant::now() + CHECK_EVERY;
            }
            sleep(PAUSE);
        }
        Ok(())
    }
    /// Compares both sides, and again each key that changes meanwhile. Returns the number of keys, and those that differ.
    fn verify(&mut self) -> Result<(u64, Findings), Interruption> {
        let Follower { address, client, target, pattern, at, stopped_at, .. } = self.follower;
        let (mut comparison, mut own) =
            (Comparison::new(client, target, pattern), Source::open(address, target, at.keyspace)?);
        comparison.run(&mut own, || {
            let is_due = self.tracking.backlog.lock().keys.is_filling();
            if is_due { self.tracking.changed(self.source) } else { Ok(Vec::new()) }
        })?;
        sleep(QUIET_MIN.saturating_sub(stopped_at.wait().elapsed()));
        comparison.compare_keys(&mut own, self.possibly_changed()?)?;
        Ok((comparison.progress.finish(), comparison.findings))
    }
    /// Catches up with a source whose writers have stopped, and verifies.
    fn finish(mut self) -> Result<(u8, String), Interruption> {
        let Follower { options, at, libraries, .. } = self.follower;
        let (stopped_at, keyspace) = (*self.follower.stopped_at.wait(), at.keyspace);
        self.source.check_masters()?;
        // Kvorum's answer to a ping can pass the reports of other nodes.
        if self.source.servers[0].is_kvorum {
            sleep(QUIET_MIN);
        }
        let (evicted_before, changed) = (self.source.count_evictions()?, self.possibly_changed()?);
        self.copy_and_flush(changed)?;
        if self.streams.has_overflowed || self.failed.has_overflowed {
            self.copy_all()?;
        } else {
            self.retry_failed()?;
        }
        self.lag.hide();
        let findings = &self.loader.findings;
        let refusal = format!("Do not start writers on keyspace {keyspace}.");
        if findings.count() > 0 {
            let count = keys(findings.count());
            return Ok((PARTLY, format!("{count} not copied, or not completely:{findings}\n{refusal}")));
        }
        if let Err(why) = functions::copy(self.source, options, &at.admin, libraries) {
            return Ok((PARTLY, format!("{why}\n{refusal}")));
        }
        complain(format!("caught up in {:.1} s; verifying", stopped_at.elapsed().as_secs_f64()));
        let (count, findings) = self.verify()?;
        let evicted_count = self
            .source
            .count_evictions()?
            .zip(evicted_before)
            .map_or(0, |(now, before)| now.saturating_sub(before));
        let go = format!("Start the writers on keyspace {keyspace}");
        Ok(match findings.count() {
            0 => (DONE, format!("both sides are equal: {}. {go}", keys(count))),
            // A full cache evicts even for the buffers of readers.
            extra if extra == findings.count_of(ONLY_IN_CLUSTER) && extra <= evicted_count => (
                DONE,
                format!(
                    "both sides are equal, except {} that the source has evicted since. {go}",
                    keys(extra)
                ),
            ),
            different => {
                let mut advice = "After Ctrl-C, neither side may take writes or evict keys".to_owned();
                if findings.count_of(ONLY_IN_CLUSTER) > 0 {
                    advice += &format!(".\n{OTHERS_ADVICE}");
                }
                advice += &format!(".\n{}", resume::advice(options));
                (PARTLY, format!("the sides differ in {}:{findings}\n{refusal} {advice}", keys(different)))
            }
        })
    }
}
