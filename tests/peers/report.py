#!/usr/bin/env python3
"""Writes RESULTS.md from the results of the two harnesses.

It keeps the section of the targets, which targets.py writes, and the text below the file's marker, which is written by
hand. summary.py then makes the summary of it.
"""
import os
import platform
import re
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "server-peers"))
sys.dont_write_bytecode = True
import peers  # noqa: E402

MARKER = "<!-- Below: written by hand, kept by tests/peers/report.py. -->"
TARGETS = r"(?s)## Targets\n.*?<!-- End of the targets. -->\n"


def first_line(*argv):
    try:
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout.splitlines()[0].strip()
    except (OSError, subprocess.CalledProcessError, IndexError):
        return ""


def environment():
    cpu = next((line.split(":", 1)[1].strip() for line in open("/proc/cpuinfo") if line.startswith("model name")), platform.machine())
    memory = next(int(line.split()[1]) for line in open("/proc/meminfo") if line.startswith("MemTotal")) >> 20
    versions = []
    redis = re.search(r"v=(\S+)", first_line("redis-server", "--version"))
    valkey = re.search(r"v=(\S+)", first_line("valkey-server", "--version"))
    etcd = re.search(r"(\d\S+)", first_line("etcd", "--version"))
    rocksdb = re.search(r"([\d.]+)", first_line("dpkg-query", "-W", "-f=${Version}", "librocksdb-dev"))
    for name, found in (("Redis", redis), ("Valkey", valkey), ("etcd", etcd), ("RocksDB", rocksdb)):
        if found:
            versions.append(f"{name} {found.group(1)}")
    lock = open(os.path.join(HERE, "lsm-peers/system-rocksdb/Cargo.lock")).read()
    for name in ("fjall", "redb"):
        locked = re.search(rf'name = "{name}"\nversion = "(.+)"', lock)
        versions.append(f"{name} {locked.group(1)}")
    kernel = re.match(r"[\d.]*", platform.release())[0]
    commit = first_line("git", "-C", HERE, "rev-parse", "--short=12", "HEAD")
    return (f"{time.strftime('%Y-%m-%d', time.gmtime())}, commit {commit}; {len(peers.CORES)} cores of {cpu}, {memory} GiB, Linux {kernel}; "
            f"{', '.join(versions)}; load average {os.getloadavg()[2]:.1f} over the last 15 minutes, the bench itself included.")


def engine_run(name):
    """The command of a run of lsm-peers, and the first table that it printed; empty if there was no run."""
    path = os.path.join(HERE, "lsm-peers/data", name)
    if not os.path.exists(path + ".command"):
        return "", ""
    return open(path + ".command").read().strip(), open(path + ".md").read().split("\n\n")[0]


def engine_rows(table):
    """{(workload, engine): {column: number}} of such a table."""
    lines = table.split("\n")
    names = [cell.strip() for cell in lines[0].strip("|").split("|")]
    rows = {}
    for line in lines[2:]:
        cells = [cell.strip().replace(" ", "") if at > 1 else cell.strip() for at, cell in enumerate(line.strip("|").split("|"))]
        rows[cells[0], cells[1]] = {name: float(cell) for name, cell in zip(names, cells) if re.fullmatch(r"[\d.]+", cell)}
    return rows


def main(path):
    (command, table), (_, written) = engine_run("table"), engine_run("written")
    old = open(path).read()
    out = [
        "# Benchmark results", "",
        "Special loads beside [the main table](../../docs/bench.md), with [the method](server-peers/README.md). `ALL=1 make bench` writes this file.", "",
        re.search(TARGETS, old)[0],
        "## Servers", "",
        environment(), "",
        "The peer and Kvorum take turns, round by round. The servers run on all cores but the last, the client on the last one. Compare operations per server "
        "CPU-second first. Operations per second and latencies also depend on whatever else the machine does (`foreign`, in cores).", "",
        "`interval` and everysec acknowledge after the write to the log, and sync it every second. `always` acknowledges after the sync.", "",
        peers.report(), "",
    ]
    if table:
        out += ["## Storage engines in one process", "",
                f"`{command}` in `tests/peers/lsm-peers`. Its README says what is equal and what cannot be. Figures are medians of the rounds. Compare CPU µs/op first.", "",
                table.strip(), ""]
    if written:
        own, peer = (engine_rows(written)["fillrandom + settle", engine]["write amp"] for engine in ("kvorum", "rocksdb"))
        out += [f"With 10 million keys, Kvorum writes {own:.2f} bytes for each byte put, and RocksDB {peer:.2f}.", ""]
    kept = old.partition(MARKER)[2]
    with open(path, "w") as file:
        file.write("\n".join(out) + "\n" + MARKER + (kept or "\n"))


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]))
