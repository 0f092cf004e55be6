"""A process survives the exception of a background thread, so the user may allow it."""

from checker import ObjectSystem, Unbounded, check
from checker.model.describing.logged_errors import LOGGED_ERRORS, LOGGED_HINT

from .thread_systems import Worker


def search(**arguments):
    system = ObjectSystem(["it"], lambda *_: Worker(list.pop), events={"go": Worker.go}, **arguments)
    return check(system, strategy=Unbounded(seed=0, runs=2, workers=1, shrink_time_s=0.1))


def test_the_report_names_the_ways_on():
    (violation,) = search().violations

    assert LOGGED_HINT in violation.reason.details


def test_only_an_expected_error_may_end_a_thread():
    assert not search(expected_errors=[LookupError]).violations
    assert search(expected_errors=[OSError]).violations


def test_an_ignored_error_leaves_a_warning():
    with LOGGED_ERRORS.ignored_if(True):
        report = search()

    assert not report.violations and "which was ignored" in report.not_explored
