"""The search of a slice, in which every actor stays within certain local states."""

from __future__ import annotations

from contextlib import closing

from checker.engine.watchdog import Limits, Watchdog
from checker.model.state_space import StateSpace
from checker.model.system import ActorId, Bounds, State
from checker.search.problem import Predicates, SearchProblem
from checker.search.slices import search_slice
from checker.traces.replay import Properties
from examples.raft_core import Server, raft_core


def test_a_slice_has_only_the_runs_inside() -> None:
    """A leader is found in the whole space, and not in a slice without leaders.

    The steps to leaders are known from another search, and left out all the same.
    """

    def nobody_leads(servers: dict[str, Server]) -> str | None:
        return "a server leads" if any(one.role == "leader" for one in servers.values()) else None

    def is_no_leader(_actor: ActorId, server: State) -> bool:
        assert isinstance(server, Server)
        return server.role != "leader"

    properties = Properties.by_shape([nobody_leads])
    space = StateSpace(system=raft_core(), bounds=Bounds({"timeouts": 1}))
    problem = SearchProblem(space, properties, Predicates.of(None, (), ()), Watchdog(Limits()), True, 1)
    with closing(problem.search(problem.new_parts(problem.watch))) as search:
        search.run()

    whole, without_leaders = (search_slice(problem, (), inside, 1_000) for inside in (lambda *_: True, is_no_leader))

    assert whole.run is not None and len(whole.run) == 3
    assert (without_leaders.run, without_leaders.is_complete) == (None, True)
    assert len(problem.tables) == 1, "other searches would find the steps of a slice"
