"""The tables and the chart of docs/reference/benchmarks.md."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from html import escape

import ring
from costs import KVORUM, KVROCKS, VALKEY, Cost, Table

PEERS = (VALKEY, KVROCKS)
# The written part of the page has two halves, each of which can be rewritten alone. The second begins here.
RING_HEADING = "## The sharded cluster\n"
COLORS = {VALKEY: "#4c6ef5", KVROCKS: "#e8590c"}
# The chart has a logarithmic axis from 1/8 to 8. A bar beyond that is cut, and its label tells the ratio.
DOUBLINGS, DOUBLING_WIDTH, AXIS_X, TOP, ROW_HEIGHT = 3, 70, 510, 64, 24

RING_METHOD = f"""\
The peers are **Valkey Cluster** and a **cluster of Kvrocks**. Each has three primaries with two replicas each, so every side
keeps three copies of a key. All nine Valkeys sync each write, Kvrocks does not sync, and neither waits for a replica.

- **Clients route by slot**, by the side's `CLUSTER SLOTS`, over {ring.CONNECTIONS_EACH} connections to each node or primary.
  They pick at random among {ring.KEY_COUNT:,} keys, which are spread over the slots and exist before the first round.
  Values are 3 random bytes. `MGET` picks among {ring.KEY_COUNT // 10:,} hash tags.
  BullMQ has one hash tag, and asks its master.
- **The strong cluster** is `--mode strong`, at its port for cluster clients. **The available cluster** is the default mode, at
  its ordinary port. Their nodes have `{" ".join(ring.FLAGS)}`.
- **A round** of a command lasts {ring.ROUND_SECS:g} seconds on three nodes, and longer in proportion on more.
  A warm-up comes before the first. An error reply or a missing key fails the run."""
MORE_NODES = f"""\
CPU time of all servers for one request, with {ring.CONNECTIONS_EACH} connections to each node.
At each size the two clusters of Kvorum take turns with as many Valkeys.
Those form a cluster without replicas, so they sync one copy of a write where Kvorum syncs three.
They are there for the last column: they show what more processes on the same cores change by themselves."""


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


def markdown(head: Sequence[str], rows: Iterable[Sequence[str]], text_columns: int = 1) -> str:
    alignment = ["---" if at < text_columns else "--:" for at in range(len(head))]
    return "\n".join(f"| {' | '.join(line)} |" for line in (head, alignment, *rows))


def beside_peers(table: Table, level: str) -> str:
    head = ["load", KVORUM, *PEERS, *(f"{peer} / {KVORUM}" for peer in PEERS)]
    return f"{level} {table.title}\n\n" + markdown(head, ([name, *cells(row)] for name, row in table.rows.items()))


def by_size(tables: Mapping[int, Table]) -> str:
    """One table of what each side costs at each number of nodes."""
    least, most = min(tables), max(tables)
    rows = []
    for load, sides in tables[least].rows.items():
        for side in sides:
            micros = {size: rounded(table.rows[load][side].micros) for size, table in tables.items()}
            rows.append([load, side, *(f"{it:,g} µs" for it in micros.values()), f"**{micros[most] / micros[least]:.2f}**"])
    return markdown(["request", "servers", *(f"{size} nodes" for size in tables), f"{most} nodes / {least}"], rows, 2)


def source(about: Mapping[str, str]) -> str:
    return f"Measured on {about['date']} at commit {about['commit'][:8]}, on {about['machine']}; {about['peer']}."


def stock_text(tables: Sequence[Table], about: Mapping[str, str]) -> str:
    return "\n\n".join([*(beside_peers(table, "##") for table in tables), source(about)])


def ring_figures(results: ring.Results) -> str:
    """What was measured, without the method."""
    counts = (f"The {name} has {count:,} partitions." for name, count in results.partition_counts.items())
    parts = [" ".join(counts), *(beside_peers(table, "###") for table in results.tables)]
    if results.sizes:
        parts += ["### More nodes", MORE_NODES, by_size(results.sizes)]
    return "\n\n".join(filter(None, parts))


def ring_text(results: ring.Results, about: Mapping[str, str]) -> str:
    return "\n".join([RING_HEADING, RING_METHOD, "", ring_figures(results), "", source(about)])


def with_stock(written: str, text: str) -> str:
    _, heading, rest = written.partition(RING_HEADING)
    return f"{text}\n\n{heading}{rest}".strip()


def with_ring(written: str, text: str) -> str:
    return f"{written.partition(RING_HEADING)[0].strip()}\n\n{text}"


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
