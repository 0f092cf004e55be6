"""A run of a scenario that reads one line at a time, for notebooks, editors and `raftframe explore`.

    session = ScenarioSession.begin(servers=3)
    session.execute("timeout s1")
    for event in session.events():
        print(event.line, "--", event.effect)

The text of a session is a scenario that ends in the state of the session. So the session reads each line as a file
would, with the servers, parameters and variables before it. A line that cannot be read or carried out raises LineError
and changes nothing.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from attrs import evolve, frozen

from checker.errors import USER_ERRORS, UsageError
from checker.model.late_threads import grants, restarts_for_threads
from checker.model.state_space import FAULTS
from checker.traces.trace import Trace
from scenarios.dialects import STANDARD_SYSTEM
from scenarios.language import tree
from scenarios.language.diagnostics import Diagnostic
from scenarios.language.editing import text_before, text_of_instance, with_headers, without_plain_lines
from scenarios.language.header import settings_text
from scenarios.language.layout import split_lines
from scenarios.language.loaded import FORMAT, Instance, LoadedFile
from scenarios.language.settings import project_system
from scenarios.language.text import name_in_line
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.copying import copy_run
from scenarios.runner.dialect import Dialect, Overrides
from scenarios.runner.errors import ActionError, SetupError, explanation_of
from scenarios.runner.execution import begin_run, end_run
from scenarios.runner.files import load_to_run
from scenarios.runner.importing import Folders, importing_from
from scenarios.runner.next_events import NextEvent, next_events
from scenarios.runner.reporting import Sources
from scenarios.runner.results import EXPECTATIONS, Failure, InstanceResult, Verdict
from scenarios.runner.run import AnyRun, StopRun
from scenarios.runner.setting_up import code_folders, dialect_of, parts_from_statements
from scenarios.runner.user_code import reference_for
from scenarios.runner.verbs import HANDLERS

if TYPE_CHECKING:
    from checker.engine.watchdog import ProgressCallback
    from checker.model.state_space import Action
    from checker.search.report import Counterexample
    from scenarios.runner.exploration import Plan

UNTITLED: Final = "untitled.scenario"


class LineError(UsageError):
    """Raised if a scenario line cannot be parsed or run. `diagnostic` has its place, if the language found it."""

    def __init__(self, message: str, diagnostic: Diagnostic | None = None) -> None:
        super().__init__(message)
        self.diagnostic = diagnostic


@frozen
class SearchResult:
    """The result of a search. `lines` lead to what it found, and are empty if it found nothing.

    `violated` is the property that breaks after them, with the reason; both are empty if they lead to the goal.
    `is_complete` is False if a limit or the user has stopped the search, or if it has only sampled runs.
    `is_found` is True also if the first state is the one that was wanted. `summary` says how much was searched.
    """

    lines: tuple[str, ...]
    violated: str
    reason: str
    states: int
    is_complete: bool
    is_found: bool = False
    summary: str = ""


class ScenarioSession:
    """A run that executes scenario lines one at a time, and keeps them as the text of a scenario.

    `copy()` is cheap, so that a run can continue in many ways.
    """

    def __init__(self, instance: Instance, text: str, *, state_map: str | None = None, seed: int | None = None) -> None:
        """Begin *instance* of the file with *text*, before its first statement. Raise SetupError if it cannot begin.

        *state_map* and *seed* override the header.
        """
        self.path = instance.path
        self._overrides = Overrides(seed, state_map)
        self._text, header = text_of_instance(text, instance), instance.header
        added = {}
        if header.system_flag:
            added["system"] = reference_for(Path(self.path), header.system_flag)
        if header.system and header.app:
            added["app"] = header.app
        if header.replaced_settings:
            added["settings"] = settings_text(header.settings)
        if added:
            self._text = with_headers(self.path, self._text, added)
        self._instance = self._load(self._text)
        self._run, self._position = self._begin(self._instance), 0
        self._parts = parts_from_statements(self._instance)

    @classmethod
    def begin(
        cls,
        *,
        servers: int = 3,
        app: str = "bank",
        state_map: str | None = None,
        seed: int | None = None,
        format: int | None = None,
    ) -> ScenarioSession:
        """Return a session with new servers. *app*, *state_map* and *format* are those of a scenario's header."""
        line = f"format: {format or FORMAT}\n" + f"system: {STANDARD_SYSTEM}\n" * bool(project_system())
        text = f"scenario: {servers} servers that have just started\n{line}servers: {servers}\napp: {app}\n\n"
        return cls(_first_instance(_loaded(UNTITLED, text)), text, state_map=state_map, seed=seed)

    @classmethod
    def of_system(
        cls,
        system: str,
        *,
        invariants: Sequence[str] = (),
        network: str | None = None,
        servers: int | None = None,
        settings: Sequence[tuple[str, str]] = (),
        format: int | None = None,
    ) -> ScenarioSession:
        """Return a session with the actors of *system*. The arguments are those of a scenario's header."""
        lines = {"format": format or FORMAT, "system": system, "servers": servers, "network": network}
        lines |= {"invariant": ", ".join(invariants), "settings": settings_text(settings)}
        header = "".join(f"{key}: {value}\n" for key, value in lines.items() if value)
        text = f"scenario: {system} has just started\n{header}\n"
        return cls(_first_instance(_loaded(UNTITLED, text)), text)

    @classmethod
    def open(cls, path: str | Path, *, state_map: str | None = None, seed: int | None = None) -> ScenarioSession:
        """Return a session before the first statement of the scenario at *path*. Raise LineError if it has errors."""
        loaded = _loaded(str(path))
        return cls(_first_instance(loaded), loaded.text, state_map=state_map, seed=seed)

    def copy(self) -> ScenarioSession:
        """Return a session in the same state, which can continue in another way."""
        return copy.copy(self)  # no run changes once a session has it

    # Reading

    @property
    def text(self) -> str:
        """The scenario that ends in this state."""
        given = {"state_map": self._overrides.state_map, "seed": self._overrides.seed}
        headers = {key: str(value) for key, value in given.items() if value is not None}
        return with_headers(self.path, self._text_so_far, headers) if headers else self._text_so_far

    @property
    def _text_so_far(self) -> str:
        following = self.next_statement
        return self._text if following is None else text_before(self.path, self._text, following.span.line)

    @property
    def next_statement(self) -> tree.Statement | None:
        """The statement of the file that comes next, or None at its end."""
        statements = self._instance.statements
        return statements[self._position] if self._position < len(statements) else None

    @property
    def next_lines(self) -> tuple[tuple[int, str], ...]:
        """The further statements of the file: the number of the line, and its text without the block below it."""
        spans = [statement.span for statement in self._instance.statements[self._position :]]
        return tuple((span.line, self._run.reporter.sources.text(span)) for span in spans)

    @property
    def run(self) -> AnyRun:
        """The run so far, from which a search can begin. Do not change it."""
        return self._run

    @property
    def cluster(self) -> Cluster:
        """The cluster in this state. Only read it: the session may share it with its copies."""
        return self._run.cluster

    @property
    def setup(self) -> Dialect:
        """The system and its properties."""
        return self._run.setup

    @property
    def failures(self) -> tuple[Failure, ...]:
        """The properties that were violated, and the checks that failed, in order."""
        return tuple(self._run.failures)

    def trace(self) -> Trace:
        """Return the steps so far."""
        return self.cluster.recorder.trace({"scenario": self._instance.id})

    @restarts_for_threads
    def events(self) -> tuple[NextEvent, ...]:
        """Return the events that can happen now, with the effect that each would have."""
        with self.importing():
            return tuple(next_events(self.cluster))

    def result(self) -> InstanceResult:
        """Return the result that `raftframe run` gives for `text`. The session does not change."""
        run = copy_run(self._run)
        run.instance = evolve(self._instance, statements=self._instance.statements[: self._position])
        with self.importing():
            return end_run(run, self._folders)

    def finish(self) -> tuple[Failure, ...]:
        """Return what would fail if the scenario ended here, such as `linearizable`. The session does not change.

        Raise LineError if a check reaches its limit without an answer, or if a premise was false.
        """
        result = self.result()
        if result.verdict is Verdict.UNKNOWN or result.unmet_premise is not None:
            raise LineError(result.reason)
        return tuple(each for each in result.failures if each not in self._run.failures and each.check != "known-bug")

    def violations(self) -> tuple[Failure, ...]:
        """Return `failures`, and the properties of the whole run that no further line can fix."""
        late = self.result().failures if self.cluster.late_properties or not self._position else ()
        return (*self.failures, *(one for one in late if one not in self.failures and one.check not in EXPECTATIONS))

    # Going on

    @restarts_for_threads
    def step(self, count: int = 1) -> tuple[tuple[Failure, ...], ...]:
        """Execute the next *count* statements of the file. Return what has failed in each.

        Raise LineError if there are fewer, or if one cannot be carried out.
        """
        statements = self._instance.statements[self._position : self._position + count]
        if len(statements) < count:
            raise LineError("the file has no further statement")
        run, failures = copy_run(self._run), []
        for statement in statements:
            known = len(run.failures)
            self._execute(run, [statement])
            failures.append(tuple(run.failures[known:]))
        self._run = run
        self._position += count
        return tuple(failures)

    @restarts_for_threads
    def execute(self, text: str) -> None:
        """Execute a line, or a line with a block below it, instead of the rest of the file.

        Raise LineError if it cannot be read or carried out. A check that fails is no error: see `failures`.
        """
        before, line = self._text_so_far, f"{text.strip()}\n"
        instance, parts = self._read(before, line)
        statements = instance.statements[self._position :]
        if not statements:
            raise LineError("write a line of the scenario language, such as: settle")
        run = copy_run(self._run) if parts == self._parts else self._again(instance)
        run.instance = instance
        run.reporter.sources.texts[self.path] = [*before.splitlines(), *line.splitlines()]
        run.reporter.sources.converted_lines = {**self._instance.converted_lines, **instance.converted_lines}
        self._execute(run, statements)
        self._run, self._parts = run, parts
        self._text, self._instance, self._position = before + line, instance, len(instance.statements)

    def _read(self, before: str, line: str) -> tuple[Instance, frozenset[str]]:
        """Return the instance of *before*, the text so far, with *line* at its end, and the parts of its setup.

        To read thousands of lines again takes longer than to carry one out. So most of those before are left out.
        """
        last = before.count("\n")
        short = self._load(without_plain_lines(before) + line)
        parts = parts_from_statements(short)
        if self.next_statement is not None and parts != self._parts:  # those that are cut off may have brought in parts
            instance = self._load(before + line)
            return instance, parts_from_statements(instance)
        known = self._instance.statements[: self._position]
        fresh = (statement for statement in short.statements if statement.span.line > last)
        needs = tuple(sorted({*self._instance.needs, *short.needs}))
        return evolve(short, statements=(*known, *fresh), needs=needs), self._parts | parts

    @property
    def _run(self) -> AnyRun:
        """The run so far. It is repeated if nodes have got threads since."""
        if self._grants != grants():
            self._run = self._again(self._instance)
        return self._latest_run

    @_run.setter
    def _run(self, run: AnyRun) -> None:
        self._latest_run, self._grants = run, grants()

    def _again(self, instance: Instance) -> AnyRun:
        """Return the run so far with the setup of *instance*, whose last line brings in a server or a feature."""
        try:
            run = self._begin(instance)
        except SetupError as error:
            raise LineError(str(error)) from error
        self._execute(run, instance.statements[: self._position])
        return run

    def _load(self, text: str) -> Instance:
        return _first_instance(_loaded(self.path, text))

    def _begin(self, instance: Instance) -> AnyRun:
        with self.importing():
            setup = dialect_of(instance, self._overrides)
            if (problem := setup.problem_in(instance.mode)) is not None:
                raise SetupError(f"{self.path} cannot run: {problem}")
            sources = Sources({self.path: split_lines(self._text)})
            return begin_run(instance, setup, sources, HANDLERS, self._overrides)

    def importing(self) -> AbstractContextManager[None]:
        """Return the context in which the user's modules can be imported."""
        return importing_from(self._folders)

    @property
    def _folders(self) -> Folders:
        return code_folders(self._instance, self._overrides.state_map)

    def _execute(self, run: AnyRun, statements: Iterable[tree.Statement]) -> None:
        """Execute *statements* in *run*. Raise LineError if one cannot be carried out; then *run* is of no more use."""
        known = len(run.failures)
        with self.importing():
            try:
                run.execute_all(statements)
            except StopRun:
                if len(run.failures) == known:
                    raise LineError(f"the search was cut by {run.explorations[-1].cut_by}; raise the limit") from None
                last = run.failures[-1].diagnostic
                raise LineError(last.label or last.message, last) from None
            except USER_ERRORS as error:  # the application may raise wherever its data is used
                raise LineError(explanation_of(error)) from error

    # Searching

    @restarts_for_threads
    def search(
        self,
        bounds: Mapping[str, int] | None = None,
        *,
        goal: str | None = None,
        commands: Sequence[str] = (),
        without: Sequence[str] = (),
        time_s: int = 60,
        progress: ProgressCallback | None = None,
        stop: Callable[[], bool] | None = None,
    ) -> SearchResult:
        """Search every run from here, within *bounds*, for a violated property or for a state in which *goal* holds.

        *bounds* has a number for each budget, such as `{"timeouts": 2, "crashes": 1}`. Within them, the clients may
        send *commands*, such as `c1 credit 5`. Without *bounds*, the search is the random simulation of `raftframe
        check`, which spends no budget that is in *without*. *goal* is a condition of the language. *progress* is called
        twice a second with a `SearchProgress`, and the search ends early when *stop* returns True.
        """
        from scenarios.runner.exploration import plan_and_goal  # slow to import: the compiled kernel
        from scenarios.runner.unbounded import simulate

        statement = self._search_statement(bounds, goal, commands, without, time_s)
        with self.importing():
            try:
                plan, wanted = plan_and_goal(self._run, statement)
                search = partial(simulate, plan) if bounds is None else plan.search
                if bounds is None:
                    plan.limits |= dict.fromkeys(without, 0)
                report = search(wanted, progress, stop or (lambda: False))
            except ActionError as error:
                raise LineError(str(error)) from error
            violated = report.violations[0] if report.violations else None
            if violated is not None:
                lines = self._lines_to_violation(plan, violated)
            else:
                lines = () if report.reached is None else self._lines_for(report.reached.schedule)
        return SearchResult(
            lines,
            violated.property if violated is not None else "",
            violated.reason if violated is not None else "",
            report.states,
            report.complete,
            is_found=violated is not None or report.reached is not None,
            summary=report.summary(" ".join(f"{name}={most}" for name, most in (bounds or {}).items() if most)),
        )

    @property
    def budgets(self) -> tuple[str, ...]:
        """The budgets that `search` takes."""
        budgets = self._instance.vocabulary.budgets
        own = {kind.budget for kind in self.setup.kinds.values()} | {*FAULTS[self.setup.network]}
        has_clients = self.setup.client_lines(self.cluster) is not None
        wanted = (one for kind, one in budgets.items() if one in own and not (has_clients and kind == "client"))
        return tuple(dict.fromkeys(filter(None, wanted)))

    def _kinds(self, budget: str | None) -> list[str]:
        """Return the kinds of events that spend *budget*."""
        return [kind for kind, own in self._instance.vocabulary.budgets.items() if own == budget]

    def _search_statement(
        self,
        bounds: Mapping[str, int] | None,
        goal: str | None,
        commands: Sequence[str],
        without: Sequence[str],
        time_s: int,
    ) -> tree.Explore | tree.Reach:
        if bounds is None and commands:
            raise UsageError("a random simulation chooses its own commands: leave them out, or add bounds")
        bounds = bounds or {}
        if "commands" in bounds and "commands" not in self.budgets:
            raise UsageError("a search needs the commands, not their number: write commands=['c1 credit 5']")
        wrong = [budget for budget in (*bounds, *without) if budget not in self.budgets]
        if wrong:
            raise UsageError(f"no search has a budget {wrong[0]!r}; write one of {', '.join(self.budgets)}")
        allowed = {budget: amount for budget, amount in bounds.items() if amount}
        own = [kind for budget in (None, *allowed) for kind in self._kinds(budget)]
        kinds = ["deliver", *map(name_in_line, own), *(f"client {command}" for command in commands)]
        limits = [f"time {time_s}s", *(f"{name_in_line(budget)} {amount}" for budget, amount in allowed.items())]
        head = "explore" if goal is None else f"reach {goal}"
        text = f"{self._text_so_far}{head}\n  vary {', '.join(kinds)}\n  limit {', '.join(limits)}\n"
        statement = self._load(text).statements[-1]
        assert isinstance(statement, tree.Explore | tree.Reach)
        return statement

    def _lines_to_violation(self, plan: Plan, violated: Counterexample) -> tuple[str, ...]:
        """Return the lines of the run *violated*. One line `recovers` stands for its recovery phase."""
        from scenarios.runner.counterexamples.counterexample import DRAFTING

        lines = self._lines_for(violated.schedule[: violated.trace.faults_end])
        if violated.trace.faults_end is None:
            return lines
        with DRAFTING:
            file = plan.recovery_scenario(violated, {"handlers": HANDLERS, "headers": {}, "place": None})
        return (*lines, *(line for line in file.checks if not line.startswith("#")))

    def _lines_for(self, actions: Iterable[Action]) -> tuple[str, ...]:
        """Return the lines that carry out the *actions* of a search."""
        cluster = copy_run(self._run).cluster
        known = len(cluster.run.moves)
        self.setup.replayer_class(cluster).follow(actions)
        events = cluster.recorder.events_since(known)
        return tuple(self._possible(map(str, events)))

    def _possible(self, lines: Iterable[str]) -> Iterator[str]:
        """Yield the *lines* that a session can execute from here.

        A search knows no outboxes, so its `flush` may have nothing to send here.
        """
        session = self.copy()
        for line in lines:
            try:
                session.execute(line)
            except LineError:
                if not line.startswith("flush "):
                    raise
            else:
                yield line


def _loaded(path: str, text: str | None = None) -> LoadedFile:
    """Load *text*, or the file at *path*. Raise LineError if it has errors."""
    loaded = load_to_run(path, text=text, may_be_empty=True)
    if loaded.errors:
        error = loaded.errors[0]
        raise LineError(f"{error.message}{f'; {error.label}' if error.label else ''}", error)
    return loaded


def _first_instance(loaded: LoadedFile) -> Instance:
    instance = next((each for each in loaded.instances if each.skip_reason is None), None)
    if instance is None:
        reason = loaded.instances[0].skip_reason if loaded.instances else "it has no statements"
        raise SetupError(f"{loaded.path} cannot run: {reason}")
    return instance
