"""Dramatiq's producer or worker, for run.py."""

from __future__ import annotations

import json
import signal
import sys

import dramatiq
import queue_orders as orders
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend

broker = RedisBroker(url=orders.URL)
broker.add_middleware(Results(backend=RedisBackend(url=orders.URL)))
dramatiq.set_broker(broker)
job = dramatiq.actor(orders.job)
fail_once = dramatiq.actor(orders.fail_once, store_results=True, min_backoff=200)


def audit() -> list[int]:
    waiting_count, unacked = broker.client.llen("dramatiq:default"), broker.client.hvals("dramatiq:default.msgs")
    return [waiting_count, *(json.loads(message)["args"][0] for message in unacked)]


def features() -> None:
    message = fail_once.send_with_options(args=(7,), delay=200)
    assert message.get_result(block=True, timeout=orders.PATIENCE_S * 1000) == 7


if sys.argv[1] == "work":
    dramatiq.Worker(broker, worker_threads=2).start()
    signal.pause()
else:
    orders.produce(job.send, audit, features)
