"""The figures of each group on disk, with when and where they were measured, and the table that is made of them."""

from __future__ import annotations

import json
import platform
import re
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from figure import Figure, Figures, Row
from setting import CORES, RESULTS, ROOT, peer_program

ABOUT = ("date", "commit", "machine", "peer")


@dataclass(frozen=True)
class Group:
    """Rows that are measured together."""

    name: str
    rows: Sequence[Row]
    measure: Callable[[], Figures]
    # The program of its peer.
    peer: str = ""
    is_on_request: bool = False

    @property
    def file(self) -> Path:
        return RESULTS / f"{self.name}.json"


def output_of(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True).stdout.strip()


def first_match(pattern: str, text: str) -> str:
    found = re.search(pattern, text)
    return found[1] if found else "unknown"


def peer_version(program_name: str) -> str:
    program = Path(peer_program(program_name))
    # Valkey's package links `redis-server` to its own.
    name = "valkey" if "valkey" in program.resolve().name else program_name.removesuffix("-server")
    version = first_match(r"(\d+\.\d+\.\d+)", output_of(str(program), "--version"))
    return f"{name if name == 'etcd' else name.capitalize()} {version}"


def circumstances(*peers: str) -> dict[str, str]:
    cpu = first_match(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    gib = int(first_match(r"MemTotal:\s*(\d+)", Path("/proc/meminfo").read_text())) >> 20
    kernel = first_match(r"([\d.]+)", platform.release())
    return {
        "date": time.strftime("%Y-%m-%d", time.gmtime()),
        "commit": output_of("git", "-C", str(ROOT), "rev-parse", "--short=12", "HEAD") or "unknown",
        "machine": f"{len(CORES)} cores of {cpu}, {gib} GiB, Linux {kernel}",
        "peer": ", ".join(peer_version(peer) for peer in peers if peer),
    }


def measure_and_keep(group: Group) -> None:
    about = circumstances(group.peer)
    figures = {row.words: asdict(figure) for row, figure in group.measure().items()}
    RESULTS.mkdir(parents=True, exist_ok=True)
    group.file.write_text(json.dumps({"about": about, "figures": figures}, indent=1))


def table(groups: Sequence[Group], written: str = "") -> str:
    """Markdown of the last results of these groups. One without results keeps its rows of the table that was `written` before."""
    old_lines = {line.split(" | ")[0][2:]: line for line in written.splitlines() if line.startswith("| ")}
    lines = ["| row | measured | Kvorum | divided by |", "| --- | --: | --: | --: |"]
    abouts = [f"| group | {' | '.join(ABOUT)} |", "| --- " * (1 + len(ABOUT)) + "|"]
    for group in groups:
        figures = {}
        if group.file.exists():
            kept = json.loads(group.file.read_text())
            figures = {words: Figure(**figure) for words, figure in kept["figures"].items()}
            abouts.append(f"| {group.name} | {' | '.join(kept['about'][field] for field in ABOUT)} |")
        elif group.name in old_lines and all(row.words in old_lines for row in group.rows):
            lines += [old_lines[row.words] for row in group.rows]
            abouts.append(old_lines[group.name])
            continue
        if figures or not group.is_on_request:
            lines += [f"| {' | '.join(row.cells(figures.get(row.words)))} |" for row in group.rows]
    return "\n".join([*lines, "", *abouts])
