"""The nodes and the clients of a service in a scenario, and the replay of their calls."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from functools import partial
from random import Random
from typing import Any, Final

from checker.model.network import Posting
from checker.model.state_space import Action, Delivery
from checker.model.system import ClientCommand
from checker.runs.moves import LOCAL, Move
from checker.traces.matching import DELIVER, EVENT, SavedStep
from checker.workloads.clients import WAITING
from checker.workloads.operations import NEW, OLD, Operation, operation_text, parse_operation
from checker.workloads.service import RETRY, Service
from checker.workloads.waiting import ServiceClock, growing_jumps_ms
from scenarios.language.tree import Statement
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.node_timers import ClusterTimers
from scenarios.runner.cluster.trace_recorder import COMMAND, ReplayableEvent, StepCause, Wording
from scenarios.runner.counterexamples.replay import Replayer
from scenarios.runner.errors import NothingToActOn
from scenarios.runner.resolving import Resolver
from scenarios.services.vocabulary import ServiceCall

VIA: Final = "via"  # the detail of a call whose request stays in flight


class ServiceCluster(Cluster):
    """A cluster whose system is a `Service`."""

    system: Service

    def line_for(self, name: str, kind: str) -> str | None:
        """Return a client's event as its call, with the values that it would send."""
        if kind not in self.system.client_events:
            return super().line_for(name, kind)
        sends = [send for outcome in self.outcomes(name, self.local_event(kind)) for send in outcome.step.sends]
        postings = [Posting(name, send.target, send.message) for send in sends]
        return self.setup.sending_line(kind, name, postings) if postings else None

    def verb_for(self, kind: str, line: str) -> str:
        """Tell the calls apart, whose lines all begin with `client`."""
        return kind if kind in self.system.client_events else super().verb_for(kind, line)

    def call(self, client: str, operation: str, node: str, *, via: bool, choice: str | None = None) -> None:
        """Let *client* call *operation* at *node*. Without *via*, the node handles it at once, if it can."""
        command = ClientCommand(client, f"{operation} to {node}")
        if not self.outcomes(client, command):
            raise NothingToActOn(f"{client} has no call with an unknown outcome, which it could retry")
        sent, handled = (f"client {client} {operation} {word} {self.setup.name_in_line(node)}" for word in (VIA, "to"))
        place, wording = len(self.run.moves), Wording(COMMAND, VIA, text=sent, payload=command)
        self.take(client, StepCause(command, sent if via else handled, send_at_once=True, choice="", wording=wording))
        request = next(one for one in reversed(self.messages.everything) if one.source == client)
        if via or not request.live or self.messages.is_held(request) or self.obstacle(request) is not None:
            return
        is_latest, count = self.recorder.last_worded() == place, len(self.run.moves)
        choice = self.next_loss(node, self.event_of(request)) if choice is None else choice
        self.deliver(request, choice=choice or "")
        moves = self.run.moves[count:]
        if is_latest and moves and moves[0].is_step:  # one line stands for both steps
            self.recorder.reword(place, detail="", text=handled, choice=moves[0].choice)
            self.run.set_wording(count, None)

    def has_outcome(self, client: str) -> bool:
        """Check whether the latest call of *client* has ended."""
        return bool(self.servers[client].outcome != WAITING)

    def await_call(self, client: str) -> None:
        """Deliver messages and fire timers until *client* has an outcome, or the rounds of a recovery are over."""
        service, random = self.system, Random(self.setup.seed)
        timers = ClusterTimers(self, service.deadline_kinds, service.background)
        clock = ServiceClock(service, timers, random, timers.settle, timers.try_event)
        has_ended = partial(self.has_outcome, client)
        jumps_ms = growing_jumps_ms(service.recovery_rounds // 12)  # the rounds then last about an hour
        for number in range(service.recovery_rounds):
            if not has_ended():
                if number == 1:
                    timers.vary_random_numbers()
                if number and clock.is_polled and not timers.remaining_ms():
                    clock.jump(next(jumps_ms, 0))
                clock.take_round(number, has_ended)


class ServiceReplayer(Replayer):
    """Writes the calls of a search as lines `client`, with their values."""

    cluster: ServiceCluster

    def _at(self, name: str, event: ReplayableEvent) -> bool:
        if event.verb != COMMAND:
            return super()._at(name, event)
        operation, _, node = event.payload.text.rpartition(" to ")
        self.cluster.call(name, operation, node, via=event.detail == VIA, choice=event.choice)
        return True

    def apply(self, move: Move, later: deque[Action]) -> None:
        """Make *move*. A call is one line with the arrival that follows it at once."""
        if move.verb == LOCAL and move.kind in self.cluster.system.client_events:
            self._perform_call(move, later)
        else:
            super().apply(move, later)

    def saved_steps(self, line: Statement, earlier: Sequence[Statement], resolver: Resolver) -> Sequence[SavedStep]:
        """Return the call of a line `client`, and the arrival of its request unless that stays in flight."""
        service = self.cluster.system
        if not isinstance(line, ServiceCall) or line.is_check or line.client not in service.clients:
            return ()
        calls = [one for one in (*earlier, line) if isinstance(one, ServiceCall) and one.client == line.client]
        operations = [parse_operation(resolver.text(one.words)) for one in calls]
        requests, node = [one for one in operations if one != RETRY], line.servers[0].name
        kinds = [
            kind
            for kind, (template, target) in service.client_events.items()
            if str(target) == node and _fits(template, operations[-1])
        ]
        if not kinds or not requests:
            return ()
        client = service.clients[line.client]
        words = (f"id={client.first_id + client.stride * (len(requests) - 1)}",)
        arrival = SavedStep(DELIVER, line.client, node, requests[-1][0], words, choice=line.choice or "")
        return [SavedStep(EVENT, line.client, line.client, kinds[0]), *[arrival] * (not line.via)]

    def _perform_call(self, move: Move, rest: deque[Action]) -> None:
        """Perform the call *move*. Take the arrival of its request out of *rest*, if that comes first there."""
        cluster, client = self.cluster, self.cluster.names[move.actor]
        (send,) = cluster.choose(client, cluster.local_event(move.kind), "").step.sends
        request: Any = send.message
        is_retry = cluster.system.client_events[move.kind][0] == RETRY
        following = rest[0] if rest else None
        is_waiting = any(one.message == request for one in cluster.messages.between(client, str(send.target)))
        arrives = isinstance(following, Delivery) and (following.target, following.message) == (send.target, request)
        choice = rest.popleft().choice if arrives and not is_waiting else None  # type: ignore[union-attr]  # it arrives
        operation = operation_text(RETRY if is_retry else request.operation)
        cluster.call(client, operation, str(send.target), via=choice is None, choice=choice)


def _fits(template: Operation, operation: Operation) -> bool:
    pairs = zip(template, operation, strict=False)
    return len(template) == len(operation) and all(word in (NEW, OLD, value) for word, value in pairs)
