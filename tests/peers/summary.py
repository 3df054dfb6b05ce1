#!/usr/bin/env python3
"""Writes the figures of README.md: the best, the median and the worst load of the benchmarks, with their source.

With --check it changes nothing, and fails if the summary is out of date. `make tidy` runs that.
"""

from __future__ import annotations

import re
import statistics
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BEGIN, END = "<!-- Written by tests/peers/summary.py. -->\n", "<!-- End of the written part. -->\n"
PEERS = ("Valkey", "Kvrocks")
SOURCE = r"^Measured on (\S+) at commit \w+, on ([^,]+),"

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


def summary(page: str) -> str:
    """Each load counts against its stronger peer, which is the one with the lower ratio."""
    ranked = []
    for title in re.findall(r"^###? (.*)\n\n\| load \|", page, re.MULTILINE):
        for row in table_after(f"## {title}\n", page):
            ratio, peer = min((number(row[f"{peer} / Kvorum"]), peer) for peer in PEERS if row[peer])
            ranked.append((ratio, f"{title[0].lower()}{title[1:]}: {row['load']} | {peer} | {1 / ratio:.2g} times"))
    ratios = [ratio for ratio, _ in ranked]
    median = 1 / statistics.median(ratios)
    lost_count = sum(ratio < 1 for ratio in ratios)
    # The two halves of the page may come from different runs.
    runs = re.findall(SOURCE, page[find(SOURCE, page).start() :], re.MULTILINE)
    date, machine = (" and ".join(sorted(set(values))) for values in zip(*runs))
    return f"""
Kvorum needs more CPU time than the stronger of {" and ".join(PEERS)} in {lost_count} of {len(ratios)} loads.
In the median load it needs {median:.2g} times the CPU time of that peer.
The [benchmarks](docs/reference/benchmarks.md) ran on {date}, on {machine}; `make bench` repeats them.

| | load | the stronger peer | Kvorum's CPU time, beside the peer's |
| --- | --- | --- | --: |
| the best | {max(ranked)[1]} |
| **the median** | all | | **{median:.2g} times** |
| the worst | {min(ranked)[1]} |

"""


def main(arguments: list[str]) -> None:
    if arguments not in ([], ["--check"]):
        raise SystemExit(__doc__)
    page, text = ((ROOT / name).read_text(encoding="utf-8") for name in ("docs/reference/benchmarks.md", "README.md"))
    before, _, rest = text.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise SystemExit(f"README.md must have these markers:\n{BEGIN}{END}")
    fresh = before + BEGIN + summary(page) + END + after
    if fresh != text and arguments:
        raise SystemExit("README.md does not agree with the benchmarks: run tests/peers/summary.py")
    if fresh != text:
        (ROOT / "README.md").write_text(fresh, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
