"""Runs of the load generator: 50 connections, keys of 16 bytes and values of 100, unless flags say otherwise."""

from __future__ import annotations

import contextlib
import json
import random
import string
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass

from servers import Client, Server
from setting import KVLOAD

PUT_BYTES = 16 + 100
# So many that no block of a table has one twice, which compression would find.
VALUE_COUNT = 1 << 16
# Errors and misses are cheap, so a round with more of them would flatter its server.
FAILED_SHARE_MAX = 0.01
BATCH_KEYS = 1000


@dataclass(frozen=True)
class Load:
    requests: int
    refused: int
    missed: int
    secs: float
    p50_micros: int
    p99_micros: int
    longest_micros: int

    @property
    def rate(self) -> float:
        return (self.requests - self.refused) / self.secs


def load(server: Server, mix: str, cores: Sequence[int] = (), may_refuse: bool = False, **flags: object) -> Load:
    """The flags are those of kvload."""
    flags = {"addr": f"127.0.0.1:{server.port}", "mix": mix, "warm": 0, "values": VALUE_COUNT if mix == "set" else 1, **flags}
    pin = ["taskset", "-c", ",".join(map(str, cores))] if cores else []
    words = [word for flag, value in flags.items() for word in (f"--{flag}", str(value))]
    command = [*pin, str(KVLOAD), "resp", *words]
    told = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    done = Load(told["ops"], sum(told["errs"].values()), told["misses"], told["secs"], told["p50"], told["p99"], told["max"])
    is_failing = done.refused + done.missed > FAILED_SHARE_MAX * done.requests and not may_refuse
    if is_failing or not done.requests or "CLOSED" in told["errs"]:
        raise SystemExit(f"{server.name}, {' '.join(words)}: {done.requests} replies, {done.missed} misses, {told['errs']}")
    return done


def fill_in_order(server: Server, key_count: int) -> None:
    """Keys and values like those of kvload, by MSET, which costs Kvrocks a fraction of as many SETs."""

    def value() -> str:
        return "".join("".join(random.choices(string.ascii_lowercase, k=8)) + "x" * 8 for _ in range(7))[:100]

    values = [value() for _ in range(BATCH_KEYS)]
    with contextlib.closing(Client(server.port)) as client:
        for first in range(0, key_count, BATCH_KEYS):
            words = (word for key, each in zip(range(first, key_count), values) for word in (f"key:{key:012}", each))
            client.write("MSET", *words)
