"""The commands that are compared, as patterns.

A word in lower case is drawn by the method of that name in `commands.Words`. Any other word stands for itself.
`( a | b )` is one of the choices, `[ a | b ]` is one or none of them, and `{ a | b }` is one to four of them.
A command that has several lines comes more often.
"""
from __future__ import annotations

from typing import NamedTuple, Union

HASHES = """
HSET hash { field value }
HSET hash { field numeral }
HMSET hash { field value }
HSETNX hash field value
HGET hash field
HMGET hash { field }
HDEL hash { field }
HEXISTS hash field
HSTRLEN hash field
( HLEN | HGETALL | HKEYS | HVALS ) hash
HINCRBY hash field integer
HINCRBYFLOAT hash field quarters
HRANDFIELD hash [ signed_count [ WITHVALUES ] | signed_count WITHVALUES ]
HSCAN hash 0 [ MATCH glob ] [ COUNT page ] [ NOVALUES ]
( HTTL | HPTTL | HEXPIRETIME | HPEXPIRETIME | HPERSIST ) hash FIELDS counted_fields
( HTTL | HPTTL | HEXPIRETIME | HPEXPIRETIME | HPERSIST ) hash FIELDS counted_fields
( HEXPIRE | HPEXPIRE ) hash ( 0 | 5000000 | 7000000 | 9000000 ) [ NX | XX ] FIELDS counted_fields
HEXPIREAT hash ( 1 | 8000000000 | 8000000001 | 9000000000 ) [ NX | XX | GT | LT ] FIELDS counted_fields
HPEXPIREAT hash ( 1 | 8000000000000 | 8000000000001 | 70368744177663 ) [ NX | XX | GT | LT ] FIELDS counted_fields
"""

LISTS = """
( LPUSH | RPUSH ) list { element }
( LPUSH | RPUSH | LPUSHX | RPUSHX ) list { element }
( LPOP | RPOP ) list [ count ]
LLEN list
LINDEX list index
LRANGE list ranks
LSET list index element
LINSERT list ( BEFORE | AFTER ) element element
LREM list signed_count element
LTRIM list ( ranks | small_count from_end )
LPOS list element [ RANK ( signed_count | -1 | 2 ) ] [ COUNT count ] [ MAXLEN count ]
LMOVE list list ( LEFT | RIGHT ) ( LEFT | RIGHT )
RPOPLPUSH list list
LMPOP counted_lists ( LEFT | RIGHT ) [ COUNT count ]
( BLPOP | BRPOP ) { list } timeout
( BLMOVE list list ( LEFT | RIGHT ) ( LEFT | RIGHT ) | BRPOPLPUSH list list ) timeout
BLMPOP timeout counted_lists ( LEFT | RIGHT ) [ COUNT count ]
"""

SETS = """
SADD set { member }
SADD set { member }
SREM set { member }
( SCARD | SMEMBERS ) set
SISMEMBER set member
SMISMEMBER set { member }
SMOVE set set member
SPOP set [ count ]
SRANDMEMBER set [ signed_count ]
( SINTER | SUNION | SDIFF ) { set }
( SINTERSTORE | SUNIONSTORE | SDIFFSTORE ) set { set }
SINTERCARD counted_sets [ LIMIT count ]
SSCAN set 0 [ MATCH glob ] [ COUNT page ]
"""

SORTED_SETS = """
ZADD zset { score member }
ZADD zset [ NX | XX | XX ] [ GT | LT ] [ CH ] { score member }
ZADD zset [ NX | XX | XX ] [ GT | LT ] [ CH ] INCR score member
ZADD lex_zset { 0 member }
ZINCRBY zset score member
ZREM ( zset | lex_zset ) { member }
( ZCARD zset | ZSCORE zset member | ZMSCORE zset { member } )
( ZRANK | ZREVRANK ) ( zset | lex_zset ) member [ WITHSCORE ]
ZCOUNT zset scores
ZLEXCOUNT lex_zset names
( ZRANGE zset ranks [ REV ] | ZREVRANGE zset ranks ) [ WITHSCORES ]
ZRANGE zset ( scores BYSCORE | scores_down BYSCORE REV ) [ LIMIT limit ] [ WITHSCORES ]
ZRANGE lex_zset ( names BYLEX | names_down REV BYLEX ) [ LIMIT limit ]
( ZRANGEBYSCORE zset scores | ZREVRANGEBYSCORE zset scores_down ) [ WITHSCORES ] [ LIMIT limit ]
( ZRANGEBYLEX lex_zset names | ZREVRANGEBYLEX lex_zset names_down ) [ LIMIT limit ]
ZRANGESTORE zset zset ( ranks [ REV ] | ( scores BYSCORE | scores_down BYSCORE REV ) [ LIMIT limit ] )
ZRANGESTORE zset lex_zset ( names BYLEX | names_down BYLEX REV ) [ LIMIT limit ]
( ZREMRANGEBYRANK zset ranks | ZREMRANGEBYSCORE zset scores | ZREMRANGEBYLEX lex_zset names )
( ZPOPMIN | ZPOPMAX ) ( zset | zset | lex_zset ) [ count ]
ZMPOP counted_zsets ( MIN | MAX ) [ COUNT count ]
( BZPOPMIN | BZPOPMAX ) { zset } timeout
BZMPOP timeout counted_zsets ( MIN | MAX ) [ COUNT count ]
ZRANDMEMBER zset [ signed_count [ WITHSCORES ] | signed_count WITHSCORES ]
( ZUNION | ZINTER ) ( counted_sources | weighted_sources ) [ AGGREGATE ( SUM | MIN | MAX ) ] [ WITHSCORES ]
( ZUNIONSTORE | ZINTERSTORE ) zset ( counted_sources | weighted_sources ) [ AGGREGATE ( SUM | MIN | MAX ) ]
( ZDIFF counted_sources [ WITHSCORES ] | ZDIFFSTORE zset counted_sources )
ZINTERCARD counted_sources [ LIMIT count ]
ZSCAN zset 0 [ MATCH glob ] [ COUNT page ]
"""

STREAMS = """
XADD stream new_id { field value }
XADD stream [ NOMKSTREAM ] new_id { field value }
XADD stream [ NOMKSTREAM ] ( MAXLEN [ = ] length | MINID [ = ] id | idle_trim ) new_id { field value }
XLEN stream
( XRANGE stream ids | XREVRANGE stream ids_down ) [ COUNT count ]
( XRANGE stream ids | XREVRANGE stream ids_down ) [ COUNT count ]
XREAD [ COUNT count ] [ BLOCK ( 1 | 2 ) ] STREAMS ( stream read_id | stream stream read_id read_id )
XTRIM stream ( MAXLEN [ = ] length | MINID [ = ] id | idle_trim )
XDEL stream { id }
XSETID stream ( id | new_id ) [ ENTRIESADDED ( length | 1000000 ) ] [ MAXDELETEDID id ]
XGROUP CREATE stream group ( 0 | 0 | id | $ ) [ MKSTREAM ] [ ENTRIESREAD ( length | -1 ) ]
XGROUP ( SETID stream group ( 0 | id | $ | - ) [ ENTRIESREAD length ] | DESTROY stream group )
XGROUP ( CREATECONSUMER | DELCONSUMER ) stream group consumer
XREADGROUP GROUP group consumer COUNT ( 1 | 2 | count ) [ BLOCK ( 1 | 2 ) ] STREAMS stream >
XREADGROUP [ NOACK ] GROUP group consumer [ COUNT count ] STREAMS ( stream | stream stream ( > | 0 ) ) ( > | 0 | read_id )
XACK stream group { id }
XPENDING stream group [ [ IDLE min_idle ] ( ids | - + ) count [ consumer ] ]
XCLAIM stream group consumer min_idle { id } [ IDLE 5000000 | TIME 5 ] [ RETRYCOUNT count ] [ FORCE ] [ JUSTID ] [ LASTID id ]
XAUTOCLAIM stream group consumer min_idle ( 0 | - | id ) [ COUNT ( 1 | count ) ] [ JUSTID ]
XINFO ( STREAM stream [ FULL [ COUNT count ] ] | GROUPS stream | CONSUMERS stream group )
"""

BITS = """
SETBIT string bit_offset ( 0 | 1 )
BITFIELD string { GET bit_field | [ OVERFLOW ( WRAP | SAT | FAIL ) ] ( SET | INCRBY ) bit_field integer }
BITFIELD string { [ OVERFLOW ( WRAP | SAT | FAIL ) ] ( SET | INCRBY ) bit_field integer }
BITFIELD_RO string { GET bit_field }
BITOP ( ( AND | OR | XOR ) string { string } | NOT string string )
( SETBIT string 90000 1 | BITOP XOR string string hyperloglog )
"""

HYPERLOGLOGS = """
PFADD hyperloglog [ { value } ]
PFADD hyperloglog { value }
PFCOUNT { hyperloglog }
PFMERGE { hyperloglog }
GET hyperloglog
"""

GEO_ORDER = "[ ASC | DESC ] [ COUNT ( count | page ) [ ANY ] ]"
GEO_DETAILS = "[ WITHDIST ] [ WITHHASH ] [ WITHCOORD ]"
GEO_AREA = "( FROMMEMBER member | FROMLONLAT place ) ( BYRADIUS distance | BYBOX distance distance ) unit"
GEO = f"""
GEOADD geo [ NX | XX ] [ CH ] {{ place member }}
( GEOPOS | GEOHASH ) geo {{ member }}
GEODIST geo member member [ unit ]
GEOSEARCH geo {GEO_AREA} {GEO_ORDER} {GEO_DETAILS}
GEOSEARCHSTORE ( ( geo | zset ) geo | distances geo STOREDIST ) {GEO_AREA} {GEO_ORDER}
( GEORADIUS | GEORADIUS_RO ) geo place distance unit {GEO_ORDER} {GEO_DETAILS}
( GEORADIUSBYMEMBER | GEORADIUSBYMEMBER_RO ) geo member distance unit {GEO_ORDER} {GEO_DETAILS}
( GEORADIUS geo place | GEORADIUSBYMEMBER geo member ) distance unit {GEO_ORDER} ( STORE zset | STOREDIST distances )
ZRANGE distances 0 -1 WITHSCORES
"""

SORTING = """
( SORT | SORT_RO ) numbers [ BY pattern ] [ LIMIT limit ] [ { GET pattern } ] [ ASC | DESC ] [ ALPHA ]
SORT numbers [ BY pattern ] [ LIMIT limit ] [ { GET pattern } ] [ DESC ] [ ALPHA ] STORE ( list | numbers )
SORT ( list | set | zset ) [ ALPHA | BY NOSORT ] [ ALPHA ] [ LIMIT limit ] [ DESC ] [ STORE list ]
HSET hash WEIGHT quarters
"""

# These are not damaged at random: a changed number could let a key expire during the run.
GENERIC = """
( TYPE key | EXISTS { key } | TOUCH { key } )
( DEL | UNLINK ) key [ key ]
( RENAME | RENAMENX ) two_keys
COPY two_keys [ REPLACE ]
( EXPIRE key ( 100000 | 200000 | -1 ) | PEXPIRE key 300000000 | EXPIREAT key 9000000000 ) [ NX | XX ]
( TTL | TTL | PERSIST ) key
( GET key | MGET { key } | STRLEN key | GETDEL key | GETRANGE key 0 9 | GETEX key PERSIST | BITCOUNT key )
( INCR key | APPEND key value | SETNX key value | GETSET key value | SETRANGE key 3 value )
SET ( string | key ) value [ NX | XX ] [ GET ] [ KEEPTTL ]
GETBIT ( string | key ) bit_offset
"""

BAD_GENERIC = """
( TYPE | RENAME key | GET key key | EXPIRE key 1.5 | SET key value NX XX | INCRBY key ABC )
GETBIT key ( -1 | 4294967296 | 1.5 )
"""

CLOSERS = {"(": ")", "[": "]", "{": "}"}


class Group(NamedTuple):
    opener: str
    choices: list[list[Part]]


Part = Union[str, Group]


def parse(table: str) -> list[Group]:
    return [parse_group("(", [")", *reversed(line.split())]) for line in table.strip().splitlines()]


def parse_group(opener: str, stack: list[str]) -> Group:
    choices: list[list[Part]] = [[]]
    while (word := stack.pop()) != CLOSERS[opener]:
        if word == "|":
            choices.append([])
        else:
            choices[-1].append(parse_group(word, stack) if word in CLOSERS else word)
    return Group(opener, choices)
