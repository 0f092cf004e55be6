"""Pictures of a run that never ends show which steps repeat."""

from __future__ import annotations

import pytest
from attrs import evolve

from checker.traces.trace import StepKind, Trace, TraceStep, Violation
from checker.views import render_html, render_mermaid, render_text

STEPS = tuple(TraceStep(StepKind.LOCAL, name, "a") for name in ("begin", "go", "stop"))
RUN = Trace("never ends", ("a",), {"a": {}}, STEPS, Violation("ends", "it does not", 3), loop=1)


@pytest.mark.parametrize(
    ("loop", "text"),
    [(1, "steps 2 to 3 repeat forever"), (2, "step 3 repeats forever"), (3, "nothing changes any more")],
)
def test_text_and_page_name_the_loop(loop: int, text: str) -> None:
    run = evolve(RUN, loop=loop)

    assert text in render_text(run)
    assert text in render_html(run)


def test_the_sequence_diagram_frames_the_loop() -> None:
    lines = [line.strip() for line in render_mermaid(RUN).splitlines()]

    frame = lines[lines.index("loop forever") : lines.index("end")]
    assert ["begin" in line for line in frame] == [False] * len(frame)
    assert any("go" in line for line in frame) and any("stop" in line for line in frame)
