"""Checks which steps restart the election timer.

In a search, a timer may fire at any moment, so a wrong restart changes no state. In a real cluster it causes duelling
candidates or a late election.
"""

from __future__ import annotations

from functools import partial

from checker.model.properties import Reason, StepRule
from checker.model.system import ActorId, Deliver, Event, State, Step
from checker.raft.builtin.properties import server_of
from checker.raft.builtin.system import RaftSystem
from raftframe.effects import StartTimer, Timer
from raftframe.events import MessageReceived
from raftframe.marks import Mark
from raftframe.messages import PreVote, RequestVote


def votes_restart_the_timer(system: RaftSystem) -> StepRule:
    """Return a step rule: granting a vote must restart the election timer (figure 2), but a pre-vote must not."""
    return StepRule("votes_restart_the_timer", partial(_check_restart, system))


def _check_restart(system: RaftSystem, actor: ActorId, before: State, event: Event, _step: Step) -> Reason:
    server = server_of(before)
    if server.state is None or not isinstance(event, Deliver) or not isinstance(event.message, RequestVote | PreVote):
        return None
    _, result = system.take(server, MessageReceived(event.message))  # the checker's step leaves timers out
    restarts = any(isinstance(effect, StartTimer) and effect.timer is Timer.ELECTION for effect in result.effects)
    if isinstance(event.message, PreVote) and restarts:
        return f"{actor} reset its election timer for a pre-vote of {event.source}"
    if Mark.GRANTED_VOTE in result.marks and not restarts:
        return f"{actor} voted for {event.source}, and did not reset its election timer"
    return None
