"""Traces in which several things broke: each is marked in its own step, and views open at the one it is about."""

from __future__ import annotations

import json
import re

from attrs import evolve

from checker.traces.trace import Trace, Violation
from checker.views import render_html, render_mermaid, render_text, to_json

from .samples import two_leaders


def _three_violations() -> Trace:
    """`two_leaders`, in which something else broke before, and one thing at the same time."""
    before, beside = Violation("expect", "s1.term is 1, not 2", 3), Violation("never", "it holds", 8)
    return evolve(two_leaders(), others=(beside, before))


def test_violations_come_in_the_order_of_their_steps() -> None:
    """Of one step, the one that the trace is about is first."""
    trace = _three_violations()

    assert [one.property for one in trace.violations] == ["expect", "election_safety", "never"]
    assert [one["step"] for one in json.loads(to_json(trace))["violations"]] == [3, 8, 8]


def test_the_text_marks_each_step() -> None:
    """The reasons follow in the same order."""
    text = render_text(_three_violations())

    assert re.findall(r"^!(\d+) ", text, re.MULTILINE) == ["3", "8"]
    assert re.findall(r"^(\w+) violated after step (\d)", text, re.MULTILINE) == [
        ("expect", "3"),
        ("election_safety", "8"),
        ("never", "8"),
    ]


def test_the_diagram_notes_each() -> None:
    """In its place among the steps."""
    lines = render_mermaid(_three_violations()).splitlines()

    noted = [line.partition(": ")[2] for line in lines if " violated: " in line]
    assert [words.partition(" ")[0] for words in noted] == ["expect", "election_safety", "never"]


def test_the_page_opens_at_the_one_it_is_about() -> None:
    """All are listed, and marked in the drawing."""
    page = render_html(_three_violations())

    assert '"opens":8' in page
    assert re.findall(r'<a href="#step=(\d)".*?<span>(.*?)</span>', page) == [
        ("3", "violates expect"),
        ("8", "violates election_safety, never"),
    ]
