"""Saves the scenario of a failing run before any replay, so that a kill leaves a file that fails."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

from attrs import evolve

from checker.errors import UsageError
from checker.search.report import Counterexample
from checker.traces.files import write_file
from checker.views.index_page import file_names
from scenarios.commands.check.files import beside, is_free, report_paths, scenario_text
from scenarios.commands.check.flags import CheckOptions
from scenarios.commands.check.subject import Subject
from scenarios.saved_reports import without_checksum, write_report

_UNSAVED: Final = Path("draft.scenario")


def still_fails(text: str, name: str) -> bool:
    """Check whether the steps of a `portable_text` violate the property *name*."""
    from scenarios.language.loader import load  # these are slow to import: the whole runner
    from scenarios.runner.files import run_loaded
    from scenarios.runner.results import EXPECTATIONS

    failures = (one for result in run_loaded(load(_UNSAVED, text=text)).instances for one in result.failures)
    return any(not one.is_mistake and one.check in (name, *EXPECTATIONS) for one in failures)


class DraftFiles:
    """The drafts of one search, and of the *earlier* one. They lie where `write_files` will put the final scenarios."""

    def __init__(
        self, options: CheckOptions, subject: Subject, earlier: DraftFiles | None, *, saves_reports: bool
    ) -> None:
        self._options, self._subject, self._saves_reports = options, subject, saves_reports
        self._paths: dict[tuple[str, str], Path] = {}  # by the property and the name of a failure
        self._before: dict[Path, bytes | None] = {}  # the content that a draft has replaced
        if earlier is not None:
            self._paths, self._before = earlier._paths, earlier._before

    def _name(self, found: Counterexample) -> str:
        return file_names([found.signature()])[0] if self._options.keep_going else ""

    def path_of(self, found: Counterexample) -> Path | None:
        """Return the draft that stands for *found*, if there is one."""
        return self._paths.get((found.property, self._name(found)))

    def save(self, found: Counterexample) -> Path | None:
        """Write the scenario of *found*, if it is to get one. Return its path. `write_files` explains any problem."""
        from scenarios.runner.counterexamples.counterexample import DRAFTING  # slow to import: the whole runner

        if not self._options.keep_going and self.path_of(found) is None:
            self._paths = {}  # it takes the place of the earlier failure
        if (path := self.path_of(found) or self._new_path(found)) is None or (path.exists() and not path.is_file()):
            return None
        with suppress(Exception):
            options = self._options if found.seed is None else evolve(self._options, seed=found.seed)
            with DRAFTING:
                text = scenario_text(options, self._subject, found, path)
            self._write(path, text)
            self._paths[found.property, self._name(found)] = path
            return path
        return None

    def _write(self, path: Path, text: str) -> None:
        self._before.setdefault(path, path.read_bytes() if path.exists() else None)
        (write_report if self._saves_reports else write_file)(path, text)

    def set_aside(self, found: Counterexample) -> Path | None:
        """Return a copy of the draft of *found* that no other failure will replace, if it has a draft."""
        if (path := self.path_of(found)) is None or self._options.keep_going:
            return path
        copies = (path.with_stem(f"{path.stem}_earlier_{number}") for number in count(1))
        with suppress(OSError, UsageError):
            copy = next(one for one in copies if one not in self._before and is_free(one))
            self._write(copy, without_checksum(path.read_text(encoding="utf-8")))
            return copy
        return None

    def portable_text(self, found: Counterexample) -> str | None:
        """Return a scenario of *found* for the working directory, whatever kind of file the user has asked for."""
        from scenarios.runner.counterexamples.counterexample import DRAFTING  # slow to import: the whole runner

        with suppress(Exception), DRAFTING:
            return self._subject.write(found, _UNSAVED, {"ignore": ", ".join(self._options.ignore)})
        return None

    def _new_path(self, found: Counterexample) -> Path | None:
        options = self._options
        if self._saves_reports:
            return report_paths(found, self._name(found))[0]
        return beside(options, options.scenario_file, self._name(found)) if self._paths else options.scenario_file

    def withdraw(self, kept: Collection[str]) -> None:
        """Undo all drafts, except for the files that are *kept*."""
        for path in [path for path in self._before if str(path) not in kept]:
            with suppress(OSError, UsageError):
                path.unlink() if (before := self._before.pop(path)) is None else write_file(path, before)
        self._paths = {key: path for key, path in self._paths.items() if path in self._before}
