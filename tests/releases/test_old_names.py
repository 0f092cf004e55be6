"""Each old name works, and gives one warning that names today's spelling and the user's line."""

import json
import pickle
import subprocess
import sys
import warnings
from importlib import import_module
from pkgutil import resolve_name

import click
import pytest

import checker
from bank_app.app import BankingApp
from checker import Bounds, Checkpoint, Distributed, ExactStates, Full, Limits, RandomWalks, Reduced
from checker.deprecated import searches
from checker.deprecated.mutants import MUTANTS
from checker.errors import UsageError
from checker.objects.ground.values import FrozenList
from checker.raft.mutants import find_mutant
from examples.two_phase_commit import TwoPhaseCommit
from raftframe import Command, Options, StandardStateMap
from raftframe.comms.wire import Codec
from raftframe.deprecated.leftovers import MARKS
from raftframe.deprecated.rules import CHANGES_OF_ROLE, RULES
from raftframe.marks import Mark
from raftframe.states import FollowerState, LeaderState
from raftframe.states.misspelled_rules import MisspelledRuleWarning
from scenarios.deprecated.command_line import with_current_flags

from .interface import PACKAGES, commands_of, parameters_of
from .support import BIN

TABLES = [import_module(f"{package}.deprecated").TABLE for package in PACKAGES]


def rows(kind):
    return [
        (place, *row) for table in TABLES for place, renamed in getattr(table, kind).items() for row in renamed.items()
    ]


def warnings_of(code, **names):
    """Run *code* as a user's file that imports the old modules for the first time. Return its names and warnings."""
    for old in (old for table in TABLES for old in table.modules):
        sys.modules.pop(old, None)
        parent, _, child = old.rpartition(".")
        if parent in sys.modules:
            vars(sys.modules[parent]).pop(child, None)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        exec(compile(code, f"user{next(_FILES)}.py", "exec"), names)
    assert all(one.category is DeprecationWarning and one.filename.startswith("user") for one in caught)
    return names, [str(one.message) for one in caught]


_FILES = iter(range(10**6))


def test_each_old_module_warns_once():
    for old, new in (row for table in TABLES for row in table.modules.items() if row[0] not in table.silent):
        _, (warning,) = warnings_of(f"import {old}")

        assert old in warning and (new in warning or "deprecated" in new)


@pytest.mark.parametrize(
    "line",
    [
        "from checker.maelstrom import MaelstromTest",
        "from checker.workloads.maelstrom import MaelstromTest",
        "from checker import Bounds, Eventually, ObjectSystem, PipeSystem, RaftAdapter",
        "from checker import build_program, check, check_schedule",
        "from raftframe import Applied",
        "from scenarios import ClusterMachine, check_scenario",
    ],
)
def test_an_import_that_a_release_wrote_into_a_project_does_not_warn(line):
    _, caught = warnings_of(line)

    assert caught == []


def test_each_old_name_is_its_successor_and_warns_once():
    for module, old, place in rows("names"):
        names, (warning,) = warnings_of(f"from {module} import {old}")

        assert names[old] is resolve_name(place)
        assert old in warning and (place.partition(":")[2] in warning or ".deprecated" in place)


def test_an_old_module_has_the_names_of_its_successor():
    code = (
        "from checker.system import *\nfrom checker.runs import replay\nimport checker\nbase = checker.properties.base"
    )

    names, _ = warnings_of(code)

    assert (names["Step"], names["LocalKind"]) == (checker.Step, checker.EventKind)
    with pytest.warns(DeprecationWarning):
        assert (names["replay"].replay, names["base"].Invariant) == (
            resolve_name("checker.traces.replay:replay"),
            checker.Invariant,
        )
    with pytest.raises(ImportError):
        warnings_of("from checker.system import Colour")


def test_each_old_attribute_and_keyword_has_its_successor():
    for place, _, new in rows("attributes"):
        kind = resolve_name(place)
        assert hasattr(kind, new) or new in parameters_of(kind), (place, new)
    for place, _, new in rows("keywords"):
        assert new in parameters_of(resolve_name(place)), (place, new)


def test_current_names_give_no_warning():
    code = "import inspect, checker, raftframe as r; [*map(inspect.getmembers, (checker.Report, r.StandardStateMap))]"

    subprocess.run([sys.executable, "-W", "error", "-c", code], check=True)


def test_old_keywords_and_attributes_of_a_search():
    code = "report = check(system, bounds=bounds, max_depth=2)\nnever = report.never"

    names, told = warnings_of(code, check=checker.check, system=TwoPhaseCommit(), bounds=Bounds({"transactions": 1}))

    assert (names["report"].limits_hit, names["never"]) == (("max_depth",), ())
    assert told == [
        "the keyword max_depth= of check is deprecated; use limits=Limits(depth=...)",
        "Report.never is deprecated; use unmet_sometimes",
    ]


def test_reuse_steps_searches_again():
    code = "reports = [check(system, bounds=bounds, limits=limits, reuse_steps=reuse) for reuse in (True, True, False)]"
    given = {"system": TwoPhaseCommit(), "bounds": Bounds({"transactions": 1}), "limits": Limits(depth=2)}

    names, told = warnings_of(code, check=checker.check, **given)

    assert {(one.depth, one.steps_reused, one.search_reused) for one in names["reports"]} == {(3, 0, False)}
    assert [one.not_reused is not None for one in names["reports"]] == [True, True, False]
    assert len(told) == 3


def test_the_flag_reuse_steps_searches_again(tmp_path):
    command = [BIN / "raftframe", "check", "--reuse-steps", "--bound", "timeouts=1", "--json"]

    done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, check=False)

    found = json.loads(done.stdout)
    assert (found["steps_reused"], found["search_reused"], found["verdict"]) == (0, False, "pass")
    assert found["not_reused"] is not None
    assert done.stderr.count("--reuse-steps is deprecated") == 1


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"max_states": 5, "max_time_s": 2}, {"limits": Limits(states=5, time_s=2)}),
        ({"max_memory_bytes": 9}, {"limits": Limits(memory_bytes=9)}),
        ({"exact": True}, {"strategy": Full(ExactStates())}),
        ({"exact": False}, {"strategy": Reduced()}),
        ({"graph": True, "reduce": ()}, {"strategy": Full(ExactStates(graph=True))}),
        ({"reduce": ()}, {"strategy": Full()}),
        ({"reduce": ["dead"], "workers": 2}, {"strategy": Reduced(["dead"], 2)}),
        ({"checkpoint": Checkpoint(folder="kept")}, {"strategy": Full(Checkpoint(folder="kept"))}),
        ({"walks": RandomWalks(count=7), "workers": 2}, {"strategy": RandomWalks(count=7, workers=2)}),
        ({"order": "depth"}, {"strategy": Reduced()}),
        ({"engine": searches.Ray("host:1"), "workers": 3}, {"strategy": Distributed(3, "host:1")}),
    ],
)
def test_old_keywords_of_check_become_limits_and_a_strategy(old, new):
    check = searches.with_old_search_keywords(dict)

    names, told = warnings_of("passed = check(**old)", check=check, old=old)

    assert (names["passed"], len(told)) == (new, len(old))


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize(
    "old", [{"exact": True, "walks": RandomWalks()}, {"order": "wide"}, {"exact": True, "strategy": Full()}]
)
def test_old_keywords_that_do_not_fit_are_refused(old):
    with pytest.raises(UsageError):
        checker.check(TwoPhaseCommit(), **old)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_the_local_pass_proves_only_what_holds():
    from checker.local_pass import local_pass

    mutant = find_mutant("votes_for_everybody")

    found = local_pass(
        mutant.system(), properties=mutant.properties, bounds=Bounds(mutant.bounds), vary=None, max_combinations=3000
    )
    correct = local_pass(mutant.system(mutated=False), properties=mutant.properties, bounds=Bounds({"timeouts": 1}))

    assert mutant.breaks in found.open and mutant.breaks not in found.proven
    assert mutant.breaks in correct.proven and not correct.open


def test_probed_runs_its_probe_each_time():
    from .plain_raft import raft

    results = iter([1, 2])

    with pytest.warns(DeprecationWarning, match="RaftAdapter.probed is deprecated"):
        assert [raft.probed(name="next", probe=lambda: next(results)) for _ in range(2)] == [1, 2]


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_leftovers():
    from checker.raft.mutants import MUTANTS as ALL
    from checker.raft.mutants import SEARCHABLE

    assert tuple(mutant for mutant in ALL if mutant.is_searchable) == SEARCHABLE
    assert [find_mutant(old).name for old in MUTANTS] == [*MUTANTS.values()]
    assert [Mark(old) for old in MARKS] == [getattr(Mark, old.upper()) for old in MARKS] == [*MARKS.values()]
    assert Options(False, 2, False, True) == Options(False, 2, None, False, True)
    assert "only 9 are allowed" in Codec(largest_operation_bytes=9).problem_with(Command("ann", 1, "x" * 9))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("check --limit timeouts=1 --limit depth=3", "check --bound timeouts=1 --limit depth=3"),
        ("check --limit=terms=2", "check --bound terms=2"),
        ("check --command --rise --rise", "check --command --rise --deepen"),
        ("check --walks 5 --seed 2", "check --walks 5 --walk-seed 2"),
        ("check --spill-at=3", "check --spill-above 3"),
        ("check --order depth --exact", "check --exact"),
        ("check --local", "check"),
        ("show a --state-map boasts_of_its_log", "show a --mutant claims_a_newer_log"),
        ("run --state-map rules:Mine --twice -- --twice", "run --state-map rules:Mine --check-determinism -- --twice"),
    ],
)
def test_an_old_flag_is_replaced_with_one_line(old, new, capsys):
    name, *words = old.split()
    command = commands_of("raftframe")[name]

    with click.Context(command) as context:
        current = with_current_flags(context, command, words)

    assert [name, *current] == new.split()
    assert len(capsys.readouterr().err.splitlines()) == 1


def test_old_words_of_a_scenario_work_with_one_line_each(tmp_path):
    (tmp_path / "old.scenario").write_text(
        "scenario: stayed_loyal\nformat: 2\nstate_map: boasts_of_its_log\nparam: N = 1, 2\n\n"
        "expect not mark stayed_loyal at s1  # stayed_loyal\n"
        "explore\n  vary timeout s1\n  limit memory 9, timeouts $N\n  limit messages 3\n  symmetry s2 s3\n"
        "  strategy bfs\n  fair deliver\n  sometimes s1.term == $N\n"
    )

    done = subprocess.run([BIN / "raftframe", "run", "old.scenario"], cwd=tmp_path, capture_output=True, text=True)

    assert "2 passed" in done.stdout, done.stdout + done.stderr
    places = [line.partition(": warning: ")[0] for line in done.stderr.splitlines() if "the mutant" not in line]
    assert places == [f"old.scenario:{line}" for line in (6, 9, 10, 11, 12, 13)]
    assert done.stderr.count("use claims_a_newer_log") == 1


def test_every_old_rule_overrides_its_successor():
    for old, new in (*RULES.items(), *CHANGES_OF_ROLE.items()):
        is_change = CHANGES_OF_ROLE.get(old) == new
        base = StandardStateMap if is_change else LeaderState if hasattr(LeaderState, new) else FollowerState

        names, (warning,) = warnings_of(f"class Mine(base):\n def {old}(*_): return 'mine'", base=base)

        assert getattr(names["Mine"], new)() == "mine"
        assert new in warning


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_super_passes_through_old_and_new_names_in_order():
    class First(FollowerState):
        def joined(self, parts):
            return (*super().joined((parts,)), "first")

    class Second(First):
        def join_parts(self, parts):
            return (*super().joined(parts), "second")

    class Mixin:
        def joined(self, parts):
            return (*super().joined(parts), "mixin")

    states = type("Map", (StandardStateMap,), {"follower_state": Second})(BankingApp(), mixin=Mixin)

    assert states.follower.join_parts(("standard",)) == ("standard", "first", "second", "mixin")


def test_a_helper_with_an_old_name_and_other_arguments_stays_a_helper():
    class Mine(LeaderState):
        def sent(self):
            return 0

    assert Mine.send_to_followers is LeaderState.send_to_followers


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_patch_of_an_old_rule_is_called_while_it_lasts(monkeypatch):
    monkeypatch.setattr(FollowerState, "merge_entries", FollowerState.merge_entries)  # so that no trace of it stays
    with monkeypatch.context() as patch:
        patch.setattr(FollowerState, "merged", lambda self, log, message: "patched")
        follower = StandardStateMap(BankingApp()).follower

        assert follower.merge_entries(None, None) == "patched"

    with pytest.raises(AttributeError):
        follower.merge_entries(None, None)


def test_a_misspelled_old_rule_gets_the_current_name():
    with pytest.warns(MisspelledRuleWarning, match="did you mean on_elected"):
        StandardStateMap(BankingApp(), mixin=type("Mine", (), {"on_taking_ofice": lambda self, step: step}))


def test_a_pickle_that_names_a_flat_module_of_objects_loads():
    data = b"cchecker.objects.values\nFrozenList\n((lI1\natR."

    with pytest.warns(DeprecationWarning, match="checker.objects.ground.values"):
        sys.modules.pop("checker.objects.values", None)
        loaded = pickle.loads(data)

    assert type(loaded) is FrozenList and loaded == [1]
