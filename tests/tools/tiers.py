"""Reads the tier of an integration test from the marks in its source. CONTRIBUTING.md says what belongs in each tier.

usage: python3 tiers.py SUITE::NAME…      Prints the tier of each of these tests, and builds nothing.
"""

from __future__ import annotations

import functools
import re
import sys
from pathlib import Path

UNMARKED = "ci"
# The tiers that run with each value of KVORUM_TESTS. The long run repeats the others, on the optimized server.
TIERS_OF_RUN = {"quick": {"quick"}, "ci": {"ci"}, "short": {"quick", "ci"}, "long": {"quick", "ci", "long"}}


@functools.cache
def marks_in(file: Path) -> tuple[str | None, dict[str, str]]:
    """The mark of the file, and those of its functions."""
    text = file.read_text()
    own = re.search(r"^//! Tier: (\w+)$", text, re.MULTILINE)
    marked = re.findall(r"// Tier: (\w+)\n(?:\s*#\[.*\n)+\s*fn (\w+)", text)
    return (own[1] if own else None), {function: tier for tier, function in marked}


def tier_of(root: Path, name: str) -> str:
    """The tier of the test `module::function` in the suite whose root file is `root`. The nearest mark counts."""
    *modules, function = name.split("::")
    files, folder = [root], root.parent
    for module in modules:
        files += [file for file in (folder / f"{module}.rs", folder / module / "mod.rs") if file.is_file()]
        folder /= module
    marks = [marks_in(files[-1])[1].get(function), *(marks_in(file)[0] for file in reversed(files))]
    return next((mark for mark in marks if mark), UNMARKED)


def root_of(suite: str) -> Path:
    """Finds the root file of a suite without cargo: a manifest names it, or it lies where cargo looks."""
    tests = Path(__file__).resolve().parents[1]
    for manifest in tests.parent.glob("*/Cargo.toml"):
        if named := re.search(rf'\[\[test\]\]\nname = "{suite}"\npath = "(.*)"', manifest.read_text()):
            return manifest.parent / named[1]
    for file in (f"tests/{suite}.rs", f"tests/{suite}/main.rs"):
        if (tests / file).is_file():
            return tests / file
    raise SystemExit(f"there is no suite `{suite}`")


if __name__ == "__main__":
    for label in sys.argv[1:]:
        suite, _, name = label.partition("::")
        print(tier_of(root_of(suite), name))
