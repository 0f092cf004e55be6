"""Reads and writes the entries of an `lru_cache` with a size, so that each live node can have its own.

Python has no way to add an entry. So `refill` calls the cache with each key, while its function returns the old result.
"""

from __future__ import annotations

import gc
import inspect
import types
from functools import lru_cache
from typing import Any, Final

from checker.objects.ground.redirects import Redirection, change_of

_SUSPENDS: Final = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_RESULT: Final[list[object]] = []  # of the call that `refill` makes


class CacheEntries:
    """The keys and the results of *cache*, the oldest first. A node with entries goes back by a replay."""

    CANNOT_PUT_BACK = True

    def __init__(self, cache: Any) -> None:
        links = gc.get_referents(cache)[1 : 1 + 3 * cache.cache_info().currsize]  # Each also refers to its class.
        self.keys, self.results = tuple(links[::3]), tuple(links[1::3])


def can_refill(cache: Any) -> bool:
    """Check whether *cache* wraps a plain function, and has its arguments as keys."""
    function = cache.__wrapped__
    is_plain = type(function) is types.FunctionType and not function.__code__.co_flags & _SUSPENDS
    return is_plain and not cache.cache_parameters()["typed"]


def refill(cache: Any, entries: CacheEntries) -> None:
    """Give the empty *cache* its *entries* again. A key with named arguments equals that of the same flat tuple."""
    change = _returning_result(cache, cache.__wrapped__.__code__)
    change.make()
    try:
        for key, result in zip(entries.keys, entries.results, strict=True):
            _RESULT[:] = [result]
            cache(*(key if type(key) is tuple else [key]))
    finally:
        change.undo()
        _RESULT.clear()


@lru_cache(maxsize=256)
def _returning_result(cache: Any, _code: types.CodeType) -> Redirection:
    return change_of(cache, "__wrapped__", lambda _function: lambda *_arguments: _RESULT[0])
