"""What users run: stock clients against servers with default settings. docs/bench.md has the method and the table."""

from __future__ import annotations

import contextlib
import hashlib
import json
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence

import copying
from elements import NUMBER, OTHER_NUMBER, VALUE
from figure import Figure, Figures, Row, tell
from resident import CLIENT_CORES, SERVER_CORES
from results import Group
from servers import Client, Kvorum, Kvrocks, Server, Valkey
from setting import KVLOAD, ROOT, ROUNDS, peer_program, scaled

LIMITER = Row("three nodes: a limiter's script, 50 in flight on one connection, calls a second / Valkey", at_least=0.3)
WORKER = Row("three nodes: one BullMQ worker with concurrency 50, jobs a second / Valkey", at_least=0.5)
BULK = Row("three nodes: BullMQ's `addBulk`, jobs a second / Valkey", at_least=0.4)
STRONG_GET = Row("three nodes: strong `GET`, pipeline 16, per CPU-second / Valkey", at_least=0.35)
STRONG_SET = Row("three nodes: strong `SET`, pipeline 16, per CPU-second / etcd", at_least=3.2)
WRITTEN = {
    size: Row(f"three nodes: strong values of {words}, bytes written for each byte and copy", at_most=3.5)
    for size, words in ((100_000, "100 KB"), (1_000_000, "1 MB"))
}
GET = Row("one node: `GET`, pipeline 16, per CPU-second / Valkey", at_least=1.3)
SET = Row("one node: `SET`, pipeline 16, per CPU-second / Valkey", at_least=1.4)
SHARDS = Row("one node: `SET` with four shards, per CPU-second / with one", at_least=0.65)
RANK, PAGE, COUNT = (
    Row(f"one node: CPU time of {words} in the middle of a million members / Valkey", at_most=10)
    for words in ("a rank", "a page of ten", "a count")
)
CHANGED = Row("one node: CPU time of the top 100 of 1,000 after 150,000 changes / in a new set", at_most=2)
ZADD = Row("one node: `ZADD` among a million members, pipeline 16, per CPU-second / Kvrocks", at_least=2)

SCRIPT = "local n=redis.call('incr',KEYS[1]) if n==1 then redis.call('expire',KEYS[1],600) end return n"
GET_KEY, SET_KEY = f"GET key:{NUMBER}", f"SET key:{NUMBER} {VALUE}"
ON_CLIENT_CORES = ["taskset", "-c", ",".join(map(str, CLIENT_CORES))]
MEMBERS, SPREAD_KEYS = scaled(1_000_000), scaled(20_000)
INTERVAL = ("--durability", "interval")


class Side:
    """The servers of one side of a comparison, and the database that clients use."""

    def __init__(self, servers: Sequence[Server], database: int = 0) -> None:
        self.servers, self.database = servers, database
        self.asked = servers[0]

    def ask(self, *words: str) -> str:
        with contextlib.closing(Client(self.asked.port)) as client:
            client.ask("SELECT", str(self.database))
            return client.ask(*words)

    def expect(self, command: str, count: int) -> None:
        if (reply := self.ask(*command.split())) != f":{count}":
            raise SystemExit(f"{self.asked.name}: {command} is {reply}, and should be {count}")

    def send(self, command: str, times: int, numbers: int, flags: str = "-c 50 -P 16") -> float:
        """With valkey-benchmark, which fails at an error reply. Returns the requests a second."""
        line = f"-h 127.0.0.1 -p {self.asked.port} --dbnum {self.database} -n {times} -r {numbers} --csv {flags} -- {command}"
        done = subprocess.run([*ON_CLIENT_CORES, peer_program("valkey-benchmark"), *line.split()], capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"{self.asked.name}, {command.split()[0]}: status {done.returncode}, {done.stderr.strip()}")
        return float(done.stdout.splitlines()[-1].split('","')[1])

    def fill(self, command: str, count: int) -> None:
        self.per_cpu_second(command, count, count, "-c 10 -P 10 --sequential")

    def cpu_secs_of(self, work: Callable[[], object]) -> float:
        """Of all its servers, with the background work that follows."""
        before = sum(server.cpu_secs() for server in self.servers)
        work()
        for server in self.servers:
            server.settle()
        return sum(server.cpu_secs() for server in self.servers) - before

    def per_cpu_second(self, command: str, times: int, numbers: int, flags: str = "-c 50 -P 16") -> float:
        return times / self.cpu_secs_of(lambda: self.send(command, times, numbers, flags))

    def micros_of(self, command: str) -> float:
        """The CPU time of a request of one client."""
        return 1e6 / self.per_cpu_second(command, scaled(4_000), 1, "-c 1")

    def in_round(self, number: int) -> Side:
        """Each node of Kvorum takes its turn as the one that is asked."""
        if isinstance(self.asked, Kvorum):
            self.asked = self.servers[number % len(self.servers)]
        return self


class Etcd(Server):
    """A member of three, from the place 3 on."""

    def command(self) -> list[str]:
        members = ",".join(f"{each.name}=http://127.0.0.1:{each.port + 1}" for each in etcd_members())
        ports = {"listen-client": 0, "advertise-client": 0, "listen-peer": 1, "initial-advertise-peer": 1}
        urls = [f"--{flag}-urls=http://127.0.0.1:{self.port + offset}" for flag, offset in ports.items()]
        return [peer_program("etcd"), "--name", self.name, "--initial-cluster", members, *urls]

    def is_ready(self) -> bool:
        """The first one answers only once it has a majority."""
        if self.name == etcd_members()[0].name:
            return True
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.port}/health", timeout=5) as answer:
            return bool(json.load(answer)["health"] == "true")


def etcd_members() -> list[Etcd]:
    return [Etcd(f"users-etcd-{place}", place) for place in (3, 4, 5)]


@contextlib.contextmanager
def running(*servers: Server, database: int = 0, cores: Sequence[int] = SERVER_CORES) -> Iterator[Side]:
    with contextlib.ExitStack() as stack:
        for server in servers:
            server.cores = cores
            stack.enter_context(server.running_once())
        yield Side(servers, database)


def node(place: int, *flags: str) -> Kvorum:
    return Kvorum(f"users-{place}", place, None, flags)


@contextlib.contextmanager
def three_nodes(*flags: str) -> Iterator[Side]:
    first = node(0, "--bootstrap", *flags)
    others = (node(place, "--join", f"127.0.0.1:{first.peer_port}", *flags) for place in (1, 2))
    with running(first, *others, database=1) as side:
        first.wait_for_copies(3)
        yield side


@contextlib.contextmanager
def replicated_valkey() -> Iterator[Side]:
    primary, replica = Valkey("users-valkey", 3), Valkey("users-replica", 4)
    with running(primary, replica) as side:
        for server in side.servers:
            server.ask("CONFIG", "SET", "appendfsync", "always", "repl-diskless-sync-delay", "0")
        replica.ask("REPLICAOF", "127.0.0.1", str(primary.port))
        primary.wait_until("its replica", lambda: primary.ask("WAIT", "1", "100") == ":1")
        yield side


def in_turns(own: Side, peer: Side, measure: Callable[[Side], float], unit: str) -> Figure:
    pairs = [(measure(own.in_round(number)), measure(peer.in_round(number))) for number in range(ROUNDS)]
    tell(", ".join(f"{one:,.0f} to {other:,.0f}{unit}" for one, other in pairs))
    return Figure.of_ratios(pairs, unit)


def limiter_rate(side: Side) -> float:
    side.ask("SCRIPT", "LOAD", SCRIPT)
    name = hashlib.sha1(SCRIPT.encode()).hexdigest()
    return side.send(f"EVALSHA {name} 1 {{limit}}{NUMBER}", scaled(20_000), 1_000, "-c 1 -P 50")


def queue_rates(side: Side) -> list[float]:
    """Of adding, and of working."""
    words = [f"redis://127.0.0.1:{side.asked.port}/{side.database}", f"queue{time.time_ns()}", str(scaled(5_000))]
    program = [*ON_CLIENT_CORES, "node", str(ROOT / "tests/clients/queues/rate.mjs")]
    return [float(rate) for rate in subprocess.check_output([*program, *words], timeout=300).split()]


def measure_programs() -> Figures:
    with three_nodes() as own, replicated_valkey() as peer:
        figures = {LIMITER: in_turns(own, peer, limiter_rate, "/s")}
        rounds = [(queue_rates(own.in_round(number)), queue_rates(peer)) for number in range(ROUNDS)]
    for at, row in enumerate((BULK, WORKER)):
        figures[row] = Figure.of_ratios([(one[at], other[at]) for one, other in rounds], "/s")
    return figures


def measure_strong_reads() -> Figures:
    with three_nodes() as own, replicated_valkey() as peer:
        for side in (own, peer):
            side.fill(SET_KEY, SPREAD_KEYS)
        times = scaled(400_000)
        return {STRONG_GET: in_turns(own, peer, lambda side: side.per_cpu_second(GET_KEY, times, SPREAD_KEYS), "/CPU-s")}


def write_rate(side: Side) -> float:
    times = scaled(40_000)
    if isinstance(side.asked, Kvorum):
        return side.per_cpu_second(SET_KEY, times, SPREAD_KEYS, "-c 12 -P 16")

    def put() -> None:
        addresses = ",".join(f"127.0.0.1:{server.port}" for server in side.servers)
        flags = f"etcd --addr {addresses} --mix set --conns 12 --pipeline 16 --keys {SPREAD_KEYS}"
        flags += f" --ops {times} --warm 0 --secs 600"
        if errors := json.loads(subprocess.check_output([*ON_CLIENT_CORES, str(KVLOAD), *flags.split()]))["errs"]:
            raise SystemExit(f"etcd has refused writes: {errors}")

    return times / side.cpu_secs_of(put)


def measure_strong_writes() -> Figures:
    with three_nodes() as own, running(*etcd_members()) as peer:
        own.fill(SET_KEY, SPREAD_KEYS)
        return {STRONG_SET: in_turns(own, peer, write_rate, "/CPU-s")}


def measure_large() -> Figures:
    """One round, for bytes do not depend on the load of the machine."""
    figures = {}
    for size, row in WRITTEN.items():
        with three_nodes("--memory", "128M") as side:
            count, before = scaled(120_000_000 // size), sum(server.written_bytes() for server in side.servers)
            side.per_cpu_second(f"SET key:{NUMBER} __data__", 2 * count, count, f"-c 4 -d {size} --sequential")
            side.expect(f"STRLEN key:{0:012}", size)
            figures[row] = Figure([(sum(server.written_bytes() for server in side.servers) - before) / (3 * 2 * count * size)])
    return figures


def measure_strings() -> Figures:
    """A round of SETs is longer than the time between two rewrites of Valkey's log."""
    keys = scaled(500_000)
    with running(node(0, "--bootstrap", *INTERVAL)) as own, running(Valkey("users-valkey", 3)) as peer:
        for side in (own, peer):
            side.fill(SET_KEY, keys)
        return {
            GET: in_turns(own, peer, lambda side: side.per_cpu_second(GET_KEY, 2 * keys, keys), "/CPU-s"),
            SET: in_turns(own, peer, lambda side: side.per_cpu_second(SET_KEY, 2 * keys, keys), "/CPU-s"),
        }


def measure_shards() -> Figures:
    """Both may use all cores."""
    nodes, keys = [node(count, "--bootstrap", *INTERVAL, "--shards", str(count)) for count in (4, 1)], scaled(100_000)
    with running(nodes[0], cores=()) as four, running(nodes[1], cores=()) as one:
        for side in (four, one):
            side.fill(SET_KEY, keys)
        return {SHARDS: in_turns(four, one, lambda side: side.per_cpu_second(SET_KEY, keys, keys, "-c 50"), "/CPU-s")}


@contextlib.contextmanager
def with_boards(other: Server) -> Iterator[tuple[Side, Side]]:
    with running(node(0, "--bootstrap", *INTERVAL, "--mode", "strong")) as own, running(other) as peer:
        for side in (own, peer):
            side.fill(f"ZADD board {NUMBER} key:{NUMBER}", MEMBERS)
            side.expect("ZCARD board", MEMBERS)
        yield own, peer


def top_after_changes(side: Side, key: str) -> tuple[float, float]:
    side.fill(f"ZADD {key} {NUMBER} key:{NUMBER}", 1_000)
    new = side.micros_of(f"ZREVRANGE {key} 0 99")
    side.per_cpu_second(f"ZADD {key} {OTHER_NUMBER}.{OTHER_NUMBER} key:{NUMBER}", scaled(150_000), 1_000)
    side.expect(f"ZCARD {key}", 1_000)
    return side.micros_of(f"ZREVRANGE {key} 0 99"), new


def measure_ranks() -> Figures:
    middle = MEMBERS // 2
    rank, count = f"ZRANK board key:{middle:012}", f"ZCOUNT board {middle // 2} ({middle // 2 + middle}"
    with with_boards(Valkey("users-valkey", 3)) as (own, peer):
        for side in (own, peer):
            side.expect(rank, middle)
            side.expect(count, middle)
        return {
            RANK: in_turns(own, peer, lambda side: side.micros_of(rank), " µs"),
            PAGE: in_turns(own, peer, lambda side: side.micros_of(f"ZREVRANGE board {middle} {middle + 9} WITHSCORES"), " µs"),
            COUNT: in_turns(own, peer, lambda side: side.micros_of(count), " µs"),
            CHANGED: Figure.of_ratios([top_after_changes(own, f"top{number}") for number in range(ROUNDS)], " µs"),
        }


def measure_scores() -> Figures:
    kvrocks, command = Kvrocks("users-kvrocks", 3, 2048), f"ZADD board {OTHER_NUMBER} key:{NUMBER}"
    kvrocks.options = {"workers": "1", "rocksdb.compression": "lz4"}
    with with_boards(kvrocks) as (own, peer):
        return {ZADD: in_turns(own, peer, lambda side: side.per_cpu_second(command, scaled(240_000), MEMBERS), "/CPU-s")}


GROUPS = [
    Group("users-programs", [LIMITER, WORKER, BULK], measure_programs, "valkey-server"),
    Group("users-reads", [STRONG_GET], measure_strong_reads, "valkey-server"),
    Group("users-writes", [STRONG_SET], measure_strong_writes, "etcd"),
    Group("users-large", list(WRITTEN.values()), measure_large),
    Group("users-strings", [GET, SET], measure_strings, "valkey-server"),
    Group("users-shards", [SHARDS], measure_shards),
    Group("users-ranks", [RANK, PAGE, COUNT, CHANGED], measure_ranks, "valkey-server"),
    Group("users-scores", [ZADD], measure_scores, "kvrocks"),
    copying.GROUP,
]
