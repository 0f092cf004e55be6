"""Takes the place of parts of the standard library that need a thread, or depend on addresses."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterable
from typing import Any

from checker.objects.ground.redirects import RUNNING, original, redirect


class LoopTimer:
    """Does what `threading.Timer` does, in the event loop of the node. So it fires when the search lets it."""

    daemon = True

    def __init__(self, interval: float, function: Callable[..., Any], args: Any = None, kwargs: Any = None) -> None:
        self.interval, self.function, self.args, self.kwargs = interval, function, args or (), kwargs or {}
        self._handle: asyncio.TimerHandle | None = None

    def __repr__(self) -> str:
        return f"Timer({self.interval:g} s)" if self.is_alive() else "Timer(off)"

    def start(self) -> None:
        """Call the function after the interval."""
        self._handle = asyncio.get_running_loop().call_later(self.interval, self._call)

    def cancel(self) -> None:
        """Never call the function, if the interval is not over."""
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None

    def is_alive(self) -> bool:
        """Check whether the function will still be called."""
        return self._handle is not None

    def _call(self) -> None:
        self._handle = None
        self.function(*self.args, **self.kwargs)


def _new_timer(kind: type[threading.Timer], *given: Any, **named: Any) -> Any:
    return LoopTimer(*given, **named) if kind is threading.Timer and RUNNING.is_here else object.__new__(kind)


def _as_completed(fs: Iterable[Any], *, timeout: float | None = None) -> Any:
    """Do what `asyncio.as_completed` does, which starts coroutines in the order of their addresses."""
    return original(asyncio.as_completed)([asyncio.ensure_future(one) for one in fs], timeout=timeout)


def install() -> None:
    """Put the replacements in place."""
    timer: Any = threading.Timer
    timer.__new__ = staticmethod(_new_timer)
    redirect(asyncio.as_completed, _as_completed)
