"""Huey's producer or worker, for run.py. It needs no hash tag: each step has one key."""

from __future__ import annotations

import sys

import queue_orders as orders
from huey import RedisHuey

# By default the error of an attempt would be the result until the retry has run.
huey = RedisHuey(url=orders.URL, store_intermediate_errors=False)
job = huey.task()(orders.job)
fail_once = huey.task(retries=1)(orders.fail_once)


def features() -> None:
    result = fail_once.schedule((7,), delay=0.3)
    assert result.get(blocking=True, timeout=orders.PATIENCE_S, max_delay=0.1) == 7


if sys.argv[1] == "work":
    huey.create_consumer(workers=2, worker_type="thread").run()
else:
    orders.produce(job, lambda: [huey.pending_count()], features)
