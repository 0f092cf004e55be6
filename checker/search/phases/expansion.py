"""Short systematic searches from one state. Their runs share most steps, so they cost little more than a random one."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import combinations
from random import Random
from typing import Final, TypeVar

from checker.search.phases.phase import MOST_CHOICES, MOST_WAVES, deliver_in_turn, has_effect, prepare, work_off
from checker.search.phases.run import SampledRun

MOST_KINDS: Final = 3  # of one budget
MOST_GROUPS: Final = 2  # that leave a minority out
MOST_LATE: Final = 12  # messages

T = TypeVar("T")


def _some(items: Sequence[T], most: int, random: Random) -> Sequence[T]:
    return items if len(items) <= most else random.sample(items, most)


def _with_local_events(start: SampledRun, actors: Collection[int], random: Random) -> Iterator[tuple[SampledRun, int]]:
    """Yield *start* after each local event that has an effect at one of *actors*, with that actor."""
    table = start.table
    for places in table.places_by_budget.values():
        for place in _some(places, MOST_KINDS, random):
            kind = table.kinds[place]
            for actor in actors:
                stimulus = start.local_stimulus(actor, place)
                if stimulus is None or not has_effect(start, stimulus, sends_count=True):
                    continue
                run = start.fork()
                prepare(run, actor, kind, range(len(run.states)))
                if run.happen(actor, kind.name, random.randrange(MOST_CHOICES)):
                    run.happen(actor, table.guide.follow_up(kind) or "")
                    yield run, actor


def _with_messages(start: SampledRun, messages: Sequence[int], random: Random) -> Iterator[tuple[SampledRun, int]]:
    """Yield *start* after each of *messages* that has an effect, with its receiver."""
    for message in messages:
        if start.can_arrive(message) and has_effect(start, message):
            run = start.fork()
            if run.deliver(message, random.randrange(MOST_CHOICES)):
                yield run, start.table.stimuli[message].target


def probe(start: SampledRun, actor: int, random: Random, *, is_short: bool = False) -> None:
    """Try each late message at *actor*; unless *is_short*, also before and after each local event."""
    stimuli = start.table.stimuli
    messages = _some(
        [one for one in (*start.flight, *start.arrived) if stimuli[one].target == actor], MOST_LATE, random
    )
    tried: set[int] = set()
    for run, _ in ((start, actor), *_with_local_events(start, () if is_short else (actor,), random)):
        if run.states[actor] not in tried:
            tried.add(run.states[actor])
            changed = [after for after, _ in _with_messages(run, messages, random)]
            for after in changed if run is start and not is_short else ():
                try_local_events(after, actor, random)


def try_local_events(start: SampledRun, actor: int, random: Random) -> None:
    """Try each local event at *actor*."""
    for _ in _with_local_events(start, (actor,), random):
        pass


def next_phases(start: SampledRun, random: Random) -> Iterator[SampledRun]:
    """Yield the runs that continue *start* by one phase, after each wave. A run changes after it was yielded."""
    table, actors = start.table, range(len(start.states))
    late = _some([*dict.fromkeys((*start.flight, *start.arrived))], MOST_LATE, random)
    for run, actor in (*_with_local_events(start, actors, random), *_with_messages(start, late, random)):
        yield run
        work_off(run, (actor,), table.background)
        addressed = sorted({table.stimuli[one].target for one in run.sent} - {actor})
        if len(addressed) == 1:  # it may address others in turn, and these need not include the first actor
            minorities: list[tuple[int, ...]] = [(actor,)]
        else:
            minorities = [*_some([*combinations(addressed, len(addressed) // 2)], MOST_GROUPS, random)]
        for unreached in ((), *minorities) if addressed else ():
            yield from _waves(run, [one for one in actors if one not in unreached])


def _waves(start: SampledRun, group: Collection[int]) -> Iterator[SampledRun]:
    run, wave, table = start.fork(), start.sent, start.table
    for _ in range(MOST_WAVES):
        wave = [one for one in wave if table.stimuli[one].target in group]
        if not wave:
            return
        run.sent = []
        for message in wave:
            deliver_in_turn(run, message)
        work_off(run, group, table.background)
        wave = run.sent
        yield run
