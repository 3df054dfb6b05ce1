"""The processes that are measured: how they start and stop, and what the kernel counts for them."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from setting import FIRST_PORT, HERE, KVORUM, RUN, peer_program

# For clients, HTTP, other nodes, the relay in front of that, and two for cluster clients.
PORTS_EACH = 6
PATIENCE_SECS = 300
# A server is idle when it takes less than this share of a core for so long.
IDLE_CORES = 0.025
IDLE_SECS = 0.25

# Its shape depends on the command.
Reply = Any


class Client:
    """One connection."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")

    def send(self, *words: str | bytes) -> None:
        parts = (word.encode() if isinstance(word, str) else word for word in words)
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))

    def ask(self, *words: str | bytes) -> str:
        """The first line of the reply, with its sign. The reply must be a line or a string."""
        self.send(*words)
        line = self.replies.readline().decode().strip()
        if not line:
            raise ConnectionError("the server closed the connection")
        if line.startswith("$") and line != "$-1":
            self.replies.read(int(line[1:]) + 2)
        return line

    def value(self, *words: str) -> Reply:
        """The whole reply of a command that must succeed, as text, numbers and lists."""
        self.send(*words)
        return self.read_value()

    def read_value(self) -> Reply:
        line = self.replies.readline().decode().strip()
        sign, rest = line[:1], line[1:]
        if sign in ("", "-"):
            raise ConnectionError(rest or "the server closed the connection")
        if sign == "*":
            return [self.read_value() for _ in range(int(rest))]
        if sign == "$":
            return None if rest == "-1" else self.replies.read(int(rest) + 2)[:-2].decode()
        return int(rest) if sign == ":" else rest

    def write(self, *words: str | bytes) -> None:
        """Sends a command that must succeed."""
        if (reply := self.ask(*words)).startswith("-"):
            raise SystemExit(f"{words[0]!r} was answered with {reply}")

    def close(self) -> None:
        self.replies.close()
        self.socket.close()


class Server:
    """A process with a folder and ports of its own. `place` tells apart the ports of those that run together."""

    def __init__(self, name: str, place: int) -> None:
        self.name = name
        self.folder = RUN / name
        self.port = FIRST_PORT + place * PORTS_EACH
        self.environment: dict[str, str] = {}
        self.cores: Sequence[int] = ()

    def command(self) -> list[str]:
        raise NotImplementedError

    def is_ready(self) -> bool:
        return self.ask("PING") == "+PONG"

    def ask(self, *words: str) -> str:
        with contextlib.closing(Client(self.port)) as client:
            return client.ask(*words)

    def erase(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)

    def spawn(self) -> None:
        # Otherwise the load would go to whoever has the port.
        try:
            socket.create_server(("127.0.0.1", self.port)).close()
        except OSError as error:
            raise SystemExit(f"port {self.port} is taken: end the other run, or set PEERS_PORT") from error
        self.folder.mkdir(parents=True, exist_ok=True)
        pin = ["taskset", "-c", ",".join(map(str, self.cores))] if self.cores else []
        with (RUN / f"{self.name}.log").open("ab") as log:
            self.process = subprocess.Popen(
                [*pin, *self.command()], stdout=log, stderr=log, cwd=self.folder, env={**os.environ, **self.environment}
            )

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        try:
            self.process.wait(60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.spawn()
        try:
            self.wait_until("ready", self.is_ready)
            yield
        finally:
            self.stop()

    @contextlib.contextmanager
    def running_once(self) -> Iterator[None]:
        """From an empty folder, which is removed afterwards."""
        self.erase()
        try:
            with self.running():
                yield
        finally:
            self.erase()

    def wait_until(self, what: str, is_so: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_SECS
        while time.monotonic() < deadline and self.process.poll() is None:
            with contextlib.suppress(OSError, http.client.HTTPException):
                if is_so():
                    return
            time.sleep(0.01)
        raise SystemExit(f"{self.name} did not get {what}: see {RUN / self.name}.log")

    def settle(self, *others: Server) -> None:
        """Waits for the end of background work, also in other servers: compactions, or a child that rewrites a log."""
        servers = (self, *others)

        def is_idle() -> bool:
            before = [server.cpu_secs() for server in servers]
            time.sleep(IDLE_SECS)
            used = (server.cpu_secs() - secs for server, secs in zip(servers, before))
            has_children = any(server.about(f"task/{server.process.pid}/children") for server in servers)
            return max(used) < IDLE_SECS * IDLE_CORES and not has_children

        self.wait_until("idle", is_idle)

    def about(self, file: str) -> str:
        return Path(f"/proc/{self.process.pid}/{file}").read_text()

    def cpu_secs(self) -> float:
        """Of all threads, and of children that have ended."""
        # The id that clock_getcpuclockid(3) gives. That clock counts nanoseconds, and /proc only ticks.
        own = time.clock_gettime(~self.process.pid << 3 | 2)
        children = self.about("stat").rpartition(")")[2].split()[13:15]
        return own + sum(map(int, children)) / os.sysconf("SC_CLK_TCK")

    def counter(self, file: str, name: str) -> int:
        return next(int(line.split()[1]) for line in self.about(file).splitlines() if line.startswith(f"{name}:"))

    def device_read_bytes(self) -> int:
        return self.counter("io", "read_bytes")

    def written_bytes(self) -> int:
        return self.counter("io", "wchar")

    def memory_bytes(self) -> int:
        return self.counter("status", "VmRSS") * 1024

    def peak_memory_bytes(self) -> int:
        return self.counter("status", "VmHWM") * 1024

    def disk_bytes(self) -> int:
        """Allocated to the files of its folder."""
        total = 0
        for path in self.folder.rglob("*"):
            # A compaction may remove a file meanwhile.
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_blocks * 512
        return total

    def tables(self) -> list[Path]:
        return sorted(self.folder.rglob("*.sst"))


class Kvorum(Server):
    ALONE = ("--bootstrap", "--n", "1", "--r", "1", "--w", "1", "--durability", "interval")

    def __init__(self, name: str, place: int, memory_mib: int | None, flags: Sequence[str] = ALONE) -> None:
        """With a size of memory it has one shard, and without one the default of both."""
        super().__init__(name, place)
        self.flags = ["--memory", f"{memory_mib}M", "--shards", "1", *flags] if memory_mib else list(flags)
        self.admin_port, self.peer_port, self.cluster_port = self.port + 1, self.port + 2, self.port + 4

    def command(self) -> list[str]:
        ports = {"listen": self.port, "admin": self.admin_port, "peer": self.peer_port}
        addresses = [f"--{flag}=127.0.0.1:{port}" for flag, port in ports.items()]
        return [str(KVORUM), "server", "--data", "data", "--name", self.name, *addresses, *self.flags]

    def fetch(self, path: str) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.admin_port, timeout=30)) as connection:
            connection.request("GET", path)
            answer = connection.getresponse()
            if answer.status != 200:
                raise ConnectionError(f"{path} of {self.name}: status {answer.status}")
            return answer.read()

    def is_ready(self) -> bool:
        self.fetch("/readyz")
        return self.ask("DBSIZE").startswith(":")

    def wait_for_copies(self, count: int) -> None:
        def is_still() -> bool:
            time.sleep(0.1)
            status = json.loads(self.fetch("/status"))
            return not status["moving"] and all(len(partition["owners"]) == count for partition in status["partitions"])

        self.wait_until("its partitions moved", is_still)


class Valkey(Server):
    flags: Sequence[str] = ()

    def command(self) -> list[str]:
        log = ["--save", "", "--appendonly", "yes", "--appendfsync", "everysec"]
        return [peer_program("valkey-server"), "--bind", "127.0.0.1", "--port", str(self.port), *log, *self.flags]


class Kvrocks(Server):
    def __init__(self, name: str, place: int, memory_mib: int) -> None:
        super().__init__(name, place)
        self.options = {
            "workers": "8",
            "rocksdb.compression": "lz4",
            # With two memtables, that is the memory which Kvorum gets.
            "rocksdb.block_cache_size": str(memory_mib * 3 // 4),
            "rocksdb.write_buffer_size": str(memory_mib // 8),
        }

    def command(self) -> list[str]:
        options = {"bind": "127.0.0.1", "port": str(self.port), "dir": str(self.folder), **self.options}
        return [peer_program("kvrocks"), *(word for name, value in options.items() for word in (f"--{name}", value))]


@contextlib.contextmanager
def relay(ports: list[int], round_trip_secs: float) -> Iterator[None]:
    """Passes what comes to each port + 1 on to that port, over a long wire."""
    command = [sys.executable, str(HERE / "relay.py"), str(round_trip_secs / 2), *map(str, ports)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            if not (process.stdout and process.stdout.readline()):
                raise SystemExit("the relay did not start")
            yield
        finally:
            process.terminate()
