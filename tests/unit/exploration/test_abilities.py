"""A system has an optional ability also if `__getattr__` provides it, on every version of Python."""

from checker import RaftAdapter
from checker.model.system import SupportsAdvice, SupportsGaps, SupportsReading, SupportsStepCost
from examples.small_raft import cluster, server


def test_a_wrapper_has_the_abilities_of_what_it_wraps():
    class Inner:
        def not_explored(self):
            return "threads"

    class Wrapper:
        def __getattr__(self, name):
            return getattr(Inner(), name)

    assert isinstance(Wrapper(), SupportsGaps)
    assert not isinstance(Wrapper(), SupportsAdvice)


def test_an_adapter_has_the_abilities_of_its_system_before_its_first_step():
    adapter = RaftAdapter(cluster, server=server)

    assert isinstance(adapter, SupportsStepCost)
    assert adapter.states_per_step == adapter.system.states_per_step
    assert isinstance(adapter.with_servers(2), SupportsReading)
