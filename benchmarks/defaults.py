"""Compares the default search with the full search, in processor time: the default should never take much longer.

python -m benchmarks.defaults            every system
python -m benchmarks.defaults paxos      the systems whose names contain "paxos"
python -m benchmarks.defaults --grid     Raft with many small bounds, where the choice of the method is hardest
python -m benchmarks.defaults --random 40    random systems with half a million to five million states
python -m benchmarks.defaults --cut 5    spaces that are too large: the events that each has searched in 5 seconds
python -m benchmarks.defaults --states 100000    the same spaces, with a limit on states: the events and the time
"""

from __future__ import annotations

import argparse
import gc
import math
import statistics
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import islice, product

from benchmarks.random_spaces import random_searches
from benchmarks.side_by_side import processor_ms
from benchmarks.spaces import table
from checker import Bounds, Full, Limits, Reduced, Report, check
from checker.raft.properties import RAFT_PROPERTIES
from checker.raft.spaces import Space
from examples import lamport_mutex, lock_server, mutex, raft_core, replicated_register, two_phase_commit
from examples.paxos import paxos
from examples.quorum_register import quorum_register
from examples.register_clients import RegisterSystem, one_value
from examples.single_copy_register import single_copy_register
from examples.transaction_commit import consistent, transaction_commit
from raftframe import Options

CUT_RUNS = 5

Search = Callable[..., Report]


def register(system: RegisterSystem) -> Search:
    """Return the search of a register with its clients."""
    return partial(check, system, properties=[one_value], initial=system.start([one_value]))


def core(**bounds: int) -> Search:
    """Return a search of `examples/raft_core.py`."""
    return partial(check, raft_core.raft_core(), properties=[raft_core.election_safety], bounds=Bounds(bounds))


def raft(servers: int = 3, **bounds: int) -> Search:
    """Return a search of raftframe's Raft with its default properties, without `noop` and `announce_commit`."""
    return partial(
        check, Space(servers=servers, bounds=bounds).cluster(), properties=RAFT_PROPERTIES, bounds=Bounds(bounds)
    )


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


def locks(network: str) -> Search:
    """Return a search of the lock server."""
    bounds = Bounds({"wishes": 3, "releases": 2})
    return partial(
        check, lock_server.lock_server(), properties=[lock_server.mutual_exclusion], bounds=bounds, network=network
    )


SEARCHES: dict[str, Search] = {
    "single copy register": register(single_copy_register()),
    "single copy register, 3 clients": register(single_copy_register(clients=3)),
    "quorum register": register(quorum_register()),
    "paxos": register(paxos()),
    "transaction commit": partial(check, transaction_commit(), properties=[consistent], network="ever-sent"),
    "transaction commit, 6": partial(check, transaction_commit(7), properties=[consistent], network="ever-sent"),
    "lamport mutex, clocks to 3": mutual_exclusion(3),
    "lamport mutex, clocks to 5": mutual_exclusion(5),
    "two-phase commit": partial(
        check,
        two_phase_commit.two_phase_commit(4),
        properties=[two_phase_commit.atomic],
        bounds=Bounds({"transactions": 1, "timeouts": 2, "refusals": 1, "crashes": 1}),
    ),
    "lock server, unordered": locks("unordered"),
    "lock server, ever-sent": locks("ever-sent"),
    "replicated register": partial(
        check,
        replicated_register.careful_replicas,
        properties=[replicated_register.one_value],
        bounds=Bounds({"write": 2, "read": 2}),
    ),
    "mutex": partial(check, mutex.mutexes, properties=[mutex.one_holder], bounds=Bounds({"want": 1, "free": 1})),
    "raft_core, 1 timeout": core(timeouts=1),
    "raft_core, 1 timeout, 1 command": core(timeouts=1, commands=1),
    "raft_core, 2 timeouts": core(timeouts=2),
    "raft_core, 2 timeouts, 1 command": core(timeouts=2, commands=1),
    "Raft, 1 timeout": raft(timeouts=1),
    "Raft, 2 timeouts": raft(timeouts=2),
    # In these, the full search runs long enough for the choice of the method to matter.
    "paxos, 3 clients": register(paxos(clients=3)),
    "quorum register, 3 servers": register(quorum_register(servers=3)),
    "transaction commit, 8": partial(check, transaction_commit(9), properties=[consistent], network="ever-sent"),
    "two-phase commit, 6": partial(
        check,
        two_phase_commit.two_phase_commit(6),
        properties=[two_phase_commit.atomic],
        bounds=Bounds({"transactions": 1, "timeouts": 3, "refusals": 2, "crashes": 2}),
    ),
    "replicated register, 4 writes": partial(
        check,
        replicated_register.careful_replicas,
        properties=[replicated_register.one_value],
        bounds=Bounds({"write": 4, "read": 3}),
    ),
    "raft_core, 3 timeouts": core(timeouts=3),
    "raft_core, fifo": partial(core(timeouts=3, commands=1), network="fifo"),
    "Raft, fifo": partial(raft(timeouts=2, commands=1), network="fifo"),
    "Raft, 2 timeouts, 1 crash": raft(timeouts=2, crashes=1, restarts=1),
    "default Raft, 1 timeout, 1 command": default_raft(timeouts=1, commands=1),
    "default Raft, 1 timeout, 1 crash": default_raft(timeouts=1, crashes=1, restarts=1),
    "default Raft, 2 timeouts": default_raft(timeouts=2),
    # These are redundant, but end too soon for the other methods to gain anything.
    "Raft, 2 timeouts, 1 loss": raft(timeouts=2, drops=1),
    "Raft, 1 timeout, 1 crash": raft(timeouts=1, commands=1, crashes=1, restarts=1),
    "Raft, 1 crash, `sometimes`": partial(
        raft(timeouts=1, commands=1, crashes=1, restarts=1), sometimes=[lambda _servers: True]
    ),
}
TOO_LARGE: dict[str, Search] = {
    "paxos, 7 clients": register(paxos(clients=7)),
    "quorum register, 3 servers": SEARCHES["quorum register, 3 servers"],
    "quorum register, 4 servers": register(quorum_register(servers=4)),
    "transaction commit, 10": partial(check, transaction_commit(11), properties=[consistent], network="ever-sent"),
    "lamport mutex, clocks to 15": mutual_exclusion(15),
    "raft_core, 5 timeouts": core(timeouts=5, commands=3),
    "raft_core, with `sometimes`": partial(core(timeouts=4, commands=2), sometimes=[lambda _servers: True]),
    "Raft, 4 timeouts, 1 crash": raft(timeouts=4, commands=3, crashes=1, restarts=1),
    "Raft, fifo": partial(raft(timeouts=3, commands=2), network="fifo"),
}


def grid() -> dict[str, Search]:
    """Return the searches of Raft with 20,000 to 2 million states, for all combinations of small bounds."""
    searches = {}
    faults: tuple[dict[str, int], ...] = (
        {},
        {"heartbeats": 1},
        {"drops": 1},
        {"duplicates": 1},
        {"crashes": 1},
        {"crashes": 2, "restarts": 2},
    )
    for servers, (timeouts, commands), more in product(
        (2, 3, 4), ((1, 0), (1, 1), (1, 2), (2, 0), (2, 1), (3, 0)), faults
    ):
        bounds = {"timeouts": timeouts, "commands": commands, **more}
        search = raft(servers, **bounds)
        report = search(strategy=Full(), limits=Limits(states=2_000_000))
        if report.complete and report.states >= 20_000:
            named = " ".join(f"{name}={most}" for name, most in bounds.items() if most)
            searches[f"{servers} servers {named}"] = search
    return searches


def rows(searches: Mapping[str, Search], wanted: str) -> Iterator[tuple[str, ...]]:
    """Yield a row for each search whose name contains *wanted*."""
    yield "system", "states", "steps, full", "default", "full, ms", "default", "ratio", "decided by"
    for name, search in searches.items():
        if wanted not in name:
            continue
        full: Search = partial(search, strategy=Full())
        default = search
        reports = full(), default()  # compiles the loops
        assert reports[0].verdict == reports[1].verdict
        full_ms, default_ms = processor_ms(full, default)
        sizes = reports[0].states, reports[0].distinct_steps, reports[1].distinct_steps
        method = reports[1].decided_by or ("reduced search" if reports[1].reduced_by else "full search")
        times = f"{full_ms:.0f}", f"{default_ms:.0f}", f"{default_ms / full_ms:.2f}"
        yield name, *(f"{size:,}" for size in sizes), *times, method


def cut_rows(wanted: str, limits: Limits) -> Iterator[tuple[str, ...]]:
    """Yield a row for each large space whose name contains *wanted*: the events of which every run was searched."""
    yield "system", "events, full", "default", *(() if limits.time_s else ("seconds, full", "default"))
    for name, search in TOO_LARGE.items():
        if wanted in name:
            runs = [_cut_pair(search, limits, full_first=number % 2 == 0) for number in range(CUT_RUNS)]
            full, full_s, default, default_s = map(statistics.median, zip(*runs, strict=True))
            events = ("all" if one == math.inf else str(one) for one in (full, default))
            yield name, *events, *(() if limits.time_s else (f"{full_s:.1f}", f"{default_s:.1f}"))


def _cut_pair(search: Search, limits: Limits, *, full_first: bool) -> tuple[float, ...]:
    """Return the results of `_cut` for the full search and for the default, whichever ran first."""
    if full_first:
        return *_cut(search, Full(), limits), *_cut(search, Reduced(), limits)
    default = _cut(search, Reduced(), limits)
    return *_cut(search, Full(), limits), *default


def _cut(search: Search, strategy: Full | Reduced, limits: Limits) -> tuple[float, float]:
    """Return the searched events, infinite for a complete search, and the seconds of processor time."""
    gc.collect()
    begin_s = time.process_time()
    report = search(strategy=strategy, limits=limits)
    return math.inf if report.complete else report.searched_events or 0, time.process_time() - begin_s


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("system", nargs="?", default="", help="a part of its name")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--grid", action="store_true", help="compare searches of Raft with many small bounds")
    which.add_argument("--random", type=int, metavar="N", help="compare the searches of N random systems")
    which.add_argument("--cut", type=float, metavar="SECONDS", help="compare searches that this time limit ends")
    which.add_argument("--states", type=int, help="compare searches that this limit on states ends")
    given = parser.parse_args()
    if given.cut or given.states:
        header, *body = cut_rows(given.system, Limits(states=given.states, time_s=given.cut))
    elif given.random:
        header, *body = rows(dict(islice(random_searches(), given.random)), given.system)
    else:
        header, *body = rows(grid() if given.grid else SEARCHES, given.system)
    print(table(header, body))


if __name__ == "__main__":
    main()
