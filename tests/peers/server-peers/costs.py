"""Loads that several sides get in turns, and what a request costs each side."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from statistics import median

from figure import tell
from setting import ROUNDS
from sides import Side

KVORUM, VALKEY, KVROCKS = "Kvorum", "Valkey", "Kvrocks"
ROUND_COUNT = min(ROUNDS, 3)

Sides = Mapping[str, Side]


@dataclass(frozen=True)
class Cost:
    """Of one request or job."""

    micros: float
    rate: float


@dataclass(frozen=True)
class Load:
    name: str
    measure: Callable[[Side], Cost]
    # The sides that cannot run it.
    left_out: Sequence[str] = ()


@dataclass(frozen=True)
class Table:
    title: str
    # By the name of a load, and then of a side.
    rows: dict[str, dict[str, Cost]]


def compare(title: str, sides: Sides, loads: Sequence[Load], round_count: int = ROUND_COUNT) -> Table:
    """Each round goes through all loads, and in each load the sides take turns."""
    rounds: dict[str, dict[str, list[Cost]]] = {
        load.name: {name: [] for name in sides if name not in load.left_out} for load in loads
    }
    for _ in range(round_count):
        for load in loads:
            for name, costs in rounds[load.name].items():
                costs.append(load.measure(sides[name]))
            tell(f"{load.name}: " + ", ".join(f"{name} {it[-1].micros:.1f} µs" for name, it in rounds[load.name].items()))

    def middle(costs: list[Cost]) -> Cost:
        return Cost(median(cost.micros for cost in costs), median(cost.rate for cost in costs))

    return Table(title, {load: {name: middle(costs) for name, costs in row.items()} for load, row in rounds.items()})
