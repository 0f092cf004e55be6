"""The fair scheduler: it decides what happens next in a Raft cluster without faults.

1. Messages arrive in the order in which they were sent.
2. When none is left, the servers do their background work, such as a write.
3. When the cluster is quiet, nothing can answer an open RPC any more, so it fails.
4. Leaders send heartbeats. A server that hears its leader does not time out: a forced election would hide a leader that
   is stuck.
5. Of the other servers, one times out, each in its turn. A turn lasts until the server has campaigned in a term that is
   new to all, or gets no further. Nothing disturbs that election, which is the best case of random timeouts.

`RunScheduler` has rules 1 to 3. `FairScheduler` adds rules 4 and 5, and tells a backlog from a cluster that never comes
to rest.

The virtual clock does not decide whether a Raft is stuck. An adapter replaces random timeouts by fixed ones, so a
correct Raft could split its votes again and again.

When a recovery check stalls, a background `timer` without work is undone. If it stayed in the run, each try would
advance the clock, and the heartbeats that follow would look like a livelock.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from typing import Final

from checker.model.live import StaleState
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.simulation.hints import RaftHints
from checker.raft.view import CANDIDATE, LEADER, ServerView
from checker.runs.run import Packet, Run
from checker.simulation.guide import Inconclusive
from checker.simulation.strategy import MOST_MESSAGES

MAX_BACKLOG: Final = 10_000  # turns of background work in a row; one ignored timeout can queue 200 writes


class FairScheduler(RunScheduler):
    """Also fires the timers of *run*, in rounds: `beat`, `give_up_calls`, `fire_timers`.

    is_idle: the last round has made no progress, so even unlikely background work is tried. The caller sets it.
    candidates: the servers that a timeout of this scheduler has left as candidates.
    """

    def __init__(self, hints: RaftHints, run: Run, gone: Collection[int] = ()) -> None:
        super().__init__(run, hints.background, gone)
        self.hints, self.is_idle = hints, False
        self._heard: set[int] = set()  # these servers have heard their leader in this round
        self._turn = 0
        self.candidates: set[int] = set()

    def view(self, server: int) -> ServerView:
        """Return the fields of *server*."""
        return self.hints.view(self.run.states[server])

    def leaders(self) -> list[int]:
        """Return the leaders that have not been removed."""
        hints, states = self.hints, self.run.states
        return [
            at for at in self.servers if (view := hints.view(states[at])).role == LEADER and hints.is_serving(at, view)
        ]

    def leader(self) -> int | None:
        """Return the leader of the latest term."""
        leaders = self.leaders()
        return leaders[0] if len(leaders) == 1 else max(leaders, key=lambda one: self.view(one).term, default=None)

    def members(self, leader: int | None) -> list[int]:
        """Return the servers that count. An operator shuts down those that *leader* has removed."""
        members = self.servers if leader is None else self.hints.members(self.view(leader))
        return [server for server in self.servers if server in members]

    def settle(self, backlog: int = 0) -> bool:
        """Run until the cluster is quiet. Go on past the limit while a backlog of work or messages shrinks."""
        earlier, last_size = self.busy_moves, math.inf
        while not super().settle(backlog):
            turns = self._drain_work()
            backlog = len(self.run.sent)
            if not MOST_MESSAGES < turns + backlog < last_size:
                return False
            last_size = turns + backlog
            if turns > MOST_MESSAGES:  # those moves were no livelock
                self.busy_moves = earlier
        return True

    def _drain_work(self) -> int:
        """Do the queued background work, and return the number of turns, or 0 if the servers return to a state.

        No message arrives and no timer fires meanwhile, so nothing adds to the queues. Raise Inconclusive if the work
        neither ends nor repeats.
        """
        run, kinds = self.run, [kind for kind in self.background if kind != "timer"]
        saved = [*run.states]
        for turn in range(MAX_BACKLOG):
            if not sum(run.fire(server, kind) for server in self.servers for kind in kinds):
                return turn
            if run.can_fork and run.states == saved:
                return 0
            if turn.bit_count() == 1:  # Brent's cycle detection
                saved = [*run.states]
        if not run.can_fork:
            raise StaleState("asynchronous storage never becomes idle, and only saved states show whether it repeats")
        raise Inconclusive

    def deliver(self, packet: Packet) -> bool:
        """Deliver *packet*, and note whether its target has heard its leader."""
        run, view = self.run, self.hints.view
        if packet.target not in self.servers or not run.deliver_in_turn(packet):
            return False
        if packet.target in self._heard or (sender := view(run.states[packet.source])).role != LEADER:
            return True
        if self.hints.is_serving(packet.source, sender) and sender.term == view(run.states[packet.target]).term:
            self._heard.add(packet.target)
        return True

    def try_work(self, server: int, kind: str) -> bool:
        """Try the background event *kind* if it is likely to have work."""
        tries_all = self.is_idle and self.run.replace_kind != self.hints.forward_kind  # an idle poll would pass time
        is_due = tries_all or self.hints.is_worth_trying(kind, self.run.states[server], self.run.random)
        return is_due and self.run.fire(server, kind)

    def beat(self) -> bool:
        """Let the leaders send heartbeats, and deliver what follows. Return False if messages go on."""
        self._heard.clear()
        for leader in self.leaders():
            self.run.fire(leader, "heartbeat")
        is_quiet, latest = self.settle(), self.leader()
        for _ in range(2 * len(self.run.states)):  # the rest of its last round of RPCs, and a whole one
            if not is_quiet or latest is None or {latest, *self._heard} >= {*self.members(latest)}:
                break
            if not (self.fail_call(latest) or self.hints.traits.has_rpc_timeouts()):
                break
            self.run.fire(latest, "heartbeat")
            is_quiet = self.settle()
        return is_quiet

    def fire_timers(self, idle_rounds: int, *, keeps_leader: bool = False, rotates: bool = False) -> bool:
        """Let one server time out. Return True if it keeps its turn, because its term was behind and has risen.

        A server need not learn the term of a candidate that it ignores or refuses. If all campaigned equally often, the
        one with the best log could stay behind for ever, and only ask for votes that are given already.

        With *keeps_leader*, no follower of the leader's term times out. With *rotates*, the server after a deposed
        leader has the next turn; otherwise the server after the candidate would win each time.
        """
        run, leaders = self.run, self.leaders()
        self._restart_removed_leaders(leaders)
        latest = self.leader()
        silent = [server for server in self.members(latest) if server not in self._heard and server not in leaders]
        if latest is not None and keeps_leader:
            silent = [server for server in silent if self.view(server).term != self.view(latest).term]
        for leader in leaders:
            self.hints.let_time_pass(run, leader, idle_rounds)
        for server in silent:
            self.hints.end_leases(run, server)
            self.hints.forget_leader(run, server)
        terms = {server: self.view(server).term for server in self.servers}
        candidate = self._campaign(sorted(silent, key=lambda server: (server - self._turn) % len(run.states)))
        if candidate is None:
            return False
        keeps_turn = terms[candidate] < min(max(terms.values()), self.view(candidate).term)
        self._turn = candidate if keeps_turn else candidate + 1
        if latest is not None and self.leader() is None and rotates:
            self._turn = latest + 1
        return keeps_turn

    def _restart_removed_leaders(self, leaders: Collection[int]) -> None:
        """Do what an operator does with a server that leads on after its removal."""
        for server in self.servers:
            is_removed = self.view(server).role == LEADER and server not in leaders
            if is_removed and "restart" in self.run.rules.kinds and self.run.fire(server, "crash"):
                self.run.fire(server, "restart")

    def _campaign(self, servers: Iterable[int]) -> int | None:
        """Run an election of the first of *servers* that can time out, and return it."""
        candidate = next((server for server in servers if self.run.fire(server, "timeout")), None)
        if candidate is not None and self.view(candidate).role == CANDIDATE:
            self.candidates.add(candidate)
        is_quiet = self.settle()
        if candidate is not None:
            for _ in self.run.states:
                is_waiting = is_quiet and self.view(candidate).role == CANDIDATE
                is_quiet = is_waiting and self.fail_call(candidate) and self.settle()
        return candidate
