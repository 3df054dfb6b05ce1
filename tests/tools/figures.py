#!/usr/bin/env python3
"""Prints what the tests that passed have written with `say`: their figures, and why they were skipped. Then it prints
the panic of each test that failed, so that the end of a log has the cause.

usage: figures.py REPORT      REPORT is nextest's JUnit file. If a run has ended before its tests, there is none.

nextest shows all of the output of such tests or none of it, and it counts a test that skips itself as passed.
"""

import sys
from itertools import dropwhile
from pathlib import Path
from xml.etree import ElementTree

# `say` begins its lines with this.
INDENT = "    "
PANIC_LINE_COUNT = 6
PANIC_LINE_CHARS_MAX = 400


def main(report: Path) -> None:
    skipped = 0
    failures: list[str] = []
    for test in ElementTree.parse(report).iter("testcase"):
        lines = test.findtext("system-err", "").splitlines()
        if test.find("failure") is not None or test.find("error") is not None:
            panic = list(dropwhile(lambda line: " panicked at " not in line, lines))[:PANIC_LINE_COUNT]
            failures.append(f"failed: {test.get('classname')} {test.get('name')}")
            failures += [INDENT + line[:PANIC_LINE_CHARS_MAX] for line in panic]
            continue
        said = [line for line in lines if line.startswith(INDENT)]
        if said:
            print(f"{test.get('classname')} {test.get('name')}", *said, sep="\n")
        skipped += any("SKIPPED:" in text for text in test.itertext())
    if skipped:
        print(f"{skipped} of the passed tests skipped their work")
    for line in failures:
        print(line)


if __name__ == "__main__" and Path(sys.argv[1]).exists():
    main(Path(sys.argv[1]))
