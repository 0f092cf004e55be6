"""Runs single scenarios of the conformance suite for a random simulation, which loads this module by its name.

If the command passed this module in, `checker.check` and the workers would search less. Compiled plans cannot replace
it: they have no expectations, and do not know whether they have reached their point.

In a search, a scenario pauses no event loop. Each pause replays its server, which would more than double the time of
the core. The saved copy has the tag `conformance`, so that it takes the same steps.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, cast

from attrs import evolve

from checker.errors import CannotCheckError, UsageError
from checker.model.faults.table import STRICT_RECOVERY
from checker.model.faults.without import budgets_of, left_out
from checker.raft.adapter import RaftAdapter
from checker.raft.simulation.recovery import AVAILABILITY
from checker.search.counterexample import ConformanceFailure, Counterexample
from checker.simulation import RECOVERS
from checker.simulation.findings import with_settings_label
from checker.simulation.portfolio import ScenarioOutcome, ScenarioStatus, as_sampled
from checker.simulation.shrink import Finding, Symptom
from checker.simulation.variants import SimulationConfig, Variation
from checker.traces.trace import Trace
from scenarios.dialects import STANDARD_SYSTEM
from scenarios.language import tree
from scenarios.language.header import VERSIONS
from scenarios.language.loaded import UnmetRequirement
from scenarios.language.loader import load
from scenarios.raft.adapter.portable import CONFORMANCE_TAG, FOLDER, NAME
from scenarios.runner.dialect import Overrides
from scenarios.runner.execution import execute_instance
from scenarios.runner.importing import keeping_modules
from scenarios.runner.reporting import Sources
from scenarios.runner.results import Failure, InstanceResult, RunInterrupt, Verdict
from scenarios.runner.run import AnyRun
from scenarios.runner.setting_up import dialect_class, named_settings
from scenarios.runner.verbs import HANDLERS


@keeping_modules()
def run_scenario(config: SimulationConfig, name: str, size: int) -> ScenarioOutcome:
    """Run the scenario *name*, which has *size* servers, on the adapter of *config*.

    Raise CannotCheckError if the Raft does something that is not modelled.
    """
    result, run = _execute(config, name, size)
    is_excluded = run is not None and _exceeds_bounds(config, run)
    for failure in (one for one in result.failures if one.is_refusal and not is_excluded):
        raise CannotCheckError(failure.summary)
    if run is None:
        features = result.reason.features if isinstance(result.reason, UnmetRequirement) else ()
        return ScenarioOutcome(ScenarioStatus.SKIPPED, f"`{features[0]}`" if features else f"{size} servers")
    status = ScenarioStatus.RAN if result.verdict is Verdict.PASS else ScenarioStatus.NOT_EXERCISED
    outcome = ScenarioOutcome(status, f"a run in which {NAME}/{name} reaches its point", run.cluster.run)
    if (cause := result.cause) is None or cause.is_mistake:
        return outcome
    moves = run.cluster.run.moves
    if cause.has_waited:  # The recovery check takes the place of the line that has waited.
        lines = ((move.wording and move.wording.line) or 0 for move in moves)
        moves = moves[: next((place for place, line in enumerate(lines) if line >= cause.line), None)]
    outcome = outcome._replace(
        moves=tuple(as_sampled(moves)), variation=_variation(config, run), is_hang=cause.has_waited
    )
    if is_excluded or (not cause.is_property and _is_excused(config, run, cause)):
        return outcome
    signature = result.cause_signature
    symptom = Symptom(signature.check, str(signature), "", frozenset(), is_warning=False)
    finding = Finding(name=signature.check, reason=cause.violation.reason, actions=(), symptom=symptom)
    return outcome._replace(status=ScenarioStatus.RAN, finding=evolve(finding, scenario=(name, size)))


@keeping_modules()
def confirm_scenario(config: SimulationConfig, name: str, size: int) -> Counterexample:
    """Run a scenario that has failed once more, and return its failure. Raise CannotCheckError if it has none."""
    result, run = _execute(config, name, size)
    if run is None or (cause := result.cause) is None or (trace := result.trace_with_sources) is None:
        raise CannotCheckError(f"{NAME}/{name} has failed, but not a second time: the Raft is not deterministic")
    signature, variation = result.cause_signature, _variation(config, run)
    actions = (event.as_action(run.setup) for event in result.replayable_events)
    about = {"scenario": f"{NAME}/{name}", "network": run.setup.network}
    title = f"{signature.check}: {cause.violation.reason}"
    failure = ConformanceFailure(
        signature.check,
        cause.violation.reason,
        tuple(filter(None, actions)),
        evolve(trace, title=title, about=about),
        config.varied(variation).space,
        None,
        sampled_size=variation.servers,
        provisional=signature,
        report=f'{title}\n\nThe conformance scenario "{result.title}" fails:\n{result.report()}\n',
        text=_copy_of(name, run),
    )
    return with_settings_label(failure, variation)


@keeping_modules()
def repeat_scenario(config: SimulationConfig, saved: Trace) -> tuple[str, str, Trace]:
    """Run the scenario that has failed in *saved* again. Return the verdict, its reason and the run to show."""
    name = saved.about["scenario"]
    result, _ = _execute(config, name.removeprefix(f"{NAME}/"), len(saved.actors))
    trace = evolve(result.trace_with_sources or saved, about=saved.about)
    if (cause := result.cause) is not None:
        return "fail", f"{cause.check}: {cause.violation.reason}", trace
    if result.verdict is Verdict.PASS:
        return "pass", f"{name} passes", trace
    return "unknown", f"{name} has no result: {result.reason or 'it does not fit this Raft'}", trace


def _execute(config: SimulationConfig, name: str, size: int) -> tuple[InstanceResult, AnyRun | None]:
    """Return the result and the run of the first case that fails, or else of the first that passes, or of any."""
    raft, path = cast(RaftAdapter, config.space.system), str(FOLDER / f"{name}.scenario")
    dialect, runs = dialect_class(raft), list[tuple[InstanceResult, AnyRun | None]]()
    try:
        system = raft.with_servers(dialect.size_for(raft, size, path) or len(raft.actors))
        # With the standard system, the project of the current folder adds nothing.
        instances = load(path, system=STANDARD_SYSTEM, vocabulary_of=partial(dialect.vocabulary_for, system)).instances
    except UsageError:
        if size == len(raft.actors):
            raise
        instances = ()
    ignored = ({one.name for one in raft.properties} - config.properties.names | config.ignored) - {RECOVERS}
    added = tuple(one for one in config.properties.checked if config.is_user_property(one.name))
    for instance in instances:
        settings = tuple(pair for pair in instance.header.settings if pair[0] not in raft.arguments.chosen_settings)
        header = evolve(instance.header, settings=settings, network=config.space.network, tags=(CONFORMANCE_TAG,))
        own = evolve(instance, header=header, ignored=tuple(sorted(ignored)))
        overrides = Overrides(system=system, properties=added, ends_early=True)
        try:
            runs.append(execute_instance(own, Sources(is_on_disk=False), HANDLERS, overrides))
        except RunInterrupt as interrupt:  # The search tells Ctrl-C from a forced stop by the type of the exception.
            raise cast(BaseException, interrupt.__context__) from None
    unfit = InstanceResult(id=path, verdict=Verdict.SKIP), None
    return min(runs, key=lambda pair: (not pair[0].failures, pair[0].verdict is not Verdict.PASS), default=unfit)


def _variation(config: SimulationConfig, run: AnyRun) -> Variation:
    raft, size = config.space.system, len(run.cluster.names)
    chosen: Mapping[str, Any] = named_settings(raft, run.setup.header.settings)
    return Variation(None if size == len(raft.actors) else size, tuple(chosen.items()))


def _exceeds_bounds(config: SimulationConfig, run: AnyRun) -> bool:
    """Check whether *run* has had more of some event than the user allows. A scenario takes what its lines ask for."""
    bounds, used = config.space.bounds, run.cluster.run.used
    return any(
        used.get(name, 0) > bounds.of(name) for name in (*bounds.budgets, *budgets_of(left_out(run.setup.system)))
    )


def _is_excused(config: SimulationConfig, run: AnyRun, line: Failure) -> bool:
    """Check whether the failed *line* may only follow from an ignored property, or make a demand that is left out."""
    unwanted = {*config.ignored, *left_out(run.setup.system)}
    if line.has_waited and unwanted & {RECOVERS, STRICT_RECOVERY, AVAILABILITY, "lasting_faults"}:
        return True
    return bool(run.cluster.ignored_found) or (AVAILABILITY in unwanted and "prevote" in run.instance.needs)


def _copy_of(name: str, run: AnyRun) -> str:
    """Return the scenario of *run* with the defines that it calls, and without the headers that name its system."""
    instance = run.instance
    called = {one.name for one in tree.walk_all(instance.statements) if isinstance(one, tree.Call)}

    def defines(use: re.Match[str]) -> str:
        blocks = (Path(instance.path).parent / use[1]).read_text(encoding="utf-8").split("\n\n")
        return "".join(
            f"{block.rstrip()}\n\n" for block in blocks if called & {*re.findall(r"(?m)^define (\w+)", block)}
        )

    body = Path(instance.path).read_text(encoding="utf-8").partition("\n\n")[2]
    headers = {"scenario": instance.header.title, **VERSIONS, "tags": CONFORMANCE_TAG, "from": f"{NAME}/{name}"}
    headers["requires"] = ", ".join(instance.header.requires)
    lines = "".join(f"{key}: {text}\n" for key, text in headers.items() if text)
    return lines + "\n" + re.sub(r'(?m)^use "(.*)"\n', defines, body)
