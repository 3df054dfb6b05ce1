"""What the comparison allows in the commands of consumer groups."""
from __future__ import annotations

import re

from wire import Command, Reply

NAMES = {b"XGROUP", b"XREADGROUP", b"XACK", b"XPENDING", b"XCLAIM", b"XAUTOCLAIM", b"XINFO"}
SUBCOMMANDS = {b"CREATE", b"SETID", b"DESTROY", b"CREATECONSUMER", b"DELCONSUMER", b"STREAM", b"GROUPS", b"CONSUMERS"}
TIMES = {b"idle", b"inactive", b"seen-time", b"active-time"}
STORAGE = {b"radix-tree-keys", b"radix-tree-nodes"}
#: Redis 7.0 lacks the times, counts otherwise, and creates a consumer only when that gets an entry.
CHANGED_SINCE_7_0 = {b"XINFO", b"CREATECONSUMER"}
#: No run takes so long, so this idle time selects only the entries that XCLAIM has made older.
LONG_MS = 1_000_000


def is_comparable(command: Command, is_redis_7_0: bool) -> bool:
    words = [word.upper() for word in command]
    if is_redis_7_0 and (CHANGED_SINCE_7_0 & set(words[:2]) or (words[0] == b"XREADGROUP" and {b"+", b"BLOCK"} & set(words))):
        return False
    if words[0] in (b"XGROUP", b"XINFO") and len(words) > 1 and words[1] not in SUBCOMMANDS:
        # Inside MULTI, Redis refuses an unknown subcommand while it is queued.
        return False
    if words[0] == b"XREADGROUP" and words.count(b"STREAMS") > 1:
        # Kvorum refuses a name that could be taken for the beginning of the keys.
        return False
    # Whether a short idle time has passed depends on the moment.
    idle = words[4:5] if words[0] in (b"XCLAIM", b"XAUTOCLAIM") or words[3:4] == [b"IDLE"] else []
    return not any(re.fullmatch(rb"\d+", word) and int(word) not in (0, LONG_MS) for word in idle)


def without_time(reply: Reply) -> Reply:
    return reply._replace(text=b"0") if reply.kind == "integer" and reply.text != b"-1" else reply


def normal(reply: Reply) -> Reply:
    """A reply of XINFO or XPENDING without its times, and without what describes the storage of Redis."""
    items = [normal(item) for item in reply.items]
    for place in range(1, len(items), 2):
        if items[place - 1].text in TIMES | STORAGE:
            items[place] = without_time(items[place])
    # A pending entry ends with a time and the number of its deliveries.
    if [item.kind for item in items[-2:]] == ["integer", "integer"]:
        items[-2] = without_time(items[-2])
    return reply._replace(items=tuple(items))
