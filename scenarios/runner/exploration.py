"""Executes `explore` and `reach`: a search of the checker that begins with the current state of the scenario.

The search begins with the servers, the messages that can move, and the memory of the monitors. It leaves out messages
that cannot move, because they are held or belong to a paused server. Cut links are blocked, and paused servers have no
events.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from itertools import count, permutations
from pathlib import Path
from typing import Any

from attrs import define, evolve, field

from checker.engine.watchdog import ProgressCallback, never_stop
from checker.errors import UsageError
from checker.explore import Counterexample as Violated
from checker.explore import Limits, Report, check
from checker.model.describing.tracebacks import condition_of
from checker.model.preemption import LOOP_TURN, PREEMPT
from checker.model.properties import ExactProperties, Invariant, Monitor, Predicate, Property, whole_state
from checker.model.state_space import EventFilter, GlobalState, make_state
from checker.model.system import ActorId, Bounds, State, expect_events
from checker.model.temporal import Eventually, EventuallyAlways, LeadsTo, TemporalProperty
from checker.search import wording
from checker.search.facts import Missed, Why
from checker.traces.files import write_file
from checker.traces.lines import event_line, fold_text, folded_steps, loop_text, messages_of
from checker.traces.trace import FAULTS_END
from checker.views.index_page import file_names
from scenarios.language import terms, tree
from scenarios.language.project import project_of
from scenarios.language.text import name_in_line
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.runner.cluster.controlled import Link
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.cluster.values import shown
from scenarios.runner.cluster_state import ClusterState, capture_state
from scenarios.runner.conditions import Conditions
from scenarios.runner.counterexamples.counterexample import (
    ONLY_IN_SEARCHES,
    CounterexampleFile,
    SavedCondition,
    counterexample_of,
    replayable_events_of,
)
from scenarios.runner.counterexamples.endless_file import EndlessFile, endless_counterexample
from scenarios.runner.counterexamples.replay import Replayer
from scenarios.runner.crashed import Down, WithCrashed, seeing_through, unwrapped
from scenarios.runner.errors import ActionError, NeedsRun, NotReached, Unresolved, as_action_error
from scenarios.runner.resolving import Variables
from scenarios.runner.results import Exploration, ExploredRun, report_name
from scenarios.runner.run import AnyRun, StopRun, Watcher

DEFAULT_STATES = 2_000_000
DEFAULT_TIME_MS = 60_000
_ONLY_ENDINGS = "with timers that fire repeatedly, only `eventually` is checked"


@define
class Plan:
    """The options of an `explore` or `reach` block, as arguments of `checker.explore.check`.

    A dialect changes them in a subclass.
    """

    run: AnyRun
    conditions: list[terms.Condition] = field(factory=list)  # all that the block has
    local: set[tuple[str, str]] = field(factory=set)
    kinds: set[str] = field(factory=set)
    blocked: set[Link] = field(factory=set)
    limits: dict[str, int] = field(factory=dict)
    properties: list[Property] = field(factory=list)
    temporal: list[TemporalProperty] = field(factory=list)
    endings: dict[str, tree.Eventually | tree.Whenever] = field(factory=dict)  # by temporal property
    watches: dict[str, SavedCondition] = field(factory=dict)  # by property
    free_timers: bool = False  # they fire again and again
    sometimes: list[Predicate] = field(factory=list)
    prune: list[Predicate] = field(factory=list)
    on_violation: tree.OnViolation | None = None
    notes: list[str] = field(factory=list)
    lines: dict[str, tuple[Watcher, int]] = field(factory=dict)  # by property: its `always` or `never`, and its place
    meaningful: set[str] = field(factory=set)  # those of them that had a meaning in some state
    left_out: list[tuple[tree.Statement, str]] = field(factory=list)  # earlier `always` and `never`, with the reason

    def kinds_of(self, item: tree.VaryItem) -> list[str]:
        """Return the names of the local events that *item* allows."""
        if item.kind not in self.run.setup.kinds:
            raise ActionError(f"vary {item.kind}: these servers have no such event; the file may need a `requires:`")
        return [item.kind]

    def events_by_lines(self, statements: Sequence[tree.Statement]) -> dict[tuple[str, ...], tuple[str, str]]:
        """Return the kind and the server of each local event, by its lines. Allow the requests in *statements*."""
        setup = self.run.setup
        events = ((kind.name, name) for kind in setup.system.local_kinds for name in setup.actors)
        return {(setup.event_line(*event),): event for event in events}

    def servers_of(self, item: tree.VaryItem) -> terms.Selectors:
        """Return the servers at which the events of *item* may happen, or none for all."""
        return item.servers or (() if item.target is None else (item.target,))

    def default_budget(self, kind: str, budget: str) -> int:
        """Return how often *budget* may be spent without a `limit`."""
        return self.limits.get(self.run.instance.vocabulary.budgets.get("crash") or "", 1) if kind == "restart" else 1

    def complete(self, options: Sequence[tree.SearchOption]) -> None:
        """Finish the plan after all *options* were read. Raise ActionError if they do not go together."""

    def recovery_scenario(self, stuck: Violated, where: Mapping[str, Any]) -> EndlessFile:
        """Return the file of a run that does not recover. Raise ValueError if the dialect has no line for that."""
        raise ValueError("this system has no line that checks recovery")

    def replayer(self) -> Replayer:
        """Return the replayer that takes the steps of this search in the scenario's cluster."""
        return self.run.setup.replayer_class(self.run.cluster)

    @property
    def _crashed_by_runner(self) -> dict[str, str]:
        """The servers that are down although their state does not show it, as the system has no event `crash`."""
        return {} if "crash" in self.run.setup.kinds else dict(self.run.cluster.down)

    def restarting(self) -> set[str]:
        """Return the crashed servers that the search may restart, if the system's states do not say who is down."""
        return {name for name in self._crashed_by_runner if ("restart", name) in self.local}

    def stopped(self) -> set[str]:
        """Return the servers that take no step in the search."""
        return {*self.run.cluster.pauses.paused, *self._crashed_by_runner} - self.restarting()

    def blocked_links(self) -> set[Link]:
        """Return the links on which nothing arrives in the search."""
        return self.blocked | {(source, name) for name in self.stopped() for source in self.run.cluster.names}

    def view(self) -> Callable[[ActorId, State], Hashable]:
        """Return what conditions see of a state. The checker evaluates each distinct combination of views once."""
        return whole_state

    def monitor_for(self, condition: terms.Condition) -> Monitor | None:
        """Return the monitor whose state *condition* needs beside the servers, if any."""
        return None

    def bounds(self) -> Bounds:
        """Return the budget of each kind of event in the block. One without a `limit` gets a default, with a note."""
        budgets: dict[str, int] = {}
        for kind, budget in self.run.instance.vocabulary.budgets.items():
            if kind in self.kinds and budget is not None and budget not in budgets:
                budgets[budget] = self.limits.get(budget, self.default_budget(kind, budget))
                if budget not in self.limits:
                    self.notes.append(f"{budget} {budgets[budget]} (by default)")
        return Bounds(budgets)

    def messages(self) -> list[Envelope]:
        """Return the messages that the search can deliver. In a queue, one that cannot move stops those behind it."""
        cluster, stopped, movable = self.run.cluster, set[Link](), []
        for each in cluster.messages.deliverable:
            is_paused = (each.source if each.stage == "sent" else each.target) in cluster.pauses.paused
            if cluster.messages.is_held(each) or is_paused:
                if cluster.setup.network_rules.is_ordered:
                    stopped.add((each.source, each.target))
            elif (each.source, each.target) not in stopped:
                movable.append(each)
        return movable

    def held(self) -> list[Missed]:
        """Return the messages that the search cannot deliver, for its report."""
        movable = self.messages()
        stuck = (each for each in self.run.cluster.messages.live if each not in movable)
        links = dict.fromkeys(f"waiting messages from {each.source} to {each.target}" for each in stuck)
        return [Missed(name=name, sort="place", why=Why.NOT_ALLOWED) for name in links]

    def used(self) -> Mapping[str, int]:
        """Return how often the budgets of numbered events were spent."""
        numbered = {kind.budget for kind in self.run.setup.kinds.values() if kind.numbered}
        return {budget: spent for budget, spent in self.run.cluster.run.used.items() if budget and budget in numbered}

    def start(self) -> GlobalState:
        """Return the cluster as a global state. All messages are on the wire, except those that cannot move."""
        cluster, actors, down = self.run.cluster, self.run.setup.actors, self.restarting()
        return make_state(
            cluster.system,
            network=cluster.setup.network,
            states={actors[name]: Down(one) if name in down else one for name, one in cluster.servers.items()},
            in_flight=[(actors[each.source], actors[each.target], each.message) for each in self.messages()],
            used=self.used(),
            monitors=cluster.run.checks.memory,
        )

    def arguments(self) -> dict[str, Any]:
        """Return the system and the arguments of `check` that define the space and its properties."""
        setup, actors = self.run.setup, self.run.setup.actors
        local = [(kind, actors[name]) for kind, name in sorted(self.local)]
        if PREEMPT in setup.system.local_kinds:  # `check` gives it a budget
            local += [(PREEMPT.name, actor) for kind, actor in local if kind == LOOP_TURN]
        system, properties = setup.system, [*self.properties, *self.temporal]
        if self.restarting():  # the conditions of the block know `Down` themselves
            system = WithCrashed(system, is_reliable=setup.network_rules.has_connections)
            own = [one for one in properties if one.name in self.lines or one.name in self.endings]
            properties = [*seeing_through(one for one in properties if one not in own), *own]
        return {
            "system": system,
            "properties": ExactProperties(properties, self.run.cluster.ignored),
            "fairness": dict(setup.header.fairness) if self.temporal and setup.header.fairness else None,
            "bounds": self.bounds(),
            "network": setup.network,
            "initial": self.start(),
            "blocked": [(actors[source], actors[target]) for source, target in sorted(self.blocked_links())],
            "allow": EventFilter(local, *(kind in self.kinds for kind in ("deliver", "drop", "duplicate"))),
            "sometimes": self.sometimes,
            "prune": self.prune,
            "stop_at_first": not self.run.keep_going,
        }

    def runs(self) -> int | None:
        """Return the number of `limit runs`. If the system has a budget of that name, the line is about the budget."""
        return None if "runs" in self.run.instance.vocabulary.budgets.values() else self.limits.get("runs")

    def cuts(self) -> Limits:
        """Return the limits that stop the search early."""
        return Limits(
            depth=self.limits.get("depth", self.limits.get("steps")),
            states=self.limits.get("states", DEFAULT_STATES),
            time_s=self.limits.get("time", DEFAULT_TIME_MS) / 1000,
        )

    def search(
        self, goal: Predicate | None, progress: ProgressCallback | None = None, stop: Callable[[], bool] = never_stop
    ) -> Report:
        """Return the report of the search. Raise ActionError if no event is possible: one state proves nothing."""
        if self.runs() is not None:
            raise ActionError(
                "`limit runs` is for an `explore` without `vary`, and this search is exhaustive: remove it"
            )
        arguments = self.arguments()
        if not arguments["initial"].channels and not self.local and "disconnect" not in self.kinds:
            example = name_in_line(next(iter(self.run.instance.vocabulary.budgets)))
            raise ActionError(f"nothing may happen: no message is in flight; allow something, as in `vary {example}`")
        with as_action_error():
            if not arguments["initial"].channels:
                expect_events(arguments["system"], arguments["bounds"], lambda budget: f"`limit {budget} 1`")
            return check(**arguments, goal=goal, limits=self.cuts(), progress=progress, stop=stop)

    def predicate(self, condition: terms.Condition, name: str) -> Predicate:
        """Return *condition* as a predicate on the states of the search."""
        evaluator, monitor = self._evaluator(condition, {}), self.monitor_for(condition)
        return Predicate(name, lambda views, past: evaluator(views, past).holds_surely(condition), self.view(), monitor)

    def invariant(self, condition: terms.Condition, never: bool, name: str, variables: Variables) -> Invariant:
        """Return the invariant that *condition* holds always, or *never*, where it has a meaning."""
        evaluator, meaningful = self._evaluator(condition, variables), self.meaningful

        def problem(views: Mapping[ActorId, State], history: object) -> str | None:
            try:
                failed = evaluator(views, history).failed_part(condition)
            except Unresolved, NeedsRun:  # the latter only if a role has had no server so far
                return None
            meaningful.add(name)
            if never:
                return evaluator(views, history).why_true(condition) if failed is None else None
            return None if failed is None else failed.label

        return Invariant(name, problem, self.view(), self.monitor_for(condition))

    def _evaluator(
        self, condition: terms.Condition, variables: Variables
    ) -> Callable[[Mapping[ActorId, State], object], Conditions]:
        """Return a function that makes an evaluator for a state of the search. Paused servers are those of the run.

        Raise NeedsRun if *condition* cannot be evaluated in a search.
        """
        run, setup = self.run, self.run.setup
        paused, own_fields = tuple(run.cluster.pauses.paused), run.cluster.own_fields
        crashed = self._crashed_by_runner
        is_down = lru_cache(maxsize=None)(setup.is_down)
        _expect_only_servers(run, condition, variables)

        def on(views: Mapping[ActorId, State], history: object) -> Conditions:
            servers = {str(actor): unwrapped(view) for actor, view in views.items()}
            down = {name: "crashed" for name, view in servers.items() if is_down(name, view)}
            restarted = {name for name in self.restarting() if not isinstance(views[setup.actors[name]], Down)}
            down |= {name: how for name, how in crashed.items() if name not in restarted}
            state = ClusterState(setup, servers, down, paused, own_fields, run.cluster, history)
            return run.conditions_on(state, earlier=variables)

        return on


def _expect_only_servers(run: AnyRun, condition: terms.Condition, variables: Variables) -> None:
    """Raise NeedsRun if a part of *condition* reads more than the servers, also one that `and` or `or` skips now."""
    now = run.conditions_on(capture_state(run.cluster), earlier=variables)
    now.holds_surely(condition)
    for part in terms.walk(condition):
        try:
            if isinstance(part, terms.Condition):
                now.holds_surely(part)
        except ActionError as error:
            if isinstance(error, NeedsRun):  # any other one may be what the parts before it guard against
                raise


# --- the statements --------------------------------------------------------------------------------------------------


def explore(run: AnyRun, statement: tree.Explore) -> None:
    """Search from the current state. The run continues from the same state."""
    plan = plan_of(run, statement.options, [])
    with run.setup.progress() as progress:
        report = plan.search(None, progress)
    name = statement.name or "explore"
    run.has_checked_temporal |= bool(plan.temporal)
    # A saved test of determinism limits the depth to its last step, so it is done when it reaches that limit.
    is_done = run.instance.header.signature in ONLY_IN_SEARCHES and report.limits_hit == ("max_depth",)
    note_search(run, statement, name, plan, report, complete=report.complete or is_done)
    for violated in report.violations:
        fail_with(run, statement, plan, violated)
    if plan.free_timers and run.setup.own_properties:
        names = ", ".join(each.name for each in run.setup.own_properties)
        run.warn(f"this search does not check {names}: {_ONLY_ENDINGS}", statement)
    if plan.prune and not report.pruned:
        run.warn("`prune` cut nothing: no state matched", statement)
    note_gaps(run, statement, report)
    if {*run.instance.vocabulary.limits} & plan.limits.keys():  # else runs end only where the block lets them
        for gap in report.not_covered:
            run.warn(gap, statement)
    if report.complete:  # beyond a limit, the condition may still hold: then the verdict is unknown
        for condition in report.unmet_sometimes:
            run.fail("vacuous", f"this never held in {report.states:,} states: {condition}", statement)


def note_gaps(run: AnyRun, statement: tree.Explore, report: Report) -> None:
    """Note what a search has left out, with and without bounds, and whether that rules out a pass.

    Commands and options that it has not exercised do not count: other lines of the scenario may do that.
    """
    if report.violations:
        return
    for text in (*wording.never_happened(report), *report.vacuous, *(report.not_explored or "").splitlines()):
        run.warn(text, statement)
    if (why := wording.why_void(report)) and not report.unmet_sometimes:  # That fails the scenario.
        run.note_untested(f"this search proves nothing, since {why}", statement)


def reach(run: AnyRun, statement: tree.Reach) -> None:
    """Search for a state with the condition, and continue the run from it. Raise ActionError if there is none."""
    plan = plan_of(run, statement.options, [statement.condition])
    if statement.within is not None:
        amount = run.resolver().number(statement.within.value)
        plan.limits.setdefault("depth" if statement.within.unit == "steps" else "time", amount)
    goal = plan.predicate(statement.condition, "the goal")
    with run.setup.progress() as progress:
        report = plan.search(goal, progress)
    name = run.text_of(statement) or "reach"
    for violated in report.violations:
        fail_with(run, statement, plan, violated)
    if report.reached is None:
        note_search(run, statement, name, plan, report, complete=report.complete)
        if report.complete and not has_stopped(run, report):
            raise NotReached(f"not reachable: all {report.states:,} states within the bounds were searched")
        raise StopRun
    note_search(run, statement, name, plan, report, complete=True)
    plan.replayer().follow(report.reached.schedule)


def has_stopped(run: AnyRun, report: Report) -> bool:
    """Check whether a violation has ended the search of *report*."""
    return bool(report.violations) and not run.keep_going


def note_search(
    run: AnyRun, statement: tree.Statement, name: str, plan: Plan, report: Report, *, complete: bool
) -> None:
    """Add the search to the results of *run*."""
    cut = ", ".join(report.limits_hit) or None
    run.explorations.append(
        Exploration(
            name=name,
            line=statement.span.line,
            states=report.states,
            transitions=report.transitions,
            depth=report.depth,
            complete=complete,
            cut_by=None if complete else cut,
            sometimes={condition: result.count > 0 for condition, result in report.sometimes.items()},
            notes=(*plan.notes, *wording.left_out((*report.missed, *plan.held()))),
            has_failed=has_stopped(run, report),
        )
    )
    for line, reason in plan.left_out:
        note = run.warn if isinstance(statement, tree.Reach) else run.note_untested  # the run takes the found path
        note(f"the search in line {statement.span.line} does not check this: {reason}", line)
    for checked, (watcher, place) in plan.lines.items():
        watcher.over |= any(violated.property == checked for violated in report.violations)
        if checked in plan.meaningful:
            watcher.meaningful.add(place)
        elif watcher not in run.watchers and not report.violations:  # the others are reported at the end of the run
            text = run.text_of(watcher.statement.conditions[place])
            run.note_untested(
                f"`{text}` was never checked: it was undefined in every state of the search", watcher.statement
            )


def fail_with(run: AnyRun, statement: tree.Statement, plan: Plan, violated: Violated, *advice: str) -> None:
    """Fail with the name of the property and the steps that violate it.

    Write a scenario file if the block asks for one.
    """
    messages = messages_of(violated.trace)
    lines = [f"  {number}: {event_line(step, messages)}" for number, step in enumerate(violated.trace.steps, 1)]
    if folded := folded_steps(violated.trace):
        lines[folded.start - 1 : folded.stop - 1] = [f"  {fold_text(violated.trace, folded)}"]
    steps = ["after these steps from here:", *lines, *(f"  {text}" for text in loop_text(violated.trace))]
    extra = [*advice]
    if plan.on_violation is not None and plan.on_violation.write is not None:
        extra.append(f"written: {_written(run, plan, plan.on_violation.write, violated, statement)}")
    explored = _discovery(run, plan, violated)
    step = explored.begins_at + len(violated.schedule)
    because = plan.endings[violated.property].because if violated.property in plan.endings else None
    watcher, _ = plan.lines.get(violated.property, (None, 0))
    if watcher is not None and watcher in run.watchers:
        steps[0], statement = f"after these steps of the search in line {statement.span.line}:", watcher.statement
    if violated.property not in (*plan.lines, *plan.endings, run.text_of(statement).split(" ")[0]):
        extra.append(f"violated: {violated.property}")  # else its line shows it
    fail = partial(run.fail, because=because, extra=extra, searched_steps=steps, step=step, explored=explored)
    fail(violated.property, violated.reason, statement)
    signature = evolve(violated.signature(), check=_text_of_property(run, plan, violated.property))
    run.failures[-1] = evolve(run.failures[-1], signature=signature)


def _text_of_property(run: AnyRun, plan: Plan, name: str) -> str:
    """Return the text of the line that a name such as `always (line 5.1)` stands for. Return any other name itself."""
    if name in plan.lines:
        watcher, place = plan.lines[name]
        name = f"{name.split()[0]} {run.text_of(watcher.statement.conditions[place])}"
    elif name in plan.endings:
        name = run.text_of(plan.endings[name]).partition(" because ")[0]
    return " ".join(name.split())


def _discovery(run: AnyRun, plan: Plan, violated: Violated) -> ExploredRun:
    """Return one trace of the scenario so far and of the steps that violate the property.

    Messages in flight keep their numbers in the scenario. New messages continue the numbering.
    """
    recorder, messages = run.cluster.recorder, run.cluster.messages
    in_flight = plan.messages()
    numbers: dict[int, int] = {}
    order = run.setup.system.actors.index
    channels = sorted(
        plan.start().channels, key=lambda channel: tuple(map(order, channel[0]))
    )  # as the search has them
    in_search = (message for _, content in channels for message in content.messages())
    for sent_message, message in zip(violated.trace.in_flight, in_search, strict=True):
        envelope = next(
            each
            for each in in_flight
            if (each.source, each.target, each.message) == (sent_message.source, sent_message.target, message)
        )
        in_flight.remove(envelope)
        numbers[sent_message.number] = envelope.number
    sent = (sent_message for step in violated.trace.steps for sent_message in step.sent)
    numbers |= {sent_message.number: number for number, sent_message in enumerate(sent, len(messages.everything) + 1)}
    steps = tuple(
        evolve(
            step,
            message=None if step.message is None else numbers[step.message],
            sent=tuple(evolve(sent_message, number=numbers[sent_message.number]) for sent_message in step.sent),
            lost=tuple(numbers[number] for number in step.lost),
            line=recorder.line,
        )
        for step in violated.trace.steps
    )
    others = tuple(evolve(other, step=len(recorder.steps) + other.step) for other in violated.trace.others)
    faults_end = violated.trace.faults_end
    about = {} if faults_end is None else {FAULTS_END: str(len(recorder.steps) + faults_end)}
    so_far = recorder.trace(about | {name: text for name, text in violated.trace.about.items() if name == "waiting"})
    loop = None if violated.trace.loop is None else len(recorder.steps) + violated.trace.loop
    trace = evolve(so_far, steps=(*so_far.steps, *steps), others=others, loop=loop)
    return ExploredRun(recorder.replayable_events, violated.schedule, trace, violated.search_bounds)


def _written(run: AnyRun, plan: Plan, folder: str, violated: Violated, statement: tree.Statement) -> str:
    """Write the minimised run as a scenario file. Return its path, or the reason why there is none."""
    headers = {"from": f"{run.instance.id}:{statement.span.line}", "ignore": ", ".join(run.instance.ignored)}
    name = file_names([violated.signature()])[0] if run.keep_going else violated.property
    path = Path(folder) / f"{report_name(run.instance.id)}_{name}.scenario"
    project = project_of(Path(run.instance.path))
    if not path.resolve().is_relative_to(project):  # a scenario from elsewhere must not write outside of the project
        return f"nothing ({folder} is outside the project: write below {project})"
    where: dict[str, Any] = {"handlers": run.handlers, "headers": headers, "place": path}
    try:
        events = replayable_events_of(run.setup, violated.schedule, given=run.cluster.recorder.replayable_events)
        example: CounterexampleFile
        if violated.trace.faults_end is not None:
            example = plan.recovery_scenario(violated, where)
        elif violated.property in plan.endings:
            example = _endless_example(run, plan, events, violated, where)
        else:
            example = counterexample_of(
                run.setup,
                events,
                violated.property,
                properties=plan.properties,
                watch=plan.watches.get(violated.property),
                signature=violated.signature(),
                bounds=violated.search_bounds,
                **where,
            )
        write_file(path, str(example))
    except (ValueError, UsageError) as error:
        return f"nothing ({error})"
    return str(path)


def _endless_example(
    run: AnyRun, plan: Plan, events: tuple[ReplayableEvent, ...], violated: Violated, where: Mapping[str, Any]
) -> CounterexampleFile:
    """Return the file of a run that violates an `eventually` or a `whenever`. It ends with the condition that fails."""
    ending, before = plan.endings[violated.property], run.cluster.recorder.replayable_events
    loop = len(replayable_events_of(run.setup, violated.schedule[: violated.trace.loop], given=before))
    condition = run.text_of(ending.effect if isinstance(ending, tree.Whenever) else ending.condition)
    always = "always " if isinstance(ending, tree.Eventually) and ending.lasting else ""
    has_stopped = loop == len(events) and not plan.free_timers  # and no timer may fire any more
    checks = ["settle", f"expect {condition}"] if has_stopped else [f"eventually {always}{condition}"]
    return endless_counterexample(run.setup, events, loop, violated, checks, **where)


def plan_and_goal(run: AnyRun, statement: tree.Explore | tree.Reach) -> tuple[Plan, Predicate | None]:
    """Return the plan of the search that *statement* describes, and its goal. The run stays as it is."""
    goals = [statement.condition] if isinstance(statement, tree.Reach) else []
    plan = plan_of(run, statement.options, goals)
    return plan, plan.predicate(goals[0], "the goal") if goals else None


# --- the plan --------------------------------------------------------------------------------------------------------


def plan_of(run: AnyRun, options: Sequence[tree.SearchOption], goals: Sequence[terms.Condition]) -> Plan:
    """Return the plan of a block with *options*, whose conditions include *goals*."""
    cluster = run.cluster
    watchers = [each for each in run.watchers if not each.over]
    watched = [each.statement for each in watchers]
    plan: Plan = (run.setup.plan_class() or Plan)(run, [*goals, *_conditions_in((*options, *watched))])
    is_cut = goals or any(isinstance(option, tree.Prune) for option in options)
    if is_temporal(options) and is_cut:
        raise ActionError(
            "`eventually` is about whole runs, and `reach` and `prune` cut them: write an `explore` for it"
        )
    # A property with conditions stays, since it can still fail in other ways.
    earlier = (found for found in cluster.violations if run.keep_going and not condition_of(found.reason))
    muted = {*cluster.ignored, *(found.property for found in earlier)}
    plan.properties += [
        each for each in (*run.setup.searched_properties, *run.setup.own_properties) if each.name not in muted
    ]
    plan.temporal += [each for each in run.setup.temporal_properties if not is_cut and each.name not in cluster.ignored]
    plan.blocked |= {link for link in cluster.cut if set(link) <= cluster.servers.keys()}
    for option in options:
        _read_option(run, plan, option)
    plan.complete(options)
    for watcher in watchers:
        _watch(run, plan, watcher)
    stopped = plan.stopped()
    plan.local = {(kind, name) for kind, name in plan.local if name not in stopped}
    if run.setup.network_rules.is_ordered:  # new messages would overtake one that is held
        plan.blocked |= {(each.source, each.target) for each in cluster.messages.live if cluster.messages.is_held(each)}
    return plan


def is_temporal(options: Iterable[tree.SearchOption]) -> bool:
    """Check whether *options* are about whole runs."""
    return any(isinstance(option, tree.Eventually | tree.Whenever) for option in options)


def _read_option(run: AnyRun, plan: Plan, option: tree.SearchOption) -> None:
    """Add *option* to the plan."""
    match option:
        case tree.Vary():
            _vary(run, plan, option)
        case tree.Limit():
            _limit(run, plan, option)
        case tree.Always() | tree.Never():
            for place in range(len(option.conditions)):
                _always(run, plan, Watcher(option, run.baseline, {}), place)
        case tree.Eventually() | tree.Whenever():
            plan.temporal.append(_temporal(run, plan, option))
            plan.endings[plan.temporal[-1].name] = option
        case tree.Sometimes():
            for condition in option.conditions:
                name = run.text_of(condition) or f"condition {len(plan.sometimes) + 1}"
                plan.sometimes.append(plan.predicate(condition, name))
        case tree.Prune():
            for condition in option.conditions:
                plan.prune.append(plan.predicate(condition, f"prune {len(plan.prune) + 1}"))
        case tree.OnViolation():
            plan.on_violation = option


def _conditions_in(options: Iterable[tree.SearchOption]) -> list[terms.Condition]:
    found: list[terms.Condition] = []
    for option in options:
        if isinstance(option, tree.Always | tree.Never | tree.Sometimes | tree.Prune):
            found += option.conditions
        elif isinstance(option, tree.Eventually):
            found.append(option.condition)
        elif isinstance(option, tree.Whenever):
            found += [option.cause, option.effect]
    return found


def _vary(run: AnyRun, plan: Plan, option: tree.Vary) -> None:
    for item in option.items:
        plan.kinds.add(item.kind)
        if item.kind in ("deliver", *NETWORK_BUDGETS) and item.kind not in run.setup.kinds:
            _restrict(run, plan, item)
            continue
        names = run.servers_or_all(plan.servers_of(item))
        plan.local |= {(kind, name) for kind in plan.kinds_of(item) for name in names}


def _restrict(run: AnyRun, plan: Plan, item: tree.VaryItem) -> None:
    """Block the channels that a pattern excludes by its two ends."""
    if item.pattern is None and not item.servers:
        return
    if item.kind != "deliver" or (
        item.pattern is not None and (item.pattern.type != "any" or item.pattern.tests or item.pattern.words)
    ):
        raise ActionError("explore chooses messages only by sender and receiver: `deliver any a -> b`, or `deliver b`")
    matcher = run.resolver().matcher(item.pattern or terms.Pattern("any"))
    targets = matcher.targets if item.pattern else run.resolver().servers(item.servers)
    for source, target in permutations(run.cluster.names, 2):
        if (matcher.sources and source not in matcher.sources) or (targets and target not in targets):
            plan.blocked.add((source, target))


def _limit(run: AnyRun, plan: Plan, option: tree.Limit) -> None:
    for item in option.items:
        value = run.resolver().value(item.value)
        if not isinstance(value, int):
            raise ActionError(f"limit {item.kind}: {shown(value)} is not a number")
        plan.limits[item.kind] = value


def _watch(run: AnyRun, plan: Plan, watcher: Watcher) -> None:
    """Add an `always` or `never` that is in force before the search, or else the reason against it."""
    line = watcher.statement
    if plan.free_timers or line.until is not None:
        reason = "a search cannot remember whether `until` has held; write a condition without it into the block"
        plan.left_out.append((line, _ONLY_ENDINGS if plan.free_timers else reason))
        return
    for place, condition in enumerate(line.conditions):
        try:
            _expect_only_servers(run, condition, watcher.variables)
            with suppress(Unresolved):
                if run.conditions(earlier=watcher.variables).holds(condition) == isinstance(line, tree.Never):
                    plan.left_out.append((line, "the initial state of the search already violates it"))
                    continue
            _always(run, plan, watcher, place)
        except NeedsRun as error:
            plan.left_out.append((line, str(error)))


def _always(run: AnyRun, plan: Plan, watcher: Watcher, place: int) -> None:
    """Add the condition at *place* in the line of *watcher* as an invariant."""
    line = watcher.statement
    condition, verb = line.conditions[place], "never" if isinstance(line, tree.Never) else "always"
    parts = condition.parts if isinstance(condition, terms.And) else (condition,)
    rest = [part for part in parts if not isinstance(part, terms.InvariantHolds)]
    if verb == "always" and not rest:
        return  # only invariants, which the search checks anyway
    names = (f"{verb} (line {line.span.line}.{number})" for number in count(place + 1))
    name = next(each for each in names if each not in plan.lines)  # a line may be executed several times
    plan.properties.append(
        plan.invariant(
            condition if verb == "never" else terms.And(tuple(rest)), verb == "never", name, watcher.variables
        )
    )
    plan.lines[name] = watcher, place
    plan.watches[name] = SavedCondition.of(run, watcher, condition)


def _temporal(run: AnyRun, plan: Plan, option: tree.Eventually | tree.Whenever) -> TemporalProperty:
    """Return the temporal property that *option* checks on every fair run."""

    def predicate(condition: terms.Condition) -> Predicate:
        return plan.predicate(condition, f"`{run.text_of(condition)}`")

    if isinstance(option, tree.Whenever):
        cause, effect = predicate(option.cause), predicate(option.effect)
        return LeadsTo(cause, effect, name=f"whenever (line {option.span.line})")
    kind = EventuallyAlways if option.lasting else Eventually
    return kind(predicate(option.condition), name=f"eventually (line {option.span.line})")
