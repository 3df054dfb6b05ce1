"""streaq's producer or worker, for run.py. Each loads streaq's function library at its start."""

from __future__ import annotations

import asyncio
import sys

import queue_orders as orders
from redis import Redis
from streaq import StreaqRetry, Worker

STREAM = "streaq:default:queues:normal"

worker = Worker(redis_url=orders.URL)


async def run_job(number: int) -> None:
    orders.job(number)


async def run_failing(value: int) -> int:
    try:
        return orders.fail_once(value)
    except RuntimeError as error:
        raise StreaqRetry("on purpose", delay=1) from error


job, fail_once = worker.task(run_job), worker.task(run_failing)


async def enqueue(number: int) -> None:
    await job.enqueue(number)


def audit() -> list[int]:
    """No job is excused, so it is enough to count those in the stream."""
    return [Redis.from_url(orders.URL).xlen(STREAM)]


async def features() -> None:
    task = await fail_once.enqueue(7).start(delay=1)
    assert (await task.result(orders.PATIENCE_S)).result == 7


async def produce() -> None:
    loop = asyncio.get_running_loop()
    async with worker:
        await asyncio.to_thread(
            orders.produce,
            lambda number: asyncio.run_coroutine_threadsafe(enqueue(number), loop).result(),
            audit,
            lambda: asyncio.run_coroutine_threadsafe(features(), loop).result(),
        )


if sys.argv[1] == "work":
    worker.run_sync()
else:
    asyncio.run(produce())
