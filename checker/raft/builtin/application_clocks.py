"""Sets the clocks of one thread ahead, as those of a server that applies the same commands later."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, date, datetime, tzinfo
from functools import partial
from threading import get_ident
from types import BuiltinFunctionType, SimpleNamespace
from typing import Any, Final

from checker.objects.ground.raw_memory import MISMATCH
from checker.objects.ground.redirects import Function, Redirection, change_of, referrers

_CLOCKS: Final = ("time", "monotonic", "perf_counter", "clock_gettime")


class SkewedClocks:
    """Changes the functions in place, so that every module and every stored reference follows.

    An interpreter with an unknown layout keeps its clocks, and `problem` says so.
    """

    problem: Final = MISMATCH

    def __init__(self) -> None:
        self._thread, self._lead_s = get_ident(), 0
        self._changes = [] if self.problem else list(self._redirections())

    @contextmanager
    def ahead(self, lead_s: int) -> Iterator[None]:
        """Add *lead_s* to each clock within the block."""
        self._lead_s = lead_s
        with ExitStack() as stack:
            for change in self._changes:
                stack.callback(change.undo)
                change.make()
            yield

    def _redirections(self) -> Iterator[Redirection]:
        # Each of these gets the real function first.
        functions: dict[str, Function] = {name: partial(self._read, 1) for name in _CLOCKS}
        functions |= {f"{name}_ns": partial(self._read, 10**9) for name in _CLOCKS}
        functions |= dict.fromkeys(("gmtime", "localtime", "ctime"), _at_present)
        functions["asctime"] = lambda real, moment=None: real(moment or time.localtime())
        functions["strftime"] = lambda real, form, moment=None: real(form, moment or time.localtime())
        for name, function in functions.items():
            if isinstance(getattr(time, name, None), BuiltinFunctionType):  # a test may have put a mock there
                yield change_of(time, name, partial(partial, function))
        methods: dict[str, Function] = {"now": _now, "utcnow": lambda kind: _now(kind, UTC).replace(tzinfo=None)}
        methods["today"] = lambda kind: kind.fromtimestamp(time.time())
        for name, method in methods.items():
            yield _replacing(date if name == "today" else datetime, name, classmethod(method))
        for found in referrers(datetime, date):  # such as the default in `clock=datetime.now`
            if type(found) is BuiltinFunctionType and found.__name__ in methods:
                yield _replacing(SimpleNamespace(it=found), "it", partial(methods[found.__name__], found.__self__))

    def _read(self, units_per_s: int, real: Function, *given: int) -> Any:
        return real(*given) + (self._lead_s * units_per_s if get_ident() == self._thread else 0)


def _replacing(owner: object, name: str, replacement: object) -> Redirection:
    return change_of(owner, name, lambda _real: replacement)


def _at_present(real: Function, seconds: float | None = None) -> Any:
    return real(time.time() if seconds is None else seconds)


def _now(kind: type[datetime], tz: tzinfo | None = None) -> datetime:
    return kind.fromtimestamp(time.time(), tz)
