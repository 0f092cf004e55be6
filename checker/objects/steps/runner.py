"""Runs the user's objects: brings a node back to a state, lets it handle one event, and saves the result."""

from __future__ import annotations

import asyncio
import gc
import inspect
import os
import tempfile
import types
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from attrs import define, frozen

from checker.errors import CannotCheckError, UsageError
from checker.model.system import ActorId, ClientCommand, Deliver, Disconnected, Event, Local, Send
from checker.objects.ground.choices import NodeEvent, Taken, without_options
from checker.objects.ground.clock import Instant
from checker.objects.memory import lifetimes
from checker.objects.memory.messages import Deliveries
from checker.objects.memory.paths import path_to
from checker.objects.memory.restoring import turn_set
from checker.objects.memory.saved_contents import PRESENT, ObjectSnapshot, SavedContents
from checker.objects.memory.snapshots import CannotSnapshot, Snapshotter
from checker.objects.memory.variables import IgnoredChanges
from checker.objects.runtimes.aio.event_loop import LOOP_TURN, VirtualLoop
from checker.objects.runtimes.aio.sockets import Datagram, Segment, Sockets
from checker.objects.runtimes.aio.stand_ins import redirect_loops
from checker.objects.steps.control import Control
from checker.objects.views.pictures import Pictures
from checker.objects.world import disk
from checker.objects.world.guard import GUARD, StepInterrupted
from checker.objects.world.network.addresses import AddressBook
from checker.objects.world.node import Node
from checker.objects.world.node_memory import NodeMemory
from checker.objects.world.randomness import FIXED
from checker.objects.world.time_jumps import TIME_JUMP, jump, note_plain_times

RESTART: Final = "restart"
POWER_FAILURE: Final = "power_failure"
START: Final = "start"  # a node sends what its object has sent while it was made
TIMER: Final = "timer"
MAX_OPAQUE_STATES: Final = 20_000
MAX_REFUSALS_COMPARED: Final = 16  # of each event: how often the state is compared after it has returned False
_LET_THROUGH: Final = (Exception, KeyboardInterrupt, SystemExit)
_MOST_YOUNG_OBJECTS: Final = 1_000
_OF_TEST_RUNNERS: Final = ("Failed", "Skipped", "Exit")  # pytest-timeout raises the first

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
    idle_kinds: tuple[str, ...] = ()  # events of the loop that are impossible, which saves a replay to find out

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


@frozen
class UserProgram:
    """The user's code and settings, as `ObjectSystem` has got them. `numbered` names the events that take a number."""

    make: Make
    on_message: OnMessage
    on_disconnect: Callable[[Any, Any], Any] | None
    events: Mapping[str, Callable[..., Any]]
    on_command: Callable[[Any, str], Any] | None
    numbered: frozenset[str]
    packages: tuple[str, ...]
    ignore: tuple[str, ...]
    files: Mapping[str, bytes | None]
    explores_random: bool
    timers_in_order: bool
    interleave: str


class _ObjectOutlived(Exception):
    """A snapshot has kept an object alive whose death the node would notice."""


class ObjectRunner:
    """Runs the objects of one system, one at a time.

    Every node has one live object, which is brought to whatever state is needed: by its snapshot, or if that is
    impossible, by making the object anew and repeating its events.
    """

    def __init__(self, actors: Iterable[ActorId], program: UserProgram) -> None:
        self._program = program
        self._on_disconnect, self._timers_in_order = program.on_disconnect, program.timers_in_order
        self._make, self._on_message, self._events = program.make, program.on_message, program.events
        self._nodes = {actor: Node(actor) for actor in actors}
        folders = [Path.cwd(), Path(tempfile.gettempdir()), Path(os.path.expanduser("~"))]  # noqa: PTH111  # never raises
        for node in self._nodes.values():
            node.interleave, node.explores_random = program.interleave, program.explores_random
            node.folder = str(folders[0])
            node.given_folders = frozenset(str(one) for folder in folders for one in (folder, *folder.parents))
        self.pictures = Pictures()
        self._order = {actor: place for place, actor in enumerate(self._nodes)}
        handlers = self._on_message, self._on_disconnect, program.on_command, *self._events.values()
        functions = [one for one in (self._make, *handlers) if one]
        self.control = self._control = Control(functions, program.packages, program.ignore, self._nodes)
        self.ignore = (*program.ignore, IgnoredChanges.NAME)
        self._snapshotter = Snapshotter(self.ignore)
        self._snapshotter.statics = self._control.finder.statics
        self._unordered = Snapshotter(self.ignore, orders_dicts=False)
        self._strong = lifetimes.StrongReferences(self.ignore)
        self._strong.statics = self._control.finder.statics
        self.uses_asyncio = self._control.uses_asyncio or any(map(inspect.iscoroutinefunction, functions))
        redirect_loops()
        self.sends_at_start = self.listens_at_start = False
        self.addresses = self._addresses = AddressBook(self._nodes)
        self._deliveries = Deliveries()
        self._changed: list[SavedContents] | None = None  # by the last step, if that is known
        self.taken: Taken = ()  # what the node chose in the last step
        self.has_finalizers = self._control.finder.has_finalizers
        self.always_replays = self.has_finalizers  # see `lifetimes.py`
        self._has_begun_anew = False  # the run that is under way
        self._first_object: list[object] = []  # of this run
        self._is_plain_run = False  # it has only objects that can be put back
        self.kinds = self._snapshotter.kinds  # the classes that snapshots have met
        self._kinds_seen = self._opaque_states = 0
        self._refusals: dict[str, int] = {}

    @property
    def hears_of_connections(self) -> bool:
        """Check whether objects are told that a connection was lost."""
        return self._on_disconnect is not None or self.uses_asyncio

    @property
    def has_read_clock(self) -> bool:
        """Check whether the code of an object has read the clock."""
        return any(node.has_read_clock for node in self._nodes.values())

    @property
    def gaps(self) -> list[str]:
        """Return what the steps so far have left out."""
        return sorted({*self._control.gaps, *(gap for node in self._nodes.values() for gap in node.gaps)})

    @property
    def is_outdated(self) -> bool:
        """Check whether functions of the user's modules have been replaced since this object was made."""
        return self._control.is_outdated

    def begin(self, actor: ActorId) -> History:
        """Return the history of a node whose object was just made."""
        if self.uses_asyncio and not self._addresses.is_complete:
            for node in self._nodes.values():
                self._controlled(node, partial(self._begin, node))
            self._addresses.is_complete = True
        node = self._nodes[actor]

        def act() -> History:
            self._begin(node)
            return History(actor, self._snapshot(node, None, None))

        history: History = self._controlled(node, act)
        return history

    def run(
        self, before: History, event: NodeEvent, turned: Iterable[set[Any]] = ()
    ) -> tuple[History, Reaction] | None:
        """Return the history after *event*, and the reaction to it. Return None if *event* is impossible.

        The sets in *turned* belong to the object, and get another order of iteration first.
        """

        def act(node: Node) -> tuple[History, Reaction] | None:
            if self._has_begun_anew or not before.snapshot.can_put_back:
                self._control.save(node)
            variables = node.memory.variables
            try:
                if self._handle(node, event) is False:
                    self._look_for_effects(node, before, event)
                    return None
            finally:
                self.taken = node.choices.taken
            snapshot = self._snapshot(node, before, event)
            if variables is not node.memory.variables and not self.is_crash(event):
                node.gaps.update(
                    filter(None, [self._control.sharing.check(node.name, variables, node.memory.variables)])
                )
            picture = self.pictures.after_step(node.memory.object, snapshot)
            if node.now != before.snapshot.now and self.uses_asyncio:
                note_plain_times(node)
            return History(before.actor, snapshot, before, event, picture, self._idle_kinds(node)), self._reaction(node)

        self.taken = ()
        if before.idle_kinds and type(event) is Local and event.kind in before.idle_kinds:
            return None
        try:
            result: tuple[History, Reaction] | None = self._continue(before, act, turned)
        except _ObjectOutlived:
            self.always_replays = True
            result = self._continue(before, act, turned)
        return result

    def _idle_kinds(self, node: Node) -> tuple[str, ...]:
        loop = node.memory.loop
        if loop is None:
            return ()
        possible = {TIMER: loop.timers, LOOP_TURN: loop.has_unfinished_work()}
        return tuple([kind for kind, work in possible.items() if not work and kind not in self._events])

    def replay(self, actor: ActorId, events: Sequence[NodeEvent], look: Callable[[Node, Reaction | None], Any]) -> Any:
        """Make the object of *actor*, let it handle *events*, and return what *look* says. No snapshot is taken.

        The reaction that *look* gets is None if the last event was impossible.
        """
        node = self._nodes[actor]

        def act() -> Any:
            self._begin(node)
            is_possible = True
            for event in events:
                node.begin_step()
                is_possible = self._handle(node, event) is not False
            self._control.save(node)
            return look(node, self._reaction(node) if is_possible else None)

        return self._controlled(node, act)

    def is_crash(self, event: NodeEvent) -> bool:
        """Check whether *event* ends the process of its node, and starts a new one."""
        bare = without_options(event)
        return type(bare) is Local and bare.kind in (RESTART, POWER_FAILURE) and bare.kind not in self._events

    def look_at(self, history: History, snapshotter: Snapshotter) -> ObjectSnapshot:
        """Return what another *snapshotter* sees after *history*."""
        snapshotter.statics = self._snapshotter.statics
        snapshot: ObjectSnapshot = self.read_node(history, lambda node: snapshotter.take(vars(node.memory), node.now))
        return snapshot

    def read_node(self, history: History, question: Callable[[Node], Any]) -> Any:
        """Return question(node), while its whole memory is as *history* left it."""

        def ask(node: Node) -> Any:
            self._control.save(node)
            return question(node)

        return self._continue(history, ask)

    def _look_for_effects(self, node: Node, before: History, event: NodeEvent) -> None:
        """Note it if one of the user's events has had an effect, although it has returned False."""
        bare = without_options(event)
        if type(bare) is not Local or bare.kind not in self._events or (self.sends_at_start and before.before is None):
            return
        count = self._refusals[bare.kind] = self._refusals.get(bare.kind, 0) + 1
        has_sent = bool(node.sends or node.replies)
        if not has_sent:
            if self.uses_asyncio or (count > MAX_REFUSALS_COMPARED and count.bit_count() > 1):
                return
            self._control.save(node)
            if (
                self._snapshotter.take(vars(node.memory), node.now).key == before.snapshot.key
                or self._snapshotter.is_opaque
            ):
                return
        node.gaps.add(
            f"the event {bare.kind} returned False after it had {'sent a message' if has_sent else 'changed its node'}"
            f", so the step was dropped as impossible: if it does happen, wrap it in a function that returns None"
        )

    def is_alike(self, one: History, other: History) -> bool:
        """Check whether two histories end in the same state, apart from the order of dicts."""
        return self.look_at(one, self._unordered).key == self.look_at(other, self._unordered).key

    def read(self, history: History, question: Callable[[Any], Any]) -> Any:
        """Return question(object), while the object is as *history* left it."""

        def ask(node: Node) -> Any:
            Instant.now = node.now
            return self._control.context.run(question, node.memory.object)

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
            node.memory.__dict__, node.now = snapshot.root, snapshot.now
        for members in turned:
            turn_set(members)

        def repeat_and_act() -> Any:
            self._has_begun_anew, self._is_plain_run = begins, not begins and not events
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
        collects = gc.isenabled()
        if collects and gc.get_count()[0] > _MOST_YOUNG_OBJECTS:
            gc.collect(0)  # each run ends with a look at all young objects, and a caller may collect seldom
        gc.disable()  # it runs finalizers, and would do so in some runs only
        first_object = self._first_object = []
        self._is_plain_run = False
        self._control.enter(node)
        present, self._changed = PRESENT.begin_step(), None
        try:
            GUARD.begin()
            try:
                return act()
            except BaseException:
                self._is_plain_run = False
                raise
            finally:
                if self.uses_asyncio:
                    self._close_tasks(node)
                PRESENT.end_step(present, None if self.uses_asyncio else self._changed)
                if GUARD.interruption is not None:
                    raise GUARD.interruption
        except StepInterrupted as interruption:
            first = interruption
        except BaseException as error:
            if isinstance(error, _LET_THROUGH) or type(error).__name__ in _OF_TEST_RUNNERS:
                raise
            raise RuntimeError(f"the step ended with {error!r}").with_traceback(error.__traceback__) from None
        finally:
            GUARD.end()
            self._control.leave()
            is_harmless = self._is_plain_run and not self.has_finalizers and not node.memory.files
            lifetimes.disarm_finalizers(None if is_harmless else first_object)
            if collects:
                gc.enable()
        raise GUARD.error_for(first)

    def _begin(self, node: Node) -> None:
        """Make a new object on a new disk. What it sends goes out with the node's first event."""
        node.reset()
        self._has_begun_anew = True
        disk.fill(node, self._program.files)
        self._control.variables.reset()
        self._control.begin_process()
        FIXED.begin_step()
        self._control.context.run(self._start, node)
        if node.sends:
            node.memory.unsent = node.sends
            self.sends_at_start = True
        node.begin_step()

    def _start(self, node: Node) -> None:
        """Start the process of a node: make its object."""
        if not self.uses_asyncio:
            node.memory.object = _expect_no_coroutine(self._make(node.name, node), "make")
            return
        node.memory.object = None
        old = node.memory.loop
        sockets = Sockets(node, self._addresses) if old is None else old.sockets.after_crash()
        loop = node.memory.loop = VirtualLoop(node, sockets)
        made = loop.run(lambda: self._make(node.name, node))
        if isinstance(made, asyncio.Task):
            if not made.done():
                raise UsageError(
                    f"make({node.name!r}, node) waits for something that comes later: let it start what runs for long "
                    f"with asyncio.create_task(...), and return the object"
                )
            made = made.result()
        node.memory.object = made
        self.listens_at_start |= bool(sockets.servers)

    def _crash(self, node: Node) -> None:
        """End the process of a node. What its tasks and finalizers do in the end has no effect."""
        memory, now, loop = node.memory, node.now, node.memory.loop
        changes = self._control.suspend()
        node.memory = NodeMemory()
        node.memory.loop = loop
        self._close_tasks(node)
        lifetimes.disarm_finalizers(self._first_object)
        memory.end_process()
        self._control.variables.reset()
        self._control.variables.write(changes)
        self._control.variables.reset(keeps_shared=True)  # the new process imports the modules again
        del changes
        node.memory, node.now = memory, now
        node.begin_step()
        self._control.begin_process()

    def _close_tasks(self, node: Node) -> None:
        loop = node.memory.loop
        if loop is not None and loop.close_tasks():
            self._control.variables.forget_reading()

    def _handle(self, node: Node, chosen: NodeEvent) -> Any:
        """Let the object handle an event. Return False if that is impossible."""
        FIXED.begin_step()
        self._control.variables.forget_reading()
        event = without_options(chosen)
        if type(event) is Local and self.is_crash(event):
            self._crash(node)
            node.choices.begin(chosen)
            if event.kind == POWER_FAILURE:
                disk.lose_power(node)
            self._control.context.run(self._start, node)
            return None
        node.choices.begin(chosen)
        if node.memory.unsent:
            node.sends += node.memory.unsent
            del node.memory.unsent
        act, run = self._action(node, event), self._control.context.run
        if self.uses_asyncio:
            return run(node.memory.loop.run, act)
        return _expect_no_coroutine(run(act), event.kind if isinstance(event, Local) else "on_message")

    def _action(self, node: Node, event: Event) -> Callable[[], Any]:
        """Return the function that lets the object handle *event*. It returns False if that is impossible."""
        thing = node.memory.object
        if isinstance(event, Deliver):
            message = self._deliveries.unpack(event.message)
            if type(message) in (Datagram, Segment):
                return partial(node.memory.loop.sockets.receive, event.source, message)
            return partial(self._deliver, thing, event.source, message)
        if isinstance(event, Disconnected):
            return partial(self._disconnect, node, event.peer)
        if isinstance(event, ClientCommand):
            return partial(self._command, thing, event.text)
        if event.kind in self._events:
            return partial(self._events[event.kind], thing, *self._arguments(event))
        if event.kind == START:
            return lambda: bool(node.sends)
        if event.kind == TIME_JUMP:
            return partial(jump, node)
        loop: VirtualLoop = node.memory.loop
        if event.kind == LOOP_TURN:
            return loop.proceed
        return partial(loop.fire, self._timers_in_order)

    def _deliver(self, thing: Any, sender: ActorId, message: Any) -> Any:
        result = self._on_message(thing, sender, message)
        return result if result is not None and asyncio.iscoroutine(result) else None

    def _command(self, thing: Any, text: str) -> Any:
        if self._program.on_command is None:
            return False
        result = self._program.on_command(thing, text)
        return result if asyncio.iscoroutine(result) else None

    def _disconnect(self, node: Node, peer: ActorId) -> Any:
        """Tell the sockets of the node and its object that the connection to *peer* was lost."""
        loop = node.memory.loop
        concerns = loop is not None and loop.sockets.lose_peer(peer)
        if self._on_disconnect is None:
            return concerns
        result = self._on_disconnect(node.memory.object, peer)
        return result if asyncio.iscoroutine(result) else None

    def _arguments(self, event: Local) -> tuple[int, ...]:
        return (event.number,) if event.kind in self._program.numbered else ()

    def _reaction(self, node: Node) -> Reaction:
        """Return what the node sent and said. Only the order of messages to the same target matters."""
        sends = node.sends
        if len(sends) > 1:
            sends.sort(key=lambda send: self._order.get(send.target, -1))
        return Reaction(tuple(sends), tuple(node.marks), tuple(node.replies), ", ".join(node.choices.texts))

    def _snapshot(self, node: Node, before: History | None, event: NodeEvent | None) -> ObjectSnapshot:
        """Return the snapshot of *node*, which has handled *event* after *before*."""
        self._control.save(node)
        snapshotter = self._snapshotter
        snapshotter.met_statics = self._control.sharing.held[node.name]
        try:
            snapshot = snapshotter.take(vars(node.memory), node.now, None if before is None else before.snapshot)
        except CannotSnapshot as error:
            path = path_to(node.memory.object, error.thing)
            raise UsageError(
                f"{path} is {error}, whose contents cannot be read: replace it while the class is checked, or name "
                f"the attribute in ignore="
            ) from None
        except RecursionError:
            raise CannotCheckError(
                f"the objects of {node.name} are nested too deeply to be saved: raise the limit with "
                f"sys.setrecursionlimit, or keep long chains in a list"
            ) from None
        self._changed = snapshotter.changed
        self._is_plain_run &= snapshot.can_put_back
        if snapshot.can_put_back and self._kinds_seen != len(self.kinds) and not self.always_replays:
            for kind in self.kinds:
                self._control.finder.add_local_class(kind)
        self._check_lifetimes(node)
        if snapshotter.is_opaque and not snapshot.can_put_back:
            self._count_opaque_state()
            snapshot.key += (() if before is None else (*before.events, event),)
        return snapshot

    def _check_lifetimes(self, node: Node) -> None:
        """Raise _ObjectOutlived if the run has to be repeated with new objects."""
        snapshotter = self._snapshotter
        if self._kinds_seen != len(snapshotter.kinds):
            self._kinds_seen = len(snapshotter.kinds)
            self.has_finalizers |= any(map(lifetimes.has_finalizer, snapshotter.kinds))
        self.has_finalizers |= snapshotter.has_weak_callbacks
        self.always_replays |= self.has_finalizers or lifetimes.has_pending_finalizers()
        if not self._has_begun_anew and (
            self.always_replays or (snapshotter.weak_targets and self._strong.loses_object(vars(node.memory)))
        ):
            self._changed = None
            raise _ObjectOutlived

    def _count_opaque_state(self) -> None:
        self._opaque_states += 1
        kind = self._snapshotter.last_opaque
        if self._opaque_states > MAX_OPAQUE_STATES and kind is not None:
            raise CannotCheckError(
                f"a node has a {kind.__module__}.{kind.__qualname__}, whose contents cannot be read, so every order "
                f"of its events is a state of its own, and these are too many: lower the bounds, or name the "
                f"attribute in ignore="
            )


def _expect_no_coroutine(result: Any, source: str) -> Any:
    """Return *result*. Raise UsageError for a coroutine, which nobody would run."""
    if isinstance(result, types.CoroutineType):
        result.close()
        raise UsageError(
            f"{source} returned a coroutine, but its code does not use asyncio: write it as an `async def` function"
        )
    return result
