"""The ways to sample deep runs. Each is a generator that yields a run after a small piece of work.

They find different bugs:

* `random_runs` collect old messages and deposed leaders, and need no knowledge of the system.
* `rare_situations` spend as much time on a situation that random runs seldom meet as on a common one.
* `every_phase` finds bugs that need one exact sequence of a few phases.
"""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Iterator
from itertools import combinations
from random import Random
from typing import Final

from checker.search.phases.phase import MOST_WAVES, Style, deliver_in_turn, has_effect, prepare, work_off
from checker.search.phases.run import Run
from checker.search.phases.steps import StepTable

RUN_LENGTHS: Final = (8, 16, 32)  # in phases
BRANCH_LENGTH: Final = 4  # in phases
EXAMPLES: Final = 4  # runs that are kept for each situation
MOST_PROBED: Final = 12  # late messages


def random_runs(table: StepTable, random: Random) -> Iterator[Run]:
    """Yield runs of random phases from the initial state."""
    start = Run(table)
    while True:
        run, style = start.fork(), Style(table, random)
        for _ in range(random.choice(RUN_LENGTHS)):
            style.phase(run)
        yield run


def rare_situations(table: StepTable, random: Random) -> Iterator[Run]:
    """Give each known situation of an actor its turn: probe it, or continue a run to it by a few random phases.

    The runs to a situation differ in what it leaves out, so several are kept, and replaced now and then. Short ones are
    preferred. Otherwise all would drift to long histories, whose steps are slow and all new.
    """
    examples: dict[Hashable, list[tuple[Run, int, int]]] = {None: [(Run(table), 0, 0)]}  # with actor and phases
    queue: list[tuple[int, float, int, Hashable]] = [(0, 0.0, 0, None)]
    while True:
        turns, _, number, situation = heapq.heappop(queue)
        heapq.heappush(queue, (turns + 1, random.random(), number, situation))
        start, actor, phases = random.choice(examples[situation])
        if random.random() < 0.2:
            probe(start, actor, random)
        run, style = start.fork(), Style(table, random, focus=actor)
        for length in range(phases + 1, phases + 1 + BRANCH_LENGTH):
            style.phase(run)
            kept = run.fork()
            for actor, situation in table.situations(run.states):
                known = examples.setdefault(situation, [])
                if not known:
                    heapq.heappush(queue, (max(0, turns - 2), random.random(), len(examples), situation))
                if len(known) < EXAMPLES:
                    known.append((kept, actor, length))
                elif random.random() < 0.5 ** (length - known[place := random.randrange(EXAMPLES)][2] + 2):
                    known[place] = kept, actor, length
        yield run


def probe(run: Run, actor: int, random: Random) -> None:
    """Try each kind of local event at *actor*, alone and followed by each of some late messages."""
    table = run.table
    messages = [one for one in (*run.flight, *run.arrived) if table.stimuli[one].target == actor]
    messages = random.sample(messages, min(MOST_PROBED, len(messages)))
    kinds = {kind.budget or kind.name: kind for kind in random.sample(table.kinds, len(table.kinds))}
    for kind in (None, *kinds.values()):
        first = run.fork()
        if kind is not None:
            if not first.happen(actor, kind.name):
                continue
            first.happen(actor, table.guide.follow_up(kind) or "")
            if first.states[actor] == run.states[actor]:
                continue
        for message in messages:
            if first.can_arrive(message) and has_effect(first, message):
                first.fork().deliver(message)


def every_phase(table: StepTable, random: Random) -> Iterator[Run]:
    """Continue the smallest new kind of state by every possible phase."""
    while True:
        seen: set[Hashable] = set()
        queue = [(0.0, 0.0, 0, 0, Run(table))]
        while queue:
            *_, depth, start = heapq.heappop(queue)
            for run in _phases(start):
                kind, size = table.guide.classify([table.shape(state) for state in run.states])
                if kind not in seen:
                    seen.add(kind)
                    heapq.heappush(queue, (size + depth / 4, random.random(), len(seen), depth + 1, run.fork()))
            yield start


def _phases(start: Run) -> Iterator[Run]:
    table, actors = start.table, range(len(start.states))
    background = [kind.name for kind in table.kinds if table.guide.is_background(kind)]
    for run, actor in _beginnings(start):
        yield run
        work_off(run, (actor,), background)
        addressed = sorted({table.stimuli[one].target for one in run.sent} - {actor})
        for count in sorted({0, len(addressed) // 2}) if addressed else ():
            for unreached in combinations(addressed, count):
                more, group = run.fork(), [one for one in actors if one not in unreached]
                wave = run.sent
                for _ in range(MOST_WAVES):
                    wave = [one for one in wave if table.stimuli[one].target in group]
                    if not wave:
                        break
                    more.sent = []
                    for message in wave:
                        deliver_in_turn(more, message)
                    work_off(more, group, background)
                    wave = more.sent
                    yield more


def _beginnings(start: Run) -> Iterator[tuple[Run, int]]:
    table, actors = start.table, range(len(start.states))
    for place, kind in enumerate(table.kinds):
        for actor in actors:
            stimulus = start.local_stimulus(actor, place)
            if stimulus is not None and has_effect(start, stimulus, sends_count=True):
                run = start.fork()
                prepare(run, actor, kind, actors)
                if run.happen(actor, kind.name):
                    run.happen(actor, table.guide.follow_up(kind) or "")
                    yield run, actor
    for message in dict.fromkeys((*start.flight, *start.arrived)):
        if start.can_arrive(message) and has_effect(start, message) and (run := start.fork()).deliver(message):
            yield run, table.stimuli[message].target
