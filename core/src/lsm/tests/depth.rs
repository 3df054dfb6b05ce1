//! The shape of the tree follows the real sizes of runs, and writers are slowed down long before they are refused.

use super::*;

/// Values that compress well, so that a run is a small part of its memtable.
fn put(rig: &mut Rig<MemoryDisk>, key: u64) -> Result<Ticket, Error> {
    let mut batch = Batch::new();
    batch.put(&key.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes(), &[7; 100], false);
    let written = rig.db.write(&batch);
    rig.write_log(false);
    written
}

fn open() -> Rig<MemoryDisk> {
    let options = Options { memtable_bytes: 16 << 10, table_bytes: 8 << 10, block_bytes: 1 << 10, ..tiny() };
    Rig::open(MemoryDisk::new(), &options).expect("an empty disk opens").0
}

#[test]
fn a_store_that_grows_is_not_rewritten_with_every_few_flushes_and_overwrites_do_not_pile_up() {
    let (mut rig, mut random) = (open(), Random::new(1));
    let (mut newest, mut written_bytes, mut filled_bytes) = (BTreeMap::new(), 0, 0);
    for number in 0..90_000 {
        put(&mut rig, if number < 30_000 { number } else { random.below(30_000) }).expect("it takes writes");
        let flushes = rig.db.flushes();
        rig.work();
        if rig.db.flushes() == flushes {
            continue;
        }
        let new = rig.db.tables().filter(|table| newest.insert(table.number, ()).is_none());
        written_bytes += new.map(|table| table.file_bytes).sum::<u64>();
        let bytes = rig.db.stats().table_bytes.iter().sum::<u64>();
        filled_bytes = if number < 30_000 { bytes } else { filled_bytes };
        assert!(bytes <= 2 * filled_bytes, "{bytes} bytes hold what took {filled_bytes}");
    }
    let amplification = written_bytes / (3 * filled_bytes);
    assert!(amplification <= 7, "each byte was written to {amplification} tables");
}

#[test]
fn pressure_rises_with_each_run_that_waits_and_ends_with_the_compaction() {
    let (mut rig, mut held, mut rates) = (open(), Vec::new(), Vec::new());
    for key in 0.. {
        if put(&mut rig, key).is_err() {
            break;
        }
        while let Some(job) = rig.db.job() {
            match job.kind() {
                JobKind::Compaction => held.push(job),
                _ => rig.db.on_job(job.run(&mut rig.disk, &mut rig.cache)),
            }
        }
        rates.push((rig.db.stats().runs[0], rig.db.pressure().0));
    }
    rates.dedup();
    assert!(
        rates.iter().copied().eq((0..=48).map(|runs: u32| (runs, runs.saturating_sub(11) as u8))),
        "{rates:?}"
    );
    held.into_iter().for_each(|job| rig.db.on_job(job.run(&mut rig.disk, &mut rig.cache)));
    rig.work();
    assert_eq!(rig.db.pressure(), Pressure::NONE);
}
