"""The clients of a run, their operations, and the answers that they received.

An operation is *pending* until an answer leaves a server, or until the connection to the server is lost. Then its
outcome is *unknown*, and the client does not retry by itself. Clients follow redirects unless the scenario forbids it.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterator, Sequence
from operator import attrgetter

from attrs import define, evolve, field, frozen

from checker.history import Call, HistoryEvent, PossibleOrders, Return
from checker.linearizability.calls import ClientCall
from checker.linearizability.models import SequentialModel
from checker.linearizability.short import last_return_reached
from checker.model.describing.debugging import DEBUGGING
from checker.raft.builtin.client_history import orders_after
from raftframe import Command
from raftframe import effects as fx
from raftframe.api import AppAPI
from raftframe.checked_app import ApplicationError
from raftframe.values import copy_of, key_of
from scenarios.raft.words import AGAIN
from scenarios.runner.errors import ActionError, Undecided

RETRY_MS = 20
"""The time that a client without a known leader waits before it asks the next server."""
MOST_TRIES = 300_000
"""The limit on the steps of the application in one turn of the search for an order."""
_VISITED_PER_TRY = 4  # pairs of completed calls and state, which cost less than a step of the application
_MOST_SHOWN = 12  # returns before the one that nothing explains


@define(eq=False)
class Operation:
    """One operation of one client. `outcome` is pending, ok, refused, failed, redirected or unknown.

    `text` is the command as a line writes it. `answer_text` is the application's answer as text, without the word for
    the outcome.
    """

    name: str
    client: str
    serial: int
    operation: Hashable
    text: str
    follow: bool
    called: int
    server: str | None = None
    outcome: str = "pending"
    answer_text: str = ""
    answer: object = None
    returned: int | None = None
    attempts: int = 0
    has_reached_server: bool = False
    counts_as_started: bool = False  # it names the leader's no-op, or its refusal is the behaviour under test
    retry_at: int | None = None

    @property
    def is_started(self) -> bool:
        """Check whether a server has taken the operation. A refusal by the application comes after that."""
        is_refused = self.returned is None and self.outcome in ("refused", "redirected")
        return self.counts_as_started or (self.has_reached_server and not is_refused)

    @property
    def command(self) -> Command:
        return Command(self.client, self.serial, self.operation)

    def has_outcome(self, word: str) -> bool:
        """Check whether the outcome is *word*. A refusal also counts as `failed`."""
        return self.outcome == word or (word == "failed" and self.outcome == "refused")


@frozen
class Contradiction:
    """Two different answers to one command."""

    command: Command
    first: object
    second: object
    moment: int

    def __str__(self) -> str:
        command = self.command
        return f"{command.client} got two answers to one {command.operation}: {self.first}, and then {self.second}"


@define(eq=False)
class Clients:
    """All operations of a run by name, in the order of their calls. `moment` counts calls and returns."""

    operations: dict[str, Operation] = field(factory=dict)
    moment: int = 0
    contradictions: list[Contradiction] = field(factory=list)
    answers: list[tuple[int, int]] = field(factory=list)  # of each reply: the moment after it, and the step it left in
    since: dict[str, int] = field(factory=dict)  # of each client: the commit index before its first request
    commands: dict[str, Command] = field(factory=dict)  # of the operations, by name
    _tries: dict[tuple[str, int], list[Operation]] = field(factory=dict)  # by client and serial
    _recent: list[Operation] = field(factory=list)  # they include all that are pending
    _serials: dict[str, int] = field(factory=dict)

    def begin(
        self, client: str, operation: Hashable, text: str, name: str | None, follow: bool, serial: int = 0
    ) -> Operation:
        """Add an operation of *client* with the number *serial* (0: the next). Raise ActionError if *name* is taken."""
        last = self._serials.get(client, 0)
        serial = serial or last + 1
        begun = self._add(name or f"{client}#{serial}", Command(client, serial, operation), text, follow)
        self._serials[client] = max(serial, last)
        return begun

    def repeat_operation(self, client: str, which: str, name: str | None, follow: bool) -> Operation:
        """Send an operation again, with the same serial. *which* is its name or its number.

        Raise ActionError if *client* has no such operation, or if *name* is taken.
        """
        first = self.sent(client, which)
        named = name or f"{client}#{first.serial}.{len(self.tries_of(first)) + 1}"
        return self._add(named, first.command, f"{AGAIN}{self._place(first)}", follow)

    def _add(self, name: str, command: Command, text: str, follow: bool) -> Operation:
        if name in self.operations:
            raise ActionError(f"the name {name} is taken by another operation")
        operation = Operation(name, command.client, command.serial, command.operation, text, follow, self._tick())
        self.operations[name], self.commands[name] = operation, command
        self._tries.setdefault((command.client, command.serial), []).append(operation)
        self._recent = [*self.pending(), operation]
        return operation

    def tries_of(self, request: Operation | fx.Reply) -> list[Operation]:
        """Return the operations with the client and the serial number of *request*, oldest first."""
        return [*self._tries.get((request.client, request.serial), ())]

    def sent(self, client: str, which: str) -> Operation:
        """Return the operation of *client* with the name or number *which*. Raise ActionError if there is none."""
        for operation in self.operations.values():
            if operation.client == client and which in (operation.name, str(self._place(operation))):
                return operation
        raise ActionError(f"{client} has sent no operation {which} that it could repeat")

    def _place(self, operation: Operation) -> int:
        """Return the number of *operation* among those of its client, from 1.

        This is its serial, unless a search has numbered the operations of all clients together.
        """
        serials = {other.serial for other in self.operations.values() if other.client == operation.client}
        return 1 + sum(serial < operation.serial for serial in serials)

    def words_to_repeat(self, client: str, serial: int) -> str | None:
        """Return the words with which *client* repeats its command *serial*, or None if it has not sent it."""
        for operation in self.operations.values():
            if (operation.client, operation.serial) == (client, serial):
                return f"{AGAIN}{self._place(operation)}"
        return None

    @property
    def last_serial(self) -> int:
        """The highest serial of all operations."""
        return max(self._serials.values(), default=0)

    def pending(self) -> Iterator[Operation]:
        """Return the operations without an outcome."""
        return (operation for operation in self._recent if operation.outcome == "pending")

    def lose(self, operation: Operation) -> None:
        """Record a lost connection. The command may or may not take effect."""
        operation.outcome, operation.retry_at = "unknown", None

    def lose_all_at(self, server: str) -> None:
        """Record that all connections to *server* are lost, because it went down."""
        for operation in self.pending():
            if operation.server == server:
                self.lose(operation)

    def receive(self, reply: fx.Reply, server: str, step: int) -> list[tuple[Operation, str | None]]:
        """Hand *reply*, which left *server* in *step*, to its client.

        Return the operations that it ends. Each has the server to ask next, if the reply is a redirect. One reply
        answers all attempts at the same server. It ends no operation if the client is not waiting for it.
        """
        self._compare(reply)
        tries = [one for one in self.tries_of(reply) if one.outcome == "pending" and one.server == server]
        ended = [(operation, self._end(operation, reply)) for operation in tries]
        self.answers.append((self.moment, step))
        return ended

    def _compare(self, reply: fx.Reply) -> None:
        """Record a contradiction if *reply* differs from an earlier answer to the same command."""
        for operation in self.tries_of(reply):
            if operation.returned is not None:
                if isinstance(reply.outcome, fx.Done) and key_of(reply.outcome.answer) != key_of(operation.answer):
                    answer = reply.outcome.answer
                    self.contradictions.append(Contradiction(operation.command, operation.answer, answer, self._tick()))
                return

    def _end(self, operation: Operation, reply: fx.Reply) -> str | None:
        """Give *operation* its outcome. Return the server to ask next, if *reply* is a redirect."""
        match reply.outcome:
            case fx.Done(answer):
                operation.outcome, operation.answer_text = fx.words_of_answer(answer)
                operation.answer, operation.returned = answer, self._tick()
            case fx.Refused(reason):
                operation.outcome, operation.answer_text = "refused", reason
            case fx.Redirected(leader) if operation.follow:
                return leader or ""
            case fx.Redirected(leader):
                operation.outcome, operation.answer_text = "redirected", leader or "nobody"
            case fx.Expired():
                operation.outcome, operation.answer_text = "failed", "expired"
            case fx.Unknown():
                self.lose(operation)
        return None

    def history(self) -> list[ClientCall]:
        """Return the calls that may have had an effect, for the check of linearizability.

        All attempts of one operation are one call. A second, different answer counts as a second call.
        """
        calls: dict[tuple[str, int, Hashable], ClientCall] = {}
        first: dict[tuple[str, int], tuple[str, int, Hashable]] = {}
        for operation in self._with_an_effect():
            name = (operation.client, operation.serial)
            call = ClientCall(
                operation.client, operation.operation, operation.called, operation.returned, operation.answer
            )
            call_so_far = calls.get(
                first.setdefault(name, (*name, key_of(operation.answer) if operation.returned else None))
            )
            if call_so_far is None:
                calls[first[name]] = call
            elif operation.returned is not None and call_so_far.returned is None:
                calls[first[name]] = ClientCall(
                    call_so_far.client, call_so_far.operation, call_so_far.called, operation.returned, operation.answer
                )
            elif operation.returned is not None and key_of(call_so_far.answer) != key_of(operation.answer):
                calls[(*name, key_of(operation.answer))] = call
        return sorted(calls.values(), key=lambda call: call.called)

    def monitor_memory(self, app: AppAPI) -> PossibleOrders:
        """Return the state of the monitor `linearizable` after the operations so far."""
        events: list[tuple[int, HistoryEvent]] = []
        for operation in self._with_an_effect():
            events.append((operation.called, Call(operation.client, operation.operation, operation.serial)))
            if operation.returned is not None:
                events.append((operation.returned, Return(operation.client, operation.answer, operation.serial)))
        return orders_after(app, [event for _, event in sorted(events, key=lambda pair: pair[0])])

    def _with_an_effect(self) -> Iterator[Operation]:
        return (
            operation
            for operation in self.operations.values()
            if operation.returned is not None or operation.outcome in ("ok", "pending", "unknown")
        )

    def problem(self, app: AppAPI, is_applied_once: Callable[[Command], bool]) -> str | None:
        """Return why the history is not linearizable, or None if it is.

        A repeated command that *is_applied_once* must get its first answer again. Raise
        Undecided after MOST_TRIES, because n different operations without an answer can have 2^n outcomes.
        """
        for contradiction in self.contradictions:
            if is_applied_once(contradiction.command):
                return str(contradiction)
        return problem_in(self.history(), app)

    def step_of_contradiction(self, app: AppAPI, is_applied_once: Callable[[Command], bool]) -> int:
        """Return the step with the first answer that makes the history not linearizable. There must be a `problem`."""
        first = bisect_left(
            self.answers, True, key=lambda one: self._until(one[0]).problem(app, is_applied_once) is not None
        )
        return self.answers[first][1]

    def _until(self, moment: int) -> Clients:
        """Return the clients and their operations as they were at *moment*."""
        operations = {
            name: evolve(operation, returned=None, outcome="pending")
            if (operation.returned or 0) > moment
            else operation
            for name, operation in self.operations.items()
            if operation.called <= moment
        }
        return Clients(
            operations, moment, [operation for operation in self.contradictions if operation.moment <= moment]
        )

    def _tick(self) -> int:
        self.moment += 1
        return self.moment


@frozen
class _AppState:
    """A state of an application, which need not be hashable. States with the same content are equal."""

    value: object = field(eq=False)
    key: Hashable


def problem_in(history: Sequence[ClientCall], app: AppAPI) -> str | None:
    """Return why *history* is not linearizable for *app*, or None if it is. Raise Undecided after MOST_TRIES."""
    mistakes: list[ApplicationError] = []

    def apply(state: _AppState, operation: object) -> tuple[_AppState, object]:
        try:
            with DEBUGGING.quietly():
                applied = app.apply(copy_of(state.value), operation)
        except ApplicationError as error:
            mistakes.append(error)  # The search takes any exception for a crash, in which no client got an answer.
            raise
        return _AppState(applied.state, key_of(applied.state)), applied.answer

    initial = app.initial_state()
    model = SequentialModel(_AppState(initial, key_of(initial)), apply)
    try:
        return _problem_for(sorted(history, key=attrgetter("called")), model)
    finally:
        if mistakes:
            raise mistakes[0]


def _problem_for(calls: Sequence[ClientCall], model: SequentialModel) -> str | None:
    """Return a sentence that names the first return that no order of *calls* explains, or None."""
    if last_return_reached(calls, model) == math.inf:  # Most histories pass here, and their runs need no numpy.
        return None
    from checker.linearizability.judge import judge
    from checker.linearizability.search import SearchLimits

    limits = SearchLimits(visited=_VISITED_PER_TRY * MOST_TRIES, steps=MOST_TRIES)
    judged = judge(calls, lambda given: (list(given), model), limits)
    if judged.verdict == "unknown":
        raise Undecided(f"linearizable: no order of the operations was found in {MOST_TRIES:,} tries")
    if judged.failed is None:
        return None
    last = judged.failed.explain().last
    returns = sorted((call for call in calls if call.returned is not None), key=attrgetter("returned"))
    earlier = [str(call) for call in returns[: returns.index(last)]]
    shown = ["...", *earlier[-_MOST_SHOWN:]] if len(earlier) > _MOST_SHOWN else earlier
    return f"no order explains `{last}`" + (f" after {'; '.join(shown)}" if shown else ", the first call to return")
