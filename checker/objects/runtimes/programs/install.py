"""Leads the functions that concern a whole process to the running program. Other nodes keep what they have."""

from __future__ import annotations

import asyncio
import atexit
import builtins
import errno
import fcntl
import inspect
import io
import os
import pkgutil
import platform
import signal
import socket
import sys
import uuid
import zlib
from functools import cache, partial, partialmethod
from typing import Any, Final

from checker.model.introspection import is_main_thread
from checker.objects.ground.redirects import (
    RUNNING,
    Function,
    original,
    outside,
    redirect,
    rehash_tables,
    replacement_of,
)
from checker.objects.ground.sources import SPIN
from checker.objects.runtimes.aio.event_loop import VirtualLoop
from checker.objects.runtimes.blocking.waiting import need_scheduler
from checker.objects.runtimes.programs import settings
from checker.objects.runtimes.programs.enums import NEW_ENUM, new_enum
from checker.objects.runtimes.programs.finalizing import call_pending_finalizers
from checker.objects.runtimes.programs.running import RunningProgram
from checker.objects.runtimes.programs.streams import InputPipe, PipeTransport, open_pipe
from checker.objects.runtimes.threads.loop import ThreadLoop
from checker.objects.runtimes.threads.scheduler import running_scheduler
from checker.objects.runtimes.threads.stacks import passes_on
from checker.objects.runtimes.threads.thread import never
from checker.objects.world.boundary import LIBRARY_HOOKS
from checker.objects.world.disk import fail, resolve
from checker.objects.world.signals import set_handler

_NUMBERS: Final = {0: 0, 1: 1, 2: 2, "/dev/stdin": 0, "/dev/stdout": 1, "/dev/stderr": 2}
_LOCAL_MAC_PREFIX: Final = 0x0242 << 32
_PIPE_STATUS: Final = os.stat_result((0o10600, 0, 0, 1, 0, 0, 0, 0, 0, 0))


@cache
def install() -> None:
    """Redirect these functions."""
    redirect(NEW_ENUM, new_enum)
    setattr(builtins, SPIN, _spin)
    _in_programs(input, _input)
    _in_programs(atexit.register, _register)
    _in_programs(atexit.unregister, _unregister)
    _in_programs(os._exit, RunningProgram.exit)
    _in_programs(signal.pause, _pause)
    _in_programs(sys.modules["_signal"].signal, _set_signal_handler)
    _in_programs(os.uname, _uname)
    _in_programs(platform.uname, _platform_uname)
    _in_programs(uuid.getnode, lambda _program: _LOCAL_MAC_PREFIX | zlib.crc32(socket.gethostname().encode()))
    _in_programs(pkgutil.get_importer, _get_importer)
    _list_real_disk(vars(pkgutil)["iter_importer_modules"])
    for function, replacement in settings.replacements():
        _in_programs(function, replacement)
    _on_pipes(io.open, lambda pipe, mode="r", buffering=-1, *_given, **_named: open_pipe(pipe, mode, buffering))
    _on_pipes(os.read, lambda pipe, count: open_pipe(pipe, "rb", 0).read1(count))
    _on_pipes(os.write, lambda pipe, data: open_pipe(pipe, "wb", 0).write(data))
    _on_pipes(os.isatty, lambda _pipe: False)
    _on_pipes(os.fstat, lambda _pipe: _PIPE_STATUS)
    _on_pipes(os.get_blocking, lambda pipe: pipe.is_blocking)
    _on_pipes(os.set_blocking, lambda pipe, is_blocking: setattr(pipe, "is_blocking", bool(is_blocking)))
    LIBRARY_HOOKS.run()  # one of them redirects `fcntl` for all nodes
    _on_pipes(fcntl.fcntl, _control)
    for name, method in (
        ("connect_read_pipe", partialmethod(_connect_pipe, ThreadLoop.connect_read_pipe)),
        ("connect_write_pipe", partialmethod(_connect_pipe, ThreadLoop.connect_write_pipe)),
        ("add_signal_handler", _add_signal_handler),
        ("add_reader", _add_reader),
        ("remove_reader", _remove_reader),
    ):
        setattr(ThreadLoop, name, method)
    selector_loop: Any = asyncio.SelectorEventLoop
    selector_loop.__new__ = staticmethod(_new_loop)
    LIBRARY_HOOKS.add("sqlite3.dbapi2", _install_sqlite)
    LIBRARY_HOOKS.add("urllib.request", _install_urllib)
    LIBRARY_HOOKS.add("werkzeug", _install_werkzeug)
    LIBRARY_HOOKS.add("importlib.metadata", _install_metadata)
    LIBRARY_HOOKS.run()
    rehash_tables()


def _in_programs(function: Any, replacement: Function) -> None:
    """Call replacement(program, ...) for *function* in the nodes that run a program."""
    before = replacement_of(function)

    @passes_on
    def call(*given: Any, **named: Any) -> Any:
        if (program := RUNNING.node.memory.process) is not None:
            return replacement(program, *given, **named)
        return (before or original(function))(*given, **named)

    redirect(function, call)


def _on_pipes(function: Any, replacement: Function) -> None:
    """Call replacement(pipe, ...) for *function* if its first argument is a standard stream of a program."""
    before = replacement_of(function)

    @passes_on
    def call(*given: Any, **named: Any) -> Any:
        if given and (pipe := _pipe_of(given[0])) is not None:
            return replacement(pipe, *given[1:], **named)
        return (before or original(function))(*given, **named)

    redirect(function, call)


def _pipe_of(file: Any) -> Any:
    program = RUNNING.node.memory.process
    if program is None:
        return None
    name = file.fileno() if hasattr(file, "fileno") else file
    return program.pipes[_NUMBERS[name]] if type(name) in (int, str) and name in _NUMBERS else None


def _input(_program: RunningProgram, prompt: object = "") -> str:
    sys.stdout.write(str(prompt))
    sys.stdout.flush()
    if line := sys.stdin.readline():
        return str(line.removesuffix("\n"))
    raise EOFError("EOF when reading a line")


def _register(program: RunningProgram, function: Function, /, *given: Any, **named: Any) -> Function:
    if getattr(function, "__module__", None) != "weakref":  # its hook would run the finalizers of the real process
        program.exit_hooks.append((function, given, named))
    elif (call_pending_finalizers, (), {}) not in program.exit_hooks:
        program.exit_hooks.append((call_pending_finalizers, (), {}))
    return function


def _unregister(program: RunningProgram, function: Function) -> None:
    program.exit_hooks = [hook for hook in program.exit_hooks if hook[0] != function]


def _pause(_program: RunningProgram) -> None:
    """Wait until the handler of a signal has run."""
    node = RUNNING.node
    vars(node.memory).pop("was_signalled", None)
    need_scheduler().wait(lambda: node.memory.was_signalled)


def _spin(is_endless: bool) -> None:
    """Let an empty loop wait, if the main thread only keeps other threads alive with it. Elsewhere it is a hang."""
    scheduler = running_scheduler() if RUNNING.is_here else None
    if scheduler is None or scheduler.has_one_thread or asyncio._get_running_loop():
        return
    if scheduler.current is not None and scheduler.current.is_main:
        scheduler.wait(never) if is_endless else scheduler.give_way()


def _set_signal_handler(_program: RunningProgram, number: int, handler: object) -> object:
    """Also raise what `signal.signal` raises."""
    if not is_main_thread():
        raise ValueError("signal only works in main thread of the main interpreter")
    if not 0 < number < signal.NSIG:
        raise ValueError("signal number out of range")
    if not callable(handler) and handler not in (signal.SIG_IGN, signal.SIG_DFL):
        raise TypeError("signal handler must be signal.SIG_IGN, signal.SIG_DFL, or a callable object")
    if number in (signal.SIGKILL, signal.SIGSTOP):
        fail(errno.EINVAL)
    return set_handler(number, handler)


def _uname(_program: RunningProgram) -> os.uname_result:
    system, _, release, version, machine = original(os.uname)()
    return os.uname_result((system, socket.gethostname(), release, version, machine))


def _platform_uname(_program: RunningProgram) -> platform.uname_result:
    result = platform.uname_result(*os.uname())
    vars(result)["processor"] = ""  # it means unknown; Python would start a process to find out
    return result


def _get_importer(_program: RunningProgram, path_item: str) -> Any:
    folder = resolve(path_item or ".")
    with outside():
        return original(pkgutil.get_importer)(folder)


def _list_real_disk(function: Function) -> None:
    """Let *function* list the real disk, where imports find modules."""

    def search(_program: RunningProgram, *given: Any) -> list[Any]:
        with outside():
            return list(original(function)(*given))

    _in_programs(function, search)


def _install_sqlite(module: Any) -> None:
    for register in (module.register_adapter, module.register_converter):
        _in_programs(register, settings.private_registry(register, module.adapters, module.converters))


def _install_metadata(module: Any) -> None:
    """Let libraries look for their versions and plugins on the real disk."""
    _list_real_disk(module.FastPath.search)


def _install_urllib(module: Any) -> None:
    _in_programs(module.install_opener, settings.private_setter(module.install_opener, lambda: module._opener))


def _install_werkzeug(module: Any) -> None:
    """Serve `app.run(debug=True)` without the process that watches the source, and without the debugger's pages."""

    def serve(_program: RunningProgram, *given: Any, **named: Any) -> None:
        original(module.run_simple)(*given, **named | {"use_reloader": False, "use_debugger": False})

    _in_programs(module.run_simple, serve)


def _control(pipe: Any, command: int, flags: int = 0) -> int:
    """Do what `fcntl.fcntl` does. Only O_NONBLOCK has an effect."""
    if command == fcntl.F_SETFL:
        pipe.is_blocking = not flags & os.O_NONBLOCK
    return os.O_NONBLOCK if command == fcntl.F_GETFL and not pipe.is_blocking else 0


# --- methods of the event loop ----------------------------------------------------------------------------------------


def _new_loop(kind: type, *_given: Any, **_named: Any) -> Any:
    """Give a simulated loop to a program that names the class of its loop, as `uvicorn.run` does."""
    is_in_program = RUNNING.is_here and RUNNING.node.memory.process is not None
    return ThreadLoop(need_scheduler()) if is_in_program else object.__new__(kind)


async def _connect_pipe(loop: ThreadLoop, connect_other: Function, protocol_factory: Any, pipe: Any) -> Any:
    if _pipe_of(pipe) is None:
        return await connect_other(loop, protocol_factory, pipe)
    protocol = protocol_factory()
    transport = PipeTransport(loop, pipe, _pipe_of(pipe), protocol)
    await asyncio.sleep(0)
    return transport, protocol


def _add_signal_handler(loop: ThreadLoop, sig: int, callback: Function, *given: Any) -> None:
    if RUNNING.node.memory.process is not None:
        _validate_signal_handler(loop, sig, callback)
    VirtualLoop.add_signal_handler(loop, sig, callback, *given)


def _validate_signal_handler(loop: ThreadLoop, sig: int, callback: Function) -> None:
    """Raise what asyncio raises."""
    loop._expect_open()
    if inspect.iscoroutine(callback) or inspect.iscoroutinefunction(callback):
        raise TypeError("coroutines cannot be used with add_signal_handler()")
    if not is_main_thread():
        raise RuntimeError("set_wakeup_fd only works in main thread of the main interpreter")
    try:
        signal.signal(sig, signal.SIG_DFL)
    except OSError:
        raise RuntimeError(f"sig {sig:d} cannot be caught") from None


def _add_reader(loop: ThreadLoop, fd: Any, callback: Function, *given: Any) -> None:
    if isinstance(pipe := _pipe_of(fd), InputPipe):
        pipe.watch((loop, partial(callback, *given)))
    else:
        loop._add_reader(fd, callback, *given)


def _remove_reader(loop: ThreadLoop, fd: Any) -> bool:
    return pipe.watch(None) if isinstance(pipe := _pipe_of(fd), InputPipe) else loop._remove_reader(fd)
