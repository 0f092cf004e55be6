"""The page of a recorded history."""

from __future__ import annotations

import re

from checker.linearizability.formats import read_history
from checker.linearizability.history_page import MOST_CALLS, render_history
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS

STALE_READ = """
{"client": "ann", "call": ["write", 1]}
{"client": "ann", "return": null, "server": "s1"}
{"client": "ann", "call": ["write", 2]}
{"client": "ann", "return": null, "server": "s1"}
{"fault": "s3 is <b>cut off</b>"}
{"client": "bob", "call": ["write", 5]}
{"client": "eve", "call": ["read"]}
{"client": "eve", "return": 1, "server": "s3"}
"""


def page_of(text: str) -> str:
    """Return the page for a history of a register."""
    history = read_history(text)
    judgement = judge(history.calls, MODELS["register"])
    return render_history(history, judgement.failed and judgement.failed.explain(), judgement.verdict)


def test_calls_that_contradict_each_other_are_marked() -> None:
    """They stand between the other calls and faults, with their servers. Markup in a history stays text."""
    page = page_of(STALE_READ)

    assert '<h1 class="broken">✗ no order of the calls explains eve&#x27;s read() =&gt; 1</h1>' in page
    assert len(re.findall('<rect class="bar marked"', page)) == 3
    assert len(re.findall('<rect class="bar open"', page)) == 1
    assert "s3 is &lt;b&gt;cut off" in page
    assert "<td>s3<td>" in page


def test_a_linearizable_history_is_drawn_too() -> None:
    """The page of a long history has only its end."""
    calls = '{"client": "a", "call": "read"}\n{"client": "a", "return": null}\n' * (MOST_CALLS + 10)

    page = page_of(calls)

    assert "the history is linearizable" in page
    assert page.count('<rect class="bar"') == MOST_CALLS
    assert "10 earlier calls are not shown" in page
