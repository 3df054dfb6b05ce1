"""Requests to the large stores that must wait for a disk: the real one, or the slow one of slowdisk.c."""

from __future__ import annotations

import contextlib
import mmap
import os
import random
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from figure import Figure, Figures, Row, tell
from large import KEYS, evict, filled_kvorum, filled_kvrocks
from loads import load
from servers import Client, Kvorum, Server
from setting import KVORUM, ROUND_SECS, ROUNDS, RUN, SCALE, preloaded, scaled
from sides import Side

PAGE_BYTES = 4096
EVICT_EVERY_SECS = 0.2
# A cold GET reads a page or two; a few find theirs in a cache. In a smaller store more of them do.
GET_BYTES_MIN = 0.75 * PAGE_BYTES * min(SCALE, 1)
DISK_MICROS = 500

EVICTED = Row("evicted files: GETs at pipeline 16 / the device's reads with one in flight")
SLOW = {
    "get": Row("disk of 500 µs: GETs / Kvrocks"),
    "set": Row("disk of 500 µs: SETs / Kvrocks"),
}
PROOF = Row("disk of 500 µs: cold GETs of one connection, the faster server", unit="/s", digits=0)
SLOW_ROWS = [*SLOW.values(), PROOF]
HOT = Row("disk of 500 µs: p99 of a hot key beside a reader of cold keys / without it")
RANGES = Row("disk of 500 µs, `--mode redis`: `LRANGE` of three cold elements / cold `GET`")


def device_rate(tables: list[Path]) -> float:
    """Random pages a second from these files, one at a time and past the page cache."""
    with contextlib.ExitStack() as stack:
        # O_DIRECT needs an aligned buffer.
        page = stack.enter_context(mmap.mmap(-1, PAGE_BYTES))
        places: list[tuple[int, int]] = []
        for path in tables:
            descriptor = os.open(path, os.O_RDONLY | os.O_DIRECT)
            stack.callback(os.close, descriptor)
            places += ((descriptor, offset) for offset in range(0, path.stat().st_size, PAGE_BYTES))
        random.shuffle(places)
        count, begin = 0, time.monotonic()
        while (secs := time.monotonic() - begin) < ROUND_SECS / 2:
            descriptor, offset = places[count % len(places)]
            os.preadv(descriptor, [page], offset)
            count += 1
        return count / secs


def evicted_rate(server: Server) -> float:
    tables = server.tables()
    evict(tables)
    before = server.device_read_bytes()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(load, server, "get", keys=KEYS, pipeline=16, secs=ROUND_SECS)
        while wait([running], EVICT_EVERY_SECS).not_done:
            evict(tables)
    gets = running.result()
    bytes_each = (server.device_read_bytes() - before) / gets.requests
    tell(f"{gets.rate:,.0f} GETs/s, each with {bytes_each:,.0f} bytes from the device")
    if bytes_each < GET_BYTES_MIN:
        raise SystemExit(f"the tables were not evicted: a GET read only {bytes_each:.0f} bytes from the device. See PEERS_RUN")
    return gets.rate


def measure_evicted() -> Figures:
    server = filled_kvorum()
    with server.running():
        # Loads filters and indexes.
        load(server, "get", keys=KEYS, ops=scaled(30_000), pipeline=16)
        server.settle()
        pairs = [(evicted_rate(server), device_rate(server.tables())) for _ in range(ROUNDS)]
    return {EVICTED: Figure.of_ratios(pairs, "/s")}


def prove_slow(server: Server) -> float:
    """Cold GETs a second of one connection. It comes before the warm-up, while the server's caches are empty."""
    count = max(50, scaled(1000))
    # The first reads of a table also fetch its index, and would be slow on any disk.
    load(server, "get", keys=KEYS, conns=1, ops=count)
    gets = load(server, "get", keys=KEYS, conns=1, ops=count)
    tell(f"{server.name}, one connection: {gets.rate:,.0f} cold GETs/s, median {gets.p50_micros} µs")
    if gets.rate > 1e6 / DISK_MICROS or gets.p50_micros < DISK_MICROS:
        raise SystemExit(f"{server.name} reads past the slow disk: it must be linked dynamically, and read through libc")
    return gets.rate


@contextlib.contextmanager
def on_slow_disk(server: Server, prove: Callable[[Server], float] = prove_slow) -> Iterator[float]:
    """Runs the server, and yields the figure that proves its disk slow. Only its start has the fast one."""
    switch = RUN / f"{server.name}.switch"
    switch.write_bytes(b"\0")
    server.environment = {**preloaded("slowdisk"), "SLOWDISK_SWITCH": str(switch), "SLOWDISK_MICROS": str(DISK_MICROS)}
    with server.running():
        server.settle()
        # Into the page cache, so that the real disk adds nothing to the delay.
        for path in server.tables():
            path.read_bytes()
        # In place: the server has mapped the file.
        with switch.open("r+b") as file:
            file.write(b"\1")
        yield prove(server)


def measure_slow() -> Figures:
    own, peer = filled_kvorum(), filled_kvrocks()

    def rate(server: Server, mix: str) -> float:
        done = load(server, mix, keys=KEYS, secs=ROUND_SECS)
        tell(f"{server.name}: {done.rate:,.0f} {mix.upper()}s/s")
        server.settle()
        return done.rate

    with on_slow_disk(own) as own_proof, on_slow_disk(peer) as peer_proof:
        figures = {PROOF: Figure([max(own_proof, peer_proof)], f"{own_proof:,.0f}/s", f"{peer_proof:,.0f}/s")}
        for server in (own, peer):
            load(server, "get", keys=KEYS, secs=ROUND_SECS)
        for mix, row in SLOW.items():
            figures[row] = Figure.of_ratios([(rate(own, mix), rate(peer, mix)) for _ in range(ROUNDS)], "/s")
    return figures


def measure_hot() -> Figures:
    """One client reads one key 500 times a second. The other asks for 50 cold keys at once, ten times a second."""
    server = filled_kvorum()

    def hot_p99() -> float:
        return load(server, "get", keys=1, conns=1, rate=500, sleep=1, secs=ROUND_SECS).p99_micros

    pairs = []
    with on_slow_disk(server), ThreadPoolExecutor() as pool:
        load(server, "get", keys=KEYS, secs=ROUND_SECS)
        hot_p99()
        for _ in range(ROUNDS):
            reader = pool.submit(load, server, "get", keys=KEYS, conns=1, pipeline=50, rate=500, sleep=1, secs=ROUND_SECS)
            beside = hot_p99()
            reader.result()
            pairs.append((beside, hot_p99()))
            tell(f"p99 of the hot key: {beside} µs beside the reader, {pairs[-1][1]} µs without it")
    return {HOT: Figure.of_ratios(pairs, " µs")}


def measure_ranges() -> Figures:
    """32 clients read strings and lists that outgrow the memory several times."""
    server, string_count, list_count = Kvorum("cold-ranges", 0, 16, ["--bootstrap", "--mode", "redis"]), 60_000, 12_000

    def rate(command: str, key_count: int, clients: int = 32) -> float:
        return Side([server]).send(command, 300 * clients, key_count, f"-c {clients}")

    def prove(_: Server) -> float:
        if (gets := rate("GET key:__rand_int__", string_count, 1)) > 1e6 / DISK_MICROS:
            raise SystemExit(f"{server.name} reads past the slow disk: one connection gets {gets:,.0f} GETs/s")
        return gets

    server.erase()
    with server.running(), contextlib.closing(Client(server.port)) as client:
        for first in range(0, string_count, 100):
            client.write("MSET", *(it for key in range(first, first + 100) for it in (f"key:{key:012}", random.randbytes(1000))))
        for key in range(list_count):
            client.write("RPUSH", f"list:{key:012}", *(random.randbytes(500) for _ in range(10)))
        subprocess.run([KVORUM, "compact", "--admin", f"127.0.0.1:{server.admin_port}"], check=True, capture_output=True)
    with on_slow_disk(server, prove):
        loads = (("LRANGE list:__rand_int__ 0 2", list_count), ("GET key:__rand_int__", string_count))
        pairs = [(rate(*loads[0]), rate(*loads[1])) for _ in range(ROUNDS)]
    server.erase()
    return {RANGES: Figure.of_ratios(pairs, "/s")}
