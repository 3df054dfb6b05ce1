#!/usr/bin/env python3
"""Measures Kvorum against its targets: what users run, beyond memory, in memory, strong, collections, and across zones.
../README.md has the method.

  targets.py page             measures what users run, and writes docs/bench.md and the README
  targets.py run [GROUP ...]  measures these groups, by default all other ones but kvrocks-fill, and keeps their figures
  targets.py table            prints the last figures of all groups, with what is wanted
  targets.py write            puts that table into RESULTS.md;
                              groups that were not measured in this checkout keep their rows

Groups: fill, start, evicted, slow, hot, memory, strong, import, backup, zones, kvrocks-fill, and collections. The last stands for
collections-kvrocks, -valkey, -sizes, -list, -wake and -idle, which also run alone. So do the parts of the page:
users-programs, -reads, -writes, -large, -strings, -shards, -ranks, -scores and -copy.

A missed target is no failure; a run that cannot prove its conditions is. ../README.md lists the environment variables.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Callable

import cold
import elements
import large
import moving
import resident
import strong
import users
import zones
from results import Group, measure_and_keep, page, table
from setting import KVLOAD, KVORUM, ROOT, RUN, SCALE, peer_program

BEGIN, END = "<!-- Written by targets.py. -->\n", "<!-- End of the targets. -->\n"

GROUPS = [
    Group("fill", large.FILL_ROWS, large.measure_fill),
    Group("kvrocks-fill", [large.KVROCKS_WRITTEN], large.measure_kvrocks_fill, "kvrocks", is_on_request=True),
    Group("start", large.START_ROWS, large.measure_starts),
    Group("evicted", [cold.EVICTED], cold.measure_evicted),
    Group("slow", cold.SLOW_ROWS, cold.measure_slow, "kvrocks"),
    Group("hot", [cold.HOT], cold.measure_hot),
    Group("memory", list(resident.WORKLOADS), resident.measure, "valkey-server"),
    Group("strong", strong.ROWS, strong.measure, "valkey-server"),
    Group("collections-kvrocks", list(elements.KVROCKS_ROWS.values()), elements.measure_kvrocks, "kvrocks"),
    Group("collections-valkey", list(elements.VALKEY_ROWS.values()), elements.measure_valkey, "valkey-server"),
    Group("collections-sizes", list(elements.SIZE_ROWS.values()), elements.measure_sizes),
    Group("collections-list", [elements.PEAK, elements.DISK_LEFT], elements.measure_long_list),
    Group("collections-wake", [elements.WAKE], elements.measure_wake),
    Group("collections-idle", [elements.IDLE], elements.measure_idle),
    Group("import", [moving.RATE, moving.MEMORY], moving.measure_import, "redis-server"),
    Group("backup", [moving.BACKUP], moving.measure_backup),
    Group("zones", list(zones.LAYOUTS), zones.measure),
]


def run(names: list[str]) -> None:
    if "collections" in names:
        names = [name for name in names if name != "collections"]
        names += [group.name for group in GROUPS if group.name.startswith("collections-")]
    if unknown := set(names) - {group.name for group in GROUPS + users.GROUPS}:
        raise SystemExit(f"no group is called {', '.join(sorted(unknown))}\n\n{__doc__}")
    groups = [group for group in GROUPS if group.name in names or not (names or group.is_on_request)]
    groups += [group for group in users.GROUPS if group.name in names]
    # Before the first group, which takes minutes.
    for program, remedy in ((KVORUM, "`make build`"), (KVLOAD, "`cargo build --release` in kvload")):
        if not program.is_file():
            raise SystemExit(f"{program} is missing: run {remedy}")
    for group in groups:
        if group.peer:
            peer_program(group.peer)
        if group.name.startswith(("collections-", "users-")):
            peer_program("valkey-benchmark")
    RUN.mkdir(parents=True, exist_ok=True)
    for group in groups:
        print(f"{group.name}:", file=sys.stderr)
        begin = time.monotonic()
        measure_and_keep(group)
        print(f"{group.name} took {time.monotonic() - begin:.0f} s", file=sys.stderr)
    print(table(groups))


def write(name: str, rewrite: Callable[[str], str]) -> None:
    """Replaces the text between the markers of a file."""
    if SCALE != 1:
        raise SystemExit("only figures of the full size are written: unset PEERS_SCALE")
    path = ROOT / name
    before, _, rest = path.read_text(encoding="utf-8").partition(BEGIN)
    written, end, after = rest.partition(END)
    if not end:
        raise SystemExit(f"{path} lacks its markers:\n{BEGIN}{END}")
    path.write_text(f"{before}{BEGIN}\n{rewrite(written)}\n\n{END}{after}", encoding="utf-8")
    subprocess.run([sys.executable, ROOT / "tests/peers/summary.py"], check=True)


def main(arguments: list[str]) -> None:
    # As an exception, so that the servers are stopped on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if arguments[:1] == ["run"]:
        run(arguments[1:])
    elif arguments == ["table"]:
        print(table(GROUPS))
    elif arguments == ["write"]:
        write("tests/peers/RESULTS.md", lambda written: table(GROUPS, written))
    elif arguments == ["page"]:
        run([group.name for group in users.GROUPS])
        write("docs/bench.md", lambda _: page(users.GROUPS))
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
