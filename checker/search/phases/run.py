"""One run without bounds, by the numbers of a `StepMemo`.

It follows the rules of `checker/model/state_space.py`, which replays every run that is reported. Losses and
duplications are implied, so that they need not be chosen in advance:

* A message is lost by never arriving. In a queue, it is lost when one behind it arrives.
* A message that arrives again was duplicated before it arrived the last time. In a queue, only the latest can.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from attrs import frozen

from checker.model.state_space import (
    DISCONNECTS,
    DROPS,
    DUPLICATES,
    Action,
    Delivery,
    Disconnect,
    Drop,
    Duplication,
    LocalEvent,
)
from checker.model.step_runner import StepViolation
from checker.model.system import Deliver, Disconnected, Local, State
from checker.search.phases.steps import CROWDED, REFUSED, Outcome, PredicateHolds, StepMemo

LOCAL, ARRIVAL, REPEAT, LOSS, CUT = range(5)
NO_BOUND: Final = 1_000_000
"""The amount of a budget that has no bound."""


class Move(NamedTuple):
    """One action. `subject` is a stimulus, or for `CUT` two actors in one number. `choice` picks an outcome."""

    verb: int
    subject: int
    choice: int = 0


class Found(Exception):
    """The last move of `run` violates a property, or reaches the goal."""

    def __init__(self, run: SampledRun, finding: StepViolation) -> None:
        super().__init__(finding.property)
        self.run, self.name, self.reason = run, finding.property, finding.reason


@frozen
class _Rules:
    """The rules of the state space, in the form that a run needs."""

    is_ordered: bool
    is_tcp: bool
    allowed: dict[str | None, int]  # how often each budget may be spent, with what was spent before the run
    blocked: frozenset[tuple[int, int]]
    places: dict[str, int]  # of the kinds of local events

    @classmethod
    def of(cls, table: StepMemo) -> _Rules:
        space, actors = table.space, range(len(table.actors))
        start, is_free = space.initial(), space.network_rules.keeps_messages
        allowed: dict[str | None, int] = {name: space.bounds.of(name) + start.used_of(name) for name in space.budgets}
        for name, may in ((DROPS, space.allow.drop), (DUPLICATES, space.allow.duplicate)):
            allowed[name] = NO_BOUND if is_free else allowed.get(name, 0) if may else 0
        blocked = frozenset(
            (source, target)
            for source in actors
            for target in actors
            if not space.allow.deliver or (table.actors[source], table.actors[target]) in space.blocked
        )
        places = {kind.name: place for place, kind in enumerate(table.kinds)}
        return cls(
            space.network_rules.is_ordered,
            space.network_rules.has_connections,
            allowed | {None: NO_BOUND},
            blocked,
            places,
        )


class SampledRun:
    """The moves from the initial state, and the state after them. A move that violates a property raises `Found`.

    flight: the messages in flight, oldest first.
    arrived: the messages that can arrive once more.
    sent: every message that was sent, in order.
    is_pruned: a `prune` predicate holds, so no move is possible.
    is_patient: calls may pile up. Otherwise a call is impossible while `MOST_OPEN_CALLS` wait.
    """

    def __init__(self, table: StepMemo) -> None:
        start, places = table.space.initial(), {actor: place for place, actor in enumerate(table.actors)}
        self.table, self.rules = table, _Rules.of(table)
        self.states = [table.state_number(actor, state) for actor, state in enumerate(start.states)]
        self.monitors = [table.value_number(state) for _, state in start.monitors]
        self.used: dict[str | None, int] = {name: count for name, count in start.used}  # noqa: C416  # a wider key
        self.flight = [
            table.message(places[source], places[target], message)
            for (source, target), content in start.channels
            for message in content.messages()
        ]
        self.arrived: list[int] = []
        self.sent: list[int] = []
        self.moves: list[Move] = []
        self.outputs: list[object] = []
        self.is_pruned = self.is_patient = False

    def fork(self) -> SampledRun:
        """Return a copy that can go another way."""
        other = SampledRun.__new__(SampledRun)
        vars(other).update(vars(self))
        other.states, other.monitors, other.used = [*self.states], [*self.monitors], {**self.used}
        other.flight, other.arrived, other.moves = [*self.flight], [*self.arrived], [*self.moves]
        other.sent, other.outputs = [], []
        return other

    def values(self) -> list[State]:
        """Return the state of each actor."""
        return [self.table.states[state] for state in self.states]

    def may_spend(self, budget: str | None) -> bool:
        """Check whether *budget* has something left."""
        return self.used.get(budget, 0) < self.rules.allowed.get(budget, 0)

    def _spend(self, budget: str | None) -> None:
        self.used[budget] = self.used.get(budget, 0) + 1

    def outcomes(self, stimulus: int) -> tuple[Outcome, ...]:
        """Return what *stimulus* would do now."""
        return self.table.outcomes(self.states[self.table.stimuli[stimulus].target], stimulus)

    # Local events

    def local_stimulus(self, actor: int, place: int) -> int | None:
        """Return the local event of the kind at *place*, or None if budgets, filter or guide rule it out."""
        table = self.table
        kind = table.kinds[place]
        if not self.may_spend(kind.budget) or not table.space.allow.allows(kind.name, table.actors[actor]):
            return None
        if kind.budget in table.guide.sampled_only and not table.guide.permits(self.values(), kind, actor):
            return None
        return table.local(actor, place, self.used.get(kind.budget, 0) if kind.numbered else 0)

    def happen(self, actor: int, name: str, choice: int = 0) -> bool:
        """Let the local event *name* happen at *actor*. Return False if it is impossible, or the system has none."""
        place = self.rules.places.get(name)
        stimulus = None if place is None else self.local_stimulus(actor, place)
        if place is None or stimulus is None or (taken := self._try(stimulus, choice)) is None:
            return False
        budget = self.table.kinds[place].budget
        self._spend(budget)
        if budget in self.table.guide.sampled_only:
            self.lose_all()
        self._commit(LOCAL, stimulus, *taken)
        return True

    # Messages

    def can_arrive(self, message: int) -> bool:
        """Check whether *message*, which is in flight or has arrived before, can arrive next."""
        stimulus = self.table.stimuli[message]
        if (stimulus.source, stimulus.target) in self.rules.blocked and type(stimulus.event) is not Disconnected:
            return False
        if message not in self.flight:
            return message in self.arrived and self.may_spend(DUPLICATES)
        ahead = len(self.ahead_of(message))
        return not ahead or self.used.get(DROPS, 0) + ahead <= self.rules.allowed[DROPS]

    def ahead_of(self, message: int) -> list[int]:
        """Return the messages that are ahead of *message* in its queue."""
        if not self.rules.is_ordered:
            return []
        stimuli = self.table.stimuli
        channel = stimuli[message][:2]
        return [other for other in self.flight[: self.flight.index(message)] if stimuli[other][:2] == channel]

    def deliver(self, message: int, choice: int = 0) -> bool:
        """Let *message* arrive, for the first time or again. Return False if that is impossible."""
        if not self.can_arrive(message) or (taken := self._try(message, choice)) is None:
            return False
        if message not in self.flight:
            self._spend(DUPLICATES)
            self._commit(REPEAT, message, *taken)
            return True
        for other in self.ahead_of(message):
            self._lose(other)
        self.flight.remove(message)
        if self.rules.is_ordered:
            self._forget_arrivals(message)
        if message not in self.arrived:
            self.arrived.append(message)
        self._commit(ARRIVAL, message, *taken)
        return True

    def lose_all(self) -> None:
        """Make sure that no message that was sent so far arrives, as far as messages can be lost."""
        self.arrived.clear()
        if self.rules.is_ordered:
            while self.flight and self.may_spend(DROPS):
                self._lose(self.flight[0])
        elif self.rules.allowed[DROPS] >= NO_BOUND:
            self.flight.clear()

    def _lose(self, message: int) -> None:
        self.flight.remove(message)
        self._spend(DROPS)
        self._forget_arrivals(message)
        self.moves.append(Move(LOSS, message))

    def _forget_arrivals(self, message: int) -> None:
        stimuli = self.table.stimuli
        self.arrived = [other for other in self.arrived if stimuli[other][:2] != stimuli[message][:2]]

    def cut(self, one: int, other: int) -> bool:
        """Lose the connection between two actors. Return False if that is impossible."""
        if self.is_pruned or not self.rules.is_tcp or not self.may_spend(DISCONNECTS):
            return False
        self._spend(DISCONNECTS)
        self.moves.append(Move(CUT, min(one, other) * len(self.states) + max(one, other)))
        self._empty(one, other, notice=True)
        self._empty(other, one, notice=True)
        return True

    def _notice(self, source: int, target: int) -> int:
        return self.table.message(source, target, Disconnected(self.table.actors[source]))

    def _empty(self, source: int, target: int, *, notice: bool) -> None:
        stimuli = self.table.stimuli
        self.flight = [message for message in self.flight if stimuli[message][:2] != (target, source)]
        if notice:
            self.flight.append(self._notice(source, target))
            self.sent.append(self.flight[-1])

    def _send_on_connections(self, actor: int, outcome: Outcome) -> list[int]:
        """Apply the lost connections of a step, and return the messages that it sends on living ones."""
        for peer in range(len(self.states)) if outcome.step.disconnects else ():
            if peer != actor:
                self._empty(actor, peer, notice=True)
                self._empty(peer, actor, notice=False)
        stimuli = self.table.stimuli
        return [one for one in outcome.sends if self._notice(stimuli[one].target, actor) not in self.flight]

    # Steps

    def _try(self, stimulus: int, choice: int) -> tuple[int, Outcome, list[int], list[StepViolation]] | None:
        """Return the place of the outcome, the outcome, and the monitors and violations after it. Change nothing."""
        outcomes = () if self.is_pruned else self.outcomes(stimulus)
        if not outcomes:
            return None
        choice %= len(outcomes)
        outcome = outcomes[choice]
        monitors, violations = self.monitors, [*outcome.violations]
        for place, seen in outcome.seen:
            state, broken = self.table.advance(place, monitors[place], seen)
            if state == REFUSED or (state == CROWDED and not self.is_patient):
                return None
            if state != monitors[place]:
                monitors = [*monitors[:place], state, *monitors[place + 1 :]]
            if broken is not None:
                violations.append(StepViolation(self.table.space.monitors[place].name, broken))
        return choice, outcome, monitors, violations

    def _commit(
        self,
        verb: int,
        stimulus: int,
        choice: int,
        outcome: Outcome,
        monitors: list[int],
        violations: list[StepViolation],
    ) -> None:
        actor = self.table.stimuli[stimulus].target
        self.table.moves += 1
        self.moves.append(Move(verb, stimulus, choice))
        sends = self._send_on_connections(actor, outcome) if self.rules.is_tcp else outcome.sends
        self.flight += sends
        self.sent += sends
        self.outputs += outcome.step.outputs
        has_changed = outcome.state != self.states[actor] or monitors is not self.monitors
        self.states[actor], self.monitors = outcome.state, monitors
        if violations:
            self._report(violations)
        if has_changed:
            self.check()

    def check(self) -> None:
        """Raise Found if an invariant does not hold, or the goal does."""
        if findings := self.table.findings(self.states, self.monitors):
            self._report(findings)

    def _report(self, findings: list[StepViolation]) -> None:
        predicates = self.table.predicates
        for finding in findings:
            if finding.property in self.table.muted:
                continue
            is_goal = predicates.goal is not None and finding.property == predicates.goal.name
            if is_goal or not isinstance(finding, PredicateHolds):
                raise Found(self, finding)
            self.is_pruned |= any(finding.property == prune.name for prune in predicates.prune)

    # Replays

    def repeat(self, move: Move) -> bool:
        """Make *move* of another run, or the most similar one. Return False if there is none."""
        if move.verb == CUT:
            return self.cut(*divmod(move.subject, len(self.states)))
        stimuli = self.table.stimuli
        wanted = stimuli[move.subject]
        if move.verb == LOCAL:
            return self.happen(wanted.target, wanted.label, move.choice)
        if move.verb == LOSS:
            return False  # the arrival of a later message implies it
        if self.deliver(move.subject, move.choice):
            return True
        pool = self.flight if move.verb == ARRIVAL else self.arrived
        alike = (one for one in pool[::-1] if stimuli[one][:2] == wanted[:2] and stimuli[one].label == wanted.label)
        return any(self.deliver(one, move.choice) for one in alike)

    def actions(self) -> list[Action]:
        """Return the moves as actions of the state space."""
        return list(self._actions())

    def _actions(self) -> Iterator[Action]:
        table, states = self.table, SampledRun(self.table).states
        for at, move in enumerate(self.moves):
            if move.verb == CUT:
                yield Disconnect(*(table.actors[one] for one in divmod(move.subject, len(states))))
                continue
            stimulus = table.stimuli[move.subject]
            event, target, source = stimulus.event, table.actors[stimulus.target], table.actors[stimulus.source]
            message = event.message if isinstance(event, Deliver) else event
            if move.verb == LOSS:
                yield Drop(source, target, message)
                continue
            outcome = table.outcomes(states[stimulus.target], move.subject)[move.choice]
            states[stimulus.target] = outcome.state
            if isinstance(event, Local):
                yield LocalEvent(target, event.kind, outcome.step.choice)
                continue
            following = next((later.verb for later in self.moves[at + 1 :] if _delivers(later, move.subject)), None)
            if following == REPEAT and not table.space.network_rules.keeps_messages:
                yield Duplication(source, target, message)
            yield Delivery(source, target, message, outcome.step.choice)


def _delivers(move: Move, message: int) -> bool:
    return move.verb in (ARRIVAL, REPEAT) and move.subject == message
