"""The states of a run, as the explorer shows them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from attrs import field, frozen

from checker.traces.trace import ActorLog

Json: TypeAlias = dict[str, Any]  # the boundary: what json.dumps takes


@frozen
class Choice:
    """An event that can happen next. `line` makes it happen.

    `is_quiet` is True if it would change nothing, and `is_violation` if it would violate a property. `departure` says
    what the standard rules would do instead, if they do something else.
    """

    line: str
    label: str
    effect: str = ""
    is_quiet: bool = False
    is_violation: bool = False
    departure: str = ""


@frozen
class WaitingMessage:
    """A message on its way to an actor. `status` says where it is, and `obstacle` why it cannot arrive now.

    `deliveries` has several choices if the target may react in several ways, and none if the message cannot arrive.
    """

    type: str
    source: str
    text: str
    status: str = ""
    deliveries: tuple[Choice, ...] = ()
    faults: tuple[Choice, ...] = ()
    own: str = ""  # with the user's own fields, if `text` is only a view
    obstacle: str = ""


@frozen
class ActorView:
    """One actor: its state, and what can happen to it next. `condition` is up, down or paused."""

    name: str
    fields: Mapping[str, str]
    condition: str = "up"
    log: ActorLog | None = None
    steps: tuple[Choice, ...] = ()
    messages: tuple[WaitingMessage, ...] = ()
    own: Mapping[str, str] = field(factory=dict)  # the user's own fields, if `fields` are only a view


@frozen
class BrokenProperty:
    """A violated property or a failed check, with the reason."""

    name: str
    reason: str


@frozen
class SearchRequest:
    """A search from a position: within `bounds`, or else a random simulation. It looks for a violation, or a `goal`."""

    bounds: Mapping[str, int] | None
    goal: str
    commands: tuple[str, ...]
    time_s: int
    without: tuple[str, ...]  # budgets that a random simulation does not spend


@frozen
class SearchSummary:
    """The result of a search: the lines that lead to what it found, and a sentence about it."""

    lines: Sequence[str]
    sentence: str
    is_found: bool = False
