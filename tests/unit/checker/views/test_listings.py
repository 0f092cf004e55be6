"""Each step lists the user's functions that ran, and the user's own state."""

import asyncio
import importlib.util
import sys
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from checker import Bounds, ObjectSystem, check
from checker.model.describing.source_lines import LineTracer
from checker.views import listings, render_html, render_text
from checker.views.listings import listings_of, sourced_steps


class Till:
    def __init__(self, name, node):
        self.node, self.is_open, self.sold = node, False, 0

    def sell(self):
        def refund():
            self.sold = 0

        if self.is_open:
            self.sold += 1  # </script>
        else:
            self.is_open = True

    async def sell_later(self):
        self.loop = asyncio.get_running_loop()
        self.timer = self.loop.call_later(9, self.sell)
        await asyncio.sleep(1)
        self.sold += 1

    def jam(self):
        if not self.is_open:
            raise ValueError
        self.sold += 1

    def recurse(self):
        self.recurse()

    def order(self):
        self.node.send("a", "tea")
        self.node.send("a", "cake")

    def receive(self, sender, message):
        if message == "tea":
            return
        self.sold += 1


def trace_of(event):
    system = ObjectSystem(["a"], Till, Till.receive, events={"use": event})
    properties = [lambda nodes: "sold" if nodes["a"].sold else None]
    return check(system, bounds=Bounds({"use": 2}), properties=properties, network="tcp").violations[0].trace


def lines_of(trace, number):
    found = dict(listings_of(trace, [number]))[number]
    return [(f"{line.sign} {line.text}", *line.notes, *line.reads) for listing in found for line in listing.lines]


def test_a_listing_has_the_skipped_lines_the_writes_and_the_last_change_of_a_field():
    assert lines_of(trace_of(Till.sell), 2) == [
        ("> def sell(self):",),
        (">     if self.is_open:", ("is_open", 1)),
        ("*         self.sold += 1  # </script>", "sold: 0 -> 1"),
        ("      else:",),
        ("          self.is_open = True",),
    ]


def test_a_resumed_task_marks_only_the_lines_from_its_await_on():
    trace = trace_of(Till.sell_later)

    assert ["".join(line[0][0] for line in lines_of(trace, number)) for number in (1, 2)] == [">**> ", "   >*"]


def test_a_step_that_raises_is_listed_up_to_its_exception():
    trace = trace_of(Till.jam)

    assert "".join(line[0][0] for line in lines_of(trace, 1)) == ">>> "
    assert "ends at" not in render_text(trace, brief=True)


def test_a_step_that_overflows_the_stack_has_no_listing():
    assert lines_of(trace_of(Till.recurse), 1) == []


def test_a_step_without_a_change_names_its_sender_or_its_last_line():
    text = render_text(trace_of(Till.order), brief=True)

    assert f"(sends at test_listings.py:{Till.order.__code__.co_firstlineno + 2})" in text
    assert f"(ends at test_listings.py:{Till.receive.__code__.co_firstlineno + 2})" in text


@pytest.mark.parametrize("limit", ["_MOST_WORK", "_MOST_STEPS"])
def test_a_long_run_lists_its_start_and_its_failure_and_says_so(limit, monkeypatch):
    monkeypatch.setattr(listings, limit, 1)
    trace = trace_of(Till.order)

    assert sourced_steps(trace) == {1, 3}
    assert render_html(trace).count('"unlisted":true') == 1


def test_a_page_escapes_the_source():
    page = render_html(trace_of(Till.sell))

    assert "self.is_open = True" in page and "# </script>" not in page


def test_a_page_shows_nothing_inside_of_a_loop_or_a_timer():
    page = render_html(trace_of(Till.sell_later))

    assert "event loop" in page and "timer for sell" in page
    assert "_ready" not in page and "TimerHandle" not in page


async def save(till):
    try:
        Path("sold").touch()
        await asyncio.Event().wait()
    finally:
        till.sold = 0


@pytest.mark.parametrize(("fault", "signs"), [("restarts", ""), ("tears", ">>>   ")])
def test_no_line_runs_after_a_crash(fault, signs):
    def make(name, node):
        return SimpleNamespace(sold=Path("sold").exists())

    system = ObjectSystem(["a"], make, events={"use": save})
    report = check(system, bounds=Bounds({"use": 1, fault: 1}), properties=[lambda nodes: not nodes["a"].sold])

    assert "".join(line[0][0] for line in lines_of(report.violations[0].trace, 2)) == f"{signs}>>"


def test_an_import_hook_is_not_the_users_code():
    tracer = LineTracer()

    def find_spec(*_):
        return None

    with patch.object(sys, "meta_path", [SimpleNamespace(find_spec=find_spec)]):
        tracer.run(partial(importlib.util.find_spec, "missing"))

    assert tracer.source().executed == ()
