"""`select`, `poll` and `epoll` for the sockets and pipes of a node. The classes of `selectors` use them."""

from __future__ import annotations

import errno
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, Final

from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.blocking.waiting import bad_descriptor, need_scheduler, wait
from checker.objects.world.guard import refuse
from checker.objects.world.network.buffers import FAILED, HUNG_UP, READABLE, WRITABLE, is_socket_number, os_error
from checker.objects.world.network.raw_sockets import FILE_NUMBER
from checker.objects.world.network.sockets import Sockets
from checker.objects.world.pipes import pipe_end

_URGENT, _INVALID = 0x2, 0x20  # POLLPRI and POLLNVAL
_OF_SELECT: Final = (READABLE | HUNG_UP | FAILED, WRITABLE | FAILED, _URGENT)
_EDGES: Final = 0b11 << 30  # EPOLLET and EPOLLONESHOT


def _number_of(file: Any) -> int:
    """Return the number of a socket or a pipe of the node. Refuse any other file."""
    if not isinstance(file, int) and not hasattr(file, "fileno"):
        raise TypeError("argument must be an int, or have a fileno() method.")
    number = file if isinstance(file, int) else int(file.fileno())
    if number < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({number})")
    if not is_socket_number(number) and _pipe(RUNNING.node.memory.sockets, number) is None:
        refuse(
            f"waits for the file {number}, which is no blocking socket or pipe of its node: wait for sockets only, "
            "or for a pipe that the node has opened"
        )
    return number


def _pipe(sockets: Sockets, number: int) -> Any:
    """Return the standard stream with *number*, if the node runs a program."""
    process = sockets.node.memory.process
    return process.pipes[number] if process is not None and number < len(process.pipes) else None


def _file(sockets: Sockets, number: int) -> Any:
    return sockets.files.get(number) or pipe_end(sockets.node, number) or _pipe(sockets, number)


def _events(sockets: Sockets, number: int) -> int:
    file = _file(sockets, number)
    return _INVALID if file is None else int(getattr(file, "buffer", file).events())


def _has_events(sockets: Sockets, wanted: Iterable[tuple[int, int]]) -> bool:
    return any(_events(sockets, number) & mask for number, mask in wanted)


def _with_pause(sockets: Sockets, masks: Mapping[int, int], timeout_s: float | None) -> float | None:
    """Return *timeout_s*, or the pause of a loop that keeps polling standard input."""
    return _pipe(sockets, 0).poll_timeout_s() if timeout_s == 0 and 0 in masks else timeout_s


def select(read: Any, write: Any, error: Any, timeout: float | None = None) -> tuple[list[Any], ...]:
    """Do what `select.select` does."""
    if timeout is not None and timeout < 0:
        raise ValueError("timeout must be non-negative")
    sockets = need_scheduler().sockets  # The node has dropped them when a crash unwinds its threads.
    lists = [[(one, _number_of(one)) for one in files] for files in (read, write, error)]
    wanted = [(number, mask) for files, mask in zip(lists, _OF_SELECT, strict=True) for _, number in files]
    if any(_file(sockets, number) is None for number, _ in wanted):
        raise bad_descriptor()
    wait(partial(_has_events, sockets, wanted), _with_pause(sockets, dict(wanted), timeout))
    return tuple(
        [one for one, number in files if _events(sockets, number) & mask]
        for files, mask in zip(lists, _OF_SELECT, strict=True)
    )


class Poll:
    """The result of `select.poll`."""

    def __init__(self) -> None:
        self._sockets: Sockets = RUNNING.node.memory.sockets
        self._masks: dict[int, int] = {}
        self._is_polling = False

    def register(self, fd: Any, eventmask: int = READABLE | _URGENT | WRITABLE) -> None:
        """Watch a socket."""
        self._masks[_number_of(fd)] = eventmask

    def modify(self, fd: Any, eventmask: int) -> None:
        """Watch a socket for other events."""
        if _number_of(fd) not in self._masks:
            raise os_error(errno.ENOENT)
        self._masks[_number_of(fd)] = eventmask

    def unregister(self, fd: Any) -> None:
        """Stop watching a socket."""
        del self._masks[_number_of(fd)]

    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        """Return the sockets that have events, with these. *timeout* is in milliseconds."""
        if self._is_polling:
            raise RuntimeError("concurrent poll() invocation")
        self._is_polling, call = True, Poll()
        call._masks = dict(self._masks)  # unlike epoll, it misses the sockets that other threads register meanwhile
        try:
            return call._wait(timeout)
        finally:
            self._is_polling = False

    def _wait(self, timeout_ms: float | None) -> list[tuple[int, int]]:
        timeout_s = None if timeout_ms is None or timeout_ms < 0 else timeout_ms / 1000
        wait(self._ready, _with_pause(self._sockets, self._masks, timeout_s))
        return self._ready()

    def _watched(self) -> Mapping[int, int]:
        return self._masks

    def _ready(self) -> list[tuple[int, int]]:
        always = FAILED | HUNG_UP | _INVALID
        found = [(number, _events(self._sockets, number) & (mask | always)) for number, mask in self._watched().items()]
        return [pair for pair in found if pair[1]]


class Epoll(Poll):
    """A `select.epoll` that reports levels. A socket leaves it when it is closed."""

    closed = False

    def __init__(self, sizehint: int = -1, flags: int = 0) -> None:
        super().__init__()
        self._files: dict[int, Any] = {}

    def __enter__(self) -> Epoll:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()

    def _watched(self) -> Mapping[int, int]:
        sockets = self._sockets
        return {number: mask for number, mask in self._masks.items() if _file(sockets, number) is self._files[number]}

    def _checked(self, fd: Any, eventmask: int, *, is_watched: bool) -> int:
        number = _number_of(fd)
        if eventmask & _EDGES:
            refuse("uses EPOLLET or EPOLLONESHOT, which are not modelled: leave them out during the test")
        if _file(self._sockets, number) is None:
            raise bad_descriptor()
        if (number in self._watched()) != is_watched:
            raise os_error(errno.ENOENT if is_watched else errno.EEXIST)
        return number

    def register(self, fd: Any, eventmask: int = READABLE | _URGENT | WRITABLE) -> None:
        """Watch a socket."""
        number = self._checked(fd, eventmask, is_watched=False)
        self._masks[number], self._files[number] = eventmask, _file(self._sockets, number)

    def modify(self, fd: Any, eventmask: int) -> None:
        """Watch a socket for other events."""
        self._masks[self._checked(fd, eventmask, is_watched=True)] = eventmask

    def unregister(self, fd: Any) -> None:
        """Stop watching a socket."""
        number = self._checked(fd, 0, is_watched=True)
        del self._masks[number], self._files[number]

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        """Return the sockets that have events, with these. *timeout* is in seconds."""
        return self._wait(None if timeout is None else timeout * 1000)[: maxevents if maxevents > 0 else None]

    def fileno(self) -> int:
        """Return a number that no file has."""
        return FILE_NUMBER

    def close(self) -> None:
        """Stop watching all sockets."""
        self._masks, self._files, self.closed = {}, {}, True
