"""A cluster of any Raft: it has clients, and timers on the logical clock.

Replies to clients leave at once. If the server has reached a pause point, they wait in its outbox. Only the scheduler
moves the clock.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, ClassVar, Final

from attrs import evolve

from checker.model.properties import Monitor, Property
from checker.model.system import Local, State, Step
from checker.raft.operations.control import RaftControl
from checker.raft.view import ServerView
from raftframe import Command, Entry, Log
from raftframe import effects as fx
from raftframe import events as ev
from raftframe.effects import Timer
from scenarios.raft.clients import RETRY_MS, Clients, Operation
from scenarios.raft.clock import RaftClock
from scenarios.raft.setup import RaftSetup
from scenarios.raft.words import AGAIN
from scenarios.runner.cluster.controlled import Cluster, Link, ObservedViolation, Scheduled
from scenarios.runner.cluster.messages import Envelope, Matcher
from scenarios.runner.cluster.trace_recorder import ReplayableEvent, StepCause, Wording, name_of
from scenarios.runner.cluster.values import Plain
from scenarios.runner.cluster_state import ClusterState

LINEARIZABLE: Final = "linearizable"
RESEND: Final = "resend"
MOST_REDIRECTS: Final = 20
TIMER_VERBS: Final = {Timer.ELECTION: "timeout", Timer.HEARTBEAT: "heartbeat", Timer.LEASE: "expire"}
"""The verb that fires each timer."""


class RaftCluster(Cluster, ABC):
    """The servers of Raft, with their clients and timers."""

    setup: RaftSetup
    clock: RaftClock
    control: RaftControl
    commit_monitor: ClassVar[Monitor]  # it remembers the committed entries, which a snapshot hides
    is_generic = False
    late_properties: ClassVar[tuple[str, ...]] = (LINEARIZABLE,)
    unanswered: ClassVar[str] = "still pending"  # said of an operation without an outcome

    def __init__(
        self,
        setup: RaftSetup,
        clock: RaftClock | None = None,
        *,
        title: str = "",
        properties: Iterable[Property] | None = None,
    ) -> None:
        super().__init__(setup, clock or RaftClock(setup.seed), title=title, properties=properties)
        self.clients = Clients()
        self.replies: dict[str, list[fx.Reply]] = {}
        self._requests_in_progress: list[int] = []  # a redirect may cancel them
        self.entries: dict[str, tuple[int, Entry]] = {}  # the index and the entry of appended operations
        self._resent: set[int] = set()  # the numbers of the copies that `resend` has made
        self.busy_in_step: int | None = None  # a leader with an open entry has refused a command

    @abstractmethod
    def _fire(self, name: str, timer: Timer) -> None:
        """Let *name* take the step for *timer*."""

    @abstractmethod
    def _submit(self, name: str, operation: Operation, cause: StepCause) -> bool:
        """Let *name* take the step for a client's *operation*. Return False if it has only redirected the client."""

    @abstractmethod
    def order(self, name: str, event: ev.Event, text: str) -> object:
        """Give the running *name* the operator's order that the line *text* has."""

    @abstractmethod
    def change_members(self, name: str, event: ev.Event, text: str, expected: str | None) -> tuple[str, str]:
        """Order a membership change. Return the server that has answered, and the outcome so far."""

    @abstractmethod
    def watch_change(self, name: str) -> Callable[[], bool]:
        """Return a test for the commit of the membership change that *name* has just begun."""

    @abstractmethod
    def stop(self, name: str) -> None:
        """Stop *name* gracefully: it sends its outbox first, and loses no write."""

    @abstractmethod
    def is_read(self, operation: Hashable) -> bool:
        """Check whether *operation* bypasses the log."""

    @abstractmethod
    def accepts(self, name: str, *, is_read: bool = False) -> bool:
        """Check whether *name* would take a client's command or read."""

    @abstractmethod
    def appends_commands(self, name: str) -> bool:
        """Check whether *name* would append a command. Unlike a client, this asks a server of any role."""

    @abstractmethod
    def index_in(self, log: Log, operation: str, history: Any = None) -> int | None:
        """Return the index of *operation* in *log*, or in its snapshot, or None.

        *history* is the state of `commit_monitor` in a search.
        """

    def has_executed(self, state: ClusterState, name: str, operation: str) -> bool | None:
        """Check whether *operation* has taken effect at *name*. Return None if its index tells that."""
        return None

    def application_state(self, state: ClusterState, name: str) -> Plain:
        """Return the state of the application at *name*, which is up."""
        return state.read(name, "state")

    def _carry_out(self, name: str, before: State, step: Step) -> list[fx.Reply]:
        """Start and stop the timers of *name* after *step*, and return its replies to clients."""
        return []

    def _is_applied_once(self, command: Command) -> bool:
        """Return whether *command* must get the same answer each time that its client repeats it."""
        return False

    # Reading the cluster

    def read(self, name: str, field: str) -> Plain:
        """Return *field* of the server *name*."""
        return self.setup.field(name, self.servers[name], field)

    def view(self, name: str) -> ServerView:
        """Return the fields of *name*."""
        view: ServerView = self.servers[name].view
        return view

    def leads(self, name: str) -> bool:
        """Return whether *name* is up and has the role of a leader."""
        return self.is_up(name) and self.read(name, "role") == "leader"

    @property
    def named_values(self) -> Mapping[str, Plain]:
        return self.clients.commands

    @property
    def own_fields(self) -> Mapping[str, Mapping[str, Plain]]:
        return {"timeout": {name: self.clock.duration(name, Timer.ELECTION) for name in self.names}}

    def started_operations(self) -> list[str]:
        """Return the names of the operations that a server has taken, and not refused so far."""
        return [name for name, operation in self.clients.operations.items() if operation.is_started]

    def late_violation(self, name: str) -> ObservedViolation | None:
        """Return why the clients' history is not linearizable, or None. Raise Undecided at the limit of the check."""
        app = self.setup.application
        if app is None or (problem := self.clients.problem(app, self._is_applied_once)) is None:
            return None
        return ObservedViolation(name, problem, self.clients.step_of_contradiction(app, self._is_applied_once))

    # The scheduler

    def next_own_event(self) -> Scheduled | None:
        """Return the next timeout, or the next retry of a client."""
        due = self.clock.next()
        timeout: Scheduled | None = due and (max(due[0], self.clock.now), partial(self.fire, due[1], due[2]))
        return min(filter(None, (timeout, self.next_retry())), key=lambda choice: choice[0], default=None)

    def is_deliverable(self, envelope: Envelope) -> bool:
        """Check whether timers wait for *envelope*. They do not wait for a `delay`."""
        return envelope.due <= self.clock.now + self.clock.latency_ms[1] and self.may_move(envelope)

    def scheduler_state(self) -> object:
        return None  # election timeouts are random

    def on_server_clocks(self, duration_ms: int, *, is_limit: bool) -> AbstractContextManager[None]:
        """Return a context in which timers fire only when they are due. A duration that *is_limit* may end early."""
        return nullcontext()

    def next_retry(self) -> Scheduled | None:
        """Return the next retry by a client that found no leader, or None if there is none."""
        retrying = [each for each in self.clients.pending() if each.retry_at is not None]
        running = [name for name in self.names if self.is_running(name)]
        if not retrying or not running:
            return None
        operation = min(retrying, key=lambda each: each.retry_at or 0)
        reachable = [name for name in running if (operation.client, name) not in self.cut] or running
        target = reachable[operation.attempts % len(reachable)]
        return max(operation.retry_at or 0, self.clock.now), partial(self.ask, operation, target)

    def _is_down_after(self, name: str, step: Step) -> bool:
        return self.setup.is_down(name, step.state)

    def has_output(self, name: str) -> bool:
        return bool(self.replies.get(name))

    # Actions: timers and clients

    def fire(self, name: str, timer: Timer) -> None:
        """Fire *timer* of the running *name*."""
        point = self.pauses.at_timer(name, timer)
        if point is not None:
            self.clock.start(name, timer, 0)
            self.pause(name, point.text)
            return
        self.clock.expire(name, timer)
        self.recorder.act(TIMER_VERBS[timer], name)
        self._fire(name, timer)

    def ask(self, operation: Operation, name: str) -> None:
        """Send the client's command in *operation* to the running *name*."""
        operation.server, operation.retry_at = name, None
        operation.attempts += 1
        if (operation.client, name) in self.cut:
            self.clients.lose(operation)
            return
        cause = StepCause(
            Local("command", operation.serial - 1), f"client {operation.client} {operation.text} to {name}"
        )
        place = len(self.run.moves)
        words = self._words_when_repeated(operation)
        label = self._name_in_replay(operation, words)
        self.record_request(request_event(operation.client, words, name, operation.serial, label))
        self._requests_in_progress.append(place)
        try:
            has_effect = self._submit(name, operation, cause)
        finally:
            self._requests_in_progress.pop()
        operation.has_reached_server |= has_effect or operation.returned is not None
        if not has_effect:
            self.run.set_wording(place, None)  # a redirect changes nothing, so a replay can leave it out

    def record_request(self, request: ReplayableEvent) -> None:
        """Add the move in which a client sends *request*."""
        self.recorder.act(
            "client", str(request.server), text=request.text, payload=request.payload, serial=request.serial
        )

    def _name_in_replay(self, operation: Operation, words: str) -> str | None:
        """Return the scenario's name for a new command. A condition may refer to it, and a `read` returns it."""
        first = self.clients.tries_of(operation)[0]
        return None if words.startswith(AGAIN) or "#" in first.name else first.name

    def _words_when_repeated(self, operation: Operation) -> str:
        """Return the words for *operation* in a replay of the events so far.

        A command whose first attempt never arrived is new in the replay. A repeated command is `again`.
        """
        client, serial = operation.client, operation.serial
        if operation.attempts == 1 and not operation.text.startswith(AGAIN):
            return operation.text
        serials = dict.fromkeys(
            wording.serial
            for index, move in enumerate(self.run.moves)
            if (wording := move.wording) is not None
            and wording.verb == "client"
            and wording.payload[0] == client
            and index not in self._requests_in_progress
        )
        if serial in serials:
            return f"{AGAIN}{[*serials].index(serial) + 1}"
        return self.clients.tries_of(operation)[0].text

    def flush(self, name: str) -> bool:
        """Send the outbox of the running *name*, up to a pause point. Return whether anything moved."""
        moved = super().flush(name)
        replies = self.replies.pop(name, []) if self.is_running(name) else []
        self._deliver_replies(name, replies)
        return moved or bool(replies)

    def ever_sent(self, matcher: Matcher) -> list[Envelope]:
        """Return the last copy of each distinct match, in the order of their first copies, or only the `nth`."""
        sent = {(one.source, one.target, one.message): one for one in self.messages.everything if matcher.matches(one)}
        return [*sent.values()][slice(None) if matcher.nth is None else slice(matcher.nth - 1, matcher.nth)]

    def is_misdirected(self, name: str) -> bool:
        """Check whether requests reach *name* although it does not lead. A scenario has to ask for that."""
        return "any_role" in self.setup.needs and self.is_running(name) and not self.leads(name)

    def resend(self, envelope: Envelope, choice: str | None = None) -> None:
        """Deliver *envelope*, or a copy of it if it was handled or lost."""
        if not envelope.live:
            same = (envelope.source, envelope.target, envelope.message)
            envelope = next(
                one for one in reversed(self.messages.everything) if (one.source, one.target, one.message) == same
            )
            if envelope.live:  # it was sent anew, and a line `resend` would use it up
                self.duplicate(envelope)
            else:
                envelope = self._copy(envelope)
                self._resent.add(envelope.number)
        self.deliver(envelope, choice=choice)

    def _wording_of(self, verb: str, envelope: Envelope) -> Wording | None:
        """Call the delivery of a resent copy `resend`: in a replay, the copy exists only from that moment."""
        if envelope.number not in self._resent:
            return super()._wording_of(verb, envelope)
        if verb != "deliver":
            return None
        name = name_of(self.setup, envelope, [envelope])
        rivals = [sent.message for sent in self.ever_sent(name.matcher(self.setup))]
        name = evolve(name, nth=rivals.index(envelope.message) + 1 if len(rivals) > 1 else None)
        return Wording(RESEND, message=name, names_plain=self._has_several(envelope.target, self.event_of(envelope)))

    def change_links(self, cut: Collection[Link], text: str) -> None:
        self.control.set_cut(self.index_links(cut))
        super().change_links(cut, text)

    # Steps

    def _after_step(self, name: str, before: State, step: Step, fresh: Collection[Envelope]) -> None:
        self._forward(name, fresh, self._carry_out(name, before, step))

    def _forward(self, name: str, fresh: Collection[Envelope], replies: list[fx.Reply]) -> None:
        self._forward_output(name, fresh)
        if self.is_running(name):
            self._deliver_replies(name, replies)
        elif self.is_up(name):
            self.replies.setdefault(name, []).extend(replies)

    def _deliver_replies(self, name: str, replies: Iterable[fx.Reply]) -> None:
        """Hand *replies* to their clients, which follow redirects."""
        for reply in replies:
            if (name, reply.client) in self.cut:
                for operation in self.clients.tries_of(reply):
                    if operation.outcome == "pending":
                        self.clients.lose(operation)
                continue
            for operation, leader in self.clients.receive(reply, name, self.step_count):
                if leader is not None:
                    self._follow(operation, leader)

    def _follow(self, operation: Operation, leader: str) -> None:
        if self.is_running(leader) and leader in self.servers and operation.attempts < MOST_REDIRECTS:
            self.ask(operation, leader)
            return
        operation.server, operation.attempts = None, operation.attempts % MOST_REDIRECTS
        operation.retry_at = self.clock.now + RETRY_MS

    def _take_down(self, name: str, how: str) -> tuple[Envelope, ...]:
        self.replies.pop(name, None)
        self.clients.lose_all_at(name)
        return super()._take_down(name, how)


def request_event(client: str, words: str, name: str, serial: int, label: str | None = None) -> ReplayableEvent:
    """Return the event that *client* sends a command to *name*. *words* are the command as a line writes it."""
    text = f"client {client} {words} to {name}" + (f" as {label}" if label else "")
    return ReplayableEvent("client", name, text=text, payload=(client, words, label), serial=serial)
