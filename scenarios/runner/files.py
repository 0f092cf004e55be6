"""Runs files: loads them, runs each instance, and rewrites golden lines."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any
from warnings import warn

from attrs import evolve

from checker.model.describing.debugging import DEBUGGING, without_breakpoints
from checker.model.describing.logged_errors import LOGGED_ERRORS
from checker.model.faults.write_faults import LATE_WRITE
from checker.model.late_threads import restarts_for_threads
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.support.programs import programs_of
from checker.traces.files import write_file
from checker.traces.recorder import print_output_of, stop_before_blamed_step
from checker.traces.trace import Trace
from scenarios.language.diagnostics import render_all
from scenarios.language.editing import renumber
from scenarios.language.files import read_text
from scenarios.language.layout import split_lines
from scenarios.language.loaded import Instance, LoadedFile
from scenarios.language.loader import load
from scenarios.language.project import is_shipped
from scenarios.language.vocabulary import MODES
from scenarios.runner.counterexamples.saved_steps import needs_search
from scenarios.runner.dialect import Handlers, Overrides, Progress
from scenarios.runner.execution import execute_instance
from scenarios.runner.importing import importing_from
from scenarios.runner.reporting import Sources
from scenarios.runner.results import Failure, FileResult, InstanceResult, RunInterrupt, Verdict, report_name
from scenarios.runner.run import AnyRun, Recording
from scenarios.runner.setting_up import NO_OVERRIDES, code_folders, vocabulary_by_import
from scenarios.runner.verbs import HANDLERS
from scenarios.saved_reports import scenarios_in

Select = Callable[[Instance], bool]


def load_to_run(path: str | Path | None, **options: Any) -> LoadedFile:
    """Load a file as `load` does, with the words of its system. This imports the system."""
    return load(path, vocabulary_of=vocabulary_by_import, **options)


def _with_its_system(instance: Instance, text: str | None) -> LoadedFile:
    """Load the file of *instance* again, which was loaded without an import of its system."""
    system = instance.header.system_flag
    settings = instance.header.replaced_settings
    return load_to_run(instance.path, text=text, mode=instance.mode, system=system, settings=settings)


def run_file(
    path: str | Path,
    mode: str = "sim",
    *,
    seed: int | None = None,
    state_map: str | None = None,
    select: Select | None = None,
    to_line: int | None = None,
    update: bool = False,
    system: str | None = None,
) -> FileResult:
    """Run the instances of the file at *path* that *select* accepts (None: all).

    *seed*, *state_map* and *system* override the header. *to_line* ends the run after that line. *update* rewrites
    golden lines in the file. Raise ValueError for an unknown mode.
    """
    if mode not in MODES:
        raise ValueError(f"this runner knows the modes {', '.join(MODES)}, not {mode!r}")
    loaded = load_to_run(path, mode=mode, system=system)
    return run_loaded(
        loaded,
        seed=seed,
        state_map=state_map,
        select=select,
        to_line=to_line,
        update=update,
    )


def run_paths(paths: Iterable[str | Path], **options: object) -> Iterator[FileResult]:
    """Run each file, and each `*.scenario` file below each folder, in sorted order. Skip libraries."""
    for path in paths:
        files = scenarios_in(Path(path)) if Path(path).is_dir() else [Path(path)]
        for file in files:
            result = run_file(file, **options)  # type: ignore[arg-type]  # the same options
            if result.instances or result.errors:
                yield result


def run_loaded(
    loaded: LoadedFile,
    *,
    seed: int | None = None,
    state_map: str | None = None,
    select: Select | None = None,
    to_line: int | None = None,
    update: bool = False,
    event_logs: Path | None = None,
    progress: Progress = nullcontext,
    keep_going: Select | None = None,
    ends_early: Select | None = None,
    runs_to_end: Select | None = None,
) -> FileResult:
    """Run a loaded file. Real servers write their events below *event_logs*, to a folder for each instance.

    The searches of instances that *keep_going* accepts go on after a violation. Instances that *ends_early* accepts end
    soon after one, and those that *runs_to_end* accepts never do. `run_file` has the other arguments.
    """
    if any(instance.vocabulary.is_open for instance in loaded.instances):
        loaded = _with_its_system(loaded.instances[0], loaded.text)
    chosen = [instance for instance in loaded.instances if select is None or select(instance)]
    sources = Sources({loaded.path: split_lines(loaded.text)})
    results: list[InstanceResult] = []
    recordings: list[Recording] = []
    for instance in chosen:
        folder = None if event_logs is None else event_logs / report_name(instance.id)
        overrides = Overrides(
            seed,
            state_map,
            folder,
            progress,
            keep_going=keep_going is not None and keep_going(instance),
            ends_early=ends_early is not None and ends_early(instance),
            runs_to_end=runs_to_end is not None and runs_to_end(instance),
        )
        try:
            result, run = execute_guarded(instance, sources, HANDLERS, overrides, to_line=to_line)
        except KeyboardInterrupt as interrupt:
            raise RunInterrupt(*results, *(interrupt.results if isinstance(interrupt, RunInterrupt) else ())) from None
        results.append(result)
        recordings += run.recordings if run is not None else []
    if update:
        _update(loaded.path, recordings)
        results = [_without_golden(result) for result in results]
    return FileResult(loaded.path, tuple(results), loaded.diagnostics)


def run_instance(
    instance: Instance,
    *,
    seed: int | None = None,
    state_map: str | None = None,
    to_line: int | None = None,
    text: str | None = None,
    keep_going: bool = False,
    ends_early: bool = False,
    runs_to_end: bool = False,
) -> InstanceResult:
    """Run one instance. *text* is the content of its file, for messages (None: read it)."""
    if instance.vocabulary.is_open:
        loaded = _with_its_system(instance, text)
        failures = tuple(Failure("setup", error.span.line, 0, error) for error in loaded.errors)
        if failures:
            return InstanceResult(id=instance.id, verdict=Verdict.FAIL, failures=failures)
        instance = next(each for each in loaded.instances if each.id == instance.id)
    sources = Sources({} if text is None else {instance.path: split_lines(text)})
    overrides = Overrides(seed, state_map, keep_going=keep_going, ends_early=ends_early, runs_to_end=runs_to_end)
    return execute_guarded(instance, sources, HANDLERS, overrides, to_line=to_line)[0]


@restarts_for_threads
def execute_guarded(
    instance: Instance,
    sources: Sources,
    handlers: Handlers,
    overrides: Overrides = NO_OVERRIDES,
    *,
    to_line: int | None = None,
) -> tuple[InstanceResult, AnyRun | None]:
    """Do `execute_instance`. If a saved counterexample no longer fails, search the runs near it too.

    A false premise skips a file of the library. The user's own file is about the user's system, so it has no verdict.
    """
    if NO_HANDLER_ERROR in instance.header.ignored and not LOGGED_ERRORS.are_ignored:
        with LOGGED_ERRORS.ignored_if(True):  # A report repeats steps, so its parts must be made in here too.
            result, run = execute_guarded(instance, sources, handlers, overrides, to_line=to_line)
            return result.detached(keeps_trace=True), run
    result, run = execute_instance(instance, sources, handlers, overrides, to_line=to_line)
    if result.verdict is Verdict.FAIL and instance.header.signature:
        _ = result.trace  # It repeats steps. Like the search that has saved the file, they may request a library.
    if result.unmet_premise is not None and not is_shipped(instance.path):
        return evolve(result, verdict=Verdict.UNKNOWN), run
    if run is None or to_line is not None or result.verdict is Verdict.SKIP:
        return result, run
    if result.verdict is Verdict.PASS and overrides.seed is None and (seeds := run.setup.nearby_seeds(run)):
        from scenarios.runner.counterexamples.regression import search_seeds  # slow to import: the search

        return search_seeds(result, run, seeds, overrides), run
    if not needs_search(run):
        return result, run
    from scenarios.runner.counterexamples.regression import search_nearby  # slow to import: the search

    result = search_nearby(result, run, evolve(overrides, event_logs=None, ends_early=False))
    return evolve(result, has_diverged=run.divergence is not None), run


def with_output(
    result: InstanceResult, instance: Instance, run: Callable[[], InstanceResult], replayed_steps: range | None = None
) -> InstanceResult:
    """Return the failed *result* with the lines that its steps print. *run* runs its *instance* again.

    A run keeps no output, because that takes each step twice. Real servers and searches are not run again.
    An adapted server whose code waits shows its output only in *replayed_steps*, if these are given.
    """
    has_code = (instance.header.system or instance.header.app) is not None
    if result.ok or result.trace is None or result.explorations or instance.mode != "sim" or not has_code:
        return result
    with DEBUGGING.session(is_interactive=False, replayed_steps=replayed_steps), without_breakpoints():
        repeated = run()
        runs = (repeated, *repeated.other_runs)
        again = (
            next((one for one in runs if [*map(str, one.failures)] == [*map(str, result.failures)]), repeated).trace
            if result.other_runs
            else repeated.trace
        )
    trace = result.trace if again is None else result.trace.with_output_of(again)
    return evolve(result, make_trace=lambda: trace)


def debug_instance(instance: Instance, trace: Trace, *, state_map: str | None = None, line: int | None = None) -> str:
    """Do `stop_before_blamed_step` for a *trace* of *instance*. The step needs the modules that its run had."""
    with importing_from(code_folders(instance, state_map)), programs_of(instance.path):
        return stop_before_blamed_step(trace, line)


def run_in_pytest(
    run: Callable[[], InstanceResult], instance: Instance, state_map: str | None = None
) -> InstanceResult:
    """Return the result of *run*, which runs *instance*. With `-s` or `--pdb`, do as `raftframe replay` does."""
    with DEBUGGING.session_of_pytest() as stops:
        result = run()
        print_output_of(result.trace)
        if stops and not result.ok and result.trace is not None:
            debug_instance(instance, result.trace, state_map=state_map)
    return result


def check_scenario(text: str, *, beside: str | Path) -> None:
    """Run the scenario *text*, and raise AssertionError unless it passes.

    Its paths are relative to the folder of the file *beside*, which is usually `__file__`.
    """
    __tracebackhide__ = True  # pytest then shows the test, not this function
    loaded = load_to_run(f"{beside} (scenario)", text=text)
    if loaded.errors:
        raise AssertionError(render_all(loaded.errors))

    def run(instance: Instance) -> InstanceResult:
        return execute_guarded(instance, Sources({loaded.path: split_lines(text)}, is_on_disk=False), HANDLERS)[0]

    for instance in loaded.instances:
        result = run_in_pytest(partial(run, instance), instance)
        if result.verdict not in (Verdict.PASS, Verdict.KNOWN_BUG):
            raise AssertionError(result.report() or f"{result.verdict}: {result.reason}")
        for warning in result.warnings:
            if warning.message.startswith(LATE_WRITE):
                warn(warning.message, stacklevel=2)


def differs_when_repeated(instance: Instance, **options: object) -> str | None:
    """Run *instance* twice. Return the first line in which the two logs differ, or None if they are equal."""
    first, second = (run_instance(instance, **options) for _ in range(2))  # type: ignore[arg-type]  # the same options
    for line, other_line in zip(first.log, second.log, strict=False):
        if line.encode() != other_line.encode():
            return f"first run:  {line}\nsecond run: {other_line}"
    if len(first.log) != len(second.log):
        return f"the first run has {len(first.log)} lines of log, the second {len(second.log)}"
    return None


# --- golden lines ----------------------------------------------------------------------------------------------------


def _update(path: str, recordings: Collection[Recording]) -> None:
    """Write the output of each `show` with golden lines into the file, below its line. The first instance decides."""
    lines = split_lines(read_text(Path(path)).removesuffix("\n"))
    by_line: dict[int, Recording] = {}
    for recording in recordings:
        span = recording.statement.span
        if recording.statement.golden is not None and span.path == path:
            by_line.setdefault(span.line, recording)
    if not by_line:
        return
    growth: dict[int, int] = {}
    for number in sorted(by_line, reverse=True):
        end = number
        while end < len(lines) and lines[end].lstrip().startswith("|"):
            end += 1
        indent = lines[number][: len(lines[number]) - len(lines[number].lstrip())] if end > number else "  "
        lines[number:end] = [f"{indent}| {line}" for line in by_line[number].lines]
        growth[number] = len(by_line[number].lines) - (end - number)
    lines = renumber(lines, lambda old: old + sum(added for number, added in growth.items() if number < old))
    write_file(path, "\n".join(lines) + "\n")


def _without_golden(result: InstanceResult) -> InstanceResult:
    """Return *result* without failures of golden lines, which an update has just rewritten."""
    failures = tuple(failure for failure in result.failures if failure.check != "golden")
    if failures or result.verdict is not Verdict.FAIL:
        return evolve(result, failures=failures)
    return evolve(result, failures=(), verdict=Verdict.PASS)
