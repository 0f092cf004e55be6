"""The sequential specifications that are built in: what each call does and returns if no other call overlaps it.

An operation is a tuple of a name and its arguments, such as `("put", "x", 1)`.
"""

from __future__ import annotations

import inspect
import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from functools import lru_cache
from itertools import chain
from operator import itemgetter
from typing import Any, Final, TypeAlias

from attrs import evolve, frozen

from checker.errors import USER_ERRORS, CheckerError, UsageError, did_you_mean
from checker.history import as_specification
from checker.linearizability.calls import ClientCall
from checker.linearizability.edn import EdnValue
from checker.model.step_runner import describe_error
from raftframe.values import is_value, key_of, text_of

Apply: TypeAlias = Callable[[Any, Any], tuple[Any, Any]]
"""apply(state, operation) -> (state after, answer). It changes no state. The answer is `Impossible` if the operation
cannot take effect there.
"""


MOST_COMPARED: Final = 1_000  # calls, to test whether keys are independent
MOST_REMEMBERED: Final = 1 << 14  # steps of a user's class
_REFUSAL: Final = "refused: the balance is only "
_ANY_NUMBER: Final = (0, 1 << 30)  # of arguments
_SCALARS: Final = frozenset({type(None), bool, int, float, str})


class Impossible:
    """The answer of an operation that cannot take effect in this state. No client gets it."""


def _not_known(_given: object) -> bool:
    return False


@frozen
class SequentialModel:
    """The sequential specification for one history. States can be hashed."""

    initial: Hashable
    apply: Apply
    key_of: Callable[[Any], Hashable] | None = None
    """The part of the state that an operation uses. Operations with different keys never affect each other. None if
    there is only one part.
    """
    only_reads: Callable[[ClientCall], bool] = _not_known
    """Whether the call, with the answer that it got, changes no state at all."""
    overwrites: Callable[[Any], bool] = _not_known
    """Whether the operation leads from all states to the same one, with the same answer."""
    fixes_state: Callable[[ClientCall], bool] = _not_known
    """Whether the call leads to the same state from all states in which it has its answer."""
    refit: Callable[[Sequence[ClientCall]], SequentialModel] | None = None
    """Return a specification that fits exactly these calls, and needs a shorter search."""
    may_have_keys: bool = False
    """Operations may be independent if their first arguments differ. `guessed_keys.py` tries it."""


# --- register ---------------------------------------------------------------------------------------------------------


def register(_calls: Sequence[ClientCall]) -> SequentialModel:
    """A value: `read`, `write VALUE`, and `cas OLD NEW`, which returns whether the value was OLD."""
    return SequentialModel(
        None, _use_register, only_reads=_only_reads_register, overwrites=_is_write, fixes_state=_fixes_register
    )


def _problem_in_register(call: Any) -> str | None:
    if call.operation[0] == "cas" and call.returned is not None and call.answer not in (True, False):
        return f"{call.client}'s cas returned {call.answer!r:.40}, but cas returns true or false in this model"
    return None


def _use_register(value: object, operation: tuple[Any, ...]) -> tuple[object, object]:
    name = operation[0]
    if name == "read":
        return value, value
    if name == "write":
        return operation[1], None
    return (operation[2], True) if value == operation[1] else (value, False)


def _is_write(operation: tuple[Any, ...]) -> bool:
    return operation[0] in ("write", "put")


def _fixes_register(call: Any) -> bool:
    return call.operation[0] != "cas" or call.answer is True


def _only_reads_register(call: Any) -> bool:
    name: str = call.operation[0]
    return name == "read" or (name == "cas" and call.answer is False)


# --- key-value map ----------------------------------------------------------------------------------------------------


def key_value_map(calls: Sequence[ClientCall]) -> SequentialModel:
    """`get KEY`, `put KEY VALUE` and `append KEY TEXT`. A key without a value reads as an empty text, or as null.

    Concurrent appends lead to as many texts as they have orders. All texts that no client has read the beginning of are
    one state here, since only the next `put` can lead out of it.
    """
    read = {call.answer for call in calls if isinstance(call.answer, str) and _only_gets(call)}
    return SequentialModel((0, 0), ReadTexts(sorted(read | {""})).apply, _key_of_map, _only_gets, _is_write)


def _problem_in_map(call: Any) -> str | None:
    if call.operation[0] == "append" and not isinstance(call.operation[2], str):
        return f"append takes a string in this model, and {call.client} appends {call.operation[2]!r:.40}"
    return None


def _key_of_map(operation: tuple[Any, ...]) -> Hashable:
    key = operation[1]
    return key if type(key) is str else key_of(key)


def _only_gets(call: Any) -> bool:
    name: str = call.operation[0]
    return name == "get"


class ReadTexts:
    """The values of a key, seen by clients that have read only *texts*, which are sorted and begin with the empty one.

    A state is `(number, length)` for the beginning of a text, `UNREAD` for other texts, and `(-2, value)` for a value
    that is no text.
    """

    UNREAD: Final = (-1, 0)

    def __init__(self, texts: Sequence[str]) -> None:
        self._texts = texts

    def apply(self, state: tuple[int, Any], operation: tuple[Any, ...]) -> tuple[tuple[int, object], object]:
        """Run one operation on the value of its key."""
        number, length = state
        if operation[0] == "get":
            if number >= 0:
                return state, self._texts[number][:length]
            return state, Impossible if number == -1 else length
        if operation[0] == "put":
            return self._state_of(operation[2]), None
        if number == -1:
            return state, None
        if number == -2:
            return state, Impossible
        text, more = self._texts[number], operation[2]
        if type(more) is str and text.startswith(more, length):  # it is still the first text that begins so
            return (number, length + len(more)), None
        return self._state_of(text[:length] + more), None

    def _state_of(self, value: object) -> tuple[int, object]:
        if not isinstance(value, str):
            return (0, 0) if value is None else (-2, value)
        place = bisect_left(self._texts, value)
        if place < len(self._texts) and self._texts[place].startswith(value):
            return place, len(value)
        return self.UNREAD


# --- queue, lock, bank ------------------------------------------------------------------------------------------------


def queue(calls: Sequence[ClientCall]) -> SequentialModel:
    """First in, first out: `enqueue VALUE`, and `dequeue`, which returns null if the queue is empty."""
    if any(call.operation == ("enqueue", None) for call in calls):
        raise UsageError("the history enqueues null, which `dequeue` returns for an empty queue: use another value")
    return SequentialModel((), _use_queue, only_reads=_only_finds_nothing, refit=_queue_with_known_end)


def _queue_with_known_end(calls: Sequence[ClientCall]) -> SequentialModel:
    """Return the same specification for exactly these *calls*, without states that no order can lead out of.

    Only much later does an answer show in which order two concurrent calls have put their values into the queue. So a
    search would try all orders of all of them. But a value cannot be before another one if its `dequeue` was called
    after that of the other one had returned.
    """
    puts = Counter(as_tuple(call.operation)[1] for call in calls if _name_of(call) == "enqueue")
    enqueued = puts.copy()
    taken = [call for call in calls if _name_of(call) == "dequeue"]
    first_unknown = min((call.called for call in taken if call.returned is None), default=math.inf)
    times = dict.fromkeys(enqueued, (first_unknown, math.inf))
    for call in taken:
        if call.returned is not None and call.answer is not None:
            if enqueued[call.answer] == 0:  # it came out more often than it went in
                return SequentialModel((), _refuse_all, refit=_queue_with_known_end)
            enqueued[call.answer] -= 1
            times[call.answer] = call.called, call.returned
    times |= {value: (-math.inf, math.inf) for value, count in puts.items() if count > 1}

    def apply(values: tuple[object, ...], operation: tuple[Any, ...]) -> tuple[tuple[object, ...], object]:
        if operation[0] == "enqueue":
            end = times[operation[1]][1]
            if any(times[value][0] > end for value in values):
                return values, Impossible
        return _use_queue(values, operation)

    return SequentialModel((), apply, only_reads=_only_finds_nothing, refit=_queue_with_known_end)


def _refuse_all(values: object, _operation: object) -> tuple[object, object]:
    return values, Impossible


def _use_queue(values: tuple[object, ...], operation: tuple[Any, ...]) -> tuple[tuple[object, ...], object]:
    if operation[0] == "enqueue":
        return (*values, operation[1]), None
    return (values[1:], values[0]) if values else (values, None)


def _only_finds_nothing(call: ClientCall) -> bool:
    return _name_of(call) == "dequeue" and call.returned is not None and call.answer is None


def lock(_calls: Sequence[ClientCall]) -> SequentialModel:
    """`acquire` returns when the client has the lock. Only the client that has it can `release` it."""
    return SequentialModel(None, _use_lock)


def _use_lock(owner: str | None, operation: tuple[Any, ...]) -> tuple[str | None, object]:
    name, client = operation
    if owner != (None if name == "acquire" else client):
        return owner, Impossible
    return (client if name == "acquire" else None), None


def mutex(_calls: Sequence[ClientCall]) -> SequentialModel:
    """A lock that any client can `release`."""
    return SequentialModel(False, _use_mutex)


def _use_mutex(is_held: bool, operation: tuple[Any, ...]) -> tuple[bool, object]:
    return (not is_held, None) if is_held == (operation[0] == "release") else (is_held, Impossible)


def bank(_calls: Sequence[ClientCall]) -> SequentialModel:
    """An account: `query`, `credit AMOUNT` and `debit AMOUNT` return the new balance. A debit of more than the balance
    returns `refused: the balance is only 5` and changes nothing.
    """
    return SequentialModel(0, _use_account, only_reads=_only_reads_account)


def _problem_in_account(call: Any) -> str | None:
    name, *amounts = call.operation
    if any(type(amount) not in (int, float) for amount in amounts):
        return f"{name} takes a number in this model, and {call.client} gives {amounts[0]!r:.40}"
    is_refusal = name == "debit" and isinstance(call.answer, str) and call.answer.startswith(_REFUSAL)
    if call.returned is not None and type(call.answer) not in (int, float) and not is_refusal:
        refusal = f", or '{_REFUSAL}N'" if name == "debit" else ""
        return f"{call.client}'s {name} returned {call.answer!r:.40}, but it returns the balance in this model{refusal}"
    return None


def _use_account(balance: int, operation: tuple[Any, ...]) -> tuple[int, object]:
    name, *amounts = operation
    if name == "debit" and amounts[0] > balance:
        return balance, f"{_REFUSAL}{balance}"
    after = balance + (sum(amounts) if name == "credit" else -sum(amounts))
    return after, after


def _only_reads_account(call: ClientCall) -> bool:
    name = _name_of(call)
    return name == "query" or (name == "debit" and isinstance(call.answer, str))


# --- choosing one -----------------------------------------------------------------------------------------------------

Prepare: TypeAlias = Callable[[Sequence[ClientCall]], tuple[list[ClientCall], SequentialModel]]
"""Return the calls of a history as the specification wants them, and the specification. Raise UsageError if it does not
know one of them.
"""


@frozen
class BuiltInModel:
    """A built-in specification, with the number of arguments of each operation. It is a `Prepare`."""

    name: str
    make: Callable[[Sequence[ClientCall]], SequentialModel]
    operations: Mapping[str, int]
    names_client: bool = False  # the client is one more argument of each operation
    null: object = None  # what the answer null means, if the operation returns anything else
    without_answer: frozenset[str] = frozenset()  # operations that only return null
    has_keys: bool = False  # the first argument of each operation is a key
    problem_with_types: Callable[[ClientCall], str | None] | None = None
    initial: Hashable = None  # replaces the first state, unless it is None

    def __call__(self, calls: Sequence[ClientCall]) -> tuple[list[ClientCall], SequentialModel]:
        """Check *calls*, and return them with their specification."""
        if not self._knows_all(calls):
            prepared = [self._prepared(call) for call in calls]
        elif self.null is None:
            prepared = [*calls]
        else:
            silent = self.without_answer
            known: Sequence[Any] = calls  # their operations are tuples
            prepared = [
                call if (call.answer is None) == (call.operation[0] in silent) else self._prepared(call)
                for call in known
            ]
        model = self.make(prepared)
        return prepared, model if self.initial is None else evolve(model, initial=self.initial)

    def count_arguments(self, name: str) -> tuple[int, int]:
        """Return the least and the most arguments of an operation."""
        return (self.operations[name],) * 2 if name in self.operations else _ANY_NUMBER

    def problem_with(self, call: ClientCall) -> str | None:
        """Return why this model has no verdict on *call*, whatever the other calls are, or None."""
        name, *arguments = as_tuple(call.operation)
        if len(arguments) != self.operations.get(str(name)):
            return self._describe_mismatch(str(name), arguments)
        if name in self.without_answer and call.returned is not None and call.answer not in (None, self.null):
            return (
                f"{call.client}'s {name} returned {call.answer!r:.40}, but {name} returns null in this model: "
                "write null if the call took effect, and no_effect if it did not"
            )
        return self.problem_with_types(call) if self.problem_with_types else None

    def _knows_all(self, calls: Sequence[ClientCall]) -> bool:
        """Return whether `_prepared` would change no operation. Many calls share theirs, so this takes less time."""
        try:
            operations: Iterable[Any] = [] if self.names_client else {call.operation for call in calls}
        except TypeError:  # it has a list, say
            return False
        for operation in operations:
            if type(operation) is not tuple or self.operations.get(operation[0]) != len(operation) - 1:
                return False
        return not self.names_client and _SCALARS.issuperset(map(type, chain.from_iterable(operations)))

    def _prepared(self, call: ClientCall) -> ClientCall:
        operation = as_tuple(call.operation)
        if not _SCALARS.issuperset(map(type, operation)):
            operation = tuple([as_plain(part) for part in operation])
        name, *arguments = operation
        if len(arguments) != self.operations.get(str(name)):
            raise UsageError(self._describe_mismatch(str(name), arguments))
        if self.names_client:
            operation = (*operation, call.client)
        answer = call.answer
        if call.returned is not None and answer in (None, self.null):
            answer = None if name in self.without_answer else self.null
        if operation == call.operation and answer is call.answer:
            return call
        return ClientCall(call.client, operation, call.called, call.returned, answer, call.server, call.object)

    def _describe_mismatch(self, name: str, arguments: list[object]) -> str:
        if name not in self.operations:
            return f"the model has no operation {name!r:.40}; {did_you_mean(name, self.operations)}"
        return f"{name} takes {self.operations[name]} arguments, and the history has {arguments!r:.80}"


def as_tuple(operation: Any) -> tuple[Any, ...]:
    """Return an operation as its name and arguments."""
    return operation if isinstance(operation, tuple) else (operation,)


def _name_of(call: ClientCall) -> str:
    operation: Any = call.operation
    name: str = operation[0] if type(operation) is tuple else operation
    return name


@frozen
class ClassModel:
    """The specification that a user's class or application is. It is a `Prepare`."""

    named: Any  # Any: the class or application
    model: SequentialModel

    @property
    def name(self) -> str:
        """The name of the class."""
        return _class_name(self.named)

    def __call__(self, calls: Sequence[ClientCall]) -> tuple[list[ClientCall], SequentialModel]:
        """Return *calls* with their specification."""
        calls = self._with_sets(calls)
        if not getattr(self.named, "independent_keys", False):
            return calls, self.model
        _compare_without_others(calls[:MOST_COMPARED], self.model)
        return calls, evolve(self.model, key_of=_first_argument, may_have_keys=False)

    def count_arguments(self, name: str) -> tuple[int, int]:
        """Return the least and the most arguments of an operation."""
        method = inspect.getattr_static(self.named, name, None)
        return _count_parameters(method) if inspect.isfunction(method) else _ANY_NUMBER

    def accepting_echoes(self, names: Set[str], calls: Sequence[ClientCall]) -> ClassModel:
        """Return a model in which the methods with these *names* may return None for the answer that they got.

        Jepsen repeats the argument of a write in its `:ok`. A class may return it too, or nothing.
        """
        echoes = {key_of(call.operation): call.answer for call in calls if _name_of(call) in names and call.returned}
        plain = self.model.apply

        def apply(state: Any, operation: Any) -> tuple[object, object]:
            after, answer = plain(state, operation)
            return after, echoes.get(key_of(operation)) if answer is None else answer

        return evolve(self, model=evolve(self.model, apply=apply))

    def _with_sets(self, calls: Sequence[ClientCall]) -> list[ClientCall]:
        """Return *calls* with sets instead of arrays as the answers of methods that return sets. JSON has none."""
        examples = {str(_name_of(call)): call.operation for call in calls if type(call.answer) is tuple}
        names = set[str]()
        for name, operation in examples.items():
            with suppress(Exception):  # the search meets it again, and reports it
                if isinstance(self.model.apply(self.model.initial, operation)[1], _SetText):
                    names.add(name)
        return [
            evolve(call, answer=as_plain(set(call.answer)))
            if type(call.answer) is tuple and str(_name_of(call)) in names
            else call
            for call in calls
        ]


@lru_cache(maxsize=1024)
def _count_parameters(method: Callable[..., object]) -> tuple[int, int]:
    parameters = [*inspect.signature(method).parameters.values()][1:]
    positional = [one for one in parameters if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)]
    has_rest = any(one.kind is one.VAR_POSITIONAL for one in parameters)
    return sum(one.default is one.empty for one in positional), _ANY_NUMBER[1] if has_rest else len(positional)


def _class_name(named: object) -> str:
    return str(getattr(named, "__name__", text_of(named)))


def model_of_class(named: Any) -> ClassModel:
    """Return the specification that a user's class or application is (see `checker.history.as_specification`).

    If the class has `independent_keys = True`, operations with different first arguments never affect each other.
    """
    specification = as_specification(named)

    @lru_cache(maxsize=MOST_REMEMBERED)  # a step copies the object, and several searches take the same steps
    def take_step(state: Any, operation: Any) -> tuple[object, object]:
        after, answer = specification.apply(state, operation)
        return after, as_plain(answer)

    def apply(state: Any, operation: Any) -> tuple[object, object]:
        return (take_step if is_value(operation) else take_step.__wrapped__)(state, operation)

    try:
        initial = specification.initial_state()
    except CheckerError:
        raise
    except USER_ERRORS as error:
        raise UsageError(f"{_class_name(named)} cannot be called without arguments: {describe_error(error)}") from error
    return ClassModel(named, SequentialModel(initial, apply, may_have_keys=True))


def _compare_without_others(calls: Iterable[ClientCall], model: SequentialModel) -> None:
    """Raise UsageError if a call gets another answer when there are no calls with other keys."""
    whole: dict[Hashable, Any] = {}
    parts: dict[Hashable, Any] = {}
    for call in calls:
        key = call.object, _first_argument(call.operation)
        try:
            after, answer = model.apply(whole.get(call.object, model.initial), call.operation)
            after_alone, alone = model.apply(parts.get(key, model.initial), call.operation)
        except CheckerError:
            raise
        except USER_ERRORS:
            continue
        if key_of(answer) != key_of(alone):
            raise UsageError(
                f"{call.operation!r} returns {answer!r}, but {alone!r} without the operations with other first "
                "arguments: remove `independent_keys = True`"
            )
        whole[call.object], parts[key] = after, after_alone


def _first_argument(operation: Any) -> Hashable:
    arguments = as_tuple(operation)[1:]
    if not arguments:
        raise UsageError(f"{operation!r} has no key, and the class says `independent_keys = True`")
    return key_of(arguments[0])


class _SetText(str):
    """The text of a set, with its elements in the order of their texts."""


def as_plain(value: Any) -> object:
    """Return an answer as a history file has it: lists are tuples, keys of maps are texts in order, and objects are
    their texts.
    """
    if value is None or isinstance(value, bool | int | float | str | EdnValue):
        return value
    if isinstance(value, list | tuple):
        return tuple(map(as_plain, value))
    if isinstance(value, dict):
        return tuple(sorted([(str(key), as_plain(each)) for key, each in value.items()], key=itemgetter(0)))
    if isinstance(value, set | frozenset):
        return _SetText(text_of(set(value)))
    return text_of(value)


_LOCKING: Final = {"acquire": 0, "release": 0}
_BUILT_IN: Final = (
    BuiltInModel(
        "register",
        register,
        {"read": 0, "write": 1, "cas": 2},
        without_answer=frozenset({"write"}),
        problem_with_types=_problem_in_register,
    ),
    BuiltInModel(
        "map",
        key_value_map,
        {"get": 1, "put": 2, "append": 2},
        null="",
        without_answer=frozenset({"put", "append"}),
        has_keys=True,
        problem_with_types=_problem_in_map,
    ),
    BuiltInModel("queue", queue, {"enqueue": 1, "dequeue": 0}, without_answer=frozenset({"enqueue"})),
    BuiltInModel("lock", lock, _LOCKING, names_client=True, without_answer=frozenset(_LOCKING)),
    BuiltInModel("mutex", mutex, _LOCKING, without_answer=frozenset(_LOCKING)),
    BuiltInModel("bank", bank, {"query": 0, "credit": 1, "debit": 1}, problem_with_types=_problem_in_account),
)
MODELS: Final[Mapping[str, BuiltInModel]] = {model.name: model for model in _BUILT_IN}
