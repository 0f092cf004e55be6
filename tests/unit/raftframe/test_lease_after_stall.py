"""A leader whose process has stalled does not read from a lease that is over."""

from __future__ import annotations

import pytest

from raftframe import Options
from raftframe.effects import Timer
from raftframe.messages import AppendEntriesResponse, RequestVoteResponse

from .support import Bench

LEASES = Options(check_quorum=True, linearizable_reads=True, lease_reads=True)


def give_lease(bench):
    bench.server.fire(Timer.ELECTION)
    bench.comms.receive(RequestVoteResponse("s2", "s1", 1, granted=True))
    bench.settle()
    bench.journal.lines.clear()
    bench.server.fire(Timer.HEARTBEAT)
    bench.comms.receive(AppendEntriesResponse("s2", "s1", 1, True, 1, read_round=1))
    bench.settle()


@pytest.mark.parametrize(("left_s", "is_answered"), [(0.01, True), (-3.0, False), (None, False)])
def test_a_read_in_front_of_an_overdue_heartbeat_timeout_needs_a_round(left_s, is_answered):
    with Bench(3, options=LEASES) as bench:
        give_lease(bench)
        bench.timers.left_s = lambda _timer: left_s

        read = bench.server.submit("read", client="c1", serial=1)
        bench.settle()

        assert read.done() is is_answered


def test_the_timer_that_ends_a_lease_starts_before_its_heartbeat_leaves():
    with Bench(3, options=LEASES) as bench:
        give_lease(bench)

        assert bench.journal.lines.index(("start", Timer.HEARTBEAT)) < bench.journal.words.index("send")
