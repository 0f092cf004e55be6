"""Executes the statements of one instance, and collects warnings and failures.

The run continues after a failed check, so that it reports all of them. It ends after an action that cannot be executed,
because the following statements would test something else. With `ends_early`, it also ends soon after a violated
property. Each verb has one handler, in `verbs`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Generic, TypeAlias, TypeVar

from attrs import define, evolve, field, frozen

from checker.errors import USER_ERRORS, is_refusal
from checker.model.caveats import is_inconclusive
from checker.model.describing.tracebacks import details_of
from checker.model.properties import PropertyMistake
from checker.model.step_runner import NO_HANDLER_ERROR, Outcomes, describe_error
from checker.traces.trace import StepKind
from scenarios.language import tree
from scenarios.language.diagnostics import Diagnostic, Via
from scenarios.language.loaded import Instance
from scenarios.language.terms import Condition, InvariantHolds, Node, Selector, Span, walk
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.cluster.trace_recorder import choices_of
from scenarios.runner.cluster.values import Plain
from scenarios.runner.cluster.write_faults import WriteFault, follow_step
from scenarios.runner.cluster_state import ClusterState, capture_state
from scenarios.runner.conditions import ConditionContext, Conditions, FailedCondition, ServerLabel
from scenarios.runner.dialect import Dialect, Handlers
from scenarios.runner.errors import ActionError, NotReached, OpenChoice, Undecided, Unresolved, explanation_of
from scenarios.runner.reporting import Reporter
from scenarios.runner.resolving import Resolver, Variables
from scenarios.runner.results import EXPECTATIONS, Exploration, ExploredRun, Failure, UnmetPremise
from scenarios.runner.sweep_points import SweepPoints
from scenarios.runner.typos import Misfits, Typo

ClusterT = TypeVar("ClusterT", bound=Cluster, covariant=True)

MOST_STATEMENTS = 100_000
MOST_MESSAGES = 3_000  # in flight: many verbs search all of them
MOST_FAILURES = 100
STEPS_AFTER_VIOLATION = 100  # they show its consequences
MAX_RAISING_STEPS = 30  # of background events, in a row
_CHECKS = (tree.Expect, tree.Eventually, tree.Always, tree.Never, tree.Explore, tree.Reach)
_WAITING_CHECKS = ("eventually", "elect", "measure")
_NO_VARIABLES: Variables = {}


class StopRun(Exception):
    """Ends the run: an action failed, or the run has reached the line to stop at."""


@define(eq=False)
class Watcher:
    """An `always` or `never` that is checked after every step.

    `variables` are those at its line. `meaningful` has the places of those of its conditions that had a meaning in
    some check. `undefined` has the latest reason why one had none.
    """

    statement: tree.Always | tree.Never
    baseline: ClusterState
    variables: Variables
    meaningful: set[int] = field(factory=set)
    undefined: dict[int, str] = field(factory=dict)
    over: bool = False
    has_held: bool = False
    is_from_start: bool = False  # no step precedes its line


@frozen
class EndlessLoop:
    """Steps that repeat for ever. `states` has the cluster whenever no message could move.

    If a message could always move, it has the cluster after every step.
    """

    states: tuple[ClusterState, ...]


@define(eq=False)
class Recording:
    """The lines that one `show` printed. `raftframe run --update` writes them below its line."""

    statement: tree.Show
    lines: tuple[str, ...]


@define(eq=False)
class ScenarioRun(Generic[ClusterT]):
    """One run of one instance: its cluster, its variables, and everything that it has found so far."""

    instance: Instance
    setup: Dialect
    cluster: ClusterT
    reporter: Reporter
    handlers: Handlers
    to_line: int | None = None
    keep_going: bool = False  # searches go on after a violation
    runs_to_end: bool = False  # a known violation must not hide a later one
    left_out_invariants: Sequence[str] = ()  # of a saved search; they count only if nothing else fails
    ends_early: bool = False  # any violated property decides the verdict
    is_in_search: bool = False  # a search has started this scenario, and makes the last tests of its system
    skips_cycles: bool = False  # the instance has all lines that will run
    compares_no_states: bool = False  # none of them is `repeat forever`
    variables: dict[str, Plain] = field(factory=dict)
    failures: list[Failure] = field(factory=list)
    warnings: list[Diagnostic] = field(factory=list)
    explorations: list[Exploration] = field(factory=list)
    measured: set[str] = field(factory=set)  # the names of the times that a deadline can limit
    recovery_moves: int = 0  # of its recovery checks, which leave no step in the cluster
    watchers: list[Watcher] = field(factory=list)
    recordings: list[Recording] = field(factory=list)
    transcript: list[str] = field(factory=list)
    chain: list[Via] = field(factory=list)
    injected: bool = False
    misfits: Misfits = field(factory=dict)
    undecided: str = ""
    may_hide_bug: bool = False  # a warning rules out a pass
    unmet_premise: UnmetPremise | None = None  # the first one
    untested: list[tuple[tree.Statement | tree.VaryItem, str]] = field(factory=list)  # see `note_untested`
    losses: list[str] = field(factory=list)  # a note for each power failure whose loss this run has picked
    handled_at_premise: int | None = None  # the number of handled messages at the latest `premise`
    checks: list[tree.Statement] = field(factory=list)  # each `expect`, `eventually`, `always` and `never` that ran
    started_at: dict[Span, set[str]] = field(factory=dict)  # the operations that had started at each of these
    tries: dict[Span, tuple[tree.Statement, str | None]] = field(factory=dict)  # each `try`, and why it never applied
    has_stopped: bool = False  # before its last statement
    divergence: tuple[tree.Statement, str] | None = None  # the first saved step that has not applied, and why
    on_failure: Callable[[], object] = tuple  # it is called as soon as a check sees one, before that is confirmed
    has_checked_temporal: bool = False  # the properties of the header `eventually:`
    loop: EndlessLoop | None = None  # if the run has come to one
    sweep_points: SweepPoints | None = None  # None if nobody repeats the run for the other points
    sweep_faults: list[tuple[tree.Sweep, WriteFault]] = field(factory=list)
    system_warnings: list[Diagnostic] = field(factory=list)  # shown even if another run of a sweep is reported
    current: tree.Statement | None = None
    baseline: ClusterState = field(init=False)
    baseline_step: int = 0
    has_waited: bool = False  # the current line has waited for a condition, and its failure may be a hang
    _began_at: int = 0  # the steps before the current line
    _reported: int = 0
    _statements: int = 0
    _has_checked: bool = False
    _raising_since: tuple[int, int] = (0, 0)  # a step and its time; all later steps are background events that raised

    def __attrs_post_init__(self) -> None:
        self.baseline = capture_state(self.cluster)
        self.cluster.observers.append(self._watch)
        self.cluster.follow_step = follow_step
        self.cluster.pick_loss = self._pick_loss

    # Statements

    def attempt(self, work: Callable[[], None]) -> None:
        """Do *work*, such as `execute_all`. Record an exception as a failure; no statement may follow it."""
        try:
            work()
        except StopRun:
            self.has_stopped = True
        except USER_ERRORS as error:  # the application may raise wherever its data is used
            if self.current is None:
                raise
            self.has_stopped = True
            self._report_violations()
            raised = (one.violation.reason for one in self.failures if one.check == NO_HANDLER_ERROR)
            is_bug = not is_refusal(error) and any(describe_error(error) in reason for reason in raised)
            self.fail("action", explanation_of(error), self.current, is_mistake=not is_bug)
            self.failures[-1] = evolve(self.failures[-1], is_refusal=is_refusal(error))

    def execute_all(self, statements: Iterable[tree.Statement]) -> None:
        """Execute *statements* in order. Raise StopRun if one of them cannot be executed."""
        for statement in statements:
            self.execute(statement)

    def execute(self, statement: tree.Statement) -> None:
        """Execute *statement*. Raise StopRun if it cannot be executed, or if the run has reached one of its limits."""
        if self.to_line is not None and not self.chain and statement.span.line > self.to_line:
            raise StopRun
        self._begin(statement)
        self._has_checked |= isinstance(statement, _CHECKS)
        try:
            self._count()
            if self.loop is not None and not isinstance(statement, tree.Eventually | tree.Note | tree.Section):
                raise ActionError("nothing follows steps that repeat forever; only `eventually` can check them")
            self.handlers[type(statement)](self, statement)
        except ActionError as error:
            self._report_violations()
            self.fail("action", str(error), statement, is_mistake=not isinstance(error, NotReached))
            raise StopRun from error
        self.current = statement
        self._report_violations()
        if tree.Statement in self.handlers:  # a handler of the base class watches all statements, for an editor
            self.handlers[tree.Statement](self, statement)

    def _count(self) -> None:
        """Raise ActionError at a limit, so that nested repetitions end."""
        self._statements += 1
        if self._statements > MOST_STATEMENTS:
            raise ActionError(f"more than {MOST_STATEMENTS:,} statements in one run: repeat less")
        if len(self.cluster.run.flight) > MOST_MESSAGES:
            raise ActionError(f"more than {MOST_MESSAGES:,} messages are in flight: deliver or drop some")
        if len(self.failures) >= MOST_FAILURES:
            raise ActionError(f"{MOST_FAILURES} checks have failed; the rest of the run is left out")

    def _begin(self, statement: tree.Statement) -> None:
        self.current, self._began_at, self.has_waited = statement, self.cluster.step_count, False
        self._raising_since = self.cluster.step_count, self.cluster.clock.now
        self.cluster.recorder.line = self.outermost_line(statement)
        bound = sorted({name for each in walk(statement) if isinstance(each, Selector) for name in self._bound(each)})
        note = f"   # {', '.join(bound)}" if bound and not getattr(statement, "body", ()) else ""
        self.transcript.append(f"{statement.span}: {self.text_of(statement)}{note}")

    def _bound(self, selector: Selector) -> list[str]:
        """Return the current meaning of a role or variable, such as `winner (= ann)`."""
        if selector.kind not in ("role", "variable"):
            return []
        try:
            return [f"{selector.name} (= {' '.join(self.resolver().select(selector))})"]
        except ActionError:
            return []

    def _pick_loss(self, name: str, outcomes: Outcomes) -> str:
        """Return the loss of a power failure in this run. `execution.py` repeats the scenario for the others."""
        if self.sweep_points is None:
            raise OpenChoice(f"a session cannot try each loss of this power failure at {name}: {choices_of(outcomes)}")
        choice = outcomes[self.sweep_points.take(len(outcomes)) - 1].step.choice
        self.losses.append(f"power failure at {name} in this run: {choice or 'it loses nothing'}")
        return choice

    def outermost_line(self, statement: tree.Statement) -> int:
        """Return the line of *statement*, or that of the outermost `call` that has led to it."""
        return (self.chain[0] if self.chain else statement).span.line

    def text_of(self, node: Node) -> str:
        """Return a statement, or a part of one, as the file has it."""
        return self.reporter.sources.text(node.span)

    # Words and conditions

    def resolver(self, statement: tree.Statement | None = None) -> Resolver:
        """Return a resolver for the current state. For `others`, it needs the *statement* that the word is in."""
        state = capture_state(self.cluster)
        plain = self.setup.resolver_class(state, self.variables, self.cluster.named_values)
        if statement is None:
            return plain
        selectors = [each for each in walk(statement) if isinstance(each, Selector)]
        if not any(selector.name == "others" for selector in selectors):
            return plain
        named = frozenset(plain.servers(each for each in selectors if each.name != "others"))
        return evolve(plain, named=named)

    def servers_of(self, statement: Any) -> tuple[str, ...]:  # a statement of any dialect that has that field
        """Return the servers that the field `servers` of *statement* names."""
        return self.resolver(statement).servers(statement.servers)

    def servers_or_all(self, selectors: Sequence[Selector], statement: tree.Statement | None = None) -> tuple[str, ...]:
        """Return the servers that *selectors* name, or all if there is no selector."""
        return self.resolver(statement).servers(selectors) if selectors else self.cluster.names

    def conditions(self, since: ClusterState | None = None, earlier: Variables = _NO_VARIABLES) -> Conditions:
        """Return an evaluator for the current state.

        `unchanged` compares with *since* (None: the last passed check). The *earlier* variables are those at the
        line of the condition: a `for` may have bound them anew since.
        """
        return self.conditions_on(capture_state(self.cluster), _RunContext(self, since or self.baseline), earlier)

    def conditions_on(
        self, state: ClusterState, context: ConditionContext | None = None, earlier: Variables = _NO_VARIABLES
    ) -> Conditions:
        """Return an evaluator for another *state* than the current one. Without *context*, it reads only servers."""
        resolver = self.setup.resolver_class(state, {**self.variables, **earlier}, self.cluster.named_values)
        return self.setup.conditions_class(resolver, context or ConditionContext(self.misfits))

    def test(self, condition: Condition) -> Callable[[], bool]:
        """Return a function that checks whether *condition* holds at the moment of the call."""
        return partial(self._holds_now, condition, dict(self.variables))

    def _holds_now(self, condition: Condition, variables: Variables) -> bool:
        return self.conditions(earlier=variables).holds_surely(condition)

    def failed_part(self, condition: Condition) -> FailedCondition | None:
        """Return the false part of *condition*, or None if it holds now."""
        try:
            return self.conditions().failed_part(condition)
        except Unresolved as error:
            return FailedCondition(condition, str(error))

    def record_pass(self) -> None:
        """Record that a check passed. `unchanged` and the reports of later failures begin here."""
        self.baseline, self.baseline_step = capture_state(self.cluster), self.cluster.step_count

    # Failures

    def fail(
        self,
        check: str,
        label: str,
        statement: tree.Statement,
        *,
        part: Condition | None = None,
        because: str | None = None,
        headline: str | None = None,
        brief: str = "",
        extra: Iterable[str] = (),
        searched_steps: Iterable[str] = (),
        step: int | None = None,
        explored: ExploredRun | None = None,
        is_mistake: bool = False,
    ) -> None:
        """Record that *statement* failed. *part* is the false part of its condition.

        *step* is the step that caused the failure (None: the latest). *explored* is the run that a search found,
        and *searched_steps* lists it.
        """
        is_mistake = is_mistake or isinstance(label, PropertyMistake)
        if self.unmet_premise is not None and not is_mistake and self._relies_on_premise(check, statement):
            return
        if self.cluster.ignored.get(check) == 0 and not isinstance(statement, tree.Explore | tree.Reach):
            return  # `--ignore` also covers a line that only checks this property; a search leaves it out by itself
        self.on_failure()
        broken = self.cluster.step_count if step is None else step
        details = (*self._sweep_notes(), *self.losses, *details_of(label), *extra)
        diagnostic = self.reporter.failed(
            headline or self._clipped(statement),
            statement.span,
            mark=part.span if part is not None and part.span.line else None,
            label=label,
            because=because,
            since=self.baseline_step,
            until=broken,
            chain=tuple(reversed(self.chain)),
            extra=(*details, *searched_steps),
        )
        outermost = self.outermost_line(statement)
        is_new = self._has_held(statement) or (check in ("always", "never") and explored is not None)
        named = (node.name for node in walk(part or statement) if isinstance(node, Selector))
        messages = () if is_mistake else self.cluster.messages.everything  # The adapter may fail to read them.
        failure = Failure(
            check,
            outermost,
            broken,
            diagnostic,
            because,
            explored,
            is_mistake,
            began_at=self._began_at if explored is None else explored.begins_at,
            changed_at=broken if is_new else self.reporter.last_change(label)[0],
            nodes=(label.server,) if isinstance(label, ServerLabel) else tuple(named),
            rejections=frozenset(one.number for one in messages if self.setup.answer_of(one.message) == "reject"),
            has_waited=self._has_waited_for(check),
            details=(f"because: {because}", *details) if because else details,
            headline=brief,
        )
        self.failures.append(failure)

    def _has_held(self, statement: tree.Statement) -> bool:
        """Check whether *statement* is an `always` or `never` that held before the latest step."""
        return any(watcher.statement is statement and watcher.has_held for watcher in self.watchers)

    def _has_waited_for(self, check: str) -> bool:
        """Check whether the current line fails *check* because it has waited in vain."""
        if check == "action":  # such as `exchange until`
            return self.has_waited or self.cluster.step_count > self._began_at
        return check in _WAITING_CHECKS or (check == "expect" and self.has_waited)

    def _sweep_notes(self) -> list[str]:
        return [
            f"sweep: {fault} (to run only this point, end line {sweep.span.line} with `at {fault.point}`)"
            if sweep.point is None
            else f"sweep: {fault}"
            for sweep, fault in self.sweep_faults
        ]

    def _relies_on_premise(self, check: str, statement: tree.Statement) -> bool:
        """Check whether *check* belongs to a line. A property, or an earlier `always`, must hold in any run."""
        is_watched = any(watcher.statement is statement for watcher in self.watchers)
        return not is_watched and (check in EXPECTATIONS or " (line " in check)

    def warn(self, message: str, statement: tree.Statement | tree.VaryItem) -> None:
        """Add a warning about *statement*."""
        self.may_hide_bug |= is_inconclusive(message)
        warning = self.reporter.warning(message, statement.span)
        self.warnings += [warning] if warning not in self.warnings else []

    def note_untested(self, message: str, statement: tree.Statement | tree.VaryItem) -> None:
        """Record that *statement* has not tested what it says. That counts as a false premise."""
        self.untested.append((statement, message))

    def _clipped(self, statement: tree.Statement) -> str:
        text = self.text_of(statement) or type(statement).__name__.lower()
        return text.partition(" because ")[0]

    def _report_violations(self) -> None:
        """Report the properties violated since the last call, as failures of the current statement."""
        violations, self._reported = self.cluster.violations[self._reported :], len(self.cluster.violations)
        for violation in violations:
            assert self.current is not None
            brief = f"invariant {violation.property} after step {violation.step}"
            headline = f"{brief}, in: {self._clipped(self.current)}"
            self.fail(
                violation.property, violation.reason, self.current, headline=headline, brief=brief, step=violation.step
            )

    # Watching

    def _watch(self) -> None:
        for watcher in self.watchers:
            if not watcher.over:
                self._check_watcher(watcher)
                watcher.has_held = not watcher.over
        if self.cluster.violations and self.cluster.mode == "sim" and self.current is not None:
            self._limit_raising_steps()
            self._limit_steps_after_violation(self.current)

    def _limit_raising_steps(self) -> None:
        """Raise NotReached if a line cannot end, because a background event raises and so stays possible."""
        cluster, (since_step, since_ms) = self.cluster, self._raising_since
        if cluster.step_count == since_step:
            return
        step = cluster.recorder.steps[-1]
        if "raised" not in step.marks or not self.setup.is_background(step.name) or cluster.clock.now != since_ms:
            self._raising_since = cluster.step_count, cluster.clock.now
        elif cluster.step_count - since_step >= MAX_RAISING_STEPS:
            raise NotReached(f"`{step.name}` keeps raising at {step.actor}, so its work never ends")

    def _limit_steps_after_violation(self, statement: tree.Statement) -> None:
        """End the run soon after its first violation, and at once if a server cannot restart.

        A step that raises changes nothing. So that server would go on with the memory that its crash has erased.
        """
        first = self.cluster.violations[0]
        later = self.cluster.step_count - first.step
        is_late = later >= STEPS_AFTER_VIOLATION or any(
            step.kind in (StepKind.CRASH, StepKind.RESTART) and "raised" in step.marks
            for step in self.cluster.recorder.steps[-1:]
        )
        if self.ends_early and is_late and not isinstance(statement, tree.Explore | tree.Reach):
            self._report_violations()
            note = (
                f"the run ends {later} steps later, in line {self.cluster.recorder.line}; "
                "`raftframe replay` runs the rest too"
            )
            self.failures = [
                evolve(failure, diagnostic=evolve(failure.diagnostic, notes=(*failure.diagnostic.notes, note)))
                if (failure.check, failure.step) == (first.property, first.step)
                else failure
                for failure in self.failures
            ]
            raise StopRun

    def _check_watcher(self, watcher: Watcher) -> None:
        conditions = self.conditions(watcher.baseline, watcher.variables)
        statement = watcher.statement
        if statement.until is not None and conditions.holds_surely(statement.until):
            watcher.over = True
            return
        for place, condition in enumerate(statement.conditions):
            try:
                failed = conditions.failed_part(condition)
            except Unresolved as error:
                watcher.undefined[place] = str(error)
                continue
            watcher.meaningful.add(place)
            if isinstance(statement, tree.Always) and failed is not None:
                watcher.over = True
                if not isinstance(failed.part, InvariantHolds):  # invariants are reported under their own names
                    self.fail("always", failed.label, statement, part=failed.part)
            elif isinstance(statement, tree.Never) and failed is None:
                watcher.over = True
                label = conditions.why_true(condition, f" after step {self.cluster.step_count}")
                self.fail("never", label, statement, part=condition)

    # The end

    def finish(self) -> None:
        """Report the properties of the whole run. If it has come to its end, report lines without an effect too."""
        last = self.current = self.current or tree.Note("", span=Span(self.instance.path, 1, 1, 0))
        self._report_violations()  # without a statement, those of the initial state are left
        is_whole = not self.has_stopped and self.to_line is None
        if is_whole:
            self._report_unused()
            self._report_unreached_premise()
            self._report_unreached_checks()
            self._report_ignored()
            last = self.instance.statements[-1] if self.instance.statements else last
        try:
            for name in () if any(each.is_mistake for each in self.failures) else self.cluster.late_properties:
                self._check_late(name, last)
        except Undecided as error:
            self.undecided = str(error)
        for doubt in self.setup.doubts(self.cluster) if self.failures else ():
            self.warn(doubt, self.current)
        if not is_whole:
            return
        unchecked = [one for one in self.setup.temporal_properties if one.name not in self.cluster.ignored]
        if unchecked and not self.has_checked_temporal:
            self.fail("vacuous", "only a search checks the header `eventually:`; add an `explore` with `vary`", last)
        self.setup.finish(self)

    def report_typo(self, typo: Typo) -> None:
        """Report a word that can never match. If its line has failed, the word is the likely cause."""
        own = [each for each in self.failures if each.diagnostic.span == typo.statement.span]
        self.failures = [
            evolve(each, is_mistake=True) if typo.is_likely and each in own else each for each in self.failures
        ]
        if typo.is_certain and not own:
            self.fail("vacuous", typo.message, typo.statement, is_mistake=True)
        else:
            self.note_untested(typo.message, typo.statement)

    def _report_unreached_premise(self) -> None:
        premises = (node for node in tree.walk_all(self.instance.statements) if isinstance(node, tree.Premise))
        if self.handled_at_premise is None and (first := next(premises, None)) is not None:
            outermost = next(line for line in self.instance.statements if first in tree.walk_all([line]))
            place = first.span if first.span.path == self.instance.path else outermost.span
            self.unmet_premise = UnmetPremise(place.line, "the run reached no premise")

    def _report_unreached_checks(self) -> None:
        for block in () if self._has_checked else tree.walk_all(self.instance.statements):
            if isinstance(block, tree.When) and any(isinstance(one, _CHECKS) for one in tree.walk_all(block.body)):
                self.note_untested("this block was left out, and the run has no other check", block)

    def _report_unused(self) -> None:
        for point in self.cluster.pauses.points:
            self._fail_at("pause", f"never reached: {point.server} {point.text}", point.line)
        for point in self.cluster.pauses.forgotten:
            self._warn_at(f"{point.server} went down before it reached this pause point ({point.text})", point.line)
        for hold in [*self.cluster.messages.holds.values(), *self.cluster.messages.holds_ended]:
            if not hold.caught:
                self._fail_at("hold", f"held nothing: no message was {hold.matcher.text}", hold.line)
        for watcher in self.watchers:
            if not watcher.meaningful and watcher.over:
                self.warn("this was never checked: its `until` held at once", watcher.statement)
            elif not watcher.meaningful:
                reason = "; ".join(watcher.undefined.values()) or "no later step gives it a meaning"
                self.note_untested(f"this was never checked: {reason}", watcher.statement)
            for place, condition in enumerate(watcher.statement.conditions if watcher.meaningful else ()):
                if place not in watcher.meaningful:
                    reason = watcher.undefined.get(place, "it was undefined in every step")
                    self.note_untested(f"`{self.text_of(condition)}` was never checked: {reason}", watcher.statement)

    def _report_ignored(self) -> None:
        for name, line in self.cluster.ignored.items():
            if name in self.instance.ignored:
                continue
            for node in tree.walk_all(self.instance.statements) if name not in self.cluster.late_properties else ():
                if isinstance(node, InvariantHolds) and node.name == name and node.span.line > line:
                    self._warn_at(f"this does not check {name}, which line {line} ignores", node.span.line)
            ignored = name in self.cluster.ignored_found or name in self.cluster.late_properties or self.explorations
            if not ignored:
                self._warn_at(f"there was nothing to ignore: {name} held throughout", line)

    def _check_late(self, name: str, last: tree.Statement) -> None:
        """Report a property of the whole run at the statement *last*. Raise Undecided if its check reaches a limit."""
        late = self.cluster.late_violation(name)
        reported = any(failure.check == name for failure in self.failures)
        if late is not None and not reported and name not in self.cluster.ignored:
            self.fail(name, late.reason, last, headline=f"{name}, at the end of the run", step=late.step)

    def _fail_at(self, check: str, label: str, line: int) -> None:
        statement = self._statement_at(line)
        if statement is not None:
            self.fail(check, label, statement)

    def _warn_at(self, message: str, line: int) -> None:
        statement = self._statement_at(line)
        if statement is not None:
            self.warn(message, statement)

    def _statement_at(self, line: int) -> tree.Statement | None:
        nodes = tree.walk_all(self.instance.statements)
        return next((node for node in nodes if isinstance(node, tree.Statement) and node.span.line == line), None)


class _RunContext(ConditionContext):
    """Lets conditions read the messages, operations, marks and violations of a run."""

    def __init__(self, run: ScenarioRun[Cluster], since: ClusterState) -> None:
        super().__init__(run.misfits)
        self.run, self.since = run, since

    def cluster(self, what: str) -> Cluster:
        return self.run.cluster

    def last_checked(self) -> ClusterState:
        return self.since

    def handled_since_premise(self) -> list[Envelope]:
        return self.run.cluster.messages.handled[self.run.handled_at_premise :]


AnyRun: TypeAlias = ScenarioRun[Cluster]
