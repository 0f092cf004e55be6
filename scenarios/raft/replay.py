"""Carries out the recorded events of any Raft: timers and the commands of clients."""

from __future__ import annotations

from raftframe.effects import Timer
from scenarios.language.text import unquoted
from scenarios.raft.clients import Operation
from scenarios.raft.cluster import RESEND, RaftCluster
from scenarios.raft.words import AGAIN
from scenarios.runner.cluster.trace_recorder import MessageName, ReplayableEvent
from scenarios.runner.counterexamples.replay import Replayer
from scenarios.runner.errors import ActionError


class RaftReplayer(Replayer):
    """Also fires timers and sends commands."""

    cluster: RaftCluster

    def _at(self, name: str, event: ReplayableEvent) -> bool:
        cluster = self.cluster
        match event.verb:
            case "timeout" if cluster.is_up(name):
                cluster.fire(name, Timer.ELECTION)
            case "heartbeat" if cluster.leads(name):
                cluster.fire(name, Timer.HEARTBEAT)
            case "client" if cluster.is_up(name):
                client, words, label = event.payload
                try:
                    operation = self._begin_operation(client, words, event.serial, label)
                except (ValueError, ActionError):
                    return False
                cluster.ask(operation, name)
            case _:
                return super()._at(name, event)
        return True

    def _begin_operation(self, client: str, words: str, serial: int, name: str | None = None) -> Operation:
        clients, setup = self.cluster.clients, self.cluster.setup
        again = words if words.startswith(AGAIN) else clients.words_to_repeat(client, serial)
        if again is not None:
            return clients.repeat_operation(client, again.removeprefix(AGAIN), name, follow=False)
        command = setup.named(setup.parse(unquoted(words)), name)
        return clients.begin(client, command, words, name, follow=False, serial=serial)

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
