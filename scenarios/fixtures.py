"""Fixtures of pytest that give a test a cluster. Import them in the test's module, or in `conftest.py`.

    from scenarios import pausing_cluster, simulated_cluster

A test that passes fails after all if one of its clusters has violated a property, or has failed a check. A test that
fails gets a page with the run of each cluster, as a scenario does.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Generator, Iterator, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final

import pytest
from attrs import frozen

from checker.model.system_info import record_for_pytest
from checker.traces.trace import Trace

if TYPE_CHECKING:
    from checker.raft.builtin.watched_cluster import WatchedCluster
    from raftframe import StandardStateMap
    from scenarios.runner import InstanceResult
    from scenarios.session import ScenarioSession


@frozen
class _WatchedRun:
    """A cluster of one test. `failures` returns what has gone wrong in it, as text."""

    failures: Callable[[], list[str]]
    trace: Callable[[], Trace]


_RUNS: Final = pytest.StashKey[list[_WatchedRun]]()
_PLUGIN: Final = "raftframe_fixtures"


class _FailsWithItsClusters:
    """Judges the clusters within the call of a test. In the clean-up, a violation would be an error, not a failure."""

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        runs = item.stash.get(_RUNS, [])
        try:
            result = yield
        except (Exception, pytest.fail.Exception) as error:
            for failure in _failures_of(runs):  # they are often the cause
                error.add_note(failure)
            _attach_traces(error, runs)
            raise
        if failures := _failures_of(runs):
            raise _attach_traces(pytest.fail.Exception("\n".join(failures), pytrace=False), runs)
        return result


def _failures_of(runs: Sequence[_WatchedRun]) -> list[str]:
    return [failure for run in runs for failure in run.failures()]


def _problems_in(result: InstanceResult) -> list[str]:
    """Return why a scenario with *result* would fail under pytest."""
    from scenarios.pytest_plugin import ScenarioFailure, conclude

    if result.unmet_premise is not None:
        return [result.reason]
    try:
        if result.verdict not in ("known-bug", "skip"):
            conclude(result)
    except ScenarioFailure as failure:
        return [str(failure)]
    return []


def _problems_on_threads(cluster: WatchedCluster, checks_history: bool) -> list[str]:
    """Return the violated properties, and why the answers to `submit` are not linearizable."""
    from checker.errors import EmptyPassWarning
    from scenarios.raft.clients import problem_in
    from scenarios.runner.errors import Undecided

    problems = [f"{one.property}: {one.reason}" for one in cluster.violations]
    if problems or not checks_history:
        return problems
    if (history := cluster.history()) is None:
        gap = "linearizable is not checked: the calls of `submit` are not all that the servers got"
        warnings.warn(f"raftframe: this pass says little: {gap}", EmptyPassWarning, stacklevel=1)
        return []
    try:
        problem = problem_in(history, cluster.states.app)
    except Undecided as error:
        return [f"unknown: {error}"]
    return [] if problem is None else [f"linearizable: {problem}"]


def _attach_traces(error: BaseException, runs: Sequence[_WatchedRun]) -> BaseException:
    """Put the traces where `checker.views.pages` looks for them."""
    vars(error).update({f"raftframe_trace_{number}": run.trace() for number, run in enumerate(runs)})
    return error


def _runs_of(request: pytest.FixtureRequest) -> list[_WatchedRun]:
    plugins = request.config.pluginmanager
    if not plugins.has_plugin(_PLUGIN):
        plugins.register(_FailsWithItsClusters(), _PLUGIN)
    runs: list[_WatchedRun] = request.node.stash.setdefault(_RUNS, [])
    return runs


@pytest.fixture
def simulated_cluster(request: pytest.FixtureRequest) -> Callable[..., ScenarioSession]:
    """A pytest fixture: call it to get a `ScenarioSession` with new servers.

    Its keywords are the headers of a scenario, as in `simulated_cluster(servers=5, app="bank", requires="prevote")`.
    Files that they name are found beside the test.
    """
    from scenarios.language.diagnostics import render_all
    from scenarios.runner.files import load_to_run
    from scenarios.session import UNTITLED, LineError, ScenarioSession

    runs = _runs_of(request)

    def make(**headers: object) -> ScenarioSession:
        lines = "".join(f"{key}: {value}\n" for key, value in headers.items())
        text = f"scenario: {request.function.__name__}\n{lines}\n"
        loaded = load_to_run(str(request.path.with_name(UNTITLED)), text=text, may_be_empty=True)
        if loaded.errors:
            raise LineError(render_all(loaded.errors), loaded.errors[0])
        session = ScenarioSession(loaded.instances[0], text)

        result = cache(session.result)  # it is first called when the test has ended
        runs.append(
            _WatchedRun(
                lambda: _problems_in(result()),
                lambda: result().trace or session.trace(),
            )
        )
        return session

    return make


@pytest.fixture
def pausing_cluster(request: pytest.FixtureRequest) -> Iterator[Callable[..., WatchedCluster]]:
    """A pytest fixture: call it with the arguments of `PausingCluster` to get a cluster that is not yet started. By
    default it has three servers with a `RecordingApp`. `properties` replaces Raft's own. The cluster is stopped after
    the test.
    """
    from checker.raft.builtin.watched_cluster import WatchedCluster
    from raftframe import RecordingApp, StandardStateMap

    runs, clusters = _runs_of(request), list[WatchedCluster]()

    def make(servers: int | Sequence[str] = 3, states: StandardStateMap | None = None, **others: Any) -> WatchedCluster:
        cluster = WatchedCluster(servers, states or StandardStateMap(RecordingApp()), **others)
        clusters.append(cluster)
        record_for_pytest(cluster.system_info())
        runs.append(_WatchedRun(partial(_problems_on_threads, cluster, "properties" not in others), cluster.trace))
        return cluster

    yield make
    for cluster in clusters:
        cluster.stop_all()
