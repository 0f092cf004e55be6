"""An armed write fault fires in the background work of a timer, but makes no campaign count as such work."""

from functools import cache

import pytest

from checker.model.faults.write_faults import CRASH, CRASHED_IN_WRITE, FAIL, arming_kind
from checker.model.system import Deliver, Local, as_steps
from tests.quality.styled_rafts import adapter

raft_of = cache(adapter)
FAULTS = [arming_kind(fault, write).name for fault in (CRASH, FAIL) for write in (1, 4)]


def outcomes(raft, name, *events):
    """Return the outcomes of the last of *events* at a new server. The others take their first outcome."""
    state = raft.initial(name)
    for event in events[:-1]:
        state = as_steps(raft.step(name, state, event))[0].state
    return as_steps(raft.step(name, state, events[-1]))


@pytest.mark.parametrize("fault", FAULTS)
def test_a_campaign_that_crashes_in_its_write_is_a_timeout_and_no_background_work(fault):
    raft = raft_of("callbacks_deferring")

    timeouts, work = (outcomes(raft, "s2", Local(fault), Local(kind)) for kind in ("timeout", "timer"))

    assert {CRASHED_IN_WRITE in step.marks for step in timeouts} == {True}
    assert work == ()


@pytest.mark.parametrize("fault", FAULTS)
def test_a_poll_that_handles_a_message_crashes_in_its_write(fault):
    raft = raft_of("threads_deferring")
    request = next(send.message for send in outcomes(raft, "s1", Local("timeout"))[0].sends if send.target == "s2")

    work = outcomes(raft, "s2", Deliver("s1", request), Local(fault), Local("timer"))

    assert {CRASHED_IN_WRITE in step.marks for step in work} == {True}
