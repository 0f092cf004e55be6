"""Turns the findings of workers into counterexamples, after the system's own code has repeated them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from pkgutil import resolve_name

from attrs import evolve

from checker.engine.discoveries import Discovery
from checker.model.describing.description import assignments
from checker.model.describing.tracebacks import details_of, with_details
from checker.model.scripted_events import replayable_kinds
from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
    Disconnect,
    Drop,
    Duplication,
    LocalEvent,
    StateSpace,
)
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.system import Bounds
from checker.search.confirm import CounterexampleReplay
from checker.search.counterexample import Draft
from checker.search.report import Counterexample, Witness
from checker.simulation.guide import HistoryRule, guide_of
from checker.simulation.portfolio import SUITE_RUNNER
from checker.simulation.shrink import Finding, Symptom, confirming
from checker.simulation.variants import SimulationConfig, Variation
from checker.traces.replay import Properties, replay_in_space
from checker.traces.signature import Signature
from checker.traces.trace import FAILING_RUNS, FAULTS_END, SCRIPT, STRATEGY, Trace, Violation


class Confirmations:
    """The counterexamples of findings. Each is made once, since that replays its run."""

    def __init__(self, config: SimulationConfig) -> None:
        self._config = config
        self._known: dict[Symptom | None, dict[tuple[int, int], list[Counterexample]]] = {}

    def __contains__(self, finding: Finding) -> bool:
        return (finding.seed, finding.number) in self._known.get(finding.symptom, ())

    def of(self, findings: Sequence[Finding], *, is_late: bool) -> Iterator[Counterexample]:
        """Yield the counterexamples of *findings*.

        If it *is_late*, a barely shrunk run is only counted, provided that another one has its symptom.
        """
        for finding in sorted(findings, key=Finding.length):
            known, key = self._known.setdefault(finding.symptom, {}), (finding.seed, finding.number)
            if key not in known:
                is_needless = known and is_late and finding.is_cut_short
                known[key] = next(iter(known.values())) if is_needless else counterexamples_of(self._config, finding)
            yield from (evolve(found, count=finding.count) for found in known[key])


def counterexamples_of(config: SimulationConfig, finding: Finding) -> list[Counterexample]:
    """Return the counterexample of *finding*. If its replay is nondeterministic, return one for each of the two bugs.

    The violation has happened in the user's code, and is mostly what its author wants to know first.
    """
    with ACTIVITY.during(CommandPhase.CONFIRMING):
        if finding.scenario is not None:
            failure = resolve_name(f"{SUITE_RUNNER}:confirm_scenario")(config, *finding.scenario)
            return [evolve(failure, seed=finding.seed, found_by=finding.strategy)]
        found = counterexample_of(config, finding)
    if found.property == finding.name or finding.is_warning:
        return [found]
    remark = f"this failure is not confirmed: the steps below end where its replay differs; see {found.property}"
    reason = with_details(finding.reason, ())
    vars(reason).update(getattr(finding.reason, "__dict__", {}), details=(*details_of(finding.reason), remark))
    violation = Violation(finding.name, reason, len(found.trace.steps))
    trace = evolve(found.trace, title=f"{finding.name}: {finding.reason}", violation=violation)
    return [evolve(found, property=finding.name, reason=reason, trace=trace, is_confirmed=False), found]


def counterexample_of(config: SimulationConfig, finding: Finding) -> Counterexample:
    """Return the counterexample of *finding*. Its space has the variant of the system that the run has drawn."""
    config = config.varied(finding.variation)
    space, properties = _space_of(config.space, finding.actions), config.properties
    is_rule = finding.is_warning and finding.stuck is None
    named = [one for one in guide_of(space.system).warnings if one.name == finding.name] if is_rule else []
    rules = [one for one in named if not isinstance(one, HistoryRule)]
    if finding.stuck is not None or rules != named:
        with confirming(finding.name):
            found = _unchecked_run(evolve(space, monitors=(), step_rules=()), finding)
    else:
        if is_rule:
            properties = Properties.by_shape(rules)
            space = evolve(space, monitors=properties.monitors, step_rules=properties.step_rules)
        discovery = Discovery(finding.name, 0, None, finding.reason, depth=1)
        with confirming(finding.name):
            found = CounterexampleReplay(space, properties).failure(discovery, finding.actions, finding.divergence)
    return evolve(
        with_settings_label(_with_labels(found, {SCRIPT: "; ".join(finding.script)}), finding.variation),
        sampled_size=finding.variation.servers,
        seed=finding.seed,
        found_by=finding.strategy,
        unmet_demand=finding.stuck.part if finding.stuck else "",
        too_short_ms=finding.too_short_ms,
        is_cut_short=finding.is_cut_short,
        is_over_budget=finding.is_over_budget,
        needed_events=finding.needed_events,
        is_unshrunk=finding.is_unshrunk and found.property == finding.name,
    )


def draft_of(config: SimulationConfig, finding: Finding, signature: Signature) -> Draft:
    """Return the run of *finding* with what its file needs, and without a replay."""
    space, title = config.varied(finding.variation).space, f"{finding.name}: {finding.reason}"
    violation = Violation(finding.name, finding.reason, len(finding.actions))
    trace = Trace(title, tuple(map(str, space.system.actors)), {}, violation=violation, about=_about(space, finding))
    return Draft(
        finding.name,
        finding.reason,
        finding.actions,
        trace,
        space,
        None,
        seed=finding.seed,
        postings=finding.postings,
        provisional=signature,
    )


def _about(space: StateSpace, finding: Finding) -> dict[str, str]:
    labels = {"network": space.network, SCRIPT: "; ".join(finding.script)}
    labels["settings"] = assignments(finding.variation.settings)
    if finding.stuck is not None:
        labels |= {FAULTS_END: str(finding.calm_from), **finding.stuck.about}
    return {name: text for name, text in labels.items() if text}


def labelled(found: Counterexample, runs: int) -> Counterexample:
    """Return *found* with a trace that says how it differs from the other findings of so many *runs*."""
    count = f"{found.count:,} of {max(runs, found.count):,}" if found.count else ""
    return _with_labels(found, {"signature": str(found.signature()), FAILING_RUNS: count, STRATEGY: found.found_by})


def with_settings_label(found: Counterexample, variation: Variation) -> Counterexample:
    """Return *found* with a trace that names the settings of its *variation*."""
    return _with_labels(found, {"settings": assignments(variation.settings)})


def _with_labels(found: Counterexample, labels: dict[str, str]) -> Counterexample:
    about = {**found.trace.about, **{name: text for name, text in labels.items() if text}}
    return evolve(found, trace=evolve(found.trace, about=about))


def witness_of(config: SimulationConfig, finding: Finding) -> Witness:
    """Return the run to the goal."""
    config = config.varied(finding.variation)
    replay = CounterexampleReplay(_space_of(config.space, finding.actions), config.properties)
    return replay.witness(Discovery(finding.name, 0, None, None, depth=1), finding.actions)


def _unchecked_run(space: StateSpace, finding: Finding) -> Counterexample:
    """Return the counterexample of a hang or a `HistoryRule`. No property shows those, so the shrinker has judged."""
    stuck, run = finding.stuck, replay_in_space(space, Properties(), finding.actions, may_raise=False)
    run = evolve(run, violation=Violation(finding.name, finding.reason, len(run.transitions)))
    about = {"network": space.network, **({FAULTS_END: str(finding.calm_from), **stuck.about} if stuck else {})}
    trace = evolve(
        run.trace(f"{finding.name}: {finding.reason}", about),
        loop=stuck.loop[0] if stuck and stuck.is_endless else None,
    )
    return Counterexample(finding.name, finding.reason, run.schedule, trace, space, None, postings=run.postings)


def _space_of(space: StateSpace, actions: Sequence[Action]) -> StateSpace:
    """Return *space* with the smallest bounds that allow *actions*."""
    names = (action.kind for action in actions if isinstance(action, LocalEvent))
    budgets = {kind.name: kind.budget for kind in replayable_kinds(space.system, names)}
    faults: dict[type, str] = {Drop: DROPS, Duplication: DUPLICATES, Disconnect: DISCONNECTS}
    spent = Counter(budgets.get(one.kind) if isinstance(one, LocalEvent) else faults.get(type(one)) for one in actions)
    return evolve(space, bounds=Bounds({name: count for name, count in spent.items() if name is not None}))
