"""Checks that the history of a system's clients is linearizable (Herlihy and Wing 1990).

    def history(actor, event, outputs):
        match event:
            case Local("read", number):
                yield Call("reader", "read", number)
        for number, value in outputs:
            yield Return("reader", value, number)

    report = check(system, properties=[linearizable(history, specification=Register)], ...)

Each call must seem to take effect at one moment between its call and its return. A *sequential specification*, such as
the class `Register`, says what it returns if it is alone.

The monitor does not keep the history. It keeps the possible orders of the calls so far: each is a state of the
specification, with the calls that have taken effect and not returned. An order is left out if another one leads to it,
because further calls may take effect at any later moment. So two histories that allow the same future have the same
state.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Hashable, Iterable, Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, Literal, Protocol, TypeAlias

from attrs import evolve, field, frozen

from checker.errors import USER_ERRORS, CheckerError, UsageError, did_you_mean
from checker.model.describing.debugging import DEBUGGING
from checker.model.describing.description import show
from checker.model.properties import Monitor, MonitorMove
from checker.model.step_runner import describe_error
from checker.model.support.own_code import top_level
from checker.model.system import ActorId, Deliver, Event, Local, State, Step
from raftframe.values import copy_of, key_of, text_of

if TYPE_CHECKING:
    from checker.objects import Node

Memory: TypeAlias = Literal["nothing", "calls", "results"]

MAX_LINES: Final = 20  # of a history in a reason
_RESTARTS: Final = ("restart", "power_failure")


# --- histories --------------------------------------------------------------------------------------------------------


@frozen
class Call:
    """A client calls *operation*. It may never return; then it may have taken effect or not.

    A client that does not wait for the result of one call before the next gives each a *number*. If it calls twice with
    the same number before there is a result, the second call is a retry and no further operation.
    """

    client: Hashable
    operation: object = field(eq=key_of)
    number: int | None = None


@frozen
class Return:
    """A client gets the *result* of its call. It ignores all further results of the same call."""

    client: Hashable
    result: object = field(eq=key_of)
    number: int | None = None


@frozen
class NoEffect:
    """A client learns that its call had no effect and never will. If it has tried several times, each needs its own."""

    client: Hashable
    number: int | None = None


@frozen
class ClientRestart:
    """An actor has crashed or restarted. If it is a client with an open call, it may have forgotten that."""

    client: Hashable
    number: None = None


HistoryEvent: TypeAlias = Call | Return | NoEffect | ClientRestart
HistoryReader: TypeAlias = Callable[[ActorId, Any, tuple[Any, ...]], Iterable[HistoryEvent] | None]


def linearizable(history: HistoryReader, *, specification: object) -> Monitor:
    """Return a property that checks the calls of clients for linearizability against *specification*.

    history(actor, event, outputs) yields what the clients see of one step: each `Call`, `Return` and `NoEffect`.
    *specification* is a class whose methods are the operations: `Call("ann", ("put", "x", 1))` is `put("x", 1)` on an
    object of it, and `Call("ann", "size")` is `size()`. It may also be an application that runs on raftframe's servers
    (`initial_state`, `apply`). If an operation raises, it cannot take effect at that moment.
    """
    monitor = HistoryMonitor(as_specification(specification), memory="calls")

    def observe(actor: ActorId, _before: State, event: Event, step: Step) -> tuple[HistoryEvent, ...] | None:
        has_restarted = step.disconnects or (type(event) is Local and event.kind in _RESTARTS)
        return (
            *[ClientRestart(actor)] * has_restarted,
            *map(_thawed, history(actor, event, step.outputs) or ()),
        ) or None

    return monitor.as_property(observe)


def _why_vacuous(observations: Iterable[tuple[HistoryEvent, ...]]) -> str | None:
    """Return what the histories of a search lack, if any system could have them."""
    kinds = {type(event) for events in observations for event in events}
    if Call not in kinds:
        return "no history has a call"
    return None if Return in kinds else "no call has returned a result"


def _thawed(event: object) -> HistoryEvent:
    """Return *event* with ordinary lists and dicts, if it has frozen ones of an `ObjectSystem`."""
    from checker.objects.ground.values import thaw  # loads all that runs mutable objects, which Raft does not need

    match event:
        case Call(client, operation, number):
            return Call(client, thaw(operation), number)
        case Return(client, result, number):
            return Return(client, thaw(result), number)
        case NoEffect():
            return event
    raise UsageError(f"the history has {show(event)}; yield Call(client, operation) and Return(client, result)")


# --- sequential specifications ----------------------------------------------------------------------------------------


class Specification(Protocol):
    """The effect of operations that happen one after the other."""

    def initial_state(self) -> Hashable:
        """Return the state before the first operation."""

    def apply(self, state: Any, operation: Any) -> tuple[Hashable, object]:
        """Return the state after *operation*, and its result."""

    def describe(self, operation: Any) -> str:
        """Return the operation as text."""


@frozen
class ApplicationState:
    """Any data that an application keeps, compared by content."""

    data: object = field(eq=key_of)


@frozen
class ApplicationSpecification:
    """An application with the methods `initial_state` and `apply` of raftframe's `AppAPI`."""

    application: Any

    def initial_state(self) -> ApplicationState:
        """Return the application's initial state."""
        return ApplicationState(self.application.initial_state())

    def apply(self, state: ApplicationState, operation: Any) -> tuple[ApplicationState, object]:
        """Return the next state and the answer."""
        with DEBUGGING.quietly():
            applied = self.application.apply(copy_of(state.data), copy_of(operation))
        return ApplicationState(applied.state), applied.answer

    def describe(self, operation: Any) -> str:
        """Return the operation's own text."""
        return text_of(operation)


class ClassSpecification:
    """A class whose methods are the operations. An operation is the name of a method, or a tuple with its arguments.

    The class may be any that an `ObjectSystem` can run, with locks, clocks and global variables. It is the only node of
    one.
    """

    def __init__(self, make: Callable[[], Any]) -> None:
        from checker.objects import ObjectSystem  # Raft does not need it

        self._make = make
        self._system = ObjectSystem(("object",), make=self._begin, on_message=self._call, control=_own_module(make))

    def initial_state(self) -> Hashable:
        """Return the state of a new object."""
        return self._system.initial("object")

    def apply(self, state: Any, operation: Any) -> tuple[Hashable, object]:
        """Call the method. Raise UsageError if there is none of this name."""
        from checker.objects.memory.messages import pack, unpack

        step = self._system.step("object", state, Deliver("client", pack(operation)))
        assert isinstance(step, Step)
        return step.state, unpack(step.outputs[0])

    def describe(self, operation: Any) -> str:
        """Return the call as Python writes it: `put('x', 1)`."""
        name, *arguments = operation if isinstance(operation, tuple) else (operation,)
        return f"{name}({', '.join(map(_text, arguments))})"

    def _begin(self, _name: str, node: Node) -> Any:
        self._node = node
        return self._make()

    def _call(self, thing: Any, _client: str, operation: Any) -> None:
        name, *arguments = operation if isinstance(operation, tuple) else (operation,)
        method = getattr(thing, name, None) if isinstance(name, str) else None
        if not callable(method):
            known = [one for one in dir(thing) if not one.startswith("_") and callable(getattr(thing, one))]
            raise UsageError(
                f"{type(thing).__name__} has no method for the operation {show(operation)}; "
                f"{did_you_mean(str(name), known)}"
            )
        try:
            self._node.reply(method(*arguments))
        except TypeError:
            _refuse_wrong_arguments(method, type(thing).__name__, operation)
            raise


def _refuse_wrong_arguments(method: Callable[..., Any], owner: str, operation: Any) -> None:
    """Raise UsageError if *method* does not take the arguments of *operation*."""
    try:
        signature = inspect.signature(method)
    except ValueError:  # a method of a class in C has none
        return
    try:
        signature.bind(*operation[1:] if isinstance(operation, tuple) else ())
    except TypeError as error:
        raise UsageError(f"{owner}.{method.__name__}{signature} cannot run {show(operation)}: {error}") from error


def _own_module(make: Any) -> list[str]:
    """Return the module of a user's class, but none of Python's own."""
    module = str(getattr(make, "__module__", "builtins"))
    return [] if top_level(module) in sys.stdlib_module_names - {"__main__"} else [module]


def as_specification(given: Any) -> Specification:
    """Return the sequential specification that a user gave as a class, or as an application."""
    if hasattr(given, "initial_state") and hasattr(given, "apply"):
        return ApplicationSpecification(given() if isinstance(given, type) else given)
    if not callable(given):
        raise UsageError(
            f"specification is {show(given)}; write a class whose methods are the operations, or an application with "
            f"initial_state() and apply(state, operation)"
        )
    return ClassSpecification(given)


# --- the monitor ------------------------------------------------------------------------------------------------------


@frozen
class PossibleOrder:
    """A possible order of the calls: the specification's state after it, and the results that are still to return."""

    state: Hashable
    results: frozenset[Return] = frozenset()


@frozen
class OpenCall(Call):
    """A call without a result, and how often the client has tried it. `may_be_forgotten`: it has restarted since."""

    attempts: int = 1
    may_be_forgotten: bool = False


@frozen
class PossibleOrders:
    """All that the future of a history depends on.

    `orders` are the possible orders from which all others follow, if further open calls take effect. `returned` has the
    calls that have returned, as far as the monitor remembers them.
    """

    orders: frozenset[PossibleOrder]
    open_calls: frozenset[OpenCall] = frozenset()
    returned: frozenset[Return] = frozenset()


NOTHING_CALLED: Final = PossibleOrders(frozenset())
"""The initial state. The specification is not run for it, because the user's module may not be complete yet."""


@frozen
class HistoryMonitor:
    """The transitions of the monitor. `memory` says what it keeps of a call that has returned:

    * nothing: any further result of it is ignored;
    * calls: the same, and a result without any call is a violation;
    * results: if the client calls again, that is the same operation, and must return the same result.
    """

    specification: Specification
    memory: Memory = "nothing"

    def as_property(self, observe: Callable[[ActorId, State, Event, Step], tuple[HistoryEvent, ...] | None]) -> Monitor:
        """Return the property that what *observe* sees is linearizable."""
        return Monitor("linearizable", NOTHING_CALLED, observe, self.advance, self.describe, _why_vacuous)

    def advance(self, known: PossibleOrders, events: Iterable[HistoryEvent]) -> MonitorMove:
        """Return the possible orders after *events*, or a violation if there are none."""
        if known == NOTHING_CALLED:
            events = list(events)
            if events and all(isinstance(event, ClientRestart) for event in events):
                return MonitorMove(known)
            known = PossibleOrders(frozenset([PossibleOrder(self.specification.initial_state())]))
        for event in events:
            after = self._after(known, event)
            if isinstance(after, str):
                return MonitorMove(known, after)
            known = after
        return MonitorMove(known)

    def _after(self, known: PossibleOrders, event: HistoryEvent) -> PossibleOrders | str:
        """Return the possible orders after *event*, or the reason why there are none."""
        call = _find(known.open_calls, event)
        if isinstance(event, Call):
            return self._after_call(known, event, call)
        if isinstance(event, ClientRestart):
            if call is None:
                return known
            return evolve(known, open_calls=known.open_calls - {call} | {evolve(call, may_be_forgotten=True)})
        if call is None:
            return self._after_repeated(known, event)
        if isinstance(event, NoEffect):
            return self._after_no_effect(known, event, call)
        return self._after_return(known, event, call)

    def _after_call(self, known: PossibleOrders, event: Call, earlier: OpenCall | None) -> PossibleOrders | str:
        if earlier is None:
            if self.memory == "results" and _find(known.returned, event) is not None:
                return known  # a retry
            opened = OpenCall(event.client, event.operation, event.number)
            return evolve(known, open_calls=known.open_calls | {opened})
        if earlier.may_be_forgotten:
            return self._after_call(_abandoned(known, earlier), event, None)
        if event.number is None or key_of(event.operation) != key_of(earlier.operation):
            return (
                f"{_client(event)} calls {self.specification.describe(event.operation)} before "
                f"{self._named(earlier)} has returned: give each call a number of its own"
            )
        again = evolve(earlier, attempts=earlier.attempts + 1)
        return evolve(known, open_calls=known.open_calls - {earlier} | {again})

    def _after_return(self, known: PossibleOrders, event: Return, call: OpenCall) -> PossibleOrders | str:
        extended = self._extended(known)
        orders = {evolve(order, results=order.results - {event}) for order in extended if event in order.results}
        if not orders:
            expected = self._expected(extended, call)
            return f"{self._named(call)} returned {_text(event.result)}; in every order of the calls, it {expected}"
        still_open = known.open_calls - {call}
        following = {after for order in orders for after in self._next(order, still_open)}
        return PossibleOrders(frozenset(orders - following), still_open, known.returned | self._remembered(event))

    def _after_no_effect(self, known: PossibleOrders, event: NoEffect, call: OpenCall) -> PossibleOrders | str:
        still_open = known.open_calls - {call}
        if call.attempts > 1:  # another attempt may still have an effect
            return evolve(known, open_calls=still_open | {evolve(call, attempts=call.attempts - 1)})
        orders = frozenset([order for order in known.orders if _find(order.results, call) is None])
        if not orders:
            return f"{self._named(call)} was reported to have no effect; in every order of the calls, it has one"
        return PossibleOrders(orders, still_open, known.returned | self._remembered(event))

    def _after_repeated(self, known: PossibleOrders, event: Return | NoEffect) -> PossibleOrders | str:
        """Return the same orders after a result of a call that is not open, unless the result is wrong."""
        first = _find(known.returned, event)
        if self.memory == "calls" and first is None:
            return f"{_client(event)} got a result without a call: use the same client and number for both"
        if self.memory == "results" and first is not None and isinstance(event, Return) and first != event:
            return f"{_client(event)} called twice, and got {_text(first.result)} and then {_text(event.result)}"
        return known

    def _remembered(self, event: Return | NoEffect) -> frozenset[Return]:
        """Return what the monitor keeps of a call that *event* has ended."""
        if self.memory == "calls":
            return frozenset([Return(event.client, None, event.number)])
        return frozenset([event] if self.memory == "results" and isinstance(event, Return) else [])

    # --- orders -------------------------------------------------------------------------------------------------------

    def _extended(self, known: PossibleOrders) -> frozenset[PossibleOrder]:
        """Return all possible orders: the known ones, and those that follow if further open calls take effect."""
        found = set(known.orders)
        waiting = [*known.orders]
        while waiting:
            new = set(self._next(waiting.pop(), known.open_calls)) - found
            found |= new
            waiting += new
        return frozenset(found)

    def _next(self, order: PossibleOrder, open_calls: Iterable[Call]) -> Iterator[PossibleOrder]:
        """Yield the orders in which one more of *open_calls* has taken effect."""
        for call in open_calls:
            if _find(order.results, call) is None:
                after = self._apply(order, call)
                if isinstance(after, PossibleOrder):
                    yield after

    def _apply(self, order: PossibleOrder, call: Call) -> PossibleOrder | str:
        """Return *order* with *call* at its end, or the error if the call is impossible there."""
        try:
            state, result = self.specification.apply(order.state, call.operation)
        except CheckerError:
            raise
        except USER_ERRORS as error:
            return describe_error(error)
        return PossibleOrder(state, order.results | {Return(call.client, result, call.number)})

    # --- texts --------------------------------------------------------------------------------------------------------

    def describe(self, observations: Iterable[tuple[HistoryEvent, ...]]) -> str:
        """Return the history as text, with a line for each event. A call that returns at once has one line."""
        lines: list[str] = []
        calls: dict[tuple[Hashable, int | None], Call] = {}
        last: HistoryEvent | None = None
        for event in chain.from_iterable(observations):
            name = event.client, event.number
            if isinstance(event, ClientRestart):
                lines += [f"{_client(event)} restarts"] * (name in calls)
                continue
            if isinstance(event, Call):
                calls[name] = event
                lines.append(f"{_client(event)} calls {self.specification.describe(event.operation)}")
            else:
                news = f"gets {_text(event.result)}" if isinstance(event, Return) else "learns that it has no effect"
                if name in calls and last is calls[name]:
                    lines[-1] += f" and {news}"
                else:
                    what = f" for {self.specification.describe(calls[name].operation)}" if name in calls else ""
                    lines.append(f"{_client(event)} {news}{what}")
            last = event
        return ";\n".join((["..."] if len(lines) > MAX_LINES else []) + lines[-MAX_LINES:])

    def _expected(self, orders: Iterable[PossibleOrder], call: Call) -> str:
        """Return what *call* may return, or the errors if it is impossible in all *orders*."""
        results = [found for order in orders if (found := _find(order.results, call)) is not None]
        if results:
            return f"returns {_alternatives(_text(found.result) for found in results)}"
        errors = (self._apply(order, call) for order in orders)
        return f"raises {_alternatives(error for error in errors if isinstance(error, str))}"

    def _named(self, call: Call) -> str:
        return f"{_client(call)}'s {self.specification.describe(call.operation)}"


def _abandoned(known: PossibleOrders, call: OpenCall) -> PossibleOrders:
    """Return *known* after the client has given up on *call*. It stays open, under a number that no result has."""
    number = min([0, *(other.number or 0 for other in known.open_calls if other.client == call.client)]) - 1

    def renumbered(events: frozenset[Any]) -> frozenset[Any]:
        return frozenset([evolve(one, number=number) if _find([one], call) else one for one in events])

    orders = frozenset([evolve(order, results=renumbered(order.results)) for order in known.orders])
    return evolve(known, orders=orders, open_calls=renumbered(known.open_calls))


def _find(events: Iterable[Any], wanted: HistoryEvent) -> Any:
    """Return the one of *events* that belongs to the same call as *wanted*, or None."""
    return next((one for one in events if one.client == wanted.client and one.number == wanted.number), None)


def _client(event: HistoryEvent) -> str:
    return text_of(event.client) if event.number is None else f"{text_of(event.client)}#{event.number}"


def _text(value: object) -> str:
    return repr(value) if isinstance(value, str) else text_of(value)


def _alternatives(texts: Iterable[str]) -> str:
    return " or ".join(sorted(set(texts)))
