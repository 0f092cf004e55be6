"""The results of scenarios: verdicts, failures and traces, as text and as JSON."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Mapping
from copy import copy
from enum import StrEnum
from functools import cached_property, partial
from pathlib import Path
from typing import Any
from urllib.parse import quote_plus

from attrs import asdict, evolve, field, frozen

from checker.model.describing.message_text import kind_of
from checker.model.system_info import SystemInfo
from checker.traces.fitting import PRINTED_WIDTH
from checker.traces.json_format import to_json as trace_to_json
from checker.traces.quotes import blamed_step
from checker.traces.signature import Signature
from checker.traces.trace import Trace, TraceStep, Violation
from scenarios.language.diagnostics import Diagnostic, render
from scenarios.language.project import split_instance_id
from scenarios.runner.cluster.trace_recorder import ReplayableEvent
from scenarios.runner.failure_report import explain, repeated_rejections, report_lines, with_blame
from scenarios.runner.failures import EXPECTATIONS, ExploredRun, Failure, cause_of, in_order

__all__ = [
    "EXPECTATIONS",
    "Exploration",
    "ExploredRun",
    "Failure",
    "FileResult",
    "InstanceResult",
    "RunInterrupt",
    "UnmetPremise",
    "Verdict",
    "cause_of",
    "in_order",
    "report_name",
]

_Json = dict[str, Any]  # the boundary: what json.dumps takes


class Verdict(StrEnum):
    """The verdict on an instance. If a limit has cut a search, the verdict is *unknown*, never *pass*."""

    PASS = "pass"
    FAIL = "fail"
    KNOWN_BUG = "known-bug"
    SKIP = "skip"
    UNKNOWN = "unknown"


def _text_of_check(failure: Failure) -> str:
    """Return the name of a property, or the text of a failed line with its false part and the `call` that led to it."""
    check, diagnostic = failure.check, failure.diagnostic
    if check not in EXPECTATIONS or check == "known-bug":
        return check
    text, mark = diagnostic.message, diagnostic.mark or diagnostic.span
    if check == "setup":  # this is an error message, with paths and line numbers
        return "setup: " + re.sub(r"\S*/|:\d+", "", text.partition("\n")[0])
    part = diagnostic.source[mark.column - 1 :][: mark.length]
    if part in text and re.search(r"\band\b|,", text.replace(part, "")):
        text += f" (at {part})"
    text += "".join(f" (in {via.text})" for via in diagnostic.chain)
    return " ".join((text if text.startswith(check) else f"{check}: {text}").split())


@frozen
class Exploration:
    """The result of one `explore` or `reach`."""

    name: str
    line: int
    states: int
    transitions: int
    depth: int
    complete: bool
    cut_by: str | None
    sometimes: Mapping[str, bool]
    notes: tuple[str, ...] = ()
    sampled_runs: int | None = None  # of a search without bounds, which passes without being complete
    has_failed: bool = False  # it has found a violation, which may have ended it
    doubt: str | None = None  # why a search without bounds has not passed, and what to try

    @property
    def is_undecided(self) -> bool:
        """True if a limit has ended the search before it had a verdict."""
        return not self.complete and self.sampled_runs is None and not self.has_failed

    def as_json(self) -> _Json:
        """Return plain values for JSON."""
        return asdict(self, filter=lambda attribute, _value: attribute.name not in ("has_failed", "doubt"))


@frozen
class UnmetPremise:
    """The `premise` that was false, or that the run never reached, and why."""

    line: int
    reason: str

    def __str__(self) -> str:
        return f"not exercised: line {self.line}: {self.reason}"


@frozen(kw_only=True)
class InstanceResult:
    """The result of one instance. `replayable_events` can be replayed on a new cluster.

    With a baseline, sweeps and `settings: each` go on after a failure. `other_runs` then has those that end otherwise.
    """

    id: str
    verdict: Verdict
    reason: str = ""  # of a skip, an unknown, a known bug
    unmet_premise: UnmetPremise | None = None  # of a skip or an unknown that means "not exercised"
    system: str = ""  # the name of the system, or empty if nothing ran
    fault_model: str = ""
    failures: tuple[Failure, ...] = ()
    warnings: tuple[Diagnostic, ...] = ()
    make_trace: Callable[[], Trace] | None = field(default=None, repr=False, eq=False)
    make_log_steps: Callable[[], tuple[TraceStep, ...]] = field(default=tuple, repr=False, eq=False)
    replayable_events: tuple[ReplayableEvent, ...] = field(default=(), repr=False)
    marks: Mapping[str, tuple[str, ...]] = field(factory=dict)
    seconds: float = field(default=0.0, eq=False)
    steps: int = 0
    ignored: tuple[str, ...] = ()
    injected: bool = False
    has_diverged: bool = False  # a line of a saved counterexample could not be followed
    nearby: _Json | None = None  # how far the search near a saved counterexample has come
    explorations: tuple[Exploration, ...] = ()
    measured: frozenset[str] = frozenset()  # the names of the times that a deadline can limit
    shown: tuple[str, ...] = ()
    transcript: tuple[str, ...] = field(default=(), repr=False)  # the executed lines, with the meaning of their words
    find_origins: Callable[[], tuple[str, ...]] = field(default=tuple, repr=False, eq=False)
    other_runs: tuple[InstanceResult, ...] = field(default=(), repr=False)
    settings: str = ""  # that `--setting` or `settings: each` has chosen for this run, as in `batch=1, fast=true`
    tried_settings: tuple[str, ...] = ()  # the `settings` of all runs of the instance, in their order
    title: str = ""
    replay_command: str = ""  # empty if no command can repeat the run

    @property
    def system_info(self) -> SystemInfo:
        """The system and its fault model."""
        return SystemInfo(self.system, self.fault_model)

    @property
    def cause(self) -> Failure | None:
        """The failure that explains the others, if there is any."""
        return cause_of(self.failures)

    def signature_of(self, failure: Failure) -> Signature:
        """Return the signature of one of the `failures`."""
        violation = Violation(_text_of_check(failure), failure.diagnostic.label, failure.step)
        return failure.signature or Signature.of(violation, self.trace, is_shrunk=False)

    @property
    def cause_signature(self) -> Signature:
        """The signature by which failed results are grouped. A repeated rejection says more than a stuck line."""
        cause = self.cause
        assert cause is not None
        signature, rejections = self.signature_of(cause), repeated_rejections(cause, self.trace) if self.trace else []
        kinds = ", ".join(sorted({kind_of(message.text) for message in rejections}))
        return Signature("endless rejections", signature.rule, condition=kinds) if kinds else signature

    def located_signature_of(self, failure: Failure) -> str:
        """Return the signature of one of the `failures`, with the points of its sweeps."""
        points = f" (at the {', then the '.join(failure.points)})" if failure.points else ""
        return f"{self.signature_of(failure)}{points}"

    @property
    def is_bug(self) -> bool:
        """Check whether the system has failed, and not the scenario. Only then may a baseline accept the result."""
        has_mistake = any(failure.is_mistake for failure in self.failures)
        return self.verdict is Verdict.FAIL and bool(self.failures) and not has_mistake

    @cached_property
    def origins(self) -> tuple[str, ...]:
        """The lines of the user's Python code that set a field or sent a message in the step of the `cause`."""
        return self.find_origins()

    @property
    def trace_with_sources(self) -> Trace | None:
        """The trace, whose steps know the source lines that reports and pages show."""
        _ = self.origins
        return self.trace

    @property
    def ordered_failures(self) -> list[Failure]:
        """The failures in the order of the run, so that a cause comes before its consequences."""
        return in_order(self.failures)

    def report(self, width: int = PRINTED_WIDTH) -> str:
        """Return the first failure with its source lines and its steps, and then the later failures in brief."""
        return "\n".join(report_lines(self.ordered_failures, self.trace_with_sources, width))

    def failure_texts(self) -> list[str]:
        """Return the full text of each failure, in the order of the run. The cause has its source lines."""
        texts, trace = [], self.trace_with_sources if self.failures else None
        for failure in self.ordered_failures:
            more = explain(failure, trace) if failure is self.cause and trace is not None else []
            texts.append(render(evolve(failure.diagnostic, notes=(*more, *failure.diagnostic.notes))))
        return texts

    @cached_property
    def trace(self) -> Trace | None:
        """The trace of the run, or of the violation that a search found. Most runs pass, and nobody reads theirs."""
        return None if self.make_trace is None else with_blame(self.cause, self.make_trace())

    @cached_property
    def log_steps(self) -> tuple[TraceStep, ...]:
        """The steps of the run itself. Those of `trace` may come from a search."""
        return self.make_log_steps()

    @property
    def log(self) -> tuple[str, ...]:
        """The transcript and all steps in full. Two runs are equal if their logs are equal, byte by byte."""
        return (*self.transcript, *(f"{number} {step!r}" for number, step in enumerate(self.log_steps, 1)))

    @property
    def ok(self) -> bool:
        """Check whether a test suite accepts this result."""
        return self.verdict in (Verdict.PASS, Verdict.KNOWN_BUG, Verdict.SKIP)

    def skip_replays(self, *, keeps_sources: bool = False) -> None:
        """Leave out the user's own fields and source lines that were not read yet, since those repeat the run."""
        if (trace := self.trace) is None:
            return
        blamed = blamed_step(trace.blamed or trace) if keeps_sources and self.failures else 0
        kept = trace.steps[blamed - 1].own if blamed else None  # A report finds the line of a write by these fields.
        for step in (*trace.steps, *self.log_steps):
            if step.own is None or step.own is not kept:
                step.skip_own_fields()
            if not (keeps_sources and self.failures):
                step.source.skip()

    def detached(self, *, keeps_trace: bool) -> InstanceResult:
        """Return a copy that can be pickled. It has no objects of the system, so its events cannot be replayed.

        Without *keeps_trace*, it has no trace, steps, events or origins, which take long to compute and to send.
        """
        plain = evolve(self, failures=tuple(evolve(failure, explored=None) for failure in self.failures))
        plain = evolve(plain, other_runs=tuple(one.detached(keeps_trace=keeps_trace) for one in self.other_runs))
        if not keeps_trace or self.trace is None:
            return evolve(plain, make_trace=None, find_origins=tuple, make_log_steps=tuple, replayable_events=())
        if not self.failures:
            self.skip_replays(keeps_sources=True)
        return evolve(
            plain,
            make_trace=partial(copy, self.trace),  # a lambda cannot be pickled
            make_log_steps=partial(tuple, self.log_steps),
            find_origins=partial(tuple, self.origins),
            replayable_events=tuple(evolve(event, payload=None) for event in self.replayable_events),
        )

    def as_json(self) -> _Json:
        """Return plain values for JSON. The trace has its own format."""
        return {
            "id": self.id,
            "verdict": self.verdict.value,
            "reason": self.reason,
            **self.system_info._asdict(),
            "not_exercised": None if self.unmet_premise is None else asdict(self.unmet_premise),
            "failures": [
                {**failure.as_json(), "signature": str(self.signature_of(failure))} for failure in self.failures
            ],
            "cause": None if self.cause is None else self.cause.check,
            "report": "" if self.ok else self.report(),
            "replay": self.replay_command,
            "origins": list(self.origins),
            "warnings": [render(warning) for warning in self.warnings],
            "marks": {name: list(marks) for name, marks in self.marks.items()},
            "seconds": round(self.seconds, 3),
            "steps": self.steps,
            "ignored": list(self.ignored),
            "diverged": self.has_diverged,
            "nearby": self.nearby,
            "injected": self.injected,
            "explorations": [exploration.as_json() for exploration in self.explorations],
            "shown": list(self.shown),
            "replayable_events": [str(event) for event in self.replayable_events],
            "trace": None if self.trace is None else json.loads(trace_to_json(self.trace)),
        }


@frozen
class FileResult:
    """The results of one file, or the errors that prevented it from running."""

    path: str
    instances: tuple[InstanceResult, ...]
    diagnostics: tuple[Diagnostic, ...] = ()

    @property
    def errors(self) -> tuple[Diagnostic, ...]:
        """The errors that prevented the file from running."""
        return tuple(diagnostic for diagnostic in self.diagnostics if diagnostic.is_error)

    @property
    def ok(self) -> bool:
        """Check whether a test suite accepts this result."""
        return not self.errors and all(instance.ok for instance in self.instances)

    @property
    def exit_code(self) -> int:
        """The exit code: 0 pass, 1 fail, 2 errors in the file or a refusal, 3 unknown or only skips."""
        if self.errors or any(one.is_refusal for each in self.instances if not each.ok for one in each.failures):
            return 2
        verdicts = {instance.verdict for instance in self.instances}
        return 1 if Verdict.FAIL in verdicts else 3 if Verdict.UNKNOWN in verdicts or verdicts == {Verdict.SKIP} else 0

    def as_json(self) -> _Json:
        """Return plain values for JSON."""
        return {
            "path": self.path,
            "diagnostics": [render(diagnostic) for diagnostic in self.diagnostics],
            "instances": [instance.as_json() for instance in self.instances],
        }


def report_name(instance_id: str) -> Path:
    """Return where the reports of an instance belong: they lie below their folder as its file below the current one.

    No two instances share a name, so no report replaces that of another one.
    """
    file, binding = split_instance_id(instance_id)
    place = Path(os.path.relpath(file.removesuffix(".scenario")))
    if place.parts[0] == "..":
        place = place.resolve().relative_to("/")
    return place.with_name(f"{place.name}[{quote_plus(binding, safe='=,')}]") if binding else place


class RunInterrupt(KeyboardInterrupt):
    """Ctrl-C in a scenario. `results` has the instances of its file so far; the last one is what it had done."""

    def __init__(self, *results: InstanceResult) -> None:
        super().__init__()
        self.results = results
