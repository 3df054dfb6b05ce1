"""arq's producer or worker, for run.py."""

from __future__ import annotations

import asyncio
import sys

import queue_orders as orders
from arq import Retry, Worker, create_pool
from arq.connections import RedisSettings

settings = RedisSettings.from_dsn(orders.URL)


async def job(_context: object, number: int) -> None:
    orders.job(number)


async def fail_once(context: dict[str, object], value: int) -> int:
    if context["job_try"] == 1:
        raise Retry(defer=0.2)
    return value


async def enqueue(number: int) -> None:
    assert await pool.enqueue_job("job", number, _job_id=str(number))


async def audit() -> list[int]:
    """A job stays in the queue until it is done. A key of its own marks it as taken."""
    numbers = [int(job_id) for job_id in await pool.zrange("arq:queue", 0, -1)]
    taken = [number for number in numbers if await pool.exists(f"arq:in-progress:{number}")]
    return [len(numbers) - len(taken), *taken]


async def features() -> None:
    delayed = await pool.enqueue_job("fail_once", 7, _defer_by=0.2)
    assert await delayed.result(timeout=orders.PATIENCE_S) == 7


if sys.argv[1] == "work":
    Worker([job, fail_once], redis_settings=settings).run()
else:
    run = asyncio.new_event_loop().run_until_complete
    pool = run(create_pool(settings))
    orders.produce(lambda number: run(enqueue(number)), lambda: run(audit()), lambda: run(features()))
