"""Celery's producer or worker, for run.py."""

from __future__ import annotations

import base64
import json
import sys

import queue_orders as orders
from celery import Celery, chord
from redis import Redis

app = Celery(broker=orders.URL, backend=orders.URL)
if orders.TAG:
    app.conf.broker_transport_options = {"global_keyprefix": orders.TAG}
    app.conf.result_backend_transport_options = {"global_keyprefix": orders.TAG}


def add(values: list[int]) -> int:
    return sum(values)


job = app.task(orders.job, ignore_result=True)
fail_once = app.task(orders.fail_once, autoretry_for=(RuntimeError,), default_retry_delay=0.2)
total = app.task(add, name="add")


def audit() -> list[int]:
    store = Redis.from_url(orders.URL)
    waiting_count, unacked = store.llen(f"{orders.TAG}celery"), store.hvals(f"{orders.TAG}unacked")
    # An entry is [message, exchange, routing key], and a message's body is [arguments, keywords, options].
    bodies = [json.loads(base64.b64decode(json.loads(entry)[0]["body"])) for entry in unacked]
    return [waiting_count, *(body[0][0] for body in bodies)]


def features() -> None:
    result = chord([fail_once.s(7), total.s([1, 2]).set(countdown=0.2)])(total.s())
    assert result.get(timeout=orders.PATIENCE_S) == 10


if sys.argv[1] == "work":
    app.worker_main(["--quiet", "worker", "--pool", "solo", "--concurrency", "1", "--hostname", f"{orders.WORKER}@test"])
else:
    orders.produce(job.delay, audit, features)
