#!/usr/bin/env python3
"""Runs one tier of the tests, and ends with one line for all of its steps: `N passed, N failed`.

usage: tally.py [--no-skips] NAME COMMAND

COMMAND is a line for the shell. Each step in it (step.py) reports what its test runner has counted. A step that fails
without a failed test, such as a build or a linter, counts as one failure. With --no-skips, so does each skipped test.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

# Names the file to which steps report.
VARIABLE = "KVORUM_TALLY"
# The closing lines of the runners. Group names are the counts; `total` is those that passed and failed, and `idle` is
# those among the passed that were skipped.
SUMMARIES = [
    re.compile(pattern, re.MULTILINE)
    for pattern in [
        # cargo test
        r"^test result: \w+\. (?P<passed>\d+) passed; (?P<failed>\d+) failed; (?P<skipped>\d+) ignored",
        # nextest, whose "skipped" are the tests that a filter has left out
        r"^ +Summary \[.*\] (?P<total>\d+)(?:/\d+)? tests? run: (?P<passed>\d+) passed",
        # figures.py
        r"^(?P<idle>\d+) of the passed tests skipped their work$",
        # our own
        r"^(?P<passed>\d+) passed, (?P<failed>\d+) failed(?:, (?P<skipped>\d+) skipped)?$",
        # soak
        r"^(?P<total>\d+) seeds, (?P<failed>\d+) failed;",
        # node:test
        r"^[\N{INFORMATION SOURCE}#] "
        r"(?:pass (?P<passed>\d+)|(?:fail|cancelled) (?P<failed>\d+)|(?:skipped|todo) (?P<skipped>\d+))$",
        # Vitest
        r"^ +Tests +(?:(?P<failed>\d+) failed[ |]+)?(?:(?P<passed>\d+) passed[ |]+)?(?:(?P<skipped>\d+) (?:skipped|todo))?",
    ]
]


def counts_in(output: str) -> Counter[str]:
    counts: Counter[str] = Counter()
    for found in (found for summary in SUMMARIES for found in summary.finditer(output)):
        numbers = {word: int(number) for word, number in found.groupdict().items() if number}
        if "total" in numbers:
            known, other = ("passed", "failed") if "passed" in numbers else ("failed", "passed")
            numbers[other] = numbers.pop("total") - numbers[known]
        if "idle" in numbers:
            numbers = {"passed": -numbers["idle"], "skipped": numbers["idle"]}
        counts.update(numbers)
    return counts


def line_of(counts: Counter[str]) -> str:
    skipped = f", {counts['skipped']} skipped" if counts["skipped"] else ""
    return f"{counts['passed']} passed, {counts['failed']} failed{skipped}"


def report(step: str, counts: Counter[str], has_failed: bool) -> None:
    """Adds the counts of a step to the tier that is running, if there is one."""
    counts = counts | Counter(failed=int(has_failed))
    if counts and VARIABLE in os.environ:
        with Path(os.environ[VARIABLE]).open("a") as file:
            file.write(json.dumps([step, counts]) + "\n")


def main(arguments: list[str]) -> int:
    forbids_skips = arguments[:1] == ["--no-skips"]
    name, command = arguments[1:] if forbids_skips else arguments
    began = time.monotonic()
    with tempfile.NamedTemporaryFile("r") as file:
        status = subprocess.call(command, shell=True, env={**os.environ, VARIABLE: file.name})
        steps = [(step, Counter[str](counts)) for step, counts in map(json.loads, file)]
    print()
    total: Counter[str] = Counter()
    for step, counts in steps:
        note = ""
        if forbids_skips and counts["skipped"]:
            note = f" ({counts['skipped']} skipped, which `make {name}` does not allow)"
            counts["failed"] += counts.pop("skipped")
        print(f"   {step}: {line_of(counts)}{note}")
        report(f"{name}, {step}", counts, has_failed=False)
        total += counts
    total |= Counter(failed=int(status != 0))
    print(f"== {name}: {'FAILED after' if total['failed'] else 'done in'} {time.monotonic() - began:.0f} s")
    print(line_of(total))
    return int(total["failed"] > 0)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        # The terminal has sent the signal to the command too.
        sys.exit(130)
