"""A search in shares finds what one engine finds, and the very same for any number of owners."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from checker.engine.distributed import search
from checker.engine.distributed.owner import Owner
from checker.engine.layout import UInt8s, UInt64s
from checker.errors import UsageError
from checker.explore import Distributed, Full, Limits, check
from checker.model.system import Bounds
from checker.raft.builtin.properties import RAFT_PROPERTIES
from checker.raft.builtin.system import RaftSystem
from checker.raft.mutants import find_mutant
from examples.raft_core import raft_core
from raftframe import StandardStateMap
from raftframe.api.app import RecordingApp

from .raft_spaces import OPTIONS, TWO_TIMEOUTS
from .shares import check_in_shares, everything, summary

CUT: dict[str, dict[str, Any]] = {
    "max_states": {"limits": Limits(states=20_000)},
    "max_memory_bytes": {"limits": Limits(memory_bytes=1 << 19)},
    "max_time_s": {"limits": Limits(time_s=1e-9)},
    "interrupted": {"stop": lambda: True},
}


@pytest.mark.parametrize("options", OPTIONS.values(), ids=OPTIONS)
def test_it_finds_what_the_local_engine_finds(options: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """Counts, verdict, marks and lengths are those of the local engine; all else is the same for 1, 2 and 5 owners."""
    monkeypatch.setattr(search, "SMALLEST_BATCH", 8)  # so that every level has many batches
    local = check(raft_core(3), strategy=Full(), **options)

    one, two, five = (check_in_shares(raft_core(3), workers=owners, **options) for owners in (1, 2, 5))

    assert summary(one) == summary(local)
    assert everything(one) == everything(two) == everything(five)


@pytest.mark.parametrize("name", CUT)
def test_limits_are_told(name: str) -> None:
    """A limit that is hit makes the verdict unknown, and is named; what was found is counted, up to the limit."""
    report = check_in_shares(raft_core(3), workers=2, **TWO_TIMEOUTS, **CUT[name])

    assert (report.verdict, report.complete, report.limits_hit) == ("unknown", False, (name,))
    assert 1 <= report.states <= 20_000 if name == "max_states" else 33_051


def test_where_a_limit_on_states_cuts_does_not_depend_on_owners() -> None:
    """Nor does what is found before it."""
    one, three = (
        check_in_shares(raft_core(3), workers=owners, **TWO_TIMEOUTS, limits=Limits(states=20_000)) for owners in (1, 3)
    )

    assert everything(one) == everything(three)
    assert one.states == 20_000


def test_memory_that_does_not_suffice_is_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    """An owner whose visited set is full ends the search, and what was found is told."""
    monkeypatch.setattr(Owner, "_claim", full_after(5))

    report = check_in_shares(raft_core(3), workers=2, **TWO_TIMEOUTS)

    assert (report.verdict, report.limits_hit) == ("unknown", ("memory",))


def full_after(calls: int) -> Callable[[Owner, UInt64s], UInt8s]:
    """Claiming, as it is until so many *calls* were made, and without memory from then on."""
    claim, made = Owner._claim, iter(range(calls))

    def claim_or_not(owner: Owner, words: UInt64s) -> UInt8s:
        if len(words) and next(made, None) is None:
            raise MemoryError
        return claim(owner, words)

    return claim_or_not


def test_raft_itself() -> None:
    """The protocol, with its default properties and their monitors."""
    options: dict[str, Any] = {"properties": RAFT_PROPERTIES, "bounds": Bounds({"timeouts": 1})}
    system = RaftSystem(StandardStateMap(RecordingApp()))

    one, three = (check_in_shares(system, workers=owners, **options) for owners in (1, 3))

    assert summary(one) == summary(check(system, strategy=Full(), **options))
    assert everything(one) == everything(three)


@pytest.mark.parametrize("name", ["forgets_vote_on_step_down", "forgets_term_on_restart"])
def test_a_planted_bug(name: str) -> None:
    """The same property falls, after as many events, and by the same run for one owner and for three."""
    mutant = find_mutant(name)
    system = mutant.system()
    options: dict[str, Any] = {"bounds": mutant.bound, "network": mutant.network, "initial": mutant.start(system)}

    one, three = (
        check_in_shares(system, workers=owners, properties=mutant.properties_of(system), **options) for owners in (1, 3)
    )

    assert everything(one) == everything(three)
    assert (one.violations[0].property, len(one.violations[0].schedule)) == (mutant.breaks, mutant.steps)


def test_every_owner_has_its_share() -> None:
    """States, and what travels, are nearly equal between owners, and no state belongs to two."""
    report = check_in_shares(raft_core(3), workers=3, **TWO_TIMEOUTS)

    states = [holding.states for holding in report.worker_stats]
    sent = [holding.sent_bytes for holding in report.worker_stats]
    assert sum(states) == report.states == 33_052
    assert max(states) < 1.1 * min(states) and max(sent) < 1.1 * min(sent)
    assert report.visited_bytes == sum(holding.visited_bytes for holding in report.worker_stats)


def test_there_is_a_largest_number_of_workers() -> None:
    """The message says how many there may be."""
    with pytest.raises(UsageError, match="256 at most"):
        check(raft_core(3), strategy=Distributed(257), **TWO_TIMEOUTS)
