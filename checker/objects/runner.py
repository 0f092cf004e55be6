"""Runs the user's objects: brings a node back to a state, lets it handle one event, and saves the result."""

from __future__ import annotations

import asyncio
import gc
import inspect
import types
from collections.abc import Callable, Hashable, Iterable, Mapping
from functools import partial
from typing import Any, Final

from attrs import define

from checker.errors import UsageError
from checker.model.system import ActorId, Deliver, Disconnected, Event, Local, Send
from checker.objects.addresses import AddressBook
from checker.objects.choices import NodeEvent, Taken, without_options
from checker.objects.clock import Instant
from checker.objects.control import Control
from checker.objects.event_loop import LOOP_TURN, VirtualLoop
from checker.objects.guard import GUARD, StepInterrupted, as_error
from checker.objects.messages import Deliveries
from checker.objects.node import Node
from checker.objects.paths import path_to
from checker.objects.pictures import Pictures
from checker.objects.restoring import turn_set
from checker.objects.saved_contents import PRESENT, ObjectSnapshot, SavedContents
from checker.objects.snapshots import CannotSnapshot, Snapshotter
from checker.objects.sockets import Datagram, Segment, Sockets
from checker.objects.time_jumps import TIME_JUMP, jump

RESTART: Final = "restart"
START: Final = "start"  # a node sends what its object has sent while it was made
TIMER: Final = "timer"

Make = Callable[[Any, Node], Any]
OnMessage = Callable[[Any, Any, Any], Any]


@define(eq=False)  # not frozen: that takes three times as long, for each step
class History:
    """One way into a state: the history before, the last event, and what the node was like then.

    `before` and `event` are None in the state in which the node begins. Nobody changes a history.
    """

    actor: ActorId
    snapshot: ObjectSnapshot
    before: History | None = None
    event: NodeEvent | None = None
    picture: Any = None  # the data of the object, if it takes long to read them later

    @property
    def events(self) -> tuple[NodeEvent, ...]:
        """Return all events, the first one first."""
        found: list[NodeEvent] = []
        history: History | None = self
        while history is not None and history.event is not None:
            found.append(history.event)
            history = history.before
        return tuple(reversed(found))


@define  # not frozen, for the same reason
class Reaction:
    """The messages, marks and replies of an object on one event. Nobody changes it."""

    sends: tuple[Send, ...]
    marks: tuple[str, ...]
    replies: tuple[Hashable, ...]
    choice: str


class ObjectRunner:
    """Runs the objects of one system, one at a time.

    Every node has one live object, which is brought to whatever state is needed: by its snapshot, or if that is
    impossible, by making the object anew and repeating its events.
    """

    def __init__(
        self,
        actors: Iterable[ActorId],
        make: Make,
        on_message: OnMessage,
        events: Mapping[str, Callable[..., Any]],
        numbered: frozenset[str],
        packages: Iterable[str],
        ignore: Iterable[str],
        on_disconnect: Callable[[Any, Any], Any] | None = None,
        explore_random: bool = False,
        timers_in_order: bool = True,
        interleaves_all: bool = False,
    ) -> None:
        self._on_disconnect, self._timers_in_order = on_disconnect, timers_in_order
        self._make, self._on_message, self._events, self._numbered = make, on_message, events, numbered
        self._nodes = {actor: Node(actor) for actor in actors}
        for node in self._nodes.values():
            node.interleaves_all = interleaves_all
        self.pictures = Pictures()
        self._order = {actor: place for place, actor in enumerate(self._nodes)}
        self._snapshotter = Snapshotter(ignore)
        self._unordered = Snapshotter(ignore, orders_dicts=False)
        self._control = Control(packages, explore_random=explore_random)
        self.uses_asyncio = self._control.uses_asyncio or any(
            inspect.iscoroutinefunction(one) for one in (make, on_message, *events.values())
        )
        self.sends_at_start = self.listens_at_start = False
        self._addresses = AddressBook(self._nodes)
        self._code = self._control.functions()
        self._deliveries = Deliveries()
        self._changed: list[SavedContents] | None = None  # by the last step, if that is known
        self.taken: Taken = ()  # what the node chose in the last step
        self.always_replays = False  # tests compare both ways to come back to a state

    @property
    def hears_of_connections(self) -> bool:
        """Check whether objects are told that a connection was lost."""
        return self._on_disconnect is not None or self.uses_asyncio

    @property
    def has_drawn_fixed_numbers(self) -> bool:
        """Check whether an object has drawn random numbers that were not explored."""
        return self._control.has_drawn_fixed_numbers

    @property
    def has_read_clock(self) -> bool:
        """Check whether the code of an object has read the clock."""
        return any(node.has_read_clock for node in self._nodes.values())

    @property
    def gaps(self) -> list[str]:
        """Return what the steps so far have left out."""
        return sorted({gap for node in self._nodes.values() for gap in node.gaps})

    @property
    def is_outdated(self) -> bool:
        """Check whether functions of the user's modules have been replaced since this object was made."""
        now = self._control.functions()
        return len(now) != len(self._code) or any(one is not other for one, other in zip(now, self._code, strict=True))

    def begin(self, actor: ActorId) -> History:
        """Return the history of a node whose object was just made."""
        if self.uses_asyncio and not self._addresses.is_complete:
            for node in self._nodes.values():
                self._controlled(node, partial(self._begin, node))
            self._addresses.is_complete = True
        node = self._nodes[actor]

        def act() -> History:
            self._begin(node)
            return History(actor, self._snapshot(node))

        history: History = self._controlled(node, act)
        return history

    def run(
        self, before: History, event: NodeEvent, turned: Iterable[set[Any]] = ()
    ) -> tuple[History, Reaction] | None:
        """Return the history after *event*, and the reaction to it. Return None if *event* is impossible.

        The sets in *turned* belong to the object, and get another order of iteration first.
        """

        def act(node: Node) -> tuple[History, Reaction] | None:
            try:
                if self._handle(node, event) is False:
                    return None
            finally:
                self.taken = node.choices.taken
            snapshot = self._snapshot(node, before.snapshot)
            picture = self.pictures.after_step(node.memory["object"], snapshot)
            return History(before.actor, snapshot, before, event, picture), self._reaction(node)

        self.taken = ()
        result: tuple[History, Reaction] | None = self._continue(before, act, turned)
        return result

    def look_at(self, history: History, snapshotter: Snapshotter) -> ObjectSnapshot:
        """Return what another *snapshotter* sees after *history*."""
        snapshot: ObjectSnapshot = self._continue(history, lambda node: snapshotter.take(node.memory, node.now))
        return snapshot

    def is_alike(self, one: History, other: History) -> bool:
        """Check whether two histories end in the same state, apart from the order of dicts."""
        return self.look_at(one, self._unordered).key == self.look_at(other, self._unordered).key

    def read(self, history: History, question: Callable[[Any], Any]) -> Any:
        """Return question(object), while the object is as *history* left it."""

        def ask(node: Node) -> Any:
            Instant.now = node.now
            return question(node.memory["object"])

        return self._continue(history, ask)

    # --- coming back to a state ---------------------------------------------------------------------------------------

    def _continue(self, history: History, act: Callable[[Node], Any], turned: Iterable[set[Any]] = ()) -> Any:
        """Return act(node), with the node as *history* left it.

        If the last snapshot cannot be put back, an earlier one is, and the events since then are repeated.
        """
        node = self._nodes[history.actor]
        events: list[NodeEvent] = []
        while self._needs_replay(history.snapshot) and history.before is not None and history.event is not None:
            events.append(history.event)
            history = history.before
        snapshot = history.snapshot
        begins = self._needs_replay(snapshot)
        if not begins:
            snapshot.put_back()
            node.memory, node.now = snapshot.root, snapshot.now
        for members in turned:
            turn_set(members)

        def repeat_and_act() -> Any:
            if begins:
                self._begin(node)
            for event in reversed(events):
                self._handle(node, event)
            if events:
                node.begin_step()
            return act(node)

        return self._controlled(node, repeat_and_act)

    def _needs_replay(self, snapshot: ObjectSnapshot) -> bool:
        return self.always_replays or not snapshot.can_put_back

    # --- the step -----------------------------------------------------------------------------------------------------

    def _controlled(self, node: Node, act: Callable[[], Any]) -> Any:
        """Return what *act* returns, with the user's modules under control."""
        collects = self.uses_asyncio and gc.isenabled()
        if collects:
            gc.disable()  # it closes forgotten streams, and would do so in some runs only
        self._control.enter(node)
        present, self._changed = PRESENT.begin_step(), None
        try:
            GUARD.begin()
            try:
                return act()
            finally:
                interruption = GUARD.interruption
                if self.uses_asyncio:
                    self._close_tasks(node)
                PRESENT.end_step(present, None if self.uses_asyncio else self._changed)
                if interruption is not None:
                    raise interruption
        except StepInterrupted as interruption:
            raise as_error(interruption) from None
        finally:
            GUARD.end()
            self._control.leave()
            if collects:
                gc.enable()

    def _begin(self, node: Node) -> None:
        """Make a new object on an empty disk. What it sends goes out with the node's first event."""
        node.reset()
        self._control.variables.reset()
        self._start(node)
        if node.sends:
            node.memory["unsent"] = node.sends
            self.sends_at_start = True
        node.begin_step()

    def _start(self, node: Node) -> None:
        """Start the process of a node: make its object."""
        if not self.uses_asyncio:
            node.memory["object"] = _expect_no_coroutine(self._make(node.name, node), "make")
            return
        node.memory["object"] = None
        old = node.memory.get("loop")
        sockets = Sockets(node, self._addresses) if old is None else old.sockets.after_crash()
        loop = node.memory["loop"] = VirtualLoop(node, sockets)
        made = loop.run(lambda: self._make(node.name, node))
        if isinstance(made, asyncio.Task):
            if not made.done():
                raise UsageError(
                    f"make({node.name!r}, node) waits for something that comes later: let it start what runs for long "
                    f"with asyncio.create_task(...), and return the object"
                )
            made = made.result()
        node.memory["object"] = made
        self.listens_at_start |= bool(sockets.servers)

    def _crash(self, node: Node) -> None:
        """End the process of a node. What its tasks do when they are closed has no effect."""
        node.memory.pop("unsent", None)
        memory, now = {**node.memory, "files": node.memory["files"].copy()}, node.now
        self._close_tasks(node)
        node.memory.clear()
        node.memory.update(memory)
        node.now = now
        node.begin_step()
        self._control.variables.reset()  # the new process imports the modules again

    def _close_tasks(self, node: Node) -> None:
        loop = node.memory.get("loop")
        if loop is not None and loop.close_tasks():
            self._control.variables.read()  # so that what the tasks have changed is reset

    def _handle(self, node: Node, chosen: NodeEvent) -> Any:
        """Let the object handle an event. Return False if that is impossible."""
        self._control.random.begin_step()
        event = without_options(chosen)
        if type(event) is Local and event.kind == RESTART and RESTART not in self._events:
            self._crash(node)
            node.choices.begin(chosen)
            self._start(node)
            return None
        node.choices.begin(chosen)
        if "unsent" in node.memory:
            node.sends += node.memory.pop("unsent")
        act = self._action(node, event)
        if self.uses_asyncio:
            return node.memory["loop"].run(act)
        return _expect_no_coroutine(act(), event.kind if isinstance(event, Local) else "on_message")

    def _action(self, node: Node, event: Event) -> Callable[[], Any]:
        """Return the function that lets the object handle *event*. It returns False if that is impossible."""
        thing = node.memory["object"]
        if isinstance(event, Deliver):
            message = self._deliveries.unpack(event.message)
            if type(message) in (Datagram, Segment):
                return partial(node.memory["loop"].sockets.receive, event.source, message)
            return partial(self._deliver, thing, event.source, message)
        if isinstance(event, Disconnected):
            return partial(self._disconnect, node, event.peer)
        if event.kind in self._events:
            return partial(self._events[event.kind], thing, *self._arguments(event))
        if event.kind == START:
            return lambda: bool(node.sends)
        if event.kind == TIME_JUMP:
            return partial(jump, node)
        loop: VirtualLoop = node.memory["loop"]
        if event.kind == LOOP_TURN:
            return loop.proceed
        return partial(loop.fire, self._timers_in_order)

    def _deliver(self, thing: Any, sender: ActorId, message: Any) -> Any:
        result = self._on_message(thing, sender, message)
        return result if result is not None and asyncio.iscoroutine(result) else None

    def _disconnect(self, node: Node, peer: ActorId) -> Any:
        """Tell the sockets of the node and its object that the connection to *peer* was lost."""
        loop = node.memory.get("loop")
        concerns = loop is not None and loop.sockets.lose_peer(peer)
        if self._on_disconnect is None:
            return concerns
        result = self._on_disconnect(node.memory["object"], peer)
        return result if asyncio.iscoroutine(result) else None

    def _arguments(self, event: Local) -> tuple[int, ...]:
        return (event.number,) if event.kind in self._numbered else ()

    def _reaction(self, node: Node) -> Reaction:
        """Return what the node sent and said. Only the order of messages to the same target matters."""
        sends = node.sends
        if len(sends) > 1:
            sends.sort(key=lambda send: self._order.get(send.target, -1))
        return Reaction(tuple(sends), tuple(node.marks), tuple(node.replies), ", ".join(node.choices.texts))

    def _snapshot(self, node: Node, before: ObjectSnapshot | None = None) -> ObjectSnapshot:
        node.memory["variables"] = self._control.variables.read(node.memory.get("variables"))
        try:
            snapshot = self._snapshotter.take(node.memory, node.now, before)
            self._changed = self._snapshotter.changed
            return snapshot
        except CannotSnapshot as error:
            path = path_to(node.memory["object"], error.thing)
            raise UsageError(
                f"{path} is {error}, whose contents cannot be read: replace it while the class is checked, or name "
                f"the attribute in ignore="
            ) from None


def _expect_no_coroutine(result: Any, source: str) -> Any:
    """Return *result*. Raise UsageError for a coroutine, which nobody would run."""
    if isinstance(result, types.CoroutineType):
        result.close()
        raise UsageError(
            f"{source} returned a coroutine, but no module under control imports asyncio: name the module of the class "
            f"in control="
        )
    return result
