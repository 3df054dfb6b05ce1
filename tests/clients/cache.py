"""The client-side cache of redis-py, on each of the nodes whose ports are given."""

import sys
import time

import redis
from redis.cache import CacheConfig


def check(port: int, writer_port: int, db: int) -> None:
    cached = redis.Redis("127.0.0.1", port, db, protocol=3, cache_config=CacheConfig())
    writer, observer = redis.Redis("127.0.0.1", writer_port, db), redis.Redis("127.0.0.1", port)
    for number in range(20):
        value, deadline = str(number).encode(), time.monotonic() + 30
        (writer if number % 2 else cached).set("price", value)
        while cached.get("price") != value:
            assert time.monotonic() < deadline, "the cache keeps a stale value"
            time.sleep(0.001)
    observer.config_resetstat()
    assert all(cached.get("price") == b"19" for _ in range(50))
    stats = observer.info("stats")
    assert isinstance(stats, dict)
    # Database 0 of a ring is available, so nothing of it stays in the cache.
    is_strong = db == 1 or observer.config_get("cluster-enabled") == {"cluster-enabled": "no"}
    assert stats["keyspace_hits"] <= 1 if is_strong else stats["keyspace_hits"] == 50, stats["keyspace_hits"]


ports = [int(port) for port in sys.argv[1:]]
for at, port in enumerate(ports):
    for db in (0, 1):
        check(port, ports[at - 1], db)
print(f"the cache of redis-py {redis.__version__} works")
