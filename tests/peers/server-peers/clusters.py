"""Sides whose keys are sharded by slot: a cluster of Kvorum, a Valkey Cluster and a cluster of Kvrocks."""

from __future__ import annotations

import binascii
import contextlib
import json
import time
from collections.abc import Iterator, Sequence
from functools import partial

from servers import Client, Kvorum, Kvrocks, Reply, Server, Valkey
from setting import KVLOAD
from sides import Side, running

SLOT_COUNT = 16384


def reply_at(port: int, *words: str) -> Reply:
    with contextlib.closing(Client(port)) as client:
        return client.value(*words)


class Cluster(Side):
    """All its servers count for CPU time. Clients ask only the masters, which are at `ports`."""

    def __init__(self, servers: Sequence[Server], ports: Sequence[int]) -> None:
        """Waits until all masters give the same map, and each has slots in it."""
        super().__init__(servers)
        self.ports = ports

        def is_agreed() -> bool:
            time.sleep(0.1)
            first, *others = map(self.masters_at, ports)
            return set(first) == set(range(len(ports))) and all(other == first for other in others)

        self.asked.wait_until("a map of all slots and masters", is_agreed)
        self.masters = self.masters_at(ports[0])
        self.masters_file = self.asked.folder / "masters"
        self.masters_file.write_bytes(self.masters)

    def masters_at(self, port: int) -> bytes:
        """For each slot the index of its master in `ports`, as that node tells it. A slot without one has a larger number."""
        masters = bytearray([len(self.ports)]) * SLOT_COUNT
        for first, last, (_, master_port, *_), *_ in reply_at(port, "CLUSTER", "SLOTS"):
            if master_port in self.ports:
                masters[first : last + 1] = [self.ports.index(master_port)] * (last + 1 - first)
        return bytes(masters)

    def port_for(self, tag: str) -> int:
        return self.ports[self.masters[binascii.crc_hqx(tag.encode(), 0) % SLOT_COUNT]]

    def route(self, command: str, connections_each: int, **flags: object) -> tuple[int, float]:
        """Sends the command as a cluster client, with these flags of kvload. Returns the requests and their seconds.

        Errors and misses are cheap and would flatter the side, so a single one fails the run.
        """
        addresses = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        flags = {"addr": addresses, "masters": self.masters_file, "conns": connections_each * len(self.ports), **flags}
        words = (word for flag, value in flags.items() for word in (f"--{flag}", str(value)))
        told = json.loads(self.run_client(str(KVLOAD), "resp", "--command", command, "--warm", "0", *words))
        count, errors, miss_count = told["ops"], told["errs"], told["misses"]
        if errors or miss_count or not count:
            raise SystemExit(f"{self.asked.name}, {command}: {count} replies, {miss_count} misses, errors {errors}")
        return count, told["secs"]


def wait_until_still(nodes: Sequence[Kvorum]) -> None:
    """Waits until each node knows all others, and no partition moves."""

    def is_still(node: Kvorum) -> bool:
        time.sleep(0.05)
        status = json.loads(node.fetch("/status"))
        settled = [it for it in status["nodes"] if it["state"] == "up" and not it["refilling"] and not it["releasing"]]
        return len(settled) == len(nodes) and not status["moving"]

    for node in nodes:
        node.wait_until("its partitions moved", partial(is_still, node))


class Ring(Cluster):
    def __init__(self, nodes: Sequence[Kvorum], ports: Sequence[int]) -> None:
        wait_until_still(nodes)
        self.partition_count = len(json.loads(nodes[0].fetch("/status"))["partitions"])
        super().__init__(nodes, ports)


class AvailableRing(Ring):
    """Its ordinary ports name one master for all slots, so its clients take the first owner of each partition from the status."""

    def __init__(self, nodes: Sequence[Kvorum]) -> None:
        self.nodes = nodes
        super().__init__(nodes, [node.port for node in nodes])

    def masters_at(self, port: int) -> bytes:
        partitions = json.loads(self.nodes[self.ports.index(port)].fetch("/status"))["partitions"]
        names = [node.name for node in self.nodes]
        return b"".join(bytes([names.index(it["owners"][0])]) * (SLOT_COUNT // len(partitions)) for it in partitions)


@contextlib.contextmanager
def kvorum_ring(places: range, flags: Sequence[str], mode: str, partition_count: int | None = None) -> Iterator[Ring]:
    """Only a strong cluster has a port for cluster clients. An available one is asked at its ordinary port."""
    nodes = [Kvorum(f"{mode}-{place}", place, None, flags) for place in places]
    nodes[0].flags += ["--bootstrap", "--mode", mode, *(["--partitions", str(partition_count)] if partition_count else [])]
    for node in nodes[1:]:
        node.flags += ["--join", f"127.0.0.1:{nodes[0].peer_port}"]
    if mode == "strong":
        for node in nodes:
            node.flags += ["--listen-cluster", f"127.0.0.1:{node.cluster_port}"]
    with running(*nodes, cores=()):
        yield Ring(nodes, [node.cluster_port for node in nodes]) if mode == "strong" else AvailableRing(nodes)


def even_spans(count: int) -> list[tuple[int, int]]:
    """The first and the last slot of each primary."""
    return [(SLOT_COUNT * index // count, SLOT_COUNT * (index + 1) // count - 1) for index in range(count)]


def wait_for_text(server: Server, command: str, text: str, times: int = 1) -> None:
    server.wait_until(f"{text} in {command}", lambda: reply_at(server.port, *command.split()).count(text) == times)


@contextlib.contextmanager
def valkey_cluster(places: range, replicas_each: int) -> Iterator[Cluster]:
    """The first servers are the primaries. All sync each write."""
    servers = [Valkey(f"valkey-{place}", place) for place in places]
    primaries = servers[: len(servers) // (1 + replicas_each)]
    for server in servers:
        cluster = f"--cluster-enabled yes --cluster-port {server.port + 1} --repl-diskless-sync-delay 0"
        server.flags = ["--appendfsync", "always", *cluster.split()]
    with running(*servers, cores=()):
        for epoch, (primary, span) in enumerate(zip(primaries, even_spans(len(primaries))), 1):
            reply_at(primary.port, "CLUSTER", "ADDSLOTSRANGE", *map(str, span))
            reply_at(primary.port, "CLUSTER", "SET-CONFIG-EPOCH", str(epoch))
        # Each pair meets, because gossip would take seconds to introduce them.
        for index, server in enumerate(servers):
            for other in servers[:index]:
                reply_at(server.port, "CLUSTER", "MEET", "127.0.0.1", str(other.port), str(other.port + 1))
        for index, replica in enumerate(servers[len(primaries) :]):
            name = reply_at(primaries[index % len(primaries)].port, "CLUSTER", "MYID")
            wait_for_text(replica, "CLUSTER NODES", f"{name} 127.0.0.1")
            reply_at(replica.port, "CLUSTER", "REPLICATE", name)
        for primary in primaries:
            wait_for_text(primary, "INFO replication", "state=online", replicas_each)
        for server in servers:
            wait_for_text(server, "CLUSTER INFO", "cluster_state:ok")
        yield Cluster(servers, [primary.port for primary in primaries])


@contextlib.contextmanager
def kvrocks_cluster(places: range, replicas_each: int) -> Iterator[Cluster]:
    """The first servers are the primaries. Kvrocks has no gossip, so each server is told the whole layout."""
    servers = [Kvrocks(f"kvrocks-{place}", place, 1024) for place in places]
    primaries = servers[: len(servers) // (1 + replicas_each)]
    for server in servers:
        server.options = {"workers": "1", "cluster-enabled": "yes"}
    names = [f"{server.port:040}" for server in servers]
    roles = [f"master - {first}-{last}" for first, last in even_spans(len(primaries))]
    roles += [f"slave {name}" for name in names[: len(primaries)]] * replicas_each
    layout = "\n".join(f"{name} 127.0.0.1 {server.port} {role}" for name, server, role in zip(names, servers, roles))
    with running(*servers, cores=()):
        for name, server in zip(names, servers):
            reply_at(server.port, "CLUSTERX", "SETNODEID", name)
            reply_at(server.port, "CLUSTERX", "SETNODES", layout, "1")
        for replica in servers[len(primaries) :]:
            wait_for_text(replica, "INFO replication", "master_link_status:up")
        yield Cluster(servers, [primary.port for primary in primaries])
