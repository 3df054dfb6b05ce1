"""`kvorum import redis://` against `redis-cli --pipe`, its memory, and what a small backup costs the nodes."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence

from figure import Figure, Figures, Row, tell
from servers import Kvorum, Server
from setting import KVORUM, ROUNDS, RUN, peer_program, scaled

RATE = Row("import of a million keys from Redis: keys a second / `redis-cli --pipe`")
MEMORY = Row("import: peak memory of the command at 10 million keys / at a million")
BACKUP = Row("backup of 2,000 keys over TLS: CPU time of three nodes", unit=" s")

VALUE_BYTES = 100


class Source(Server):
    def command(self) -> list[str]:
        return [peer_program("redis-server"), "--port", str(self.port), "--save", "", "--enable-debug-command", "local"]

    def populate(self, count: int) -> None:
        if (reply := self.ask("DEBUG", "POPULATE", str(count), "key", str(VALUE_BYTES))) != "+OK":
            raise SystemExit(f"{self.name} answered {reply}")


def kvorum(*arguments: str) -> str:
    return subprocess.run([KVORUM, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


@contextlib.contextmanager
def three_nodes(flags: Sequence[str] = (), login: Sequence[str] = ()) -> Iterator[list[Kvorum]]:
    """`login` has the flags that the command line needs for them."""
    first = Kvorum("moving-0", 0, 256, ["--bootstrap", "--mode", "available", *flags])
    others = (Kvorum(f"moving-{place}", place, 256, ["--join", f"127.0.0.1:{first.peer_port}", *flags]) for place in (1, 2))
    nodes = [first, *others]

    def is_whole() -> bool:
        time.sleep(0.2)
        command = [str(KVORUM), "status", "--json", f"--admin=127.0.0.1:{first.admin_port}", *login]
        status = json.loads(subprocess.run(command, capture_output=True, text=True).stdout or "{}")
        return len(status.get("nodes", ())) == 3 and not status["moving"] and len(status["partitions"][0]["owners"]) == 3

    with contextlib.ExitStack() as stack:
        for node in nodes:
            node.erase()
            node.spawn()
            stack.callback(node.erase)
            stack.callback(node.stop)
        first.wait_until("its partitions moved", is_whole)
        yield nodes


def run_import(source: Source, node: Kvorum) -> tuple[float, int]:
    """Its seconds, and its peak memory in KiB."""
    begin = time.monotonic()
    child = subprocess.Popen([KVORUM, "import", f"redis://127.0.0.1:{source.port}", f"--admin=127.0.0.1:{node.admin_port}"])
    _, status, used = os.wait4(child.pid, 0)
    if status:
        raise SystemExit("the import has failed")
    return time.monotonic() - begin, used.ru_maxrss


def write_commands(count: int) -> str:
    """The keys and values of DEBUG POPULATE, as a file for `redis-cli --pipe`."""
    path = RUN / "moving.resp"
    with path.open("wb") as file:
        for number in range(count):
            key, value = b"key:%d" % number, (b"value:%d" % number).ljust(VALUE_BYTES, b"\0")
            file.write(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n" % (len(key), key, len(value), value))
    return str(path)


def pipe_secs(node: Kvorum, commands: str, *flags: str) -> float:
    begin = time.monotonic()
    with open(commands, "rb") as file:
        command = [peer_program("redis-cli"), "-p", str(node.port), "--pipe", *flags]
        subprocess.run(command, stdin=file, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - begin


def measure_import() -> Figures:
    count, source, pairs = scaled(1_000_000), Source("moving-source", 3), []
    commands = write_commands(count)
    with source.running_once():
        source.populate(count)
        for _ in range(min(ROUNDS, 3)):
            with three_nodes() as nodes:
                own, _ = run_import(source, nodes[0])
            with three_nodes() as nodes:
                pairs.append((count / own, count / pipe_secs(nodes[0], commands)))
            tell(f"import {pairs[-1][0]:,.0f}, pipe {pairs[-1][1]:,.0f} keys a second")
        peaks = []
        for keys in (count, 10 * count):
            source.populate(keys)
            node = Kvorum("moving-alone", 0, 256)
            with node.running_once():
                peaks.append(run_import(source, node)[1])
    os.remove(commands)
    return {RATE: Figure.of_ratios(pairs, "/s"), MEMORY: Figure.of_ratios([(peaks[1], peaks[0])], " KiB")}


def measure_backup() -> Figures:
    certs, rounds = str(RUN / "moving-certs"), []
    shutil.rmtree(certs, ignore_errors=True)
    kvorum("cert", "ca", "--certs", certs)
    kvorum("cert", "node", "localhost", "--certs", certs)
    with three_nodes(["--certs", certs], ["--certs", certs]) as nodes:
        pipe_secs(nodes[0], write_commands(2_000), "--tls", "--cacert", f"{certs}/ca.crt")
        command = [str(KVORUM), "backup", "-", f"--admin=127.0.0.1:{nodes[0].admin_port}", "--certs", certs]
        for _ in range(ROUNDS):
            before = sum(node.cpu_secs() for node in nodes)
            said = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=True).stderr
            rounds.append(sum(node.cpu_secs() for node in nodes) - before)
            if "keyspace 0: 2000 keys" not in said:
                raise SystemExit(f"the backup lacks keys: {said}")
    return {BACKUP: Figure(rounds)}
