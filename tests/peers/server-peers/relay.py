"""A long wire on loopback: `relay.py SECONDS PORT...` listens on each PORT + 1, and passes bytes to PORT and back.

Each direction takes SECONDS. It prints a line when it listens.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import sys
import time


async def carry(source: asyncio.StreamReader, sink: asyncio.StreamWriter, delay: float) -> None:
    # Each piece with the time at which it arrives. An empty one is the end.
    wire: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def take() -> None:
        with contextlib.suppress(OSError):
            while piece := await source.read(1 << 18):
                wire.put_nowait((time.monotonic() + delay, piece))
        wire.put_nowait((time.monotonic() + delay, b""))

    async def deliver() -> None:
        while True:
            due, piece = await wire.get()
            await asyncio.sleep(due - time.monotonic())
            if not piece or sink.is_closing():
                sink.close()
                return
            sink.write(piece)

    await asyncio.gather(take(), deliver())


async def connect(port: int, delay: float, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
    except OSError:
        writer.close()
        return
    await asyncio.gather(carry(reader, far_writer, delay), carry(far_reader, writer, delay))


async def main(delay: float, ports: list[int]) -> None:
    servers = [await asyncio.start_server(functools.partial(connect, port, delay), "127.0.0.1", port + 1) for port in ports]
    print("listening", flush=True)
    await asyncio.gather(*(server.serve_forever() for server in servers))


if __name__ == "__main__":
    asyncio.run(main(float(sys.argv[1]), [int(port) for port in sys.argv[2:]]))
