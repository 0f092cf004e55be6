"""Each file that `check` writes opens, fails by its own property, and passes after the fix.

The tests draw a system, a network and a search. `relay.py.template` has the systems that are no Rafts.
"""

from __future__ import annotations

import itertools
import json
import runpy
import shutil
import sys
import warnings
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

import scenarios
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

pytestmark = pytest.mark.extended

RELAY = Path(__file__).with_name("relay.py.template").read_text()
TEMPLATES = Path(scenarios.__file__).parent / "templates" / "raft"
SAMPLED = ("--runs=2000", "--workers=1")  # the search ends at the bug, for which some seeds need over 500
_numbers = itertools.count()


class Case(NamedTuple):
    """The texts of `program.py` with the bug and without, the flags of `check`, and those that fix a mutant."""

    buggy: str
    fixed: str
    flags: tuple[str, ...]
    is_shrunk: bool = True
    fixing_flags: tuple[str, ...] = ()

    def __repr__(self):
        return f"{' '.join(self.flags)}, is_shrunk={self.is_shrunk}: {self.buggy.partition(chr(10))[0]}"


def relay(runtime, network, symptom, signs=("any",), *, workload="", search="shrunk", seed=0, **constants):
    constants = {"routes": {"go": [("a", "ping")]}, "is_numbered": False, "retries": False} | constants
    constants |= {"runtime": runtime, "symptom": symptom, "signs": signs, "workload": workload}
    text = "; ".join(f"{name.upper()} = {value!r}" for name, value in constants.items()) + f"\n{RELAY}"
    flags = ["--system=program.py:system", f"--network={network}"]
    if search == "exhaustive":
        faults = {"twice": "duplicates" * (network != "ever-sent"), "restart": "restarts", "disconnect": "disconnects"}
        bounds = ["go=3" if "many" in signs else "go=2", *(f"{faults[one]}=1" for one in signs if faults.get(one))]
        flags += [f"--bound={bound}" for bound in bounds]
    else:
        flags += [*SAMPLED, f"--seed={seed}"]
    flags += {
        "invariant": ["--invariant=program.py:is_intact"],
        "liveness": ["--eventually=program.py:stays_intact"],
        "stuck": [] if workload else ["--recovered=program.py:is_intact", "--fairness=go=none"],
    }.get(symptom, [])
    return Case(f"HAS_BUG = True; {text}", f"HAS_BUG = False; {text}", tuple(flags), search != "unshrunk")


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


def adapted(bug, network, seed, is_shrunk):
    adapter = (TEMPLATES / "adapter.py.template").read_text().replace("from my_raft import", "# my_raft has")
    adapter = adapter.replace("RaftAdapter(cluster,", 'RaftAdapter(cluster, edition="0.8",')
    fixed, (old, new) = (TEMPLATES / "my_raft.py.template").read_text() + adapter, RAFT_BUGS[bug]
    assert old in fixed
    flags = ("--system=program.py:raft", f"--network={network}", f"--seed={seed}", *SAMPLED)
    return Case(f"# {bug}\n{fixed.replace(old, new)}", fixed, flags, is_shrunk)


MUTANTS = {
    "votes_for_everybody": ("prevote=on",),
    "counts_stale_votes": (),
    "forgets_vote_on_restart": ("async_storage=on",),
    "ignores_candidate_log": (),
}
RAFT_BUGS = {
    "votes twice": ("self.vote in (None, sender) and ", ""),
    "no election restriction": (" and self.is_up_to_date(index, log_term)", ""),
    "never steps back": ("max(self.match[sender], index) + 1", "max(self.next[sender], index + 1)"),
}
raft_searches = st.sampled_from(NETWORKS), st.integers(0, 99), st.booleans()


def run_test(path):
    """Return the message with which the written test fails, or None."""
    sys.modules.pop("program", None)
    with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings(action="ignore"):
        patch.syspath_prepend(path.parent)
        try:
            next(test for name, test in runpy.run_path(str(path)).items() if name.startswith("test_"))()
        except AssertionError as error:
            return str(error)
        finally:
            sys.modules.pop("program", None)
    return None


def write_files(call, case):
    """Return the violated property."""
    with pytest.MonkeyPatch.context() as patch:
        if not case.is_shrunk:
            patch.setattr(shrink, "MOST_MOVES", -1)
        for name in ("found.scenario", *["test_found.py"] * bool(case.buggy)):
            code, out, errors = call("check", *case.flags, "--trace=found.json", f"--write={name}")
            assert code == 1 and Path(name).exists(), errors + out
    return json.loads(Path("found.json").read_text())["violation"]["property"]


@contextmanager
def in_folder(folder, program, like=None):
    """Work in a new folder with this text of `program.py`, and the written files of the folder *like*."""
    folder.mkdir()
    for file in like.glob("*found.*") if like else ():
        shutil.copy(file, folder)
    (folder / "pyproject.toml").touch()
    (folder / "program.py").write_text(program)
    with chdir(folder):
        yield


def expect_failures(call, name):
    code, out, errors = call("replay", "found.json", "--json")
    assert code == 1 and json.loads(out)["trace"]["violation"]["property"] == name, errors or out[:500]
    code, out, errors = call("replay", "found.scenario", "--json")
    own = Path("found.scenario").read_text().split(" - ")[1]
    assert code == 1 and own in [failure["check"] for failure in json.loads(out)["failures"]], errors or out[:500]
    for path in Path.cwd().glob("test_found.py"):
        assert name in (run_test(path) or "it passes")


def expect_passes(call, *flags):
    for words in ("replay found.json", "run found.scenario"):
        code, out, errors = call(*words.split(), *flags)
        assert code == 0, f"after the fix, {words}: {errors}{out[-2_000:]}"
    for path in Path.cwd().glob("test_found.py"):
        assert run_test(path) is None


def check_round_trip(call, tmp_path, case):
    buggy, fixed = (tmp_path / f"{name}{next(_numbers)}" for name in ("buggy", "fixed"))
    with in_folder(buggy, case.buggy):
        name = write_files(call, case)
        for words in ("show found.json", "lint found.scenario", "fmt --check found.scenario"):
            code, out, errors = call(*words.split())
            assert code == 0, f"{words}: {errors}{out}"
        expect_failures(call, name)
    with in_folder(fixed, case.fixed, like=buggy):
        expect_passes(call, *case.fixing_flags)


def drawn(count):
    phases = Phase.explicit, Phase.generate  # a case takes too long to shrink
    return settings(max_examples=examples(count), phases=phases, suppress_health_check=list(HealthCheck))


@pytest.mark.long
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


@pytest.mark.long
@pytest.mark.slow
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
        assert saved["outcome"].removeprefix("fail: ") in run_test(Path("test_found.py").resolve())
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
