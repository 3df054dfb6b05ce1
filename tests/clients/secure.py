"""redis-py, plain and RedisCluster, over TLS with a password: secure.py CA PASSWORD PORT PORT PORT"""

import sys

import redis
from redis.cluster import ClusterNode, RedisCluster

ca, password, *ports = sys.argv[1:]
ports = [int(port) for port in ports]
secure = {"ssl": True, "ssl_ca_certs": ca}

client = redis.Redis(port=ports[0], password=password, **secure)
assert client.set("py:tls", "1") and client.get("py:tls") == b"1"
large = bytes(range(256)) * 12_000
assert client.set("py:large", large) and client.get("py:large") == large
pipe = client.pipeline(transaction=False)
for i in range(5_000):
    pipe.set(f"py:{i}", str(i))
assert all(pipe.execute())
assert client.mget([f"py:{i}" for i in range(5_000)]) == [str(i).encode() for i in range(5_000)]

cluster = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", ports[0])], password=password, **secure)
for i in range(100):
    assert cluster.set(f"pyc:{i}", str(i)) and cluster.get(f"pyc:{i}") == str(i).encode()
assert {node.port for node in cluster.get_nodes()} == set(ports)

for refused, why in (
    (redis.Redis(port=ports[0], password="wrong", **secure), "invalid username-password pair"),
    (redis.Redis(port=ports[0], **secure), "already authenticated"),
    (redis.Redis(port=ports[0], password=password, ssl=True), "certificate verify failed"),
):
    try:
        refused.get("py:tls")
        raise SystemExit(f"not refused: {why}")
    except (redis.AuthenticationError, redis.ConnectionError) as error:
        assert why in str(error), error

# The user that secure.mjs and redis-cli log in as, too.
assert client.acl_setuser("app", enabled=True, passwords=["+app-secret"], categories=["+@all", "-@admin"], keys=["app:*"])
assert client.acl_getuser("app")["keys"] == ["~app:*"]
app = {"username": "app", "password": "app-secret", **secure}
for user in (redis.Redis(port=ports[1], **app), RedisCluster("127.0.0.1", ports[2], **app)):
    assert user.set("app:1", "1") and user.get("app:1") == b"1"
    try:
        user.get("py:tls")
        raise SystemExit("not refused: a key of another user")
    except redis.exceptions.NoPermissionError:
        pass
assert client.config_set("slowlog-log-slower-than", 0) and client.get("py:tls")
assert any(entry["command"] == b"GET py:tls" for entry in client.slowlog_get())
print("redis-py: TLS, plain and cluster")
