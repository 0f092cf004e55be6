"""Collects `*.scenario` files as tests, one item for each instance of their parameters.

The hooks are in `raftframe_entry`, which imports this module when it finds a scenario file. A failed scenario shows its
diagnostics instead of a traceback. A known bug, or a failure in the project's baseline, is an expected failure (x). A
scenario that needs a missing feature is skipped. A cut search or a false premise fails, because `unknown` is not
`pass`. `-k` selects tags.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scenarios.language.project import relative_if_inside

if TYPE_CHECKING:
    from checker.traces.trace import Trace
    from scenarios.language.loaded import Instance, LoadedFile
    from scenarios.runner import InstanceResult

MOST_HEADER_BYTES = 1 << 16


class BadScenario(pytest.Collector.CollectError):
    """Raised for a file with errors. The text is its diagnostics."""


class ScenarioFailure(Exception):
    """Raised when a scenario fails. The text is its diagnostics. `line` has failed, `trace` is the run."""

    def __init__(self, text: str, line: int = 1, trace: Trace | None = None) -> None:
        super().__init__(text)
        self.line = line
        self.trace = trace


class BaselineWarning(UserWarning):
    """The project's baseline should be recorded again."""


class ScenarioFile(pytest.File):
    """One `*.scenario` file. A library, which has only defines, has no items."""

    def collect(self) -> Iterator[ScenarioItem]:
        """Yield one item for each instance. Raise BadScenario if the file has errors."""
        from checker.model.support.decoding import preview_of
        from scenarios.language.diagnostics import render_all
        from scenarios.language.loader import load_if_fit
        from scenarios.language.project import is_scenario
        from scenarios.runner.setting_up import vocabulary_by_import

        with self.path.open("rb") as file:
            start = preview_of(file.read(MOST_HEADER_BYTES))
        if not start.strip() or not is_scenario(start):
            pytest.skip("not a scenario of raftframe: it has no line `scenario: TITLE`", allow_module_level=True)
        path = relative_if_inside(self.path, self.config.invocation_params.dir)
        loaded = load_if_fit(
            path,
            mode=self.config.getoption("--scenario-mode"),
            vocabulary_of=vocabulary_by_import,
            system=self.config.getoption("--scenario-system"),
        )
        if loaded.errors:
            raise BadScenario(render_all(loaded.errors))
        for instance in loaded.instances:
            yield ScenarioItem.from_parent(self, name=_item_name(instance), loaded=loaded, instance=instance)


class ScenarioItem(pytest.Item):
    """One instance of a scenario."""

    # pytest passes arguments of its own through from_parent, hence Any.
    def __init__(self, *, loaded: LoadedFile, instance: Instance, **pytest_own: Any) -> None:
        super().__init__(**pytest_own)
        self.loaded = loaded
        self.instance = instance
        self.extra_keyword_matches.update(instance.header.tags)
        self.user_properties.append(("scenario", instance.header.title))  # --junitxml writes it
        self._ends_early, self._runs_to_end = True, False

    def runtest(self) -> None:
        """Run the instance, and raise the exception that stands for its verdict in pytest."""
        from scenarios.raft.adapter.portable import is_in_suite
        from scenarios.runner.files import run_in_pytest, with_output

        result = run_in_pytest(self._run_and_judge, self.instance, self._state_map)
        again = partial(self._run, keep_going=bool(result.other_runs))
        shown = result if is_in_suite(result.id) else with_output(result, self.instance, again)
        conclude(shown, is_verbose=self.config.getoption("verbose", 0) > 0)

    def _run_and_judge(self) -> InstanceResult:
        """Return the result of a run, with the verdict that the project's baseline gives it."""
        from checker.errors import UsageError
        from checker.traces.baseline import Baseline
        from scenarios.baseline import project_baseline
        from scenarios.commands.known_failures import KnownFailures
        from scenarios.raft.adapter.portable import is_in_suite

        folder = Path.cwd() if is_in_suite(self.instance.id) else self.path.parent
        try:
            system = self.config.getoption("--scenario-system")
            path = project_baseline(folder, system=system, state_map=self._state_map)
            known = None if path is None else KnownFailures(Baseline.read(path), system=system)
        except UsageError as error:
            raise ScenarioFailure(str(error)) from None
        if known is None:
            return self._run()
        self._ends_early = not known.may_accept(self.instance)
        self._runs_to_end = known.needs_whole_run(self.instance)
        result = known.judge_instance(self._run(keep_going=known.keeps_going(self.instance)))
        for note in known.finish():
            warnings.simplefilter("always", BaselineWarning)  # the filter `error` must not fail a fixed scenario
            warnings.warn(note, BaselineWarning, stacklevel=1)
        return result

    def _run(self, *, keep_going: bool = False) -> InstanceResult:
        from scenarios.runner.files import run_instance

        seed, text = self.config.getoption("--scenario-seed"), self.loaded.text
        return run_instance(
            self.instance,
            seed=seed,
            state_map=self._state_map,
            text=text,
            keep_going=keep_going,
            ends_early=self._ends_early,
            runs_to_end=self._runs_to_end,
        )

    @property
    def _state_map(self) -> str | None:
        return None if self.instance.header.names_its_rules else self.config.getoption("--scenario-state-map")

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Return the diagnostics of a failed scenario. Any other exception is a bug of raftframe and keeps its
        traceback.
        """
        if isinstance(excinfo.value, ScenarioFailure):
            return str(excinfo.value)
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int, str]:
        """Return the path and the title of the scenario."""
        return self.path, 0, f"{self.name}: {self.instance.header.title}"


def conclude(result: InstanceResult, *, is_verbose: bool = False) -> None:
    """Raise the exception that stands for the verdict in pytest."""
    if result.verdict == "skip":
        pytest.skip(result.reason)
    if result.verdict == "known-bug":
        pytest.xfail(result.reason)
    if result.verdict == "unknown":
        if result.unmet_premise is not None:
            raise ScenarioFailure(f"unknown: {result.reason}", result.unmet_premise.line)
        raise ScenarioFailure(f"unknown: {result.reason}; raise the limit, or make the space smaller")
    if result.ok:
        from checker.errors import EmptyPassWarning

        for found in result.warnings:
            warnings.warn(
                f"raftframe: this pass says little: {found.span}: {found.message}", EmptyPassWarning, stacklevel=1
            )
    else:
        reports = result.failure_texts() if is_verbose else [result.report()]
        replay = result.replay_command and f"  replay: {result.replay_command}"
        text = "\n".join(filter(None, [*reports, result.reason, replay]))
        raise ScenarioFailure(text, (result.cause or result.failures[0]).line, result.trace)


def _item_name(instance: Instance) -> str:
    """Return `N=3,point=after`, or the file's name if there are no parameters."""
    from scenarios.language.project import split_instance_id

    return split_instance_id(instance.id)[1] or Path(instance.path).stem
