"""A service that does what a random program says, with everything that asyncio offers for waiting."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import AsyncIterator, Sequence
from typing import Any

from checker.objects import Node

COUNT: contextvars.ContextVar[int] = contextvars.ContextVar("COUNT", default=0)


class Busy:
    """Starts a task for each event. It runs three actions, named by their places in `ACTIONS`."""

    def __init__(self, node: Node, program: Sequence[Sequence[int]]) -> None:
        self.node, self.program, self.started = node, program, 0
        self.queue: asyncio.Queue[int] = asyncio.Queue(maxsize=2)
        self.lock, self.event, self.changed = asyncio.Lock(), asyncio.Event(), asyncio.Condition()
        self.tasks: list[asyncio.Task[None]] = []
        self.answer: asyncio.Future[str] | None = None
        self.log: list[Any] = []

    def go(self) -> None:
        task = asyncio.create_task(self.run(self.program[self.started % len(self.program)]))
        self.started += 1
        self.tasks.append(task)
        task.add_done_callback(self.tasks.remove)

    def on_message(self, _sender: str, message: str) -> None:
        if self.answer is not None and not self.answer.done():  # else the answer is for the process before a restart
            self.answer.set_result(message)

    async def run(self, actions: Sequence[int]) -> None:
        try:
            for action in actions:
                await ACTIONS[action % len(ACTIONS)](self)
        except asyncio.CancelledError:
            self.log.append("cancelled")
            raise
        finally:
            self.log = self.log[-3:]

    async def put(self) -> None:
        await self.queue.put(self.started)

    async def get(self) -> None:
        try:
            self.log.append(await asyncio.wait_for(self.queue.get(), 2))
        except TimeoutError:
            self.log.append("late")

    async def hold(self) -> None:
        async with self.lock:
            await asyncio.sleep(1)

    async def signal(self) -> None:
        self.event.set()
        async with self.changed:
            self.changed.notify_all()

    async def listen(self) -> None:
        await self.event.wait()
        self.event.clear()

    async def cancel(self) -> None:
        self.tasks[0].cancel()

    async def gather(self) -> None:
        await asyncio.gather(asyncio.sleep(1), self.event.wait(), return_exceptions=True)

    async def notice(self) -> None:
        async with self.changed:
            try:
                async with asyncio.timeout(3):
                    await self.changed.wait()
            except TimeoutError:
                self.log.append("nothing")

    async def count(self) -> None:
        async for number in self.numbers():
            self.log.append(number)

    async def numbers(self) -> AsyncIterator[int]:
        for _ in range(2):
            COUNT.set(COUNT.get() + 1)
            yield COUNT.get()
            await asyncio.sleep(1)

    async def race(self) -> None:
        racers = [asyncio.create_task(self.event.wait()), asyncio.create_task(asyncio.sleep(2))]
        _, late = await asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)
        for task in late:
            task.cancel()

    async def complete(self) -> None:
        for first in asyncio.as_completed([asyncio.sleep(1, "a"), asyncio.sleep(2, "b")]):
            self.log.append(await first)

    async def ask(self) -> None:
        async with self.lock:
            self.answer = asyncio.get_running_loop().create_future()
            self.node.send(self.node.name, "answer")
            self.log.append(await asyncio.shield(self.answer))

    async def call(self) -> None:
        await asyncio.to_thread(self.log.append, "called")


ACTIONS = [
    Busy.put,
    Busy.get,
    Busy.hold,
    Busy.signal,
    Busy.listen,
    Busy.cancel,
    Busy.gather,
    Busy.notice,
    Busy.count,
    Busy.race,
    Busy.complete,
    Busy.ask,
    Busy.call,
]
