"""Compares the keyspace events of Kvorum with those of Redis 7.4, command by command.

Usage: events.py REDIS_SERVER WRITER_PORT SUBSCRIBER_PORT
"""

import sys

from compare import running_redis
from wire import Connection

# `@` begins a key, and `~` is a space in a script.
COMMANDS = """
SET @a 1; SET @a 1; SET @a 2 EX 900; SET @a 3 KEEPTTL; SET @a 4 NX; SET @a 5 GET; SETEX @a 900 1; PSETEX @a 900000 1
INCR @a; DECR @a; INCRBY @a 2; DECRBY @a 2; INCRBYFLOAT @a 0.5; APPEND @a x; INCR @a; SETRANGE @a 1 y; GETSET @a 1
SETNX @b 1; MSET @a 1 @c 2 @c 3; MSETNX @d 1 @e 1; GET @a; GETEX @a; GETEX @a EX 900; GETEX @a PERSIST; GETDEL @a
EXPIRE @b 900; PEXPIRE @b 9 NX; EXPIREAT @b 99999999999; PERSIST @b; PERSIST @b; EXPIRE @b -1; GETEX @e PXAT 1
RENAME @c @a; RENAME @a @d; RENAMENX @d @a; COPY @a @b; COPY @a @b REPLACE; DEL @a @none; UNLINK @b; DEL @none
SETBIT @a 7 1; BITFIELD @a INCRBY u8 0 1; SETBIT @a 9000000 1; APPEND @a x; SETRANGE @a 500000 x; DEL @a
HSET @h a 1 b 2; HSET @h a 1; HMSET @h c 3; HSETNX @h d 4; HSETNX @h d 5; HINCRBY @h a 1; HINCRBYFLOAT @h a 0.5
HDEL @h none; HDEL @h a; LPUSH @h wrong; HDEL @h b c d
RPUSH @l a b c d e f g h i j k l m n; LPUSH @l z; LPUSHX @l y; RPUSHX @l x; LPOP @l; RPOP @l 2; BLPOP @none @l 1
BRPOP @l 1; LMPOP 2 @none @l RIGHT; BLMPOP 1 1 @l LEFT; BLMPOP 1 1 @l RIGHT; LSET @l 0 q; LINSERT @l AFTER q r
LREM @l 0 r; LREM @l 0 none; LTRIM @l 1 -1; LMOVE @l @m LEFT RIGHT; LMOVE @l @l RIGHT LEFT; RPOPLPUSH @m @l
BLMOVE @l @m RIGHT RIGHT 1; BRPOPLPUSH @m @m 1; LPOP @m; LTRIM @l 1 0
SADD @s a b c; SADD @s a; SREM @s a; SMOVE @s @t b; SUNIONSTORE @u @s @t; SDIFFSTORE @u @s @t; SINTERSTORE @u @s @s
SMOVE @u @s c; SADD @u x; SINTERSTORE @u @s @t; SMOVE @t @u b; SPOP @u; SPOP @s 5
ZADD @z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i 10 j 11 k; ZADD @z 1 a; ZADD @z INCR 0.25 a; ZINCRBY @z 0.25 a; ZREM @z a
ZPOPMIN @z; ZPOPMAX @z; BZPOPMIN @z 1; BZPOPMAX @z 1; ZMPOP 1 @z MAX; BZMPOP 1 1 @z MIN; ZRANGESTORE @y @z 0 1
ZUNIONSTORE @y 1 @z; ZINTERSTORE @y 1 @z; ZDIFFSTORE @y 1 @z; ZDIFFSTORE @y 2 @z @z; ZREMRANGEBYRANK @z 0 0
ZREMRANGEBYSCORE @z 0 7; ZREMRANGEBYLEX @z - +
XADD @x 1 a b; XADD @x 2 a b; XADD @x MAXLEN 9 3 a b; XADD @x MAXLEN 3 4 a b; XTRIM @x MAXLEN 2; XTRIM @x MAXLEN 2
XDEL @x 3; XSETID @x 9; XDEL @x 4; DEL @x
XGROUP CREATE @x g 0 MKSTREAM; XGROUP CREATECONSUMER @x g c; XADD @x 1 f v; XREADGROUP GROUP g c STREAMS @x >; XACK @x g 1
XGROUP SETID @x g 0; XGROUP DELCONSUMER @x g c; XGROUP DESTROY @x g; DEL @x
EVAL redis.call('set',KEYS[1],1)~redis.call('incr',KEYS[1])~redis.call('del',KEYS[1]) 1 @a
XGROUP CREATE @x g $ MKSTREAM; XADD @x 1 a b; XREADGROUP GROUP g c STREAMS @x >
XCLAIM @x g c 0 1; XACK @x g 1; XGROUP SETID @x g 0; XGROUP DELCONSUMER @x g c; XGROUP DESTROY @x g
HSET @h a 1 b 2; HEXPIRE @h 900 FIELDS 1 a; HPEXPIRE @h 900000 FIELDS 1 b; HPERSIST @h FIELDS 1 a
HEXPIREAT @h 1 FIELDS 1 a; HPEXPIREAT @h 1 FIELDS 1 b
PFADD @p a; PFADD @p a; PFCOUNT @p; PFMERGE @q @p; SET @a 1; BITOP NOT @b @a; BITOP NOT @b @none
GEOADD @g 13 38 a; GEOSEARCHSTORE @f @g FROMMEMBER a BYRADIUS 1 km; GEORADIUSBYMEMBER @g a 1 km STORE @f
GEORADIUS @g 0 0 1 km STORE @f; RPUSH @l 2 1; SORT @l STORE @m; SORT @none STORE @m
"""


class Server:
    def __init__(self, writer_port: int, subscriber_port: int) -> None:
        self.writer, self.subscriber = Connection(writer_port, 2, 1), Connection(subscriber_port, 2, 1)
        self.subscriber.call(b"CONFIG", b"SET", b"notify-keyspace-events", b"KEAn")
        self.subscriber.call(b"PSUBSCRIBE", b"__key*")

    def events_of(self, command: str) -> list[list[bytes]]:
        self.writer.call(*(word.replace("~", " ").replace("@", "{t}").encode() for word in command.split()))
        self.writer.call(b"APPEND", b"{t}end", b".")
        events = []
        while (event := self.subscriber.read().leaves()[2:]) != [b"__keyevent@1__:append", b"{t}end"]:
            events.append(event)
        return events[:-1]


def main() -> int:
    commands, differences, count = COMMANDS.strip().replace("\n", "; ").split("; "), 0, 0
    with running_redis(sys.argv[1]) as port:
        redis, kvorum = Server(port, port), Server(int(sys.argv[2]), int(sys.argv[3]))
        for command in commands:
            expected, got = redis.events_of(command), kvorum.events_of(command)
            count += len(expected)
            if got != expected:
                differences += 1
                print(f"{command}\n  Redis:  {expected}\n  Kvorum: {got}", file=sys.stderr)
    print(f"{len(commands)} commands, {count} messages, {differences} differences")
    return int(differences > 0 or count == 0)


if __name__ == "__main__":
    sys.exit(main())
