"""The facts of an adapted Raft are lazy, keep assumptions apart, and tell which probes have raised."""

from checker import RaftAdapter
from checker.raft.adapter.steps import KnownFacts
from examples.small_raft import Server, cluster, server


class RaisesAsLeader(Server):
    def propose(self, number):
        raise KeyError("next index")


def test_facts_have_all_that_a_stepper_reads():
    facts = RaftAdapter(cluster, server=server).probes.facts

    assert [name for name in KnownFacts.__annotations__ if not hasattr(facts, name)] == []


def test_an_assumption_stays_with_its_own_stepper():
    facts = RaftAdapter(cluster, server=server).probes.facts

    assumed = facts.assuming(asks_in_turn=True).stepper

    assert assumed is not facts.stepper
    assert (assumed.facts.asks_in_turn, facts.asks_in_turn) == (True, False)


def test_a_probe_that_raises_has_its_default_and_is_named():
    facts = RaftAdapter(lambda names: cluster(names, RaisesAsLeader), server=server).probes.facts

    assert not facts.queues_commands
    assert "the probe queues_commands raised KeyError" in str(facts)


def test_a_verbose_check_prints_the_facts(call):
    _, output, _ = call("check", "--system", "examples.small_raft:raft", "--runs", "1", "--workers", "1", "-v")

    assert "timers_to_campaign=5" in output
