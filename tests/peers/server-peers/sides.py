"""The servers of one side of a comparison, and the load that `valkey-benchmark` gives them."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Callable, Iterator, Sequence

from servers import Client, Kvorum, Server
from setting import CLIENT_CORES, SERVER_CORES, peer_program


class Side:
    """The servers of one side of a comparison, and the database that clients use."""

    def __init__(self, servers: Sequence[Server], database: int = 0) -> None:
        self.servers, self.database = servers, database
        self.asked = servers[0]

    @contextlib.contextmanager
    def client(self) -> Iterator[Client]:
        with contextlib.closing(Client(self.asked.port)) as client:
            client.write("SELECT", str(self.database))
            yield client

    def ask(self, *words: str) -> str:
        with self.client() as client:
            return client.ask(*words)

    def port_for(self, tag: str) -> int:
        """Where a client sends the commands on keys with this hash tag."""
        return self.asked.port

    def run_client(self, *command: str) -> str:
        """Returns what a program prints. If the servers are kept on some cores, it runs on the others."""
        pin = ["taskset", "-c", ",".join(map(str, CLIENT_CORES))] if self.asked.cores else []
        done = subprocess.run([*pin, *command], capture_output=True, text=True, timeout=600)
        if done.returncode:
            raise SystemExit(f"{self.asked.name}, {' '.join(command)}: status {done.returncode}, {done.stderr.strip()}")
        return done.stdout

    def expect(self, command: str, count: int) -> None:
        if (reply := self.ask(*command.split())) != f":{count}":
            raise SystemExit(f"{self.asked.name}: {command} is {reply}, and should be {count}")

    def send(self, command: str, times: int, numbers: int, flags: str = "-c 50 -P 16") -> float:
        """With valkey-benchmark, which fails at an error reply. Returns the requests a second."""
        line = f"-h 127.0.0.1 -p {self.asked.port} --dbnum {self.database} -n {times} -r {numbers} --csv {flags} -- {command}"
        return float(self.run_client(peer_program("valkey-benchmark"), *line.split()).splitlines()[-1].split('","')[-7])

    def fill(self, command: str, count: int) -> None:
        self.per_cpu_second(command, count, count, "-c 10 -P 10 --sequential")

    def cpu_secs_of(self, work: Callable[[], object]) -> float:
        """Of all its servers, with the background work that follows."""
        before = sum(server.cpu_secs() for server in self.servers)
        work()
        self.servers[0].settle(*self.servers[1:])
        return sum(server.cpu_secs() for server in self.servers) - before

    def per_cpu_second(self, command: str, times: int, numbers: int, flags: str = "-c 50 -P 16") -> float:
        return times / self.cpu_secs_of(lambda: self.send(command, times, numbers, flags))

    def in_round(self, number: int) -> Side:
        """Each node of Kvorum takes its turn as the one that is asked."""
        if isinstance(self.asked, Kvorum):
            self.asked = self.servers[number % len(self.servers)]
        return self


@contextlib.contextmanager
def running(*servers: Server, cores: Sequence[int] = SERVER_CORES) -> Iterator[Side]:
    with contextlib.ExitStack() as stack:
        for server in servers:
            server.cores = cores
            stack.enter_context(server.running_once())
        yield Side(servers)


@contextlib.contextmanager
def kvorum_nodes(
    count: int, *flags: str, mode: Sequence[str] = ("--mode", "available"), cores: Sequence[int] = SERVER_CORES
) -> Iterator[Side]:
    """A new cluster on the first places. `mode` has the flags that only its first node gets."""
    first = Kvorum("node-0", 0, None, ["--bootstrap", *mode, *flags])
    join = ["--join", f"127.0.0.1:{first.peer_port}", *flags]
    with running(first, *(Kvorum(f"node-{place}", place, None, join) for place in range(1, count)), cores=cores) as side:
        first.wait_for_copies(count)
        yield side
