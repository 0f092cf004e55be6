"""Makes the moves that `checker/runs/replaying.py` selects in a cluster, which records each as a line of a scenario.

A recorded event that is impossible is skipped. Shrinking depends on this tolerance, because it removes events. If no
message has the name in an event, for instance because a removed event has changed a field, the most similar one takes
its place. No action of a search may be impossible.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence

from attrs import evolve

from checker.model.describing.message_text import describe_message
from checker.model.state_space import Action
from checker.model.system import Event, Message
from checker.runs.moves import DELIVER, DISCONNECT, DROP, LOCAL, Move, Packet
from checker.runs.replaying import VERBS, exact_move, similar_choices, similar_packets
from checker.runs.run import find_packet
from checker.traces.matching import EVENT, MESSAGE_VERBS, SavedStep, StepMatcher
from scenarios.language.tree import Statement
from scenarios.runner.cluster import trace_recorder
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.messages import Envelope, Matcher
from scenarios.runner.cluster.setup import Setup
from scenarios.runner.cluster.trace_recorder import MessageName, ReplayableEvent
from scenarios.runner.errors import ActionError, NothingToActOn
from scenarios.runner.resolving import Resolver


class ScenarioMatcher(StepMatcher):
    """Reads messages in the words of a dialect."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup.system)
        self._setup = setup

    def type_of(self, message: Message) -> str:
        kind = self._setup.message_type(message)
        return "" if kind == "any" else kind

    def shared_words(self, step: SavedStep, message: Message) -> int:
        matcher, text = Matcher(self._setup), describe_message(self._system, message)
        return sum(matcher.has_word(message, text, word) for word in step.words)


class Replayer:
    """Carries out events in *cluster*, one after the other. A dialect adds its own in a subclass."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def execute(self, event: ReplayableEvent) -> bool:
        """Execute *event*. Return False if it is impossible."""
        self.cluster.recorder.line = event.line
        try:
            if event.message is not None:
                return self._move_message(event, event.message)
            return event.server is not None and event.server in self.cluster.servers and self._at(event.server, event)
        except NothingToActOn:
            return False

    def as_written(self, event: ReplayableEvent) -> ReplayableEvent:
        """Return *event* with the line that has its effect in the current state."""
        return event

    def _at(self, name: str, event: ReplayableEvent) -> bool:
        cluster, choice = self.cluster, event.choice
        match event.verb:
            case trace_recorder.COMMAND if cluster.is_up(name):
                cluster.command(name, event.payload, choice)
            case "event":
                cluster.local(name, event.detail, choice)
            case "flush":
                return cluster.flush(name)
            case "disconnect":
                cluster.disconnect(name, event.payload)
            case "crash" if cluster.is_up(name):
                cluster.crash(name, losing_unsynced=event.detail == "losing unsynced", choice=choice)
            case "restart" | "start" if cluster.can_restart(name):
                cluster.start(name, verb=event.verb, empty=event.detail == "empty", choice=choice)
            case _:
                return False
        return True

    def _move_message(self, event: ReplayableEvent, name: MessageName) -> bool:
        cluster, verb = self.cluster, VERBS[event.verb]
        envelopes = cluster.messages.matching(name.matcher(cluster.setup), to_deliver=verb == DELIVER)
        if not envelopes:
            kind = "" if name.type == "any" else name.type
            return self._move_similar(SavedStep(event.verb, name.source, name.target, kind, choice=event.choice))
        if verb == DELIVER and cluster.obstacle(envelopes[0]) is not None:
            return False
        self._move(verb, envelopes[0], event.choice)
        return True

    def take_similar(self, step: SavedStep, fire: Callable[[str], None]) -> bool:
        """Take the step that is most similar to *step*, if there is one. *fire* takes a local event with a choice."""
        if step.verb != EVENT:
            return step.verb in MESSAGE_VERBS and self._move_similar(step)
        try:
            fire(self._choice(step, self.cluster.local_event(step.kind)))
        except NothingToActOn:
            return False
        return True

    def _move_similar(self, step: SavedStep) -> bool:
        cluster, verb = self.cluster, VERBS[step.verb]
        packets = self._deliverable() if verb == DELIVER else cluster.run.flight
        for packet in similar_packets(cluster.run, step, ScenarioMatcher(cluster.setup), packets):
            envelope = cluster.messages.envelope_of(packet)
            if verb != DELIVER or cluster.obstacle(envelope) is None:
                self._move(verb, envelope, self._choice(step, packet.event))
                return True
        return False

    def _choice(self, step: SavedStep, event: Event) -> str:
        return next(iter(similar_choices(self.cluster.run, self.cluster.indexes[step.target], event, step.choice)), "")

    def _deliverable(self) -> list[Packet]:
        messages = self.cluster.messages
        return [envelope.packet for envelope in messages.deliverable if not messages.is_held(envelope)]

    def _move(self, verb: int, envelope: Envelope, choice: str) -> None:
        if verb == DELIVER:
            self.cluster.deliver(envelope, choice=choice)
        else:
            (self.cluster.drop if verb == DROP else self.cluster.duplicate)(envelope)

    def follow(self, actions: Iterable[Action]) -> None:
        """Replay the *actions* of a search exactly, without pause points. Raise ActionError if one does not fit."""
        cluster, later = self.cluster, deque(actions)
        points, cluster.pauses.points = cluster.pauses.points, []
        while later:
            action = later.popleft()
            if (move := exact_move(cluster.run, action, self._deliverable())) is None:
                raise ActionError(f"the found path does not fit: {action} is not in flight (please report this)")
            self.apply(move, later)
        cluster.pauses.points = points

    def apply(self, move: Move, later: deque[Action]) -> None:
        """Make *move*. A dialect whose line stands for further actions takes those out of *later*.

        A search has no outboxes and no inboxes: whatever was sent is on the wire, and a crash does not touch it.
        """
        cluster, name = self.cluster, self.cluster.names[move.actor]
        if move.verb == LOCAL:
            self._perform(self.events_for(name, move.kind, move.choice or ""))
            if name not in cluster.pauses.paused:
                cluster.flush(name)
        elif move.verb == DISCONNECT:
            cluster.disconnect(name, cluster.names[move.peer])
        else:
            packet = find_packet(self._deliverable(), move)
            assert packet is not None, "the move was made from it"
            self._move(move.verb, cluster.messages.envelope_of(packet), move.choice or "")

    def events_for(self, name: str, kind: str, choice: str) -> list[ReplayableEvent]:
        """Return the events that stand for a local event of a search. A crash in a search is a power failure."""
        verb, detail = {"crash": ("crash", "losing unsynced"), "restart": ("restart", "")}.get(kind, ("event", kind))
        return [ReplayableEvent(verb, name, detail, choice=choice)]

    def saved_steps(self, line: Statement, earlier: Sequence[Statement], resolver: Resolver) -> Sequence[SavedStep]:
        """Return the steps of a search for a *line* of a dialect that takes several, after the *earlier* lines."""
        return ()

    def _perform(self, events: Iterable[ReplayableEvent]) -> None:
        messages = self.cluster.messages
        for event in events:
            for stage in ("arrived", "sent") if self._is_crash(event) else ():
                for envelope in messages.of(str(event.server), stage):
                    envelope.stage = "in-flight"
            if not self.execute(evolve(event, line=self.cluster.recorder.line)):
                raise ActionError(f"the found path does not fit: `{event}` is impossible (please report this)")

    def _is_crash(self, event: ReplayableEvent) -> bool:
        return event.verb == "crash"
