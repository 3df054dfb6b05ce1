//! Simulated clients: they draw what to ask next, with which context, and when to give up.

use crate::base::{BTreeMap, Micros, Random};
use crate::data::{ExpireWhen, Expiry, Op, ReadReply, Request};
use crate::ring::Mode;
use crate::sim::checkers::{Asked, Ends, History, OpNumber, Seen, value_of};
use crate::sim::cluster::WALL_AT_START_MS;
use crate::sim::options::Options;
use crate::sim::script::{Action, Habit, Script};
use crate::value::Call;
use crate::version::{Cell, Resolve, encode_context};
use alloc::format;
use bytes::Bytes;

/// How long a client waits; the node is told.
pub(crate) const PATIENCE: Micros = Micros::from_millis(1_000);
/// How long a node goes on for clients that give up when they like.
const LONG_PATIENCE: Micros = Micros::from_millis(5_000);
/// When those give up.
const HASTE_MS: [u64; 2] = [500, 5_000];

/// What the clients of a run are like. Drawn once: a uniform mix finds less.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Habits {
    /// Puts without a context, in thousandths.
    blind_permille: u64,
    /// Puts with a context of long ago.
    stale_permille: u64,
    read_permille: u64,
    delete_permille: u64,
    expire_permille: u64,
    /// Puts whose value ends.
    ttl_permille: u64,
    /// Operations on the first few keys.
    hot_permille: u64,
    /// Puts with a context that are sent again and again, as if no answer came.
    repeat_permille: u64,
    /// Clients give up before their node does, and go on through another one.
    is_hasty: bool,
}

impl Habits {
    pub fn of(options: &Options, script: &Script) -> Habits {
        let habits = Habits::drawn(options);
        let habit = script.lines.iter().find_map(|line| match line.action {
            Action::Clients(habit) => Some(habit),
            _ => None,
        });
        match habit {
            _ if script.has(|action| matches!(action, Action::Progress(_))) => habits.patient(),
            Some(Habit::Stubborn) => habits.stubborn(),
            Some(Habit::Hasty) => habits.hasty(),
            Some(Habit::Repeating) => habits.repeating(),
            Some(Habit::Deleting) => habits.deleting(),
            None if has_wild_clocks(script) => habits.expiring(),
            None => habits,
        }
    }

    fn drawn(options: &Options) -> Habits {
        let mut random = Random::named(options.seed, "habits");
        let siblings = options.resolve == Resolve::Siblings;
        Habits {
            blind_permille: if siblings { [1000, 500, 100, 0][random.below(4) as usize] } else { 950 },
            stale_permille: [0, 100, 500, 1000][random.below(4) as usize],
            read_permille: [100, 350, 600][random.below(3) as usize],
            delete_permille: [0, 50, 250][random.below(3) as usize],
            expire_permille: [0, 0, 60][random.below(3) as usize],
            ttl_permille: [0, 0, 150][random.below(3) as usize],
            hot_permille: [0, 500][random.below(2) as usize],
            repeat_permille: if siblings { [0, 0, 0, 200][random.below(4) as usize] } else { 0 },
            is_hasty: random.chance(1, 3),
        }
    }

    /// Clients that write with contexts, and then the same again.
    pub fn repeating(mut self) -> Habits {
        (self.blind_permille, self.read_permille, self.repeat_permille) = (0, 350, 500);
        self
    }

    /// Clients that write and have little patience.
    pub fn hasty(mut self) -> Habits {
        (self.is_hasty, self.read_permille, self.delete_permille, self.expire_permille) = (true, 100, 0, 0);
        self
    }

    /// Clients that wait for their answers.
    pub fn patient(mut self) -> Habits {
        self.is_hasty = false;
        self
    }

    /// How long a node is told to try.
    pub fn request_time(&self) -> Micros {
        if self.is_hasty { LONG_PATIENCE } else { PATIENCE }
    }

    /// Clients whose values often expire.
    pub fn expiring(mut self) -> Habits {
        self.ttl_permille = 500;
        self
    }

    /// Clients that delete much.
    pub fn deleting(mut self) -> Habits {
        (self.read_permille, self.delete_permille, self.expire_permille, self.ttl_permille) =
            (100, 400, 0, 0);
        self
    }

    /// Clients that never read again what they have read once: siblings pile up.
    pub fn stubborn(mut self) -> Habits {
        (self.blind_permille, self.stale_permille, self.read_permille) = (0, 1000, 100);
        (self.delete_permille, self.expire_permille, self.ttl_permille) = (0, 0, 0);
        self
    }
}

/// A client: one operation at a time, and what it remembers of what it has read.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    random: Random,
    /// By key: the context and what it had seen, the latest and the first.
    latest: BTreeMap<u16, (Bytes, Seen)>,
    first: BTreeMap<u16, (Bytes, Seen)>,
    /// A put that is sent again, and how often yet.
    again: Option<(Plan, u32)>,
    /// The operation that is out.
    pub busy: Option<OpNumber>,
}

/// How often a put is sent again: more often than there are nodes.
const REPEATS: u32 = 12;

/// What a client is about to ask.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub key: u16,
    pub asked: Asked,
    context: Option<Bytes>,
    /// The operation that it repeats.
    pub repeats: Option<OpNumber>,
}

impl Client {
    pub fn new(seed: u64, index: u16) -> Client {
        Client {
            random: Random::named(seed, &format!("client {index}")),
            latest: BTreeMap::new(),
            first: BTreeMap::new(),
            again: None,
            busy: None,
        }
    }

    pub fn random(&mut self) -> &mut Random {
        &mut self.random
    }

    /// How long it waits, if its node may take longer than that.
    pub fn haste(&mut self, habits: Habits) -> Option<Micros> {
        let [least, most] = HASTE_MS;
        habits.is_hasty.then(|| Micros(self.random.between(least * 1_000, most * 1_000)))
    }

    /// Draws the next operation, on one key of `stride`.
    pub fn plan(&mut self, now: Micros, options: &Options, habits: Habits, stride: u16) -> Plan {
        if options.mode == Mode::Strong {
            return self.plan_strong(options, habits, stride);
        }
        if let Some((plan, left)) = self.again.take() {
            self.again = (left > 1).then(|| (plan.clone(), left - 1));
            return plan;
        }
        let keys = u64::from(options.keys);
        let keys = if self.random.chance(habits.hot_permille, 1000) { keys.min(3) } else { keys };
        let key = self.random.below(keys) as u16 / stride * stride;
        let mut draw = self.random.below(1000);
        let mut is_next = |permille: u64| {
            let is_it = draw < permille;
            draw = draw.saturating_sub(permille);
            is_it
        };
        if is_next(habits.read_permille) {
            return Plan { key, asked: Asked::Read, context: None, repeats: None };
        }
        if is_next(habits.expire_permille) {
            let ends = self.ends(now);
            return Plan { key, asked: Asked::Expire { ends }, context: None, repeats: None };
        }
        let is_delete = is_next(habits.delete_permille);
        let (context, seen) = self.context(key, habits).unzip();
        if is_delete {
            return Plan { key, asked: Asked::Delete { seen }, context, repeats: None };
        }
        let ends = if self.random.chance(habits.ttl_permille, 1000) { self.ends(now) } else { Ends::Never };
        let bytes = self.random.below(u64::from(options.value_bytes_max) + 1) as u32;
        Plan { key, asked: Asked::Put { seen, ends, bytes }, context, repeats: None }
    }

    /// The same for a strong keyspace: half of its keys are counters, the others hold values.
    fn plan_strong(&mut self, options: &Options, habits: Habits, stride: u16) -> Plan {
        let keys = u64::from(options.keys);
        let keys = if self.random.chance(habits.hot_permille, 1000) { keys.min(3) } else { keys };
        let key = self.random.below(keys) as u16 / stride * stride;
        let is_counter = key % 4 >= 2;
        let bytes = self.random.below(u64::from(options.value_bytes_max) + 1) as u32;
        let asked = match self.random.below(1000) {
            0..300 => Asked::Read,
            rest if rest < 300 + habits.delete_permille => Asked::Delete { seen: None },
            _ if is_counter => Asked::Add,
            rest if rest < 750 => Asked::PutIfAbsent,
            _ => Asked::Put { seen: None, ends: Ends::Never, bytes },
        };
        Plan { key, asked, context: None, repeats: None }
    }

    /// Sends a put with a context again later, if that is its habit.
    pub fn may_repeat(&mut self, plan: &Plan, number: OpNumber, habits: Habits) {
        let is_put = matches!(plan.asked, Asked::Put { .. }) && plan.context.is_some();
        if is_put && plan.repeats.is_none() && self.random.chance(habits.repeat_permille, 1000) {
            self.again = Some((Plan { repeats: Some(number), ..plan.clone() }, REPEATS));
        }
    }

    fn ends(&mut self, now: Micros) -> Ends {
        match self.random.below(8) {
            0 => Ends::Never,
            _ => Ends::At(WALL_AT_START_MS + now.as_millis() + self.random.between(100, 6_000)),
        }
    }

    fn context(&mut self, key: u16, habits: Habits) -> Option<(Bytes, Seen)> {
        if self.random.chance(habits.blind_permille, 1000) {
            return None;
        }
        let is_stale = self.random.chance(habits.stale_permille, 1000);
        let known = if is_stale { &self.first } else { &self.latest };
        known.get(&key).cloned()
    }

    /// What it has read becomes what it remembers. Returns the writers of the values.
    pub fn remember(&mut self, lineage: u64, key: u16, reply: &ReadReply, history: &History) -> Seen {
        let Some(cell) = &reply.cell else { return Seen::default() };
        let (context, seen) = context_of(lineage, key, cell, history);
        self.first.entry(key).or_insert((context.clone(), seen.clone()));
        self.latest.insert(key, (context, seen.clone()));
        seen
    }
}

impl Plan {
    /// The request that asks for it.
    pub fn request(self, number: OpNumber, now: Micros, timeout: Micros, history: &History) -> Request {
        let (keyspace, key) = (history.keyspace_of(self.key), history.key_name(self.key));
        let expiry = |ends: &Ends| match ends {
            Ends::Never => Expiry::Never,
            Ends::At(at) => Expiry::At(*at),
            Ends::Kept => Expiry::Keep,
        };
        let op = match &self.asked {
            Asked::Read => Op::Get { key, r: None },
            Asked::Put { ends, bytes, .. } => Op::Put {
                key,
                value: value_of(self.repeats.unwrap_or(number), *bytes),
                context: self.context,
                expiry: expiry(ends),
                w: None,
            },
            Asked::Delete { .. } => Op::Delete { key, context: self.context, w: None },
            Asked::PutIfAbsent => Op::call(Call::of("setnx", &[&key, &value_of(number, 0)])),
            Asked::Add => Op::call(Call::of("incr", &[&key])),
            Asked::Expire { ends } => Op::Expire { key, expiry: expiry(ends), when: ExpireWhen::Always },
        };
        Request::new(keyspace, now, timeout, op)
    }
}

/// Whether a script sets a clock wrong by hours.
pub fn has_wild_clocks(script: &Script) -> bool {
    script.has(|action| matches!(action, Action::Clock(_, ms) if ms.unsigned_abs() >= 3_600_000))
}

/// Returns the context of a cell that was read, and what that context has seen.
pub fn context_of(lineage: u64, key: u16, cell: &Cell, history: &History) -> (Bytes, Seen) {
    let values = cell.siblings().iter().filter_map(|sibling| history.writer(key, sibling.value()?)).collect();
    let context = encode_context(lineage, history.keyspace_of(key), &history.key_name(key), cell);
    (context, Seen { values, vector: cell.context().clone() })
}
