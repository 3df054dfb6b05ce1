"""RQ's producer or worker, for run.py."""

from __future__ import annotations

import os
import sys
import time
from datetime import timedelta

import queue_orders as orders
from redis import Redis

# RQ reads it when it is imported.
if orders.TAG:
    os.environ["RQ_KEY_PREFIX"] = orders.TAG

from rq import Queue, Retry, SimpleWorker
from rq.scheduler import RQScheduler

store = Redis.from_url(orders.URL)
queue = Queue(connection=store)


def enqueue(number: int) -> None:
    queue.enqueue(orders.job, number)


def audit() -> list[int]:
    ids = queue.intermediate_queue.get_job_ids()
    ids += queue.started_job_registry.get_job_ids() + queue.failed_job_registry.get_job_ids()
    return [queue.count, *(queue.fetch_job(job_id).args[0] for job_id in ids)]


def features() -> None:
    job = queue.enqueue_in(timedelta(seconds=1), orders.fail_once, 7, retry=Retry(max=1))
    # The scheduler runs here. As a worker's child it would be one more process, whose lock outlives a kill by a minute.
    scheduler = RQScheduler([queue], connection=store)
    assert scheduler.acquire_locks()
    deadline = time.monotonic() + orders.PATIENCE_S
    while job.return_value(refresh=True) != 7:
        assert time.monotonic() < deadline, f"the delayed job is {job.get_status()}"
        scheduler.enqueue_scheduled_jobs()
        time.sleep(0.1)


if sys.argv[1] == "work":
    SimpleWorker([queue], connection=store).work(logging_level="WARNING")
else:
    orders.produce(enqueue, audit, features)
