"""A state machine for Hypothesis that mixes a user's commands with the events and faults of a cluster.

Each rule adds lines of the scenario language to a run, so a failure is a scenario. A rule draws a number, which picks
among the lines that are possible. The draws never depend on the cluster, so Hypothesis can remove any step.
"""

from __future__ import annotations

import functools
import inspect
import re
import shlex
import sys
import textwrap
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, ClassVar, Final

from attrs import frozen
from hypothesis import HealthCheck, Phase, settings, strategies
from hypothesis.control import current_build_context
from hypothesis.errors import Flaky
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from checker.errors import UsageError
from checker.model.faults.without import budgets_of, left_out
from checker.model.faults.write_faults import POWER_FAILURE_KINDS, armed_by
from scenarios.language.project import relative_if_inside
from scenarios.language.vocabulary import NETWORK_BUDGETS
from scenarios.raft.reader import written_command
from scenarios.runner.cluster.controlled import Cluster
from scenarios.runner.next_events import next_events
from scenarios.runner.results import Failure
from scenarios.runner.scripted import Script, ScriptedRun

SHRINKING_S: Final = 15.0  # for Hypothesis; removing lines then takes some seconds more
_PICKS: Final = strategies.integers(0, 119)  # a multiple of every number up to 6, so that few lines are equally likely
_MOSTLY: Final = 84  # seven of ten picks are below it
_GROUPS: Final = {
    **dict.fromkeys(("crash", "restart", "start", "power_failure", "isolate", "heal", "disconnect"), "fault"),
    **dict.fromkeys(("deliver", "drop", "duplicate"), "message"),
}  # any other verb is an "event"


@frozen
class _FailedRun:
    """The shortest run that has failed so far, and the time at which shrinking ends."""

    lines: tuple[str, ...]
    check: str
    end_s: float


class ShrinkingEnded(BaseException):
    """Carries a failure past Hypothesis, which would catch an Exception and go on shrinking for five minutes."""


class ClusterMachine(RuleBasedStateMachine):
    """A state machine for Hypothesis that sends your commands to a cluster, between timeouts and faults.

    Subclass it, set `commands` and what to run, and name `TestCase` in a test module. The other attributes are the
    headers of a scenario beside that module, and `[tool.raftframe]` adds to them. A failure is shrunk, and written
    there as a scenario. A rule of your own can read `cluster` and call `execute`.
    """

    commands: ClassVar[strategies.SearchStrategy[str] | None] = None
    """The strategy for the texts of commands."""
    app: ClassVar[str | None] = None
    system: ClassVar[str | None] = None
    properties: ClassVar[Sequence[str]] = ()
    options: ClassVar[Sequence[str]] = ()
    servers: ClassVar[int | None] = None
    network: ClassVar[str | None] = None
    state_map: ClassVar[str | None] = None

    _script: ClassVar[Script]
    _failed: ClassVar[_FailedRun | None] = None

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        slow = [HealthCheck.too_slow, HealthCheck.filter_too_much]
        phases = [phase for phase in settings().phases if phase is not Phase.explain]
        cls.TestCase.settings = settings(
            cls.TestCase.settings, deadline=None, suppress_health_check=slow, phases=phases, report_multiple_bugs=False
        )
        cls.TestCase.runTest = _with_assertions(cls.TestCase.runTest)  # type: ignore[method-assign, assignment]

    def __init__(self) -> None:
        super().__init__()
        kind = type(self)
        if "_script" not in vars(kind):
            kind._script = Script(_file_of(kind), "".join(_headers_of(kind)))
        self._run = ScriptedRun(self._script)
        self._clients = 0
        self._budgets_left_out = budgets_of(
            {*self._script.instance.header.without, *left_out(self.cluster.setup.system)}
        )
        self._write_faults = [name for name in self.cluster.setup.kinds if armed_by(name)]

    @property
    def cluster(self) -> Cluster:
        """The cluster in its current state. Only read it."""
        return self._run.cluster

    def execute(self, line: str) -> None:
        """Execute a *line* of the scenario language. Raise AssertionError if a property or a check fails."""
        self._judge(self._run.execute(line))

    @initialize()
    def elect(self) -> None:
        """Let the servers of a Raft elect a leader, which most commands need."""
        if "elect" in self._script.verbs:
            self.execute("elect")

    @precondition(lambda self: self.commands is not None)
    @rule(data=strategies.data(), count=strategies.integers(1, 3))
    def send(self, data: strategies.DataObject, count: int) -> None:
        """Send commands, each from a new client. Mostly, let the cluster handle them at once."""
        assert self.commands is not None
        for _ in range(count):
            text = data.draw(self.commands, label="command")
            if not isinstance(text, str):
                raise UsageError(
                    f"a command is text, as in a scenario, not {text!r}: add .map(str) or .map(json.dumps)"
                )
            self._clients += 1
            if receiver := self._receiver(data.draw(_PICKS, label="receiver")):
                self.execute(f"try client c{self._clients} {written_command(text)} to {receiver}")
            if (pick := data.draw(_PICKS, label="delivery")) < _MOSTLY:
                self.settle(pick)

    @rule(pick=_PICKS, settles=strategies.booleans())
    def event(self, pick: int, settles: bool) -> None:
        """Let a local event happen, such as a timeout."""
        self._take(pick, "event", self._write_faults)
        if settles:
            self.settle(0)

    @rule(pick=_PICKS)
    def fault(self, pick: int) -> None:
        """Crash or restart a server, or cut or heal its links."""
        self._take(pick, "fault", self._write_faults)

    @precondition(lambda self: self._write_faults)
    @rule(write=_PICKS, pick=_PICKS)
    def write_fault(self, write: int, pick: int) -> None:
        """Arm a crash or an error at a later write. Among the other events, these many would crowd out timeouts."""
        kinds = self.cluster.setup.kinds
        kind, without = kinds[self._write_faults[write % len(self._write_faults)]], self._budgets_left_out
        if kind.budget not in without and not (kind in POWER_FAILURE_KINDS and "power_failures" in without):
            self._take(pick, "event", kinds.keys() - {kind.name})

    @rule(pick=_PICKS)
    def message(self, pick: int) -> None:
        """Deliver, lose or duplicate any message, however old it is."""
        self._take(pick, "message", self.cluster.setup.kinds)

    @rule(pick=_PICKS)
    def settle(self, pick: int) -> None:
        """Deliver the messages among all servers, or among all but one, whose messages become late."""
        names = [self.cluster.setup.name_in_line(name) for name in self.cluster.names]
        late = pick % (2 * len(names)) - len(names)
        self.execute("settle" if late < 0 or len(names) < 3 else f"settle {' '.join(names[:late] + names[late + 1 :])}")

    def teardown(self) -> None:
        """Check the properties of the whole run, such as linearizability."""
        with closing(self._run):
            if self._failed is not None and time.monotonic() >= self._failed.end_s:
                raise ShrinkingEnded(self._report(self._failed))
            if sys.exception() is None:
                self._judge(self._run.finish())

    def _take(self, pick: int, group: str, skipped: Collection[str]) -> None:
        events = next_events(self.cluster, with_effects=False, skipped=skipped)
        instance = self._script.instance
        budgets = {**instance.vocabulary.budgets, **NETWORK_BUDGETS, "isolate": "drops"}  # a cut link loses messages
        allowed = (event for event in events if budgets.get(event.verb) not in self._budgets_left_out)
        lines = [event.line for event in allowed if _GROUPS.get(event.verb, "event") == group]
        if lines:
            self.execute(f"try {lines[pick % len(lines)]}")

    def _receiver(self, pick: int) -> str | None:
        """Return the running server that a command goes to: mostly a leader, if the system has one."""
        setup, states = self.cluster.setup, self.cluster.servers
        names = [name for name in self.cluster.names if self.cluster.is_running(name)]
        if "elect" in self._script.verbs and pick < _MOSTLY:
            names = [name for name in names if setup.field(name, states[name], "role") == "leader"] or names
        return setup.name_in_line(names[pick % len(names)]) if names else None

    def _judge(self, failures: Sequence[Failure]) -> None:
        """Raise AssertionError for the first of *failures*. Write the scenario if Hypothesis has finished shrinking."""
        if not failures:
            return
        known = self._failed
        failed = _FailedRun(
            tuple(self._run.lines), failures[0].check, known.end_s if known else time.monotonic() + SHRINKING_S
        )
        if current_build_context().is_final:
            raise self._report(failed)
        type(self)._failed = min(failed, known or failed, key=lambda run: len("".join(run.lines)))
        raise AssertionError(failed.check)

    def _report(self, failed: _FailedRun) -> AssertionError:
        """Write the scenario of *failed*, and return the error that shows it."""
        type(self)._failed = None
        path, result = self._script.write_counterexample(failed.lines, failed.check)
        short = str(relative_if_inside(path, Path.cwd()))
        name = shlex.quote(short)
        report = result.report().replace(str(path), short)
        scenario = textwrap.indent(path.read_text(encoding="utf-8"), "    ")
        error = AssertionError(f"{report}\nshrunk, and written to {name}:\n{scenario}  replay: raftframe replay {name}")
        vars(error).update(trace=result.trace, is_raftframe_report=True)  # for the page and the text of a failed test
        return error


def _with_assertions(run_test: Callable[[Any], None]) -> Callable[[Any], None]:
    @functools.wraps(run_test)
    def run(case: object) -> None:
        try:
            run_test(case)
        except (ShrinkingEnded, Flaky) as error:  # Hypothesis is surprised if it has seen this run end otherwise
            ended = error if isinstance(error, ShrinkingEnded) else error.__context__
            if not isinstance(ended, ShrinkingEnded):
                raise
            raise ended.args[0] from None

    return run


def _file_of(kind: type) -> Path:
    """Return the path of the scenario that a failure of the machine *kind* becomes."""
    try:
        folder = Path(inspect.getfile(kind)).resolve().parent
    except TypeError, OSError:  # the class was typed into an interpreter
        folder = Path.cwd()
    return folder / f"{re.sub(r'(?<=[a-z0-9])(?=[A-Z])', '_', kind.__name__).lower()}.scenario"


def _headers_of(kind: type[ClusterMachine]) -> Iterator[str]:
    yield f"scenario: a run of {kind.__name__}\n"
    for key in ("system", "app", "properties", "state_map", "options", "network", "servers"):
        if value := getattr(kind, key):
            text = ", ".join(value) if isinstance(value, list | tuple) else value
            yield f"{'invariant' if key == 'properties' else key}: {text}\n"
