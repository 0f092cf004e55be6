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
from checker.search.phases.run import Run
from checker.search.phases.steps import StepTable

MOST_WAVES: Final = 12
MOST_CHOICES: Final = 1 << 16  # a move takes its choice modulo the number of outcomes
TRIES: Final = 12  # of events or late messages, until one has an effect
BACKLOG: Final = 8  # background events of one kind that an actor takes in one wave


class Style:
    """The habits of one sampled run, drawn at random.

    A bug often needs much of one kind of event and none of another. Runs with equal weights all look alike, so each run
    has weights of its own (Groce and others, "Swarm Testing", 2012).
    """

    def __init__(self, table: StepTable, random: Random) -> None:
        self.random, self.table = random, table
        guide, actors = table.guide, range(len(table.actors))
        self.budgets: dict[str, list[int]] = {}
        for place, kind in enumerate(table.kinds):
            self.budgets.setdefault(kind.budget or kind.name, []).append(place)
        if table.space.network == "tcp":
            self.budgets.setdefault(DISCONNECTS, [])
        self.names = list(self.budgets)
        self.weights = list(accumulate(self._weight(guide.weights.get(name, 1.0)) for name in self.names))
        self.late = random.choice((0.05, 0.2, 0.4))
        self.complete = random.choice((0.3, 0.6, 0.9))
        self.loyal = random.choice((0.0, 0.7, 0.9))
        self.background = [kind.name for kind in table.kinds if kind.budget in guide.background]
        self.slowness = random.choice((0.0, 0.1, 0.3))
        self.slow = {(actor, name) for actor in actors for name in self.background if random.random() < self.slowness}
        self.unreached: dict[int, set[int]] = {}  # by the actor that began a phase
        self.latest = random.choice(actors)

    def _weight(self, usual: float) -> float:
        is_off = self.random.random() < 0.25 / max(1.0, usual) ** 2
        return usual * (0.01 if is_off else math.exp(self.random.gauss(0, 0.6)))

    def phase(self, run: Run) -> bool:
        """Continue *run* by one phase. Return False if nothing was found that can happen."""
        run.sent.clear()
        if self.background and self.random.random() < 0.3:
            one = self.random.randrange(len(run.states)), self.random.choice(self.background)
            (self.slow.add if self.random.random() < self.slowness else self.slow.discard)(one)
        if self.random.random() < self.late:
            return self._late_message(run) or self._local_event(run)
        return self._local_event(run) or self._late_message(run) or self._any_message(run)

    def _choice(self) -> int:
        return int(self.random.random() * MOST_CHOICES)

    def _local_event(self, run: Run) -> bool:
        random, count = self.random, len(run.states)
        for name in random.choices(self.names, cum_weights=self.weights, k=TRIES) if self.names else ():
            if not self.budgets[name]:
                if count > 1 and run.cut(*(pair := random.sample(range(count), 2))):
                    self._spread(run, pair[0])
                    return True
                continue
            for place in random.sample(self.budgets[name], min(3, len(self.budgets[name]))):
                if any(self._begin(run, actor, place) for actor in random.sample(range(count), count)):
                    return True
        return False

    def _begin(self, run: Run, actor: int, place: int) -> bool:
        """Take the phase that begins with the local event at *place*, if it has an effect at *actor*."""
        stimulus, kind = run.local_stimulus(actor, place), self.table.kinds[place]
        if stimulus is None or not self._has_effect(run, stimulus, sends_count=True):
            return False
        if self.table.guide.preparations(kind):
            self._prepare(run, actor, kind)
        if not run.happen(actor, kind.name, self._choice()):
            return False
        follow_up = self.table.guide.follow_up(kind)
        if follow_up is not None and self.random.random() < 0.7:
            run.happen(actor, follow_up, self._choice())
        self._spread(run, actor)
        return True

    def _prepare(self, run: Run, actor: int, kind: EventKind) -> None:
        for name, _everywhere in self.table.guide.preparations(kind):
            for other in range(len(run.states)):
                if other != actor and (_everywhere or self.random.random() < 0.85):
                    run.happen(other, name)
        run.sent.clear()

    def _has_effect(self, run: Run, stimulus: int, *, sends_count: bool) -> bool:
        state = run.states[self.table.stimuli[stimulus].target]
        return any(
            one.state != state or one.violations or (sends_count and one.sends) or (one.seen and one.step.outputs)
            for one in run.outcomes(stimulus)
        ) or (sends_count and any(one.step.outputs and one.seen for one in run.outcomes(stimulus)))

    def _late_message(self, run: Run) -> bool:
        """Deliver an old message. Most have no effect, so try some, and prefer those to the actor that acted last."""
        random, stimuli = self.random, self.table.stimuli
        messages = [*run.flight, *run.arrived] if run.may_spend(DUPLICATES) else [*run.flight]
        if random.random() < 0.5:
            messages = [message for message in messages if stimuli[message].target == self.latest]
        sends_count = random.random() < 0.25
        for message in random.sample(messages, min(TRIES, len(messages))):
            if run.can_arrive(message) and self._has_effect(run, message, sends_count=sends_count):
                return self._begin_with(run, message)
        return False

    def _any_message(self, run: Run) -> bool:
        return any(self._begin_with(run, message) for message in self.random.sample(run.flight, len(run.flight)))

    def _begin_with(self, run: Run, message: int) -> bool:
        if not run.deliver(message, self._choice()):
            return False
        self._spread(run, self.table.stimuli[message].target)
        return True

    def _spread(self, run: Run, actor: int) -> None:
        """Deliver what follows from the event at *actor*, wave by wave."""
        random, stimuli = self.random, self.table.stimuli
        self.latest = actor
        self._work_off(run, (actor,))
        unreached = self._unreached(actor, {stimuli[message].target for message in run.sent})
        group = [other for other in range(len(run.states)) if other not in unreached]
        waves = MOST_WAVES if random.random() < self.complete else random.choice((0, 1, 1, 2, 2, 2, 3, 3, 4, 5, 6))
        for _ in range(waves):
            wave = [one for one in run.sent if stimuli[one].target in group]
            if not wave:
                return
            run.sent.clear()
            for message in wave:
                deliver_in_turn(run, message, self._choice())
            self._work_off(run, group)

    def _unreached(self, actor: int, addressed: set[int]) -> Collection[int]:
        """Return the actors that take no part in this phase. A partition often lasts, so they are often the same."""
        random, others = self.random, sorted(addressed - {actor})
        if not others:
            return ()
        if actor not in self.unreached or random.random() >= self.loyal:
            minority = len(others) // 2
            count = random.choice((0, minority, minority, minority, random.randint(0, len(others))))
            self.unreached[actor] = set(random.sample(others, count))
        return self.unreached[actor]

    def _work_off(self, run: Run, actors: Collection[int]) -> None:
        """Let the background events of *actors* happen, except for the slow ones."""
        for _ in range(BACKLOG if self.background else 0):
            due = [(actor, name) for actor in actors for name in self.background if (actor, name) not in self.slow]
            if not [one for one in due if run.happen(*one)]:
                return


def deliver_in_turn(run: Run, message: int, choice: int = 0) -> bool:
    """Deliver *message* if it is in flight. If those ahead of it in its queue cannot be lost, deliver them first."""
    if message in run.flight and run.rules.is_ordered and not run.can_arrive(message):
        for other in run.ahead_of(message):
            run.deliver(other, choice)
    return message in run.flight and run.deliver(message, choice)
