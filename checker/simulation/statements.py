"""Interrupted statements: each pause and each fault is aimed at a statement for a real server, or at its reply.

The bugs of a database's clients lie between two statements, or between a commit and its reply. Most other messages
belong to handshakes, so random faults seldom hit those points. Here everything else arrives at once.

Most statements of a background worker are idle polls, and its code for an expired lease runs only long after a pause or
a fault. So some runs interrupt only the worker's *new* statements, and then let it poll until none is new any more.
"""

from __future__ import annotations

import re
from typing import Final

from checker.model.abilities import abilities_of
from checker.model.environment import RARE_DRAWS, elapse_kind
from checker.model.faults.without import fault_of_budget
from checker.model.preemption import LOOP_TURN
from checker.objects.servers.nodes import AFTER_NEXT, PendingCommit
from checker.objects.world.network.calls import DEADLINE
from checker.objects.world.network.sockets import DELAYED
from checker.runs.run import Packet, Run
from checker.simulation.guide import Guide
from checker.simulation.strategy import BACKLOG, RandomStrategy

RATES: Final = ((0.4, 0.0), (0.2, 0.0), (0.0, 0.2), (0.1, 0.1))  # of a pause and of a fault at one point, for a run
# A transaction has done nothing at its beginning. Its end is the last point, which equal rates would seldom reach.
EDGE_WEIGHTS: Final = {"begin": 0, "": 1, "end": 2}
TIMER_RATE: Final = 0.5  # timers fire after a request, so that background work is interrupted too
RIVAL_COUNTS, TIMER_COUNTS = (1, 1, 1, 2), (0, 0, 1, 2)  # of requests and rounds of timers during a pause
NESTING_RATE: Final = 0.3  # those can be interrupted too
MOST_TIMERS: Final = 3  # of a node after a fault, since a client backs off before it tries again
WORKER_RATE: Final = 0.6  # of the runs, if the nodes send statements without a request
FEW_POLLS, MANY_POLLS = 2, (4, 32, 64)  # without a new statement; a worker may clean up on every nth poll
MOST_POLLS: Final = 100  # of one wait, since each statement may be new
LEASES_MS: Final = (10_000, 7_200_000)  # on a logarithmic scale
_TIMES: Final = re.compile(r"\d[\d:.+-]{3,}")
_CRASHES: Final = ("restart", "power_failure")


class StatementStrategy(RandomStrategy):
    """Chooses the moves of one such run. The guide's own strategy chooses the requests."""

    is_brief = True

    def __init__(self, guide: Guide, run: Run) -> None:
        super().__init__(guide, run)
        self._requests, rules = guide.strategy(run), run.rules
        self._requests.crash_rate, self._requests.socket_fault_rates, run.choice_rate = 0.0, {}, 0.0
        self._servers = [rules.indexes[name] for name in abilities_of(rules.system)._real_servers]
        self._timers, self._prompt = [*sorted(guide.deadline_kinds), *guide.ticks], guide.prompt_kinds(rules)
        faults = (kind.name for kind in rules.kinds.values() if fault_of_budget(kind.budget))
        self._no_requests = {*self._timers, *self._prompt, *faults, *_CRASHES}
        self._pause_rate, self._fault_rate = self.random.choice(RATES)
        self._requests.prefer_writes()
        self._paused: list[int | Packet] = []  # a server with an unread statement, or a commit in flight
        self._points: set[tuple[int, str, str]] = set()  # a client, and two statements or replies of it in a row
        self._last_texts: dict[int, str] = {}
        self._spares_repeats = self._has_failed = False

    def sample_fault_phases(self) -> tuple[int]:
        """Return the number of phases."""
        return (self.random.choice((1, 2, 4)),)

    def take_phases(self, count: int) -> None:
        """Take *count* phases. In each, a request or the timers begin, and rivals overtake a paused statement."""
        for node in self.actors:
            self.work(node)
        self._flow(may_interrupt=False)
        if self.chance(WORKER_RATE) and (self._points or self._poll(1, may_interrupt=False)):
            self._spares_repeats = True
            for _ in range(min(count, 2)):
                self._interrupt_worker()
            return
        for _ in range(count):
            if not self._request(may_interrupt=True) or (not self._paused and self.chance(TIMER_RATE)):
                self._fire_timers(may_interrupt=True)
            if self._paused:
                for _ in range(self.random.choice(RIVAL_COUNTS)):
                    self._request(may_interrupt=self.chance(NESTING_RATE))
                for _ in range(self.random.choice(TIMER_COUNTS)):
                    self._fire_timers(may_interrupt=self.chance(NESTING_RATE))
            while self._paused:
                self._resume(may_interrupt=self.chance(NESTING_RATE))

    def _interrupt_worker(self) -> None:
        """Give the workers something to do. If they are interrupted, let the leases end before they go on."""
        self._has_failed = False
        self._request(may_interrupt=self.chance(NESTING_RATE))
        self._poll(FEW_POLLS, may_interrupt=True)
        if self._paused or self._has_failed:
            if self._pace_ms:
                self.run.set_environment(elapse_kind(round(self.log_uniform(*LEASES_MS))))
            self.run.set_environment(RARE_DRAWS)
            # Few runs get as far as the code that repairs, so that always risks a fault of its own.
            self._pause_rate, self._fault_rate = self.random.choice([rates for rates in RATES if rates[1]])
            self._poll(self.random.choice(MANY_POLLS), may_interrupt=True)
        while self._paused:
            self._resume(may_interrupt=False)
            self._poll(FEW_POLLS, may_interrupt=False)

    def _poll(self, patience: int, *, may_interrupt: bool) -> bool:
        """Fire timers until a pause, or until *patience* rounds have brought nothing new. Return whether any did."""
        known, paused, left = len(self._points), len(self._paused), patience
        kinds = [kind for kind in self._timers if kind != DEADLINE]  # That would end a paused statement.
        for _ in range(MOST_POLLS):
            count = len(self._points)
            if not left or len(self._paused) > paused:
                break
            for node in self.shuffled(self.actors):
                if any(self.run.fire(node, kind) for kind in kinds):
                    self.work(node)
            self._flow(may_interrupt=may_interrupt)
            left = left - 1 if len(self._points) == count else max(left, FEW_POLLS)
        return len(self._points) > known

    def finish(self) -> None:
        """Let the open requests end."""
        self._requests.finish()

    def work(self, actor: int) -> None:
        """Do the background work of *actor*, unless that would read a paused statement."""
        for _ in range(BACKLOG * (actor not in self._paused)):
            if not sum(self.run.fire(actor, kind) for kind in self._prompt):
                return

    def _request(self, *, may_interrupt: bool) -> bool:
        if has_begun := self._requests.request(self._no_requests):
            for node in self.actors:
                self.work(node)
            self._flow(may_interrupt=may_interrupt)
        return has_begun

    def _fire_timers(self, *, may_interrupt: bool) -> None:
        self._requests.pass_time()
        for node in self.shuffled(self.actors):
            self._fire_timer(node)
        self._flow(may_interrupt=may_interrupt)

    def _fire_timer(self, node: int) -> bool:
        if has_fired := any(self.run.fire(node, kind) for kind in self.shuffled(self._timers)):
            self.work(node)
        return has_fired

    def _flow(self, *, may_interrupt: bool) -> None:
        """Deliver all that follows from the last events."""
        run = self.run
        for _ in range(self.most_messages):
            if not run.sent:
                return
            packet = run.pop_sent()
            is_point = packet in run.flight and _is_point(packet)
            is_point = is_point and (self._note_point(packet) or not self._spares_repeats) and may_interrupt
            weight = _weight_of(packet) if is_point else 0
            if weight and self.chance(weight * self._fault_rate):
                self._fail(packet)
            elif weight and packet.target in self._servers and self.chance(weight * self._pause_rate):
                self._pause(packet)
                continue
            self._deliver(packet)

    def _note_point(self, packet: Packet) -> bool:
        """Remember a statement or a reply, and return whether it is new after the previous one of its client."""
        client, text = self._ends_of(packet)[0], _TIMES.sub("", repr(packet.message))
        point, self._last_texts[client] = (client, self._last_texts.get(client, ""), text), text
        is_new = point not in self._points
        self._points.add(point)
        return is_new

    def _ends_of(self, packet: Packet) -> tuple[int, int]:
        """Return the client and the server."""
        server = packet.source if packet.source in self._servers else packet.target
        is_commit = type(packet.message) is PendingCommit
        return self.run.rules.indexes[packet.message.client] if is_commit else sum(packet.link) - server, server

    def _deliver(self, packet: Packet) -> None:
        """Deliver *packet*, and let it overtake the paused commits of its queue."""
        run = self.run
        for commit in [one for one in run.ahead_of(packet) if one in self._paused] if packet in run.flight else ():
            count = len(run.sent)
            if run.deliver_outcome(commit, AFTER_NEXT) and run.moves[-1].choice == AFTER_NEXT:
                self._paused += run.take_sent(count)
            self._paused.remove(commit)
        if run.deliver_in_turn(packet) and packet.target in self.actors:
            self.work(packet.target)

    def _pause(self, packet: Packet) -> None:
        """Keep a statement or a commit waiting. The other connections between its two nodes go on."""
        if type(packet.message) is PendingCommit:
            self._paused.append(packet)
        elif not self.run.ahead_of(packet) and self.run.deliver_outcome(packet, DELAYED):
            self._paused.append(packet.target)
        else:
            self._deliver(packet)

    def _resume(self, *, may_interrupt: bool) -> None:
        run, paused = self.run, self._paused.pop(self.random.randrange(len(self._paused)))
        if isinstance(paused, Packet):
            self._deliver(paused)
        else:
            run.choice_rate = 1.0  # The server reads any of its statements.
            run.fire(paused, LOOP_TURN)
            run.choice_rate = 0.0
            self.work(paused)
        self._flow(may_interrupt=may_interrupt)

    def _fail(self, packet: Packet) -> None:
        """Break the connection of *packet*, crash one of its ends, or let its client time out."""
        run, (client, server), self._has_failed = self.run, self._ends_of(packet), True
        match self.random.choice(("disconnect", "disconnect", "crash", "crash", "server", "timeout")):
            case "disconnect":
                run.disconnect(client, server)
            case "crash" | "server" as fault:
                victim = client if fault == "crash" else server
                if any(run.fire(victim, kind) for kind in self.shuffled(_CRASHES)):
                    self.work(victim)
            case "timeout":
                self._fire_timer(client)
        self._deliver(packet)
        self._flow(may_interrupt=False)
        for _ in range(self.random.randint(1, MOST_TIMERS)):
            if self._fire_timer(client):
                self._flow(may_interrupt=False)


def _is_point(packet: Packet) -> bool:
    label = getattr(packet.message, "label", None) if hasattr(packet.message, "IS_SEGMENT") else None
    return type(packet.message) is PendingCommit or (label is not None and not label.is_routine)


def _weight_of(packet: Packet) -> int:
    """Return the factor for the rates at a point."""
    return EDGE_WEIGHTS["end" if type(packet.message) is PendingCommit else packet.message.label.edge]
