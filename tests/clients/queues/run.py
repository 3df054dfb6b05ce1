"""Runs a job queue, or a layer for broadcasts, on three nodes while each node is killed once.

    .tools/queues/bin/python tests/clients/queues/run.py PROGRAM --db N [--tagged] --jobs 2000 PORT PORT PORT

The caller kills the nodes. This prints `kill 0`, `kill 1` and `kill 2`, and after each it expects a line on stdin once
that node runs again. Its last line is a summary. If something is missing, it says what on stderr and exits with 1.

A queue has a producer on the first node and a worker on each of the others. They get their addresses in QUEUE_URLS and
the hash tag, or nothing, in QUEUE_TAG. The producer reads orders from stdin. All append events to the file QUEUE_EVENTS:

    order       event
    job N       acked N, or refused N if enqueueing raised
                ran N WORKER, from the worker with that QUEUE_WORKER
    audit       audit WAITING N...: the length of the queue, and the jobs that the store keeps as taken but not done
    features    features, once delays, retries and results have worked
    round N     round, once N broadcasts have reached every client (Socket.IO and Channels only)
"""

from __future__ import annotations

import argparse
import os
import select
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
# For the programs of requirements-redis5.txt.
PYTHON_REDIS5 = f"{sys.prefix}/redis5/bin/python"
NODE_COUNT = 3
WORKERS = ("worker1", "worker2")
# The producer stays this close to the workers, so that both are busy at each kill.
BACKLOG_MAX = 150
# Jobs in the store at each kill: far more than any program may lose.
BACKLOG_AT_KILL = 100
ORDERS_OPEN_MAX = 20
# While a node is away, the load soon drops to bursts. Otherwise the other worker would leave no jobs for the next kill.
BURST_JOBS = 10
BURST_INTERVAL_S = 0.4
# Missing jobs are looked for in the store when none has run for this long.
QUIET_S = 1.0
# These two only end a run that fails, so they are long enough for a busy machine.
PATIENCE_S = 120
TIMEOUT_S = 800


@dataclass(frozen=True)
class Program:
    producer: list[str]
    worker: list[str]
    # Acknowledged jobs that may stay without a run, for each worker process and kill: gone, or kept in the store.
    lost_max: int = 0
    kept_max: int = 0


def script(*command: str) -> tuple[list[str], list[str]]:
    return [*command, "produce"], [*command, "work"]


PROGRAMS = {
    # BRPOP removes a job for good. If its answer is lost, so is the job: one for each of the two threads.
    "sidekiq": Program(["ruby", "with_sidekiq.rb"], ["sidekiq", "-r", "./with_sidekiq.rb", "-C", "sidekiq.yml"], lost_max=2),
    "huey": Program(*script(sys.executable, "with_huey.py"), lost_max=2),
    # A worker has one BRPOP under way, and only then copies the job to the hash `unacked`: that one can be lost. The four
    # that it has prefetched may stay in the hash until the visibility timeout of an hour gives them back.
    "celery": Program(*script(sys.executable, "with_celery.py"), lost_max=1, kept_max=4),
    # BLMOVE loses nothing. The job in hand stays in the intermediate list or a registry, and RQ later calls it failed.
    "rq": Program(*script(sys.executable, "with_rq.py"), kept_max=1),
    # A job whose lock has expired is given back to the queue, so all have to run.
    "bullmq": Program(*script("node", "with_bullmq.mjs")),
    # The ten jobs of a worker stay marked as taken for five minutes.
    "arq": Program(*script(PYTHON_REDIS5, "with_arq.py"), kept_max=10),
    # The four jobs of a fetch whose answer is lost stay with their worker as long as that lives.
    "dramatiq": Program(*script(sys.executable, "with_dramatiq.py"), kept_max=4),
    # A read takes 100 entries. They stay pending for ten minutes before another consumer claims them.
    "taskiq": Program(*script(sys.executable, "with_taskiq.py"), kept_max=100),
    # Another worker claims a job that has been idle for a minute, so all have to run.
    "streaq": Program(*script(sys.executable, "with_streaq.py")),
    "channels": Program([PYTHON_REDIS5, "with_channels.py"], []),
    "socket.io": Program(["node", "with_socket_io.mjs"], []),
}


class Failure(Exception):
    """The run has not shown what it must."""


class Run:
    """The processes of one program, and what they have reported."""

    def __init__(self, program: Program, urls: list[str], tag: str, folder: Path) -> None:
        self.program, self.urls, self.tag, self.folder = program, urls, tag, folder
        self.began = time.monotonic()
        self.children: dict[str, subprocess.Popen[bytes]] = {}
        self.restart_count = 0
        (folder / "events").touch()
        self.events_offset = 0
        self.is_node_down = False
        # Jobs are numbered from 1, in the order in which they are sent.
        self.sent_count = 0
        self.refused_count = 0
        self.acked: set[int] = set()
        self.runs: Counter[int] = Counter()
        self.last_run_at = self.began
        self.newest_run = dict.fromkeys(WORKERS, 0)
        self.answers: dict[str, list[int]] = {}

    def start(self, name: str) -> None:
        is_worker = name in WORKERS
        urls = [self.urls[1 + WORKERS.index(name)]] if is_worker else self.urls
        variables = {"QUEUE_URLS": " ".join(urls), "QUEUE_TAG": self.tag, "QUEUE_WORKER": name}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.children[name] = subprocess.Popen(
                self.program.worker if is_worker else self.program.producer,
                cwd=HERE,
                env={**os.environ, **variables, "QUEUE_EVENTS": str(self.folder / "events")},
                stdin=subprocess.DEVNULL if is_worker else subprocess.PIPE,
                stdout=log,
                stderr=log,
                bufsize=0,
            )

    def stop(self) -> None:
        for child in self.children.values():
            child.kill()
            child.wait()

    def order(self, line: str) -> None:
        pipe = self.children["producer"].stdin
        assert pipe is not None
        pipe.write(f"{line}\n".encode())

    def ask_for_kill(self, node: int) -> None:
        self.is_node_down = True
        print(f"kill {node}", flush=True)

    def read_events(self) -> None:
        with (self.folder / "events").open("rb") as file:
            file.seek(self.events_offset)
            data = file.read()
        whole = data[: data.rfind(b"\n") + 1]
        self.events_offset += len(whole)
        for kind, *words in map(str.split, whole.decode().splitlines()):
            if kind == "acked":
                self.acked.add(int(words[0]))
            elif kind == "refused":
                self.refused_count += 1
            elif kind == "ran":
                self.runs[int(words[0])] += 1
                self.newest_run[words[1]] = max(self.newest_run[words[1]], int(words[0]))
                self.last_run_at = time.monotonic()
            else:
                self.answers[kind] = [int(word) for word in words]

    def supervise(self) -> None:
        for name, child in list(self.children.items()):
            if child.poll() is None:
                continue
            # A worker that has never run a job did not end because of a kill.
            if not self.newest_run.get(name):
                raise Failure(f"{name} ended with status {child.returncode}")
            self.restart_count += 1
            self.start(name)

    def until(self, what: str, is_done: Callable[[], bool], act: Callable[[], None] = lambda: None) -> None:
        deadline = min(time.monotonic() + PATIENCE_S, self.began + TIMEOUT_S)
        while not is_done():
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting until {what}")
            act()
            if select.select([sys.stdin] if self.is_node_down else [], [], [], 0.02)[0]:
                if not sys.stdin.readline():
                    raise Failure("stdin ended while a node was down")
                self.is_node_down = False
            self.read_events()
            self.supervise()

    def ask(self, order: str) -> list[int]:
        kind = order.split()[0]
        self.order(order)
        self.until(f"the producer answers `{order}`", lambda: kind in self.answers)
        return self.answers.pop(kind)

    def open_count(self) -> int:
        return self.sent_count - len(self.acked) - self.refused_count

    def missing(self) -> set[int]:
        return self.acked - self.runs.keys()

    def feed(self, acked_max: int) -> None:
        """Sends jobs until `acked_max` are acknowledged. A refused one is replaced under a new number."""
        room = min(ORDERS_OPEN_MAX, BACKLOG_MAX - len(self.missing()), acked_max - len(self.acked))
        for _ in range(room - self.open_count()):
            self.sent_count += 1
            self.order(f"job {self.sent_count}")

    def recover(self, full_speed_jobs: int) -> None:
        """Keeps up a load until the node is back and each worker has run a job that was sent after that."""
        began, base = time.monotonic(), len(self.acked) + full_speed_jobs

        def feed() -> None:
            self.feed(base + BURST_JOBS * int((time.monotonic() - began) / BURST_INTERVAL_S))

        self.until("the node runs again", lambda: not self.is_node_down, feed)
        sent_count = self.sent_count
        self.until("both workers run new jobs", lambda: min(self.newest_run.values()) > sent_count, feed)

    def load(self, run_count: int) -> None:
        """Runs at full speed, and returns while jobs are still being sent."""
        self.until(f"{run_count} jobs have run", lambda: len(self.runs) >= run_count, lambda: self.feed(sys.maxsize))

    def build_backlog(self) -> None:
        """Pauses the workers briefly. Fast ones keep the queue empty, and a kill would find nothing to lose."""
        for name in WORKERS:
            self.children[name].send_signal(signal.SIGSTOP)
        self.until("there is a backlog", lambda: len(self.missing()) >= BACKLOG_AT_KILL, lambda: self.feed(sys.maxsize))
        for name in WORKERS:
            self.children[name].send_signal(signal.SIGCONT)
        self.load(len(self.runs) + 1)

    def account(self) -> tuple[int, int]:
        """Waits until each acknowledged job has run or is excused. Returns how many are lost and how many kept."""
        chances = len(WORKERS) * NODE_COUNT
        lost_max, kept_max = self.program.lost_max * chances, self.program.kept_max * chances
        deadline = time.monotonic() + PATIENCE_S
        while True:
            self.until("the workers rest", lambda: not self.missing() or time.monotonic() > self.last_run_at + QUIET_S)
            waiting_count, *held = self.ask("audit")
            lost, kept = self.missing() - set(held), self.missing() & set(held)
            if not self.missing() or (waiting_count == 0 and len(lost) <= lost_max and len(kept) <= kept_max):
                return len(lost), len(kept)
            if time.monotonic() > deadline:
                raise Failure(
                    f"acknowledged jobs did not run: {waiting_count} wait in the queue, {sorted(lost)} are not accounted for "
                    f"({lost_max} allowed), {sorted(kept)} are kept as taken ({kept_max} allowed)"
                )
            self.last_run_at = time.monotonic()

    def jobs(self, count: int) -> str:
        for name in ("producer", *WORKERS):
            self.start(name)
        self.recover(0)
        for node in range(NODE_COUNT):
            self.load(count * (node + 1) // 4)
            self.build_backlog()
            self.ask_for_kill(node)
            self.recover(count // 10)
        self.until(
            "all jobs are acknowledged", lambda: len(self.acked) >= count and not self.open_count(), lambda: self.feed(count)
        )
        lost_count, kept_count = self.account()
        self.ask("features")
        return (
            f"{len(self.acked)} jobs acknowledged, {self.refused_count} not; {lost_count} lost with a connection, "
            f"{kept_count} kept as taken, {sum(runs > 1 for runs in self.runs.values())} ran twice; "
            f"{self.restart_count} restarts of workers"
        )

    def broadcasts(self, count: int) -> str:
        self.start("producer")
        self.ask(f"round {count // 4}")
        for node in range(NODE_COUNT):
            self.ask_for_kill(node)
            self.until("the node runs again", lambda: not self.is_node_down)
            self.ask(f"round {count // 4}")
        return f"{count // 4 * 4} broadcasts reached the clients of {NODE_COUNT} servers"

    def report(self) -> str:
        lines = [f"{self.sent_count} sent, {len(self.acked)} acknowledged, {len(self.runs)} ran; newest: {self.newest_run}"]
        lines.append(f"acknowledged and not run: {sorted(self.missing())}")
        for name in self.children:
            tail = (self.folder / f"{name}.log").read_text(errors="replace").splitlines()[-25:]
            lines += [f"the end of {name}'s log:", *(f"  {line[:300]}" for line in tail)]
        return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", choices=PROGRAMS)
    parser.add_argument("--db", type=int, required=True)
    parser.add_argument("--tagged", action="store_true", help="give the program a hash tag, if it takes one")
    parser.add_argument("--jobs", type=int, default=2000, help="at least this many are acknowledged")
    parser.add_argument("ports", type=int, nargs=NODE_COUNT)
    args = parser.parse_args()
    urls = [f"redis://127.0.0.1:{port}/{args.db}" for port in args.ports]
    # As an exception, so that the children are ended.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory() as folder:
        run = Run(PROGRAMS[args.program], urls, "{jobs}" if args.tagged else "", Path(folder))
        try:
            summary = run.jobs(args.jobs) if run.program.worker else run.broadcasts(args.jobs)
        except (Failure, OSError) as failure:
            sys.exit(f"{args.program}: {failure}\n{run.report()}")
        finally:
            run.stop()
    print(f"{args.program} in database {args.db}: {summary}; {time.monotonic() - run.began:.1f} s")


if __name__ == "__main__":
    main()
