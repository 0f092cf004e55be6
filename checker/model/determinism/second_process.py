"""Repeats steps in a process with another hash seed, and compares the results.

Python hashes text differently in every process, so a set of text has another order there. A step that builds such a set
and iterates over it gives the same result as long as the process lives, and another one in the next process.
`step_runner.py` cannot detect that.
"""

from __future__ import annotations

import importlib
import os
import pickle
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

from attrs import frozen

from checker.errors import USER_ERRORS
from checker.model.describing.description import Description
from checker.model.describing.step_differences import describe_result
from checker.model.exclusive import are_logs_muted, without_logs
from checker.model.identity import is_same
from checker.model.late_threads import grants
from checker.model.preemption import PREEMPTION, is_extra_outcome
from checker.model.step_runner import NOT_USER_CODE, describe_error
from checker.model.support.child_process import ChildProcess, parent_pipes
from checker.model.system import ActorId, Disconnected, Event, Local, State, Step, Steps, System, as_result, as_steps

SWITCH: Final = "RAFTFRAME_SECOND_PROCESS"  # in the environment: "off" leaves all of this out
SWITCHED_OFF: Final = f"{SWITCH} is off"
SEEDS: Final = tuple(map(str, range(1, 8)))
MAX_STEPS: Final = 1_000
TIMEOUT_S: Final = 30.0
MAX_DIFFERENCES: Final = 5  # differences that are looked into
COMPARING: Final = SimpleNamespace(is_on=False)  # This process repeats the steps of another one.
SET_LINES: Final[dict[str, int]] = {}
"""The user's lines that have iterated over a set of strings in such a process, numbered by their last time."""
BEGIN: Final = Local("")  # in a recorded step, it stands for `System.initial`

RecordedStep = tuple[ActorId, State, Event, Step | Steps | None]


@frozen
class Difference:
    """A step that had another result in another process. `place` is its index among the compared steps.

    `description` was made there too: a state may look different here, if it travels as a history of events.
    """

    place: int
    packed: bytes  # the step with that result, which this process may be unable to reach
    description: Description
    set_lines: tuple[str, ...] = ()  # the `SET_LINES` of that process, the latest first


class CannotCompare(Exception):
    """The steps cannot be compared with another process. The message says why."""


class ComparisonTimeout(CannotCompare):
    """The other process was too slow."""


class SecondProcess(ChildProcess):
    """A process with its own hash seed that runs steps, with the function `serve` of *module*."""

    def __init__(self, seed: str, module: str = __name__) -> None:
        self.files, self._grants = user_files(), grants()
        self.needed = 1  # processes, for the code that this one has run
        environment = {**os.environ, "PYTHONHASHSEED": seed, SWITCH: "off"}
        super().__init__(module, stderr=subprocess.DEVNULL, env=environment)

    @property
    def is_current(self) -> bool:
        """Check whether the process is alive, belongs to this process, and has imported no file that changed since."""
        if self.owner != os.getpid() or self._process.poll() is not None or self._grants != grants():
            return False
        now = user_files()
        changed = any(now.get(name, stamp) != stamp for name, stamp in self.files.items())
        self.files = {**now, **self.files}
        return not changed

    def prepare(self, system: System) -> None:
        """Let the process import the module of *system*. This does not wait for it."""
        with suppress(OSError):
            self.send((sys.path, type(system).__module__, _main_module()))

    def compare(self, packs: Sequence[bytes], patience_s: float, most: int = MAX_DIFFERENCES) -> list[Difference]:
        """Return at *most* so many steps in *packs* that differ there. Raise CannotCompare without an answer."""
        try:
            answer, self.needed = self.ask([packs, are_logs_muted(), most], patience_s)
        except Exception as error:
            self.end()
            if isinstance(error, TimeoutError):
                raise ComparisonTimeout(
                    f"the other process gave no answer in {patience_s:g} s: give the search a longer time limit"
                ) from error
            raise CannotCompare("the other process has ended") from error
        except BaseException:  # Ctrl-C: its answer must not be taken for that to the next request
            self.end()
            raise
        if isinstance(answer, str):
            raise CannotCompare(answer)
        differences: list[Difference] = answer
        return differences


def pack(system: System, steps: Sequence[RecordedStep]) -> bytes:
    """Return *steps* in the form that `compare` takes. Raise CannotCompare if another process could not load them."""
    try:
        packed = pickle.dumps([(system, step) for step in steps], pickle.HIGHEST_PROTOCOL)
    except USER_ERRORS as error:
        raise CannotCompare(f"the system or its states cannot be pickled: {describe_error(error)}") from error
    if b"__main__" in packed and _main_module() is None:
        raise CannotCompare("it is defined in a script that cannot be imported: put it into a module")
    return packed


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


def serve(count_needed: Callable[[], int] = lambda: 1) -> None:
    """Answer requests until the input ends. The user's code gets an empty standard input and output of its own."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    COMPARING.is_on = True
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
            packs, is_muted, most = request
            with without_logs() if is_muted else nullcontext():  # a node's log file is part of its state
                pickle.dump((_answer(packs, main, most), count_needed()), answers, pickle.HIGHEST_PROTOCOL)
            answers.flush()


def _answer(packs: Sequence[bytes], main: dict[str, str] | None, most: int) -> list[Difference] | str:
    """Return the steps that have a different result here, or a sentence if they cannot be run."""
    try:
        if any(b"_main__" in packed for packed in packs):  # Here its module is `__mp_main__`.
            _import_main(main)
        steps = [step for packed in packs for step in pickle.loads(packed)]
    except USER_ERRORS as error:
        return f"its code cannot be imported in another process: {describe_error(error)}"
    return repeat_steps(steps, pickle.dumps, most)


def repeat_steps(
    steps: Sequence[tuple[System, RecordedStep]], dumps: Callable[[Any], bytes], most: int = MAX_DIFFERENCES
) -> list[Difference]:
    """Return the first of *steps* that have another result here."""
    found = []
    for place, (system, (actor, state, event, expected)) in enumerate(steps):
        outcomes = () if isinstance(expected, str) else as_steps(expected)
        with PREEMPTION.only_if(any(is_extra_outcome(step.choice) for step in outcomes)):  # as the step was taken
            there = _run_step(system, actor, state, event)
        if not _is_same(there, expected):
            packed = dumps([(system, (actor, state, event, there))])
            lines = tuple(sorted(SET_LINES, key=SET_LINES.__getitem__, reverse=True))
            found.append(Difference(place, packed, describe_result(system, there), lines))
            if len(found) == most:
                break
    return found


def _import_main(main: dict[str, str] | None) -> None:
    if main is not None:
        from multiprocessing.spawn import prepare

        prepare(dict(main))  # does nothing if the script is imported already


def _run_step(system: System, actor: ActorId, state: State, event: Event) -> Any:
    try:
        result = Step(system.initial(actor)) if event == BEGIN else system.step(actor, state, event)
        if result is None and isinstance(event, Disconnected):
            return Step(state)  # as in the search: an actor cannot refuse the notice, only ignore it
        return as_result(as_steps(result))
    except USER_ERRORS as error:
        return f"it raises {describe_error(error)}"


def _is_same(one: object, other: object) -> bool:
    try:
        return is_same(one, other, across_processes=True)
    except USER_ERRORS:
        return False
