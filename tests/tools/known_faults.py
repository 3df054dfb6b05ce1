"""Reads tests/known-faults.txt, the list of the integration tests that must still fail."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

LIST = "tests/known-faults.txt"
PAGE = "docs/concepts/known-issues.md"


@dataclass(frozen=True)
class KnownFault:
    anchor: str
    text: str

    @property
    def link(self) -> str:
        return f"{PAGE}#{self.anchor}"

    def is_shown_by(self, output: str) -> bool:
        """What a test prints before it panics is no part of its failure."""
        return self.text in output.partition(" panicked at ")[2]


def read(root: Path) -> dict[str, KnownFault]:
    """Returns the faults by the SUITE::NAME of their tests."""
    faults: dict[str, KnownFault] = {}
    for number, line in enumerate((root / LIST).read_text().splitlines(), start=1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = [field.strip() for field in line.split("|", maxsplit=2)]
        if len(fields) != 3 or not all(fields):
            raise SystemExit(f"{LIST}:{number}: a row is `SUITE::NAME | ANCHOR | TEXT`")
        label, anchor, text = fields
        if label in faults:
            raise SystemExit(f"{LIST}:{number}: {label} is listed twice")
        faults[label] = KnownFault(anchor, text)
    return faults
