"""Special loads of stock clients: strong writes against etcd, large values, shards, and large sorted sets."""

from __future__ import annotations

import contextlib
import json
import urllib.request
from collections.abc import Callable, Iterator

from elements import NUMBER, OTHER_NUMBER, VALUE
from figure import Figure, Figures, Row, tell
from results import Group
from servers import Kvorum, Kvrocks, Server, Valkey
from setting import KVLOAD, ROUNDS, peer_program, scaled
from sides import Side, kvorum_nodes, running

STRONG_SET = Row("three nodes: strong `SET`, pipeline 16, per CPU-second / etcd")
WRITTEN = {
    size: Row(f"three nodes: strong values of {words}, bytes written for each byte and copy")
    for size, words in ((100_000, "100 KB"), (1_000_000, "1 MB"))
}
GET = Row("one node: `GET`, pipeline 16, per CPU-second / Valkey")
SET = Row("one node: `SET`, pipeline 16, per CPU-second / Valkey")
SHARDS = Row("one node: `SET` with four shards, per CPU-second / with one")
RANK, PAGE, COUNT = (
    Row(f"one node: CPU time of {words} in the middle of a million members / Valkey")
    for words in ("a rank", "a page of ten", "a count")
)
CHANGED = Row("one node: CPU time of the top 100 of 1,000 after 150,000 changes / in a new set")
ZADD = Row("one node: `ZADD` among a million members, pipeline 16, per CPU-second / Kvrocks")

GET_KEY, SET_KEY = f"GET key:{NUMBER}", f"SET key:{NUMBER} {VALUE}"
MEMBERS, SPREAD_KEYS = scaled(1_000_000), scaled(20_000)
INTERVAL = ("--durability", "interval")
AVAILABLE = ("--mode", "available")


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


def node(place: int, *flags: str) -> Kvorum:
    return Kvorum(f"users-{place}", place, None, flags)


@contextlib.contextmanager
def three_nodes(*flags: str) -> Iterator[Side]:
    with kvorum_nodes(3, *flags) as side:
        side.database = 1
        yield side


def in_turns(own: Side, peer: Side, measure: Callable[[Side], float], unit: str) -> Figure:
    pairs = [(measure(own.in_round(number)), measure(peer.in_round(number))) for number in range(ROUNDS)]
    tell(", ".join(f"{one:,.0f} to {other:,.0f}{unit}" for one, other in pairs))
    return Figure.of_ratios(pairs, unit)


def write_rate(side: Side) -> float:
    times = scaled(40_000)
    if isinstance(side.asked, Kvorum):
        return side.per_cpu_second(SET_KEY, times, SPREAD_KEYS, "-c 12 -P 16")

    def put() -> None:
        addresses = ",".join(f"127.0.0.1:{server.port}" for server in side.servers)
        flags = f"etcd --addr {addresses} --mix set --conns 12 --pipeline 16 --keys {SPREAD_KEYS}"
        flags += f" --ops {times} --warm 0 --secs 600"
        if errors := json.loads(side.run_client(str(KVLOAD), *flags.split()))["errs"]:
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
    with running(node(0, "--bootstrap", *INTERVAL, *AVAILABLE)) as own, running(Valkey("users-valkey", 3)) as peer:
        for side in (own, peer):
            side.fill(SET_KEY, keys)
        return {
            GET: in_turns(own, peer, lambda side: side.per_cpu_second(GET_KEY, 2 * keys, keys), "/CPU-s"),
            SET: in_turns(own, peer, lambda side: side.per_cpu_second(SET_KEY, 2 * keys, keys), "/CPU-s"),
        }


def measure_shards() -> Figures:
    """Both may use all cores."""
    nodes = [node(count, "--bootstrap", *INTERVAL, *AVAILABLE, "--shards", str(count)) for count in (4, 1)]
    keys = scaled(100_000)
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


def micros_of(side: Side, command: str) -> float:
    """The CPU time of a request of one client."""
    return 1e6 / side.per_cpu_second(command, scaled(4_000), 1, "-c 1")


def top_after_changes(side: Side, key: str) -> tuple[float, float]:
    side.fill(f"ZADD {key} {NUMBER} key:{NUMBER}", 1_000)
    new = micros_of(side, f"ZREVRANGE {key} 0 99")
    side.per_cpu_second(f"ZADD {key} {OTHER_NUMBER}.{OTHER_NUMBER} key:{NUMBER}", scaled(150_000), 1_000)
    side.expect(f"ZCARD {key}", 1_000)
    return micros_of(side, f"ZREVRANGE {key} 0 99"), new


def measure_ranks() -> Figures:
    middle = MEMBERS // 2
    rank, count = f"ZRANK board key:{middle:012}", f"ZCOUNT board {middle // 2} ({middle // 2 + middle}"
    with with_boards(Valkey("users-valkey", 3)) as (own, peer):
        for side in (own, peer):
            side.expect(rank, middle)
            side.expect(count, middle)
        return {
            RANK: in_turns(own, peer, lambda side: micros_of(side, rank), " µs"),
            PAGE: in_turns(own, peer, lambda side: micros_of(side, f"ZREVRANGE board {middle} {middle + 9} WITHSCORES"), " µs"),
            COUNT: in_turns(own, peer, lambda side: micros_of(side, count), " µs"),
            CHANGED: Figure.of_ratios([top_after_changes(own, f"top{number}") for number in range(ROUNDS)], " µs"),
        }


def measure_scores() -> Figures:
    kvrocks, command = Kvrocks("users-kvrocks", 3, 2048), f"ZADD board {OTHER_NUMBER} key:{NUMBER}"
    kvrocks.options = {"workers": "1", "rocksdb.compression": "lz4"}
    with with_boards(kvrocks) as (own, peer):
        return {ZADD: in_turns(own, peer, lambda side: side.per_cpu_second(command, scaled(240_000), MEMBERS), "/CPU-s")}


GROUPS = [
    Group("etcd", [STRONG_SET], measure_strong_writes, "etcd"),
    Group("values", list(WRITTEN.values()), measure_large),
    Group("strings", [GET, SET], measure_strings, "valkey-server"),
    Group("shards", [SHARDS], measure_shards),
    Group("ranks", [RANK, PAGE, COUNT, CHANGED], measure_ranks, "valkey-server"),
    Group("scores", [ZADD], measure_scores, "kvrocks"),
]
