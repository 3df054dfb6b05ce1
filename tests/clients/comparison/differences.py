"""Every difference from Redis that the comparison allows, each with its reason. All else must be equal byte for byte.

There are three ways to allow one: `is_comparable` keeps a command from being sent, `mirror` sends Redis something else
than Kvorum got, and `normal` rewrites both replies.

Three more need no code here, because such commands are never drawn:
- OBJECT ENCODING and MEMORY USAGE describe how a value is stored.
- Members of a sorted set with equal scores and the same first 1,024 bytes have another order.
- Inside MULTI, a string or generic command with bad arguments is refused while it is queued.
"""
from __future__ import annotations

import math
import platform
import re
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import groups
from wire import Command, Connection, Reply

#: Of a script's 2^63, Kvorum makes the least integer, as Redis does on x86. On other processors Redis makes the greatest.
IS_X86 = platform.machine() == "x86_64"

# The number of items that belong together, in replies whose order Redis does not specify.
UNORDERED = {b"HGETALL": 2, b"HKEYS": 1, b"HVALS": 1, b"SMEMBERS": 1, b"SINTER": 1, b"SUNION": 1, b"SDIFF": 1}
SCANS = {b"HSCAN", b"SSCAN", b"ZSCAN"}
RANDOM = {b"SPOP", b"SRANDMEMBER", b"HRANDFIELD", b"ZRANDMEMBER"}
TIMEOUT_PLACES = {
    b"BLPOP": -1, b"BRPOP": -1, b"BLMOVE": -1, b"BRPOPLPUSH": -1, b"BZPOPMIN": -1, b"BZPOPMAX": -1, b"BLMPOP": 1, b"BZMPOP": 1,
}
# With their units in a second.
FIELD_TIMES = {b"HTTL": 1, b"HPTTL": 1000, b"HEXPIRETIME": 1, b"HPEXPIRETIME": 1000}
FIELD_EXPIRY = {*FIELD_TIMES, b"HPERSIST", b"HEXPIRE", b"HPEXPIRE", b"HEXPIREAT", b"HPEXPIREAT"}
# No span that is drawn reaches this Unix time. Later ends were given as such, and must be equal.
FIXED_FROM_SECONDS = 8 * 10**9
TTL_SLACK_SECONDS = 120


class Setting(NamedTuple):
    """Where a command is about to run."""

    redis: Connection
    is_redis_7_0: bool
    #: The commands before it in the same transaction or script. Redis has not run them yet.
    earlier: Sequence[Command]
    may_block: bool
    in_script: bool


def name_of(command: Command) -> bytes:
    return command[0].upper()


def number(text: bytes) -> float | None:
    """The value of a word, if it looks like a number. This accepts more than Redis does."""
    try:
        return float.fromhex(text.decode()) if b"0x" in text else float(text)
    except ValueError:
        return None


def is_between(text: bytes, low: float, high: float) -> bool:
    value = number(text)
    return value is not None and low <= value <= high


def words_after(command: Command, *options: bytes) -> list[bytes]:
    return [command[place + 1] for place in range(len(command) - 1) if command[place].upper() in options]


def is_comparable(command: Command, setting: Setting) -> bool:
    """Whether both servers must give the same reply, and soon."""
    name = name_of(command)
    if setting.is_redis_7_0 and not is_same_in_7_0(command, setting):
        return False
    if name in groups.NAMES and not groups.is_comparable(command, setting.is_redis_7_0):
        return False
    if not all(word.startswith(b"{") for word in words_after(command, b"STORE", b"PFMERGE")):
        # Damage has made a key of another slot, and COMMAND GETKEYS of Redis may not see it.
        return False
    if name.startswith((b"PF", b"GEO", b"SORT")) and len(command) > 1:
        return {b"P": is_intact, b"G": has_distinct_places, b"S": has_one_order}[name[:1]](command, setting)
    if len(command) < 3:
        return True
    if setting.may_block and may_block_long(command):
        return False
    if name == b"COPY":
        # Inside MULTI, Kvorum refuses it while it is queued.
        return command[1] != command[2] or setting.may_block or setting.in_script
    if name.startswith((b"Z", b"X")) and any(re.fullmatch(rb"\d+\0", word) for word in command):
        # Redis ends a bound or an id at a zero byte. Kvorum refuses it.
        return False
    if name in TIMEOUT_PLACES and command[TIMEOUT_PLACES[name]] in (b"1e400", b"1e-400"):
        # A timeout is a long double in Redis, and a double here.
        return False
    if not IS_X86 and name.startswith(b"BITFIELD") and setting.in_script and {b"U63", b"I64"} & set(map(bytes.upper, command)):
        # Lua may round such a number up to 2^63.
        return False
    if name == b"BITFIELD" and any(is_between(word.lstrip(b"-"), 2**62, 2**63) for word in command):
        # The checks of Redis for overflow do overflow with such numbers, and it saturates at the wrong end.
        return not {b"SAT", b"FAIL"} & set(map(bytes.upper, command))
    if name in SCANS:
        # A cursor means something only to the server that gave it.
        return command[2] in (b"0", b"abc", b"1.5", b"nan", b"18446744073709551616")
    if name in RANDOM:
        # A negative count is the length of the reply. Only the lowest integer is refused at once.
        return not is_between(command[2], -(2**63), -5000) or command[2] == b"-9223372036854775808"
    if name in (b"HEXPIRE", b"HPEXPIRE"):
        # The servers run it at different times, which shows if the span is short, or is compared with an equal one.
        return not is_between(command[2], 1, 10**6) and not {b"GT", b"LT"} & set(map(bytes.upper, command))
    if name == b"LSET":
        # A bug of Redis 7.4: it cuts the index to 32 bits, so index 4294967296 sets the first element. 7.0 refuses it.
        return not is_between(command[2].lstrip(b"-"), 2**31, 2**63)
    if name in (b"SETBIT", b"BITFIELD"):
        # GET reads 16 MiB at most, and 512 MiB in Redis.
        offsets = [command[2], *words_after(command[1:], *(word.upper() for word in command if word[:1] in (b"i", b"u")))]
        return not any(is_between(offset, 10**5, 2**32 - 1) for offset in offsets)
    if name in (b"XADD", b"XTRIM"):
        # Kvorum trims exactly with `~` too, where Redis removes only whole nodes.
        trims = [command[place - 1:place + 2] for place, word in enumerate(command) if word == b"~"]
        return all((trim[0].upper(), *trim[2:]) in ((b"MAXLEN", b"1000000"), (b"MINID", b"0")) for trim in trims)
    if name == b"HINCRBYFLOAT":
        stored = peek(setting, command[1], b"HGET", *command[1:3])
        return stored is not None and all(map(adds_exactly, [*stored, command[-1]]))
    if name.endswith((b"BYLEX", b"LEXCOUNT")) or b"BYLEX" in map(bytes.upper, command):
        # Redis specifies ranges of names only where all scores are equal.
        key = command[2 if name == b"ZRANGESTORE" else 1]
        ends = [peek(setting, key, b"ZRANGE", key, rank, rank, b"WITHSCORES") for rank in (b"0", b"-1")]
        return ends[0] is not None and ends[1] is not None and ends[0][1:] == ends[1][1:]
    return True


def peek(setting: Setting, key: bytes, *command: bytes) -> list[bytes] | None:
    """Reads from Redis, unless an earlier command of the batch may change the key."""
    return None if any(key in earlier for earlier in setting.earlier) else setting.redis.call(*command).leaves()


def is_intact(command: Command, setting: Setting) -> bool:
    """PFADD refuses any corrupt HyperLogLog. Redis notices only damage before the register that it changes."""
    key = command[1]
    if any(key in earlier and not name_of(earlier).startswith(b"PF") for earlier in setting.earlier):
        return False
    return name_of(command) != b"PFADD" or not setting.redis.call(b"PFCOUNT", key, key).text.startswith(b"INVALIDOBJ")


def has_distinct_places(command: Command, setting: Setting) -> bool:
    """Redis does not specify the order of equal distances, nor the place of a negative or huge score."""
    if name_of(command) == b"GEOADD" or len(command) < 3:
        return True
    key = command[2 if name_of(command) == b"GEOSEARCHSTORE" else 1]
    stored = peek(setting, key, b"ZRANGE", key, b"0", b"-1", b"WITHSCORES")
    scores = (stored or [])[1::2]
    return stored is not None and len(set(scores)) == len(scores) and all(is_between(score, 1e6, 2**53) for score in scores)


def has_one_order(command: Command, setting: Setting) -> bool:
    """Whether Redis specifies the answer of a SORT, and its patterns stay in the slot."""
    key, words, by = command[1], set(map(bytes.upper, command)), words_after(command, b"BY")
    elements = peek(setting, key, b"SORT", key, b"BY", b"NOSORT")
    if elements is None or b"*" in words:
        return False
    kind = setting.redis.call(b"TYPE", key).text
    if not all(b"*" in pattern for pattern in by):
        return kind != b"set" or b"STORE" in words
    if b"ALPHA" in words and by:
        # Equal weights stay as they came, unless there is a LIMIT.
        return kind == b"list" and b"STORE" in words and b"LIMIT" not in words
    # Without STORE, Redis compares texts only up to a zero byte.
    return b"ALPHA" not in words or b"STORE" in words or not any(b"\0" in element for element in elements)


def adds_exactly(text: bytes) -> bool:
    """HINCRBYFLOAT is decimal with 17 places up to about 1e20, and a long double in Redis. They agree on small quarters."""
    value = number(text)
    if value is None or math.isnan(value) or b"inf" in text:
        return True
    return abs(value) < 1e15 and (value * 4).is_integer() and b"e-" not in text


def may_block_long(command: Command) -> bool:
    """Nobody else writes, so a command that blocks waits for its whole timeout. A timeout of 0 has no end."""
    name = name_of(command)
    if name in (b"XREAD", b"XREADGROUP"):
        return any(word == b"0" or is_between(word, 11, 2**62) for word in words_after(command, b"BLOCK"))
    if name not in TIMEOUT_PLACES:
        return False
    timeout = command[TIMEOUT_PLACES[name]]
    return is_between(timeout, -0.001, 1e16) and not is_between(timeout, 0.001, 0.01)


def is_same_in_7_0(command: Command, setting: Setting) -> bool:
    """Leaves out what was added or changed between Redis 7.0 and 7.4."""
    name, words = name_of(command), [word.upper() for word in command[1:]]
    if name in FIELD_EXPIRY or (name in SCANS and b"NOVALUES" in words) or (name == b"XREAD" and b"+" in words):
        return False
    if name in (b"ZRANK", b"ZREVRANK"):
        # It has no WITHSCORE, and so another arity.
        return len(command) <= 3
    if name in (b"LREM", b"LPOS") and b"-9223372036854775808" in words:
        # It accepts the lowest integer as a count or rank.
        return False
    if setting.in_script and (name in TIMEOUT_PLACES or (name == b"XREAD" and b"BLOCK" in words)):
        # It refuses blocking commands in scripts.
        return False
    if name in TIMEOUT_PLACES and len(command) > 2:
        # It calls a timeout that overflows negative.
        timeout = number(command[TIMEOUT_PLACES[name]])
        return timeout is None or timeout < 1e15
    if name == b"XREAD" and any(is_between(word, 2**62, 2**63) for word in words_after(command, b"BLOCK")):
        # It accepts a timeout that overflows.
        return False
    if name in (b"XADD", b"XSETID") and any(word.endswith(b"-18446744073709551615") for word in words):
        # It has a wrong error for `ms-*` after the last sequence number.
        return False
    if name == b"XSETID" and len(command) > 2:
        # It lets the last id fall below a deleted one.
        info = peek(setting, command[1], b"XINFO", b"STREAM", command[1])
        deleted = info[info.index(b"max-deleted-entry-id") + 1] if info else b"0-0"
        return info is not None and not is_between(re.split(rb"[-\0]", command[2])[0], 0, int(deleted.split(b"-")[0]))
    return True


class Mirror(NamedTuple):
    """What Redis runs in the place of one command, and how its replies become the one that Kvorum should have given."""

    commands: list[Command]
    expected: Callable[[Sequence[Reply]], Reply]


def is_unpredictable(command: Command) -> bool:
    """Whether Redis can follow this write only if Kvorum's reply to it is known."""
    return name_of(command) == b"SPOP" or (name_of(command) == b"XADD" and b"*" in command)


def mirror(command: Command, got: Reply | None) -> Mirror:
    """Makes Redis follow the choices that Kvorum was free to make in its reply `got`."""
    name = name_of(command)
    if name.startswith(b"SORT") and len(command) > 1:
        # A bug of Redis: SORT fails on the `errno` that an earlier command has left. Reading a score clears that.
        return Mirror([(b"ZADD", command[1] + b"-none", b"XX", b"0.5", b"m"), command], lambda replies: replies[1])
    if name == b"PFCOUNT" and len(command) == 2:
        # With one key Redis writes the count into the value. Kvorum only reads.
        return Mirror([(*command, command[1])], lambda replies: replies[0])
    if got is not None and got.leaves():
        if name in RANDOM:
            return mirror_random(command, got)
        if name in SCANS:
            # Redis gives everything in one page, to compare with all that Kvorum gave.
            return Mirror([(*command, b"COUNT", b"1000000")], lambda replies: expected_page(command, got, replies[0]))
        if name == b"XADD" and b"*" in command and abs((number(got.text.split(b"-")[0]) or 0) / 1000 - time.time()) < 600:
            # The id comes from the clock. Redis takes Kvorum's, and refuses it if it is not above the last one.
            place = command.index(b"*")
            return Mirror([(*command[:place], got.text, *command[place + 1:])], lambda replies: replies[0])
        if name == b"TTL":
            return Mirror([command], lambda replies: got if is_near(got, replies[0]) else replies[0])
    if got is not None and name in FIELD_TIMES:
        return Mirror([command], lambda replies: got if are_near(name, got, replies[0]) else replies[0])
    return Mirror([command], lambda replies: replies[0])


def are_near(name: bytes, got: Reply, times: Reply) -> bool:
    """`is_near` for the times of fields."""
    unit = FIELD_TIMES[name]
    exact_from = FIXED_FROM_SECONDS * unit if name.endswith(b"TIME") else math.inf
    return got.kind == "array" and shape(got) == shape(times) and all(
        ours == theirs or (is_near(ours, theirs, unit) and int(theirs.text) < exact_from)
        for ours, theirs in ((item, times.items[place]) for place, item in enumerate(got.items))
    )


def is_near(got: Reply, ttl: Reply, unit: int = 1) -> bool:
    """The servers run a command at slightly different times."""
    if got.kind != "integer" or ttl.kind != "integer":
        return False
    return int(ttl.text) > 0 and abs(int(got.text) - int(ttl.text)) <= TTL_SLACK_SECONDS * unit


def mirror_random(command: Command, got: Reply) -> Mirror:
    """A random reply must have the shape of Redis's and come from the contents, without repeats unless they were asked for."""
    name, key = name_of(command), command[1]
    contents: Command = {
        b"HRANDFIELD": (b"HGETALL", key), b"ZRANDMEMBER": (b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"),
    }.get(name, (b"SMEMBERS", key))
    commands = [contents, command]
    if name == b"SPOP":
        # Redis pops from a copy to show the shape, and then loses the members that Kvorum chose.
        copy = key + b"-copy"
        commands[1:] = [(b"COPY", key, copy), (name, copy, *command[2:]), (b"DEL", copy), (b"SREM", key, *got.leaves())]

    def expected(replies: Sequence[Reply]) -> Reply:
        sample = replies[2 if name == b"SPOP" else 1]
        if shape(sample) != shape(got):
            return sample
        width = 2 if len(command) > 3 else 1
        stored = {element[:width] for element in elements(name, replies[0].leaves(), 1 if name.startswith(b"S") else 2)}
        chosen = elements(name, got.leaves(), width)
        may_repeat = len(command) > 2 and command[2].startswith(b"-")
        if stored.issuperset(chosen) and (may_repeat or len(set(chosen)) == len(chosen)):
            return got
        return Reply("a choice from", str(replies[0]).encode() + (b"" if may_repeat else b", without repeats"))

    return Mirror(commands, expected)


def shape(reply: Reply) -> Reply:
    return Reply(reply.kind, b"", tuple(map(shape, reply.items)))


def elements(name: bytes, leaves: list[bytes], width: int) -> list[tuple[bytes, ...]]:
    """Groups members with their values or scores.

    Scores count by value: Redis's ZSCAN writes them with 17 digits for a large set and as short as possible for a small one.
    """
    if name.startswith(b"Z") and width == 2:
        leaves = [by_value(leaf) if place % 2 else leaf for place, leaf in enumerate(leaves)]
    return [tuple(leaves[start:start + width]) for start in range(0, len(leaves), width)]


def expected_page(command: Command, got: Reply, whole: Reply) -> Reply:
    """Cursors and pages differ. A scan that ended gives all elements, in any order; one that has not gives some of them."""
    if whole.kind != "array" or [got.kind, *(item.kind for item in got.items)] != ["array", "bulk", "array"]:
        return whole
    name = name_of(command)
    width = 1 if name == b"SSCAN" or has_no_values(command) else 2
    seen, stored = (set(elements(name, reply.items[1].leaves(), width)) for reply in (got, whole))
    is_valid = seen == stored if got.items[0].text == b"0" else seen <= stored
    return got if is_valid and all(item.kind == "bulk" for item in got.items[1].items) else whole


def has_no_values(scan: Command) -> bool:
    options = iter(scan[3:])
    for option in options:
        if option.upper() == b"NOVALUES":
            return True
        next(options, None)
    return False


def by_value(text: bytes) -> bytes:
    value = number(text)
    return text if value is None else repr(value + 0.0).encode()


def rewrite(reply: Reply, change: Callable[[bytes], bytes]) -> Reply:
    if reply.kind in ("bulk", "double"):
        return Reply(reply.kind, change(reply.text))
    return Reply(reply.kind, reply.text, tuple([rewrite(item, change) for item in reply.items]))


def normal(command: Command, reply: Reply, is_redis_7_0: bool) -> Reply:
    """The form in which two replies are compared."""
    name = name_of(command)
    if reply.text.startswith(b"ERR exactly one of"):
        # Redis repeats the command's name as it was sent.
        return reply._replace(text=reply.text.lower())
    if reply.kind == "error":
        return reply._replace(text=error_in_7_0(reply.text)) if is_redis_7_0 else reply
    if name in (b"XINFO", b"XPENDING"):
        return groups.normal(reply)
    if name in UNORDERED:
        width = UNORDERED[name]
        parts = sorted(reply.items[start:start + width] for start in range(0, len(reply.items), width))
        return reply._replace(items=tuple(item for part in parts for item in part))
    if name == b"ZRANGE" and command[1].endswith(b"distances"):
        # The last digits of a distance depend on the library for sines.
        return rewrite(reply, lambda text: text if number(text) is None else b"%.9g" % float(text))
    if name.startswith((b"Z", b"BZ", b"GEO")):
        # Redis 7.0 writes scores with 17 digits. Redis 7.4 keeps a score of -0 in a large set, and makes it 0 in a small one.
        return rewrite(reply, by_value if is_redis_7_0 else shortest)
    if not IS_X86 and reply.kind == "integer" and reply.text == b"-9223372036854775808":
        # A script has 2^63 - 1 as a double.
        return reply._replace(text=b"9223372036854775807")
    if name == b"BITFIELD":
        return reply._replace(items=tuple(normal(command, item, is_redis_7_0) for item in reply.items))
    return reply


def shortest(text: bytes) -> bytes:
    """Redis sometimes writes a score with more digits than it needs."""
    return by_value(text) if len(text) > 16 or b"e+" in text else b"0" if text == b"-0" else text


def error_in_7_0(text: bytes) -> bytes:
    """Gives an error of Redis 7.0 the wording of 7.4."""
    if text.startswith(b"ERR Unbalanced 'xreadgroup'"):
        # 7.0 has one text for both commands.
        return text.replace(b"'xreadgroup'", b"'xread'").replace(b"'>'", b"'$'")
    return text.replace(b"Unbalanced XREAD list", b"Unbalanced 'xread' list")


def is_same_script_error(got: Reply, expected: Reply, is_redis_7_0: bool) -> bool:
    """Redis ends the error of a failed script with its hash or name, and its line. Kvorum's suffix is another."""
    beginning = re.sub(rb" script: \w+, on .*", b"", expected.text)
    change = error_in_7_0 if is_redis_7_0 else bytes
    return got.kind == expected.kind == "error" and change(got.text).startswith(change(beginning))
