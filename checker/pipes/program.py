"""Runs a program that answers each line of its input by one line. It is foreign code: it may hang, end or chatter."""

from __future__ import annotations

import os
import re
import select
import signal
import subprocess
import tempfile
import time
import weakref
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import Final

from checker.errors import ProgramInterrupt
from checker.machine import require_unix
from checker.programs import Stopping

START_S: Final = 60.0  # the program may have to be compiled first
STOP_S: Final = 1.0  # the wait for an answer after Ctrl-C
MAX_LINE_BYTES: Final = 64 << 20
MAX_LOG_BYTES: Final = 1_000_000
MAX_SHOWN: Final = 200
SHOWN_LINES: Final = 10  # of each end of a log: Go and Java name the cause first, and Python last
_FAILURE: Final = re.compile(r"panic: |fatal error: |thread .* panicked at |Exception in thread |Traceback \(most")
# These parts of a stack differ between two runs, and the same failure has to read the same.
_VOLATILE: Final = re.compile(r" \+0x[0-9a-f]+|(?<=0x)[0-9a-f]{6,}\??|(?<=goroutine) \d+|(?<=') \(\d+\)(?= panicked)")


class ProgramError(Exception):
    """The program reported an error, ended, or printed something that is no answer."""


class ProgramTimeoutError(ProgramError):
    """The program took too long."""


class Program:
    """A running program. It ends with `close`, with this object, or with the process that started it.

    Close the program after a ProgramError: a late line would be taken for the next answer.
    """

    def __init__(self, command: Sequence[str], timeout_s: float) -> None:
        require_unix("a system of programs")
        self.owner, self._timeout_s = os.getpid(), timeout_s
        with ExitStack() as stack:
            log = stack.enter_context(tempfile.TemporaryFile("ab+"))
            process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0, start_new_session=True
            )
            stack.enter_context(process)
            stack.callback(_kill_group, process.pid)
            watcher = stack.enter_context(_watch(process.pid))
            stack.callback(watcher.kill)
            self.close = weakref.finalize(self, _end, stack.pop_all(), self.owner)
        assert process.stdin is not None and process.stdout is not None  # they are pipes
        self._process, self._log = process, log.fileno()
        self._input, self._output = process.stdin.fileno(), process.stdout.fileno()
        os.set_blocking(self._input, False)
        self._can_read, self._can_write = select.poll(), select.poll()
        self._can_read.register(self._output, select.POLLIN)
        self._can_write.register(self._input, select.POLLOUT)
        self._log_size = 0  # before the last request
        try:
            self.first_line = self._read_line(START_S)
        except BaseException:
            self.close()
            raise

    def ask(self, request: str, timeouts: int = 1) -> bytes:
        """Return the line that answers the line *request*. It may take *timeouts* times `timeout_s`."""
        if self._can_read.poll(0) and (unasked := self._read_chunk().strip()):
            raise ProgramError(f"the program printed {_show(unasked)} without a request; print logs on stderr")
        self._log_size = os.fstat(self._log).st_size
        if self._log_size > MAX_LOG_BYTES:
            os.truncate(self._log, 0)
            self._log_size = 0
        self._write(request.encode(errors="backslashreplace"))  # half a surrogate pair becomes its escape of JSON
        return self._read_line(self._timeout_s * timeouts)

    def _write(self, data: bytes) -> None:
        unsent = memoryview(data)
        while unsent:
            try:
                unsent = unsent[os.write(self._input, unsent) :]
            except BlockingIOError:
                if not _wait(self._can_write, self._timeout_s):
                    raise ProgramTimeoutError(f"the program has not read its input for {self._timeout_s:g} s") from None
            except BrokenPipeError:
                raise self._ended() from None

    def _read_chunk(self) -> bytes:
        chunk = os.read(self._output, 1 << 16)
        if not chunk:
            raise self._ended()
        return chunk

    def _read_line(self, timeout_s: float) -> bytes:
        """Return the next line that is not blank, without its end."""
        deadline = time.monotonic() + timeout_s
        data, chunk = bytearray(), b""
        while b"\n" not in chunk:
            left_s = deadline - time.monotonic()
            if not _wait(self._can_read, left_s) or (left_s < -timeout_s and not data):
                hint = f"; so far it has printed {_show(data)}, without a line's end" if data else ""
                raise ProgramTimeoutError(f"the program has not printed a line for {timeout_s:g} s{hint}")
            chunk = self._read_chunk() if data else self._read_chunk().lstrip()
            data += chunk
            if len(data) > MAX_LINE_BYTES:
                limit = f"{MAX_LINE_BYTES >> 20} MiB"
                raise ProgramError(f"the program printed a line of more than {limit}, the limit: {_show(data)}")
        line, _, rest = bytes(data).partition(b"\n")
        if rest.strip(b" \t\r\n\0"):  # UTF-16 has a zero there, and is named when the line is decoded
            way_out = "print each value on one line, without indentation, and logs on stderr"
            raise ProgramError(f"the program printed several lines at once: {_show(data)}; {way_out}")
        return line

    def _ended(self) -> ProgramError:
        """Return an error with what the program has logged since the last request."""
        try:
            code = self._process.wait(self._timeout_s)
        except subprocess.TimeoutExpired:
            return ProgramError("the program has closed its input or output")
        begin = max(self._log_size, os.fstat(self._log).st_size - MAX_LOG_BYTES)
        text = os.pread(self._log, MAX_LOG_BYTES, begin).decode(errors="replace")
        return ProgramError(f"the program ended with exit code {code}{quote_log(text, ': ')}")


def shorten(text: str) -> str:
    """Return *text* without the line's end, and without its middle if it is long."""
    text = text.rstrip("\r\n")
    return text if len(text) <= MAX_SHOWN else f"{text[: MAX_SHOWN // 2]} ... {text[-MAX_SHOWN // 2 :]}"


def _show(data: bytes | bytearray) -> str:
    ends = data if len(data) <= 8 * MAX_SHOWN else data[: 4 * MAX_SHOWN] + data[-4 * MAX_SHOWN :]
    return shorten(ends.decode(errors="replace")).replace("\n", "\\n")


def quote_log(log: str, opening: str) -> str:
    """Return *opening* and both ends of a log or a stack, on one line. Leave out what was logged before a failure."""
    lines = [line.strip() for line in log.splitlines() if line.strip()]
    lines = lines[next((place for place, line in enumerate(lines) if _FAILURE.match(line)), 0) :]
    if len(lines) > 2 * SHOWN_LINES:
        lines = [*lines[:SHOWN_LINES], "...", *lines[-SHOWN_LINES:]]
    return opening + " | ".join(shorten(_VOLATILE.sub("", line)) for line in lines) if lines else ""


def _wait(ready: select.poll, timeout_s: float) -> bool:
    """Check whether a pipe gets *ready* within *timeout_s*. Raise ProgramInterrupt if the user wants to stop."""
    while not ready.poll(max(0.0, min(timeout_s, STOP_S)) * 1000):
        timeout_s -= STOP_S
        if timeout_s <= 0:
            return False
        if Stopping.is_wanted:
            raise ProgramInterrupt
    return True


def _watch(group: int) -> subprocess.Popen[bytes]:
    """Start a shell that kills *group* when its input ends: that happens however this process ends, even by SIGKILL.

    A program in a long step would not notice the end of its own input.
    """
    return subprocess.Popen(
        ["/bin/sh", "-c", f"read line; kill -s KILL -- -{group}"],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )


def _kill_group(group: int) -> None:
    """Kill a program and those that it has started, which may have outlived it."""
    with suppress(ProcessLookupError, PermissionError):  # macOS refuses a group of zombies
        os.killpg(group, signal.SIGKILL)


def _end(stack: ExitStack, owner: int) -> None:
    """End a program, unless this process inherited it by `fork`."""
    if owner == os.getpid():
        stack.close()
