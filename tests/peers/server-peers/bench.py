#!/usr/bin/env python3
"""Measures the server beside its peers. README.md has the method and the environment variables.

  bench.py page             measures `--mode redis`, and writes its part of docs/reference/benchmarks.md, the chart and the README
  bench.py ring --write     measures the sharded cluster, and writes its part of that page and the README
  bench.py ring [ROW ...]   only prints these rows of the ring, by default all; `ring --help` has their names and more flags
  bench.py run [GROUP ...]  measures these special loads, by default all but kvrocks-fill, and keeps their figures
  bench.py write            puts the last figures into RESULTS.md; groups that were not measured here keep their rows
  bench.py engines          runs ../lsm-peers, and puts its table into RESULTS.md

A run that cannot prove its conditions fails.
"""

from __future__ import annotations

import argparse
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
import ring
import stock
import strong
import users
import zones
from costs import ROUND_COUNT
from results import Group, circumstances, measure_and_keep, table
from setting import KVLOAD, KVORUM, ROOT, RUN, SCALE, peer_program

PAGE = "docs/reference/benchmarks.md"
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
    print(text := page.stock_text(tables, about))
    write(PAGE, "page", lambda written: page.with_stock(written, text))
    (ROOT / "docs/reference/benchmarks.svg").write_text(page.chart(tables[0]), encoding="utf-8")


def measure_ring(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="bench.py ring", epilog=f"The rows are: {' '.join(ring.ROW_NAMES)}")
    parser.add_argument("rows", nargs="*", metavar="ROW", default=["*"], help="a name, or a pattern such as 'strong-*'")
    parser.add_argument("--no-kvrocks", action="store_true", help="compare with Valkey alone")
    parser.add_argument("--partitions", type=int, help="of the strong cluster, instead of the server's default")
    parser.add_argument("--nodes", type=int, nargs="+", default=ring.SIZES, help="the sizes of the rows nodes-*")
    parser.add_argument("--rounds", type=int, default=ROUND_COUNT, help="how many rounds a median is taken of")
    parser.add_argument("--write", action="store_true", help="measure all rows, and put them into the page")
    asked = parser.parse_args(arguments)
    if asked.write and len(arguments) > 1:
        parser.error("--write takes no other argument, because the page has all rows and states their method")
    if asked.rounds < 1 or min(asked.nodes) < 3:
        parser.error("it takes at least one round and three nodes")
    plan = ring.Plan(ring.rows_like(asked.rows), not asked.no_kvrocks, asked.partitions, sorted(set(asked.nodes)), asked.rounds)
    peers = ("valkey-server", "kvrocks") if plan.has_kvrocks else ("valkey-server",)
    prepare(*peers)
    about, results = circumstances(*peers), ring.measure(plan)
    print(f"{KVORUM} beside {about['peer']}\n\n{page.ring_figures(results)}")
    if asked.write:
        write(PAGE, "page", lambda written: page.with_ring(written, page.ring_text(results, about)))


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
    elif arguments[:1] == ["ring"]:
        measure_ring(arguments[1:])
    elif arguments == ["engines"]:
        write("tests/peers/RESULTS.md", "engines", lambda _: engines_table())
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
