"""Compares the commands that are newer than Redis 7.4 with those of Redis 8 or Valkey 9, on random arguments.

Usage: newer_commands.py SERVER PORT

After each command it compares all keys with their ends, and the keyspace events. Kvorum has the errors of Redis, so
Valkey gets only right arguments, and of its errors only the code counts.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Iterator

import grammar
from compare import running_redis
from wire import Command, Connection, Reply, show

COUNT = 6_000
HASHES, STRINGS, FIELDS = ["{t}h", "{t}g"], ["{t}a", "{t}b", "{t}c"], ["a", "b", "c", ""]
# Ends that are given as times are equal on both sides. Spans are long, and count only as such.
END = "EXAT 8000000000 | PXAT 9000000000123 | EX 900000 | PX 900000000"
EXACT_ENDS = (b"-2", b"-1", b"8000000000000", b"9000000000123")
BOTH = f"""
HSETEX hash [ FNX | FXX ] [ {END} | KEEPTTL ] FIELDS pairs
HSETEX hash [ {END} | KEEPTTL ] FIELDS pairs
HGETEX hash [ {END} | PERSIST ] FIELDS fields
HGETDEL hash FIELDS fields
MSETEX strings [ NX | XX ] [ {END} | KEEPTTL ]
( DEL hash | DEL string | SET string value | SET string value )
( HSETEX hash ( EX 0 | PXAT 5 ) FIELDS pairs | HGETEX hash ( EX 0 | PXAT 5 ) FIELDS fields | MSETEX strings PXAT 5 )
"""
OF_REDIS = f"""
DELEX string [ IFEQ value | IFNE value | IFDEQ digest | IFDNE digest ]
DIGEST string
( HSETEX hash FIELDS pairs [ {END} ] [ FNX | FXX ] | HGETEX hash FIELDS fields ( {END} | PERSIST ) )
"""
OF_VALKEY = f"""
DELIFEQ string value
HSETEX hash ( NX | XX ) [ FNX | FXX ] [ {END} ] FIELDS pairs
EVAL script 1 string
"""
ODD_WORDS = ["0", "-1", "x", "9999999999999999", "FIELDS", "FNX", "FXX", "EX", "KEEPTTL", "PERSIST", "IFEQ", "GET"]


def draw(part: grammar.Part, dice: random.Random) -> Iterator[str]:
    count, is_wrong_type = dice.randint(1, 3), dice.random() < 0.05
    if isinstance(part, grammar.Group):
        for inner in dice.choice(part.choices) if part.opener == "(" or dice.random() < 0.5 else []:
            yield from draw(inner, dice)
    elif part in ("fields", "pairs", "strings"):
        yield str(count)
        for name in dice.choices(STRINGS if part == "strings" else FIELDS, k=count):
            yield from [name] if part == "fields" else [name, dice.choice("vw")]
    else:
        yield dice.choice({
            "hash": STRINGS if is_wrong_type else HASHES,
            "string": HASHES if is_wrong_type else STRINGS,
            "value": ["v", "w"],
            "digest": ["f7042be43fb80714", "F7042BE43FB80714", "0123456789abcdef"],
            "script": ["return {server.call('exists', KEYS[1]), server == redis}"],
        }.get(part, [part]))


def damage(words: list[str], dice: random.Random) -> None:
    """Drops, adds or replaces an argument behind the first."""
    at, way = dice.randint(2, len(words)), dice.randrange(3)
    words[at:at + min(way, 1)] = [] if way == 1 else [dice.choice(ODD_WORDS)]


class Server:
    def __init__(self, port: int) -> None:
        self.writer, self.subscriber = Connection(port, 3, 0), Connection(port, 2, 0)
        self.subscriber.call(b"CONFIG", b"SET", b"notify-keyspace-events", b"EAn")
        self.subscriber.call(b"PSUBSCRIBE", b"__keyevent*")

    def run(self, command: Command) -> tuple[Reply, list[list[bytes]], list[list[bytes]]]:
        """Returns its reply, the keys afterwards, and its events."""
        reads: list[Command] = []
        for key in map(str.encode, HASHES + STRINGS):
            fields = (key, b"FIELDS", b"%d" % len(FIELDS), *map(str.encode, FIELDS))
            reads += [(b"GET", key), (b"PEXPIRETIME", key), (b"HMGET", key, *fields[3:]), (b"HPEXPIRETIME", *fields)]
        reply, *replies, _ = self.writer.pipeline([command, *reads, (b"APPEND", b"{t}end", b".")])
        events = []
        while (event := self.subscriber.read().leaves()[2:])[1] != b"{t}end" or not event[0].endswith(b"append"):
            # Damage may have made other keys, which expire at any time.
            events += [event] if event[1].startswith(b"{t}") else []
        return reply, [list(map(without_span, one.items or [one])) for one in replies], events


def without_span(reply: Reply) -> bytes:
    if reply.kind == "error":
        return b"-"
    return b"span" if reply.kind == "integer" and reply.text not in EXACT_ENDS else reply.text


def has_same_events(words: list[str], is_valkey: bool) -> bool:
    """Valkey has other events for an end that has passed. Redis tells of the end of a key of MSETEX before its `set`."""
    return not {"0", "5"} & set(words) if is_valkey else words[0] != "MSETEX"


def main() -> int:
    dice, is_valkey = random.Random(1), "valkey" in sys.argv[1]
    patterns = grammar.parse(BOTH) + grammar.parse(OF_VALKEY if is_valkey else OF_REDIS)
    with running_redis(sys.argv[1]) as port:
        peer, kvorum = Server(port), Server(int(sys.argv[2]))
        keys_before: list[list[bytes]] = []
        for _ in range(COUNT):
            words = list(draw(dice.choice(patterns), dice))
            if not is_valkey and words[0] not in ("SET", "DEL") and dice.random() < 0.3:
                damage(words, dice)
            command = tuple(map(str.encode, words))
            (theirs, their_keys, their_events), (ours, our_keys, our_events) = peer.run(command), kvorum.run(command)
            if is_valkey and ours.kind == theirs.kind == "error":
                ours, theirs = (reply._replace(text=reply.text.split()[0]) for reply in (ours, theirs))
            # Kvorum has no event for a command that changes nothing.
            if their_keys == keys_before or not has_same_events(words, is_valkey):
                our_events = their_events
            keys_before = their_keys
            if (ours, our_keys, our_events) != (theirs, their_keys, their_events):
                print(f"{show(command)}\n  peer:   {theirs} {their_keys} {their_events}", file=sys.stderr)
                print(f"  Kvorum: {ours} {our_keys} {our_events}", file=sys.stderr)
                return 1
    print(f"{COUNT} commands, no difference")
    return 0


if __name__ == "__main__":
    sys.exit(main())
