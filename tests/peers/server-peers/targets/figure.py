"""A row of the table of targets, and what was measured for it."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median


@dataclass(frozen=True)
class Figure:
    """The value of each round, and in words what Kvorum did and what that is compared with."""

    rounds: list[float]
    own: str = ""
    other: str = ""

    @staticmethod
    def of_ratios(pairs: Sequence[tuple[float, float]], unit: str) -> Figure:
        own, other = (f"{median(side):,.0f}{unit}" for side in zip(*pairs))
        return Figure([own / other for own, other in pairs], own, other)


@dataclass(frozen=True)
class Row:
    words: str
    at_least: float | None = None
    at_most: float | None = None
    unit: str = ""
    digits: int = 2

    def cells(self, figure: Figure | None) -> list[str]:
        """Words, measured, wanted, whether it is met, and the two sides."""
        wanted = ""
        if self.at_least is not None:
            wanted = f"≥ {self.at_least:g}{self.unit}"
        elif self.at_most is not None:
            wanted = f"≤ {self.at_most:g}{self.unit}" if self.at_most else "0"
        if figure is None:
            return [self.words, "not measured", wanted, "", "", ""]
        value = median(figure.rounds)
        middle, low, high = (f"{each:,.{self.digits}f}" for each in (value, min(figure.rounds), max(figure.rounds)))
        measured = f"**{middle}{self.unit}**" + (f" ({low} to {high})" if low != high else "")
        is_met = (self.at_least is None or value >= self.at_least) and (self.at_most is None or value <= self.at_most)
        return [self.words, measured, wanted, wanted and ("yes" if is_met else "**no**"), figure.own, figure.other]


Figures = dict[Row, Figure]


def tell(words: str) -> None:
    print(f"  {words}", file=sys.stderr, flush=True)
