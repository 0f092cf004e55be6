"""The global variables that only the `start` of a service names belong to each node."""

import pytest

from checker import ObjectSystem, Unbounded, check
from checker.workloads import KeyValue, Service

DATA = {}


def start(_own, request):
    request.ok(DATA.get(*request.args) if request.name == "get" else DATA.update([request.args]))


async def start_in_loop(own, request):
    start(own, request)


@pytest.mark.parametrize("handler", [start, start_in_loop])
@pytest.mark.parametrize(("names", "expected"), [("a", []), ("ab", ["linearizable"])])
def test_a_store_in_a_global_variable_is_neither_kept_nor_shared(names, expected, handler):
    DATA.clear()
    system = ObjectSystem(list(names), lambda _name, _node: {})
    service = Service(system, KeyValue(["get", "put"]), start=handler, faults_at=[])

    report = check(service, strategy=Unbounded(runs=10, workers=1))

    assert ([found.property for found in report.violations], DATA) == (expected, {})
