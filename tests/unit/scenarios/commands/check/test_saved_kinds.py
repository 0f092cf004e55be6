"""Saved failures of recovery, liveness and determinism keep the contract of `test_saved_contract.py` too."""

import itertools
import json
import sys
from pathlib import Path

import pytest

from tests.unit.scenarios.commands.ignored_failures import IGNORE, SERVICE

from .saved_forms import FORMS, outcome

STORE = """
from checker import ObjectSystem
from checker.workloads import KeyValue, Service

class Store:
    def __init__(self):
        self.values = {}

def serve(store, request):
    if request.name in BUGS:
        return
    key, *rest = request.args
    if request.name == "put":
        store.values[key] = rest[0]
    request.ok(store.values.get(key) if request.name == "get" else None)

system = Service(ObjectSystem(["a"], lambda name, node: Store()), KeyValue(["put", "get"]), start=serve, faults_at=[])
"""
LAMP = """
import itertools
from checker import EventKind, EventuallyAlways, Invariant, Step

TICKET = itertools.count()

class Lamp:
    actors = ("a", "b")
    local_kinds = (EventKind("press", "presses"), EventKind("repair", "repairs"))
    properties = (Invariant("is_cool", lambda lamps, _: "hot" if "heat" in BUGS and "off" in lamps.values() else None),)

    def initial(self, actor):
        return "on"

    def step(self, actor, state, event):
        if event.kind == "repair":
            return Step("on") if state == "off" and "dark" not in BUGS else None
        if actor == "b":
            return None
        return Step(f"off{next(TICKET)}" if "random" in BUGS else "off")

system = Lamp()

def is_lit(lamps):
    return lamps["a"] == "on"

lit = EventuallyAlways(is_lit)
"""
LIVENESS = "--bound=presses=1", "--bound=repairs=1", "--fairness=repair=weak"
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def _own_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path, str(tmp_path)])


def program(code, *bugs):
    """Write *code* with *bugs* as a new module, and make the saved files name it."""
    name = f"kinds_{next(_numbers):03}"
    for old, file in itertools.product(Path().glob("kinds_*.py"), Path().glob("*saved*.*")):
        file.write_text(file.read_text().replace(old.stem, name))
    Path(f"{name}.py").write_text(f"BUGS = {bugs}\n{code}")
    return name


def save(call, name, *flags):
    code, output, errors = call("check", f"--system={name}.py:system", *flags)
    assert code == 1 and "was written" not in errors, output + errors


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("saved", "other"), [("put", "get"), ("get", "put")])
def test_a_hang_fails_its_file_and_so_does_another_hang(call, form, saved, other):
    save(call, program(STORE, saved), "--runs=5", FORMS[form])
    program(STORE, saved, other)
    fails, output = outcome(call, form)
    assert fails and f"`{saved}" in output
    program(STORE, other)

    fails, output = outcome(call, form)

    assert fails and f"`{other}" in output


@pytest.mark.parametrize("form", FORMS)
def test_a_liveness_file_keeps_the_budget_of_a_fair_event(call, form):
    name = program(LAMP, "dark")
    save(call, name, f"--eventually={name}.py:lit", *LIVENESS, FORMS[form])
    assert outcome(call, form)[0]
    program(LAMP)

    assert not outcome(call, form)[0]


@pytest.mark.parametrize("form", ["scenario", "pytest"])
def test_a_liveness_file_checks_no_invariant(call, form):
    name = program(LAMP, "dark")
    save(call, name, f"--eventually={name}.py:lit", *LIVENESS, FORMS[form])
    program(LAMP, "heat")

    assert not outcome(call, form)[0]


def test_the_steps_of_a_liveness_file_must_keep_its_invariants(call):
    name = program(LAMP + "is_cool = Lamp.properties[0]", "dark")
    save(call, name, f"--eventually={name}.py:lit", *LIVENESS, FORMS["scenario"])
    file = Path("saved.scenario")
    file.write_text(file.read_text().replace("\nsignature:", f"\ninvariant: {name}.py:is_cool\nsignature:"))
    file.write_text(file.read_text().replace("# press a", "press a\nrepair a"))
    program(LAMP + "is_cool = Lamp.properties[0]", "heat")

    fails, output = outcome(call, "scenario")

    assert fails and "invariant is_cool after step 1" in output


@pytest.mark.parametrize("form", FORMS)
def test_a_determinism_file_passes_if_another_bug_remains(call, form):
    save(call, program(LAMP, "random"), "--bound=presses=1", FORMS[form])
    program(LAMP, "random", "heat")
    assert outcome(call, form)[0]
    program(LAMP, "heat")

    assert not outcome(call, form)[0]


@pytest.mark.parametrize("form", FORMS)
def test_a_file_ignores_the_logged_exceptions_that_its_search_has_ignored(call, form):
    name = program(SERVICE.replace(", threading", ""))
    save(call, name, f"--invariant={name}.py:below_two", "--bound=add=2", "--bound=divide=0", IGNORE, FORMS[form])
    fails, output = outcome(call, form)
    assert fails and "below_two" in output
    assert "KeyError" not in output.replace('> 10 raise KeyError("statistics")', "")  # The step's source has that line.
    program(SERVICE.replace(", threading", "").replace("+= 1", "= 1"))

    assert not outcome(call, form)[0]


def test_the_header_ignore_holds_only_for_its_own_file(call):
    header = f"scenario: a\nsystem: {program(SERVICE)}.py:system\n"
    for name, line in (("a", ""), ("b", "ignore: no_handler_error\n"), ("c", "")):
        Path(f"{name}.scenario").write_text(f"{header}{line}\nadd a\nadd a\n")

    results = json.loads(call("run", ".", "--workers=1", "--json")[1])["results"]

    assert [result["instances"][0]["verdict"] for result in results] == ["fail", "pass", "fail"]


def test_an_unknown_name_in_the_header_ignore_is_an_error(call):
    Path("a.scenario").write_text("scenario: a\nignore: election_saftey\n\ntimeout s1\n")

    assert "did you mean `election_safety`" in "".join(map(str, call("run", "a.scenario")))
