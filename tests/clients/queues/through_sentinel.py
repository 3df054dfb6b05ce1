"""A counter and a queue with redis-py, which is given only the Sentinel ports.

    through_sentinel.py PORT PORT PORT

Three clients work all the time, and each begins at another node. For each line on stdin this prints `progress` once every
client has finished further rounds. At the end of stdin it checks that nothing acknowledged is lost, and prints a summary.
"""

from __future__ import annotations

import sys
import threading
import time

from redis import RedisError, Sentinel

ROUNDS = 30
# It only ends a run that fails.
PATIENCE_S = 120

addresses = [("127.0.0.1", int(port)) for port in sys.argv[1:]]
stores = [Sentinel(addresses[first:] + addresses[:first]).master_for("mymaster") for first in range(len(addresses))]
rounds = [0] * len(stores)
counted: list[int] = []
pushed: set[int] = set()
taken: list[int] = []
is_over = threading.Event()


def work(index: int) -> None:
    store = stores[index]
    while not is_over.is_set():
        try:
            number = store.incr("counter")
            counted.append(number)
            store.rpush("jobs", number)
            pushed.add(number)
            # Only every other time, so that each kill meets a backlog.
            if number % 2 and (job := store.blmove("jobs", "done", 1)):
                taken.append(int(job))
            rounds[index] += 1
        except RedisError as error:
            print(repr(error), file=sys.stderr)
            time.sleep(0.1)


workers = [threading.Thread(target=work, args=(index,), daemon=True) for index in range(len(stores))]
for worker in workers:
    worker.start()
for situation in sys.stdin:
    before, deadline = rounds.copy(), time.monotonic() + PATIENCE_S
    while any(rounds[index] < count + ROUNDS for index, count in enumerate(before)):
        assert time.monotonic() < deadline, f"a client is stuck {situation.strip()}: from {before} to {rounds} rounds"
        time.sleep(0.02)
    print("progress", flush=True)
is_over.set()
for worker in workers:
    worker.join()

waiting, done = ({int(job) for job in stores[0].lrange(key, 0, -1)} for key in ("jobs", "done"))
assert len(set(counted)) == len(counted) and int(stores[0].get("counter")) >= max(counted), "the counter went back"
assert pushed <= waiting | done and done.issuperset(taken), "jobs are lost"
print(f"redis-py: {len(counted)} increments, {len(pushed)} jobs pushed, {len(taken)} taken")
