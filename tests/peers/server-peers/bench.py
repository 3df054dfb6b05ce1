#!/usr/bin/env python3
"""Measures the server beside its peers. README.md has the method and the environment variables.

  bench.py page             measures what a stranger would, and writes docs/reference/benchmarks.md, its chart and the README
  bench.py run [GROUP ...]  measures these special loads, by default all but kvrocks-fill, and keeps their figures
  bench.py write            puts the last figures into RESULTS.md; groups that were not measured here keep their rows
  bench.py engines          runs ../lsm-peers, and puts its table into RESULTS.md

A run that cannot prove its conditions fails.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Callable

import cold
import copying
import elements
import large
import moving
import page
import resident
import stock
import strong
import users
import zones
from results import Group, circumstances, measure_and_keep, table
from setting import KVLOAD, KVORUM, ROOT, RUN, SCALE, peer_program

END = "<!-- End of the written part. -->\n"
ENGINE_FLAGS = "--engines rocksdb,fjall,kvorum --groups random,sync --keys 1000000 --reads 200000 --cap-secs 2 --rounds 3"

GROUPS = [
    Group("fill", large.FILL_ROWS, large.measure_fill),
    Group("kvrocks-fill", [large.KVROCKS_WRITTEN], large.measure_kvrocks_fill, "kvrocks", is_on_request=True),
    Group("start", large.START_ROWS, large.measure_starts),
    Group("evicted", [cold.EVICTED], cold.measure_evicted),
    Group("slow", cold.SLOW_ROWS, cold.measure_slow, "kvrocks"),
    Group("hot", [cold.HOT], cold.measure_hot),
    Group("ranges", [cold.RANGES], cold.measure_ranges),
    Group("memory", list(resident.WORKLOADS), resident.measure, "valkey-server"),
    Group("footprint", [resident.MEMORY], resident.measure_memory, "valkey-server"),
    Group("strong", strong.ROWS, strong.measure, "valkey-server"),
    *users.GROUPS,
    Group("collections-sizes", list(elements.SIZE_ROWS.values()), elements.measure_sizes),
    Group("collections-list", [elements.PEAK, elements.DISK_LEFT], elements.measure_long_list),
    Group("collections-wake", [elements.WAKE], elements.measure_wake),
    Group("collections-idle", [elements.IDLE], elements.measure_idle),
    copying.GROUP,
    Group("import", [moving.RATE, moving.MEMORY], moving.measure_import, "redis-server"),
    Group("backup", [moving.BACKUP], moving.measure_backup),
    Group("zones", list(zones.LAYOUTS), zones.measure),
]


def prepare(*peers: str) -> None:
    """Looks for all programs before the first load, which takes minutes."""
    for program, remedy in ((KVORUM, "`make build`"), (KVLOAD, "`cargo build --release` in kvload")):
        if not program.is_file():
            raise SystemExit(f"{program} is missing: run {remedy}")
    for peer in filter(None, ("valkey-benchmark", *peers)):
        peer_program(peer)
    RUN.mkdir(parents=True, exist_ok=True)


def run(names: list[str]) -> None:
    if unknown := set(names) - {group.name for group in GROUPS}:
        raise SystemExit(f"no group is called {', '.join(sorted(unknown))}; there are {', '.join(it.name for it in GROUPS)}")
    groups = [group for group in GROUPS if group.name in names or not (names or group.is_on_request)]
    prepare(*(group.peer for group in groups))
    for group in groups:
        print(f"{group.name}:", file=sys.stderr)
        begin = time.monotonic()
        measure_and_keep(group)
        print(f"{group.name} took {time.monotonic() - begin:.0f} s", file=sys.stderr)
    print(table(groups))


def write(name: str, action: str, rewrite: Callable[[str], str]) -> None:
    """Replaces the text between the markers of that action in a file."""
    if SCALE != 1:
        raise SystemExit("only figures of the full size are written: unset PEERS_SCALE")
    path, begin = ROOT / name, f"<!-- Written by bench.py {action}. -->\n"
    before, _, rest = path.read_text(encoding="utf-8").partition(begin)
    written, end, after = rest.partition(END)
    if not end:
        raise SystemExit(f"{path} lacks its markers:\n{begin}{END}")
    path.write_text(f"{before}{begin}\n{rewrite(written)}\n\n{END}{after}", encoding="utf-8")
    subprocess.run([sys.executable, ROOT / "tests/peers/summary.py"], check=True)


def write_page() -> None:
    prepare(*stock.PEERS)
    about = circumstances(*stock.PEERS)
    tables = stock.measure()
    print(text := page.text(tables, about))
    write("docs/reference/benchmarks.md", "page", lambda _: text)
    (ROOT / "docs/reference/benchmarks.svg").write_text(page.chart(tables[0]), encoding="utf-8")


def engines_table() -> str:
    program = ROOT / "tests/peers/lsm-peers/system-rocksdb/target/release/lsm-peers-system-rocksdb"
    RUN.mkdir(parents=True, exist_ok=True)
    printed = subprocess.check_output([str(program), "--dir", str(RUN), *ENGINE_FLAGS.split()], text=True)
    about, rows = circumstances(), printed.partition("\n\n")[0]
    return f"{rows}\n\n`lsm-peers {ENGINE_FLAGS}`, on {about['date']} at commit {about['commit'][:8]}, on {about['machine']}."


def main(arguments: list[str]) -> None:
    # As an exception, so that the servers are stopped on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if arguments[:1] == ["run"]:
        run(arguments[1:])
    elif arguments == ["write"]:
        write("tests/peers/RESULTS.md", "write", lambda written: table(GROUPS, written))
    elif arguments == ["page"]:
        write_page()
    elif arguments == ["engines"]:
        write("tests/peers/RESULTS.md", "engines", lambda _: engines_table())
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
