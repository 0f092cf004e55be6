"""Everything that belongs to a node and can change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from random import Random
from types import MappingProxyType
from typing import Any, Final

from checker.model.system import Send
from checker.objects.memory.variables import Changes, IgnoredChanges

_OF_THE_PROCESS: Final = (
    *("open", "databases", "folder", "random", "context", "unsent", "is_new", "maps", "umask", "process", "streams"),
    *("armed_fault", "restart_fault", "has_failed_write", "has_failed_sync", "refuses_connect", "task_names"),
    *("has_main_exited", "can_repeat_start", "on_sigterm", "exit_hooks", "is_stopping", "has_kept_channels"),
    *("used_ids", "stopping_s", "withheld", "swallowed", "may_redraw", "set_order"),
    *("signal_handlers", "was_signalled", "log_handlers", "short_write", "statement_names", "dropped_folders"),
)


class NodeMemory:
    """The state of a node. A snapshot of the node is a snapshot of `vars(memory)`.

    A field is stored when it is first set, so a node pays only for those that it uses. A field that returns to its
    default is deleted: otherwise two equal states would differ.
    """

    object: Any = None  # that `make` has returned
    runtime: Any = None  # what waits between steps, such as an event loop with its tasks and timers
    sockets: Any = None  # with their connections, if the runtime has sockets
    process: Any = None  # of the program that the node runs
    streams: tuple[tuple[str, Any], ...] = ()  # the standard streams that any other node has replaced, by name
    variables: Changes = ()  # of global variables and class attributes
    ignored = IgnoredChanges(())  # the same for those that `ignore` names
    context: tuple[tuple[Any, Any], ...] = ()  # context variables with their values
    unsent: Sequence[Send] = ()  # what `make` has sent; it goes out with the first event
    withheld: tuple[Sequence[Any], ...] = ()  # the sends and the replies of a step whose next turn is held back
    swallowed: tuple[Any, ...] = ()  # exceptions that no code has read yet; see swallowed.py
    may_redraw = False  # it has had no event but a seed, and its `make` has drawn random numbers
    set_order: tuple[int, str, bool] | None = None  # once chosen: the seed of a shuffle, the first member, the reversal
    is_new = False  # it has had no event, and its threads could have started in another order
    folder: str | None = None  # the working directory, once it has changed
    databases: Any = None  # what the connections of sqlite3 share
    server: Any = None  # the `ServerMoment` of a real server, and its digest
    statement_names = 0  # that asyncpg has asked for
    draws = 0  # of unique bytes
    random: Random | None = None  # behind the functions of the module `random`, once it has been seeded
    stream: tuple[int, int] | None = None  # the run's seed of all other numbers, and the steps that have drawn some
    jumped_s = 0.0  # by all time jumps and `elapse` events together
    last_reading_us = -1  # since the start of the clocks; stored only with a `Node.resolution_s`
    has_exact_clock = False  # see `EXACT_CLOCK`
    set_back_s = 0.0  # how far power failures have set the monotonic clock back
    has_sent_uptime = False  # a reading of the monotonic clock
    maps: tuple[Any, ...] = ()  # weak references to the shared maps of files
    umask = 0o022
    folder_modes: Mapping[str, int] = MappingProxyType({})  # the permissions of folders, where they are unusual
    folder_times: Mapping[str, float] = MappingProxyType({})  # of their last changes; see `Node.keeps_file_times`
    moved_folders: tuple[tuple[str, str], ...] = ()  # unsynced renames: the path in `synced`, and the present one
    earlier_ids = used_ids = 0  # by earlier processes with their threads, and by this one; see ground/process_ids.py
    inodes = 0  # that files have got
    task_names = 0  # that the service has asked for
    armed_fault: tuple[str, int] | None = None  # a crash or a failure, and the number of writes until it fires
    restart_fault: tuple[str, int] | None = None  # a second one, which counts only the writes of the next restart
    disk_modes: tuple[str, ...] = ()  # the names of those `DISK_MODES` that are on
    journaled: tuple[str, ...] | None = None  # the paths when ext4 last stored its journal, until one is added
    can_repeat_start = False  # it has files, and no code has run since its first start
    has_main_exited = False  # a node that runs no program has called `sys.exit`
    on_sigterm: Any = 0  # the handler, or the number of SIG_DFL or SIG_IGN
    exit_hooks: tuple[Any, ...] = ()  # of `atexit`, in a node that runs no program
    signal_handlers: Mapping[int, Any] = MappingProxyType({})  # the changed ones of all other signals
    was_signalled = False  # a handler has run since the last `signal.pause`
    log_handlers: tuple[Any, ...] = ()  # of `logging`, if they have something to flush or to close
    is_stopping = False  # the process has got SIGTERM
    stopping_s = 0.0  # of its grace period that it has used
    is_dead = False  # it stands in for the memory of a crashed process, while the tasks of that one are unwound
    has_kept_channels = False  # segments for the previous process may still arrive
    has_failed_write = False
    short_write: tuple[str, tuple[str, ...]] | None = None  # its path and its callers, until the next write there
    has_failed_sync = False  # whose data the disk has kept
    dropped_folders: tuple[tuple[str, int], ...] = ()  # unchanged since their sync has failed, with its thread
    refuses_connect = False  # the next blocking `connect` without a timeout

    def __init__(self) -> None:
        self.files: dict[str, Any] = {}  # by absolute path; None is a folder

    @cached_property
    def synced(self) -> dict[str, Any]:
        """Return the names of files that survive a power failure."""
        return {}

    @cached_property
    def open(self) -> dict[int, Any]:
        """Return the open files, by descriptor."""
        return {}

    @property
    def waiting_fault(self) -> tuple[str, int] | None:
        """The fault that a restart would meet."""
        return self.restart_fault or self.armed_fault

    @property
    def is_in_make(self) -> bool:
        """Check whether the code cannot wait for another node yet. A program can do so from its first line."""
        return self.object is None and self.process is None

    @property
    def has_exited(self) -> bool:
        """Check whether the node's process has ended, and stays down until a restart."""
        return self.has_main_exited or (self.process is not None and self.process.has_exited)

    @property
    def needs_restart(self) -> bool:
        """Check whether the process has ended, or is on its way there."""
        return self.has_exited or self.is_stopping

    @property
    def may_end_in_step(self) -> bool:
        """Check whether the process can end and restart within its next step."""
        return self.armed_fault is not None or self.has_failed_write or self.is_stopping

    def disarm(self) -> bool:
        """Forget the faults that wait for a write. Return False if there are none."""
        was_armed = self.waiting_fault is not None
        for field in ("armed_fault", "restart_fault"):
            self.__dict__.pop(field, None)
        return was_armed

    def keep_swallowed(self, errors: Sequence[Any]) -> None:
        """Replace `swallowed`."""
        self.swallowed = tuple(errors)
        if not errors:
            del self.swallowed

    def take_back_draws(self, stream: tuple[int, int] | None, set_order: tuple[int, str, bool] | None) -> None:
        """Give these fields the values that they had before an event that has turned out to be impossible."""
        if stream is not None:
            self.stream = stream
        if set_order is None:
            self.__dict__.pop("set_order", None)

    def has(self, field: str) -> bool:
        """Check whether *field* is stored. Reading a dict would store an empty one."""
        return field in self.__dict__

    def end_process(self) -> None:
        """Forget what a crash destroys. What a shared map has is in its file."""
        for reference in self.maps:
            if (found := reference()) is not None:
                found.store_changes()
        self.object = None
        if self.used_ids:
            self.earlier_ids += self.used_ids
        for field in _OF_THE_PROCESS:
            self.__dict__.pop(field, None)
