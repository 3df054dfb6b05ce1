#!/usr/bin/env python3
"""Counts the instructions that one node takes for a SET and a GET, with callgrind: instructions.py OLD_BINARY NEW_BINARY

The counts hardly depend on what else the machine does, so they show differences that are too small for timings. They
cover all threads of the server, but not the kernel. The profiles stay in results/ for callgrind_annotate.

Both binaries must be release builds. A debug build takes many minutes, and its counts say nothing about a release.
"""
import os
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
import peers  # noqa: E402

KEYS, OPS = 20_000, 40_000


class Counted(peers.Kvorum1Interval):
    # Under callgrind, how many commands count as slow would depend on the machine.
    name, node_options = "kvorum-counted", ["--memory", "256M", "--slowlog-log-slower-than=-1"]

    def __init__(self, binary, profile):
        super().__init__()
        self.bin, self.profile = os.path.abspath(binary), profile

    def spawn(self, argv):
        super().spawn(["valgrind", "--tool=callgrind", f"--callgrind-out-file={self.profile}", *argv])

    def tell(self, command):
        subprocess.run(["callgrind_control", command, str(self.pids()[0])], check=True, capture_output=True)


def count(binary, name):
    """Instructions per operation, by row."""
    server = Counted(binary, os.path.join(peers.RESULTS, f"callgrind.{name}"))
    counts = {}
    try:
        server.start()
        peers.fill(server, KEYS, 100)
        for dump, row in enumerate(peers.both(), 1):
            server.tell("--zero")
            done = peers.load(server, mix=row.mix, pipeline=row.pipeline, keys=KEYS, ops=OPS, warm=0, secs=600)
            server.tell("--dump")
            if done["errs"] or done["misses"]:
                raise SystemExit(f"{binary}, {row.name}: {done['misses']} keys missing, errors {done['errs']}")
            with open(f"{server.profile}.{dump}") as profile:
                counts[row.name] = int(re.search(r"^totals: (\d+)", profile.read(), re.M).group(1)) / done["ops"]
            print(f"{name}, {row.name}: {counts[row.name]:,.0f} instructions, {done['secs']:.0f} s", file=sys.stderr)
    finally:
        server.stop()
        shutil.rmtree(server.dir, ignore_errors=True)
    return counts


if __name__ == "__main__":
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    os.makedirs(peers.RESULTS, exist_ok=True)
    old, new = count(sys.argv[1], "old"), count(sys.argv[2], "new")
    print("| workload | old | new | new / old |\n|---|--:|--:|--:|")
    for row in old:
        print(f"| {row} | {old[row]:,.0f} | {new[row]:,.0f} | {new[row] / old[row]:.2f} |")
