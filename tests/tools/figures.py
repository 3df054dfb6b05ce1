#!/usr/bin/env python3
"""Prints what the tests that passed have written with `say`: their figures, and why they were skipped.

usage: figures.py REPORT      REPORT is nextest's JUnit file. If a run has ended before its tests, there is none.

nextest shows all of the output of such tests or none of it, and it counts a test that skips itself as passed.
"""

import sys
from pathlib import Path
from xml.etree import ElementTree

# `say` begins its lines with this.
INDENT = "    "


def main(report: Path) -> None:
    skipped = 0
    for test in ElementTree.parse(report).iter("testcase"):
        if test.find("failure") is not None or test.find("error") is not None:
            continue
        said = [line for line in test.findtext("system-err", "").splitlines() if line.startswith(INDENT)]
        if said:
            print(f"{test.get('classname')} {test.get('name')}", *said, sep="\n")
        skipped += any("SKIPPED:" in text for text in test.itertext())
    if skipped:
        print(f"{skipped} of the passed tests skipped their work")


if __name__ == "__main__" and Path(sys.argv[1]).exists():
    main(Path(sys.argv[1]))
