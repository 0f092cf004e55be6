"""Decides which messages are dead, which deliveries are confluent, and which local events are fused.

These relations allow the search to explore one order of independent events instead of all: a confluent delivery is a
singleton *ample set* in the sense of partial-order reduction. Each relation is the greatest one that satisfies its
equation over the local transition graph, where `offered[a]` has the events that some global state offered to an actor
in local state *a*:

    dead(a, m)       m is a no-op at a, and dead(a', m) for each a' that an offered event leads to
    confluent(a, m)  m is invisible at a, and for b = step(a, m) and each event e offered at a or at b: e is possible at
                     both or neither, and looks alike; step(b, e) is where m leads from c = step(a, e), all messages
                     sent are the same in both orders; and confluent(c, m) or dead(c, m)
                     On the network `tcp`, if connections can be lost, m also sends nothing: an answer that is sent
                     early can be lost where one that is sent late arrives
    fused(a, e)      the local event e is invisible at a, its budget never runs out (see `ample.py`), and each other
                     event offered at a, or at b = step(a, e), is impossible at a, or a no-op there that is not numbered

An event with several outcomes is never dead, confluent or fused itself. Where another event must commute with it, each
of its outcomes must.

Events offered at b count as offered at a: in a run that delays m, or e, they reach the actor in state a.

The classical method computes independence before the search. That is impossible here, because `offered` is only known
when the search has ended. So the search works with *claims*. The answer "no" is final, since `offered` only grows. The
answer "yes" holds for the events offered so far, and the search remembers that it relied on it. At the end, and a few
times before, `all_hold` checks these claims again. If one fails, the search starts over and does not make that claim
again. So the last search relies only on claims that hold for everything that it met.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence

from attrs import Factory, define

from checker.engine.reductions.ample import Ample
from checker.engine.reductions.layout import LocalStep
from checker.engine.reductions.steps import LocalSteps

# A claim can depend on steps of states that no search meets, and these can be infinitely many. So a claim that depends
# on too many pairs is refused, which is sound. Each refusal halves the limit for the next claims, down to LEAST_PAIRS:
# few claims that hold depend on more than thirty.
MOST_PAIRS = 100
LEAST_PAIRS = 30

States = defaultdict[int, set[int]]  # by event column: of some actor, since no two share a state
Pairs = Iterator[tuple[int, int]]  # of a state and an event column


def _none() -> States:
    return defaultdict(set)


@define
class ClaimBasis:
    """The steps and events on which the confluence of one delivery depends."""

    events: set[int]  # that commute with it
    states: set[int]  # in which the same delivery must be confluent, or dead


@define
class Claims:
    """The claims of one search.

    *stays* is true if a delivered message may arrive again without being sent again. Without *ample*, no event is
    fused.
    """

    steps: LocalSteps
    stays: bool = False
    ample: Ample | None = None
    offered: States = Factory(_none)  # by state: columns of events, with those that a claim needs to be offered
    enabled: set[tuple[int, int]] = Factory(set)  # state and column of each event that was possible somewhere
    _dead: States = Factory(_none)
    _alive: States = Factory(_none)
    _confluent: States = Factory(_none)
    _not_confluent: States = Factory(_none)
    _fused: States = Factory(_none)
    _not_fused: States = Factory(_none)
    _used_dead: States = Factory(_none)
    _used_confluent: States = Factory(_none)
    _used_fused: States = Factory(_none)
    _most_pairs: int = MOST_PAIRS
    _bases: dict[tuple[int, int], ClaimBasis] = Factory(dict)
    _followed: dict[int, tuple[int, set[int]]] = Factory(dict)  # by state: what followed it when so much was offered

    def offer(self, state: int, column: int) -> None:
        """Record that the event may happen in *state*."""
        self.offered[state].add(column)
        self.enabled.add((state, column))
        if self.ample is not None:
            self.ample.meet(state, column)

    def use_dead(self, state: int, column: int) -> bool:
        """Check whether the message may be dropped from the state, and rely on a positive answer."""
        if not self.is_dead(state, column):
            return False
        self._used_dead[column].add(state)
        return True

    def use_confluent(self, state: int, column: int) -> bool:
        """Check whether the delivery may be the only one explored, and rely on a positive answer."""
        if not self.is_confluent(state, column):
            return False
        self._used_confluent[column].add(state)
        return True

    def use_fused(self, state: int, column: int) -> bool:
        """Check whether the local event may be the only one explored, and rely on a positive answer."""
        if not self.is_fused(state, column):
            return False
        self._used_fused[column].add(state)
        return True

    @property
    def fuses(self) -> bool:
        """Check whether any local event is fused."""
        return any(self._fused.values())

    def all_hold(self, until_over: Callable[[Pairs], Pairs] = iter) -> bool:
        """Check whether every claim that the search relied on holds for everything that is offered now.

        *until_over* yields the claims as long as there is time. Claims that it skips are not checked.
        """
        # Checking a claim can offer further events (see `_needs`), and these can refute claims that were already
        # checked. So this repeats until nothing new is offered.
        before, holds = -1, [True]
        while all(holds) and before != self._size():
            before = self._size()
            self._dead.clear()
            self._confluent.clear()
            self._fused.clear()
            holds = [self.is_dead(*pair) for pair in until_over(_pairs(self._used_dead))]
            holds += [self.is_confluent(*pair) for pair in until_over(_pairs(self._used_confluent))]
            holds += [self.is_fused(*pair) for pair in until_over(_pairs(self._used_fused))]
        return all(holds)

    def forget(self) -> None:
        """Forget which claims the search relied on, before the next search."""
        self._used_dead.clear()
        self._used_confluent.clear()
        self._used_fused.clear()

    def _size(self) -> int:
        return sum(map(len, self.offered.values()))

    # --- dead messages ------------------------------------------------------------------------------------------------

    def is_dead(self, state: int, column: int) -> bool:
        """Check whether the message can never again have an effect at its actor, in *state* or later."""
        dead, alive = self._dead[column], self._alive[column]
        if state in dead or state in alive:
            return state in dead
        reached, todo = {state}, [state]
        while todo:
            here = todo.pop()
            step = self.steps.at[here][column]
            if here in alive or not (step is None or step.is_no_op):
                alive |= {state, here}
                return False
            follow = self._follow(here) - reached
            reached |= follow
            todo += follow - dead
        dead |= reached
        return True

    def _follow(self, state: int) -> set[int]:
        """Return the states that the events offered in *state* lead to."""
        offered = self.offered[state]
        count, follow = self._followed.get(state, (0, set()))
        if count != len(offered):
            steps = self.steps.at[state]
            possible = [step for event in offered if (step := steps[event]) is not None]
            follow = {step.after for step in possible}
            follow.update(other.after for step in possible for other in step.alternatives)
            self._followed[state] = len(offered), follow
        return follow

    # --- confluent deliveries -----------------------------------------------------------------------------------------

    def is_confluent(self, state: int, column: int) -> bool:
        """Check whether delivering the message in *state* is invisible, and commutes with every other event there."""
        confluent = self._confluent[column]
        if state not in confluent and state not in self._not_confluent[column]:
            self._decide_confluent(state, column)
        return state in confluent

    def _decide_confluent(self, first: int, column: int) -> None:
        """Decide *first*, together with all states that it depends on, because they may depend on each other."""
        confluent, refuted = self._confluent[column], self._not_confluent[column]
        dependents = _none()
        reached, todo = {first}, [first]
        while todo:
            state = todo.pop()
            needs = None if state in refuted else self._needs(state, column)
            if needs is None or not needs.isdisjoint(refuted):
                _refute(state, refuted, dependents)
                if first in refuted:
                    return
                continue
            for need in needs - confluent:
                dependents[need].add(state)
                if need not in reached:
                    reached.add(need)
                    todo.append(need)
            if len(reached) > self._most_pairs:
                refuted.add(first)  # perhaps it is confluent, but "no" is always sound
                self._most_pairs = max(LEAST_PAIRS, self._most_pairs // 2)
                return
        confluent |= reached - refuted

    def _needs(self, state: int, column: int) -> set[int] | None:
        """Return the other states in which this delivery must be confluent.

        Return None if it is not confluent in any case.
        """
        step = self.steps.at[state][column]
        if step is None or not step.is_silent or (step.sends and self.steps.tables.may_lose_connections):
            return None
        basis = self._bases.get((state, column))
        if basis is None:
            if not self.steps.same_views(state, step.after):
                return None
            basis = self._bases[state, column] = ClaimBasis({column}, {step.after})
        self.offered[state] |= self.offered[step.after]  # a run that delivers the message late meets them in *state*
        if self.stays and not self.is_dead(step.after, column):  # a second copy may arrive
            return None
        for event in self.offered[state] - basis.events:
            after = self._commutes(state, column, step, event)
            if after is None:
                return None
            basis.events.add(event)
            basis.states.update(after)
        return {after for after in basis.states if not self.is_dead(after, column)}

    def _commutes(self, state: int, column: int, step: LocalStep, event: int) -> Sequence[int] | None:
        """Return the states after *event* if the delivery *step* commutes with it, or None if it does not.

        An event with several outcomes commutes if each of them does with its counterpart.
        """
        early, late = self.steps.at[state][event], self.steps.at[step.after][event]
        if early is None or late is None:
            return (step.after,) if early is late else None
        if not early.alternatives and not late.alternatives:
            return (early.after,) if self._swaps(column, step, early, late) else None
        if len(early.alternatives) != len(late.alternatives):
            return None
        pairs = zip(early.outcomes, late.outcomes, strict=True)
        return (
            [one.after for one in early.outcomes] if all(self._swaps(column, step, *pair) for pair in pairs) else None
        )

    def _swaps(self, column: int, step: LocalStep, early: LocalStep, late: LocalStep) -> bool:
        """Check whether the delivery *step* commutes with a step that is *early* before it, and *late* after it."""
        if early.observed != late.observed or early.broken != late.broken:
            return False
        then = self.steps.at[early.after][column]
        if then is None or then.alternatives or then.after != late.after:
            return False
        in_order, reordered = step.sends + late.sends, early.sends + then.sends
        return in_order == reordered or self.steps.tables.in_order(in_order) == self.steps.tables.in_order(reordered)

    # --- fused local events -------------------------------------------------------------------------------------------

    def is_fused(self, state: int, column: int) -> bool:
        """Check whether this local event is invisible in *state*, and no other event has an effect there."""
        fused, refuted = self._fused[column], self._not_fused[column]
        if state not in fused and state not in refuted:
            (fused if self._decide_fused(state, column) else refuted).add(state)
        return state in fused

    def _decide_fused(self, state: int, column: int) -> bool:
        step = self.steps.of(state, column)
        if self.ample is None or not self.ample.may_suffice(column) or step is None:
            return False
        if not step.is_silent or not self.steps.same_views(state, step.after):
            return False
        self.offered[state] |= self.offered[step.after]
        others = self.offered[state] - {column}
        return all(self._is_idle(state, event) for event in others) and self.ample.suffices(column)

    def _is_idle(self, state: int, event: int) -> bool:
        """Check whether *event* changes nothing in *state*, not even the number of the next event elsewhere."""
        assert self.ample is not None
        step = self.steps.of(state, event)
        return step is None or (step.is_no_op and not self.ample.is_numbered(event))


def _pairs(states: States) -> Pairs:
    return ((state, column) for column, of_column in states.items() for state in of_column)


def _refute(state: int, refuted: set[int], dependents: Mapping[int, set[int]]) -> None:
    """Mark *state* as not confluent, and every state that depends on it."""
    todo = [state]
    while todo:
        dependent = todo.pop()
        refuted.add(dependent)
        todo += dependents.get(dependent, set()) - refuted
