#!/usr/bin/env python3
"""Writes the figures of README.md: the best and the worst row of the benchmarks, and the limit about data beyond memory.

With --check it changes nothing, and fails if a summary is out of date. `make tidy` runs that.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BEGIN, END = "<!-- Written by tests/peers/summary.py. -->\n", "<!-- End of the written part. -->\n"
LIMIT = r"^- \*\*Data that outgrows `--memory`.*$"
PEERS = ("Valkey", "Kvrocks")
SLOW_DISK = ("disk of 500 µs: GETs / Kvrocks", "disk of 500 µs: SETs / Kvrocks")

Row = dict[str, str]


def number(cell: str) -> float:
    """The first number in a cell of a table."""
    return float(find(r"[\d.]+", re.sub("[, ]", "", cell))[0])


def find(pattern: str, text: str) -> re.Match[str]:
    found = re.search(pattern, text, re.MULTILINE)
    if not found:
        raise SystemExit(f"the results have nothing like `{pattern}`: run `make bench`, or adapt summary.py")
    return found


def table_after(words: str, results: str) -> list[Row]:
    """The rows of the first table that follows these words, or begins with them."""
    lines = find(r"(^\|.*\n)+", results[find(re.escape(words), results).start() :])[0].splitlines()
    head, _, *rows = ([cell.strip() for cell in line[1:-1].split("|")] for line in lines)
    return [dict(zip(head, row)) for row in rows]


def special_cells(results: str, column: str, *rows: str) -> list[float]:
    """The numbers of these rows of the special loads; none unless all of them are measured."""
    table = {row["row"]: row for row in table_after("## Special loads", results)}
    if missing := [row for row in rows if row not in table]:
        raise SystemExit(f"tests/peers/RESULTS.md has no row `{missing[0]}`: adapt summary.py")
    return [number(table[row][column]) for row in rows] if all(table[row]["Kvorum"] for row in rows) else []


def limit(results: str) -> str:
    figures = "to read and write at random"
    if rates := special_cells(results, "Kvorum", *SLOW_DISK, "in memory: GETs at pipeline 1 / Valkey"):
        gets, sets, resident = (f"{float(f'{rate:.2g}'):,.0f}" for rate in rates)
        figures += (
            f". With 10 million keys in 128 MiB and a disk of 500 µs, a shard serves {gets} GETs or {sets} SETs a second to 50 "
            f"clients; from memory, one core serves {resident} GETs"
        )
    return f"- **Data that outgrows `--memory` is slower** {figures}: [figures](tests/peers/RESULTS.md#special-loads)."


def best_and_worst(page: str) -> list[str]:
    """Each row counts against its stronger peer, which is the one with the lower ratio."""
    ranked = []
    for title in re.findall(r"^## (.*)\n\n\| load \|", page, re.MULTILINE):
        for row in table_after(f"## {title}\n", page):
            ratio, peer = min((number(row[f"{peer} / Kvorum"]), peer) for peer in PEERS if row[peer])
            ranked.append((ratio, f"{title[0].lower()}{title[1:]}: {row['load']} | {peer} | {ratio:.2f}"))
    head = "| of the [benchmarks](docs/reference/benchmarks.md) | load | the stronger peer | its CPU time / Kvorum's |"
    return [head, "| --- | --- | --- | --: |", f"| the best | {max(ranked)[1]} |", f"| the worst | {min(ranked)[1]} |"]


def main(arguments: list[str]) -> None:
    if arguments not in ([], ["--check"]):
        raise SystemExit(__doc__)
    names = ("tests/peers/RESULTS.md", "docs/reference/benchmarks.md", "README.md")
    results, page, text = ((ROOT / name).read_text(encoding="utf-8") for name in names)
    before, _, rest = text.partition(BEGIN)
    _, end, after = rest.partition(END)
    fresh = before + BEGIN + "\n" + "\n".join(best_and_worst(page)) + "\n\n" + END + after
    fresh, count = re.subn(LIMIT, limit(results), fresh, flags=re.MULTILINE)
    if not end or count != 1:
        raise SystemExit(f"README.md must have one line like `{LIMIT}`, and its markers:\n{BEGIN}{END}")
    if fresh != text and arguments:
        raise SystemExit("README.md does not agree with the benchmarks: run tests/peers/summary.py")
    if fresh != text:
        (ROOT / "README.md").write_text(fresh, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
