"""An asyncio account, and the ways in which its handler can wait."""

from __future__ import annotations

import asyncio
import time


async def nothing():
    pass


async def in_group():
    async with asyncio.TaskGroup() as group:
        group.create_task(nothing())


async def after_callback():
    future = asyncio.get_running_loop().create_future()
    asyncio.get_running_loop().call_soon(future.set_result, None)
    await future


async def in_generator():
    async def numbers():
        await asyncio.sleep(0)
        yield 1

    async for _ in numbers():
        pass


WAITS = {
    "sleep(0)": lambda: asyncio.sleep(0),
    "to_thread": lambda: asyncio.to_thread(time.sleep, 0.02),
    "executor": lambda: asyncio.get_running_loop().run_in_executor(None, time.sleep, 0.02),
    "gather": lambda: asyncio.gather(nothing(), nothing()),
    "task": lambda: asyncio.create_task(nothing()),
    "shield": lambda: asyncio.shield(nothing()),
    "task group": in_group,
    "callback": after_callback,
    "generator": in_generator,
    "no wait": nothing,
}


class Account:
    """Tests its balance, waits, and then pays."""

    def __init__(self, wait, balance=1):
        self.wait, self.balance = wait, balance

    async def go(self):
        if self.balance >= 1:
            await WAITS[self.wait]()
            self.balance -= 1
