"""Measures the timeouts of an adapted Raft in ticks of the event `elapse`."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final
from weakref import WeakKeyDictionary

from checker.model.faults.without import left_out
from checker.objects.system import ObjectSystem
from checker.raft.adapter.clock import NO_CLOCK
from checker.raft.adapter.facts import probing
from checker.raft.adapter.settings import OUTSIDERS
from checker.raft.adapter.timers import MOST_TICKS
from checker.raft.deadlines import DEADLINE_SETTINGS
from checker.raft.features import ELAPSE
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.view import FOLLOWER, LEADER, PRE_VOTE, view_of
from checker.runs.run import Found, Run

if TYPE_CHECKING:
    from checker.raft.adapter.system import RaftAdapter

LEAST_TICKS: Final = 3  # for each election timeout; with fewer, a correct leader's heartbeats may come too late
_TICKS: WeakKeyDictionary[RaftAdapter, int] = WeakKeyDictionary()


def ticks_per_rpc(raft: RaftAdapter) -> int:
    """Return the ticks after which open RPCs fail. A server that polls its messages needs time to respond."""
    return max(1, election_ticks(raft) // 2) if "timer" in raft.probes.background_kinds else 1


def election_ticks(raft: RaftAdapter) -> int:
    """Return the length of an election timeout in ticks, or 0 if it cannot be measured.

    It is the longest time that a follower of a first leader waits after a heartbeat until it campaigns.
    """
    if raft.probes.trial.election_ticks:
        return raft.probes.trial.election_ticks
    plain = raft.with_arguments(raft.arguments.without_settings(OUTSIDERS, "seed", *DEADLINE_SETTINGS).with_servers(3))
    if plain not in _TICKS:
        with probing():
            _TICKS[plain] = _measure_election_ticks(plain)
    return _TICKS[plain]


def _measure_election_ticks(raft: RaftAdapter) -> int:
    network = "tcp" if raft.network == "fifo" else raft.network  # streams refuse the drops that `fifo` allows
    # A saved state of a Python node costs a snapshot for each timer. Programs keep their live nodes for sampled runs.
    run = Run.of(raft, live=isinstance(raft.system, ObjectSystem), network=network)
    with closing(run.nodes), suppress(Found):  # a step has raised, which a checked run will report
        return _longest_wait(raft, run)
    return 0


def _longest_wait(raft: RaftAdapter, run: Run) -> int:
    scheduler = RunScheduler(run, raft.probes.background_kinds)
    for event in "timeout", "heartbeat":
        scheduler.settle()
        run.fire(0, event)
    scheduler.settle()
    scheduler = RunScheduler(run, untimed_work(raft))

    def campaigns_after_tick(server: int) -> bool:
        run.take_sent()
        run.fire(server, ELAPSE)
        scheduler.work()
        asks = any(raft.reader.message(packet.message).type == PRE_VOTE for packet in run.sent)
        return asks or view_of(run.states[server]).role != FOLLOWER

    if view_of(run.states[0]).role != LEADER or not run.fire(0, ELAPSE):
        return 0
    ticks = range(1, MOST_TICKS + 1)
    waits = (next((tick for tick in ticks if campaigns_after_tick(server)), 0) for server in scheduler.servers[1:])
    return max(waits, default=0)


def why_untimed(raft: RaftAdapter) -> str | None:
    """Return why the clocks of *raft* cannot advance together, or None."""
    if raft.stepper.clock is None:
        return "`without` names the clock" if "clock" in left_out(raft) else NO_CLOCK
    ticks, event = election_ticks(raft), raft.stepper.clock.kind
    if not ticks:
        return f"the event `{event}` must be possible at a leader, and {MOST_TICKS:,} must make a follower campaign"
    if ticks < LEAST_TICKS:
        return f"the event `{event}` is too long: an election timeout must last {LEAST_TICKS} of them, not {ticks}"
    return None


def untimed_work(raft: RaftAdapter) -> list[str]:
    """Return the kinds of background work that let no time pass."""
    return [kind for kind in raft.probes.background_kinds if kind != "timer"]
