"""The page of a run that never ends says what waits for ever."""

from __future__ import annotations

from attrs import evolve

from checker.traces.trace import SentMessage, StepKind, Trace, TraceStep, Violation
from checker.views import render_html
from checker.views.diagram import build_diagram
from checker.views.waiting import what_waits

STARVING = Trace(
    title="bob starves",
    actors=("ann", "bob", "cy"),
    before={name: {"waits": "False"} for name in ("ann", "bob", "cy")},
    steps=(
        TraceStep(
            StepKind.LOCAL, "ask", "bob", sent=(SentMessage(1, "bob", "cy", "<job>"),), after={"bob": {"waits": "True"}}
        ),
        TraceStep(StepKind.LOCAL, "ask", "ann", after={"ann": {"waits": "True"}}),
        TraceStep(StepKind.LOCAL, "leave", "ann", after={"ann": {"waits": "False"}}),
    ),
    violation=Violation("served", "bob is never served", 3),
    loop=1,
)


def test_a_loop_names_the_actors_and_messages_that_it_leaves_waiting():
    assert what_waits(build_diagram(STARVING)) == (
        "bob stays as step 1 left it: waits True",
        "cy stays in its initial state",
        "bob -> cy <job> never arrives",
    )
    assert "<li>bob → cy &lt;job&gt; never arrives</li>" in render_html(STARVING)


def test_a_run_without_a_loop_leaves_nothing_waiting():
    assert what_waits(build_diagram(evolve(STARVING, loop=None))) == ()
