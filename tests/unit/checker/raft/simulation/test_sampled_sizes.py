"""Failures at a cluster size that random simulation chose."""

import pytest

from checker import RaftAdapter, Unbounded, check
from checker.raft.simulation.cluster import open_cluster
from examples import small_raft
from raftframe import RecordingApp, StandardStateMap


def adapted(program=small_raft.Server, servers=None):
    return RaftAdapter(lambda names: small_raft.cluster(names, program), server=small_raft.server, servers=servers)


def built_in(servers=None):
    return open_cluster(StandardStateMap(RecordingApp()), servers=servers, operations={"x": "x"})


def search(system, *properties, runs=60):  # the core has three servers at first
    return check(system, properties=properties, strategy=Unbounded(runs=runs, workers=1, recovery=False))


def at_most_three_have_a_term(servers):
    return sum(server.view.term > 0 for server in servers.values()) <= 3


def unpacks_three(servers):
    _, _, _ = servers
    return True


@pytest.mark.parametrize("make", [built_in, adapted])
@pytest.mark.parametrize("invariant", [at_most_three_have_a_term, unpacks_three])
def test_a_user_invariant_that_fails_only_at_a_sampled_size_is_a_warning(make, invariant):
    report = search(make(), invariant)

    (run,) = report.departures
    (warning,) = (text for text in report.warnings if invariant.__name__ in text)
    assert (report.verdict, run.property) == ("pass", invariant.__name__)
    assert f"--servers {run.sampled_size} makes that a failure, and --servers 3" in warning


def test_a_user_invariant_fails_at_a_size_that_was_asked_for():
    report = search(built_in(servers=5), at_most_three_have_a_term)

    assert (report.verdict, "--servers" in str(report)) == ("fail", False)


def test_an_invariant_is_still_checked_at_the_default_size_after_its_warning():
    sizes = set()

    def fails_later_with_three(servers):
        sizes.add(len(servers))
        return len(servers) == 3 and (sizes == {3} or not any(server.view.term for server in servers.values()))

    report = search(built_in(), fails_later_with_three, runs=100)

    assert (report.verdict, report.violations[0].sampled_size) == ("fail", None)


class QuorumOfTwo(small_raft.Server):
    def is_majority(self, count):
        return count >= 2


def test_a_property_of_raft_fails_at_a_sampled_size_and_names_the_flag():
    raft = adapted(QuorumOfTwo)

    report = search(raft, *raft.properties, runs=30)

    assert report.verdict == "fail"
    assert f"has {report.violations[0].sampled_size} servers, but other sizes may fail too: --servers 3" in str(report)
