"""Searches near a saved counterexample that no longer fails, before the file may pass.

The file runs a second time, with a search (`checker.simulation.nearby`) in place of its steps. The cluster takes the
run that the search finds, and the file's own checks judge it. So the failure looks like that of the saved run.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial
from itertools import count

from attrs import define, evolve

from checker.model.faults.write_faults import late_write_warning
from checker.model.live import TimeIsUp
from checker.model.state_space import StateSpace
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.objects.world.output import OUTPUT
from checker.regression import RECORD_AGAIN
from checker.simulation import RECOVERS
from checker.simulation.nearby import NearbyEffort, NearbyResult, NearbySearch
from checker.traces.matching import EVENT, SavedStep
from checker.traces.replay import Properties
from scenarios.language import tree
from scenarios.language.loaded import Instance
from scenarios.runner.counterexamples.replay import ScenarioMatcher
from scenarios.runner.counterexamples.saved_steps import (
    expected_property,
    is_about_recovery,
    is_watched,
    saved_lines,
    saved_step,
    with_matcher,
    without_try,
)
from scenarios.runner.dialect import Overrides
from scenarios.runner.execution import execute_instance
from scenarios.runner.exploration import Plan, plan_of
from scenarios.runner.results import EXPECTATIONS, Failure, InstanceResult, Verdict
from scenarios.runner.run import AnyRun, StopRun
from scenarios.runner.verbs import HANDLERS

MOST_RESEEDED_STEPS = 10_000
MOST_JUDGED_STEPS = 20_000  # with those of recovery checks; after so many, the file judges no further run


def search_seeds(result: InstanceResult, run: AnyRun, seeds: Sequence[int], overrides: Overrides) -> InstanceResult:
    """Return the result of a saved counterexample whose *run* has passed, after trying it with other *seeds*."""
    instance, seconds = run.instance, result.seconds
    affordable = seeds[: 1 + MOST_RESEEDED_STEPS // max(1, run.cluster.step_count + run.recovery_moves)]
    outcome = f"{len(affordable)} of the {len(seeds)} seeds near it were tried, and do not show it either"
    for seed in affordable:
        again, _ = execute_instance(instance, run.reporter.sources, HANDLERS, evolve(overrides, seed=seed))
        seconds += again.seconds
        if any(
            not failure.is_mistake and f" - {failure.check} - " in instance.header.title for failure in again.failures
        ):
            result, outcome = again, f"the run still fails with --seed {seed}"
            break
    assert run.current is not None, "it has finished"
    warning = run.reporter.warning(f"the saved seed no longer shows the violation; {outcome}", run.current.span)
    return evolve(result, warnings=(warning, *result.warnings), seconds=seconds)


def search_nearby(result: InstanceResult, run: AnyRun, overrides: Overrides) -> InstanceResult:
    """Return the result of a saved counterexample whose *run* `needs_search`."""
    lines, effort, begun = saved_lines(run.instance), NearbyEffort(), time.perf_counter()
    line, why = run.divergence or (lines[-1], "the violation no longer follows this step")
    with OUTPUT.discarded():
        judged = effort.limited(partial(_judge_nearby, result, run, line, effort, overrides))
    seconds = result.seconds + time.perf_counter() - begun
    result, outcome = judged or (result, str(effort))
    if outcome:
        warning = run.reporter.warning(f"the run diverges from the counterexample here ({why}); {outcome}", line.span)
        if run.divergence and not result.failures:
            command = run.instance.header.generated or "raftframe check"
            warning = evolve(warning, notes=(RECORD_AGAIN.format(command, run.instance.path),))
        result = evolve(result, warnings=(warning, *result.warnings))
    nearby = {"runs": effort.runs, "steps": effort.counts.moves, "cut_by": effort.cut_by}
    result = evolve(result, seconds=seconds, nearby=nearby)
    if result.verdict is not Verdict.PASS:
        return result
    for event in map(without_try, lines):
        if isinstance(event, tree.Event) and (text := late_write_warning(run.setup.system, [event.kind])):
            return evolve(result, warnings=(*result.warnings, run.reporter.warning(text, event.span)))
    return result


def _judge_nearby(
    result: InstanceResult, run: AnyRun, line: tree.Statement, effort: NearbyEffort, overrides: Overrides
) -> tuple[InstanceResult, str]:
    """Return the result of the file after a search at *line*, and the outcome of that search if it needs a warning."""
    lines = saved_lines(run.instance)
    name = next(map(expected_property, run.instance.statements[len(lines) :]), None)
    search = _ScenarioSearch(lines, name, effort, has_diverged=run.divergence is not None)
    again, failures = search.rerun(run, line, overrides)
    fails = any(failure.check == name if name else not failure.is_mistake for failure in failures)
    for number in count():
        if fails or search.has_varied_counts or search.has_broken_off:
            break
        counted = _ScenarioSearch(lines, name, effort, search.has_diverged, counted_run=number)
        other, other_failures = counted.rerun(run, line, overrides)
        fails = any(_is_saved_failure(failure, run.instance, name) for failure in other_failures)
        if fails or counted.has_broken_off:
            search, again, failures = counted, other, other_failures
        if counted.result is None or counted.result.actions is None:
            break
    found = search.result
    has_run = found is not None and found.actions is not None
    if found is not None and fails:
        result, outcome = again, str(found)
    elif run.failures or (run.divergence is None and not search.has_broken_off and not has_run):
        outcome = ""
    elif found is None or (has_run and search.name is not None):
        problem = failures[0].violation.reason if failures else "no scenario can repeat the run that it has found"
        outcome = f"the search near the saved run has no result: {problem}"
        result = evolve(result, verdict=Verdict.UNKNOWN, reason=outcome)
    elif run.divergence is None:
        outcome = ""
    else:
        outcome = str(evolve(found, actions=None))
    return result, outcome


def _is_saved_failure(failure: Failure, instance: Instance, name: str | None) -> bool:
    """Check whether *failure* is the one that *instance* was saved for, which expects the property *name* if any."""
    if name is not None or is_about_recovery(instance):
        return failure.check == (name or RECOVERS)
    check = instance.statements[0 if is_watched(instance.statements) else -1]
    is_own = failure.check in EXPECTATIONS and failure.line == check.span.line
    return is_own and not failure.is_mistake


@define
class _ScenarioSearch:
    """The search near the saved `lines` for a violation of the property `name`. None stands for any other check.

    With `counted_run`, it only takes the run of that number among those with other counts.
    """

    lines: Sequence[tree.Statement]
    name: str | None
    effort: NearbyEffort
    has_diverged: bool
    counted_run: int | None = None
    result: NearbyResult | None = None
    has_varied_counts: bool = False  # otherwise only the file can judge a run with other counts
    has_broken_off: bool = False  # the search has begun, and raised an exception

    def rerun(
        self, run: AnyRun, line: tree.Statement, overrides: Overrides
    ) -> tuple[InstanceResult, Sequence[Failure]]:
        """Run the file of *run* again, with this search at *line*. The failures include those that are known."""
        checks = run.instance.statements[len(self.lines) :]
        # The block keeps the lines in the instance, where they decide on its servers and its application.
        block = tree.Case("", tuple(self.lines), span=line.span)
        searching = evolve(run.instance, statements=(block, *(checks if self.name is None else checks[:1])), mode="sim")

        def case(second: AnyRun, statement: tree.Case) -> None:
            (self.execute if statement is block else HANDLERS[tree.Case])(second, statement)

        self.effort.set_alarm(is_on=True)
        again, second = execute_instance(searching, run.reporter.sources, {**HANDLERS, tree.Case: case}, overrides)
        if second is not None and not second.has_stopped:
            self.effort.runs += 1
            self.effort.counts.moves += second.recovery_moves
        return again, again.failures if second is None else second.failures

    def execute(self, run: AnyRun, statement: tree.Statement) -> None:
        """Search, and let the cluster take the run that is found. Raise StopRun if there is none."""
        run.divergence = statement, "a search has chosen these steps"
        run.on_failure = partial(self.effort.set_alarm, is_on=False)
        first, _ = _steps_of(plan_of(run, (), ()), self.lines)
        run.handlers = with_matcher(evolve(run.instance, statements=tuple(self.lines)), run.handlers)
        run.execute_all(self.lines[:first])
        run.current, run.cluster.recorder.line = statement, statement.span.line
        plan, header = plan_of(run, (), ()), run.instance.header
        search = _search_of(plan, self.lines[first:], self.effort)
        wanted = plan.lines if is_watched(self.lines) and self.name is None else [self.name or ""]
        names = [name for name in wanted if name == NO_HANDLER_ERROR or search.properties.named(name)]
        # Correct code may fail after a `given` state, so no random move may follow it.
        is_reachable = not any(event.verb == "inject" for event in run.cluster.recorder.replayable_events)
        self.has_broken_off = True
        if self.counted_run is not None:
            search = evolve(search, only_waits_longer=not (is_reachable and is_about_recovery(run.instance)))
            self.result = search.find_counted_run(self.counted_run)
        elif is_reachable and names:
            self.name, self.has_varied_counts = names[0], True
            self.result = search.find_violation(names, header.title, header.signature, has_diverged=self.has_diverged)
        elif self.has_diverged:
            self.name, self.result = None, search.find_whole_run()
        self.has_broken_off = False
        if self.result is None or self.result.actions is None:
            raise StopRun
        if self.has_varied_counts:  # the search itself has seen the failure
            run.on_failure()
        elif self.effort.counts.moves > MOST_JUDGED_STEPS:
            self.effort.cut_by = "steps"
            raise TimeIsUp
        run.setup.replayer_class(run.cluster).follow(self.result.actions)


def _search_of(plan: Plan, lines: Sequence[tree.Statement], effort: NearbyEffort) -> NearbySearch:
    setup, (_, steps) = plan.run.setup, _steps_of(plan, lines)
    plan.temporal.clear()
    plan.local = {(step.kind, step.target) for step in steps if step.verb == EVENT}
    plan.properties = [checked for checked in plan.properties if checked.name in plan.lines]
    plan.properties += [checked for checked in setup.properties if checked.name not in plan.run.cluster.ignored]
    given = plan.arguments()
    space = StateSpace(system=given["system"], network=setup.network, start=given["initial"], blocked=given["blocked"])
    properties = Properties.by_shape(given["properties"])
    return NearbySearch(
        space=space,
        properties=properties,
        steps=steps,
        matcher=ScenarioMatcher(setup),
        bounds=plan.run.instance.header.bounds,
        effort=effort,
    )


def _steps_of(plan: Plan, lines: Sequence[tree.Statement]) -> tuple[int, list[SavedStep]]:
    """Return the index after the last line that no search can take, such as `given`, and the steps from there on."""
    run, statements = plan.run, [without_try(line) for line in lines]
    texts = [run.text_of(statement).removesuffix(" losing unsynced") for statement in statements]
    events = plan.events_by_lines(statements)
    kinds, longest = {kind for kind, _ in events.values()}, max(map(len, events), default=1)
    first, index, steps, replayer = 0, 0, list[SavedStep](), run.setup.replayer_class(run.cluster)
    while index < len(lines):
        groups = (tuple(texts[index : index + length]) for length in range(longest, 0, -1))
        group = next((group for group in groups if group in events), ())
        step = saved_step(run, statements[index])
        if group:
            kind, name = events[group]
            steps.append(SavedStep(EVENT, name, name, kind))
        elif own := replayer.saved_steps(statements[index], statements[:index], run.resolver()):
            steps += own
        elif step is not None and (step.verb != EVENT or step.kind in kinds):
            steps.append(step)
        elif not isinstance(statements[index], tree.Flush | tree.Note | tree.Section | tree.Expect | tree.Show):
            first, steps = index + 1, []
        index += len(group) or 1
    return first, steps
