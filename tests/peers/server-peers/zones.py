"""Clusters whose zones are 30 ms apart, there and back: how many requests cross more often than they must.

Clients talk to the first node. The time of a request tells its round trips, so a stall of 30 ms counts as one too.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from figure import Figure, Figures, Row, tell
from servers import Client, Kvorum, relay
from setting import KVORUM, preloaded, scaled

ROUND_TRIP_SECS = 0.030
CLIENT_COUNT = 8
KEYS_EACH = max(10, scaled(50))
# Few requests are in flight, so that none waits for a core.
PAUSE_SECS = 0.01


@dataclass(frozen=True)
class Layout:
    # A letter for each node.
    zones: str
    # R and W. N is 3.
    quorum: int
    # Whether nodes are told their zones. If not, only the measured time shows who is near.
    is_named: bool
    # 0 if the first node's zone has a quorum of each key's owners, else 1.
    round_trips_min: int


def share_row(words: str) -> Row:
    return Row(f"avoidable round trips: {words}", unit=" %", digits=1)


LAYOUTS = {
    share_row("3 nodes in 3 zones"): Layout("abc", quorum=2, is_named=False, round_trips_min=1),
    share_row("6 nodes in 3 zones"): Layout("aabbcc", quorum=2, is_named=True, round_trips_min=1),
    share_row("6 nodes in 3 zones, R=1 W=1"): Layout("aabbcc", quorum=1, is_named=True, round_trips_min=0),
    share_row("2 nodes near, 1 far"): Layout("aab", quorum=2, is_named=False, round_trips_min=0),
}


@contextlib.contextmanager
def cluster(layout: Layout) -> Iterator[Kvorum]:
    """Yields the first node, once all partitions are in their places."""
    quorums = ["--r", str(layout.quorum), "--w", str(layout.quorum)]
    first = Kvorum("zones-0", 0, 64, ["--bootstrap", "--durability", "interval", "--partitions", "64", *quorums])
    join = ["--join", f"127.0.0.1:{first.peer_port}"]
    nodes = [first, *(Kvorum(f"zones-{place}", place, 64, join) for place in range(1, len(layout.zones)))]
    detour = preloaded("detour")

    def is_still() -> bool:
        time.sleep(0.1)
        status = json.loads(first.fetch("/status"))
        owners = [partition["owners"] for partition in status["partitions"]]
        return not status["moving"] and all(len(each) == 3 for each in owners) and len(set().union(*owners)) == len(nodes)

    with contextlib.ExitStack() as stack:
        stack.enter_context(relay([node.peer_port for node in nodes], ROUND_TRIP_SECS))
        for node, zone in zip(nodes, layout.zones):
            far = "".join(f"{other.peer_port}," for other, its in zip(nodes, layout.zones) if its != zone)
            node.environment = {**detour, "DETOUR_PORTS": f",{far}"}
            stack.enter_context(node.running_once())
        first.wait_until("its partitions moved", is_still)
        for node, zone in zip(nodes, layout.zones if layout.is_named else ""):
            admin = f"--admin=http://127.0.0.1:{first.admin_port}"
            told = subprocess.run([KVORUM, "node", "zone", node.name, zone, "--yes", admin], capture_output=True, text=True)
            if told.returncode:
                raise SystemExit(f"{node.name} did not get its zone: {told.stderr}")
            first.wait_until("its partitions moved", is_still)
        yield first


def timed_requests(port: int, prefix: str, key_count: int) -> list[tuple[str, float]]:
    """The command and the seconds of each request: keys are created, overwritten and read."""
    times = []
    with contextlib.closing(Client(port)) as client:
        for command, *value in (("SET", "a" * 100), ("SET", "b" * 100), ("GET",)):
            for key in range(key_count):
                time.sleep(PAUSE_SECS)
                begin = time.monotonic()
                reply = client.ask(command, f"{prefix}:{key}", *value)
                times.append((command, time.monotonic() - begin))
                if reply.startswith("-"):
                    raise SystemExit(f"a healthy cluster answered {command} with {reply}")
    return times


def measure_layout(layout: Layout) -> Figure:
    with cluster(layout) as first, ThreadPoolExecutor(CLIENT_COUNT) as pool:

        def from_all_clients(prefix: str, key_count: int) -> list[tuple[str, float]]:
            clients = [pool.submit(timed_requests, first.port, f"{prefix}{each}", key_count) for each in range(CLIENT_COUNT)]
            return [request for client in clients for request in client.result()]

        # Opens connections, and lets the nodes time each other.
        from_all_clients("warm", 10)
        times = from_all_clients("key", KEYS_EACH)
    shares = {}
    for command in ("GET", "SET"):
        trips = [int(secs / ROUND_TRIP_SECS) for name, secs in times if name == command]
        if min(trips) < layout.round_trips_min:
            raise SystemExit(f"a {command} was faster than the relay allows: nodes must connect through libc")
        shares[command] = 100 * sum(count > layout.round_trips_min for count in trips) / len(trips)
    words = ", ".join(f"{command} {share:.1f} %" for command, share in shares.items())
    tell(f"{layout}: {words}")
    return Figure([max(shares.values())], words)


def measure() -> Figures:
    return {row: measure_layout(layout) for row, layout in LAYOUTS.items()}
