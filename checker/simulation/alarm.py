"""Watches the thread of a search from another thread: it ends a step that outlasts the time, and sees what is slow."""

from __future__ import annotations

import _thread
import signal
import sys
import threading
from collections import Counter
from pathlib import Path
from types import FrameType, TracebackType
from typing import Any, Final

from checker.engine.search_clock import SearchClock
from checker.model.introspection import is_main_thread
from checker.model.live import TimeIsUp
from checker.model.step_runner import NOT_USER_CODE
from checker.model.support.own_code import shipped_folders
from checker.objects.ground.loans import C_METHODS
from checker.objects.ground.raw_memory import raise_in_thread
from checker.objects.world.guard import GUARD

LOOK_EVERY_S: Final = 0.02
MOST_LOOKS: Final = 3_000  # each takes the interpreter's lock, and a minute of them tells enough
_SIGNAL: Final[int | None] = getattr(signal, "SIGURG", None)  # few programs use it; Windows has none
_PIPES, _OBJECTS = shipped_folders("checker/pipes"), shipped_folders("checker/objects")
PROGRAM, OBJECTS, OURS = "the program behind the pipe", "running and saving the objects", "the search itself"
_acquire, _release = C_METHODS[_thread.LockType]["acquire"], C_METHODS[_thread.LockType]["release"]


class Alarm:
    """Raises TimeIsUp in the thread that has entered it, from the time `end_s` of *clock* on.

    A signal also ends a sleep or a wait for a pipe. Only the main thread can get one; any other gets the exception
    when it next runs Python code.
    """

    def __init__(self, clock: SearchClock, end_s: float) -> None:
        self._clock, self.end_s = clock, end_s
        self._seen_s = float("-inf")  # by the watching thread
        self._places: Counter[str] = Counter()
        self._thread = threading.get_ident()
        self._caller: FrameType | None = None
        self._goes_on = _thread.allocate_lock()  # taken until the end
        _acquire(self._goes_on)
        self._watcher = threading.Thread(target=self._watch, daemon=True)
        self._handler: Any = None

    def __enter__(self) -> Alarm:
        self._caller = sys._getframe(1)
        if _SIGNAL is not None and is_main_thread():
            self._handler = signal.signal(_SIGNAL, self._ring) or signal.SIG_DFL
        self._watcher.start()
        return self

    def __exit__(self, kind: object, error: object, traceback: TracebackType | None) -> None:
        self.end_s = float("inf")
        _release(self._goes_on)
        self._watcher.join()
        if _SIGNAL is not None and self._handler is not None:
            signal.signal(_SIGNAL, self._handler)

    def slowest(self) -> tuple[str, float] | None:
        """Return where the thread has spent most of its time, and the share; None if it was never seen."""
        return next(((place, count / self._places.total()) for place, count in self._places.most_common(1)), None)

    def _ring(self, _signal: int, frame: FrameType | None) -> None:
        """Handle the signal. It may come within a step, where every clock would be that of the node."""
        if self.end_s > self._seen_s or (place := self._place(frame)) == OURS:
            return
        end = TimeIsUp()
        GUARD.note(end)  # a node that caught it would take a step that its code never takes
        if place != OBJECTS:  # else the user's next line raises it; here, objects may be half put back
            raise end

    def _watch(self) -> None:
        while not self._ends_within(LOOK_EVERY_S if self._places.total() < MOST_LOOKS else 10 * LOOK_EVERY_S):
            place = self._place(sys._current_frames().get(self._thread))
            self._places[place] += 1
            self._seen_s = self._clock.wall()
            if self._seen_s > self.end_s and place != OURS:  # our own code looks at the time itself
                self._interrupt()
                self._ends_within(10 * LOOK_EVERY_S)  # time to clean up; then once more, if a step has caught it

    def _ends_within(self, seconds: float) -> bool:
        """Wait for `__exit__`. An `Event` would take back the loan of the locks, fifty times a second."""
        if is_over := _acquire(self._goes_on, True, seconds):
            _release(self._goes_on)
        return bool(is_over)

    def _interrupt(self) -> None:
        if _SIGNAL is not None and self._handler is not None:
            signal.pthread_kill(self._thread, _SIGNAL)
        else:
            raise_in_thread(self._thread, TimeIsUp)

    def _place(self, frame: FrameType | None) -> str:
        """Return the innermost function of the user that the search has called, or else what raftframe does."""
        found = OURS
        while frame is not None and frame is not self._caller:
            file = frame.f_code.co_filename
            if not file.startswith(NOT_USER_CODE):
                return f"{frame.f_code.co_name} in {Path(file).name}"
            if file.startswith(_PIPES):
                return PROGRAM
            found = OBJECTS if file.startswith(_OBJECTS) else found
            frame = frame.f_back
        return found
