"""Judges short histories in plain Python, which takes less time than to prepare the compiled search.

The search goes from return to return. The call that returns next takes effect if it has its answer. If it does more
than read, another open call may have to come first. The search notes this *choice*, and comes back to it when it is
stuck. So it never looks at calls after the first return that no order gets past.

Sets of calls are the bits of a number, since there are few.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Hashable, Sequence
from typing import Any, Final, TypeAlias

from checker.errors import USER_ERRORS, CheckerError
from checker.linearizability.calls import ClientCall
from checker.linearizability.models import SequentialModel
from raftframe.values import is_value

LONGEST: Final = 500  # calls
MOST_CHOICES: Final = 256
_BITS: Final = [1 << number for number in range(LONGEST + 1)]
_BELOW: Final = [bit - 1 for bit in _BITS]  # all calls before each number

Position: TypeAlias = tuple[int, Any, int, bool]
"""The number of the next return, the state, the calls that are not in the order yet, and whether the last call in the
order is a *guess*: a call with unknown outcome, which is useful only if the next call would otherwise have another
answer or lead to another state.
"""


def last_return_reached(calls: Sequence[ClientCall], model: SequentialModel) -> float | None:
    """Return the first return that no order of *calls* gets past, or infinity if an order explains them all.

    Return None if that takes too long. The calls are sorted by their beginnings.
    """
    if len(calls) > LONGEST:
        return None
    try:
        is_comparable = is_value(frozenset([call.answer for call in calls]))
        return _ShortSearch(calls, model).run() if is_comparable else None
    except CheckerError:
        raise
    except USER_ERRORS:  # of a user's class; the compiled search remembers it
        return None


class _ShortSearch:
    def __init__(self, calls: Sequence[ClientCall], model: SequentialModel) -> None:
        self._calls, self._model = calls, model
        self._called = [call.called for call in calls]
        returning: list[tuple[float, int]] = []
        only_reads, reads, unknown = model.only_reads, 0, 0
        for number, call in enumerate(calls):
            if call.returned is None:
                unknown |= _BITS[number]
            else:
                returning.append((call.returned, number))
            if only_reads(call):
                reads |= _BITS[number]
        returning.sort()
        self._returning, self._reads = returning, reads
        self._known, self._guesses = _BELOW[len(calls)] ^ unknown, unknown & ~reads
        self._writes = _BELOW[len(calls)] ^ reads
        self._choices: list[Position] = []
        self._seen: set[Position] = set()
        self._furthest = 0
        self._overwrites = 0  # the calls that were found to overwrite the state

    def run(self) -> float | None:
        """Return the result of `last_return_reached`."""
        positions: list[Position] = [(0, self._model.initial, self._known | self._guesses, False)]
        for _ in range(MOST_CHOICES):
            while positions:
                if self._follow(*positions.pop()):
                    return math.inf
            if not self._choices:
                return self._returning[self._furthest][0]
            positions = self._after_others(*self._choices.pop())
        return None

    def _follow(self, begin: int, state: Any, left: int, is_guess: bool) -> bool:
        """Let calls take effect in the order of their returns. Return whether that explains all of them."""
        calls, reads, apply, returning = self._calls, self._reads, self._model.apply, self._returning
        for place in range(begin, len(returning)):
            returned, number = returning[place]
            bit = _BITS[number]
            if not left & bit:
                continue
            call, rest = calls[number], left ^ bit
            after, answer = apply(state, call.operation)
            fits = answer == call.answer
            if not fits or not reads & bit:
                others = _BELOW[bisect_right(self._called, returned)] & rest
                if others & reads and (fitting := self._fitting_reads(state, others & reads)):
                    rest, others, is_guess = rest ^ fitting, others ^ fitting, False
                if fits and not others & self._known and self._model.fixes_state(call):
                    # No guess is needed before this call: it would hide the guess, and no other call could see it.
                    if self._choices and rest & self._guesses == self._guesses:
                        self._drop_choices_before(place)
                elif others & self._writes:
                    choice = place, state, rest | bit, is_guess
                    if choice in self._seen:
                        return False
                    self._seen.add(choice)
                    self._choices.append(choice)
                if not fits or (is_guess and self._model.overwrites(call.operation)):
                    self._furthest = place if place > self._furthest else self._furthest
                    return False
            state, left, is_guess = after, rest, False
        return True

    def _drop_choices_before(self, place: int) -> None:
        """Drop the choices before a call that fixes the state, if it overlaps no other call that returned.

        Every order has the same state after it. The present order has made no guess, so no other one gets further.
        """
        returned, number = self._returning[place]
        begun = _BELOW[bisect_right(self._called, returned)] & self._known
        if self._returning[place - 1][0] < self._called[number] and begun.bit_count() == place + 1:
            self._choices = [choice for choice in self._choices if choice[0] >= place]

    def _fitting_reads(self, state: Any, reads: int) -> int:
        """Return those of *reads* that have their answers in *state*. No order is worse if they take effect now."""
        fitting = 0
        while reads:
            number = reads.bit_length() - 1
            reads ^= _BITS[number]
            if self._model.apply(state, self._calls[number].operation)[1] == self._calls[number].answer:
                fitting |= _BITS[number]
        return fitting

    def _after_others(self, place: int, state: Any, left: int, is_guess: bool) -> list[Position]:
        """Return the positions after each open call that can take effect before the one that returns next."""
        apply, overwrites = self._model.apply, self._model.overwrites
        positions: list[Position] = []
        guessed: set[Hashable] = set()  # of equal calls with unknown outcomes, one is enough
        returned, returning = self._returning[place]
        others = _BELOW[bisect_right(self._called, returned)] & self._writes & (left ^ _BITS[returning])
        if is_guess:
            others ^= others & self._overwrites
        while others:
            number = others.bit_length() - 1
            call, bit = self._calls[number], _BITS[number]
            others ^= bit
            if is_guess and overwrites(call.operation):
                self._overwrites |= bit
                continue
            after, answer = apply(state, call.operation)
            if call.returned is not None:
                if answer == call.answer:
                    positions.append((place, after, left ^ bit, False))
            elif after != state and call.operation not in guessed:
                guessed.add(call.operation)
                positions.insert(0, (place, after, left ^ bit, True))  # guesses are tried last
        return positions
