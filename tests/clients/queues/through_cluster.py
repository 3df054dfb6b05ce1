"""The cluster clients of redis-py, valkey-py and Glide, which are given only one address.

    through_cluster.py LIBRARY answer|write HOST PORT [CA]

`answer` prints what the library makes of a cluster. `write` sets the keys LIBRARY:0, LIBRARY:1 and so on until it is
killed, and prints `done KEY` or `error TEXT` for each.
"""

from __future__ import annotations

import itertools
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

library, mode, host, port, *ca = sys.argv[1:]
KEYS = [f"key:{number}" for number in range(300)]
INCREMENT = "return redis.call('incr', KEYS[1])"


def counted(keys: Iterable[object]) -> str:
    found = list(keys)
    return f"{len(found)} keys, {len(set(found))} different"


def connect(**settings: bool) -> Any:  # noqa: ANN401
    if library == "glide":
        import glide_sync as glide

        tls = glide.TlsAdvancedConfiguration(root_pem_cacerts=Path(ca[0]).read_bytes()) if ca else None
        advanced = glide.AdvancedGlideClusterClientConfiguration(tls_config=tls)
        addresses = [glide.NodeAddress(host, int(port))]
        return glide.GlideClusterClient.create(
            glide.GlideClusterClientConfiguration(addresses, use_tls=bool(ca), advanced_config=advanced)
        )
    import redis
    import valkey

    client: Any = {"redis-py": redis.RedisCluster, "valkey-py": valkey.ValkeyCluster}[library]
    return client(host, int(port), **settings, **({"ssl": True, "ssl_ca_certs": ca[0]} if ca else {}))


def answers_of_redis_py() -> Iterator[tuple[str, object]]:
    store = connect()
    store.flushall()
    store.mset_nonatomic({key: key for key in KEYS})
    yield "scan", counted(store.scan_iter())
    yield "keys", counted(store.keys(target_nodes=store.PRIMARIES))
    yield "dbsize", store.dbsize(target_nodes=store.PRIMARIES)
    yield "masters", len(store.get_primaries())
    yield "values", counted(store.mget_nonatomic(KEYS))
    yield "from replicas", counted(map(connect(read_from_replicas=True).get, KEYS))
    pipeline = store.pipeline()
    for key in KEYS:
        pipeline.append(key, "!").strlen(key)
    yield "pipeline", sum(pipeline.execute())
    script = store.script_load(INCREMENT)
    yield "script", sum(store.evalsha(script, 1, f"count:{number % 10}") for number in range(30))
    subscriber = store.pubsub()
    subscriber.subscribe("news")
    subscriber.get_message(timeout=60)
    yield "subscribers", store.pubsub_numsub("news", target_nodes=store.ALL_NODES)
    store.publish("news", "hello")
    yield "message", subscriber.get_message(timeout=60)["data"]
    store.flushall()
    yield "flushed", counted(store.scan_iter())


def answers_of_glide() -> Iterator[tuple[str, object]]:
    import glide_sync as glide

    store = connect()
    store.flushall()
    store.mset({key: key for key in KEYS})
    cursor, found = glide.ClusterScanCursor(), []
    while not cursor.is_finished():
        cursor, page = store.scan(cursor)
        found += page
    yield "scan", counted(found)
    yield "keys", counted(store.custom_command(["KEYS", "*"]))
    yield "dbsize", store.dbsize()
    yield "masters", len(store.info(route=glide.AllPrimaries()))
    yield "values", counted(store.mget(KEYS))
    yield "transaction", store.exec(glide.ClusterBatch(is_atomic=True).incr("{a}x").incr("{a}y"), raise_on_error=True)
    script = glide.Script(INCREMENT)
    yield "script", sum(store.invoke_script(script, keys=[f"count:{number % 10}"]) for number in range(30))
    yield "deleted", store.delete(KEYS)


def write() -> None:
    store = connect()
    for number in itertools.count():
        try:
            store.set(f"{library}:{number}", "v")
            print(f"done {library}:{number}", flush=True)
        except Exception as error:
            print(f"error {error!r}", flush=True)
        time.sleep(0.02)


if mode == "write":
    write()
for name, answer in answers_of_glide() if library == "glide" else answers_of_redis_py():
    print(f"{name}: {answer}")
