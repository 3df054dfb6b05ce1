"""Compares FUNCTION and FCALL with those of Redis 7.4, with their errors, in both protocols.

Usage: functions.py REDIS_SERVER PORT...

The commands take turns among the nodes at those ports, so each must see what the one before has loaded.
"""

import re
import shlex
import sys
from itertools import cycle

from compare import running_redis
from wire import Command, Connection, Reply, show

# The first lines of libraries.
HEADS = """
x; #!lua name=a; #!lua\n; #!\n; #! name=a\n; #! lua name=a\n; #!js name=a\n; #!js name=a-b\n; #!lua name=a name=b\n;
#!lua name=a foo=b\n; #!lua name=\n; #!lua name=a-b\n; #!lua name='a\n; #!LUA  NAME='a' \n; #!lua name=a\r\n
"""

# Bodies of the library `a`, which are refused. `R` stands for `redis.register_function`, and `F` for a function.
BODIES = """
foo(; error('x'); local a = nil + 1; local a = math.random(); local a = pairs; local a = _G; x = 1; function x() end
redis.x = 1; redis.call('ping'); redis.setresp(3); redis.sha1hex('a'); while true do end
redis.log(redis.LOG_DEBUG, redis.REDIS_VERSION .. redis.REDIS_VERSION_NUM)
R(); R('f'); R('f', 1); R({}, F); R('f', F, 'x'); R('f-', F); R('', F); R('f', F) R('f', F); R{}; R{function_name='f'}
R{function_name={}, callback=F}; R{function_name='f', callback=1}; R{function_name='f', callback=F, description={}}
R{function_name='f', callback=F, foo=1}; R{function_name='f', callback=F, [true]=1}
R{function_name='f', callback=F, flags='x'}; R{function_name='f', callback=F, flags={'x'}}
R{function_name='f', callback=F, flags={{}}}
"""

LIBRARIES = {
    "flagged": """#!lua name=a
        R{FUNCTION_NAME='f', Callback=function(k, a) return {k, a} end, description=5,
          flags={'allow-cross-slot-keys', 'no-cluster', 'NO-WRITES', 'allow-stale', 'allow-oom', x='y'}}""",
    "numbered": "#!lua name=a\nR(12, function() return 12 end)",
    "broken": "#!lua name=a\nfoo(",
    "clashing": "#!lua name=b\nR('f', F)",
    "capital": "#!lua name=A\nR('g', F)",
    "calls": """#!lua name=b
        local early, register, count = redis, redis.register_function, 0
        R('set', function(k, a) return redis.call('set', k[1], a[1]) end)
        R('fail', function(k) redis.call('set', k[1], 'half') error('boom') end)
        R('push', function(k) return redis.call('lpush', k[1], 1) end)
        R('keys', function() return KEYS end)
        R('global', function() x = 1 end)
        R('late', function() register('x', F) end)
        R('later', function() R('x', F) end)
        R('early', function() return early.call('ping') end)
        R('json', function(_, a) redis.setresp(3) return {map=cjson.decode(a[1])} end)
        R{function_name='get', callback=function(k) return redis.call('get', k[1]) end, flags={'no-writes'}}
        R{function_name='lie', callback=function(k) return redis.call('del', k[1]) end, flags={'no-writes'}}""",
}

# `@` begins the name of one of those libraries.
COMMANDS = """
function; function foo; function load; function load foo x; function load replace replace x; function list; function stats
function load @numbered; fcall 12 0; function load @numbered; function load replace @numbered; function load @broken
function load replace @broken; fcall 12 0; function load replace @flagged; fcall 12 0; function load @clashing
function load @capital; function list libraryname z*; function delete A; function delete A
function list; function list withcode libraryname A; function list libraryname [a-c]; function list libraryname a libraryname b
function list withcode withcode; function list libraryname; function list foo; function stats; function stats x
fcall F 1 k b c; fcall_ro f 0; fcall f x; fcall f -1; fcall f 2 k; fcall nope x; fcall nope 0; fcall_ro nope 1 k; fcall f
function load @calls; fcall set 1 k v; fcall_ro set 1 k w; fcall get 1 k; fcall_ro get 1 k; fcall lie 1 k; fcall_ro lie 1 k
fcall fail 1 k; get k; fcall push 1 k; fcall keys 0; fcall global 0; fcall late 0; fcall later 0; fcall early 0
fcall json 0 '{"a":1}'; flushall; function stats; fcall get 1 k
multi, fcall set 1 k 1, incr k, fcall get 1 k, fcall nope 0, fcall_ro set 1 k 5, function stats, exec
watch k, multi, fcall set 1 k 3, fcall 12 0, exec; multi, fcall_ro get 1 k, exec
function delete; function delete b; fcall get 1 k; function flush x; function flush sync x; function flush async
function flush; function list; fcall f 0; del k
"""


def split(text: str) -> list[str]:
    return re.split(r"; |\n", text.strip())


def code(text: str) -> bytes:
    return re.sub(r"\bF\b", "function() end", re.sub(r"\bR\b", "redis.register_function", text)).encode()


def pipelines() -> list[list[Command]]:
    def word(text: str) -> bytes:
        return code(LIBRARIES[text[1:]]) if text.startswith("@") else text.encode()

    refused = [*re.split(r";\s", HEADS[1:]), *(f"#!lua name=a\n{body}" for body in split(BODIES))]
    loads: list[list[Command]] = [[(b"function", b"load", code(text))] for text in refused]
    return loads + [[tuple(map(word, shlex.split(one))) for one in line.split(", ")] for line in split(COMMANDS)]


def normal(reply: Reply) -> Reply:
    """Only Redis ends the error of a function with its name and line."""
    text = re.sub(rb" script: \w+, on @user_function:\d+\.$", b"", reply.text)
    return Reply(reply.kind, text, tuple(map(normal, reply.items)))


def main() -> int:
    count = differences = 0
    with running_redis(sys.argv[1]) as redis_port:
        for protocol in (2, 3):
            redis = Connection(redis_port, protocol, 0)
            nodes = cycle([Connection(int(port), protocol, 0) for port in sys.argv[2:]])
            for commands in pipelines():
                expected, got = map(normal, redis.pipeline(commands)), next(nodes).pipeline(commands)
                for command, theirs, ours in zip(commands, expected, got, strict=True):
                    count += 1
                    if ours != theirs:
                        differences += 1
                        print(f"{show(command)} {command[-1][-80:]!r}\n  Redis:  {theirs}\n  Kvorum: {ours}", file=sys.stderr)
    print(f"{count} commands, {differences} differences")
    return int(differences > 0)


if __name__ == "__main__":
    sys.exit(main())
