"""The sharded cluster under cluster clients: three nodes beside Valkey Cluster and a cluster of Kvrocks, and then more nodes."""

from __future__ import annotations

import contextlib
import fnmatch
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from clusters import Cluster, kvorum_ring, kvrocks_cluster, valkey_cluster
from costs import KVORUM, KVROCKS, VALKEY, Cost, Load, Table, compare
from figure import tell
from setting import SCALE, scaled
from sides import Side
from stock import NUMBER, PIPELINE, QUEUE

# With the default time, a stall of the machine that all these processes share would fail the run.
FLAGS = ("--memory", "256M", "--request-time", "10000")
KEY_COUNT, CONNECTIONS_EACH, SIZES = 50_000, 16, (3, 6, 12)
# Rounds go by the clock, so that a slow side or a slow command does not lengthen the run.
ROUND_SECS, WARM_UP_SECS, FILL_SECS_MAX = 0.5, 0.1, 300
STRONG, AVAILABLE, VALKEYS = "strong cluster", "available cluster", "Valkeys"


@dataclass(frozen=True)
class Command:
    title: str
    words: str
    # The command that creates its keys.
    fill: str
    key_count: int = KEY_COUNT
    pipeline: int = PIPELINE
    connections_each: int = CONNECTIONS_EACH

    def without_pipeline(self) -> Command:
        return replace(self, title=f"{self.title}, no pipeline", pipeline=1)

    def send(self, side: Cluster, secs: float) -> tuple[int, float]:
        key_count = scaled(self.key_count)
        return side.route(self.words, self.connections_each, keys=key_count, pipeline=self.pipeline, secs=secs * SCALE)

    def measure(self, side: Side) -> Cost:
        assert isinstance(side, Cluster), "only a cluster has slots to route by"
        sent: list[tuple[int, float]] = []
        # More nodes get a longer round, or else the opening of their connections would weigh more on each request.
        round_secs = ROUND_SECS * len(side.ports) / 3
        cpu_secs = side.cpu_secs_of(lambda: sent.append(self.send(side, round_secs)))
        count, secs = sent[0]
        return Cost(cpu_secs * 1e6 / count, count / secs)


# kvload puts three random letters in its place.
VALUE = "???"
WRITE, COUNT, FIELD = f"SET key:{NUMBER} {VALUE}", f"INCR counter:{NUMBER}", f"HSET hash:{NUMBER} field {VALUE}"
TEN_KEYS = [f"{{tag:{NUMBER}}}{index}" for index in range(10)]
READ_TEN, WRITE_TEN = "MGET " + " ".join(TEN_KEYS), "MSET " + " ".join(f"{key} {VALUE}" for key in TEN_KEYS)
SET, GET = Command("`SET`", WRITE, WRITE), Command("`GET`", f"GET key:{NUMBER}", WRITE)
STRINGS = {"set-unpipelined": SET.without_pipeline(), "get-unpipelined": GET.without_pipeline(), "set": SET, "get": GET}
STRONG_ONLY = {
    "incr": Command("`INCR`", COUNT, COUNT),
    "hset": Command("`HSET`", FIELD, FIELD),
    "mget": Command("`MGET` of 10 in one slot", READ_TEN, WRITE_TEN, KEY_COUNT // 10),
    "script": Command(
        "`EVAL` of an `INCR`, 50 in flight on one connection to each node",
        f"EVAL return(redis.call('INCR',KEYS[1])) 1 counter:{NUMBER}",
        COUNT,
        pipeline=50,
        connections_each=1,
    ),
}
# By the names with which the command line chooses them.
STRONG_ROWS = {f"strong-{name}": command for name, command in {**STRINGS, **STRONG_ONLY}.items()}
QUEUE_ROW = "strong-bullmq"
MANY_PARTITIONS = 1024
MANY_PARTITIONS_ROWS = {f"strong-set-{MANY_PARTITIONS}": replace(SET, title=f"`SET`, `--partitions {MANY_PARTITIONS}`")}
AVAILABLE_ROWS = {f"available-{name}": command for name, command in STRINGS.items()}
SIZE_ROWS = {"nodes-set": SET, "nodes-get": GET}
ROW_NAMES = [*STRONG_ROWS, QUEUE_ROW, *MANY_PARTITIONS_ROWS, *AVAILABLE_ROWS, *SIZE_ROWS]


@dataclass(frozen=True)
class Plan:
    """What a run measures."""

    rows: Sequence[str]
    has_kvrocks: bool
    # Of the strong cluster. Without a number it has the server's default.
    partition_count: int | None
    sizes: Sequence[int]
    round_count: int

    def among(self, rows: Mapping[str, Command]) -> list[Command]:
        return [command for name, command in rows.items() if name in self.rows]


@dataclass
class Results:
    # Three nodes beside their peers, one table for each kind of ring.
    tables: list[Table] = field(default_factory=list)
    # By the number of nodes.
    sizes: dict[int, Table] = field(default_factory=dict)
    # By the kind of ring, as its status tells it.
    partition_counts: dict[str, int] = field(default_factory=dict)


def rows_like(patterns: Sequence[str]) -> list[str]:
    for pattern in patterns:
        if not fnmatch.filter(ROW_NAMES, pattern):
            raise SystemExit(f"no row is called {pattern}; there are {', '.join(ROW_NAMES)}")
    return [name for name in ROW_NAMES if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]


def warm_up(side: Cluster, commands: Sequence[Command]) -> None:
    """Creates all keys, so that no round depends on how many the rounds before it have reached, and runs each command briefly."""
    for fill, key_count in dict.fromkeys((command.fill, scaled(command.key_count)) for command in commands):
        count, _ = side.route(fill, 4, keys=key_count, dist="seq", pipeline=256, secs=FILL_SECS_MAX)
        if count != key_count:
            raise SystemExit(f"{side.asked.name}, {fill}: only {count} of {key_count} keys in {FILL_SECS_MAX} seconds")
    for command in commands:
        command.send(side, WARM_UP_SECS)
    side.asked.settle(*side.servers[1:])


def loads_of(commands: Sequence[Command]) -> list[Load]:
    return [Load(command.title, command.measure) for command in commands]


def measure_three_nodes(plan: Plan, results: Results) -> None:
    """The peers stay for all rows, and Kvorum's clusters come one after another."""
    strong, many, available = map(plan.among, (STRONG_ROWS, MANY_PARTITIONS_ROWS, AVAILABLE_ROWS))
    queue = QUEUE if QUEUE_ROW in plan.rows else []
    if not (strong or queue or many or available):
        return
    with contextlib.ExitStack() as stack:
        peers = {VALKEY: stack.enter_context(valkey_cluster(range(3, 12), replicas_each=2))}
        if plan.has_kvrocks:
            peers[KVROCKS] = stack.enter_context(kvrocks_cluster(range(12, 21), replicas_each=2))
        for peer in peers.values():
            warm_up(peer, list(dict.fromkeys([*strong, *many, *available])))
        tables = {name: Table(f"Three nodes, {name}", {}) for name in (STRONG, AVAILABLE)}
        for name, mode, partition_count, commands, others in (
            (STRONG, "strong", plan.partition_count, strong, queue),
            (STRONG, "strong", MANY_PARTITIONS, many, []),
            (AVAILABLE, "available", None, available, []),
        ):
            if not (commands or others):
                continue
            with kvorum_ring(range(3), FLAGS, mode, partition_count) as own:
                tell(f"{name} of {own.partition_count} partitions:")
                if commands is not many:
                    results.partition_counts[name] = own.partition_count
                warm_up(own, commands)
                loads = [*loads_of(commands), *others]
                tables[name].rows.update(compare(name, {KVORUM: own, **peers}, loads, plan.round_count).rows)
    results.tables += [table for table in tables.values() if table.rows]


def measure_size(size: int, plan: Plan, results: Results) -> None:
    commands = plan.among(SIZE_ROWS)
    with (
        kvorum_ring(range(size), FLAGS, "strong", plan.partition_count) as strong,
        kvorum_ring(range(size, 2 * size), FLAGS, "available") as available,
        valkey_cluster(range(2 * size, 3 * size), replicas_each=0) as valkeys,
    ):
        tell(f"{size} nodes:")
        results.partition_counts.update({STRONG: strong.partition_count, AVAILABLE: available.partition_count})
        sides = {STRONG: strong, AVAILABLE: available, VALKEYS: valkeys}
        for side in sides.values():
            warm_up(side, commands)
        results.sizes[size] = compare(f"{size} nodes", sides, loads_of(commands), plan.round_count)


def measure(plan: Plan) -> Results:
    results = Results()
    measure_three_nodes(plan, results)
    for size in plan.sizes if plan.among(SIZE_ROWS) else ():
        measure_size(size, plan, results)
    return results
