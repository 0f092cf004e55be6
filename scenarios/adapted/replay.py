"""Carries out the event that only an adapted Raft has: `resend`."""

from __future__ import annotations

from scenarios.adapted.cluster import RESEND, AdaptedCluster
from scenarios.raft.replay import RaftReplayer
from scenarios.runner.cluster.trace_recorder import MessageName, ReplayableEvent


class AdaptedReplayer(RaftReplayer):
    """Also delivers a message again after it was handled or lost."""

    cluster: AdaptedCluster

    def _move_message(self, event: ReplayableEvent, name: MessageName) -> bool:
        if event.verb != RESEND:
            return super()._move_message(event, name)
        cluster = self.cluster
        matchers = (name.matcher(cluster.setup, loose=loose) for loose in (False, True))
        envelopes = next(filter(None, map(cluster.ever_sent, matchers)), None)
        if envelopes is None or cluster.is_cut_off(envelopes[0]) or cluster.obstacle(envelopes[0]) is not None:
            return False
        cluster.resend(envelopes[0], event.choice)
        return True
