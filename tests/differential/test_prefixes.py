"""Live nodes that repeat a scenario's moves continue like its saved states."""

from contextlib import closing

import pytest
from attrs import evolve

from checker import ObjectSystem, RaftAdapter, Unbounded, check, make_state
from checker.runs.run import Found
from checker.simulation.variants import Mode
from checker.traces.replay import Properties
from examples import small_raft
from scenarios.raft.adapter.portable import FOLDER
from tests.differential.prefixes import ends_alike, space_after
from tests.differential.sampling import new_run, variant_of

SMALL = "examples.small_raft:raft"
FAULTY_START = """
elect s1
pass_time s3
hold any s1 -> s3 as slow
client c1 write to s1
settle
isolate s2
heartbeat s1
"""


class Forgetful(small_raft.Server):
    def save(self):
        self.store(f"[{self.term}, null, []]")


class Adder:
    def __init__(self, name, node):
        self.node, self.total = node, 0

    def tell(self):
        self.node.send("b", self.node.choose([1, 2, 3]))

    def receive(self, sender, amount):
        self.total += amount


adders = ObjectSystem(["a", "b"], make=Adder, on_message=Adder.receive, events={"tell": Adder.tell})
forgetful = RaftAdapter(lambda names: small_raft.cluster(names, Forgetful), server=small_raft.server, trial=False)


@pytest.fixture
def scenario(tmp_path):
    def write(text):
        (path := tmp_path / "start.scenario").write_text(f"scenario: a start\n{text}")
        return path

    return write


def test_every_portable_file_ends_alike_on_live_nodes():
    assert sum(ends_alike(path, SMALL) for path in sorted(FOLDER.glob("*/*.scenario"))) > 100


@pytest.mark.parametrize("network", ["unordered", "fifo", "tcp", "ever-sent"])
def test_cut_links_holds_and_passing_time_end_alike_on_live_nodes(scenario, network):
    assert ends_alike(scenario(f"network: {network}\n{FAULTY_START}"), SMALL)


def test_a_link_that_the_scenario_has_cut_stays_cut(scenario):
    with closing(variant_of(space_after(scenario(FAULTY_START), SMALL))) as variant:
        run = new_run(variant, 0)
        run.heal()

        assert [(packet.target, run.deliver(packet)) for packet in list(run.flight)] == [(1, False)]


@pytest.mark.parametrize("mode", Mode)
def test_the_properties_remember_the_votes_of_the_scenario(scenario, mode):
    path = scenario("\ntimeout s1\ndeliver RequestVote s1 -> s2\ncrash s2\nrestart s2\n")
    checked = Properties.by_shape(forgetful.properties)
    space = evolve(space_after(path, f"{__name__}:forgetful"), monitors=checked.monitors)
    with closing(variant_of(space, Properties.by_shape(space.system.properties))) as variant:
        for seed in range(2):
            run = new_run(variant, seed, mode)
            run.fire(2, "timeout")

            with pytest.raises(Found, match="one_vote_per_term"):
                run.deliver(run.sent[-1])


def test_live_objects_repeat_the_choices_and_crashes_of_a_scenario(scenario):
    space = space_after(scenario("\ntell a (3)\nsettle\ncrash a\n"), f"{__name__}:adders")
    with closing(variant_of(space)) as variant:
        run = new_run(variant, 0)

        assert variant.is_live
        assert run.states[1].total == 3
        assert [run.fire(0, kind) for kind in ("tell", "restart", "tell")] == [False, True, True]


def test_a_report_says_why_it_has_no_live_nodes(scenario):
    space = space_after(scenario("\ntell a (3)\nsettle\n"), f"{__name__}:adders")
    first, *rest = space.start.moves
    diverging = evolve(space.start, moves=(first._replace(result=evolve(first.result, sends=())), *rest))

    starts = space.start, diverging, make_state(space.system)
    reports = [check(space.system, initial=start, strategy=Unbounded(runs=2)) for start in starts]

    assert [line for report in reports for line in report.coverage_lines() if "slow" in line] == [
        "slow, since it saves each state: a did not repeat step 1 of the scenario",
        "slow, since it saves each state: the search begins in a given state, and no moves that lead to it are known",
    ]
    assert [report.sampling.runs for report in reports] == [2, 2, 2]
