"""Collections: large collections against small ones, a long list, and blocked clients.

The load comes from valkey-benchmark, which takes any command and fails at the first error reply. It does not tell a nil
from an element, so the size of the collection is checked around each load.
"""

from __future__ import annotations

import contextlib
import itertools
import resource
import selectors
import subprocess
import time
from collections.abc import Iterator
from statistics import mean, median

from figure import Figure, Figures, Row, tell
from servers import Client, Kvorum, Server
from setting import CLIENT_CORES, MIB, ROUND_SECS, ROUNDS, SERVER_CORES, peer_program, scaled
from strong import STRONG, three_nodes

SIZE_ROWS = {
    kind: Row(f"collections: CPU time of {words} at a million elements / at a thousand")
    for kind, words in (("list", "a push and a pop"), ("zset", "a `ZADD` and a `ZPOPMIN`"), ("hash", "an `HSET`"))
}
PEAK = Row("a list of 10 million is filled and emptied with `--memory 128M`: peak memory", unit=" MiB", digits=0)
DISK_LEFT = Row("that list: disk a minute after it is empty / when it is full", unit=" %", digits=1)
WAKE = Row("from a push to the blocked client of another node / two strong SETs in a row")
IDLE = Row("1,000 blocked clients while nothing comes: share of a core", unit=" %", digits=1)

PIPELINE = 16
MEMORY_MIB = 2048
LOAD_ROUNDS = min(ROUNDS, 3)
# valkey-benchmark puts a number of 12 digits in place of each. All `__rand_1st__` of a command get the same one.
NUMBER, OTHER_NUMBER = "__rand_1st__", "__rand_int__"
NUMBERS_MAX = 1_000_000_000
# 100 bytes. Its own `__data__` is always the same, so it would compress to nothing.
VALUE = f"{OTHER_NUMBER}xxxx" * 6 + "xxxx"
SIZE_COMMANDS = {"hash": "HLEN", "list": "LLEN", "zset": "ZCARD"}
# Enough for a node to take in a blocking command and find its list empty.
BLOCK_SECS = 0.01


def pipelines(count: int) -> int:
    """The scaled count, rounded up to whole pipelines: valkey-benchmark sends no partial one."""
    return -(-scaled(count) // PIPELINE) * PIPELINE


def send(server: Server, command: str, times: int, numbers: int = NUMBERS_MAX, is_in_order: bool = False) -> None:
    """By 50 connections. `command` may be several, with ` ; ` between them. Its numbers are below `numbers`."""
    length = command.count(" ; ") + 1
    flags = ["-h", "127.0.0.1", "-p", server.port, "-c", 50, "-P", PIPELINE // length, "-n", times * length, "-r", numbers]
    program = ["taskset", "-c", ",".join(map(str, CLIENT_CORES)), peer_program("valkey-benchmark"), "--csv", *map(str, flags)]
    done = subprocess.run([*program, *["--sequential"] * is_in_order, "--", *command.split()], capture_output=True, text=True)
    if done.returncode:
        raise SystemExit(f"{server.name}, {command.split()[0]}: status {done.returncode}, {done.stderr.strip()}")


def cpu_secs_for(server: Server, command: str, times: int, numbers: int = NUMBERS_MAX, is_in_order: bool = False) -> float:
    """For each time that it is sent, with the background work that follows."""
    before = server.cpu_secs()
    send(server, command, times, numbers, is_in_order)
    server.settle()
    return (server.cpu_secs() - before) / times


def expect_size(server: Server, key: str, count: int) -> None:
    """A key begins with its type."""
    reply = server.ask(SIZE_COMMANDS[key.partition(":")[0]], key)
    if reply != f":{count}":
        raise SystemExit(f"{server.name}: the size of {key} is {reply}, and should be {count}")


def expect_reply(client: Client, *lines: str) -> None:
    for line in lines:
        if (found := client.replies.readline().decode().strip()) != line:
            raise SystemExit(f"a reply has {found!r} in place of {line!r}")


def fill(server: Server, key: str, count: int) -> None:
    """Fields, members and scores are the numbers below `count`."""
    command = {
        "hash": f"HSET {key} key:{NUMBER} {VALUE}",
        "list": f"LPUSH {key} {VALUE}",
        "zset": f"ZADD {key} {NUMBER} key:{NUMBER}",
    }[key.partition(":")[0]]
    send(server, command, count, count, is_in_order=True)
    expect_size(server, key, count)


def one_node(name: str, memory_mib: int = MEMORY_MIB) -> Kvorum:
    node = Kvorum(f"collections-{name}", 0, memory_mib, [*Kvorum.ALONE, *STRONG])
    node.cores = SERVER_CORES
    return node


def nanos_at(server: Server, key: str, count: int, turn: int) -> float:
    """CPU time of a change that leaves the collection with its `count` elements."""
    kind = key.partition(":")[0]
    command, numbers = {
        "list": (f"LPUSH {key} {VALUE} ; RPOP {key}", NUMBERS_MAX),
        # As in a queue of delayed jobs: each member is new, and the scores rise.
        "zset": (f"ZADD {key} {turn + 1}{NUMBER} {turn:03}:{NUMBER} ; ZPOPMIN {key}", NUMBERS_MAX),
        "hash": (f"HSET {key} key:{NUMBER} {VALUE}", count),
    }[kind]
    nanos = 1e9 * cpu_secs_for(server, command, pipelines(64_000), numbers, is_in_order=kind == "zset")
    expect_size(server, key, count)
    tell(f"{key}: {nanos:,.0f} ns")
    return nanos


def measure_sizes() -> Figures:
    node = one_node("sizes")
    figures = {}
    with node.running_once():
        for kind, row in SIZE_ROWS.items():
            large, small = (f"{kind}:large", pipelines(1_000_000)), (f"{kind}:small", 1000 // PIPELINE * PIPELINE)
            fill(node, *large)
            fill(node, *small)
            node.settle()
            pairs = [(nanos_at(node, *large, turn), nanos_at(node, *small, turn)) for turn in range(LOAD_ROUNDS)]
            figures[row] = Figure.of_ratios(pairs, " ns")
    return figures


def measure_long_list() -> Figures:
    node = one_node("list", 128)
    batch, commands = 10, pipelines(1_000_000)
    with node.running_once():
        send(node, "LPUSH list" + f" {VALUE}" * batch, commands)
        expect_size(node, "list", batch * commands)
        node.settle()
        full = node.disk_bytes()
        tell(f"full: {full / MIB:,.0f} MiB of disk, at most {node.peak_memory_bytes() / MIB:.0f} MiB of memory")
        send(node, f"RPOP list {batch}", commands)
        expect_size(node, "list", 0)
        tell(f"empty: {node.disk_bytes() / MIB:,.0f} MiB of disk; waiting")
        time.sleep(scaled(60))
        left, peak = node.disk_bytes(), node.peak_memory_bytes()
    return {
        PEAK: Figure([peak / MIB]),
        DISK_LEFT: Figure([100 * left / full], f"{left / MIB:,.1f} MiB", f"{full / MIB:,.0f} MiB"),
    }


@contextlib.contextmanager
def clients_of(servers: list[Kvorum]) -> Iterator[list[Client]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(contextlib.closing(Client(server.port))) for server in servers]


def expect_job(waiter: Client, key: str) -> None:
    expect_reply(waiter, "*2", f"${len(key)}", key, "$3", "job")


def wake_micros(pusher: Client, waiter: Client) -> float:
    waiter.send("BRPOP", "{jobs}", "10")
    time.sleep(BLOCK_SECS)
    begin = time.perf_counter()
    pusher.send("LPUSH", "{jobs}", "job")
    expect_job(waiter, "{jobs}")
    micros = 1e6 * (time.perf_counter() - begin)
    expect_reply(pusher, ":1")
    return micros


def two_sets_micros(client: Client) -> float:
    # The same pause and the same slot as for a push.
    time.sleep(BLOCK_SECS)
    begin = time.perf_counter()
    for _ in range(2):
        client.send("SET", "{jobs}:string", "job")
        expect_reply(client, "+OK")
    return 1e6 * (time.perf_counter() - begin)


def measure_wake() -> Figures:
    def of_round(clients: list[Client], samples: int) -> tuple[float, float]:
        """The mean over all pairs of nodes, for the times depend on which of them is the proposer."""
        wakes, sets = [], []
        for pusher, waiter in itertools.permutations(clients, 2):
            times = [(wake_micros(pusher, waiter), two_sets_micros(pusher)) for _ in range(samples)]
            wakes.append(median(wake for wake, _ in times))
            sets.append(median(both for _, both in times))
        tell(f"by pair of nodes, µs: {', '.join(f'{wake:,.0f} / {both:,.0f}' for wake, both in zip(wakes, sets))}")
        return mean(wakes), mean(sets)

    with three_nodes() as nodes, clients_of(nodes) as clients:
        for client in clients:
            two_sets_micros(client)  # The first step of a journal also syncs a promise.
        return {WAKE: Figure.of_ratios([of_round(clients, scaled(15)) for _ in range(ROUNDS)], " µs")}


def measure_idle() -> Figures:
    def percent_of_core() -> float:
        before, begin = node.cpu_secs(), time.monotonic()
        time.sleep(ROUND_SECS)
        return 100 * (node.cpu_secs() - before) / (time.monotonic() - begin)

    # The usual limit is 1,024 open files.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    node = one_node("idle")
    keys = [f"jobs:{number}" for number in range(scaled(1000))]
    with node.running_once(), clients_of([node] * len(keys)) as waiters, selectors.DefaultSelector() as answered:
        node.settle()
        without = percent_of_core()
        for waiter, key in zip(waiters, keys):
            waiter.send("BRPOP", key, "0")
            answered.register(waiter.socket, selectors.EVENT_READ, waiter)
        time.sleep(1)
        rounds = [percent_of_core() for _ in range(LOAD_ROUNDS)]
        for ready, _ in answered.select(0):
            raise SystemExit(f"a client did not stay blocked: it got {ready.data.replies.readline()!r}")
        for waiter, key in zip(waiters, keys):
            if (reply := node.ask("LPUSH", key, "job")) != ":1":
                raise SystemExit(f"{node.name} answered LPUSH with {reply}")
            expect_job(waiter, key)
    return {IDLE: Figure(rounds, f"{without:.1f} % before they block")}
