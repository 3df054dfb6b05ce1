"""Huey or RQ with a large backlog. `fill` writes it in bulk, in the library's layout. `work` lets the library deal with it.

    .tools/queues/bin/python tests/clients/queues/backlog.py huey|rq fill|work COUNT TAG URL URL URL

TAG is a hash tag, or empty. The libraries have their default settings.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from huey import RedisHuey
from redis import Redis

PROGRAM, PHASE, COUNT_TEXT, TAG, *URLS = sys.argv[1:]
COUNT = int(COUNT_TEXT)
BATCH_COUNT = 1000
# So many of Huey's tasks go through its queue. It takes them one by one, which would be hours for all on slow disks.
SAMPLE_COUNT = 10

# RQ reads it when it is imported.
if TAG:
    os.environ["RQ_KEY_PREFIX"] = TAG

from rq import Queue, SimpleWorker  # noqa: E402

huey = RedisHuey(url=URLS[0 if PHASE == "fill" else 1])


def double(number: int) -> int:
    return 2 * number


task = huey.task()(double)


def batches() -> Iterator[range]:
    return (range(first, min(first + BATCH_COUNT, COUNT)) for first in range(0, COUNT, BATCH_COUNT))


def fill_huey() -> None:
    due = datetime.now(UTC).replace(tzinfo=None) - timedelta(hours=1)
    score = huey.storage.convert_ts(due)
    for numbers in batches():
        messages = (huey.serialize_task(task.s(number, eta=due)) for number in numbers)
        huey.storage.conn.zadd(huey.storage.schedule_key, dict.fromkeys(messages, score))
    task.schedule((-1,), delay=86_400)
    huey.execute(huey.dequeue())
    assert huey.scheduled_count() == COUNT + 1


def work_huey() -> None:
    # The scheduler's call. It removes all due tasks in one script, so they are lost if the answer is.
    due = huey.read_schedule()
    assert sorted(one.args[0] for one in due) == list(range(COUNT)), f"{len(due)} of {COUNT} due tasks have come"
    assert [one.args[0] for one in huey.scheduled()] == [-1], "only tomorrow's task stays"
    for one in due[:: COUNT // SAMPLE_COUNT]:
        result = huey.enqueue(one)
        huey.execute(huey.dequeue())
        assert result.get() == 2 * one.args[0]


def fill_rq() -> None:
    store = Redis.from_url(URLS[0])
    registry = Queue(connection=store).finished_job_registry
    # The hashes of these jobs have expired. Only a worker's clean-up removes their ids, which are as long as real ones.
    expired_at = int(time.time()) - 3600
    for numbers in batches():
        store.zadd(registry.key, {f"{number:036}": expired_at for number in numbers})
    assert store.zcard(registry.key) == COUNT


class Worker(SimpleWorker):  # type: ignore[misc]
    def unsubscribe(self) -> None:
        """RQ's own can wait a minute for its listening thread when the worker ends, also with Redis."""


def work_rq() -> None:
    store = Redis.from_url(URLS[1])
    queue = Queue(connection=store)
    job = queue.enqueue("operator.mul", 6, 7)
    # A worker cleans the registries before it takes its first job.
    Worker([queue], connection=store).work(burst=True, logging_level="WARNING")
    assert job.return_value(refresh=True) == 6 * 7, f"the job is {job.get_status()}"
    assert store.zrange(queue.finished_job_registry.key, 0, 1) == [job.id.encode()], "only the new job stays in the registry"


{"huey": {"fill": fill_huey, "work": work_huey}, "rq": {"fill": fill_rq, "work": work_rq}}[PROGRAM][PHASE]()
