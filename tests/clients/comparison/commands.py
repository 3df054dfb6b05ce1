"""Draws the random commands of one seed. It knows no server and no reply."""
from __future__ import annotations

import random
from typing import Union

import grammar
import groups
from wire import Command

Word = Union[bytes, str, int]

FAMILIES = {
    "hash": grammar.parse(grammar.HASHES),
    "list": grammar.parse(grammar.LISTS),
    "set": grammar.parse(grammar.SETS),
    "zset": grammar.parse(grammar.SORTED_SETS),
    "stream": grammar.parse(grammar.STREAMS),
    "string": grammar.parse(grammar.BITS),
    "hyperloglog": grammar.parse(grammar.HYPERLOGLOGS),
    "geo": grammar.parse(grammar.GEO),
    "numbers": grammar.parse(grammar.SORTING),
}
GENERIC = grammar.parse(grammar.GENERIC)
BAD_GENERIC = grammar.parse(grammar.BAD_GENERIC)

# A collection leaves its key's record at 128 records or 2 KiB. Above 1,000 elements, ranges are removed at once.
SIZES = [3, 3, 8, 8, 8, 30, 30, 64, 126, 130, 130, 300]
LARGE_SIZES = [1100, 2500]
LARGE_SEED_SHARE = 0.25

I64_MAX = 2**63 - 1
U64_MAX = 2**64 - 1
EDGE_INTEGERS = [I64_MAX, I64_MAX - 1, -I64_MAX, -I64_MAX - 1, 2**31, -(2**31) - 1, 2**32, 2**62]
ODD_MEMBERS = [b"", b"\x00", b"\x00\x00", b"\xff", b"\xff\xff\x00", b"a\r\nb", b"a b", b"m1\x00", b"007", b"-5", "é".encode()]
ODD_SCORES = "inf -inf +inf -0 0.1 -0.3 3.14159 1e3 1.5e-7 1e17 1e21 1e308 -1e308 5e-324 9007199254740993 .5 5. +2 0x10"
BAD_TEXTS = """abc 1.5 +1 01 -0 nan inf -inf infinity 1e400 1e-400 0x10 0x1p-1 1e ( (( (1 (nan [ [a - + $ > * 1- 1-x 1-2-3 0-0
u64 i65 i0 #-1"""
BAD_WORDS: list[Word] = [
    *EDGE_INTEGERS, I64_MAX + 1, -I64_MAX - 2, U64_MAX, U64_MAX + 1, 0, 0, -1, -1, 1, 2, "", " 1", "1 ", b"1\x00",
    *BAD_TEXTS.split(),
]
OPTIONS = """NX XX GT LT CH INCR REV BYSCORE BYLEX WITHSCORES WITHSCORE WITHVALUES NOVALUES LIMIT COUNT MATCH RANK MAXLEN MINID
WEIGHTS AGGREGATE LEFT MIN FIELDS STREAMS NOMKSTREAM OVERFLOW GET SET = UNKNOWN"""


def encode(word: Word) -> bytes:
    return word if isinstance(word, bytes) else str(word).encode()


class Words:
    """The arguments that the patterns name. Members and indexes fit the size of the key that was drawn last."""

    def __init__(self, seed: int, dice: random.Random) -> None:
        self.dice = dice
        self.tag = tag = b"{s%d}" % seed
        self.keys_of = {family: [tag + b"%b%d" % (family.encode(), n) for n in range(2)] for family in FAMILIES}
        self.lex_key = tag + b"lex"
        self.missing_key = tag + b"missing"
        self.keys = [key for keys in self.keys_of.values() for key in keys] + [self.lex_key, self.missing_key]
        self.sizes = {key: dice.choice(SIZES) for key in self.keys}
        if dice.random() < LARGE_SEED_SHARE:
            self.sizes.update({key: dice.choice(LARGE_SIZES) for key in dice.sample(self.keys, 3)})
        # A HyperLogLog becomes dense at about 1,700 elements.
        self.sizes[self.keys_of["hyperloglog"][0]] = dice.choice([8, 1650, 2500])
        self.region = dice.choice([(13, 38), (0, 0), (180, -70), (-100, 84)])
        self.spread_degrees = dice.choice([0.1, 3, 180])
        self.size = 1
        self.last_key = self.missing_key
        self.member_prefix = dice.choice([b"m", b"m", b"", b"a-longer-member-name-"])
        self.odd_share = dice.choice([0.0, 0.05, 0.15])
        self.long_share = dice.choice([0.0, 0.0, 0.02])
        # They differ in their first byte: see `differences`.
        self.long_members = [bytes([65 + n]) + dice.randbytes(dice.randrange(2000, 5000)) for n in range(3)]
        # In a stream whose ids lie in the future, `*` does not depend on the clock.
        self.first_ms = dice.choice([1, 9 * 10**12])
        self.last_ms = dict.fromkeys(self.keys, self.first_ms)

    def chance(self, share: float) -> bool:
        return self.dice.random() < share

    def pick(self, *words: Word) -> Word:
        return self.dice.choice(words)

    def use(self, key: bytes) -> bytes:
        self.last_key, self.size = key, self.sizes[key]
        return key

    def key(self) -> bytes:
        return self.use(self.dice.choice(self.keys))

    def key_of(self, family: str) -> bytes:
        """Mostly a key that is meant for this type; now and then any key."""
        if self.chance(0.04):
            return self.key()
        return self.use(self.missing_key if self.chance(0.03) else self.dice.choice(self.keys_of[family]))

    def lex_zset(self) -> bytes:
        return self.key() if self.chance(0.05) else self.use(self.lex_key)

    def two_keys(self) -> list[Word]:
        family = self.dice.choice(list(FAMILIES))
        return [self.key_of(family), self.key_of(family) if self.chance(0.7) else self.key()]

    def counted(self, *families: str) -> list[Word]:
        count = self.dice.randint(1, 3)
        return [count, *(self.key_of(self.dice.choice(families)) for _ in range(count))]

    def counted_lists(self) -> list[Word]:
        return self.counted("list")

    def counted_sets(self) -> list[Word]:
        return self.counted("set")

    def counted_zsets(self) -> list[Word]:
        return self.counted("zset")

    def counted_sources(self) -> list[Word]:
        return self.counted("zset", "zset", "set")

    def weighted_sources(self) -> list[Word]:
        sources = self.counted_sources()
        return [*sources, "WEIGHTS", *(self.pick(1, 2, -1, 0, "0.5", self.score()) for _ in sources[1:])]

    def nth_member(self, n: int) -> bytes:
        return b"%b%d" % (self.member_prefix, n)

    def member(self) -> bytes:
        if self.chance(self.odd_share):
            return self.dice.choice(ODD_MEMBERS)
        if self.chance(self.long_share):
            return self.dice.choice(self.long_members)
        return self.nth_member(self.dice.randrange(self.size + self.size // 4 + 2))

    def field(self) -> bytes:
        """A member, or one of a few long names that differ only in their last byte."""
        return self.long_members[0] + b"%d" % self.dice.randrange(3) if self.chance(self.long_share) else self.member()

    def counted_fields(self) -> list[Word]:
        count = self.dice.choice([1, 2, 3, self.size])
        return [count, *(self.field() for _ in range(count))]

    def element(self) -> bytes:
        """Lists hold many equal elements."""
        return self.nth_member(self.dice.randrange(3)) if self.chance(0.4) else self.field()

    def value(self) -> Word:
        return self.numeral() if self.chance(0.4) else self.member()

    def numeral(self) -> Word:
        return self.integer() if self.chance(0.7) else self.quarters()

    def integer(self) -> int:
        return self.dice.choice(EDGE_INTEGERS) if self.chance(0.15) else self.dice.randint(-300, 300)

    def quarters(self) -> Word:
        return self.pick("1e2", "5.0", "inf", "-0") if self.chance(0.1) else str(self.dice.randint(-40, 40) / 4)

    def small_count(self) -> int:
        return self.dice.randrange(4)

    def count(self) -> Word:
        if self.chance(0.8):
            return self.small_count()
        return self.pick(self.dice.randint(0, self.size), self.dice.randint(0, self.size), self.size + 5, I64_MAX)

    def signed_count(self) -> int:
        return int(self.count()) * self.dice.choice([1, -1])

    def length(self) -> int:
        return self.dice.randint(0, 2 * self.size)

    def page(self) -> Word:
        return self.pick(1 + self.size // 50, 10 + self.size // 10, 1000)

    def glob(self) -> Word:
        return self.pick("*", "*1", "*1*", "m?", "*[0-3]", "*[^1]", "\\m*", "", self.nth_member(1))

    def from_end(self) -> int:
        return -1 - self.small_count()

    def index(self) -> Word:
        if self.chance(0.04):
            return self.dice.choice(EDGE_INTEGERS)
        return self.pick(self.small_count(), self.from_end(), self.dice.randint(-self.size - 2, self.size + 2))

    def ranks(self) -> list[Word]:
        if self.chance(0.4):
            start = self.dice.randint(-self.size, self.size)
            return [start, start + self.dice.randrange(8)]
        return [self.index(), self.index()]

    def limit(self) -> list[Word]:
        return [self.pick(0, self.count(), self.count(), self.index()), self.pick(-1, self.count(), self.count())]

    def timeout(self) -> Word:
        return self.pick("0.001", "0.001", "0.002", "0.01", 0)

    def plain_score(self) -> float:
        return self.dice.randint(-self.size, self.size) / 2

    def score(self) -> Word:
        return self.dice.choice(ODD_SCORES.split()) if self.chance(self.odd_share) else f"{self.plain_score():g}"

    def ordered(self, ends: list[Word]) -> list[Word]:
        """Now and then a range has its ends the wrong way round."""
        return ends[::-1] if self.chance(0.08) else ends

    def scores(self) -> list[Word]:
        low, high = sorted([self.plain_score(), self.plain_score()])
        ends = [self.pick(f"{low:g}", f"{low:g}", "-inf", self.score()), self.pick(f"{high:g}", f"{low + 1:g}", "+inf")]
        return self.ordered([encode(self.pick("", "", "(")) + encode(end) for end in ends])

    def scores_down(self) -> list[Word]:
        return self.scores()[::-1]

    def names(self) -> list[Word]:
        low, high = (encode(self.pick("[", "(")) + name for name in sorted([self.member(), self.member()]))
        return self.ordered([self.pick(low, low, "-"), self.pick(high, high, "+")])

    def names_down(self) -> list[Word]:
        return self.names()[::-1]

    def next_ms(self) -> int:
        self.last_ms[self.last_key] += 1
        return self.last_ms[self.last_key]

    def recent_ms(self) -> int:
        return max(0, self.last_ms[self.last_key] + 1 - self.dice.randrange(self.size + 2))

    def new_id(self) -> Word:
        if self.chance(0.04):
            return self.pick("*", "*", "0-0", "0-*", self.id(), f"{U64_MAX}-{U64_MAX - 1}")
        ms = self.next_ms()
        return self.pick(ms, f"{ms}-0", f"{ms}-1", f"{ms}-*", f"{ms - 1}-*", f"{ms - 1}-*", f"{ms}-{U64_MAX}")

    def id_at(self, ms: int) -> str:
        return f"{ms}{self.dice.choice(['', '-0', '-0', '-1'])}"

    def id(self) -> str:
        return self.id_at(self.recent_ms())

    def ids(self) -> list[Word]:
        low, high = (self.dice.choice(["", "", "("]) + self.id_at(ms) for ms in sorted([self.recent_ms(), self.recent_ms()]))
        if self.chance(0.04):
            return [self.pick("(0-0", f"({U64_MAX}-{U64_MAX}", "(-"), self.pick("(0-0", U64_MAX, "(+", "+")]
        return self.ordered([self.pick(low, low, "-"), self.pick(high, high, "+")])

    def ids_down(self) -> list[Word]:
        return self.ids()[::-1]

    def read_id(self) -> Word:
        return self.pick(self.id(), self.id(), self.id(), 0, "$", "+")

    def group(self) -> Word:
        return self.pick("h", "", "gg") if self.chance(0.2) else "g"

    def consumer(self) -> Word:
        return self.pick("ann", "ann", "bob", "an", "", b"\xff\xff")

    def min_idle(self) -> Word:
        return self.pick(0, 0, groups.LONG_MS)

    def idle_trim(self) -> list[Word]:
        """An approximate trim that removes nothing, or a LIMIT without `~`, which is an error."""
        trim = self.pick("MAXLEN ~ 1000000", "MINID ~ 0", "MAXLEN ~ 1000000 LIMIT 10", "MINID ~ 0 LIMIT 0", "MAXLEN 5 LIMIT 1")
        return list(str(trim).split())

    def place(self) -> list[Word]:
        def near(middle: int, limit: int) -> str:
            return f"{(middle + self.dice.uniform(-1, 1) * self.spread_degrees + limit) % (2 * limit) - limit:.7f}"

        return [near(self.region[0], 180), near(self.region[1], 85)]

    def distance(self) -> str:
        return f"{self.spread_degrees * 10 ** self.dice.uniform(0.5, 3):.3f}"

    def unit(self) -> Word:
        return self.pick("KM", "KM", "MI", "MI", "M", "FT")

    def distances(self) -> bytes:
        """The key for STOREDIST. No other command computes with its scores: see `differences`."""
        return self.tag + b"distances"

    def pattern(self) -> Word:
        """The elements 0 and 1 make keys of these."""
        return self.pick("#", "NOSORT", *(self.tag + rest for rest in (b"string*", b"hash*->WEIGHT", b"hash*->", b"list*")))

    def bit_offset(self) -> int:
        return self.dice.randrange(40000 if self.chance(0.03) else 200)

    def bit_field(self) -> list[Word]:
        kind = self.pick("u1", "u8", "i8", "u63", "i64", f"u{self.dice.randint(1, 63)}", f"i{self.dice.randint(1, 64)}")
        return [kind, self.pick(self.bit_offset(), f"#{self.small_count()}")]


class Commands:
    """The commands of one seed."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(f"commands {seed}")
        self.words = Words(seed, self.dice)
        # A seed that dwells on some types gets further with them than a uniform mix.
        self.weights = [len(patterns) * self.dice.choice([1, 1, 5]) for patterns in FAMILIES.values()]
        self.damage_share = self.dice.choice([0.03, 0.12, 0.3])

    def family(self) -> str:
        return self.dice.choices(list(FAMILIES), self.weights)[0]

    def draw(self, family: str) -> tuple[Command, bool]:
        """A command, and whether it was damaged."""
        if self.words.chance(0.08):
            return tuple(self.expand(self.dice.choice(GENERIC))), False
        words = self.expand(self.dice.choice(FAMILIES[family]))
        is_damaged = self.words.chance(self.damage_share)
        if is_damaged:
            for _ in range(self.dice.choice([1, 1, 1, 2])):
                self.damage(words)
        if self.words.chance(0.05):
            words = [word.lower() if word.isalpha() else word for word in words]
        return tuple(words), is_damaged

    def bad_generic(self) -> Command:
        return tuple(self.expand(self.dice.choice(BAD_GENERIC)))

    def expand(self, part: grammar.Part) -> list[bytes]:
        if isinstance(part, grammar.Group):
            times = self.dice.choice({"(": [1], "[": [0, 1], "{": [1, 1, 2, 3, 4]}[part.opener])
            return [word for _ in range(times) for inner in self.dice.choice(part.choices) for word in self.expand(inner)]
        if not part.islower():
            return [part.encode()]
        drawn = self.words.key_of(part) if part in FAMILIES else getattr(self.words, part)()
        return [encode(word) for word in drawn] if isinstance(drawn, list) else [encode(drawn)]

    def damage(self, words: list[bytes]) -> None:
        """Replaces, drops, adds or repeats arguments."""
        places = [place for place in range(1, len(words)) if words[place] not in self.words.keys]
        way = self.dice.randrange(10)
        if way < 5 and places:
            words[self.dice.choice(places)] = encode(self.dice.choice(BAD_WORDS))
        elif way == 5 and places:
            del words[self.dice.choice(places)]
        elif way == 6:
            del words[max(1, len(words) - self.dice.randint(1, 2)):]
        elif way == 7 and places:
            start = self.dice.choice(places)
            words[start:start] = words[start:start + self.dice.randint(1, 3)]
        else:
            added = [self.dice.choice(OPTIONS.split()).encode()] + [b"1"] * self.dice.choice([0, 0, 1, 2])
            start = self.dice.choice([*places[:1], len(words), len(words)])
            words[start:start] = added

    def fill(self, family: str, key: bytes) -> Command:
        """Adds about as many elements as the key is meant to have, or one entry to a stream."""
        words = self.words
        words.use(key)
        members = [words.nth_member(n) for n in range(0 if family == "stream" else words.size)]
        self.dice.shuffle(members)
        rest: list[Word]
        if family == "hash":
            name, rest = "HSET", [word for member in members for word in (member, words.value())]
        elif family == "list":
            name, rest = self.dice.choice(["LPUSH", "RPUSH"]), [words.element() for _ in members]
        elif family == "set":
            name, rest = "SADD", list(members)
        elif family == "zset":
            name, rest = "ZADD", [word for member in members for word in (0 if key == words.lex_key else words.score(), member)]
        elif family == "hyperloglog":
            name, rest = "PFADD", [key + member for member in members]
        elif family == "geo":
            name, rest = "GEOADD", [word for member in members for word in (*words.place(), member)]
        elif family == "numbers":
            name = self.dice.choice(["RPUSH", "SADD", "ZADD"])
            rest = [words.pick(words.small_count(), words.length(), words.numeral()) for _ in 2 * members]
        elif family == "stream":
            name, rest = "XADD", [f"{words.next_ms()}-0", "n", words.value()]
        else:
            name, rest = "SET", [words.value()]
        return (name.encode(), key, *map(encode, rest))

    def resize(self, family: str, key: bytes) -> list[Command]:
        """Shrinks a collection, grows it, or makes it anew, which also gives the key its own type again."""
        size = self.words.sizes[key]
        remover = {"hash": b"HDEL", "set": b"SREM", "zset": b"ZREM"}.get(family)
        if remover and self.words.chance(0.2):
            return [(remover, key, *map(self.words.nth_member, self.dice.sample(range(size), size - self.dice.randrange(3))))]
        # APPEND may have corrupted a HyperLogLog: see `differences`.
        anew: list[Command] = [(b"DEL", key)] if self.words.chance(0.5) or family == "hyperloglog" else []
        if family == "stream" and self.words.chance(0.8):
            read = (b"XREADGROUP", b"GROUP", b"g", b"ann", b"COUNT", encode(self.dice.randint(1, size)), b"STREAMS", key, b">")
            return [*anew, *(self.fill(family, key) for _ in range(size)), (b"XGROUP", b"CREATE", key, b"g", b"0"), read]
        return anew + [self.fill(family, key) for _ in range(size if family == "stream" else 1)]

    def homes(self) -> list[tuple[str, bytes]]:
        """Each key with the type that it is meant for."""
        return [(family, key) for family, keys in self.words.keys_of.items() for key in keys] + [("zset", self.words.lex_key)]
