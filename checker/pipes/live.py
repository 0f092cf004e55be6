"""Live nodes in a program that speaks version 2. States and messages are the plain values that it has printed.

**What if the program ends in a line with many requests?** Nothing tells which run is to blame, and the nodes of all
runs are gone. So each node remembers its requests. A new program gets each request of the line alone, after the earlier
ones of its node. Only a run that fails there ends.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from attrs import evolve

from checker.errors import NondeterminismError
from checker.model.live import Answer, Request
from checker.model.system import ActorId, Local, Send, State, Step
from checker.pipes.connection import PipeConnection
from checker.pipes.program import Program, ProgramError, ProgramTimeoutError
from checker.pipes.protocol import START, WHOLE, encode, event_fields, read_answer

MAX_REMEMBERED: Final = 4_096  # events of a node; an older one is lost with its program, so that memory stays flat


class _Node:
    """A node in `program`. `events` is None if they are too many. `unsent` has the messages of its start."""

    __slots__ = ("events", "id", "program", "state", "unsent")

    def __init__(self, number: int, program: Program) -> None:
        self.id, self.program = number, program
        self.state: Any = WHOLE
        self.events: list[dict[str, Any]] | None = []
        self.unsent: Step | None = None


class PipeNodes:
    """The `LiveNodes` of a `PipeSystem`. *starts* has the event that makes each actor."""

    width = 32  # a line costs as much as several events, mostly for the switch between the processes

    def __init__(self, connection: PipeConnection, starts: Mapping[ActorId, dict[str, Any]]) -> None:
        self._connection = self.line = connection  # lanes let all live nodes of the program share a line
        self._starts = starts
        self._runs: dict[int, dict[ActorId, _Node]] = {}
        self._sends_at_start = False

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Make new actors for *run*, and return their initial states. Raise ProgramError if one does not start."""
        self._end(run)
        program = self._connection.program()
        nodes = self._runs[run] = {actor: _Node(next(self._connection.ids), program) for actor in self._starts}
        steps = self._answers(list(nodes.values()), list(self._starts.values()))
        for (actor, node), step in zip(nodes.items(), steps, strict=True):
            if not isinstance(step, Step):
                raise step or ProgramError(f"{actor} must begin with a state, but its start is impossible")
            if step.sends or step.outputs:
                node.unsent, self._sends_at_start = step, True
        return {actor: node.state for actor, node in nodes.items()}

    def take(self, requests: Sequence[Request]) -> list[Answer]:
        """Return the answer to each request."""
        return self.take_together([self] * len(requests), requests)

    def rules_out(self, request: Request) -> bool:
        """Check whether the state shows that the event is impossible. A lane then need not wait for the program."""
        return self._connection.announcement.rules_out(request[2], self._runs[request[0]][request[1]].state)

    def take_together(self, owners: Sequence[PipeNodes], requests: Sequence[Request]) -> list[Answer]:
        """Return the answer to each request, which is for the live nodes at the same place of *owners*."""
        nodes = [owner._runs[request[0]][request[1]] for owner, request in zip(owners, requests, strict=True)]
        if not any(owner._sends_at_start for owner in set(owners)):
            return self._answers(nodes, [event_fields(request[2]) for request in requests])
        asked = [place for place, request in enumerate(requests) if request[2] != Local(START)]
        steps = self._answers([nodes[place] for place in asked], [event_fields(requests[place][2]) for place in asked])
        by_place = dict(zip(asked, steps, strict=True))
        answers = [by_place.get(place, node.unsent and Step(node.state)) for place, node in enumerate(nodes)]
        for place, (node, step) in enumerate(zip(nodes, answers, strict=True)):
            if node.unsent is not None and isinstance(step, Step):
                answers[place], node.unsent = after_start(node.unsent, step), None
        return answers

    def _answers(self, nodes: list[_Node], events: list[dict[str, Any]]) -> list[Answer]:
        """Give each node its event, in one line if that is possible."""
        program, pairs = self._connection.program(), list(zip(nodes, events, strict=True))
        if any(node.program is not program for node in nodes):
            return [self._answer_alone(node, event) for node, event in pairs]
        try:
            line = encode([{"id": node.id, "event": event} for node, event in pairs])
            answers = self._connection.ask(line[1:-1], len(pairs))
        except ProgramError as error:
            return self._find_failure(pairs, error)
        return list(map(_read, nodes, events, answers))

    def _find_failure(self, pairs: list[tuple[_Node, dict[str, Any]]], error: ProgramError) -> list[Answer]:
        """Return the answers to a line at which the program has failed with *error*."""
        self._connection.close()
        if len(pairs) == 1:
            return [error]
        steps = [self._answer_alone(node, event) for node, event in pairs]
        is_explained = isinstance(error, ProgramTimeoutError) or any(isinstance(step, Exception) for step in steps)
        if steps and not is_explained:  # a line may take too long without a slow request, but it may not fail
            steps[0] = ProgramError(f"several runs shared a line, and none of them fails alone, but {error}")
        return steps

    def _answer_alone(self, node: _Node, event: dict[str, Any]) -> Answer:
        """Give *node* its event in a line of its own. If its program has ended, make it again first."""
        try:
            program = self._connection.program()
            earlier = [] if node.program is program else node.events
            if earlier is None:
                return ProgramError(
                    f"the program ended, and a node of over {MAX_REMEMBERED:,} events is not made again"
                )
            node.program = program
            request = encode({"id": node.id, "event": event})
            return _read(node, event, self._connection.repeat(node.id, list(map(encode, earlier)), request))
        except (ProgramError, NondeterminismError) as error:
            return error

    def _end(self, run: int) -> None:
        for node in self._runs.pop(run, {}).values():
            self._connection.drop(node.id, node.program)

    def close(self) -> None:
        """End all runs. The program belongs to the system, and serves its next live nodes."""
        for run in list(self._runs):
            self._end(run)


def _read(node: _Node, event: dict[str, Any], answer: Any) -> Answer:
    """Return the step in *answer*, and move *node* on."""
    try:
        step = read_answer(answer, node.state, 2)
    except ProgramError as error:
        return error
    if step is not None:
        node.state, events = step.state, node.events
        if events is not None:
            events.append(event)
            if len(events) > MAX_REMEMBERED:
                node.events = None
    return step


def after_start(start: Step, step: Step) -> Step:
    """Return *step*, the first one of its node, with the messages that the node has sent in *start*."""
    sends: tuple[Send, ...] = (*start.sends, *step.sends)
    return evolve(step, sends=sends, marks=(*start.marks, *step.marks), outputs=(*start.outputs, *step.outputs))
