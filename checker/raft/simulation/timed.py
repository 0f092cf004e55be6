"""Runs of a Raft that only the clock drives: time advances at all servers, and their code reacts.

The nemesis knows roles, terms and logs, but no timer and no message. So these runs need nothing but the four fields.
Each move of the clock is one `elapse`, in which a server fires all its timers up to the first that sends.
A Raft without that event gets the timers that the paper describes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, cast

from checker.model.system import Event, Local, State, Step
from checker.raft.features import ELAPSE, ELAPSES, EXPIRIES, FAIL_CALL
from checker.raft.simulation.hints import RaftHints
from checker.raft.view import LEADER
from checker.runs.replaying import repeat_move
from checker.runs.run import Found, Packet, Run, RunEnds
from checker.simulation.shrink import Shrinker
from checker.simulation.timed import FAULTS, TimedStrategy

TIMEOUT_MS: Final = 1_000
HEARTBEATS: Final = 3  # in an election timeout
REACTION_RATES: Final = (0.0, 0.15, 0.6)  # a fault follows a change; each run draws one for each role and change
FAULT_TIMEOUTS: Final = (0.2, 6)  # the length of a fault
MOST_HALVINGS: Final = 3  # of the rows of ticks that shrinking tries to join
MOST_STEPS: Final = 600  # of a run
OTHER_VICTIM_RATE: Final = 0.25  # a fault that follows a change need not strike the server that has changed
OTHER_REQUEST_RATE: Final = 0.25  # a request is any local event but a timer, and else a command


class TimedRaftStrategy(TimedStrategy):
    """Adds faults and commands that come just after a server has changed. Each rate is a chance:

    _command_rate: that a command follows a change of a leader's role or log.
    _heal_rate: that all faults end when a server is elected, so that it meets the old leader at once.
    _hurry_rate: that a rival's clock runs ahead after a fault at a leader. Waiting for its timeout shows little.
    _copy_rate: that a message arrives once more.
    """

    guide: RaftHints
    has_ticks = True

    def __init__(self, guide: RaftHints, run: Run) -> None:
        super().__init__(guide, run)
        choice = self.random.choice
        self._lengths = guide.traits.tick_lengths() if ELAPSE in run.rules.kinds and run.may_spend(ELAPSES) else None
        self.timeout_ms, self.ticks_per_timeout = TIMEOUT_MS, self._lengths.election if self._lengths else HEARTBEATS
        self.background = [kind for kind in self.background if kind != "timer" or not self._lengths]
        self.clocked = {*self.clocked, "timeout", "heartbeat", "expire", "tick", "timer", *EXPIRIES, ELAPSE, FAIL_CALL}
        self._silent_ticks: Counter[int] = Counter()  # since a server has heard a leader, or campaigned
        self._last_step = run.step_count + MOST_STEPS
        self._faults_per_timeout, self._requests_per_timeout = choice((0.25, 0.7, 2)), choice((0.3, 1.5, 5))
        self._reaction_rates: dict[tuple[str, str], float] = {}
        self._command_rate, self._heal_rate = choice((0.0, 0.3, 0.7)), choice((0.0, 0.5, 1.0))
        self._hurry_rate, self._copy_rate = choice((0.0, 0.5, 1.0)), choice((0.0, 0.05, 0.3))

    def take_phases(self, count: int) -> None:
        """Let a server campaign unless one leads, and take *count* phases."""
        with self.run.observed_by(self._react):
            if not self._leaders():
                self._hurry(0)
            super().take_phases(count)

    def phase(self) -> None:
        """Let one election timeout pass, with faults and requests at random times."""
        run = self.run
        for action, per_timeout in (
            (self._strike, self._faults_per_timeout),
            (self._request, self._requests_per_timeout),
        ):
            timeouts = 0.0
            while (timeouts := timeouts + self.random.expovariate(per_timeout)) < 1:
                self.clock.after(round(timeouts * TIMEOUT_MS), action)
        self.clock.advance(TIMEOUT_MS, lambda: run.step_count > self._last_step or run.checks.is_pruned)

    def _leaders(self) -> list[int]:
        return [server for server in self.actors if self.guide.view(self.run.states[server]).role == LEADER]

    # The nemesis

    def _react(self, server: int, before: State, _event: Event, step: Step) -> None:
        then, now = self.guide.view(before), self.guide.view(step.state)
        if now is then:
            return
        changes = {"role": (then.role, then.term) != (now.role, now.term), "log": then.log_end != now.log_end}
        change = next((name for name in changes if changes[name]), "commit" if now.commit > then.commit else "")
        if not change or not (then.is_up and now.is_up):
            return
        if now.role == LEADER and change == "role" and self.chance(self._heal_rate):
            self._soon(self._heal)
        if now.role == LEADER and change != "commit" and self.chance(self._command_rate):
            self._soon(partial(self.run.fire, server, "command"))
        if self.chance(self._reaction_rates.setdefault((now.role, change), self.random.choice(REACTION_RATES))):
            self._soon(partial(self._strike, None if self.chance(OTHER_VICTIM_RATE) else server))

    def _soon(self, action: Callable[[], object]) -> None:
        """Schedule *action* before the messages of a step arrive, between two of them, or after their responses."""
        self.clock.after(self.random.choice((0, 0, 1, 3)) * self._delay_ms(self._latency), action)

    def _request(self) -> None:
        if self.chance(OTHER_REQUEST_RATE):
            self.requests.request(self.clocked)
        else:
            for leader in self.shuffled(self._leaders())[:1]:
                self.run.fire(leader, "command")

    def _strike(self, victim: int | None = None) -> None:
        """Start a fault. If it would leave no healthy majority, and so stop all progress, the others end first."""
        victim = self.requests.pick_victim() if victim is None else victim
        faulty = {node for node in self.actors if any(self._left_ms(fault, node) for fault in FAULTS)}
        if 2 * len({*faulty, victim}) > len(self.actors):
            self._heal()
        if victim in self._leaders() and self.chance(self._hurry_rate):
            rivals = self.shuffled(server for server in self.actors if server != victim)
            for rival in rivals[: self.random.choice((1, 1, 2))]:
                self._soon(partial(self._hurry, rival))
        self._start_fault(self.random.choice(self._faults), victim, self._duration_ms(FAULT_TIMEOUTS))

    def _heal(self) -> None:
        self._ends_ms.clear()
        self._timers.paused.clear()
        for server in self.actors:
            if not self.guide.view(self.run.states[server]).is_up:
                self.run.fire(server, "restart")

    def _hurry(self, server: int) -> None:
        """Advance the clock of *server* alone until it sends, for at most three election timeouts."""
        waiting = len(self.run.sent)
        for number in range(1, 3 * self.ticks_per_timeout):
            if len(self.run.sent) == waiting:
                self.tick(server, number)

    # Ticks and messages

    def tick(self, node: int, number: int) -> None:
        """Advance the clock of *node*. Its RPCs fail after about an election timeout."""
        run, view = self.run, self.guide.view(self.run.states[node])
        is_timeout = number % self.ticks_per_timeout == 0
        if is_timeout:
            run.fire(node, FAIL_CALL)
        if self._lengths is not None:
            run.fire(node, ELAPSE)
        elif view.role == LEADER:
            run.fire(node, "heartbeat")
            if is_timeout:
                self.guide.let_time_pass(run, node, idle_rounds=1)
        else:
            self._silent_ticks[node] += 1
            if self._silent_ticks[node] == HEARTBEATS:
                self.guide.forget_leader(run, node)
            if self._silent_ticks[node] > self.random.randint(HEARTBEATS, 2 * HEARTBEATS):
                self._silent_ticks[node] = 0
                if self.guide.may_stand(node, view):
                    run.fire(node, "timeout")

    def arrive(self, packet: Packet) -> bool:
        """Also restart the election timer, if the message comes from the leader."""
        if not super().arrive(packet):
            return False
        if self.chance(self._copy_rate):
            self._soon(partial(self.run.deliver, packet))
        sender, receiver = (self.guide.view(self.run.states[end]) for end in packet.link)
        if sender.role == LEADER and sender.term == receiver.term:
            self._silent_ticks[packet.target] = 0
        return True


class TickShrinker(Shrinker):
    """Joins each row of silent ticks and the tick that ends it into one move. None of those ticks can go alone."""

    def _minimise(self) -> None:
        if any(move.kind == ELAPSE for move in self._best) and not self._is_over():
            self._join(self._tick_rows(), MOST_HALVINGS)
        super()._minimise()

    def _tick_rows(self) -> list[dict[int, str]]:
        """Return the event that replaces each tick of a row, by the number of its move. A silent one gets none."""
        run, view = self._new_run(self.pending.mode), cast(RaftHints, self._variant.guide).view
        rows, open_rows = list[dict[int, str]](), dict[int, dict[int, str]]()

        def observe(server: int, before: State, event: Event, step: Step) -> None:
            then, now = view(before), view(step.state)
            if event == Local(ELAPSE):
                if server not in open_rows:
                    rows.append(open_rows.setdefault(server, {}))
                kind = "heartbeat" if then.role == LEADER else "timeout" if then.term != now.term else "timer"
                is_silent = then == now and not (step.sends or step.outputs)
                row = open_rows[server] if is_silent else open_rows.pop(server)
                row[run.moves[-1].number] = "" if is_silent else kind

        with suppress(Found, RunEnds), run.observed_by(observe):
            run.begin()
            for move in self._best:
                repeat_move(run, move)
        return rows

    def _join(self, rows: Sequence[Mapping[int, str]], halvings: int) -> None:
        """Replace *rows* if the run fails so too. Otherwise try each half of them."""
        kinds = {number: kind for row in rows for number, kind in row.items()}
        moves = [
            move._replace(event=Local(kinds[move.number]), choice=None) if move.number in kinds else move
            for move in self._best
            if kinds.get(move.number) != ""
        ]
        if rows and not self._is_over() and not self._attempt(moves).fails and halvings:
            for half in rows[len(rows) // 2 :], rows[: len(rows) // 2]:
                self._join(half, halvings - 1)
