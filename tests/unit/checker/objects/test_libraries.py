"""Services on public libraries are checked without a patch."""

from __future__ import annotations

import pytest

from checker import Bounds, Full, check

for name in ("aiohttp", "httpx", "kademlia", "starlette", "uvicorn", "websockets"):
    pytest.importorskip(name)

from examples.http_payments import booked_once, mended_payments, payments  # noqa: E402

from .web_services import PAIRS, locks, one_holder  # noqa: E402

ONE_TIMEOUT = Bounds({"order": 1, "timeouts": 1})


@pytest.mark.parametrize("pair", PAIRS)
def test_a_client_gets_its_answer_and_equal_states_are_recognised(pair):
    system = locks(pair, is_broken=False)

    report = check(system, goal=lambda nodes: nodes["ann"].holding, bounds=Bounds({"acquire": 1}), network="tcp")

    assert report.reached is not None, str(report)
    assert system.runner._snapshotter.last_opaque is None


@pytest.mark.parametrize("pair", PAIRS)
@pytest.mark.parametrize(("is_broken", "violated"), [(True, ["one_holder"]), (False, [])])
def test_a_planted_bug_is_found_and_correct_code_passes(pair, is_broken, violated):
    report = check(locks(pair, is_broken), properties=[one_holder], bounds=Bounds({"acquire": 2}), network="tcp")

    assert [violation.property for violation in report.violations] == violated, str(report)
    assert report.verdict == ("fail" if is_broken else "pass")


def test_a_repeated_request_is_booked_twice_and_the_trace_shows_only_the_service():
    report = check(payments, properties=[booked_once], bounds=ONE_TIMEOUT, network="tcp", strategy=Full())

    (violation,) = report.violations
    assert violation.reason == "order-0 was booked twice"
    steps = [step.partition(" (")[0] for step in violation.trace.schedule]  # the shortest runs differ in their order
    assert (len(steps), steps.count("deliver POST shop -> payments /payments order=order-0")) == (10, 2)
    assert "timer shop (timeout in Shop.check_out)" in violation.trace.schedule
    assert {change.name for step in violation.trace.steps for change in step.changes} == {"ledger", "receipts"}


@pytest.mark.parametrize("fault", ["timeouts", "disconnects"])
def test_the_mended_service_books_once(fault):
    report = check(mended_payments, properties=[booked_once], bounds=Bounds({"order": 1, fault: 1}), network="tcp")

    assert report.verdict == "pass", str(report)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of rpcudp
def test_kademlia_stores_a_value_at_its_peer():
    import kademlia.network  # noqa: F401

    from benchmarks.services import peers

    def is_stored(nodes):
        return len(nodes["a"].server.storage.data) == len(nodes["b"].server.storage.data) == 1

    report = check(peers(), goal=is_stored, bounds=Bounds({"join": 1, "set": 1}))

    assert any(line.startswith("deliver store ") for line in report.reached.trace.schedule), str(report)
