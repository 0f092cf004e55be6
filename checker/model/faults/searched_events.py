"""The faults that a search injects more sparingly than a scenario line or a replay, which get what they ask for.

A refused connection never reaches `accept`. But a client cannot take back its request to connect, and does not know
whether the server has accepted it. So a search refuses a `connect` beforehand, with the event `refuse connect`, and its
`fail_call` spares the `connect`s that are under way. It loses no connection whose acceptance can arrive either: a real
server accepts only once its client is connected.

A power failure at a write spends the budget `tears`, but belongs to a search only if that has power failures too.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Final

from checker.model.faults.write_faults import POWER_FAILURE_KINDS
from checker.model.system import ActorId, EventKind, Local

if TYPE_CHECKING:
    from checker.model.state_space import StateSpace

REFUSE_CONNECT: Final = EventKind("refuse connect", "failed_calls", is_expected=False)
FAIL_OTHER_CALL: Final = Local("fail_call", 1)
"""The `fail_call` that refuses no `connect`. Its outcomes are some of those of the plain event, which replays it."""


def connect_name(peer: ActorId) -> str:
    """Return the outcome of `fail_call` that ends a `connect` to *peer*."""
    return f"connect to {peer}"


def searched_event(kinds: Collection[EventKind], name: str, number: int) -> Local:
    """Return the event *name* as a search gives it to a system with *kinds*."""
    return FAIL_OTHER_CALL if name == FAIL_OTHER_CALL.kind and REFUSE_CONNECT in kinds else Local(name, number)


def is_searched(space: StateSpace, kind: EventKind) -> bool:
    """Check whether the fault model of *space* has *kind*, as far as its own budget allows."""
    if kind not in POWER_FAILURE_KINDS:
        return True
    return "power_failures" not in space.budgets or space.bounds.of("power_failures") > 0  # an adapter has no such one


def is_searched_at(space: StateSpace, kind: EventKind, actor: ActorId) -> bool:
    """Check whether a search of *space* may give an event of *kind* to *actor*."""
    return is_searched(space, kind) and space.allow.allows(kind.name, actor)
