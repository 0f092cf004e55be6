"""Runs the command `raftframe` in this process, and writes where its CPU time went.

    python -P profiler.py PROFILE.json SECONDS ARGUMENT ...

The search gets CPU time as its clock, so the load of the machine does not change how it shares its time. It gets
Ctrl-C if it is still searching after SECONDS. Shrinking is not interrupted.
"""

from __future__ import annotations

import gc
import json
import math
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name
from types import FrameType
from typing import Any, Final

PHASES: Final = ("start-up", "faults", "recovery", "side search", "shrinking", "other")
PARTS: Final = ("properties", "user's code")
START_UP, FAULTS, RECOVERY, SIDE_SEARCH, SHRINKING, OTHER = PHASES
PROPERTIES, USER_CODE = PARTS
SAMPLE_EVERY_S: Final = 0.005

# These tables are all that the corpus knows of the search's internals. A name that no longer exists raises an error.
PHASE_OF_METHOD: Final = {
    "checker.simulation.sampler:Sampler.sample": FAULTS,
    "checker.simulation.sampler:Sampler._test_recovery": RECOVERY,
    "checker.simulation.sampler:Sampler._audit": OTHER,
    "checker.simulation.sampler:Sampler.sort_failures": SHRINKING,
    "checker.simulation.sampler:Sampler.shrink": SHRINKING,
    "checker.simulation.rounds:Rounds.take_next": SIDE_SEARCH,
}
EVENT_METHOD: Final = "checker.runs.run:Run._commit"
STEP_METHOD: Final = "checker.objects.world.randomness:FixedNumbers.begin_step"  # A node's start counts as a step.
PROPERTY_CODE: Final = ("checker.runs.checks:Checks", "checker.workloads.recovery:ServiceRecovery._is_true")


class Profiler:
    """Times the phases of a search exactly, and samples the parts that occur in all phases."""

    def __init__(self, limit_s: float) -> None:
        self._limit_s, self._folder = limit_s, str(Path.cwd())
        self._phase, self._since_s = START_UP, 0.0
        self._seconds = dict.fromkeys(PHASES, 0.0)
        self._events: Counter[str] = Counter()
        self._steps: Counter[str] = Counter()
        self._samples: Counter[str | None] = Counter()
        self._search_end_s: float | None = None
        self._property_code = tuple(resolve_name(name).__qualname__ for name in PROPERTY_CODE)

    def install(self) -> None:
        """Wrap the methods of the search, and start sampling."""
        for name, phase in PHASE_OF_METHOD.items():
            _wrap(name, self._timed, phase)
        _wrap(EVENT_METHOD, self._counted, self._events)
        _wrap(STEP_METHOD, self._counted, self._steps)
        signal.signal(signal.SIGPROF, self._sample)
        signal.setitimer(signal.ITIMER_PROF, SAMPLE_EVERY_S, SAMPLE_EVERY_S)

    def finish(self) -> dict[str, Any]:
        """Stop sampling, and return the profile."""
        signal.setitimer(signal.ITIMER_PROF, 0)
        self._enter(OTHER)
        total_s = self._since_s
        sample_s = total_s / max(1, self._samples.total())  # The kernel may round the interval, or merge signals.
        return {
            "total_s": total_s,
            "search_end_s": self._search_end_s or total_s,
            "seconds": {**self._seconds, **{part: self._samples[part] * sample_s for part in PARTS}},
            "events": self._events,
            "steps": self._steps,
        }

    def _enter(self, phase: str) -> None:
        now_s = time.process_time()
        self._seconds[self._phase] += now_s - self._since_s
        self._phase, self._since_s = phase, now_s

    def _timed(self, method: Callable[..., Any], phase: str) -> Callable[..., Any]:
        is_searching = phase in (FAULTS, SIDE_SEARCH)

        def timed(*arguments: Any, **keywords: Any) -> Any:
            outer = OTHER if self._phase == START_UP else self._phase
            if is_searching and time.process_time() > self._limit_s:
                self._limit_s = math.inf  # A second Ctrl-C would end the command without its report.
                signal.raise_signal(signal.SIGINT)
            self._enter(phase)
            try:
                return method(*arguments, **keywords)
            finally:
                self._enter(outer)
                if is_searching:  # After its first failing run, a search does not enter these phases again.
                    self._search_end_s = self._since_s

        return timed

    def _counted(self, method: Callable[..., Any], counts: Counter[str]) -> Callable[..., Any]:
        def counted(*arguments: Any) -> Any:
            counts[self._phase] += 1
            return method(*arguments)

        return counted

    def _sample(self, _signal: int, frame: FrameType | None) -> None:
        self._samples[self._part_of(frame)] += 1

    def _part_of(self, frame: FrameType | None) -> str | None:
        """A property includes all that it calls. The user's code includes only its calls of the standard library."""
        innermost = ""
        while frame is not None:
            if frame.f_code.co_qualname.startswith(self._property_code):
                return PROPERTIES
            if not innermost and not _is_standard(frame):
                innermost = frame.f_code.co_filename
            frame = frame.f_back
        return USER_CODE if innermost.startswith(self._folder) else None


def _is_standard(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).partition(".")[0] in sys.stdlib_module_names


def _wrap(name: str, wrapper: Callable[..., Any], *arguments: object) -> None:
    owner, _, method = name.rpartition(".")
    setattr(resolve_name(owner), method, wrapper(resolve_name(name), *arguments))


def main() -> None:
    """Run the command, and write its profile."""
    path, limit_s = Path(sys.argv[1]).resolve(), float(sys.argv[2])
    sys.argv[:3] = ["raftframe"]
    gc.disable()  # The command does the same during its imports, and then enables it again.
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job inherits that it ignores Ctrl-C.
    clocks = resolve_name("checker.engine.search_clock")
    clocks.REAL_CLOCK = clocks.SearchClock.of(time.process_time)  # Other modules copy the name when they are imported.
    # After Ctrl-C, a search has only a few seconds by the wall clock to end. A busy machine would lose its report.
    resolve_name("scenarios.commands.processes.signals").CTRL_C_S = 600
    profiler = Profiler(limit_s)
    profiler.install()
    try:
        resolve_name("raftframe_entry:main")()
    finally:
        path.write_text(json.dumps(profiler.finish()), encoding="utf-8")


if __name__ == "__main__":
    main()
