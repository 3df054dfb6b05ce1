"""The channel layer of Django Channels, with a server on each node, for run.py."""

from __future__ import annotations

import asyncio
import os
import sys

import queue_orders as orders
from channels_redis.core import RedisChannelLayer


async def main() -> None:
    layers = [RedisChannelLayer(hosts=[url]) for url in os.environ["QUEUE_URLS"].split()]
    # They join once, so the group has to outlive each kill.
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)
    # The loop runs meanwhile, as in a server, and so sees connections end.
    while order := await asyncio.to_thread(sys.stdin.readline):
        for number in range(int(order.split()[1])):
            message = {"type": "chat", "number": number}
            await layers[number % len(layers)].group_send("room", message)
            received = await asyncio.gather(*(layer.receive(channel) for layer, channel in members))
            assert received == [message] * len(members), received
        # Channels acknowledges in the background. If the next kill interrupts that, it delivers the message again.
        await asyncio.gather(*(cleaner for layer in layers for cleaner in layer.receive_cleaners))
        orders.record("round")


asyncio.run(main())
