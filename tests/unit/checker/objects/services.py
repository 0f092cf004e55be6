"""Small asyncio services, each with something that waits."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from checker.objects import Node, ObjectSystem


def system_of(kind: Any, *names: str, **named: Any) -> ObjectSystem:
    """Return a system of services that are made by kind(node), with the event `go`."""
    return ObjectSystem(
        names or ("a",),
        make=lambda _name, node: kind(node),
        on_message=lambda service, sender, message: service.on_message(sender, message),
        events={"go": lambda service: service.go()},
        control=[__name__],
        **named,
    )


class Service:
    """Handles no messages."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.log: list[Any] = []

    async def on_message(self, sender: str, message: Any) -> None:
        raise NotImplementedError


class Workshop(Service):
    """Passes each order through a queue, a lock, an event, a semaphore and a condition, with a pause in between."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.orders: asyncio.Queue[int] = asyncio.Queue(maxsize=1)
        self.lock, self.opened, self.seats = asyncio.Lock(), asyncio.Event(), asyncio.Semaphore(1)
        self.changed = asyncio.Condition()
        self.worker = asyncio.create_task(self.work())

    async def go(self) -> None:
        await self.orders.put(len(self.log))
        self.opened.set()

    async def work(self) -> None:
        while True:
            await self.opened.wait()
            number = await self.orders.get()
            async with self.lock, self.seats:
                await asyncio.gather(asyncio.sleep(1), asyncio.sleep(2))
                self.log.append(number)
            async with self.changed:
                self.changed.notify_all()


class Asking(Service):
    """Asks its peer, and waits for the answer in one of several ways, for three seconds at most."""

    async def go(self) -> None:
        self.answer: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.node.send("b", "question")
        self.log.append("asked")
        try:
            self.log.append(await self.wait())
        except TimeoutError:
            self.log.append("timeout")

    async def wait(self) -> str:
        async with asyncio.timeout(3):
            return await self.answer

    async def on_message(self, sender: str, message: str) -> None:
        if message == "question":
            self.node.send(sender, "answer")
        elif not self.answer.done():
            self.answer.set_result(message)


class AskingWithWaitFor(Asking):
    async def wait(self) -> str:
        return await asyncio.wait_for(self.answer, 3)


class AskingWithWait(Asking):
    async def wait(self) -> str:
        done, _ = await asyncio.wait([self.answer], timeout=3)
        if not done:
            raise TimeoutError
        return done.pop().result()


class AskingWithTaskGroup(Asking):
    async def wait(self) -> str:
        async with asyncio.timeout(3), asyncio.TaskGroup() as group:
            task = group.create_task(asyncio.wait_for(self.answer, None))
        return task.result()


class Tidying(Service):
    """Counts in `finally` blocks, which run when a task ends, and must not run when the search goes elsewhere."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.started = self.ended = 0

    async def go(self) -> None:
        self.started += 1
        try:
            await asyncio.sleep(1)
        finally:
            self.ended += 1
            self.node.send(self.node.name, "ended")
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(1)

    async def on_message(self, sender: str, message: Any) -> None:
        self.log = [message]


class Failing(Service):
    """Starts a task that fails after a second."""

    async def fail(self) -> None:
        await asyncio.sleep(1)
        raise ValueError("no more paper")

    async def go(self) -> None:
        self.task = asyncio.create_task(self.fail())


class FailingAndAwaiting(Failing):
    """Awaits the task, though only when it has failed already."""

    async def go(self) -> None:
        tasks = [asyncio.create_task(self.fail())]
        await asyncio.sleep(2)
        for task in tasks:
            try:
                await task
            except ValueError as error:
                self.log.append(str(error))


class FailingWithHandler(Failing):
    """Has a handler of its own for exceptions that nobody awaits."""

    async def go(self) -> None:
        def note(_loop: Any, context: dict[str, Any]) -> None:
            self.log.append(str(context["exception"]))

        asyncio.get_running_loop().set_exception_handler(note)
        await super().go()


class Ticking(Service):
    """Has three timers of callbacks, which are no coroutines."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        loop = asyncio.get_running_loop()
        self.begun = loop.time()
        for seconds in (3, 1, 2):
            loop.call_later(seconds, self.note(seconds))

    def note(self, seconds: int) -> Callable[[], None]:
        return lambda: self.log.append((seconds, round(asyncio.get_running_loop().time() - self.begun)))

    async def go(self) -> None:
        pass


class Session:
    """Compares by identity, as most objects do."""

    def __init__(self, number: int) -> None:
        self.number, self.is_open = number, True

    def text(self) -> str:
        return f"{self.number} {'open' if self.is_open else 'closed'}"


class Keeping(Service):
    """Has open sessions in a set, a dict and an attribute. Each is closed when its task ends."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.sessions: set[Session] = set()
        self.by_number: dict[int, Session] = {}
        self.last: Session | None = None

    async def go(self) -> None:
        session = self.last = Session(len(self.sessions))
        self.sessions.add(session)
        self.by_number[session.number] = session
        try:
            await asyncio.sleep(1)
        finally:
            session.is_open = False

    def open_sessions(self) -> int:
        return sum(session.is_open for session in self.sessions)


class Forgetful(Service):
    """Connects to itself, and forgets the connection, which only the garbage collector finds."""

    async def start(self) -> Forgetful:
        await asyncio.start_server(self.serve, port=1)
        return self

    def serve(self, _reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.client = writer

    async def go(self) -> None:
        _, writer = await asyncio.open_connection(self.node.name, 1)
        writer.itself = writer
        del writer
        self.made = len([Session(number) for number in range(1000)])  # enough for the garbage collector to run


class Greeting(Service):
    """Greets all nodes while it is made."""

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        for name in "ab":
            node.send(name, f"hello from {node.name}")

    async def on_message(self, _sender: str, message: str) -> None:
        self.log.append(message)

    def go(self) -> None:
        self.node.send("a", "again")
