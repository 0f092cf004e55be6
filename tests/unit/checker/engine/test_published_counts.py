"""Models of other projects have exactly as many states here as those projects publish."""

from __future__ import annotations

from typing import Any

import pytest

from checker import Bounds, Full, Report, check
from checker.model.state_space import LocalEvent
from checker.search.strategy import Strategy
from examples.alternating_bit import FAIRNESS, all_arrive, alternating_bit, bits_differ_for_ever, has_short_channels
from examples.lamport_mutex import lamport_mutex, mutual_exclusion, within
from examples.paxos import paxos
from examples.quorum_register import quorum_register
from examples.register_clients import RegisterSystem, one_value, recorder
from examples.simple_allocator import all_returned_again, clients_will_obtain, is_satisfied_again, simple_allocator
from examples.single_copy_register import single_copy_register
from examples.transaction_commit import consistent, transaction_commit

DEFAULT_AND_FULL = pytest.mark.parametrize("options", [{}, {"strategy": Full()}], ids=["default", "full"])


def search_register(system: RegisterSystem, **options: Strategy) -> Report:
    """Search all runs of the clients, and keep their history in each state."""
    monitors = [one_value, recorder]
    return check(system, properties=monitors, bounds=Bounds(), initial=system.start(monitors), **options)


@pytest.mark.parametrize(
    ("system", "states"),
    [(single_copy_register(), 93), (quorum_register(), 544), (paxos(), 16_668)],
    ids=["single copy", "quorums", "paxos"],
)
def test_stateright(system: RegisterSystem, states: int) -> None:
    """The numbers are in the tests of Stateright's examples. The default search comes to the same verdict."""
    full = search_register(system, strategy=Full())

    assert (full.verdict, full.states) == ("pass", states)
    assert search_register(system).verdict == "pass"


@DEFAULT_AND_FULL
def test_stateright_finds_the_same_old_value(options: dict[str, Strategy]) -> None:
    """Two servers that do not know of each other: a client writes to one, and reads from the other."""
    (violation,) = search_register(single_copy_register(servers=2), **options).violations

    assert violation.property == "linearizable"
    assert len(violation.schedule) == 4


def test_tla_two_phase_commit() -> None:
    """TLC counts the initial state as a transition."""
    report = check(transaction_commit(), properties=[consistent], network="ever-sent", strategy=Full())

    assert (report.verdict, report.states, report.transitions + 1, report.depth) == ("pass", 288, 1_146, 11)


@pytest.mark.parametrize(("latest", "states"), [(3, 10_209), (6, 724_274)])
def test_tla_lamport_mutex(latest: int, states: int) -> None:
    """The larger number is published."""
    report = check(
        lamport_mutex(),
        properties=[mutual_exclusion],
        network="fifo",
        state_constraint=within(latest),
        strategy=Full(),
    )

    assert (report.verdict, report.states) == ("pass", states)


def test_tla_simple_allocator() -> None:
    """TLC counts the initial state as a transition. It finds the same violation."""
    obtained = [clients_will_obtain(client, resource) for client in range(3) for resource in (1, 2)]
    satisfied = map(is_satisfied_again, range(3))

    right = check(simple_allocator, properties=[*obtained, *satisfied], fairness=simple_allocator.fairness)
    wrong = check(simple_allocator, properties=[all_returned_again], fairness=simple_allocator.fairness)

    assert (right.verdict, right.states, right.transitions + 1, right.not_covered) == ("pass", 400, 1_633, ())
    assert wrong.verdict == "fail"


def test_tla_alternating_bit() -> None:
    """TLC has 8 initial states, which one event chooses here. Both find the shortest loop."""
    options: dict[str, Any] = {"fairness": FAIRNESS, "state_constraint": has_short_channels}

    right = check(alternating_bit, properties=all_arrive, **options)
    wrong = check(alternating_bit, properties=[bits_differ_for_ever], **options)

    assert (right.verdict, right.states) == ("pass", 240 + 1)
    assert [action.kind for action in wrong.violations[0].schedule if isinstance(action, LocalEvent)] == [
        "begin",
        "acknowledge",
        "receive acknowledgement",
    ]
