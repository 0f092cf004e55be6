"""One small store with eight classic bugs, generated over transports, runtimes and clocks.

A client sends two items until each is acknowledged. The store collects requests, and writes them when a timeout ends.
raftframe selects a runtime from the names in the code, so each variant is a text with only its own parts.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import NamedTuple

TRANSPORTS = ("send", "stream", "datagram")
RUNTIMES = ("class", "task", "thread", "task_program", "thread_program")
CLOCKS = ("tick", "timer", "polling")


class Bug(NamedTuple):
    """A bug violates the property `check`, in a search with `bounds` (or a random one) and in `scenario`."""

    check: str
    bounds: str
    scenario: str


# In a scenario, ASK brings a request to the store, and WAIT ends its timeout. PUT does both, and delivers the reply.
BUGS = {
    "reply_before_write": Bug("holds", "ask=1 tears=1", "sweep crash server\n  PUT\nrestart server\nsettle"),
    "missing_sync": Bug("holds", "ask=1 power_failures=1", "sweep power_failure server\n  PUT\nrestart server"),
    "rewrite_in_place": Bug("holds", "ask=1 tears=1", "sweep crash server\n  PUT\nrestart server"),
    "ignored_error": Bug("holds", "ask=1 failed_writes=1 restarts=1", "sweep fail server\n  PUT\nrestart server"),
    "broken_error_path": Bug("no_handler_error", "ask=1 failed_writes=1", "sweep fail server\n  PUT"),
    "retry_applied_twice": Bug("holds", "ask=2", "ASK\nWAIT\nPUT"),
    "dead_worker": Bug("recovers", "", "sweep fail server\n  PUT\nrecovers"),
    "restarted_timeout": Bug("recovers", "", "recovers"),
}

STORE = """
class Store:
    def __init__(self, bug):
        self.bug, self.pending, self.is_waiting, self.timeout = bug, {}, False, None
        self.items = Path("log").read_text().split()
        self.lock = LOCK

    def receive(self, item, reply):
        with self.lock:
            self.pending[item] = reply
            if not self.is_waiting or self.bug == "restarted_timeout":
                self.is_waiting = True
                self.start_timeout()

    def flush(self):
        with self.lock:
            for item, reply in self.pending.items():
                if self.bug == "reply_before_write":
                    reply()
                if item not in self.items or self.bug == "retry_applied_twice":
                    self.items.append(item)
                self.save_or_stop()
                if self.bug != "reply_before_write":
                    reply()
            self.pending, self.is_waiting = {}, False

    def save_or_stop(self):
        try:
            self.save("log" if self.bug == "rewrite_in_place" else "next")
        except OSError as error:
            if self.bug == "dead_worker":
                raise
            if self.bug == "broken_error_path":
                print(error.message)
            if self.bug != "ignored_error":
                os._exit(74)

    def save(self, name):
        with open(name, "w") as file:
            file.write(" ".join(self.items))
            file.flush()
            if self.bug != "missing_sync":
                os.fsync(file.fileno())
        if name != "log":
            os.replace(name, "log")
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
"""

WORKERS = {
    "class": """
    def wake(self):
        self.flush()
""",
    "task": """
    def wake(self):
        self.wakes.put_nowait(None)

    async def work(self):
        while True:
            await self.wakes.get()
            self.flush()
""",
    "thread": """
    def wake(self):
        self.wakes.put(None)

    def work(self):
        while True:
            self.wakes.get()
            self.flush()
""",
}

TICKS = """
    def start_timeout(self):
        self.timeout = TICK_COUNT

    def tick(self):
        with self.lock:
            if not self.timeout:
                return False
            self.timeout -= 1
            is_over = not self.timeout
        if is_over:
            self.wake()
"""
TIMER = """
    def start_timeout(self):
        if self.timeout:
            self.timeout.cancel()
        self.timeout = %s
"""
DEADLINE = """
    def start_timeout(self):
        self.timeout = time.monotonic() + 0.25

    def tick(self):
        with self.lock:
            if self.timeout is None or time.monotonic() < self.timeout:
                return False
            self.timeout = None
        self.wake()
"""
POLL = """
    %sdef poll(self):
        while True:
            %s.sleep(0.3)
            self.tick()
"""
THREAD_TIMER = TIMER % "threading.Timer(0.25, self.wake)\n        self.timeout.start()"
TIMEOUTS = {
    **{(style, "tick"): TICKS for style in WORKERS},
    ("class", "timer"): THREAD_TIMER,
    ("task", "timer"): TIMER % "asyncio.get_running_loop().call_later(0.25, self.wake)",
    ("thread", "timer"): THREAD_TIMER,
    ("class", "polling"): DEADLINE,
    ("task", "polling"): DEADLINE + POLL % ("async ", "await asyncio"),
    ("thread", "polling"): DEADLINE + POLL % ("", "time"),
}

DATAGRAM_PROTOCOL = """
class Port(asyncio.DatagramProtocol):
    def __init__(self, store):
        self.store = store

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, address):
        self.store.receive(data.decode(), partial(self.transport.sendto, data, address))

async def listen(store):
    await asyncio.get_running_loop().create_datagram_endpoint(partial(Port, store), ("0.0.0.0", 7000))
"""
STREAM_SERVER = """
def answer(writer, data):
    writer.write(data)
    writer.close()

async def serve(store, reader, writer):
    with suppress(EOFError):
        data = await reader.readexactly(1)
        store.receive(data.decode(), partial(answer, writer, data))

async def listen(store):
    await asyncio.start_server(partial(serve, store), "0.0.0.0", 7000)
"""
SERVERS = {
    ("class", "datagram"): DATAGRAM_PROTOCOL,
    ("task", "datagram"): DATAGRAM_PROTOCOL,
    ("class", "stream"): STREAM_SERVER,
    ("task", "stream"): STREAM_SERVER,
    ("thread", "stream"): """
def answer(connection, data):
    with suppress(OSError), connection:
        connection.sendall(data)

def listen(store):
    listener = socket.create_server(("0.0.0.0", 7000))
    while True:
        connection, _ = listener.accept()
        with suppress(OSError):
            if data := connection.recv(1):
                store.receive(data.decode(), partial(answer, connection, data))
""",
    ("thread", "datagram"): """
def listen(store):
    port = socket.socket(type=socket.SOCK_DGRAM)
    port.bind(("0.0.0.0", 7000))
    while True:
        data, address = port.recvfrom(1)
        store.receive(data.decode(), partial(port.sendto, data, address))
""",
}

MAINS = {
    "task_program": """
async def main():
    global store
    store = await start(sys.argv[1])
    await asyncio.Event().wait()

asyncio.run(main())
""",
    "thread_program": """
store = start(sys.argv[1])
threading.Event().wait()
""",
}

CLIENT = """
class Client:
    def __init__(self, node):
        self.node, self.acknowledged = node, set()

    def next_item(self):
        return "y" if "x" in self.acknowledged else "x"
"""
CLIENTS = {
    "send": """
    def ask(self):
        self.node.send("server", self.next_item())

def start_client(node):
    return Client(node)
""",
    "stream": """
    async def ask(self):
        item = self.next_item()
        with suppress(OSError, EOFError):
            reader, writer = await asyncio.open_connection("server", 7000)
            with closing(writer):
                writer.write(item.encode())
                self.acknowledged.add((await reader.readexactly(1)).decode())

def start_client(node):
    return Client(node)
""",
    "datagram": """
    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, _address):
        self.acknowledged.add(data.decode())

    def ask(self):
        self.transport.sendto(self.next_item().encode(), ("server", 7000))

async def start_client(node):
    client = Client(node)
    await asyncio.get_running_loop().create_datagram_endpoint(lambda: client, ("0.0.0.0", 7001))
    return client
""",
}

GLUE = """
def make(bug, name, node):
    global NODE
    NODE = node
    return start_client(node) if name == "client" else {start}

def on_message(thing, sender, item):
    if sender == "server":
        thing.acknowledged.add(item)
    else:
        thing{store}.receive(item, partial(NODE.send, sender, item))

def tick(thing):
    return False if type(thing) is Client else thing{store}.tick()

def ask(thing):
    return thing.ask() if type(thing) is Client else False

def holds(nodes):
    items = nodes["server"]{store}.items
    return {{"old", *nodes["client"].acknowledged}} <= set(items) and len(set(items)) == len(items)

def has_finished(nodes):
    return len(nodes["client"].acknowledged) == 2

def service(bug):
    # None of the bugs is a race, and preemption would make the searches a hundred times as long.
    nodes = ObjectSystem(
        ["client", "server"], partial(make, bug), on_message, events={events}, files=dict(log="old"),
        interleave="none", timer_budget="timers",
    )
    return Service(
        nodes, recovered=has_finished, faults_at=["server"], network="tcp", tick_period_s=0.1, recovery_rounds=12,
        without=["strict_recovery"],
    )

buggy, fixed = service({bug!r}), service("none")
"""
IMPORTS = """import asyncio, os, queue, socket, sys, threading, time
from contextlib import closing, nullcontext, suppress
from functools import partial
from pathlib import Path
"""
CHECKER_IMPORTS = """from checker import ObjectSystem
from checker.workloads import Service
"""


class Variant(NamedTuple):
    """The store with one bug, on one transport, runtime and clock."""

    bug: str
    transport: str
    runtime: str
    clock: str

    def __str__(self) -> str:
        return "-".join(self)

    @property
    def style(self) -> str:
        return self.runtime.removesuffix("_program")

    @property
    def has_ticks(self) -> bool:
        """Check whether the event `tick` drives the timeout. A plain class has no loop in which it could poll."""
        return self.clock == "tick" or (self.clock, self.style) == ("polling", "class")

    def files(self) -> dict[str, str]:
        """Return the texts of the project by name. `glue.py` has the systems `buggy` and `fixed`."""
        is_program = self.runtime in MAINS
        glue = GLUE.format(
            bug=self.bug,
            start='node.run_program(f"python server.py {bug}")' if is_program else "start(bug)",
            store=".store" * is_program,
            events="dict(ask=ask, tick=tick)" if self.has_ticks else "dict(ask=ask)",
        )
        glue = CLIENT + CLIENTS[self.transport] + glue
        if is_program:
            server = IMPORTS + self._server() + MAINS[self.runtime]
            return {"server.py": server, "glue.py": IMPORTS + CHECKER_IMPORTS + glue}
        return {"glue.py": IMPORTS + CHECKER_IMPORTS + self._server() + glue}

    def _server(self) -> str:
        style = self.style
        store = STORE.replace("LOCK", "threading.Lock()" if style == "thread" else "nullcontext()")
        listener = SERVERS.get((style, self.transport), "")
        loops = ["store.work", *["store.poll"] * (self.clock == "polling")]
        lines = ["store = Store(bug)"]
        if style == "thread":
            lines.append("store.wakes = queue.Queue()")
            loops += ["partial(listen, store)"] * bool(listener)
            lines += [f"threading.Thread(target={loop}, daemon=True).start()" for loop in loops]
        if style == "task":
            lines.append("store.wakes = asyncio.Queue()")
            lines.append(f"store.tasks = [{', '.join(f'asyncio.create_task({loop}())' for loop in loops)}]")
        if listener and style != "thread":
            lines.append("await listen(store)")
        kind = "async def" if style == "task" or (listener and style == "class") else "def"
        start = "\n    ".join([f"\n{kind} start(bug):", *lines, "return store\n"])
        # A round has its events in any order, so two ticks can come between two requests, and only a third one starves.
        timeout = TIMEOUTS[style, self.clock].replace("TICK_COUNT", "3" if self.bug == "restarted_timeout" else "2")
        return store + WORKERS[style] + timeout + listener + start

    def scenario(self) -> str:
        """Return the lines that show the bug."""
        waits = ["tick server"] * 2 if self.clock == "tick" else ["timer server"]
        if self.has_ticks and self.clock == "polling":
            waits = ["time_jump server (a year)", "tick server"]
        ask = ["ask client", f"run until server{'.store' * (self.runtime in MAINS)}.is_waiting == true"]
        blocks = {"ASK": ask, "WAIT": waits, "PUT": [*ask, *waits, "settle"]}
        lines = BUGS[self.bug].scenario.splitlines()
        return "".join(
            f"{line.removesuffix(line.strip())}{one}\n"
            for line in lines
            for one in blocks.get(line.strip(), [line.strip()])
        )

    def bounds(self) -> list[str]:
        """Return the bounds of an exhaustive search that finds the bug, or none if it takes a recovery check."""
        bounds = BUGS[self.bug].bounds.split()
        if not bounds:
            return []
        asks = int(bounds[0].removeprefix("ask="))
        if self.clock == "tick":
            return [*bounds, f"tick={2 * asks}"]
        return [*bounds, f"tick={asks}", f"time_jumps={asks}"] if self.has_ticks else [*bounds, f"timers={asks}"]


def _exists(variant: Variant) -> bool:
    """Check whether the bug can be written. A class without a timer has no worker: its handler stops the process."""
    return not (variant.bug == "dead_worker" and variant.runtime == "class" and variant.has_ticks)


VARIANTS = [*filter(_exists, itertools.starmap(Variant, itertools.product(BUGS, TRANSPORTS, RUNTIMES, CLOCKS)))]

# Each bug has a row, and each of RUNTIMES has a column. Transports and clocks are placed so that any two values meet in
# some variant, and so that no two variants have the same transport, runtime and clock.
_PAIRWISE_TABLE = """
reply_before_write   datagram-polling  stream-tick       stream-timer      send-polling      send-tick
missing_sync         datagram-tick     datagram-timer    send-timer        stream-timer      stream-polling
rewrite_in_place     send-polling      stream-polling    datagram-polling  datagram-tick     datagram-timer
ignored_error        stream-timer      send-timer        send-tick         datagram-polling  stream-tick
broken_error_path    send-timer        send-tick         datagram-timer    stream-polling    datagram-polling
retry_applied_twice  stream-tick       stream-timer      datagram-tick     send-tick         send-polling
dead_worker          datagram-timer    send-polling      stream-tick       send-timer        datagram-tick
restarted_timeout    send-tick         datagram-polling  stream-polling    datagram-timer    send-timer
"""


def _variants_in(table: str) -> Iterator[Variant]:
    for bug, *cells in map(str.split, table.strip().splitlines()):
        for runtime, cell in zip(RUNTIMES, cells, strict=True):
            transport, clock = cell.split("-")
            yield Variant(bug, transport, runtime, clock)


PAIRWISE_VARIANTS = [*_variants_in(_PAIRWISE_TABLE)]
