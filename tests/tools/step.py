#!/usr/bin/env python3
"""Runs one step of the Makefile and prints how long it took.

usage: step.py [--quiet] NAME COMMAND

COMMAND is a line for the shell. With KVORUM_SIDE_BY_SIDE set, other steps run at the same time. The output then goes to
target/steps/NAME.log and is printed in one piece at the end, with --quiet only if the step fails. Meanwhile a line now
and then says how far the step is. The tests that the output counts are reported to tally.py.
"""

from __future__ import annotations

import os
import re
import resource
import subprocess
import sys
import time
from pathlib import Path

import tally

LOGS = Path(__file__).resolve().parents[2] / "target" / "steps"
PROGRESS_EVERY_S = 20
# Cargo's progress bar, which it draws into a file only when asked to.
CARGO_PROGRESS = {"CARGO_TERM_PROGRESS_WHEN": "always", "CARGO_TERM_PROGRESS_WIDTH": "100"}
CARGO_BAR = re.compile(r" *(?:Building )?\[[=> ]*\] +(\d+)/(\d+)(.*)")
ESCAPES = re.compile(r"\x1b(\[[0-9;]*[A-Za-z]|\][^\x07\x1b]*(\x07|\x1b\\))")


def say(text: str) -> None:
    """Writes in one call, so that the lines of other steps do not get in between."""
    sys.stdout.buffer.write(f"{text}\n".encode())
    sys.stdout.buffer.flush()


def lines_of(log: Path) -> list[str]:
    return [line.rstrip() for line in ESCAPES.sub("", log.read_bytes().decode(errors="replace")).splitlines()]


def progress(log: Path) -> str:
    """The last thing that the step has said."""
    last = next((line for line in reversed(lines_of(log)) if line), "running")
    bar = CARGO_BAR.match(last)
    return f"compiled {bar[1]} of {bar[2]}{bar[3]}" if bar else last.strip()[:100]


def without_bars(log: Path) -> str:
    text = "\n".join(line for line in lines_of(log) if not CARGO_BAR.match(line))
    return re.sub(r"\n{3,}", "\n\n", text).strip("\n")


def run_logged(name: str, command: str, log: Path) -> int:
    began = time.monotonic()
    with log.open("wb") as file:
        variables = {**os.environ, **CARGO_PROGRESS}
        child = subprocess.Popen(command, shell=True, stdout=file, stderr=file, env=variables)
    while True:
        try:
            return child.wait(PROGRESS_EVERY_S)
        except subprocess.TimeoutExpired:
            say(f"   {name}, {time.monotonic() - began:.0f} s: {progress(log)}")


def run_shown(command: str) -> tuple[int, str]:
    """Passes the output on as it comes, and returns it too. Outside a tier the command keeps the terminal."""
    if tally.VARIABLE not in os.environ:
        return subprocess.call(command, shell=True), ""
    lines = []
    # nextest reports on stderr.
    with subprocess.Popen(
        command, shell=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
    ) as child:
        for line in child.stdout or []:
            lines.append(line)
            say(line.removesuffix("\n"))
    return child.returncode, ESCAPES.sub("", "".join(lines))


def main(arguments: list[str]) -> int:
    is_quiet = arguments[:1] == ["--quiet"]
    name, command = arguments[1:] if is_quiet else arguments
    began, output = time.monotonic(), ""
    # The command does not inherit the pipe of make's job server, and cargo would warn of that.
    os.environ["MAKEFLAGS"] = re.sub(r"(^| )(-j\d*|--jobserver-\S+)", "", os.environ.get("MAKEFLAGS", ""))
    if os.environ.get("KVORUM_SIDE_BY_SIDE"):
        LOGS.mkdir(parents=True, exist_ok=True)
        log = LOGS / f"{name}.log"
        if not is_quiet:
            say(f"   {name}: running")
        status = run_logged(name, command, log)
        printed = without_bars(log)
        if status != 0 or not is_quiet:
            output = f"-- {name}: {command}\n{printed}\n"
    else:
        say(command)
        status, printed = run_shown(command)
    tally.report(name, tally.counts_in(printed), has_failed=status != 0)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    times = f"{time.monotonic() - began:.0f} s ({used.ru_utime + used.ru_stime:.0f} CPU-s)"
    say(f"{output}== {name}: {'done in' if status == 0 else 'FAILED after'} {times}")
    return int(status != 0)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        # The terminal has sent the signal to the command too.
        sys.exit(130)
