"""A million keys that fit into memory: requests for each CPU-second, against Valkey."""

from __future__ import annotations

from figure import Figure, Figures, Row, tell
from loads import load
from servers import Kvorum, Server, Valkey
from setting import CLIENT_CORES, MIB, ROUNDS, SERVER_CORES, scaled

KEYS = scaled(1_000_000)

# Command, pipeline, requests in a round, rounds. Valkey rewrites its log about every 700,000 SETs. A round of SETs is
# longer than that, or the median would leave out the background work.
WORKLOADS = {
    Row("in memory: GETs at pipeline 1 / Valkey"): ("get", 1, 150_000, ROUNDS),
    Row("in memory: SETs at pipeline 1 / Valkey"): ("set", 1, 750_000, min(ROUNDS, 3)),
}
MEMORY = Row("memory of a million keys with 116 bytes each / Valkey")


def per_cpu_second(server: Server, mix: str, pipeline: int, requests: int) -> float:
    before = server.cpu_secs()
    done = load(server, mix, CLIENT_CORES, keys=KEYS, pipeline=pipeline, ops=scaled(requests))
    server.settle()
    rate = (done.requests - done.refused) / (server.cpu_secs() - before)
    tell(f"{server.name}, {mix.upper()} at pipeline {pipeline}: {rate:,.0f}/CPU-s, {done.rate:,.0f}/s")
    return rate


def against_valkey(own: Kvorum, workloads: dict[Row, tuple[str, int, int, int]]) -> Figures:
    peer = Valkey("resident-valkey", 1)
    own.cores = peer.cores = SERVER_CORES
    figures = {}
    with own.running_once(), peer.running_once():
        for server in (own, peer):
            load(server, "set", CLIENT_CORES, dist="seq", keys=KEYS, ops=KEYS, pipeline=16)
            server.settle()
        for row, (mix, pipeline, requests, rounds) in workloads.items():
            pairs = [
                (per_cpu_second(own, mix, pipeline, requests), per_cpu_second(peer, mix, pipeline, requests))
                for _ in range(rounds)
            ]
            figures[row] = Figure.of_ratios(pairs, "/CPU-s")
    return figures


def measure_memory() -> Figures:
    used = []
    for server in (Kvorum("resident-kvorum", 0, 2048), Valkey("resident-valkey", 1)):
        with server.running_once():
            empty = server.memory_bytes()
            load(server, "set", dist="seq", keys=KEYS, ops=KEYS, pipeline=16)
            server.settle()
            used.append(server.memory_bytes() - empty)
    return {MEMORY: Figure([used[0] / used[1]], *(f"{each / MIB:,.0f} MiB" for each in used))}


def measure() -> Figures:
    return against_valkey(Kvorum("resident-kvorum", 0, 2048), WORKLOADS)
