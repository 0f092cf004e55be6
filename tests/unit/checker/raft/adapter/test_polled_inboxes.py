"""A Raft that reads its inbox at a timer needs time for a message that arrives after `expire` or `pass_time`."""

import time

import pytest

from checker.simulation.portfolio import ScenarioStatus
from tests.quality import styled_rafts
from tests.quality.styled_rafts import adapter, scenario_runner

TIMER_SCENARIOS = ["elections/heartbeat_restarts_the_timer", "elections/granted_vote_restarts_the_timer"]


class TicksFirst(styled_rafts.OnThreads):
    """Its poll looks at the election deadline, and only then at the inbox."""

    def poll(self):
        while True:
            time.sleep(styled_rafts.TICK_S)
            with self.lock:
                self.tick()
                while not self.inbox.empty():
                    self.handle(*self.inbox.get())


@pytest.mark.always
@pytest.mark.parametrize("style", ["threads_deferring", "threads_deferring_with_lease"])
def test_a_raft_that_ticks_before_it_reads_its_inbox_passes(style, monkeypatch):
    monkeypatch.setitem(styled_rafts.SHELLS, "threads", TicksFirst)
    raft = adapter(style)
    raft.validate()

    outcomes = map(scenario_runner(raft), TIMER_SCENARIOS)

    assert [(one.status, one.finding) for one in outcomes] == [(ScenarioStatus.RAN, None)] * 2


@pytest.mark.parametrize("style", ["threads_deferring", "threads_deferring_with_lease"])
@pytest.mark.parametrize(
    ("bug", "scenario"),
    [*zip(("ignores_heartbeats_for_its_timer", "ignores_votes_for_its_timer"), TIMER_SCENARIOS, strict=True)],
)
def test_a_timer_that_a_polled_message_does_not_reset_fails(bug, scenario, style):
    outcome = scenario_runner(adapter(style, bug))(scenario)

    assert "was not reset" in str(outcome.finding)


@pytest.mark.parametrize(
    ("style", "timers"), [("threads_deferring", 1), ("threads", 0), ("asyncio_deferring_with_lease", 0)]
)
def test_only_a_polled_inbox_needs_timers(style, timers):
    assert adapter(style).probes.facts.timers_to_poll == timers
