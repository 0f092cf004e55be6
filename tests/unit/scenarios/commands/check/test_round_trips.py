"""Each file that `check` writes opens, fails by its own property, and passes after the fix.

The tests draw a system, a network and a search. `relay.py.template` has the systems that are no Rafts.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from checker import check_schedule
from checker.model.network import NETWORKS
from checker.model.properties import as_property
from checker.model.state_space import Delivery, LocalEvent, StateSpace
from checker.model.system import Local
from checker.raft.features import PASS_TIME
from checker.search.problem import Predicates
from checker.simulation import shrink
from checker.simulation.findings import counterexample_of
from checker.simulation.variants import SimulationConfig
from checker.traces.replay import Properties
from checker.workloads.workloads import WORKLOADS
from scenarios import check_scenario
from scenarios.explorer.explorer import Explorer
from scenarios.explorer.scenario_position import ScenarioPosition
from scenarios.explorer.tree import RunTree
from scenarios.language.loaded import Header
from scenarios.runner.counterexamples.counterexample import replayable_events_of
from scenarios.runner.importing import importing_from
from scenarios.runner.setting_up import own_dialect
from scenarios.session import ScenarioSession
from tests.example_counts import examples
from tests.unit.scenarios.commands.check.round_trips import (
    RAFT_BUGS,
    SAMPLED,
    Case,
    adapted,
    check_round_trip,
    in_folder,
    relay,
    run_test,
)


@st.composite
def relays(draw, runtime):
    network, workload = draw(st.sampled_from(NETWORKS)), draw(st.sampled_from(["", "", "", "model", *WORKLOADS]))
    search = draw(st.sampled_from(["unshrunk", "shrunk", "unshrunk", "exhaustive"]))
    if search == "exhaustive":  # the histories of clients would make it slow
        symptoms = ["invariant", "exception", *["liveness"] * (not workload)]
    else:
        symptoms = [*["result"] * 2 * bool(workload), "invariant", "exception", "stuck"]
    signs = st.sampled_from(["any", "many", "restart", "disconnect" if network == "tcp" else "twice"])
    ends = st.sampled_from("ab")
    routes = {
        "go": [("a", "ping"), *draw(st.lists(st.tuples(ends, st.sampled_from(["ping", "pong"])), max_size=1))],
        "ping": draw(st.lists(st.tuples(ends, st.sampled_from(["pong", "done"])), max_size=2)),
        "pong": draw(st.lists(st.tuples(ends, st.just("done")), max_size=1)),
    }
    return relay(
        runtime,
        network,
        draw(st.sampled_from(symptoms)),
        tuple(draw(st.lists(signs, min_size=1, max_size=1 if search == "exhaustive" else 2, unique=True))),
        workload=workload,
        search=search,
        seed=draw(st.integers(0, 99)),
        routes=routes,
        is_numbered=draw(st.booleans()),
        retries=draw(st.booleans()),
    )


def built_in(mutant, network, seed, is_shrunk):
    options = [f"--option={option}" for option in MUTANTS[mutant]]
    flags = (f"--mutant={mutant}", f"--network={network}", f"--seed={seed}", *options, *SAMPLED)
    return Case("", "", flags, is_shrunk, ("--mutant=none",))


MUTANTS = {
    "votes_for_everybody": ("prevote=on",),
    "counts_stale_votes": (),
    "forgets_vote_on_restart": ("async_storage=on",),
    "ignores_candidate_log": (),
}
raft_searches = st.sampled_from(NETWORKS), st.integers(0, 99), st.booleans()


def drawn(count):
    phases = Phase.explicit, Phase.generate  # a case takes too long to shrink
    return settings(max_examples=examples(count), phases=phases, suppress_health_check=list(HealthCheck))


@drawn(28)
@example(relay("class", "ever-sent", "result", workload="unique-ids"))
@example(relay("pipe", "tcp", "invariant", ("disconnect",), workload="counter", search="unshrunk"))
@given(st.sampled_from(["plain", "class", "asyncio", "threads", "pipe"]).flatmap(relays))
def test_the_files_of_a_random_system_fail_until_the_fix(call, tmp_path, case):
    check_round_trip(call, tmp_path, case)


@drawn(7)
@given(st.builds(built_in, st.sampled_from(list(MUTANTS)), *raft_searches))
def test_the_files_of_a_mutant_fail_until_the_fix(call, tmp_path, case):
    check_round_trip(call, tmp_path, case)


@drawn(7)
@given(st.builds(adapted, st.sampled_from(list(RAFT_BUGS)), *raft_searches))
def test_the_files_of_an_adapted_raft_fail_until_the_fix(call, tmp_path, case):
    check_round_trip(call, tmp_path, case)


PEERS = """
from checker import ObjectSystem

class Peer:
    def __init__(self, name, node):
        self.name, self.send, self.is_locked, self.sent, self.failed = name, node.send, False, 0, 0

    def go(self):
        if self.name == "a" or self.sent:
            return False
        self.sent = 1
        self.send("a", "lock")
        self.send("a", "unlock")

    def on_message(self, sender, message):
        self.is_locked = message == "lock" and HAS_BUG

    def on_disconnect(self, peer):
        self.failed = self.sent and HAS_BUG

system = ObjectSystem("a b".split(), Peer, Peer.on_message, on_disconnect=Peer.on_disconnect, events={"go": Peer.go})

def is_unlocked(nodes):
    return not nodes["a"].is_locked

def is_silent(nodes):
    return not (nodes["b"].sent and HAS_BUG)

def never_fails(nodes):
    return not nodes["b"].failed
"""
SCENARIO = "scenario: given\nsystem: program.py:system\n"


def test_a_message_that_has_arrived_on_ever_sent_repairs_nothing(call, tmp_path):
    """`unlock` would follow `lock` if all messages arrived again."""
    steps = "go b\ndeliver lock\ndeliver unlock\ndeliver lock\nrecovers\n"
    with in_folder(tmp_path / "peers", f"HAS_BUG = True{PEERS}"):
        Path("own.scenario").write_text(f"{SCENARIO}network: ever-sent\nrecovered: program.py:is_unlocked\n\n{steps}")

        code, out, _ = call("run", "own.scenario")

    assert code == 1 and "is_unlocked does not hold" in out


def test_a_written_search_varies_loop_turns_on_nodes_without_threads(call, tmp_path):
    case = relay("class", "fifo", "liveness", search="exhaustive")
    with in_folder(tmp_path / "relay", case.buggy):
        call("check", *case.flags, "--write=found.scenario")

        code, out, _ = call("run", "found.scenario", "--json")

        assert "loop_turn" in Path("found.scenario").read_text()
    assert code == 1 and '"check": "stays_intact"' in out, out


def test_lint_reads_the_word_at_in_a_choice(call, tmp_path):
    with in_folder(tmp_path / "peers", PEERS):
        Path("own.scenario").write_text(f"{SCENARIO}\nloop_turn a (thread 1 in work is held at program.py:18)\n")

        assert call("lint", "own.scenario")[0] == 0


def test_a_trace_opens_whose_step_loses_its_own_message(call, tmp_path):
    with in_folder(tmp_path / "peers", f"HAS_BUG = True{PEERS}"):
        Path("own.scenario").write_text(
            f"{SCENARIO}network: tcp\ninvariant: program.py:never_fails\n\ndisconnect a b\n"
        )
        call("check", "own.scenario", "--bound=go=1", "--trace=found.json")

        assert json.loads(Path("found.json").read_text())["steps"][0]["lost"] == [3, 4]
        assert (call("show", "found.json")[0], call("replay", "found.json")[0]) == (0, 1)


def test_a_trace_fails_by_its_own_property_after_another_one(call, tmp_path):
    flags = "--system=program.py:system --invariant=program.py:is_silent --invariant=program.py:is_unlocked"
    with in_folder(tmp_path / "peers", f"HAS_BUG = True{PEERS}"):
        call("check", *flags.split(), "--bound=go=1", "--keep-going", "--trace=found.json")
        files = {json.loads(file.read_text())["violation"]["property"]: file for file in Path().glob("found*.json")}

        code, out, _ = call("replay", str(files["is_unlocked"]), "--json")

    assert code == 1 and json.loads(out)["reason"].startswith("is_unlocked: ")


def test_a_trace_does_not_pass_if_nothing_checks_its_property(call, tmp_path):
    case = relay("class", "unordered", "result", workload="unique-ids")
    with in_folder(tmp_path / "ids", case.buggy):
        call("check", *case.flags, "--trace=found.json")
    with in_folder(tmp_path / "renamed", case.buggy + "system.properties = ()", like=tmp_path / "ids"):
        code, out, _ = call("replay", "found.json")

    assert code == 3 and "violates unique_ids, which this system does not check" in out


APPLICATION = """
from raftframe import Applied

class App:
    def initial_state(self):
        return 0

    def problem_with(self, operation):
        return None

    def apply(self, state, operation):
        return Applied(state + 1, state)

    def parts_of(self, state):
        return [state]

    def joined(self, parts):
        return 0 if HAS_BUG else parts[0]
"""


def test_the_trace_of_a_broken_contract_fails_until_the_fix(call, tmp_path):
    with in_folder(tmp_path / "buggy", f"HAS_BUG = True{APPLICATION}"):
        call("check", "--app=program.py:App", "--command=next", "--option=snapshots=on", *SAMPLED, "--trace=found.json")
        code, out, _ = call("replay", "found.json", "--json")
    with in_folder(tmp_path / "fixed", f"HAS_BUG = False{APPLICATION}", like=tmp_path / "buggy"):
        assert call("replay", "found.json")[0] == 0

    assert code == 1 and json.loads(out)["reason"].startswith("application_contract: ")


def test_the_trace_of_a_raft_that_elects_nobody_fails_until_the_fix(call):
    flags = "--eventually=leader --servers=2 --option=prevote=on --mutant=grants_pre_votes_for_its_own_term"
    assert call("check", *flags.split(), "--trace=found.json")[0] == 1

    assert (call("replay", "found.json")[0], call("replay", "found.json", "--mutant=none")[0]) == (1, 0)


@pytest.mark.always
def test_the_trace_of_a_failed_line_of_the_suite_fails_until_the_fix(call, tmp_path):
    case = adapted("never steps back", "tcp", 0, is_shrunk=True)
    with in_folder(tmp_path / "buggy", case.buggy):
        name, system = "portable/replication/same_index_other_term", case.flags[0]
        trace = json.loads(call("show", name, system, "--json")[1])
        about = {"scenario": name, "found by": f"raftframe check {system}"}  # a search would take much longer
        Path("found.json").write_text(json.dumps(trace | {"about": about}))

        code, out, _ = call("replay", "found.json", "--json")
    with in_folder(tmp_path / "fixed", case.fixed, like=tmp_path / "buggy"):
        assert call("replay", "found.json")[0] == 0

    assert code == 1 and json.loads(out)["reason"].startswith("expect: s1 lacks the entry")


def test_the_files_of_the_explorer_fail_until_the_fix(call, tmp_path):
    case = adapted("votes twice", "unordered", 0, is_shrunk=True)
    with in_folder(tmp_path / "buggy", case.buggy):
        session = ScenarioSession.of_system("program.py:raft")
        explorer, node = Explorer(RunTree.of(ScenarioPosition(session, "votes")), Path.cwd()), 0
        for line in ("timeout s1", "timeout s2", "deliver RequestVote s1 -> s2"):
            node = explorer.answer({"ask": "execute", "node": node, "line": line})["selected"]
        for name in ("found.json", "test_found.py"):
            saved = explorer.answer({"ask": "save", "node": node, "title": "", "name": name})

        assert call("replay", "found.json")[0] == 1
        assert saved["outcome"].startswith("fail: invariant one_vote after step 3")
        assert "one_vote after step 3" in run_test(Path("test_found.py").resolve())
    with in_folder(tmp_path / "fixed", case.fixed, like=tmp_path / "buggy"):
        assert (call("replay", "found.json")[0], run_test(Path("test_found.py").resolve())) == (0, None)


@pytest.fixture
def setup(tmp_path):
    """The dialect of a correct adapted Raft."""
    folder = tmp_path / "raft"
    with in_folder(folder, adapted("votes twice", "unordered", 0, is_shrunk=True).fixed), importing_from((folder,)):
        yield own_dialect(Header(system=f"{folder}/program.py:raft"), "")


def test_a_written_restart_keeps_the_messages_that_have_left(setup):
    ask = setup.system.step("s1", setup.system.initial("s1"), Local("timeout")).sends[0]
    actions = [LocalEvent("s1", "timeout"), LocalEvent("s1", "restart"), Delivery("s1", ask.target, ask.message)]

    lines = "".join(f"{event}\n" for event in replayable_events_of(setup, actions))

    check_scenario(f"scenario: written\nsystem: program.py:raft\n\n{lines}", beside=Path("test_it.py").resolve())


def test_a_finding_may_have_an_event_that_no_search_samples(setup):
    raft = setup.system
    is_quiet = as_property(lambda servers: servers["s2"].role == "follower")
    space = StateSpace(system=raft)
    question = SimulationConfig(space=space, properties=Properties((is_quiet,)), predicates=Predicates(None, (), ()))
    actions = LocalEvent("s1", PASS_TIME), LocalEvent("s2", "timeout")

    found = counterexample_of(question, shrink.Finding(name=is_quiet.name, reason="", actions=actions))

    assert found.trace.schedule == ("pass time at s1", "timeout s2")
    assert list(map(str, replayable_events_of(setup, found.schedule))) == ["pass_time s1", "timeout s2"]
    with pytest.raises(AssertionError, match="pass time"):
        check_schedule(raft, "\n".join(found.trace.schedule), properties=[is_quiet])
