"""Checks the whole contract of an application directly, without a cluster.

Each trial applies the same commands to several objects of the application, as the servers of a cluster would:

1. Two replicas give the same answers. The second one has other clocks, and skips the reads before the snapshot.
2. The commands after a snapshot do not change it, neither at its own server nor at one that has restored it.
3. A server that has applied other commands, and then restores the snapshot, answers like one that has replayed the log.
"""

from __future__ import annotations

import copy
import sys
import time
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import product
from random import Random
from types import SimpleNamespace
from typing import Any, Final, NamedTuple

from checker.errors import UsageError
from checker.model.description import shorten, show
from checker.model.properties import as_tuple
from raftframe.api.app import AppAPI, SupportsChunkedState, SupportsReadOnlyOperations
from raftframe.checked_app import CheckedApp
from raftframe.values import copy_of, key_of, text_of

CONTRACT: Final = "application_contract"
TRIALS: Final = 300
LONGEST: Final = 16  # commands before a snapshot, and after it
MOST_SHOWN: Final = 300  # characters of a value
CLOCK_SKEW_S: Final = 400 * 86_400 + 3_661  # every unit of a date differs
_CLOCKS: Final = {"time": 1, "monotonic": 1, "perf_counter": 1, "time_ns": 10**9, "monotonic_ns": 10**9}


class ContractTrial(NamedTuple):
    """The commands `before` and `after` a snapshot. The server that restores it has `applied` so many of them."""

    before: tuple[str, ...]
    after: tuple[str, ...]
    applied: int = 0

    def shorter(self) -> Iterator[ContractTrial]:
        """Yield the trials with one command less."""
        before, after, applied = self
        for place in reversed(range(len(after))):
            yield ContractTrial(before, after[:place] + after[place + 1 :], applied)
        for place in reversed(range(len(before))):
            yield ContractTrial(before[:place] + before[place + 1 :], after, applied - (place < applied))
        if applied:
            yield ContractTrial(before, after, applied - 1)


class ContractBreach(NamedTuple):
    """The `rule` that an application breaks in `trial`, and a sentence with both values."""

    rule: int
    reason: str
    trial: ContractTrial


def check_application(app: Any, commands: Iterable[Hashable], *, trials: int = TRIALS, seed: int = 0) -> None:
    """Raise AssertionError if the application *app*, a class or an object, breaks its contract on *commands*.

    Replicas must give the same answers, a snapshot must never change, and restoring it must equal a replay. The
    module's `parse_operation` reads the commands that are texts. An exception of the application is passed on.
    """
    __tracebackhide__ = True  # pytest then shows the test, not this function
    made = app() if isinstance(app, type) else app
    if not isinstance(made, AppAPI):
        raise UsageError(f"app is {show(app)}; write a class with initial_state, problem_with and apply")
    parse = getattr(sys.modules.get(type(made).__module__), "parse_operation", str)
    operations = {text_of(one): parse(one) if isinstance(one, str) else one for one in as_tuple("commands", commands)}
    if not operations or trials < 1:
        raise UsageError("nothing would be checked: give some commands, and at least one trial")
    for text, operation in operations.items():
        if (problem := made.problem_with(operation)) is not None:
            raise UsageError(f"the application rejects the command `{text}`: {problem}")
    if (breach := ContractCheck(made, operations).find_breach(trials, Random(seed))) is not None:
        raise AssertionError(breach.reason)


class _AppInstance:
    """An object of the application with its state. Like a real server, it lets `apply` change that in place."""

    def __init__(self, unused: Any) -> None:
        try:
            self.app = copy.deepcopy(unused)
        except Exception:  # it has a lock, say
            self.app = copy.copy(unused)
        self.state = copy_of(self.app.initial_state())
        self._has_parts = isinstance(unused, SupportsChunkedState)

    def apply(self, operation: Hashable) -> object:
        applied = self.app.apply(self.state, operation)
        self.state = applied.state
        return copy_of(applied.answer)

    def snapshot(self) -> tuple[object, ...]:
        state = copy_of(self.state)
        return tuple(self.app.parts_of(state)) if self._has_parts else (state,)

    def restore(self, snapshot: tuple[object, ...]) -> None:
        parts = copy_of(snapshot)
        self.state = self.app.joined(parts) if self._has_parts else parts[0]


class ContractCheck:
    """The trials of *app* with *operations*, which it has by their texts."""

    def __init__(self, app: AppAPI, operations: Mapping[str, Hashable]) -> None:
        self._app, self._operations = app.app if isinstance(app, CheckedApp) else app, operations
        reader = self._app if isinstance(self._app, SupportsReadOnlyOperations) else None
        self._reads = {text for text, one in operations.items() if reader is not None and reader.only_reads(one)}

    def find_breach(self, trials: int, random: Random, stop: Callable[[], bool] = bool) -> ContractBreach | None:
        """Return the first breach in so many *trials*, shrunk, or None. *stop* ends the trials when it returns True."""
        for _, trial in zip(range(trials), self._trials(trials, random), strict=False):
            if stop():
                break
            if (breach := self._breach(trial)) is not None:
                return self._shrunk(breach)
        return None

    def _trials(self, count: int, random: Random) -> Iterator[ContractTrial]:
        """Yield all pairs of commands if they are few, and then random trials. Each prefers other commands."""
        texts = list(self._operations)
        if len(texts) ** 2 <= count // 3:
            yield from (ContractTrial((one,), (other,)) for one, other in product(texts, repeat=2))
        while True:
            weights = [random.random() ** 2 + 1e-9 for _ in texts]
            before, after = (tuple(random.choices(texts, weights, k=random.randint(1, LONGEST))) for _ in range(2))
            yield ContractTrial(before, after, random.randint(0, len(before)))

    def _shrunk(self, breach: ContractBreach) -> ContractBreach:
        while True:
            attempts = map(self._breach, breach.trial.shorter())
            shorter = next((one for one in attempts if one is not None and one.rule == breach.rule), None)
            if shorter is None:
                return breach
            breach = shorter

    def _answers(self, server: _AppInstance, commands: Iterable[str]) -> list[object]:
        return [server.apply(self._operations[text]) for text in commands]

    def _breach(self, trial: ContractTrial) -> ContractBreach | None:
        before, after, earlier = trial.before, trial.after, trial.before[: trial.applied]
        first = _AppInstance(self._app)
        expected = self._answers(first, before)
        snapshot = first.snapshot()
        taken = copy.deepcopy(snapshot)
        expected += self._answers(first, after)
        log = (*before, *after)
        places = [place for place, text in enumerate(log) if place >= len(before) or text not in self._reads]
        with _skewed_clocks(type(self._app)):
            answers = self._answers(_AppInstance(self._app), (log[place] for place in places))
        for place, answer in zip(places, answers, strict=True):
            if _differ(expected[place], answer):
                values = f"{_shown(expected[place])} at one replica, and {_shown(answer)} at another"
                return ContractBreach(1, f"after {_listed(log[:place])}, `{log[place]}` answers {values}", trial)
        used = _AppInstance(self._app)
        self._answers(used, earlier)
        if not _differ(taken, snapshot):
            used.restore(snapshot)
            answers = self._answers(used, after)
        if _differ(taken, snapshot):
            values = f"was {_shown(taken)}, and is {_shown(snapshot)} after {_listed(after)}"
            return ContractBreach(2, f"the snapshot after {_listed(before)} {values}", trial)
        for place, answer in enumerate(answers, len(before)):
            if _differ(expected[place], answer):
                values = f"{_shown(expected[place])} after a replay, and {_shown(answer)} after a restore"
                where = f" into a server that has applied {_listed(earlier)}" * bool(earlier)
                story = f"snapshot after {_listed(before)}{where}"
                story += f"; then {_listed(log[len(before) : place])}" * (place > len(before))
                return ContractBreach(3, f"`{log[place]}` answers {values} ({story})", trial)
        return None


def _differ(one: object, other: object) -> bool:
    """Check whether a client could tell two values apart. The order of a dict does not count."""
    return key_of(one) != key_of(other) and not (type(one) in (dict, list, tuple) and one == other)


def _shown(value: object) -> str:
    return shorten(repr(value) if isinstance(value, str) else text_of(value), MOST_SHOWN)


def _listed(commands: Sequence[str]) -> str:
    return ", ".join(f"`{text}`" for text in commands) or "no command"


@contextmanager
def _skewed_clocks(kind: type) -> Iterator[None]:
    """Let the module of the class *kind* read clocks that are ahead. All other modules keep the real ones."""
    names = getattr(sys.modules.get(kind.__module__), "__dict__", {})
    real = {name: getattr(time, name) for name in _CLOCKS}
    skewed = {name: partial(_read_ahead, clock, CLOCK_SKEW_S * _CLOCKS[name]) for name, clock in real.items()}
    twins = [(time, SimpleNamespace(**vars(time) | skewed)), *((real[name], skewed[name]) for name in real)]
    changes = {name: (value, twin) for name, value in names.items() for own, twin in twins if value is own}
    names.update({name: twin for name, (_, twin) in changes.items()})
    try:
        yield
    finally:
        names.update({name: value for name, (value, _) in changes.items()})


def _read_ahead(clock: Callable[[], float], lead: int) -> float:
    return clock() + lead
