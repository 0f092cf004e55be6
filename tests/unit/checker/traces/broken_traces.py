"""Builds a trace that violates a property."""

from checker.traces.signature import FIGURE_2
from checker.traces.trace import Departure, ResultDifference, StepKind, Trace, TraceStep


def trace_that_breaks(*rules, reference=FIGURE_2, **about):
    departures = [rule and Departure(reference, (ResultDifference(rule, "", ""),)) for rule in rules]
    steps = tuple(TraceStep(StepKind.LOCAL, "tick", departure=departure) for departure in departures)
    return Trace("", (), {}, steps, about=about)
