"""Runs one seed on both servers, and stops at the first difference."""
from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from itertools import cycle, islice

import differences
import groups
from batches import LIBRARY, Batch, Outcome
from commands import Commands
from differences import name_of
from wire import Command, Connection, Reply, show

PROTOCOLS = (2, 3)
CONTENTS_EVERY = 300
HISTORY_SHOWN = 25
SCAN_PAGES_MAX = 20_000
FILL_BATCH_MAX = 500
READERS = {
    b"string": b"GET", b"hash": b"HGETALL", b"list": b"LRANGE 0 -1", b"set": b"SMEMBERS",
    b"zset": b"ZRANGE 0 -1 WITHSCORES", b"stream": b"XRANGE - +",
}


class Difference(Exception):
    """The servers disagree. The message is the whole report."""


class Servers:
    """One connection for each server and protocol."""

    def __init__(self, redis_port: int, kvorum_ports: Sequence[int], db: int) -> None:
        self.redis = {protocol: Connection(redis_port, protocol, 0) for protocol in PROTOCOLS}
        self.kvorum = {protocol: cycle([Connection(port, protocol, db) for port in kvorum_ports]) for protocol in PROTOCOLS}
        info = self.redis[2].call(b"INFO", b"server").text.decode()
        self.version = info.split("redis_version:")[1].split()[0]
        self.is_redis_7_0 = self.version.startswith("7.0.")
        self.compared: Counter[bytes] = Counter()
        for connection in (self.redis[2], next(self.kvorum[2])):
            if (reply := connection.call(b"FUNCTION", b"LOAD", b"REPLACE", LIBRARY)).kind == "error":
                raise ConnectionError(f"port {connection.port} refuses the library: {reply}")


class SeedRun:
    def __init__(self, servers: Servers, seed: int) -> None:
        self.servers = servers
        self.seed = seed
        self.dice = random.Random(f"batches {seed}")
        self.commands = Commands(seed)
        self.keys = self.commands.words.keys
        self.history: list[tuple[Batch, int, Command]] = []
        self.drawn = 0

    def run(self, count: int) -> None:
        # An earlier run that failed has left its keys behind.
        next(self.servers.kvorum[2]).call(b"DEL", *self.keys, self.commands.words.distances())
        for family, key in self.commands.homes():
            self.resize(family, key)
        while self.drawn < count:
            until = min(count, self.drawn + CONTENTS_EVERY)
            while self.drawn < until:
                self.step()
            self.compare_contents()
        self.compare(Batch(2), [(b"DEL", *self.keys, self.commands.words.distances())])

    def step(self) -> None:
        protocol, family, way = self.dice.choice(PROTOCOLS), self.commands.family(), self.dice.random()
        if way < 0.07:
            self.resize(family, self.dice.choice([key for home, key in self.commands.homes() if home == family]))
        elif way < 0.075:
            self.compare(Batch(protocol), [self.commands.bad_generic()])
        elif way < 0.12:
            self.watch(protocol, family)
        else:
            batch = Batch(protocol) if way < 0.78 else Batch(protocol, in_multi=True) if way < 0.88 else self.script(protocol)
            self.compare(batch, self.draw(batch, family))

    def script(self, protocol: int) -> Batch:
        in_multi, in_function = self.dice.random() < 0.15, self.dice.random() < 0.5
        return Batch(protocol, in_multi, self.dice.choice(["call", "pcall"]), self.dice.choice(PROTOCOLS), in_function)

    def draw(self, batch: Batch, family: str) -> list[Command]:
        drawn: list[Command] = []
        count = 1 if batch.is_plain() else self.dice.randint(1, 6)
        redis = self.servers.redis[2]
        setting = differences.Setting(redis, self.servers.is_redis_7_0, drawn, batch.is_plain(), bool(batch.script_call))
        while len(drawn) < count:
            command, is_damaged = self.commands.draw(family)
            # Damage may put another word in the place of a key. That key would lie in another slot and outlive the seed.
            if is_damaged and any(key not in self.keys for key in redis.call(b"COMMAND", b"GETKEYS", *command).leaves()):
                continue
            if differences.is_comparable(command, setting):
                drawn.append(command)
                # If a later redis.call failed, the reply to this one would be lost.
                if batch.script_call == "call" and differences.is_unpredictable(command):
                    break
        self.drawn += len(drawn)
        return drawn

    def resize(self, family: str, key: bytes) -> None:
        commands = self.commands.resize(family, key)
        # A transaction needs one sync for all entries of a stream.
        batch = Batch(self.dice.choice(PROTOCOLS), in_multi=len(commands) > 2 or self.dice.random() < 0.3)
        for start in range(0, len(commands), FILL_BATCH_MAX):
            self.compare(batch, commands[start:start + FILL_BATCH_MAX])

    def watch(self, protocol: int, family: str) -> None:
        """Watches a key while another connection runs a command, which may or may not change it."""
        watcher, other, transaction = next(self.servers.kvorum[protocol]), Batch(5 - protocol), Batch(protocol, in_multi=True)
        between = self.draw(other, family)
        if name_of(between[0]) in (b"BITFIELD", b"XSETID", *groups.NAMES):
            # Redis tells no watcher of XSETID or groups, nor of a BITFIELD whose changes all fail and whose string only grows.
            between = [(b"GET", self.keys[0])]
        key = self.dice.choice([word for word in between[0] if word in self.keys] or self.keys)
        self.compare(Batch(protocol), [(b"WATCH", key)], watcher)
        self.compare(other, between)
        self.compare(transaction, self.draw(transaction, family), watcher)

    def compare_contents(self) -> None:
        for key in self.keys:
            batch = Batch(self.dice.choice(PROTOCOLS))
            name, *rest = READERS.get(self.servers.redis[2].call(b"TYPE", key).text, b"EXISTS").split()
            self.compare(batch, [(b"TYPE", key), (b"TTL", key), (name, key, *rest)])
            if name == b"XRANGE" and not self.servers.is_redis_7_0:
                self.compare(batch, [(b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0")])

    def compare(self, batch: Batch, commands: Sequence[Command], kvorum: Connection | None = None) -> None:
        """Kvorum goes first, so that Redis can follow its random choices."""
        kvorum = kvorum or next(self.servers.kvorum[batch.protocol])
        self.history += [(batch, kvorum.port, command) for command in commands]
        try:
            got = batch.run(kvorum, commands, self.keys)
            if batch.is_plain() and name_of(commands[0]) in differences.SCANS:
                got = Outcome([self.finish_scan(batch.protocol, commands[0], got.replies[0])])
            replies: Sequence[Reply | None] = got.replies or [None] * len(commands)
            mirrors = [differences.mirror(command, replies[place]) for place, command in enumerate(commands)]
            mirrored = [command for mirror in mirrors for command in mirror.commands]
            expected = batch.run(self.servers.redis[batch.protocol], mirrored, self.keys)
        except ConnectionError as error:
            raise self.report(commands, str(error)) from error
        self.compare_frames(batch, commands, got, expected)
        rest = iter(expected.replies)
        for place, reply in enumerate(got.replies):
            wanted = mirrors[place].expected(list(islice(rest, len(mirrors[place].commands))))
            if reply != wanted:
                ours, theirs = (differences.normal(commands[place], one, self.servers.is_redis_7_0) for one in (reply, wanted))
                if ours != theirs:
                    raise self.report(commands, f"the reply to {show(commands[place])}\n{contrast(ours, theirs)}")
            self.servers.compared[name_of(commands[place])] += 1

    def compare_frames(self, batch: Batch, commands: Sequence[Command], got: Outcome, expected: Outcome) -> None:
        """Compares what the servers say about the transaction or script as a whole."""
        if got.queueing != expected.queueing:
            ours, theirs = (Reply("array", b"", tuple(outcome.queueing)) for outcome in (got, expected))
            raise self.report(commands, f"the replies while queueing, without QUEUED\n{contrast(ours, theirs)}")
        if got.failure == expected.failure:
            return
        ours, theirs = (outcome.failure or Reply("array", b"", tuple(outcome.replies)) for outcome in (got, expected))
        if not (batch.script_call and differences.is_same_script_error(ours, theirs, self.servers.is_redis_7_0)):
            raise self.report(commands, f"the reply to the last {len(commands)} as a whole\n{contrast(ours, theirs)}")

    def finish_scan(self, protocol: int, command: Command, page: Reply) -> Reply:
        """Follows the cursor from node to node, and joins the pages into one."""
        items: list[Reply] = []
        for _ in range(SCAN_PAGES_MAX):
            if len(page.items) != 2:
                return page
            cursor, found = page.items
            items += found.items
            if cursor.text == b"0":
                return page._replace(items=(cursor, found._replace(items=tuple(items))))
            page = next(self.servers.kvorum[protocol]).call(*command[:2], cursor.text, *command[3:])
        raise self.report([command], f"the scan has not ended after {SCAN_PAGES_MAX} pages")

    def report(self, commands: Sequence[Command], what: str) -> Difference:
        keys = {key for key in self.keys if any(key in command for command in commands)}
        before = [entry for entry in self.history[:-len(commands)] if keys.intersection(entry[2])][-HISTORY_SHOWN:]
        last = self.history[-min(len(commands), HISTORY_SHOWN):]
        before_lines, last_lines = ([f"  :{port} {batch}> {show(one)}" for batch, port, one in part] for part in (before, last))
        heading = f"seed {self.seed} differs from Redis {self.servers.version}. Earlier commands on these keys:"
        return Difference("\n".join([heading, *before_lines, "Sent last:", *last_lines, f"Difference: {what}"]))


def contrast(ours: Reply, theirs: Reply) -> str:
    """Shows both replies, and the first items that differ, which a long reply would hide."""
    lines = [f"  Kvorum: {ours}", f"  Redis:  {theirs}"]
    path = ""
    while places := [place for place, item in enumerate(ours.items[:len(theirs.items)]) if item != theirs.items[place]]:
        ours, theirs, path = ours.items[places[0]], theirs.items[places[0]], f"{path}[{places[0]}]"
    if path:
        lines.append(f"  first at {path}: Kvorum has {ours}, Redis has {theirs}")
    return "\n".join(lines)
