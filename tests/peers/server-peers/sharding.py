#!/usr/bin/env python3
"""Measures one database on five nodes, shards it, and measures it again. Prints the table of docs/operate/shard.md."""

from __future__ import annotations

import random
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from statistics import median

from clusters import wait_until_still
from figure import tell
from servers import Kvorum
from setting import KVORUM, scaled
from sides import Side, running

NODE_COUNT, ROUND_COUNT = 5, 3
# With the default time, a stall of the machine that all these processes share would fail the run.
FLAGS = ("--memory", "256M", "--request-time", "10000")
VALUE_COUNT, VALUE_BYTES, BATCH_COUNT = scaled(100_000), 1_000, 500
KEY_COUNT = scaled(50_000)
# valkey-benchmark puts the same random number at each place of a command that has this word.
NUMBER = "__rand_1st__"
SCRIPT = "EVAL return(redis.call('INCR',KEYS[1])+redis.call('INCR',KEYS[2])) 2"
WRITE = f"SET key:{NUMBER} abc"


@dataclass(frozen=True)
class Load:
    title: str
    command: str
    # Of each node, in each round.
    request_count: int

    def cpu_micros(self, side: Side) -> float:
        """Sends the command to all nodes at once, and returns their CPU time for one request."""
        count = scaled(self.request_count)

        def send_to_all() -> None:
            with ThreadPoolExecutor(NODE_COUNT) as pool:
                sides = [Side([server]) for server in side.servers]
                list(pool.map(lambda one: one.send(self.command, count, KEY_COUNT, "-c 10 -P 16"), sides))

        return side.cpu_secs_of(send_to_all) * 1e6 / (count * NODE_COUNT)


LOADS = (
    Load("`SET`", WRITE, 16_000),
    Load("`GET`", f"GET key:{NUMBER}", 32_000),
    Load("script, always with the same tag", f"{SCRIPT} {{jobs}}:{NUMBER} {{jobs}}:count", 8_000),
    Load("script, each time with another tag", f"{SCRIPT} {{{NUMBER}}}:a {{{NUMBER}}}:b", 1_600),
)


def fill(side: Side) -> None:
    """Sends no `MSET`, because the check before the sharding would find it."""
    with side.client() as client:
        for first in range(0, VALUE_COUNT, BATCH_COUNT):
            numbers = range(first, min(first + BATCH_COUNT, VALUE_COUNT))
            for number in numbers:
                client.send("SET", f"value:{number}", random.randbytes(VALUE_BYTES))
            for _ in numbers:
                client.read_value()
    side.fill(WRITE, KEY_COUNT)
    # A GET that misses is cheap, and would flatter both columns.
    side.expect(f"EXISTS key:{KEY_COUNT - 1:012}", 1)


def cpu_cells(side: Side) -> list[str]:
    rounds = []
    for _ in range(ROUND_COUNT):
        rounds.append([load.cpu_micros(side) for load in LOADS])
        tell(", ".join(f"{micros:.1f} µs" for micros in rounds[-1]))
    return [f"{median(column):.1f} µs" for column in zip(*rounds)]


def fullest_cell(nodes: list[Kvorum]) -> str:
    line = re.compile(rb'^kvorum_database_bytes\{database="0"\} (\d+)$', re.MULTILINE)
    sizes = [int(size) for node in nodes for size in line.findall(node.fetch("/metrics"))]
    return f"{max(sizes) / 1e6:.0f} MB"


def main() -> None:
    nodes = [Kvorum(f"sharding-{place}", place, None, FLAGS) for place in range(NODE_COUNT)]
    nodes[0].flags += ["--bootstrap", "--mode", "redis"]
    for node in nodes[1:]:
        node.flags += ["--join", f"127.0.0.1:{nodes[0].peer_port}"]
    with running(*nodes, cores=()) as side:
        wait_until_still(nodes)
        fill(side)
        # The loads add keys, so both sizes are taken between them.
        single_cpu, single_size = cpu_cells(side), fullest_cell(nodes)
        admin = f"http://127.0.0.1:{nodes[0].admin_port}"
        side.run_client(str(KVORUM), "keyspace", "shard", "0", "--yes", "--admin", admin)
        nodes[0].settle(*nodes[1:])
        sharded_size, sharded_cpu = fullest_cell(nodes), cpu_cells(side)
    titles = ["data on the fullest node", *(f"CPU time of a {load.title}" for load in LOADS)]
    print("| | single | sharded |\n| --- | --: | --: |")
    for cells in zip(titles, [single_size, *single_cpu], [sharded_size, *sharded_cpu]):
        print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
