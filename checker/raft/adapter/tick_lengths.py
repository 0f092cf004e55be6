"""Measures the timeouts of an adapted Raft in ticks of the event `elapse`."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final
from weakref import WeakKeyDictionary

from checker.model.faults.without import left_out
from checker.objects.system import ObjectSystem
from checker.raft.adapter.clock import NO_CLOCK
from checker.raft.adapter.facts import probing
from checker.raft.adapter.settings import OUTSIDERS
from checker.raft.adapter.timers import MOST_TICKS
from checker.raft.deadlines import DEADLINE_SETTINGS, STEP_DOWN, longest_wait
from checker.raft.features import ELAPSE, EXPIRE_QUORUM
from checker.raft.operations.scheduler import RunScheduler
from checker.raft.view import FOLLOWER, LEADER, PRE_VOTE, view_of
from checker.runs.run import Found, Run

if TYPE_CHECKING:
    from checker.raft.adapter.system import RaftAdapter

LEAST_TICKS: Final = 3  # for each election timeout; with fewer, a correct leader's heartbeats may come too late
QUORUM_CHECKS: Final = 2  # until a leader misses its quorum; the first one still counts the earlier responses

type _Probe = Callable[[RaftAdapter, Run], int]
_RESULTS: WeakKeyDictionary[RaftAdapter, dict[_Probe, int]] = WeakKeyDictionary()


def ticks_per_rpc(raft: RaftAdapter) -> int:
    """Return the ticks after which open RPCs fail. A server that polls its messages needs time to respond."""
    return max(1, election_ticks(raft) // 2) if "timer" in raft.probes.background_kinds else 1


def election_ticks(raft: RaftAdapter) -> int:
    """Return the length of an election timeout in ticks, or 0 if it cannot be measured.

    It is the longest time that a follower of a first leader waits after a heartbeat until it campaigns.
    """
    return raft.probes.trial.election_ticks or _measure(raft, _longest_wait)


def _measure(raft: RaftAdapter, probe: _Probe) -> int:
    """Return the result of *probe* on three servers, or 0 if a step raises."""
    plain = raft.with_arguments(raft.arguments.without_settings(OUTSIDERS, "seed", *DEADLINE_SETTINGS).with_servers(3))
    results = _RESULTS.setdefault(plain, {})
    if probe not in results:
        with probing():
            results[probe] = _run_probe(plain, probe)
    return results[probe]


def _run_probe(raft: RaftAdapter, probe: _Probe) -> int:
    network = "tcp" if raft.network == "fifo" else raft.network  # streams refuse the drops that `fifo` allows
    # A saved state of a Python node costs a snapshot for each timer. Programs keep their live nodes for sampled runs.
    run = Run.of(raft, live=isinstance(raft.system, ObjectSystem), network=network)
    with closing(run.nodes), suppress(Found):  # a step has raised, which a checked run will report
        return probe(raft, run)
    return 0


def _elect_first_server(raft: RaftAdapter, run: Run) -> None:
    scheduler = RunScheduler(run, raft.probes.background_kinds)
    for event in "timeout", "heartbeat":
        scheduler.settle()
        run.fire(0, event)
    scheduler.settle()


def _longest_wait(raft: RaftAdapter, run: Run) -> int:
    _elect_first_server(raft, run)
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


def _quorum_event(raft: RaftAdapter) -> str | None:
    """Return the system's own event that times out the quorum check, if it has one."""
    return next((kind for kind in (EXPIRE_QUORUM, "expire") if kind in raft.stepper.events), None)


def _has_separate_quorum_timer(raft: RaftAdapter, run: Run) -> bool:
    """Check whether a leader that hears nobody steps down at its own event for that, but never at a tick."""
    _elect_first_server(raft, run)
    scheduler, event = RunScheduler(run, untimed_work(raft)), _quorum_event(raft)

    def leads_after(kind: str) -> bool:
        run.fire(0, kind)
        scheduler.work()
        scheduler.fail_call(0)
        return view_of(run.states[0]).role == LEADER

    ticks = math.ceil(longest_wait(STEP_DOWN, {}) * election_ticks(raft))
    if event is None or not all(leads_after(ELAPSE) for _ in range(ticks)):
        return False
    return not all(leads_after(event) for _ in range(QUORUM_CHECKS))


def why_untimed(raft: RaftAdapter) -> str | None:
    """Return why the clocks of *raft* cannot advance together, or None."""
    if raft.stepper.clock is None:
        return "`without` names the clock" if "clock" in left_out(raft) else NO_CLOCK
    ticks, event = election_ticks(raft), raft.stepper.clock.kind
    if not ticks:
        return f"the event `{event}` must be possible at a leader, and {MOST_TICKS:,} must make a follower campaign"
    if ticks < LEAST_TICKS:
        return f"the event `{event}` is too long: an election timeout must last {LEAST_TICKS} of them, not {ticks}"
    # Only `elapse` promises to advance all timers. With any other tick, a correct leader would seem to lead for ever.
    if event != ELAPSE and (own := _quorum_event(raft)) and _measure(raft, _has_separate_quorum_timer):
        return f"only `{own}` times out the quorum check, and `{event}` does not: add an event `elapse` for all timers"
    return None


def untimed_work(raft: RaftAdapter) -> list[str]:
    """Return the kinds of background work that let no time pass."""
    return [kind for kind in raft.probes.background_kinds if kind != "timer"]
