"""Local steps by number, for the reductions."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from checker.engine.codes import parse_code
from checker.engine.layout import IMPOSSIBLE, LOCAL
from checker.engine.reductions.layout import LocalStep
from checker.engine.tables.tables import Tables
from checker.model.system import Mark

if TYPE_CHECKING:
    from checker.engine.reductions.symmetry import Symmetry


T = TypeVar("T")
NOTHING_BROKEN: frozenset[str] = frozenset()


class LazyDict(dict[int, T]):
    """A dictionary that computes a missing value by *find*, once."""

    def __init__(self, find: Callable[[int], T]) -> None:
        self._find = find

    def __missing__(self, number: int) -> T:
        found = self[number] = self._find(number)
        return found


Steps = LazyDict[LocalStep | None]  # of one state, by event column: None where the event cannot happen


class LocalSteps:
    """The steps of `tables`, including those of pairs that no search has met: claims need them.

    `at[state][column]` is a step, or None if the event in *column* is impossible in *state*.

    With symmetry, the system's code runs for every pair of an orbit, and the results are compared. Only raftframe's own
    rules run for one pair, and for a sample of the others; the rest of the steps are derived as images.
    """

    def __init__(self, tables: Tables, symmetry: Symmetry | None = None) -> None:
        self.tables, self._symmetry = tables, symmetry
        self._looked: dict[tuple[int, int], LocalStep | None] = {}
        self._derives = True  # while all images had the same marks; others cannot be derived
        self._drawn: set[tuple[int, int]] = set()  # the least pairs of the orbits that the sample has considered
        self.at: LazyDict[Steps] = LazyDict(lambda state: LazyDict(partial(self._find, state)))

    def message_of(self, option: int) -> int:
        """Return the message that *option* delivers. Without queues, a reduced search's option is the message."""
        return self.tables.option_message[option] if self.tables.has_queues else option

    def event_of(self, code: int) -> tuple[int, int]:
        """Return the actor and the event column of *code*. For a fault, return those of the message's delivery."""
        operation, _choice, number = parse_code(code)
        if operation == LOCAL:
            return divmod(int(number), self.tables.local_columns)
        message = self.message_of(number)
        return self.tables.message_ends[message][1], self.tables.message_column[message]

    def of(self, state: int, column: int) -> LocalStep | None:
        """Return the step of *state* on the event in *column*, or None if the event is impossible."""
        return self.at[state][column]

    def run(self, state: int, column: int) -> LocalStep | None:
        """Return the step like `of`, but run the system's code for it. So its `transition` has a number."""
        return self._look((state, column))

    def can_derive(self, pair: tuple[int, int], least: tuple[int, int]) -> bool:
        """Check whether the step of *pair* can be derived from that of its *least* image. If not, call `compare`.

        If the sample has this orbit, some of its images are compared first.
        """
        first, sample = self._look(least), self.tables.sample
        assert self._symmetry is not None
        if self._symmetry.runs_every_image or (first is not None and (first.broken or first.alternatives)):
            return False
        if least not in self._drawn:
            self._drawn.add(least)
            kind = "image", self.tables.name_of_event(*pair)
            if sample.has_next(kind, cost=self._symmetry.tested_images):
                self._test(least, self._symmetry)
        return self._derives

    def _test(self, least: tuple[int, int], symmetry: Symmetry) -> None:
        """Run the code for a few images of the pair *least*, and compare them."""
        step, images = self._look(least), symmetry.images_of(*least)
        self.tables.sample.has_all &= symmetry.tested_images == len(images) - 1
        for permutation in symmetry.next_tested():
            self._compare_image(symmetry, permutation, step, images[permutation])

    def _compare_image(
        self, symmetry: Symmetry, permutation: int, step: LocalStep | None, pair: tuple[int, int]
    ) -> LocalStep | None:
        """Return the step of *pair*, after a comparison with *step*, whose image it should be under *permutation*."""
        found = self._look(pair, again=True)
        symmetry.compare(permutation, step, found, *pair)
        self._derives = self._derives and self._marks(step) == self._marks(found)
        return found

    def _find(self, state: int, column: int) -> LocalStep | None:
        symmetry = self._symmetry
        if symmetry is None:
            return self._look((state, column))
        least = symmetry.pair(state, column)
        if not self.can_derive((state, column), least):
            return self.compare(state, column)
        first, images = self._look(least), symmetry.pairs(*least)
        if not symmetry.compares_all:
            return None if first is None else symmetry.image_of_step(images.index((state, column)), first)
        for permutation, (image, event) in enumerate(images):
            self.at[image][event] = None if first is None else symmetry.image_of_step(permutation, first)
        return self.at[state][column]

    def compare(self, state: int, column: int) -> LocalStep | None:
        """Run the code for the step and its images, and compare them. Return the step."""
        symmetry, step = self._symmetry, None
        assert symmetry is not None
        for permutation, pair in symmetry.compared(state, column):
            if permutation == 0:
                found = step = self._look(pair)
            else:
                found = self._compare_image(symmetry, permutation, step, pair)
            if symmetry.compares_all:
                self.at[pair[0]][pair[1]] = found
        step = self.at[state][column] = self._look((state, column))
        return step

    def _marks(self, step: LocalStep | None) -> tuple[Mark, ...]:
        return () if step is None else self.tables.transitions[step.transition].marks

    def _look(self, pair: tuple[int, int], *, again: bool = False) -> LocalStep | None:
        """Return the step without a test of symmetry. *again* has the same meaning as in `Tables.step`."""
        known = self._looked.get(pair)
        if known is None:
            known = self._looked[pair] = self._made(self.tables.step(*pair, once=again))
        return known

    def _made(self, number: int) -> LocalStep | None:
        if number == IMPOSSIBLE:
            return None
        first = self._outcome(number)
        if not self.tables.transitions[number].left:
            return first
        _first, *others = map(self._outcome, self.tables.outcomes(number))
        return first._replace(is_silent=False, is_no_op=False, alternatives=tuple(others))

    def _outcome(self, number: int) -> LocalStep:
        state, after, sends, observed = self.tables.transitions[number][:4]
        findings = self.tables.violations.get(number)
        broken = frozenset(finding.property for finding in findings) if findings else NOTHING_BROKEN
        silent = not findings and (not observed or max(observed) < 0)
        sends = self.tables.in_order(sends)
        return LocalStep(number, after, sends, observed, broken, silent, silent and after == state and not sends)

    def same_views(self, one: int, other: int) -> bool:
        """Check whether two states look alike to every property. With symmetry, this includes all their images."""
        if self._symmetry is None:
            return self._look_alike(one, other)
        states = self._symmetry.states
        return all(map(self._look_alike, states[one], states[other]))

    def _look_alike(self, one: int, other: int) -> bool:
        return self.tables.view_numbers[one] == self.tables.view_numbers[other]
