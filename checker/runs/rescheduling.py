"""Repeats a run with other external events, and keeps the delays of its messages.

The *external events* are the requests, faults and timers. A plain replay without one of them seldom fails again: the
next request gets a lock earlier, so another step sends its messages, and no recorded delivery names them. So this
replay has three rules. The idea of fingerprints is that of DEMi (Scott and others, NSDI 2016).

1. A recorded delivery takes the message with its *name*: the same link and type, sent by the same move.
2. If there is none, it takes a message whose name is new, and which has its *fingerprint*: the same link and the same
   text, apart from the words with digits.
3. Before each external event, all other messages arrive, unless they were waiting there in the recorded run. A message
   with a new name waits if one with its fingerprint did.

The event `timer` fires the next timer, whichever that is. So timers have names too: the move that has set each. A
recorded `timer` is skipped if its own timer is gone, unless the move that fired the next one is gone too.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import count
from typing import Final, TypeAlias

from attrs import Factory, define, evolve

from checker.model.describing.message_text import describe_message
from checker.model.environment import Timeout, elapsed_ms
from checker.model.faults.write_faults import faulty_write
from checker.model.network import segment_kind
from checker.model.system import Event, Local, State, Step
from checker.runs.moves import DELIVER, LOCAL, Move, Packet
from checker.runs.run import MOST_MESSAGES, Run

_END: Final = -1  # in place of the number of an external event
_NUMBERED_WORD: Final = re.compile(r"\w*\d\w*")
_Key: TypeAlias = tuple[object, ...]  # a name or a fingerprint


@define
class RunSchedule:
    """The `moves` of a run. Neither the events `work` nor the passing of time are external.

    waiting: the keys of the messages in flight at each external event. Where it has no entry, all messages wait.
    names: those of all messages.
    faults: the number of each move in which an armed fault has fired, with the name of its write.
    timers: the name of the timer that each move has fired.
    texts: the fingerprint's text of each message by its id, which the message keeps taken. All schedules share it.
    """

    moves: Sequence[Move]
    work: Collection[str]
    waiting: Mapping[int, Collection[_Key]] = Factory(dict)
    names: Collection[_Key] = ()
    faults: Sequence[tuple[int, str]] = ()
    timers: Mapping[int, int] = Factory(dict)
    texts: dict[int, tuple[str, object]] = Factory(dict)

    def is_external(self, move: Move) -> bool:
        """Check whether *move* is a request, a fault or a timer."""
        return move.verb != DELIVER and move.kind not in self.work and elapsed_ms(move.kind) is None

    @property
    def events(self) -> list[Move]:
        """The external events."""
        return [move for move in self.moves if self.is_external(move)]


class Rescheduler:
    """Follows the *recorded* schedule, which may be edited. New moves get numbers above *last_number*."""

    def __init__(self, recorded: RunSchedule, last_number: int) -> None:
        self._recorded, self._numbers, self.moves = recorded, count(last_number + 1), recorded.moves
        self._waiting, self._names, self._faults = dict[int, set[_Key]](), set[_Key](), list[tuple[int, str]]()
        self._pending: dict[int, list[tuple[Timeout, int]]] = {}  # the timers of each node, with their names
        self._fired: dict[int, int] = {}
        # The strategies avoid other work for a reason: to try a `timer` that has none, an adapter replays its server.
        self._work = [kind for kind in recorded.work if any(move.kind == kind for move in recorded.moves)]

    def follow(self, run: Run, apply: Callable[[Move], None]) -> None:
        """Choose the moves of *run*, and let *apply* make each."""
        self._run, self._apply = run, apply
        turns = (self._recorded.timers.get(move.number) for move in self._recorded.moves)
        self._without_turn = {*self._recorded.timers.values()}.difference(turns)
        try:
            with run.observed_by(self._note_step):
                for move in self._recorded.moves:
                    self._take(move)
                self._deliver_others(_END)
        finally:
            self._note_waiting(_END)

    def result(self, moves: Sequence[Move]) -> RunSchedule:
        """Return the schedule of the run, which has made *moves*."""
        return evolve(
            self._recorded,
            moves=moves,
            waiting=self._waiting,
            names=self._names,
            faults=self._faults,
            timers=self._fired,
        )

    def _take(self, move: Move) -> None:
        if self._recorded.is_external(move):
            self._deliver_others(move.number)
            self._note_waiting(move.number)
        if move.number in self._recorded.timers:
            self._fire_timer(move)
        elif not move.has_message:
            self._apply(move)
            if wait_ms := elapsed_ms(move.kind):
                self._pending = {node: _after(wait_ms, timers) for node, timers in self._pending.items()}
        elif (packet := self._packet_for(move)) is not None:
            for ahead in self._run.ahead_of(packet) if self._run.rules.is_tcp else ():
                self._deliver_unplanned(ahead)
            self._deliver(packet, move)

    def _fire_timer(self, move: Move) -> None:
        names, own = [name for _, name in self._pending.get(move.actor, ())], self._recorded.timers[move.number]
        if not names or own in names or names[0] in self._without_turn:
            self._apply(move)

    def _packet_for(self, move: Move) -> Packet | None:
        link, pool = (move.peer, move.actor), self._run.flight if move.verb == DELIVER else self._run.arrived
        name, fingerprint = self._keys(link, move.cause, move.message)
        keys = {packet: self._keys_of(packet) for packet in pool if packet.link == link}
        if named := [packet for packet in keys if keys[packet][0] == name]:
            return min(named, key=lambda packet: (keys[packet][1] != fingerprint, packet.position != move.position))
        new = (packet for packet in keys if keys[packet][0] not in self._recorded.names)
        return next((packet for packet in new if keys[packet][1] == fingerprint), None)

    def _deliver(self, packet: Packet, like: Move) -> None:
        self._names.add(self._keys_of(packet)[0])
        self._apply(like._replace(event=packet.event, cause=packet.cause, position=packet.position))

    def _deliver_unplanned(self, packet: Packet) -> None:
        self._deliver(packet, packet.move(DELIVER, next(self._numbers)))
        for kind in self._work:
            self._apply(Move(LOCAL, packet.target, next(self._numbers), Local(kind)))

    def _deliver_others(self, number: int) -> None:
        """Deliver the messages that were not waiting at the external event *number*, and those ahead of them."""
        run, recorded = self._run, self._recorded

        def is_due(packet: Packet) -> bool:
            name, fingerprint = self._keys_of(packet)
            key = name if name in recorded.names else fingerprint
            return key not in recorded.waiting[number] and packet.link not in run.cut

        for _ in range(MOST_MESSAGES * len(run.states) if number in recorded.waiting else 0):
            if (packet := next(filter(is_due, run.flight), None)) is None:
                return
            self._deliver_unplanned([*run.ahead_of(packet), packet][0])

    def _note_waiting(self, number: int) -> None:
        keys = [*map(self._keys_of, self._run.flight)]
        self._names.update(name for name, _ in keys)
        self._waiting[number] = {key for pair in keys for key in pair}

    def _note_step(self, actor: int, _before: State, _event: Event, step: Step) -> None:
        move = self._run.moves[-1]
        if write := faulty_write(step.marks):
            self._faults.append((move.number, write))
        if actor in self._run.rules.nodes:
            self._name_timers(move, [*self._run.rules.timeouts(step.state)])

    def _name_timers(self, move: Move, timers: list[Timeout]) -> None:
        """Note the *timers* that are pending after *move*. Among equal ones, the oldest counts as cancelled."""
        before, kept = self._pending.get(move.actor, []), list[tuple[Timeout, int]]()
        if before and move.kind == before[0][0].kind:
            fired, self._fired[move.number] = before[0]
            before = _after(max(0, fired.left_ms), before[1:])
        for timer, name in reversed(before):
            if timer in timers:
                kept.insert(0, (timers.pop(timers.index(timer)), name))
        named = [*kept, *((timer, move.number) for timer in timers)]
        self._pending[move.actor] = sorted(named, key=lambda pair: pair[0].left_ms)

    def _keys_of(self, packet: Packet) -> tuple[_Key, _Key]:
        return self._keys(packet.link, packet.cause, packet.message)

    def _keys(self, link: tuple[int, int], cause: int, message: object) -> tuple[_Key, _Key]:
        """Return the name and the fingerprint of *message*."""
        texts = self._recorded.texts
        if id(message) not in texts:
            texts[id(message)] = _NUMBERED_WORD.sub("", describe_message(self._run.rules.system, message)), message
        text = texts[id(message)][0]
        return (link, segment_kind(message) or text.partition(" ")[0], cause), (link, text)


def _after(passed_ms: int, timers: Sequence[tuple[Timeout, int]]) -> list[tuple[Timeout, int]]:
    return [(timer._replace(left_ms=timer.left_ms - passed_ms), name) for timer, name in timers]
