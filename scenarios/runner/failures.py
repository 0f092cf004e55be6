"""The failures of one run, their order, and their cause."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from attrs import evolve, field, frozen

from checker.model.describing.tracebacks import details_of, with_details
from checker.model.properties import without_states
from checker.model.state_space import Action
from checker.traces.matching import SavedBounds
from checker.traces.signature import Signature
from checker.traces.trace import Trace, Violation
from scenarios.language.diagnostics import Diagnostic, render
from scenarios.runner.cluster.trace_recorder import ReplayableEvent

EXPECTATIONS: Final = frozenset(
    (
        "measure",
        *("expect", "eventually", "always", "never", "elect", "action", "pause", "hold", "golden", "vacuous"),
        *("known-bug", "setup"),
    )
)
"""The names of checks that a scenario itself makes. All other names are those of properties."""


@frozen
class ExploredRun:
    """A violation found by a search: *before* are the events of the scenario, *events* those of the search.

    `trace` has the steps of both, with one step for each of *events*. A saved file keeps to *bounds*.
    """

    before: tuple[ReplayableEvent, ...]
    events: tuple[Action, ...]
    trace: Trace
    bounds: SavedBounds = field(default="saved", eq=False)

    @property
    def begins_at(self) -> int:
        """The number of steps before the exploration."""
        return len(self.trace.steps) - len(self.events)


@frozen
class Failure:
    """A failed check, or an action that could not be executed.

    `check` is the name of a property, or one of `EXPECTATIONS`. `step` is the step that caused the failure, from 1.
    `render` turns the diagnostic into text. `explored` has the run, if a search found the failure.
    `is_mistake` says that the line or the property is wrong, and not the system: it has a typo, or it has raised.
    `is_refusal` says that the system does something that cannot be simulated, which is a usage error.
    `signature` is set if a search found the failure; `InstanceResult.signature_of` works for every failure.
    `points` names the write at which each earlier `sweep` has injected its fault.
    `began_at` counts the steps before the failed line, and `changed_at` is the step that set the field that it reads.
    `nodes` has the server at which the condition is false, or else the selectors of the line, such as `s1` and `all`.
    `rejections` has the numbers of the run's messages that reject a request.
    `details` has those notes of the diagnostic that list no steps, or is None if none does.
    `headline` names a violated property and its step. The diagnostic's message adds the line that was running.
    """

    check: str
    line: int
    step: int
    diagnostic: Diagnostic
    because: str | None = None
    explored: ExploredRun | None = field(default=None, repr=False)
    is_mistake: bool = False
    signature: Signature | None = None
    is_refusal: bool = False
    points: tuple[str, ...] = ()
    began_at: int = field(default=0, kw_only=True)
    changed_at: int = field(default=0, kw_only=True)
    nodes: tuple[str, ...] = field(default=(), kw_only=True)
    rejections: frozenset[int] = field(default=frozenset(), kw_only=True, repr=False)
    has_waited: bool = field(default=False, kw_only=True)
    details: tuple[str, ...] | None = field(default=None, kw_only=True)
    headline: str = field(default="", kw_only=True)

    @property
    def is_property(self) -> bool:
        """True if a property is violated, and not a check of the scenario."""
        return self.check not in EXPECTATIONS

    @property
    def is_searched(self) -> bool:
        """True if a search has found the failure."""
        return self.signature is not None

    @property
    def brief(self) -> Diagnostic:
        """The diagnostic for a report that shows the steps by itself."""
        if self.details is None:
            return self.diagnostic
        return evolve(self.diagnostic, message=self.headline or self.diagnostic.message, notes=self.details)

    @property
    def summary(self) -> str:
        """A sentence that says what is wrong, and in which line of the scenario."""
        label, chain = without_states(self.diagnostic.label), self.diagnostic.chain
        if self.is_property or not label or self.check == "setup":
            return f"{self.check}: {label or self.diagnostic.message}"
        file = Path((chain[-1].span if chain else self.diagnostic.span).path).name
        return f"{label}, so {'the test' if chain else f'`{self.diagnostic.message}`'} fails at {file}:{self.line}"

    @property
    def violation(self) -> Violation:
        """The failure as a violation in a trace."""
        reason = self.diagnostic.label or self.diagnostic.message
        if self.because:
            reason = with_details(f"{reason} (because: {self.because})", details_of(reason))
        return Violation(self.check, reason, self.step)

    def __str__(self) -> str:
        return render(self.diagnostic)

    def as_json(self) -> dict[str, Any]:
        """Return plain values for JSON."""
        return {"check": self.check, "line": self.line, "step": self.step, "text": str(self)}


def in_order(failures: Iterable[Failure]) -> list[Failure]:
    """Return *failures* in the order of the run, after the complaint of a `known-bug:` header."""

    def moment(failure: Failure) -> tuple[bool, int, bool]:
        is_at_step = failure.is_property and not failure.is_searched  # a line fails only after its last step
        return failure.check != "known-bug", failure.began_at if failure.is_searched else failure.step, not is_at_step

    return sorted(failures, key=moment)


def cause_of(failures: Iterable[Failure]) -> Failure | None:
    """Return the earliest violated property, or else the earliest failure. A property usually explains the others."""
    return min(failures, key=lambda failure: (failure.check in EXPECTATIONS, failure.step), default=None)
