"""A row of the table of special loads, and what was measured for it."""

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
    unit: str = ""
    digits: int = 2

    def cells(self, figure: Figure | None) -> list[str]:
        """Words, the figure, and the two sides."""
        if figure is None:
            return [self.words, "not measured", "", ""]
        values = (median(figure.rounds), min(figure.rounds), max(figure.rounds))
        middle, low, high = (f"{each:,.{self.digits}f}" for each in values)
        measured = f"**{middle}{self.unit}**" + (f" ({low} to {high})" if low != high else "")
        return [self.words, measured, figure.own, figure.other]


Figures = dict[Row, Figure]


def tell(words: str) -> None:
    print(f"  {words}", file=sys.stderr, flush=True)
