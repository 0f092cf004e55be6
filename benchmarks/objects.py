"""Measures a step of a mutable object: to put its contents back, run the handler, and save the contents.

    python -m benchmarks.objects

`examples/mutex.py` has about 30 lines. `examples/async_lock.py` has tasks that wait: its nodes repeat their events.
PySyncObj is a Raft library. A search makes one of these calls for most distinct steps, and two for those that it tests.
"""

from __future__ import annotations

import time
from importlib.util import find_spec
from random import Random
from statistics import median

from checker.explore import check
from checker.model.lanes import shared_nodes
from checker.model.system import ActorId, Bounds, Deliver, Event, Local, Step
from checker.objects.ground.choices import Chosen
from checker.objects.steps.state import record_of
from checker.objects.system import ObjectSystem
from examples.async_lock import mended_locks
from examples.mutex import mutexes
from examples.small_raft import cluster

ROUNDS = 31
LIVE_EVENTS = 500


def microseconds_a_step(system: ObjectSystem, bounds: Bounds, network: str = "unordered") -> float:
    """Return the processor time of `step`, over all distinct steps within *bounds*, as the median of rounds."""
    check(system, bounds=bounds, network=network)
    steps = [
        (actor, state, event)
        for actor in system.actors
        for state in system.states(actor)
        for event in record_of(state).outcomes
        if not isinstance(event, Chosen)
    ]
    times = []
    for _ in range(ROUNDS):
        for _actor, state, _event in steps:
            record_of(state).outcomes.clear()  # else the system may answer from memory, without running the step
        begin_s = time.process_time()
        for actor, state, event in steps:
            system.step(actor, state, event)
        times.append(time.process_time() - begin_s)
    return median(times) / len(steps) * 1e6


def microseconds_a_live_step(system: ObjectSystem, kind: str) -> float:
    """Return the processor time of a step of live nodes: an event of *kind*, or a delivery. It includes `begin`."""
    live, numbers, times = shared_nodes(system), Random(0), []
    for _ in range(ROUNDS):
        begin_s, flight = time.process_time(), list[tuple[ActorId, Event]]()
        live.begin(0)
        for _ in range(LIVE_EVENTS):
            actor, event = flight.pop(0) if flight else (numbers.choice(system.actors), Local(kind))
            (step,) = live.take([(0, actor, event, "")])
            assert isinstance(step, Step), step
            flight += [(send.target, Deliver(actor, send.message)) for send in step.sends]
        times.append(time.process_time() - begin_s)
    live.close()
    return median(times) / LIVE_EVENTS * 1e6


def main() -> None:
    """Print one line for each measurement."""
    mutex = microseconds_a_step(mutexes, Bounds({"want": 2, "free": 1}))
    lock = microseconds_a_step(mended_locks, Bounds({"acquire": 2}), "fifo")
    print(f"examples/mutex.py: {mutex:.0f} microseconds a step")
    print(f"examples/async_lock.py: {lock:.0f} microseconds a step")
    live = microseconds_a_live_step(cluster(("s1", "s2", "s3")), "tick")
    print(f"examples/small_raft.py, live: {live:.0f} microseconds a step")
    if find_spec("pysyncobj") is None:
        print("PySyncObj is not measured: pip install pysyncobj==0.3.17")
        return
    from examples.pysyncobj.store import stores

    raft = microseconds_a_step(stores, Bounds({"timeout": 2, "command": 1, "heartbeat": 1}), "fifo")
    print(f"PySyncObj: {raft:.0f} microseconds a step")


if __name__ == "__main__":
    main()
