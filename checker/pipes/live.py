"""Live nodes in a program. States and messages are the plain values that it has printed.

**What if the program ends in a line with many requests?** Nothing tells which run is to blame, and the nodes of all
runs are gone. So each node remembers its requests. A new program gets each request of the line alone, after the earlier
ones of its node. Only a run that fails there ends.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from itertools import compress
from typing import Any, Final, TypeAlias

from attrs import evolve

from checker.errors import NondeterminismError
from checker.model.lanes import ask
from checker.model.live import Answer, Chooser, History, LiveNodes, Request
from checker.model.system import ActorId, Deliver, Event, Local, Send, State, Step
from checker.pipes.connection import PipeConnection
from checker.pipes.program import Program, ProgramError, ProgramTimeoutError
from checker.pipes.protocol import START, WHOLE, encode, encode_quickly, event_fields, read_answer

MAX_REMEMBERED: Final = 4_096  # events of a node; an older one is lost with its program, so that memory stays flat


class _Node:
    """A node in `program`. `events` is None if they are too many. `unsent` has the messages of its start."""

    __slots__ = ("answer", "ending", "events", "id", "program", "state", "unsent")

    def __init__(self, number: int, program: Program) -> None:
        self.id, self.program = number, program
        self.ending = f'"id":{number}}}'  # of its next request
        self.answer: Any = None  # the last one
        self.state: Any = WHOLE
        self.events: list[str] | None = []
        self.unsent: Step | None = None


_Request: TypeAlias = tuple[_Node, str]  # the event is JSON


class PipeNodes(LiveNodes):
    """The `LiveNodes` of a `PipeSystem`. *starts* has the event that makes each actor."""

    width = 32  # a line costs as much as several events, mostly for the switch between the processes

    def __init__(self, connection: PipeConnection, starts: Mapping[ActorId, dict[str, Any]]) -> None:
        self._connection = self.line = connection  # lanes let all live nodes of the program share a line
        self._starts = {actor: encode(start) for actor, start in starts.items()}
        self._openings = {actor: f'{{"from":{encode(actor)},"message":' for actor in starts}
        self._conditions = connection.announcement.conditions
        self._runs: dict[int, dict[ActorId, _Node]] = {}

    def begin(self, run: int) -> Mapping[ActorId, State]:
        """Make new actors for *run*, and return their initial states. Raise ProgramError if one does not start."""
        self._end(run)
        program = self._connection.program()
        nodes = self._runs[run] = {actor: _Node(next(self._connection.ids), program) for actor in self._starts}
        steps = self._answers([(node, self._starts[actor]) for actor, node in nodes.items()])
        for (actor, node), step in zip(nodes.items(), steps, strict=True):
            if not isinstance(step, Step):
                raise step or ProgramError(f"{actor} must begin with a state, but its start is impossible")
            if step.sends or step.outputs:
                node.unsent = step
        return {actor: node.state for actor, node in nodes.items()}

    def step(self, run: int, actor: ActorId, state: State, event: Event, chooser: Chooser) -> Step | None:
        """Return the reaction of *actor*. The request shares its line with those of other lanes."""
        node = self._runs[run][actor]
        if type(event) is Local:
            if event.kind in self._conditions and self._connection.announcement.rules_out(event, node.state):
                return None
            if event.kind == START:
                start, node.unsent = node.unsent, None
                return start
        answer: Answer = ask(self.line, self._answers, (node, self._encode(event)))
        if isinstance(answer, Exception):
            raise answer
        return answer

    @contextmanager
    def showing_details(self, run: int, actor: ActorId) -> Iterator[None]:
        """Let *actor* print its `details` within this context."""
        node = self._runs[run][actor]
        plain, node.ending = node.ending, f'"complete":true,{node.ending}'
        try:
            yield
        finally:
            node.ending = plain

    def last_answer(self, run: int, actor: ActorId) -> object:
        """Return all that *actor* has printed for its last step."""
        return self._runs[run][actor].answer

    def take(self, requests: Sequence[Request]) -> list[Answer]:
        """Return the answer to each request, from one line if all of them are for the program."""
        if len(requests) == 1 or any(event == Local(START) for _, _, event, _ in requests):
            return super().take(requests)
        pairs = [(self._runs[run][actor], event) for run, actor, event, _ in requests]
        is_asked = [not self._connection.announcement.rules_out(event, node.state) for node, event in pairs]
        asked = [(node, self._encode(event)) for node, event in compress(pairs, is_asked)]
        answers = iter(self._answers(asked) if asked else ())
        return [next(answers) if was_asked else None for was_asked in is_asked]

    def replay(self, run: int, actor: ActorId, history: History) -> State:
        """Make only *actor*, and let it repeat *history* in one line. The program prints only its last state."""
        events = [self._encode(event) for event, _ in history if type(event) is not Local or event.kind != START]
        if not events:
            return super().replay(run, actor, history)
        self._end(run)
        node = _Node(next(self._connection.ids), self._connection.program())
        self._runs[run], node.events = {actor: node}, [self._starts[actor], *events[:-1]]
        request = f'{{"id":{node.id},"event":{events[-1]},"complete":true}}'
        step = self._read((node, events[-1]), self._connection.repeat(node.id, node.events, request))
        if not isinstance(step, Step):
            raise NondeterminismError(f"{actor} does not take the same events a second time: {step!r}")
        return step.state

    def _encode(self, event: Event) -> str:
        if type(event) is Deliver:
            opening = self._openings.get(event.source) or f'{{"from":{encode(event.source)},"message":'  # of a client
            return f'{opening}{encode_quickly(event.message)},"name":"message"}}'
        return _encode_local(event.kind, event.number) if type(event) is Local else encode(event_fields(event))

    def _answers(self, pairs: list[_Request]) -> list[Answer]:
        """Give each node its event, in one line if that is possible."""
        program = self._connection.program()
        requests = [f'{{"event":{event},{node.ending}' for node, event in pairs if node.program is program]
        if len(requests) < len(pairs):
            return [self._answer_alone(node, event) for node, event in pairs]
        try:
            answers = self._connection.ask(",".join(requests), len(pairs))
        except ProgramError as error:
            return self._find_failure(pairs, error)
        return list(map(self._read, pairs, answers))

    def _find_failure(self, pairs: list[_Request], error: ProgramError) -> list[Answer]:
        """Return the answers to a line at which the program has failed with *error*."""
        self._connection.close()
        if len(pairs) == 1:
            return [error]
        steps = [self._answer_alone(node, event) for node, event in pairs]
        is_explained = isinstance(error, ProgramTimeoutError) or any(isinstance(step, Exception) for step in steps)
        if steps and not is_explained:  # a line may take too long without a slow request, but it may not fail
            steps[0] = ProgramError(f"several runs shared a line, and none of them fails alone, but {error}")
        return steps

    def _answer_alone(self, node: _Node, event: str) -> Answer:
        """Give *node* its event in a line of its own. If its program has ended, make it again first."""
        try:
            program = self._connection.program()
            earlier = [] if node.program is program else node.events
            if earlier is None:
                return ProgramError(
                    f"the program ended, and a node of over {MAX_REMEMBERED:,} events is not made again"
                )
            node.program = program
            request = f'{{"event":{event},{node.ending}'
            return self._read((node, event), self._connection.repeat(node.id, earlier, request))
        except (ProgramError, NondeterminismError) as error:
            return error

    def _read(self, request: _Request, answer: Any) -> Answer:
        """Return the step in *answer*, and move the node of *request* on."""
        node, event = request
        try:
            step = read_answer(answer, node.state)
        except ProgramError as error:
            return error
        if step is not None:
            before, node.state, node.answer, events = node.state, step.state, answer, node.events
            if events is not None:
                events.append(event)
                if self._connection.samples.is_due():
                    self._connection.samples.add(events, event, step, has_changed=step.state != before)
                if len(events) > MAX_REMEMBERED:
                    node.events = None
            if node.unsent is not None:
                step, node.unsent = after_start(node.unsent, step), None
        return step

    def _end(self, run: int) -> None:
        for node in self._runs.pop(run, {}).values():
            self._connection.drop(node.id, node.program)

    def close(self) -> None:
        """End all runs. The program belongs to the system, and serves its next live nodes."""
        for run in list(self._runs):
            self._end(run)


@lru_cache(maxsize=4_096)
def _encode_local(kind: str, number: int) -> str:
    return encode(event_fields(Local(kind, number)))


def after_start(start: Step, step: Step) -> Step:
    """Return *step*, the first one of its node, with the messages that the node has sent in *start*."""
    sends: tuple[Send, ...] = (*start.sends, *step.sends)
    return evolve(step, sends=sends, marks=(*start.marks, *step.marks), outputs=(*start.outputs, *step.outputs))
