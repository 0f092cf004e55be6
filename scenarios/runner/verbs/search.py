"""Search: explore and reach."""

from __future__ import annotations

from scenarios.language import tree
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError
from scenarios.runner.run import AnyRun


def explore(run: AnyRun, statement: tree.Explore) -> None:
    """Search from here, and leave the state as it is. Without `vary`, every event may happen, without bounds."""
    from scenarios.runner import exploration, unbounded  # slow to import: the compiled kernel

    has_events = any(isinstance(option, tree.Vary) for option in statement.options)
    (exploration if has_events else unbounded).explore(run, statement)


def reach(run: AnyRun, statement: tree.Reach) -> None:
    """Search for a state, and go on from it."""
    from scenarios.runner import exploration  # slow to import: the compiled kernel

    exploration.reach(run, statement)


def outside(run: AnyRun, statement: tree.Statement) -> None:
    """Reject a search option outside of `explore` and `reach`."""
    raise ActionError(f"{type(statement).__name__.lower()} belongs below `explore` or `reach`")


_OPTIONS = (tree.Vary, tree.Limit, tree.Sometimes, tree.Prune, tree.OnViolation, tree.Whenever)
HANDLERS: Handlers = {tree.Explore: explore, tree.Reach: reach, **dict.fromkeys(_OPTIONS, outside)}
