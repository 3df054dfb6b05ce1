"""The Python programs' side of the orders and events that run.py describes."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable

URL = os.environ["QUEUE_URLS"].split()[0]
TAG = os.environ["QUEUE_TAG"]
WORKER = os.environ["QUEUE_WORKER"]
EVENTS = os.open(os.environ["QUEUE_EVENTS"], os.O_WRONLY | os.O_APPEND)
# For a result. It only ends a run that fails.
PATIENCE_S = 60


def record(*words: object) -> None:
    # One write, so that the lines of several processes do not mix.
    os.write(EVENTS, (" ".join(map(str, words)) + "\n").encode())


def job(number: int) -> None:
    record("ran", number, WORKER)


def fail_once(value: int) -> int:
    """Raises on its first call, in whichever worker."""
    try:
        os.mkdir(os.environ["QUEUE_EVENTS"] + ".failed")
    except FileExistsError:
        return value
    raise RuntimeError("the first attempt fails on purpose")


def produce(enqueue: Callable[[int], object], audit: Callable[[], list[int]], features: Callable[[], None]) -> None:
    for order, *words in map(str.split, sys.stdin):
        if order == "job":
            try:
                enqueue(int(words[0]))
            except Exception as error:
                print(f"job {words[0]}: {error!r}", flush=True)
                record("refused", words[0])
                time.sleep(0.1)
            else:
                record("acked", words[0])
        elif order == "audit":
            record("audit", *audit())
        else:
            features()
            record("features")
