"""The library for Rust passes the transcripts, and tells where tasks wait. Its other tests are in sdk/rust/tests."""

import re

import pytest

from checker import Bounds, PipeSystem, Unbounded, build_program, check
from checker.traces.hangs import waiting_lines
from checker.workloads import Service
from tests.contract.pipes import TRANSCRIPTS, first_difference
from tests.tidy.repository import ROOT


def test_the_transcripts_pass():
    tally = build_program(ROOT / "sdk" / "rust", "--example=tally", "--all-features")

    assert [first_difference([str(tally)], file) for file in TRANSCRIPTS] == [None] * len(TRANSCRIPTS)


CALL = 'let ticket = self.host.call("office", "sell", 0).await;'


def office(row):
    return PipeSystem([build_program(ROOT / "tests" / "rafts" / "world" / "rust"), "plain", row])


def waits_when(condition, row, **settings):
    """Return the nodes that wait at each line, as soon as the ticket office of test_world.py meets *condition*."""
    program = office(row)
    bounds = Bounds({kind.budget: 0 for kind in program.local_kinds if kind.budget} | {"buy": 1})

    report = check(program.with_settings(settings), properties=[lambda nodes: not condition(nodes)], bounds=bounds)

    return {line.text: nodes for line, nodes in waiting_lines(report.violations[0].trace).items()}


@pytest.mark.parametrize("order", ["fixed", "drawn"])
def test_a_waiting_task_has_the_line_of_its_innermost_await(order):
    waits = waits_when(lambda nodes: nodes["office"]["pending_writes"], "fail_stop", slow_disk=True, order=order)

    assert waits == {
        CALL: ["ann"],
        "let write = async move { disk.try_write(|sold| *sold = ticket).await };": ["office"],
    }


def test_a_task_that_waits_for_a_channel_of_tokio_has_its_line():
    waits = waits_when(lambda nodes: nodes["ann"]["open_calls"], "late_response")

    assert any("receiver.recv()" in text for text in waits), waits


def test_a_paused_task_has_no_line_that_it_has_not_reached():
    assert waits_when(lambda nodes: nodes["ann"]["paused_tasks"], "fail_stop", order="paused", seed=1) == {}


def test_a_hang_names_the_lock_that_a_task_takes_twice():
    service = Service(
        office("deadlock"), recovered=lambda nodes: bool(nodes["ann"]["tickets"]), timers=["buy"], recovery_rounds=3
    )

    report = check(service, strategy=Unbounded(seed=0, runs=1, workers=1))

    assert re.search(r"office waits at main.rs:\d+ .* drop\(self.sold.lock\(\).await\)", str(report)), report
