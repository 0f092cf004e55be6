"""Writes a sampled run after which a cluster does not recover as a scenario."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from checker.model.state_space import Action, LocalEvent
from checker.search.report import Counterexample
from scenarios.language.layout import split_lines
from scenarios.language.loader import load
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.counterexample import headers_of, replayable_events_of
from scenarios.runner.dialect import Dialect, Handlers
from scenarios.runner.endless_file import EndlessFile
from scenarios.runner.execution import execute_instance
from scenarios.runner.reporting import Sources
from scenarios.runner.setting_up import vocabulary_by_import


def recovery_scenario(
    setup: Dialect,
    failure: Counterexample,
    *,
    given: Iterable[ReplayableEvent] = (),
    handlers: Handlers,
    headers: Mapping[str, str],
    place: Path | None,
) -> EndlessFile:
    """Return a scenario in which the cluster of *failure* does not recover. Raise ValueError if none is found.

    After the faults, the scenario lets the cluster run by its own timers. These may pick another leader than the search
    did. If the cluster then recovers, the next attempt keeps more of the search's events.
    """
    assert failure.trace.violation is not None, "a counterexample has one"
    before, calm_from = tuple(given), int(failure.trace.about["faults end after step"])
    calm = failure.schedule[calm_from:]
    ending = [action for action in calm if isinstance(action, LocalEvent) and action.kind in ("crash", "restart")]
    checks = tuple(_recovery_checks(setup, failure))
    for actions in ((*failure.schedule[:calm_from], *ending), failure.schedule):
        events = replayable_events_of(setup, actions, given=before)
        for losses in ((), ("try drop any",)):
            example = EndlessFile(
                setup=setup,
                events=events,
                violation=failure.trace.violation,
                headers={**headers, **headers_of(setup, place)},
                loop=len(events),
                checks=(*_releases(events), *losses, *checks),
            )
            if _fails(example, place, handlers):
                return example
    raise ValueError("with the timers of a scenario, the cluster recovers")


def _releases(events: Sequence[ReplayableEvent]) -> list[str]:
    held = dict.fromkeys(event.server for event in events if event.verb == "disk")
    return [f"try disk {server} release" for server in held]


def _recovery_checks(setup: Dialect, failure: Counterexample) -> Iterator[str]:
    """Yield the lines that demand what the search has demanded."""
    yield "eventually always one leader within 5s"
    yield f"client c9 {_first_command(failure.space.system)} as afterwards"
    yield "eventually afterwards is ok within 10s"
    for client in _retrying_clients(failure.schedule):
        yield f"client {client} again {client}#1 => ok"
    members = failure.trace.about.get("members", "")
    yield f"eventually logs match {members} within 10s".replace("  ", " ")


def _first_command(system: object) -> str:
    requests = getattr(system, "requests", None)
    return str(next(iter(requests.values())).text) if requests else "x"


def _retrying_clients(actions: Iterable[Action]) -> Iterable[str]:
    kinds = (action.kind.split() for action in actions if isinstance(action, LocalEvent))
    return dict.fromkeys(words[2] for words in kinds if words[0] == "retrying")


def _fails(example: EndlessFile, place: Path | None, handlers: Handlers) -> bool:
    """Check whether the text of *example* fails in its last lines."""
    loaded = load(place, text=str(example), vocabulary_of=vocabulary_by_import)
    if loaded.errors:
        raise ValueError(f"no scenario can show that the cluster does not recover: {loaded.errors[0].message}")
    lines = split_lines(loaded.text)
    result, _ = execute_instance(loaded.instances[0], Sources({loaded.path: lines}), handlers)
    first_check = len(loaded.text.splitlines()) - len(example.checks)
    return any(failure.diagnostic.span.line > first_check for failure in result.failures)
