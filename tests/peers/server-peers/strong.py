"""Strong keyspaces: one node against Valkey, a script through three nodes against one, and the syncs of a transaction."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

import resident
from figure import Figure, Figures, Row, tell
from loads import load
from servers import Client, Kvorum
from setting import CLIENT_CORES, ROUNDS, SERVER_CORES, scaled

STRONG = ("--mode", "strong")
# As in `resident`. INCR is of one key.
WORKLOADS = {
    Row("strong: SETs at pipeline 16 / Valkey"): ("set", 16, 1_500_000, min(ROUNDS, 3)),
    Row("strong: INCRs at pipeline 16 / Valkey"): ("incr", 16, 1_500_000, min(ROUNDS, 3)),
    Row("strong: GETs at pipeline 16 / Valkey"): ("get", 16, 1_000_000, ROUNDS),
}
LIMITER = Row("strong: a limiter's script on one key through three nodes / through one")
REFUSED = Row("strong: calls of that script that were refused", digits=0)
SYNCS = Row("strong: syncs for 500 SETs in `MULTI` / in a pipeline")
ROWS = [*WORKLOADS, LIMITER, REFUSED, SYNCS]


@contextlib.contextmanager
def three_nodes() -> Iterator[list[Kvorum]]:
    first = Kvorum("strong-0", 0, 256, ["--bootstrap", *STRONG])
    nodes = [first, *(Kvorum(f"strong-{place}", place, 256, ["--join", f"127.0.0.1:{first.peer_port}"]) for place in (1, 2))]
    with contextlib.ExitStack() as stack:
        for node in nodes:
            node.cores = SERVER_CORES
            stack.enter_context(node.running_once())
        first.wait_for_copies(3)
        yield nodes


def limiter_rate(nodes: list[Kvorum], asked: list[Kvorum]) -> tuple[float, int]:
    """Calls for each CPU-second of all nodes, and how many were refused."""
    before = sum(node.cpu_secs() for node in nodes)
    addresses = ",".join(f"127.0.0.1:{node.port}" for node in asked)
    done = load(asked[0], "limit", CLIENT_CORES, may_refuse=True, addr=addresses, ops=scaled(30_000))
    rate = (done.requests - done.refused) / (sum(node.cpu_secs() for node in nodes) - before)
    tell(f"the limiter through {addresses}: {rate:,.0f}/CPU-s, {done.rate:,.0f}/s")
    return rate, done.refused


def syncs_for(nodes: list[Kvorum], is_transaction: bool) -> float:
    """Of all nodes, for 500 SETs that are sent at once."""

    def count() -> float:
        lines = (line for node in nodes for line in node.fetch("/metrics").decode().splitlines())
        return sum(float(line.split()[-1]) for line in lines if line.startswith("kvorum_wal_fsync_duration_seconds_count"))

    commands = [f"SET synced:{number} v" for number in range(500)]
    if is_transaction:
        commands = ["MULTI", *commands, "EXEC"]
    before = count()
    with contextlib.closing(Client(nodes[0].port)) as client:
        client.socket.sendall("".join(f"{command}\r\n" for command in commands).encode())
        # EXEC has a line for the array, and one for each SET.
        replies = [client.replies.readline() for _ in range(len(commands) + 500 * is_transaction)]
    if refused := [reply for reply in replies if reply.startswith(b"-")]:
        raise SystemExit(f"a SET was answered with {refused[0]!r}")
    time.sleep(0.2)
    return count() - before


def measure() -> Figures:
    figures = resident.against_valkey(Kvorum("strong-kvorum", 0, 2048, [*Kvorum.ALONE, *STRONG]), WORKLOADS)
    with three_nodes() as nodes:
        # Each node takes its turn as the only one, the proposer too.
        rounds = [(limiter_rate(nodes, nodes), limiter_rate(nodes, [node])) for node in nodes]
        figures[LIMITER] = Figure.of_ratios([(three[0], one[0]) for three, one in rounds], "/CPU-s")
        figures[REFUSED] = Figure([sum(three[1] + one[1] for three, one in rounds)])
        syncs_for(nodes, False)  # The first step of a journal also syncs a promise.
        figures[SYNCS] = Figure.of_ratios([(syncs_for(nodes, True), syncs_for(nodes, False)) for _ in range(ROUNDS)], " syncs")
    return figures
