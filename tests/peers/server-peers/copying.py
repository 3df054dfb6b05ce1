"""How long a new node takes to copy a database of 1 GB: over loopback, over a long wire, and as a replica of Valkey."""

from __future__ import annotations

import contextlib
import json
import random
import shutil
import time

from figure import Figure, Figures, Row, tell
from results import Group
from servers import Client, Kvorum, Server, Valkey, relay
from setting import ROUNDS, preloaded, scaled

NEAR = Row("a new node copies 1 GB: time / Valkey's full sync")
FAR = Row("a new node copies 1 GB: time with a round trip of 10 ms, divided by that without")

KEY_COUNT = scaled(1_000_000)
VALUE_BYTES = 1_000
BATCH_KEYS = 500
ROUND_TRIP_SECS = 0.010


def fill(server: Server) -> None:
    """Writes values that do not compress."""
    with contextlib.closing(Client(server.port)) as client:
        for first in range(0, KEY_COUNT, BATCH_KEYS):
            keys = [b"key:%012d" % number for number in range(first, min(first + BATCH_KEYS, KEY_COUNT))]
            client.write("MSET", *(word for key in keys for word in (key, random.randbytes(VALUE_BYTES))))
    server.settle()


def join_ms(filled: Kvorum, is_far: bool) -> float:
    """Starts a lone node on a copy of that folder. Returns the time from the start of a second one to the end of the move."""
    first = Kvorum("copy-first", 0, 256, [])
    first.folder = first.folder.with_name("copy-source")
    joiner = Kvorum("copy-joiner", 1, 256, ["--join", f"127.0.0.1:{first.peer_port}"])
    first.erase()
    shutil.copytree(filled.folder, first.folder)

    def has_moved() -> bool:
        time.sleep(0.05)
        status = json.loads(first.fetch("/status?brief=1"))
        return not status["moving"] and [node["keys"] for node in status["nodes"]] == [KEY_COUNT] * 2

    with contextlib.ExitStack() as stack:
        stack.callback(first.erase)
        if is_far:
            stack.enter_context(relay([first.peer_port, joiner.peer_port], ROUND_TRIP_SECS))
            for node, other in ((first, joiner), (joiner, first)):
                node.environment = {**preloaded("detour"), "DETOUR_PORTS": f",{other.peer_port},"}
        stack.enter_context(first.running())
        first.settle()
        begin = time.monotonic()
        stack.enter_context(joiner.running_once())
        first.wait_until("its partitions moved", has_moved)
        return (time.monotonic() - begin) * 1e3


def full_sync_ms(primary: Valkey) -> float:
    replica = Valkey("copy-replica", 3)
    with replica.running_once():
        begin = time.monotonic()
        replica.ask("REPLICAOF", "127.0.0.1", str(primary.port))
        replica.wait_until("its copy", lambda: replica.ask("DBSIZE") == f":{KEY_COUNT}")
        return (time.monotonic() - begin) * 1e3


def measure() -> Figures:
    filled, primary = Kvorum("copy-first", 0, 256, ["--bootstrap", "--mode", "redis"]), Valkey("copy-valkey", 2)
    with contextlib.ExitStack() as stack:
        stack.callback(filled.erase)
        filled.erase()
        with filled.running():
            fill(filled)
        stack.enter_context(primary.running_once())
        # By default it waits five seconds for further replicas.
        primary.ask("CONFIG", "SET", "repl-diskless-sync-delay", "0")
        fill(primary)
        rounds = []
        for _ in range(ROUNDS):
            rounds.append((join_ms(filled, False), join_ms(filled, True), full_sync_ms(primary)))
            tell("near {:.0f} ms, far {:.0f} ms, Valkey {:.0f} ms".format(*rounds[-1]))
    return {
        NEAR: Figure.of_ratios([(near, peer) for near, _, peer in rounds], " ms"),
        FAR: Figure.of_ratios([(far, near) for near, far, _ in rounds], " ms"),
    }


GROUP = Group("copy", [NEAR, FAR], measure, "valkey-server")
