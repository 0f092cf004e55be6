"""The state of one node, as the checker and its properties see it."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Hashable, Iterable
from functools import partial
from typing import Any, Protocol, TypeAlias

from attrs import field, frozen

from checker.model.describing.description import describe
from checker.model.determinism.second_process import COMPARING
from checker.model.real_types import builtin_type
from checker.model.system import ActorId
from checker.objects.ground.choices import NodeEvent, Taken
from checker.objects.memory.key_parts import name_of_class
from checker.objects.memory.paths import contents, is_compared
from checker.objects.steps.runner import History, ObjectRunner, Reaction
from checker.objects.views.attributes import UNKNOWN, attribute_in, class_in
from checker.objects.views.object_view import ObjectState, ObjectView, kept_attributes
from checker.objects.views.pictures import KeptObjects, Picture, Viewer


class StateReader(Protocol):
    """The part of `ObjectSystem` that a state uses."""

    read_names: set[str]  # of attributes that a property has read

    @property
    def runner(self) -> ObjectRunner:
        """Return the runner of the objects."""

    def read(self, state: NodeState, question: Callable[[Any], Any]) -> Any:
        """Return question(object), while the object is as it was in *state*."""

    def state_after(self, actor: ActorId, events: Iterable[NodeEvent], exact_steps: int = 0) -> NodeState:
        """Return the state of *actor* after *events*, from its beginning."""


class Record:
    """All that is known of a state.

    `histories` has one or two ways into it. `outcomes` has the result of each event that was tried, and `options` what
    the node chose in it. `conflicts` has the events after which a node behaves differently from others in the same
    state, with the reason.
    """

    IS_ENVIRONMENT = True  # a snapshot leaves it as it is
    __slots__ = (
        "actor",
        "alike",
        "conflicts",
        "description",
        "fingerprint",
        "histories",
        "is_clock_tested",
        "key",
        "kind",
        "latest",
        "options",
        "outcomes",
        "repeated",
        "system",
        "took_exact_times",
        "viewer",
    )

    def __init__(self, system: StateReader, history: History, key: Hashable) -> None:
        self.key = key  # without the `ClockKey`
        self.took_exact_times: dict[NodeEvent, bool] = {}  # for each outcome that depends on `EXACT_TIMES`
        self.system, self.actor = system, history.actor
        self.histories = [history]
        self.latest = history  # by which a scenario has come here; its node may still be alive
        self.outcomes: dict[NodeEvent, Outcome] = {}
        self.options: dict[NodeEvent, Taken] = {}
        self.conflicts: dict[NodeEvent, str] = {}
        self.repeated: dict[NodeEvent, History] = {}  # from which each event has given its outcome again
        self.is_clock_tested = False  # see `StateTable._test_clock`
        self.fingerprint = b""
        self.description: Any = None  # for traces
        self.alike: set[Record] = set()  # states that differ only in the order of dicts, or in redefined classes
        self.kind: type | None = None  # of the object
        self.viewer: Viewer | None = None

    def known_outcome(self, event: NodeEvent, default: Outcome, *, is_exact: bool) -> Outcome:
        """Return the outcome of *event*, unless it has none, or one for the other setting of `EXACT_TIMES`."""
        if self.took_exact_times and self.took_exact_times.get(event, is_exact) != is_exact:
            return default
        return self.outcomes.get(event, default)

    def add(self, history: History) -> bool:
        """Keep *history* as the second way into this state, if it can show more than those that are known.

        Of two, the second one is replaced if it does not differ from the first in ignored attributes, and *history*
        does. A way that took more or less time is no use: code that keeps `int(time.time())` would seem to depend on
        something hidden, although its states differ in nothing but the date.
        """
        first, last = self.histories[0], self.histories[-1]
        if history.before is first.before and history.event == first.event:
            return False
        if history.snapshot.now != first.snapshot.now:
            return False
        if history.hidden_ids != first.hidden_ids:
            return False
        hidden = first.snapshot.hidden
        if first is last:
            self.histories.append(history)
        elif last.snapshot.hidden == hidden != history.snapshot.hidden:
            self.histories[1] = history
        else:
            return False
        return True


@frozen
class RaisedError:
    """An exception that the user's code raised."""

    kind: type[Exception] = field(eq=name_of_class)  # a step that defines its class makes a new one each time
    text: str = field(eq=False)  # It may have an address, and the step fails with any text.


Result: TypeAlias = "tuple[NodeState, Reaction] | Exception | None"  # None: the event is impossible
Outcome: TypeAlias = "tuple[NodeState, Reaction] | RaisedError | None"  # the same, as it is kept


class NodeState(ObjectState):
    """A node at one moment. It has the attributes of the user's object, as frozen copies that can be kept.

    Lists, dicts and sets equal the originals but cannot be changed. Other mutable objects are `ObjectView`s. Methods
    can be called; what they change is undone. Every attribute is read once and then kept. `isinstance`, `match` and the
    operators take the state for the object.

    Two states of one node are equal only if they are the same object: `ObjectSystem` makes one for each distinct state.
    """

    __slots__ = ("__foreign", "__record")

    def __init__(self, record: Record, foreign: bytes = b"") -> None:
        """*foreign* is the fingerprint of a state from another process, if it has other contents than here."""
        self.__record, self.__foreign = record, foreign

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)

        record = self.__record
        record.system.read_names.add(name)
        value = attribute_in(record.histories[0].snapshot, name)
        if value is UNKNOWN:
            value = getattr(self._as_view(), name)
        kept_attributes(self)[name] = value
        return value

    def _as_view(self) -> ObjectView:
        """Return the view of the node's object."""
        record = self.__record
        if record.viewer is None:
            history, read = record.histories[0], partial(_read, self)
            if history.snapshot.can_put_back:
                record.viewer = KeptObjects(read, self)
            else:
                record.system.runner.pictures.are_wanted = True
                record.viewer = history.picture or _picture_of(record)
                record.viewer.read = read
        return record.viewer.root

    @property
    def __dict__(self) -> Any:  # type: ignore[override]  # `vars` shows the object, not what was read so far
        found = vars(self._as_view())
        self.__record.system.read_names.update(found)
        return found

    def _equals(self, other: object) -> Any:
        if type(other) is NodeState and other.__record.actor == self.__record.actor:
            return self is other
        if type(other) is ObjectView and other is self._as_view():
            return True
        return NotImplemented if self.__class__.__eq__ is object.__eq__ else self._as_view().__eq__(other)

    # The search takes a value with a method `__eq__` apart to number it. A state needs no more than its identity.
    __eq__ = property(lambda self: self._equals)
    __hash__ = object.__hash__

    @property  # type: ignore[misc]  # unittest.mock does the same
    def __class__(self) -> Any:
        record = self.__record
        if record.kind is None:
            kind = class_in(record.histories[0].snapshot)
            record.kind = self._as_view().__class__ if kind is UNKNOWN else kind
        return record.kind

    def __reduce__(self) -> Any:
        record = self.__record
        fingerprint = self.__foreign or _fingerprint(self)
        history = record.histories[0]
        exact_steps = [history.exact_steps] if history.clock_key.branch else []
        return restore_state, (record.system, record.actor, history.events, fingerprint, *exact_steps)

    def _is_interrupted(self) -> bool:
        return self.__record.histories[0].is_interrupted

    def _has_queued_event(self) -> bool:
        return self.__record.histories[0].has_queued_event

    def _without_clock(self) -> Hashable:
        return self.__record.key

    def __repr__(self) -> str:
        text: str = self.__record.system.read(self, lambda thing: describe(thing, opened=True).text)
        return text


def _read(state: NodeState, question: Callable[[Any], Any]) -> Any:
    with builtin_type():
        return record_of(state).system.read(state, question)


def _picture_of(record: Record) -> Picture:
    with builtin_type():
        picture: Picture = record.system.runner.read(record.histories[0], Picture, is_pure=True)
    return picture


def record_of(state: NodeState) -> Record:
    """Return the record of *state*. It is no ordinary attribute, since the user's object may have one of that name."""
    record: Record = state._NodeState__record
    return record


def restore_state(
    system: StateReader, actor: ActorId, events: tuple[NodeEvent, ...], fingerprint: bytes, exact_steps: int = 0
) -> NodeState:
    """Return the state to which *events* lead. So a state travels to other processes as its history.

    If the object has other contents there than in the process that it comes from, the state equals no other one.
    """
    try:
        state = system.state_after(actor, events, exact_steps)
    except ValueError:
        if not COMPARING.is_on:
            raise
        return NodeState(record_of(system.state_after(actor, ())), fingerprint)  # An event fails with this hash seed.
    # The checkpoints of 0.7.0 and earlier have a hash of all contents.
    is_same = fingerprint == _fingerprint(state) or fingerprint == _hash_contents(state)
    return state if is_same else NodeState(record_of(state), fingerprint)


def _fingerprint(state: NodeState) -> bytes:
    """Return a hash of the object's contents that is the same in every process."""
    record = record_of(state)
    if not record.fingerprint:
        record.fingerprint = _hash_contents(
            state, sorted, ignore=record.system.runner.driver.program.ignore, opens=is_compared
        )
    return record.fingerprint


def _hash_contents(state: NodeState, arrange: Callable[[Any], object] = dict, **selection: Any) -> bytes:
    """Return a hash. The order of the paths below a set depends on addresses, unless *arrange* sorts them."""
    text = repr(arrange(record_of(state).system.read(state, partial(contents, **selection)).items()))
    return hashlib.blake2b(text.encode(errors="surrogatepass"), digest_size=16).digest()


__all__ = ["NodeState", "Record", "record_of", "restore_state"]
