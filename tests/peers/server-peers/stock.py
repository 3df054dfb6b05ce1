"""`--mode redis` under the list of `valkey-benchmark`, and under BullMQ. docs/reference/benchmarks.md has the method."""

from __future__ import annotations

import contextlib
import hashlib
import time
from collections.abc import Callable, Iterator
from functools import partial

from costs import KVORUM, KVROCKS, VALKEY, Cost, Load, Sides, Table, compare
from servers import Kvorum, Kvrocks, Valkey
from setting import ROOT, scaled
from sides import Side, kvorum_nodes, running

PEERS = ("valkey-server", "kvrocks")
MEMORY, REDIS = ("--memory", "1G"), ("--mode", "redis")
NUMBER, KEY_COUNT = "__rand_int__", 100_000
PIPELINE, CLIENTS = 16, 50
# The requests of a plain command in a round. A dearer command is sent so many times less often.
REQUESTS, JOBS, BACKLOG = 64_000, 3_000, 100_000
SCRIPTS = ("return 1", "for i = 1, 100 do redis.call('HGET', KEYS[1], 'field') end")


def cost_of(side: Side, count: int, work: Callable[[], float]) -> Cost:
    """`work` returns its rate."""
    rates: list[float] = []
    return Cost(side.cpu_secs_of(lambda: rates.append(work())) * 1e6 / count, rates[0])


def command(name: str, words: str, weight: int = 1, pipeline: int = PIPELINE, kvrocks_weight: int = 3) -> Load:
    def measure(side: Side) -> Cost:
        wanted = scaled(REQUESTS) // weight // (kvrocks_weight if isinstance(side.asked, Kvrocks) else 1)
        clients = max(1, min(CLIENTS, wanted // pipeline))
        count = max(clients, wanted // pipeline) * pipeline
        return cost_of(side, count, lambda: side.send(words, count, KEY_COUNT, f"-c {clients} -P {pipeline}"))

    return Load(name, measure)


def script(name: str, text: str, weight: int) -> Load:
    return command(name, f"EVALSHA {hashlib.sha1(text.encode()).hexdigest()} 1 hash", weight)


def fill(side: Side) -> None:
    """All keys that `GET` asks for, and the scripts."""
    side.fill(f"SET key:{NUMBER} xxx", KEY_COUNT)
    with side.client() as client:
        for text in SCRIPTS:
            client.write("SCRIPT", "LOAD", text)


def fill_collections(side: Side) -> None:
    """The hash of the scripts, and a set of 500 that 100,000 members have left."""
    with side.client() as client:
        client.write("HSET", "hash", "field", "value")
        for first in range(0, scaled(100_000) + 500, 250):
            client.write("SADD", "online", *(f"user:{number}" for number in range(first, first + 250)))
            client.write("SREM", "online", *(f"user:{number}" for number in range(first - 500, first - 250)))
    side.expect("SCARD online", 500)


def bullmq(side: Side, action: str, queue: str, count: int) -> Cost:
    """All keys of its queues have the hash tag `jobs`."""
    words = (action, f"redis://127.0.0.1:{side.port_for('jobs')}/{side.database}", queue, str(count))
    return cost_of(side, count, lambda: float(side.run_client("node", str(ROOT / "tests/clients/queues/rate.mjs"), *words)))


def drain(side: Side) -> Cost:
    """The jobs are written in BullMQ's layout, for adding them would take ten times as long."""
    count, queue = scaled(BACKLOG) // 1_000 * 1_000, f"backlog{time.time_ns()}"
    fields = f"name mail data {'x' * 100} opts {{}} timestamp 1798750000000 delay 0 priority 0"
    side.fill(f"HSET {{jobs}}:{queue}:{NUMBER} {fields}", count)
    with side.client() as client:
        for first in range(0, count, 1_000):
            client.write("LPUSH", f"{{jobs}}:{queue}:wait", *(f"{number:012}" for number in range(first, first + 1_000)))
    side.cpu_secs_of(lambda: side.expect(f"EXISTS {{jobs}}:{queue}:{count - 1:012}", 1))
    cost = bullmq(side, "drain", queue, count)
    side.expect(f"EXISTS {{jobs}}:{queue}:wait {{jobs}}:{queue}:{count - 1:012}", 0)
    return cost


SET, GET = f"SET key:{NUMBER} xxx", f"GET key:{NUMBER}"
STRINGS = [
    command("`SET`, no pipeline", SET, 4, 1, 1),
    command("`GET`, no pipeline", GET, 4, 1, 1),
    command("`SET`", SET),
    command("`GET`", GET),
]
# In the order of `valkey-benchmark`, with fewer pops than pushes. A pop of Kvrocks walks over all earlier ones.
LIST = [
    command("`INCR`", f"INCR counter:{NUMBER}"),
    command("`LPUSH`", "LPUSH mylist xxx"),
    command("`RPUSH`", "RPUSH mylist xxx"),
    command("`LPOP`", "LPOP mylist", 2),
    command("`RPOP`", "RPOP mylist", 2),
    command("`SADD`", f"SADD myset element:{NUMBER}"),
    command("`HSET`", f"HSET myhash element:{NUMBER} xxx"),
    command("`SPOP`", "SPOP myset", 2, kvrocks_weight=40),
    command("`ZADD`", f"ZADD myzset {NUMBER} element:{NUMBER}"),
    command("`ZPOPMIN`", "ZPOPMIN myzset", 2, kvrocks_weight=40),
    *(command(f"`LRANGE_{count}`", f"LRANGE mylist 0 {count - 1}", count // 25) for count in (100, 300, 500, 600)),
    command("`MSET` of 10", "MSET" + f" key:{NUMBER} xxx" * 10, 4),
    command("`MGET` of 10", "MGET" + f" key:{NUMBER}" * 10, 4),
    command("`XADD`", "XADD mystream * myfield xxx"),
]
OTHERS = [
    command("`SMEMBERS` of 500, after 100,000 left", "SMEMBERS online", 40),
    script("`EVALSHA` of `return 1`", SCRIPTS[0], 1),
    script("`EVALSHA` of 100 `HGET`s", SCRIPTS[1], 40),
]
# BullMQ refuses the version that Kvrocks reports.
QUEUE = [
    Load("BullMQ: `addBulk`", partial(bullmq, action="add", queue="mail", count=scaled(JOBS)), [KVROCKS]),
    Load("BullMQ: a worker", partial(bullmq, action="work", queue="mail", count=scaled(JOBS)), [KVROCKS]),
]
DRAIN = Load("BullMQ: `drain` of 100,000", drain, [KVROCKS])
REPLICATED = [load for load in LIST if load.name.split()[0] in ("`LPUSH`", "`HSET`", "`ZADD`", "`LRANGE_100`", "`MSET`")]


@contextlib.contextmanager
def peers(copies: int) -> Iterator[Sides]:
    """Valkey and Kvrocks, each as a primary and its replicas."""
    kvrocks = [Kvrocks(f"kvrocks-{place}", 6 + place, 1024) for place in range(copies)]
    for server in kvrocks:
        server.options = {"workers": "1"}
    valkey = (Valkey(f"valkey-{place}", 3 + place) for place in range(copies))
    with running(*valkey, cores=()) as synced, running(*kvrocks, cores=()) as unsynced:
        for each in synced.servers:
            each.ask("CONFIG", "SET", "appendfsync", "always", "repl-diskless-sync-delay", "0")
        for side in (synced, unsynced):
            side.ask("SET", "copied", "1")
            for replica in side.servers[1:]:
                replica.ask("SLAVEOF", "127.0.0.1", str(side.asked.port))
                replica.wait_until("its copy", partial(has_key, replica.ask))
            fill(side)
        yield {VALKEY: synced, KVROCKS: unsynced}


def has_key(ask: Callable[..., str]) -> bool:
    return ask("EXISTS", "copied") == ":1"


def leader_of(side: Side) -> Kvorum:
    """The node that has made most steps."""

    def step_count(node: Kvorum) -> float:
        lines = node.fetch("/metrics").decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith("kvorum_steps_total"))

    return max((node for node in side.servers if isinstance(node, Kvorum)), key=step_count)


def measure() -> list[Table]:
    with kvorum_nodes(1, *MEMORY, mode=REDIS, cores=()) as own, peers(1) as others:
        fill(own)
        for side in (own, *others.values()):
            fill_collections(side)
        tables = [compare("One node, `--mode redis`", {KVORUM: own, **others}, [*STRINGS, *LIST, *OTHERS, *QUEUE, DRAIN])]
    with peers(3) as others, kvorum_nodes(3, *MEMORY, mode=REDIS, cores=()) as own:
        fill(own)
        own.asked = leader_of(own)
        tables.append(compare("Three nodes, `--mode redis`", {KVORUM: own, **others}, [*STRINGS, *REPLICATED, *QUEUE]))
    return tables
