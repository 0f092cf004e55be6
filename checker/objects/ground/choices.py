"""Explores what an object chooses: its step is run again for each option, each time from the same state."""

from __future__ import annotations

import _random
import itertools
import math
import random
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum
from typing import Any, Final, TypeAlias, TypeVar

from attrs import frozen

from checker.errors import UsageError
from checker.model.caveats import untried
from checker.model.describing.description import describe, shorten
from checker.model.live import Chooser
from checker.model.preemption import DRAW, LOOP_PAUSES, OUTCOME_LIMIT, PREEMPTION, SHUFFLE, holds_thread
from checker.model.step_runner import MAX_OUTCOMES
from checker.model.system import Event

MAX_CHOICES: Final = 100  # in one step: a loop that chooses until it is content would never end
MAX_TEXT: Final = 40  # characters of an option in a trace
MAX_POINTS: Final = 16  # at which one step can hold a thread; the step that continues it has the next ones
MAX_ARMED_POINTS: Final = 64  # the same after the event `preempt`
ARMED_SCALE: Final = 8  # half of those steps hold a thread within so many points
HOLD_RATE: Final = 1 / 8  # of a live node, at each point
MAX_DRAWS: Final = 16  # random numbers of one step that vary
MAX_DRAW_COMBINATIONS: Final = 32  # beyond these, a number varies only if those before it in its step have not
MAX_SHUFFLE_SEED: Final = 9999
LEFT_OUT_GAP: Final = untried(
    f"a step had more than {MAX_OUTCOMES} outcomes, and only those with the fewest faults and holds were tried: "
    "random simulation can take the others"
)
_HOLD_OR_GO: Final = -2  # in place of the number of options: there are two, if threads are to be held

T = TypeVar("T")
Taken: TypeAlias = tuple[tuple[int, int], ...]  # of each choice: the number of the option, and how many there were


class _Count(IntEnum):
    PAUSE_OR_GO = 2  # the second option is left out unless `LOOP_PAUSES` is on
    SHUFFLE_SEED = -1  # all options but the first are left out, unless the caller names one


class _OwnCount(int):
    """The number of options of a choice that the user's code makes."""


class _DrawCount(int):
    """The number of values of a random draw. Like that of a hold, it is negative: scenarios take only the first."""


@frozen
class Chosen:
    """An event, and the numbers of the options that the node takes in it. In further choices it takes the first one.

    A single text selects the options that this `choice` names, as far as they exist.
    """

    event: Event
    options: tuple[int | str, ...]


NodeEvent: TypeAlias = Event | Chosen


@frozen(repr=False)
class Unfinished:
    """An option of the event `loop_turn`: work that an earlier step has left."""

    name: str
    finish: Callable[[], None]

    def __repr__(self) -> str:
        return self.name


def without_options(event: NodeEvent) -> Event:
    """Return what happens to the node, whatever it chooses."""
    return event.event if isinstance(event, Chosen) else event


def next_choice(event: Event, taken: Taken) -> Chosen | None:
    """Return *event* with the options that follow those *taken*, or None after the last ones."""
    while taken:
        *before, (number, count) = taken
        if number + 1 < _wanted(count):
            return Chosen(event, (*(one for one, _ in before), number + 1))
        if count is _Count.SHUFFLE_SEED and not number and (seed := _seed_in(OUTCOME_LIMIT.named.get())):
            OUTCOME_LIMIT.cuts += 1
            return Chosen(event, (*(one for one, _ in before), seed))
        taken = tuple(before)
    return None


def _seed_in(choice: str) -> int:
    found = re.search(f"{SHUFFLE}([0-9]{{1,9}})", choice)
    return int(found[1]) if found else 0


def deviations(chosen: NodeEvent, taken: Taken) -> Iterator[Chosen]:
    """Yield *chosen* with one more choice in which the node does not take the first option."""
    for place in range(len(chosen.options) if isinstance(chosen, Chosen) else 0, len(taken)):
        before = [number for number, _ in taken[:place]]
        for number in range(1, _wanted(taken[place][1])):
            yield Chosen(without_options(chosen), (*before, number))


def _wanted(count: int) -> int:
    """Return how many options of a choice in `Taken` the caller of the step wants now."""
    if count is _Count.PAUSE_OR_GO and not LOOP_PAUSES.is_on:
        return 1
    is_on = PREEMPTION.varies_draws if type(count) is _DrawCount else PREEMPTION.is_on
    return abs(count) if is_on else count


def own_options(taken: Taken) -> tuple[int, ...]:
    """Return the options among *taken* that the user's code has chosen."""
    return tuple(number for number, count in taken if type(count) is _OwnCount)


class Choices:
    """The choices of a node in one step. `texts` has the chosen options, and `taken` their numbers.

    The options come with the event, or for a live node from its `chooser`. `missed` is the place in `taken` of a
    decision that the chooser wanted and did not get, until that is retracted.
    """

    def __init__(self) -> None:
        self.chooser: Chooser | None = None
        self.is_repeating = False  # known steps are taken again, and nobody asks for their other outcomes
        self.passed_points: frozenset[str] | None = None  # these two serve `PreemptibleTimer`
        self.new_points: list[str] = []
        self.end()

    def end(self) -> None:
        """Forget everything. Until `begin`, nothing can be chosen: an object is made or read."""
        self.is_open = False
        self.texts: tuple[str, ...] = ()
        self.taken: Taken = ()
        self.missed: int | None = None
        self.has_missed_draw = False  # `make` has drawn a number or an order, which only the event `start` can vary
        self._planned: tuple[Any, ...] = ()
        self._named: str | None = None  # the text of `Chosen`
        self._points: list[str] = []  # at which a thread could be held
        self._counts = [0, 0]  # of the ordinary points among them, and of the extra ones
        self.listing: tuple[list[str], int] | None = None  # the first names that were listed, and their chosen order

    def begin(self, event: NodeEvent) -> None:
        """Take the options that belong to *event*."""
        self.is_open, self.texts, self.taken = True, (), ()
        self.listing, self._points, self._counts = None, [], [0, 0]
        self._planned = event.options if isinstance(event, Chosen) else ()
        self._named = self._planned[0] if self._planned and isinstance(self._planned[0], str) else None

    @property
    def text(self) -> str:
        """Return the `choice` of the step."""
        return ", ".join(self.texts)

    def choose(self, options: Iterable[T]) -> T:
        """Return one of the *options* of the user's code. Raise UsageError if it chooses too much."""
        if not self.is_open:
            raise UsageError("node.choose() works while a node handles an event, not in make and not in a property")
        given = list(itertools.islice(options, MAX_OUTCOMES + 1))
        if not given:
            raise UsageError("node.choose() got no options: return False if the event is impossible now")
        if len(given) > MAX_OUTCOMES or len(own_options(self.taken)) >= MAX_CHOICES:
            raise too_many_choices()
        return self.pick(given, _OwnCount)

    def pick(self, options: Sequence[T], kind: type[int] = int) -> T:
        """Return one of *options*. They are numbered in the order of their texts, since they may come from a set."""
        texts = option_texts(options)
        order = sorted(range(len(options)), key=texts.__getitem__)
        return options[order[self._take([texts[place] for place in order], kind)]]

    def select(self, texts: list[str]) -> int:
        """Return the place of one of *texts*, whose order is the same in every run."""
        return self._take(_distinct(texts))

    def deviate(self, texts: list[str]) -> int:
        """Return 0, which leaves no trace in the `choice`, and the number of each of *texts* in a further outcome."""
        number = self._select((None, *texts))
        self.taken += ((number, len(texts) + 1),)
        self.texts += (texts[number - 1],) if number else ()
        return number

    def shuffle_seed(self) -> int:
        """Return the seed of a shuffle, or 0 for none. Half of the random runs draw one; no search could try all."""
        place, chooser = len(self.taken), self._named or self.chooser
        if chooser is None:
            seed: int = self._planned[place] if place < len(self._planned) else 0
        elif isinstance(chooser, str):
            seed = _seed_in(chooser)
            seed *= self._select((None, f"{SHUFFLE}{seed}"))
        else:
            seed = max(0, int((2 * _draw(chooser) - 1) * MAX_SHUFFLE_SEED)) if PREEMPTION.varies_draws else 0
        self.taken += ((seed, _Count.SHUFFLE_SEED),)
        self.texts += (f"{SHUFFLE}{seed}",) if seed else ()
        return seed

    def _take(self, texts: list[str], kind: type[int] = int) -> int:
        """Select one of the distinct *texts*, record that choice, and return its number."""
        number = self._select(texts)
        self.taken += ((number, kind(len(texts))),)
        self.texts += (texts[number],)
        return number

    def vary(self, usual: T, others: Sequence[T]) -> T:
        """Return the *usual* result of a random draw, and each of the *others* in an extra outcome of the step."""
        number, chooser, place = 0, self._named or self.chooser, len(self.taken)
        if isinstance(chooser, random.Random):
            number = int(_draw(chooser) * (len(others) + 1)) if PREEMPTION.varies_draws else 0
        elif chooser is None and place < len(self._planned):
            number = min(self._planned[place], len(others))
        if number or (isinstance(chooser, str) and DRAW in chooser):
            # The others are numbered in the order of their texts, since they may come from a set.
            named = sorted(zip(option_texts(others), itertools.count()))
            texts = [f"{DRAW}{len(self._draws) + 1} gives {text}" for text, _ in named]
            if number := number or self._select((None, *texts)):
                self.texts, usual = (*self.texts, texts[number - 1]), others[named[number - 1][1]]
        self.taken += ((number, _DrawCount(-1 - len(others))),)
        return usual

    @property
    def _draws(self) -> list[tuple[int, int]]:
        return [(number, -count) for number, count in self.taken if type(count) is _DrawCount]

    def may_vary(self, values: int) -> bool:
        """Check whether the step has room for a further draw with so many *values*."""
        draws = self._draws
        has_room = values * math.prod(count for _, count in draws) <= MAX_DRAW_COMBINATIONS
        return len(draws) < MAX_DRAWS and (has_room or not any(number for number, _ in draws))

    @property
    def can_hold(self) -> bool:
        """Check whether `holds` has to be asked in this step."""
        chooser = self.chooser
        if isinstance(chooser, str):
            return self.is_open and holds_thread(chooser)
        if chooser is None:
            return self.is_open and (bool(self._planned) or not self.is_repeating or self.passed_points is not None)
        return self.is_open and PREEMPTION.is_on

    @property
    def is_plain(self) -> bool:
        """Check whether it is known that this step takes the first option of each choice."""
        return self.chooser is None and not self._planned

    def holds(
        self,
        text_of: Callable[[], str],
        is_allowed: Callable[[], bool],
        site_of: Callable[[], str],
        *,
        is_extra: bool = False,
        is_armed: bool = False,
    ) -> bool:
        """Return False, and True in another outcome of the step, whose choice is text_of(): a thread is held here.

        Unless it *is_allowed*, that outcome repeats the one without a hold, and the caller of the step has to drop it.
        A chooser that ends with site_of() takes the hold too, whichever thread comes here.
        Extra points are limited separately, so that they displace no point that a saved trace names.
        If the node *is_armed*, all points are extra ones. The chance of a hold then falls with each point: the length
        of the step is unknown, and a constant chance would hardly ever reach its late lines.
        """
        is_extra, most = is_extra or is_armed, MAX_ARMED_POINTS if is_armed else MAX_POINTS
        points, place, chooser = self._points, len(self.taken), self.chooser
        count = self._counts[is_extra]
        rivals = len(points) if is_extra else count
        if not self.is_open or count >= most or (rivals and place > len(points) and self._is_crowded(rivals)):
            return False
        self._counts[is_extra] += 1
        needs_text = chooser is not None or self._named or place < len(self._planned)
        if not needs_text and self.passed_points is None:
            points.append("")
            self.taken += ((0, _HOLD_OR_GO),)
            return False
        points.append(text_of())
        earlier = points.count(points[-1]) - 1
        text = f"{points[-1]} #{earlier + 1}" if earlier else points[-1]
        if self.passed_points is not None:
            if text in self.passed_points:
                self.taken += ((0, 1),)
                return False
            self.new_points.append(text)
        if isinstance(chooser, random.Random):
            is_held = PREEMPTION.is_on and _draw(chooser) < (1 / (ARMED_SCALE + count) if is_armed else HOLD_RATE)
        else:
            is_held = self._select((None, text)) == 1 or (chooser is not None and chooser.endswith(site_of()))
        self.taken += ((int(is_held), _HOLD_OR_GO),)
        if is_held and not is_allowed():
            if chooser is None:
                self._counts = [most, most]
            return False
        self.texts += (text,) if is_held else ()
        return is_held

    def _is_crowded(self, points: int) -> bool:
        """Check whether one more than *points* could give the step too many outcomes."""
        return 2 * (points + 1) * self._combinations > MAX_OUTCOMES

    def has_no_room(self, options: int) -> bool:
        """Check whether a further choice among so many *options* could do that. Holds need half of the outcomes.

        A live node would not mind, but `System.step` has to repeat its step in a counterexample.
        """
        return self.is_open and self._combinations > 1 and 2 * options * self._combinations > MAX_OUTCOMES

    @property
    def _combinations(self) -> int:
        return math.prod(count for _, count in self.taken if count > 0)

    def decide(self, text: str, is_sure: Callable[[], bool] | None = None, *, is_pause: bool = False) -> bool:
        """Return False, and True in another outcome of the step, which alone has *text* as its choice.

        A decision that may be retracted needs *is_sure*, which checks whether it certainly will not be. A live node
        cannot go back, so it takes the other outcome only then. A *text* with `HELD` counts as the hold of a thread.
        """
        if not self.is_open:
            return False
        is_true, is_hold = self._select((None, text)) == 1, holds_thread(text)
        if is_hold and isinstance(self.chooser, random.Random):
            is_true &= PREEMPTION.is_on
        if is_true and self.chooser is not None and is_sure is not None and not is_sure():
            is_true, self.missed = False, len(self.taken)
        self.taken += ((int(is_true), _HOLD_OR_GO if is_hold else _Count.PAUSE_OR_GO if is_pause else 2),)
        self.texts += (text,) if is_true else ()
        return is_true

    def _select(self, texts: Sequence[str | None]) -> int:
        """Return the number of the next option. An option without a text leaves no trace in the `choice`."""
        place, chooser = len(self.taken), self._named or self.chooser
        if chooser is None:
            planned: int = self._planned[place] if place < len(self._planned) else 0
            return min(planned, len(texts) - 1)
        if not isinstance(chooser, str):
            return int(_draw(chooser) * len(texts)) if len(texts) > 1 else 0
        rest = f"{chooser}, ".removeprefix("".join(f"{text}, " for text in self.texts))
        fitting = [(len(text), number) for number, text in enumerate(texts) if text and rest.startswith(f"{text}, ")]
        return max(fitting, default=(0, 0))[1]

    def retract(self, place: int) -> None:
        """Leave out the other outcome of the decision at *place* of `taken`: the step has shown that it is no use."""
        self.taken = (*self.taken[:place], (0, 1), *self.taken[place + 1 :])
        if self.missed == place:
            self.missed = None


def _draw(chooser: random.Random) -> float:
    """Return the next number of *chooser*. Within a step, the method of `random.Random` gives those of the node."""
    return _random.Random.random(chooser) if type(chooser) is random.Random else chooser.random()


def too_many_choices() -> UsageError:
    """Return the error for a step with more outcomes than can be explored."""
    return UsageError(
        f"a step can have {MAX_OUTCOMES} outcomes and {MAX_CHOICES} choices at most: choose from fewer options, or "
        f"in several events"
    )


def option_texts(options: Iterable[object]) -> list[str]:
    """Return the `choice` that selects each of *options*."""
    return _distinct([shorten(describe(option).text, MAX_TEXT) for option in options])


def _distinct(texts: list[str]) -> list[str]:
    """Return *texts* with a number behind those that occurred before."""
    if len(set(texts)) == len(texts):
        return texts
    earlier = [texts[:place].count(text) for place, text in enumerate(texts)]
    return [f"{text} #{count + 1}" if count else text for text, count in zip(texts, earlier, strict=True)]
