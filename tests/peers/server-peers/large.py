"""The large stores: 10 million keys in 128 MiB of memory. What filling one costs, and what a start reads.

A filled store is kept for later runs. The file `filled` in its folder says that the fill came to its end.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path
from statistics import median

from figure import Figure, Figures, Row, tell
from loads import PUT_BYTES, fill_in_order, load
from servers import Kvorum, Kvrocks, Server
from setting import MIB, ROUNDS, scaled

KEYS, OVERWRITES = scaled(10_000_000), scaled(5_000_000)
MEMORY_MIB = max(16, scaled(128))

REFUSED = Row("15 million writes: refused", digits=0)
LONGEST_WAIT = Row("15 million writes: longest wait", unit=" s")
WRITTEN = Row("15 million writes: bytes written for each byte put", digits=1)
OVERWRITTEN = Row("the 5 million overwrites among them: bytes written for each byte put", digits=1)
PEAK_MEMORY = Row("15 million writes: peak memory / `--memory`")
FILL_ROWS = [REFUSED, LONGEST_WAIT, WRITTEN, OVERWRITTEN, PEAK_MEMORY]
KVROCKS_WRITTEN = Row("Kvrocks, the same overwrites: bytes written for each byte put", digits=1)

STARTS = {
    how: (
        Row(f"start after {words}: bytes read / bytes of the tables", unit=" %", digits=1),
        Row(f"start after {words}: first `DBSIZE`", unit=" s"),
    )
    for how, words in ((signal.SIGKILL, "kill -9"), (signal.SIGTERM, "SIGTERM"))
}
START_ROWS = [row for rows in STARTS.values() for row in rows]


def evict(files: Iterable[Path]) -> None:
    """Drops files from the page cache. Dirty pages stay."""
    for path in files:
        # A compaction may have removed it.
        with contextlib.suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def write_all(server: Server) -> Figures:
    """All keys in random order, and without a pause random overwrites. Counts until the last compaction has ended."""
    before = server.written_bytes()
    new = load(server, "set", may_refuse=True, dist="shuffled", keys=KEYS, ops=KEYS, pipeline=16)
    between = server.written_bytes()
    tell(f"{server.name}, new keys: {new}")
    again = load(server, "set", may_refuse=True, keys=KEYS, ops=OVERWRITES, pipeline=16)
    tell(f"{server.name}, overwrites: {again}")
    server.settle()
    after, peak = server.written_bytes(), server.peak_memory_bytes()

    def amplification(written: int, puts: int) -> Figure:
        return Figure([written / (puts * PUT_BYTES)], f"{written / MIB:,.0f} MiB", f"{puts * PUT_BYTES / MIB:,.0f} MiB")

    requests, refused = new.requests + again.requests, new.refused + again.refused
    return {
        REFUSED: Figure([refused], f"{(requests - refused) / (new.secs + again.secs):,.0f} SETs/s"),
        LONGEST_WAIT: Figure([max(new.longest_micros, again.longest_micros) / 1e6]),
        WRITTEN: amplification(after - before, requests - refused),
        OVERWRITTEN: amplification(after - between, again.requests - again.refused),
        PEAK_MEMORY: Figure([peak / MIB / MEMORY_MIB], f"{peak / MIB:.0f} MiB", f"{MEMORY_MIB} MiB"),
    }


def kvorum() -> Kvorum:
    return Kvorum("large-kvorum", 0, MEMORY_MIB)


def measure_fill() -> Figures:
    server = kvorum()
    server.erase()
    with server.running():
        figures = write_all(server)
    (server.folder / "filled").touch()
    return figures


def measure_kvrocks_fill() -> Figures:
    server = Kvrocks("written-kvrocks", 1, MEMORY_MIB)
    with server.running_once():
        return {KVROCKS_WRITTEN: Figure(write_all(server)[OVERWRITTEN].rounds)}


def filled_kvorum() -> Kvorum:
    if not (kvorum().folder / "filled").exists():
        tell("there is no large store of Kvorum yet: filling it")
        measure_fill()
    return kvorum()


def filled_kvrocks() -> Kvrocks:
    """Its keys come in order, which is cheap and leaves tables that do not overlap: the best case for its reads."""
    server = Kvrocks("large-kvrocks", 1, MEMORY_MIB)
    if not (server.folder / "filled").exists():
        tell("there is no large store of Kvrocks yet: filling it")
        server.erase()
        with server.running():
            fill_in_order(server, KEYS)
            server.settle()
        (server.folder / "filled").touch()
    return server


def restart(server: Kvorum, how: signal.Signals) -> tuple[int, int, float]:
    """Bytes that the start reads from the device until the node is idle, bytes of the tables, and seconds to the count."""
    # So that there is a log to replay.
    load(server, "set", keys=KEYS, ops=scaled(50_000), pipeline=16)
    server.settle()
    count = server.ask("DBSIZE")
    server.stop(how)
    files = [path for path in server.folder.rglob("*") if path.is_file()]
    for path in files:
        with path.open("rb") as file:
            os.fsync(file.fileno())
    evict(files)
    table_bytes = sum(path.stat().st_size for path in server.tables())
    begin = time.monotonic()
    server.spawn()
    server.wait_until("its keys counted", lambda: server.ask("DBSIZE").startswith(":"))
    secs = time.monotonic() - begin
    if (now := server.ask("DBSIZE")) != count:
        raise SystemExit(f"DBSIZE was {count} before {how.name}, and is {now} after it")
    server.settle()
    read_bytes = server.device_read_bytes()
    if not read_bytes:
        raise SystemExit(f"the start read nothing from a device: is {server.folder} on a disk? See PEERS_RUN")
    tell(f"after {how.name}: DBSIZE after {secs:.2f} s, {read_bytes / MIB:.1f} MiB read")
    return read_bytes, table_bytes, secs


def measure_starts() -> Figures:
    server = filled_kvorum()
    with server.running():
        rounds = [{how: restart(server, how) for how in STARTS} for _ in range(min(ROUNDS, 3))]
    figures = {}
    for how, (share, first_count) in STARTS.items():
        read, tables, secs = zip(*(each[how] for each in rounds))
        shares = [100 * part / whole for part, whole in zip(read, tables)]
        figures[share] = Figure(shares, f"{median(read) / MIB:,.1f} MiB", f"{median(tables) / MIB:,.0f} MiB")
        figures[first_count] = Figure(list(secs))
    return figures
