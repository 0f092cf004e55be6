"""The states of a scenario in the explorer."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Final

from attrs import frozen

from checker.model.abilities import abilities_of
from checker.model.describing.message_text import kind_of
from checker.model.properties import without_states
from checker.model.support.grouping import grouped
from checker.objects.world.output import OUTPUT
from checker.traces.fitting import counted
from checker.traces.recorder import sent_message
from checker.traces.recording import describe_state
from checker.views.own_fields import field_texts, own_description
from checker.workloads.clients import ClientState, outcome_text
from checker.workloads.operations import operation_text
from scenarios.explorer.position import ActorView, BrokenProperty, Choice, SearchRequest, SearchSummary, WaitingMessage
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.next_events import NextEvent
from scenarios.runner.results import Failure
from scenarios.session import ScenarioSession

if TYPE_CHECKING:
    from checker.engine.watchdog import ProgressCallback

_FAULTS: Final = frozenset({"drop", "duplicate"})
_CRASHES: Final = frozenset({"crashes", "restarts"})
_PLAIN_EFFECTS: Final = {"flush": "sends its outbox"}
_STAGES: Final = {"sent": "in the outbox", "in-flight": "", "arrived": "in the inbox", "handled": "handled before"}


@frozen
class ScenarioPosition:
    """One state of a run, as a session that never changes."""

    session: ScenarioSession
    title: str

    @property
    def takes_commands(self) -> bool:
        return self.session.setup.client_lines(self.session.cluster) is not None

    @property
    def example(self) -> str:
        """A line that a user could type and cannot click, or an empty text."""
        return "client c1 credit 5 to s1" if self.session.setup.headers.get("app") == "bank" else ""

    @property
    def budgets(self) -> Mapping[str, int]:
        """The budgets of an exhaustive search, with the usual amounts."""
        own = {kind.budget for kind in self.session.setup.kinds.values() if kind.is_expected}
        usual = {"timeouts"} if self.takes_commands else {*own, "calls"} - {*NETWORK_BUDGETS.values()}
        return {one: 1 if one in _CRASHES else 2 if one in usual else 0 for one in self.session.budgets}

    def ruled_out(self, without: Collection[str]) -> tuple[str, ...]:
        """Return the budgets that are in *without*, or that the project leaves out."""
        names = {*without, *self.session.run.instance.header.without}
        return tuple(budget for budget in self.session.budgets if budget in names)

    def after(self, line: str) -> ScenarioPosition:
        """Return the position after *line*. Raise UsageError if it cannot be read or carried out."""
        session = self.session.copy()
        session.execute(line)
        return ScenarioPosition(session, self.title)

    def after_statements(self, count: int) -> tuple[ScenarioPosition, list[tuple[BrokenProperty, ...]]]:
        """Return the position after the next *count* statements of the file, and what each of them has broken.

        Raise LineError if one cannot be carried out.
        """
        session = self.session.copy()
        broken = [tuple(map(_broken_by, each)) for each in session.step(count)]
        if session.next_statement is None:
            known = {*map(_broken_by, session.failures)}
            broken[-1] += tuple(one for one in map(_broken_by, session.result().failures) if one not in known)
        return ScenarioPosition(session, self.title), broken

    def actors(self, *, with_choices: bool = True) -> tuple[ActorView, ...]:
        """Return the actors. Their choices take most of the time, since each is tried."""
        with OUTPUT.discarded():
            events = grouped((event.server, event) for event in (self.session.events() if with_choices else ()))
        with self.session.importing():
            return tuple(self._actor(name, events.get(name, [])) for name in self.session.cluster.names)

    def _actor(self, name: str, events: list[NextEvent]) -> ActorView:
        cluster = self.session.cluster
        server, system, actor = cluster.servers[name], cluster.system, cluster.setup.actors[name]
        waiting = [envelope for envelope in cluster.messages.deliverable if envelope.target == name]
        steps = [event for event in events if event.message is None and not self._is_idle_client_link(event)]
        is_client = type(server) is ClientState  # all its calls have the same effect
        return ActorView(
            name,
            _client_fields(server) if is_client else describe_state(system, actor, server),
            "down" if not cluster.is_up(name) else "up" if cluster.is_running(name) else "paused",
            log_of(actor, server) if (log_of := abilities_of(system).log_of) else None,
            tuple(_choice(event, with_effect=not is_client) for event in steps),
            tuple(self._message(envelope, events) for envelope in waiting),
            field_texts(own_description(system, server)),
        )

    def _is_idle_client_link(self, event: NextEvent) -> bool:
        """Check whether *event* disconnects a client, and loses nothing. Clients get no notice of that."""
        cluster, ends = self.session.cluster, {event.server, event.detail}
        if event.verb != "disconnect" or type(cluster.servers[event.detail]) is not ClientState:
            return False
        return not any({envelope.source, envelope.target} == ends for envelope in cluster.messages.live)

    def _message(self, envelope: Envelope, events: list[NextEvent]) -> WaitingMessage:
        kind = kind_of(envelope.text)
        rest = envelope.text.removeprefix(kind).strip()
        own = [event for event in events if event.message == envelope.number]
        holds = self.session.cluster.messages.holds_on(envelope)
        fields = sent_message(envelope, self.session.cluster.system).own
        return WaitingMessage(
            kind,
            envelope.source,
            rest,
            f"held by {' '.join(holds)}" if holds else _STAGES[envelope.stage],
            tuple(_choice(event) for event in own if event.verb == "deliver"),
            tuple(_choice(event) for event in own if event.verb in _FAULTS),
            "" if fields is None else fields.description().text,
            self.session.cluster.obstacle(envelope) or "",
        )

    def broken(self) -> tuple[BrokenProperty, ...]:
        return tuple(map(_broken_by, self.session.violations()))

    def clients(self) -> tuple[str, ...]:
        return tuple(self.session.setup.client_lines(self.session.cluster) or ())

    def search(self, request: SearchRequest, progress: ProgressCallback, stop: Callable[[], bool]) -> SearchSummary:
        """Search from here. Raise UsageError if *request* does not fit."""
        with OUTPUT.discarded():
            found = self.session.search(
                request.bounds,
                goal=request.goal or None,
                commands=request.commands,
                without=request.without,
                time_s=request.time_s,
                progress=progress,
                stop=stop,
            )
        if found.is_found:
            end = f"{found.violated} is violated" if found.violated else "the goal holds"
            return SearchSummary(found.lines, f"found {counted(len(found.lines), 'line')} from here: {end}", True)
        if stop():
            return SearchSummary((), f"nothing found so far: the search was stopped; {found.summary}")
        return SearchSummary((), f"{'the goal was not reached' if request.goal else 'nothing found'}: {found.summary}")


def _broken_by(failure: Failure) -> BrokenProperty:
    return BrokenProperty(failure.violation.property, without_states(failure.violation.reason))


def _choice(event: NextEvent, *, with_effect: bool = True) -> Choice:
    effect, label = event.effect, f"{event.verb} ({event.detail})" if event.detail else event.verb
    if effect is None or not (with_effect or effect.violates):
        return Choice(event.line, label, _PLAIN_EFFECTS.get(event.verb, ""))
    is_violation = bool(effect.violates or effect.problem)
    is_quiet = not (effect or effect.lost or is_violation)
    return Choice(event.line, label, str(effect), is_quiet, is_violation, effect.departure)


def _client_fields(state: ClientState) -> dict[str, str]:
    call = "-" if state.request is None else operation_text(state.request.operation)
    return {"call": call, "outcome": outcome_text(state.outcome, state.result)}
