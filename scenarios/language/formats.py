"""The formats of the scenario language. Code asks for a behaviour by its name, and never compares their numbers."""

from __future__ import annotations

from typing import Final, NamedTuple

NEWEST_FORMAT: Final = 3
FORMAT_OF_EDITIONS: Final = 3  # A further format needs a further edition, so that these keep theirs.


class FormatBehaviours(NamedTuple):
    """The behaviours in which formats differ. Released files depend on them, so a released format never changes."""

    has_open_searches: bool  # Every event may happen in an `explore` without `vary`.
    is_portable: bool  # Each word means the same on the built-in system as on an adapter, or else is an error.
    has_store: bool  # Commands go to an application, by default a key-value store. So `get x` is a read.
    has_portable_fields: bool  # The fields of an adapter have the values that those of the built-in system have.
    requires_sets_options: bool  # `requires:` turns on an adapter's setting of that name.
    declines_lost_reads: bool  # A read that a server discards counts as refused.
    holds_requests: bool  # The messages that a request causes wait in the outbox.
    timers_overtake_delays: bool  # A timer does not wait for the messages of a `delay`.
    fires_timers_when_due: bool  # The timers of a service fire by their deadlines, and not node by node.
    finishes_handlers: bool  # `settle` resumes a handler that the seed has paused at an `await`.


_ALL: Final = FormatBehaviours(*[True] * len(FormatBehaviours._fields))
_NONE: Final = FormatBehaviours(*[False] * len(FormatBehaviours._fields))
BEHAVIOURS: Final = {1: _NONE, 2: _NONE._replace(has_open_searches=True), 3: _ALL}
