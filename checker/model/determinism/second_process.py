"""Repeats steps in a process with another hash seed, and compares the results.

Python hashes text differently in every process, so a set of text has another order there. A step that builds such a set
and iterates over it gives the same result as long as the process lives, and another one in the next process.
`step_runner.py` cannot detect that.

The other process starts when the first check begins, and imports the user's code while the search runs. It serves all
checks of this process. If a file that it may have imported changes, it is replaced. A difference can have other causes:
a test that patched the code, a global variable, or a cache that an object fills when it is read. So a difference counts
only if new processes, which have done the same work, also disagree with each other.
"""

from __future__ import annotations

import atexit
import importlib
import os
import pickle
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Any, Final

from attrs import frozen

from checker.child_process import ChildProcess, parent_pipes
from checker.model.describing.description import Description
from checker.model.describing.step_differences import describe_result
from checker.model.exclusive import are_logs_muted, without_logs
from checker.model.identity import is_same
from checker.model.preemption import PREEMPTION, holds_thread
from checker.model.step_runner import NOT_USER_CODE, describe_error
from checker.model.system import ActorId, Disconnected, Event, State, Step, Steps, System, as_result, as_steps

SWITCH: Final = "RAFTFRAME_SECOND_PROCESS"  # in the environment: "off" leaves all of this out
SWITCHED_OFF: Final = f"{SWITCH} is off"
SEEDS: Final = tuple(map(str, range(1, 8)))
MAX_STEPS: Final = 1_000
TIMEOUT_S: Final = 30.0
MAX_DIFFERENCES: Final = 5  # differences that are looked into

RecordedStep = tuple[ActorId, State, Event, Step | Steps | None]


@frozen
class Difference:
    """A step that had the result *there* in another process. `place` is its index among the compared steps.

    `description` was made there too: a state may look different here, if it travels as a history of events.
    """

    place: int
    there: Any  # a Step, None, or a sentence about an exception
    description: Description


class CannotCompare(Exception):
    """The steps cannot be compared with another process. The message says why."""


class SecondProcess(ChildProcess):
    """A process with its own hash seed that runs steps."""

    def __init__(self, seed: str) -> None:
        self.files = user_files()
        environment = {**os.environ, "PYTHONHASHSEED": seed, SWITCH: "off"}
        super().__init__(__name__, stderr=subprocess.DEVNULL, env=environment)

    @property
    def is_current(self) -> bool:
        """Check whether the process is alive, belongs to this process, and has imported no file that changed since."""
        if self.owner != os.getpid() or self._process.poll() is not None:
            return False
        now = user_files()
        changed = any(now.get(name, stamp) != stamp for name, stamp in self.files.items())
        self.files = {**now, **self.files}
        return not changed

    def prepare(self, system: System) -> None:
        """Let the process import the module of *system*. This does not wait for it."""
        with suppress(OSError):
            self.send((sys.path, type(system).__module__, _main_module()))

    def compare(self, system: System, steps: Sequence[RecordedStep], patience_s: float) -> list[Difference]:
        """Return the first of *steps* that have a different result there. Raise CannotCompare if there is no answer."""
        try:
            packed = pickle.dumps((system, list(steps)), pickle.HIGHEST_PROTOCOL)
        except (Exception, SystemExit) as error:
            raise CannotCompare(f"the system or its states cannot be pickled: {describe_error(error)}") from error
        if b"__main__" in packed and _main_module() is None:
            raise CannotCompare("it is defined in a script that cannot be imported: put it into a module")
        try:
            answer = self.ask([packed, are_logs_muted()], patience_s)
        except (Exception, SystemExit) as error:  # it has ended, or what it returned cannot be unpickled
            self.end()
            raise CannotCompare("the other process gave no answer in time, or ended") from error
        except BaseException:  # Ctrl-C: its answer must not be taken for that to the next request
            self.end()
            raise
        if isinstance(answer, str):
            raise CannotCompare(answer)
        differences: list[Difference] = answer
        return differences


class _Shared:
    """The process that serves all checks of this one."""

    process: SecondProcess | None = None
    lock = threading.Lock()


def begin(system: System) -> None:
    """Start the other process, unless it runs already, and let it import the code of *system*."""
    if os.environ.get(SWITCH) == "off":
        return
    with _Shared.lock:
        if _Shared.process is None or not _Shared.process.is_current:
            _end()
            with suppress(OSError):  # the system has no room for one more
                _Shared.process = SecondProcess(_seeds()[0])
        if _Shared.process is not None:
            _Shared.process.prepare(system)


def find_difference(system: System, steps: Sequence[RecordedStep], patience_s: float = TIMEOUT_S) -> Difference | None:
    """Return the first of *steps* whose result depends on the hash seed, or None.

    Raise CannotCompare if the steps cannot be compared. Call `begin` first.
    """
    begun = time.perf_counter()
    if os.environ.get(SWITCH) == "off":
        raise CannotCompare(SWITCHED_OFF)
    with _Shared.lock:
        if _Shared.process is None:
            raise CannotCompare("no other process could be started")
        found = _Shared.process.compare(system, steps, patience_s)
    if not found:
        return None
    return found[_confirm(system, [(*steps[one.place][:3], one.there) for one in found], begun + patience_s)]


def _confirm(system: System, steps: Sequence[RecordedStep], until: float) -> int:
    """Return the index of a step on which new processes with different seeds disagree.

    Raise CannotCompare if there is none.
    """
    for number, seed in enumerate(_seeds()):
        other = SecondProcess(seed)
        try:
            other.prepare(system)
            disagreeing = other.compare(system, steps, max(0.0, until - time.perf_counter()))
        finally:
            other.end()
        if number and disagreeing:
            return disagreeing[0].place
        results = {one.place: one.there for one in disagreeing}  # the others are compared with the first
        steps = [(*step[:3], results.get(place, step[3])) for place, step in enumerate(steps)]
    raise CannotCompare("steps give different results in any other process: they depend on a global, or were patched")


def _seeds() -> list[str]:
    return [seed for seed in SEEDS if seed != os.environ.get("PYTHONHASHSEED")]


@atexit.register
def _end() -> None:
    if _Shared.process is not None:
        _Shared.process.end()
        _Shared.process = None


def user_files() -> dict[str, tuple[str, int]]:
    """Return the file of each module that belongs to the user, with the time of its last change."""
    return dict(_stamps())


def _stamps() -> Iterator[tuple[str, tuple[str, int]]]:
    for name, module in list(sys.modules.items()):
        file = getattr(module, "__file__", None)
        if isinstance(file, str) and not file.startswith(NOT_USER_CODE):
            with suppress(OSError):
                yield name, (file, os.stat(file).st_mtime_ns)  # noqa: PTH116  # twice as fast


def _main_module() -> dict[str, str] | None:
    """Return the data that the other process needs to import the running script, or None if it must not import it.

    As for `multiprocessing`, `if __name__ == "__main__":` marks the part of the script that must not run again.
    """
    main = sys.modules["__main__"]
    file = getattr(main, "__file__", None)
    if file is None:
        return None
    with suppress(OSError, ValueError):
        if re.search(r"^if __name__ == ['\"]__main__['\"]", Path(file).read_text(encoding="utf-8"), re.MULTILINE):
            spec = getattr(main, "__spec__", None)
            return (
                {"init_main_from_path": str(Path(file).absolute())}
                if spec is None
                else {"init_main_from_name": spec.name}
            )
    return None


# --- in the other process ---------------------------------------------------------------------------------------------


def serve() -> None:
    """Answer requests until the input ends. The user's code gets an empty standard input and output of its own."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    requests, answers = parent_pipes()
    main: dict[str, str] | None = None
    with suppress(EOFError):
        while True:
            request = pickle.load(requests)
            if isinstance(request, tuple):
                sys.path[:], module, main = request
                importlib.invalidate_caches()
                with suppress(Exception, SystemExit):  # it shows when a system is unpickled
                    _import_main(main) if module == "__main__" else __import__(module)
                continue
            packed, is_muted = request
            with without_logs() if is_muted else nullcontext():  # a node's log file is part of its state
                pickle.dump(_answer(packed, main), answers, pickle.HIGHEST_PROTOCOL)
            answers.flush()


def _answer(packed: bytes, main: dict[str, str] | None) -> list[Difference] | str:
    """Return the steps that have a different result here, or a sentence if they cannot be run."""
    try:
        if b"__main__" in packed:
            _import_main(main)
        system, steps = pickle.loads(packed)
    except (Exception, SystemExit) as error:
        return f"its code cannot be imported in another process: {describe_error(error)}"
    found = []
    for place, (actor, state, event, expected) in enumerate(steps):
        outcomes = () if isinstance(expected, str) else as_steps(expected)
        with PREEMPTION.only_if(any(holds_thread(step.choice) for step in outcomes)):  # as the step was taken
            there = _run_step(system, actor, state, event)
        if not _is_same(there, expected):
            found.append(Difference(place, there, describe_result(system, there)))
            if len(found) == MAX_DIFFERENCES:
                break
    return found


def _import_main(main: dict[str, str] | None) -> None:
    if main is not None:
        from multiprocessing.spawn import prepare

        prepare(dict(main))  # does nothing if the script is imported already


def _run_step(system: System, actor: ActorId, state: State, event: Event) -> Any:
    try:
        result = system.step(actor, state, event)
        if result is None and isinstance(event, Disconnected):
            return Step(state)  # as in the search: an actor cannot refuse the notice, only ignore it
        return as_result(as_steps(result))
    except (Exception, SystemExit) as error:
        return f"it raises {describe_error(error)}"


def _is_same(one: object, other: object) -> bool:
    try:
        return is_same(one, other, across_processes=True)
    except (Exception, SystemExit):
        return False
