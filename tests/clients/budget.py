"""Encrypted clients of a node with a small budget: budget.py CA_FILE PORT

Several stop reading, and one of those is cut off. Another one gets its large answers whole.
"""
import os
import socket
import ssl
import sys
import time

import redis

CA, PORT = sys.argv[1], int(sys.argv[2])
PATIENCE = 60

client = redis.Redis("localhost", PORT, ssl=True, ssl_ca_certs=CA, socket_timeout=PATIENCE)
value = os.urandom(8 << 20)
deadline = time.monotonic() + PATIENCE
while "cluster_state:ok" not in str(client.execute_command("CLUSTER", "INFO")).replace("': '", ":"):
    assert time.monotonic() < deadline, "the node does not serve"
    time.sleep(0.05)
assert client.set("large", value)

context = ssl.create_default_context(cafile=CA)
rude = [context.wrap_socket(socket.create_connection(("localhost", PORT)), server_hostname="localhost") for _ in range(30)]
for connection in rude:
    connection.sendall(b"GET large\r\n" * 20)
while (memory := client.info("memory"))["kvorum_clients_cut_off"] == 0:
    assert time.monotonic() < deadline, f"nobody is cut off: {memory}"
    assert memory["kvorum_client_budget_used"] < 16 << 20, memory
    time.sleep(0.05)
assert memory["kvorum_clients_waiting"] > 0, memory
for connection in rude:
    connection.close()

assert client.mget(["large"] * 4) == [value] * 4
pipeline = client.pipeline(transaction=False)
for number in range(3):
    pipeline.get("large")
    pipeline.set(f"copy{number}", value)
    pipeline.get(f"copy{number}")
assert pipeline.execute() == [value, True, value] * 3
