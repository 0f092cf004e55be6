"""Compiles functions in another process, while this one runs them as Python.

A thread would not do: numba is mostly Python, and would hold the interpreter's lock. A command never waits for the
process. If the command ends first, the process finishes its orders, puts the code into the cache, and exits. Otherwise
a search that is shorter than compiling would run as Python every time. After Ctrl-C, it ends with the command.
"""

from __future__ import annotations

import atexit
import os
import pickle
import subprocess
import sys
from collections import deque
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import Final

from checker.engine.native.abi import Kinds, NativeFunction
from checker.model.support.programs import Stopping

COMPILING_S: Final = 600.0  # for one function; the caller then compiles it itself


class BackgroundCompiler:
    """A process that compiles one function after the other. If it fails, no function is `pending` any more."""

    def __init__(self) -> None:
        self.owner = os.getpid()
        self.pending: deque[str] = deque()  # symbols
        self._done: dict[str, bytes] = {}
        (their_orders, orders), (results, their_results) = os.pipe(), os.pipe()
        self._orders, self._results = Connection(orders, readable=False), Connection(results, writable=False)
        program = f"import sys; sys.path[:] = {sys.path!r}; from {__name__} import serve; serve()"
        try:
            self._process = subprocess.Popen(
                [sys.executable, "-c", program],
                stdin=their_orders,
                stdout=their_results,
                stderr=subprocess.DEVNULL,
                start_new_session=True,  # Ctrl-C is for this process
            )
        finally:
            os.close(their_orders)
            os.close(their_results)
        atexit.register(self._leave)

    def order(self, made: NativeFunction, kinds: Kinds, symbol: str) -> None:
        """Ask for the machine code of *made*, if the other process can import it."""
        with suppress(OSError, pickle.PicklingError, AttributeError):
            self._orders.send((made.function.__module__, made.function.__name__, kinds, symbol))
            self.pending.append(symbol)

    def take(self, symbol: str, *, wait: bool) -> bytes | None:
        """Return the machine code of *symbol*, or None if it is not ready or will not come."""
        try:
            while self.pending and ((wait and symbol in self.pending) or self._results.poll()):
                if not self._results.poll(COMPILING_S):
                    self.end()
                    raise EOFError
                code = self._results.recv_bytes()
                self._done[self.pending.popleft()] = code
        except (OSError, EOFError):
            self.pending.clear()
        return self._done.pop(symbol, None) or None

    def _leave(self) -> None:
        if not self.pending or Stopping.is_wanted:
            self.end()

    def end(self) -> None:
        """End the process, unless it was inherited from a parent by `fork`."""
        if self.owner == os.getpid():
            self._process.kill()
            self._process.wait()


def serve() -> None:
    """Answer each order on standard input with machine code, or with nothing if the function has changed on disk."""
    import importlib

    from checker.engine.native.compiler import compile_entry

    orders, results = Connection(0, writable=False), Connection(os.dup(1), readable=False)
    os.dup2(2, 1)  # whatever is printed must not get between the results
    with suppress(EOFError):
        while True:
            module, name, kinds, symbol = orders.recv()
            made = getattr(importlib.import_module(module), name)
            code = compile_entry(made, kinds, symbol) if symbol.endswith(made.digest(kinds)) else b""
            is_kept = bool(code) and made.keep(kinds, code)
            try:
                results.send_bytes(code)
            except BrokenPipeError:
                if not is_kept:  # nobody has a use for the rest either
                    return
