#!/usr/bin/env python3
"""Measures the CPU time of FCALL, divided by that of EVALSHA of the same code.

usage: tests/peers/fcall_cost.py KVORUM VALKEY_BENCHMARK

It starts one node of `--mode redis`, and then three. The calls take turns in each round, and the figure is the median
of the rounds' ratios. The CPU time is that of all nodes.
"""

from __future__ import annotations

import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import permutations
from pathlib import Path

ROUNDS_OF_EACH_ORDER = 15
CALLS = 20_000
LARGE_BYTES = 200_000
# The name, the flags and the body of each call.
KINDS = [
    ("write", "", "return redis.call('INCRBY', KEYS[1], ARGV[1])"),
    ("read", "no-writes", "return redis.call('GET', KEYS[1])"),
]


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


@contextmanager
def cluster(binary: str, count: int) -> Iterator[tuple[int, list[int]]]:
    """Gives the port of the first node, and the process ids of all."""
    ports, pids = free_ports(3 * count), []
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        for index in range(count):
            listen, admin, peer = (f"127.0.0.1:{port}" for port in ports[3 * index:3 * index + 3])
            flags = ["--name", f"n{index}", "--data", f"{folder}/{index}", "--listen", listen, "--admin", admin, "--peer", peer]
            flags += ["--join", f"127.0.0.1:{ports[2]}"] if index else ["--bootstrap", "--mode", "redis"]
            node = stack.enter_context(subprocess.Popen([binary, "server", *flags], stderr=subprocess.DEVNULL))
            stack.callback(node.kill)
            pids.append(node.pid)
            while subprocess.run([binary, "health", "--admin", admin], capture_output=True, check=False).returncode:
                if node.poll() is not None:
                    sys.exit(f"a node has ended with status {node.returncode}")
                time.sleep(0.2)
        time.sleep(3)
        yield ports[0], pids


def ask(port: int, *words: str, last: str) -> str:
    command = ["redis-cli", "-e", "-p", str(port), "-x", *words]
    return subprocess.run(command, input=last, text=True, capture_output=True, check=True).stdout.strip()


def library(name: str, size: int) -> str:
    """Has a function for each kind of call, and further ones up to that size."""
    code = f"#!lua name={name}\n"
    for kind, flag, body in KINDS:
        flags = f"{{'{flag}'}}" if flag else "{}"
        callback = f"function(KEYS, ARGV) {body} end"
        code += f"redis.register_function{{function_name='{name}_{kind}', callback={callback}, flags={flags}}}\n"
    while len(code) < size:
        code += f"redis.register_function('{name}_{len(code)}', function(KEYS, ARGV) {KINDS[0][2]} + {len(code)} end)\n"
    return code


def cpu_seconds(pids: list[int]) -> float:
    stats = (stat for pid in pids for stat in Path(f"/proc/{pid}/task").glob("*/schedstat"))
    return sum(int(stat.read_text().split()[0]) for stat in stats) / 1e9


def cost(benchmark: str, port: int, pids: list[int], call: list[str]) -> float:
    """Returns the CPU time of one call, in microseconds."""
    before = cpu_seconds(pids)
    load = ["-p", str(port), "-n", str(CALLS), "-c", "1", "-P", "500", "-r", "10000"]
    subprocess.run([benchmark, *load, *call, "1", "key:__rand_int__", "1"], capture_output=True, check=True)
    return (cpu_seconds(pids) - before) / CALLS * 1e6


def main() -> None:
    binary, benchmark = sys.argv[1:]
    print("| nodes | call | EVALSHA | FCALL | FCALL, library of 200 KB |\n| --: | --- | --: | --: | --: |")
    for count in (1, 3):
        with cluster(binary, count) as (port, pids):
            for name, size in (("small", 0), ("large", LARGE_BYTES)):
                ask(port, "FUNCTION", "LOAD", last=library(name, size))
            for kind, flag, body in KINDS:
                sha = ask(port, "SCRIPT", "LOAD", last=f"#!lua flags={flag}\n{body}")
                calls = [["EVALSHA", sha], ["FCALL", f"small_{kind}"], ["FCALL", f"large_{kind}"]]
                # In a fixed order, periodic work such as a flush would always fall to the same call.
                orders = list(permutations(range(len(calls)))) * ROUNDS_OF_EACH_ORDER
                rounds = [{at: cost(benchmark, port, pids, calls[at]) for at in order} for order in orders]
                script = statistics.median(costs[0] for costs in rounds)
                small, large = (statistics.median(costs[at] / costs[0] for costs in rounds) for at in (1, 2))
                print(f"| {count} | {kind} | {script:.1f} µs | {small:.2f} | {large:.2f} |", flush=True)


if __name__ == "__main__":
    main()
