"""Raft with every option: the reduced space has the verdicts of the full one, and shows the same views."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import attrs
import pytest

from checker.engine.reductions.choice import REDUCTIONS
from checker.explore import Reduced
from checker.model.system import ActorId, State
from checker.raft.builtin.spaces import Space
from checker.raft.builtin.system import RaftServer
from raftframe import Options

from .option_cases import CASES
from .same_verdicts import Seen, assert_same_verdicts, explore

ASYMMETRIC = {"reject_hint", "removed_leader_stays"}  # logs at the start, or an order that only one server is given
EACH = [(name,) for name in REDUCTIONS] + [REDUCTIONS]


def shown(_actor: ActorId, state: State) -> Hashable:
    """Return what Raft's safety speaks of, and what an application has come to."""
    assert isinstance(state, RaftServer)
    server, durable = state.state, state.durable
    volatile = None if server is None else (server.role, server.commit_index, server.app_state, server.configuration)
    return durable.term, durable.log, volatile


def kept(_actor: ActorId, state: State) -> Hashable:
    """Return what a server has when it begins again."""
    assert isinstance(state, RaftServer)
    return state.durable.term, state.durable.log


def search(name: str, reduce: tuple[str, ...], view: Any = shown, crashes: int = 0) -> Seen:
    """Explore the space of an option, with so many *crashes*, and restarts."""
    options, more = CASES[name]
    bounds = {**more["bounds"], "crashes": crashes, "restarts": crashes}
    space = Space(options=Options(**options), **{**more, "bounds": bounds})
    system = space.cluster()
    return explore(
        system,
        view,
        properties=space.properties_of(system),
        bounds=space.bound,
        initial=space.start(system),
        strategy=Reduced(reduce),
    )


def test_every_option_has_a_case() -> None:
    """A new option needs one."""
    assert set(CASES) == {field.name for field in attrs.fields(Options)} | {"nothing"}


@pytest.mark.parametrize("name", CASES)
def test_reduced_is_full(name: str) -> None:
    """By each reduction alone and by all of them; symmetry is refused where somebody is named."""
    full = search(name, ())

    for kinds in EACH:
        reduced = search(name, kinds)
        assert_same_verdicts(reduced, full)
        assert set(reduced.report.not_reduced) == ({"symmetry"} & set(kinds) if name in ASYMMETRIC else set())
        assert reduced.report.states <= full.report.states


@pytest.mark.parametrize("name", CASES)
def test_with_a_crash(name: str) -> None:
    """Restarts are fused, alone and with all other reductions. With leases, a restart starts a timer, and stays."""
    full = search(name, (), kept, 1)

    for kinds in (("fused",), REDUCTIONS):
        reduced = search(name, kinds, kept, 1)
        assert_same_verdicts(reduced, full)
        assert ("fused" in reduced.report.reduced_by) == (name != "lease_reads")
        assert reduced.report.states < full.report.states or (name, kinds) == ("lease_reads", ("fused",))
