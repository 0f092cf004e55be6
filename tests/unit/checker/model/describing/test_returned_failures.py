"""Each way in which a property returns a failure has one signature, whatever the values and the other ways."""

import gc
import runpy
from enum import Enum
from functools import partial
from itertools import count
from textwrap import indent
from types import SimpleNamespace

import pytest

from checker import Bounds, Full, Invariant, Monitor, MonitorMove, ObjectSystem, StepRule, Unbounded, check
from checker.engine.property_checks import violation_reason
from checker.model.describing.tracebacks import condition_of
from checker.model.properties import as_property
from checker.traces.signature import Signature
from checker.workloads import KeyValue, Service

HELPERS = """
TABLE = {"debt": "it is overdrawn", "fees": "it pays too much"}
FORMATS = {"debt": "{} breaks rule 1 at {}", "fees": "{} breaks rule 2 at {}"}
RULES = [lambda n: not n.debt, lambda n: not n.fees]
def validate(n):
    if n.debt:
        raise ValueError(f"{n.key} owes {n.debt}")
    raise ValueError(f"{n.key} pays {n.fees}")
def zero(value):
    return f"expected 0, got {value}" if value else None
def is_broken(n):
    if n.debt:
        return True
    if n.fees:
        return True
    return False
def solvent(n):
    if n.key == "x" and not n.debt:
        return True
    return n.debt == 0
def cheap(n):
    if n.key == "x" and not n.fees:
        return True
    return n.fees == 0
def both(n):
    return solvent(n) & cheap(n)
def assert_zero(value, depth=0):
    if depth:
        assert_zero(value, depth - 1)
    assert value == 0
def audit(n):
    assert_zero(n.debt)
    assert_zero(n.fees)
def inv(nodes):
    name, n = [*nodes.items()][0]
    kind = "debt" if n.debt else "fees"
"""
EAGER_BODIES = [
    "return all([solvent(n), cheap(n)])",
    "return all([rule(node) for node in nodes.values() for rule in RULES])",
    "return all(map(both, nodes.values()))",
    "return (n.debt == 0) & (n.fees == 0) & True",
    "return not any([n.debt, not cheap(n)])",
    "return False not in (solvent(n), cheap(n))",
    "return not [rule for rule in RULES if not rule(n)]",
    "return both(n) if nodes else True",
    "return not nodes or both(n) is True",
    "ok = solvent(n)\nok &= n.fees == 0\nreturn ok",
    "ok = True\nfor rule in RULES * len(nodes):\n    ok &= rule(n)\nreturn ok",
    "ok = True\nif n.debt: ok = False\nif n.fees: ok = False\nreturn ok",
    "oks = [n.debt == 0]\noks.append(cheap(n))\nreturn all(oks)",
    "oks = {'a': n.debt == 0}\noks['b'] = n.fees == 0\nreturn all(oks.values())",
    "bad = []\nif n.debt:\n    bad.append(name)\nif n.fees:\n    bad += [name]\nreturn len(bad) == 0",
    "return '; '.join(TABLE[field] for field in TABLE if getattr(n, field))",
    "assert all([solvent(n), cheap(n)])",
]
BODIES = [
    *EAGER_BODIES,
    "return n.debt == 0 and n.fees == 0",
    "return all(node.debt == 0 and node.fees == 0 for node in nodes.values())",
    "ok = True\nfor rule in RULES * len(nodes):\n    ok = ok and rule(n)\nreturn ok",
    "a, b = solvent(n), cheap(n)\nreturn a and b",
    "ok = (\n    solvent(n)\n    and cheap(n)\n)\nreturn ok",
    "oks = (rule(n) for rule in RULES)\nreturn all(oks)",
    "if n.debt or n.fees:\n    return False",
    "if solvent(n) and cheap(n):\n    return True\nreturn False",
    "for rule in RULES:\n    if not rule(n):\n        return False",
    "problems = [text for text in (zero(n.debt), zero(n.fees)) if text]\nreturn problems[0]",
    "return ', '.join(filter(None, [zero(n.debt), zero(n.fees)]))",
    "assert n.debt == 0 and n.fees == 0",
    "for rule in RULES:\n    assert rule(n)",
    "assert_zero(n.debt, len(nodes) - 1)\nassert_zero(n.fees)",
    "with memoryview(b''):\n    assert_zero(n.debt); assert_zero(n.fees)",
    "audit(n)",
    "assert n.debt == 0 == n.fees",
    "return abs(n.debt) <= 0 <= -abs(n.fees)",
    "return TABLE[kind]",
    "return f'{name}: {TABLE[kind]}'",
    "return FORMATS[kind].format(name, n.key)",
    "return f'{kind} of {n.key!r} is wrong at {name}, a {n.role} with {n.log}'",
    "return f'problems: {[TABLE[kind] for _ in nodes]}'",
    "return ', '.join(f'{other} has {kind}' for other in nodes)",
    "return ' and '.join([f'{other} has {kind} of {n.debt}' for other in nodes])",
    "return n.error",
    "assert n.debt == n.fees, f'{name}: {TABLE[kind]}'",
    "assert not n.debt, (name, n.key, n.log)\nassert not n.fees, f'{n.role} {name} pays for {n.key}'",
    "return f'{name}: {n.code}'",
    "try:\n    validate(n)\nexcept ValueError as error:\n    return str(error)",
    "try:\n    validate(n)\nexcept ValueError as error:\n    return f'{name} fails ({error!r})'",
    "text = ''\nfor other in nodes:\n    text += f'{other} owes; ' if n.debt else f'{other} pays; '\nreturn text",
    "return zero(n.debt) or zero(n.fees)",
    "if n.debt:\n    return 'bad'\nreturn 'bad'",
    "if n.debt: return f'{n.debt} != 0'\nif n.fees: return f'{n.fees} != 0'",
    "if n.debt:\n    return str(n.debt)\nreturn str(n.fees)",
    "if n.debt:\n    return False\nreturn not n.fees",
    "return not is_broken(n)",
    "return all(rule(n) for rule in RULES)",
]
Role = Enum("Role", "LEADER FOLLOWER")


def states_with(bug):
    """Return states that differ in all but their *bug*."""
    rows = [
        (["a"], 1, "x", Role.LEADER, []),
        (["bob", "eve"], -2.5, "savings", Role.FOLLOWER, [(1, "put"), None]),
        (["node-1", "node-2", "node-3"], 300, "k-7", "leader", [{"term": 2, "data": b"y"}]),
    ]
    states = []
    for names, amount, key, role, log in rows:
        fields = {"debt": 0, "fees": 0, bug: amount, "error": f"{amount} in {bug}", "code": f"E_{bug}"}
        states.append(dict.fromkeys(names, SimpleNamespace(**fields, key=key, role=role, log=log)))
    return states


@pytest.fixture
def conditions(tmp_path):
    numbers = count()

    def conditions(body, bug):
        file = tmp_path / f"invariant{next(numbers)}.py"
        file.write_text(HELPERS + indent(body, "    "))
        invariant = as_property(runpy.run_path(str(file))["inv"])
        return {condition_of(violation_reason(invariant, nodes, None)) for nodes in states_with(bug)}

    return conditions


@pytest.mark.parametrize("body", BODIES)
def test_two_bugs_have_one_signature_each(body, conditions):
    debt, fees = conditions(body, "debt"), conditions(body, "fees")

    assert (len(debt), len(fees), len(debt | fees)) == (1, 1, 2), (debt, fees)


@pytest.mark.parametrize("body", [*BODIES[len(EAGER_BODIES) :], "return f'{name} pays {n.fees}'", "return n.fees == 0"])
def test_further_returns_change_no_signature(body, conditions):
    further = "if n.key is None:\n    return f'{name} has no key'\nif n.log is None:\n    return False\n"

    assert conditions(further + body, "fees") == conditions(body, "fees")


@pytest.mark.parametrize("threshold", range(1, 8))
def test_the_garbage_collector_changes_no_signature(threshold, conditions):
    body, usual = "return all(map(both, nodes.values()))", gc.get_threshold()
    expected = conditions(body, "debt")
    gc.callbacks.append(lambda *_: None)
    gc.set_threshold(threshold, 10**6, 10**6)
    try:
        assert conditions(body, "debt") == expected
    finally:
        gc.set_threshold(*usual)
        gc.callbacks.pop()


@pytest.mark.parametrize("body", EAGER_BODIES)
def test_two_bugs_at_once_are_known_only_if_each_is(body, conditions):
    debt, fees, both = (
        Signature("inv", condition=min(conditions(start + body, bug)))
        for start, bug in [("", "debt"), ("", "fees"), ("n.debt = 1\n", "fees")]
    )

    assert both.is_among([str(debt), str(fees)])
    assert not both.is_among([str(debt)])
    assert not both.is_among([str(fees)])


class Shop:
    def __init__(self, name, node):
        self.name, self.lost, self.late = name, [], []

    def lose(self):
        self.lost = [{"ann": "tea", "bob": "rice"}[self.name]]

    def delay(self):
        self.late = [{"ann": "milk", "bob": "salt"}[self.name]]

    def start(self, request):
        request.ok()

    def problem(self):
        if self.lost:
            return f"{self.name} has lost {self.lost[0]}"
        return f"{self.name} waits for {self.late[0]}" if self.late else None


def sound(nodes, _history=None):
    return next(filter(None, (node.problem() for node in nodes.values())), None)


def observe(actor, _before, event, _step):
    return actor, event.kind == "lose"


def advance(state, seen):
    return MonitorMove(state, f"{seen[0]} {'has lost' if seen[1] else 'waits for'} {len(seen[0])}")


SHOPS = ObjectSystem(["ann", "bob"], Shop, events={"lose": Shop.lose, "delay": Shop.delay})
SERVICE = Service(SHOPS, KeyValue(), start=Shop.start, clients=1)


@pytest.mark.parametrize(
    ("system", "checked", "strategy"),
    [
        (SHOPS, sound, Full()),
        (SHOPS, sound, Unbounded(seed=1, runs=8, workers=1)),
        (SHOPS, Invariant("sound", partial(sound)), Full()),
        (SERVICE, Invariant("sound", sound), Full()),
        (SERVICE, StepRule("sound", lambda _actor, _before, _event, step: step.state.problem()), Full()),
        (SHOPS, Monitor("sound", None, observe, advance), Full()),
    ],
)
@pytest.mark.usefixtures("recwarn")
def test_each_form_of_property_tells_its_sentences_apart(system, checked, strategy):
    bounds = Bounds({"lose": 1, "delay": 1})

    report = check(system, properties=[checked], bounds=bounds, strategy=strategy, stop_at_first=False)

    assert sorted(str(found.signature()) for found in report.violations) == [
        "sound [returns '{} has lost {}']",
        "sound [returns '{} waits for {}']",
    ]
