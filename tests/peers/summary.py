#!/usr/bin/env python3
"""Writes the summaries of RESULTS.md into docs/bench.md and README.md, between their markers.
It also writes the README's limit about data beyond memory.

With --check it changes nothing, and fails if a summary is out of date. `make tidy` runs that.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BEGIN, END = "<!-- Written by tests/peers/summary.py. -->\n", "<!-- End of the written part. -->\n"
LIMIT = r"^- \*\*Data that outgrows `--memory`.*$"
WRITES, READS = ("SET",), ("GET",)
SLOW_DISK = ("disk of 500 µs: GETs / Kvrocks", "disk of 500 µs: SETs / Kvrocks")
# A ratio moves by about a tenth from run to run, so less is no difference.
EVEN_MIN, EVEN_MAX = 0.9, 1.1

# Rows of the targets: their words here, their group, and their words in RESULTS.md.
ONE_NODE = [
    ("in memory: `GET`", "memory", "in memory: GETs at pipeline 1 / Valkey"),
    ("in memory: `SET`", "memory", "in memory: SETs at pipeline 1 / Valkey"),
    ("in memory: `GET`, pipeline 16", "memory", "in memory: GETs at pipeline 16 / Valkey"),
    ("in memory: `SET`, pipeline 16", "memory", "in memory: SETs at pipeline 16 / Valkey"),
    ("strong: `GET`, pipeline 16", "strong", "strong: GETs at pipeline 16 / Valkey"),
    ("strong: `SET`, pipeline 16", "strong", "strong: SETs at pipeline 16 / Valkey"),
    ("strong: `INCR` of one key, pipeline 16", "strong", "strong: INCRs at pipeline 16 / Valkey"),
    ("from a disk of 500 µs: `GET`", "slow", SLOW_DISK[0]),
    ("from a disk of 500 µs: `SET`", "slow", SLOW_DISK[1]),
]
# Matches of peers.py, with the words for their two sides.
PEERS = {
    "one-interval": "one node, `interval` | Redis, AOF everysec",
    "one-always": "one node, `always` | Redis, AOF always",
    "one-large": "one node, 5 million keys | Redis, AOF everysec",
    "three-interval": "three nodes, `interval` | Redis Cluster with `WAIT 1`",
    "three-always": "three nodes, `always` | etcd",
    "three-strong": "three nodes, strong | etcd",
    "three-strong-count": "three nodes, `INCR` of one key | one Redis, AOF always",
}
OPTIONS = {
    "one-tight": "data of four times `--memory`, read from the page cache",
    "one-threads": "a second shard",
    "one-tls": "TLS, one node",
    "three-tls": "TLS, three nodes",
}

Row = dict[str, str]


def number(cell: str) -> float:
    """The first number in a cell of a table."""
    return float(find(r"[\d.]+", re.sub("[, ]", "", cell))[0])


def find(pattern: str, text: str) -> re.Match[str]:
    found = re.search(pattern, text, re.MULTILINE)
    if not found:
        raise SystemExit(f"tests/peers/RESULTS.md has nothing like `{pattern}`: run all of `make bench`, or adapt summary.py")
    return found


def table_after(words: str, results: str) -> list[Row]:
    """The rows of the first table that follows these words, or begins with them."""
    lines = find(r"(^\|.*\n)+", results[find(re.escape(words), results).start() :])[0].splitlines()
    head, _, *rows = ([cell.strip() for cell in line[1:-1].split("|")] for line in lines)
    return [dict(zip(head, row)) for row in rows]


def ratios(results: str, match: str, commands: tuple[str, ...]) -> list[float]:
    rows = table_after(f"peers.py run {match}`", results)
    column = "\N{MULTIPLICATION SIGN} per server CPU-s (spread)"
    return [number(row[column]) for row in rows if row["workload"].startswith(commands)]


def spread(values: list[float]) -> str:
    if not values:
        return "not measured"
    return " to ".join(dict.fromkeys(f"{value:.2f}" for value in (min(values), max(values))))


def verdict(values: list[float]) -> str:
    words = ["**loses**" if value < EVEN_MIN else "wins" if value > EVEN_MAX else "ties" for value in sorted(values)]
    return f"{' or '.join(dict.fromkeys(words))}: {spread(values)}" if values else spread(values)


def space(results: str) -> str:
    peer, own = [row for row in table_after("### Memory, disk, start", results) if row["match"] == "one-interval"]
    # The larger one: a cache fills only once it is read through.
    own_memory, peer_memory = (max(number(row["memory, MiB"]), number(row["after the rows, MiB"])) for row in (own, peer))
    return (
        f"- **Space.** With {own['keys']} keys a node takes {own_memory:.0f} MiB of memory and {own['disk, MiB']} MiB of disk; "
        f"Redis takes {peer_memory:.0f} and {peer['disk, MiB']}. "
        f"A restart takes {own['start with data, s']} s, and {peer['start with data, s']} s for Redis."
    )


def engine(results: str) -> str:
    rows = table_after("## Storage engines in one process", results)
    cpu = {(row["workload"], row["engine"]): number(row["CPU us/op"]) for row in rows if row["CPU us/op"]}
    own = {workload: time for (workload, name), time in cpu.items() if name == "kvorum"}
    rocksdb, fjall = (sum(time < cpu.get((name, peer), 0) for name, time in own.items()) for peer in ("rocksdb", "fjall"))
    filled = {row["engine"]: row["write amp"] for row in rows if row["workload"] == "fillrandom + settle"}
    return (
        f"- **The storage engine** takes less CPU time than RocksDB in {rocksdb} of {len(own)} workloads, and less than fjall in "
        f"{fjall}. In a random fill it writes {filled['kvorum']} bytes for each byte put, and RocksDB {filled['rocksdb']}. "
        + find(r"^With 10 million keys, .*", results)[0]
    )


def store(results: str) -> str:
    parts = []
    for place in ("Chromium", "Node"):
        rows = table_after(f"| {place} | kvorum |", results)
        speeds = [{name: number(cell) for name, cell in row.items() if name != place and cell[0].isdigit()} for row in rows]
        lost = [row[place] for row, speed in zip(rows, speeds) if speed["kvorum"] < max(speed.values())]
        losses = f" (it loses at: {'; '.join(lost)})" if lost else ""
        parts.append(f"in {len(rows) - len(lost)} of {len(rows)} workloads in {place}{losses}")
    return f"- **The npm package's `Store`** is the fastest of the embedded stores that were compared {', and '.join(parts)}."


def one_node(results: str) -> list[str]:
    figures = {row["row"]: row for row in table_after("## Targets", results)}
    abouts = {row["group"]: row for row in table_after("| group | date |", results)}
    lines = ["| load | Kvorum | against | ratio (lowest and highest round) | commit |", "| --- | --: | --- | --: | --- |"]
    machines = []
    for load, group, row in ONE_NODE:
        if target_cells(results, "measured", row):
            figure, about = figures[row], abouts[group]
            lines.append(f"| {load} | {figure['Kvorum']} | {about['peer']} | {figure['measured']} | {about['commit'][:7]} |")
            machines.append(about["machine"])
    return [*lines, "", f"Measured on {', or on '.join(dict.fromkeys(machines))}."]


def collections(results: str) -> str:
    rows = [row for row in table_after("## Targets", results) if row["row"].startswith("collections: `") and row["Kvorum"]]
    valkey, kvrocks = (
        spread([number(row["measured"]) for row in rows if row["row"].endswith(peer)]) for peer in ("Valkey", "Kvrocks")
    )
    return (
        f"Pipelined commands on hashes, lists, sets and sorted sets reach {valkey} of Valkey, and {kvrocks} of Kvrocks "
        "([each command, and where it was measured](../tests/peers/RESULTS.md#targets))."
    )


def servers_measured(results: str) -> str:
    """When and where the matches of peers.py ran, and which of them ran again later."""
    date, commit, machine, peers = find(r"^(\d{4}-\d\d-\d\d), commit (\w+); (.*?); (.*?);", results).groups()
    later: dict[str, list[str]] = {}
    for match, sides in PEERS.items():
        if again := re.search(rf"at commit (\w+); .*peers.py run {match}`", results):
            later.setdefault(again[1], []).append(f"*{sides.split(' |')[0]}*")
    others = "".join(f"\nAt commit {other}: {' and '.join(rows)}." for other, rows in later.items())
    return f"Measured on {date} at commit {commit[:7]}, on {machine}; {peers}.{others}"


def target_cells(results: str, column: str, *rows: str) -> list[float]:
    """The numbers of these rows of the targets; none unless all of them are measured."""
    table = {row["row"]: row for row in table_after("## Targets", results)}
    if missing := [row for row in rows if row not in table]:
        raise SystemExit(f"tests/peers/RESULTS.md has no target `{missing[0]}`: adapt summary.py")
    return [number(table[row][column]) for row in rows] if all(table[row]["Kvorum"] for row in rows) else []


def against_valkey_and_kvrocks(results: str) -> list[str]:
    lines = []
    if ratio := target_cells(results, "measured", *(f"in memory: {kind} at pipeline 16 / Valkey" for kind in ("GETs", "SETs"))):
        lines.append(
            f"In memory and pipelined, one node serves {ratio[0]:.2f} times the reads of Valkey and {ratio[1]:.2f} times its "
            "writes in the same CPU time."
        )
        if ratio[1] > 1:
            lines.append("That lead in writes comes from Valkey's log rewrites, which count toward its time.")
    if ratio := target_cells(results, "measured", *SLOW_DISK):
        lines.append(
            f"From a disk of 500 µs it serves {ratio[0]:.2f} times the reads of Kvrocks and {ratio[1]:.2f} times its writes."
        )
    return lines


def limit(results: str) -> str:
    figures = "to read and write at random"
    if rates := target_cells(results, "Kvorum", *SLOW_DISK, "in memory: GETs at pipeline 1 / Valkey"):
        gets, sets, resident = (f"{float(f'{rate:.2g}'):,.0f}" for rate in rates)
        figures += (
            f". With 10 million keys in 128 MiB and a disk of 500 µs, a shard serves {gets} GETs or {sets} SETs a second to 50 "
            f"clients; from memory, one core serves {resident} GETs"
        )
    return f"- **Data that outgrows `--memory` is slower** {figures}: [figures](docs/bench.md)."


def for_bench_page(results: str) -> list[str]:
    lines = ["## One node beside Valkey and Kvrocks", "", *one_node(results), "", collections(results), ""]
    lines += ["## Beside Redis and etcd", "", "| Kvorum | against | writes | reads |", "| --- | --- | --- | --- |"]
    for match, sides in PEERS.items():
        # With ALL=1 the match for INCR has rows of SET and GET too, which its words do not cover.
        writes, reads = (("INCR",), ()) if "INCR" in sides else (WRITES, READS)
        lines.append(f"| {sides} | {verdict(ratios(results, match, writes))} | {verdict(ratios(results, match, reads))} |")
    lines += ["", servers_measured(results), "", space(results), engine(results), store(results), ""]
    lines += ["## What options cost", "", "From the run beside Redis and etcd.", ""]
    lines += ["| Kvorum with this, against Kvorum without it | writes | reads |", "| --- | --- | --- |"]
    for match, option in OPTIONS.items():
        lines.append(f"| {option} | {spread(ratios(results, match, WRITES))} | {spread(ratios(results, match, READS))} |")
    return lines


def for_readme(results: str) -> list[str]:
    def of(commands: tuple[str, ...], *matches: str) -> str:
        return spread([ratio for match in matches for ratio in ratios(results, match, commands)])

    etcd = ("three-always", "three-strong")
    return [
        *against_valkey_and_kvrocks(results),
        f"With the same durability and CPU time, three nodes serve {of(WRITES, 'three-interval')} times the writes of "
        f"Redis Cluster and {of(READS, 'three-interval')} times its reads,",
        f"and {of(WRITES, *etcd)} times the writes of etcd and {of(READS, *etcd)} times its reads: [benchmarks](docs/bench.md).",
    ]


def main(arguments: list[str]) -> None:
    if arguments not in ([], ["--check"]):
        raise SystemExit(__doc__)
    results = (ROOT / "tests/peers/RESULTS.md").read_text(encoding="utf-8")
    for name, lines in (("docs/bench.md", for_bench_page(results)), ("README.md", for_readme(results))):
        text = (ROOT / name).read_text(encoding="utf-8")
        before, _, rest = text.partition(BEGIN)
        _, end, after = rest.partition(END)
        if not end:
            raise SystemExit(f"{name} lacks its markers:\n{BEGIN}{END}")
        fresh = before + BEGIN + "\n" + "\n".join(lines) + "\n\n" + END + after
        if name == "README.md":
            fresh, count = re.subn(LIMIT, limit(results), fresh, flags=re.MULTILINE)
            if count != 1:
                raise SystemExit(f"{name} must have one line like `{LIMIT}`")
        if fresh != text and arguments:
            raise SystemExit(f"{name} does not agree with tests/peers/RESULTS.md: run tests/peers/summary.py")
        if fresh != text:
            (ROOT / name).write_text(fresh, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
