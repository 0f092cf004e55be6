"""Keeps the results of an adapter's probes for later commands, and for the workers of this one.

A stale result must never change a verdict. Three rules see to that:

1. The file's name is a hash of the adapter's name, the folder, the environment and the version of Python.
2. The file lists each source file and library that was loaded, and each file that was read while the adapter was
   loaded. If one has changed, all results are dropped.
3. A program may depend on more, such as the listing of a folder. So `confirm_probes` repeats the probes before a
   failure is reported. A pass needs leader changes and commits, which the runs read with the cached results, and a
   probe that is itself a check is never cached.
   Results that this command has measured are not repeated, so the command after a stale result always gets a verdict.

Only the command line turns the cache on. A test in Python may patch a class, which none of the first two rules sees.
"""

from __future__ import annotations

import hashlib
import os
import pickle
import sys
import time
from collections.abc import Callable, Hashable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeVar

from checker.model.support.cached_probes import DATA_FILES, IMPORTS, Imports, confirm_later
from checker.model.support.disk_cache import cache_folders, delete_oldest, read_cached, write_cached
from checker.objects.ground.line_coverage import LINES, LineCoverage

T = TypeVar("T")

MOST_BYTES: Final = 32 << 20  # of all files together
_PREFIX: Final = "probes-"
_LINES: Final = "lines"  # with the key of a probe, the key of the lines that it has run first
_MEASURED_NS: Final = "measured"  # likewise, the key of the time of its result
_STARTED_NS: Final = time.time_ns()  # before the user's code is loaded
# Shells and child processes set these variables, and none of them reaches a result.
_VOLATILE: Final = ("_", "OLDPWD", "SHLVL", "PYTHONHASHSEED", "RAFTFRAME_SECOND_PROCESS", "RAFTFRAME_PROGRESS")


class ProbeCache:
    """The results for the adapter with *name*. *sources* returns the files that it has loaded, apart from modules."""

    def __init__(self, name: str, sources: Callable[[], Iterable[str]]) -> None:
        environment = sorted(pair for pair in os.environ.items() if not pair[0].startswith(_VOLATILE))
        digest = hashlib.sha256(repr((name, Path.cwd(), environment, sys.version)).encode()).hexdigest()
        self._file, self._sources = f"{_PREFIX}{digest}.bin", sources
        self._stamps: dict[str, tuple[int, int]] = {}  # also of files that only an earlier command has loaded
        self._results: dict[Hashable, Any] = {}
        packed = next(filter(None, (read_cached(folder / self._file) for folder in cache_folders())), None)
        with suppress(Exception):  # another version of raftframe may have had other classes
            stamps, results = pickle.loads(packed or b"")
            if all(_stamp(path) == stamp for path, stamp in stamps.items()):
                self._stamps, self._results = stamps, results

    def get(self, key: Hashable, probe: Callable[[], T], may_keep: Callable[[T], bool]) -> T:
        """Return the result of *probe*, or the one that is stored for *key*. Store a new one if *may_keep* agrees."""
        lines = self._results.get((_LINES, key)) if LINES.is_on else LineCoverage()
        if key in self._results and lines is not None:
            LINES.borrowed += lines  # or the report would call the code unreached that only this probe runs
            if self._results.get((_MEASURED_NS, key), 0) < _STARTED_NS:
                confirm_later((self, key), partial(self._confirm, key, probe, IMPORTS[-1]))
            known: T = self._results[key]
            return known
        before = LINES.result()
        result = probe()
        if may_keep(result):
            self._results[key], self._results[_MEASURED_NS, key] = result, time.time_ns()
            if LINES.is_on and not (after := LINES.result()).obstacle:
                self._results[_LINES, key] = LineCoverage(after.lines - before.lines)
            self._save()
        return result

    def _confirm(self, key: Hashable, probe: Callable[[], object], imports: Imports) -> bool:
        """Check whether *probe* has the result that is stored for *key*. If not, drop all results."""
        with imports(), suppress(Exception):  # the next command will show it
            if probe() == self._results[key]:
                return True
        self._results.clear()
        self._save()
        return False

    def _save(self) -> None:
        modules = (vars(module).get("__file__") for module in [*sys.modules.values()] if type(module) is type(sys))
        stamps, changing = self._stamps, ("/dev/", "/proc/", "/sys/", *(f"{one}{os.sep}" for one in cache_folders()))
        data = (path for path in DATA_FILES if not path.startswith(changing) and not path.endswith(".pyc"))
        stamps |= {path: _stamp(path) for path in {*filter(None, modules), *self._sources(), *data} - stamps.keys()}
        is_edited = any(changed_ns > _STARTED_NS for changed_ns, _ in stamps.values())  # since it was loaded, perhaps
        packed = pickle.dumps((stamps, {} if is_edited else self._results))
        if folder := write_cached(cache_folders(), self._file, packed):
            delete_oldest(folder, _PREFIX, MOST_BYTES)


def _stamp(path: str) -> tuple[int, int]:
    with suppress(OSError):
        status = Path(path).stat()
        return max(status.st_mtime_ns, status.st_ctime_ns), status.st_size
    return 0, 0
