"""Copies the states and events that a step is given, so that the step cannot change those of the search."""

from __future__ import annotations

import copy
import pickle
from collections.abc import Callable
from contextlib import suppress
from enum import Enum
from functools import partial
from types import MemberDescriptorType, NoneType
from typing import Any, Final, Generic, TypeAlias, TypeVar

import attrs

from checker.errors import USER_ERRORS
from checker.model.determinism.set_order import HAS_SETS, reverse_sets
from checker.model.system import Deliver, Event, State

MAX_COPIES = 20_000

StepInput = tuple[State, Event]
CopyKeys = tuple[int, int]  # of a state and an event, which their copies go by
T = TypeVar("T")


def copy_of(thing: T) -> T:
    """Return an equal copy that shares no mutable part with *thing*, or *thing* itself if it cannot be copied."""
    return Copier(thing)()


class Copier(Generic[T]):
    """Makes copies of one value. It is pickled once, and each copy only unpickles it.

    A value whose class defines `__deepcopy__` knows a better way. A message that an object has sent is not copied,
    because the system unpacks it for each step.
    """

    __slots__ = ("_is_fixed", "_packed", "_thing")

    def __init__(self, thing: T) -> None:
        self._thing = thing
        self._is_fixed = False
        if hasattr(type(thing), "__deepcopy__"):
            self._packed = b""
            return
        try:
            self._packed = pickle.dumps(thing, protocol=pickle.HIGHEST_PROTOCOL)
        except USER_ERRORS:
            self._packed = b""
        if isinstance(thing, Deliver) and getattr(type(thing.message), "IS_IMMUTABLE", False):
            self._is_fixed = not self.has_sets

    @property
    def has_sets(self) -> bool:
        """Check whether the value may contain a frozen set."""
        return HAS_SETS in self._packed

    def __call__(self) -> T:
        if self._is_fixed:
            return self._thing
        if self._packed:
            try:
                copied: T = pickle.loads(self._packed)
                return copied
            except USER_ERRORS:
                pass
        return _deep_copy(self._thing)

    def reversed(self) -> T:
        """Return a copy in which every frozen set iterates in the opposite order, if it can be pickled."""
        if self.has_sets:
            with suppress(Exception, SystemExit):
                return reverse_sets(self._thing)
        return self()


def _deep_copy(thing: T) -> T:
    try:
        return copy.deepcopy(thing)
    except USER_ERRORS:
        return thing


class Copies:
    """Copies of states and events, by key. The cache is emptied when it is full."""

    def __init__(self) -> None:
        self._copiers: dict[int, Copier[Any]] = {}
        self._used: dict[int, Any] = {}
        self._turned: dict[int, Any] = {}  # those with sets

    def fresh(self, keys: CopyKeys, given: StepInput) -> StepInput:
        """Return new copies of the state and the event in *given*."""
        return self._copier(keys[0], given[0])(), self._copier(keys[1], given[1])()

    def have_sets(self, keys: CopyKeys, given: StepInput) -> bool:
        """Check whether the state or the event in *given* may contain a frozen set."""
        return self._copier(keys[0], given[0]).has_sets or self._copier(keys[1], given[1]).has_sets

    def reused(self, keys: CopyKeys, given: StepInput) -> StepInput:
        """Return the same copies as the last time, or new ones if there are none."""
        used, (state, event) = self._used, keys
        if state not in used or event not in used:
            self._make(keys, given)
        return used[state], used[event]

    def with_reversed_sets(self, keys: CopyKeys, given: StepInput) -> StepInput:
        """Return the same copies as `reused`, but with every frozen set in reverse order."""
        state, event = self.reused(keys, given)
        return self._turned.get(keys[0], state), self._turned.get(keys[1], event)

    def _make(self, keys: CopyKeys, given: StepInput) -> None:
        if len(self._used) >= MAX_COPIES:
            self._used.clear()
            self._turned.clear()
        for key, thing in zip(keys, given, strict=True):
            if key not in self._used:
                copier = self._copier(key, thing)
                self._used[key] = copier()
                if copier.has_sets:
                    self._turned[key] = copier.reversed()

    def _copier(self, key: int, thing: T) -> Copier[T]:
        copier = self._copiers.get(key)
        if copier is None:
            if len(self._copiers) >= MAX_COPIES:
                self._copiers.clear()
            copier = self._copiers[key] = Copier(thing)
        return copier

    def forget(self, keys: CopyKeys) -> None:
        """Discard the reused copies, because a step has modified them."""
        for key in keys:
            self._used.pop(key, None)
            self._turned.pop(key, None)


# --- plain values -----------------------------------------------------------------------------------------------------

Rebuild: TypeAlias = Callable[[Any, dict[int, Any]], Any]  # takes a value, and the copies so far by address


class _NotPlainError(Exception):
    """A value has a part that only pickle can copy."""


def rebuild(given: StepInput) -> StepInput | None:
    """Return the copies that pickle would make of an immutable state and event, or None if one is not *plain*.

    Plain values are made of integers, texts, enums, tuples, and attrs classes with slots. Rebuilding them is faster
    than pickling and unpickling. Texts and large integers are copied too, which exposes a step that compares them with
    `is`.
    """
    try:
        return _rebuild(given[0], {}), _rebuild(given[1], {})
    except (_NotPlainError, AttributeError, RecursionError):  # a slot is empty, or the value is too deep
        return None


def _rebuild(value: Any, copies: dict[int, Any]) -> Any:
    copied = copies.get(id(value))
    if copied is None:
        copied = copies[id(value)] = (_REBUILDERS.get(type(value)) or _learn(type(value)))(value, copies)
    return copied


def _rebuild_tuple(values: tuple[Any, ...], copies: dict[int, Any]) -> tuple[Any, ...]:
    return tuple([_rebuild(value, copies) for value in values]) if values else values


def _rebuild_slots(slots: list[Any], has_hash: bool, value: Any, copies: dict[int, Any]) -> Any:
    copied = object.__new__(type(value))
    for read, write in slots:
        part = read(value)
        is_single = type(part) in _SINGLETONS or (type(part) is int and 0 <= part <= 256)  # Python has one of each
        write(copied, part if is_single else _rebuild(part, copies))
    if has_hash:
        copied.__setstate__({})  # attrs resets its cached hash
    return copied


def _keep(value: Any, _copies: dict[int, Any]) -> Any:
    return value


def _refuse(_value: Any, _copies: dict[int, Any]) -> Any:
    raise _NotPlainError


def _learn(kind: Any) -> Rebuild:
    """Remember how to rebuild values of *kind*."""
    found: Rebuild = _refuse
    if kind in _SINGLETONS or issubclass(kind, Enum):
        _SINGLETONS.add(kind)
        found = _keep
    elif _pickles_its_slots(kind):
        slots = [getattr(kind, field.name) for field in attrs.fields(kind)]
        has_hash = hasattr(kind, "_attrs_cached_hash")
        found = partial(_rebuild_slots, [(slot.__get__, slot.__set__) for slot in slots], has_hash)
    _REBUILDERS[kind] = found
    return found


def _pickles_its_slots(kind: Any) -> bool:
    """Check whether *kind* is an attrs class that leaves pickling to attrs, and has all its fields in slots."""
    if not attrs.has(kind) or kind.__dictoffset__ or hasattr(kind, "__deepcopy__"):
        return False
    is_default = all(getattr(kind, name, None) is getattr(object, name, None) for name in _PICKLING)
    is_generated = all(getattr(vars(kind).get(name), "__module__", "").startswith("attr.") for name in _STATE)
    has_slots = all(type(getattr(kind, field.name, None)) is MemberDescriptorType for field in attrs.fields(kind))
    return is_default and is_generated and has_slots


def _at_a_new_address(value: Any, _copies: object) -> Any:
    """Return an equal number or text that is another object, as pickle does. This exposes a comparison by `is`."""
    return (value + " ")[:-1] if type(value) is str else (value + 1) - 1


_PICKLING: Final = ("__new__", "__reduce__", "__reduce_ex__", "__getnewargs__", "__getnewargs_ex__")
_STATE: Final = ("__getstate__", "__setstate__")
_SINGLETONS: Final[set[type]] = {NoneType, bool}  # enums join them
_REBUILDERS: Final[dict[type, Rebuild]] = {
    tuple: _rebuild_tuple,
    int: _at_a_new_address,
    str: _at_a_new_address,
}
