"""taskiq's producer or worker, on a stream with a consumer group, for run.py."""

from __future__ import annotations

import asyncio
import json
import sys

import queue_orders as orders
from redis import Redis
from taskiq import SimpleRetryMiddleware
from taskiq.receiver import Receiver
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker

STREAM = GROUP = "taskiq"

broker = RedisStreamBroker(orders.URL).with_result_backend(RedisAsyncResultBackend(orders.URL))
broker.add_middlewares(SimpleRetryMiddleware())
job = broker.register_task(orders.job, "job")
fail_once = broker.register_task(orders.fail_once, "fail_once", retry_on_error=True)


def audit() -> list[int]:
    store = Redis.from_url(orders.URL)
    waiting_count = store.xinfo_groups(STREAM)[0]["lag"]
    pending = {entry["message_id"] for entry in store.xpending_range(STREAM, GROUP, "-", "+", 10_000)}
    entries = store.execute_command("XRANGE", STREAM, "-", "+")
    return [waiting_count, *(json.loads(fields[b"data"])["args"][0] for entry_id, fields in entries if entry_id in pending)]


async def features() -> None:
    task = await fail_once.kiq(7)
    assert (await task.wait_result(timeout=orders.PATIENCE_S)).return_value == 7


run = asyncio.new_event_loop().run_until_complete
if sys.argv[1] == "work":
    broker.is_worker_process = True
    run(Receiver(broker, max_async_tasks=2).listen(asyncio.Event()))
else:
    run(broker.startup())
    orders.produce(lambda number: run(job.kiq(number)), audit, lambda: run(features()))
