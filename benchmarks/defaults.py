"""Compares the default search with each of its methods alone, in processor time.

python -m benchmarks.defaults            every system
python -m benchmarks.defaults paxos      the systems whose names contain "paxos"

A method that takes longer than the default search is stopped.
"""

from __future__ import annotations

import gc
import math
import os
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any
from unittest.mock import patch

from benchmarks.spaces import table
from checker import Bounds, Report, check
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.spaces import Space
from checker.search.methods import FullMethod, Method, ProofMethod, ReducedMethod
from checker.search.portfolio import Portfolio
from examples import lamport_mutex, raft_core
from examples.paxos import paxos
from examples.quorum_register import quorum_register
from examples.register_clients import RegisterSystem, one_value
from examples.transaction_commit import consistent, transaction_commit
from raftframe import Options

Search = Callable[..., Report]


def register(system: RegisterSystem) -> Search:
    """Return the search of a register with its clients."""
    return partial(check, system, properties=[one_value], initial=system.start([one_value]))


def core(**bounds: int) -> Search:
    """Return a search of `examples/raft_core.py`."""
    return partial(check, raft_core.raft_core(), properties=[raft_core.election_safety], bounds=Bounds(bounds))


def default_raft(**bounds: int) -> Search:
    """Return a search of the Raft that `raftframe check` searches without options."""
    system = Space(options=Options(), bounds=bounds).cluster()
    return partial(check, system, properties=RAFT_PROPERTIES, bounds=Bounds(bounds))


def mutual_exclusion(latest: int) -> Search:
    """Return a search of Lamport's mutex with clocks up to *latest*."""
    return partial(
        check,
        lamport_mutex.lamport_mutex(),
        properties=[lamport_mutex.mutual_exclusion],
        network="fifo",
        state_constraint=lamport_mutex.within(latest),
    )


SEARCHES: dict[str, Search] = {
    "lamport mutex, clocks to 5": mutual_exclusion(5),
    "raft_core, 2 timeouts, 1 command": core(timeouts=2, commands=1),
    "paxos, 3 clients": register(paxos(clients=3)),
    "quorum register, 3 servers": register(quorum_register(servers=3)),
    "transaction commit, 9 actors": partial(check, transaction_commit(9), properties=[consistent], network="ever-sent"),
    "raft_core, fifo": partial(core(timeouts=3, commands=1), network="fifo"),
    "default Raft, 1 timeout, 1 command": default_raft(timeouts=1, commands=1),
    "default Raft, 2 timeouts, 1 command": default_raft(timeouts=2, commands=1),
    "default Raft, 3 timeouts, 1 command": default_raft(timeouts=3, commands=1),
}
METHODS: dict[str, Callable[[Any], Method | None]] = {
    "full": lambda portfolio: FullMethod(portfolio._problem),
    "reduced": lambda portfolio: ReducedMethod(portfolio._problem, portfolio.chosen),
    "proof": lambda portfolio: (
        ProofMethod(portfolio._problem, portfolio.chosen.used) if ProofMethod.fits(portfolio._problem) else None
    ),
}


class NoAnswerError(Exception):
    """The method does not fit the system, has given up, or was stopped."""


def timed(search: Search, most_s: float = math.inf) -> tuple[float, Report]:
    """Return the processor time of *search*, which is stopped after *most_s*, and its report."""
    gc.collect()
    begin_s = time.process_time()
    report = search(stop=lambda: time.process_time() - begin_s > most_s)
    return time.process_time() - begin_s, report


def time_alone(search: Search, make: Callable[[Any], Method | None], most_s: float) -> float:
    """Return the processor time of *search* by one method, or infinity if that has no answer within *most_s*."""

    def run(portfolio: Portfolio) -> Report:
        method = make(portfolio)
        if method is None:
            raise NoAnswerError
        try:
            method.advance(1 << 62)
            if not method.has_answer:
                raise NoAnswerError
            return method.report()
        finally:
            method.search.close()

    try:
        with patch.object(Portfolio, "run", run):
            return timed(search, most_s)[0]
    except NoAnswerError:
        return math.inf


def main(wanted: str = "") -> None:
    """Print the table for the systems whose names contain *wanted*."""
    default_raft(timeouts=2, commands=1)()  # this loads the kernels
    rows = []
    for name, search in SEARCHES.items():
        if wanted in name:
            seconds, report = timed(search)
            alone = [time_alone(search, make, seconds) for make in METHODS.values()]
            method = "proof" if report.decided_by else "reduced" if report.reduced_by else "full"
            times = ["-" if one == math.inf else f"{one:.2f}" for one in alone]
            rows.append([name, f"{seconds:.2f}", method, *times, f"{seconds / min(seconds, *alone):.1f}"])
    print(table(["system", "default s", "decided by", *(f"{name} s" for name in METHODS), "default / best"], rows))


if __name__ == "__main__":
    os.environ.update(RAFTFRAME_KERNELS="native", RAFTFRAME_SECOND_PROCESS="off")
    main(*sys.argv[1:])
