"""Prepares a history for the compiled search, and runs the specification for it."""

from __future__ import annotations

import time
from array import array
from collections.abc import Callable, Hashable, Sequence
from functools import cached_property
from typing import Any, Final

import numpy as np
from attrs import frozen

from checker.engine.layout import Int64s
from checker.engine.native.compiled import call as prepare
from checker.errors import USER_ERRORS, CheckerError
from checker.linearizability import kernel
from checker.linearizability.calls import ClientCall
from checker.linearizability.models import SequentialModel
from raftframe.values import key_of

MOST_VISITED: Final = 1 << 24  # pairs of completed calls and state, of up to 64 bytes each
MOST_STEPS: Final = 1 << 22  # of the specification; most lead to a state of their own
LOOK_EVERY: Final = 1 << 20  # new pairs between two looks at the clock
MOST_IN_A_ROW: Final = (1, 4, 1 << 62)  # calls with unknown outcomes, in the first search, the next and the last
_SEED: Final = 1993  # any: fingerprints are the same in every process


@frozen
class SearchLimits:
    """A search that reaches one of these stops without a result."""

    visited: int = MOST_VISITED
    steps: int = MOST_STEPS  # new ones
    tries: int = 1 << 62  # of calls; about a hundred million take a second
    end_s: float | None = None  # on the clock time.monotonic()


NO_LIMITS: Final = SearchLimits()


@frozen
class FoundOrder:
    """Numbers of calls, in an order that explains the history."""

    calls: tuple[int, ...]


@frozen
class NoOrder:
    """No order explains the history. None gets past the time `last_return`, when a call returned."""

    last_return: float


class StepTable:
    """The results of a specification's steps, for the searches of several parts of a history."""

    def __init__(self, model: SequentialModel) -> None:
        self.model = model
        self._states: list[Any] = []
        self._state_numbers: dict[Hashable, int] = {}
        self._operations: list[Any] = []
        self._operation_numbers: dict[Hashable, int] = {}
        self._answer_numbers: dict[Hashable, int] = {}
        self._errors: dict[int, BaseException] = {}  # by the number of the operation
        self.count = 0
        self.initial = self._state_number(model.initial)

    @cached_property
    def arrays(self) -> kernel.Steps:
        """The results as arrays. Short histories need none."""
        return kernel.Steps(
            pair=np.zeros(1 << 10, np.int64),
            state=np.zeros(1 << 10, np.int64),
            answer=np.zeros(1 << 10, np.int64),
            state_word=self.words(1 << 8, 2),
            operation_word=self.words(0),
        )

    @cached_property
    def _random(self) -> np.random.Generator:
        return np.random.default_rng(_SEED)

    def words(self, *shape: int) -> Int64s:
        """Return random words."""
        return self._random.integers(-(1 << 63), (1 << 63) - 1, shape, np.int64)

    def add_calls(self, calls: Sequence[ClientCall]) -> tuple[list[int], list[int]]:
        """Return the numbers of the operations of *calls*, and of their answers."""
        operations, answers = [], []
        for call in calls:
            key = key_of(call.operation)
            operation = self._operation_numbers.get(key)
            if operation is None:
                operation = self._operation_numbers[key] = len(self._operations)
                self._operations.append(call.operation)
            operations.append(operation)
            answers.append(kernel.UNKNOWN_ANSWER if call.returned is None else self._answer_number(call.answer))
        missing = len(self._operations) - len(self.arrays.operation_word)
        if missing:
            words = np.concatenate((self.arrays.operation_word, self.words(missing)))
            self.arrays = self.arrays._replace(operation_word=words)
        return operations, answers

    def run(self, state: int, operation: int) -> tuple[int, int]:
        """Run the specification. Return the numbers of the state after the operation and of the answer."""
        self.count += 1
        try:
            after, answer = self.model.apply(self._states[state], self._operations[operation])
        except CheckerError:
            raise
        except USER_ERRORS as error:  # the operation cannot take effect in this state
            self._errors[operation] = error
            return state, kernel.IMPOSSIBLE
        return self._state_number(after), self._answer_number(answer)

    def error_of(self, call: ClientCall) -> BaseException | None:
        """Return what the operation of *call* has raised in some state, or None. The specification may be wrong."""
        return self._errors.get(self._operation_numbers.get(key_of(call.operation), -1))

    def make_room(self) -> bool:
        """Enlarge the arrays if the next step may not fit. Return whether they have changed."""
        arrays = self.arrays
        if len(self._states) >= len(arrays.state_word):
            self.arrays = arrays._replace(
                state_word=np.concatenate((arrays.state_word, self.words(len(self._states), 2)))
            )
        if 2 * self.count >= len(arrays.pair):
            places = 4 * len(arrays.pair)
            pair, state, answer = (np.zeros(places, np.int64) for _ in range(3))
            self.arrays = self.arrays._replace(pair=pair, state=state, answer=answer)
            kernel.copy_steps(arrays, self.arrays)
        return self.arrays is not arrays

    def _state_number(self, state: Any) -> int:
        number = self._state_numbers.setdefault(state, len(self._states))
        if number == len(self._states):
            self._states.append(state)
        return number

    def _answer_number(self, answer: object) -> int:
        return self._answer_numbers.setdefault(key_of(answer), len(self._answer_numbers))


class OrderSearch:
    """A search for an order that explains *calls*, which are in the order of their beginnings."""

    def __init__(self, calls: Sequence[ClientCall], table: StepTable) -> None:
        self._calls, self._table, self._history = calls, table, _history(calls, table)
        self._order = kernel.Order(*(np.zeros(len(calls), np.int64) for _ in range(4)))
        self._registers = array("q", bytes(8 * kernel.REGISTERS))  # read faster from Python than a numpy array
        self._visited: Int64s = np.zeros((1 << 10, 2), np.int64)
        self._begin(MOST_IN_A_ROW[0])

    def _begin(self, most_in_a_row: int) -> None:
        """Begin again, with up to so many calls in a row whose outcomes are unknown."""
        registers = self._registers
        for register in range(kernel.REGISTERS):
            if register != kernel.TRIES:
                registers[register] = 0
        registers[kernel.EVENT] = 1
        registers[kernel.STATE] = self._table.initial
        registers[kernel.OPEN] = sum(call.returned is not None for call in self._calls)
        registers[kernel.MOST_IN_A_ROW] = most_in_a_row
        registers[kernel.PAUSE_AT] = len(self._visited) // 2
        self._visited[:] = 0

    def run(self, limits: SearchLimits = NO_LIMITS) -> FoundOrder | NoOrder | None:
        """Continue the search. Return None if it reaches a limit; it can then go on with others."""
        registers, table = self._registers, self._table
        search, arrays, last_step = self._prepared(), table.arrays, table.count + limits.steps
        last_try = registers[kernel.TRIES] + limits.tries
        registers[kernel.MOST_TRIES] = min(last_try, registers[kernel.TRIES] + LOOK_EVERY)
        while True:
            search()
            status = registers[kernel.STATUS]
            if status == kernel.NEEDS_STEP:
                registers[kernel.STEP_AFTER], registers[kernel.STEP_ANSWER] = table.run(
                    registers[kernel.STEP_STATE], registers[kernel.STEP_OPERATION]
                )
                if not table.make_room() and table.count < last_step and limits.end_s is None:
                    continue  # the fast way, since this happens most
            elif status == kernel.EXPLAINED:
                return FoundOrder(tuple(self._order.call[: registers[kernel.DEPTH]].tolist()))
            elif status == kernel.CONTRADICTION and registers[kernel.WAS_CUT]:
                self._begin(MOST_IN_A_ROW[MOST_IN_A_ROW.index(registers[kernel.MOST_IN_A_ROW]) + 1])
            elif status == kernel.CONTRADICTION:
                last = self._calls[-1 - self._history.call_of[registers[kernel.LAST_RETURN]]]
                assert last.returned is not None
                return NoOrder(last.returned)
            elif registers[kernel.VISITED] < limits.visited:
                self._make_room()
                search = self._prepared()
                registers[kernel.MOST_TRIES] = min(last_try, registers[kernel.TRIES] + LOOK_EVERY)
            if arrays is not table.arrays:
                search, arrays = self._prepared(), table.arrays
            if (
                table.count >= last_step
                or registers[kernel.VISITED] >= limits.visited
                or registers[kernel.TRIES] >= last_try
                or (limits.end_s is not None and time.monotonic() >= limits.end_s)
            ):
                return None

    def _prepared(self) -> Callable[[], None]:
        registers = np.frombuffer(self._registers, np.int64)
        return prepare(kernel.search, self._history, self._order, self._table.arrays, self._visited, registers)

    def _make_room(self) -> None:
        """Enlarge the visited set if it is half full."""
        count = self._registers[kernel.VISITED]
        if 2 * count >= len(self._visited):
            larger = np.zeros((4 * len(self._visited), 2), np.int64)
            kernel.copy_visited(self._visited, larger)
            self._visited = larger
        self._registers[kernel.PAUSE_AT] = min(len(self._visited) // 2, count + LOOK_EVERY)


def _history(calls: Sequence[ClientCall], table: StepTable) -> kernel.CallArrays:
    """Return *calls* as arrays. Of events at the same time, calls come first: they overlap what returns then."""
    count, model = len(calls), table.model
    operations, answers = (np.array(numbers, np.int64) for numbers in table.add_calls(calls))
    returning = np.flatnonzero(answers != kernel.UNKNOWN_ANSWER)
    moments = [call.called for call in calls] + [call.returned for call in calls if call.returned is not None]
    order = np.argsort(np.array(moments, object), kind="stable")  # as floats, times in nanoseconds would lose digits
    places = np.empty(len(order), np.int64)
    places[order] = np.arange(1, len(order) + 1)
    returned_at = np.zeros(count, np.int64)
    returned_at[returning] = places[count:]
    return kernel.CallArrays(
        call_of=np.concatenate(([0], np.concatenate((np.arange(count), -1 - returning))[order], [-1])),
        following=np.arange(1, len(order) + 3),
        previous=np.arange(-1, len(order) + 1),
        called_at=places[:count].copy(),
        returned_at=returned_at,
        operation=operations,
        answer=answers,
        overwrites=np.array([model.overwrites(call.operation) for call in calls], np.int64),
        twin=_twins(operations, answers, returned_at),
        only_reads=np.array([call.returned is not None and model.only_reads(call) for call in calls], np.int64),
        word=table.words(count, 2),
        is_done=np.zeros(count, np.int64),
    )


def _twins(operations: Int64s, answers: Int64s, returned_at: Int64s) -> Int64s:
    """Return for each call the last equal one before it, if that also returned earlier, or -1."""
    order = np.lexsort((answers, operations))  # equal calls become neighbours, and keep their order
    before, after = order[:-1], order[1:]
    is_twin = (operations[before] == operations[after]) & (answers[before] == answers[after])
    is_twin &= returned_at[before] <= returned_at[after]  # both are 0 if the outcomes are unknown
    twins = np.full(len(order), -1, np.int64)
    twins[after[is_twin]] = before[is_twin]
    return twins
