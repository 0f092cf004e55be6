"""A saved counterexample fails by its own signature, and stays within the settings of the search that found it."""

import itertools
import random
import re
import sys
from pathlib import Path

import pytest

from checker import Bounds, check
from checker.model.state_space import FAULTS, EventFilter, StateSpace
from scenarios.language.loaded import Header
from scenarios.runner.counterexamples.counterexample import replay, replayable_events_of
from scenarios.runner.files import run_file
from scenarios.runner.setting_up import own_dialect

from .saved_forms import FORMS, outcome

SHOP = """
from checker import EventKind, Step

class Shop:
    actors = ("a", "b")
    local_kinds = (EventKind("sell", "sales"),)

    def initial(self, actor):
        return 0

    def step(self, actor, sold, event):
        return Step(sold + 1)

system = Shop()
FIRST, SECOND, THIRD, OF_B = {first}, {second}, {third}, {of_b}

def sound(sold):
    assert sold["a"] != FIRST, "stock"
    assert sold["a"] != SECOND, "points"

def small(sold):
    return sum(sold.values()) < THIRD and sold["b"] < OF_B
"""
NEVER = {"first": -1, "second": -1, "third": 999, "of_b": 999}
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def _own_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path, str(tmp_path)])


def shop(*edit, **bugs):
    """Write a shop that fails at these numbers of sales, and make the saved files name it."""
    name, text = f"contract_shop_{next(_numbers)}", SHOP.format(**NEVER | bugs)
    Path(f"{name}.py").write_text(text.replace(*edit) if edit else text)
    for old, file in itertools.product(Path().glob("contract_shop_*.py"), Path().glob("*saved*.*")):
        file.write_text(file.read_text().replace(f"{old.stem}.", f"{name}.").replace(f"{old.stem}:", f"{name}:"))
        file.write_text(file.read_text().replace(f"from {old.stem} ", f"from {name} "))
    return name


def save(call, name, *flags, invariant="sound"):
    assert call("check", f"--system={name}.py:system", f"--invariant={name}.py:{invariant}", *flags)[0] == 1


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("first", "fails"), [(3, True), (4, False)])
def test_the_search_spends_a_budget_up_to_its_bound(call, form, first, fails):
    save(call, shop(first=2), "--bound=sales=3", FORMS[form])
    shop(first=first)

    assert outcome(call, form)[0] == fails


@pytest.mark.parametrize("form", FORMS)
def test_another_bug_near_the_saved_run_fails(call, form):
    save(call, shop(first=2), "--bound=sales=9", FORMS[form])
    shop(second=3)

    fails, output = outcome(call, form)

    assert fails and "points" in output


@pytest.mark.parametrize("form", FORMS)
def test_another_bug_does_not_hide_the_saved_one(call, form):
    save(call, shop(first=2), "--bound=sales=9", FORMS[form])
    shop("sold + 1)", "sold + 0.5)", first=2, second=1.5)

    fails, output = outcome(call, form)

    assert fails and "stock" in output


@pytest.mark.parametrize("form", FORMS)
def test_the_saved_steps_fail_after_an_edit_of_the_assertion(call, form):
    save(call, shop(first=2), "--bound=sales=2", FORMS[form])
    shop("sold", "count", first=2)

    assert outcome(call, form)[0]


@pytest.mark.parametrize("form", FORMS)
def test_another_bug_in_the_saved_steps_fails(call, form):
    save(call, shop(second=3), "--bound=sales=3", FORMS[form])
    shop(first=1, second=3)
    assert outcome(call, form)[0]
    shop(first=1)

    fails, output = outcome(call, form)

    assert fails and "stock" in output


def test_a_baseline_accepts_another_bug_in_the_saved_steps_but_not_the_saved_one(call):
    save(call, shop(second=3), "--bound=sales=3", FORMS["scenario"])
    shop(first=1)
    call("run", "saved.scenario", "--record-failures=known.json")
    assert call("run", "saved.scenario", "--known-failures=known.json")[0] == 0
    name = shop(first=1, second=3)
    Path("known.json").write_text(re.sub(r"contract_shop_\d+", name, Path("known.json").read_text()))

    code, output, _ = call("run", "saved.scenario", "--known-failures=known.json")

    assert code == 1 and "not in known.json: sound [assert sold['a'] != SECOND" in " ".join(output.split())


def test_a_file_has_none_of_the_other_invariants(call):
    name = shop(first=2, third=2)
    save(call, name, f"--invariant={name}.py:small", "--bound=sales=2", "--write=saved.scenario")
    fixed = {"third": 2} if " - sound - " in Path("saved.scenario").read_text() else {"first": 2}
    shop(**fixed)

    assert not outcome(call, "scenario")[0]


def test_shrinking_a_file_with_an_error_names_the_error(call):
    save(call, shop(first=1, second=3), "--bound=sales=3", "--write=saved.scenario")
    with Path("saved.scenario").open("a") as file:
        file.write("bogus a\n")

    assert call("check", "saved.scenario", "--shrink-time=1")[0] == 2


def test_shrinking_keeps_the_signature(call):
    save(call, shop(first=1, second=3), "--bound=sales=3", "--keep-going", "--write=saved.scenario")

    assert sorted(file.read_text().count("sell a") for file in Path().glob("*.scenario")) == [1, 3]


@pytest.mark.parametrize(
    "setting",
    [
        {"allow": EventFilter([("sell", "a")])},
        {"state_constraint": lambda actor, sold: actor == "a" or not sold},
        {"prune": [lambda sold: sold["b"] > 0]},
    ],
)
def test_a_test_keeps_to_the_events_of_a_restricted_search(call, setting):
    module = __import__(shop("sum(sold.values())", 'sold["a"]', third=2, of_b=2))
    report = check(module.system, properties=[module.small], bounds=Bounds({"sales": 9}), **setting)
    report.violations[0].write("test_saved.py")
    assert outcome(call, "pytest")[0]
    shop(of_b=2)

    assert not outcome(call, "pytest")[0]


@pytest.mark.parametrize(
    ("options", "fixed"), [("vary sell\n  limit sales 2", {"third": 3}), ("vary sell a\n  limit sales 9", {"of_b": 1})]
)
def test_a_scenario_keeps_the_options_of_its_explore(call, options, fixed):
    name = shop(third=2)
    block = f'explore\n  {options}\n  on violation write "found"\n'
    Path("pyproject.toml").touch()
    Path("e.scenario").write_text(f"scenario: e\nsystem: {name}.py:system\ninvariant: {name}.py:small\n\n{block}")
    run_file("e.scenario")
    (found,) = Path("found").iterdir()
    Path("saved.scenario").write_text(found.read_text().replace("../", ""))
    assert outcome(call, "scenario")[0]
    shop(**fixed)

    assert not outcome(call, "scenario")[0]


def test_wrong_bounds_are_an_error(call):
    Path("wrong.scenario").write_text("scenario: wrong\nbounds: sales=many\n\ntimeout s1\n")

    assert "write: NAME=N, NAME=N, or only: saved" in "".join(map(str, call("run", "wrong.scenario")))


GOSSIP = '''
import random
from checker import Deliver, Disconnected, EventKind, Send, Step

class Gossip:
    """Each actor remembers all that has happened to it. Its messages have no type, so only `nth` tells them apart."""

    actors = ("a", "b")
    local_kinds = (EventKind("talk", "talks"), EventKind("crash", "crashes"), EventKind("restart"))

    def initial(self, actor):
        return True, ()

    def step(self, actor, state, event):
        is_up, history = state
        kind = None if isinstance(event, Deliver | Disconnected) else event.kind
        if kind and is_up == (kind == "restart"):
            return None
        history = (*history, repr(event))
        if kind == "crash":
            return Step((False, history), disconnects=True)
        if not is_up and not kind:
            return Step((False, history))
        dice = random.Random(repr(history))
        sends = tuple(Send(dice.choice(self.actors), (dice.randrange(3), None)) for _ in range(dice.randrange(3)))
        return Step((True, history), sends)

system = Gossip()
'''


@pytest.mark.parametrize("network", FAULTS)
def test_the_lines_of_a_random_run_lead_to_its_state(network):
    Path("contract_gossip.py").write_text(GOSSIP)
    setup = own_dialect(Header(system="contract_gossip:system", network=network), "")
    bounds = Bounds({"talks": 6, "crashes": 2, **dict.fromkeys(FAULTS[network], 3)})
    space = StateSpace(system=setup.system, network=network, bounds=bounds)
    for seed in range(40):
        dice, state, actions = random.Random(seed), space.initial(), []
        while len(actions) < 16 and (transitions := list(space.transitions(state))):
            transition = dice.choice(transitions)
            state = transition.state
            actions.append(transition.action)

        cluster = replay(setup, replayable_events_of(setup, actions)).cluster

        assert tuple(cluster.servers.values()) == state.states, seed
