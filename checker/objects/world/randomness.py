"""Gives a node its random numbers and bytes. There are three kinds.

* Bytes, UUIDs and numbers from a huge range serve as names. They differ between all draws and all nodes.
* A generator that a step has seeded is part of the node's state, and gives its true sequence.
* All other numbers are the same in the plain outcome of every step, so that a random timeout does not make every state
  a new one. Extra outcomes have a few other values. With `explore_random`, each value is an ordinary choice. After the
  event `random seed`, each step gets new numbers from that seed. The event `random extremes` makes the count of
  those steps negative, and until it is 0 again, the other values are as likely as the usual one.

A Raft's adapter fires timers at any time, and measures their lengths beforehand. So there, only the draws that decide
something vary.
"""

from __future__ import annotations

import _random
import hashlib
import itertools
import os
import random
import uuid
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final, TypeVar

from checker.model.caveats import Remedy, untried
from checker.objects.ground.redirects import RUNNING, Function, original, redirect, redirect_method
from checker.objects.memory.foreign import SEEDED
from checker.objects.world.random_calls import is_worth_varying

HUGE: Final = 10**9  # a range of this size is for names, not for timeouts
LARGEST: Final = 1 - 2**-53  # that random() returns
MAX_EXPLORED_BITS: Final = 8
MAX_VARIED: Final = 10  # values of one draw; of more, only the first and the last are tried beside the usual one
RARE_STEPS: Final = 60  # that draw, after the event `random extremes`
_EXTREMES: Final = (1e-6, 1 - 1e-6)  # of random(); correct code may divide by it, or take its logarithm
FIXED_GAP: Final = untried(
    "some random numbers took only a few of their values: the argument explore_random=True tries more of them"
)
_MAKE_GAP: Final = untried(
    "random numbers that a node generates at startup were not explored: generate them in an event, or check each value",
    Remedy.OWN_TEST,
)
_START_GAP: Final = untried(
    "random numbers were the same at every first start: to vary them, draw them in an event", Remedy.OWN_TEST
)
START_GAPS: Final = (_MAKE_GAP, _START_GAP)
_EXTREMES_GAP: Final = (
    "{} returned only its smallest and its largest number: to try a branch in between, choose it with "
    "random.choices or node.choose"
)
_BYTES_GAP: Final = untried(
    "random bytes had one value in each call: to try all values of a few bytes, let your test supply them"
    " with random.randrange",
    Remedy.OWN_TEST,
)
_GREGORIAN_TICKS: Final = 0x01B21DD213814000  # of 100 ns, from 1582 to 1970
_FIRST: Final = random.Random(0).random()
_SHARED: Final[random.Random] = random._inst  # behind the functions of the module

T = TypeVar("T")


class FixedNumbers:
    """The numbers of one step: those of the seed 0, unless the node has a `stream`."""

    def __init__(self) -> None:
        self._generator = _random.Random()
        self.begin_step()

    def begin_step(self) -> None:
        """Start the sequence again."""
        self._has_drawn = self._is_seeded = False

    def random(self) -> float:
        """Return the next number between 0 and 1."""
        if (
            not self._has_drawn and RUNNING.node.memory.stream is None
        ):  # most steps draw one timeout, and seeding is slow
            self._has_drawn = True
            return _FIRST
        return self._seeded().random()

    def getrandbits(self, bits: int) -> int:
        """Return the next number with that many bits."""
        return self._seeded().getrandbits(bits)

    def _seeded(self) -> _random.Random:
        if not self._is_seeded:
            self._generator.seed(_next_seed())
            if self._has_drawn:
                self._generator.random()
            self._is_seeded = self._has_drawn = True
        return self._generator


def _next_seed() -> int:
    node = RUNNING.node
    if node.memory.stream is None:
        return 0
    seed, steps = node.memory.stream
    node.memory.stream = seed, steps + 1
    return int.from_bytes(hashlib.shake_128(f"{node.name!r} {seed} {steps}".encode(errors="replace")).digest(8))


FIXED: Final = FixedNumbers()


def unique_bytes(size: int, _flags: int = 0) -> bytes:
    """Return the next bytes of the node. They look random in every part, and no other draw has them."""
    if size < 0:
        raise ValueError("negative argument not allowed")
    node = RUNNING.node
    if 0 < size < 4:
        node.gaps.add(_BYTES_GAP)
    node.memory.draws += 1
    return hashlib.shake_128(f"{node.name!r} {node.memory.draws}".encode(errors="replace")).digest(size)


def install() -> None:
    """Redirect every source of random numbers of the standard library."""
    for name in ("urandom", "getrandom"):
        if hasattr(os, name):
            redirect(getattr(os, name), unique_bytes)
    plain: Any = random.Random
    for name, replacement in (("random", _random_float), ("getrandbits", _getrandbits)):
        redirect_method(plain, name, replacement)
        redirect(getattr(random, name), partial(replacement, _SHARED))
        redirect(vars(random.SystemRandom)[name], replacement)
    for method in (_seed, _setstate, _getstate, _randbytes, _gauss, _randrange, _randint, _choice, _choices):
        redirect(getattr(plain, method.__name__[1:]), method)
    redirect(plain._randbelow, _randbelow)
    redirect(uuid.uuid1, _uuid1)  # the originals keep their last time in a global variable
    for version in (6, 7):
        if hasattr(uuid, f"uuid{version}"):
            redirect(getattr(uuid, f"uuid{version}"), partial(_timed_uuid, version))


def _own(generator: random.Random) -> random.Random | None:
    """Return the generator that gives the true sequence, if a step has seeded it and numbers are not explored."""
    node = RUNNING.node
    if node.explores_random and node.choices.is_open:
        return None
    own: random.Random | None = node.memory.random if generator is _SHARED else generator
    return own if getattr(own, SEEDED, False) else None


def _is_explored() -> bool:
    """Check whether each value of the next number is an ordinary choice."""
    node = RUNNING.node
    return node.explores_random and node.choices.is_open and node.memory.stream is None


def _varied(values: Sequence[T], usual: int, *, is_sample: bool = False) -> T:
    """Return values[usual], or another of the *values* in an extra outcome. Note it if some are never tried."""
    node, count, value = RUNNING.node, len(values), values[usual]
    if node.memory.stream is not None and node.memory.stream[1] >= 0:
        return value
    others = [place for place in (range(count) if count <= MAX_VARIED else (0, count - 1)) if place != usual]
    if node.memory.stream is not None:
        return values[[usual, *others][_fixed_below(len(others) + 1)]]
    if not node.choices.is_open and (node.explores_random or node.keeps_writes_whole):
        node.gaps.add(_MAKE_GAP if node.explores_random else _START_GAP)
        return value
    is_wanted = bool(others) and is_worth_varying(value, only_decisions=node.keeps_writes_whole)
    if is_wanted and not node.choices.is_open:
        node.choices.has_missed_draw = True
        return value
    is_varied = is_wanted and node.choices.may_vary(len(others) + 1)
    if is_sample or count > 1 + is_varied * len(others):
        node.gaps.add(FIXED_GAP)
    return node.choices.vary(value, [values[place] for place in others]) if is_varied else value


def _fixed_below(count: int) -> int:
    while (number := FIXED.getrandbits(count.bit_length())) >= count > 0:
        pass
    return number


def _random_float(generator: random.Random) -> float:
    if (own := _own(generator)) is not None:
        return _random.Random.random(own)
    if not _is_explored():
        return _varied((FIXED.random(), *_EXTREMES), 0, is_sample=True)
    RUNNING.node.gaps.add(untried(_EXTREMES_GAP.format("random()")))
    return float(RUNNING.node.choose((0.0, LARGEST)))


def _getrandbits(generator: random.Random, bits: int) -> int:
    if (own := _own(generator)) is not None:
        return _random.Random.getrandbits(own, bits)
    if 1 << bits >= HUGE:
        return _unique_below(1 << bits)
    if not _is_explored():
        return _varied(range(1 << bits), FIXED.getrandbits(bits))
    if bits <= MAX_EXPLORED_BITS:
        return int(RUNNING.node.choose(range(1 << bits)))
    RUNNING.node.gaps.add(untried(_EXTREMES_GAP.format(f"getrandbits({bits})")))
    return int(RUNNING.node.choose((0, (1 << bits) - 1)))


def _randbelow(generator: random.Random, count: int) -> int:
    if _own(generator) is None:
        if count >= HUGE:
            return _unique_below(count)
        if not _is_explored():
            return _varied(range(count), _fixed_below(count))
        return int(RUNNING.node.choose(range(count)))
    return int(_real("_randbelow")(generator, count))


def _randrange(generator: random.Random, start: Any, stop: Any = None, step: Any = 1) -> Any:
    """Vary the result itself, and not its place in the range, so that a trace shows what the code has got."""
    is_small = type(start) is type(stop) is type(step) is int and step > 0 and 0 < stop - start < HUGE
    if is_small and _own(generator) is None and not _is_explored():
        return _varied(values := range(start, stop, step), _fixed_below(len(values)))
    return _real("randrange")(generator, start, stop, step)


def _randint(generator: random.Random, a: Any, b: Any) -> Any:
    """Go through `randrange`, which Python's `randint` does not call."""
    return generator.randrange(a, b + 1) if type(a) is type(b) is int and a <= b else _real("randint")(generator, a, b)


def _unique_below(count: int) -> int:
    return int.from_bytes(unique_bytes(count.bit_length() // 8 + 8)) % count


def _randbytes(generator: random.Random, size: int) -> bytes:
    return unique_bytes(size) if _own(generator) is None else bytes(_real("randbytes")(generator, size))


def _choice(generator: random.Random, seq: Sequence[Any]) -> Any:
    if 0 < len(seq) < HUGE and _own(generator) is None:
        return RUNNING.node.choose(seq) if _is_explored() else _varied(seq, _fixed_below(len(seq)))
    return _real("choice")(generator, seq)


def _choices(generator: Any, population: Any, weights: Any = None, *, cum_weights: Any = None, k: int = 1) -> Any:
    if _own(generator) is None:
        if weights is None and cum_weights is None and len(population) ** min(k, 30) >= HUGE:
            return [population[_unique_below(len(population))] for _ in range(k)]
        if RUNNING.node.memory.stream is None:
            weights = [*weights] if isinstance(weights, Iterator) else weights
            usual = _real("choices")(FIXED, range(len(population)), weights, cum_weights=cum_weights, k=k)
            places = _possible_places(len(population), weights, cum_weights)
            values = population if len(places) == len(population) else [population[place] for place in places]
            is_explored = _is_explored()
            return [RUNNING.node.choose(values) if is_explored else _varied(values, places.index(at)) for at in usual]
    return _real("choices")(generator, population, weights, cum_weights=cum_weights, k=k)


def _possible_places(count: int, weights: Any, cum_weights: Any) -> Sequence[int]:
    """Return the places of a population that `random.choices` can select."""
    if weights is None and cum_weights is None:
        return range(count)
    sums = itertools.accumulate(weights) if cum_weights is None else cum_weights
    return [place for place, (low, high) in enumerate(itertools.pairwise([0, *sums])) if high > low]


def _gauss(generator: random.Random, *given: Any, **named: Any) -> Any:
    """Draw a number of a normal distribution. The original keeps a second one for the next call."""
    own = _own(generator)
    return _real("gauss")(own or random.Random(), *given, **named)


def _seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
    if generator is _SHARED:
        generator = RUNNING.node.memory.random = random.Random()
    _real("seed")(generator, 0 if a is None else a, version)
    setattr(generator, SEEDED, a is not None)


def _setstate(generator: random.Random, state: tuple[Any, ...]) -> None:
    if generator is _SHARED:
        generator = RUNNING.node.memory.random = random.Random()
    _real("setstate")(generator, state)
    setattr(generator, SEEDED, True)


def _getstate(generator: random.Random) -> Any:
    """Return a state from which the same numbers follow again. Only a seeded generator has one."""
    if _own(generator) is None and not RUNNING.node.explores_random:
        _seed(generator, f"{unique_bytes(16).hex()} {_random_float(generator)}")  # the seed of the run counts too
    if generator is _SHARED:
        generator = RUNNING.node.memory.random or random.Random()
    return _real("getstate")(generator)


def _real(method: str) -> Function:
    return original(getattr(random.Random, method))


def _uuid1(node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    """Return a UUID with the time. Those of one instant ascend, as the original's do."""
    number = int.from_bytes(unique_bytes(8))
    ticks = _GREGORIAN_TICKS + round(RUNNING.node.time() * 1e6) * 10 + RUNNING.node.memory.draws
    sequence = (number if clock_seq is None else clock_seq) & 0x3FFF
    fields = ticks & 0xFFFFFFFF, ticks >> 32 & 0xFFFF, ticks >> 48, *divmod(sequence, 256)
    return uuid.UUID(fields=(*fields, number >> 16 if node is None else node), version=1)


def _timed_uuid(version: int, *_given: Any, **_named: Any) -> uuid.UUID:
    """Return a UUID of the version 6 or 7. It begins with the time, and ascends."""
    number = int.from_bytes(unique_bytes(16))
    order = int(RUNNING.node.time() * 1000) << 16 | RUNNING.node.memory.draws & 0xFFF
    number = order << 64 | number >> 64
    return uuid.UUID(int=number & ~(0xF << 76 | 3 << 62) | version << 76 | 2 << 62)
