"""Checks the whole contract of an application directly, without a cluster.

Each trial applies the same commands to several objects of the application, as the servers of a cluster would:

1. Two replicas give the same answers, and reach the same state. The second one has other clocks, and skips the reads
   before the snapshot.
2. The commands after a snapshot do not change it, neither at its own server nor at one that has restored it.
3. A server that has applied other commands, and then restores the snapshot, gives the same answers as one that has
   replayed the log, and has the same state.

The order of a set, `hash` and global variables differ only between processes. Replicas in new processes, each with its
own hash seed, therefore repeat the first trials.
"""

from __future__ import annotations

import copy
import os
import pickle
import pickletools
import sys
import warnings
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from itertools import islice, product
from numbers import Number
from random import Random
from typing import Any, Final, NamedTuple

from checker.errors import USER_ERRORS, UsageError
from checker.model.describing.description import common_length, shorten, show
from checker.model.determinism.second_process import SEEDS, SWITCH, TIMEOUT_S, CannotCompare, SecondProcess, pack
from checker.model.properties import as_tuple
from checker.model.step_runner import describe_error
from checker.model.system import Local, Step
from raftframe.api.app import AppAPI, SupportsChunkedState, SupportsReadOnlyOperations
from raftframe.checked_app import own_app
from raftframe.values import copy_of, fields_shown, key_of, text_of

RESTORED_STATE: Final = "restored state"
TRIALS: Final = 300
LONGEST: Final = 16  # commands before a snapshot, and after it
MOST_SHOWN: Final = 300  # characters of a value
CLOCK_SKEW_S: Final = 400 * 86_400 + 3_661  # every unit of a date differs
MOST_SKEWS: Final = 24  # multiples of it, which reach every hour of the day and every day of the week
PROCESS_TRIALS: Final = 60
PROCESSES: Final = 3  # a state with a set gets all of `SEEDS`: two elements have the same order under every second seed


class ContractTrial(NamedTuple):
    """The commands `before` and `after` a snapshot. The server that restores it has `applied` so many of them."""

    before: tuple[str, ...]
    after: tuple[str, ...]
    applied: int = 0
    skew_s: int = CLOCK_SKEW_S

    def shorter(self) -> Iterator[ContractTrial]:
        """Yield the trials with one command less."""
        before, after, applied, skew_s = self
        for place in reversed(range(len(after))):
            yield ContractTrial(before, after[:place] + after[place + 1 :], applied, skew_s)
        for place in reversed(range(len(before))):
            yield ContractTrial(before[:place] + before[place + 1 :], after, applied - (place < applied), skew_s)
        if applied:
            yield ContractTrial(before, after, applied - 1, skew_s)


class ContractBreach(NamedTuple):
    """The `rule` that an application breaks in `trial`, and a sentence with both values."""

    rule: str
    reason: str
    trial: ContractTrial
    error: BaseException | None = None  # of taking or restoring a snapshot


def check_application(app: Any, commands: Iterable[Hashable], *, trials: int = TRIALS, seed: int = 0) -> None:
    """Raise AssertionError if the application *app*, a class or an object, breaks its contract on *commands*.

    Replicas must agree in answers and state, a snapshot must never change, and restoring it must equal a replay.
    The module's `parse_operation` reads the commands that are strings. An exception of the application is passed on.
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
    check = ContractCheck(app, operations)
    if breach := check.find_breach(trials, Random(seed)) or check.compare_processes(Random(seed)):
        raise breach.error or AssertionError(breach.reason)


class _AppInstance:
    """An object of the application with its state. Like a real server, it lets `apply` change that in place."""

    def __init__(self, unused: Any) -> None:
        try:
            self.app = copy.deepcopy(unused)
        except Exception:  # it has a lock, say
            self.app = copy.copy(unused)
        if isinstance(unused, type):
            self.app = unused()
        self.state = copy_of(self.app.initial_state())

    def apply(self, operation: Hashable) -> object:
        applied = self.app.apply(self.state, operation)
        self.state = applied.state
        return copy_of(applied.answer)

    def snapshot(self) -> tuple[object, ...]:
        state = copy_of(self.state)
        return tuple(self.app.parts_of(state)) if isinstance(self.app, SupportsChunkedState) else (state,)

    def restore(self, snapshot: tuple[object, ...]) -> None:
        parts = copy_of(snapshot)
        self.state = self.app.joined(parts) if isinstance(self.app, SupportsChunkedState) else parts[0]


class _Outcome(NamedTuple):
    """The answers of a replica by their place in the log, and its last state."""

    answers: Mapping[int, object]
    state: object


class ContractCheck:
    """The trials of *app*, a class or an object, with *operations*, which it has by their texts."""

    def __init__(self, app: Any, operations: Mapping[str, Hashable]) -> None:
        self._app, self._operations = own_app(app), operations
        made = app() if isinstance(app, type) else self._app
        reader = made if isinstance(made, SupportsReadOnlyOperations) else None
        self._reads = {text for text, one in operations.items() if reader is not None and reader.only_reads(one)}

    def find_breach(self, trials: int, random: Random, stop: Callable[[], bool] = bool) -> ContractBreach | None:
        """Return the first breach in so many *trials*, shrunk, or None. *stop* ends the trials when it returns True."""
        from checker.raft.builtin.application_clocks import (
            SkewedClocks,  # slow to import, and `import checker` needs none
        )

        clocks = SkewedClocks()
        if clocks.problem:
            warnings.warn(f"the application's use of clocks was not checked: {clocks.problem}", stacklevel=3)
        attempt, unseen = partial(self._breach, clocks.ahead), None
        for number, trial in enumerate(islice(self._trials(trials, random), trials)):
            if stop():
                break
            breach = attempt(trial._replace(skew_s=CLOCK_SKEW_S * (1 + number % MOST_SKEWS)))
            if breach is not None and breach.rule != RESTORED_STATE:
                return _shrunk(breach, attempt)
            unseen = unseen or breach  # a later trial may show a wrong answer, which says more
        return unseen and _shrunk(unseen, attempt)

    def compare_processes(self, random: Random) -> ContractBreach | None:
        """Return a shrunk difference between replicas in new processes, or None. Warn if they cannot run.

        This process is none of them: its hash seed is random, and a test may have patched its code.
        """
        if os.environ.get(SWITCH) == "off":
            return None
        trials = list(islice(self._trials(0, random), PROCESS_TRIALS))
        try:
            with ExitStack() as stack:
                first, *others = (_start_process(stack, seed) for seed in SEEDS[:PROCESSES])
                expected = self._outcomes_in(first, trials)
                if _has_set(expected):
                    others += [_start_process(stack, seed) for seed in SEEDS[PROCESSES:]]
                for other in others:
                    for breach in filter(None, map(_disagreement, trials, expected, self._outcomes_in(other, trials))):
                        shrunk = _shrunk(breach, partial(self._breach_between, first, other))
                        hint = " in a new process; look for set order, `hash` or a global variable"
                        return shrunk._replace(reason=shrunk.reason + hint)
        except (CannotCompare, OSError) as why:
            warnings.warn(f"the application's use of set order was not checked: {why}", stacklevel=3)
        return None

    def _breach_between(self, one: SecondProcess, other: SecondProcess, trial: ContractTrial) -> ContractBreach | None:
        return _disagreement(trial, *self._outcomes_in(one, [trial]), *self._outcomes_in(other, [trial]))

    def _outcomes_in(self, process: SecondProcess, trials: Sequence[ContractTrial]) -> list[_Outcome]:
        """Let *process* call `step`. It returns the result, which differs from the expected None."""
        system: Any = self
        process.prepare(system)
        (result,) = process.compare([pack(system, [("replica", tuple(trials), Local("replay"), None)])], TIMEOUT_S)
        ((_, (*_, there)),) = pickle.loads(result.packed)
        if isinstance(there, str):
            raise CannotCompare(f"in another process, {there}")
        outcomes: list[_Outcome] = pickle.loads(there.state)
        return outcomes

    def step(self, _actor: object, trials: Sequence[ContractTrial], _event: object) -> Step:
        """Return the pickled outcomes of *trials* as a step, which is the unit of work of a `SecondProcess`."""
        return Step(pickle.dumps([self._replay(trial) for trial in trials]))

    def _trials(self, count: int, random: Random) -> Iterator[ContractTrial]:
        """Yield all pairs of commands if they are few, and then random trials. Each prefers other commands."""
        texts = list(self._operations)
        if len(texts) ** 2 <= count // 3:
            yield from (ContractTrial((one,), (other,)) for one, other in product(texts, repeat=2))
        while True:
            weights = [random.random() ** 2 + 1e-9 for _ in texts]
            before, after = (tuple(random.choices(texts, weights, k=random.randint(1, LONGEST))) for _ in range(2))
            yield ContractTrial(before, after, random.randint(0, len(before)))

    def _replay(self, trial: ContractTrial) -> _Outcome:
        """Apply the commands to a new replica, apart from the reads before the snapshot."""
        replica, log = _AppInstance(self._app), enumerate((*trial.before, *trial.after))
        kept = [(place, text) for place, text in log if place >= len(trial.before) or text not in self._reads]
        return _Outcome({place: replica.apply(self._operations[text]) for place, text in kept}, replica.state)

    def _answers(self, server: _AppInstance, commands: Iterable[str]) -> list[object]:
        return [server.apply(self._operations[text]) for text in commands]

    def _breach(
        self, clocks_ahead: Callable[[int], AbstractContextManager[None]], trial: ContractTrial
    ) -> ContractBreach | None:
        before, after = trial.before, trial.after
        first = _AppInstance(self._app)
        expected = self._answers(first, before)
        try:
            snapshot = first.snapshot()
        except USER_ERRORS as error:
            reason = f"the snapshot after {_listed(before)} raises {describe_error(error)}"
            return ContractBreach("taking", reason, trial, error)
        taken = copy.deepcopy(snapshot)
        expected += self._answers(first, after)
        replayed = _Outcome(dict(enumerate(expected)), first.state)
        with clocks_ahead(trial.skew_s):
            second = self._replay(trial)
        if breach := _disagreement(trial, replayed, second):
            return breach
        try:
            return self._breach_of_snapshot(trial, replayed, snapshot, taken)
        except USER_ERRORS as error:  # The same commands have not raised without a restore.
            reason = f"a server that restores the snapshot after {_listed(before)} raises {describe_error(error)}"
            return ContractBreach("restoring", reason, trial, error)

    def _breach_of_snapshot(
        self, trial: ContractTrial, replayed: _Outcome, snapshot: tuple[object, ...], taken: object
    ) -> ContractBreach | None:
        """Restore *snapshot*, of which *taken* is a copy from the start, and apply the later commands."""
        before, after, earlier = trial.before, trial.after, trial.before[: trial.applied]
        used, log = _AppInstance(self._app), (*before, *after)
        self._answers(used, earlier)
        if not _differ(taken, snapshot):
            used.restore(snapshot)
            answers = self._answers(used, after)
        if _differ(taken, snapshot):
            values = "was {}, and is {} after {}".format(*_shown(taken, snapshot), _listed(after))
            return ContractBreach("snapshot", f"the snapshot after {_listed(before)} {values}", trial)

        def difference(one: object, other: object, end: int) -> str:
            where = f" into a server that has applied {_listed(earlier)}" if earlier else ""
            then = f"; then {_listed(log[len(before) : end])}" if end > len(before) else ""
            values = "{} after a replay, and {} after a restore".format(*_shown(one, other))
            return f"{values} (snapshot after {_listed(before)}{where}{then})"

        for place, answer in enumerate(answers, len(before)):
            if _differ(expected := replayed.answers[place], answer):
                return ContractBreach("restore", f"`{log[place]}` answers {difference(expected, answer, place)}", trial)
        if _differ(replayed.state, used.state):
            reason = f"the state is {difference(replayed.state, used.state, len(log))}"
            return ContractBreach(RESTORED_STATE, reason, trial)
        return None


def _shrunk(breach: ContractBreach, attempt: Callable[[ContractTrial], ContractBreach | None]) -> ContractBreach:
    while True:
        attempts = map(attempt, breach.trial.shorter())
        shorter = next((one for one in attempts if one is not None and one.rule == breach.rule), None)
        if shorter is None:
            return breach
        breach = shorter


def _disagreement(trial: ContractTrial, one: _Outcome, other: _Outcome) -> ContractBreach | None:
    """Return the first difference between two replicas. The *other* one may lack answers."""
    log, both = (*trial.before, *trial.after), "{} at one replica, and {} at another"
    for place, answer in other.answers.items():
        if _differ(one.answers[place], answer):
            values = both.format(*_shown(one.answers[place], answer))
            return ContractBreach("answers", f"after {_listed(log[:place])}, `{log[place]}` answers {values}", trial)
    if _differ(one.state, other.state):
        values = both.format(*_shown(one.state, other.state))
        return ContractBreach("state", f"after {_listed(log)}, the state is {values}", trial)
    return None


def _start_process(stack: ExitStack, seed: str) -> SecondProcess:
    process = SecondProcess(seed)
    stack.callback(process.end)
    return process


def _has_set(value: object) -> bool:
    return any(code.name in ("EMPTY_SET", "FROZENSET") for code, _, _ in pickletools.genops(pickle.dumps(value)))


def _differ(one: object, other: object) -> bool:
    """Check whether a client could tell two values apart. The order of a dict does not count."""
    return (key_of(one) != key_of(other) and (one == other) is not True) or _numbers_differ(one, other, ())


def _numbers_differ(one: Any, other: Any, around: tuple[object, ...]) -> bool:
    """Check whether equal values have numbers that only Python takes for the same, such as 1, 1.0 and True."""
    if one is other or isinstance(one, str | bytes) or any(outer is one for outer in around):
        return False
    if isinstance(one, Number):
        return isinstance(other, Number) and one == other and repr(one) != repr(other)
    mine, theirs = _parts_of(one), _parts_of(other)
    return any(_numbers_differ(mine[key], theirs[key], (*around, one)) for key in mine if key in theirs)


def _parts_of(value: Any) -> Mapping[Any, object]:
    """Return the parts of *value*, by keys under which an equal value has their counterparts."""
    if isinstance(value, Mapping):
        return {key: (key, part) for key, part in value.items()}
    if isinstance(value, Set):
        return {part: part for part in value}
    try:
        return dict(enumerate(value) if isinstance(value, list | tuple | deque) else fields_shown(value))
    except AttributeError, TypeError:  # it is a class, or one of its fields is unset
        return {}


def _shown(*values: object) -> list[str]:
    """Return the texts of *values*. Long ones begin shortly before their first difference."""
    texts = [repr(value) if isinstance(value, str) else text_of(value) for value in values]
    start = common_length(texts) - MOST_SHOWN // 4
    if start > 0 and max(map(len, texts)) > MOST_SHOWN:
        texts = [f"...{text[start:]}" for text in texts]
    return [shorten(text, MOST_SHOWN) for text in texts]


def _listed(commands: Sequence[str]) -> str:
    return ", ".join(f"`{text}`" for text in commands) or "no command"
