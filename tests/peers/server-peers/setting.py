"""Where the programs and folders of a run are, and how large it is."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
MIB = 1 << 20

SCALE = float(os.environ.get("PEERS_SCALE", "1"))
# A smaller run keeps its stores and results apart, so that they never pass for those of a full one.
NAME = "full" if SCALE == 1 else f"scaled-{SCALE:g}"
RUN = Path(os.environ.get("PEERS_RUN", HERE / "run")).resolve() / NAME
RESULTS = Path(os.environ.get("PEERS_RESULTS", HERE / "results")) / NAME
KVORUM = Path(os.environ.get("KVORUM_BIN", ROOT / "target/release/kvorum")).resolve()
KVLOAD = Path(os.environ.get("KVLOAD", HERE / "kvload/target/release/kvload")).resolve()
PEERS_ENV = ROOT / os.environ.get("PEERS_ENV", ".tools/peers")
FIRST_PORT = int(os.environ.get("PEERS_PORT", "7700"))

CORES = sorted(os.sched_getaffinity(0))
SERVER_CORES, CLIENT_CORES = CORES[:-1] or CORES, CORES[-1:]
ROUNDS = int(os.environ.get("PEERS_ROUNDS", "5"))
ROUND_SECS = float(os.environ.get("PEERS_SECS", "2"))


def scaled(count: int) -> int:
    return max(1, round(count * SCALE))


def peer_program(name: str) -> str:
    """Our own folder comes first: it has a program only if the PATH had none, or too old a one."""
    found = shutil.which(name, path=PEERS_ENV / "bin") or shutil.which(name)
    if not found:
        raise SystemExit(f"{name} is neither in {PEERS_ENV}/bin nor on the PATH: run tests/tools/need.sh valkey kvrocks")
    return found


def preloaded(name: str) -> dict[str, str]:
    """Compiles a C file of this folder, and returns the environment that loads it into a program."""
    library = RUN / f"{name}.so"
    subprocess.run(["cc", "-O2", "-Wall", "-shared", "-fPIC", "-o", library, HERE / f"{name}.c", "-ldl"], check=True)
    return {"LD_PRELOAD": str(library)}
