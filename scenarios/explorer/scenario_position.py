"""The states of a scenario in the explorer."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from attrs import frozen

from checker.errors import UsageError
from checker.model.properties import without_states
from checker.traces.json_format import to_json
from checker.traces.lines import kind_of
from checker.traces.pytest_file import render_pytest
from checker.traces.recorder import sent_message
from checker.traces.recording import SupportsLogs, describe_state
from checker.traces.replay import ReplayError, replay
from checker.views.own_fields import field_texts, own_description
from scenarios.explorer.position import (
    ActorView,
    BrokenProperty,
    Choice,
    SavedFile,
    SearchRequest,
    SearchSummary,
    WaitingMessage,
)
from scenarios.language.editing import with_headers
from scenarios.language.header import property_name
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import COMMAND
from scenarios.runner.counterexample import headers_of, in_a_line
from scenarios.runner.files import load_to_run, run_loaded
from scenarios.runner.next_events import NextEvent
from scenarios.runner.results import Failure
from scenarios.runner.user_code import importable_name
from scenarios.session import ScenarioSession

if TYPE_CHECKING:
    from checker.engine.watchdog import ProgressCallback

_FAULTS: Final = frozenset({"drop", "duplicate"})
_PLAIN_EFFECTS: Final = {"flush": "sends its outbox"}
_STAGES: Final = {"sent": "in the outbox", "in-flight": "", "arrived": "in the inbox", "handled": "handled before"}


@frozen
class ScenarioPosition:
    """The state of a session."""

    session: ScenarioSession
    title: str
    suffix: str = ".scenario"

    @property
    def takes_commands(self) -> bool:
        return self.session.setup.client_lines(self.session.cluster) is not None

    @property
    def example(self) -> str:
        if self.session.setup.headers.get("app") == "bank":
            return "client c1 credit 5 to s1"
        return next((event.line for event in self.session.events()), "settle")

    @property
    def budgets(self) -> Mapping[str, int]:
        usual = ("timeouts",) if self.takes_commands else {*self.session.budgets} - {*NETWORK_BUDGETS.values()}
        return {budget: 2 if budget in usual else 0 for budget in self.session.budgets}

    def after(self, line: str) -> ScenarioPosition:
        session = self.session.copy()
        session.execute(line)
        return ScenarioPosition(session, self.title)

    def after_statements(self, count: int) -> tuple[ScenarioPosition, list[tuple[BrokenProperty, ...]]]:
        """Return the position after the next *count* statements of the file, and what each of them has broken.

        Raise LineError if one cannot be carried out.
        """
        session = self.session.copy()
        failures = list(session.step(count))
        if session.next_statement is None:
            failures[-1] += tuple(one for one in session.result().failures if one not in session.failures)
        return ScenarioPosition(session, self.title), [tuple(map(_broken_by, each)) for each in failures]

    def actors(self) -> tuple[ActorView, ...]:
        events: dict[str, list[NextEvent]] = {name: [] for name in self.session.cluster.names}
        for event in self.session.events():
            events[event.server].append(event)
        with self.session.importing():
            return tuple(self._actor(name, own) for name, own in events.items())

    def _actor(self, name: str, events: list[NextEvent]) -> ActorView:
        cluster = self.session.cluster
        server, system, actor = cluster.servers[name], cluster.system, cluster.setup.actors[name]
        waiting = [envelope for envelope in cluster.messages.deliverable if envelope.target == name]
        return ActorView(
            name,
            describe_state(system, actor, server),
            "down" if not cluster.is_up(name) else "up" if cluster.is_running(name) else "paused",
            system.log_of(actor, server) if isinstance(system, SupportsLogs) else None,
            tuple(_choice(event) for event in events if event.message is None),
            tuple(self._message(envelope, events) for envelope in waiting),
            field_texts(own_description(system, server)),
        )

    def _message(self, envelope: Envelope, events: list[NextEvent]) -> WaitingMessage:
        kind = kind_of(envelope.text)
        rest = envelope.text.removeprefix(kind).strip()
        own = [event for event in events if event.message == envelope.number]
        held = f"held by {' '.join(sorted(envelope.held_by))}" if envelope.held_by else ""
        fields = sent_message(envelope, self.session.cluster.system).own
        return WaitingMessage(
            kind,
            envelope.source,
            rest,
            held or _STAGES[envelope.stage],
            tuple(_choice(event) for event in own if event.verb == "deliver"),
            tuple(_choice(event) for event in own if event.verb in _FAULTS),
            "" if fields is None else fields.description().text,
        )

    def broken(self) -> tuple[BrokenProperty, ...]:
        return tuple(map(_broken_by, self.session.violations()))

    def clients(self) -> tuple[str, ...]:
        return tuple(self.session.setup.client_lines(self.session.cluster) or ())

    def search(self, request: SearchRequest, progress: ProgressCallback, stop: Callable[[], bool]) -> SearchSummary:
        found = self.session.search(
            request.bounds,
            goal=request.goal or None,
            commands=request.commands,
            time_s=request.time_s,
            progress=progress,
            stop=stop,
        )
        return SearchSummary.after(found.lines, found.states, violated=found.violated, is_complete=found.is_complete)

    def save(self, title: str, path: Path) -> SavedFile:
        if path.suffix != self.suffix and self.session.setup.references:
            return self._save_execution(title or self.title, path)
        header = {"scenario": in_a_line(title) or in_a_line(self.title)}
        named = headers_of(self.session.setup, path)
        header |= {key: named[key] for key, _ in self.session.setup.references}
        text = with_headers(self.session.path, self.session.text, header)
        results = run_loaded(load_to_run(path, text=text)).instances
        if not results:
            raise UsageError("nothing has happened yet, so there is no run to save")
        (result,) = results
        first = f": {result.failures[0].diagnostic.message}" if result.failures else ""
        return SavedFile(text, f"{result.verdict}{first}")

    def _save_execution(self, title: str, path: Path) -> SavedFile:
        """Return the run as a test for pytest if *path* ends in `.py`, and else as a trace."""
        setup = self.session.setup
        events = self.session.cluster.recorder.replayable_events
        if any(event.verb == COMMAND for event in events):
            raise UsageError("only a scenario can hold a run with commands; end the name in .scenario")
        actions = [action for event in events if (action := event.as_action(setup)) is not None]
        with self.session.importing():
            try:
                execution = replay(setup.system, actions, properties=setup.properties, network=setup.network)
            except ReplayError as error:
                raise UsageError(f"only a scenario can hold this run: {error}") from error
            trace, violation = execution.trace(title, {"network": setup.network}), execution.violation
            if path.suffix != ".py":
                return SavedFile(to_json(trace), "pass" if violation is None else f"fail: {violation.property}")
            if violation is None:
                raise UsageError("a test needs a run that violates a property; end the name in .scenario to save it")
            (_, system), *properties = setup.references
            named = (importable_name(each) for _, each in properties if property_name(each) == violation.property)
            servers = "" if setup.header.server_count is None else f"servers={setup.header.server_count}"
            text = render_pytest(trace, path, system=importable_name(system, servers), violated=next(named, None))
        return SavedFile(text, f"fail: {violation.property}")


def _broken_by(failure: Failure) -> BrokenProperty:
    return BrokenProperty(failure.violation.property, without_states(failure.violation.reason))


def _choice(event: NextEvent) -> Choice:
    effect = event.effect
    if effect is None:
        return Choice(event.line, event.verb, _PLAIN_EFFECTS.get(event.verb, ""))
    return Choice(event.line, event.verb, str(effect), not effect, bool(effect.violates), effect.departure)
