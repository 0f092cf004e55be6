"""Finds the calls of a service's clients in a trace, by the marks of their steps. Pages draw them as bars."""

from __future__ import annotations

from typing import Final

from attrs import evolve, frozen

from checker.traces.lines import messages_of
from checker.traces.trace import StepKind, Trace

# The marks of `checker.workloads.clients`. Stored traces have them too, so they never change.
_CALL: Final = "client_call"
_RETRY: Final = "client_retry"
_OUTCOMES: Final = {"client_ok": "ok", "client_failed": "failed", "client_unknown": "unknown"}


@frozen
class CallBar:
    """A call from the step `first` to the step `last`, in which its client has the `result` or gives up.

    `outcome` is `ok`, `failed`, `unknown`, or `open` if the run ends first.
    If it `is_unexplained`, its result violates a property.
    `arrivals` has the steps in which its request reaches a node. For the check, the call begins at the first of them.
    """

    client: str
    operation: str
    first: int
    last: int
    outcome: str = "open"
    result: str = ""
    is_unexplained: bool = False
    arrivals: tuple[int, ...] = ()


def call_bars(trace: Trace) -> list[CallBar]:
    """Return the calls of *trace* in the order of their beginnings."""
    bars: list[CallBar] = []
    latest: dict[str, int] = {}  # the place of each client's call
    requests: dict[tuple[str, str], int] = {}  # the same by client and text, which a retry and a duplicate keep
    messages = messages_of(trace)
    broken = {violation.step for violation in trace.violations if violation.property != "recovers"}
    for number, step in enumerate(trace.steps, 1):
        client, place = str(step.actor), latest.get(str(step.actor))
        arrived = messages.get(step.message) if step.kind is StepKind.DELIVER and step.message is not None else None
        if arrived and (called := requests.get((arrived.source, arrived.text))) is not None:
            bars[called] = evolve(bars[called], arrivals=(*bars[called].arrivals, number))
        elif _CALL in step.marks and step.sent:
            if place is not None and bars[place].outcome == "open":
                bars[place] = evolve(bars[place], last=number, outcome="unknown", result="timed out")
            latest[client] = requests[client, step.sent[0].text] = len(bars)
            bars.append(CallBar(client, step.sent[0].text.rpartition(" id=")[0], number, len(trace.steps)))
        elif place is not None and _RETRY in step.marks:
            bars[place] = evolve(bars[place], last=len(trace.steps), outcome="open", result="")
        elif place is not None and step.outputs and (marks := _OUTCOMES.keys() & step.marks):
            result, outcome = step.outputs[0].partition(" => ")[2], _OUTCOMES[min(marks)]
            bars[place] = evolve(
                bars[place], last=number, outcome=outcome, result=result, is_unexplained=number in broken
            )
    return bars
