"""Random runs that live nodes and their slow twin take side by side."""

from __future__ import annotations

from collections import Counter
from random import Random

from attrs import evolve

from checker.model.live import SteppedNodes
from checker.model.system import Deliver, Local
from checker.pipes import PipeSystem


def compare_runs(system: PipeSystem, runs: int, events: int, seed: int = 0) -> Counter[str]:
    """Assert that both kinds of nodes answer alike. Return how often each event was possible, or "impossible"."""
    random, live, stepped, seen = Random(seed), system.live(), SteppedNodes(system), Counter()
    flights = [[] for _ in range(runs)]

    def begin(run):
        assert live.begin(run) == {actor: state.contents for actor, state in stepped.begin(run).items()}
        flights[run] = []

    for run in range(runs):
        begin(run)
    for _ in range(events):
        requests = [(run, *_draw(system, flight, random), random) for run, flight in enumerate(flights)]
        twins = stepped.take([(run, actor, event, random) for run, actor, _, event, _ in requests])
        answers = live.take([(run, actor, event, random) for run, actor, event, _, _ in requests])
        for (run, actor, event, *_), answer, twin in zip(requests, answers, twins, strict=True):
            if isinstance(twin, Exception):
                assert repr(answer) == repr(twin)
                begin(run)
                continue
            seen["impossible" if twin is None else getattr(event, "kind", "message")] += 1
            if twin is None:
                assert answer is None
                continue
            assert answer == evolve(twin, state=twin.state.contents), (event, answer, twin)
            flights[run] += [
                (send.target, Deliver(actor, send.message), Deliver(actor, frozen.message))
                for send, frozen in zip(answer.sends, twin.sends, strict=True)
            ]
    live.close()
    return seen


def _draw(system, flight, random):
    """Return an actor, and the same event for live and for stepped nodes. Some messages arrive twice."""
    if flight and random.random() < 0.85:
        place = random.randrange(min(len(flight), 3))
        return flight[place] if random.random() < 0.05 else flight.pop(place)
    # The budget comes first, or the dozens of events for disk faults would crowd out those of the program.
    budget = random.choice([*dict.fromkeys(kind.budget for kind in system.local_kinds)])
    kind = random.choice([kind for kind in system.local_kinds if kind.budget == budget])
    event = Local(kind.name, random.randrange(len(system.actors)) if kind.numbered else 0)
    return random.choice(system.actors), event, event
