"""An exception in a user's workload is a usage error, and no bug of the service."""

import pytest

from checker import ObjectSystem, Unbounded, UsageError, check
from checker.workloads import Service, Workload


class Accepting(Workload):
    converges = True

    def problem_with(self, calls, last):
        return None


def search(workload):
    system = ObjectSystem(["a"], lambda *_: None)
    service = Service(system, workload(["take"]), start=lambda _node, request: request.ok(1))
    return check(service, strategy=Unbounded(seed=0, runs=5, workers=1, shrink_time_s=0.1))


@pytest.mark.parametrize("name", ["problem_with", "disagreement", "key_of", "read_result", "value_seen"])
def test_an_exception_names_the_method_and_its_line(name):
    def method(*_given):
        return {}["missing"]

    method.__name__ = name

    with pytest.raises(UsageError, match=rf"workload's {name} raised KeyError: 'missing' \(test_mistakes.py:\d+ in"):
        search(type("Wrong", (Accepting,), {name: method}))


def test_a_wrong_field_of_a_call_gets_the_right_ones():
    class Guessing(Workload):
        def problem_with(self, calls, last):
            return calls[0].result

    with pytest.raises(UsageError, match="a call has `client`, `operation`, `answer`"):
        search(Guessing)


def test_a_failed_assert_judges_the_service():
    class Asserting(Workload):
        def problem_with(self, calls, last):
            assert len(calls) < 2, "it was taken twice"

    (violation,) = search(Asserting).violations

    assert "gets `take => ok 1`, but " in violation.reason and "it was taken twice" in violation.reason
