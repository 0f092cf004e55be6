"""Traces survive as JSON, and what is no trace is refused with its place."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.traces.trace import (
    ActorLog,
    Departure,
    FieldChange,
    LogEntry,
    ResultDifference,
    SentMessage,
    StepKind,
    Trace,
    TraceStep,
    Violation,
)
from checker.views import TraceFileError, from_json, render_html, render_mermaid, render_text, to_json
from tests.example_counts import examples
from tests.unit.checker.views.samples import SAMPLES, two_leaders

TEXTS = st.text(max_size=12)
FIELDS = st.dictionaries(TEXTS | st.sampled_from(["role", "term"]), TEXTS, max_size=3)
CHANGES = st.lists(st.builds(FieldChange, TEXTS, TEXTS | st.just("role"), TEXTS, TEXTS), max_size=2).map(tuple)
ENTRIES = st.lists(st.builds(LogEntry, st.integers(1, 3), TEXTS), max_size=3).map(tuple)
SMALL = st.integers(0, 3)
LOGS = st.dictionaries(st.sampled_from("ab"), st.builds(ActorLog, ENTRIES, SMALL, SMALL, SMALL), max_size=2)
DIFFERENCES = st.lists(st.builds(ResultDifference, TEXTS, TEXTS, TEXTS), max_size=2).map(tuple)
DEPARTURES = st.none() | st.builds(Departure, TEXTS, DIFFERENCES)
STATES = st.dictionaries(TEXTS, FIELDS, max_size=3)


@st.composite
def traces(draw: st.DrawFn) -> Trace:
    """Any trace that makes sense: unique message numbers, and only messages that were sent before."""
    numbers: list[int] = []

    def messages() -> tuple[SentMessage, ...]:
        made = []
        for _ in range(draw(st.integers(0, 2))):
            numbers.append(len(numbers) + 1)
            made.append(SentMessage(numbers[-1], draw(TEXTS), draw(TEXTS), draw(TEXTS)))
        return tuple(made)

    def step() -> TraceStep:
        changes = draw(CHANGES)
        about = draw(st.none() | st.sampled_from(numbers)) if numbers else None
        lists = st.lists(TEXTS, max_size=2).map(tuple)
        line = draw(st.none() | st.integers(1, 99))
        what, actor = draw(st.sampled_from(StepKind)), draw(st.none() | TEXTS)
        lost = tuple(draw(st.lists(st.sampled_from(numbers), max_size=2))) if numbers else ()
        return TraceStep(
            what,
            draw(TEXTS),
            actor,
            about,
            messages(),
            draw(lists),
            draw(lists),
            draw(STATES),
            line,
            lost,
            changes,
            draw(LOGS),
            draw(DEPARTURES),
        )

    actors = tuple(draw(st.lists(TEXTS, max_size=3, unique=True)))
    waiting = messages()
    steps = tuple(step() for _ in range(draw(st.integers(0, 6))))
    violation = draw(st.none() | st.builds(Violation, TEXTS, TEXTS, st.integers(0, len(steps))))
    about_run = draw(st.dictionaries(TEXTS, TEXTS, max_size=2))
    further = st.lists(st.builds(Violation, TEXTS, TEXTS, st.integers(0, len(steps))), max_size=2)
    others = sorted(draw(further), key=lambda one: one.step) if violation is not None else ()
    return Trace(
        draw(TEXTS),
        actors,
        draw(STATES),
        steps,
        violation,
        about_run,
        waiting,
        tuple(others),
        draw(st.booleans()),
        logs=draw(LOGS),
    )


@settings(max_examples=examples(100), deadline=None)
@given(traces())
def test_round_trip(trace: Trace) -> None:
    """A trace that is written and read back is equal, and writes the same bytes again."""
    text = to_json(trace)

    assert from_json(text) == trace
    assert to_json(from_json(text)) == text


@settings(max_examples=examples(100), deadline=None)
@given(traces())
def test_every_view_draws_every_trace(trace: Trace) -> None:
    """Odd names, empty texts, messages from nowhere: a view never fails on a trace that makes sense."""
    assert render_text(trace).endswith("\n")
    assert render_text(trace, width=40)
    assert render_mermaid(trace).startswith("sequenceDiagram\n")
    assert render_html(trace).endswith("</html>\n")


@pytest.mark.parametrize("name", SAMPLES)
def test_samples_survive(name: str) -> None:
    """Field order included."""
    trace = SAMPLES[name]()

    back = from_json(to_json(trace))

    assert back == trace
    assert [list(fields) for fields in back.before.values()] == [list(fields) for fields in trace.before.values()]


VIOLATION = {"property": "p", "reason": "r", "step": 9}


def _damaged(**changes: Any) -> str:
    return json.dumps({**json.loads(to_json(two_leaders())), **changes})


def test_a_trace_without_all_violations_is_read() -> None:
    """`violations` is newer than `violation`."""
    document = json.loads(to_json(two_leaders()))
    del document["violations"]

    assert from_json(json.dumps(document)) == two_leaders()


def _step(**changes: Any) -> str:
    document = json.loads(to_json(two_leaders()))
    document["steps"][1].update(changes)
    return json.dumps(document)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "not JSON: "),
        ("[]", "the file should be an object, not []"),
        ("{}", 'not a trace: "format" should be "raftframe trace", not null'),
        (_damaged(version=4), "version 4 of the trace format is not known here; this reads 1 to 3"),
        (_damaged(version=True), "version true of the trace format is not known here"),
        (_damaged(colour="red"), 'the file: unknown key "colour"; known are '),
        ('{"format": "raftframe trace", "version": 1}', 'the file: "actors" is missing'),
        (_damaged(title=7), "title should be a string, not 7"),
        (_damaged(actors="s1"), 'actors should be a list, not "s1"'),
        (_damaged(before={"s1": {"role": 1}}), "before.s1.role should be a string, not 1"),
        (
            _damaged(violation=VIOLATION, violations=[VIOLATION]),
            "violation.step: there are 8 steps",
        ),
        (_damaged(violation=VIOLATION), "violation: it is none of the violations"),
        (_damaged(violation=None), "violation: it is missing, and there are violations"),
        (_step(kind="explode"), "steps[1].kind should be one of local, crash, "),
        (_step(kind=["x"]), "steps[1].kind should be one of local, crash, "),
        (_step(message="2"), 'steps[1].message should be a whole number, not "2"'),
        (_step(message=77), "steps[1].message: message 77 was not sent before this step"),
        (_step(lost=[77]), "steps[1].lost: message 77 was not sent before this step"),
        (_step(sent=[{"number": 1, "source": "a", "target": "b", "text": "M"}]), "message number 1 is used twice"),
        (_step(sent=[{"number": 1}]), 'steps[1].sent[0]: "source" is missing'),
    ],
)
def test_an_error_names_the_place_and_the_value(text: str, message: str) -> None:
    """The place in the file, what is there, what should be."""
    with pytest.raises(TraceFileError) as caught:
        from_json(text)

    assert message in str(caught.value)
