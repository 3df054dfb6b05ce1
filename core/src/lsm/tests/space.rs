//! Engines on small disks: the reserve, deletions of any number, and starts without room.

use super::*;
use crate::storage::CrashStyle;

const DISK_BYTES: u64 = 2 << 20;

/// An engine whose driver measures the disk, and what it should hold.
struct Small {
    rig: Rig<MemoryDisk>,
    options: Options,
    model: BTreeMap<u32, Vec<u8>>,
    random: Random,
}

impl Small {
    fn new(seed: u64) -> Small {
        let mut disk = MemoryDisk::new();
        disk.faults_mut().capacity_bytes = Some(DISK_BYTES);
        let options = Options { block_bytes: 512, ..Options::default() }.fitted(disk.space().unwrap(), 1);
        Small::on(disk, options, seed)
    }
    fn on(disk: MemoryDisk, options: Options, seed: u64) -> Small {
        let (rig, _) = Rig::open(disk, &options).unwrap();
        Small { rig, options, model: BTreeMap::new(), random: Random::new(seed) }
    }
    fn measure(&mut self) {
        self.rig.disk.space().into_iter().for_each(|space| self.rig.db.set_space(space, 1));
    }
    /// Does all work that is due.
    fn settle(&mut self) {
        self.rig.write_log(true);
        loop {
            if self.rig.db.wants_space() {
                self.measure();
            }
            let Some(job) = self.rig.db.job() else { break };
            self.rig.db.on_job(job.run(&mut self.rig.disk, &mut self.rig.cache));
            self.rig.db.check().unwrap();
        }
    }
    /// A write waits for the work that it makes due, and for nothing else.
    fn write(&mut self, purpose: Purpose, batch: &Batch) -> Result<(), Error> {
        let mut written = self.rig.db.write_for(purpose, batch);
        if written == Err(Error::Overloaded) {
            self.settle();
            written = self.rig.db.write_for(purpose, batch);
        }
        self.settle();
        written.map(drop)
    }
    /// Puts values of up to so many bytes under random keys until one is refused.
    fn fill(&mut self, bytes_max: u64) -> Error {
        loop {
            let (key, bytes) = (self.random.next_u64() as u32, self.random.between(1, bytes_max));
            let value: Vec<u8> = (0..bytes).map(|_| self.random.next_u64() as u8).collect();
            let mut batch = Batch::new();
            batch.put(&key.to_be_bytes(), &value, false);
            match self.write(Purpose::Adding, &batch) {
                Ok(()) => drop(self.model.insert(key, value)),
                Err(error) => return error,
            }
        }
    }
    /// Deletes this part of the keys, in random order.
    fn delete(&mut self, eighths: usize) {
        let mut keys: Vec<u32> = self.model.keys().copied().collect();
        self.random.shuffle(&mut keys);
        for key in &keys[..keys.len() * eighths / 8] {
            let mut batch = Batch::new();
            batch.delete(&key.to_be_bytes());
            let written = self.write(Purpose::Removal, &batch);
            assert_eq!(written, Ok(()), "{} bytes are free: {:?}", self.free_bytes(), self.rig.db.stats());
            self.model.remove(key);
        }
    }
    fn compact(&mut self) {
        self.rig.db.compact();
        self.settle();
        assert!(!self.rig.db.is_compacting());
    }
    fn restart(&mut self) {
        self.rig.disk.crash(CrashStyle::Torn, &mut self.random);
        self.rig = Rig::open(self.rig.disk.clone(), &self.options).unwrap().0;
        self.measure();
    }
    fn compare(&mut self) {
        let held = self.rig.scan(everything(false, 1_000)).unwrap();
        let held =
            held.iter().map(|(key, value)| (u32::from_be_bytes(key[..].try_into().unwrap()), &value[..]));
        assert!(held.eq(self.model.iter().map(|(key, value)| (*key, &value[..]))));
    }
    fn free_bytes(&self) -> u64 {
        self.rig.disk.space().unwrap().free_bytes
    }
}

#[test]
fn new_data_stops_at_the_reserve_and_deleting_makes_room_again() {
    for (seed, bytes_max) in [(1, 60), (2, 1_000), (3, 30_000)] {
        let mut small = Small::new(seed);
        small.measure();
        for _ in 0..2 {
            // A compaction may find some room, but not for ever.
            while small.rig.db.disk_state() == DiskState::Room {
                assert_eq!(small.fill(bytes_max), Error::NoSpace);
            }
            assert_eq!(
                (small.rig.db.disk_state(), small.rig.db.refusing()),
                (DiskState::Low, Some(Error::NoSpace))
            );
            let free = small.free_bytes();
            assert!((DISK_BYTES / 10..=DISK_BYTES / 4).contains(&free), "{free} bytes are free, seed {seed}");
            small.restart();
            small.delete(6);
            small.compact();
            small.compare();
            assert!(
                small.free_bytes() > DISK_BYTES / 2,
                "{} bytes are free, seed {seed}",
                small.free_bytes()
            );
            assert_eq!((small.rig.db.disk_state(), small.rig.db.stats().failed_jobs), (DiskState::Room, 0));
        }
    }
}

#[test]
fn a_pass_over_scattered_overwrites_leaves_no_table_half_merged() {
    let mut small = Small::new(5);
    small.measure();
    let put = |small: &mut Small, key: u32| {
        let value: Vec<u8> = (0..200).map(|_| small.random.next_u64() as u8).collect();
        let mut batch = Batch::new();
        batch.put(&key.to_be_bytes(), &value, false);
        small.write(Purpose::Adding, &batch).unwrap();
        small.model.insert(key, value);
    };
    let bytes = |small: &Small| small.rig.db.stats().table_bytes.iter().sum::<u64>();
    (0..5_000).for_each(|key| put(&mut small, key));
    small.compact();
    let before = bytes(&small);
    for round in 0..4 {
        (0..5_000).filter(|key| key % 130 == 7 * round).for_each(|key| put(&mut small, key));
        small.compact();
        assert!(bytes(&small) < before + before / 100, "{} bytes after {before}", bytes(&small));
    }
    small.compare();
}

#[test]
fn more_deletions_than_the_free_space_holds_take_turns_with_compaction() {
    let mut small = Small::new(4);
    small.measure();
    small.fill(20);
    // Another program takes most of the reserve.
    small.rig.disk.leave_free(DISK_BYTES / 25);
    small.measure();
    assert!(small.model.len() as u64 * 8 > small.free_bytes());
    small.delete(8);
    small.compact();
    assert_eq!(small.rig.db.stats().table_bytes.iter().sum::<u64>(), 0);
}

/// As an older build leaves them: large runs that all overlap, and no room to merge any.
#[test]
fn tables_that_were_not_fitted_to_the_disk_give_back_what_is_deleted() {
    let mut disk = MemoryDisk::new();
    disk.faults_mut().capacity_bytes = Some(DISK_BYTES / 2);
    let options = Options { memtable_bytes: 64 << 10, block_bytes: 512, ..Options::default() };
    let mut small = Small::on(disk, options, 5);
    let mut batch = Batch::new();
    // Its driver never measures.
    while small.rig.db.refusing().is_none() {
        let (key, value) =
            (small.random.next_u64() as u32, (0..100).flat_map(|_| small.random.next_u64().to_le_bytes()));
        let value: Vec<u8> = value.collect();
        batch.clear();
        batch.put(&key.to_be_bytes(), &value, false);
        small.rig.db.write(&batch).unwrap();
        small.rig.write_log(true);
        small.rig.work();
        if small.rig.db.synced() == small.rig.db.issued() {
            small.model.insert(key, value);
        }
    }
    small.rig.disk.faults_mut().capacity_bytes = Some(small.rig.disk.bytes_used() + (70 << 10));
    small.options = small.options.clone().fitted(small.rig.disk.space().unwrap(), 1);
    small.restart();
    small.settle();
    small.delete(4);
    small.compact();
    small.compare();
    assert_eq!(small.rig.db.disk_state(), DiskState::Room, "{} bytes are free", small.free_bytes());
}

#[test]
fn a_disk_without_any_room_opens_reads_and_takes_writes_when_there_is_room() {
    for seed in 0..20 {
        let (mut random, mut history) = (Random::new(seed), History::new());
        let (mut rig, _) = Rig::open(MemoryDisk::new(), &tiny()).unwrap();
        for _ in 0..3 {
            for _ in 0..random.between(1, 60) {
                history.write(&mut rig, &mut random).unwrap();
                rig.write_log(true);
                rig.work();
            }
            rig.disk.faults_mut().is_full = true;
            for _ in 0..2 {
                rig.disk.crash(CrashStyle::Torn, &mut random);
                rig = Rig::open(rig.disk, &tiny()).unwrap().0;
                assert_eq!(rig.db.issued().0, history.models.len() as u64 - 1, "seed {seed}");
                history.compare(&mut rig).unwrap();
                rig.db.retry();
                assert_eq!(history.write(&mut rig, &mut random), Err(Error::NoSpace));
                rig.work();
                assert_eq!((rig.db.disk_state(), rig.db.check()), (DiskState::Full, Ok(())));
            }
            rig.disk.faults_mut().is_full = false;
            rig.db.retry();
            rig.work();
            assert_eq!(rig.db.refusing(), None, "seed {seed}");
        }
    }
}

#[test]
fn a_ballast_lets_a_storage_delete_that_cannot_be_measured() {
    let mut disk = MemoryDisk::new();
    disk.faults_mut().capacity_bytes = Some(DISK_BYTES);
    let options = Options { memtable_bytes: 32 << 10, table_bytes: 16 << 10, ..Options::default() };
    let (mut rig, _) = Rig::open(disk, &options).unwrap();
    let (mut ballast, mut random) = (Ballast::new(256 << 10), Random::new(1));
    let mut tend = |rig: &mut Rig<MemoryDisk>| {
        ballast.tend(&mut rig.db, &mut rig.disk);
        rig.write_log(true);
        rig.work();
    };
    let write = |rig: &mut Rig<MemoryDisk>, purpose, batch: &Batch| {
        let mut written = rig.db.write_for(purpose, batch);
        if written == Err(Error::Overloaded) {
            rig.work();
            written = rig.db.write_for(purpose, batch);
        }
        rig.write_log(true);
        rig.work();
        written
    };
    tend(&mut rig);
    let mut keys = Vec::new();
    let put = loop {
        let (mut batch, key) = (Batch::new(), random.next_u64().to_be_bytes());
        batch.put(&key, &(0..100).flat_map(|_| random.next_u64().to_le_bytes()).collect::<Vec<u8>>(), false);
        match write(&mut rig, Purpose::Adding, &batch) {
            Ok(_) => keys.push(key),
            Err(_) => break batch,
        }
    };
    tend(&mut rig);
    assert_eq!(write(&mut rig, Purpose::Adding, &put), Err(Error::NoSpace));
    for key in keys.iter().step_by(2) {
        let mut batch = Batch::new();
        batch.delete(key);
        write(&mut rig, Purpose::Removal, &batch).unwrap();
    }
    rig.db.compact();
    rig.work();
    tend(&mut rig);
    assert!(write(&mut rig, Purpose::Adding, &put).is_ok());
    assert_eq!(rig.scan(everything(false, 1_000)).unwrap().len(), keys.len() / 2 + 1);
}

/// Random batches with removed ranges, in steps so small that every table is cut, purged or both.
#[test]
fn compacting_in_little_room_changes_nothing_that_is_read() {
    for seed in 0..40 {
        let (mut random, mut history) = (Random::new(seed), History::new());
        let (mut rig, _) = Rig::open(MemoryDisk::new(), &tiny()).unwrap();
        for _ in 0..400 {
            let _ = history.write(&mut rig, &mut random);
            rig.write_log(true);
            if random.chance(1, 30) {
                rig.db.compact();
            }
            for _ in 0..random.below(6) {
                // It is told of little room, and keeps taking writes because no reserve fits such a disk.
                rig.db.set_space(crate::storage::Space::new(0, random.between(200, 6_000) + (16 << 10)), 16);
                let Some(job) = rig.db.job() else { break };
                rig.db.on_job(job.run(&mut rig.disk, &mut rig.cache));
                rig.db.check().unwrap();
                history.compare(&mut rig).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
            }
        }
        assert!(rig.db.stats().compactions > 10, "seed {seed}");
        history.compare(&mut Rig::open(rig.disk, &tiny()).unwrap().0).unwrap();
    }
}
