#!/usr/bin/env python3
"""Writes docs/bench.md from the results of the two harnesses. The text below its marker is written by hand and is kept."""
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

# Stages of lsm-peers with the most CPU time per operation, as a multiple of RocksDB's, that is aimed at.
CPU_TARGETS = {
    "fillrandom": 0.47,
    "readrandom hot (in cache)": 0.39,
    "readrandom cold (8 MiB cache)": 0.65,
    "readrandom 2 threads": 0.55,
    "readmissing": 0.7,
    "seekrandom (scan 100)": 0.6,
}
WRITTEN_TARGET = 1.1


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
    commit = first_line("git", "-C", HERE, "rev-parse", "--short=12", "HEAD")
    return (f"{time.strftime('%Y-%m-%d', time.gmtime())}, commit {commit}; {len(peers.CORES)} cores of {cpu}, {memory} GiB, Linux {platform.release()}; "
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


def engine_targets(rows, written):
    for stage, at_most in CPU_TARGETS.items():
        own, peer = rows.get((stage, "kvorum")), rows.get((stage, "rocksdb"))
        if own and peer:
            ratio = own["CPU us/op"] / peer["CPU us/op"]
            yield f"Engine against RocksDB, CPU µs/op: {stage}", f"≤ {at_most} ×", f"{ratio:.2f} × ({own['CPU us/op']:.2f} and {peer['CPU us/op']:.2f} µs)", ratio <= at_most
    if written:
        own, peer = (written["fillrandom + settle", engine]["write amp"] for engine in ("kvorum", "rocksdb"))
        yield ("Engine against RocksDB: bytes written for each byte put, 10 million keys", f"≤ {WRITTEN_TARGET} ×",
               f"{own / peer:.2f} × ({own:.2f} and {peer:.2f})", own <= WRITTEN_TARGET * peer)
    own, peer = rows.get(("fillsync 16 threads", "kvorum")), rows.get(("fillsync 16 threads", "fjall"))
    if own and peer:
        ratio = own["ops/s"] / peer["ops/s"]
        yield "Engine against fjall, ops/s: fillsync, 16 threads", "≥ 1 ×", f"{ratio:.2f} × ({own['ops/s']:,.0f} and {peer['ops/s']:,.0f})", ratio >= 1


def spread(ratios):
    return f"{min(ratios):.2f} to {max(ratios):.2f}"


def conclusion(rows):
    """What the figures say, in a sentence for each kind of peer that was measured."""
    ratios = {match.name: [peers.ratio_of(row)[0] for row in result["rows"] if row["at_least"]] for match, result in peers.results()}
    redis = ratios.get("one-interval", []) + ratios.get("one-always", [])
    if redis:
        yield f"For each CPU-second, one node serves {spread(redis)} times as many requests as Redis with the same durability."
    three = []
    if "three-always" in ratios:
        three.append(f"{spread(ratios['three-always'])} times as many requests as etcd")
    if "three-interval" in ratios:
        three.append(f"{spread(ratios['three-interval'])} times as many as Redis Cluster, which keeps two copies of a key where Kvorum keeps three")
    if three:
        yield f"Three nodes serve, for each CPU-second, {', and '.join(three)}."
    stages = [stage for stage, engine in rows if engine == "kvorum"]
    if stages:
        rocksdb, fjall = (sum(rows[stage, "kvorum"]["CPU us/op"] < rows[stage, peer]["CPU us/op"] for stage in stages if "CPU us/op" in rows[stage, peer])
                          for peer in ("rocksdb", "fjall"))
        yield f"The storage engine takes less CPU time than RocksDB in {rocksdb} of {len(stages)} workloads, and less than fjall in {fjall}."


def main(path):
    (command, table), (_, written) = engine_run("table"), engine_run("written")
    rows = engine_rows(table)
    targets = [*peers.targets(), *engine_targets(rows, engine_rows(written))]
    missed = [what for what, _, _, is_met in targets if not is_met]
    why = " [Why the others are missed](#why-targets-are-missed)" if missed else ""
    out = [
        "# Benchmarks", "",
        *conclusion(rows), "",
        "`make bench` writes this page, and `ALL=1 make bench` includes every peer and stage. All ratios come from one run on one machine. They show where Kvorum "
        "stands, and are too few to rank the stores.", "",
        environment(), "",
        "## Targets", "",
        f"{len(targets) - len(missed)} of {len(targets)} targets are met.{why}", "",
        "Server figures are Kvorum's operations per CPU-second of its processes, divided by the peer's, with values of 100 bytes and 50 connections.", "",
        "| what | target | measured | |", "|---|--:|--:|---|",
        *(f"| {what} | {target} | {measured} | {'met' if is_met else '**not met**'} |" for what, target, measured, is_met in targets), "",
        "## Servers", "",
        "The peer and Kvorum take turns, round by round. The servers run on all cores but the last, the client on the last one. Compare operations per server "
        "CPU-second first. Operations per second and latencies also depend on whatever else the machine does (`foreign`, in cores).", "",
        "`interval` and everysec acknowledge after the write to the log, and sync it every second. `always` acknowledges after the sync.", "",
        peers.report(), "",
    ]
    if table:
        out += ["## Storage engines in one process", "",
                f"`{command}` in `tests/peers/lsm-peers`. Its README says what is equal and what cannot be. Figures are medians of the rounds. Compare CPU µs/op first.", "",
                table.strip(), ""]
    out += ["## Run it again", "", "```sh", "make bench                        # the short list", "ALL=1 make bench                  # every peer that is installed",
            "ONLY=servers tests/peers/bench.sh # or ONLY=engines", "```", ""]
    kept = ""
    if os.path.exists(path):
        kept = open(path).read().partition(MARKER)[2]
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write("\n".join(out) + "\n" + MARKER + (kept or "\n"))
    print(f"{path}: {len(targets) - len(missed)} of {len(targets)} targets met", *missed, sep="\n  not met: ")


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]))
