"""Random phases. A phase is one local event or one late message, and then the messages that follow from it, among
some of the actors and for some waves. All other messages stay in flight.

An election with its first heartbeat is one phase, and a dozen events. So a few phases reach states that no search
event by event gets to.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from itertools import accumulate
from random import Random
from typing import Final

from checker.model.state_space import DISCONNECTS, DUPLICATES
from checker.model.system import EventKind
from checker.search.phases.run import SampledRun
from checker.search.phases.steps import Outcome, StepMemo

MOST_WAVES: Final = 12
MOST_CHOICES: Final = 1 << 16  # a move takes its choice modulo the number of outcomes
TRIES: Final = 12  # of events or late messages, until one has an effect
BACKLOG: Final = 8  # background events of one kind that an actor takes in one wave


class Style:
    """The habits of one sampled run, drawn at random.

    A bug often needs much of one kind of event and none of another. Runs with equal weights all look alike, so each run
    has weights of its own (Groce and others, "Swarm Testing", 2012).
    """

    def __init__(self, table: StepMemo, random: Random, focus: int = 0) -> None:
        self.random, self.table = random, table
        guide = table.guide
        self.budgets = {**table.places_by_budget}
        if table.space.network_rules.has_connections:
            self.budgets.setdefault(DISCONNECTS, [])
        self.names = list(self.budgets)
        weights = [self._weight(guide.weights.get(name, 1.0)) for name in self.names]
        if weights and random.random() < 0.3:  # one kind of event is more frequent than all others together
            weights[random.randrange(len(weights))] = 3 * sum(weights)
        self.weights = list(accumulate(weights))
        self.late = random.choice((0.05, 0.2, 0.4))
        self.complete = random.choice((0.3, 0.6, 0.9))
        self.loyal = random.choice((0.0, 0.5, 0.8))
        self.background = table.background
        self.echo = random.choice((0.0, 0.0, 0.0, 0.2))
        has_queues = table.space.network_rules.is_ordered  # which allow no late messages, so only the order is left
        self.mixed = random.choice((0.0, 0.5, 1.0, 1.0) if has_queues else (0.0, 0.0, 0.0, 0.5))
        self.slow = self._draw_slow()
        self.fragile = random.choice((0.0, 0.0, 0.1, 0.4)) if self.background else 0.0
        self.apart: set[int] | None = None  # one side of the partition
        self.latest = focus

    def _weight(self, usual: float) -> float:
        is_off = self.random.random() < 0.25 / max(1.0, usual) ** 2
        return usual * (0.01 if is_off else math.exp(self.random.gauss(0, 0.6)))

    def _draw_slow(self) -> set[tuple[int, str]]:
        """Return the background events that lag behind: none, or some or all of one or two actors."""
        random, count = self.random, len(self.table.actors)
        actors = random.choices(range(count), k=random.choice((0, 1, 1, 2))) if self.background else ()
        return {(actor, name) for actor in actors for name in self.background if random.random() < 0.7}

    def begin_phase(self, run: SampledRun) -> None:
        """Leave all messages of earlier phases in flight."""
        run.sent.clear()
        if self.background and self.random.random() < 0.15:
            self.slow = self._draw_slow()

    def phase(self, run: SampledRun) -> bool:
        """Continue *run* by one phase. Return False if nothing was found that can happen."""
        self.begin_phase(run)
        if self.random.random() < self.late:
            return self._late_message(run) or self._local_event(run)
        return self._local_event(run) or self._late_message(run) or self._any_message(run)

    def choice(self) -> int:
        """Return a number that picks one of the outcomes of a step."""
        return int(self.random.random() * MOST_CHOICES)

    def _local_event(self, run: SampledRun) -> bool:
        random, count = self.random, len(run.states)
        for name in random.choices(self.names, cum_weights=self.weights, k=TRIES) if self.names else ():
            if not self.budgets[name]:
                if count > 1 and run.cut(*(pair := random.sample(range(count), 2))):
                    self.spread(run, pair[0])
                    return True
                continue
            for place in random.sample(self.budgets[name], min(3, len(self.budgets[name]))):
                if any(self.begin_at(run, actor, place) for actor in random.sample(range(count), count)):
                    return True
        return False

    def begin_at(self, run: SampledRun, actor: int, place: int) -> bool:
        """Take the phase that begins with the local event at *place*, if it has an effect at *actor*."""
        stimulus, kind = run.local_stimulus(actor, place), self.table.kinds[place]
        if stimulus is None or not has_effect(run, stimulus, sends_count=True):
            return False
        if not self._is_hasty(kind):
            prepare(run, actor, kind, [other for other in range(len(run.states)) if self.random.random() < 0.85])
        if not run.happen(actor, kind.name, self.choice()):
            return False
        follow_up = self.table.guide.follow_up(kind)
        if follow_up is not None and self.random.random() < 0.7:
            run.happen(actor, follow_up, self.choice())
        self.spread(run, actor)
        return True

    def _is_hasty(self, kind: EventKind) -> bool:
        """Decide to leave out preparations that concern all actors. They would hide a bug in whatever they end."""
        return any(everywhere for _, everywhere in self.table.guide.preparations(kind)) and self.random.random() < 0.3

    def _late_message(self, run: SampledRun) -> bool:
        """Deliver an old message. Most have no effect, so try some, and prefer those to the actor that acted last."""
        random, stimuli = self.random, self.table.stimuli
        messages = [*run.flight, *run.arrived] if run.may_spend(DUPLICATES) else [*run.flight]
        if random.random() < 0.5:
            messages = [message for message in messages if stimuli[message].target == self.latest]
        sends_count = random.random() < 0.25
        for message in random.sample(messages, min(TRIES, len(messages))):
            if run.can_arrive(message) and has_effect(run, message, sends_count=sends_count):
                return self._begin_with(run, message)
        return False

    def _any_message(self, run: SampledRun) -> bool:
        return any(self._begin_with(run, message) for message in self.random.sample(run.flight, len(run.flight)))

    def _begin_with(self, run: SampledRun, message: int) -> bool:
        if not run.deliver(message, self.choice()):
            return False
        self.spread(run, self.table.stimuli[message].target)
        return True

    def spread(self, run: SampledRun, actor: int) -> None:
        """Deliver what follows from the event at *actor*, wave by wave."""
        random, stimuli = self.random, self.table.stimuli
        self.latest = actor
        self.work(run, (actor,))
        unreached = self.unreached(actor, {stimuli[message].target for message in run.sent})
        group = [other for other in range(len(run.states)) if other not in unreached]
        if random.random() < self.mixed:
            self._mix(run, group)
            return
        waves = MOST_WAVES if random.random() < self.complete else random.choice((0, 1, 1, 2, 2, 2, 3, 3, 4, 5, 6))
        for _ in range(waves):
            if not self.wave(run, group):
                return

    def _mix(self, run: SampledRun, group: Collection[int]) -> None:
        """Deliver some messages one by one in random order, and let periodic timers fire in between.

        In a queue, older messages take part too, because new ones wait behind them. A message that sets its receiver
        back comes last: it does most harm when the others have relied on the receiver.
        """
        random, stimuli = self.random, self.table.stimuli
        interruptions = random.choice((0, 1, 2, 3)) if self.table.guide.periodic else 0
        for _ in range(random.choice((1, 3, 8, 30, 30))):
            pool = run.flight if run.rules.is_ordered else [one for one in run.sent if one in run.flight]
            ready = [one for one in pool if stimuli[one].target in group and not run.ahead_of(one)]
            random.shuffle(ready)
            if not ready:
                return
            message = next((one for one in ready if not _sets_back(run, one)), ready[0])
            target = stimuli[message].target
            before = run.states[target]
            run.deliver(message, self.choice())
            self.work(run, (target,))
            if interruptions and run.states[target] != before and random.random() < 0.7:
                interruptions -= run.happen(target, random.choice(self.table.guide.periodic), self.choice())

    def wave(self, run: SampledRun, group: Collection[int]) -> bool:
        """Deliver the latest messages to the actors in *group*. Return False if there are none."""
        wave = [one for one in run.sent if self.table.stimuli[one].target in group]
        run.sent.clear()
        for message in wave:
            if deliver_in_turn(run, message, self.choice()) and self.echo and self.random.random() < self.echo:
                run.deliver(message, self.choice())
        self.work(run, group)
        return bool(wave)

    def work(self, run: SampledRun, actors: Collection[int]) -> None:
        """Let the background events of *actors* happen, except for the slow ones. An actor may crash before them."""
        for actor in actors if self.fragile else ():
            if (
                self.random.random() < self.fragile
                and _has_work(run, actor)
                and run.happen(actor, "crash", self.choice())
            ):
                run.happen(actor, "restart", self.choice())
        work_off(run, actors, self.background, self.slow)

    def unreached(self, actor: int, addressed: set[int]) -> Collection[int]:
        """Return the actors that take no part in this phase. A partition often lasts, so they are often the same."""
        random, others = self.random, sorted(addressed - {actor})
        if not others:
            return ()
        if self.apart is None or random.random() >= self.loyal:
            minority = len(others) // 2
            count = random.choice((0, minority, minority, minority, random.randint(0, len(others))))
            apart = set(random.sample(others, count))
            if len(others) == 1 and random.random() < 0.5:  # those that this one addresses in turn may be cut off
                everybody = [other for other in range(len(self.table.actors)) if other != others[0]]
                apart = set(random.sample(everybody, (len(everybody) + 1) // 2))
                self.apart = apart
                return apart
            if self.apart is not None and random.random() < 0.3:
                return apart
            self.apart = apart
        return self.apart if actor not in self.apart else {*range(len(self.table.actors))} - self.apart


def prepare(run: SampledRun, actor: int, kind: EventKind, group: Collection[int]) -> None:
    """Clear the way for an event of *kind* at *actor*, in a phase of *group*. What that sends stays in flight."""
    for name, is_everywhere in run.table.guide.preparations(kind):
        for other in range(len(run.states)):
            if other != actor and (is_everywhere or other in group):
                run.happen(other, name)
    run.sent.clear()


def has_effect(run: SampledRun, stimulus: int, *, sends_count: bool = False) -> bool:
    """Check whether *stimulus* would change its actor, violate a property, or give an answer that a monitor sees."""
    state = run.states[run.table.stimuli[stimulus].target]
    for one in run.outcomes(stimulus):
        if one.state != state or one.violations or (sends_count and one.sends) or _tells_client(run, one):
            return True
    return False


def _has_work(run: SampledRun, actor: int) -> bool:
    stimuli = (run.local_stimulus(actor, run.rules.places[name]) for name in run.table.background)
    return any(stimulus is not None and has_effect(run, stimulus, sends_count=True) for stimulus in stimuli)


def _sets_back(run: SampledRun, message: int) -> bool:
    table = run.table
    before = table.shape(run.states[table.stimuli[message].target])
    return any(table.guide.is_setback(before, table.shape(one.state)) for one in run.outcomes(message))


def _tells_client(run: SampledRun, outcome: Outcome) -> bool:
    """Check whether *outcome* has an answer that changes a monitor. A request that is refused at once changes none."""
    moves = ((run.monitors[at], run.table.advance(at, run.monitors[at], seen)) for at, seen in outcome.seen)
    return bool(outcome.step.outputs) and any(move != (before, None) for before, move in moves)


def work_off(
    run: SampledRun, actors: Collection[int], names: Collection[str], slow: Collection[tuple[int, str]] = ()
) -> None:
    """Let the background events *names* happen at *actors*, except for the *slow* pairs of actor and name."""
    for actor in actors if names else ():
        for _ in range(BACKLOG):
            if not [name for name in names if (actor, name) not in slow and run.happen(actor, name)]:
                break


def deliver_in_turn(run: SampledRun, message: int, choice: int = 0) -> bool:
    """Deliver *message* if it is in flight. If those ahead of it in its queue cannot be lost, deliver them first."""
    if message in run.flight and run.rules.is_ordered and not run.can_arrive(message):
        for other in run.ahead_of(message):
            run.deliver(other, choice)
    return message in run.flight and run.deliver(message, choice)
