"""The main thread of a program, from the start of its process to the exit."""

from __future__ import annotations

import asyncio
import inspect
import logging
import multiprocessing.context
import os
import signal
import sys
import sysconfig
import tempfile
import traceback
import types
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from typing import Any, Final

from checker.errors import CannotCheckError
from checker.model.caveats import Caveat, CaveatKind, Remedy, untried
from checker.model.introspection import frames_from
from checker.model.support.own_code import top_level
from checker.objects.ground.sources import source_named
from checker.objects.memory.awaitables import frames_of_task, read_only_attributes
from checker.objects.memory.namespaces import Namespace, locals_of, source_of
from checker.objects.runtimes.aio.stand_ins import STAND_INS
from checker.objects.runtimes.programs.command import parse_command
from checker.objects.runtimes.programs.finalizing import ProgramObjects, flush_files
from checker.objects.runtimes.programs.importing import Importer, ProjectFiles
from checker.objects.runtimes.programs.settings import check_environment
from checker.objects.runtimes.programs.streams import InputPipe, OutputPipe, open_pipe
from checker.objects.runtimes.threads import loop as thread_loop
from checker.objects.runtimes.threads.scheduler import Scheduler
from checker.objects.runtimes.threads.stacks import passes_on
from checker.objects.runtimes.threads.thread import place_of
from checker.objects.world import disk
from checker.objects.world.lifecycle import ProgramExitError, call_at_exit, is_injected, shut_down_logging, stop
from checker.objects.world.node import ProgramLaunch
from checker.objects.world.process import HIDDEN, NodeProcess
from checker.objects.world.signals import call_handler

_MAIN_FUNCTIONS: Final = 3  # the locals of so many outermost functions are variables of the program
_QUOTED_LINES: Final = 5
_INSTALLED_SCRIPTS: Final = sysconfig.get_path("scripts")  # the commands of packages, such as `uvicorn`
_OF_LOOP: Final = vars(thread_loop)


class RunningProgram(NodeProcess):
    """The process of a program, with its main thread. *is_first* is false after a restart."""

    def __init__(self, files: ProjectFiles, scheduler: Scheduler, launch: ProgramLaunch, *, is_first: bool) -> None:
        command, folder = parse_command(launch.command), disk.resolve(".")
        env = {**dict(command.env), **launch.env}
        check_environment(env)
        if "HOSTNAME" in os.environ:
            env.setdefault("HOSTNAME", str(scheduler.node.name))
        self._target, self._on_exit, self._scheduler, self._is_first = (
            command.target,
            launch.on_exit,
            scheduler,
            is_first,
        )
        folders = folder, launch.caller_folder, _INSTALLED_SCRIPTS
        self._script = None if command.is_module else files.script(command.target, *folders)
        first = [folder, launch.caller_folder] if self._script is None else [disk.parent_of(self._script)]
        given = map(disk.resolve, filter(None, env.get("PYTHONPATH", "").split(os.pathsep)))
        self.pipes = InputPipe(scheduler), OutputPipe(scheduler, 1, launch.on_stdout), OutputPipe(scheduler, 2, None)
        streams = tuple(open_pipe(pipe, buffering=0 if env.get("PYTHONUNBUFFERED") else -1) for pipe in self.pipes)
        super().__init__([command.target, *command.arguments], [*first, *given, *files.real_path], env, streams)
        self.make_private(vars(vars(multiprocessing.context)["_default_context"]), "_actual_context", None)
        self.make_private(
            vars(tempfile), "tempdir", None if env.keys() & {"TMPDIR", "TEMP", "TMP"} else tempfile.tempdir
        )
        package = top_level(command.target) if command.is_module else ""
        self._importer = Importer(self, files, package, scheduler.step, copies_libraries=launch.copies_libraries)
        self._main = self.modules["__main__"] = types.ModuleType("__main__")
        self._main.__file__ = command.target
        self._kept_frames: list[types.FrameType] = []  # main functions that started threads or ended the script
        self._last_call: types.FrameType | None = None
        self._main_coroutine: weakref.ref[Any] | None = None  # a strong reference would delay finalizers
        self.has_exited = False
        self.main_thread = scheduler.add(self._run)
        self.main_thread.is_main = True

    @property
    def contents(self) -> tuple[Any, ...]:
        """Return all that decides what this process does, beside its threads, for a snapshot."""
        modules = [sys.modules.get(name) for name in sorted(self.modules) if self.modules[name] is not HIDDEN]
        kept = [tuple(locals_of(frame).items()) for frame in self._kept_frames]
        return *modules, *kept, self.variables, self.streams, self.exit_hooks, self._on_exit, self.has_exited

    def start(self) -> Namespace:
        """Return the variables of the program. Within `make`, run it until all of its threads wait."""
        for handler in logging.root.handlers[:]:  # or `basicConfig` would do nothing
            logging.root.removeHandler(handler)
        if logging.root.level != logging.WARNING:
            logging.root.setLevel(logging.WARNING)
        if self._scheduler.current is self._scheduler.step.maker:
            self._scheduler.wait_for_program()
        self._is_first = False
        return Namespace(self._main, self._further_names)

    # --- imports ------------------------------------------------------------------------------------------------------

    @passes_on
    def import_module(self, name: str, import_library: Callable[[], Any]) -> Any:
        """Return the module *name*: the process's own copy, or else import_library()."""
        if not self._importer.is_own(name):
            if name in sys.modules:
                return import_library()
            if name in self.modules:
                raise ModuleNotFoundError(f"No module named {name!r}", name=name)
            with self.left(), STAND_INS.lifted():
                return import_library()
        thread = self._scheduler.current
        if thread is None or (thread.is_main and self._scheduler.step.maker is not None):
            return self._importer.load(name)
        thread.inner_locks += 1  # Python's import lock keeps other threads from seeing half of a module
        try:
            return self._importer.load(name)
        finally:
            thread.inner_locks -= 1

    # --- variables ----------------------------------------------------------------------------------------------------

    def _further_names(self) -> dict[str, Any]:
        """Return the locals of the main functions, and the project's modules."""
        return self.look_up(RunningProgram._find_names)

    def locals_with(self, name: str) -> dict[str, Any]:
        """Return the variables of the first main function that has *name*, or none. `_further_names` is the slow twin.

        Only frames that are kept anyway are remembered. Any other one would keep its variables alive when it ends.
        """
        return self.look_up(RunningProgram._find_locals, name)

    def _find_locals(self, name: str) -> dict[str, Any]:
        coroutine = self._main_coroutine and self.main_thread.running_loop and self._main_coroutine()
        known = getattr(coroutine, "cr_frame", None), self._running_last_call()
        for frame in chain(self._kept_frames, known, self._main_frames()):
            if frame is not None and name in (variables := locals_of(frame)):
                return variables
        return {}

    def _running_last_call(self) -> types.FrameType | None:
        """Return the frame of the function that ends the script, if the script itself is still calling it."""
        caller, source = self._last_call and self._last_call.f_back, source_of(self._main)
        if caller is None or source is None or caller.f_globals is not vars(self._main):
            return None
        return self._last_call if caller.f_lasti in source.last_call_offsets else None

    def _find_names(self) -> dict[str, Any]:
        modules = {name: module for name, module in sorted(self.modules.items()) if module and "." not in name}
        return modules | _merged_locals((*self._kept_frames, *self._main_frames()))

    def advice_for_missing(self, name: str) -> str:
        """Return the end of the error for a variable that the main thread may assign after its present wait."""
        frames = [*reversed([*self._main_frames()]), *self.main_thread.own_frames()]
        codes = [frame.f_code for frame in frames]
        if self.has_exited or not any(name in (*code.co_names, *code.co_varnames, *code.co_cellvars) for code in codes):
            return ""
        return (
            f". The program waits at {place_of(frames[0])}: read getattr(program, {name!r}, None), or skip a sleep at "
            "its start with time.sleep(SECONDS) after run_program"
        )

    def _main_frames(self) -> Iterator[types.FrameType]:
        """Return the frames of the main functions, the outermost first. Each is found only when it is needed."""
        return islice(self._own_frames(), _MAIN_FUNCTIONS)

    def _own_frames(self) -> Iterator[types.FrameType]:
        stack, is_outermost = self.main_thread.stack, True
        for frame in reversed([*frames_from(stack.gr_frame or (sys._getframe(1) if stack else None))]):
            name = frame.f_code.co_qualname if frame.f_globals is _OF_LOOP else ""
            if name == "ThreadLoop.run_until_complete":
                for coroutine, awaited, _ in frames_of_task(locals_of(frame).get("task")):
                    if _is_own_function(awaited):
                        if is_outermost:
                            self._main_coroutine, is_outermost = weakref.ref(coroutine), False
                        yield awaited
            elif name == "ThreadLoop.run_forever" or frame.f_code is call_handler.__code__:
                return
            elif _is_own_function(frame):
                is_outermost = False
                yield frame

    def keep_main_locals(self) -> None:
        """Keep the variables of the main functions, which may return while their threads and tasks go on."""
        self._main_coroutine = None  # the loop may get another one
        if self._scheduler.current is self.main_thread and (self._scheduler.step.maker or not self._kept_frames):
            known = [frame.f_code for frame in self._kept_frames]
            self._kept_frames += [frame for frame in islice(self._main_frames(), 1) if frame.f_code not in known]

    def keep_last_call(self) -> None:
        """Keep the frame of the function that ends the script. An earlier one must free its locals when it returns."""
        source = source_of(self._main)
        if self._last_call is None and source is not None and source.last_call_offsets:
            for frame in frames_from(sys._getframe()):
                if frame.f_code is source.code and frame.f_lasti in source.last_call_offsets:
                    self._last_call = next(self._main_frames(), None)

    def loop_for(self, *, is_coroutine: bool) -> Any:
        """Return the event loop in which a handler of the system runs, or None if it needs a thread."""
        main = self.main_thread
        if is_coroutine:
            return next(filter(None, (thread.running_loop for thread in (main, *self._scheduler.threads))), None)
        loop = main.running_loop if self.pipes[1].on_line is None else None
        return None if loop is None or self.pipes[0].is_awaited_by(main) else loop

    # --- the main thread ----------------------------------------------------------------------------------------------

    def _run(self) -> None:
        code, cause = 0, None
        try:
            if self._script is None:
                self._importer.run_module(self._main, self._target)
            else:
                self._importer.run_script(self._main, self._script)
        except SystemExit as end:
            code, cause = self._code_of(end), end
        except KeyboardInterrupt, asyncio.CancelledError:  # Many handlers of signals end the main function so.
            if not self._scheduler.node.memory.was_signalled:
                raise
            code = -signal.SIGINT
        except Exception as error:
            if is_injected(self._scheduler.node, error) and self._has_only_daemons():
                self._shut_down(error)
            raise
        self._shut_down(cause)
        self.exit(code, cause)

    def _shut_down(self, cause: BaseException | None) -> None:
        """Do what the interpreter does after the main module has ended with *cause*."""
        self._keep_last_locals(cause)
        self._flush_output()
        self.has_main_ended = True
        if not self._has_only_daemons():
            with suppress(SystemExit):  # from the handler of SIGTERM
                self._scheduler.block(self._has_only_daemons, None)
        self._objects().finalize_locals([*map(locals_of, (*self._kept_frames, *_left_by(cause)))], self.exit_hooks)
        for function, given, named in self.exit_hooks[::-1]:  # Python calls none that is registered from here on.
            if (function, given, named) in self.exit_hooks:
                call_at_exit(partial(function, *given, **named))
        self.exit_hooks = []
        shut_down_logging()
        self._objects().finalize_rest()
        self._flush_output()
        flush_files(self._held_by_threads())

    def _handle_sigterm(self) -> None:
        call_handler(self._scheduler.node)

    def interrupt(self) -> None:
        """Deliver SIGTERM to the main thread."""
        self._scheduler.add(self._handle_sigterm).interrupt(self.main_thread)

    def _keep_last_locals(self, cause: BaseException | None) -> None:
        frames = _left_by(cause)[:_MAIN_FUNCTIONS]
        if self._last_call is not None and not frames and self._has_only_daemons():
            frames = [self._last_call]
        self._last_call = None
        self._kept_frames += [frame for frame in frames if frame not in self._kept_frames]

    def _objects(self) -> ProgramObjects:
        return ProgramObjects([*filter(source_of, self.modules.values())], self._held_by_threads())

    def _held_by_threads(self) -> list[Any]:
        others = [thread for thread in self._scheduler.threads if thread is not self.main_thread]
        frames = [frame for thread in others for frame in thread.own_frames()]
        return [*map(locals_of, frames), *(frame.f_globals for frame in frames if frame.f_globals is vars(self._main))]

    def _code_of(self, end: SystemExit) -> int:
        if end.code is None or isinstance(end.code, int):
            return (end.code or 0) % 256
        self.streams[2].write(f"{end.code}\n")
        return 1

    def _flush_output(self) -> None:
        for stream in (sys.stdout, self.streams[1]):
            if hasattr(stream, "flush") and not getattr(stream, "closed", False):
                stream.flush()

    def _has_only_daemons(self) -> bool:
        return self._scheduler.has_only_daemons()

    def exit(self, code: int, cause: SystemExit | None = None) -> None:
        """End the process. The calling thread never goes on."""
        scheduler, node = self._scheduler, self._scheduler.node
        if scheduler.step.is_open and node.memory.is_stopping:
            stop(node)
        elif scheduler.step.is_open:
            self.has_exited = True
            try:
                self._report_exit(code, cause)
            except Exception as error:
                scheduler.fail(error)
            node.memory.sockets = scheduler.sockets = scheduler.sockets.after_exit()
        scheduler.halt()

    def _report_exit(self, code: int, cause: SystemExit | None) -> None:
        output, errors = (pipe.tail.data.decode(errors="replace") for pipe in self.pipes[1:])
        if self._on_exit is not None:
            self._on_exit(code, errors)
            return
        node, text = self._scheduler.node, f"{self._target} exited with code {code}"
        lines = [line.strip() for line in (errors or output).strip().splitlines()[-_QUOTED_LINES:]]
        quote = f": {' | '.join(lines)}" if lines else ""
        if self._is_first and code:
            raise CannotCheckError(f"{text} when {node.name} started{quote}")
        if code:
            error = ProgramExitError(f"{text}: {cause}" if cause and not isinstance(cause.code, int) else text)
            error.details = ("its last output:", *(f"  {line}" for line in lines)) if lines else ()
            if cause is not None:
                error.__traceback__, error.__context__ = cause.__traceback__, cause.__context__
            raise error
        node.mark("exited")
        if self._is_first:
            gap = f"{text} when {node.name} started, so that node handled no event{quote}"
            if node.sends or node.writes:
                node._note_run_gap(untried(gap, Remedy.CODE))
            else:  # such as a script that never calls its main function
                node._note_run_gap(Caveat(gap, CaveatKind.INCONCLUSIVE))


read_only_attributes(RunningProgram, "contents")


def _is_own_function(frame: types.FrameType) -> bool:
    # The module comes first, because each read of `f_code` calls the audit hook.
    return bool(source_named(frame.f_globals.get("__name__")) and frame.f_code.co_flags & inspect.CO_OPTIMIZED)


def _merged_locals(frames: Iterable[types.FrameType]) -> dict[str, Any]:
    """Return the variables of all *frames*. The first one with a name has its value."""
    found: dict[str, Any] = {}
    for frame in frames:
        found = locals_of(frame) | found
    return found


def _left_by(end: BaseException | None) -> list[types.FrameType]:
    """Return the frames of the program's functions that *end* has left, the outermost first."""
    entries = traceback.walk_tb(None if end is None else end.__traceback__)
    return [frame for frame, _ in entries if _is_own_function(frame)]
