"""A Python process that answers pickled requests on its standard input, and ends with its parent.

The background compiler is not one of these: it must outlive its parent, which polls it and never waits for it.
"""

from __future__ import annotations

import os
import pickle
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from typing import IO, Any, cast

from checker.model.support.inherited import PUBLIC, public_names
from checker.model.support.machine import end_with_parent


class ChildProcess:
    """Runs the function `serve` of *module*, which begins with `parent_pipes`. *options* are those of `Popen`."""

    def __init__(self, module: str, **options: Any) -> None:
        self.owner = os.getpid()
        program = f"import sys; sys.path[:] = {sys.path!r}; from {module} import serve; serve()"
        self._process = subprocess.Popen(
            [sys.executable, "-c", program],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C is for this process.
            env={**options.pop("env", os.environ), PUBLIC: public_names()},
            **options,
        )
        self._requests, self._answers = cast(tuple[IO[bytes], IO[bytes]], (self._process.stdin, self._process.stdout))

    def send(self, request: object) -> None:
        """Send a *request* that gets no answer."""
        pickle.dump(request, self._requests, pickle.HIGHEST_PROTOCOL)
        self._requests.flush()

    def ask(self, request: object, patience_s: float) -> Any:
        """Return the answer to *request*. After *patience_s*, kill the process and raise TimeoutError."""
        is_overdue = False

        def give_up() -> None:
            nonlocal is_overdue
            is_overdue = True
            self._kill()

        timer = threading.Timer(patience_s, give_up)
        timer.daemon = True
        timer.start()
        try:
            self.send(request)
            return pickle.load(self._answers)
        except (EOFError, OSError):
            if is_overdue:
                raise TimeoutError from None
            raise
        finally:
            timer.cancel()

    def end(self) -> None:
        """End the process, even while it works, unless it was inherited from a parent by `fork`."""
        if self.owner == os.getpid():
            self._kill()
            self._process.wait()
            for pipe in self._requests, self._answers:
                with suppress(OSError):
                    pipe.close()

    def _kill(self) -> None:
        """Kill the process, and its forks, which would keep its pipes open."""
        if self._process.returncode is None and hasattr(os, "killpg"):
            with suppress(OSError):
                os.killpg(self._process.pid, signal.SIGKILL)
        self._process.kill()


def parent_pipes() -> tuple[IO[bytes], IO[bytes]]:
    """In the child, return the pipes of requests and answers. The user's code gets an empty input and output."""
    end_with_parent(os.getppid())
    pipes = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    nothing = os.open(os.devnull, os.O_RDWR)
    os.dup2(nothing, 0)
    os.dup2(nothing, 1)
    return pipes
