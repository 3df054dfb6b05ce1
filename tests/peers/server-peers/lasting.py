#!/usr/bin/env python3
"""Long runs that show that a cluster can be lived with: lasting.py RUN

  expired   10 million keys with a TTL of 10 s, written into three nodes in ten minutes; then a quiet minute
  deleted   the same with a DEL for each key, 10 s after its SET
  start     one node with 20 million keys starts, after a stop and after kill -9
  scan      a whole SCAN of one node with 2 million dead keys and 10 live ones
  resize    three nodes become six and three again under load: copies that moved, against those that had to

Each run has ports of its own, so several can run at once. The environment is that of peers.py.
"""
import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True
import peers  # noqa: E402

BATCH, TTL_SECS = 1_000, 10


class Nodes(peers.Kvorum):
    options, node_options, cores = [], ["--memory", "256M"], peers.CORES

    def __init__(self, name, port, count):
        self.name, self.ports = f"lasting-{name}", list(range(port, port + count))
        if count == 1:
            self.options = peers.Kvorum1Interval.options
        if name == "start":
            self.node_options = []  # With the default memory, memtables and their logs are the largest.
        super().__init__()

    def metric(self, name, ports=None):
        """The sum over nodes and labels."""
        lines = (line for port in ports or self.ports for line in peers.fetch(port + 200, "/metrics")[1].decode().splitlines())
        return sum(float(line.split()[-1]) for line in lines if line.replace("{", " ").startswith(f"kvorum_{name} "))


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.answers = self.socket.makefile("rb")

    def write(self, lines):
        """Sends inline commands with answers of one line; returns how many were refused."""
        self.socket.sendall(b"".join(lines))
        return sum(self.answers.readline().startswith(b"-") for _ in lines)

    def scan(self):
        """All keys."""
        cursor, keys = b"0", []
        while True:
            self.socket.sendall(b"SCAN %s COUNT 1000\r\n" % cursor)
            _, _, cursor, count = (self.answers.readline().strip() for _ in range(4))
            keys += [self.answers.readline() for _ in range(2 * int(count[1:]))][1::2]
            if cursor == b"0":
                return keys


def sets(batch, option=b""):
    """Half of each value compresses, as in kvload."""
    letters, rest = os.urandom(25 * BATCH).hex().encode(), b"x" * 50 + option
    return [b"SET key:%012d %s%s\r\n" % (batch * BATCH + at, letters[50 * at:50 * at + 50], rest) for at in range(BATCH)]


def deletes(batch):
    return [b"DEL key:%012d\r\n" % number for number in range(batch * BATCH, (batch + 1) * BATCH)]


def churn(nodes, is_deleted):
    batches, secs = 10_000, 600
    lag = batches * TTL_SECS // secs if is_deleted else 0
    clients, refused, begin = [Client(port) for port in nodes.ports], 0, time.time()

    def tell(when):
        figures = nodes.metric("lsm_sstable_bytes"), peers.disk_bytes(nodes.dir), peers.memory_bytes(nodes.pids())
        print(f"| {when} | {time.time() - begin:.0f} | " + " | ".join(f"{each / peers.MIB:.0f}" for each in figures) + " |", flush=True)

    print("| million keys | s | tables, MiB | folders, MiB | memory, MiB |\n|---|--:|--:|--:|--:|")
    for batch in range(batches + lag):
        time.sleep(max(0, begin + batch * secs / batches - time.time()))
        if batch < batches:
            refused += clients[batch % 3].write(sets(batch, b"" if is_deleted else b" EX %d" % TTL_SECS))
        if is_deleted and batch >= lag:
            refused += clients[batch % 3].write(deletes(batch - lag))
        if (batch + 1) % 1_000 == 0:
            tell((batch + 1) * BATCH // 1_000_000)
    time.sleep(60 + (0 if is_deleted else TTL_SECS))
    tell("a quiet minute after the last key died")
    left = nodes.metric("lsm_sstable_bytes") + nodes.metric("lsm_log_bytes")
    print(f"Refused: {refused}. Left in tables and logs: {100 * left / (3 * batches * BATCH * 116):.2f} % of the keys' and values' bytes.")


def lengthen_log(nodes):
    """Writes until a flush shortens the log, then until it is almost as long as it was. Returns its bytes."""
    client, longest, is_flushed = Client(nodes.ports[0]), 0, False
    for batch in itertools.count():
        client.write(sets(batch))
        time.sleep(0.01)
        log_bytes = nodes.metric("lsm_log_bytes")
        if is_flushed and log_bytes >= min(0.9 * longest, 60 * peers.MIB):
            return log_bytes
        is_flushed, longest = is_flushed or log_bytes < longest, max(longest, log_bytes)


def start(nodes):
    peers.fill(nodes, 20_000_000, 100)
    for name, how in (("kill -9", signal.SIGKILL), ("a stop", signal.SIGTERM)):
        log_bytes = lengthen_log(nodes)
        nodes.stop(how)
        secs = peers.answers_with(nodes, "key:000000000001")
        peers.wait_for("readiness", nodes.is_ready)
        print(f"After {name}, with {log_bytes / peers.MIB:.0f} MiB of log: the first value after {secs:.2f} s")


def scan(nodes):
    client, end = Client(nodes.ports[0]), time.time() + 40
    refused = sum(client.write(sets(batch, b" PXAT %d" % (end * 1_000))) for batch in range(2_000))
    refused += client.write([b"SET live:%d 1\r\n" % number for number in range(10)])
    if refused or time.time() > end:
        raise SystemExit(f"{refused} writes were refused, or the keys ended before all were written")
    for after in (0.1, 5, 60):
        time.sleep(max(0, end + after - time.time()))
        removed, begin = nodes.metric("collected_cells_total"), time.time()
        count = len(client.scan())
        print(f"{after} s after they died, {removed:,.0f} removed: {count} keys in {1_000 * (time.time() - begin):.0f} ms")


def resize(nodes):
    keys, old = 300_000, list(nodes.ports)
    new = [port + 3 for port in old]
    peers.fill(nodes, keys, 100)

    def is_settled(count):
        status = json.loads(peers.fetch(old[0] + 200, "/status")[1])
        return status["moving"] == 0 and len({str(owner) for each in status["partitions"] for owner in each["owners"]}) == count

    with ThreadPoolExecutor() as pool:
        load = pool.submit(peers.load, nodes, mix="a", keys=keys, rate=2_000, warm=0, secs=90)
        before = nodes.metric("transferred_cells_total")
        for port in new:
            nodes.join(port)
        peers.wait_for("six nodes", lambda: is_settled(6))
        time.sleep(1)
        moved, least = nodes.metric("transferred_cells_total", old + new) - before, nodes.metric("keys", new)
        print(f"3 → 6: {moved:,.0f} copies moved, {moved / least:.2f} × what the new nodes hold")
        moved = least = 0
        while new:
            port = new.pop()
            least += nodes.metric("keys", [port])
            moved -= nodes.metric("transferred_cells_total", old + new)
            drain = [nodes.bin, "node", "drain", f"n{port - old[0] + 1}", "--yes", "--admin", f"127.0.0.1:{old[0] + 200}"]
            subprocess.run(drain, check=True, capture_output=True)
            time.sleep(1)
            moved += nodes.metric("transferred_cells_total", old + new)
        print(f"6 → 3: {moved:,.0f} copies moved, {moved / least:.2f} × what the drained nodes held")
        print(f"The load was still running: {not load.done()}. Its errors: {load.result()['errs']}, keys missed: {load.result()['misses']}")


RUNS = {"expired": (7700, 3, lambda nodes: churn(nodes, False)), "deleted": (7710, 3, lambda nodes: churn(nodes, True)),
        "start": (7720, 1, start), "scan": (7725, 1, scan), "resize": (7730, 3, resize)}

if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in RUNS:
        raise SystemExit(__doc__)
    first_port, node_count, run = RUNS[sys.argv[1]]
    cluster = Nodes(sys.argv[1], first_port, node_count)
    try:
        cluster.start()
        run(cluster)
    finally:
        cluster.stop()
        shutil.rmtree(cluster.dir, ignore_errors=True)
