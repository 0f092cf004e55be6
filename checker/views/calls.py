"""Finds the calls of a service's clients in a trace, by the marks of their steps. Pages draw them as bars."""

from __future__ import annotations

from typing import Final

from attrs import evolve, frozen

from checker.traces.trace import Trace

# The marks of `checker.workloads.clients`. Stored traces have them too, so they never change.
_CALL: Final = "client_call"
_RETRY: Final = "client_retry"
_OUTCOMES: Final = {"client_ok": "ok", "client_failed": "failed", "client_unknown": "unknown"}


@frozen
class CallBar:
    """A call from the step `first` to the step `last`, in which its client has the `result` or gives up.

    `outcome` is `ok`, `failed`, `unknown`, or `open` if the run ends first.
    If it `is_unexplained`, its result violates a property.
    """

    client: str
    operation: str
    first: int
    last: int
    outcome: str = "open"
    result: str = ""
    is_unexplained: bool = False


def call_bars(trace: Trace) -> list[CallBar]:
    """Return the calls of *trace* in the order of their beginnings."""
    bars: list[CallBar] = []
    latest: dict[str, int] = {}  # the place of each client's call
    broken = {violation.step for violation in trace.violations if violation.property != "recovers"}
    for number, step in enumerate(trace.steps, 1):
        client, place = str(step.actor), latest.get(str(step.actor))
        if _CALL in step.marks and step.sent:
            if place is not None and bars[place].outcome == "open":
                bars[place] = evolve(bars[place], last=number, outcome="unknown", result="timed out")
            latest[client] = len(bars)
            bars.append(CallBar(client, step.sent[0].text.rpartition(" id=")[0], number, len(trace.steps)))
        elif place is not None and _RETRY in step.marks:
            bars[place] = evolve(bars[place], last=len(trace.steps), outcome="open", result="")
        elif place is not None and step.outputs and (marks := _OUTCOMES.keys() & step.marks):
            result, outcome = step.outputs[0].partition(" => ")[2], _OUTCOMES[min(marks)]
            bars[place] = evolve(
                bars[place], last=number, outcome=outcome, result=result, is_unexplained=number in broken
            )
    return bars
