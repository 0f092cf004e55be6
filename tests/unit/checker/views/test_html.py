"""The page: self-contained, escaped, complete."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from html.parser import HTMLParser
from typing import Any

import pytest
from attrs import define, evolve, field

from checker.model.properties import reason_of
from checker.traces.json_format import from_json, to_json
from checker.traces.trace import Departure, ResultDifference, SentMessage, StepKind, Trace, TraceStep, Violation
from checker.views import render_html
from checker.views.html import headline, landmarks

from .samples import SAMPLES, departing, figure8, hostile, pauses, two_leaders

ALL = {**SAMPLES, "hostile": hostile}


@define
class _Page(HTMLParser):
    """The tags with their attributes, and the text of each script and of the rest."""

    tags: list[tuple[str, dict[str, str | None]]] = field(factory=list)
    scripts: list[str] = field(factory=list)
    texts: list[str] = field(factory=list)
    inside: str = ""

    def __attrs_pre_init__(self) -> None:
        super().__init__()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append((tag, dict(attrs)))
        self.inside = tag

    def handle_endtag(self, tag: str) -> None:
        self.inside = ""

    def handle_data(self, data: str) -> None:
        (self.scripts if self.inside == "script" else self.texts).append(data)


def _parsed(page: str) -> _Page:
    parser = _Page()
    parser.feed(page)
    parser.close()
    return parser


def _data(page: str) -> Any:
    return json.loads(_parsed(page).scripts[0])


@pytest.mark.parametrize("name", ALL)
def test_nothing_is_fetched(name: str) -> None:
    """No attribute that loads anything, no address but a step of this page, and a policy that forbids the rest."""
    page = render_html(ALL[name]())

    tags = _parsed(page).tags
    assert not {tag for tag, _ in tags} & {"link", "img", "iframe", "object", "embed", "base", "form", "image", "use"}
    assert not [attrs for _, attrs in tags if attrs.keys() & {"src", "srcset", "xlink:href", "action", "data"}]
    assert all((attrs.get("href") or "#step=").startswith("#step=") for _, attrs in tags)
    assert "default-src 'none'" in page
    assert not re.search(r"@import|url\((?!#)", page)


@pytest.mark.parametrize("name", ALL)
def test_only_our_script_can_run(name: str) -> None:
    """Two script elements: data, and the one whose hash the policy names. No handler attributes."""
    page = render_html(ALL[name]())
    parsed = _parsed(page)

    assert [attrs.get("type") for tag, attrs in parsed.tags if tag == "script"] == ["application/json", None]
    digest = base64.b64encode(hashlib.sha256(parsed.scripts[-1].encode()).digest()).decode()
    assert f"script-src 'sha256-{digest}'" in page
    assert "unsafe" not in page.partition("</head>")[0].partition("<style>")[0]
    assert not [key for _, attrs in parsed.tags for key in attrs if key.startswith("on")]


def test_hostile_texts_stay_texts() -> None:
    """A trace cannot add an element, end one, or fill a slot of the template."""
    page = render_html(hostile())

    assert "<img" not in page
    assert "<script>alert" not in page
    assert page.count("</script>") == 2
    assert "{{title}}" in page  # shown as it is, not replaced a second time
    json.loads(_parsed(page).scripts[0])


@pytest.mark.parametrize("name", SAMPLES)
def test_the_data_has_every_step_and_message(name: str) -> None:
    """Everything that the script draws is there, with texts by their place in a list."""
    trace = SAMPLES[name]()

    data = _data(render_html(trace))

    assert [step["kind"] for step in data["steps"]] == [step.kind.value for step in trace.steps]
    assert data["actors"] == list(trace.actors)
    sent = [message for step in trace.steps for message in step.sent]
    told = [
        (data["lanes"][source], data["lanes"][target], data["texts"][kind])
        for source, target, kind, *_ in data["messages"]
    ]
    assert told == [(message.source, message.target, message.text.split()[0]) for message in sent]


def test_a_step_has_only_what_changed() -> None:
    """`s1` appends a second entry, so the first is not written again."""
    trace = departing()
    place = next(place for place, step in enumerate(trace.steps) if step.name == "client x=2")

    data = _data(render_html(trace))

    step = data["steps"][place]
    assert [data["texts"][int(name)] for name in step["fields"]["0"]] == ["log"]
    kept, appended, *_ = step["logs"]["0"]
    assert kept == 1 and [data["entries"][entry][0] for entry in appended] == [1]


def test_a_state_may_change_without_its_texts() -> None:
    """A counted vote is not among the fields of a server, but the step did something."""
    step = TraceStep(StepKind.LOCAL, "count", "s1", after={"s1": {"term": "1"}})
    trace = Trace("a vote", ("s1",), {"s1": {"term": "1"}}, (step,))

    assert _data(render_html(trace))["steps"][0]["fields"] == {"0": {}}


def test_the_header_says_what_broke_and_where_to_look() -> None:
    """The departure comes first, since it is the cause."""
    page = render_html(departing())

    assert "✗ index 2 of term 1 was committed by s1 in term 3, and s5, leader of term 4, has 2</h1>" in page
    links = [attrs["class"] for tag, attrs in _parsed(page).tags if tag == "a"]
    assert links == ["departs", "broken"]


def test_at_most_six_steps_are_to_be_looked_at_first() -> None:
    """The violation that the trace is about is always among them. Steps that differ alike share a card."""
    steps = tuple(
        evolve(step, departure=Departure("a model", (ResultDifference(f"x{place // 2}", "1", "2"),)))
        for place, step in enumerate(figure8().steps)
    )

    marks = landmarks(evolve(figure8(), steps=steps))

    assert [mark.step for mark in marks] == [1, 3, 5, 7, 9, len(steps)]
    assert marks[0].repeats == (2,)


@pytest.mark.parametrize(
    ("reason", "title"),
    [
        ("two leaders", "two leaders"),
        (reason_of(False, {"ann": "Worker(lock=True)"}), "never returned False"),
        ("it returned twice for ann", "it returned twice for ann"),
        ("no order explains:\n  a\n  b", "no order explains"),
    ],
)
def test_the_headline_is_one_line(reason: str, title: str) -> None:
    assert headline(Violation("never", reason, 1)) == title


def test_a_stored_trace_keeps_its_short_headline() -> None:
    trace = evolve(two_leaders(), violation=Violation("never", reason_of(False, {"ann": "Worker(lock=True)"}), 1))

    assert "✗ never returned False</h1>" in render_html(from_json(to_json(trace)))


def test_an_empty_trace_and_one_broken_at_the_start() -> None:
    """Step 0 can break a property; no actor at all is odd but no reason to fail."""
    broken = evolve(two_leaders(), steps=(), violation=Violation("never", "it began wrong", 0))

    assert "violates <b>never</b> in the initial state" in render_html(broken)
    assert _data(render_html(Trace("nothing", (), {})))["steps"] == []


def test_messages_that_were_on_their_way_before_the_first_step() -> None:
    """A run from the middle of a scenario begins with messages on the wire. Their senders get a lane."""
    waiting = SentMessage(99, "c1", "s1", "Command x=1")

    data = _data(render_html(evolve(two_leaders(), in_flight=(waiting,))))

    assert data["lanes"] == ["s1", "s2", "s3", "c1"]
    source, target, _, _, sent = data["messages"][0]
    assert (source, target, sent) == (3, 0, 0)


def test_the_same_trace_gives_the_same_page() -> None:
    """Pages can be compared byte by byte."""
    assert render_html(pauses()) == render_html(pauses())
