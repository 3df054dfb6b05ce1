"""Sends the same random commands to Kvorum and to a real Redis, and exits with 1 at the first different reply.

    compare.py --redis-server PATH --kvorum PORT[,PORT...] --db N --seeds A..B [--commands COUNT]

It starts and stops the Redis itself. Kvorum follows Redis 7.4; with 7.0, what has changed since then is left out.
`grammar.py` lists the commands, and `differences.py` the differences that are allowed.

A seed gives the same commands each time, unless SPOP or the clock changes the data so that another command is left out.
"""
from __future__ import annotations

import argparse
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from seed_run import Difference, SeedRun, Servers
from wire import PATIENCE_SECONDS

START_ATTEMPTS = 3


def seed_range(text: str) -> range:
    first, _, last = text.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    if not seeds:
        raise ValueError(text)
    return seeds


def port_list(text: str) -> list[int]:
    return [int(port) for port in text.split(",")]


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


@contextmanager
def running_redis(program: str) -> Iterator[int]:
    """Gives the port of a new Redis. It tries again if another process takes the port first."""
    with tempfile.TemporaryDirectory(prefix="kvorum-comparison-") as folder:
        log = Path(folder, "log")
        for _ in range(START_ATTEMPTS):
            port = free_port()
            # Redis notices the timeout of a blocked client only `hz` times a second.
            options = ["--bind", "127.0.0.1", "--port", str(port), "--dir", folder, "--save", "", "--hz", "500"]
            # SORT with ALPHA follows the locale.
            command = ["env", "LC_ALL=C", program, *options]
            with log.open("w") as output:
                process = subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT)
            try:
                deadline = time.monotonic() + PATIENCE_SECONDS
                while process.poll() is None and time.monotonic() < deadline:
                    if "Ready to accept connections" in log.read_text():
                        yield port
                        return
                    time.sleep(0.01)
            finally:
                process.kill()
                process.wait()
        raise ConnectionError(f"{program} does not start:\n{log.read_text()}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--redis-server", required=True, metavar="PATH", help="the program, version 7.0 or 7.4")
    parser.add_argument("--kvorum", required=True, type=port_list, metavar="PORT[,PORT...]", help="nodes on 127.0.0.1")
    parser.add_argument("--db", required=True, type=int, metavar="N", help="the number of a strong keyspace")
    parser.add_argument("--seeds", required=True, type=seed_range, metavar="A..B", help="both ends are included")
    parser.add_argument("--commands", type=int, default=600, metavar="COUNT", help="for each seed, besides filling (600)")
    arguments = parser.parse_args()
    # Without a handler, SIGTERM would leave the Redis running.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        with running_redis(arguments.redis_server) as port:
            servers = Servers(port, arguments.kvorum, arguments.db)
            if not servers.version.startswith(("7.0.", "7.4.")):
                parser.error(f"Redis 7.0 or 7.4 is needed, and {arguments.redis_server} is {servers.version}")
            for seed in arguments.seeds:
                SeedRun(servers, seed).run(arguments.commands)
    except (Difference, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    print(
        f"no difference from Redis {servers.version}: {len(arguments.seeds)} seeds, "
        f"{sum(servers.compared.values())} commands compared, {len(servers.compared)} command names"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
