"""The states of a scenario in the explorer."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from attrs import evolve, frozen

from checker.errors import UsageError
from checker.model.abilities import abilities_of
from checker.model.describing.message_text import kind_of
from checker.model.properties import as_property, properties_for, without_states
from checker.model.support.grouping import grouped
from checker.traces.json_format import to_json
from checker.traces.pytest_file import ImportableName, attribute_with, render_pytest
from checker.traces.recorder import sent_message
from checker.traces.recording import describe_state
from checker.traces.replay import Properties, ReplayError, replay
from checker.traces.trace import FOUND_BY
from checker.traces.variants import TraceVariant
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
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import COMMAND
from scenarios.runner.counterexamples.counterexample import headers_of, in_a_line
from scenarios.runner.dialect import Dialect
from scenarios.runner.files import load_to_run, run_loaded
from scenarios.runner.next_events import NextEvent
from scenarios.runner.results import Failure
from scenarios.runner.setting_up import named_settings
from scenarios.runner.user_code import importable_name, load_name, reference_for
from scenarios.session import ScenarioSession

if TYPE_CHECKING:
    from checker.engine.watchdog import ProgressCallback

_FAULTS: Final = frozenset({"drop", "duplicate"})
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
        """A line that a user could type."""
        if self.session.setup.headers.get("app") == "bank":
            return "client c1 credit 5 to s1"
        return next((event.line for event in self.session.events()), "settle")

    @property
    def budgets(self) -> Mapping[str, int]:
        """The budgets of a search, with the usual amounts."""
        usual = ("timeouts",) if self.takes_commands else {*self.session.budgets} - {*NETWORK_BUDGETS.values()}
        return {budget: 2 if budget in usual else 0 for budget in self.session.budgets}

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
        failures = list(session.step(count))
        if session.next_statement is None:
            failures[-1] += tuple(one for one in session.result().failures if one not in session.failures)
        return ScenarioPosition(session, self.title), [tuple(map(_broken_by, each)) for each in failures]

    def actors(self) -> tuple[ActorView, ...]:
        events = grouped((event.server, event) for event in self.session.events())
        with self.session.importing():
            return tuple(self._actor(name, events.get(name, [])) for name in self.session.cluster.names)

    def _actor(self, name: str, events: list[NextEvent]) -> ActorView:
        cluster = self.session.cluster
        server, system, actor = cluster.servers[name], cluster.system, cluster.setup.actors[name]
        waiting = [envelope for envelope in cluster.messages.deliverable if envelope.target == name]
        return ActorView(
            name,
            describe_state(system, actor, server),
            "down" if not cluster.is_up(name) else "up" if cluster.is_running(name) else "paused",
            log_of(actor, server) if (log_of := abilities_of(system).log_of) else None,
            tuple(_choice(event) for event in events if event.message is None),
            tuple(self._message(envelope, events) for envelope in waiting),
            field_texts(own_description(system, server)),
        )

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
        )

    def broken(self) -> tuple[BrokenProperty, ...]:
        return tuple(map(_broken_by, self.session.violations()))

    def clients(self) -> tuple[str, ...]:
        return tuple(self.session.setup.client_lines(self.session.cluster) or ())

    def search(self, request: SearchRequest, progress: ProgressCallback, stop: Callable[[], bool]) -> SearchSummary:
        """Search from here. Raise UsageError if *request* does not fit."""
        found = self.session.search(
            request.bounds,
            goal=request.goal or None,
            commands=request.commands,
            progress=progress,
            stop=stop,
        )
        if found.lines or found.violated:
            way = "one line" if len(found.lines) == 1 else f"{len(found.lines)} lines"
            end = f"{found.violated} is violated" if found.violated else "the goal"
            return SearchSummary(found.lines, f"found in {found.states:,} states, {way} from here: {end}")
        if not found.is_complete:
            return SearchSummary((), "nothing found so far: the search was stopped", is_cut=True)
        return SearchSummary((), f"nothing found: all {found.states:,} states within these bounds were searched")

    def save(self, title: str, path: Path) -> SavedFile:
        """Return the new file for *path* that ends here, after a run of it. Raise UsageError if there can be none."""
        if path.suffix != ".scenario" and self.session.setup.references:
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
            # A trace and a test know a property by its own name, and a scenario by that of its variable.
            references = [each for key, each in setup.references if key == "invariant"]
            own = {each: as_property(load_name(each, "a property")) for each in references}
            properties = properties_for(setup.system, (*setup.standard_properties, *own.values()), adds_own=False)
            try:
                execution = replay(setup.system, actions, properties=properties, network=setup.network)
            except ReplayError as error:
                raise UsageError(f"only a scenario can hold this run: {error}") from error
            trace, violation = execution.trace(title, {"network": setup.network}), execution.violation
            trace = evolve(trace, about={**trace.about, FOUND_BY: _check_command(setup)})
            if path.suffix != ".py":
                return SavedFile(to_json(trace), "pass" if violation is None else f"fail: {violation.property}")
            if violation is None:
                raise UsageError("a test needs a run that violates a property; end the name in .scenario to save it")
            named = (importable_name(each) for each, one in own.items() if one.name == violation.property)
            attribute = attribute_with(setup.system, Properties.by_shape(properties).named(violation.property))
            text = render_pytest(
                trace, path, system=_importable_system(setup), violated=next(named, None), own=attribute
            )
        return SavedFile(text, f"fail: {violation.property}")


def _check_command(setup: Dialect) -> str:
    """Return the call of `raftframe check` that has the system and the invariants of *setup*."""
    words, here = ["raftframe", "check", "--network", setup.network], Path("check")
    for key, reference in setup.references:
        words += [f"--{key}", reference_for(here, reference)] if key in ("system", "invariant") else []
    for name, text in setup.header.settings:
        words += ["--setting", f"{name}={text}"]
    count = setup.header.server_count
    return shlex.join(words if count is None else [*words, "--servers", str(count)])


def _importable_system(setup: Dialect) -> ImportableName:
    """Return how a test imports the system of *setup*, with its size and its settings."""
    reference, count = setup.references[0][1], setup.header.server_count
    system = importable_name(reference, "" if count is None else f"servers={count}")
    is_resized = system.arguments is None and hasattr(setup.system, "with_servers")  # else a function has the size
    settings = named_settings(setup.system, setup.header.settings)
    return evolve(system, calls=TraceVariant(count if is_resized else None, settings).calls)


def _broken_by(failure: Failure) -> BrokenProperty:
    return BrokenProperty(failure.violation.property, without_states(failure.violation.reason))


def _choice(event: NextEvent) -> Choice:
    effect = event.effect
    if effect is None:
        return Choice(event.line, event.verb, _PLAIN_EFFECTS.get(event.verb, ""))
    return Choice(event.line, event.verb, str(effect), not effect, bool(effect.violates), effect.departure)
