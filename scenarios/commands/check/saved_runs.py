"""`raftframe check FILE --shrink-time N` shrinks a saved counterexample that still fails, and writes another file."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, Final

from attrs import evolve, frozen

from checker.errors import UsageError
from checker.model.system import ClientCommand, Local
from checker.runs.moves import Move
from checker.runs.run import Run
from checker.search.report import Report
from checker.search.strategy import Unbounded
from checker.simulation import RECOVERS
from checker.simulation.portfolio import as_sampled
from checker.simulation.variants import Variation
from checker.traces.signature import is_other_bug
from checker.workloads import Service
from scenarios.commands.check.flags import CheckOptions, Source
from scenarios.commands.check.subject import Subject
from scenarios.language.loaded import Header
from scenarios.runner.counterexamples.saved_steps import saved_lines
from scenarios.runner.files import load_to_run
from scenarios.runner.setting_up import named_settings
from scenarios.session import ScenarioSession

ENDINGS: Final = 16  # of the faults, that are drawn until the system is stuck again
_OWN_FLAGS: Final = "shrink_time_s", "scenario_file", "html_file", "trace_file", "verbose"
_ONE_FAILURE: Final[dict[str, Any]] = {"keep_going": False, "known_failures": None, "no_known_failures": True}


@frozen
class SavedRun:
    """The `moves` of the file `path`."""

    path: Path
    header: Header
    moves: tuple[Move, ...]

    def strategy(self, strategy: Unbounded, subject: Subject) -> Unbounded:
        """Return *strategy* with only this run."""
        header, is_hang = self.header, self.header.signature.startswith(RECOVERS)
        drawn = named_settings(subject.system, (one for one in header.settings if one[0] not in subject.pinned))
        servers = None if header.server_count == len(subject.system.actors) else header.server_count
        run = Variation(servers, tuple(drawn.items())), self.moves
        return evolve(strategy, runs=ENDINGS if is_hang else 1, recovery=is_hang, workers=1, ray=False, _saved_run=run)

    def require_failure(self, report: Report) -> None:
        """Raise UsageError unless *report* has the failure of the file."""
        saved = self.header.signature
        found = [one for one in report.violations if one.property == saved.partition(" ")[0]]
        if all(is_other_bug(one.reason, saved) for one in found):
            raise UsageError(
                f"{self.path} cannot be shrunk, because its steps alone do not fail with {saved}: "
                "repeat its `generated` command with a longer --shrink-time"
            )


def _with_sampled_calls(run: Run) -> Iterator[Move]:
    """Yield the moves of *run*. A line names a client's call by its values, and a search by its template."""
    service, states = run.rules.system, dict[int, Any]()
    for move in run.moves:
        name, event = run.rules.actors[move.actor], move.event
        if isinstance(service, Service) and name in service.clients and move.is_step and event:
            take = partial(service.client_step, name, states.get(move.actor, service.initial(name)))
            if isinstance(event, ClientCommand):
                event = next((one for one in map(Local, service.client_events) if take(one) == take(event)), event)
            if step := take(event):
                states[move.actor] = step.state
        yield move._replace(event=event)


def with_saved_run(options: CheckOptions, path: Path) -> CheckOptions:
    """Return the options of the search that has saved *path*, if that file still fails. Else return *options*."""
    from scenarios.commands.check import read_command_line  # it imports this module

    instance = next(iter(load_to_run(path).instances), None)  # The caller reports the errors of a file without any.
    if not (instance and instance.header.generated and (lines := saved_lines(instance))):
        return options
    session = ScenarioSession.open(path)
    session.step(len(lines))
    moves = tuple(as_sampled([*_with_sampled_calls(session.cluster.run)]))
    session.step(len(session.next_lines))
    if not session.failures:
        return options
    own = {name: getattr(options, name) for name in _OWN_FLAGS}
    search = read_command_line(instance.header.generated)
    if search.source is not Source.SYSTEM:
        raise UsageError(f"{path} cannot be shrunk: only a search of a --system from its start saves such a file")
    if options.command_line() != CheckOptions(start_file=path, **own).command_line():
        raise UsageError(f"{path} is shrunk with its `generated` flags: give only --shrink-time and outputs")
    own["scenario_file"] = options.scenario_file or path.with_suffix(".shrunk.scenario")
    saved = SavedRun(path, instance.header, moves)
    return evolve(search, **own, saved_run=saved, **_ONE_FAILURE).in_project().validated()
