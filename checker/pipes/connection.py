"""The program of a system. It is started when it is needed, and again after it has failed."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from typing import Any, Final
from weakref import WeakValueDictionary

from checker.errors import NondeterminismError, UsageError
from checker.model.forward import FORWARD
from checker.model.support.advice import phrase
from checker.model.support.programs import note_start
from checker.model.system import ActorId, Local, Step
from checker.pipes.build import SOURCE_WARNINGS
from checker.pipes.histories import EventHistory
from checker.pipes.isolation import StepSamples
from checker.pipes.program import Program, ProgramError, ProgramTimeoutError, shorten
from checker.pipes.protocol import WHOLE, FormatError, decode, read_announcement, read_answer, take_warnings

REQUESTS_PER_TIMEOUT: Final = 100  # a line with more requests may take longer than `timeout_s`
FIRST_TESTS: Final = 200  # of determinism; a scenario skips none of these
TESTS_APART: Final = 64  # from then on
MAX_RESTING_NODES: Final = 128  # several clusters with their look-aheads; each node takes memory in the program


class PipeConnection:
    """The way to one program, which all settings and sizes of a system and its live nodes share.

    Raise UsageError if the program does not start, or announces nothing.
    """

    def __init__(self, command: tuple[str, ...], timeout_s: float, variables: Mapping[str, str] | None = None) -> None:
        self.command, self.timeout_s, self.variables = command, timeout_s, variables or {}
        self.ids = count()  # of the nodes
        self.sizes: set[tuple[ActorId, ...]] = set()  # the nodes of the systems that share this program
        self.warnings = set(SOURCE_WARNINGS.get(command[0], ()))  # a program prints each only once
        self.taken_warnings: set[str] = set()
        self.samples = StepSamples()
        self._tests_due = 0
        self._program: Program | None = None
        self._resting: dict[bytes, int] = {}  # the ids of nodes by the digests of their histories, the oldest first
        self._dropped: list[int] = []  # the next line tells the program
        try:
            self.announcement = read_announcement(self.program().first_line)
        except (OSError, ProgramError) as error:
            self.close()
            reason = error if isinstance(error, FormatError) else f"does not start: {error}"
            text = f"{shorten(' '.join(command))} {reason}"
            raise UsageError(phrase("main_fails", text, error=error)) from error

    def program(self) -> Program:
        """Return the running program. Each process starts one of its own."""
        if self._program is None or self._program.owner != os.getpid() or not self._program.close.alive:
            self.close()
            note_start(self)
            self._program = Program(self.command, self.timeout_s, self.variables)
        return self._program

    def close(self) -> None:
        """End the program and its nodes."""
        if self._program is not None:
            self._program.close()
        self._program, self._resting, self._dropped = None, {}, []

    @property
    def is_trusted(self) -> bool:
        """True in a scenario, once the program has had its first tests of determinism."""
        return FORWARD.is_on and self._tests_due > FIRST_TESTS

    def skips_test(self) -> bool:
        """Count a step that could be repeated as such a test, and check whether it is outside the sample."""
        self._tests_due += 1
        return self.is_trusted and self._tests_due % TESTS_APART != 0

    def ask(self, requests: str, length: int, *, is_strict: bool = False) -> list[Any]:
        """Return the answers to *length* requests, which are JSON with commas between them."""
        self.program()  # a new one has nothing to drop
        drops, self._dropped = [f'{{"id":{node},"drop":true}}' for node in self._dropped], []
        line, total = f"[{','.join([requests, *drops] if length else drops)}]\n", length + len(drops)
        try:
            printed = self.program().ask(line, 1 + total // REQUESTS_PER_TIMEOUT)
            answers: list[Any] = decode(printed, list, is_strict=is_strict)
            if b'"warnings"' in printed:
                self.warnings.update(*map(take_warnings, answers))
            if len(answers) != total:
                raise FormatError(f"the program printed {len(answers)} answers to {total} requests; print one for each")
        except BaseException:  # the true answer may follow, also after Ctrl-C
            self.close()
            raise
        for _ in drops:
            read_answer(answers.pop(), {})
        return answers

    def rests_after(self, history: EventHistory) -> bool:
        """Check whether a node has taken *history*, and waits for its next event."""
        return history.digest in self._resting

    def drop(self, node: int, program: Program | None) -> None:
        """Let the next line drop *node*, unless its *program* has ended."""
        if program is self._program is not None:
            self._dropped.append(node)

    def repeat(self, node: int, events: Sequence[str], request: str) -> Any:
        """Let *node* take *events*, which it has taken before in the same order, and return the answer to *request*."""
        requests = [*[f'{{"id":{node},"event":{event},"quiet":true}}' for event in events], request]
        *earlier, last = self.ask(",".join(requests), len(requests), is_strict=not self.is_trusted)
        for event, answer in zip(events, earlier, strict=True):
            try:
                if answer != {} and read_answer(answer, {}) is None:
                    raise ProgramError("it is impossible")
            except ProgramError as error:
                self.drop(node, self._program)
                if isinstance(error, FormatError):
                    raise
                raise NondeterminismError(f"a node took {shorten(event)} once, but not again: {error}") from None
        return last

    def answer(self, history: EventHistory | None, event: str) -> Any:
        """Return the complete answer of the node that rests after *history*. Without one, a new node repeats it."""
        program = self.program()
        node, events = self._resting.pop(history.digest, None) if history else None, []
        if node is None:
            node, events = next(self.ids), list(history or ())
        answer = self.repeat(node, events, f'{{"id":{node},"event":{event},"complete":true}}')
        reached = history if type(answer) is dict and answer.get("impossible") else EventHistory(history, event)
        if reached is None or type(answer) is not dict or answer.get("error") or answer.get("stack"):
            self.drop(node, program)
            return answer
        if reached.digest in self._resting or len(self._resting) == MAX_RESTING_NODES:
            oldest = reached.digest if reached.digest in self._resting else next(iter(self._resting))
            self.drop(self._resting.pop(oldest), program)
        self._resting[reached.digest] = node
        return answer

    def compare_with_new_process(self, nodes: Sequence[Sequence[str]]) -> tuple[list[str], Any, Any] | None:
        """Give each list of events to a node of a new process, and to one of this process.

        Return the events up to the first answer that differs, and both answers.
        """
        with (
            closing(PipeConnection(self.command, self.timeout_s, self.variables)) as new,
            suppress(ProgramTimeoutError),
        ):
            for events in nodes:
                taken = new._try_events(events)
                own = self._try_events([event for event, _, _ in taken])
                for place, (first, second) in enumerate(zip(taken, own, strict=False), 1):
                    if first[1] != second[1]:
                        return [event for event, _, _ in taken[:place]], first[2], second[2]
        return None

    def _try_events(self, events: Sequence[str]) -> list[tuple[str, Step | None, Any]]:
        """Return the events that a new node takes, each with its step and its answer.

        This order of events may be impossible in a run. So a failure is no finding, and only ends the list.
        """
        node, program, state, taken = next(self.ids), self.program(), None, []
        try:
            for event in events:
                if state is None or not self.announcement.rules_out(Local(json.loads(event)["name"]), state):
                    (answer,) = self.ask(f'{{"id":{node},"event":{event},"complete":true}}', 1)
                    step = read_answer(answer, WHOLE)
                    taken.append((event, step, answer))
                    state = step.state if step else state
        except ProgramError as error:
            if isinstance(error, ProgramTimeoutError):
                raise
        self.drop(node, program)
        return taken


_CONNECTIONS: Final[WeakValueDictionary[object, PipeConnection]] = WeakValueDictionary()


def connection_for(
    command: tuple[str, ...], timeout_s: float, nodes: tuple[ActorId, ...] | None, variables: Mapping[str, str]
) -> PipeConnection:
    """Return the connection of a system that differs only in its *nodes*, so that both share lines, or a new one.

    A system with the same nodes gets a new one: that is how a user asks for a program that she has changed.
    """
    if nodes is None:
        return PipeConnection(command, timeout_s, variables)
    changes = tuple(Path(word).stat().st_mtime_ns for word in filter(os.path.isfile, command))
    key = command, timeout_s, changes, Path.cwd(), frozenset({**os.environ, **variables}.items())
    connection = _CONNECTIONS.get(key)
    if connection is None or nodes in connection.sizes:
        connection = _CONNECTIONS[key] = PipeConnection(command, timeout_s, variables)
    connection.sizes.add(nodes)
    return connection
