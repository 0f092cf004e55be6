"""Measures the throughput and latency of a cluster of three processes, beside PySyncObj.

    python -m benchmarks.cluster                 every system with 1, 8 and 64 clients (four minutes)
    python -m benchmarks.cluster --rounds 5      five rounds; each row shows the median one
    python -m benchmarks.cluster --seconds 10    longer rounds, with longer logs

Each row is a fresh cluster on this machine. A client sends its next request when it has the response to the last one.
*network* clients use encrypted TCP, as real ones do. *inside* clients call the leader in its own process. PySyncObj
has no others, so compare it with these rows only. SQLite syncs before each response, and PySyncObj's journal does not.

Systems take turns within a round, so that other work on the machine affects all of them. `CPU us` is the processor time
of all processes, clients included, for each command, and depends least on that work. `log` is the length of the log at
the end. A system that elects no leader or does not end in time loses the round.

raftframe keeps sessions, so that no command is applied twice, and uses the options of real servers. PySyncObj waits for
its next tick by default; `no batching` (appendEntriesUseBatch=False) is its own advice for low latency. Install it with
`pip install pysyncobj`.
"""

from __future__ import annotations

import argparse
import importlib.util
import itertools
import multiprocessing
import os
import selectors
import socket
import statistics
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Final

from attrs import define, evolve, field, frozen

from bank_app.app import BANK_OPTIONS, Credit
from bank_app.udp_server import udp_bank
from bank_app.wire import BANK_CODEC
from benchmarks.running import machine
from benchmarks.spaces import table
from raftframe.client.requests import Answer, request_bytes, response_from
from raftframe.client.stream import ClientStream, Credentials
from raftframe.clusters.agent import Agent
from raftframe.clusters.processes import ProcessCluster
from raftframe.comms.udp import loopback_addresses
from raftframe.effects import Done, Outcome
from raftframe.entries import Command

SERVERS: Final = 3
OPTIONS: Final = evolve(BANK_OPTIONS, announce_commit=False)
CLIENTS: Final = (1, 8, 64)
WARM_S: Final = 0.5
END_S: Final = 15.0  # for answers that are still on their way at the end
READY_S: Final = 30.0
HEADER: Final = (
    *("system", "storage", "clients", "number"),
    *("committed/s", "median ms", "p99 ms", "CPU us", "log", "remarks"),
)
Begin = Callable[[Callable[[bool], None]], None]
"""Begins a command of one client. The callback gets True if the command was committed."""


@frozen
class LoadResult:
    """The result of one load: the latency of each command that was committed in *seconds*."""

    latencies_s: tuple[float, ...]
    seconds: float
    failures: int
    log_length: int
    committed: int  # also before and after the measured time
    cpu_s: float = 0.0  # of all processes, over the whole load

    @property
    def per_second(self) -> float:
        """Return the number of committed commands per second."""
        return len(self.latencies_s) / self.seconds

    @property
    def median_s(self) -> float:
        """Return the median latency."""
        return statistics.median(self.latencies_s)

    def cells(self) -> tuple[str, ...]:
        """Return the right half of a row."""
        if not self.latencies_s:
            return ("0", "-", "-", "-", f"{self.log_length:,}", f"{self.failures} failed")
        p99_s = sorted(self.latencies_s)[int(len(self.latencies_s) * 0.99)]
        remarks = [f"{self.failures} failed"] if self.failures else []
        return (
            f"{self.per_second:,.0f}",
            f"{self.median_s * 1e3:.2f}",
            f"{p99_s * 1e3:.2f}",
            f"{self.cpu_s / self.committed * 1e6:,.0f}",
            f"{self.log_length:,}",
            ", ".join(remarks),
        )


@define(eq=False)
class Window:
    """Collects the latencies of commands that end within the measured time."""

    seconds: float
    begins_s: float = field(factory=lambda: time.perf_counter() + WARM_S)
    latencies_s: list[float] = field(factory=list)
    committed: int = 0
    failures: int = 0

    @property
    def ends_s(self) -> float:
        """Return the time at which the load ends."""
        return self.begins_s + self.seconds

    def note(self, begun_s: float, committed: bool) -> bool:
        """Record the end of a command. Return whether its client sends another one."""
        now_s = time.perf_counter()
        self.committed += committed
        if not committed:
            self.failures += 1
        elif self.begins_s <= now_s < self.ends_s:
            self.latencies_s.append(now_s - begun_s)
        return committed and now_s < self.ends_s

    def sample(self, log_length: int) -> LoadResult:
        """Return the result."""
        return LoadResult(tuple(self.latencies_s), self.seconds, self.failures, log_length, self.committed)


# Clients inside the leader's process


def closed_loops(begins: Sequence[Begin], seconds: float) -> Window:
    """Run one client for each of *begins*, on the threads that call their callbacks."""
    window, idle = Window(seconds), threading.Semaphore(0)

    def go_on(begin: Begin) -> None:
        begin(partial(ended, begin, time.perf_counter()))

    def ended(begin: Begin, begun_s: float, committed: bool) -> None:
        if window.note(begun_s, committed):
            go_on(begin)
        else:
            idle.release()

    for begin in begins:
        go_on(begin)
    for _ in begins:
        idle.acquire(timeout=max(0.0, window.ends_s - time.perf_counter()) + END_S)
    return window


def drive(agent: Agent, clients: int, seconds: float) -> Future[LoadResult]:
    """Run *clients* in the process of their server for *seconds*."""
    future: Future[LoadResult] = Future()

    def client(name: str) -> Begin:
        serials = itertools.count(1)

        def begin(done: Callable[[bool], None]) -> None:
            agent.server.submit_with_callback(
                Command(name, next(serials), Credit(1)), lambda outcome: done(_committed(outcome))
            )

        return begin

    def run() -> None:
        window = closed_loops([client(f"c{number}") for number in range(clients)], seconds)
        future.set_result(window.sample(agent.server.state.log.last_index))

    threading.Thread(target=run, daemon=True).start()
    return future


def _committed(outcome: object) -> bool:
    return isinstance(outcome, Done)


# Clients over the network


@define(eq=False)
class Outside:
    """A client with its own connection."""

    name: str
    socket: socket.socket
    stream: ClientStream
    serial: int = 0
    begun_s: float = 0.0

    def begin(self) -> None:
        """Send the next request."""
        self.serial += 1
        self.begun_s = time.perf_counter()
        payload = request_bytes(Command(self.name, self.serial, Credit(1)), BANK_CODEC)
        self.socket.sendall(self.stream.seal(payload))

    def outcomes(self) -> Iterator[Outcome | object]:
        """Read from the socket, and yield the outcomes of complete responses."""
        reply, payloads = self.stream.feed(self.socket.recv(1 << 16))
        if reply:
            self.socket.sendall(reply)
            self.begin()
        for payload in payloads:
            response = response_from(payload, BANK_CODEC)
            yield response.outcome if isinstance(response, Answer) else response


def over_network(cluster: ProcessCluster, leader: str, clients: int, seconds: float) -> LoadResult:
    """Run *clients* of *leader* on this thread for *seconds*."""
    credentials = Credentials(cluster.cluster, cluster.key)
    with ExitStack() as ends, selectors.DefaultSelector() as selector:
        for number in range(clients):
            opened = ends.enter_context(socket.create_connection(cluster.addresses[leader], timeout=END_S))
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(opened, selectors.EVENT_READ, Outside(f"c{number}", opened, ClientStream(credentials)))
        window, busy = Window(seconds), clients
        while busy and time.perf_counter() < window.ends_s + END_S:
            for key, _ in selector.select(END_S):
                for outcome in key.data.outcomes():
                    if window.note(key.data.begun_s, _committed(outcome)):
                        key.data.begin()
                    else:
                        busy -= 1
    return window.sample(cluster.status(leader).last_index)


def measure_raftframe(storage: str, place: str, clients: int, seconds: float) -> LoadResult:
    """Measure raftframe for one row."""
    with ExitStack() as ends:
        data = ends.enter_context(tempfile.TemporaryDirectory()) if storage == "SQLite" else None
        cluster = ends.enter_context(udp_bank(SERVERS, data=data, options=OPTIONS))
        cluster.start_all()
        with cluster.client() as first:
            first.ask(Credit(1), timeout_s=READY_S)
        leader = cluster.wait_for_leader(timeout_s=READY_S)
        before_s = time.process_time() + cpu_s_of(cluster)
        if place == "network":
            sample = over_network(cluster, leader, clients, seconds)
        else:
            sample = cluster.begin(leader, drive, clients, seconds).result(WARM_S + seconds + END_S + READY_S)
        return evolve(sample, cpu_s=time.process_time() + cpu_s_of(cluster) - before_s)


def cpu_s_of(cluster: ProcessCluster) -> float:
    """Return the processor time of all servers so far."""
    return sum(cluster.ask(server, _own_cpu_s) for server in cluster.addresses)


def _own_cpu_s(agent: Agent) -> float:
    return time.process_time()


# PySyncObj


def serve_pysyncobj(
    address: str, others: list[str], options: dict[str, Any], clients: int, seconds: float, pipe: Connection
) -> None:
    """Run one server of PySyncObj in this process, and its clients if it leads, until the pipe closes."""
    import pysyncobj

    class Bank(pysyncobj.SyncObj):  # type: ignore[misc,unused-ignore]  # it has no types
        def __init__(self) -> None:
            super().__init__(address, others, pysyncobj.SyncObjConf(**options))
            self.balance = 0

        @pysyncobj.replicated  # type: ignore[untyped-decorator,unused-ignore]  # as above
        def credit(self, amount: int) -> int:
            self.balance += amount
            return self.balance

    bank = Bank()

    def begin(done: Callable[[bool], None]) -> None:
        bank.credit(1, callback=lambda _, error: done(error == pysyncobj.FAIL_REASON.SUCCESS))

    def load() -> LoadResult:
        return closed_loops([begin] * clients, seconds).sample(bank.raftLastApplied)

    answers: dict[str, Callable[[], object]] = {
        "leads?": lambda: bank.isReady() and bank._isLeader(),
        "load": load,
        "cpu?": time.process_time,
    }
    with suppress(EOFError):
        while True:
            pipe.send(answers[pipe.recv()]())
    os._exit(0)


def measure_pysyncobj(options: dict[str, Any], journal: bool, clients: int, seconds: float) -> LoadResult:
    """Measure PySyncObj for one row."""
    context = multiprocessing.get_context("spawn")
    addresses = [f"{host}:{port}" for host, port in loopback_addresses(str(n) for n in range(SERVERS)).values()]
    with ExitStack() as ends:
        directory = Path(ends.enter_context(tempfile.TemporaryDirectory()))
        pipes = []
        for number, address in enumerate(addresses):
            more = {"journalFile": str(directory / str(number))} if journal else {}
            ours, theirs = context.Pipe()
            others = [other for other in addresses if other != address]
            process = context.Process(
                target=serve_pysyncobj,
                args=(address, others, {**options, **more}, clients, seconds, theirs),
                daemon=True,
            )
            process.start()
            ends.callback(process.join, END_S)
            ends.callback(process.kill)
            theirs.close()
            pipes.append(ours)
        leader = _leading(pipes)
        before_s = sum(_asked(pipes, "cpu?"))
        leader.send("load")
        if not leader.poll(WARM_S + seconds + END_S + READY_S):
            raise TimeoutError("PySyncObj has not ended")
        sample: LoadResult = leader.recv()
        cpu_s = sum(_asked(pipes, "cpu?")) - before_s
        return evolve(sample, cpu_s=cpu_s)


def _asked(pipes: Sequence[Connection], question: str) -> list[Any]:
    """Return the answer of each process. Raise TimeoutError if one does not answer."""
    for pipe in pipes:
        pipe.send(question)
    end_s = time.monotonic() + READY_S
    for pipe in pipes:
        if not pipe.poll(max(0.0, end_s - time.monotonic())):
            raise TimeoutError(f"PySyncObj does not answer within {READY_S:g} s")
    return [pipe.recv() for pipe in pipes]


def _leading(pipes: Sequence[Connection]) -> Connection:
    """Return the pipe of the leader, half a second after its election. Raise TimeoutError."""
    end_s = time.monotonic() + READY_S
    while time.monotonic() < end_s:
        answers = _asked(pipes, "leads?")
        leading = [pipe for pipe, leads in zip(pipes, answers, strict=True) if leads]
        time.sleep(0.5)
        if leading:
            return leading[0]
    raise TimeoutError(f"PySyncObj has elected nobody in {READY_S:g} s")


# All of it


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=4.0, help="how long each row is measured")
    parser.add_argument("--clients", type=int, nargs="+", default=CLIENTS)
    parser.add_argument("--rounds", type=int, default=1, help="how often each row is measured")
    arguments = parser.parse_args()
    print(machine())
    samples: dict[tuple[str, str, str, int], list[LoadResult]] = {}
    for _ in range(arguments.rounds):
        for (system, storage, place), measure in systems().items():
            for clients in arguments.clients:
                rounds = samples.setdefault((system, storage, place, clients), [])
                try:
                    rounds.append(measure(clients, arguments.seconds))
                except TimeoutError as error:
                    print(f"\n{system} {storage} {place}, {clients} clients: {error}: this round is lost")
                print(".", end="", flush=True)
    rows = [(*key[:3], str(key[3]), *_cells(several, arguments.rounds)) for key, several in samples.items()]
    print(f"\n{table(HEADER, rows)}")


def _cells(samples: Sequence[LoadResult], rounds: int) -> tuple[str, ...]:
    """Return the right half of a row, from the median sample. The remarks say how many rounds were lost."""
    lost = f"{rounds - len(samples)} of {rounds} rounds lost" if len(samples) < rounds else ""
    *cells, remarks = middle(samples).cells() if samples else ("-",) * 5 + ("",)
    return (*cells, ", ".join(filter(None, (remarks, lost))))


def middle(samples: Sequence[LoadResult]) -> LoadResult:
    """Return the median sample by throughput; of an even number, the slower of the two."""
    return sorted(samples, key=lambda sample: sample.per_second)[(len(samples) - 1) // 2]


def systems() -> dict[tuple[str, str, str], Callable[[int, float], LoadResult]]:
    """Return the installed systems by name, storage and place of the clients."""
    ours = {
        ("raftframe", storage, place): partial(measure_raftframe, storage, place)
        for storage in ("memory", "SQLite")
        for place in ("network", "inside")
    }
    if importlib.util.find_spec("pysyncobj") is None:
        print("PySyncObj is missing: `pip install pysyncobj` to have it measured beside")
        return dict(ours)
    no_batching = {"appendEntriesUseBatch": False}
    return {
        **ours,
        ("PySyncObj", "memory", "inside"): partial(measure_pysyncobj, {}, False),
        ("PySyncObj, no batching", "memory", "inside"): partial(measure_pysyncobj, no_batching, False),
        ("PySyncObj", "journal", "inside"): partial(measure_pysyncobj, {}, True),
        ("PySyncObj, no batching", "journal", "inside"): partial(measure_pysyncobj, no_batching, True),
    }


if __name__ == "__main__":
    from benchmarks import cluster  # under its own name, so that other processes find its functions

    cluster.main()
