#!/usr/bin/env python3
"""Builds the integration tests and runs them side by side, each in a process of its own, longest first.

Most of them wait for nodes most of the time, so many run at once. tests/data/durations.txt says how long each takes and
how much of a core it uses, and durations-long.txt the same with KVORUM_TESTS=long. That decides the order and the number
at a time, never a result. A test whose name ends in `_on_a_quiet_machine` runs alone, after the others. No test runs
twice. KVORUM_TESTS selects tiers (tiers.py); a test that is named runs whatever its tier is.

A test in tests/known-faults.txt must exist, and must fail with the text that is listed there.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from fnmatch import fnmatchcase
from pathlib import Path
from typing import IO

import known_faults
from tiers import TIERS_OF_RUN, tier_of

ROOT = Path(__file__).resolve().parents[2]
RUN = os.environ.get("KVORUM_TESTS", "short")
DURATIONS = ROOT / "tests" / "data" / ("durations-long.txt" if RUN == "long" else "durations.txt")
KNOWN_FAULTS = known_faults.read(ROOT)
QUIET_SUFFIX = "_on_a_quiet_machine"
# A test hangs if it runs longer than this, and also so many times longer than recorded. A slower machine that runs
# other tests beside it may need that factor.
TIMEOUT_S = 900
SLOWDOWN_MAX = 8
# Tests at a time for each core, however idle they are. Memory and disk set this limit.
TESTS_PER_CORE = 4


@dataclass(frozen=True)
class Duration:
    """What a test takes; the defaults are for a test that was never recorded."""

    seconds: float = 5.0
    cpu_seconds: float = 2.0

    @property
    def cores(self) -> float:
        return self.cpu_seconds / max(self.seconds, 0.1)

    @property
    def timeout_s(self) -> float:
        return max(TIMEOUT_S, SLOWDOWN_MAX * self.seconds)


@dataclass(frozen=True)
class Test:
    suite: str
    name: str
    program: str
    folder: Path
    tier: str
    expected: Duration

    @property
    def label(self) -> str:
        return f"{self.suite}::{self.name}"


@dataclass
class Running:
    test: Test
    process: subprocess.Popen[bytes]
    output: IO[bytes]
    began: float


class Verdict(Enum):
    PASSED = "ok"
    FAILED = "FAILED"
    SKIPPED = "skipped"
    KNOWN = "known fault"


@dataclass(frozen=True)
class Result:
    test: Test
    has_passed: bool
    took: Duration
    output: str

    @property
    def was_skipped(self) -> bool:
        """The system lacks what the test needs, such as a network namespace, or the test harness has ignored it."""
        return self.has_passed and ("SKIPPED:" in self.output or "; 1 ignored;" in self.output)

    @property
    def verdict(self) -> Verdict:
        if self.was_skipped:
            return Verdict.SKIPPED
        if fault := KNOWN_FAULTS.get(self.test.label):
            has_failed_in_time = not self.has_passed and self.took.seconds <= self.test.expected.timeout_s
            return Verdict.KNOWN if has_failed_in_time and fault.is_shown_by(self.output) else Verdict.FAILED
        return Verdict.PASSED if self.has_passed else Verdict.FAILED


def read_durations() -> dict[str, Duration]:
    rows = (line.split() for line in DURATIONS.read_text().splitlines() if line and not line.startswith("#"))
    return {label: Duration(float(seconds), float(cpu_seconds)) for seconds, cpu_seconds, label in rows}


def write_durations(tests: list[Test], results: list[Result]) -> None:
    """Tests that did not run keep their recorded durations."""
    durations = read_durations() | {result.test.label: result.took for result in results}
    lines = ["# Seconds and CPU-seconds of each integration test, for their order. CONTRIBUTING.md says how to record."]
    for label in sorted(durations.keys() & {test.label for test in tests}):
        lines.append(f"{durations[label].seconds:.1f} {durations[label].cpu_seconds:.1f} {label}")
    DURATIONS.write_text("\n".join(lines) + "\n")


def build(suite: str) -> Iterator[Test]:
    """Builds the server and the suites whose names match, and lists their tests."""
    # With both packages, cargo picks the features that the server alone has, and compiles the core once.
    command = [os.environ.get("CARGO", "cargo"), "build", "--locked", "-p", "kvorum-server", "-p", "kvorum-tests"]
    command += ["--bin", "kvorum", "--test", suite, "--message-format", "json-render-diagnostics"]
    messages = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
    durations = read_durations()
    for message in map(json.loads, messages.splitlines()):
        if not message.get("executable"):
            continue
        target, program = message["target"]["name"], message["executable"]
        if target == "kvorum":
            os.environ.setdefault("KVORUM_BIN", program)
        elif message["target"]["kind"] == ["test"]:
            for line in subprocess.check_output([program, "--list", "--format", "terse"], text=True).splitlines():
                name = line.rpartition(": ")[0]
                expected = durations.get(f"{target}::{name}", Duration())
                tier = tier_of(Path(message["target"]["src_path"]), name)
                yield Test(target, name, program, Path(message["manifest_path"]).parent, tier, expected)


def check_known_faults_exist(built: list[Test], suite: str) -> None:
    listed = {label for label in KNOWN_FAULTS if fnmatchcase(label.partition("::")[0], suite)}
    if missing := listed - {test.label for test in built}:
        sys.exit(f"{known_faults.LIST} names tests that do not exist: {', '.join(sorted(missing))}")


def start(test: Test) -> Running:
    output = tempfile.TemporaryFile()  # noqa: SIM115 - `reap` closes it.
    # In a process group of its own, so that its nodes can be ended with it.
    process = subprocess.Popen(
        [test.program, "--exact", test.name, "--quiet"],
        cwd=test.folder,
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        start_new_session=True,
    )
    return Running(test, process, output, time.monotonic())


def kill_group(running: Running) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(running.process.pid, signal.SIGKILL)


def reap(running: Running) -> Result | None:
    """The result of a test that has ended."""
    seconds = time.monotonic() - running.began
    timeout_s = running.test.expected.timeout_s
    if seconds > timeout_s:
        kill_group(running)
    pid, status, used = os.wait4(running.process.pid, os.WNOHANG)
    if pid == 0:
        return None
    running.process.returncode = status
    kill_group(running)
    with running.output as file:
        file.seek(0)
        output = file.read().decode(errors="replace")
    if seconds > timeout_s:
        output += f"\nthe test did not end within {timeout_s:.0f} s and was killed"
    return Result(running.test, status == 0, Duration(seconds, used.ru_utime + used.ru_stime), output)


def next_test(waiting: list[Test], running: list[Test], cores: int, jobs: int) -> Test | None:
    """The longest waiting test that fits beside the running ones."""
    if not running:
        return waiting[0] if waiting else None
    if len(running) >= jobs or running[0].name.endswith(QUIET_SUFFIX):
        return None
    # A little more than there is, for a test does not use its share all the time.
    free = cores * 1.25 - sum(test.expected.cores for test in running)
    return next((test for test in waiting if test.expected.cores <= free and not test.name.endswith(QUIET_SUFFIX)), None)


def report(result: Result) -> None:
    word = result.verdict.value
    # Of a test that passes, only the figures that it prints with `say`.
    figures = [line for line in result.output.splitlines() if line.startswith("    ")] if result.has_passed else []
    print("\n".join([f"{word} {result.took.seconds:5.1f} s {result.test.label}", *figures]), flush=True)


def explain_failure(result: Result) -> None:
    print(f"\n---- {result.test.label} ----\n{result.output.strip()}")
    if fault := KNOWN_FAULTS.get(result.test.label):
        print(f"{known_faults.LIST} expects this test to fail with `{fault.text}`")
        if result.has_passed:
            print(f"it has passed: if the fault is mended, remove its row and {fault.link}")
        else:
            print("it has failed for another reason")
    print(f"repeat with: make process-test SUITE={result.test.suite} TEST={result.test.name}")


def run(tests: list[Test], cores: int, jobs: int) -> list[Result]:
    waiting = sorted(tests, key=lambda test: (test.name.endswith(QUIET_SUFFIX), -test.expected.seconds, test.label))
    running: list[Running] = []
    results: list[Result] = []
    try:
        while waiting or running:
            while test := next_test(waiting, [one.test for one in running], cores, jobs):
                waiting.remove(test)
                running.append(start(test))
            time.sleep(0.02)
            for one in list(running):
                if result := reap(one):
                    running.remove(one)
                    results.append(result)
                    report(result)
    finally:
        for one in running:
            kill_group(one)
    return results


def main() -> int:
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="run only tests with one of these texts in SUITE::NAME")
    parser.add_argument("--suite", default="*", help="build and run only this test target, such as `processes`")
    parser.add_argument("--jobs", type=int, default=cores * TESTS_PER_CORE, help="most tests at a time")
    parser.add_argument("--record", action="store_true", help=f"write {DURATIONS.relative_to(ROOT)}")
    parser.add_argument("--list", action="store_true", help="print each test with its tier, and run none")
    options = parser.parse_args()
    if RUN not in TIERS_OF_RUN:
        parser.error(f"KVORUM_TESTS must be one of {', '.join(TIERS_OF_RUN)}, not `{RUN}`")
    if options.record and options.suite != "*":
        parser.error("--record needs all suites")
    built = list(build(options.suite))
    check_known_faults_exist(built, options.suite)
    tests = [test for test in built if any(name in test.label for name in options.names or [""])]
    if options.list:
        print("\n".join(sorted(f"{test.tier} {test.label}" for test in tests)))
        return 0
    if not options.names:
        tests = [test for test in tests if test.tier in TIERS_OF_RUN[RUN]]
    if not tests:
        wanted = f"has {' or '.join(options.names)} in its name" if options.names else f"runs with KVORUM_TESTS={RUN}"
        parser.error(f"no test of the suite `{options.suite}` {wanted}")
    results = run(tests, cores, options.jobs)
    for result in results:
        if result.verdict is Verdict.FAILED:
            explain_failure(result)
    if options.record:
        write_durations(built, results)
    counts = Counter(result.verdict for result in results)
    passed, failed, skipped = counts[Verdict.PASSED], counts[Verdict.FAILED], counts[Verdict.SKIPPED]
    known = f", {counts[Verdict.KNOWN]} known to fail" if counts[Verdict.KNOWN] else ""
    print(f"{passed} passed, {failed} failed, {skipped} skipped{known}")
    return int(failed > 0)


if __name__ == "__main__":
    # As an exception, so that `run` ends the tests and their nodes.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.cmd[0]} ended with status {error.returncode}")
