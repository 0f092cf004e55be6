"""Fields that a state map keeps for each server, beside those of Raft.

Rules must keep no data on `self`: all servers share one state map, and a search returns to earlier states. A
`ServerField` keeps the data in the server's state:

    ACCEPTED = ServerField("accepted", default=0, stored=True)

    class Counting(LeaderState):
        def admit_command(self, step, command, accepted):
            step = ACCEPTED.set(step, ACCEPTED.of(step.state) + 1)
            return super().admit_command(step, command, accepted)
"""

from __future__ import annotations

from collections.abc import Hashable
from operator import itemgetter
from typing import Generic, TypeVar, cast

from attrs import field, frozen

from raftframe.server_state import OwnFields, ServerState
from raftframe.states.pending_step import PendingStep
from raftframe.values import is_value

T = TypeVar("T", bound=Hashable)


@frozen
class ServerField(Generic[T]):
    """A field that your own rules add to the state of each server.

    Its value is immutable, and the server keeps it through changes of role and term.

    name: identifies the field in states, in traces and on the disk.
    default: the value of a new server. A volatile field has it again after each restart.
    stored: the field is written and synced with the step that changes it, like the vote, and survives a crash.

    Raises TypeError if *default* is mutable.
    """

    name: str
    default: T
    stored: bool = field(default=False, kw_only=True)

    def __attrs_post_init__(self) -> None:
        self._check(self.default)

    def of(self, state: ServerState) -> T:
        """Return the value of this field at the server whose *state* it is."""
        return cast(T, dict(self._values(state)).get(self.name, self.default))

    def set(self, step: PendingStep, value: T) -> PendingStep:
        """Return *step* with *value* in this field. Raises TypeError if *value* is mutable."""
        self._check(value)
        if _is_same(value, self.of(step.state)):
            return step
        values = [pair for pair in self._values(step.state) if pair[0] != self.name]
        if not _is_same(value, self.default):  # the default has no entry, so that equal servers have equal states
            values.append((self.name, value))
        changed = tuple(sorted(values, key=itemgetter(0)))
        return step.store(own_fields=changed) if self.stored else step.change(own_fields=changed)

    def _values(self, state: ServerState) -> OwnFields:
        return state.durable.own_fields if self.stored else state.own_fields

    def _check(self, value: object) -> None:
        if not is_value(value):
            raise TypeError(
                f"the field {self.name} cannot hold {value!r:.100}, which is mutable: use a tuple, a frozenset or a "
                "frozen class, and set a new value for each change"
            )


def _is_same(value: object, other: object) -> bool:
    return type(value) is type(other) and value == other
