"""Properties of the application that runs on Raft, as plain functions. For example, for a bank:

    def never_overdrawn(states):
        return min(states.values(), default=0) >= 0

The name of the only parameter selects the argument:

    states    {server: the state of its application}, for each running server
    servers   {server: RaftServer}, for all servers, with term, log, disk, and whether the server is down

The function returns None or True if the property holds, otherwise False or a sentence that describes the violation. Its
argument is a copy.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from attrs import field, frozen

from checker.errors import UsageError
from checker.model.properties import Invariant, Reason, reason_from
from checker.model.system import ActorId, State
from checker.raft.builtin.system import RaftServer
from raftframe.fast_evolve import fast_evolve
from raftframe.values import copy_of, key_of

PARAMETERS = ("states", "servers")


@frozen
class _ApplicationState:
    """A view of an application's state that can be compared and hashed."""

    value: object = field(eq=key_of)


def problem_with_parameters(names: Sequence[str]) -> str | None:
    """Return why a function whose parameters have these *names* is no property, and what to write instead; None if it
    is one.
    """
    if len(names) == 1 and names[0] in PARAMETERS:
        return None
    return f"takes ({', '.join(names)}); a property takes one parameter called {' or '.join(PARAMETERS)}"


def application_property(function: Callable[..., Any], name: str) -> Invariant:
    """Return an invariant called *name* that calls *function*. Raise UsageError if its parameters do not fit."""
    names = list(inspect.signature(function).parameters)
    problem = problem_with_parameters(names)
    if problem is not None:
        raise UsageError(f"{name} {problem}")
    if names == ["servers"]:
        return Invariant(name, lambda servers, _history: reason_from(function, _with_own_data(servers), {}))

    def judge(views: Mapping[ActorId, _ApplicationState | None], _history: object) -> Reason:
        states = {server: copy_of(view.value) for server, view in views.items() if view is not None}
        return reason_from(function, states, states)  # type: ignore[no-any-return]  # what is no reason is a finding

    return Invariant(name, judge, _application_state)


def _with_own_data(servers: Mapping[ActorId, RaftServer]) -> dict[ActorId, RaftServer]:
    """Return *servers* with copies of their applications' states. Even a look-up changes a `defaultdict`."""
    return {
        name: one
        if one.state is None
        else fast_evolve(one, state=fast_evolve(one.state, app_state=copy_of(one.state.app_state)))
        for name, one in servers.items()
    }


def _application_state(_server: ActorId, state: State) -> _ApplicationState | None:
    assert isinstance(state, RaftServer), f"only Raft's servers have an application, not {state!r}"
    return None if state.state is None else _ApplicationState(state.state.app_state)
