"""The ways to send some commands: plain, in a transaction, a script or a function. Each gives one reply for each command."""
from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from wire import Command, Connection, Reply

# ARGV holds the commands, each behind its number of words. A nil would end the table of replies early.
SCRIPT = b"""%b
local replies, place = {}, 1
while place <= #ARGV do
  local count = tonumber(ARGV[place])
  local reply = redis.%b(unpack(ARGV, place + 1, place + count))
  if reply == nil then reply = {ok = 'nil'} end
  replies[#replies + 1] = reply
  place = place + count + 1
end
return replies"""
# The same as functions, such as `pcall3`.
LIBRARY = b"#!lua name=comparison\n" + b"".join(
    b"redis.register_function('%b%d', function(_, ARGV) %b end)\n" % (call, resp, SCRIPT % (b"redis.setresp(%d)" % resp, call))
    for call in (b"call", b"pcall")
    for resp in (2, 3)
)
QUEUED = Reply("simple", b"QUEUED")


class Outcome(NamedTuple):
    #: One for each command; none if the batch failed as a whole.
    replies: Sequence[Reply]
    #: The reply of an EXEC or script that failed as a whole.
    failure: Reply | None = None
    #: The replies to MULTI, and those other than QUEUED to the commands behind it.
    queueing: Sequence[Reply] = ()


class Batch(NamedTuple):
    protocol: int
    in_multi: bool = False
    #: `call` or `pcall` in a script, else empty.
    script_call: str = ""
    script_protocol: int = 2
    in_function: bool = False

    def __str__(self) -> str:
        script = f" redis.{self.script_call} setresp({self.script_protocol})" if self.script_call else ""
        return f"RESP{self.protocol}{' MULTI' if self.in_multi else ''}{' FCALL' if self.in_function else ''}{script}"

    def is_plain(self) -> bool:
        return not self.in_multi and not self.script_call

    def run(self, connection: Connection, commands: Sequence[Command], keys: Sequence[bytes]) -> Outcome:
        sent = [self.script(commands, keys)] if self.script_call else commands
        if self.in_multi:
            *queueing, last = connection.pipeline([(b"MULTI",), *sent, (b"EXEC",)])
            outcome = unpack(last, len(sent), [reply for reply in queueing if reply != QUEUED])
        else:
            outcome = Outcome(connection.pipeline(sent))
        if self.script_call and outcome.failure is None:
            return unpack(outcome.replies[0], len(commands), outcome.queueing)
        return outcome

    def script(self, commands: Sequence[Command], keys: Sequence[bytes]) -> Command:
        source = SCRIPT % (b"redis.setresp(3)" if self.script_protocol == 3 else b"", self.script_call.encode())
        named = [key for key in keys if any(key in command for command in commands)] or keys[:1]
        arguments = [word for command in commands for word in (b"%d" % len(command), *command)]
        function = b"%b%d" % (self.script_call.encode(), self.script_protocol)
        head = (b"FCALL", function) if self.in_function else (b"EVAL", source)
        return (*head, b"%d" % len(named), *named, *arguments)


def unpack(reply: Reply, count: int, queueing: Sequence[Reply]) -> Outcome:
    if reply.kind == "array" and len(reply.items) == count:
        return Outcome(reply.items, None, queueing)
    return Outcome((), reply, queueing)
