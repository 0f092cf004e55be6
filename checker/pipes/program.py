"""Runs a program that answers each line of its input by one line. It is foreign code: it may hang, end or chatter."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import tempfile
import time
import weakref
from collections.abc import Iterable, Sequence
from typing import IO, Final

from checker.machine import require_unix

START_S: Final = 60.0  # the program may have to be compiled first
MAX_LOG_BYTES: Final = 1_000_000
MAX_SHOWN: Final = 200


class ProgramError(Exception):
    """The program reported an error, ended, or printed something that is no answer."""


class Program:
    """A running program. It ends with this object, or with the process that started it.

    Every answer may take *timeout_s*. Do not use the program after a ProgramError: a late line would be taken for the
    next answer.
    """

    def __init__(self, command: Sequence[str], timeout_s: float) -> None:
        require_unix("a system of programs")
        self.owner, self._timeout_s = os.getpid(), timeout_s
        log = tempfile.TemporaryFile("ab+")  # noqa: SIM115  # `_end` closes it
        try:
            process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0, start_new_session=True
            )
        except OSError:
            log.close()
            raise
        assert process.stdin is not None and process.stdout is not None  # they are pipes
        weakref.finalize(self, _end, process, (process.stdin, process.stdout, log), self.owner)
        self._process, self._log = process, log.fileno()
        self._input, self._output = process.stdin.fileno(), process.stdout.fileno()
        os.set_blocking(self._input, False)
        self._can_read, self._can_write = select.poll(), select.poll()
        self._can_read.register(self._output, select.POLLIN)
        self._can_write.register(self._input, select.POLLOUT)
        self._log_size = 0  # before the last request
        self.first_line = self._read_line(START_S)

    def ask(self, request: str) -> str:
        """Return the line that answers the line *request*."""
        if self._can_read.poll(0):
            raise ProgramError(f"the program printed {shorten(self._read_line(0))} without a request")
        self._log_size = os.fstat(self._log).st_size
        if self._log_size > MAX_LOG_BYTES:
            os.truncate(self._log, 0)
            self._log_size = 0
        self._write(request.encode())
        return self._read_line(self._timeout_s)

    def _write(self, data: bytes) -> None:
        unsent = memoryview(data)
        while unsent:
            try:
                unsent = unsent[os.write(self._input, unsent) :]
            except BlockingIOError:
                if not self._can_write.poll(self._timeout_s * 1000):
                    raise ProgramError(f"the program has not read its input for {self._timeout_s:g} s") from None
            except BrokenPipeError:
                raise self._ended() from None

    def _read_line(self, timeout_s: float) -> str:
        deadline = time.monotonic() + timeout_s
        data = bytearray()
        while not data.endswith(b"\n"):
            if not self._can_read.poll(max(0.0, deadline - time.monotonic()) * 1000):
                printed = f"; so far it has printed {shorten(data.decode(errors='replace'))}" if data else ""
                raise ProgramError(f"the program has not printed a line for {timeout_s:g} s{printed}")
            chunk = os.read(self._output, 1 << 16)
            if not chunk:
                raise self._ended()
            data += chunk
        if data.count(b"\n") > 1:
            lines = data.decode(errors="replace")
            raise ProgramError(f"the program printed several lines at once: {shorten(lines)}; print logs on stderr")
        try:
            return data.decode()
        except UnicodeDecodeError as error:
            raise ProgramError(f"the program printed {shorten(repr(bytes(data)))}, which is no UTF-8") from error

    def _ended(self) -> ProgramError:
        """Return an error with the first and last line that the program logged since the last request."""
        try:
            code = self._process.wait(self._timeout_s)
        except subprocess.TimeoutExpired:
            return ProgramError("the program has closed its input or output")
        lines = os.pread(self._log, MAX_LOG_BYTES, self._log_size).decode(errors="replace").strip().splitlines()
        log = " ... ".join(shorten(line.strip()) for line in dict.fromkeys([*lines[:1], *lines[-1:]]))
        return ProgramError(f"the program ended with exit code {code}{log and ': '}{log}")


def shorten(text: str) -> str:
    """Return *text* without the line's end, and without its middle if it is long."""
    text = text.rstrip("\n")
    return text if len(text) <= MAX_SHOWN else f"{text[: MAX_SHOWN // 2]} ... {text[-MAX_SHOWN // 2 :]}"


def _end(process: subprocess.Popen[bytes], files: Iterable[IO[bytes]], owner: int) -> None:
    """End a program and those that it has started, unless this process inherited it by `fork`."""
    if owner != os.getpid():
        return
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    for file in files:
        file.close()
