"""Keeps a run within the `max_delay_s` of its system.

Without a bound, a timer moves only the clock of its node, and anything may wait for ever. With one, all nodes share one
time, and four things are *due*:

1. a message, from when it was sent;
2. a timer, from its deadline;
3. a tick, one period after the last one was due;
4. the background work of a node, such as a held thread, from when the node was last idle.

No timer or tick comes early, and time never passes so far that something has been due for longer than the bound. A run
first lets that happen, or loses the message. So no strategy and no shrinker needs to know the bound. A scenario has
to say what happens, so it only asks what is `overdue`.

A replay of such a run must add no move. So only moves and the passing of time may change what is due, and a failed
attempt must not. A program without a clock has no move `elapse`: its time passes only with a tick.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import copy
from itertools import product
from random import Random
from typing import Any, Final, NamedTuple, Protocol

from checker.errors import CannotCheckError
from checker.model.abilities import abilities_of
from checker.model.environment import Timeout, elapse_kind, elapsed_ms
from checker.model.faults.searched_events import FAIL_OTHER_CALL
from checker.model.faults.write_faults import FINISH_WRITE
from checker.model.preemption import LOOP_TURN
from checker.runs.checks import Checks
from checker.runs.moves import DELIVER, LOCAL, Move, Packet
from checker.runs.rules import RunRules

MOST_STOPS, MOST_REPLAYED_STOPS = 8, 200  # of one wait; the rest of its time does not pass, since heartbeats never end
MOST_MOVES_AT_ONCE: Final = 2_000
MOST_TURNS: Final = 64  # of background work; a node that is still busy then is running, and not paused
LONGEST_STEP_S: Final = 0.0101  # a restart takes 2 ms
LOSS_RATE: Final = 0.5  # of the messages that reach the bound during the faults


class Due(NamedTuple):
    """The event `kind` of `node`, or else the arrival of `packet`, which could happen from the time `since_ms` on."""

    since_ms: int
    node: int
    kind: str = ""
    packet: Packet | None = None


class BoundedRun(Protocol):
    """The part of `Run` that the bound uses."""

    rules: RunRules
    checks: Checks
    random: Random
    choice_rate: float

    @property
    def flight(self) -> Collection[Packet]: ...
    @property
    def arrived(self) -> Collection[Packet]: ...
    @property
    def held(self) -> Collection[Any]: ...
    @property
    def moves(self) -> Sequence[Move]: ...
    @property
    def states(self) -> Sequence[Any]: ...
    @property
    def next_number(self) -> int: ...
    def can_arrive(self, packet: Packet) -> bool: ...
    def deliver(self, packet: Packet) -> bool: ...
    def drop(self, packet: Packet) -> bool: ...
    def forbid_duplicates(self, packets: Iterable[Packet]) -> None: ...
    def fire(self, actor: int, name: str) -> bool: ...
    def fire_now(self, actor: int, name: str, like: Move | None) -> bool: ...
    def set_environment_now(self, kind: str, like: Move | None) -> bool: ...


class DelayBound:
    """The shared time of *run*, in which nothing is due for longer than *most_ms*."""

    def __init__(self, run: BoundedRun, most_ms: int) -> None:
        rules, abilities = run.rules, abilities_of(run.rules.system)
        self._run, self.most_ms, self.now_ms = run, most_ms, 0
        self.earlier_ms: list[int] = []  # the times at which the clock has stood
        self.is_cut_short = False  # a wait has ended before its time
        self._clock_s, self._idle_kinds = abilities._clock_s, abilities._idle_kinds
        self._periods_ms = abilities._tick_periods_ms or {}
        free = {kind.name for kind in rules.kinds.values() if kind.budget is None}
        self._work = [*(kind for kind in ("start", LOOP_TURN, FINISH_WRITE) if kind in free), *abilities._background]
        self._ticks_ms = {(node, kind): ms for node in rules.nodes for kind, ms in self._periods_ms.items()}
        self._busy = dict.fromkeys(product(rules.nodes, self._work), (0, 0))  # since when, and for how many turns
        self._clocks_s = [self._clock_s(run.states[node]) for node in rules.nodes] if self._clock_s else []
        self._sent_ms: dict[Packet, int] = {}  # a message that is missing was sent just now
        self._awaited: set[tuple[int, int, int]] = set()
        self._last_elapse = "", 0, 0  # of a single node: the event, the node, and the number of moves after it

    def fork(self, run: BoundedRun) -> DelayBound:
        """Return a copy for *run*, which is a fork."""
        other = copy(self)
        vars(other).update({name: copy(value) for name, value in vars(self).items() if name != "_run"}, _run=run)
        return other

    def expect(self, moves: Iterable[Move]) -> None:
        """Note the *moves* to replay. A message that they deliver too late arrives earlier, and any other is lost."""
        self._awaited = {(move.cause, move.position, move.actor) for move in moves if move.verb == DELIVER}

    # What is due

    def _timers(self, node: int) -> Iterable[Timeout]:
        run = self._run
        return run.rules.timeouts(run.states[node]) if node in run.rules.nodes else ()

    def _timer(self, node: int, kind: str) -> Timeout | None:
        return next((timer for timer in self._timers(node) if timer.kind == kind), None)

    def wait_ms(self, node: int, kind: str) -> int:
        """Return the time that must pass for the event *kind* at *node*. One `elapse` at each node counts once."""
        if (duration_ms := elapsed_ms(kind)) is not None:
            last_kind, last_node, count = self._last_elapse
            return 0 if (last_kind, count) == (kind, len(self._run.moves)) and last_node < node else duration_ms
        if (node, kind) in self._ticks_ms:  # `note_step` asks when a live node has left its state already
            return max(0, self._ticks_ms[node, kind] - self.now_ms)
        timer = self._timer(node, kind)
        return max(0, timer.left_ms) if timer else 0

    def overdue(self, end_ms: int) -> list[Due]:
        """Return all that would exceed the bound by the time *end_ms*, the oldest first. Some may be impossible."""
        return sorted((due for due in self._due() if due.since_ms + self.most_ms < end_ms), key=lambda due: due[0])

    def _due(self) -> Iterator[Due]:
        run, links = self._run, set(self._run.rules.blocked)
        for packet in run.flight:
            if packet.link not in links:
                yield Due(self._sent_ms.get(packet, self.now_ms), packet.target, packet=packet)
                links.update([packet.link] * run.rules.is_ordered)
        yield from (Due(since_ms, *subject) for subject, (since_ms, _) in self._busy.items())
        for node in run.rules.nodes:
            yield from (Due(self.now_ms + one.left_ms, node, one.kind) for one in run.rules.timeouts(run.states[node]))
        yield from (Due(due_ms, *subject) for subject, due_ms in self._ticks_ms.items())

    def has_expired(self, packet: Packet) -> bool:
        """Check whether *packet* is older than the bound."""
        return self._sent_ms.get(packet, self.now_ms) + self.most_ms < self.now_ms

    def note_copy(self, original: Packet, duplicate: Packet) -> None:
        """Note that *duplicate* is as old as its *original*."""
        self._sent_ms[duplicate] = self._sent_ms.get(original, self.now_ms)

    def note_elapse(self, duration_ms: int) -> None:
        """Note that time has passed. Whatever is overdue by then was impossible."""
        run, before_ms = self._run, self.now_ms
        self.now_ms += duration_ms
        self.earlier_ms += [before_ms] * bool(duration_ms)
        for packet in (*run.flight, *run.arrived):
            self._sent_ms.setdefault(packet, before_ms)
        run.forbid_duplicates(filter(self.has_expired, run.arrived))
        self._busy = {subject: busy for subject, busy in self._busy.items() if busy[0] + self.most_ms >= self.now_ms}

    def note_step(self, node: int, kind: str) -> None:
        """Note a step of *node* before it becomes a move. *kind* is empty for a message."""
        if node not in self._run.rules.nodes:
            return
        if elapsed_ms(kind) is not None or (node, kind) in self._ticks_ms:
            self.note_elapse(self.wait_ms(node, kind))
            self._last_elapse = kind, node, len(self._run.moves) + 1
        if (node, kind) in self._ticks_ms:
            due_ms = max(self._ticks_ms[node, kind], self.now_ms - self.most_ms)
            self._ticks_ms[node, kind] = due_ms + self._periods_ms[kind]

    def note_state(self, node: int, kind: str) -> None:
        """Note the state of *node* after the event *kind*. Raise CannotCheckError if it has slept within that step."""
        run = self._run
        if node not in run.rules.nodes:
            return
        if self._clock_s is not None:
            before_s, self._clocks_s[node] = self._clocks_s[node], self._clock_s(run.states[node])
            if elapsed_ms(kind) is not None:
                return
            if (slept_s := self._clocks_s[node] - before_s) > LONGEST_STEP_S and kind != "time_jump":
                raise CannotCheckError(
                    f"{run.rules.actors[node]} waits {slept_s:.3g} s within one step, while no other node can run, so "
                    'max_delay_s cannot hold: wait in a thread or a task, or write interleave="lines"'
                )
        idle = self._idle_kinds(run.states[node]) if self._idle_kinds else ()
        for work in self._work:
            since_ms, turns = self._busy.pop((node, work), (self.now_ms, 0))
            if work not in idle:
                turns += work == kind
                self._busy[node, work] = (since_ms, turns) if turns < MOST_TURNS else (self.now_ms, 0)

    # Letting time pass

    def fire(self, node: int, kind: str, like: Move | None) -> bool:
        """Do `Run.fire`, once the time for the event *kind* has come."""
        run, wait_ms, count = self._run, self.wait_ms(node, kind), len(self._run.moves)
        if kind == FAIL_OTHER_CALL.kind and any(one.is_of_socket for one in self._timers(node)):
            return False  # The socket would time out early.
        is_replay = like is not None and like.event is not None
        if not self.wait(wait_ms, is_replay=is_replay):
            return False
        if elapsed_ms(kind):  # it has reached all nodes
            self._last_elapse = kind, node, len(run.moves)
            return True
        if not is_replay and like is not None and len(run.moves) > count:
            like = like._replace(number=run.next_number)
        if timer := self._timer(node, kind):
            if timer.left_ms > 0:  # the one that was awaited is gone
                return False
            if not ((like and like.choice) or "").startswith(timer.choice):  # another outcome is a later timer
                like = (like or Move(LOCAL, node, run.next_number))._replace(seed=0, choice=timer.choice)
        return run.fire_now(node, kind, like)

    def wait(self, duration_ms: int, like: Move | None = None, *, is_replay: bool) -> bool:
        """Let *duration_ms* pass, with a stop for each thing that would be overdue. Return False if it ends early."""
        run, end_ms = self._run, self.now_ms + duration_ms
        stops, moves = MOST_REPLAYED_STOPS if is_replay else MOST_STOPS, 0
        impossible: list[Due] = []
        while self.now_ms < end_ms and stops and not run.checks.is_pruned:
            due = next((due for due in self.overdue(end_ms) if due not in impossible), None)
            if due is None:
                self._elapse(end_ms, like)
                return True
            if self._elapse(due.since_ms + self.most_ms, None):
                stops, moves = stops - 1, 0
            if self._take(due, is_replay=is_replay):
                impossible, moves = [], moves + 1
            elif (due.node, due.kind) in run.held or (due.packet and not run.can_arrive(due.packet)):
                break
            else:
                impossible.append(due)
            if moves > MOST_MOVES_AT_ONCE:
                raise CannotCheckError("the nodes never stop sending, so no time can pass within max_delay_s")
        self.is_cut_short |= self.now_ms < end_ms
        return self.now_ms >= end_ms

    def _elapse(self, end_ms: int, like: Move | None) -> bool:
        if self._clock_s is None or (duration_ms := end_ms - self.now_ms) <= 0:
            return False
        self.note_elapse(duration_ms)
        self._run.set_environment_now(kind := elapse_kind(duration_ms), like)
        for node in self._run.rules.nodes:
            self.note_state(node, kind)
        return True

    def _take(self, due: Due, *, is_replay: bool) -> bool:
        """Let *due* happen, or lose its message. Return whether that is possible."""
        run, packet, count = self._run, due.packet, len(self._run.moves)
        if packet is None:
            run.fire(due.node, due.kind)
            return len(run.moves) > count
        if is_replay:
            is_lost = (packet.cause, packet.position, packet.target) not in self._awaited
        else:
            is_lost = not run.can_arrive(packet) or (run.choice_rate > 0 and run.random.random() < LOSS_RATE)
        return (is_lost and run.drop(packet)) or run.deliver(packet)
