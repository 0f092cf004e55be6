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
from contextlib import AbstractContextManager, nullcontext, suppress
from pathlib import Path
from typing import Any, Final, TypeAlias, TypeVar

from checker.errors import UsageError
from checker.model.support.disk_cache import cache_folders, delete_oldest, read_cached, write_cached

T = TypeVar("T")

PROBE_CACHE: Final = "RAFTFRAME_PROBE_CACHE"  # environment variable: `on` or `off`
MOST_BYTES: Final = 32 << 20  # of all files together
_PREFIX: Final = "probes-"
_LINES: Final = "lines"  # with the key of a probe, the key of the lines that it has run first
_MEASURED_NS: Final = "measured"  # likewise, the key of the time of its result
_STARTED_NS: Final = time.time_ns()  # before the user's code is loaded
# Shells and child processes set these variables, and none of them reaches a result.
_VOLATILE: Final = ("_", "OLDPWD", "SHLVL", "PYTHONHASHSEED", "RAFTFRAME_SECOND_PROCESS", "RAFTFRAME_PROGRESS")
Imports: TypeAlias = Callable[[], AbstractContextManager[object]]
IMPORTS: Final[list[Imports]] = [nullcontext]
"""The last item makes the user's present modules importable again. A scenario unloads them when it ends, and a probe
without them could not even pickle a message."""
DATA_FILES: Final = set[str]()  # that were read while the user's code was loaded
_UNCONFIRMED: Final[dict[tuple[ProbeCache, Hashable], tuple[Callable[[], object], Imports]]] = {}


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
        from checker.objects.ground.line_coverage import LINES, LineCoverage  # the built-in Raft needs none of it

        lines = self._results.get((_LINES, key)) if LINES.is_on else LineCoverage()
        if key in self._results and lines is not None:
            LINES.borrowed += lines  # or the report would call the code unreached that only this probe runs
            if self._results.get((_MEASURED_NS, key), 0) < _STARTED_NS:
                _UNCONFIRMED.setdefault((self, key), (probe, IMPORTS[-1]))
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

    def _save(self) -> None:
        modules = (vars(module).get("__file__") for module in [*sys.modules.values()] if type(module) is type(sys))
        stamps, changing = self._stamps, ("/dev/", "/proc/", "/sys/", *(f"{one}{os.sep}" for one in cache_folders()))
        data = (path for path in DATA_FILES if not path.startswith(changing) and not path.endswith(".pyc"))
        stamps |= {path: _stamp(path) for path in {*filter(None, modules), *self._sources(), *data} - stamps.keys()}
        is_edited = any(changed_ns > _STARTED_NS for changed_ns, _ in stamps.values())  # since it was loaded, perhaps
        packed = pickle.dumps((stamps, {} if is_edited else self._results))
        if folder := write_cached(cache_folders(), self._file, packed):
            delete_oldest(folder, _PREFIX, MOST_BYTES)


def confirm_probes() -> None:
    """Repeat each probe whose result has come from an earlier command. Raise UsageError if a result differs."""
    while _UNCONFIRMED:
        cache, key = first = next(iter(_UNCONFIRMED))  # later probes rest on earlier ones
        (probe, imports), is_same = _UNCONFIRMED.pop(first), False
        with imports(), suppress(Exception):  # the next command will show it
            is_same = probe() == cache._results[key]
        if not is_same:
            _UNCONFIRMED.clear()
            cache._results.clear()
            cache._save()
            raise UsageError(
                "the Raft behaves differently than in an earlier command, although its code is the same. That "
                f"command's probes are no longer cached, so run this one again; {PROBE_CACHE}=off avoids the cache"
            )


def _stamp(path: str) -> tuple[int, int]:
    with suppress(OSError):
        status = Path(path).stat()
        return max(status.st_mtime_ns, status.st_ctime_ns), status.st_size
    return 0, 0
