//! Runs the steps of strong keyspaces on the data thread itself, and measures how long they block it: CPU time, and waits
//! for the disk. A step that takes too long goes to the `workers`.

use crate::command::local::ServerInfo;
use crate::command::{CpuMeter, Lua};
use crate::reactor::node::{ShardTables, Shared};
use kvorum_core::base::{Micros, Now};
use kvorum_core::data::{Shard, TableWork, Tables, Tools};
use kvorum_core::value::Meter;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// A read that takes longer has waited for the disk.
const CACHED_READ_TIME: Duration = Duration::from_micros(100);

/// The steps of one turn.
pub struct InPlace {
    meter: CpuMeter,
    waited: Cell<Duration>,
}

struct TimedTables<'a>(&'a ShardTables, &'a Cell<Duration>);

struct TurnMeter<'a>(&'a mut CpuMeter, &'a Cell<Duration>);

impl InPlace {
    pub fn start() -> InPlace {
        InPlace { meter: CpuMeter::start(), waited: Cell::default() }
    }
    /// See [`Shard::make_steps`].
    pub fn make_steps(&mut self, node: &Shared, now: Now, shard: &mut Shard, tables: &ShardTables) {
        let (settings, meter) = (&node.settings, &mut TurnMeter(&mut self.meter, &self.waited));
        let interpreter = &mut Lua {
            users: &|name| settings.access.user(name),
            channels: &settings.channels,
            libraries: &settings.libraries,
            server: &|keyspace| ServerInfo::new(settings, node.view().as_deref(), keyspace),
            began: Instant::now(),
        };
        let tables = &mut TimedTables(tables, &self.waited);
        shard.make_steps(now, &mut Tools { tables, interpreter, meter: Some(meter) });
    }
}

impl Tables for TimedTables<'_> {
    fn read(&mut self, work: &mut TableWork<'_>) {
        let began = Instant::now();
        Tables::read(&mut self.0, work);
        self.1.set(self.1.get() + began.elapsed().saturating_sub(CACHED_READ_TIME));
    }

    fn try_read(&mut self, work: &mut TableWork<'_>) -> bool {
        Tables::try_read(&mut self.0, work)
    }
}

impl Meter for TurnMeter<'_> {
    fn time(&mut self) -> Micros {
        self.0.time() + Micros(self.1.get().as_micros() as u64)
    }
}
