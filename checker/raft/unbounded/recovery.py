"""Lets the faults of a run end, and demands a leader, answers to new requests, and equal logs.

Time passes in rounds. In each, leaders send heartbeats, every message arrives, and clients ask the leader. A server
that has heard from its leader keeps still, as a real one does: a forced election would hide a leader that is stuck. Of
the others, one times out, each in its turn. Nothing disturbs its election, which is the best case that random timeouts
ever bring about. So a cluster that does not recover in this way does not recover by luck either.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any, Final

from checker.search.phases.guide import Inconclusive
from checker.search.phases.phase import deliver_in_turn

if TYPE_CHECKING:
    from checker.raft.unbounded.hints import RaftHints
    from checker.search.phases.run import SampledRun

MOST_ROUNDS: Final = 200
MOST_MOVES: Final = 5_000


class Calm:
    """The end of *run* without faults. The servers at the places *gone* take no part in it."""

    def __init__(self, guide: RaftHints, run: SampledRun, gone: Collection[int]) -> None:
        self._guide, self._run, self._gone = guide, run, gone
        self._servers = [server for server in range(len(run.states)) if server not in gone]
        self._heard: set[int] = set()
        self._turn = 0
        self._demands = list(guide.demands)
        self._asked: tuple[int, int, int] | None = None  # the leader, its term, and the number of the request
        self._served = -1  # the term in which a command was answered
        self._last_move = len(run.moves) + MOST_MOVES

    def problem(self, *, loses_messages: bool) -> str | None:
        """Return why the cluster does not recover, or None if it does. Raise Inconclusive if it never comes to rest."""
        self._end_faults(loses_messages=loses_messages)
        idle, logs = 0, self._logs()
        for _ in range(MOST_ROUNDS):
            self._beat()
            self._ask()
            problem = self._lacking()
            if problem is None:
                return None
            self._fire_timers(keeps_turn=idle >= len(self._servers) and idle % 2 == 0)
            idle, logs = idle + 1 if logs == self._logs() else 0, self._logs()
            if idle > self._guide.turns * len(self._servers):
                without = f", with {' and '.join(map(self._name, self._gone))} gone" if self._gone else ""
                return f"after the faults have ended{without}, {problem}"
        raise Inconclusive

    def _end_faults(self, *, loses_messages: bool) -> None:
        run = self._run
        run.is_patient = True
        # A leader never takes back what a follower has acknowledged, so only its successor refills a lost disk.
        has_lost_a_disk = any(run.used.get(budget) for budget in self._guide.sampled_only)
        for server in (*self._gone, *(self._leaders() if has_lost_a_disk else ())):
            run.happen(server, self._guide.crash)
        if loses_messages:
            run.lose_all()
        for server in self._servers:
            if self._shape(server).role == "down" and not run.happen(server, self._guide.restart):
                raise Inconclusive
        self._settle()

    def _shape(self, server: int) -> Any:
        return self._run.table.shape(self._run.states[server])

    def _name(self, server: int) -> str:
        return str(self._run.table.actors[server])

    def _logs(self) -> list[tuple[int, int]]:
        return [(shape.last_index, shape.commit) for shape in map(self._shape, self._servers)]

    def _leaders(self) -> list[int]:
        return [server for server in self._servers if self._shape(server).role == "leader"]

    def _leader(self) -> int | None:
        return max(self._leaders(), key=lambda server: self._shape(server).term, default=None)

    def _members(self, leader: int | None) -> list[int]:
        """Return the servers that count. An operator shuts down those that the leader has removed."""
        members = None if leader is None else self._shape(leader).members
        return [one for one in self._servers if members is None or self._run.table.actors[one] in members]

    def _settle(self) -> None:
        """Let everything happen that needs no timer."""
        run, stimuli = self._run, self._run.table.stimuli
        while len(run.moves) < self._last_move:
            before = len(run.moves)
            for message in [one for one in run.flight if stimuli[one].target not in self._gone]:
                if deliver_in_turn(run, message):
                    self._note(stimuli[message].source, stimuli[message].target)
            for server in self._servers:
                for name in run.table.background:
                    run.happen(server, name)
            if len(run.moves) == before:
                return
        raise Inconclusive

    def _note(self, source: int, target: int) -> None:
        sender = self._shape(source)
        if source not in self._gone and sender.role == "leader" and sender.term == self._shape(target).term:
            self._heard.add(target)

    def _beat(self) -> None:
        self._heard.clear()
        for leader in self._leaders():
            self._run.happen(leader, self._guide.heartbeat)
        self._settle()

    def _ask(self) -> None:
        """Send the next request to the leader. A client sends it again after a refusal, or to a new leader."""
        run = self._run
        if not self._demands and (leader := self._leader()) is not None and self._shape(leader).term != self._served:
            self._demands = list(self._guide.demands[:1])  # a leader commits only with an entry of its own term
        while self._demands and (leader := self._leader()) is not None:
            demand, term = self._demands[0], self._shape(leader).term
            if self._asked is None or self._asked[:2] != (leader, term):
                number = run.used.get(run.table.kinds[run.rules.places[demand]].budget, 0)
                run.outputs.clear()
                if not run.happen(leader, demand):
                    return
                self._asked = leader, term, number
                self._settle()
            answer = self._guide.answer(demand, self._asked[2], run.outputs)
            if answer is not None:
                self._asked = None
            if not answer:
                return
            if self._demands.pop(0) == self._guide.demands[0]:
                self._served = term

    def _lacking(self) -> str | None:
        leader = self._leader()
        if leader is None:
            return "no leader is elected"
        if self._demands:
            return f"{self._name(leader)} leads, and `{self._demands[0]}` gets no answer but refusals"
        led = self._shape(leader)
        for server in self._members(leader):
            shape = self._shape(server)
            shared = min(len(shape.log), len(led.log))
            if shape.last_index != led.last_index or (shared and shape.log[-shared:] != led.log[-shared:]):
                return f"the log of {self._name(server)} never equals that of the leader {self._name(leader)}"
            if shape.commit != led.last_index:
                return f"{self._name(server)} never commits the last entry of the leader {self._name(leader)}"
        return None

    def _fire_timers(self, *, keeps_turn: bool) -> None:
        """Let one server time out. After turns in vain, each does so twice in a row: a server that ignores the one
        before it does not learn its term, and would always ask for votes that are given already.
        """
        run, guide = self._run, self._guide
        leaders = self._leaders()
        silent = [one for one in self._members(self._leader()) if one not in self._heard and one not in leaders]
        for leader in leaders:  # it checks its quorum, or gives up a transfer
            run.happen(leader, guide.leader_timer or "")
        for server in silent:
            run.happen(server, guide.expire)
        for server in sorted(silent, key=lambda one: (one - self._turn) % len(run.states)):
            if run.happen(server, guide.timeout):
                self._turn = server if keeps_turn else server + 1
                break
        self._settle()
