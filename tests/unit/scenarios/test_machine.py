"""The state machine for Hypothesis finds bugs that depend on values, and writes them as scenarios."""

from collections import Counter

import pytest
from hypothesis import Phase, settings, strategies
from hypothesis.stateful import initialize, rule

from checker import UsageError
from scenarios import ClusterMachine, machine
from scenarios.runner import run_file
from scenarios.runner.next_events import next_events

CODE = '''
from checker import ClientCommand, EventKind, Send, Step
from raftframe import Applied


class Stock:
    def initial_state(self):
        return 9

    def problem_with(self, command):
        return None

    def apply(self, free, command):
        count = int(command.split()[1])
        return Applied(free - count if count <= free or count % 4 == WRONG else free, None)


def never_negative(states):
    assert min(states.values()) >= 0


class Mirror:
    """Two actors that keep the largest number. The bug: a message has only its last digit."""

    actors, local_kinds, takes_commands = ("a", "b"), (EventKind("idle", budget="idles"),), True

    def initial(self, actor):
        return (0, 0)

    def step(self, actor, state, event):
        if isinstance(event, ClientCommand):
            number = int(event.text)
            return Step(state, (Send("b" if actor == "a" else "a", (number, number % 10)),))
        return Step(getattr(event, "message", state))


def copies_are_equal(states):
    assert all(sent == got for sent, got in states.values())


WRONG = 3
'''
DISKS = """
from checker.model.faults.write_faults import SEARCHED_FAULTS
from stock import Mirror

class Disks(Mirror):
    local_kinds = sum(SEARCHED_FAULTS.values(), Mirror.local_kinds)

disks = Disks()
"""
CHOOSING = """
from checker import ObjectSystem, RaftAdapter
from examples.small_raft import Server, ticks_left

class Choosing(Server):
    def __init__(self, name, node):
        super().__init__(name, ("s1", "s2", "s3"), node.send)
        self.node = node

    def tick(self):
        if self.term == self.ticks == 0:
            self.side = self.node.choose(["left", "right"])
        super().tick()

events = {"tick": Choosing.tick, "command": Server.propose}
system = ObjectSystem(("s1", "s2", "s3"), Choosing, on_message=Server.receive, events=events)
raft = RaftAdapter(system, ticks_left=ticks_left)
"""
TAKES = strategies.integers(0, 40).map("take {}".format)


@pytest.fixture
def run(tmp_path, monkeypatch):
    (tmp_path / "stock.py").write_text(CODE)
    monkeypatch.setattr(machine, "_file_of", lambda _kind: tmp_path / "found.scenario")
    monkeypatch.setattr(machine, "SHRINKING_S", 0.0)  # so the tests do not depend on the clock

    def run(examples=40, phases=(Phase.generate, Phase.shrink), **attributes):
        kind = type("Machine", (ClusterMachine,), attributes)
        kind.TestCase.settings = settings(
            kind.TestCase.settings, max_examples=examples, stateful_step_count=12, derandomize=True, phases=phases
        )
        kind.TestCase().runTest()

    return run


def written(folder):
    (path,) = folder.glob("found_*.scenario")
    return path, path.read_text().partition("\n\n")[2].splitlines()


def test_a_bug_of_an_application_becomes_a_short_scenario_that_passes_after_the_fix(run, tmp_path):
    with pytest.raises(AssertionError, match=r"(?s)FAILED invariant never_negative.*written to"):
        run(app="stock.py:Stock", properties=["stock.py:never_negative"], commands=TAKES)

    path, lines = written(tmp_path)
    assert len(lines) <= 6 and any(line.startswith("try client c1 take ") for line in lines)
    assert [failure.check for failure in run_file(path).instances[0].failures] == ["never_negative"]
    (tmp_path / "mended").mkdir()
    (tmp_path / "mended" / "stock.py").write_text(CODE.replace("WRONG = 3", "WRONG = None"))
    assert run_file(path.rename(tmp_path / "mended" / path.name)).instances[0].ok


def test_the_commands_of_any_system_are_shrunk(run, tmp_path, monkeypatch):
    monkeypatch.setattr(machine, "SHRINKING_S", 1000.0)

    with pytest.raises(AssertionError, match="copies_are_equal"):
        run(
            system="stock.py:Mirror", properties=["stock.py:copies_are_equal"], commands=strategies.integers(0).map(str)
        )

    assert written(tmp_path)[1] == ["try client c1 10 to a", "settle"]


def test_correct_code_passes_every_kind_of_fault(run, monkeypatch):
    verbs, execute = set(), ClusterMachine.execute
    monkeypatch.setattr(
        ClusterMachine, "execute", lambda self, line: (verbs.update(line.split()[:2]), execute(self, line))
    )

    run(examples=25, app="stock.py:Stock", commands=TAKES)

    assert verbs >= {"client", "timeout", "crash", "isolate", "deliver", "drop", "duplicate", "settle"}


def test_linearizability_is_checked_at_the_end_of_a_run(run):
    def stale_read(self):
        for line in ("elect s1", "isolate s3", "client c1 credit 5 to s1", "settle", "client c2 query to s3"):
            self.execute(line)

    with pytest.raises(AssertionError, match="FAILED linearizable"):
        run(
            elect=initialize()(stale_read),
            app="bank",
            options=["linearizable_reads=on"],
            state_map="reads_at_any_follower",
        )


def test_a_stale_read_is_found(run, tmp_path):
    """Hypothesis draws constants from all loaded modules, so other tests change its examples. Most need under 300."""
    commands = strategies.sampled_from(["credit 5", "query"])

    with pytest.raises(AssertionError, match="FAILED linearizable"):
        run(2000, app="bank", options=["linearizable_reads=on"], state_map="reads_at_any_follower", commands=commands)


def test_a_rule_of_the_user_can_execute_a_check(run, tmp_path):
    with pytest.raises(AssertionError, match="FAILED expect"):
        run(no_leader=rule()(lambda self: self.execute("expect not one leader")))

    assert written(tmp_path)[1][-1] == "expect not one leader"


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        ({"commands": strategies.integers()}, "a command is text"),
        ({"options": ["prevoet=on"]}, "did you mean `prevote`"),
    ],
)
def test_a_mistake_in_the_machine_is_named(run, attributes, message):
    with pytest.raises(UsageError, match=message):
        run(phases=[Phase.generate], **attributes)


def test_write_faults_have_their_own_rule_which_follows_the_settings(run, tmp_path):
    (tmp_path / "pyproject.toml").write_text(
        '[tool.raftframe]\nsystem = "disks.py:disks"\nwithout = ["power_failures"]'
    )
    (tmp_path / "disks.py").write_text(DISKS)
    lines = []
    disks = type("Machine", (ClusterMachine,), {"execute": lambda _, line: lines.append(line)})()

    for pick in range(32):
        disks.event(pick=pick, settles=False)
        disks.write_fault(write=pick, pick=0)
    disks.teardown()

    assert Counter(line.split()[1] for line in lines) == {"idle": 32, "crash": 12, "fail": 8}


@pytest.mark.parametrize(("verb", "term"), [("timeout", 1), ("pass_time", 0)])
def test_each_outcome_of_a_timer_has_a_line_that_runs(run, tmp_path, verb, term):
    (tmp_path / "choosing.py").write_text(CHOOSING)
    raft = type("Machine", (ClusterMachine,), {"system": "choosing.py:raft"})()

    events = [event for event in next_events(raft.cluster) if (event.verb, event.server) == (verb, "s1")]
    raft.execute(events[1].line)
    raft.teardown()

    assert len(events) == 2 and raft.cluster.view("s1").term == term


def test_the_faults_that_the_settings_rule_out_never_happen(run, tmp_path):
    def verbs_taken(without):
        (tmp_path / "pyproject.toml").write_text(f"[tool.raftframe]\nwithout = {without}")
        lines = []
        run(
            examples=8,
            commands=strategies.just("write"),
            execute=lambda self, line: (lines.append(line), ClusterMachine.execute(self, line)),
        )
        return {line.removeprefix("try ").split()[0] for line in lines} & {"crash", "isolate", "drop"}

    assert verbs_taken([]) >= {"crash", "isolate"}
    assert verbs_taken(["crashes", "drops"]) == set()
