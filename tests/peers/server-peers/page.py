"""The tables and the chart of docs/reference/benchmarks.md."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from html import escape

from stock import KVORUM, KVROCKS, VALKEY, Cost, Table

PEERS = (VALKEY, KVROCKS)
COLORS = {VALKEY: "#4c6ef5", KVROCKS: "#e8590c"}
# The chart has a logarithmic axis from 1/8 to 8. A bar beyond that is cut, and its label tells the ratio.
DOUBLINGS, DOUBLING_WIDTH, AXIS_X, TOP, ROW_HEIGHT = 3, 70, 510, 64, 24


def rounded(value: float) -> float:
    """To three significant digits."""
    return float(f"{value:.3g}")


def ratio(row: Mapping[str, Cost], peer: str) -> float:
    """Of the figures as they are shown, so that a reader can check it."""
    return rounded(row[peer].micros) / rounded(row[KVORUM].micros)


def cells(row: Mapping[str, Cost]) -> list[str]:
    costs = (row.get(name) for name in (KVORUM, *PEERS))
    shown = [f"{rounded(it.micros):,g} µs, {rounded(it.rate / 1000):,g}k/s" if it else "" for it in costs]
    return [*shown, *(f"**{ratio(row, peer):.2f}**" if peer in row else "" for peer in PEERS)]


def text(tables: Sequence[Table], about: Mapping[str, str]) -> str:
    head = ["load", KVORUM, *PEERS, *(f"{peer} / {KVORUM}" for peer in PEERS)]
    lines = []
    for table in tables:
        lines += [f"## {table.title}", "", f"| {' | '.join(head)} |", "| --- " + "| --: " * (len(head) - 1) + "|"]
        lines += [*(f"| {name} | {' | '.join(cells(row))} |" for name, row in table.rows.items()), ""]
    lines.append(f"Measured on {about['date']} at commit {about['commit'][:8]}, on {about['machine']}; {about['peer']}.")
    return "\n".join(lines)


def label(x: float, y: float, words: str, anchor: str, color: str = "#212529", size: int = 12) -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{color}" font-size="{size}">{escape(words)}</text>'


def bar(y: int, value: float, color: str) -> list[str]:
    end = AXIS_X + DOUBLING_WIDTH * max(-DOUBLINGS, min(DOUBLINGS, math.log2(value)))
    shape = f'<rect x="{min(AXIS_X, end):.0f}" y="{y}" width="{max(1, abs(end - AXIS_X)):.0f}" height="9" fill="{color}"/>'
    return [shape, label(end + (4 if value >= 1 else -4), y + 8, f"{value:.2f}", "start" if value >= 1 else "end", color, 10)]


def chart(table: Table) -> str:
    """Two bars for each row."""
    width, height = AXIS_X + DOUBLINGS * DOUBLING_WIDTH + 60, TOP + ROW_HEIGHT * len(table.rows) + 8
    title = f"{table.title.replace('`', '')}: the peer's CPU time divided by Kvorum's. To the right, Kvorum needs less."
    parts = [f'<rect width="{width}" height="{height}" fill="#fff"/>', label(12, 22, title, "start", size=13)]
    parts += [label(12 + 80 * at, 46, f"■ {peer}", "start", COLORS[peer]) for at, peer in enumerate(PEERS)]
    for power in range(-DOUBLINGS, DOUBLINGS + 1):
        x, color = AXIS_X + power * DOUBLING_WIDTH, "#dee2e6" if power else "#495057"
        parts.append(label(x, TOP - 12, f"1/{2**-power}" if power < 0 else str(2**power), "middle"))
        parts.append(f'<line x1="{x}" x2="{x}" y1="{TOP - 6}" y2="{height - 8}" stroke="{color}"/>')
    for at, (name, row) in enumerate(table.rows.items()):
        y = TOP + at * ROW_HEIGHT
        parts.append(label(AXIS_X - DOUBLINGS * DOUBLING_WIDTH - 36, y + 14, name.replace("`", ""), "end"))
        for offset, peer in zip((0, 10), PEERS):
            parts += bar(y + offset, ratio(row, peer), COLORS[peer]) if peer in row else []
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" font-family="sans-serif">'
    return "\n".join([head, *parts, "</svg>", ""])
