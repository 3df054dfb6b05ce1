"""A small RESP2 and RESP3 client that keeps every type of reply apart, which stock clients do not."""
from __future__ import annotations

import socket
from collections.abc import Sequence
from typing import NamedTuple

Command = tuple[bytes, ...]

PATIENCE_SECONDS = 30
LINES = {b"+": "simple", b"-": "error", b":": "integer", b",": "double", b"#": "boolean", b"(": "big", b"_": "null"}
STRINGS = {b"$": "bulk", b"=": "verbatim", b"!": "bulk-error"}
AGGREGATES = {b"*": "array", b"~": "set", b"%": "map", b">": "push"}


class Reply(NamedTuple):
    """One reply. The items of a map are its keys and values in turns."""

    kind: str
    text: bytes = b""
    items: tuple[Reply, ...] = ()

    def leaves(self) -> list[bytes]:
        """All strings and numbers of the reply, in order."""
        if self.kind in ("bulk", "double", "integer"):
            return [self.text]
        return [leaf for item in self.items for leaf in item.leaves()]

    def __str__(self) -> str:
        if self.kind not in AGGREGATES.values():
            return self.kind if self.kind.startswith("null") else f"{self.kind} {quote(self.text, 200)}"
        rest = ", ..." if len(self.items) > 12 else ""
        return f"{self.kind}({len(self.items)})[{', '.join(map(str, self.items[:12]))}{rest}]"


def quote(text: bytes, bytes_max: int = 40) -> str:
    """Writes a string as redis-cli reads it, and cuts a long one."""
    shown = "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in text[:bytes_max])
    if len(text) > bytes_max:
        return f'"{shown}"...({len(text)} bytes)'
    return f'"{shown}"' if not shown or any(char in shown for char in " \\'") else shown


def show(command: Command) -> str:
    rest = f" ...({len(command)} words)" if len(command) > 24 else ""
    return " ".join(map(quote, command[:24])) + rest


class Connection:
    """A connection to a loopback port, with its protocol and database chosen."""

    def __init__(self, port: int, protocol: int, db: int) -> None:
        self.port = port
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        for reply in self.pipeline([(b"HELLO", b"%d" % protocol), (b"SELECT", b"%d" % db)]):
            if reply.kind == "error":
                raise ConnectionError(f"port {port} refuses the connection: {reply}")

    def call(self, *words: bytes) -> Reply:
        return self.pipeline([words])[0]

    def pipeline(self, commands: Sequence[Command]) -> list[Reply]:
        parts = []
        for command in commands:
            parts.append(b"*%d\r\n" % len(command))
            parts += [b"$%d\r\n%b\r\n" % (len(word), word) for word in command]
        try:
            self.socket.sendall(b"".join(parts))
            return [self.read() for _ in commands]
        except (OSError, ValueError) as error:
            raise ConnectionError(f"no valid reply from port {self.port}: {error}") from error

    def read(self) -> Reply:
        line = self.reader.readline()
        if not line.endswith(b"\r\n"):
            raise ValueError(f"a line ends early: {line!r}" if line else "the connection was closed")
        mark, text = line[:1], line[1:-2]
        if mark in STRINGS:
            if text == b"-1":
                return Reply("null-bulk")
            body = self.reader.read(int(text) + 2)
            if body[int(text):] != b"\r\n":
                raise ValueError(f"a string is not {int(text)} bytes long: {quote(body)}")
            return Reply(STRINGS[mark], body[:-2])
        if mark in LINES:
            return Reply(LINES[mark], text)
        if mark not in AGGREGATES:
            raise ValueError(f"not RESP: {quote(line)}")
        if text == b"-1":
            return Reply("null-array")
        count = int(text) * (2 if mark == b"%" else 1)
        return Reply(AGGREGATES[mark], b"", tuple([self.read() for _ in range(count)]))
