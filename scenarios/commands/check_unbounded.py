"""The parts of `raftframe check` that only a search without bounds, or from a scenario, needs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from attrs import evolve, frozen

from checker.errors import UsageError, did_you_mean
from checker.model.system import Bounds, System
from checker.search.phases import CLOCK_BUDGETS, RECOVERS
from scenarios.commands.check_options import BoundsAndLimits, CheckOptions
from scenarios.commands.common import pairs
from scenarios.language.settings import project_without
from scenarios.language.vocabulary import NETWORK_BUDGETS

if TYPE_CHECKING:
    from checker.engine.watchdog import SearchProgress
    from checker.explore import Report
    from checker.model.properties import Property
    from checker.search.report import Counterexample
    from scenarios.runner.run import AnyRun

OPEN_BUDGETS = {"changes", "reports", "reads", "retries", "wipes"}  # whose events only an open cluster has


@frozen(kw_only=True)
class AnySearchOptions(CheckOptions):
    """The options of one call of the command, which may also ask for a search without bounds, or from a scenario."""

    def validate_dependent_options(self) -> None:
        """Raise UsageError also for options of different kinds of search."""
        super().validate_dependent_options()
        self._validate_kind_of_search()

    def explore(
        self, on_progress: Callable[[SearchProgress], None] | None, stop: Callable[[], bool]
    ) -> tuple[CheckOptions, Report]:
        """Search the system until *stop* returns True. Return the options that repeat the search, and its report."""
        if self.start_file is not None:
            return self._with_seed(explore_from_scenario(self, progress=on_progress, stop=stop))
        adapter = None if self.is_network_chosen else self.adapter()
        if adapter is not None and adapter.network != self.network:
            return evolve(self, network=adapter.network).explore(on_progress, stop)
        if self._complete_flags() or not self.is_unbounded(system := self.system()):
            return super().explore(on_progress, stop)
        return self._with_seed(explore_unbounded(self, system, progress=on_progress, stop=stop))

    def system(self) -> System:
        """Return the system to explore. A bound on events that only an open cluster has brings these in."""
        named, system = pairs(self.bounds, "--bound", "timeouts=2").keys(), super().system()
        return open_system(evolve(self, lost_disks="wipes" in named), system) if named & OPEN_BUDGETS else system

    def scenario_properties(self, system: System) -> Sequence[Property]:
        """Leave out `linearizable`, which a scenario checks at its end."""
        checked = self.properties() if self.seed is None else open_properties(self, system)
        return [one for one in checked if one.name != "linearizable"]

    def _scenario(self, failure: Counterexample, place: Path) -> str:
        if self.start_file is None:
            return super()._scenario(failure, place)
        return scenario_after_scenario(self, failure, place)

    def is_unbounded(self, system: System) -> bool:
        """Check whether *system* is to be searched without bounds.

        A system without budgets bounds itself, so it gets a complete search, unless an option asks for the other.
        """
        has_budgets = any(kind.budget not in (None, *CLOCK_BUDGETS) for kind in system.local_kinds)
        return has_budgets or bool(self._unbounded_flags())

    def _unbounded_flags(self) -> list[str]:
        flags = {"--seed": self.seed is not None, "--without": self.without, "--lost-disks": self.lost_disks}
        return [flag for flag, is_given in flags.items() if is_given]

    def _complete_flags(self) -> list[str]:
        """Return the options that only a search with bounds has."""
        flags = {
            "--bound": self.bounds,
            "--eventually": self.eventually or self.fairness,
            "--deepen": self.deepen,
            "--walks": self.walks is not None,
            "--checkpoint": self.checkpoint_folder,
            "--spill": self.spill_folder,
            "--exact": self.exact,
            "--graph": self.graph_file,
            "--reuse-steps": self.reuse_steps,
            "--reduce": self.reduce not in ("all", "none"),
            "--limit": any(limit.startswith(("depth=", "states=")) for limit in self.limits),
        }
        return [flag for flag, is_given in flags.items() if is_given]

    def _validate_kind_of_search(self) -> None:
        complete, unbounded = self._complete_flags(), self._unbounded_flags()
        if complete and unbounded:
            raise UsageError(f"{unbounded[0]} is for a search without bounds, and {complete[0]} is not: leave one out")
        if self.lost_disks and (self.reference or self.start_file):
            raise UsageError("--lost-disks is for the built-in Raft from its beginning; a scenario has `vary wipe`")
        in_header = {
            "--system": self.reference,
            "--servers": self.servers,
            "--app": self.app != "bank",
            "--option": self.options,
            "--command": self.operations,
            "--network": self.is_network_chosen,
            "--invariant": self.invariants,
        }
        for flag, is_given in in_header.items() if self.start_file else ():
            if is_given:
                raise UsageError(f"{flag} does not go with {self.start_file}: the scenario says what runs")
        others = [flag for flag in complete if flag in ("--eventually", "--deepen", "--reuse-steps") or not self.bounds]
        if self.start_file and others:
            raise UsageError(f"{others[0]} does not go with {self.start_file}: write an `explore` into the scenario")

    def _with_seed(self, report: Report) -> tuple[CheckOptions, Report]:
        """Return the options with which one worker repeats *report*, and the report."""
        sampling = getattr(report, "sampling", None)
        return self if sampling is None else evolve(self, seed=sampling.seed), report


def open_system(options: CheckOptions, system: System) -> System:
    """Return *system*; for the built-in Raft, with every event that its options allow."""
    from checker.raft.system import RaftSystem
    from checker.raft.unbounded.cluster import open_cluster
    from scenarios.commands.systems import commands_of
    from scenarios.raft.builtin.search import default_read
    from scenarios.raft.builtin.setup import find_application

    if options.reference is not None:
        return system
    assert isinstance(system, RaftSystem)
    operations = dict(zip(commands_of(options.app, options.operations), system.operations, strict=True))
    operations |= default_read(system.states, find_application(options.app)[1], operations)
    return open_cluster(system.states, servers=len(system.actors), operations=operations, lost_disks=options.lost_disks)


def open_properties(options: CheckOptions, system: System) -> tuple[Property, ...]:
    """Return the properties: all that the options of the built-in Raft promise, and the user's own."""
    from checker.raft.system import RaftSystem
    from checker.raft.unbounded.cluster import promised_properties

    if options.reference is not None:
        return options.properties(also_known=(RECOVERS,))
    assert isinstance(system, RaftSystem)
    return options.properties(promised_properties(system), also_known=(RECOVERS,))


def explore_unbounded(options: CheckOptions, system: System, **more: Any) -> Report:
    """Search *system* from its beginning. *more* are further arguments of `check`."""
    system = open_system(options, system)
    arguments = {"system": system, "properties": open_properties(options, system), "network": options.network}
    return _search(options, arguments, more, project_without(options.app, options.reference))


def _search(options: CheckOptions, arguments: dict[str, Any], more: dict[str, Any], shared: Sequence[str]) -> Report:
    """Search as *options* say. *shared* are the budgets that the project's settings rule out."""
    from checker.explore import Limits, Unbounded, check  # slow to import, as most of what follows
    from checker.model.state_space import FAULTS

    own = [kind.budget for kind in arguments["system"].local_kinds if kind.budget is not None]
    budgets = tuple(dict.fromkeys((*own, *FAULTS[arguments["network"]])))
    given = BoundsAndLimits.parse(options.bounds, options.limits, budgets)
    if given.sizes:
        raise UsageError(f"--bound {', '.join(given.sizes)} does not go with a scenario; write `limit` in an `explore`")
    for name in options.without:
        if name not in budgets:
            raise UsageError(f"--without {name}: no event has this budget; {did_you_mean(name, budgets)}")
    for name in shared:
        if name not in (*budgets, *NETWORK_BUDGETS.values()):
            raise UsageError(
                f"[tool.raftframe]: without: no event has the budget {name!r}; {did_you_mean(name, budgets)}"
            )
    ruled_out = {name: 0 for name in budgets if name in (*shared, *options.without)}
    if options.engine == "local" and options.ray_address is not None:
        raise UsageError("--ray-address is for --engine ray")
    strategy = Unbounded(
        seed=options.seed or 0,
        recovery=RECOVERS not in options.ignore,
        workers=options.workers,
        ray=options.ray_address or options.engine == "ray",
    )
    chosen = {
        "bounds": Bounds(given.budgets if options.bounds else ruled_out),
        "strategy": options.strategy() if options.bounds else strategy,
        "limits": Limits(**given.limits),
        "goal": options.goal_predicate(),
        "stop_at_first": not options.keep_going,
        "test_every_step": options.test_every_step,
    }
    return check(**arguments | chosen | more)


@contextmanager
def _at_the_end(options: CheckOptions) -> Iterator[AnyRun]:
    """Yield the run of the scenario after its last line. Raise UsageError if it does not get there, or fails."""
    from scenarios.runner.files import load_to_run
    from scenarios.session import LineError, ScenarioSession

    path = options.start_file
    assert path is not None, "the command names one"
    count = len(load_to_run(path).instances)
    if count > 1:
        raise UsageError(f"{path} has {count} instances, and a search begins in one: leave `param:` out")
    try:
        session = ScenarioSession.open(path, state_map=options.state_map)
        session.step(len(session.next_lines))
    except LineError as error:
        raise UsageError(f"{path} does not run to its end: {error}; see `raftframe run {path}`") from error
    if session.failures:
        raise UsageError(f"{path} fails before the search begins: see `raftframe run {path}`")
    with session.importing():
        yield session.run


def explore_from_scenario(options: CheckOptions, **more: Any) -> Report:
    """Search from the end of the scenario that *options* name. *more* are further arguments of `check`."""
    from scenarios.runner.errors import ActionError
    from scenarios.runner.exploration import plan_of
    from scenarios.runner.unbounded import open_arguments

    with _at_the_end(options) as run:
        try:
            plan = plan_of(run, (), ())
            plan.temporal.clear()
            arguments = open_arguments(plan)
        except ActionError as error:
            raise UsageError(f"{options.start_file}: {error}") from error
        arguments["properties"] = options.properties(arguments["properties"], also_known=(RECOVERS,))
        return _search(options, arguments, more, run.setup.header.without)


def scenario_after_scenario(options: CheckOptions, failure: Counterexample, place: Path) -> str:
    """Return the scenario that the search began with, event by event, and then *failure*."""
    from scenarios.commands.counterexamples import scenario_of_run

    with _at_the_end(options) as run:
        given = run.cluster.recorder.replayable_events
        return scenario_of_run(run.setup, failure, failure.property, place, options.command_line(), given=given)
